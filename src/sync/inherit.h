/* inherit.h - creates znodes that are as closed as their parents (inherit_acl.h has the rule).
 *
 * The parents' ACLs are read before each write, because no watch reports the change of an ACL.
 * Threading  The client's loop. If a function returns 0, `done` is called once, later. */
#ifndef SYNC_INHERIT_H
#define SYNC_INHERIT_H

#include "znodes/inherit_path.h"

/* For one step of a multi; { 0 } leaves the step as it is. */
struct inherit_step {
    enum inherit_kind kind;
    const char *model; /* a znode whose ACL applies instead if the parent is open; NULL: none */
    /* If everybody can read this other znode, everybody can read the new one too. A leaf also needs a parent that
     * everybody can read. NULL: none. */
    const char *public_with;
    bool token_in_name, token_in_data; /* a warning is logged if everybody can read it */
};

/* quoll_multi, with one inherit_step for each op. The ACL of an op is the preferred one. Everything is copied. */
int inherit_multi(quoll_client *c, const struct quoll_op *ops, const struct inherit_step *steps, size_t count,
                  quoll_done_fn done, void *data);

#endif
