/* outside.c - the records of a Service for clients outside the cluster. */
#include "base/str.h"
#include "core.h"
#include "discovery/resolve.h"

/* Any address will do, so a response stays small and cheap with thousands of nodes. */
enum { OUTSIDE_ADDRESSES_MAX = 8 };

static size_t outside_count_ports(const struct choice *s, const struct outside_view *v)
{
    size_t count = 0;

    for (size_t i = 0; i < v->port_count; i++)
        count += v->ports[i].port && choice_port_matches(s, v->ports[i].name, v->ports[i].proto);
    return count;
}

/* The target of an SRV record must not be a CNAME (RFC 2782), so a host is named directly. */
static enum look put_outside_srv(struct answer *a, const struct choice *s, const struct outside_view *v)
{
    size_t count = outside_count_ports(s, v);
    struct dname target;

    if (count == 0)
        return s->port.p ? LOOK_NXDOMAIN : LOOK_NODATA;
    if (v->host ? name_parse(v->host, &target) < 0 : !name_here(a, &target, s->entry->svc, NULL))
        return LOOK_NODATA;
    for (size_t i = 0; i < v->port_count; i++) {
        const struct slice_port *p = &v->ports[i];

        if (p->port && choice_port_matches(s, p->name, p->proto) &&
            !put_srv_one(a, &target, (uint16_t)MAX(100 / count, (size_t)1), p->port))
            return LOOK_DATA;
    }
    put_some_addresses(a, &target, &v->v4, OUTSIDE_ADDRESSES_MAX, SECTION_ADDITIONAL);
    put_some_addresses(a, &target, &v->v6, OUTSIDE_ADDRESSES_MAX, SECTION_ADDITIONAL);
    return LOOK_DATA;
}

enum look put_outside(struct answer *a, const struct choice *s, const struct outside_view *v)
{
    uint16_t type = a->q.q.type;
    const struct outside_ips *ips = type == DNS_T_A ? &v->v4 : &v->v6;

    if (type == DNS_T_SRV && (s->port.p || !v->host))
        return put_outside_srv(a, s, v);
    if (s->port.p && outside_count_ports(s, v) == 0)
        return LOOK_NXDOMAIN;
    if (v->host) /* a resolver that has cached a CNAME uses it for every type */
        return s->port.p ? LOOK_NODATA : put_cname(a, v->host);
    if (type == DNS_T_ANY)
        return put_any(a);
    if ((type != DNS_T_A && type != DNS_T_AAAA) || ips->len == 0)
        return LOOK_NODATA;
    put_some_addresses(a, NULL, ips, OUTSIDE_ADDRESSES_MAX, SECTION_ANSWER);
    return LOOK_DATA;
}

enum look put_outside_alias(struct answer *a, const struct svc *svc, size_t left)
{
    struct dname name;
    const uint8_t *suffix;

    if (name_parse(svc->external_name, &name) < 0)
        return LOOK_NXDOMAIN;
    /* Outside, nobody resolves cluster.local: the zone of the query replaces it. */
    bool moves = str_has_suffix(svc->external_name, RESOLVE_CLUSTER_SUFFIX), fits = moves || zone_find(a->c, &name);
    size_t len =
        moves ? name_suffix(&a->name, a->zone->name.labels, &suffix) : name_suffix(&name, name.labels, &suffix);

    name_start(&a->target);
    for (size_t i = 0; fits && i < left; i++)
        fits = name_push(&a->target, name_label(&a->name, i));
    for (size_t i = 0; fits && moves && i + 2 < name.labels; i++)
        fits = name_push(&a->target, name_label(&name, i));
    if (!fits || !name_end(&a->target, suffix, len))
        return LOOK_NXDOMAIN;
    enum look look = put_cname_target(a);
    return a->q.q.type == DNS_T_SRV ? LOOK_CNAME : look;
}
