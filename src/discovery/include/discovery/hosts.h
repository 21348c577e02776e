/* hosts.h - keeps the addresses of host names up to date, for registrations and ExternalName Services.
 *
 * Refresh    Every 30 s, until nobody has used the name for 30 minutes. A failed lookup is repeated within 2 s of
 *            the next use.
 * Failures   A name keeps its addresses while no name server responds, and until two refreshes in a row deny it.
 * Threading  The loop. Nothing here waits. */
#ifndef DISCOVERY_HOSTS_H
#define DISCOVERY_HOSTS_H

#include <uv.h>

#include "registry/model.h"

struct host_table;

/* on_change (may be NULL): the result for some name has changed. Returns NULL when out of file descriptors. */
struct host_table *hosts_open(uv_loop_t *loop, void (*on_change)(void *data), void *data);
void hosts_close(struct host_table *h, void (*closed)(void *data), void *data); /* closed may be NULL */

/* host: an address, or a name. *ret is borrowed until the loop runs on. An error: nothing is known yet.
 *   RC_BUSY     a name server is being asked
 *   RC_UNAVAIL  none has answered, however often it was asked */
int hosts_lookup(struct host_table *h, const char *host, const struct ip **ret, size_t *ret_count);
/* Was the last response for this name that it has no address? */
bool hosts_denied(const struct host_table *h, const char *host);
/* Did the last lookup of this name end without an address? It may still have earlier ones. */
bool hosts_failed(const struct host_table *h, const char *host);
/* Is there a name that has not been answered at all? */
bool hosts_waiting(const struct host_table *h);

#endif
