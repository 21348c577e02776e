/* copy.c - copies a subtree by merging it with the target, so that only missing and different znodes are written. */
#include "base/str.h"
#include "batch.h"
#include "pairing.h"
#include "znodes/change.h"

enum { COPY_ACLS_HELD = 1000 }; /* final ACLs that are collected before the pipeline is drained for them */

/* An ACL that is set once the descendants of its znode exist. */
struct final_acl {
    char *path;
    struct acl_list acl;
    int32_t version;
    enum job_event event;
};
struct final_acls VEC(struct final_acl);

struct copy_run {
    const struct subtree *from, *to;
    const struct copy_options *opt;
    struct subtree_job *job;
    struct batcher *batcher;
    struct final_acls open, due; /* of ancestors of the current znode; of complete subtrees, children first */
};

static void copy_drop_acls(struct final_acls *l)
{
    for (size_t i = 0; i < l->len; i++) {
        free(l->items[i].path);
        acl_list_done(&l->items[i].acl);
    }
    VEC_DONE(l);
}

/* Sets the final ACLs of the subtrees that do not contain `next`, or of all if it is NULL. The caller may be unable to
 * enter such a subtree again, so all earlier writes must have succeeded. */
static int copy_seal(struct copy_run *run, const char *next)
{
    while (run->open.len > 0 && !(next && path_is_within(next, run->open.items[run->open.len - 1].path)))
        VEC_PUSH(&run->due, run->open.items[--run->open.len]);
    if (next && run->due.len < COPY_ACLS_HELD)
        return 0;
    int err = batcher_flush(run->batcher);
    for (size_t i = 0; i < run->due.len && !err; i++) {
        const struct final_acl *f = &run->due.items[i];
        struct quoll_op op = { .path = f->path, .acls = f->acl.items, .acl_count = f->acl.len, .version = f->version };
        err = batcher_set_acl(run->batcher, &op, f->event);
    }
    copy_drop_acls(&run->due);
    return err;
}

static void copy_defer_acl(struct copy_run *run, const struct quoll_op *op, int32_t version, enum job_event event)
{
    struct final_acl f = { .path = x_strdup(op->path), .version = version, .event = event };

    acl_list_append(&f.acl, op->acls, op->acl_count);
    VEC_PUSH(&run->open, f);
}

/* The ACL that a znode has while it is copied, if its own excludes the caller. Empty if no identity is known. */
static bool copy_interim_acl(const struct copy_run *run, const struct quoll_op *op, struct acl_list *ret)
{
    const struct caller *caller = run->opt->caller;

    if (caller_may(caller, op->acls, op->acl_count, QUOLL_PERM_READ | QUOLL_PERM_CREATE))
        return false;
    if (caller->entries.len > 0) {
        acl_list_append(ret, op->acls, op->acl_count);
        acl_list_grant(ret, &caller->entries.items[0]);
    }
    return true;
}

static int copy_create(struct copy_run *run, struct quoll_op op)
{
    struct acl_list interim = { 0 };

    if (copy_interim_acl(run, &op, &interim)) {
        if (interim.len == 0) {
            job_report(run->job, JOB_LOCKOUT, op.path);
            return 0;
        }
        copy_defer_acl(run, &op, 0, JOB_EVENT_COUNT);
        op.acls = interim.items;
        op.acl_count = interim.len;
    }
    job_check_sequential(run->job, op.path);
    int err = batcher_add(run->batcher, &op, JOB_CREATED);
    acl_list_done(&interim);
    return err;
}

static int copy_update(struct copy_run *run, struct quoll_op op, const struct walk_node *old)
{
    struct acl_list interim = { 0 };
    bool same_data = pairing_same_data(buf_of(op.value, op.len), old->data);
    bool same_acl = pairing_same_acl(op.acls, op.acl_count, old->acls, old->acl_count);
    bool interrupted = !same_acl && copy_interim_acl(run, &op, &interim) &&
                       acl_list_equal(interim.items, interim.len, old->acls, old->acl_count);

    acl_list_done(&interim);
    if (same_data && same_acl) {
        job_report(run->job, JOB_UNCHANGED, op.path);
        return 0;
    }
    if (!run->opt->overwrite && !(same_data && interrupted)) {
        job_report(run->job, JOB_CONFLICT, op.path);
        return 0;
    }
    if (!same_acl)
        copy_defer_acl(run, &op, old->stat.aversion, same_data ? JOB_UPDATED : JOB_EVENT_COUNT);
    if (same_data)
        return 0;
    struct quoll_op set = {
        .type = QUOLL_OP_SET, .path = op.path, .value = op.value, .len = op.len, .version = old->stat.version
    };
    return batcher_add(run->batcher, &set, JOB_UPDATED);
}

static int copy_write(struct copy_run *run, struct quoll_op op, const struct walk_node *old)
{
    int err = copy_seal(run, op.path);

    if (err)
        return err;
    if (subtree_is_system(run->to, op.path) || (old && old->stat.ephemeral_owner != 0))
        job_report(run->job, JOB_OWNED, op.path);
    else if (old && old->denied) /* expected after an earlier run, if the final ACL excludes the caller */
        job_report(run->job,
                   caller_may(run->opt->caller, op.acls, op.acl_count, QUOLL_PERM_READ) ? JOB_DENIED : JOB_UNVERIFIED,
                   op.path);
    else
        err = old ? copy_update(run, op, old) : copy_create(run, op);
    return err;
}

static int copy_visit(const struct walk_node *node, const struct walk_node *old, void *data)
{
    struct copy_run *run = data;
    const struct acl_list *acl = run->opt->acl;

    if (!node)
        return 0;
    if (node->denied || node->stat.ephemeral_owner != 0) {
        job_report(run->job, node->denied ? JOB_DENIED : JOB_EPHEMERAL, node->path);
    } else if (!acl && acl_list_is_masked(node->acls, node->acl_count)) {
        job_report(run->job, JOB_MASKED, node->path);
    } else {
        char *path = walk_join(run->to->root, node->relative);
        struct quoll_op op = { .type = QUOLL_OP_CREATE,
                               .path = path,
                               .value = node->data.p,
                               .len = node->data.n,
                               .acls = acl ? acl->items : node->acls,
                               .acl_count = acl ? acl->len : node->acl_count };
        int err = copy_write(run, op, old);
        free(path);
        if (err)
            return err;
    }
    return run->job->dry_run ? 0 : job_result(run->job, 0);
}

static int copy_round(struct batcher *b, void *data)
{
    struct copy_run *run = data;
    const struct pairing_options opt = { .acl = true, .right_optional = true };

    run->batcher = b;
    int err = pairing_run(run->job, run->from, run->to, opt, copy_visit, run);
    if (!err)
        err = copy_seal(run, NULL);
    copy_drop_acls(&run->open);
    copy_drop_acls(&run->due);
    return err;
}

int subtree_copy(struct subtree_job *job, const struct subtree *from, const struct subtree *to,
                 const struct copy_options *opt)
{
    return batcher_run(job, to, copy_round, &(struct copy_run){ .from = from, .to = to, .opt = opt, .job = job });
}
