/* client_memory.c - see client_memory.h. */
#include "server_internal.h"

enum { EMPTY_SERVER_BYTES = 32 << 20 };
enum { FULL_SHARE_MEMBERS = 3 };
enum { SOCKET_BYTES = 4 << 20 }; /* the default maximum of net.ipv4.tcp_wmem */

/* Sets of uses. */
enum {
    OF_REQUESTS = 1 << USE_REQUESTS,
    OF_RESPONSES = 1 << USE_RESPONSES | 1 << USE_SOCKETS,
    OF_INPUT = 1 << USE_REQUESTS | 1 << USE_WAITING,
    OF_PROCESS = OF_INPUT | 1 << USE_RESPONSES,
};

/* ---- the budget ---- */

/* On a member, a byte of data takes one and a half from the budget, which leaves room for a second tree. */
int64_t clients_budget(int64_t memory, uint64_t data, uint64_t data_max)
{
    int64_t shared = MAX(memory - EMPTY_SERVER_BYTES, 0) / 5 * 3;
    double unused = data < data_max ? 1 - (double)data / (double)data_max : 0;

    return memory / 8 + ((int64_t)((double)shared * unused) >> 20 << 20); /* in whole MiB, so it seldom changes */
}

void clients_set_budget(struct server *s)
{
    int64_t budget = clients_budget((int64_t)s->cfg->memory_mb << 20, tree_memory(s->tree), s->fullness.max);

    if (budget != atomic_load_explicit(&s->clients.budget, RELAXED))
        atomic_store_explicit(&s->clients.budget, budget, RELAXED);
}

/* ---- counting ---- */

static inline int64_t held_by_thread(const struct net *n, unsigned uses)
{
    int64_t sum = 0;

#pragma GCC unroll 4
    for (int use = 0; use < MEMORY_USES; use++)
        if (uses >> use & 1)
            sum += atomic_load_explicit(&n->memory.held[use], RELAXED);
    return sum;
}

static int64_t held_by_all(const struct server *s, unsigned uses)
{
    int64_t sum = 0;

    for (uint32_t i = 0; i < s->net_count; i++)
        sum += held_by_thread(&s->nets[i], uses);
    return sum;
}

int64_t clients_held(const struct server *s)
{
    return held_by_all(s, OF_PROCESS) + atomic_load_explicit(&s->clients.watches, RELAXED);
}

void memory_init(struct net *n)
{
    for (int queue = 0; queue < MEMORY_QUEUES; queue++)
        list_init(&n->memory.queues[queue]);
}

static inline void count_use(struct net *n, struct conn *c, enum memory_use use, size_t bytes)
{
    _Atomic int64_t *held = &n->memory.held[use];
    int64_t more = (int64_t)bytes - (int64_t)c->memory.counted[use];

    if (more == 0)
        return;
    atomic_store_explicit(held, atomic_load_explicit(held, RELAXED) + more, RELAXED); /* one writer */
    c->memory.counted[use] = bytes;
}

void conn_count(struct net *n, struct conn *c)
{
    const size_t *granted = c->memory.granted;

    if (UNLIKELY(c->state == CONN_DEAD)) {
        for (enum memory_use use = 0; use < MEMORY_USES; use++)
            count_use(n, c, use, 0);
        return;
    }
    count_use(n, c, USE_REQUESTS, granted[USE_REQUESTS] + WRITE_COPIES * c->outstanding_bytes);
    count_use(n, c, USE_RESPONSES, granted[USE_RESPONSES] + c->out.cap + (c->batch ? conn_batch_memory(c) : 0));
    count_use(n, c, USE_WAITING, c->in.cap - MIN(c->in.cap, granted[USE_REQUESTS]));
    count_use(n, c, USE_SOCKETS, c->congested || c->batch ? SOCKET_UNSENT_MAX : 0);
}

