/* net.c - the net threads: one epoll loop each; thread 0 also accepts.
 *
 * A turn     1. read the sockets that are ready, one chunk each, without any lock;
 *            2. take the read slot once: swap the outbox out and deliver it, then parse and execute
 *              what was read;
 *            3. push the turn's writes to the core thread as one batch;
 *            4. send what connections have to say, one system call each; free what was closed.
 *            The batch goes out after the reads were executed, so that a read never sees a later
 *            write of its own connection.
 * Fan-out    One change may have thousands of watchers, and each costs a system call. A turn sends
 *            to FAN_OUT_BATCH of them, so that other requests are served in between. The events are
 *            in each connection's output buffer from the start, so a later reply cannot overtake
 *            them: it takes them along. A burst of events waits in backlogs instead (backlog.h).
 * Herd       Those watchers then all read the znode again. Their first requests after an event wait
 *            in a queue of their own, and a turn takes FAN_OUT_BATCH of them. Otherwise every other
 *            request would wait behind thousands of them in epoll's ready list.
 *            The slices of long responses wait in the same queue, and so does a connection whose last
 *            turn was heavy. It takes as many places as it weighs, so a turn serves few that flood.
 *            Both batches grow when turns are long, so that one client's slow requests cannot starve
 *            the watchers.
 * Events     Edge-triggered and registered once: back-pressure is just not reading, without a
 *            system call. */
#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/epoll.h>
#include <time.h>
#include <unistd.h>

#include "top.h"
#include "usage.h"
#include "base/clock.h"
#include "base/fds.h"
#include "base/log.h"
#include "base/thread.h"
#include "private.h"

#define TAG_WAKER    UINT64_MAX
#define TAG_MOVE     (UINT64_MAX - 1) /* the place that clients move to has an address */
#define TAG_LISTENER (UINT64_MAX - 2) /* and below: listener index */
enum { EPOLL_EVENTS = 256, ACCEPT_BATCH = 64, SWEEP_MS = 500, ACCEPT_PAUSE_MS = 100, ANNOUNCE_MS = 1000 };
enum { WATCHER_PACE_US = 100 }; /* each such part of a turn adds one waiting watcher to the next turn's batch */

/* ---- lists ---- */

void net_want_flush(struct net *n, struct conn *c)
{
    if (c->in_flush || c->state == CONN_DEAD)
        return;
    c->in_flush = true;
    VEC_PUSH(&n->flush, c);
}

void net_want_fan_out(struct net *n, struct conn *c)
{
    if (c->in_fan_out || c->in_flush || c->state == CONN_DEAD)
        return;
    c->in_fan_out = true;
    VEC_PUSH(&n->fan_out, c);
}

void net_want_ready(struct net *n, struct conn *c)
{
    if (c->in_ready || c->state == CONN_DEAD)
        return;
    c->in_ready = true;
    VEC_PUSH(&n->ready, c);
}

void net_want_herd(struct net *n, struct conn *c)
{
    if (c->in_herd || c->in_ready)
        return;
    c->in_herd = true;
    VEC_PUSH(&n->herd, c->id);
}

/* It has more input. */
static void net_want_input(struct net *n, struct conn *c)
{
    if (c->notified || c->weight > 1)
        net_want_herd(n, c);
    else
        net_want_ready(n, c);
}

struct conn *net_find(struct net *n, uint64_t id)
{
    uint32_t slot = conn_id_slot(id);
    struct conn *c = slot < n->slots.len ? n->slots.items[slot] : NULL;

    return c && c->id == id ? c : NULL;
}

struct core_msg *net_message(struct net *n, enum inbox_lane lane, enum core_msg_type type, const struct conn *c,
                             struct buf bytes)
{
    ASSERT(server_thread == n);
    struct msg_batch *b = inbox_open_batch(&n->s->inbox, &n->lanes[lane]);

    VEC_PUSH(&b->msgs, ((struct core_msg){ .type = type, .conn = c->id, .off = b->bytes.n, .len = bytes.n }));
    wr_bytes(&b->bytes, bytes.p, bytes.n);
    return &b->msgs.items[b->msgs.len - 1];
}

static void net_push_batch(struct net *n)
{
    if (!n->lanes[LANE_QUICK].first && !n->lanes[LANE_BULK].first)
        return;
    inbox_push(&n->s->inbox, n->lanes);
    waker_wake(&n->s->core_waker);
}

void net_wake(struct net *n)
{
    atomic_store(&n->mail, true);
    waker_wake(&n->waker);
}

/* ---- connections come ---- */

