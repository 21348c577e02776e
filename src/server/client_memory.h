/* client_memory.h - the memory that clients make a server hold. When it is short, large requests wait.
 *
 * Budget     Clients get what the data leaves free. Watches take their part first, because waiting frees none. The rest
 *            is the *room* for buffers.
 * Queues     Requests may take a quarter of the room, and responses half. Each has its own queue, so unread responses
 *            delay no write, and writes that wait for a leader delay no read. Only memory that becomes free without
 *            further admissions counts for a queue. The last quarter is for watch events, which cannot wait.
 * Members    Each member holds the writes of all. So together they admit no more than three members would.
 * Small      A small request with a small response needs no admission. Pings pass a request that waits.
 * Slices     Before responses have to wait, the long ones are sent in slices (conn_batch.c). A client that does not read
 *            then holds little.
 * Closing    client_eviction.c closes the clients for which waiting does not help.
 * Threading  A net thread changes only its own counters and queues. It reads the counters of the others only when it
 *            holds much itself. */
#ifndef SERVER_CLIENT_MEMORY_H
#define SERVER_CLIENT_MEMORY_H

#include <stdatomic.h>

#include "base/list.h"
#include "base/map.h"

struct conn;
struct net;
struct server;

enum {
    SMALL_REQUEST = 4 << 10,
    SMALL_RESPONSE = 16 << 10,
    SOCKET_UNSENT_MAX = 64 << 10, /* see transport_limit_unsent */
    WRITE_COPIES = 3,             /* a write in flight counts so many times */
    SLICED_LISTS_MAX = 64,        /* on one thread. Each keeps its own record of the children that come and go */
};

enum memory_use {
    USE_REQUESTS,  /* admitted or in flight */
    USE_RESPONSES, /* output buffers and batched reads */
    USE_WAITING,   /* other input, and backlogs */
    USE_SOCKETS,   /* an estimate of the unsent output in the kernel */
    MEMORY_USES,
};
enum { MEMORY_QUEUES = USE_RESPONSES + 1 };

/* One version of a znode's data. If it changes while it is sent in slices, its readers share one copy. */
struct sliced_value {
    uint64_t id;
    size_t bytes; /* 0: the response is no value */
};

struct conn_memory {
    size_t counted[MEMORY_USES];   /* see conn_count */
    size_t granted[MEMORY_QUEUES]; /* for its next request */
    size_t wanted;                 /* 0: it is in no queue */
    enum memory_use queue;
    struct list in_queue;
    int64_t sent_ms, received_ms;                                       /* its last progress */
    enum { SOCKET_UNDECIDED, SOCKET_UNLIMITED, SOCKET_LIMITED } socket; /* see memory_bound_socket */
};

struct net_memory {
    _Atomic int64_t held[MEMORY_USES];
    int64_t watches, room, request_share;
    struct list queues[MEMORY_QUEUES];
    bool newest_is_next[MEMORY_QUEUES];
    uint32_t sliced_lists, unlimited_sockets;
    struct u64map sliced_values; /* the number of readers, by sliced_value.id */
    int64_t sliced_value_bytes;  /* what their copies would take */
    /* As of memory_look: */
    bool is_full[MEMORY_QUEUES];
    bool is_short; /* input is read in small parts, and a connection has one write in flight at most */
};

struct server_memory {
    int64_t least;                         /* of the budget; also the limit of the copies for batched reads */
    _Atomic int64_t budget;                /* set by the core thread */
    _Atomic int64_t members;               /* with observers; set by the core thread */
    _Atomic int64_t watches;               /* of all net threads */
    _Atomic int64_t wanted[MEMORY_QUEUES]; /* by all connections that wait */
};

/* ---- client_memory.c. All sizes are bytes ---- */
int64_t clients_budget(int64_t memory, uint64_t data, uint64_t data_max);
void clients_set_budget(struct server *s);    /* the thread that owns the tree */
int64_t clients_held(const struct server *s); /* any thread */

void memory_init(struct net *n);
void conn_count(struct net *n, struct conn *c); /* after its buffers have changed */
void memory_count_watches(struct net *n);       /* under the read slot */
void memory_look(struct net *n);
/* By how much all threads exceed the share of a queue; negative: they do not. */
int64_t memory_excess(const struct net *n, enum memory_use queue);
bool memory_is_exhausted(const struct net *n); /* the buffers exceed the room, and this thread has its part in that */
bool memory_keeps_buffer(const struct net *n, size_t bytes); /* an empty one, for the next response */
void memory_bound_socket(struct net *n, struct conn *c);     /* before it is given much output */

/* Grants memory for the connection's next request. False: it waits, and becomes ready with the grant. */
bool memory_ask(struct net *n, struct conn *c, enum memory_use queue, size_t bytes);
void memory_forget(struct net *n, struct conn *c); /* it executes no more requests */
void memory_begin_turn(struct net *n);             /* serves the queues */
bool memory_is_awaited(const struct net *n);
/* Under the read slot. The connection's buffer ends with a long response: is it to be sent in slices instead? */
bool memory_prefers_slices(const struct net *n, const struct conn *c, struct sliced_value value);
void memory_count_sliced(struct net *n, struct sliced_value value, int readers); /* 1 or -1 */

/* ---- client_eviction.c. Not under the read slot ---- */
void evict_if_stalled(struct net *n, struct conn *c);
void evict_for_buffers(struct net *n);
void evict_for_watches(struct net *n);

#endif
