/* server_internal.h - what the threads of the server share; private to src/server.
 *
 * Threads and what they own
 *   net thread      struct net and its connections. Changes its slots, watch table and the watchers
 *                   of its connections only under its read slot of the tree lock, so that the core
 *                   thread may look at them under the write lock. The same lock guards a
 *                   connection's read queue, which both threads change.
 *   core thread     struct core, the tree, the outboxes' filling side (under the write lock).
 *   log thread      the transaction log, and the peer's jobs that write files.
 *   reader thread   the peer's jobs that read the log.
 *   snapshot thread snapshots and purging.
 * Hand-over
 *   net -> core     batches of messages, after each turn of the net loop: pushed under inbox.mutex. A round of
 *                   the core thread takes all of the quick lane and only a slice of the other, so a client with
 *                   one small write does not wait behind those that have many or large ones.
 *   core -> net     the net thread's outbox: filled under the write lock, swapped out under the
 *                   read slot. No other lock.
 *   core -> log     batches of appends under logger.mutex; log -> core: an atomic zxid.
 * Waking            A thread that is about to sleep sets waker.sleeping, then looks once more for
 *                   work. A thread that brings work hands it over, then looks at the flag. All of
 *                   this is sequentially consistent, so at least one of the two notices the other.
 * Locks             No thread takes a mutex while it holds either side of the tree lock, nor two
 *                   mutexes at once. The samplers of traffic.h only try theirs. */
#ifndef SERVER_INTERNAL_H
#define SERVER_INTERNAL_H

#include <pthread.h>
#include <stdatomic.h>
#include <sys/socket.h>

#include "base/addr.h"
#include "base/list.h"
#include "base/map.h"
#include "admin/metrics.h"
#include "admin/reporter.h"
#include "admin/traffic.h"
#include "admin/window.h"
#include "backlog.h"
#include "client_memory.h"
#include "core/keeper.h"
#include "core/lease.h"
#include "core/readqueue.h"
#include "core/xid64.h"
#include "config/dynconf.h"
#include "datadir/members_file.h"
#include "disk_space.h"
#include "heap_trim.h"
#include "peer/peer.h"
#include "secure/login.h"
#include "server/server.h"
#include "server/treelock.h"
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
    FAN_OUT_BATCH = 32,      /* connections that are sent nothing but watch events in one turn */
    LINGER_MS = 1000,        /* how long a closed connection's peer has to close its side */
    LONE_ENOUGH = 4,         /* that many single writes in a row are a load of single writes */
    APPLY_BATCH = 256,       /* transactions applied per write lock */
    APPLY_BATCH_US = 2000,   /* or as many as take this time */
    LEAVE_TIMEOUT_MS = 3000, /* a leader that stops waits this long for the next one */
    PEER_STOP_MS = 500,      /* in an ensemble, a stop waits only this long for writes: the other servers go on */
    STOP_TIMEOUT_MS = 10000, /* an orderly stop waits this long for what is under way */
};

/* ---- waking a sleeping thread ---- */
struct waker {
    int fd; /* eventfd */
    _Atomic bool sleeping;
};
int waker_init(struct waker *w);
void waker_done(struct waker *w);
void waker_wake(struct waker *w);              /* a system call only if the thread sleeps */
void waker_wait(struct waker *w, int wait_ms); /* for a thread that waits for nothing else */

/* ---- net -> core ---- */
enum core_msg_type { MSG_CONNECT, MSG_DISCONNECT, MSG_REQUEST, MSG_FOUR_LETTER };
struct core_msg {
    enum core_msg_type type;
    uint64_t conn;
    int64_t session_id;
    int32_t xid, op;      /* REQUEST */
    int32_t timeout_ms;   /* CONNECT */
    bool read_only;       /* CONNECT: takes a read-only server too */
    int32_t word;         /* FOUR_LETTER: enum four_letter */
    struct auth_ids *ids; /* REQUEST: a reference */
    size_t off, len;      /* REQUEST body, CONNECT password: in the batch's bytes */
};
struct msg_batch {
    struct VEC(struct core_msg) msgs;
    struct wr bytes;
    struct msg_batch *next;
};
/* A message may take the quick lane only if no earlier one of its connection or session can be waiting. */
enum inbox_lane { LANE_QUICK, LANE_BULK, LANES };
struct batch_list {
    struct msg_batch *first, *last;
};
/* What the calling thread runs: the struct server whose core it is, or its own struct net; NULL for
 * all others. Set once, when the thread begins. Functions that belong to one thread assert it. */
