/* conn.c - one client connection: its life, and its requests and replies in order.
 * conn_input.c divides its input into frames, conn_output.c sends, conn_batch.c executes batched reads, and
 * conn_admit.c has the handshake and authentication.
 *
 * Order      A connection's replies leave in the order of its requests. A write goes to the core
 *            thread at once. A read after an unfinished write of the same connection waits in the
 *            connection's read queue, and later writes pass it (core/readqueue.h). A request that
 *            can be neither executed nor queued blocks the connection: its bytes stay where they
 *            are until replies have come.
 * Memory     An idle connection holds no buffers (the net thread's sweep takes its output buffer).
 * Limits     Writes under way are limited for each connection, by number and bytes, and for all
 *            together by globalOutstandingLimit and a budget of bytes (core/write_budget.h). Unsent
 *            output is limited too: a client that does not read is not served. What all clients together
 *            make the server hold is limited too, which bounds their unread events (client_memory.h).
 * Lease      A session with ephemeral znodes gets output only while it cannot expire (leases.c).
 * Source     NIOServerCnxn, ZooKeeperServer.processPacket (3.9). */
#include <unistd.h>

#include "base/clock.h"
#include "base/log.h"
#include "top.h"
#include "conn_internal.h"
#include "core/readbatch.h"
#include "core/write_memory.h"

enum { REQUEST_CHEAP_BYTES = 16 << 10 }; /* with its reply; after a larger one, a waiting writer is let in */
/* Work in copied bytes: of any request beside its own bytes, and of one unit of conn.weight. */
enum { REQUEST_WORK_BYTES = 1 << 10, WEIGHT_BYTES = 32 << 10 };
enum { QUICK_WRITE_BYTES = 128 << 10 }; /* by core_write_memory */
enum { PIPELINE_LOOK_AHEAD = 16 };      /* requests */
enum { READ_COPIES = 3 };               /* of the reply to a queued read: in the outbox, and in a buffer that doubles */

uint64_t conn_id(uint32_t net, uint32_t generation, uint32_t slot)
{
    ASSERT(net <= UINT8_MAX && slot <= 0xffffff);
    return (uint64_t)net << 56 | (uint64_t)generation << 24 | slot;
}

/* bytes: positive for a write that goes to the core, negative for writes that are answered or abandoned. */
static inline void conn_count_write_bytes(struct net *n, struct conn *c, int64_t bytes)
{
    int heavy = write_budget_count(&c->write_bytes, bytes);
    int64_t before = atomic_fetch_add_explicit(&n->s->write_bytes, bytes, RELAXED);

    ASSERT(c->write_bytes >= 0 && before + bytes >= c->write_bytes);
    ASSERT(c->outstanding > 0 || c->write_bytes == 0);
    if (heavy != 0)
        atomic_fetch_add_explicit(&n->s->heavy_writers, heavy, RELAXED);
}

/* ---- life ---- */

/* The only place where a connection's state changes. The states are listed in the order of a
 * connection's life, and no step leads back. */
void conn_enter(struct net *n, struct conn *c, enum conn_state to)
{
#define STEP(state) (1u << (state))
    static const unsigned steps[] = {
        [CONN_NEW] = STEP(CONN_CONNECT) | STEP(CONN_FOUR) | STEP(CONN_CLOSING) | STEP(CONN_DEAD),
        [CONN_CONNECT] = STEP(CONN_OPEN) | STEP(CONN_CLOSING) | STEP(CONN_DEAD),
        [CONN_OPEN] = STEP(CONN_ENDING) | STEP(CONN_CLOSING) | STEP(CONN_DEAD),
        [CONN_ENDING] = STEP(CONN_CLOSING) | STEP(CONN_DEAD),
        [CONN_FOUR] = STEP(CONN_CLOSING) | STEP(CONN_DEAD),
        [CONN_CLOSING] = STEP(CONN_LINGER) | STEP(CONN_DEAD),
        [CONN_LINGER] = STEP(CONN_DEAD),
        [CONN_DEAD] = 0,
    };
#undef STEP
    ASSERT(server_thread == n);
    ASSERT(steps[c->state] >> to & 1);
    if (c->state <= CONN_OPEN && to >= CONN_CLOSING && (c->eof || c->hung_up) && !c->close_reason)
        stats_add(&n->stats, CTR_CONNECTIONS_DROPPED, 1);
    c->state = to;
    c->state_ms = n->now_us / 1000;
    if (to < CONN_CLOSING)
        return;
    if (c->close_reason)
        conn_depart(n, c, c->close_reason);
    else if (c->eof || c->hung_up)
        conn_depart(n, c, "the client closed or reset it, as when its process exits");
    else
        conn_depart(n, c, "a network error, or a reset by the client or a proxy");
    memory_forget(n, c);
}

