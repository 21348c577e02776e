/* compare.c - see znodes/compare.h. */
#include "znodes/compare.h"

#include "pairing.h"
#include "znodes/acl_list.h"

struct compare_run {
    struct subtree_job *job;
    const struct comparison *how;
};

static const struct walk_node *compare_if_persistent(const struct walk_node *node)
{
    return node && node->stat.ephemeral_owner == 0 ? node : NULL;
}

static int compare_visit(const struct walk_node *left, const struct walk_node *right, void *data)
{
    const struct compare_run *run = data;
    struct difference d = { compare_if_persistent(left), compare_if_persistent(right) };
    const struct walk_node *denied = left && left->denied ? left : right;

    if (denied && denied->denied) {
        job_report(run->job, JOB_DENIED, denied->path);
        return 0;
    }
    if (d.left && d.right) {
        d.data = !pairing_same_data(d.left->data, d.right->data);
        d.acl = run->how->acl && !pairing_same_acl(d.left->acls, d.left->acl_count, d.right->acls, d.right->acl_count);
        if (run->how->acl && !d.acl &&
            (acl_list_is_masked(d.left->acls, d.left->acl_count) ||
             acl_list_is_masked(d.right->acls, d.right->acl_count)))
            job_report(run->job, JOB_UNVERIFIED, d.left->path);
    }
    if (d.data || d.acl || !d.left != !d.right)
        run->how->on_difference(&d, run->how->data);
    else
        run->job->counts[d.left ? JOB_UNCHANGED : JOB_EPHEMERAL]++;
    return 0;
}

int subtree_compare(struct subtree_job *job, const struct subtree *left, const struct subtree *right,
                    const struct comparison *how)
{
    struct compare_run run = { job, how };

    return job_result(job,
                      pairing_run(job, left, right, (struct pairing_options){ .acl = how->acl }, compare_visit, &run));
}