extern _Thread_local const void *server_thread;

/* A function run on the core thread for another thread that waits for it. */
struct core_call {
    void (*fn)(struct server *s, void *data);
    void *data;
    bool done, refused;
    void (*left)(struct core_call *call); /* see inbox_await_or_leave */
    struct core_call *next;
};
/* Sessions that were heard. */
struct touches {
    struct VEC(int64_t) sessions;
    uint64_t ticket; /* of the newest report */
};
struct inbox {
    pthread_mutex_t mutex;
    pthread_cond_t call_done;
    struct batch_list lanes[LANES];
    struct msg_batch *spare;
    size_t spare_bytes;
    struct touches touches;
    struct u64map withdrawn; /* see inbox_withdraw */
    struct core_call *calls;
    bool closed; /* no more calls */
};
void inbox_init(struct inbox *in);
void inbox_done(struct inbox *in);
struct msg_batch *inbox_spare(struct inbox *in); /* an empty batch */
/* The batch of a net thread's list that takes the next message. */
struct msg_batch *inbox_open_batch(struct inbox *in, struct batch_list *list);
void inbox_push(struct inbox *in, struct batch_list *lanes);                   /* empties all LANES */
uint64_t inbox_touch(struct inbox *in, const int64_t *sessions, size_t count); /* returns the report's ticket */
/* The connection is closed without a session. Its MSG_CONNECT may still wait here, and must not take the session from
 * the client's next server. Before its MSG_DISCONNECT is pushed, which calls inbox_is_withdrawn with `forget`. */
void inbox_withdraw(struct inbox *in, uint64_t conn);
bool inbox_is_withdrawn(struct inbox *in, uint64_t conn, bool forget);
/* hold: clients' messages stay where they are. *touches is exchanged for the inbox's, and must be empty. */
struct msg_batch *inbox_take(struct inbox *in, bool hold, struct touches *touches, struct core_call **ret_calls);
void inbox_recycle(struct inbox *in, struct msg_batch *list);
bool inbox_empty(struct inbox *in, bool hold); /* hold: as far as inbox_take would take anything */
/* Has a function run on the core thread. *call has to stay in place until it is done. Not from a
 * thread of the server. */
void inbox_ask(struct server *s, struct core_call *call);
/* False: not done yet. call->refused: the core thread is gone. */
bool inbox_await(struct server *s, struct core_call *call, int wait_ms);
/* The same for somebody who will not ask again. False: the call belongs to the core thread now, which
 * gives it to `left` in the end. */
bool inbox_await_or_leave(struct server *s, struct core_call *call, int wait_ms, void (*left)(struct core_call *call));
void inbox_finish_calls(struct inbox *in, struct core_call *calls, bool refused);
void inbox_close(struct inbox *in);