struct conn *conn_new(struct net *n, const struct accepted *a)
{
    struct conn *c = x_calloc(1, sizeof(*c));

    c->fd = a->fd;
    c->speaks = a->speaks;
    c->secure = a->speaks == SPEAKS_TLS;
    c->state = CONN_NEW;
    c->state_ms = c->opened_ms = clock_mono_ms();
    c->established_wall_ms = clock_wall_ms();
    c->in = c->out = wr_init(0);
    addr_format((const struct sockaddr *)&a->addr, c->peer);
    addr_format_ip((const struct sockaddr *)&a->addr, c->peer_ip);
    c->watcher.ids = auth_ids_new(c->peer_ip);
    atomic_init(&c->stats.last_xid, -1);
    atomic_init(&c->stats.last_active_ms, c->state_ms);
    return c;
}

void conn_done(struct net *n, struct conn *c)
{
    ASSERT(c->state == CONN_DEAD && c->write_bytes == 0);
    if (c->close_reason)
        log_info("server", "client connection closed: %s: %s", c->peer, c->close_reason);
    transport_end(c);
    login_free(c->login);
    close(c->fd);
    for (size_t i = c->sent_head; i < c->sent.len; i++)
        audit_answer(n, c, c->sent.items[i].asked, buf_of(NULL, 0));
    auth_ids_unref(c->watcher.ids);
    VEC_DONE(&c->sent);
    read_queue_done(&c->reads);
    xid64_done(&c->xids);
    wr_done(&c->in);
    wr_done(&c->out);
}

void conn_close(struct net *n, struct conn *c, const char *reason)
{
    if (c->state == CONN_DEAD)
        return;
    if (c->state == CONN_FOUR) { /* TLS's goodbye would mark the response as complete */
        tls_free(c->tls);
        c->tls = NULL;
    }
    lease_forget(&n->leases, &c->lease);
    if (c->state == CONN_CONNECT)
        inbox_withdraw(&n->s->inbox, c->id);
    if (c->state == CONN_CONNECT || c->session_id != 0)
        net_message(n, LANE_BULK, MSG_DISCONNECT, c, buf_of(NULL, 0))->session_id = c->session_id;
    if (reason)
        stats_add(&n->stats, CTR_CONNECTION_ERRORS, 1);
    atomic_fetch_sub(&n->s->outstanding, (int64_t)c->outstanding);
    c->outstanding = 0;
    conn_count_write_bytes(n, c, -c->write_bytes);
    backlog_done(&c->backlog);
    c->close_reason = reason;
    conn_enter(n, c, CONN_DEAD);
    VEC_PUSH(&n->dying, c);
}

void conn_close_after_flush(struct net *n, struct conn *c)
{
    if (c->state == CONN_DEAD || c->state == CONN_LINGER || c->state == CONN_CLOSING)
        return;
    conn_enter(n, c, CONN_CLOSING);
    net_want_flush(n, c);
}

/* ---- requests ---- */

void conn_count_reply(struct net *n, struct conn *c, size_t bytes, int64_t zxid, int64_t latency_us)
{
    struct conn_stats *st = &c->stats;
    uint32_t ms = (uint32_t)MIN(latency_us / 1000, INT32_MAX);
    uint64_t count = atomic_load_explicit(&st->latency_count, RELAXED);
    int64_t size = (int64_t)bytes - 4, least = atomic_load_explicit(&n->min_response_size, RELAXED);

    stats_add(&n->stats, CTR_PACKETS_SENT, 1);
    stats_add(&n->stats, CTR_RESPONSE_BYTES, bytes);
    c->owed = true;
    stat_add(&st->sent, 1);
    atomic_store_explicit(&st->last_zxid, zxid, RELAXED);
    atomic_store_explicit(&st->last_response_ms, n->now_us / 1000, RELAXED);
    atomic_store_explicit(&st->last_latency_ms, ms, RELAXED);
    if (count == 0 || ms < atomic_load_explicit(&st->min_latency_ms, RELAXED))
        atomic_store_explicit(&st->min_latency_ms, ms, RELAXED);
    if (ms > atomic_load_explicit(&st->max_latency_ms, RELAXED))
        atomic_store_explicit(&st->max_latency_ms, ms, RELAXED);
    stat_add(&st->latency_sum_ms, ms);
    atomic_store_explicit(&st->latency_count, count + 1, RELAXED);
    atomic_store_explicit(&n->last_response_us, n->now_us, RELAXED);
    atomic_store_explicit(&n->last_response_size, size, RELAXED);
    if (least == 0 || size < least)
        atomic_store_explicit(&n->min_response_size, size, RELAXED);
    if (size > atomic_load_explicit(&n->max_response_size, RELAXED))
        atomic_store_explicit(&n->max_response_size, size, RELAXED);
}