static uint32_t ip_count(struct server *s, const char *ip, int change)
{
    pthread_mutex_lock(&s->ip_mutex);
    uintptr_t count = (uintptr_t)strmap_get_s(&s->ip_counts, ip);
    ASSERT(change >= 0 || count > 0);
    count = (uintptr_t)((intptr_t)count + change);
    if (change != 0 && count > 0)
        strmap_set_s(&s->ip_counts, ip, (void *)count);
    else if (change != 0)
        strmap_del_s(&s->ip_counts, ip);
    pthread_mutex_unlock(&s->ip_mutex);
    return (uint32_t)count;
}

/* Counts the connection in, or says why not. */
static const char *admit(struct server *s, const struct accepted *a)
{
    char ip[ADDR_TEXT_MAX];

    if (s->cfg->max_cnxns > 0 && atomic_load(&s->connections) >= s->cfg->max_cnxns)
        return "too many connections in total; the limit is maxCnxns";
    addr_format_ip((const struct sockaddr *)&a->addr, ip);
    if (ip_count(s, ip, 1) > (uint32_t)s->cfg->max_client_cnxns && s->cfg->max_client_cnxns > 0) {
        (void)ip_count(s, ip, -1);
        return "too many connections from this address; the limit is maxClientCnxns";
    }
    atomic_fetch_add(&s->connections, 1);
    return NULL;
}

static void hand_over(struct server *s, const struct accepted *a)
{
    struct net *to = &s->nets[s->next_net++ % s->net_count];

    pthread_mutex_lock(&to->fd_mutex);
    VEC_PUSH(&to->fds, *a);
    pthread_mutex_unlock(&to->fd_mutex);
    net_wake(to);
}

static void net_accept(struct net *n, struct listener *l)
{
    for (int i = 0; i < ACCEPT_BATCH; i++) {
        struct accepted a = { .speaks = l->tls                          ? SPEAKS_TLS
                                        : n->s->cfg->client_unification ? SPEAKS_EITHER
                                                                        : SPEAKS_PLAIN };
        socklen_t len = sizeof(a.addr);

        a.fd = accept4(l->fd, (struct sockaddr *)&a.addr, &len, SOCK_NONBLOCK | SOCK_CLOEXEC);
        if (a.fd < 0 && (errno == EINTR || errno == ECONNABORTED))
            continue;
        if (a.fd < 0) {
            if (errno != EAGAIN) { /* out of descriptors: pause, or the level-triggered listener would spin */
                if (!fds_ran_out(errno))
                    log_warn("server", "cannot accept a connection on %s: %s", l->text, strerror(errno));
                n->accept_again_ms = n->now_us / 1000 + ACCEPT_PAUSE_MS;
                (void)epoll_ctl(n->epfd, EPOLL_CTL_DEL, l->fd, NULL); /* it is registered: cannot fail */
            }
            return;
        }
        if (!fds_may_stay(a.fd, FDS_FOR_CLIENTS)) {
            stats_add(&n->stats, CTR_CONNECTIONS_REJECTED, 1);
            close(a.fd);
            continue;
        }
        const char *refused = admit(n->s, &a);
        if (refused) {
            char peer[ADDR_TEXT_MAX];

            addr_format((const struct sockaddr *)&a.addr, peer);
            log_warn("server", "client connection refused: %s: %s", peer, refused);
            stats_add(&n->stats, CTR_CONNECTIONS_REJECTED, 1);
            close(a.fd);
            continue;
        }
        hand_over(n->s, &a);
    }
}

void net_listen(struct net *n)
{
    for (size_t i = 0; i < n->s->listeners.len; i++) {
        struct epoll_event ev = { .events = EPOLLIN, .data.u64 = TAG_LISTENER - i };

        if (n->s->listeners.items[i].fd >= 0 &&
            epoll_ctl(n->epfd, EPOLL_CTL_ADD, n->s->listeners.items[i].fd, &ev) < 0 && errno != EEXIST)
            log_error("server", "cannot watch the client port (epoll): %s", strerror(errno));
    }
    n->accept_again_ms = 0;
}

bool net_watch_move(struct net *n, int fd)
{
    struct epoll_event ev = { .events = EPOLLIN, .data.u64 = TAG_MOVE };

    return epoll_ctl(n->epfd, EPOLL_CTL_ADD, fd, &ev) == 0;
}

