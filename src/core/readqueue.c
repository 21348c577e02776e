/* readqueue.c - see readqueue.h. */
#include "core/readqueue.h"

enum {
    REPLY_FIXED = 128, /* bytes: frame length, reply header and a stat, rounded up */
    CHILD_MIN = 5,     /* bytes of the shortest name in a list of children */
};

/* Followed by the request's body. Not aligned. */
struct read_record {
    uint32_t after; /* read_queue.submitted when the read arrived */
    int32_t xid, op;
    uint32_t body_len, reserved;
};

void read_queue_done(struct read_queue *rq)
{
    wr_done(&rq->records);
    rq->head = 0;
    rq->count = rq->reserved = 0;
    rq->holds_writes = false;
}

static bool read_queue_is_idle(const struct read_queue *rq)
{
    return rq->answered == rq->submitted;
}

/* ---- the size of a reply ---- */

/* Bytes of the data, children or ACL that the read would return now. */
static size_t reply_payload_now(const struct client_request *q, const struct read_context *ctx)
{
    struct rd r = rd_buf(q->body);
    struct path_only v;
    struct zk_stat stat;

    path_only_read(&r, NULL, &v);
    if (r.rc != 0 || !v.path.p || tree_exists(ctx->tree, v.path, ctx->ids, ctx->skip_acl, &stat) != ZK_OK)
        return 0;
    if (q->op == ZK_OP_GET_DATA)
        return (size_t)MAX(stat.data_length, 0);
    if (q->op != ZK_OP_GET_ACL && stat.num_children > CLIENT_OUT_SOFT / CHILD_MIN)
        return CLIENT_OUT_SOFT;
    struct wr list = wr_init(0);
    (void)(q->op == ZK_OP_GET_ACL ? tree_get_acl : tree_get_children)(ctx->tree, v.path, ctx->ids, ctx->skip_acl, &list,
                                                                      &stat);
    size_t size = list.n;
    wr_done(&list);
    return size;
}

/* Allows for the connection's own writes in flight, but not for those of other clients. SIZE_MAX: this
 * kind of read is never queued. */
static size_t reply_size_expected(const struct read_queue *rq, const struct client_request *q,
                                  const struct read_context *ctx)
{
    switch (q->op) {
    case ZK_OP_PING:
    case ZK_OP_EXISTS:
    case ZK_OP_ADD_WATCH:
    case ZK_OP_CHECK_WATCHES:
    case ZK_OP_REMOVE_WATCHES:
        return REPLY_FIXED;
    case ZK_OP_SYNC: /* of a standalone server */
        return REPLY_FIXED + q->body.n;
    case ZK_OP_GET_DATA:
    case ZK_OP_GET_ACL:
    case ZK_OP_GET_CHILDREN:
    case ZK_OP_GET_CHILDREN2:
        return REPLY_FIXED + reply_payload_now(q, ctx) + rq->largest_write;
    }
    return SIZE_MAX;
}

/* ---- queueing ---- */

static void read_queue_push(struct read_queue *rq, const struct client_request *q, uint32_t reserved)
{
    struct read_record record = { rq->submitted, q->xid, q->op, (uint32_t)q->body.n, reserved };

    if (rq->head > rq->records.n / 2) {
        rq->records.n -= rq->head;
        memmove(rq->records.p, rq->records.p + rq->head, rq->records.n);
        rq->head = 0;
    }
    wr_bytes(&rq->records, &record, sizeof(record));
    wr_bytes(&rq->records, q->body.p, q->body.n);
    rq->count++;
    rq->reserved += reserved;
    rq->holds_writes |= rq->after_sync;
}

static enum request_route read_queue_offer_read(struct read_queue *rq, const struct client_request *q,
                                                const struct client_load *load, const struct read_context *ctx,
                                                uint32_t *ret_reserved)
{
    if (rq->over_budget || load->unsent > CLIENT_OUT_SOFT || load->short_of_memory ||
        rq->count >= CLIENT_OUTSTANDING_MAX)
        return ROUTE_WAIT;
    size_t reply = reply_size_expected(rq, q, ctx);
    if (reply > CLIENT_OUT_SOFT || rq->reserved + reply + q->body.n > CLIENT_OUT_SOFT) {
        rq->over_budget = true; /* so that a long list is measured only once */
        return ROUTE_WAIT;
    }
    *ret_reserved = (uint32_t)(reply + q->body.n);
    read_queue_push(rq, q, *ret_reserved);
    return ROUTE_QUEUE;
}

enum request_route read_queue_offer(struct read_queue *rq, const struct client_request *q,
                                    const struct client_load *load, const struct read_context *ctx,
                                    uint32_t *ret_reserved)
{
    if (rq->count > 0 &&
        (read_queue_is_idle(rq) || q->class == CLIENT_AUTH || (rq->holds_writes && core_op_is_write(q->op))))
        return ROUTE_WAIT;
    if (q->class == CLIENT_READ && !read_queue_is_idle(rq))
        return read_queue_offer_read(rq, q, load, ctx, ret_reserved);
    return client_may_go_on(q, load) ? ROUTE_NOW : ROUTE_WAIT;
}

void read_queue_submitted(struct read_queue *rq, const struct client_request *q)
{
    rq->submitted++;
    rq->after_sync = q->op == ZK_OP_SYNC;
    rq->largest_write = MAX(rq->largest_write, (uint32_t)q->body.n);
}

void read_queue_answered(struct read_queue *rq)
{
    if (!read_queue_is_idle(rq))
        rq->answered++;
    if (read_queue_is_idle(rq)) {
        rq->largest_write = 0;
        rq->over_budget = false;
    }
}

/* ---- taking ---- */

static struct read_record read_queue_first(const struct read_queue *rq)
{
    struct read_record record;

    ASSERT(rq->count > 0);
    memcpy(&record, rq->records.p + rq->head, sizeof(record));
    return record;
}

static bool read_queue_peek(const struct read_queue *rq, struct queued_read *ret)
{
    if (rq->count == 0)
        return false;
    struct read_record record = read_queue_first(rq);
    if (record.after != rq->answered)
        return false;
    struct buf body = buf_of(rq->records.p + rq->head + sizeof(record), record.body_len);
    *ret = (struct queued_read){ { record.xid, record.op, CLIENT_READ, body }, record.reserved };
    return true;
}

bool read_queue_peek_passed(const struct read_queue *rq, struct queued_read *ret)
{
    return !read_queue_is_idle(rq) && read_queue_peek(rq, ret);
}

bool read_queue_peek_idle(const struct read_queue *rq, struct queued_read *ret)
{
    return read_queue_is_idle(rq) && read_queue_peek(rq, ret);
}

void read_queue_pop(struct read_queue *rq)
{
    struct read_record record = read_queue_first(rq);

    rq->head += sizeof(record) + record.body_len;
    rq->reserved -= record.reserved;
    if (--rq->count == 0)
        read_queue_done(rq);
}
