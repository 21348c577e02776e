/* drains_list.c - lists the drains and the weight rules of 0, with the instances that they match. It only reads. */
#include "drains_internal.h"

#include "base/str.h"
#include "direct_callers.h"
#include "sync/joinable.h"

static int list_order(const void *a, const void *b)
{
    return strcmp(*(const char *const *)a, *(const char *const *)b);
}

/* Takes the object, and returns its values in the order of their keys. */
static json_t *list_values(json_t *object)
{
    struct VEC(const char *) keys = { 0 };
    json_t *values = json_array(), *value;
    const char *key;

    json_object_foreach(object, key, value)
    {
        VEC_PUSH(&keys, key);
    }
    if (keys.len > 0)
        qsort(keys.items, keys.len, sizeof(*keys.items), list_order);
    for (size_t i = 0; i < keys.len; i++)
        json_array_append(values, json_object_get(object, keys.items[i]));
    VEC_DONE(&keys);
    json_decref(object);
    return values;
}

static void list_add_instance(const struct drain_run *d, json_t *rows, const struct weights *w,
                              const struct listed_endpoint *e)
{
    char *address = weights_address(e), *key = x_asprintf("%s %s", w->q->name, address);
    char *front = d->q->target ? NULL : drains_explain_front(w, e);
    const char *ignored = front;

    if (!ignored && e->of->znode)
        ignored = json_string_value(json_object_get(d->ignored, e->of->znode));
    if (!json_object_get(rows, key) || endpoint_may_get_calls(e->state))
        json_object_set_new(rows, key,
                            json_pack("{s:s,s:s,s:s,s:s*}", "name", w->q->name, "address", address, "state",
                                      endpoint_state_name(e->state), "ignored", ignored));
    free(front);
    free(address);
    free(key);
}

/* A rule applies only in the clusters that store it. */
static bool list_has_rule(const struct weights *w, const char *name, const struct rule *rule)
{
    for (size_t i = 0; i < w->rules.list.len && str_ieq(name, w->q->name); i++)
        if (w->rules.list.items[i].weight == 0 && strcmp(w->rules.list.items[i].target, rule->target) == 0)
            return true;
    return false;
}

json_t *drains_instances_json(const struct drain_run *d, const struct host_set *t, const char *name,
                              const struct rule *rule)
{
    json_t *rows = json_object();

    CLUSTERS_EACH(k, d)
    {
        for (size_t i = 0; i < k->names.len; i++) {
            const struct weights *w = &k->names.items[i]->w;
            if (!t && !list_has_rule(w, name, rule))
                continue;
            for (size_t n = 0; n < w->instances.len; n++)
                if (t ? host_set_matches(t, &w->instances.items[n]) : rule_matches(rule, &w->instances.items[n]))
                    list_add_instance(d, rows, w, &w->instances.items[n]);
        }
    }
    return list_values(rows);
}

/* ---- reading ---- */

static void list_note_rules(const char *path, const struct channel_reply *znode, void *names)
{
    struct weight_rules rules = { 0 };

    (void)rules_decode(znode->data, &rules);
    for (size_t i = 0; i < rules.list.len; i++) {
        char *name = x_asprintf("%s.%s", strrchr(path, '/') + 1, rules.ns);
        if (rules.list.items[i].weight == 0)
            json_object_set_new(names, name, json_true());
        free(name);
    }
    rules_done(&rules);
}

/* Adds the names that have a weight rule of 0 or a drained host. */
static int list_find_names(struct drain_run *d, struct drained_cluster *k, json_t *names)
{
    const char *rules = arena_printf(&d->memory, "%s/" SYNC_WEIGHTS, k->c.base);
    struct strs records = { 0 };
    size_t failed;
    int err = channel_list(d->ch, rules, &records);

    err = err == 0 ? channel_get_all(d->ch, &records, list_note_rules, names, &failed) : err;
    err = err == 0 ? 0 : failure_set(d->err, err, "%s", rules);
    err = err == 0 && d->target.hosts.len > 0 ? drain_cluster_scan(&k->c, &d->target, names) : err;
    strs_done(&records);
    return err;
}

static void list_note_registration(const char *znode, enum registrant by, void *ignored)
{
    if (by != REGISTRANT_PLAIN && by != REGISTRANT_DUBBO)
        json_object_set_new(
            ignored, znode,
            json_sprintf(REGISTRANT_IGNORES_DRAIN, registrant_callers(by), znode, registrant_remedy(by)));
}

