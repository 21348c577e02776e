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
    size_t digests;          /* the first entries, whose hashes depend on the server's digestAlg */
    struct acl_list hashes;  /* those entries under each algorithm in turn */
    bool is_auth;            /* the server expands "auth" to exactly these identities */
    bool is_other_algorithm; /* the entries do not use SHA1 */
};

/* Asks the server, which does not reveal password hashes. They are computed from credentials, each of the form
 * SCHEME:CREDENTIALS. Before ZooKeeper 3.7, these are the only identities known. Nor does the server reveal its
 * digestAlg, which is guessed: SHA1, unless caller_recognize finds another in the ACL of `path` (may be NULL). */
int caller_load(struct caller *c, struct channel *ch, const struct strs *credentials, const char *path);
void caller_done(struct caller *c);
/* A server shows hashes only to a client with the admin permission. So another hash than SHA1 sets the digestAlg if
 * nothing else explains that permission, although skipACL may. Returns whether there is any sign of such a hash. */
bool caller_recognize(struct caller *c, const struct quoll_acl *acls, size_t count);
/* Whether the ACL grants every one of perms. */
bool caller_may(const struct caller *c, const struct quoll_acl *acls, size_t count, int32_t perms);
/* Replaces entries of the scheme "auth" with the authenticated identities, as a server does. Returns false if there is
 * such an entry and no such identity. */
bool caller_expand(const struct caller *c, struct acl_list *l);
/* The reverse, before a write, so that the server computes the hashes. The list remains if "auth" would grant another
 * identity of the caller more. It also remains if it names a password under two algorithms, unless `merge` is set. */
void caller_unexpand(const struct caller *c, struct acl_list *l, bool merge);

#endif
