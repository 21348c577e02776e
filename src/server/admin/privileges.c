/* privileges.c - see privileges.h. */
#include "privileges.h"

bool privilege_owns_root(const struct server *s, const struct auth_ids *ids)
{
    struct jacls acl = tree_acl(s->tree, tree_find(s->tree, jstr_of("/")));
    bool may = true;

    for (int32_t permission = 1; permission < ZK_PERM_ALL; permission <<= 1)
        may = may && acl_allows(acl, ids, permission);
    return may || s->cfg->skip_acl;
}

struct readable {
    const struct auth_ids *ids;
    bool all;
};

static void note_readable(void *data, int64_t id, struct jacls acl)
{
    struct readable *r = data;

    (void)id;
    r->all = r->all && acl_allows(acl, r->ids, ZK_PERM_READ);
    for (int32_t i = 0; r->all && i < acl.n; i++) /* only administrators may see the hash of a digest identity */
        if (jstr_is(acl.v[i].scheme, "digest"))
            r->all &= acl_allows(acl, r->ids, ZK_PERM_ADMIN);
}

bool privilege_reads_all(const struct server *s, const struct auth_ids *ids)
{
    struct readable r = { ids, true };

    tree_each_acl(s->tree, note_readable, &r);
    return r.all || s->cfg->skip_acl;
}