static void net_add(struct net *n, const struct accepted *a)
{
    int on = 1;
    struct conn *c = conn_new(n, a);
    uint32_t slot;

    /* Neither option matters for correctness: failures are ignored. */
    (void)setsockopt(a->fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof(on));
    if (n->s->cfg->tcp_keepalive)
        (void)setsockopt(a->fd, SOL_SOCKET, SO_KEEPALIVE, &on, sizeof(on));
    if (n->free_slots.len > 0) {
        slot = n->free_slots.items[--n->free_slots.len];
    } else {
        slot = (uint32_t)n->slots.len;
        VEC_PUSH(&n->slots, NULL);
    }
    n->generation = n->generation + 1 ? n->generation + 1 : 1;
    c->id = conn_id(n->index, n->generation, slot);
    n->slots.items[slot] = c;
    struct epoll_event ev = { .events = EPOLLIN | EPOLLOUT | EPOLLRDHUP | EPOLLET, .data.u64 = c->id };
    if (epoll_ctl(n->epfd, EPOLL_CTL_ADD, a->fd, &ev) < 0)
        conn_close(n, c, "cannot watch the socket (epoll)");
}

static void net_take_fds(struct net *n)
{
    struct accepted *items;
    size_t count;

    pthread_mutex_lock(&n->fd_mutex);
    items = n->fds.items;
    count = n->fds.len;
    n->fds.items = NULL;
    n->fds.len = n->fds.cap = 0;
    pthread_mutex_unlock(&n->fd_mutex);
    if (count > 0) {
        treelock_read_lock(n->s->lock, n->index); /* the core thread may walk our slots */
        for (size_t i = 0; i < count; i++)
            net_add(n, &items[i]);
        treelock_read_unlock(n->s->lock, n->index);
    }
    free(items);
}

/* ---- connections go ---- */

static void conns_drop_dead(struct conns *l)
{
    size_t kept = 0;

    for (size_t i = 0; i < l->len; i++)
        if (l->items[i]->state != CONN_DEAD)
            l->items[kept++] = l->items[i];
    l->len = kept;
}

/* Removes the entries that were served. */
static void net_fan_out_compact(struct net *n)
{
    if (n->fan_out_head == 0)
        return;
    n->fan_out.len -= n->fan_out_head;
    memmove(n->fan_out.items, n->fan_out.items + n->fan_out_head, n->fan_out.len * sizeof(struct conn *));
    n->fan_out_head = 0;
}

static void net_fan_out_drop_dead(struct net *n)
{
    for (size_t i = 0; i < n->dying.len; i++)
        if (n->dying.items[i]->in_fan_out) {
            net_fan_out_compact(n);
            conns_drop_dead(&n->fan_out);
            return;
        }
}

/* Watches do not wait for the peer's end: a member that has closed its clients needs the memory for a second tree. */
static void net_retire_lingering(struct net *n)
{
    treelock_read_lock(n->s->lock, n->index);
    for (size_t i = 0; i < n->lingering.len; i++) {
        watch_retire(n->watches, &n->lingering.items[i]->watcher);
        memory_forget_watches(n, n->lingering.items[i]);
    }
    treelock_read_unlock(n->s->lock, n->index);
    n->lingering.len = 0;
    n->has_retired = true;
}

static void net_reap(struct net *n)
{
    if (n->lingering.len > 0)
        net_retire_lingering(n);
    if (n->dying.len == 0)
        return;
    conns_drop_dead(&n->ready);
    net_fan_out_drop_dead(n);
    treelock_read_lock(n->s->lock, n->index);
    for (size_t i = 0; i < n->dying.len; i++) {
        struct conn *c = n->dying.items[i];

        ASSERT(n->slots.items[conn_id_slot(c->id)] == c);
        if (!c->watcher.retired)
            watch_retire(n->watches, &c->watcher);
        c->is_reaped = true;
        conn_batch_drop(n, c);
        n->slots.items[conn_id_slot(c->id)] = NULL;
        VEC_PUSH(&n->free_slots, conn_id_slot(c->id));
    }
    treelock_read_unlock(n->s->lock, n->index);
    for (size_t i = 0; i < n->dying.len; i++) {
        (void)ip_count(n->s, n->dying.items[i]->peer_ip, -1);
        atomic_fetch_sub(&n->s->connections, 1);
        conn_done(n, n->dying.items[i]);
    }
    n->dying.len = 0;
    n->has_retired = true;
}

static void net_free_conn(struct watcher *w)
{
    struct conn *c = CONTAINER_OF(w, struct conn, watcher);

    if (c->is_reaped)
        free(c);
}

