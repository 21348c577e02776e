/* gather.c - see gather.h. */
#include "gather.h"

#include "base/log.h"
#include "client/inside.h"
#include "dubbo_ports.h"
#include "sync/dubbo_url.h"

/* ---- following the tree ---- */

static void mark_source(const struct registration_reader *r, const char *path, size_t n)
{
    char *source = x_strndup(path, n), *name = registration_service(source + strlen(r->tree) + 1);

    r->on_service(r->data, name, source);
    free(source);
    free(name);
}

static void tree_on_change(quoll_cache *cache, enum quoll_cache_change change, const struct quoll_cache_node *node,
                           void *data)
{
    const struct registration_reader *r = data;
    size_t parent = (size_t)(strrchr(node->path, '/') - node->path);

    if (parent <= strlen(r->tree))
        return;
    /* Any node that is deep enough may be a registration, but Dubbo's applications are never nested. */
    if (r->format != FORMAT_DUBBO || !memchr(node->path + strlen(r->tree) + 1, '/', parent - strlen(r->tree) - 1))
        mark_source(r, node->path, parent);
}

/* The source of an application is the znode of its instances, whether or not it has any. */
static void tree_on_application(void *data, const char *application)
{
    const struct registration_reader *r = data;
    char *source = x_asprintf("%s/%s", r->tree, application);

    mark_source(r, source, strlen(source));
    free(source);
}

static void gather_on_synced(quoll_cache *cache, void *data)
{
    const struct registration_reader *r = data;

    r->on_synced(r->data);
}

static void gather_on_stale(quoll_cache *cache, void *data)
{
    const struct registration_reader *r = data;

    if (r->on_stale)
        r->on_stale(r->data, cache == r->cache ? r->tree : r->from);
}

int registration_reader_init(struct registration_reader *r, const char *from, struct failure *err)
{
    const char *path;
    int rc = format_parse(from, &r->format, &path, err);

    if (rc < 0)
        return rc;
    if (strchr(path, '{'))
        return failure_set(
            err, RC_INVAL,
            "invalid --from path %s: only quoll sync --format accepts a name template; give the parent znode", path);
    r->from = x_strdup(path);
    r->tree = x_strdup(r->format == FORMAT_DUBBO ? dubbo_applications_root(path) : path);
    return 0;
}

int registration_reader_start(struct registration_reader *r, uv_loop_t *loop, quoll_client *client, struct failure *err)
{
    const struct quoll_cache_handler h = { r, tree_on_change, gather_on_synced, gather_on_stale };
    const struct dubbo_providers_handler dh = { r, tree_on_application, gather_on_synced, gather_on_stale };

    if (quoll_cache_open(client, r->tree, &h, &r->cache) != 0 ||
        (r->format == FORMAT_DUBBO && !(r->dubbo = dubbo_providers_open(client, r->from, &dh))))
        return failure_set(err, RC_INVAL, "invalid --from path %s: expected an absolute znode path", r->from);
    r->hosts = hosts_open(loop, r->on_hosts, r->data);
    return r->hosts ? 0 : failure_set(err, RC_IO, "cannot start the host name resolver: out of file descriptors");
}

void registration_reader_stop(struct registration_reader *r)
{
    quoll_cache_close(r->cache);
    dubbo_providers_close(r->dubbo);
}

void registration_reader_done(struct registration_reader *r)
{
    free(r->from);
    free(r->tree);
}

bool registration_reader_is_fresh(const struct registration_reader *r)
{
    return quoll_cache_stale_ms(r->cache) == 0 && (!r->dubbo || dubbo_providers_fresh(r->dubbo));
}

/* ---- one Service ---- */

/* Logs a line, unless the last look at this Service has done so. */
void gather_complain(struct gathering *g, const char *fmt, ...)
{
    struct failure line;
    va_list ap;

    va_start(ap, fmt);
    failure_vset(&line, 0, fmt, ap);
    va_end(ap);
    if (!strmap_set_s(&g->complaints, line.text, g) && !strmap_get_s(g->logged, line.text))
        log_warn(g->reader->log_name, "%s", line.text);
}

/* The API server refuses a whole slice for one unspecified, loopback or link-local address, and for no other.
 * Source: Kubernetes' ValidateEndpointIP. */
