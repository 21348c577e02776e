/* resolve.c - names to addresses and ports over the service table. */
#include "discovery/resolve.h"

#include "base/map.h"
#include "base/str.h"
#include "discovery/select.h"

#define LABELS_MAX 32

struct parsed {
    char *text;               /* lower case, cut at the dots: what the labels point into */
    const char *port, *proto; /* without the underscore; NULL: not asked for */
    const char *labels[LABELS_MAX];
    size_t count;
    bool has_svc; /* ".svc" was there: the last label is the namespace for sure */
};

static bool zone_known(const struct resolve_query *q, const char *zone)
{
    if (q->zone_count == 0)
        return strcmp(zone, "cluster.local") == 0 || strcmp(zone, "clusterset.local") == 0;
    for (size_t i = 0; i < q->zone_count; i++) {
        size_t n = strlen(q->zones[i]);
        if (n > 0 && q->zones[i][n - 1] == '.')
            n--;
        if (strlen(zone) == n && strncasecmp(zone, q->zones[i], n) == 0)
            return true;
    }
    return false;
}

/* An endpoint's label has a dot in it where there are several clusters. */
static void parse_join_endpoint(struct parsed *p)
{
    p->text[p->labels[1] - p->text - 1] = '.';
    p->count--;
    memmove(p->labels + 1, p->labels + 2, (p->count - 1) * sizeof(p->labels[0]));
}

/* Cuts ".svc" and a known zone off the end; false when something else stands behind ".svc.". */
static bool parse_cut_zone(struct parsed *p, const struct resolve_query *q)
{
    size_t n = strlen(p->text);
    if (n > 4 && strcmp(p->text + n - 4, ".svc") == 0) {
        p->text[n - 4] = '\0';
        p->has_svc = true;
        return true;
    }
    char *at = strstr(p->text, ".svc.");
    if (!at)
        return true;
    /* A service may itself be called svc: the last ".svc." with a zone behind it is the one. */
    for (; at; at = strstr(at + 1, ".svc.")) {
        if (zone_known(q, at + 5)) {
            *at = '\0';
            p->has_svc = true;
            return true;
        }
    }
    return false;
}

static bool parse_name(struct parsed *p, const struct resolve_query *q)
{
    size_t n = strlen(q->name);

    if (n > 0 && q->name[n - 1] == '.')
        n--;
    if (!name_is_dns(q->name, n))
        return false;
    p->text = x_strndup(q->name, n);
    str_lower(p->text);
    if (!parse_cut_zone(p, q))
        return false;
    for (char *s = p->text, *dot; s; s = dot ? dot + 1 : NULL) {
        dot = strchr(s, '.');
        if (dot)
            *dot = '\0';
        if (p->count == LABELS_MAX)
            return false;
        p->labels[p->count++] = s;
    }
    if (p->labels[0][0] == '_') {
        if (p->count < 3 || p->labels[1][0] != '_')
            return false;
        p->port = p->labels[0] + 1;
        p->proto = p->labels[1] + 1;
        p->count -= 2;
        memmove(p->labels, p->labels + 2, p->count * sizeof(p->labels[0]));
    }
    if (p->has_svc && p->count == 1) /* "web.svc": a namespace may be called svc */
        p->labels[p->count++] = "svc";
    if (p->count == 4)
        parse_join_endpoint(p);
    return p->count <= 3;
}

static bool port_wanted(const struct parsed *p, const char *name, enum svc_proto proto)
{
    return !p->port || (name[0] && strcmp(p->port, name) == 0 && strcmp(p->proto, svc_proto_label(proto)) == 0);
}

static bool service_has_port(const struct parsed *p, const struct svc *s)
{
    bool found = !p->port;
    for (size_t i = 0; i < s->port_count; i++)
        found |= port_wanted(p, s->ports[i].name, s->ports[i].proto);
    return found;
}

static void add_item(struct resolve_result *res, const struct resolve_item *item)
{
    for (size_t i = res->count; i-- > 0;) { /* repeats are neighbours: endpoints are sorted by label and address */
        const struct resolve_item *have = &res->items[i];
        if (!ip_eq(&have->ip, &item->ip) || strcmp(have->host, item->host) != 0 ||
            strcmp(have->hostname, item->hostname) != 0)
            break;
        if (have->port == item->port && have->proto == item->proto && have->ready == item->ready &&
            strcmp(have->port_name, item->port_name) == 0)
            return;
    }
    if ((res->count & (res->count - 1)) == 0) /* grows at powers of two */
        res->items = x_reallocarray(res->items, res->count ? res->count * 2 : 1, sizeof(*res->items));
    res->items[res->count++] = *item;
}

/* An address of the Service itself, or a name, with each port that is asked for. */
static void add_address(const struct parsed *p, const struct svc *s, const struct ip *ip, const char *host,
                        struct resolve_result *res)
{
    struct resolve_item item = {
        .ip = *ip, .host = host, .port_name = "", .hostname = "", .node = "", .zone = "", .ready = true
    };
    if (s->port_count == 0 && !p->port)
        add_item(res, &item);
    for (size_t i = 0; i < s->port_count; i++) {
        item.port = s->ports[i].port;
        item.port_name = s->ports[i].name;
        item.proto = s->ports[i].proto;
        if (port_wanted(p, item.port_name, item.proto))
            add_item(res, &item);
    }
}

