/* recover.c - finds out what became of the multis whose connection was lost.
 *
 * `term` has been written again, so none of them can commit any more. They were sent in order on one connection, so the
 * committed ones are a prefix. No two of them touch the same key or lease, so one znode tells about each. */
#include "internal.h"

#include "layout.h"

enum probe_verdict { PROBE_COMMITTED, PROBE_NOT_COMMITTED, PROBE_FOREIGN };

/* The change to look up: a put if there is one, since its znode has the zxid. NULL: the write changes only a lease. */
static const struct etcd_change *probe_change(const struct etcd_write *write)
{
    for (size_t i = 0; i < write->changes.len; i++)
        if (!etcd_kv_is_deletion(write->changes.items[i].kv))
            return &write->changes.items[i];
    return write->changes.len > 0 ? &write->changes.items[0] : NULL;
}

static enum probe_verdict probe_judge(const struct etcd_write *write, const struct quoll_result *result)
{
    const struct etcd_change *change = probe_change(write);
    bool exists = result->err == 0 && result->data; /* null data is a directory */

    if (!change)
        return exists == (write->kind == ETCD_WRITE_GRANT) ? PROBE_COMMITTED : PROBE_NOT_COMMITTED;
    if (change->prev ? exists && result->stat->mzxid == change->prev->mod_revision : !exists)
        return PROBE_NOT_COMMITTED;
    if (etcd_kv_is_deletion(change->kv))
        return exists ? PROBE_FOREIGN : PROBE_COMMITTED;
    bool same = exists && (uint32_t)result->stat->version == (uint32_t)(change->kv->version - 1) &&
                buf_eq(buf_of(result->data, result->data_len), etcd_kv_value(change->kv));
    return same ? PROBE_COMMITTED : PROBE_FOREIGN;
}

static void recover_finish(struct etcd_core *core)
{
    /* A later term knows nothing below the last write of `term`, so clients must be told this revision. */
    core->store.revision = core->term_zxid;
    core->recovery = ETCD_RECOVERY_NONE;
    core->recoveries++;
    LIST_EACH(it, &core->flying)
    etcd_write_send(core, CONTAINER_OF(it, struct etcd_write, link));
    if (core->draining)
        etcd_watches_schedule_progress(core);
}

static void probe_on_result(struct etcd_core *core, const struct etcd_asked *asked, const struct quoll_result *result)
{
    const struct etcd_write *write = CONTAINER_OF(core->probing, struct etcd_write, link);
    bool is_oldest = core->probing == core->flying.next;

    if (result->err && result->err != QUOLL_NO_NODE) {
        etcd_term_end(core, ETCD_END_ERROR, "cannot read %s%s: %s", core->options.root, asked->path,
                      quoll_strerror(result->err));
        return;
    }
    enum probe_verdict verdict = probe_judge(write, result);
    if (verdict == PROBE_FOREIGN || (verdict == PROBE_COMMITTED && !is_oldest)) {
        core->distrust = true;
        etcd_term_end(core, ETCD_END_RESTART,
                      "foreign change: %s%s differs after a lost connection. Change keys only through the etcd API",
                      core->options.root, asked->path);
        return;
    }
    core->probing = core->probing->next;
    if (verdict == PROBE_COMMITTED) {
        const struct etcd_change *change = probe_change(write);
        bool has_zxid = change && !etcd_kv_is_deletion(change->kv);

        /* A deletion has left no zxid. The next number is not above it, and so keeps the order. */
        etcd_write_commit(core, has_zxid ? result->stat->mzxid : core->store.revision + 1);
    }
    if (core->probing == &core->flying && core->state == ETCD_SERVING)
        recover_finish(core);
}

void etcd_recover_probe(struct etcd_core *core)
{
    ASSERT(core->in_flight > 0);
    core->probing = core->flying.next;
    LIST_EACH(it, &core->flying)
    {
        const struct etcd_write *write = CONTAINER_OF(it, struct etcd_write, link);
        const struct etcd_change *change = probe_change(write);

        wr_reset(&core->scratch);
        if (change)
            etcd_layout_key_path(&core->scratch, etcd_kv_key(change->kv),
                                 change->prev ? change->prev->in_self : change->kv->in_self);
        else
            etcd_layout_lease_path(&core->scratch, write->lease_id);
        etcd_ask(core, ETCD_ZK_GET, wr_cstr(&core->scratch), probe_on_result, 0);
    }
}