static bool is_usable(const struct ip *ip, bool allows_loopback)
{
    enum { LOOPBACK_RANGES = 2 }; /* the first ones */
    static const char *const refused[] = { "127.0.0.0/8",  "::1/128", "0.0.0.0/32", "169.254.0.0/16",
                                           "224.0.0.0/24", "::/128",  "fe80::/10" };
    for (size_t i = allows_loopback ? LOOPBACK_RANGES : 0; i < ARRAY_LEN(refused); i++) {
        struct cidr range;
        if (cidr_parse(refused[i], &range) == 0 && cidr_has(&range, ip))
            return false;
    }
    bool link_multicast = ip->family == 6 && ip->b[0] == 0xff && (ip->b[1] & 0x0f) == 2;
    return ip->family != 0 && !link_multicast;
}

static void gather_endpoints(struct gathering *g, const char *path, const struct registration *r)
{
    const struct ip *ips;
    size_t n;
    int rc = hosts_lookup(g->reader->hosts, r->host, &ips, &n);

    if (rc < 0)
        g->s->unclear = true;
    if (rc == RC_UNAVAIL)
        gather_complain(g, "skipping registration %s: no name server has answered for %s yet", path, r->host);
    else if (n == 0 && hosts_denied(g->reader->hosts, r->host))
        gather_complain(g, "skipping registration %s: the host name %s has no address", path, r->host);
    for (size_t i = 0; i < n; i++) {
        if (is_usable(&ips[i], g->reader->allows_loopback))
            VEC_PUSH(&g->s->endpoints, ((struct publish_endpoint){ ips[i], r->state, r }));
        else
            gather_complain(g, "skipping an address of registration %s: %s is loopback, link-local or unspecified",
                            path, r->host);
    }
}

static void gather(const struct quoll_cache_node *node, void *data)
{
    struct gathering *g = data;
    struct registration *r = NULL;
    struct failure err = { "" };
    const char *name = strrchr(node->path, '/') + 1;
    int rc = registration_decode(g->reader->format, name, node->data, node->data_len, &r, &err);

    /* A persistent znode may be the parent of other Services. */
    if (rc == RC_UNSUPPORTED && node->stat.ephemeral_owner != 0 &&
        !format_is_copy(g->reader->format, name, node->data, node->data_len))
        gather_complain(g, "skipping znode %s: it is not a registration in the format of --from", node->path);
    if (rc == RC_UNSUPPORTED)
        return;
    if (rc < 0) { /* what it had stands */
        g->s->unclear = true;
        gather_complain(g, "skipping registration %s: %s; no endpoint of its Service is removed meanwhile", node->path,
                        err.text);
        return;
    }
    for (size_t i = 0; i < r->notes.len; i++)
        gather_complain(g, "skipping a port of registration %s: %s", node->path, r->notes.items[i]);
    VEC_PUSH(&g->registrations.list, r);
    if (!g->reader->dubbo)
        gather_endpoints(g, node->path, r);
}

/* After the instances have been gathered. */
static void gather_dubbo(struct gathering *g, const char *source)
{
    const struct registration_reader *p = g->reader;

    if (!path_is_within(source, p->tree) || strcmp(source, p->tree) == 0)
        return;
    if (dubbo_providers_refused(p->dubbo)) {
        g->s->unclear = true;
        gather_complain(
            g, "cannot read all registrations of %s: an ACL below %s denies access; no endpoint is removed meanwhile",
            source, p->from);
    }
    dubbo_providers_merge(p->dubbo, source + strlen(p->tree) + 1, &g->registrations);
    uint16_t mixed = dubbo_ports_assign(&g->registrations, g->view, g->s->name);
    if (mixed)
        gather_complain(
            g,
            "providers export different interfaces: those of %s on port %u share one Service port, so some calls fail. Unless this is a rollout, give them different application names or ports",
            source, mixed);
    for (size_t i = 0; i < g->registrations.list.len; i++)
        gather_endpoints(g, source, g->registrations.list.items[i]);
}

static int endpoint_order(const void *a, const void *b)
{
    return ip_cmp(&((const struct publish_endpoint *)a)->ip, &((const struct publish_endpoint *)b)->ip);
}

void gather_service(struct gathering *g, const char *source)
{
    struct publish_service *s = g->s;

    s->unclear = source[0] && cache_is_refused(g->reader->cache, source);
    if (s->unclear)
        gather_complain(
            g, "cannot read all registrations of %s: an ACL denies access; no endpoint is removed meanwhile", source);
    quoll_cache_children(g->reader->cache, source, gather, g);
    if (g->reader->dubbo)
        gather_dubbo(g, source);
    if (s->endpoints.len > 0) /* children have no order of their own */
        qsort(s->endpoints.items, s->endpoints.len, sizeof(*s->endpoints.items), endpoint_order);
}

void gathering_done(struct gathering *g)
{
    strmap_done(g->logged, NULL);
    *g->logged = g->complaints;
    registrations_done(&g->registrations);
    VEC_DONE(&g->s->endpoints);
}
