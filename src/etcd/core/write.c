/* write.c - the pipeline of writes.
 *
 * Writes start in order of arrival. The first one in the queue waits while a write in flight touches what it compares
 * or writes. ZooKeeper executes and answers multis in order, so each result belongs to the oldest write in flight. */
#include "internal.h"

#include <inttypes.h>

#include "base/str.h"
#include "client/inside.h"
#include "layout.h"

enum {
    /* The lock's confirmations share the connection, and must not wait long behind multis. */
    IN_FLIGHT_MAX = 256,
    IN_FLIGHT_BYTES_MAX = 8 << 20,
    QUEUED_MAX = 10000,
    QUEUED_BYTES_MAX = 256 << 20,
};

static struct etcd_write *write_of_link(const struct list *link)
{
    return CONTAINER_OF(link, struct etcd_write, link);
}

static void write_count_queued(struct etcd_core *core, const struct etcd_write *write)
{
    core->queued++;
    core->queued_bytes += write->request_bytes;
}

static void write_dequeue(struct etcd_core *core, struct etcd_write *write)
{
    list_remove(&write->link);
    core->queued--;
    core->queued_bytes -= write->request_bytes;
}

static void write_release(struct etcd_core *core, struct etcd_write *write)
{
    if (write->call)
        write->call->write = NULL;
    etcd_plan_clear(core, write);
    arena_done(&write->arena);
    free(write);
}

struct etcd_write *etcd_write_enqueue(struct etcd_core *core, enum etcd_write_kind kind, struct etcd_call *call,
                                      size_t request_bytes)
{
    if (call && (core->queued >= QUEUED_MAX || core->queued_bytes + request_bytes > QUEUED_BYTES_MAX)) {
        etcd_call_end(call, ETCD_ERR_TOO_MANY_REQUESTS);
        return NULL;
    }
    struct etcd_write *write = x_calloc(1, sizeof(*write));
    write->kind = kind;
    write->call = call;
    write->request_bytes = request_bytes;
    if (call) {
        call->write = write;
        write->arena = call->arena;
        call->arena = arena_init();
    }
    list_push_back(&core->queue, &write->link);
    write_count_queued(core, write);
    return write;
}

void etcd_write_forget_call(struct etcd_core *core, struct etcd_write *write)
{
    write->call = NULL;
    /* A queued revocation stays: it may be half done. */
    if (write->sends == 0 && write->kind != ETCD_WRITE_REVOKE) {
        write_dequeue(core, write);
        write_release(core, write);
    }
}

void etcd_writes_free(struct etcd_core *core)
{
    list_move(&core->queue, &core->flying);
    LIST_EACH_SAFE(it, &core->queue)
    write_release(core, write_of_link(it));
}

bool etcd_writes_touch(const struct etcd_core *core, struct etcd_range range)
{
    if (range.end.n == 0)
        return strmap_get(&core->pending, range.key) != NULL;
    LIST_EACH(it, &core->flying)
    {
        const struct etcd_write *write = write_of_link(it);

        for (size_t i = 0; i < write->changes.len; i++)
            if (etcd_range_has(range, etcd_kv_key(write->changes.items[i].kv)))
                return true;
    }
    return false;
}

/* ---- results ---- */

void etcd_write_commit(struct etcd_core *core, int64_t revision)
{
    struct etcd_write *write = write_of_link(core->flying.next);
    uint64_t first_change = core->store.end;
    bool complete = true;

    if (write->changes.len > 0 && revision <= core->store.revision) {
        core->distrust = true;
        etcd_term_end(core, ETCD_END_ERROR, "zxid went backwards: a write has %" PRId64 ", after revision %" PRId64,
                      revision, core->store.revision);
        return;
    }
    list_remove(&write->link);
    core->in_flight--;
    core->in_flight_bytes -= write->multi.bytes;
    for (size_t i = 0; i < write->changes.len; i++) {
        struct etcd_change *change = &write->changes.items[i];

        change->kv->mod_revision = revision;
        if (!change->prev)
            change->kv->create_revision = revision;
    }
    etcd_leases_write_committed(core, write);
    if (write->kind == ETCD_WRITE_TXN)
        etcd_txn_commit(core, write);
    else
        complete = etcd_lease_commit(core, write);
    etcd_watches_notify(core, first_change);
    etcd_store_trim(&core->store, core->options.history_bytes);
    if (complete) {
        write_release(core, write);
    } else {
        etcd_plan_clear(core, write);
        list_push_front(&core->queue, &write->link);
        write_count_queued(core, write);
    }
}

