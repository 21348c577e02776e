/* joined.c - see joined.h. */
#include "joined.h"

#include "discovery/select.h"

static const json_t *joined_name_ports(const struct gathering *g)
{
    return json_object_get(json_object_get(g->present.object, "spec"), "ports");
}

static const char *joined_usual_port(const struct gathering *g)
{
    const json_t *annotations = json_object_get(json_object_get(g->present.object, "metadata"), "annotations");
    const char *usual = json_string_value(json_object_get(annotations, ADDRESS_USUAL_PORT_ANNOTATION));
    const json_t *ports = joined_name_ports(g);

    if (usual)
        return usual;
    for (size_t i = 0; i < json_array_size(ports); i++)
        if (strcmp(service_port_name(json_array_get(ports, i)), REGISTRATION_MAIN_PORT) == 0)
            return REGISTRATION_MAIN_PORT;
    if (json_array_size(ports) > 0)
        return service_port_name(json_array_get(ports, 0));
    const struct registration *first = g->registrations.list.len > 0 ? g->registrations.list.items[0] : NULL;
    return first && first->port_count == 1 ? first->ports[0].name : REGISTRATION_MAIN_PORT;
}

/* name NULL: the chosen one. Returns NULL if there is none. */
static const struct svc_port *joined_port(const struct joinable *j, const char *name)
{
    for (size_t i = 0; i < j->entry->svc->port_count; i++) {
        const struct svc_port *p = &j->entry->svc->ports[i];
        if (p->proto == PROTO_TCP &&
            (name ? strcmp(p->name, name) == 0 : !j->options.port || p->port == j->options.port))
            return p;
    }
    return NULL;
}

/* pod NULL: at the address that the Service has chosen. 0: it is not served there. */
static uint16_t joined_number(const struct joinable *j, const struct svc_port *port, const struct svc_endpoint *pod)
{
    if (port && !pod)
        return address_port_number(&j->route.address, j->entry->svc, port);
    for (size_t i = 0; port && i < pod->port_count; i++)
        if (pod->ports[i].proto == PROTO_TCP && strcmp(pod->ports[i].name, port->name) == 0)
            return pod->ports[i].port;
    return 0;
}

static int joined_port_order(const void *a, const void *b)
{
    return strcmp(((const struct registration_port *)a)->name, ((const struct registration_port *)b)->name);
}

static struct registration *joined_instance(const struct joining *to, const struct joinable *j, const char *host,
                                            const struct svc_endpoint *pod)
{
    const char *usual = joined_usual_port(to->g);
    const json_t *ports = joined_name_ports(to->g);
    struct registration *r = registration_new(host, usual, joined_number(j, joined_port(j, NULL), pod), true);

    for (size_t i = 0; i < json_array_size(ports); i++) {
        const char *name = service_port_name(json_array_get(ports, i));
        uint16_t number = joined_number(j, joined_port(j, name), pod);
        if (number && strcmp(name, usual) != 0)
            r = registration_with_port(r, host, name, number);
    }
    qsort(r->ports, r->port_count, sizeof(*r->ports), joined_port_order);
    r->service = x_strdup(to->rule->target);
    r->zone = pod && pod->zone[0] ? x_strdup(pod->zone) : NULL;
    r->weight = to->rule->weight;
    r->weight_source = WEIGHT_STORED;
    return r;
}

/* A terminating pod stays listed, which keeps its connections open. */
static void joined_pods(const struct joining *to, const struct joinable *j)
{
    uint8_t family = select_family(j->entry);

    for (size_t i = 0; i < j->entry->endpoint_count; i++) {
        const struct svc_endpoint *pod = &j->entry->endpoints[i];
        if ((family && pod->addr.family != family) || !joined_number(j, joined_port(j, NULL), pod))
            continue;
        struct registration *r = joined_instance(to, j, "", pod);
        if (!pod->ready || pod->terminating)
            r->state = pod->terminating && pod->serving ? REGISTRATION_ENDING : REGISTRATION_NOT_READY;
        gather_joined(to->g, r, &pod->addr, 1);
    }
}

static void joined_addresses(struct joining *to, const struct joinable *j)
{
    size_t count, ip_count;
    struct format_target *targets = format_targets(j->route, j->entry, joined_port(j, NULL), &count);
    char *own_zone = x_asprintf(".%s.svc.", to->ns);

    for (const struct format_target *t = targets; t < targets + count; t++) {
        const struct ip *ips;
        if (strstr(t->address, own_zone)) {
            gather_note(
                to->g, x_asprintf("cannot join %s: its address %s is a registered name", to->rule->target, t->address));
        } else if (hosts_lookup(to->g->reader->hosts, t->address, &ips, &ip_count) < 0) {
            to->unresolved = true;
        } else {
            struct registration *r = joined_instance(to, j, t->address, NULL);
            r->state = t->terminating ? REGISTRATION_ENDING : REGISTRATION_READY;
            gather_joined(to->g, r, ips, ip_count);
        }
    }
    to->by_nodes = j->route.address.kind == ADDRESS_NODE_PORT;
    free(own_zone);
    free(targets);
}

void joined_gather(void *joining, const struct joinable *j)
{
    if (j->route.address.kind == ADDRESS_POD)
        joined_pods(joining, j);
    else if (joined_number(j, joined_port(j, NULL), NULL))
        joined_addresses(joining, j);
}
