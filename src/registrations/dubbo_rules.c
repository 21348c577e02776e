/* dubbo_rules.c - see dubbo_rules.h. */
#include "dubbo_rules.h"

#include "base/clock.h"
#include "base/log.h"
#include "client/inside.h"
#include "dubbo_providers.h"
#include "dubbo_rule_text.h"
#include "registry/drain.h"
#include "sync/sync.h"

#define OPERATOR_WINS DUBBO_IGNORES "the operator's rule %s takes precedence; set the weights there, or delete it"
#define STILL_DRAINED DUBBO_IGNORES "an operator's rule still gives %s weight 0; edit or delete %s"

enum {
    OTHER_SYNC_MS = 3000,     /* for another cluster's sync to write the same drain */
    RULE_BYTES_MAX = 1000000, /* ZooKeeper's default limit for a request is 1 MiB */
};

struct interface_rule {
    const struct registration_tree *tree;
    char *path, *key, *problem;
    json_t *weights, *zeros; /* name -> address -> the wanted weight, or as in dubbo_rules_effect */
    int64_t changed_ms;
    struct joined_write *write;
};

static json_t *member_need(json_t *o, const char *key)
{
    if (!json_object_get(o, key))
        json_object_set_new(o, key, json_object());
    return json_object_get(o, key);
}

static char *interface_path(const struct registration_tree *t, const char *key)
{
    return x_asprintf("%s" DUBBO_RULE_PARENT "%s" DUBBO_RULE_SUFFIX, t->from, key);
}

static struct interface_rule *interface_need(struct dubbo_rules *d, const struct registration_tree *t, const char *key)
{
    char *path = interface_path(t, key);
    struct interface_rule *r = strmap_get_s(&d->rules, path);

    if (!r) {
        struct interface_rule fresh = { t, x_strdup(path), x_strdup(key), NULL, json_object(), json_object() };
        r = x_memdup(&fresh, sizeof(*r));
        strmap_set_s(&d->rules, path, r);
    }
    free(path);
    return r;
}

static void interface_free(void *data)
{
    struct interface_rule *r = data;

    joined_write_cancel(&r->write);
    json_decref(r->weights);
    json_decref(r->zeros);
    free(r->problem);
    free(r->path);
    free(r->key);
    free(r);
}

struct provider_url {
    struct dubbo_url url;
    char *key, *address; /* NULL: see dubbo_rule_key, or it is below another interface, whose ACL proves nothing */
    int64_t weight;
};

/* False: it is not a provider's URL, and there is nothing to release. */
static bool provider_read(const struct registration_tree *t, const char *path, struct provider_url *p)
{
    const char *name = dubbo_provider_name(t->from, path);

    if (!name || dubbo_url_decode(name, &p->url, NULL) < 0)
        return false;
    const char *interface = dubbo_url_param(&p->url, "interface"), *below = path + strlen(t->from) + 1;
    char *directory = dubbo_url_encode(interface[0] ? interface : p->url.path);
    p->key = buf_is(buf_of(below, strcspn(below, "/")), directory) ? dubbo_rule_key(&p->url) : NULL;
    free(directory);
    p->address = dubbo_rule_address(&p->url);
    if (str_to_i64(dubbo_url_param(&p->url, "weight"), INT32_MIN, INT32_MAX, &p->weight) < 0)
        p->weight = WEIGHT_DEFAULT;
    p->weight = MAX(p->weight, (int64_t)0);
    return true;
}

static void provider_done(struct provider_url *p)
{
    dubbo_url_done(&p->url);
    free(p->key);
    free(p->address);
}

/* ---- changes in Dubbo's tree ---- */

/* The next look at each name removes the items that have ended. */
static void dubbo_rules_recall(struct dubbo_rules *d, const struct registration_tree *t, const char *key,
                               const struct quoll_cache_node *node)
{
    json_t *items = json_object(), *item;
    enum dubbo_author author =
        dubbo_rule_decode(key, buf_of(node->data, node->data_len), sync_mark(d->sync, false), items);
    const char *address;

    json_object_foreach(items, address, item)
    {
        const char *name = json_string_value(json_array_get(item, 1));
        if (!name[0])
            continue;
        json_t *weights = member_need(interface_need(d, t, key)->weights, name);
        if (author == DUBBO_BY_THIS_SYNC && !json_object_get(weights, address))
            json_object_set(weights, address, json_array_get(item, 0));
        (void)member_need(member_need(d->paths, name), node->path);
        d->on_due(d->data, name);
    }
    json_decref(items);
}

