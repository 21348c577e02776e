/* dubbo_wanted.c - the znodes that should exist for the annotated Services, given what others have registered. The
 * same input gives the same bytes, so a restart writes nothing. */
#include <jansson.h>
#include <xxhash.h>

#include "base/str.h"
#include "dubbo.h"
#include "dubbo_plan.h"
#include "sync/dubbo_url.h"
#include "sync/formats.h"

static char present; /* the value in maps that are sets */

/* What is registered for one interface. A "key" is Dubbo's service key: "group/interface:version". */
struct interface_view {
    const struct dubbo_world *w;
    const char *interface;
    struct strmap urls;          /* "key address" that has a URL, of others or of ours */
    struct strmap url_addresses; /* of self-registered providers */
    struct strmap instances;     /* addresses of the self-registered instances of the applications in the mapping */
    struct strmap url_only;      /* keys of self-registered providers that have a URL and no instance */
    struct strmap both_ways;     /* keys of those that have both */
    bool instance_only;          /* an instance has no URL, so its keys are unknown */
};

struct wanted_builder {
    const struct dubbo_world *w;
    struct strmap *wanted;
    struct strmap views; /* interface -> struct interface_view */
    json_t *instances;   /* path -> {app, host, port, service, services} */
};

/* Dubbo writes IPv6 addresses in brackets. Owned. */
static char *dubbo_host(const char *host)
{
    char text[IP_TEXT_MAX], *bare = x_strndup(host + (host[0] == '['), strcspn(host + (host[0] == '['), "%]"));
    struct ip ip;

    if (ip_parse(bare, &ip) < 0)
        return bare;
    free(bare);
    ip_format(&ip, text);
    return ip.family == 6 ? x_asprintf("[%s]", text) : x_strdup(text);
}

static char *dubbo_address(const char *host, long long port)
{
    char *canonical = dubbo_host(host), *address = x_asprintf("%s:%lld", canonical, port);

    free(canonical);
    return address;
}

static char *dubbo_service_key(const char *group, const char *interface, const char *version)
{
    bool has_group = group && group[0], has_version = version && version[0];

    return x_asprintf("%s%s%s%s%s", has_group ? group : "", has_group ? "/" : "", interface, has_version ? ":" : "",
                      has_version ? version : "");
}

/* ---- what others have registered ---- */

static void view_add_instance(const struct quoll_cache_node *node, void *data)
{
    struct interface_view *v = data;

    if (node->data_len == 0 || format_is_copy(FORMAT_CURATOR, strrchr(node->path, '/') + 1, NULL, 0))
        return;
    json_t *o = json_loadb(node->data, node->data_len, 0, NULL);
    const char *host = json_string_value(json_object_get(o, "address"));
    if (host) {
        char *address = dubbo_address(host, json_integer_value(json_object_get(o, "port")));
        strmap_set_s(&v->instances, address, &present);
        free(address);
    }
    json_decref(o);
}

static void view_add_url(const struct quoll_cache_node *node, void *data)
{
    struct interface_view *v = data;
    struct dubbo_url u;

    if (dubbo_url_decode(strrchr(node->path, '/') + 1, &u, NULL) < 0)
        return;
    const char *owner = dubbo_url_param(&u, DUBBO_OWNER_KEY);
    char *key = dubbo_service_key(dubbo_url_param(&u, "group"), v->interface, dubbo_url_param(&u, "version"));
    char *address = dubbo_address(u.host, u.port), *both = x_asprintf("%s %s", key, address);

    /* Of two clusters with the same address only one gives way. Otherwise both would withdraw and return for ever. */
    if (strcmp(owner, v->w->owner) < 0)
        strmap_set_s(&v->urls, both, &present);
    if (!owner[0])
        strmap_set_s(&v->url_addresses, address, &present);
    /* A provider writes its URL before its instance, and the parameter announces the instance. */
    bool has_instance = strmap_get_s(&v->instances, address) || dubbo_url_param(&u, "service-name-mapping")[0];
    if (!owner[0] && dubbo_url_enabled(&u))
        strmap_set_s(has_instance ? &v->both_ways : &v->url_only, key, &present);
    free(both);
    free(address);
    free(key);
    dubbo_url_done(&u);
}

static char *providers_path(const struct dubbo_world *w, const char *interface)
{
    char *encoded = dubbo_url_encode(interface), *path = x_asprintf("%s/%s/providers", w->root, encoded);

    free(encoded);
    return path;
}

static struct interface_view *view_of(struct wanted_builder *b, const char *interface)
{
    const struct dubbo_world *w = b->w;
    struct interface_view *v = strmap_get_s(&b->views, interface);

