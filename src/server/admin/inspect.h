/* inspect.h - what there is to see of a running server. It is read here, once; the four-letter
 * words show it as text, the AdminServer's commands as JSON.
 *
 * Threads    The core thread, no lock held, but for what says otherwise. The write lock is taken for
 *            as long as connections and watches are looked at. */
#ifndef SERVER_INSPECT_H
#define SERVER_INSPECT_H

#include "server_internal.h"

/* ---- the server ---- */
struct overview {
    struct figures figures;
    struct latency latency;
    struct peer_info peer; /* standalone: the mode only */
    bool read_only;
};
struct overview *overview_new(struct server *s); /* returns owned: it is large */
/* All that mntr tells. */
void inspect_monitor(struct server *s, const struct monitor *m);
int inspect_client_port(const struct server *s); /* any thread */
/* Keys as Apache's server has them; a Java machine's are empty. Any thread. */
void inspect_environment(const struct server *s, void (*fn)(void *data, const char *key, const char *value),
                         void *data);
void stats_reset(struct server *s);

/* ---- connections ---- */
struct conn_view {
    const char *peer; /* "ADDR:PORT"; borrowed for the call */
    bool secure;      /* it came to secureClientPort */
    int interest_ops; /* 1: it is read from */
    uint32_t outstanding;
    uint64_t received, sent;
    int64_t session_id;     /* 0: none, and the rest says nothing */
    const char *last_op;    /* "NA": none yet */
    int64_t established_ms; /* since the epoch */
    int32_t timeout_ms, last_xid;
    int64_t last_zxid, last_response_ms;
    uint32_t last_latency_ms, min_latency_ms, max_latency_ms;
    uint64_t avg_latency_ms;
};
void inspect_conns(struct server *s, void (*fn)(void *data, const struct conn_view *v), void *data);
void conn_stats_reset(struct server *s);

/* ---- what expires when ---- */
struct expiry {
    int64_t at_ms; /* monotonic */
    int64_t session_id;
    char peer[ADDR_TEXT_MAX]; /* of connections */
};
struct expiries { /* by time. The caller's: VEC_DONE(&x.list) */
    struct VEC(struct expiry) list;
};
bool expires_local(const struct server *s);  /* does this server let local sessions expire, */
bool expires_global(const struct server *s); /* and those that all servers know? */
void inspect_expiries(struct server *s, bool local, struct expiries *x);
void inspect_conn_expiries(struct server *s, struct expiries *x);

/* ---- watches ---- */
struct watch_pair {
    int64_t session_id;
    char *path;
};
struct watch_pairs VEC(struct watch_pair);
/* Sorted by path, or by session; free them. */
void inspect_watches(struct server *s, bool by_path, struct watch_pairs *ret);
bool watch_group_begins(const struct watch_pairs *x, size_t i, bool by_path); /* another path or session than before? */
void watch_pairs_done(struct watch_pairs *x);
void inspect_watch_summary(struct server *s, struct watch_summary *ret);

#endif