/* A framework calls a drained instance for as long as its registration is in service. */
static int list_read_registrations(struct drain_run *d, const struct weights *w)
{
    struct strs znodes = { 0 };

    for (size_t i = 0; i < w->instances.len; i++) {
        const struct listed_endpoint *e = &w->instances.items[i];

        if (e->state == ENDPOINT_DRAINED && e->rule && e->of->znode)
            strs_add(&znodes, e->of->znode);
    }
    int err = registrants_read(d->ch, &znodes, list_note_registration, d->ignored, d->err);
    strs_done(&znodes);
    if (err != QUOLL_NO_AUTH)
        return err;
    json_array_append_new(
        d->warnings,
        json_sprintf("drain may be ignored: %s is still registered, and this client may not read it; check --auth",
                     d->err->text));
    return 0;
}

static int list_read_cluster(struct drain_run *d, struct drained_cluster *k)
{
    json_t *names = json_object();
    int err = 0;

    if (d->q->name)
        json_object_set_new(names, d->q->name, json_true());
    else
        err = list_find_names(d, k, names);
    if (err == 0)
        err = drains_read_names(d, k, names);
    for (size_t i = 0; i < k->names.len && err == 0; i++)
        err = list_read_registrations(d, &k->names.items[i]->w);
    for (size_t i = 0; i < k->c.unreadable.len; i++)
        json_array_append_new(
            d->warnings,
            json_sprintf(
                "drain unreadable: %s/%s is denied by an ACL, malformed or of a later release; correct or delete it",
                k->c.dir, k->c.unreadable.items[i]));
    json_decref(names);
    return err;
}

/* ---- the rows ---- */

struct listed_drain {
    const struct rule *first;
    struct host_set target;
};

static void list_collect(struct drain_run *d, const struct drain_cluster *c, struct strmap *by_target)
{
    STRMAP_EACH(slot, &c->records)
    {
        const struct rules *all = slot->value;
        for (size_t i = 0; i < all->len; i++) {
            struct listed_drain *l = strmap_get_s(by_target, all->items[i].target);
            if (!l)
                strmap_set_s(by_target, all->items[i].target, l = arena_calloc(&d->memory, 1, sizeof(*l)));
            if (!l->first || all->items[i].time_ms < l->first->time_ms)
                l->first = &all->items[i];
            host_set_add(&l->target, slot->key, drain_port(&all->items[i]));
            host_set_add(&d->target, slot->key, drain_port(&all->items[i]));
        }
    }
}

static void list_add_rules(struct drain_run *d, const struct weights *w, json_t *rows)
{
    for (size_t i = 0; i < w->rules.list.len; i++) {
        const struct rule *r = &w->rules.list.items[i];
        const char *key = arena_printf(&d->memory, "1 %s %s", w->q->name, r->target);
        if (r->weight == 0 && !json_object_get(rows, key))
            json_object_set_new(rows, key,
                                json_pack("{s:s,s:s,s:[],s:s,s:I,s:s,s:o}", "target", r->target, "name", w->q->name,
                                          "clusters", "by", r->by, "time", (json_int_t)r->time_ms, "reason", "",
                                          "instances", drains_instances_json(d, NULL, w->q->name, r)));
        if (r->weight == 0)
            json_array_append_new(json_object_get(json_object_get(rows, key), "clusters"), json_string(w->q->clusters));
    }
}

int drains_list(struct drain_run *d, json_t **ret)
{
    struct strmap by_target = { 0 };
    json_t *rows = json_object();
    int err = 0;

    d->ignored = json_object();
    CLUSTERS_EACH(k, d)
    {
        err = err == 0 ? drains_unless_hidden(d, k, drain_cluster_read_records(&k->c)) : err;
        list_collect(d, &k->c, &by_target);
    }
    CLUSTERS_EACH(k, d)
    {
        err = err == 0 ? drains_unless_hidden(d, k, list_read_cluster(d, k)) : err;
        if (k->hidden)
            json_array_append_new(d->warnings, json_string(k->hidden));
    }
    STRMAP_EACH(slot, &by_target)
    {
        struct listed_drain *l = slot->value;
        json_t *instances = drains_instances_json(d, &l->target, NULL, NULL);

        if (!d->q->name || json_array_size(instances) > 0)
            json_object_set_new(rows, arena_printf(&d->memory, "0 %s", slot->key),
                                json_pack("{s:s,s:s,s:I,s:s,s:O}", "target", slot->key, "by", l->first->by, "time",
                                          (json_int_t)l->first->time_ms, "reason", l->first->reason, "instances",
                                          instances));
        json_decref(instances);
        host_set_done(&l->target);
    }
    CLUSTERS_EACH(k, d)
    {
        for (size_t i = 0; i < k->names.len; i++)
            list_add_rules(d, &k->names.items[i]->w, rows);
    }
    strmap_done(&by_target, NULL);
    rows = list_values(rows);
    if (err == 0)
        *ret = json_pack("{s:O,s:O}", "drains", rows, "warnings", d->warnings);
    json_decref(rows);
    return err;
}