/* Removes a slice of the watches of closed connections, or returns the memory of watches that are gone. */
static void net_sweep_watches(struct net *n)
{
    if (!n->has_retired)
        return;
    treelock_read_lock(n->s->lock, n->index);
    int64_t before = (int64_t)watch_table_memory(n->watches);
    n->has_retired = watch_sweep(n->watches, net_free_conn);
    int64_t freed = before - (int64_t)watch_table_memory(n->watches);
    n->memory.leaving = n->has_retired ? MAX(n->memory.leaving - freed, 0) : 0;
    memory_count_watches(n);
    treelock_read_unlock(n->s->lock, n->index);
}

/* There may be dozens of threads, so none keeps what a burst has left. */
static void net_release_scratch(struct net *n)
{
    arena_done(&n->arena);
    for (int kind = 0; kind < TRAFFIC_KINDS; kind++)
        traffic_release_if_idle(&n->traffic[kind], n->now_us);
    usage_flush_events(n);
    if (n->rbuf_touched > NET_CHUNK_MIN && n->rbuf_used == 0) {
        free(n->rbuf);
        n->rbuf = x_malloc(NET_RBUF);
        n->rbuf_touched = 0;
    }
}

/* Closes connections that have waited too long: for a session, for the peer to read the last reply,
 * or for the peer to close. Frees the buffers of idle connections. */
static void net_sweep(struct net *n)
{
    int64_t now = n->now_us / 1000, removed_ms = n->s->ports[PORT_PLAIN].removed_ms;
    /* The delay lets the response to the reconfiguration reach its client. */
    bool tls_only = removed_ms != 0 && now - removed_ms >= SWEEP_MS;

    n->next_sweep_ms = now + SWEEP_MS;
    n->has_retired |= n->memory.held[USE_WATCHES] > 0; /* for the memory of watches that have fired */
    memory_survey(n);
    net_release_scratch(n);
    for (size_t i = 0; i < n->slots.len; i++) {
        struct conn *c = n->slots.items[i];
        int64_t age = c ? now - c->state_ms : 0;

        if (!c)
            continue;
        if (c->out.n == 0 && c->out.cap > 0 &&
            now - atomic_load_explicit(&c->stats.last_response_ms, RELAXED) > SWEEP_MS)
            wr_done(&c->out);
        conn_count(n, c);
        if (c->state == CONN_OPEN && !c->announced && age >= ANNOUNCE_MS)
            conn_announce(c);
        if (c->blocked && write_budget_is_heavy(c->write_bytes))
            net_want_ready(n, c); /* its wait for the budget has an end, also without a reply */
        if (c->state == CONN_LINGER && age >= LINGER_MS) {
            conn_close(n, c, NULL);
        } else if (c->state == CONN_CLOSING && age >= n->s->cfg->sessionless_timeout_ms) {
            conn_close(n, c, NULL);
        } else if (c->state == CONN_CONNECT && !server_is_confirmed(n->s) && !atomic_load(&n->s->provisional)) {
            conn_close(n, c, NULL); /* the core thread may be stalled; the client tries another server */
        } else if (c->state == CONN_NEW && age >= n->s->cfg->sessionless_timeout_ms) {
            stats_add(&n->stats, CTR_SESSIONLESS_EXPIRED, 1);
            conn_close(n, c, NULL);
        } else if (c->state == CONN_OPEN && c->dismissed_ms != 0 && now - c->dismissed_ms >= DISMISS_MS) {
            conn_close(n, c, NULL);
        } else if (c->state == CONN_OPEN && tls_only && !c->tls) {
            conn_close(n, c, "a reconfiguration removed the plaintext port; the client must use TLS");
        } else if (c->tls && tls_is_withdrawn(c->tls)) {
            conn_close(n, c, "its certificate is revoked or no longer trusted");
        } else if (c->tls && tls_waits_for_crl(c->tls)) {
            c->readable = true;
            net_want_ready(n, c);
        }
        evict_if_stalled(n, c);
    }
    top_publish_holders(n);
}

/* ---- a turn ---- */

static void net_swap_outbox(struct net *n)
{
    struct outbox t = n->front;

    ASSERT(t.items.len == 0); /* all was delivered, or clients would wait for their replies for ever */
    watch_table_end_feeds(n->watches);
    memory_count_watches(n);
    t.trigger = n->outbox.trigger;
    n->front = n->outbox;
    n->outbox = t;
}

/* A connection with a backlog gets a slice, and queues again. Returns whether all that waited had their turn. */
static bool net_fan_out(struct net *n, size_t max)
{
    size_t waiting = n->fan_out.len - n->fan_out_head;
    bool all = max >= waiting;

    if (!n->quiescent || n->front.items.len > 0)
        max = MIN(max, waiting);
    for (; max > 0 && n->fan_out_head < n->fan_out.len; max--) {
        struct conn *c = n->fan_out.items[n->fan_out_head++];

        c->in_fan_out = false;
        c->notified = true;
        conn_flush(n, c);
    }
    if (n->fan_out_head > n->fan_out.len / 2)
        net_fan_out_compact(n);
    return all;
}