static void dubbo_rules_on_node(void *data, const struct registration_tree *t, const struct quoll_cache_node *node,
                                bool exists)
{
    struct dubbo_rules *d = data;
    const char *below = node->path + strlen(t->from);
    struct interface_rule *r = NULL;
    struct provider_url p;

    if (str_has_prefix(below, DUBBO_RULE_PARENT) && str_has_suffix(below, DUBBO_RULE_SUFFIX)) {
        below += strlen(DUBBO_RULE_PARENT);
        char *key = x_strndup(below, strlen(below) - strlen(DUBBO_RULE_SUFFIX));
        if (exists && dubbo_rule_key_is_valid(key))
            dubbo_rules_recall(d, t, key, node);
        STRMAP_EACH(slot, &d->rules)
        {
            if (!strchr(key, ':') && !strmap_set_s(&d->due, slot->key, slot->value)) /* an application's rule */
                d->on_due(d->data, NULL);
        }
        if ((r = strmap_get_s(&d->rules, node->path)))
            joined_write_cancel(&r->write); /* the next write is no retry, and need not wait */
        free(key);
    } else if (d->rules.len > 0 && provider_read(t, node->path, &p)) {
        char *path = interface_path(t, p.key ? p.key : "");
        r = strmap_get_s(&d->rules, path);
        free(path);
        provider_done(&p);
    }
    if (r && !strmap_set_s(&d->due, r->path, r))
        d->on_due(d->data, NULL);
}

/* ---- one name ---- */

struct name_look {
    struct dubbo_rules *d;
    const struct gathering *g;
    json_t *listed;  /* rule_host_port -> the weight that a rule gives, or null */
    json_t *wanted;  /* path -> address -> weight, or null for a provider without a rule */
    json_t *covered; /* the set of rule_host_port that have an item */
    bool has_pods;   /* joined ones, whose weight Dubbo may ignore unless all providers have one */
};

/* Negative: no rule matches. */
static int64_t look_weigh(const struct name_look *l, struct listed_endpoint e)
{
    rules_apply(&l->g->memory->rules, &e);
    return e.rule ? MIN(e.weight, (int64_t)INT32_MAX) : -1;
}

static void look_at_endpoint(struct name_look *l, const struct listed_endpoint *e)
{
    int64_t weight = e->rule ? look_weigh(l, *e) : -1;

    l->has_pods |= e->of->service && weight > 0;
    for (size_t i = 0; i < e->of->port_count && !listed_is_front(e); i++) {
        char *at = rule_host_port(e->of->host, e->of->ports[i].port);
        const json_t *other = json_object_get(l->listed, at);
        if (!json_is_integer(other) || (weight >= 0 && weight < json_integer_value(other)))
            json_object_set_new_nocheck(l->listed, at, weight < 0 ? json_null() : json_integer(weight));
        free(at);
    }
}

static void look_at_url(struct name_look *l, const struct registration_tree *t, const char *znode)
{
    struct provider_url p;

    if (!provider_read(t, znode, &p))
        return;
    char *at = rule_host_port(p.url.host, p.url.port), *path = interface_path(t, p.key ? p.key : "");
    json_t *weight = json_object_get(l->listed, at);
    if (weight && p.key && p.address) {
        bool is_filled = json_is_null(weight) && l->has_pods && !dubbo_url_param(&p.url, "weight")[0];
        json_object_set_new(member_need(l->wanted, path), p.address,
                            is_filled ? json_integer(p.weight) : json_incref(weight));
        if (is_filled || !json_is_null(weight))
            (void)member_need(member_need(l->d->paths, l->g->s->name), interface_need(l->d, t, p.key)->path);
        (void)member_need(l->covered, at);
    } else if (json_is_integer(weight)) {
        json_object_set_new(l->d->problems, l->g->s->name,
                            json_sprintf(DUBBO_IGNORES "the host, interface, version or group of a provider on port %u "
                                                       "is invalid; use only letters, digits and ._-",
                                         p.url.port));
    }
    free(path);
    free(at);
    provider_done(&p);
}

/* Has the host a record of drains that this process has never been able to read? */
static bool look_lacks_drain(const struct name_look *l, const char *host)
{
    const char *base;
    const quoll_cache *registry = sync_registry(l->d->sync, &base);
    char *key = host_canonical(host), *path = x_asprintf("%s/" REGISTRY_DRAINS "/%s", base, key);
    bool lacks = !strmap_get_s(l->g->memory->rules.drains, key) &&
                 (quoll_cache_get(registry, path) || cache_is_refused(registry, path));

    free(path);
    free(key);
    return lacks;
}

