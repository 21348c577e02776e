/* remove.c - deletes a subtree, or the znodes in it that match a filter. */
#include "batch.h"
#include "znodes/change.h"
#include "znodes/query.h"

struct removal {
    const struct subtree *tree;
    struct batcher *batcher;
    int32_t version;
    const struct find_filter *filter;
    size_t kept_depth; /* the ancestors of the last znode that stays have a smaller depth */
    bool started;
};

static int removal_visit(const struct walk_node *node, void *data)
{
    struct removal *r = data;
    struct quoll_op op = { .type = QUOLL_OP_DELETE, .path = node->path, .version = node->depth ? -1 : r->version };
    bool has_kept_child = node->depth < r->kept_depth;
    bool wanted = !node->denied && (!r->filter || find_filter_matches(r->filter, node));

    if (!wanted || has_kept_child) {
        if (wanted && r->filter)
            job_report(r->batcher->job, JOB_NOT_EMPTY, node->path);
        r->kept_depth = node->depth;
        return 0;
    }
    /* kept_depth is unchanged: it is at most this depth, so it still describes the remaining ancestors. */
    if (r->filter)
        op.version = node->stat.version;
    return batcher_add(r->batcher, &op, JOB_DELETED);
}

static int removal_walk(struct removal *r, struct batcher *b)
{
    r->batcher = b;
    r->kept_depth = 0;
    return job_walk(b->job, r->tree, (struct walk_options){ .children_first = true }, removal_visit, r);
}

static int removal_round(struct batcher *b, void *data)
{
    struct removal *r = data;
    struct quoll_stat stat;
    int err = channel_stat(b->channel, r->tree->root, &stat);

    if (err == QUOLL_NO_NODE && r->started) /* the response to the last batch was lost */
        return 0;
    if (!err && r->version >= 0 && stat.version != r->version)
        err = QUOLL_BAD_VERSION;
    r->started = true;
    return err ? job_fail(b->job, err, b->channel, r->tree->root) : removal_walk(r, b);
}

int subtree_remove(struct subtree_job *job, const struct subtree *tree, int32_t version)
{
    return batcher_run(job, tree, removal_round, &(struct removal){ .tree = tree, .version = version });
}

/* There is only one round, because the deletions can make further znodes match. */
int subtree_remove_matches(struct subtree_job *job, const struct subtree *tree, const struct find_filter *filter)
{
    struct batcher b;

    batcher_init(&b, job, tree->channel);
    b.report_race = true;
    return batcher_finish(&b, removal_walk(&(struct removal){ .tree = tree, .filter = filter }, &b));
}
