/* gather.c - see gather.h. */
#include "registrations/gather.h"

#include "base/clock.h"
#include "base/log.h"
#include "client/inside.h"
#include "client/last_zxid.h"
#include "dubbo_ports.h"
#include "dubbo_providers.h"
#include "sync/dubbo_url.h"

#define TREES_EACH(t, r) \
    for (struct registration_tree *t = (r)->trees.items; t && t < (r)->trees.items + (r)->trees.len; t++)

/* Of twins, Curator's tree holds the cache and reads for both. */
static bool tree_is_guest(const struct registration_tree *t)
{
    return t->twin && t->format == FORMAT_DUBBO;
}

/* NULL: the path is in none. */
static const struct registration_tree *tree_with_path(const struct registration_reader *r, const char *path)
{
    TREES_EACH(t, r)
    {
        if (!tree_is_guest(t) && path_is_within(path, t->tree))
            return t;
    }
    return NULL;
}

const char *registration_reader_name(const struct registration_reader *r, const char *source)
{
    return source + strlen((r->trees.len > 1 ? tree_with_path(r, source) : r->trees.items)->tree) + 1;
}

/* ---- losses of sessions ---- */

struct ephemeral_walk {
    const quoll_cache *cache;
    struct u64map *known;
    bool adds;
    int64_t newest;
};

static void walk_ephemerals(const struct quoll_cache_node *node, void *data)
{
    struct ephemeral_walk *w = data;
    uint64_t identity = hash_u64((uint64_t)node->stat.ephemeral_owner) + (uint64_t)node->stat.czxid;

    if (node->stat.ephemeral_owner == 0)
        quoll_cache_children(w->cache, node->path, walk_ephemerals, w);
    else if (w->adds)
        u64map_set(w->known, identity, w->known);
    else if (u64map_get(w->known, identity) && !cache_is_refused(w->cache, node->path))
        w->newest = MAX(w->newest, node->stat.czxid);
}

/* Adds the ephemeral znodes to `known`, or else returns the highest czxid of the known ones that still exist, or 0. */
static int64_t registration_reader_ephemerals(const struct registration_reader *r, struct u64map *known, bool adds)
{
    struct ephemeral_walk w = { NULL, known, adds };

    TREES_EACH(t, r)
    {
        w.cache = t->cache;
        quoll_cache_children(w.cache, t->tree, walk_ephemerals, &w);
        if (t->dubbo) {
            w.cache = dubbo_providers_cache(t->dubbo);
            quoll_cache_children(w.cache, t->from, walk_ephemerals, &w);
        }
    }
    return w.newest;
}

bool registration_reader_note_session(struct registration_reader *r, quoll_client *client)
{
    struct session_loss *loss = &r->loss;
    bool is_new = loss->session != quoll_session_id(client);

    if (is_new) {
        int64_t survivor = registration_reader_ephemerals(r, &loss->ephemerals, false);
        loss->session = quoll_session_id(client);
        loss->lost_ms = clock_mono_ms();
        loss->intact_zxid = roster_intact_zxid(survivor, loss->zxid, client_last_zxid(client));
    }
    u64map_done(&loss->ephemerals, NULL);
    loss->zxid = client_last_zxid(client);
    loss->connected = true;
    return is_new;
}

/* ---- following the tree ---- */

/* DNS ignores case, so "OrderService" is also served as "orderservice". Its own Service has a hash in its name. */
static void mark_source(const struct registration_reader *r, const char *path, size_t n)
{
    size_t name_at = (size_t)(registration_reader_name(r, path) - path);
    char *source = x_strndup(path, n), *lower = x_strdup(source);

    str_lower(lower + name_at);
    char *name = registration_service(source + name_at), *alias = registration_service(lower + name_at);
    r->on_service(r->data, name, source);
    if (r->adds_aliases && strcmp(alias, lower + name_at) == 0 && strcmp(alias, name) != 0) {
        r->on_service(r->data, alias, lower); /* takes precedence, if it exists */
        r->on_service(r->data, alias, source);
    }
    free(source);
    free(lower);
    free(alias);
    free(name);
}

void registration_reader_note_name(const struct registration_reader *r, const char *registered)
{
    char *source = x_asprintf("%s/%s", r->trees.items->tree, registered);

    mark_source(r, source, strlen(source));
    free(source);
}

