/* target.h - finds the Service and the port that a load balancer's NAME[:PORT] means.
 *
 * Names      Those of resolve.h. An ExternalName that names another Service is followed.
 * Threading  The table's loop. A target borrows from the table: use it before the next event. */
#ifndef DISCOVERY_TARGET_H
#define DISCOVERY_TARGET_H

#include "discovery/resolve.h"

struct target_query {
    const char *name;
    const char *port; /* a name or a number; "": the one in "_PORT._tcp." or "_PORT._udp.", or else the only one */
    bool udp;
    const char *const *zones; /* as in resolve_query */
    size_t zone_count;
    /* Called with each Service that the result depends on, existing or not, as "NAMESPACE/NAME". May be NULL. */
    void (*on_service)(void *data, const char *path);
    void *data;
};

struct svc_target {
    const struct svc_entry *entry; /* of type ExternalName if that names a host outside the registry */
    const char *label;             /* only endpoints with this label are meant; NULL: all */
    struct svc_port port;
    bool aliased;      /* an ExternalName led to this Service */
    bool via_any_node; /* a node keeps forwarding its connections after it has ceased to be an endpoint */
};

/* The errors of resolve, and RC_INVAL if the Service has no such port or the choice is ambiguous. */
int target_find(const struct svc_table *t, const struct target_query *q, struct svc_target *ret, struct failure *err);
/* The last step of target_find. After table_set_outside, it replaces the entry by that of its view (outside.h).
 * RC_NOTFOUND: the target has no outside address. RC_UNAVAIL: that address is unknown. */
int target_apply_outside(const struct svc_table *t, struct svc_target *target, struct failure *err);

#endif
