/* weights.c - see weights.h. */
#include "weights.h"

#include "base/clock.h"
#include "client/inside.h"
#include "publish_internal.h"
#include "registrations/stored_rules.h"
#include "sync/joinable.h"
#include "znodes/acl_list.h"

enum {
    ACCESS_VALID_MS = 2000, /* no watch reports the change of an ACL */
    WEIGHTS_NAMESPACES_MAX = 16,
};

/* ---- who may change the registrations ---- */

struct access_check {
    struct published *target; /* NULL: abandoned */
    struct strs parents;      /* still to be read; the request for the last one is in flight */
    enum { ACCESS_ASKING, ACCESS_OPEN, ACCESS_CLOSED, ACCESS_UNKNOWN } state;
    int64_t done_ms;
};

static void access_free(struct access_check *check)
{
    strs_done(&check->parents);
    free(check);
}

void publish_weights_forget(struct published *t)
{
    if (t->access && t->access->state == ACCESS_ASKING)
        t->access->target = NULL;
    else if (t->access)
        access_free(t->access);
    t->access = NULL;
}

static void access_on_acl(quoll_client *c, const struct quoll_result *res, void *data);

static void access_ask(quoll_client *c, struct access_check *check)
{
    if (check->parents.len == 0) {
        check->state = ACCESS_OPEN;
        return;
    }
    int err = quoll_get_acl(c, check->parents.items[check->parents.len - 1], access_on_acl, check);
    if (err != 0)
        check->state = err == QUOLL_BAD_ARGUMENTS ? ACCESS_CLOSED : ACCESS_UNKNOWN;
}

static void access_on_acl(quoll_client *c, const struct quoll_result *res, void *data)
{
    enum { NEEDED = QUOLL_PERM_CREATE | QUOLL_PERM_DELETE };
    struct access_check *check = data;
    char *path = check->parents.items[check->parents.len - 1];

    if (!check->target) {
        access_free(check);
        return;
    }
    if (res->err == QUOLL_NO_NODE && path[1]) /* then it depends on who may create it */
        path[MAX(strrchr(path, '/') - path, 1)] = '\0';
    else if (res->err == 0 && (acl_list_public_perms(res->acls, res->acl_count) & NEEDED) == NEEDED)
        free(check->parents.items[--check->parents.len]);
    else
        check->state = client_is_outage(res->err) || res->err == QUOLL_THROTTLED ? ACCESS_UNKNOWN : ACCESS_CLOSED;
    if (check->state == ACCESS_ASKING)
        access_ask(c, check);
    check->done_ms = clock_mono_ms();
    if (check->state != ACCESS_ASKING)
        target_mark(check->target->publish, check->target);
}

/* The paths come from the registrations, never from the record. */
static void access_refresh(struct published *t, const struct gathering *g, const char *source)
{
    if (t->access && (t->access->state == ACCESS_ASKING || clock_mono_ms() < t->access->done_ms + ACCESS_VALID_MS))
        return;
    publish_weights_forget(t);
    struct access_check *check = t->access = x_calloc(1, sizeof(*check));
    check->target = t;
    VEC_PUSH(&check->parents,
             source[0] ? x_strdup(source) : x_asprintf("%s/%s", g->reader->trees.items->tree, t->name));
    if (g->reader->trees.items->dubbo)
        strs_add(&check->parents, g->reader->trees.items->from);
    for (size_t i = 0; i < g->registrations.list.len; i++)
        registration_add_parent(g->registrations.list.items[i], &check->parents);
    access_ask(t->publish->client, check);
}

/* ---- the registry ---- */

/* Takes the target. */
static void weights_mark_hosts(struct publish *p, struct host_set *hosts)
{
    if (hosts->hosts.len == 0)
        return;
    STRMAP_EACH(slot, &p->targets)
    {
        if (roster_has_host(&((struct published *)slot->value)->gathered.roster, hosts))
            target_mark(p, slot->value);
    }
    host_set_done(hosts);
}

/* Below the other roots, the first component is the name. */
static void weights_on_change(quoll_cache *cache, enum quoll_cache_change change, const struct quoll_cache_node *node,
                              void *data)
{
    struct publish *p = data;
    const char *below = strchr(node->path + strlen(p->weights.base) + 1, '/');

    if (below && cache == p->weights.drain_records) {
        struct host_set host = { 0 };
        drain_set_note(&p->weights.drains, cache, p->weights.base, below + 1);
        host_set_add(&host, below + 1, 0);
        weights_mark_hosts(p, &host);
        return;
    }
    if (!below || !name_is_label(below + 1, strcspn(below + 1, "/")))
        return;
    char *name = x_strndup(below + 1, strcspn(below + 1, "/"));
    struct published *t = strmap_get_s(&p->targets, name);
    if (cache == p->weights.records || (t && rules_join_any(&t->gathered.rules)))
        target_mark(p, target_need(p, name));
    free(name);
}

static void weights_on_synced(quoll_cache *cache, void *publish)
{
    mark_all(publish);
}