/* Not under the read slot. Sends all replies, and the events of at most fan_out_max other connections. */
static void net_flush(struct net *n, size_t fan_out_max)
{
    audit_flush_before_replies(n);              /* a client with a response finds its audit record */
    for (size_t i = 0; i < n->flush.len; i++) { /* may not grow: nothing here appends output */
        n->flush.items[i]->in_flush = false;
        conn_flush(n, n->flush.items[i]);
    }
    n->flush.len = 0;
    if (net_fan_out(n, fan_out_max))
        n->fan_out_bytes = 0;
    n->unsent = n->fan_out_bytes;
}

/* On a busy thread, watchers get as many system calls as replies do. */
static size_t net_fan_out_share(const struct net *n)
{
    /* Neither a stop nor an eviction may close a connection whose events were never sent. */
    if (n->quiescent || memory_buffers(n) > n->memory.shares.buffers)
        return SIZE_MAX;
    return MAX(n->watcher_batch, n->flush.len);
}

/* Delivers what was swapped out. A turn may make much more output than memory holds: a thousand clients
 * watch the same change, or ask for the same large node. So it is sent from time to time, without the
 * read slot. Returns whether the slot was given back for that: the core thread may have more then. */
static bool net_deliver(struct net *n, bool locked)
{
    bool let_go = false;

    for (size_t i = 0; i < n->front.items.len; i++) {
        conn_deliver(n, &n->front.items.items[i], n->front.bytes.p + n->front.items.items[i].off);
        if (LIKELY(n->unsent <= n->memory.turn_max))
            continue;
        if (locked)
            treelock_read_unlock(n->s->lock, n->index);
        outbox_release(&n->front, &n->front.items.items[i]);
        net_flush(n, SIZE_MAX);
        evict_for_limits(n);
        if (locked)
            treelock_read_lock(n->s->lock, n->index);
        let_go = locked;
    }
    outbox_clear(&n->front, n->memory.turn_max / 4);
    return let_go;
}

void net_catch_up(struct net *n)
{
    do
        net_swap_outbox(n);
    while (net_deliver(n, true));
}

void net_give_way(struct net *n)
{
    bool much = n->unsent > n->memory.turn_max;

    if (LIKELY(!much && !treelock_contended(n->s->lock)))
        return;
    treelock_read_unlock(n->s->lock, n->index);
    if (much) {
        net_flush(n, SIZE_MAX);
        evict_for_limits(n);
    }
    treelock_read_lock(n->s->lock, n->index);
    net_catch_up(n);
}

/* On a busy thread, the herd gets as many places in a turn as all other connections. */
static void net_admit_herd(struct net *n)
{
    size_t share = MAX(n->watcher_batch, n->ready.len);

    for (size_t used = 0; used < share && n->herd_head < n->herd.len;) {
        struct conn *c = net_find(n, n->herd.items[n->herd_head++]);

        if (!c)
            continue;
        used += MAX(c->weight, 1u);
        c->in_herd = false;
        net_want_ready(n, c);
    }
    if (n->herd_head > n->herd.len / 2) {
        n->herd.len -= n->herd_head;
        memmove(n->herd.items, n->herd.items + n->herd_head, n->herd.len * sizeof(*n->herd.items));
        n->herd_head = 0;
    }
}

/* Moves the ready connections to this turn and reads their sockets, as far as the read buffer goes. */
static void net_receive(struct net *n)
{
    struct conns t = n->turn;

    n->turn = n->ready;
    n->ready = t;
    n->ready.len = 0;
    n->rbuf_used = 0;
    n->handshakes = 0;
    for (size_t i = 0; i < n->turn.len; i++)
        n->turn.items[i]->in_ready = false;
    for (size_t i = 0; i < n->turn.len; i++) {
        if (n->rbuf_used + NET_CHUNK > MIN(n->memory.turn_max, (size_t)NET_RBUF)) {
            for (size_t k = i; k < n->turn.len; k++)
                net_want_ready(n, n->turn.items[k]);
            n->turn.len = i;
            break;
        }
        conn_receive(n, n->turn.items[i]);
    }
    n->rbuf_touched = MAX(n->rbuf_touched, n->rbuf_used);
}

