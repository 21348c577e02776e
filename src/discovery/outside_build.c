/* outside_build.c - see outside_build.h. */
#include "outside_build.h"

#include "clusterset.h"
#include "discovery/select.h"

struct owned_view {
    struct ip near_v4[4]; /* ends with view.v4 if that fits, which saves an A query a cache miss */
    struct outside_view view;
    struct VEC(void *) blocks;
};

/* One cluster's part of a view. */
struct view_part {
    struct outside_view *view;
    const struct svc_entry *entry;
    const struct svc *member;
    uint32_t distance;
    struct address_choice choice;
    struct svc_endpoint shared; /* what its nodes or load balancers have in common */
};

/* Frees the block with the view. */
static void *view_own(struct outside_view *v, void *block)
{
    VEC_PUSH(&CONTAINER_OF(v, struct owned_view, view)->blocks, block);
    return block;
}

/* ---- the addresses of one cluster ---- */

static void view_share_ports(struct view_part *p)
{
    static const struct slice_endpoint no_hints;
    const struct svc *s = p->member;
    struct slice slice = { .ports = view_own(p->view, x_calloc(s->port_count + 1, sizeof(*slice.ports))) };

    for (size_t i = 0; i < s->port_count; i++) {
        const struct svc_port *port = &s->ports[i];
        uint16_t number = address_port_number(&p->choice, s, port);

        if (number)
            slice.ports[slice.port_count++] =
                (struct slice_port){ port->name, port->proto, number, port->app_protocol };
    }
    const struct slice_port *renamed = view_own(p->view, clusterset_slice_ports(p->entry->svc, s, &slice));
    p->shared = (struct svc_endpoint){ .distance = p->distance,
                                       .node = "",
                                       .zone = "",
                                       .pod = "",
                                       .record = &no_hints,
                                       .ports = renamed ? renamed : slice.ports,
                                       .port_count = slice.port_count };
}

static void view_add(struct outside_view *v, struct svc_endpoint at, const char *name)
{
    char label[IP_TEXT_MAX];

    if (!at.label && at.addr.family) {
        ip_label(&at.addr, label);
        at.label = view_own(v, x_strdup(label));
    }
    VEC_PUSH(&v->addresses, ((struct outside_address){ .at = at, .name = at.addr.family ? "" : name }));
}

/* Like a cluster IP, a load balancer remains without endpoints, unless another cluster has some. */
static bool view_cluster_serves(const struct view_part *p)
{
    bool elsewhere = false;

    for (size_t i = 0; i < p->entry->endpoint_count; i++) {
        const struct svc_endpoint *ep = &p->entry->endpoints[i];
        bool serves = p->entry->ready_count > 0 ? ep->ready : select_answers(ep);

        if (serves && ep->distance == p->distance)
            return true;
        elsewhere |= serves;
    }
    return !elsewhere;
}

static void view_add_hosts(struct view_part *p, char *const *hosts, size_t count)
{
    struct svc_endpoint at = p->shared;

    at.ready = at.serving = view_cluster_serves(p);
    for (size_t i = 0; i < count; i++) {
        if (ip_parse(hosts[i], &at.addr) < 0)
            at.addr = (struct ip){ 0 };
        view_add(p->view, at, at.addr.family ? "" : view_own(p->view, x_strdup(hosts[i])));
    }
}

static bool view_endpoint_has_port(const struct svc_endpoint *ep, const struct slice_port *port)
{
    for (size_t i = 0; i < ep->port_count; i++)
        if (ep->ports[i].proto == port->proto && strcmp(ep->ports[i].name, port->name) == 0)
            return true;
    return false;
}

/* A node is used only for the ports of its own endpoints, which work under both traffic policies. */
static void view_set_local_ports(const struct view_part *p, struct svc_endpoint *at)
{
    struct slice_port *ports = view_own(p->view, x_calloc(p->shared.port_count, sizeof(*ports)));
    size_t count = 0;

    for (size_t i = 0; i < p->shared.port_count; i++)
        if (view_endpoint_has_port(at, &p->shared.ports[i]))
            ports[count++] = p->shared.ports[i];
    at->ports = ports;
    at->port_count = count;
}

static void view_add_node_port(struct view_part *p, struct svc_endpoint at)
{
    at.addr = at.record->node_addr;
    at.label = NULL;
    at.has_hostname = false;
    at.pod = "";
    view_set_local_ports(p, &at);
    if (at.port_count > 0)
        view_add(p->view, at, at.node);
}