/* ---- core -> net ---- */
enum outbox_kind {
    OUT_REPLY,
    OUT_READ,     /* the reply to a read that the core thread has executed */
    OUT_OVERFLOW, /* there was no memory for such a reply: close at once */
    OUT_EVENT,
    OUT_FEED, /* it gets the events of a feed */
    OUT_SESSION,
    OUT_SESSION_READ_ONLY,
    OUT_LEASE, /* op: LEASE_* flags, for the output that follows */
    OUT_TEXT,
    OUT_CLOSE, /* its session is over, or goes on elsewhere */
    OUT_SHED,  /* an operator wants fewer clients here */
};
struct outbox_item {
    uint64_t conn;
    size_t off, len; /* of its bytes. Several events may share theirs */
    int64_t zxid;    /* REPLY; SESSION: the session's id; FEED: its index in the outbox */
    int32_t op;      /* REPLY; SESSION: timeout_ms; EVENT: type */
    uint32_t kind;
    uint64_t trigger; /* outbox.trigger when it was put */
};
struct outbox {
    struct VEC(struct outbox_item) items;
    struct wr bytes;
    /* The event encoded last, so that one change watched by many is encoded once. */
    size_t event_off, event_len;
    int64_t event_zxid;
    int32_t event_type;
    struct VEC(struct event_feed *) feeds; /* a reference to each */
    uint64_t trigger;                      /* of the last event, also in an earlier outbox: see watch_table_trigger */
    size_t excess;                         /* bytes of OUT_READ replies that are much larger than expected */
};
void outbox_put(struct outbox *o, enum outbox_kind kind, uint64_t conn, struct buf bytes, int64_t zxid, int32_t op);
/* For the watch table of a net thread, whose data is the struct net. */
void outbox_fire(void *net, struct watcher *w, enum zk_event_type type, struct jstr path, int64_t zxid);
extern const struct watch_feeds outbox_feeds;
void outbox_clear(struct outbox *o, size_t kept_bytes); /* larger buffers are freed */
void outbox_done(struct outbox *o);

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
    bool xid64;          /* see core/xid64.h */
    bool in_ready, in_flush, in_fan_out, in_herd;
    bool notified;        /* it was sent watch events, and no input has come since */
    bool resumed;         /* its ConnectRequest named a session */
    bool owed;            /* the output holds a response */
    bool congested;       /* the socket took no more, and has not had room since */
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
    struct backlog backlog;   /* comes after `out` */
    struct conn_batch *batch; /* NULL: no batched read is in progress */
    struct conn_memory memory;
    uint32_t outstanding;               /* writes under way */
    uint32_t queued;                    /* reads in `reads`, or with their replies in the outbox */
    size_t outstanding_bytes;           /* of both */
    struct VEC(struct unanswered) sent; /* both in the order of their replies, from sent_head on */
    size_t sent_head;
    struct read_queue reads;
    struct xid64_queue xids;
    struct conn_stats stats;
    struct login *login; /* by SASL; NULL: the client has not begun */
    char peer[ADDR_TEXT_MAX];
    char peer_ip[ADDR_TEXT_MAX];
};
uint64_t conn_id(uint32_t net, uint32_t generation, uint32_t slot);
static inline uint32_t conn_id_net(uint64_t id)
{
    return (uint32_t)(id >> 56);
}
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
};

/* ---- the server ---- */
struct listener {
    int fd;           /* -1: closed */
    bool tls;         /* secureClientPort */
    _Atomic int port; /* shown by other threads */
    char text[ADDR_TEXT_MAX];
};
enum client_port { PORT_PLAIN, PORT_TLS, CLIENT_PORTS };
/* A client port that follows this server's line in the membership. Addresses are "HOST:PORT", or "" for closed. */
struct port_move {
    char *wanted;  /* core thread */
    char *pending; /* for net thread 0, under its fd_mutex; NULL: nothing to do */
    char *taken;   /* the last pending address; net thread 0 */
    uint64_t job;  /* the lookup of its host name, or 0; net thread 0 */
    /* monotonic: when a reconfiguration removed the port, or 0; read by all net threads */
    _Atomic int64_t removed_ms;
};
struct logger {
    pthread_t thread;
    pthread_mutex_t mutex;
    pthread_cond_t cond;
    pthread_cond_t idle;
    struct log_batch pending, current;
    struct VEC(struct log_batch) full; /* a backlog ahead of `pending`, which is not empty then; oldest first */
    bool stop, busy, asleep;
    struct txnlog *log;
    _Atomic int64_t persisted;
    struct thread_stats stats;
};
struct reader_thread {
    pthread_t thread;
    pthread_mutex_t mutex;
    pthread_cond_t cond;
    struct VEC(struct peer_job *) jobs;
    bool stop;
};
/* An exact snapshot for somebody who waits for it. */
struct saving {
    enum { SAVE_NONE, SAVE_ASKED, SAVE_WRITING, SAVE_OVER } state;
    bool keep; /* as one of the data directory's snapshots; else it is at `path` */
    char *path;
    int64_t zxid, bytes;
    int rc;
    struct failure err;
};
struct snapper {
    pthread_t thread;
    pthread_mutex_t mutex;
    pthread_cond_t cond;
    pthread_cond_t idle;
    bool wanted, stop, busy, space_due;
    struct saving saving;
    struct { /* of the snapshot that is being written; this thread's alone */
        int64_t log_at_start, logged, logged_us, resumed_us;
    } pace;
    _Atomic bool saves_no_more; /* the process ends */
    _Atomic bool held;          /* begins nothing new, gives up a snapshot under way; set under the mutex */
    _Atomic int finished;       /* 0 no news, 1 written, 2 failed */
    _Atomic bool files_gone;    /* news: the disk lacks what a restart needs */
    _Atomic bool memory_gone;   /* news: the file `members` may be missing */
    struct thread_stats stats;
};
enum stop_phase {
    RUNNING,
    LEAVING,   /* a leader hands over, and serves its clients until the next one leads */
    QUIESCING, /* nets read no more */
    DRAINED,   /* the core is done: nets flush and end */
};