/* Under the read slot: first what the core thread has for us, then the requests. The order is the
 * point: an event precedes every reply that shows the changed data. */
static void net_execute(struct net *n, bool mail)
{
    if (n->turn.len == 0 && !mail)
        return;
    treelock_read_lock(n->s->lock, n->index);
    if (n->turn.len > 0) {
        net_catch_up(n);
        for (size_t i = 0; i < n->turn.len; i++) {
            conn_execute(n, n->turn.items[i]);
            conn_keep_rest(n, n->turn.items[i]); /* before somebody is blamed for what he makes us hold */
            if (UNLIKELY(n->unsent > n->memory.turn_max))
                net_give_way(n);
        }
        memory_count_watches(n);
        treelock_read_unlock(n->s->lock, n->index);
        return;
    }
    net_swap_outbox(n);
    treelock_read_unlock(n->s->lock, n->index);
    (void)net_deliver(n, false); /* no read follows, so it need not hold up the writer */
}

static void say_not_serving(struct server *s, int word, struct wr *w)
{
    wr_text(w, NOT_SERVING_TEXT "\n");
    if (word == FOUR_srvr && atomic_load(&s->kept_out))
        wr_text(w, "Kept out: this member has another history\n");
    if (word == FOUR_srvr && atomic_load(&s->needs_recovery))
        wr_text(w, "Needs recovery: no quorum confirms this member's data\n");
    if (word == FOUR_srvr && atomic_load(&s->awaits_promotion))
        wr_text(w, "Promotion incomplete: waiting for the other observers\n");
}

static void net_four_letters(struct net *n)
{
    struct wr w = wr_init(0);

    for (size_t i = 0; i < n->four.len; i++) {
        struct conn *c = n->four.items[i].c;
        int word = n->four.items[i].word;

        if (c->state != CONN_FOUR)
            continue;
        wr_reset(&w);
        if (!four_letter_permitted(n->s->cfg, word, c->peer_ip))
            four_letter_refuse(word, c->peer_ip, &w);
        else if (four_letter_local(word))
            four_letter_answer(n->s, word, &w);
        else if (word != FOUR_envi && !server_is_confirmed(n->s) && !atomic_load(&n->s->provisional))
            say_not_serving(n->s, word, &w); /* the core thread may be stalled */
        else {
            if (!reporter_take(n, c, word))
                net_message(n, LANE_QUICK, MSG_FOUR_LETTER, c, buf_of(NULL, 0))->word = word;
            continue;
        }
        conn_append_text(n, c, buf_of(w.p, w.n));
    }
    n->four.len = 0;
    conn_deliver_reports(n);
    wr_done(&w);
}

static void net_after_turn(struct net *n)
{
    for (size_t i = 0; i < n->turn.len; i++) {
        struct conn *c = n->turn.items[i];

        if (c->eof && !c->blocked && !c->rests && c->outstanding == 0 && c->queued == 0 && !c->inquires &&
            c->state != CONN_FOUR && c->state != CONN_ENDING)
            conn_close_after_flush(n, c);
        else if (c->readable && (!c->blocked || conn_wants_input(n, c)))
            net_want_input(n, c);
    }
    n->turn.len = 0;
    if (n->turn_reads > 0)
        stats_record_n(&n->stats, SUM_READ_LATENCY, (uint64_t)(clock_mono_us() - n->now_us), n->turn_reads);
    n->turn_reads = 0;
}

static void net_turn(struct net *n)
{
    /* Cleared before looking: whoever adds afterwards sets it again. */
    bool mail = atomic_exchange(&n->mail, false);
    struct lease_news news = leases_news(n);

    stats_catch_up(&n->stats, atomic_load_explicit(&n->s->generation, RELAXED));
    if (mail)
        net_take_fds(n);
    if (mail && n->index == 0)
        listen_take_move(n);
    memory_begin_turn(n);
    if (!n->quiescent) {
        net_admit_herd(n);
        net_receive(n);
    }
    int64_t received_us = n->handshakes > 0 ? clock_mono_us() : 0;
    net_execute(n, mail || atomic_load(&n->mail)); /* mail that came before the news */
    net_four_letters(n);
    net_after_turn(n);
    net_push_batch(n);
    leases_report(n);
    leases_renew(n, news);
    net_flush(n, net_fan_out_share(n));
    evict_for_limits(n);
    if (received_us != 0)
        n->serving_us = clock_mono_us() - received_us;
    queue_serve(n);
    if (n->now_us / 1000 >= n->next_sweep_ms)
        net_sweep(n);
    net_reap(n);
    net_push_batch(n); /* disconnects */
    net_sweep_watches(n);
    if (n->leases.sessions.len > 0)
        leases_report(n);
    audit_flush(&n->audit);
}

