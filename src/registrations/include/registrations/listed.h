/* listed.h - the endpoints that sync and publish list for a registered name. Pure. */
#ifndef REGISTRATIONS_LISTED_H
#define REGISTRATIONS_LISTED_H

#include <jansson.h>

#include "registrations/registration.h"
#include "registry/model.h"

#define LISTED_SERVICE_LABEL "kubernetes.io/service-name" /* of an EndpointSlice */

struct listed_endpoint {
    struct ip ip;
    enum endpoint_state state;
    struct registration *of; /* its ports */
    int64_t weight;          /* up to WEIGHT_FULL_MAX */
    uint16_t stored_weight;  /* the same, unless one of the Service's weights exceeds WEIGHT_MAX */
    const char *rule;        /* the target of the rule that has set the weight, borrowed; NULL: none */
    struct failed_check check;
    bool has_left; /* its registration is gone, and a hold or a marker keeps it listed */
};
struct listed_endpoints VEC(struct listed_endpoint);

struct listed_service {
    const char *name; /* a DNS label */
    struct listed_endpoints endpoints;
};

/* Does it stand for a node port, a load balancer or another address in front of joined pods? */
static inline bool listed_is_front(const struct listed_endpoint *e)
{
    return !readers_include(e->of->readers, READERS_CLUSTER);
}

char *listed_address(const struct listed_endpoint *e); /* with its usual port; owned */

/* An endpoint of an EndpointSlice, as a new object. */
json_t *listed_endpoint_json(const struct ip *ip, enum endpoint_state state);

struct endpoint_registration listed_details(const struct listed_endpoint *e); /* borrows its texts, which may be NULL */
/* The reverse, for an endpoint in the registry. The caller owns `of`. port_count is not 0. */
struct listed_endpoint listed_from_stored(const struct slice_endpoint *e, const struct slice_port *ports,
                                          size_t port_count);

#endif
