/* hosts.h - the addresses of the host names that programs register themselves with.
 *
 * Names      Asked for again every 30 s, for as long as somebody looks them up. What was found stands
 *            while a name server is away, and until it has said twice that the name has no address.
 * Threading  The loop. Nothing here waits. */
#ifndef PUBLISH_HOSTS_H
#define PUBLISH_HOSTS_H

#include <uv.h>

#include "registry/model.h"

struct host_table;

/* on_change: some name has other addresses than before. */
struct host_table *hosts_open(uv_loop_t *loop, void (*on_change)(void *data), void *data);
void hosts_close(struct host_table *h, void (*closed)(void *data), void *data);

/* host: an address, or a name. *ret is borrowed until the loop runs on. An error: nothing is known yet.
 *   RC_BUSY     a name server is being asked
 *   RC_UNAVAIL  none has answered, however often it was asked */
int hosts_lookup(struct host_table *h, const char *host, const struct ip **ret, size_t *ret_count);
/* Was the last response for this name that it has no address? */
bool hosts_denied(const struct host_table *h, const char *host);
/* Is there a name that has not been answered at all? */
bool hosts_waiting(const struct host_table *h);

#endif