/* ---- the loop ---- */

static void net_conn_event(struct net *n, struct conn *c, uint32_t events)
{
    if (events & (EPOLLRDHUP | EPOLLHUP | EPOLLERR))
        c->hung_up = true;
    bool gave_up = c->state == CONN_CONNECT && conn_is_abandoned(c);

    if (gave_up)
        leases_note_admission(n, c);
    if ((events & EPOLLERR) || (events & EPOLLHUP && c->blocked) || gave_up) {
        conn_close(n, c, NULL); /* nobody is there to read a reply */
        return;
    }
    if (events & (EPOLLIN | EPOLLRDHUP | EPOLLHUP)) {
        c->readable = true;
        if (!c->blocked)
            net_want_input(n, c);
        else if (!c->hung_up) /* its pings wait behind a write, but its session lives */
            conn_touch(n, c, false);
        if (c->memory.wanted > 0 || c->memory.reads_ahead)
            net_want_ready(n, c); /* its request may be complete now, or there is more to read ahead */
        c->notified = false;
    }
    if (events & EPOLLOUT && !(events & EPOLLIN) &&
        c->tls) { /* TLS answers some of what it reads, and may have waited for room */
        c->readable = true;
        if (!c->blocked)
            net_want_ready(n, c);
    }
    if (events & EPOLLOUT && (c->congested || c->out.n > c->out_sent))
        net_want_flush(n, c);
    c->congested &= !(events & EPOLLOUT);
}

static int net_timeout(struct net *n)
{
    int64_t now = clock_mono_us() / 1000, due = n->next_sweep_ms;

    if (((n->ready.len > 0 || n->herd.len > 0) && !n->quiescent) || n->fan_out.len > 0 || n->has_retired)
        return 0;
    due = MIN(due, leases_next_wake(n));
    due = MIN(due, queue_next_wake(n, now));
    if (n->memory.is_over_limit)
        due = MIN(due, now + SEARCH_EVERY_MS);
    if (n->accept_again_ms > 0)
        due = MIN(due, n->accept_again_ms);
    return (int)MAX(due - now, 0);
}

/* The size of the next turn's batches. The maximum is the number of connections that epoll adds to a turn. The turn
 * is measured in CPU time: if it was long because the thread was preempted, larger batches would only delay others. */
static size_t net_watcher_batch(struct net *n)
{
    int64_t before_us = n->watcher_cpu_us;
    struct timespec now;

    n->watcher_cpu_us = 0;
    if ((n->fan_out.len == 0 && n->herd.len == 0) || clock_gettime(CLOCK_THREAD_CPUTIME_ID, &now) != 0)
        return FAN_OUT_BATCH;
    n->watcher_cpu_us = (int64_t)now.tv_sec * 1000000 + now.tv_nsec / 1000;
    size_t due = before_us == 0 ? 0 : (size_t)(n->watcher_cpu_us - before_us) / WATCHER_PACE_US;

    return MIN(MAX(due, (size_t)FAN_OUT_BATCH), (size_t)EPOLL_EVENTS);
}

static void net_wait(struct net *n)
{
    struct epoll_event events[EPOLL_EVENTS];
    int timeout = net_timeout(n);

    n->watcher_batch = net_watcher_batch(n);
    atomic_store(&n->waker.sleeping, timeout != 0);
    if (timeout != 0 && atomic_load(&n->mail))
        timeout = 0;
    int count = epoll_wait(n->epfd, events, EPOLL_EVENTS, timeout);
    atomic_store(&n->waker.sleeping, false);
    n->now_us = clock_mono_us();
    atomic_store_explicit(&n->turn_ms, n->now_us / 1000, RELAXED);
    for (int i = 0; i < count; i++) {
        uint64_t tag = events[i].data.u64;

        if (tag == TAG_WAKER) /* edge-triggered: need not be read */
            continue;
        if (tag == TAG_MOVE) {
            listen_move_resolved(n);
            continue;
        }
        if (tag > TAG_LISTENER - n->s->listeners.len) {
            if (!n->quiescent)
                net_accept(n, &n->s->listeners.items[TAG_LISTENER - tag]);
            continue;
        }
        struct conn *c = net_find(n, tag);
        if (c && c->state != CONN_DEAD)
            net_conn_event(n, c, events[i].events);
    }
    if (n->accept_again_ms > 0 && n->now_us / 1000 >= n->accept_again_ms && !n->quiescent)
        net_listen(n);
}