static void view_add_host_port(struct view_part *p, struct svc_endpoint at)
{
    struct slice_port *ports = view_own(p->view, x_calloc(at.port_count, sizeof(*ports)));
    size_t count = 0;

    for (size_t i = 0; i < at.port_count; i++) {
        ports[count] = at.ports[i];
        ports[count].port = at.record->host_ports[i];
        count += at.record->host_ports[i] != 0;
    }
    at.addr = at.record->node_addr;
    at.ports = ports;
    at.port_count = count;
    view_add(p->view, at, at.node);
}

static int view_pod_order(const void *left, const void *right)
{
    const struct outside_address *a = left, *b = right;

    return ip_cmp(&a->at.record->addr, &b->at.record->addr);
}

/* Returns whether any endpoint has the chosen kind of address, even if its node is down. */
static bool view_add_endpoints(struct view_part *p)
{
    enum address_kind kind = p->choice.kind;
    size_t first = p->view->addresses.len;
    bool any = false;

    for (size_t i = 0; i < p->entry->endpoint_count; i++) {
        const struct svc_endpoint *ep = &p->entry->endpoints[i];
        bool as_it_is = kind == ADDRESS_POD || (kind == ADDRESS_HOST && !ep->pod[0] && !ep->node[0]);
        bool by_node = ep->node[0] && (kind == ADDRESS_NODE_PORT || ep->record->host_ports);

        if (ep->distance != p->distance || !(as_it_is || by_node))
            continue;
        any = true;
        if (as_it_is)
            view_add(p->view, *ep, "");
        else if (ep->record->node_down)
            p->view->has_down_node = true;
        else
            (kind == ADDRESS_NODE_PORT ? view_add_node_port : view_add_host_port)(p, *ep);
    }
    if (kind == ADDRESS_NODE_PORT && p->view->addresses.len > first) /* the order that quoll resolve prints */
        qsort(&p->view->addresses.items[first], p->view->addresses.len - first, sizeof(struct outside_address),
              view_pod_order);
    return any;
}

/* Returns the problem of this cluster, or NULL. */
static const char *view_add_cluster(struct view_part *p)
{
    const struct svc *s = p->member;

    view_share_ports(p);
    switch (p->choice.kind) {
    case ADDRESS_GIVEN:
        view_add_hosts(p, p->choice.hosts.items, p->choice.hosts.len);
        return NULL;
    case ADDRESS_EXTERNAL_IP:
        view_add_hosts(p, s->external_ips, s->external_ip_count);
        return NULL;
    case ADDRESS_LOAD_BALANCER:
        view_add_hosts(p, s->ingress, s->ingress_count);
        return s->ingress_count ? NULL : "it has no load balancer address; wait for one, or change " ADDRESS_ANNOTATION;
    case ADDRESS_NODE_PORT:
        if (p->shared.port_count == 0)
            return "it has no node port; set its type to NodePort, or change " ADDRESS_ANNOTATION;
        if (!view_add_endpoints(p) && p->entry->endpoint_count > 0)
            return "its endpoints are on no node; set their nodeName, or " ADDRESS_ANNOTATION;
        return NULL;
    default:
        if (view_add_endpoints(p) || p->choice.kind == ADDRESS_POD)
            return NULL;
        return "it has no load balancer, external IP or node port; change its type, or set " ADDRESS_ANNOTATION;
    }
}

/* ---- what answers are read from ---- */

static int view_ip_order(const void *a, const void *b)
{
    return ip_cmp(a, b);
}

static int view_endpoint_order(const void *left, const void *right)
{
    const struct svc_endpoint *a = left, *b = right;
    int order = strcmp(a->label, b->label);

    return order ? order : ip_cmp(&a->addr, &b->addr);
}

static void view_sort_ips(struct outside_ips *ips)
{
    size_t kept = 0;

    if (ips->len > 1)
        qsort(ips->items, ips->len, sizeof(*ips->items), view_ip_order);
    for (size_t i = 0; i < ips->len; i++)
        if (kept == 0 || !ip_eq(&ips->items[kept - 1], &ips->items[i]))
            ips->items[kept++] = ips->items[i];
    ips->len = kept;
}

static void view_place_v4(struct outside_view *v)
{
    struct owned_view *owned = CONTAINER_OF(v, struct owned_view, view);
    struct outside_ips *ips = &v->v4;

    (void)view_own(v, ips->items);
    if (ips->len > 0 && ips->len <= ARRAY_LEN(owned->near_v4))
        ips->items =
            memcpy(&owned->near_v4[ARRAY_LEN(owned->near_v4) - ips->len], ips->items, ips->len * sizeof(struct ip));
}

