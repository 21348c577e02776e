/* outside.h - a Service as a client without a route to the pods sees it. `quoll resolve`, DNS, the proxy and xDS all
 * answer --outside from this view.
 *
 * Nodes      Only ready nodes that have an endpoint are used. They serve under both traffic policies, and the change of
 *            a node concerns only the Services that run on it.
 * Cost       A view is built at its first use after a change of its Service.
 * Threading  The table's loop. A view borrows from the table: use it before the next event. */
#ifndef DISCOVERY_OUTSIDE_H
#define DISCOVERY_OUTSIDE_H

#include "discovery/table.h"
#include "registry/address.h"

struct outside_address {
    struct svc_endpoint at; /* its ports have the Service's names, and the numbers that work at this address */
    const char *name;       /* of a host or a node, if at.addr has family 0; otherwise "" */
    bool usable;            /* it is ready, or it still serves and no other one is ready */
};

struct outside_ips VEC(struct ip);

struct outside_view {
    const char *host;               /* the host name that takes the place of IP addresses; NULL: none */
    const struct slice_port *ports; /* of the host, or of all usable addresses; NULL: they differ */
    enum address_kind kind;         /* in the nearest cluster */
    bool is_unknown;                /* the problem is that the registry lacks the addresses of nodes */
    bool has_down_node;             /* an address is omitted because its node is not ready */
    struct outside_ips v4, v6;      /* the usable addresses, each once; an A query reads no later field */
    size_t port_count;
    /* Why the Service has no outside address, and the remedy. NULL: it has one, or lacks only ready endpoints. */
    const char *problem;
    /* Its endpoints are the IP addresses, so select.h applies. With a host, it is an ExternalName. */
    struct svc_entry entry;
    struct VEC(struct outside_address) addresses; /* the nearest cluster first; a node once for each endpoint */
};

/* Does each address lead to one endpoint, which therefore keeps its label? */
static inline bool outside_is_direct(enum address_kind kind)
{
    return kind == ADDRESS_POD || kind == ADDRESS_HOST;
}

/* e: an entry of the table, not of a view. The view of an ExternalName is empty. */
const struct outside_view *table_outside(const struct svc_table *t, const struct svc_entry *e);
size_t table_unexposed_count(const struct svc_table *t); /* Services whose view has a problem */

/* Makes DNS and target.h answer from the views. */
void table_set_outside(struct svc_table *t);
bool table_is_outside(const struct svc_table *t);

#endif