void conn_note_reply(struct net *n, struct conn *c, size_t bytes, int64_t zxid, int64_t latency_us)
{
    conn_finish_frames(c, bytes);
    n->unsent += bytes;
    conn_count_reply(n, c, bytes, zxid, latency_us);
}

static inline void conn_note_request(struct net *n, struct conn *c, int32_t xid, int32_t op)
{
    stats_add(&n->stats, CTR_PACKETS_RECEIVED, 1);
    stats_add_op(&n->stats, op);
    stat_add(&c->stats.received, 1);
    atomic_store_explicit(&c->stats.last_op, op, RELAXED);
    if (xid >= 0) /* pings, logins and watches that are set again have none of their own */
        atomic_store_explicit(&c->stats.last_xid, xid, RELAXED);
    conn_touch(n, c, op == ZK_OP_PING);
}

/* Takes the oldest request off the list of those that are not answered. */
static struct unanswered conn_take_unanswered(struct conn *c)
{
    ASSERT(c->sent_head < c->sent.len);
    ASSERT(c->outstanding + c->queued == c->sent.len - c->sent_head);
    struct unanswered oldest = c->sent.items[c->sent_head++];

    c->outstanding_bytes -= oldest.len;
    c->memory.in_flight -= oldest.memory;
    if (c->sent_head == c->sent.len)
        c->sent_head = c->sent.len = 0;
    else if (c->sent_head >= 256 && c->sent_head * 2 >= c->sent.len) {
        c->sent.len -= c->sent_head;
        memmove(c->sent.items, c->sent.items + c->sent_head, c->sent.len * sizeof(*c->sent.items));
        c->sent_head = 0;
    }
    return oldest;
}

static void conn_note_queued(struct net *n, struct conn *c, const struct client_request *q, uint32_t reserved)
{
    top_note_request(n, c, q, TRAFFIC_READ, reserved);
    VEC_PUSH(&c->sent, ((struct unanswered){ c->in_since_us, reserved, READ_COPIES * reserved, NULL }));
    c->memory.in_flight += (size_t)READ_COPIES * reserved;
    c->queued++;
    c->outstanding_bytes += reserved;
}

/* Returns when the oldest queued read arrived. */
static int64_t conn_note_dequeued(struct conn *c)
{
    int64_t since_us = conn_take_unanswered(c).since_us;

    ASSERT(c->queued > 0);
    c->queued--;
    return since_us;
}

static inline int conn_decode_request(const struct net *n, const struct conn *c, struct buf frame,
                                      struct client_request *ret)
{
    return c->xid64 ? xid64_request_read(frame, n->s->net_role, ret) : client_request_read(frame, n->s->net_role, ret);
}

/* q is the first frame in c->view. */
static bool conn_has_further_write(const struct net *n, const struct conn *c, const struct client_request *q)
{
    const uint8_t *next = q->body.p + q->body.n, *end = c->view + c->view_len;
    struct client_request later;
    struct buf frame;

    for (int i = 0; i < PIPELINE_LOOK_AHEAD && next < end; i++) {
        int64_t len = frame_next(next, (size_t)(end - next), n->s->cfg->max_buffer, &frame);

        if (len <= 0 || conn_decode_request(n, c, frame, &later) < 0)
            return false;
        if (later.class == CLIENT_SUBMITTED)
            return true;
        next += len;
    }
    return false;
}