static void tree_on_change(quoll_cache *cache, enum quoll_cache_change change, const struct quoll_cache_node *node,
                           void *data)
{
    struct registration_reader *r = data;
    const struct registration_tree *t = r->trees.len > 1 ? tree_with_path(r, node->path) : r->trees.items;
    size_t parent = (size_t)(strrchr(node->path, '/') - node->path), root = strlen(t->tree);

    if (node->stat.ephemeral_owner != 0 && (r->oldest_zxid == 0 || node->stat.czxid < r->oldest_zxid))
        r->oldest_zxid = node->stat.czxid;
    if (r->adds_aliases && change == QUOLL_CACHE_REMOVED && parent == root)
        mark_source(r, node->path, strlen(node->path)); /* an alias may wait for that name */
    if (parent <= root)
        return;
    /* Any node that is deep enough may be a registration, but Dubbo's applications are never nested. */
    if (!memchr(node->path + root + 1, '/', parent - root - 1) ||
        (t->format != FORMAT_DUBBO && !(t->twin && dubbo_providers_own(t->twin->dubbo, node->path))))
        mark_source(r, node->path, parent);
}

/* The source of an application is the znode of its instances, whether or not it has any. */
static void tree_on_application(void *data, const char *tree, const char *application, bool is_trusted)
{
    const struct registration_reader *r = data;
    char *source = x_asprintf("%s/%s", tree, application);

    if (is_trusted) {
        mark_source(r, source, strlen(source));
    } else { /* as an alias, it could replace a name that has only joined pods */
        char *name = registration_service(application);
        r->on_service(r->data, name, source);
        free(name);
    }
    free(source);
}

static void gather_on_synced(quoll_cache *cache, void *data)
{
    const struct registration_reader *r = data;

    r->on_synced(r->data);
}

static void gather_on_stale(quoll_cache *cache, void *data)
{
    struct registration_reader *r = data;

    if (r->loss.connected)
        (void)registration_reader_ephemerals(r, &r->loss.ephemerals, true);
    r->loss.connected = false;
    TREES_EACH(t, r)
    {
        if (r->on_stale && (cache == t->cache || (t->dubbo && cache == dubbo_providers_cache(t->dubbo))))
            r->on_stale(r->data, cache == t->cache ? t->tree : t->from);
    }
}

static bool trees_may_be_twins(enum format a, enum format b)
{
    return (a == FORMAT_CURATOR && b == FORMAT_DUBBO) || (a == FORMAT_DUBBO && b == FORMAT_CURATOR);
}

/* Adds a tree, unless r has it. */
int registration_reader_init(struct registration_reader *r, const char *from, struct failure *err)
{
    enum format format;
    const char *path;
    int rc = format_parse(from, &format, &path, err);

    if (rc < 0)
        return rc;
    if (strchr(path, '{'))
        return failure_set(
            err, RC_INVAL,
            "invalid --from path %s: only quoll sync --format accepts a name template; give the parent znode", path);
    const char *tree = format == FORMAT_DUBBO ? dubbo_applications_root(path) : path;
    TREES_EACH(t, r)
    {
        if (t->format == format && strcmp(t->from, path) == 0)
            return 0;
        if (strcmp(tree, t->tree) == 0 ? !trees_may_be_twins(format, t->format)
                                       : path_is_within(tree, t->tree) || path_is_within(t->tree, tree))
            return failure_set(
                err, RC_INVAL,
                "overlapping paths: %s reads %s, and %s reads %s; give separate paths. Only curator and dubbo can have the same one",
                format_tree(t->format) + 1, t->tree, format_tree(format) + 1, tree);
    }
    VEC_PUSH(&r->trees, ((struct registration_tree){ format, x_strdup(path), x_strdup(tree) }));
    return 0;
}

static bool begins_with_format(const char *text)
{
    char *name = x_strndup(text, strcspn(text, ",="));
    bool known = format_parse(name, &(enum format){ 0 }, &(const char *){ NULL }, NULL) == 0;

    free(name);
    return known;
}

