/* targets.c - what a port leads to: from a name to the endpoints of a Service, or to the addresses
 * of a name outside of the cluster. */
#include <netinet/in.h>

#include "base/addr.h"
#include "base/clock.h"
#include "base/log.h"
#include "discovery/outside.h"
#include "discovery/target.h"
#include "proxy_internal.h"

/* ---- why a port leads nowhere ---- */

/* problem: owned; NULL: all is well. */
static void port_problem(struct port *port, char *problem)
{
    bool known = port->problem && problem && strcmp(port->problem, problem) == 0;

    if (!problem && port->told_problem)
        log_info("proxy", "%s: found", port->spec->text);
    port->told_problem &= known;
    free(port->problem);
    port->problem = problem;
}

void port_tell_problem(struct port *port)
{
    if (port->problem && !port->told_problem)
        log_warn("proxy", "%s", port->problem);
    port->told_problem = port->problem != NULL;
}

char *port_unreachable_hint(const struct port *port)
{
    enum { ATTEMPTS = 3 };
    const struct map_counts *counts = &port->map->counts;

    if (!port->entry)
        return NULL;
    pthread_mutex_lock(&port->map->lock);
    uint64_t answered = counts->connects + counts->connect_failures[CONNECT_REFUSED];
    uint64_t unanswered = counts->connect_failures[CONNECT_TIMEOUT] + counts->connect_failures[CONNECT_UNREACHABLE];
    size_t endpoints = pool_size(port->map->pool);
    pthread_mutex_unlock(&port->map->lock);
    if (answered > 0 || endpoints == 0 || unanswered < MIN(endpoints, (size_t)ATTEMPTS))
        return NULL;
    return x_asprintf(
        "no endpoint is reachable: %s: %s", port->map->name,
        table_is_outside(port->proxy->table)
            ? "check routes and firewalls; for the nodes' public addresses, run sync with --node-address external"
            : "this host may have no route to the pods; add one, or use --outside");
}

void port_tell_unreachable(struct port *port)
{
    char *hint = port->told_unreachable ? NULL : port_unreachable_hint(port);

    if (hint)
        log_warn("proxy", "%s", hint);
    port->told_unreachable |= hint != NULL;
    free(hint);
}

/* ---- endpoints ---- */

/* Changes with everything that a new incarnation of the endpoint would have different. */
static uint64_t endpoint_record(const struct svc_endpoint *e)
{
    uint64_t flags = (uint64_t)e->ready | (uint64_t)e->serving << 1 | (uint64_t)e->terminating << 2;

    return hash_bytes(e->pod, strlen(e->pod)) ^ hash_u64(flags);
}

static void port_forget_endpoints(struct port *port, size_t room)
{
    free(port->endpoints);
    port->endpoints = x_calloc(room + 1, sizeof(*port->endpoints));
    port->endpoint_count = 0;
}

/* Returns whether the pool is to know it. */
static bool port_remember(struct port *port, const struct ip *ip, uint16_t number, enum select_why why)
{
    /* A connection to the port itself would be passed on again and again, until no descriptor is left. */
    bool itself = port_is_at(port, ip, number);

    port->endpoints[port->endpoint_count++] = (struct endpoint_state){ *ip, number, why, itself };
    return number && !itself;
}

/* Renumbers the members' distances from 0 without gaps, because the pool spends attempts on every one. */
static void rank_members(struct pool_member *members, size_t n)
{
    for (size_t rank = 0;; rank++) {
        size_t next = SIZE_MAX;
        for (size_t i = 0; i < n; i++)
            if (!members[i].draining && members[i].distance >= rank)
                next = MIN(next, members[i].distance);
        if (next == SIZE_MAX)
            return;
        for (size_t i = 0; i < n; i++)
            if (members[i].distance == next)
                members[i].distance = rank;
    }
}

/* How long a UDP session stays with an address that DNS names no longer. */
#define UDP_UNNAMED_MS (5 * 60 * 1000)

struct pool_members VEC(struct pool_member);

/* Many names have other addresses in each answer, and a node without an endpoint still forwards. So an address that
 * is missing has not gone: it gets no new connections, but keeps those that it has. */
static void port_keep_addresses(const struct port *port, struct pool_members *members)
{
    const struct backend *b;

    pthread_mutex_lock(&port->map->lock);
    for (size_t i = 0; (b = pool_at(port->map->pool, i)); i++) {
        struct pool_member m = { .ip = b->ip, .port = b->port, .draining = true };
        /* Over UDP, a client that always sends from the same port would never leave it. */
        bool forgotten = port->spec->udp && b->draining_ms && clock_mono_ms() - b->draining_ms > UDP_UNNAMED_MS;
        if (b->gone_ms == 0 && !forgotten)
            VEC_PUSH(members, m); /* pool_set leaves out those without a connection */
    }
    pthread_mutex_unlock(&port->map->lock);
}