/* A pipeline stays in one lane, or its first write would get a sync of its own. */
static void conn_write(struct net *n, struct conn *c, const struct client_request *q, uint32_t memory)
{
    bool is_alone = c->outstanding == 0 && memory <= QUICK_WRITE_BYTES && !conn_has_further_write(n, c, q);
    struct core_msg *m = net_message(n, is_alone ? LANE_QUICK : LANE_BULK, MSG_REQUEST, c, q->body);
    struct unanswered sent = { c->in_since_us, (uint32_t)q->body.n, memory, audit_keep(n, c, q) };

    m->session_id = c->session_id;
    m->xid = q->xid;
    m->op = q->op;
    m->ids = auth_ids_ref(c->watcher.ids);
    VEC_PUSH(&c->sent, sent);
    read_queue_submitted(&c->reads, q);
    top_note_request(n, c, q, TRAFFIC_WRITE, q->body.n);
    c->outstanding++;
    c->writes += q->op != ZK_OP_CLOSE_SESSION && q->op != ZK_OP_SYNC && c->writes < UINT32_MAX;
    c->deletes |= q->op == ZK_OP_DELETE || q->op == ZK_OP_MULTI || q->op == ZK_OP_REMOVE_RECURSIVE;
    c->lease.writing = true;
    c->outstanding_bytes += q->body.n;
    conn_count_write_bytes(n, c, (int64_t)q->body.n);
    c->memory.in_flight += memory;
    atomic_store_explicit(&c->stats.outstanding, c->outstanding, RELAXED);
    atomic_fetch_add_explicit(&n->s->outstanding, 1, RELAXED);
    if (q->op == ZK_OP_CLOSE_SESSION)
        conn_enter(n, c, CONN_ENDING);
}

/* queued: q comes from the read queue, which has reserved memory for it, and not from c->view. */
static void conn_read(struct net *n, struct conn *c, const struct client_request *q, int64_t since_us, bool queued)
{
    size_t at = c->out.n;
    int64_t zxid = tree_last_zxid(n->s->tree), waited_us = 0;
    struct read_context ctx = conn_read_context(n, c);
    ASSERT(c->outstanding == 0); /* a read waits for the writes before it */
    int32_t err = client_read_answer(&c->out, q, &ctx, &n->arena);
    size_t bytes = c->out.n - at;

    if (UNLIKELY(bytes > n->memory.response_max) && !queued && conn_batch_replace(n, c, q, at))
        return;
    if (UNLIKELY(conn_unsent(c) > SOCKET_UNSENT_MAX))
        memory_bound_socket(n, c);
    /* It may look at much of the tree for a small answer, and thousands of them fit into one packet. */
    c->rests = q->op == ZK_OP_GET_EPHEMERALS;
    if (since_us == n->now_us) {
        n->turn_reads++; /* their latency is the turn's */
    } else {
        waited_us = clock_mono_us() - since_us;
        stats_record(&n->stats, SUM_READ_LATENCY, (uint64_t)waited_us);
    }
    c->largest_read = MAX(c->largest_read, bytes);
    conn_note_reply(n, c, bytes, zxid, waited_us);
    net_want_flush(n, c);
    if (err != ZK_OK)
        refusal_log(c, q->op, err > 0 ? ZK_UNIMPLEMENTED : err);
    if (err > 0) {
        conn_depart(n, c, "the client sent an unknown operation");
        conn_close_after_flush(n, c);
    }
    if (!queued)
        top_note_request(n, c, q, TRAFFIC_READ, q->body.n + bytes);
}

/* False: the request is an ordinary read after all. */
static bool conn_top(struct net *n, struct conn *c, const struct client_request *q)
{
    size_t at = c->out.n;

    if (!top_answer(n, c, q))
        return false;
    c->rests = true;
    conn_note_reply(n, c, c->out.n - at, c->stats.last_zxid, 0);
    net_want_flush(n, c);
    net_catch_up(n);
    return true;
}

/* Executes the queued reads that no write has passed. Returns false if some of them have to wait for
 * room in the output. A batch only begins here, and the reads after it wait for its end. */
static bool conn_read_queued(struct net *n, struct conn *c)
{
    struct queued_read r;

    while (c->state == CONN_OPEN && !c->batch && read_queue_peek_idle(&c->reads, &r)) {
        if (!conn_has_room(n, c))
            return false;
        if (read_is_batch(r.request.op))
            conn_batch_begin_queued(n, c, &r.request, conn_note_dequeued(c));
        else
            conn_read(n, c, &r.request, conn_note_dequeued(c), true);
        read_queue_pop(&c->reads);
        arena_reset(&n->arena);
        if ((++n->turn_requests & 31) == 0)
            net_give_way(n);
    }
    return true;
}