    if (v)
        return v;
    v = x_malloc(sizeof(*v));
    *v = (struct interface_view){ .w = w, .interface = interface };
    strmap_set_s(&b->views, interface, v);
    char *path = x_asprintf("%s/mapping/%s", w->root, interface);
    const struct quoll_cache_node *mapping = quoll_cache_get(w->root_cache, path);
    char **apps = dubbo_applications(mapping ? buf_of(mapping->data, mapping->data_len) : buf_str(""));
    for (char **app = apps; *app; app++) {
        free(path);
        path = x_asprintf("%s/%s", w->applications, *app);
        quoll_cache_children(w->applications_cache, path, view_add_instance, v);
    }
    str_split_free(apps);
    free(path);
    path = providers_path(w, interface);
    quoll_cache_children(w->root_cache, path, view_add_url, v);
    free(path);
    STRMAP_EACH(slot, &v->instances)
    {
        v->instance_only |= !strmap_get_s(&v->url_addresses, slot->key);
    }
    return v;
}

static void interface_view_free(void *data)
{
    struct interface_view *v = data;

    strmap_done(&v->urls, NULL);
    strmap_done(&v->url_addresses, NULL);
    strmap_done(&v->instances, NULL);
    strmap_done(&v->url_only, NULL);
    strmap_done(&v->both_ways, NULL);
    free(v);
}

/* A Dubbo 3 consumer ignores all URLs as soon as there is one instance. While the self-registered providers have only
 * URLs, an instance of ours would take all calls away from them. */
static bool view_allows_instances(const struct interface_view *v, const char *key)
{
    return !strmap_get_s(&v->url_only, key) || strmap_get_s(&v->both_ways, key) || v->instance_only;
}

/* ---- what we add ---- */

static void wanted_put(struct wanted_builder *b, enum dubbo_node node, const char *path, const char *data)
{
    struct dubbo_wanted *n = x_malloc(sizeof(*n) + strlen(data) + 1);

    n->node = node;
    memcpy(n->data, data, strlen(data) + 1);
    free(strmap_set_s(b->wanted, path, n));
}

/* Adds the znode and its missing parents, up to the root of its tree. Takes the path. */
static void wanted_add(struct wanted_builder *b, enum dubbo_node node, char *path, const char *data)
{
    wanted_put(b, node, path, data);
    while (strcmp(path, b->w->root) != 0 && strcmp(path, b->w->applications) != 0) {
        *strrchr(path, '/') = '\0';
        if (!strmap_get_s(b->wanted, path))
            wanted_put(b, DUBBO_NODE_DIRECTORY, path, "");
    }
    free(path);
}

static void want_application(struct wanted_builder *b, const char *interface, const char *app)
{
    char *path = x_asprintf("%s/mapping/%s", b->w->root, interface);
    const struct dubbo_wanted *before = strmap_get_s(b->wanted, path);
    char *apps = x_asprintf("%s,%s", before ? before->data : "", app); /* dubbo_plan.c drops repeats */

    wanted_add(b, DUBBO_NODE_MAPPING, path, apps);
    free(apps);
    wanted_add(b, DUBBO_NODE_DIRECTORY, x_asprintf("%s/%s", b->w->applications, app), b->w->owner);
    wanted_add(b, DUBBO_NODE_DIRECTORY, x_asprintf("%s/metadata/%s", b->w->root, app), b->w->owner);
}

/* One entry of an annotation, with the names that follow from it. */
struct export_names {
    const struct dubbo_export *x;
    char *service, *app, *key;
};

static void want_url(struct wanted_builder *b, const struct export_names *n, const char *address)
{
    const struct dubbo_export *x = n->x;
    struct wr url = wr_init(0);

    wr_printf(&url, "%s://%s/%s?application=%s&interface=%s&side=provider", x->values[DUBBO_PROTOCOL], address,
              x->interface, n->app, x->interface);
    for (enum dubbo_key k = DUBBO_GROUP; k < DUBBO_KEY_COUNT; k++) {
        if (x->values[k])
            wr_printf(&url, "&%s=%s", dubbo_key_name(k), x->values[k]);
    }
    wr_printf(&url, "&" DUBBO_OWNER_KEY "=%s&" DUBBO_SERVICE_KEY "=%s", b->w->owner, n->service);
    char *parent = providers_path(b->w, x->interface), *name = dubbo_url_encode(wr_cstr(&url));
    wanted_add(b, DUBBO_NODE_URL, x_asprintf("%s/%s", parent, name), "");
    free(name);
    free(parent);
    wr_done(&url);
}

/* Dubbo's ServiceInfo. Without a port in it, consumers use the port of each instance. */
static json_t *export_metadata(const struct dubbo_export *x)
{
    json_t *params = json_pack("{s:s,s:s}", "interface", x->interface, "side", "provider");

    for (enum dubbo_key k = DUBBO_GROUP; k < DUBBO_KEY_COUNT; k++) {
        if (x->values[k])
            json_object_set_new(params, dubbo_key_name(k), json_string(x->values[k]));
    }
    return json_pack("{s:s,s:s,s:s,s:s*,s:s*,s:o}", "name", x->interface, "path", x->interface, "protocol",
                     x->values[DUBBO_PROTOCOL], "group", x->values[DUBBO_GROUP], "version", x->values[DUBBO_VERSION],
                     "params", params);
}