/* See server_ask_to_leave. */
struct leave_question {
    struct core_call call;
    bool late; /* the core thread still has it */
    int answer;
};

/* What the metrics page shows. Whoever asks for the page must not wait for a core thread that
 * itself waits for a disk. Only one thread asks. */
struct figures_page {
    struct core_call call;
    bool late;       /* the call is still under way: until it is done, `next` and `call` belong to the core thread */
    struct wr next;  /* the answer to the call */
    struct wr shown; /* the last one there was */
};

/* Of the quantiles on the metrics page. Core thread. */
enum { PEER_SPANS = 10 };
struct windows {
    int64_t advanced_ms;
    struct quantile_window own[SUM_COUNT], peer[PEER_SPANS];
};

/* How near the tree is to the memory that it may take, as the operator was told. Core thread. */
struct fullness {
    uint64_t max; /* core_config.memory_max */
    uint64_t refused, quotas_exceeded, removals_refused;
    int64_t repeat_ms, quota_repeat_ms, removal_repeat_ms;
    bool near;
};

/* See reclaim.c. Core thread. */
struct reclaim {
    int64_t compact_ms; /* the earliest time for the next compaction step */
    struct heap_trim heap;
    _Atomic size_t blocks; /* tree_heap_blocks, for the trim thread */
};

struct round;