static bool conn_read_is_large(const struct net *n, struct conn *c, const struct client_request *q, size_t len)
{
    struct read_context ctx = conn_read_context(n, c);

    if (read_is_batch(q->op))
        return len > n->memory.response_max;
    return n->memory.copies_are_short && read_reply_size(q, &ctx) > MAX(n->memory.response_max, (size_t)LARGE_READ);
}

/* len: of its frame. *ret_memory: what a write holds until its reply. False: the request has to wait. */
static bool conn_admit_request(struct net *n, struct conn *c, const struct client_request *q, size_t len,
                               uint32_t *ret_memory)
{
    if (q->class != CLIENT_SUBMITTED)
        return LIKELY(!n->memory.batches_are_short) || !conn_read_is_large(n, c, q, len) ||
               queue_admit_large_read(n, c, read_is_batch(q->op) ? WANTS_BATCH : WANTS_READ);
    size_t memory = q->op == ZK_OP_CLOSE_SESSION ? core_close_memory(n->s->tree, c->session_id, n->s->cfg->max_buffer)
                                                 : core_write_memory(q->op, q->body);
    *ret_memory = (uint32_t)MIN(memory, (size_t)UINT32_MAX);
    if (LIKELY(memory <= conn_allowance_left(n, c, ARRIVAL_COMPLETE)))
        return true;
    /* A client may exit without the response, and would then leave its locks behind. */
    return (q->op == ZK_OP_CLOSE_SESSION && memory <= QUICK_WRITE_BYTES) ||
           queue_admit_request(n, c, *ret_memory, ARRIVAL_COMPLETE);
}

static struct write_load conn_write_load(const struct net *n, const struct conn *c)
{
    return (struct write_load){
        .own_bytes = c->write_bytes,
        .all_bytes = atomic_load_explicit(&n->s->write_bytes, RELAXED),
        .heavy = atomic_load_explicit(&n->s->heavy_writers, RELAXED),
        .round_trip_ms = atomic_load_explicit(&n->s->round_trip_ms, RELAXED),
        .unheard_ms = n->now_us / 1000 - atomic_load_explicit(&c->stats.last_active_ms, RELAXED),
    };
}

static enum request_route conn_route(struct net *n, struct conn *c, const struct client_request *q, uint32_t *reserved)
{
    if (!conn_has_room(n, c))
        return ROUTE_WAIT;
    if (LIKELY(c->sent.len == 0)) /* no request of its own to wait for */
        return ROUTE_NOW;
    struct read_context ctx = conn_read_context(n, c);
    /* A batch that is cut in two costs twice the system calls, and comes back in pieces. */
    int64_t limit = (int64_t)n->s->cfg->global_outstanding_limit * (c->began_idle ? 2 : 1);
    struct client_load load = {
        .outstanding = c->outstanding,
        .outstanding_bytes = c->outstanding_bytes,
        .unsent = conn_unsent(c),
        .all_outstanding = atomic_load_explicit(&n->s->outstanding, RELAXED),
        .all_limit = limit,
        .read_max = conn_allowance_left(n, c, ARRIVAL_COMPLETE) / READ_COPIES + 1,
        .writes = conn_write_load(n, c),
    };

    return read_queue_offer(&c->reads, q, &load, &ctx, reserved);
}

/* frame: all or the start of the `len` bytes in c->view, without their length. Returns how many of those bytes it has
 * used; 0: the request has to wait, and is looked at again later. */
