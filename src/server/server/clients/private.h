/* private.h - a network thread and its connections.
 *
 * A net thread changes its slots, watch table and the watchers of its connections only under its read slot of the tree
 * lock, so that the core thread may look at them under the write lock (for_core/). The same lock guards a connection's
 * read queue, which both threads change. */
#ifndef SERVER_CLIENTS_PRIVATE_H
#define SERVER_CLIENTS_PRIVATE_H

#include <sys/socket.h>

#include "admin/admin.h"
#include "backlog.h"
#include "base/list.h"
#include "client_memory.h"
#include "clients.h"
#include "core/keeper.h"
#include "core/lease.h"
#include "core/readqueue.h"
#include "core/xid64.h"
#include "tree/view.h"

enum {
    NET_CHUNK = 64 << 10,    /* read from a socket at once */
    NET_CHUNK_MIN = 4 << 10, /* the same when memory is short */
    NET_RBUF = 1 << 20,      /* read from all sockets in one turn */
    TURN_LONG_US = 50000,    /* after that, a connection has only a few requests executed in this turn */
    /* largest first packet: a client without a session must not make us hold jute.maxbuffer bytes */
    CONN_FIRST_MAX = 4096,
    /* a larger output buffer is freed once it is sent; a smaller one when the connection is idle */
    CONN_OUT_KEPT = 256 << 10,
    FAN_OUT_BATCH = 32, /* connections that are sent nothing but watch events in one turn */
    LINGER_MS = 1000,   /* how long a closed connection's peer has to close its side */
    DISMISS_MS = 1000,  /* how long a dismissed client has to finish its SASL exchange */
};

/* ---- connections ---- */
enum conn_state {
    CONN_NEW,     /* nothing decided: a four-letter word or a ConnectRequest comes */
    CONN_CONNECT, /* the core makes or looks up the session */
    CONN_OPEN,
    CONN_ENDING,  /* closeSession is under way: nothing more is read */
    CONN_FOUR,    /* a four-letter word waits for its text */
    CONN_CLOSING, /* to be closed once its output is sent */
    CONN_LINGER,  /* output sent, write side shut: waiting for the peer's end */
    CONN_DEAD,    /* to be freed at the end of the turn */
};
/* Written by the net thread, read by the core thread under the write lock while the owner may run:
 * hence atomics. */