/* The weight with which an item remains whatever the listed providers are; negative: none. */
static int64_t look_at_item(const struct name_look *l, const char *address, int64_t before, bool is_listed)
{
    char *text = x_strdup(address), *colon = strrchr(text, ':'), *host = text + (text[0] == '[');
    int64_t port = 0, weight = -1;
    const struct ip *ips;
    size_t count;

    (void)str_to_i64(colon + 1, 1, UINT16_MAX, &port);
    *colon = '\0';
    host[strcspn(host, "]")] = '\0';
    struct registration *r = registration_new(host, REGISTRATION_MAIN_PORT, (uint16_t)port, true);
    bool is_unknown = hosts_lookup(l->g->reader->hosts, host, &ips, &count) < 0 || l->g->input.doubts.len > 0;
    for (size_t i = 0; !is_listed && i < MAX(count, (size_t)1) && weight < 0; i++)
        weight = look_weigh(l, (struct listed_endpoint){ .ip = count ? ips[i] : (struct ip){ 0 }, .of = r });
    if ((weight < 0 && is_unknown && !is_listed) || (before == 0 && look_lacks_drain(l, host)))
        weight = before;
    char *at = rule_host_port(host, (uint16_t)port);
    (void)member_need(l->covered, at);
    free(at);
    registration_free(r);
    free(text);
    return weight;
}

/* True: it keeps an item that may end without an event. */
static bool look_at_rule(const struct name_look *l, struct interface_rule *r)
{
    json_t *before = json_object_get(r->weights, l->g->s->name), *wanted = member_need(l->wanted, r->path);
    json_t *now = json_object(), *weight;
    const char *address;
    bool keeps = false;

    json_object_foreach(before, address, weight)
    {
        int64_t kept = look_at_item(l, address, json_integer_value(weight), json_object_get(wanted, address) != NULL);
        if (kept >= 0)
            json_object_set_new(wanted, address, json_integer(kept));
        keeps |= kept >= 0;
    }
    json_object_foreach(wanted, address, weight)
    {
        if (!json_is_null(weight))
            json_object_set(now, address, weight);
    }
    if (!json_equal(before, now)) {
        r->changed_ms = clock_mono_ms();
        strmap_set_s(&l->d->due, r->path, r);
    }
    json_object_set_new(r->weights, l->g->s->name, now);
    return keeps;
}

static void look_for_lone_instance(const struct name_look *l, const struct listed_endpoint *e)
{
    const struct registration_reader *reader = l->g->reader;
    char *at = rule_host_port(e->of->host, e->of->ports[0].port);
    bool is_missed = e->of->znode && !e->of->exports && e->of->state == ENDPOINT_READY &&
                     json_is_integer(json_object_get(l->listed, at)) && !json_object_get(l->covered, at);

    for (size_t i = 0; is_missed && i < reader->trees.len; i++) {
        const struct quoll_cache_node *node = quoll_cache_get(reader->trees.items[i].cache, e->of->znode);
        if (node && dubbo_is_instance(buf_of(node->data, node->data_len)))
            json_object_set_new(l->d->problems, l->g->s->name,
                                json_sprintf(DUBBO_IGNORES
                                             "the interfaces of %s are unknown, because it registers no "
                                             "URL; give it register-mode=all, or take it offline in Dubbo",
                                             at));
    }
    free(at);
}