static size_t conn_request(struct net *n, struct conn *c, struct buf frame, size_t len)
{
    struct client_request q;
    uint32_t reserved = 0;

    if (conn_decode_request(n, c, frame, &q) < 0) {
        conn_close(n, c, "packet too short for a request header");
        return len;
    }
    if (UNLIKELY(atomic_load(&n->s->provisional)) && !conn_is_probe_request(&q)) {
        conn_close(n, c, "this server is empty and waits to bootstrap");
        return len;
    }
    if (UNLIKELY(c->may_log_in) && q.op != ZK_OP_SASL) {
        conn_end_login(n, c);
        if (c->state != CONN_OPEN)
            return 0;
    }
    if (UNLIKELY(4 + frame.n < len) && c->sent.len > 0)
        return 0; /* only a complete request can be queued */
    bool is_inquiry = UNLIKELY(conn_is_inquiry(n, &q));
    if (UNLIKELY(c->inquires) || (is_inquiry && c->sent.len > 0))
        return 0;
    enum request_route route = conn_route(n, c, &q, &reserved);
    if (route == ROUTE_WAIT || (route == ROUTE_NOW && !conn_admit_request(n, c, &q, len, &reserved)))
        return 0;
    if (c->xid64)
        xid64_expect(&c->xids, frame);
    conn_note_request(n, c, q.xid, q.op);
    size_t header_len = 4 + frame.n - q.body.n;
    if (route == ROUTE_QUEUE) /* not a stranger's: its earlier write was accepted */
        conn_note_queued(n, c, &q, reserved);
    else if (client_is_stranger(&q, c->watcher.ids, n->s->enforced))
        conn_refuse_stranger(n, c, &q);
    else if (is_inquiry)
        conn_inquire(n, c, &q);
    else if (q.class == CLIENT_SUBMITTED)
        conn_write(n, c, &q, reserved);
    else if (q.class == CLIENT_AUTH)
        conn_auth(n, c, &q);
    else if (UNLIKELY(conn_batch_suits(n, &q)))
        conn_batch_begin(n, c, &q, len - header_len);
    else if (LIKELY(!top_is_asked(&q)) || !conn_top(n, c, &q))
        conn_read(n, c, &q, c->in_since_us, false);
    if (UNLIKELY(c->memory.granted + c->memory.wanted > 0 || c->memory.asked_us != 0))
        queue_leave(n, c);
    return c->batch ? header_len : 4 + frame.n;
}

/* c->view is the start of a frame. May the rest be read? A write asks again when it is complete. */
static bool conn_admit_arrival(struct net *n, struct conn *c)
{
    size_t len = MIN(load_u32(c->view), n->s->cfg->max_buffer), memory = len + len / 4; /* see conn_make_room */

    if (len <= NET_CHUNK_MIN || memory <= c->memory.granted || (!c->readable && c->view_len <= LITTLE_BYTES))
        return true;
    bool has_arrived = memory > conn_allowance_left(n, c, ARRIVAL_PARTIAL) && len <= LARGE_READ &&
                       transport_has_received(c, 4 + len - MIN(c->view_len, 4 + len));
    return queue_admit_request(n, c, memory, has_arrived ? ARRIVAL_IN_SOCKET : ARRIVAL_PARTIAL);
}

/* Executes the first frame in c->view. False: there is none, or it has to wait. */
static bool conn_execute_frame(struct net *n, struct conn *c)
{
    struct buf frame;

    if (c->view_len < 4 || (c->state == CONN_NEW && conn_four_letter(n, c)))
        return false;
    int64_t len = conn_next_frame(n, c, buf_of(c->view, c->view_len), &frame);
    if (len < 0)
        conn_refuse_length(n, c);
    else if (len == 0)
        c->blocked = !conn_admit_arrival(n, c);
    if (len <= 0)
        return false;
    size_t used = (size_t)len;
    if (c->state == CONN_NEW) {
        conn_connect(n, c, frame);
        c->blocked = c->state == CONN_CONNECT;
    } else {
        used = conn_request(n, c, frame, used);
        c->blocked = used == 0;
    }
    c->view += used;
    c->view_len -= used;
    arena_reset(&n->arena);
    return used > 0;
}

void conn_execute(struct net *n, struct conn *c)
{
    size_t work = 0; /* in bytes */

    c->blocked = c->state == CONN_CONNECT || (c->queued > 0 && !conn_read_queued(n, c));
    c->rests = false;
    c->began_idle = c->outstanding == 0;
    while (!c->blocked && !c->rests && !c->batch && (c->state == CONN_NEW || c->state == CONN_OPEN)) {
        size_t input = c->view_len, output = n->unsent;

        if (!conn_execute_frame(n, c) || c->batch)
            break;
        size_t bytes = input - c->view_len + n->unsent - MIN(output, n->unsent);
        work += REQUEST_WORK_BYTES + bytes;
        if ((++n->turn_requests & 31) == 0 || c->rests || bytes > REQUEST_CHEAP_BYTES) {
            net_give_way(n);
            c->rests |= clock_mono_us() - n->now_us > TURN_LONG_US;
        }
    }
    if (UNLIKELY(c->batch) && c->state == CONN_OPEN) {
        conn_batch_continue(n, c);
        net_give_way(n);
    }
    c->weight = (uint32_t)(work / WEIGHT_BYTES);
    c->rests &= c->view_len > 0 || c->queued > 0; /* else nothing of it waits */
    if (c->rests)
        net_want_ready(n, c);
}