static quoll_cache *weights_watch(struct publish *p, const char *child)
{
    char *path = x_asprintf("%s/%s", p->weights.base, child);
    quoll_cache *cache;
    int err = quoll_cache_open(p->client, path,
                               &(struct quoll_cache_handler){ p, weights_on_change, weights_on_synced }, &cache);

    free(path);
    return err == 0 ? cache : NULL;
}

int publish_weights_open(struct publish *p, const char *trusted_base, struct failure *err)
{
    struct publish_weights *w = &p->weights;

    w->trusted = trusted_base != NULL;
    w->base = x_strdup(trusted_base ? trusted_base : REGISTRY_ROOT_DEFAULT "/" REGISTRY_CLUSTER_DEFAULT);
    w->records = weights_watch(p, SYNC_WEIGHTS);
    w->drain_records = weights_watch(p, REGISTRY_DRAINS);
    w->only_drains.drains = &w->drains.hosts;
    return w->records
               ? 0
               : failure_set(
                     err, RC_INVAL,
                     "invalid --weights-from '%s': expected the znode of a registry, such as /quoll/registry/default",
                     w->base);
}

static void weights_unwatch(void *cache)
{
    quoll_cache_close(cache);
}

void publish_weights_close(struct publish_weights *w)
{
    quoll_cache_close(w->records);
    quoll_cache_close(w->drain_records);
    drain_set_done(&w->drains);
    strmap_done(&w->namespaces, weights_unwatch);
    free(w->base);
}

void publish_weights_tick(struct publish *p)
{
    struct host_set changed = { 0 };

    drain_set_settle(&p->weights.drains, p->weights.drain_records, p->weights.base, "publish", &changed);
    weights_mark_hosts(p, &changed);
}

static bool weights_drain_any(const struct publish_weights *w, const struct gathering *g)
{
    const struct roster *held = &g->memory->roster;
    bool found = false;

    for (size_t i = 0; i < g->s->endpoints.len; i++)
        found |= rules_find_drain(&w->drains.hosts, &g->s->endpoints.items[i]) != NULL;
    for (size_t i = 0; i < held->entries.len; i++)
        found |= rules_find_drain(&w->drains.hosts, &held->entries.items[i].endpoint) != NULL;
    return found;
}

/* A registry that this client may not read must not stop it. */
static bool weights_are_loading(const struct publish_weights *w, const quoll_cache *cache)
{
    return quoll_cache_stale_ms(cache) != 0 && !cache_is_refused(cache, w->base);
}

/* Adds what only sync's Service shows. False: that is not read yet. */
static bool weights_add_stored(struct published *t, struct gathering *g, bool readable, const char *ns)
{
    struct publish_weights *w = &t->publish->weights;
    struct weight_rules *rules = &t->gathered.rules;
    quoll_cache *cache = strmap_get_s(&w->namespaces, ns);

    if (!cache && w->namespaces.len < WEIGHTS_NAMESPACES_MAX && (cache = weights_watch(t->publish, ns)))
        strmap_set_s(&w->namespaces, ns, cache);
    if (!cache || weights_are_loading(w, cache))
        return false;
    char *service = x_asprintf("%s/%s/%s", w->base, ns, t->name);
    if (!readable)
        stored_rules_recover(rules, cache, service);
    for (size_t i = 0; i < rules->list.len; i++)
        if (rules->list.items[i].kind == RULE_JOIN)
            stored_rules_join(g, &rules->list.items[i], cache, service, READERS_CLUSTER);
    free(service);
    return true;
}

bool publish_weights_add(struct published *t, struct gathering *g, const char *source)
{
    const struct publish_weights *w = &t->publish->weights;
    const struct weight_rules *rules = &t->gathered.rules;

    t->gathered.rules.drains = &w->drains.hosts;
    if (weights_are_loading(w, w->records) || weights_are_loading(w, w->drain_records))
        return false;
    char *record = x_asprintf("%s/" SYNC_WEIGHTS "/%s", w->base, t->name);
    bool readable = stored_rules_read(g, w->records, record);
    free(record);
    bool of_other_tree = rules->source && !rules->assumed &&
                         !path_is_within(rules->source, g->reader->trees.items->from) &&
                         !path_is_within(rules->source, g->reader->trees.items->tree);
    bool has_no_rules = of_other_tree || (readable && rules->list.len == 0);
    if (has_no_rules && !weights_drain_any(w, g))
        return true;
    if (!w->trusted) {
        access_refresh(t, g, source);
        if (t->access->state == ACCESS_CLOSED)
            gather_complain(
                g,
                "ignoring weight rules: an ACL protects the registrations of %s; if the registry is protected too, pass --weights-from %s",
                t->name, w->base);
        if (t->access->state != ACCESS_OPEN)
            return t->access->state == ACCESS_CLOSED;
    }
    g->input.rules = has_no_rules ? &w->only_drains : rules;
    if (has_no_rules)
        return true;
    if (rules->ns)
        return !rules_join_any(rules) || weights_add_stored(t, g, readable, rules->ns);
    /* Only the record says which namespace sync uses. */
    return weights_add_stored(t, g, readable, t->publish->ns) &&
           (strcmp(t->publish->ns, REGISTRATIONS_NAMESPACE_DEFAULT) == 0 ||
            weights_add_stored(t, g, readable, REGISTRATIONS_NAMESPACE_DEFAULT));
}
