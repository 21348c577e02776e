/* drain.h - the records of quoll drain: one znode for each drained host, <root>/<cluster>/.drains/HOST. Pure.
 *
 * Invariants  1. An instance is drained while a record of its address or of its registered host name has a drain without a
 *                port, or with one of the instance's ports.
 *             2. A drain only takes traffic away. No record adds an endpoint or makes one ready.
 *             3. A drain ends only when it is undone. A record that becomes unreadable keeps its last effect.
 * Place       A drain is stored in the record of each of its hosts and in each cluster. So a program that has registered
 *             itself watches one znode in a cluster, and no other drain wakes it.
 * Writing     A record is replaced by a delete and a create in one multi, which needs only permissions on .drains. The
 *             same multi sets the data of .drains, whose version therefore orders all changes. A reader that sees a
 *             record vanish must read it again before it ends a drain.
 * Questions   Children whose name begins with a dot are ephemeral, and are no records (registrations/drain_query.h). */
#ifndef REGISTRY_DRAIN_H
#define REGISTRY_DRAIN_H

#include "registry/model.h"

#define REGISTRY_DRAINS ".drains"
#define RULE_OF_DRAIN   "(drain)" /* the rule of a drained endpoint; no weight rule can have this target */

enum { DRAINS_PER_HOST_MAX = 200, DRAIN_TEXT_MAX = 320 /* bytes of a target, an author or a reason */ };

struct drain {
    char *target;  /* as the operator named it: "app7", "10.0.0.7:8000" or an instance's ID */
    uint16_t port; /* 0: all */
    char *by, *reason;
    int64_t time_ms; /* since the epoch */
};
struct drains VEC(struct drain); /* of one host; zero is empty */

/* The name of a host's record, owned: an address in its usual form, or a name in lower case without a final dot. */
char *drain_host(const char *host);
const struct drain *drains_find(const struct drains *all,
                                uint16_t port);             /* NULL: none covers the port; all may be NULL */
void drains_add(struct drains *all, const struct drain *d); /* copies it; the texts are UTF-8 */
void drains_remove(struct drains *all, size_t index);
void drains_done(struct drains *all);
void drains_free(void *all); /* of a struct drains on the heap; NULL is fine */

char *drains_encode(const struct drains *all); /* owned */
/* Replaces *all. RC_MALFORMED, also for a newer schema, leaves it as it is. */
int drains_decode(struct buf record, struct drains *all);

#endif