void memory_count_watches(struct net *n)
{
    int64_t more = (int64_t)watch_table_memory(n->watches) - n->memory.watches;

    if (more != 0)
        atomic_fetch_add_explicit(&n->s->clients.watches, more, RELAXED);
    n->memory.watches += more;
}

/* ---- shortage ---- */

/* A thread may always use an eighth of its part, so the others cannot starve it. */
static inline bool is_notable(const struct net *n, unsigned uses, int64_t max)
{
    return held_by_thread(n, uses) * 8 * n->s->net_count > max;
}

static inline bool holds_more(const struct net *n, unsigned uses, int64_t max)
{
    return is_notable(n, uses, max) && held_by_all(n->s, uses) > max;
}

static unsigned queue_uses(enum memory_use queue)
{
    return queue == USE_REQUESTS ? OF_REQUESTS : OF_RESPONSES;
}

static int64_t queue_share(const struct net *n, enum memory_use queue)
{
    return queue == USE_REQUESTS ? n->memory.request_share : n->memory.room / 2;
}

static inline bool share_is_used(const struct net *n, enum memory_use queue)
{
    return holds_more(n, queue_uses(queue), queue_share(n, queue));
}

void memory_look(struct net *n)
{
    struct net_memory *m = &n->memory;

    if (LIKELY(!m->is_short && !is_notable(n, OF_PROCESS | OF_RESPONSES, m->request_share)))
        return;
    m->is_full[USE_REQUESTS] = !list_empty(&m->queues[USE_REQUESTS]) || share_is_used(n, USE_REQUESTS);
    m->is_full[USE_RESPONSES] = !list_empty(&m->queues[USE_RESPONSES]) || share_is_used(n, USE_RESPONSES);
    m->is_short = m->is_full[USE_REQUESTS] || m->is_full[USE_RESPONSES] || holds_more(n, OF_INPUT, m->room / 4);
}

int64_t memory_excess(const struct net *n, enum memory_use queue)
{
    return held_by_all(n->s, queue_uses(queue)) - queue_share(n, queue);
}

bool memory_is_exhausted(const struct net *n)
{
    return held_by_thread(n, OF_PROCESS) * n->s->net_count > n->memory.room &&
           held_by_all(n->s, OF_PROCESS) > n->memory.room;
}

bool memory_keeps_buffer(const struct net *n, size_t bytes)
{
    return !n->memory.is_short && (bytes <= SMALL_RESPONSE || !is_notable(n, OF_RESPONSES, n->memory.room));
}

/* A limited socket costs more system calls, so as many stay unlimited as fit into an eighth of the room. */
void memory_bound_socket(struct net *n, struct conn *c)
{
    if (c->memory.socket != SOCKET_UNDECIDED)
        return;
    if (n->memory.unlimited_sockets < n->memory.room / 8 / SOCKET_BYTES / n->s->net_count) {
        c->memory.socket = SOCKET_UNLIMITED;
        n->memory.unlimited_sockets++;
    } else {
        c->memory.socket = SOCKET_LIMITED;
        transport_limit_unsent(c);
    }
}

void memory_count_sliced(struct net *n, struct sliced_value value, int readers)
{
    struct net_memory *m = &n->memory;

    if (value.bytes == 0)
        return;
    intptr_t before = (intptr_t)u64map_del(&m->sliced_values, value.id), after = before + readers;

    if (after > 0)
        (void)u64map_set(&m->sliced_values, value.id, (void *)after);
    if (before == 0 || after == 0)
        m->sliced_value_bytes += readers * (int64_t)value.bytes;
    if (m->sliced_values.len == 0)
        u64map_done(&m->sliced_values, NULL);
}

static bool copies_would_fit(const struct net *n, struct sliced_value value)
{
    const struct net_memory *m = &n->memory;

    if (value.bytes == 0)
        return m->sliced_lists < SLICED_LISTS_MAX;
    return m->sliced_values.len == 0 || u64map_get(&m->sliced_values, value.id) ||
           (m->sliced_value_bytes + (int64_t)value.bytes) * n->s->net_count <= n->s->clients.least / 2;
}