static void view_mark_usable(struct outside_view *v)
{
    bool any_ready = false;

    for (size_t i = 0; i < v->addresses.len; i++)
        any_ready |= v->addresses.items[i].at.ready;
    for (size_t i = 0; i < v->addresses.len; i++) {
        struct outside_address *a = &v->addresses.items[i];

        a->usable = any_ready ? a->at.ready : select_answers(&a->at);
    }
}

/* The first host name of the nearest cluster that serves, unless that cluster also has an IP address. */
static const struct outside_address *view_find_host(const struct outside_view *v)
{
    const struct outside_address *host = NULL;

    for (size_t i = 0; i < v->addresses.len; i++) {
        const struct outside_address *a = &v->addresses.items[i];

        if (a->usable && a->at.addr.family)
            return host && host->at.distance < a->at.distance ? host : NULL;
        if (a->usable && !host && !a->at.node[0] && name_is_dns(a->name, strlen(a->name)))
            host = a;
    }
    return host;
}

static void view_use_host(struct outside_view *v, const struct outside_address *host)
{
    struct svc *alias = view_own(v, x_memdup(v->entry.svc, sizeof(*alias)));

    alias->type = SVC_EXTERNAL_NAME;
    alias->external_name = view_own(v, x_strdup(host->name));
    v->entry.svc = alias;
    v->host = host->name;
    v->ports = host->at.ports;
    v->port_count = host->at.port_count;
}

static bool view_has_ports_of(const struct outside_view *v, const struct svc_endpoint *at)
{
    bool same = v->ports && v->port_count == at->port_count;

    for (size_t i = 0; same && i < at->port_count; i++)
        same = v->ports[i].port == at->ports[i].port && v->ports[i].proto == at->ports[i].proto &&
               strcmp(v->ports[i].name, at->ports[i].name) == 0;
    return same;
}

static void view_add_ip(struct outside_view *v, const struct svc_endpoint *at)
{
    struct outside_ips *ips = at->addr.family == 4 ? &v->v4 : &v->v6;

    v->ports = v->v4.len + v->v6.len == 0 || view_has_ports_of(v, at) ? at->ports : NULL;
    v->port_count = v->ports ? at->port_count : 0;
    VEC_PUSH(ips, at->addr);
}

static void view_use_ips(struct outside_view *v)
{
    struct svc_endpoint *endpoints = view_own(v, x_calloc(v->addresses.len + 1, sizeof(*endpoints)));

    for (size_t i = 0; i < v->addresses.len; i++) {
        const struct outside_address *a = &v->addresses.items[i];

        if (a->at.addr.family == 0) {
            v->is_unknown |= a->usable && a->at.node[0];
            continue;
        }
        endpoints[v->entry.endpoint_count++] = a->at;
        v->entry.ready_count += a->at.ready;
        if (a->usable)
            view_add_ip(v, &a->at);
    }
    qsort(endpoints, v->entry.endpoint_count, sizeof(*endpoints), view_endpoint_order);
    v->entry.endpoints = endpoints;
    view_sort_ips(&v->v4);
    view_sort_ips(&v->v6);
    view_place_v4(v);
    v->is_unknown &= v->v4.len + v->v6.len == 0;
    if (v->is_unknown)
        v->problem = "its nodes are deleted or unknown; if they exist, allow 'quoll sync' to list and watch Nodes, or "
                     "add them to its manifests";
}

struct outside_view *outside_view_new(const struct svc_entry *e, struct svc *const *members, size_t count)
{
    struct owned_view *owned = x_calloc(1, sizeof(*owned));
    struct outside_view *v = &owned->view;
    bool is_first = true;

    v->entry = (struct svc_entry){ .svc = e->svc, .generation = e->generation };
    for (uint32_t i = 0; i < count && e->svc->type != SVC_EXTERNAL_NAME; i++) {
        if (!members[i] || members[i]->type == SVC_EXTERNAL_NAME)
            continue;
        struct view_part part = { v, e, members[i], i, address_choice_of(members[i]) };
        const char *problem = view_add_cluster(&part);
        if (is_first || (v->problem && !problem)) {
            v->kind = part.choice.kind;
            v->problem = problem;
        }
        is_first = false;
        address_choice_done(&part.choice);
    }
    view_mark_usable(v);
    const struct outside_address *host = view_find_host(v);
    if (host)
        view_use_host(v, host);
    else
        view_use_ips(v);
    return v;
}

void outside_view_free(struct outside_view *v)
{
    if (!v)
        return;
    struct owned_view *owned = CONTAINER_OF(v, struct owned_view, view);
    for (size_t i = 0; i < owned->blocks.len; i++)
        free(owned->blocks.items[i]);
    VEC_DONE(&owned->blocks);
    VEC_DONE(&v->addresses);
    VEC_DONE(&v->v6);
    free(owned);
}
