/* listed.c - see listed.h. */
#include "registrations/listed.h"

json_t *listed_endpoint_json(const struct ip *ip, enum registration_state state)
{
    char address[IP_TEXT_MAX];

    ip_format(ip, address);
    return json_pack("{s:[s],s:{s:b,s:b,s:b}}", "addresses", address, "conditions", "ready",
                     state == REGISTRATION_READY, "serving", state != REGISTRATION_NOT_READY, "terminating",
                     state == REGISTRATION_ENDING);
}

struct endpoint_registration listed_details(const struct listed_endpoint *e)
{
    const struct registration *r = e->of;

    return (struct endpoint_registration){ r->host,   r->version, r->znode,   r->zone, e->weight, e->registered_weight,
                                           r->labels, e->rule,    r->service, e->check };
}

static char *listed_text(const char *stored)
{
    return stored[0] ? x_strdup(stored) : NULL;
}

struct listed_endpoint listed_from_stored(const struct slice_endpoint *e, const struct slice_port *ports,
                                          size_t port_count)
{
    const struct endpoint_registration *about = e->registration;
    struct registration *r = NULL;

    ASSERT(port_count > 0);
    for (size_t i = 0; i < port_count; i++)
        r = registration_with_port(r, about ? about->host : "", ports[i].name, ports[i].port);
    r->state = e->terminating ? REGISTRATION_ENDING : e->serving ? REGISTRATION_READY : REGISTRATION_NOT_READY;
    r->weight_source = WEIGHT_STORED;
    if (about) {
        r->weight = about->registered_weight;
        r->zone = listed_text(about->zone);
        r->version = listed_text(about->version);
        r->znode = listed_text(about->znode);
        r->service = listed_text(about->service);
        r->labels = listed_text(about->labels);
    }
    return (struct listed_endpoint){ e->addr,
                                     r->state,
                                     r,
                                     endpoint_weight(e),
                                     (uint16_t)r->weight,
                                     .check = about ? about->check : (struct failed_check){ 0 } };
}
