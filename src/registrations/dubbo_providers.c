/* dubbo_providers.c - see dubbo_providers.h. */
#include "dubbo_providers.h"

#include "base/log.h"
#include "base/map.h"
#include "client/inside.h"
#include "sync/dubbo_url.h"

struct dubbo_providers {
    struct dubbo_providers_handler h;
    char *root;
    quoll_cache *cache;
    struct strmap applications; /* name -> struct strmap: path of a URL -> struct registration */
    dubbo_node_fn *on_node;
    const struct registration_tree *followed;
    void *on_node_data;
};

/* ---- the index ---- */

static void provider_free(void *data)
{
    registration_free(data);
}

static void application_free(void *data)
{
    strmap_done(data, provider_free);
    free(data);
}

/* r NULL: removes the URL. Takes r. */
static void providers_put(struct dubbo_providers *d, const char *application, const char *path, struct registration *r)
{
    struct strmap *urls = strmap_get_s(&d->applications, application);

    if (!urls) {
        urls = x_calloc(1, sizeof(*urls));
        strmap_set_s(&d->applications, application, urls);
    }
    registration_free(r ? strmap_set_s(urls, path, r) : strmap_del_s(urls, path));
    if (urls->len == 0)
        application_free(strmap_del_s(&d->applications, application));
}

static void providers_on_change(quoll_cache *cache, enum quoll_cache_change change, const struct quoll_cache_node *node,
                                void *data)
{
    struct dubbo_providers *d = data;
    const char *name = dubbo_provider_name(d->root, node->path);
    struct registration *r = NULL;
    struct failure why;
    char *application = NULL;

    if (d->on_node)
        d->on_node(d->on_node_data, d->followed, node, change != QUOLL_CACHE_REMOVED);
    if (!name || change == QUOLL_CACHE_CHANGED) /* the data means nothing */
        return;
    int rc = registration_decode_url(name, &r, &application, &why);
    if (rc == RC_MALFORMED && change == QUOLL_CACHE_ADDED) {
        /* The name itself is not logged: a URL may contain a password or a token. */
        failure_set(&why, rc, "skipping a Dubbo provider below %.*s: %s", (int)(name - node->path - 1), node->path,
                    why.text);
        log_warn("publish", "%s", why.text);
    }
    if (rc < 0)
        return;
    /* The URL is cut after the port: the rest may be private. */
    char *start = x_asprintf("%s://%s:%u", r->ports[0].name, r->host, r->ports[0].port),
         *encoded = dubbo_url_encode(start);
    r->znode = x_asprintf("%.*s%s...", (int)(name - node->path), node->path, encoded);
    r->czxid = node->stat.ephemeral_owner ? node->stat.czxid : 0;
    free(encoded);
    free(start);
    if (change == QUOLL_CACHE_REMOVED) {
        registration_free(r);
        r = NULL;
    }
    providers_put(d, application, node->path, r);
    d->h.on_application(d->h.data, dubbo_applications_root(d->root), application);
    free(application);
}

static void providers_on_synced(quoll_cache *cache, void *data)
{
    const struct dubbo_providers *d = data;
    d->h.on_synced(cache, d->h.data);
}

static void providers_on_stale(quoll_cache *cache, void *data)
{
    const struct dubbo_providers *d = data;
    d->h.on_stale(cache, d->h.data);
}

struct dubbo_providers *dubbo_providers_open(quoll_client *client, const char *root,
                                             const struct dubbo_providers_handler *h)
{
    struct dubbo_providers *d = x_malloc(sizeof(*d));
    const struct quoll_cache_handler events = { d, providers_on_change, providers_on_synced, providers_on_stale };

    *d = (struct dubbo_providers){ .h = *h, .root = x_strdup(root) };
    if (quoll_cache_open(client, root, &events, &d->cache) == 0)
        return d;
    dubbo_providers_close(d);
    return NULL;
}

void dubbo_providers_close(struct dubbo_providers *d)
{
    if (!d)
        return;
    quoll_cache_close(d->cache);
    strmap_done(&d->applications, application_free);
    free(d->root);
    free(d);
}

const quoll_cache *dubbo_providers_cache(const struct dubbo_providers *d)
{
    return d->cache;
}

void dubbo_providers_follow(const struct registration_tree *t, dubbo_node_fn *fn, void *data)
{
    t->dubbo->on_node = fn;
    t->dubbo->followed = t;
    t->dubbo->on_node_data = data;
}

const struct strmap *dubbo_providers_urls(const struct dubbo_providers *d, const char *application)
{
    static const struct strmap none;
    const struct strmap *urls = d ? strmap_get_s(&d->applications, application) : NULL;

    return urls ? urls : &none;
}

/* ---- ACLs ---- */

static bool is_beside_interfaces(const char *below)
{
    return path_is_within(below, "/config") || path_is_within(below, "/metadata") || path_is_within(below, "/mapping");
}

bool dubbo_providers_own(const struct dubbo_providers *d, const char *path)
{
    return path_is_within(path, d->root) && (is_beside_interfaces(path + strlen(d->root)) || strstr(path, "%3A%2F%2F"));
}

static bool hides_providers(const char *path, const void *data)
{
    const struct dubbo_providers *d = data;
    const char *below = path_is_within(path, d->root) ? path + strlen(d->root) : "";

    if (is_beside_interfaces(below))
        return false;
    const char *category = below[0] ? strchr(below + 1, '/') : NULL;
    return !category || path_is_within(category, "/providers");
}