struct conn_stats {
    _Atomic uint64_t received, sent, latency_sum_ms, latency_count;
    _Atomic int64_t last_zxid, last_response_ms, last_active_ms;
    _Atomic int32_t last_op, last_xid;
    _Atomic uint32_t last_latency_ms, min_latency_ms, max_latency_ms, outstanding;
    _Atomic bool paused;
};
/* A submitted request or a queued read. */
struct unanswered {
    int64_t since_us;
    uint32_t len;               /* of a read: what is reserved for it */
    uint32_t memory;            /* its part of conn_memory.in_flight */
    struct asked_change *asked; /* NULL: no audit log */
};
/* What a client may speak at the port that it came to; then, what it does speak. */
enum speaks { SPEAKS_PLAIN, SPEAKS_TLS, SPEAKS_EITHER };
struct conn {
    struct watcher watcher; /* first things first: what a fired watch touches */
    uint64_t id;
    _Atomic int64_t session_id; /* these two are shown by the core thread */
    _Atomic int32_t timeout_ms;
    int fd;
    enum speaks speaks;
    struct tls *tls; /* NULL: plain, or nothing has come yet */
    bool secure;     /* it came to secureClientPort */
    enum conn_state state;
    bool readable; /* the socket may hold more (edge-triggered) */
    bool hung_up;  /* the peer's end was announced: read on until it comes */
    bool eof;
    bool rests;          /* no more of its requests are executed in this turn: others wait */
    bool blocked;        /* what was read waits: behind an own write, for the session, for room in the output */
    bool began_idle;     /* it had no write in flight at the start of this turn */
    bool old_client;     /* its ConnectRequest had no readOnly byte, so the answer has none */
    bool keeper_client;  /* see keeper_probe */
    bool refusal_logged; /* see conn_batch_note_refusal */
    bool is_reaped;      /* only its watches remain */
    bool xid64;          /* see core/xid64.h */
    bool in_ready, in_flush, in_fan_out, in_herd;
    bool notified;        /* it was sent watch events, and no input has come since */
    bool resumed;         /* its ConnectRequest named a session */
    bool owed;            /* the output holds a response */
    bool congested;       /* the socket took no more, and has not had room since */
    bool encrypted;       /* it used TLS when it got its session */
    bool announced;       /* the log knows of its start */
    bool departed;        /* the core thread knows why it ends */
    bool inquires;        /* its request for `quoll sessions` is with the core thread; later ones wait */
    bool deletes;         /* as in struct client_card */
    uint32_t writes;      /* so far */
    int64_t opened_ms;    /* monotonic */
    uint32_t weight;      /* of its last turn; 1 stands for some tens of microseconds */
    int64_t requested_ms; /* when its ConnectRequest came, by the lease's clock */
    struct lease lease;
    int64_t state_ms; /* monotonic: when this state began */
    int64_t established_wall_ms;
    const char *close_reason; /* static; logged when the connection is freed */
    struct wr in;             /* bytes not yet executed, from in_off on */
    size_t in_off;
    const uint8_t *view; /* this turn's bytes: in `in`, or in the net thread's read buffer */
    size_t view_len;
    bool view_borrowed;  /* they are in the read buffer */
    int64_t in_since_us; /* when the oldest of them came */
    struct wr out;
    size_t out_sent;
    size_t largest_read;      /* bytes of the largest response since `out` was empty */
    struct backlog backlog;   /* comes after `out` */
    struct conn_batch *batch; /* NULL: no batched read is in progress */
    struct conn_memory memory;
    uint32_t outstanding;               /* writes under way */
    uint32_t queued;                    /* reads in `reads`, or with their replies in the outbox */
    size_t outstanding_bytes;           /* of both */
    int64_t write_bytes;                /* of the writes alone */
    struct VEC(struct unanswered) sent; /* both in the order of their replies, from sent_head on */
    size_t sent_head;
    struct read_queue reads;
    struct xid64_queue xids;
    struct conn_stats stats;
    struct login *login;  /* by SASL; NULL: the client has not begun */
    bool may_log_in;      /* it has sent nothing but SASL packets, and the exchange has not ended */
    int64_t dismissed_ms; /* monotonic; 0: conn_dismiss has not put off its end */
    char peer[ADDR_TEXT_MAX];
    char peer_ip[ADDR_TEXT_MAX];
};
uint64_t conn_id(uint32_t net, uint32_t generation, uint32_t slot);
static inline uint32_t conn_id_slot(uint64_t id)
{
    return (uint32_t)id & 0xffffff;
}

/* ---- net threads ---- */
struct conns VEC(struct conn *);
struct accepted {
    int fd;
    enum speaks speaks;
    struct sockaddr_storage addr;
};
struct four_request {
    struct conn *c;
    int word;
};
/* See audit_flush_before_replies. */
struct audit_wait {
    int64_t period_us, spent_us; /* start of the current period; time waited in it */
    uint64_t overdue;            /* no waiting until the log's writer has passed this position */
};
enum lease_line { LEASE_LINE_HELD, LEASE_LINE_CLOSED, LEASE_LINE_SILENCE, LEASE_LINE_RECONNECTION, LEASE_LINES };
struct net {
    struct server *s;
    uint32_t index; /* also its reader slot */
    pthread_t thread;
    int epfd;
    struct waker waker;
    _Atomic bool mail;  /* the outbox holds something, or fds wait */
    struct conns slots; /* by slot; NULL: free */
    struct VEC(uint32_t) free_slots;
    uint32_t generation;
    struct watch_table *watches;
    bool has_retired;     /* watch_sweep may have work: memory is about to come back */
    struct outbox outbox; /* filled by the core thread under the write lock */
    struct outbox front;  /* swapped out, ours */
    pthread_mutex_t fd_mutex;
    struct VEC(struct accepted) fds; /* accepted for us, under fd_mutex */
    struct conns ready, turn, flush, dying;
    struct conns lingering; /* since this turn, with watches */
    /* leases.c */
    struct lease_table leases;
    int64_t lease_log_ms[LEASE_LINES]; /* when each line may be logged again */
    _Atomic bool awaits_renewal;
    struct conns fan_out; /* from fan_out_head on: connections with watch events to send, oldest first */
    size_t fan_out_head;
    size_t fan_out_bytes; /* of events, since all of that list had their turn */
    /* from herd_head on: ids of the connections that wait for a later turn, oldest first */
    struct VEC(uint64_t) herd;
    size_t herd_head;
    size_t watcher_batch;   /* entries of `fan_out` and of `herd` that this turn serves at least */
    int64_t watcher_cpu_us; /* the thread's CPU time before this turn; 0: no watcher waited */
    struct VEC(struct four_request) four;
    struct batch_list lanes[LANES]; /* of this turn */
    uint8_t *rbuf;
    size_t rbuf_used, rbuf_touched;
    struct arena arena;
    int64_t now_us, next_sweep_ms, accept_again_ms;
    uint64_t turn_requests, turn_reads;
    uint32_t handshakes; /* of TLS, worked on in this turn */
    int64_t serving_us;  /* what the rest of the last turn with a handshake took */
    size_t unsent;       /* bytes of output made since the last flush */
    struct net_memory memory;
    struct wr audit; /* lines that are still to be written */
    struct audit_wait audit_wait;
    struct thread_stats stats;
    _Atomic int64_t last_response_us, last_response_size, min_response_size, max_response_size; /* 0: none yet */
    bool quiescent;
    _Atomic int64_t turn_ms; /* when its last turn began; it has one at least twice a second */
    struct traffic_sampler traffic[TRAFFIC_KINDS];
    struct strmap sampled_events; /* namespace -> double; see usage.h */
    struct refused_clients refused;
};

