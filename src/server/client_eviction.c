/* client_eviction.c - closes the clients whose memory would not become free by waiting (client_memory.h).
 *
 * A client is stalled only by its own fault: it leaves output unread, or a request incomplete. One that waits for memory,
 * for a lease or for its writes is not. */
#include <linux/sockios.h>
#include <sys/ioctl.h>

#include "base/log.h"
#include "server_internal.h"

enum { UNREAD_MS = 2000, INCOMPLETE_MS = 5000 };

static size_t conn_watch_memory(struct net *n, const struct conn *c)
{
    treelock_read_lock(n->s->lock, n->index);
    size_t bytes = c->watcher.memory;
    treelock_read_unlock(n->s->lock, n->index);
    return bytes;
}

static void evict_client(struct net *n, struct conn *c, const char *which)
{
    size_t watches = conn_watch_memory(n, c);

    log_warn("server",
             "client memory limit reached: closing %s (session 0x%llx), which %s: %zu KiB of unread responses, %zu KiB "
             "of requests, %zu KiB of watches. The limit for all clients is %lld MiB",
             c->peer, (unsigned long long)c->session_id, which, (c->out.cap + c->backlog.bytes) >> 10,
             (c->in.cap + c->outstanding_bytes + conn_batch_memory(c)) >> 10, watches >> 10,
             (long long)atomic_load(&n->s->clients.budget) >> 20);
    stats_add(&n->stats, CTR_SLOW_CLIENTS, 1);
    stats_add(&n->stats, CTR_CONNECTIONS_DROPPED, 1);
    conn_close(n, c, NULL);
    wr_done(&c->out); /* now, because the rest of the turn may make as much again */
    c->out_sent = 0;
}

/* ---- no progress ---- */

static int socket_bytes(const struct conn *c, unsigned long queue)
{
    int bytes = 0;

    return ioctl(c->fd, queue, &bytes) == 0 ? bytes : 0;
}

/* With nothing in transit, the client's window is closed. Otherwise the network may be slow, and the server waits for as
 * long as the client's library would. */
static bool has_stopped_reading(const struct conn *c, int64_t now_ms)
{
    int64_t idle_ms = now_ms - c->memory.sent_ms;

    if (!c->congested || idle_ms < UNREAD_MS)
        return false;
    int queued = socket_bytes(c, SIOCOUTQ);
    return queued > 0 && (queued == socket_bytes(c, SIOCOUTQNSD) || idle_ms >= (int64_t)c->timeout_ms * 2 / 3);
}

static bool has_stopped_sending(const struct conn *c, int64_t now_ms)
{
    return (c->memory.granted[USE_REQUESTS] > 0 || conn_batch_needs_input(c)) && !c->blocked && !c->in_ready &&
           now_ms - c->memory.received_ms >= INCOMPLETE_MS && socket_bytes(c, SIOCINQ) == 0;
}

static bool queue_needs_memory(const struct net *n, enum memory_use queue)
{
    int64_t wanted = atomic_load_explicit(&n->s->clients.wanted[queue], RELAXED);

    return wanted > 0 && memory_excess(n, queue) + wanted > 0;
}

void evict_if_stalled(struct net *n, struct conn *c)
{
    int64_t now_ms = n->now_us / 1000;
    bool delays_writes = c->memory.granted[USE_REQUESTS] > 0 && queue_needs_memory(n, USE_REQUESTS);
    bool delays_reads = c->memory.counted[USE_SOCKETS] > 0 && queue_needs_memory(n, USE_RESPONSES);

    if (!delays_writes && !delays_reads)
        return;
    if (has_stopped_reading(c, now_ms))
        evict_client(n, c, "has stopped reading");
    else if (has_stopped_sending(c, now_ms))
        evict_client(n, c, "has stopped in the middle of a request");
}

/* ---- the largest share ---- */

/* NULL: no connection has any. */
static struct conn *conn_with_most(const struct net *n, size_t (*bytes_of)(const struct net *n, const struct conn *c))
{
    struct conn *worst = NULL;
    size_t most = 0;

    for (size_t i = 0; i < n->slots.len; i++) {
        struct conn *c = n->slots.items[i];
        size_t bytes = c && c->state != CONN_DEAD ? bytes_of(n, c) : 0;

        if (bytes > most) {
            most = bytes;
            worst = c;
        }
    }
    return worst;
}

/* What grows without an admission: events, and the input of a batched read. It counts a quarter if the client reads. */
static size_t buffer_blame(const struct net *n, const struct conn *c)
{
    size_t bytes = c->out.cap + c->backlog.bytes + conn_batch_memory(c);

    if (bytes <= SMALL_RESPONSE && !c->congested)
        return 0;
    return n->now_us / 1000 - c->memory.sent_ms < UNREAD_MS / 4 ? bytes / 4 : bytes;
}

void evict_for_buffers(struct net *n)
{
    if (LIKELY(!memory_is_exhausted(n)))
        return;
    for (size_t i = 0; i < n->slots.len; i++) {
        struct conn *c = n->slots.items[i];

        if (c && c->out.n == 0) {
            wr_done(&c->out); /* kept for the next response */
            conn_count(n, c);
        }
    }
    for (struct conn *worst; memory_is_exhausted(n) && (worst = conn_with_most(n, buffer_blame)) != NULL;)
        evict_client(n, worst, "uses the most");
}

static size_t watch_blame(const struct net *n, const struct conn *c)
{
    return c->watcher.memory;
}

/* While the watches of closed connections are being removed, the table only shrinks. */
void evict_for_watches(struct net *n)
{
    const struct server_memory *all = &n->s->clients;
    int64_t budget = atomic_load_explicit(&all->budget, RELAXED);
    int64_t excess = atomic_load_explicit(&all->watches, RELAXED) - budget;

    if (LIKELY(excess <= 0) || n->has_retired)
        return;
    for (excess = MIN(excess, n->memory.watches - budget / n->s->net_count); excess > 0;) {
        treelock_read_lock(n->s->lock, n->index);
        struct conn *worst = conn_with_most(n, watch_blame);
        treelock_read_unlock(n->s->lock, n->index);
        if (!worst)
            return;
        excess -= (int64_t)conn_watch_memory(n, worst);
        evict_client(n, worst, "has the most watches");
    }
}