/* A sliced response is lost if too much changes under it. Where that may happen, a response stays whole if it fits, and
 * the next ones wait. */
bool memory_prefers_slices(const struct net *n, const struct conn *c, struct sliced_value value)
{
    int64_t held = held_by_all(n->s, OF_RESPONSES) - (int64_t)c->memory.counted[USE_RESPONSES] + (int64_t)c->out.cap;
    bool may_be_lost = !copies_would_fit(n, value) || (int64_t)tree_views_memory(n->s->tree) > n->s->clients.least / 2;

    return held > n->memory.room / 8 * (may_be_lost ? 5 : 2);
}

/* ---- waiting ---- */

static void queue_leave(struct net *n, struct conn *c)
{
    atomic_fetch_sub_explicit(&n->s->clients.wanted[c->memory.queue], (int64_t)c->memory.wanted, RELAXED);
    list_remove(&c->memory.in_queue);
    c->memory.wanted = 0;
}

static void grant(struct net *n, struct conn *c, enum memory_use queue, size_t bytes)
{
    c->memory.granted[queue] = bytes;
    c->memory.received_ms = n->now_us / 1000;
    conn_count(n, c);
}

/* The size does not decide on the admission, so even a request above the whole share gets its turn. */
bool memory_ask(struct net *n, struct conn *c, enum memory_use queue, size_t bytes)
{
    ASSERT(bytes > 0 && c->memory.wanted == 0);
    conn_count(n, c);
    memory_look(n);
    if (!n->memory.is_full[queue]) {
        grant(n, c, queue, bytes);
        return true;
    }
    c->memory.wanted = bytes;
    c->memory.queue = queue;
    list_push_back(&n->memory.queues[queue], &c->memory.in_queue);
    atomic_fetch_add_explicit(&n->s->clients.wanted[queue], (int64_t)bytes, RELAXED);
    return false;
}

void memory_forget(struct net *n, struct conn *c)
{
    if (c->memory.wanted > 0)
        queue_leave(n, c);
    c->memory.granted[USE_REQUESTS] = c->memory.granted[USE_RESPONSES] = 0;
    n->memory.unlimited_sockets -= c->state == CONN_DEAD && c->memory.socket == SOCKET_UNLIMITED;
    conn_count(n, c);
}

/* The oldest and the newest take turns. A client that comes after a crowd of stalled ones therefore does not wait until
 * each of them has been admitted and closed. */
static void queue_serve(struct net *n, enum memory_use queue)
{
    const struct list *waiting = &n->memory.queues[queue];
    bool *newest = &n->memory.newest_is_next[queue];

    for (; !list_empty(waiting) && !share_is_used(n, queue); *newest = !*newest) {
        struct conn *c = CONTAINER_OF(*newest ? waiting->prev : waiting->next, struct conn, memory.in_queue);

        grant(n, c, queue, c->memory.wanted);
        queue_leave(n, c);
        net_want_ready(n, c);
    }
}

void memory_begin_turn(struct net *n)
{
    const struct server_memory *all = &n->s->clients;
    int64_t budget = atomic_load_explicit(&all->budget, RELAXED);
    int64_t members = atomic_load_explicit(&all->members, RELAXED);

    n->memory.room = MAX(budget - atomic_load_explicit(&all->watches, RELAXED), all->least / 2);
    n->memory.request_share = n->memory.room / 4 * FULL_SHARE_MEMBERS / MAX(members, (int64_t)FULL_SHARE_MEMBERS);
    if (LIKELY(!n->memory.is_short)) /* then no connection waits */
        return;
    queue_serve(n, USE_REQUESTS);
    queue_serve(n, USE_RESPONSES);
    memory_look(n);
}

bool memory_is_awaited(const struct net *n)
{
    return !list_empty(&n->memory.queues[USE_REQUESTS]) || !list_empty(&n->memory.queues[USE_RESPONSES]);
}