/* An application has one instance for each address and port, which lists the interfaces on that port. */
static void collect_instance(struct wanted_builder *b, const struct export_names *n, const struct format_target *t)
{
    char *host = dubbo_host(t->address), *key = x_asprintf("%s:%s", n->key, n->x->values[DUBBO_PROTOCOL]);
    char *path = x_asprintf("%s/%s/%s:%u%s", b->w->applications, n->app, t->address, t->port, b->w->instance_suffix);

    if (!json_object_get(b->instances, path))
        json_object_set_new_nocheck(b->instances, path,
                                    json_pack("{s:s,s:s,s:i,s:s,s:{}}", "app", n->app, "host", host, "port", t->port,
                                              "service", n->service, "services"));
    json_t *services = json_object_get(json_object_get(b->instances, path), "services");
    if (!json_object_get(services, key))
        json_object_set_new(services, key, export_metadata(n->x));
    free(path);
    free(key);
    free(host);
}

static void want_target(struct wanted_builder *b, const struct export_names *n, const struct format_target *t)
{
    struct interface_view *v = view_of(b, n->x->interface);
    char *address = dubbo_address(t->address, t->port), *both = x_asprintf("%s %s", n->key, address);

    if (!strmap_set_s(&v->urls, both, &present)) /* a second URL would double the address's share of calls */
        want_url(b, n, address);
    if (!view_allows_instances(v, n->key))
        b->w->on_withheld(b->w->data, n->key);
    else if (!strmap_get_s(&v->instances, address))
        collect_instance(b, n, t);
    free(both);
    free(address);
}

static void want_export(struct wanted_builder *b, const struct dubbo_provider *p, const struct dubbo_export *x)
{
    const struct svc *s = p->entry->svc;
    struct export_names n = { .x = x, .service = x_asprintf("%s.%s", s->name, s->ns) };

    n.key = dubbo_service_key(x->values[DUBBO_GROUP], x->interface, x->values[DUBBO_VERSION]);
    n.app = x->values[DUBBO_APPLICATION] ? x_strdup(x->values[DUBBO_APPLICATION])
                                         : x_asprintf("%s.%s", n.service, b->w->owner);
    want_application(b, x->interface, n.app);
    for (size_t i = 0; i < s->port_count; i++) {
        if (s->ports[i].proto != PROTO_TCP || strcmp(s->ports[i].name, x->values[DUBBO_PORT]) != 0)
            continue;
        size_t count;
        struct format_target *targets = format_targets(p->route, p->entry, &s->ports[i], &count);
        for (size_t k = 0; k < count; k++)
            want_target(b, &n, &targets[k]);
        free(targets);
    }
    free(n.service);
    free(n.app);
    free(n.key);
}

/* Consumers cache metadata by its revision alone, so the revision is a digest of all of it. */
static void want_instance(struct wanted_builder *b, const char *path, const json_t *collected)
{
    const json_t *app = json_object_get(collected, "app"), *host = json_object_get(collected, "host");
    json_t *info = json_pack("{s:O,s:O}", "app", app, "services", json_object_get(collected, "services"));
    char *text = format_text(json_incref(info));
    char *revision = x_asprintf("%016llx-%s", (unsigned long long)XXH64(text, strlen(text), 0), b->w->owner);
    char *metadata = x_asprintf("%s/metadata/%s/%s", b->w->root, json_string_value(app), revision);
    bool refused = dubbo_is_refused(b->w, metadata); /* consumers would wait for it at each change */

    free(text);
    json_object_set_new(info, "revision", json_string(revision));
    text = format_text(info);
    wanted_add(b, DUBBO_NODE_METADATA, metadata, text);
    free(text);
    char *id = dubbo_address(json_string_value(host), json_integer_value(json_object_get(collected, "port")));
    json_t *payload =
        json_pack("{s:s,s:s,s:O,s:{s:s,s:s,s:O}}", "@class", "org.apache.dubbo.registry.zookeeper.ZookeeperInstance",
                  "id", id, "name", app, "metadata", DUBBO_REVISION_KEY, revision, "dubbo.metadata.storage-type",
                  "remote", DUBBO_SERVICE_KEY, json_object_get(collected, "service"));
    text = format_text(json_pack("{s:O,s:s,s:O,s:O,s:n,s:o,s:i,s:s,s:n}", "name", app, "id", id, "address", host,
                                 "port", json_object_get(collected, "port"), "sslPort", "payload", payload,
                                 "registrationTimeUTC", 0, "serviceType", "PERMANENT", "uriSpec"));
    if (!refused)
        wanted_add(b, DUBBO_NODE_INSTANCE, x_strdup(path), text);
    free(text);
    free(id);
    free(revision);
}

void dubbo_wanted_make(const struct dubbo_world *w, struct strmap *ret)
{
    struct wanted_builder b = { .w = w, .wanted = ret, .instances = json_object() };
    const char *path;
    json_t *collected;

    for (size_t i = 0; i < w->providers.len; i++) {
        const struct dubbo_provider *p = &w->providers.items[i];
        for (size_t k = 0; k < p->exports->list.len; k++)
            want_export(&b, p, &p->exports->list.items[k]);
    }
    json_object_foreach(b.instances, path, collected)
    {
        want_instance(&b, path, collected);
    }
    json_decref(b.instances);
    strmap_done(&b.views, interface_view_free);
}