bool dubbo_rules_update(struct dubbo_rules *d, const struct gathering *g, bool is_known)
{
    const struct listed_endpoints *all = &g->s->endpoints;
    const char *name = g->s->name, *path;
    bool is_concerned = json_object_get(d->paths, name) != NULL, keeps = false;
    json_t *unused;

    json_object_del(d->problems, name);
    for (size_t i = 0; i < all->len && d->paths; i++)
        is_concerned |= all->items[i].rule && (is_known || all->items[i].of->exports);
    if (is_concerned && !is_known)
        json_object_set_new(
            d->problems, name,
            json_sprintf(DUBBO_IGNORES "rules or drains of %s are unreadable; see the log of sync", name));
    if (!is_concerned || !is_known)
        return is_concerned;
    struct name_look l = { d, g, json_object(), json_object(), json_object() };
    for (size_t i = 0; i < all->len; i++)
        look_at_endpoint(&l, &all->items[i]);
    for (size_t i = 0; i < g->reader->trees.len && g->source && !g->memory->is_alias; i++) {
        const struct registration_tree *t = &g->reader->trees.items[i];
        const struct strmap *urls = dubbo_providers_urls(t->dubbo, registration_reader_name(g->reader, g->source));
        STRMAP_EACH(slot, urls)
        {
            look_at_url(&l, t, slot->key);
        }
    }
    json_object_foreach(json_object_get(d->paths, name), path, unused)
    {
        keeps |= look_at_rule(&l, strmap_get_s(&d->rules, path));
    }
    for (size_t i = 0; i < all->len && !g->memory->is_alias; i++)
        look_for_lone_instance(&l, &all->items[i]);
    json_decref(l.listed);
    json_decref(l.wanted);
    json_decref(l.covered);
    return keeps;
}

/* ---- one znode ---- */

struct rule_plan {
    const struct interface_rule *rule;
    json_t *items;
    bool has_ruled, has_weight; /* among the providers that are enabled */
    const char *balancer;       /* one that ignores weights, or uses them only for ties */
    struct strmap applications; /* path of an application's rule -> its text */
    const char *rival;          /* the path of one that names a provider */
};

static void plan_add_ruled(struct rule_plan *plan, const char *name, json_t *weights)
{
    const char *address;
    json_t *weight;

    json_object_foreach(weights, address, weight)
    {
        const json_t *other = json_object_get(plan->items, address);
        json_int_t more = json_integer_value(weight) - json_integer_value(json_array_get(other, 0));
        if (!other || more < 0 || (more == 0 && strcmp(name, json_string_value(json_array_get(other, 1))) < 0))
            json_object_set_new(plan->items, address, json_pack("[O,s]", weight, name));
    }
}

static void plan_add_application_rule(const struct quoll_cache_node *node, void *data)
{
    if (str_has_suffix(node->path, DUBBO_RULE_SUFFIX) && !strchr(strrchr(node->path, '/'), ':') && node->data_len)
        strmap_set_s(data, node->path, buf_dup(buf_of(node->data, node->data_len)));
}

static void plan_add_provider(const struct quoll_cache_node *node, void *data)
{
    static const char *const balancers[] = { "consistenthash", "leastactive", "shortestresponse", "adaptive" };
    struct rule_plan *plan = data;
    struct provider_url p;

    if (!provider_read(plan->rule->tree, node->path, &p))
        return;
    if (p.key && p.address && strcmp(p.key, plan->rule->key) == 0) {
        bool is_rivalled = false;
        STRMAP_EACH(slot, &plan->applications)
        {
            is_rivalled |= dubbo_rule_may_weigh(slot->value, p.address);
            plan->rival = is_rivalled && !plan->rival ? slot->key : plan->rival;
        }
        const json_t *item = json_object_get(plan->items, p.address);
        bool is_ruled = json_string_length(json_array_get(item, 1)) > 0;
        if (!is_ruled && (!item || p.weight > json_integer_value(json_array_get(item, 0))))
            json_object_set_new(plan->items, p.address, json_pack("[I,s]", (json_int_t)p.weight, ""));
        plan->has_ruled |= is_ruled && dubbo_url_enabled(&p.url);
        bool has_weight = (is_ruled ? json_integer_value(json_array_get(item, 0)) : p.weight) > 0;
        plan->has_weight |= has_weight && !is_rivalled && dubbo_url_enabled(&p.url);
        if (is_rivalled && (has_weight || !is_ruled))
            json_object_del(plan->items, p.address);
        for (const struct kv *k = p.url.params.items; k < p.url.params.items + p.url.params.len; k++)
            for (size_t i = 0; i < ARRAY_LEN(balancers) && str_has_suffix(k->key, "loadbalance"); i++)
                plan->balancer = strcmp(k->value, balancers[i]) == 0 ? balancers[i] : plan->balancer;
    }
    provider_done(&p);
}

static bool plan_is_within(const struct rule_plan *plan, const json_t *stored)
{
    const char *address;
    json_t *item;

    json_object_foreach(plan->items, address, item)
    {
        if (json_string_length(json_array_get(item, 1)) > 0 &&
            !json_equal(json_array_get(item, 0), json_array_get(json_object_get(stored, address), 0)))
            return false;
    }
    return true;
}