/* ---- what the core thread sends ---- */

static void conn_reply(struct net *n, struct conn *c, const struct outbox_item *it, const uint8_t *bytes)
{
    int64_t latency_us = 0;

    if (c->outstanding > 0) {
        struct unanswered sent = conn_take_unanswered(c);

        audit_answer(n, c, sent.asked, buf_of(bytes, it->len));
        latency_us = n->now_us - sent.since_us;
        c->outstanding--;
        conn_count_write_bytes(n, c, -(int64_t)sent.len);
        if (UNLIKELY(c->memory.has_pass))
            conn_count(n, c); /* returns it */
        c->lease.writing = c->outstanding > 0;
        atomic_fetch_sub_explicit(&n->s->outstanding, 1, RELAXED);
        atomic_store_explicit(&c->stats.outstanding, c->outstanding, RELAXED);
        stats_record(&n->stats, SUM_UPDATE_LATENCY, (uint64_t)MAX(latency_us, 0));
    }
    if (c->state != CONN_OPEN && c->state != CONN_ENDING)
        return;
    refusal_log_reply(c, it->op, buf_of(bytes, it->len));
    conn_put_reply(n, c, it, bytes);
    conn_count_reply(n, c, it->len, it->zxid, MAX(latency_us, 0));
    if (it->op == ZK_OP_CLOSE_SESSION) {
        lease_end(&c->lease);
        conn_close_after_flush(n, c);
    } else if (c->blocked || c->eof || (c->outstanding == 0 && c->queued > 0)) {
        net_want_ready(n, c);
    }
}

/* The reply to a read that the core thread has executed. */
static void conn_read_reply(struct net *n, struct conn *c, const struct outbox_item *it, const uint8_t *bytes)
{
    int64_t latency_us = n->now_us - conn_note_dequeued(c);

    latency_us = MAX(latency_us, 0);
    if (c->state != CONN_OPEN && c->state != CONN_ENDING)
        return;
    refusal_log_reply(c, it->op, buf_of(bytes, it->len));
    conn_put_reply(n, c, it, bytes);
    stats_record(&n->stats, SUM_READ_LATENCY, (uint64_t)latency_us);
    conn_count_reply(n, c, it->len, it->zxid, latency_us);
}

void conn_append_text(struct net *n, struct conn *c, struct buf text)
{
    wr_bytes(&c->out, text.p, text.n);
    conn_close_after_flush(n, c);
}

void conn_deliver(struct net *n, const struct outbox_item *it, const uint8_t *bytes)
{
    struct conn *c = net_find(n, it->conn);

    if (!c || c->state == CONN_DEAD)
        return; /* the connection was closed meanwhile; its id differs from that of a new one in the same slot */
    switch ((enum outbox_kind)it->kind) {
    case OUT_INQUIRY:
        c->inquires = false;
        conn_reply(n, c, it, bytes);
        break;
    case OUT_REPLY:
        conn_reply(n, c, it, bytes);
        break;
    case OUT_READ:
        conn_read_reply(n, c, it, bytes);
        break;
    case OUT_OVERFLOW:
        evict_client(n, c, "the responses to its pipelined reads exceed the memory limit");
        break;
    case OUT_EVENT:
    case OUT_FEED:
        conn_put_events(n, c, it, bytes);
        break;
    case OUT_SESSION:
    case OUT_SESSION_READ_ONLY:
        if (c->state == CONN_CONNECT)
            conn_session(n, c, it, bytes);
        break;
    case OUT_LEASE:
        lease_update(&c->lease, (unsigned)it->op, clock_boot_ms());
        break;
    case OUT_TEXT:
        conn_append_text(n, c, buf_of(bytes, it->len));
        break;
    case OUT_CLOSE:
        lease_revoke(&c->lease);
        conn_depart(n, c,
                    "this server lost contact with its leader or quorum, or the session moved or was being closed");
        conn_dismiss(n, c);
        break;
    case OUT_SHED:
        conn_depart(n, c, "an operator ran shed_connections");
        conn_dismiss(n, c);
        break;
    }
}
