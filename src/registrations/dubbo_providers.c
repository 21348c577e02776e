/* dubbo_providers.c - see dubbo_providers.h. */
#include "dubbo_providers.h"

#include "base/log.h"
#include "base/map.h"
#include "client/inside.h"
#include "sync/dubbo_url.h"
#include "znodes/acl_writers.h"
#include "znodes/restriction_lookup.h"

struct dubbo_providers {
    struct dubbo_providers_handler h;
    char *root;
    quoll_client *client;
    quoll_cache *cache;
    struct strmap applications; /* name -> struct dubbo_application */
    dubbo_node_fn *on_node;
    void *on_node_data;
    bool is_guarded;
    struct strmap checks; /* application -> its struct guard_check in flight */
    bool owes_synced;     /* the cache has caught up, and the checks have not */
};

struct dubbo_application {
    struct strmap urls;     /* path -> struct registration */
    struct strmap unlisted; /* the paths that the guard has not admitted */
    bool is_closed;         /* at the guard's last check */
    bool has_been_open;
};

/* ---- the guard ---- */

/* No watch reports the change of an ACL, so each new URL starts a check, with one request in flight: the directories of
 * the URLs, the restrictions, and last the parent of the instances. Responses arrive in order, so that last one is at
 * least as recent as all URLs that are known by then. */
struct guard_check {
    struct dubbo_providers *d; /* NULL: abandoned */
    char *application;
    struct strs paths; /* that it has asked for */
    char *ancestor;    /* the parent of its instances, or the closest ancestor that may exist */
    struct restriction_lookup restrictions;
};

static void guard_abandon(void *check)
{
    ((struct guard_check *)check)->d = NULL;
}

static void guard_report_synced(struct dubbo_providers *d)
{
    if (!d->owes_synced || d->checks.len > 0)
        return;
    d->owes_synced = false;
    d->h.on_synced(d->cache, d->h.data);
}

static void providers_guard_decide(struct dubbo_providers *d, const char *name, bool is_open)
{
    struct dubbo_application *a = strmap_get_s(&d->applications, name);

    if (!a)
        return;
    a->is_closed = !is_open;
    a->has_been_open |= is_open;
    strmap_done(&a->unlisted, NULL);
    STRMAP_EACH(slot, &a->urls)
    {
        if (a->is_closed)
            strmap_set_s(&a->unlisted, slot->key, a);
    }
    d->h.on_application(d->h.data, dubbo_applications_root(d->root), name, a->has_been_open);
}

static void guard_end(struct guard_check *check, int err, bool is_open)
{
    struct dubbo_providers *d = check->d;

    if (d)
        strmap_del_s(&d->checks, check->application);
    if (d && !client_is_outage(err)) { /* otherwise all applications are checked after the reconnection */
        providers_guard_decide(d, check->application, is_open);
        guard_report_synced(d);
    }
    restriction_lookup_done(&check->restrictions);
    strs_done(&check->paths);
    free(check->application);
    free(check->ancestor);
    free(check);
}

static void guard_continue(struct guard_check *check);

/* Returns whether the check takes its next step. Otherwise it has ended, or after throttling has started again. */
static bool guard_passes(struct guard_check *check, int err, bool is_open)
{
    if (check->d && err == 0 && is_open)
        return true;
    if (!check->d || err != QUOLL_THROTTLED) {
        guard_end(check, err, false);
        return false;
    }
    strs_done(&check->paths);
    guard_continue(check);
    return false;
}

static void guard_read_acl(struct guard_check *check, const char *path, quoll_done_fn then)
{
    int err = quoll_get_acl(check->d->client, path, then, check);

    if (err != 0)
        guard_end(check, err, false);
}

/* Adds the parent of an unlisted URL to `paths`. False: all are there. */
static bool guard_add_directory(struct guard_check *check)
{
    const struct dubbo_application *a = strmap_get_s(&check->d->applications, check->application);

    if (!a)
        return false;
    STRMAP_EACH(slot, &a->unlisted)
    {
        char *directory = x_strndup(slot->key, (size_t)(strrchr(slot->key, '/') - slot->key));
        if (!strs_has(&check->paths, directory)) {
            VEC_PUSH(&check->paths, directory);
            return true;
        }
        free(directory);
    }
    return false;
}