/* Adds the write, if one is due. Returns why the znode cannot get the items, owned, or NULL. */
static char *plan_compare(const struct dubbo_rules *d, const struct rule_plan *plan, const char *refused,
                          struct joined_ops *ops, bool *ret_waits)
{
    const struct interface_rule *r = plan->rule;
    const struct quoll_cache_node *node = quoll_cache_get(dubbo_providers_cache(r->tree->dubbo), r->path);
    json_t *stored = json_object(), *item;
    const char *mark = sync_mark(d->sync, false), *address;
    char *left = NULL;
    void *next;
    enum dubbo_author author =
        node ? dubbo_rule_decode(r->key, buf_of(node->data, node->data_len), mark, stored) : DUBBO_BY_THIS_SYNC;
    bool is_wanted = json_object_size(plan->items) > 0, has_ended = false, keeps_ruled = false;

    json_object_clear(r->zeros);
    json_object_foreach_safe(stored, next, address, item)
    {
        const char *name = json_string_value(json_array_get(item, 1));
        bool is_zero = name[0] && !json_integer_value(json_array_get(item, 0));
        bool is_over = is_zero && !json_equal(item, json_object_get(plan->items, address));
        if (is_zero)
            json_object_set_new(member_need(r->zeros, name), address, json_string(is_over ? r->path : ""));
        left = !left && is_over && author == DUBBO_BY_OPERATOR ? x_asprintf(STILL_DRAINED, address, r->path) : left;
        keeps_ruled |= name[0] && !is_over;
        has_ended |= is_over && json_object_del(stored, address) == 0;
    }
    if (plan->rival && (!node || (!plan->has_weight && !plan_is_within(plan, stored)))) {
        json_object_clear(plan->items); /* with only weights of 0, all get calls; so add none, and only end them */
        json_object_update(plan->items, keeps_ruled ? stored : NULL);
    }
    bool is_same = !has_ended && json_equal(plan->items, stored), is_within = plan_is_within(plan, stored);
    json_decref(stored);
    if (left || (author == DUBBO_BY_OPERATOR && is_wanted))
        return left ? left : x_asprintf(OPERATOR_WINS, r->path);
    if (refused)
        return x_asprintf(DUBBO_IGNORES "an ACL hides %s; let sync's identity (--auth) read it", refused);
    *ret_waits = author == DUBBO_BY_OTHER_SYNC && !is_within && clock_mono_ms() - r->changed_ms < OTHER_SYNC_MS;
    if (author == DUBBO_BY_OTHER_SYNC && !is_within && !*ret_waits)
        return x_asprintf(DUBBO_IGNORES "another cluster's sync has written other weights to %s; set the same rules "
                                        "in both clusters, or delete the znode if that cluster is gone",
                          r->path);
    if (author != DUBBO_BY_THIS_SYNC || is_same)
        return NULL;
    if (!node && !sync_has_dubbo_format(d->sync, r->tree->from))
        return x_asprintf(DUBBO_IGNORES "sync has no --format dubbo for %s; add that flag", r->tree->from);
    int32_t version = node ? node->stat.version : -1;
    char *text = dubbo_rule_encode(r->key, plan->items, mark);
    if (strlen(text) > RULE_BYTES_MAX) {
        free(text);
        return x_asprintf(DUBBO_IGNORES "%s would exceed 1 MB; take providers offline in Dubbo", r->path);
    }
    VEC_PUSH(ops, ((struct joined_op){ node ? QUOLL_OP_SET : QUOLL_OP_CREATE, x_strdup(r->path), text, version,
                                       .is_rule = true }));
    if (json_object_size(plan->items) == 0) {
        free(text);
        *ops->items = (struct joined_op){ QUOLL_OP_DELETE, ops->items->path, NULL, version };
    }
    return NULL;
}

