/* privileges.h - rights over the whole tree, which administrative requests need. Both are true with skipACL.
 *
 * Threading  The core thread, or under either side of the tree lock. */
#ifndef SERVER_PRIVILEGES_H
#define SERVER_PRIVILEGES_H

#include "server_internal.h"

bool privilege_owns_root(const struct server *s, const struct auth_ids *ids); /* all permissions on "/" */
bool privilege_reads_all(const struct server *s, const struct auth_ids *ids); /* every znode and every ACL */

#endif