/* Returns whether it has the port that was asked for. */
static bool add_endpoint(const struct parsed *p, const struct svc_endpoint *ep, struct resolve_result *res)
{
    struct resolve_item item = { .ip = ep->addr,
                                 .host = "",
                                 .port_name = "",
                                 .node = ep->node,
                                 .zone = ep->zone,
                                 .ready = ep->ready,
                                 .hostname = ep->has_hostname ? ep->label : "" };
    bool port_found = !p->port;

    if (ep->port_count == 0 && !p->port)
        add_item(res, &item);
    for (size_t i = 0; i < ep->port_count; i++) {
        if (!port_wanted(p, ep->ports[i].name, ep->ports[i].proto))
            continue;
        port_found = true;
        item.port = ep->ports[i].port;
        item.port_name = ep->ports[i].name;
        item.proto = ep->ports[i].proto;
        add_item(res, &item);
    }
    return port_found;
}

static bool add_endpoints(const struct parsed *p, const struct resolve_query *q, const struct svc_endpoint *eps,
                          size_t count, const struct svc *s, struct resolve_result *res)
{
    bool port_found = !p->port;

    for (size_t distance = 0, left = count; left > 0; distance++) {
        for (size_t i = 0; i < count; i++) {
            left -= eps[i].distance == distance;
            if (eps[i].distance == distance && (eps[i].ready || q->all))
                port_found |= add_endpoint(p, &eps[i], res);
        }
    }
    /* With nothing ready the Service itself says which ports there would be. */
    return port_found || service_has_port(p, s);
}

/* ---- from outside of the cluster ---- */

static void add_hosts(const struct parsed *p, const struct svc *s, char *const *hosts, size_t count,
                      struct resolve_result *res)
{
    for (size_t i = 0; i < count; i++) {
        struct ip ip = { 0 };
        bool is_name = ip_parse(hosts[i], &ip) < 0;
        add_address(p, s, &ip, is_name ? hosts[i] : "", res);
    }
}

/* Every node has the node ports. The registry knows those that endpoints are on: by their addresses if sync may read
 * Nodes, and otherwise by their names. */
static void add_nodes(const struct parsed *p, const struct svc_entry *e, struct resolve_result *res)
{
    for (size_t k = 0; k < e->svc->port_count; k++) {
        const struct svc_port *port = &e->svc->ports[k];
        struct strmap seen = { 0 };
        struct selection s;

        if (port->node_port == 0 || !port_wanted(p, port->name, port->proto))
            continue;
        select_endpoints(e, port, select_family(e), SELECT_AT_MAP, &(struct select_place){ 0 }, &s);
        for (size_t i = 0; i < s.used; i++) {
            const struct svc_endpoint *ep = s.items[i].endpoint;
            struct resolve_item item = { .ip = ep->record->node_addr,
                                         .host = ep->record->node_addr.family ? "" : ep->node,
                                         .port = port->node_port,
                                         .port_name = port->name,
                                         .proto = port->proto,
                                         .hostname = "",
                                         .node = ep->node,
                                         .zone = ep->zone,
                                         .ready = true };
            if (ep->node[0] && !strmap_set_s(&seen, ep->node, res))
                add_item(res, &item);
        }
        selection_done(&s);
        strmap_done(&seen, NULL);
    }
}

/* What is meant for outsiders. If there is nothing, endpoints are left, which they may not reach. */
static void add_outside(const struct parsed *p, const struct svc_entry *e, struct resolve_result *res)
{
    add_hosts(p, e->svc, e->svc->ingress, e->svc->ingress_count, res);
    if (res->count == 0)
        add_hosts(p, e->svc, e->svc->external_ips, e->svc->external_ip_count, res);
    if (res->count == 0)
        add_nodes(p, e, res);
}

/* Returns whether the port that was asked for exists. */
static bool add_service(const struct parsed *p, const struct resolve_query *q, const struct svc_entry *e,
                        struct resolve_result *res)
{
    const struct svc *s = e->svc;
    bool want_endpoints = s->headless || q->endpoints;

    if (!want_endpoints && q->outside)
        add_outside(p, e, res);
    for (size_t i = 0; !want_endpoints && !q->outside && i < s->cluster_ip_count; i++)
        add_address(p, s, &s->cluster_ips[i], "", res);
    res->from_endpoints = want_endpoints || (q->outside && res->count == 0);
    if (res->from_endpoints)
        return add_endpoints(p, q, e->endpoints, e->endpoint_count, s, res);
    return service_has_port(p, s);
}

/* What the name may mean, in this order. */
struct meaning {
    const char *endpoint, *name, *ns;
};