static void write_on_result(struct etcd_core *core, const struct etcd_asked *asked, const struct quoll_result *result)
{
    const struct etcd_multi *multi = &write_of_link(core->flying.next)->multi;
    int64_t zxid = result->zxid;

    if (result->err) {
        size_t step = client_failed_step(result);

        etcd_term_multi_failed(core, result, multi->ops.items[step > 0 && step < multi->ops.len ? step : 1].path);
        return;
    }
    for (size_t i = 0; i < result->result_count; i++)
        if (result->results[i].stat)
            zxid = result->results[i].stat->mzxid;
    etcd_write_commit(core, zxid);
}

/* ---- starting ---- */

void etcd_write_send(struct etcd_core *core, struct etcd_write *write)
{
    write->sends++;
    write->next_event = 1;
    write->multi.ops.items[0] = etcd_term_check(core);
    etcd_ask_multi(core, write->multi.ops.items, write->multi.ops.len, write_on_result, true);
}

/* Plans the first write of the queue, and sends or answers it. False: it has to wait. */
static bool write_start_first(struct etcd_core *core)
{
    struct etcd_write *write = write_of_link(core->queue.next);

    etcd_plan_begin(core, write);
    enum etcd_error error = write->kind == ETCD_WRITE_TXN ? etcd_txn_plan(core, write) : etcd_lease_plan(core, write);
    if (error == ETCD_ERR_WAIT) {
        etcd_plan_clear(core, write);
        return false;
    }
    write_dequeue(core, write);
    if (error) {
        etcd_plan_undo(core, write);
        etcd_call_end(write->call, error);
        write_release(core, write);
    } else if (write->multi.ops.len == 1) {
        etcd_txn_commit(core, write); /* it changes nothing */
        write_release(core, write);
    } else {
        list_push_back(&core->flying, &write->link);
        core->in_flight++;
        core->in_flight_bytes += write->multi.bytes;
        etcd_leases_write_sent(core, write);
        etcd_write_send(core, write);
    }
    return true;
}

void etcd_writes_start(struct etcd_core *core)
{
    /* A failed comparison and an error are reads, so no write starts unless reads are allowed. */
    while (core->queued > 0 && etcd_core_is_fresh(core) && core->connected && core->recovery == ETCD_RECOVERY_NONE &&
           core->in_flight < IN_FLIGHT_MAX && core->in_flight_bytes < IN_FLIGHT_BYTES_MAX)
        if (!write_start_first(core))
            return;
}

/* ---- watch events ---- */

static bool write_op_is_watched(const struct etcd_core *core, const struct quoll_op *op)
{
    return op->type != QUOLL_OP_CHECK && !str_has_prefix(op->path + strlen(core->options.root), ETCD_PATH_LEASES "/");
}

static bool write_op_causes(const struct quoll_op *op, const struct quoll_event *event)
{
    bool same_type = (op->type == QUOLL_OP_CREATE && event->type == QUOLL_EVENT_CREATED) ||
                     (op->type == QUOLL_OP_DELETE && event->type == QUOLL_EVENT_DELETED) ||
                     (op->type == QUOLL_OP_SET && event->type == QUOLL_EVENT_DATA_CHANGED);

    return same_type && strcmp(op->path, event->path) == 0;
}

bool etcd_writes_explain(struct etcd_core *core, const struct quoll_event *event)
{
    /* Events come in the order of the operations, and before the multi's result. After a lost connection some are
     * missing, and the next server may repeat others. */
    bool in_order = core->recovery == ETCD_RECOVERY_NONE;

    LIST_EACH(it, &core->flying)
    {
        struct etcd_write *write = write_of_link(it);

        for (size_t i = in_order ? write->next_event : 1; i < write->multi.ops.len; i++) {
            const struct quoll_op *op = &write->multi.ops.items[i];

            if (write_op_causes(op, event)) {
                write->next_event = i + 1;
                return true;
            }
            if (in_order && write_op_is_watched(core, op))
                return false;
        }
    }
    return false;
}