/* Under either side of the tree lock. */
static inline struct read_context conn_read_context(const struct net *n, struct conn *c)
{
    const struct server *s = n->s;

    return (struct read_context){ s->tree,
                                  n->watches,
                                  &c->watcher,
                                  c->session_id,
                                  c->watcher.ids,
                                  s->cfg->skip_acl,
                                  atomic_load(&s->keeper_writes),
                                  s->cfg->extended_types,
                                  &c->keeper_client,
                                  s->cfg->keeper_disabled,
                                  (size_t)atomic_load_explicit(&s->clients.copies_limit, RELAXED) };
}

/* What a client's next request may take without waiting. The holder of the pass gets nothing more. */
static inline size_t conn_allowance_left(const struct net *n, const struct conn *c, enum arrival arrival)
{
    size_t allowance = c->memory.has_pass ? 0 : n->memory.request_max[arrival];

    return allowance - MIN(allowance, c->memory.in_flight);
}

/* net.c */
int net_init(struct net *n, struct server *s, uint32_t index);
void net_start(struct net *n);
void net_done(struct net *n); /* after its thread ended */
void net_wake(struct net *n);
void net_listen(struct net *n);             /* accepts (again) on every listener */
bool net_watch_move(struct net *n, int fd); /* listen_move_resolved when it is readable */
/* listen.c */
void listen_take_move(struct net *n); /* net thread 0: carries it out */
void listen_move_resolved(struct net *n);
void listen_end(struct server *s); /* net thread 0: closes the client ports */
/* conn*.c: what happens to one connection. All run on its net thread. */
struct conn *conn_new(struct net *n, const struct accepted *a);
void conn_receive(struct net *n, struct conn *c);   /* outside the read slot: one read from the socket */
void conn_execute(struct net *n, struct conn *c);   /* inside: parse and execute what is there */
void conn_keep_rest(struct net *n, struct conn *c); /* after execution: keep what was not executed */
void conn_deliver(struct net *n, const struct outbox_item *it, const uint8_t *bytes);
void conn_flush(struct net *n, struct conn *c);
void conn_close(struct net *n, struct conn *c, const char *reason); /* now; reason (static) NULL: in good order */
void conn_close_after_flush(struct net *n, struct conn *c);
/* Sends the client to another server. If it may be in a SASL exchange, it stays open for nothing but that. */
void conn_dismiss(struct net *n, struct conn *c);
bool conn_is_abandoned(const struct conn *c);
void conn_append_text(struct net *n, struct conn *c, struct buf text); /* a four-letter word's answer; then close */
struct conn *net_find(struct net *n, uint64_t id);
/* For the core thread, after this turn. It has a copy of `bytes`. */
struct core_msg *net_message(struct net *n, enum inbox_lane lane, enum core_msg_type type, const struct conn *c,
                             struct buf bytes);