/* A directory that has vanished has no URLs. */
static void guard_on_directory(quoll_client *c, const struct quoll_result *res, void *data)
{
    bool is_gone = res->err == QUOLL_NO_NODE;
    bool is_public = is_gone || (acl_list_public_perms(res->acls, res->acl_count) & QUOLL_PERM_READ);

    if (guard_passes(data, is_gone ? 0 : res->err, is_public))
        guard_continue(data);
}

static void guard_on_instances(quoll_client *c, const struct quoll_result *res, void *data)
{
    struct guard_check *check = data;

    if (check->d && res->err == QUOLL_NO_NODE && check->ancestor[1]) { /* then it depends on who may create it */
        check->ancestor[MAX(strrchr(check->ancestor, '/') - check->ancestor, (ptrdiff_t)1)] = '\0';
        guard_read_acl(check, check->ancestor, guard_on_instances);
        return;
    }
    if (!guard_passes(check, res->err, acl_anybody_registers(res->acls, res->acl_count)))
        return;
    if (guard_add_directory(check))
        guard_read_acl(check, check->paths.items[check->paths.len - 1], guard_on_directory);
    else
        guard_end(check, 0, true);
}

static void providers_on_restrictions(void *data)
{
    const int32_t needed = QUOLL_PERM_READ | ACL_REGISTER;
    struct guard_check *check = data;
    bool is_open = true;

    for (size_t i = 0; i < check->restrictions.all.len; i++) {
        const struct stored_restriction *r = &check->restrictions.all.items[i];
        is_open &=
            !r->enforced || (r->acl.len > 0 && (acl_list_public_perms(r->acl.items, r->acl.len) & needed) == needed);
    }
    if (guard_passes(check, check->restrictions.err, is_open))
        guard_read_acl(check, check->ancestor, guard_on_instances);
}

static void guard_continue(struct guard_check *check)
{
    if (guard_add_directory(check)) {
        guard_read_acl(check, check->paths.items[check->paths.len - 1], guard_on_directory);
        return;
    }
    free(check->ancestor);
    check->ancestor = x_asprintf("%s/%s", dubbo_applications_root(check->d->root), check->application);
    strs_add(&check->paths, check->ancestor);
    restriction_lookup_done(&check->restrictions);
    check->restrictions = (struct restriction_lookup){ 0 };
    restriction_lookup_start(&check->restrictions, check->d->client, &check->paths, providers_on_restrictions, check);
}

static void guard_start(struct dubbo_providers *d, const char *application)
{
    if (strmap_get_s(&d->checks, application))
        return;
    struct guard_check *check = x_malloc(sizeof(*check));
    *check = (struct guard_check){ .d = d, .application = x_strdup(application) };
    strmap_set_s(&d->checks, application, check);
    guard_continue(check);
}

/* ---- the index ---- */

static void provider_free(void *data)
{
    registration_free(data);
}

static void application_free(void *data)
{
    struct dubbo_application *a = data;

    strmap_done(&a->urls, provider_free);
    strmap_done(&a->unlisted, NULL);
    free(a);
}

static const struct dubbo_application *providers_find(const struct dubbo_providers *d, const char *application)
{
    static const struct dubbo_application none;
    const struct dubbo_application *a = d ? strmap_get_s(&d->applications, application) : NULL;

    return a ? a : &none;
}