/* Dubbo registers its instances in Curator's default tree, and a drain needs their URLs too. */
static void reader_imply_dubbo(struct registration_reader *r)
{
    size_t count = r->trees.len;

    TREES_EACH(t, r)
    {
        if (path_is_within(t->from, DUBBO_ROOT))
            return;
    }
    if (registration_reader_init(r, "dubbo", NULL) == 0 && r->trees.len > count)
        r->trees.items[count].is_implied = true;
}

int registration_reader_init_list(struct registration_reader *r, const char *list, struct failure *err)
{
    bool implies_dubbo = false;

    for (bool more = true; more;) {
        size_t n = strcspn(list, ",");
        while (list[n] && memchr(list, '=', n) && !begins_with_format(list + n + 1))
            n += 1 + strcspn(list + n + 1, ",");
        char *from = x_strndup(list, n);
        int rc = registration_reader_init(r, from, err);
        implies_dubbo |= strcmp(from, "curator") == 0;
        free(from);
        if (rc < 0) {
            registration_reader_done(r);
            return rc;
        }
        more = list[n] != '\0';
        list += n + more;
    }
    if (implies_dubbo)
        reader_imply_dubbo(r);
    return 0;
}

int registration_reader_check_list(const char *list, struct failure *err)
{
    struct registration_reader r = { 0 };
    int rc = registration_reader_init_list(&r, list, err);

    registration_reader_done(&r);
    return rc;
}

int registration_reader_start(struct registration_reader *r, uv_loop_t *loop, quoll_client *client, struct failure *err)
{
    const struct quoll_cache_handler h = { r, tree_on_change, gather_on_synced, gather_on_stale };
    const struct dubbo_providers_handler dh = { .data = r,
                                                .on_application = tree_on_application,
                                                .on_synced = gather_on_synced,
                                                .on_stale = gather_on_stale,
                                                .log_name = r->log_name };

    TREES_EACH(t, r)
    {
        for (struct registration_tree *earlier = r->trees.items; earlier < t; earlier++) {
            if (strcmp(earlier->tree, t->tree) == 0) {
                earlier->twin = t;
                t->twin = earlier;
                t->cache = earlier->cache;
            }
        }
        if ((!t->cache && quoll_cache_open(client, t->tree, &h, &t->cache) != 0) ||
            (t->format == FORMAT_DUBBO && !(t->dubbo = dubbo_providers_open(client, t->from, t->is_implied, &dh))))
            return failure_set(err, RC_INVAL, "invalid --from path %s: expected an absolute znode path", t->from);
    }
    r->hosts = hosts_open(loop, r->on_hosts, r->data);
    return r->hosts ? 0 : failure_set(err, RC_IO, "cannot start the host name resolver: out of file descriptors");
}

void registration_reader_stop(struct registration_reader *r)
{
    TREES_EACH(t, r)
    {
        quoll_cache_close(tree_is_guest(t) ? NULL : t->cache);
        dubbo_providers_close(t->dubbo);
    }
}

void registration_reader_done(struct registration_reader *r)
{
    u64map_done(&r->loss.ephemerals, NULL);
    for (size_t i = 0; i < r->trees.len; i++) {
        free(r->trees.items[i].from);
        free(r->trees.items[i].tree);
    }
    VEC_DONE(&r->trees);
}

bool registration_reader_is_fresh(const struct registration_reader *r)
{
    TREES_EACH(t, r)
    {
        if (quoll_cache_stale_ms(t->cache) != 0)
            return false;
        if (t->dubbo && !dubbo_providers_are_fresh(t->dubbo) &&
            !(t->is_implied && dubbo_providers_are_denied(t->dubbo)))
            return false;
    }
    return true;
}

void registration_reader_note_change(struct registration_reader *r)
{
    TREES_EACH(t, r)
    {
        t->round = cache_rounds(t->cache);
    }
}

bool registration_reader_is_reading(const struct registration_reader *r)
{
    TREES_EACH(t, r)
    {
        if (cache_is_reading(t->cache) && cache_rounds(t->cache) < t->round + 2)
            return true;
    }
    return false;
}

char *registration_reader_paths(const struct registration_reader *r)
{
    struct wr w = wr_init(0);

    TREES_EACH(t, r)
    {
        wr_printf(&w, "%s%s", w.n ? ", " : "", t->from);
    }
    char *paths = x_strdup(wr_cstr(&w));
    wr_done(&w);
    return paths;
}

