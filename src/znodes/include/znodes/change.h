/* change.h - operations that write to a subtree. See job.h for dry runs and results. */
#ifndef ZNODES_CHANGE_H
#define ZNODES_CHANGE_H

#include "znodes/caller.h"
#include "znodes/job.h"

/* Deletes the subtree in batches, children first, including znodes that appear meanwhile. version: of the root's data,
 * or -1. QUOLL_NOT_EMPTY: znodes are created as fast as they are deleted. */
int subtree_remove(struct subtree_job *job, const struct subtree *tree, int32_t version);

struct find_filter;
/* Deletes the znodes that match, unless they have children that do not. */
int subtree_remove_matches(struct subtree_job *job, const struct subtree *tree, const struct find_filter *filter);

struct copy_options {
    const struct caller *caller; /* at the target */
    const struct acl_list *acl;  /* replaces the ACLs of the source; may be NULL */
    bool overwrite;              /* update znodes that differ, instead of reporting JOB_CONFLICT */
};
/* Makes `to` contain everything of `from` except ephemerals and /zookeeper. It deletes nothing, and can be repeated
 * after an interruption. A znode whose ACL excludes the caller has an extra entry for the caller until its
 * descendants are complete. */
int subtree_copy(struct subtree_job *job, const struct subtree *from, const struct subtree *to,
                 const struct copy_options *opt);

enum { MOVE_BYTES_MAX = 1000000 }; /* of the multi; below the default jute.maxbuffer */
/* Creates the copy and deletes the original in one multi. QUOLL_CONNECTION_LOSS: nothing has moved. */
int subtree_move(struct subtree_job *job, const struct subtree *from, const char *to);

struct acl_edit {
    enum { ACL_EDIT_SET, ACL_EDIT_ADD, ACL_EDIT_REMOVE } action;
    const struct acl_list *entries;
    const struct caller *caller; /* must keep the admin permission; NULL: need not */
    bool recursive;
};
/* Changes ACLs, children first. Each write checks the version of the ACL that it replaces. */
int subtree_edit_acls(struct subtree_job *job, const struct subtree *tree, const struct acl_edit *edit);

#endif