/* r NULL: removes the URL. Takes r. */
static void providers_put(struct dubbo_providers *d, const char *application, const char *path, struct registration *r)
{
    struct dubbo_application *a = strmap_get_s(&d->applications, application);

    if (!a) {
        a = x_calloc(1, sizeof(*a));
        strmap_set_s(&d->applications, application, a);
    }
    if (!r) {
        registration_free(strmap_del_s(&a->urls, path));
        strmap_del_s(&a->unlisted, path);
        if (a->urls.len == 0)
            application_free(strmap_del_s(&d->applications, application));
        return;
    }
    registration_free(strmap_set_s(&a->urls, path, r));
    if (!d->is_guarded)
        return;
    strmap_set_s(&a->unlisted, path, a);
    if (quoll_cache_stale_ms(d->cache) == 0)
        guard_start(d, application);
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
        d->on_node(d->on_node_data, d, node, change != QUOLL_CACHE_REMOVED);
    if (!name || change == QUOLL_CACHE_CHANGED) /* the data means nothing */
        return;
    int rc = registration_decode_url(name, &r, &application, &why);
    if (rc == RC_MALFORMED && change == QUOLL_CACHE_ADDED) {
        /* The name itself is not logged: a URL may contain a password or a token. */
        failure_set(&why, rc, "skipping a Dubbo provider below %.*s: %s", (int)(name - node->path - 1), node->path,
                    why.text);
        log_warn(d->h.log_name, "%s", why.text);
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
    bool is_trusted = !d->is_guarded || providers_find(d, application)->has_been_open;
    providers_put(d, application, node->path, r);
    d->h.on_application(d->h.data, dubbo_applications_root(d->root), application, is_trusted);
    free(application);
}

static void providers_on_synced(quoll_cache *cache, void *data)
{
    struct dubbo_providers *d = data;

    d->owes_synced = false; /* a check can end at once */
    STRMAP_EACH(slot, &d->applications)
    {
        if (d->is_guarded)
            guard_start(d, slot->key);
    }
    d->owes_synced = true;
    guard_report_synced(d);
}

static void providers_on_stale(quoll_cache *cache, void *data)
{
    struct dubbo_providers *d = data;

    d->owes_synced = false;
    d->h.on_stale(cache, d->h.data);
}

struct dubbo_providers *dubbo_providers_open(quoll_client *client, const char *root, bool is_guarded,
                                             const struct dubbo_providers_handler *h)
{
    struct dubbo_providers *d = x_malloc(sizeof(*d));
    const struct quoll_cache_handler events = { d, providers_on_change, providers_on_synced, providers_on_stale };

    *d = (struct dubbo_providers){ .h = *h, .root = x_strdup(root), .client = client, .is_guarded = is_guarded };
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
    strmap_done(&d->checks, guard_abandon);
    strmap_done(&d->applications, application_free);
    free(d->root);
    free(d);
}

const quoll_cache *dubbo_providers_cache(const struct dubbo_providers *d)
{
    return d->cache;
}

const char *dubbo_providers_root(const struct dubbo_providers *d)
{
    return d->root;
}

bool dubbo_providers_are_fresh(const struct dubbo_providers *d)
{
    return quoll_cache_stale_ms(d->cache) == 0 && !d->owes_synced;
}

void dubbo_providers_follow(struct dubbo_providers *d, dubbo_node_fn *fn, void *data)
{
    d->on_node = fn;
    d->on_node_data = data;
}

const struct strmap *dubbo_providers_urls(const struct dubbo_providers *d, const char *application)
{
    return &providers_find(d, application)->urls;
}

bool dubbo_providers_are_excluded(const struct dubbo_providers *d, const char *application)
{
    return providers_find(d, application)->is_closed;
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

static bool is_same_path(const char *path, const void *other)
{
    return strcmp(path, other) == 0;
}

bool dubbo_providers_are_denied(const struct dubbo_providers *d)
{
    return cache_any_refused(d->cache, is_same_path, d->root);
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
    const struct registration *shown; /* gives the weight, the zone and the version */
    const char *instance;             /* the znode; NULL: it has only URLs */
    const char *labels;               /* the instance's */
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
        const struct dubbo_application *a = providers_find(reader->trees.items[i].dubbo, application);
        STRMAP_EACH(slot, &a->urls)
        {
            if (strmap_get_s(&a->unlisted, slot->key))
                continue;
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
            l->labels = r->labels ? r->labels : l->labels;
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
        r->labels = dup_or_null(l->labels);
        VEC_PUSH(&merged.list, r);
    }
    if (merged.list.len > 0)
        qsort(merged.list.items, merged.list.len, sizeof(struct registration *), merged_cmp);
    strmap_done(&by_address, NULL);
    strmap_done(&listeners, free);
    registrations_done(all);
    *all = merged;
}