/* ---- one Service ---- */

/* Which registered name a Service belongs to, if several lead to it. */
enum { SOURCE_HASHED = '0', SOURCE_EXACT = '1', SOURCE_ALIAS = '2' };

void gathered_add_source(struct gathered *m, const struct registration_reader *r, const char *name, const char *source)
{
    const char *registered = registration_reader_name(r, source);
    int rank = str_ieq(registered, name) ? SOURCE_ALIAS : SOURCE_HASHED;

    for (size_t i = 0; i < m->sources.len; i++) {
        if (strcmp(m->sources.items[i] + 1, source) == 0)
            return;
    }
    VEC_PUSH(&m->sources, x_asprintf("%c%s", strcmp(registered, name) == 0 ? SOURCE_EXACT : rank, source));
    strs_sort(&m->sources);
}

void gathered_done(struct gathered *m)
{
    strs_done(&m->sources);
    roster_forget(&m->roster);
    rules_done(&m->rules);
    strmap_done(&m->complaints, NULL);
}

/* Logs a line, unless the last look at this Service has done so. */
void gather_complain(struct gathering *g, const char *fmt, ...)
{
    struct failure line;
    va_list ap;

    va_start(ap, fmt);
    failure_vset(&line, 0, fmt, ap);
    va_end(ap);
    if (!strmap_set_s(&g->complaints, line.text, g) && !strmap_get_s(&g->memory->complaints, line.text))
        log_warn(g->reader->log_name, "%s", line.text);
}