/* Stops reading; what is under way is finished by the others. */
static void net_quiesce(struct net *n)
{
    ASSERT(!n->quiescent); /* the core thread counts them */
    if (n->index == 0)
        for (size_t i = 0; i < n->s->listeners.len; i++)
            (void)epoll_ctl(n->epfd, EPOLL_CTL_DEL, n->s->listeners.items[i].fd, NULL); /* may be paused */
    n->quiescent = true;
    net_push_batch(n);
    atomic_fetch_add(&n->s->quiet_nets, 1);
    waker_wake(&n->s->core_waker);
}

/* Returns whether a connection remains, for its SASL exchange. */
static bool net_dismiss_all(struct net *n)
{
    bool remains = false;

    for (size_t i = 0; i < n->slots.len; i++) {
        struct conn *c = n->slots.items[i];

        if (c && c->state == CONN_OPEN && c->may_log_in) {
            lease_revoke(&c->lease);
            conn_dismiss(n, c);
            remains = true;
        } else if (c) {
            conn_close(n, c, NULL);
        }
    }
    net_reap(n);
    return remains;
}

/* The core thread has ended. */
static void net_close_all(struct net *n)
{
    if (n->index == 0)
        listen_end(n->s);
    n->quiescent = false; /* the remaining connections are read again */
    while (net_dismiss_all(n)) {
        net_wait(n);
        net_turn(n);
    }
}

static void *net_main(void *arg)
{
    struct net *n = arg;

    thread_set_name("quoll-net");
    server_thread = n;
    own_refused_clients = &n->refused;
    n->refused.stats = &n->stats;
    leases_init(n);
    if (n->index == 0)
        net_listen(n);
    for (;;) {
        int stop = atomic_load(&n->s->stop);

        if (stop >= QUIESCING && !n->quiescent)
            net_quiesce(n);
        if (stop != DRAINED)
            net_wait(n);
        net_turn(n);
        if (stop == DRAINED)
            break;
    }
    net_close_all(n);
    while (n->has_retired)
        net_sweep_watches(n);
    audit_flush(&n->audit);
    return NULL;
}

int net_init(struct net *n, struct server *s, uint32_t index)
{
    struct epoll_event ev = { .events = EPOLLIN | EPOLLET, .data.u64 = TAG_WAKER };

    n->s = s;
    atomic_init(&n->turn_ms, clock_mono_ms());
    n->index = index;
    memory_init(n);
    n->rbuf = x_malloc(NET_RBUF);
    n->watches = watch_table_new(outbox_fire, n);
    watch_table_use_feeds(n->watches, &outbox_feeds);
    n->epfd = epoll_create1(EPOLL_CLOEXEC);
    pthread_mutex_init(&n->fd_mutex, NULL);
    for (int kind = 0; kind < TRAFFIC_KINDS; kind++)
        traffic_init(&n->traffic[kind], index);
    if (waker_init(&n->waker) < 0 || n->epfd < 0 || epoll_ctl(n->epfd, EPOLL_CTL_ADD, n->waker.fd, &ev) < 0)
        return RC_IO;
    return 0;
}

void net_start(struct net *n)
{
    n->now_us = clock_mono_us();
    int rc = pthread_create(&n->thread, NULL, net_main, n);
    ASSERT(rc == 0);
}

void net_done(struct net *n)
{
    for (size_t i = 0; i < n->fds.len; i++)
        close(n->fds.items[i].fd);
    VEC_DONE(&n->fds);
    VEC_DONE(&n->slots);
    VEC_DONE(&n->free_slots);
    VEC_DONE(&n->ready);
    VEC_DONE(&n->turn);
    VEC_DONE(&n->flush);
    VEC_DONE(&n->fan_out);
    VEC_DONE(&n->herd);
    VEC_DONE(&n->dying);
    VEC_DONE(&n->lingering);
    lease_table_done(&n->leases);
    refused_clients_done(&n->refused);
    VEC_DONE(&n->four);
    outbox_done(&n->outbox);
    outbox_done(&n->front);
    arena_done(&n->arena);
    for (int lane = 0; lane < LANES; lane++)
        inbox_recycle(&n->s->inbox, n->lanes[lane].first);
    free(n->rbuf);
    pthread_mutex_destroy(&n->fd_mutex);
    for (int kind = 0; kind < TRAFFIC_KINDS; kind++)
        traffic_done(&n->traffic[kind]);
    strmap_done(&n->sampled_events, free);
    waker_done(&n->waker);
    if (n->epfd >= 0)
        close(n->epfd);
}