static void port_follow_endpoints(struct port *port, const struct svc_target *target)
{
    const struct svc_entry *e = target->entry;
    const char *label = target->label;
    struct pool_members members = { 0 };
    struct selection s;

    if (port->entry == e && port->generation == e->generation)
        return;
    port->entry = e;
    port->generation = e->generation;
    select_endpoints(e, &target->port, port->cluster_ip_family,
                     port->cluster_ip_family ? SELECT_AT_CLUSTER_IP : SELECT_AT_MAP, &port->proxy->place, &s);
    port_forget_endpoints(port, s.count);
    VEC_RESERVE(&members, s.count + 1);
    for (size_t i = 0; i < s.count; i++) {
        const struct svc_endpoint *ep = s.items[i].endpoint;
        if (label && strcmp(ep->label, label) != 0)
            continue;
        /* A client ends a TCP connection to an endpoint that hangs. Over UDP, one that always sends from the
         * same port would never leave it: so it counts as gone. */
        bool hangs = port->spec->udp && !ep->ready && !ep->serving;
        if (port_remember(port, &ep->addr, s.items[i].port, s.items[i].why) && !hangs)
            members.items[members.len++] = (struct pool_member){ .ip = ep->addr,
                                                                 .port = s.items[i].port,
                                                                 .distance = select_tier(&s.items[i]),
                                                                 .draining = !select_is_eligible(&s.items[i]),
                                                                 .record = endpoint_record(ep) };
    }
    rank_members(members.items, members.len);
    if (target->via_any_node && !port->spec->udp)
        port_keep_addresses(port, &members);
    map_set(port->map, members.items, members.len,
            e->svc->affinity_client_ip ? (int64_t)e->svc->affinity_timeout_s * 1000 : 0);
    VEC_DONE(&members);
    selection_done(&s);
}

/* ---- names outside of the cluster ---- */

/* Endpoints of a Service have gone with it, whatever DNS says about its new name. */
static void port_leave_service(struct port *port)
{
    port->entry = NULL;
    port->endpoint_count = 0;
    map_set(port->map, NULL, 0, 0);
}

static void port_follow_external(struct port *port, const char *name, uint16_t at)
{
    if (port->external_name && strcmp(port->external_name, name) == 0 && port->external_port == at)
        return;
    if (port->entry)
        port_leave_service(port);
    free(port->external_name);
    port->external_name = x_strdup(name);
    port->external_port = at;
    port_ask_dns(port);
}

static void port_forget_external(struct port *port)
{
    free(port->external_name);
    port->external_name = NULL;
}

static void port_set_addresses(struct port *port, const struct ip *ips, size_t count)
{
    struct pool_members members = { 0 };

    port_keep_addresses(port, &members);
    port_forget_endpoints(port, count);
    for (size_t i = 0; i < count; i++) {
        struct pool_member m = { .ip = ips[i], .port = port->external_port };
        if (port_remember(port, &m.ip, m.port, SELECT_USED))
            VEC_PUSH(&members, m);
    }
    map_set(port->map, members.items, members.len, 0);
    VEC_DONE(&members);
}

/* The port keeps its addresses until the first lookup of a new name ends. */
void port_ask_dns(struct port *port)
{
    struct host_table *hosts = port->proxy->hosts;
    const struct ip *ips;
    size_t count;

    if (!port->external_name)
        return;
    bool is_known = hosts_lookup(hosts, port->external_name, &ips, &count) == 0;
    if (is_known || hosts_failed(hosts, port->external_name))
        port_set_addresses(port, ips, count);
    if (hosts_failed(hosts, port->external_name))
        port_problem(port, x_asprintf("%s: cannot resolve the ExternalName %s", port->spec->text, port->external_name));
    else if (is_known)
        port_problem(port, NULL);
}

void proxy_take_answers(struct proxy *p)
{
    for (size_t i = 0; i < p->maps.len; i++)
        port_ask_dns(p->maps.items[i]);
    U64MAP_EACH(slot, &p->own_ports)
    port_ask_dns(slot->value);
}

/* ---- by name ---- */

static void port_to_nowhere(struct port *port, char *why)
{
    port_leave_service(port);
    port_forget_external(port);
    port_problem(port, why);
}

static void port_follow_target(struct port *port, const struct svc_target *target)
{
    if (target->entry->svc->type == SVC_EXTERNAL_NAME) {
        port_follow_external(port, target->entry->svc->external_name, target->port.port);
    } else {
        port_forget_external(port);
        port_problem(port, NULL);
        port_follow_endpoints(port, target);
    }
}

void port_follow(struct port *port, const struct svc_entry *e, const struct svc_port *svc_port, const char *label)
{
    if (port->owner == e && port->owner_generation == e->generation)
        return;
    struct svc_target target = { .entry = e, .label = label, .port = *svc_port };
    struct failure why;
    port->owner = e;
    port->owner_generation = e->generation;
    if (target_apply_outside(port->proxy->table, &target, &why) < 0)
        port_to_nowhere(port, x_strdup(why.text));
    else
        port_follow_target(port, &target);
}

void port_follow_name(struct port *port)
{
    const struct target_query q = { .name = port->spec->name, .port = port->spec->port, .udp = port->spec->udp };
    struct svc_target found;
    struct failure f = { "" };

    int rc = target_find(port->proxy->table, &q, &found, &f);
    if (rc < 0) { /* also RC_UNAVAIL: the table itself keeps the last known state */
        port_to_nowhere(port, rc == RC_INVAL ? x_asprintf("%s: %s", port->spec->text, f.text) : x_strdup(f.text));
        return;
    }
    if (found.aliased) /* the alias may mean another endpoint or port of a Service that has not changed */
        port->generation = 0;
    port_follow_target(port, &found);
}