static bool has_url_start(const char *path, const void *znode)
{
    return str_has_suffix(znode, "...") && strncmp(path, znode, strlen(znode) - strlen("...")) == 0;
}

bool dubbo_providers_refused(const struct dubbo_providers *d)
{
    return cache_any_refused(d->cache, hides_providers, d);
}

bool dubbo_providers_hide(const struct dubbo_providers *d, const char *path)
{
    /* A znode that ends in "..." stands for any URL that begins like it. */
    return cache_is_refused(d->cache, path) || cache_any_refused(d->cache, has_url_start, path);
}

/* ---- merging ---- */

/* One host and port, with one protocol. */
struct dubbo_listener {
    const char *host;
    const struct registration_port *port;
    bool has_url, url_enabled; /* one interface that is enabled is enough */
    bool instance_disabled;
    json_t *exports; /* as in struct registration */
    int64_t pid;
    const struct registration *shown; /* gives the weight and the labels */
    const char *instance;             /* the znode; NULL: it has only URLs */
};

/* All interfaces share the port, so the highest weight applies: a drained interface must not drain the others. */
static void listener_consider(struct dubbo_listener *l, const struct registration *r)
{
    const struct registration *best = l->shown;

    if (!best || r->weight > best->weight || (r->weight == best->weight && strcmp(r->znode, best->znode) < 0))
        l->shown = r;
}

static char *dup_or_null(const char *text)
{
    return text ? x_strdup(text) : NULL;
}

static char *listener_key(const char *host, uint16_t port, const char *protocol)
{
    char text[IP_TEXT_MAX];
    struct ip ip;

    if (ip_parse(host, &ip) < 0)
        return x_asprintf("%s %u %s", host, port, protocol);
    ip_format(&ip, text);
    return x_asprintf("%s %u %s", text, port, protocol);
}

/* by_address has the first listener of each host and port. A port whose protocol is unknown joins that one. */
static struct dubbo_listener *listener_need(struct strmap *listeners, struct strmap *by_address, const char *host,
                                            const struct registration_port *port)
{
    char *key = listener_key(host, port->port, port->name), *address = listener_key(host, port->port, "");
    struct dubbo_listener *first = strmap_get_s(by_address, address), *l = strmap_get_s(listeners, key);

    if (!l && strcmp(port->name, REGISTRATION_MAIN_PORT) == 0)
        l = first;
    if (!l) {
        l = x_malloc(sizeof(*l));
        *l = (struct dubbo_listener){ .host = host, .port = port };
        strmap_set_s(listeners, key, l);
    }
    if (!first)
        strmap_set_s(by_address, address, l);
    free(address);
    free(key);
    return l;
}

static int merged_cmp(const void *x, const void *y)
{
    const struct registration *a = *(struct registration *const *)x, *b = *(struct registration *const *)y;
    int order = strcmp(a->ports[0].name, b->ports[0].name);

    return order ? order : a->ports[0].port - b->ports[0].port;
}

/* The registrations have one port each because URLs do not say which ports belong to one process. An endpoint then
 * also stays in its EndpointSlice when the provider's instance follows its URLs. */
void dubbo_providers_merge(const struct registration_reader *reader, const char *application, struct registrations *all)
{
    struct strmap listeners = { 0 }, by_address = { 0 };
    struct registrations merged = { 0 };

    for (size_t i = 0; i < reader->trees.len; i++) {
        const struct strmap *urls = dubbo_providers_urls(reader->trees.items[i].dubbo, application);
        STRMAP_EACH(slot, urls)
        {
            const struct registration *r = slot->value;
            struct dubbo_listener *l = listener_need(&listeners, &by_address, r->host, &r->ports[0]);
            l->exports = l->has_url ? l->exports : json_object();
            json_object_update(l->exports, r->exports);
            l->pid = MAX(l->pid, r->pid);
            l->has_url = true;
            listener_consider(l, r);
            l->url_enabled |= r->state == ENDPOINT_READY;
        }
    }
    for (size_t i = 0; i < all->list.len; i++) {
        const struct registration *r = all->list.items[i];
        for (size_t k = 0; k < r->port_count; k++) {
            struct dubbo_listener *l = listener_need(&listeners, &by_address, r->host, &r->ports[k]);
            l->instance_disabled |= r->state != ENDPOINT_READY;
            l->instance = l->instance && strcmp(l->instance, r->znode) < 0 ? l->instance : r->znode;
            if (!l->has_url)
                listener_consider(l, r);
        }
    }
    STRMAP_EACH(slot, &listeners)
    {
        const struct dubbo_listener *l = slot->value;
        bool ready = !l->instance_disabled && (l->url_enabled || !l->has_url);
        struct registration *r = registration_new(l->host, l->port->name, l->port->port, ready);
        r->exports = l->exports;
        r->pid = l->pid;
        r->czxid = l->shown->czxid;
        r->weight = l->shown->weight;
        r->weight_source = l->shown->weight_source;
        r->framework = FRAMEWORK_DUBBO;
        r->znode = x_strdup(l->instance ? l->instance : l->shown->znode);
        r->zone = dup_or_null(l->shown->zone);
        r->version = dup_or_null(l->shown->version);
        VEC_PUSH(&merged.list, r);
    }
    if (merged.list.len > 0)
        qsort(merged.list.items, merged.list.len, sizeof(struct registration *), merged_cmp);
    strmap_done(&by_address, NULL);
    strmap_done(&listeners, free);
    registrations_done(all);
    *all = merged;
}