void gather_note(struct gathering *g, char *text)
{
    struct failure line;

    gather_complain(g, "%s", text);
    failure_set(&line, 0, "%s", text); /* escapes and shortens it */
    strs_add(&g->notes, line.text);
    free(text);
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

/* Lists r at the addresses that the Service has listed for its host name, even if an earlier process resolved them.
 * Returns whether there are any. */
static bool gather_last_addresses(struct gathering *g, struct registration *r)
{
    const struct roster *roster = &g->memory->roster;
    struct listed_endpoints *listed = &g->s->endpoints;
    size_t first = listed->len;

    for (size_t i = 0; i < roster->entries.len; i++) {
        const struct listed_endpoint *last = &roster->entries.items[i].endpoint;
        bool is_new = str_ieq(last->of->host, r->host);

        for (size_t k = first; is_new && k < listed->len; k++)
            is_new = !ip_eq(&listed->items[k].ip, &last->ip);
        if (is_new)
            VEC_PUSH(listed, ((struct listed_endpoint){ .ip = last->ip, .state = r->state, .of = r }));
    }
    return listed->len > first;
}

/* For a registration whose host name has no address here. rc: of hosts_lookup. An ephemeral znode proves that its
 * instance is running, so its last addresses never expire. */
static void gather_unresolved(struct gathering *g, struct registration *r, int rc)
{
    const struct host_table *hosts = g->reader->hosts;
    bool may_keep = r->czxid != 0 || !hosts_expired(hosts, r->host);

    g->is_partial |= rc != RC_BUSY;
    if (rc != RC_BUSY && may_keep && gather_last_addresses(g, r)) {
        gather_note(g, x_asprintf("holding the last addresses of registration %s: the host name %s does not resolve",
                                  r->znode, r->host));
        return;
    }
    if (rc < 0) {
        char *host = roster_host_key(r);
        roster_add_doubt(&g->input, r->znode, rc == RC_BUSY ? DOUBT_PENDING : DOUBT_UNUSABLE);
        roster_add_doubt(&g->input, host, rc == RC_BUSY ? DOUBT_PENDING : DOUBT_UNUSABLE);
        free(host);
    }
    if (hosts_denied(hosts, r->host))
        gather_note(g, x_asprintf("skipping registration %s: the host name %s has no address", r->znode, r->host));
    else if (rc != RC_BUSY)
        gather_note(g,
                    x_asprintf("skipping registration %s: no name server has answered for %s yet", r->znode, r->host));
}

static void gather_endpoints(struct gathering *g, struct registration *r)
{
    const char *path = r->znode;
    const struct ip *ips;
    size_t n;
    int rc = hosts_lookup(g->reader->hosts, r->host, &ips, &n);

    if (n == 0)
        gather_unresolved(g, r, rc);
    if (r->weight_source == WEIGHT_INVALID && !g->memory->is_alias)
        gather_complain(
            g,
            "invalid weight in registration %s: it counts as the default; use an integer from 0 to %d, or for Spring Cloud from 1",
            path, WEIGHT_MAX);
    for (size_t i = 0; i < n; i++) {
        if (is_usable(&ips[i], g->reader->allows_loopback))
            VEC_PUSH(&g->s->endpoints, ((struct listed_endpoint){ ips[i], r->state, r }));
        else
            gather_complain(g, "skipping an address of registration %s: %s is loopback, link-local or unspecified",
                            path, r->host);
    }
}

/* The children of one znode. */
struct instance_walk {
    struct gathering *g;
    enum format format;
    struct registrations *dubbo; /* gets Dubbo's instances */
};

static void gather(const struct quoll_cache_node *node, void *data)
{
    struct instance_walk *w = data;
    struct gathering *g = w->g;
    struct registration *r = NULL;
    struct failure err = { "" };
    const char *name = strrchr(node->path, '/') + 1;
    int rc = registration_decode(w->format, name, node->data, node->data_len, &r, &err);

    /* A persistent znode may be the parent of other Services. */
    if (rc == RC_UNSUPPORTED && node->stat.ephemeral_owner != 0 &&
        !format_is_copy(w->format, name, node->data, node->data_len))
        gather_complain(g, "skipping znode %s: it is not a registration in the format of --from", node->path);
    if (rc == RC_UNSUPPORTED)
        return;
    if (rc < 0) {
        roster_add_doubt(&g->input, node->path, DOUBT_UNUSABLE);
        gather_complain(g, "skipping registration %s: %s", node->path, err.text);
        /* The cause may quote private data. */
        failure_set(&err, 0, "skipping registration %s: it is malformed; see the log of sync", node->path);
        strs_add(&g->notes, err.text);
        return;
    }
    for (size_t i = 0; i < r->notes.len; i++)
        gather_complain(g, "skipping a port of registration %s: %s", node->path, r->notes.items[i]);
    r->znode = x_strdup(node->path);
    r->czxid = node->stat.ephemeral_owner ? node->stat.czxid : 0;
    struct registrations *all = r->framework == FRAMEWORK_DUBBO ? w->dubbo : &g->registrations;
    VEC_PUSH(&all->list, r);
}

/* Dubbo's RandomLoadBalance picks evenly if all weights are 0. Synapse ignores Nerve's weights by default, so a service
 * whose weights are all 0 may well be in use. */
static void gather_zero_weights(struct registrations *all)
{
    struct strmap weighted = { 0 }; /* by port name */

    for (size_t i = 0; i < all->list.len; i++) {
        struct registration *r = all->list.items[i];
        if (r->weight > 0 && r->state == ENDPOINT_READY)
            strmap_set_s(&weighted, r->ports[0].name, r);
    }
    for (size_t i = 0; i < all->list.len; i++) {
        struct registration *r = all->list.items[i];
        bool is_relative = r->framework == FRAMEWORK_DUBBO || r->framework == FRAMEWORK_NERVE;
        if (r->weight == 0 && is_relative && !strmap_get_s(&weighted, r->ports[0].name))
            r->weight = WEIGHT_DEFAULT;
    }
    strmap_done(&weighted, NULL);
}

/* Can a name have both Dubbo's listeners and other ports? Curator's format alone has both kinds of instance. */
static bool mixes_with_dubbo(const struct registration_reader *r)
{
    bool has_dubbo = false, has_others = false;

    TREES_EACH(t, r)
    {
        has_dubbo |= t->format == FORMAT_DUBBO || t->format == FORMAT_CURATOR;
        has_others |= t->format != FORMAT_DUBBO;
    }
    return has_dubbo && has_others;
}

static const json_t *present_ports(const struct gathering *g)
{
    return json_object_get(json_object_get(g->present.object, "spec"), "ports");
}

const char *gather_usual_port(const struct gathering *g, const char *stored, const char *served)
{
    if (!mixes_with_dubbo(g->reader))
        return served;
    if (json_array_size(present_ports(g)) == 1)
        stored = service_port_name(json_array_get(present_ports(g), 0));
    bool crosses = stored && (!served || dubbo_ports_is_curator_name(stored) != dubbo_ports_is_curator_name(served));
    return crosses ? stored : served;
}

/* After the instances have been gathered. Moves Dubbo's to the others. */
static void gather_dubbo(struct gathering *g, const char *source, struct registrations *dubbo)
{
    const char *application = registration_reader_name(g->reader, source);

    TREES_EACH(t, g->reader)
    {
        if (!dubbo_providers_are_excluded(t->dubbo, application))
            continue;
        g->memory->has_unlisted = true;
        gather_complain(
            g,
            "skipping Dubbo's provider URLs of %s: an ACL or a restriction limits who may register there or read the URLs; to list what is in %s anyway, use --registrations curator,dubbo",
            source, t->from);
    }
    dubbo_providers_merge(g->reader, application, dubbo);
    uint16_t mixed = dubbo_ports_assign(dubbo, &g->present, g->s->name);
    if (mixes_with_dubbo(g->reader))
        dubbo_ports_divide_main(dubbo, &g->registrations, present_ports(g), &g->memory->roster);
    for (size_t i = 0; i < dubbo->list.len; i++)
        VEC_PUSH(&g->registrations.list, dubbo->list.items[i]);
    VEC_DONE(&dubbo->list);
    if (mixed)
        gather_complain(
            g,
            "providers export different interfaces: those of %s on port %u share one Service port, so some calls fail. Unless this is a rollout, give them different application names or ports",
            source, mixed);
}

/* Another reader, such as quoll publish, may be allowed to read the znode. */
static void gather_refused(struct gathering *g, const char *path)
{
    g->is_partial = true;
    roster_add_doubt(&g->input, path, DOUBT_UNUSABLE);
}

static void gather_instances(struct instance_walk *w, const struct registration_tree *t, const char *source)
{
    if (cache_is_refused(t->cache, source)) {
        gather_refused(w->g, source);
        gather_note(w->g, x_asprintf("cannot read all registrations of %s: an ACL denies access", source));
    }
    w->format = t->format;
    quoll_cache_children(t->cache, source, gather, w);
}

/* Gathers the registered name of `source` from all trees. */
static void gather_source(struct gathering *g, const char *source)
{
    const struct registration_reader *r = g->reader;
    const struct registration_tree *own = tree_with_path(r, source);
    const char *name = own && source[strlen(own->tree)] ? source + strlen(own->tree) + 1 : NULL;
    struct registrations dubbo = { 0 };
    struct instance_walk w = { .g = g, .dubbo = &dubbo };

    if (!name) { /* a former source, of another --from */
        if (source[0])
            gather_instances(&(struct instance_walk){ .g = g, .dubbo = &g->registrations }, r->trees.items, source);
        return;
    }
    TREES_EACH(t, r)
    {
        if (tree_is_guest(t) || (t->dubbo && strchr(name, '/')))
            continue;
        char *namesake = t == own ? NULL : x_asprintf("%s/%s", t->tree, name);
        gather_instances(&w, t, namesake ? namesake : source);
        free(namesake);
    }
    if (r->trees.items->dubbo || mixes_with_dubbo(r))
        gather_dubbo(g, source, &dubbo);
    gather_zero_weights(&g->registrations);
    for (size_t i = 0; i < g->registrations.list.len; i++)
        gather_endpoints(g, g->registrations.list.items[i]);
}

static bool name_has_znode(const struct registration_reader *r, const char *name)
{
    bool found = false;

    TREES_EACH(t, r)
    {
        char *path = x_asprintf("%s/%s", t->tree, name);
        found |= quoll_cache_get(t->cache, path) != NULL;
        free(path);
    }
    return found;
}

/* The first source that has registrations applies. An alias also yields to an empty znode, or the name would lead to
 * another program whenever its own restarts. */
static void gather_sources(struct gathering *g)
{
    const struct registration_reader *r = g->reader;
    struct gathered *m = g->memory;
    const char *name = NULL; /* of g->source */

    for (size_t i = 0; i < m->sources.len; i++) {
        const char *source = m->sources.items[i] + 1;
        bool is_alias = m->sources.items[i][0] == SOURCE_ALIAS;
        if (name && strcmp(name, registration_reader_name(r, source)) == 0)
            continue;
        bool yields = is_alias && name && name_has_znode(r, name);
        if (g->registrations.list.len == 0 && g->input.doubts.len == 0 && !yields) {
            g->source = source;
            name = registration_reader_name(r, source);
            m->is_alias = is_alias;
            gather_source(g, source);
        } else if (quoll_cache_children(tree_with_path(r, source)->cache, source, NULL, NULL) > 0) {
            gather_complain(g, "name conflict: the Service %s belongs to %s, not to %s; register another name",
                            g->s->name, g->source, source);
        }
    }
    if (m->name_logged || !name || g->registrations.list.len == 0 || strcmp(name, g->s->name) == 0)
        return;
    m->name_logged = true;
    log_info(g->reader->log_name, "registered name changed for DNS: %s is the Service %s", g->source, g->s->name);
}

/* An ACL may hide znodes that this process has never seen. Those of Dubbo's URLs can belong to any application. */
static void gather_hidden(struct gathering *g, const struct registration_tree *t, bool has_source)
{
    const struct roster *roster = &g->memory->roster;

    if (!has_source && cache_is_refused(t->cache, t->tree))
        gather_refused(g, t->tree);
    if (t->dubbo && !t->is_implied && dubbo_providers_refused(t->dubbo)) {
        gather_refused(g, t->from);
        gather_note(
            g, x_asprintf("cannot read all registrations of %s: an ACL below %s denies access", g->s->name, t->from));
    }
    for (size_t i = 0; i < roster->entries.len; i++) {
        const char *znode = roster->entries.items[i].endpoint.of->znode;
        if (znode && (cache_is_refused(t->cache, znode) || (t->dubbo && dubbo_providers_hide(t->dubbo, znode))))
            gather_refused(g, znode);
    }
}

void gather_service(struct gathering *g, const char *former)
{
    g->memory->has_unlisted = false;
    gather_sources(g);
    if (!g->source)
        gather_source(g, former);
    TREES_EACH(t, g->reader)
    {
        gather_hidden(g, t, g->source || former[0]);
    }
}

void gather_joined(struct gathering *g, struct registration *r, const struct ip *ips, size_t count)
{
    VEC_PUSH(&g->registrations.list, r);
    for (size_t i = 0; i < count; i++)
        if (is_usable(&ips[i], g->reader->allows_loopback))
            VEC_PUSH(&g->s->endpoints, ((struct listed_endpoint){ ips[i], r->state, r }));
}

void gather_marked(struct gathering *g, struct listed_endpoint e, const struct ip *ips, size_t count)
{
    VEC_PUSH(&g->marked.list, e.of);
    for (size_t i = 0; i < count; i++) {
        e.ip = ips[i];
        if (is_usable(&e.ip, g->reader->allows_loopback))
            VEC_PUSH(&g->input.marked, e);
    }
}

void gather_list(struct gathering *g)
{
    struct strs holds = { 0 };

    g->input.lost_ms = g->reader->loss.lost_ms;
    g->input.intact_zxid = g->reader->loss.intact_zxid;
    g->input.registered = g->registrations.list.len > 0;
    roster_update(&g->memory->roster, &g->input, g->s, &holds);
    for (size_t i = 0; i < holds.len; i++)
        gather_note(g, holds.items[i]);
    VEC_DONE(&holds);
    strs_sort(&g->notes);
}

void gathering_done(struct gathering *g)
{
    strmap_done(&g->memory->complaints, NULL);
    g->memory->complaints = g->complaints;
    strmap_done(&g->input.doubts, NULL);
    strs_done(&g->notes);
    registrations_done(&g->registrations);
    registrations_done(&g->marked);
    VEC_DONE(&g->input.marked);
    VEC_DONE(&g->s->endpoints);
}

void gathering_abandon(struct gathering *g)
{
    STRMAP_EACH(slot, &g->memory->complaints)
    {
        strmap_set_s(&g->complaints, slot->key, g);
    }
    gathering_done(g);
}
