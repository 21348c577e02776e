/* move.c - moves a subtree in one transaction. */
#include "batch.h"
#include "znodes/change.h"

struct move_plan {
    struct subtree_job *job;
    const char *to;
    struct VEC(struct quoll_op) creates, deletes;
    size_t bytes;
    struct arena arena;
};

static int move_visit(const struct walk_node *node, void *data)
{
    struct move_plan *m = data;

    if (node->stat.ephemeral_owner != 0)
        job_report(m->job, JOB_OWNED, node->path);
    else if (acl_list_is_masked(node->acls, node->acl_count))
        job_report(m->job, JOB_MASKED, node->path);
    job_check_sequential(m->job, node->path);
    char *path = walk_join(m->to, node->relative);
    struct quoll_op add = { .type = QUOLL_OP_CREATE,
                            .path = path,
                            .value = node->data.p,
                            .len = node->data.n,
                            .acls = node->acls,
                            .acl_count = node->acl_count };
    struct quoll_op drop = { .type = QUOLL_OP_DELETE, .path = node->path, .version = node->stat.version };
    m->bytes += batcher_op_bytes(&add) + batcher_op_bytes(&drop);
    VEC_PUSH(&m->creates, batcher_copy_op(&m->arena, &add));
    VEC_PUSH(&m->deletes, batcher_copy_op(&m->arena, &drop));
    free(path);
    if (m->bytes <= MOVE_BYTES_MAX)
        return 0;
    return failure_set(&m->job->failure, JOB_FAILED,
                       "subtree too large to move in one transaction: the limit of %d bytes is reached after %zu "
                       "znodes; copy it, then delete the original",
                       MOVE_BYTES_MAX, m->creates.len);
}

/* After a lost response, the transaction was applied if the original is gone and the copy exists. */
static int move_find_outcome(const struct subtree *from, const char *to)
{
    int err = channel_sync(from->channel);

    if (!err)
        err = channel_stat(from->channel, from->root, NULL);
    if (err != QUOLL_NO_NODE)
        return err ? err : QUOLL_CONNECTION_LOSS;
    return channel_stat(from->channel, to, NULL);
}

static int move_commit(struct move_plan *m, const struct subtree *from)
{
    for (size_t i = m->deletes.len; i-- > 0;)
        VEC_PUSH(&m->creates, m->deletes.items[i]);
    struct channel_reply *r = channel_reply_new(from->channel);
    int err =
        channel_wait(r, quoll_multi(from->channel->client, m->creates.items, m->creates.len, channel_on_reply, r));
    const char *path = r->failed_step < m->creates.len ? m->creates.items[r->failed_step].path : from->root;

    channel_reply_free(r);
    if (err == QUOLL_BAD_VERSION || err == QUOLL_NOT_EMPTY) {
        job_report(m->job, JOB_RACED, path);
        return JOB_REFUSED;
    }
    if (channel_may_retry(err))
        err = move_find_outcome(from, m->to);
    return job_fail(m->job, err, from->channel, path);
}

int subtree_move(struct subtree_job *job, const struct subtree *from, const char *to)
{
    struct move_plan m = { .job = job, .to = to };
    int err = job_walk(job, from, (struct walk_options){ .data = true, .acl = true }, move_visit, &m);

    if (!err && !job->dry_run)
        err = move_commit(&m, from);
    for (size_t i = 0; i < m.deletes.len && !err; i++)
        job_report(job, JOB_CREATED, m.creates.items[i].path);
    VEC_DONE(&m.creates);
    VEC_DONE(&m.deletes);
    arena_done(&m.arena);
    return err;
}