struct server {
    const struct server_config *cfg;
    struct server_config own_cfg;
    int64_t my_sid; /* of an ensemble */
    struct storage_config storage;
    struct tree *tree;
    struct core *core;
    struct peer *peer;              /* of an ensemble; NULL: standalone */
    struct qnet *qnet;              /* its sockets */
    struct qsasl *quorum_sasl;      /* NULL: off */
    struct tls_context *quorum_tls; /* theirs; NULL: plain */
    struct round *round;            /* the core thread's */
    struct fullness fullness;
    struct reclaim reclaim;
    struct trim_thread *trimmer;
    struct disk_space space;
    uint64_t replayed_txns; /* at the start */
    int64_t replayed_bytes;
    _Atomic bool logs_pile_up; /* see server_count_logs */
    struct wr audit;           /* the core thread's, as struct net.audit */
    char user[64];             /* whose process this is */
    /* what net threads route requests by: STANDALONE, or LEARNER for all of an ensemble's roles */
    enum core_role net_role;
    struct treelock *lock;
    uint32_t net_count;
    struct net *nets;
    /* Those of cfg->listen, or a closed one, which a new list of servers may open; then the one for
     * TLS, if there is one. */
    struct VEC(struct listener) listeners;  /* at least one for plaintext, then one for TLS; any may be closed */
    struct tls_context *_Atomic client_tls; /* NULL until a port takes TLS */
    struct revocation *client_crls;         /* also without such a port, for the AdminServer's x509 identities */
    struct logins *logins;                  /* NULL: no client can log in by SASL */
    char **enforced;                        /* schemes; NULL: no client must log in */
    struct inbox inbox;
    struct waker core_waker;
    pthread_t core_thread;
    struct logger logger;
    struct reader_thread reader;
    _Atomic bool job_done; /* news for the core thread */
    struct snapper snapper;
    struct thread_stats core_stats;
    _Atomic int stop; /* enum stop_phase */
    _Atomic uint32_t quiet_nets;
    _Atomic bool serving;
    _Atomic bool provisional;          /* see peer_host.provisional */
    _Atomic int64_t unsynced_voter_ms; /* the last peer_host.unsynced_voter; 0: none */
    _Atomic int64_t lagging_ms;        /* see peer_host.lagging; 0: this server is not lagging */
    _Atomic int64_t ready_until_ms;    /* see peer_host.ready_until */
    _Atomic uint64_t renewals_taken, renewals_checked, renewals_delivered; /* tickets, as in struct lease_news */
    _Atomic bool keeper_writes; /* core_has_keeper_writes, when it last began to serve */
    _Atomic int role;           /* enum core_role, as of the last change */
    _Atomic bool listed;        /* see server_is_member */
    struct leave_question leave;
    _Atomic bool dead;            /* server_fatal was called: nothing is committed any more */
    _Atomic int64_t applied_zxid; /* core_served_zxid: what ConnectRequests are compared with */
    _Atomic int64_t outstanding;  /* writes under way, all connections */
    _Atomic int64_t connections;
    _Atomic int64_t connects_paid_us; /* see may_connect */
    struct server_memory clients;
    _Atomic uint32_t generation; /* of the figures */
    int64_t started_ms;
    struct figures_page page;
    struct reporter *reporter;
    struct windows windows;
    pthread_mutex_t ip_mutex;
    struct strmap ip_counts; /* address -> count, as a pointer-sized number */
    void (*fatal)(void *data, const char *text);
    void *fatal_data;
    struct port_move ports[CLIENT_PORTS]; /* of a member */
    int configured_secure_port;           /* secureClientPort, before the membership replaced it */
    struct dynconf_keeper keeper;         /* of an ensemble: what the next start is to find */
    pthread_mutex_t why_mutex; /* guards `why`: the reason why no client is served, if an operator has to act */
    struct failure why;
    struct dynconf_memory memory; /* of the ensemble, as found at the start */
    struct resolver *move_names;  /* net thread 0; NULL: no name was met yet */
    uint32_t next_net;            /* round robin of accepted connections; net thread 0 */
    char build[64];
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

/* Reader slots beside the net threads'. */
static inline uint32_t reader_snapshot(const struct server *s)
{
    return s->net_count;
}

/* The server cannot go on. Does not return unless the handler of server_on_fatal does; then nothing
 * is committed or answered any more. Any thread. */
void server_fatal(struct server *s, const char *text);

/* net.c */
int net_init(struct net *n, struct server *s, uint32_t index);
void net_start(struct net *n);
void net_done(struct net *n); /* after its thread ended */
void net_wake(struct net *n);
void net_listen(struct net *n);             /* accepts (again) on every listener */
bool net_watch_move(struct net *n, int fd); /* listen_move_resolved when it is readable */
/* listen.c */
int listen_check(const struct server_config *cfg, struct failure *err); /* the syntax of the addresses */
int listen_all(struct server *s, struct failure *err);                  /* RC_INUSE, RC_DENIED, RC_IO, RC_INVAL */
/* "ADDR:PORT"; ":PORT" for every address. host may be NULL. Owned. */
char *listen_text(const char *host, int port);
/* Core thread. Moves the client ports to these addresses (see struct port_move), which it takes over. A port with a
 * host name moves once that is resolved. Open connections stay. */
void listen_move(struct server *s, char *plain, char *tls);
void listen_take_move(struct net *n); /* net thread 0: carries it out */
void listen_move_resolved(struct net *n);
/* conn*.c: what happens to one connection. All run on its net thread. */
struct conn *conn_new(struct net *n, const struct accepted *a);
void conn_receive(struct net *n, struct conn *c);   /* outside the read slot: one read from the socket */
void conn_execute(struct net *n, struct conn *c);   /* inside: parse and execute what is there */
void conn_keep_rest(struct net *n, struct conn *c); /* after execution: keep what was not executed */
void conn_deliver(struct net *n, const struct outbox_item *it, const uint8_t *bytes);
void conn_flush(struct net *n, struct conn *c);
void conn_close(struct net *n, struct conn *c, const char *reason); /* now; reason (static) NULL: in good order */
void conn_close_after_flush(struct net *n, struct conn *c);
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
/* ids (may be NULL) with the identities that a verified certificate gives. */
struct auth_ids *transport_add_subject(const struct server *s, struct auth_ids *ids, const char *subject);
void transport_end(struct conn *c); /* says goodbye; what comes then is not decrypted any more */
void net_want_flush(struct net *n, struct conn *c);
void net_want_fan_out(struct net *n, struct conn *c); /* a flush that may wait for a later turn */
void net_want_ready(struct net *n, struct conn *c);
void net_want_herd(struct net *n, struct conn *c); /* a turn that may come later */
void net_give_way(struct net *n);                  /* between two requests: lets a waiting writer in */
/* Under the read slot, once it was given back for a while: from here on, a read may show all that is
 * in the tree. */
void net_catch_up(struct net *n);

/* leases.c. On the connection's net thread, but for the last one. */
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
void leases_confirm(struct server *s, uint64_t ticket, bool checked); /* core thread: peer_host.renewed */
/* False: a member's last renewal is too old. Any thread. */
bool server_is_confirmed(const struct server *s);
/* True: four-letter words and AdminServer commands get NOT_SERVING_TEXT. Any thread. */
bool server_refuses_reports(const struct server *s);
#define NOT_SERVING_TEXT "This ZooKeeper instance is not currently serving requests"

/* passed_reads.c. Core thread, under the write lock, directly after a reply to conn was put into the
 * outbox of n: executes the reads that are due now. Returns how many. */
uint32_t passed_reads_execute(struct net *n, uint64_t conn, struct arena *a);

/* logthread.c */
void logger_start(struct server *s);
void logger_stop(struct server *s);
/* Core thread. Appends a batch behind what waits; b is empty afterwards. */
void logger_push(struct server *s, struct log_batch *b);
/* the mutex, after something was put into `pending`: wakes the log thread if it sleeps */
void logger_unlock(struct logger *l);
/* Core thread. Appends and syncs one transaction on the calling thread, if the log thread has
 * nothing to do; false: it has. */
bool logger_sync_here(struct server *s, int64_t zxid, struct buf txn);
/* Waits until everything pushed is durable. Until the next push the log is the caller's. */
void logger_drain(struct server *s);
void logger_push_job(struct server *s, struct peer_job *job); /* core thread: peer_host.write_job */
/* readerthread.c */
void reader_thread_start(struct server *s);
void reader_thread_stop(struct server *s); /* jobs that have not begun are left */
void reader_thread_push(struct server *s, struct peer_job *job);
void server_run_job(struct server *s, struct peer_job *job); /* and tells the core thread */
/* snapthread.c */
void snapper_start(struct server *s);
void snapper_request(struct server *s);
void snapper_log_grew(struct server *s, int64_t bytes); /* by the owner of the log, after a sync; may sleep */
void snapper_stop(struct server *s);
/* Core thread. No snapshot begins until snapper_release. A snapshot that was only asked for is
 * forgotten. One that is under way is given up, unless its walk over the tree is over: then it is
 * finished. Does not wait. */
void snapper_hold(struct server *s);
void snapper_wait(struct server *s); /* held: until nothing is under way */
void snapper_release(struct server *s);
/* Not a thread of the server. Has an exact snapshot written, and waits for as long as that takes.
 * ret->path is owned. RC_BUSY: somebody else waits for one; RC_CANCELLED: the server's role ended, or
 * the process ends; RC_NOSPACE; RC_IO. */
int snapper_save(struct server *s, bool keep, struct saving *ret);
void snapper_save_no_more(struct server *s);
/* corethread.c */
void *core_main(void *server);
/* Core thread, no lock held. Closes about so many in a hundred client connections, chosen at random:
 * their clients go to other servers. Returns how many. */
int64_t shed_conns(struct server *s, int percentage);
/* fullness.c. Core thread, in every round: warns before the tree takes all the memory that it may. */
void fullness_look(struct server *s, int64_t now_ms);
/* reclaim.c. Core thread, at the end of every round: returns freed memory of the tree to the system. The result is the
 * time of the next step, or INT64_MAX. */
int64_t reclaim_step(struct server *s, int64_t now_ms);
/* auditlog.c */
void audit_init(struct server *s);
/* Keeps what the audit log will say of a write; NULL: nothing. Goes to audit_answer, with the reply's
 * frame, or with none if the client has gone. */
struct asked_change *audit_keep(const struct net *n, const struct conn *c, const struct client_request *q);
void audit_answer(struct net *n, const struct conn *c, struct asked_change *k, struct buf reply);
void audit_gone(void *server, int64_t session_id, struct jstr path);          /* core_config.ephemeral_gone */
void audit_flush(struct wr *w);                                               /* without the tree's lock */
void audit_tell(struct server *s, const char *operation, const char *result); /* of the server itself */
/* audit_flush, and a short, bounded wait until the records are written. */
void audit_flush_before_replies(struct net *n);
/* host.c: the peer of this server and its sockets. host_settle_config runs before the sockets are
 * opened. It reads myid. If no client address was set, it takes the one from this server's own line
 * in the list of members. */
int host_settle_config(struct server *s, struct failure *err);
/* For server_check: compares myid, if there is one, with the configured members. */
int host_check_id(struct server *s, struct failure *err);
/* Key stores and JAAS sections for the connections between servers. host_peer_new calls it. */
int host_load_credentials(struct server *s, struct failure *err);
int host_check_alone(struct server *s,
                     struct failure *err); /* may this data directory be served by a server alone? RC_INVAL */
int host_peer_new(struct server *s, struct failure *err);
void host_peer_done(struct server *s);
/* For the quorum peer, core thread only. round_drain applies all that is committed and carries out
 * every effect of the core. round_become changes the core's role. Connections that the change
 * closes execute no read in the meantime. */
void round_drain(struct round *r);
void round_become(struct round *r, enum core_role role, int64_t epoch, bool keep); /* keep: core_hand_over */
/* server.c: replaces the tree; takes it. The core is NONE, the snapshot thread held. */
void server_set_tree(struct server *s, struct tree *t);
/* While no log is open, so that the next write adds one: sets logs_pile_up if a snapshot should follow that write.
 * Reads the directory. */
void server_count_logs(struct server *s, int64_t snapshot_zxid);

/* fourletter.c. X(word): in the order of the reference's list. */
#define FOUR_LETTER_WORDS(X) \
    X(conf)                  \
    X(cons) X(crst) X(dirs) X(dump) X(envi) X(isro) X(mntr) X(ruok) X(srst) X(srvr) X(stat) X(wchc) X(wchp) X(wchs)
enum four_letter {
#define X(word) FOUR_##word,
    FOUR_LETTER_WORDS(X)
#undef X
        FOUR_COUNT
};
int four_letter_find(const uint8_t word[4]); /* -1: none */
const char *four_letter_name(int word);
bool four_letter_allowed(const char *whitelist, int word);
/* ip: the client's, as addr_format_ip writes it. */
bool four_letter_permitted(const struct server_config *cfg, int word, const char *ip);
bool four_letter_local(int word);                                  /* answered by any thread, without the core thread */
void four_letter_answer(struct server *s, int word, struct wr *w); /* others without a lane: core thread, no lock */
/* peer_figures.c. Core thread, no lock held. Figures of an ensemble for mntr and for the metrics
 * page; the latter nothing when standalone. */
void peer_monitor_gauges(const struct peer_info *info, const struct monitor *m);
void peer_monitor(const struct peer *p, const struct peer_info *info, const struct monitor *m);
void peer_prometheus(const struct server *s, struct wr *w);
void peer_advance_windows(struct server *s);
/* Core thread, no lock held. */
void figures_collect(struct server *s, struct figures *f);
/* Not the core thread: reads /proc for the next figures_collect. */
void figures_count_files(void);
void windows_tick(struct server *s, int64_t now_ms);

#endif