static size_t meanings_of(const struct parsed *p, const struct resolve_query *q, struct meaning ret[2])
{
    const char *const *l = p->labels, *ns = q->ns ? q->ns : "default";

    if (p->count == 1)
        ret[0] = (struct meaning){ NULL, l[0], ns };
    else if (p->count == 3)
        ret[0] = (struct meaning){ l[0], l[1], l[2] };
    else
        ret[0] = (struct meaning){ NULL, l[0], l[1] };
    ret[1] = (struct meaning){ l[0], l[1], ns };
    return p->count == 2 && !p->has_svc ? 2 : 1;
}

/* With several clusters, a label without a cluster means the nearest one, as it does in DNS. */
static const struct svc_endpoint *endpoints_named(const struct svc_table *t, const struct svc_entry *e,
                                                  const char *label, size_t *ret_count)
{
    const struct svc_endpoint *found = table_endpoints_by_label(t, e, buf_str(label), ret_count);
    size_t n = strlen(label);

    for (size_t i = 0; !found && i < e->endpoint_count; i++) {
        const struct svc_endpoint *ep = &e->endpoints[i];
        if (ep->distance == 0 && strncmp(ep->label, label, n) == 0 && ep->label[n] == '.')
            found = table_endpoints_by_label(t, e, buf_str(ep->label), ret_count);
    }
    return found;
}

static int resolve_in(const struct svc_table *t, const struct resolve_query *q, const struct parsed *p,
                      const struct meaning *m, struct resolve_result *ret, struct failure *err)
{
    const char *endpoint = m->endpoint, *name = m->name, *ns = m->ns;
    struct resolve_result res = { 0 };
    bool port_found;

    if (!table_namespace_exists(t, buf_str(ns)))
        return failure_set(err, RC_NOTFOUND, "no such namespace: %s", ns);
    res.entry = table_service(t, buf_str(ns), buf_str(name));
    if (!res.entry)
        return failure_set(err, RC_NOTFOUND, "no service %s in namespace %s", name, ns);
    const struct svc *s = res.entry->svc;
    res.chosen = (endpoint || q->endpoints || q->outside) && s->type != SVC_EXTERNAL_NAME;
    if (endpoint) {
        size_t n;
        const struct svc_endpoint *eps = endpoints_named(t, res.entry, endpoint, &n);
        if (!eps || s->type == SVC_EXTERNAL_NAME)
            return failure_set(err, RC_NOTFOUND, "no endpoint %s of %s.%s", endpoint, name, ns);
        res.label = eps[0].label;
        res.from_endpoints = true;
        port_found = add_endpoints(p, q, eps, n, s, &res);
    } else if (s->type == SVC_EXTERNAL_NAME) {
        port_found = !p->port;
    } else {
        port_found = add_service(p, q, res.entry, &res);
    }
    if (!port_found) {
        ret->entry = res.entry;
        resolve_done(&res);
        return failure_set(err, RC_NOTFOUND, "%s.%s has no port %s/%s", name, ns, p->port, p->proto);
    }
    *ret = res;
    return 0;
}

size_t resolve_paths(const struct resolve_query *q, char *ret[2])
{
    struct parsed p = { 0 };
    struct meaning m[2];
    size_t n = parse_name(&p, q) ? meanings_of(&p, q, m) : 0;

    for (size_t i = 0; i < n; i++)
        ret[i] = x_asprintf("%s/%s", m[i].ns, m[i].name);
    free(p.text);
    return n;
}

int resolve(const struct svc_table *t, const struct resolve_query *q, struct resolve_result *ret, struct failure *err)
{
    struct parsed p = { 0 };
    struct failure why = { "" };
    struct meaning m[2];

    *ret = (struct resolve_result){ 0 };
    if (!parse_name(&p, q)) {
        free(p.text);
        return failure_set(
            err, RC_MALFORMED,
            "invalid Service name '%s': expected SERVICE.NAMESPACE, _PORT._PROTOCOL.SERVICE.NAMESPACE or "
            "ENDPOINT.SERVICE.NAMESPACE, optionally followed by .svc or .svc.ZONE",
            q->name);
    }
    size_t n = meanings_of(&p, q, m);
    int rc = resolve_in(t, q, &p, &m[0], ret, &why);
    if (rc < 0 && n > 1 && resolve_in(t, q, &p, &m[1], ret, NULL) == 0)
        rc = 0;
    free(p.text);
    if (rc == 0 && ret->from_endpoints && ret->entry->endpoint_count == 0 && !table_synced(t)) {
        resolve_done(ret); /* its slices may not be written yet */
        rc = failure_set(&why, RC_UNAVAIL, "no endpoints are known");
    }
    if (rc < 0 && !table_complete(t))
        return failure_set(err, RC_UNAVAIL, "%s: %s (%s)", q->name, why.text, table_why_incomplete(t));
    return rc < 0 ? failure_set(err, rc, "%s: %s", q->name, why.text) : 0;
}

void resolve_done(struct resolve_result *res)
{
    free(res->items);
    *res = (struct resolve_result){ 0 };
}
