/* caller.h - the identities of a client, to predict what an ACL will allow it. */
#ifndef ZNODES_CALLER_H
#define ZNODES_CALLER_H

#include "base/strs.h"
#include "znodes/acl_list.h"
#include "znodes/channel.h"

/* Starts as { 0 }. */
struct caller {
    struct acl_list entries; /* one with all permissions for each identity; the address is last */
    struct auth_ids *ids;
};

/* Asks the server, which does not reveal password hashes. They are computed from credentials, each of the form
 * SCHEME:CREDENTIALS. Before ZooKeeper 3.7, these are the only identities known. */
int caller_load(struct caller *c, struct channel *ch, const struct strs *credentials);
void caller_done(struct caller *c);
/* Whether the ACL grants every one of perms. */
bool caller_may(const struct caller *c, const struct quoll_acl *acls, size_t count, int32_t perms);
/* Replaces entries of the scheme "auth" with the authenticated identities, as a server does. Returns false if there is
 * such an entry and no such identity. */
bool caller_expand(const struct caller *c, struct acl_list *l);

#endif