/* True: it is due again, even without an event. */
static bool interface_write(struct dubbo_rules *d, struct interface_rule *r)
{
    const quoll_cache *cache = dubbo_providers_cache(r->tree->dubbo);
    char *interface = x_strndup(r->key, strcspn(r->key, ":")), *encoded = dubbo_url_encode(interface);
    char *providers = x_asprintf("%s/%s/providers", r->tree->from, encoded), *problem;
    char *parent = x_strndup(r->path, (size_t)(strrchr(r->path, '/') - r->path));
    const char *refused = cache_is_refused(cache, r->path)     ? r->path
                          : cache_is_refused(cache, providers) ? providers
                                                               : NULL;
    struct rule_plan plan = { r, json_object() };
    struct joined_ops ops = { 0 };
    bool waits = refused != NULL;
    const char *name;
    json_t *weights;

    json_object_foreach(r->weights, name, weights)
    {
        plan_add_ruled(&plan, name, weights);
    }
    quoll_cache_children(cache, parent, plan_add_application_rule, &plan.applications);
    if (json_object_size(plan.items) > 0)
        quoll_cache_children(cache, providers, plan_add_provider, &plan);
    problem = plan_compare(d, &plan, refused, &ops, &waits);
    joined_write(&r->write, d->sync, "", &ops, false);
    if (!problem && joined_write_problem(r->write))
        problem = x_asprintf(DUBBO_IGNORES "%s", joined_write_problem(r->write));
    if (!problem && plan.rival)
        problem = x_asprintf(OPERATOR_WINS, plan.rival);
    if (!problem && plan.balancer)
        problem = x_asprintf(DUBBO_IGNORES "a provider of %s has loadbalance=%s; use random or roundrobin, or take "
                                           "providers offline in Dubbo",
                             interface, plan.balancer);
    if (!problem && plan.has_ruled && !plan.has_weight)
        problem = x_asprintf(DUBBO_IGNORES "all providers of %s have weight 0, so consumers call all of them; start "
                                           "or undrain another one",
                             r->key);
    if (problem && !str_ieq(problem, r->problem) && sync_has_dubbo_format(d->sync, r->tree->from))
        log_warn(d->reader->log_name, "%s", problem);
    free(r->problem);
    r->problem = problem;
    json_decref(plan.items);
    strmap_done(&plan.applications, free);
    free(parent);
    free(providers);
    free(encoded);
    free(interface);
    return waits || r->write;
}

/* A name is pending until its last item has left the znode, so it is unlinked only then. */
static void interface_prune(struct dubbo_rules *d, struct interface_rule *r)
{
    const char *name;
    json_t *weights;
    void *next;

    json_object_foreach_safe(r->weights, next, name, weights)
    {
        if (json_object_size(weights) > 0 || json_object_get(r->zeros, name))
            continue;
        json_object_del(json_object_get(d->paths, name), r->path);
        if (json_object_size(json_object_get(d->paths, name)) == 0)
            json_object_del(d->paths, name);
        json_object_del(r->weights, name);
    }
    if (json_object_size(r->weights) == 0)
        interface_free(strmap_del_s(&d->rules, r->path));
}

void dubbo_rules_write(struct dubbo_rules *d)
{
    struct strmap due = d->due;

    d->due = (struct strmap){ 0 };
    STRMAP_EACH(slot, &due)
    {
        if (interface_write(d, slot->value))
            strmap_set_s(&d->due, slot->key, slot->value);
        else
            interface_prune(d, slot->value);
    }
    strmap_done(&due, NULL);
}

/* ---- interface ---- */

enum dubbo_effect dubbo_rules_effect(const struct dubbo_rules *d, const char *name, json_t *zeros,
                                     const char **ret_problem)
{
    bool is_pending = false;
    const char *path;
    json_t *unused;

    *ret_problem = json_string_value(json_object_get(d->problems, name));
    json_object_foreach(json_object_get(d->paths, name), path, unused)
    {
        const struct interface_rule *r = strmap_get_s(&d->rules, path);
        *ret_problem = *ret_problem ? *ret_problem : r->problem;
        json_object_update(zeros, json_object_get(r->zeros, name));
        is_pending |= strmap_get_s(&d->due, path) != NULL;
    }
    return *ret_problem ? DUBBO_NOT_APPLIED : is_pending ? DUBBO_PENDING : DUBBO_APPLIED;
}

void dubbo_rules_start(struct dubbo_rules *d)
{
    for (const struct registration_tree *t = d->reader->trees.items; t < d->reader->trees.items + d->reader->trees.len;
         t++) {
        if (!t->dubbo)
            continue;
        dubbo_providers_follow(t, dubbo_rules_on_node, d);
        d->paths = d->paths ? d->paths : json_object();
        d->problems = d->problems ? d->problems : json_object();
    }
}

void dubbo_rules_stop(struct dubbo_rules *d)
{
    strmap_done(&d->due, NULL);
    strmap_done(&d->rules, interface_free);
    json_decref(d->paths);
    json_decref(d->problems);
    d->paths = d->problems = NULL;
}
