/* failed_check.h - the ephemeral marker by which quoll member says why its registration is missing. Pure.
 *
 * Place   Outside the tree of registrations: Curator parses every child of a name, Spring ignores "enabled": false, and both
 *         take every child of /services for a service.
 * Access  A marker has no address, and no name but a digest. So it discloses nothing, and a forged one can only keep an
 *         instance that has left visible as not ready. */
#ifndef REGISTRY_FAILED_CHECK_H
#define REGISTRY_FAILED_CHECK_H

#include "registry/model.h"

/* Not below /quoll, which a member would otherwise create with an open ACL. */
#define FAILED_CHECKS_ROOT "/quoll-failing"

char *failed_check_path(const char *registration_znode); /* owned, like the other texts */
char *failed_check_encode(struct failed_check check);
struct failed_check failed_check_decode(struct buf data); /* zero if it is invalid */
char *failed_check_text(struct failed_check check);       /* for a table: "exit=7,since=2026-01-31T12:00:00Z", or "" */

#endif