void conn_done(struct net *n, struct conn *c);       /* leaves the struct, to which watches may still point */
void conn_batch_drop(struct net *n, struct conn *c); /* under the read slot */
size_t conn_batch_memory(const struct net *n, const struct conn *c);
size_t conn_batch_copies(const struct conn *c); /* under the read slot */
bool conn_batch_needs_input(const struct conn *c);
bool conn_may_read_ahead(const struct net *n, const struct conn *c);
bool conn_wants_input(const struct net *n, const struct conn *c);
/* transport.c. Bytes, 0 at the end, RC_BUSY, RC_IO. transport_recv clears c->readable when the
 * socket is drained. */
ssize_t transport_recv(struct net *n, struct conn *c, uint8_t *p, size_t len);
/* After RC_BUSY, the next call has to begin with the same bytes. */
ssize_t transport_send(struct conn *c, const uint8_t *p, size_t n);
/* From now on, the socket takes about SOCKET_UNSENT_MAX beyond the bytes in transit. By default it takes megabytes from
 * a server whose client does not read, and they count for the container's limit. */
void transport_limit_unsent(const struct conn *c);
void transport_lift_unsent_limit(const struct conn *c);
void transport_reset_on_close(const struct conn *c, bool reset); /* which discards its unsent output */
bool transport_is_writable(const struct conn *c);                /* if not, an edge comes when it is */
/* The client takes no more. False if only the network is slow or loses packets. */
bool transport_window_is_closed(const struct conn *c);
int64_t transport_rto_ms(const struct conn *c);                  /* TCP's retransmission timeout */
bool transport_has_received(const struct conn *c, size_t bytes); /* about so many wait to be read */
bool transport_may_receive(struct net *n, const struct conn *c); /* false: in a later turn */
void transport_end(struct conn *c); /* says goodbye; what comes then is not decrypted any more */
void net_want_flush(struct net *n, struct conn *c);
void net_want_fan_out(struct net *n, struct conn *c); /* a flush that may wait for a later turn */
void net_want_ready(struct net *n, struct conn *c);
void net_want_herd(struct net *n, struct conn *c); /* a turn that may come later */
void net_give_way(struct net *n);                  /* between two requests: lets a waiting writer in */
/* Under the read slot, once it was given back for a while: from here on, a read may show all that is
 * in the tree. */
void net_catch_up(struct net *n);

/* leases.c. On the connection's net thread. */
void leases_init(struct net *n);
void conn_touch(struct net *n, struct conn *c, bool ping); /* something was heard of its session */
/* Directly before each send. False: the output has to wait, or the connection was closed. */
bool lease_lets_send(struct net *n, struct conn *c);
void leases_note_admission(struct net *n, const struct conn *c); /* logs a slow one */
void leases_report(struct net *n);
/* Take the news before the outbox is delivered, and use it after: the outbox names the sessions that had expired. */
struct lease_news leases_news(const struct net *n);
void leases_renew(struct net *n, struct lease_news news);
int64_t leases_next_wake(const struct net *n);

/* conn_card.c */
void conn_announce(struct conn *c);
/* Before the connection is closed: the reason for the log, if its session expires. It is static text without quotes or
 * backslashes, and the first one applies. */
void conn_depart(struct net *n, struct conn *c, const char *why);

/* conn_audit.c */
/* Keeps what the audit log will say of a write; NULL: nothing. Goes to audit_answer, with the reply's
 * frame, or with none if the client has gone. */
struct asked_change *audit_keep(const struct net *n, const struct conn *c, const struct client_request *q);
void audit_answer(struct net *n, const struct conn *c, struct asked_change *k, struct buf reply);
/* audit_flush, and a short, bounded wait until the records are written. */
void audit_flush_before_replies(struct net *n);

/* conn_report.c */
bool reporter_take(struct net *n, struct conn *c, int word); /* false: the word's answer is no report */
void conn_deliver_reports(struct net *n); /* in every turn: gives the next pieces to their connections */

/* for_core/events.c */
/* For the watch table of a net thread, whose data is the struct net. */
void outbox_fire(void *net, struct watcher *w, enum zk_event_type type, struct jstr path, int64_t zxid);
extern const struct watch_feeds outbox_feeds;

#endif
