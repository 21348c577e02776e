/* sync.c - the shell of the writer: the source's callbacks in, multis out, a cache of the registry in between.
 *
 *   source -> desired (dirty paths) -> copies in other formats -> plan (pure) -> one multi at a time
 *   caches -> what others changed under our feet marks paths dirty; after every (re)connection everything is compared
 *   writer -> only the active one plans; every multi begins with its fence */
#include "sync/sync.h"

#include <stdarg.h>
#include <stdio.h>

#include "base/clock.h"
#include "base/log.h"
#include "base/str.h"
#include "client/inside.h"
#include "convert.h"
#include "copies.h"
#include "desired.h"
#include "dubbo.h"
#include "sync/formats.h"
#include "registry/model.h"
#include "identity.h"
#include "skipped.h"
#include "sync/writer.h"
#include "plan.h"

/* Changes that come while a long plan is carried out make a new plan of what is left, but not each
 * of them its own. */
#define REPLAN_MS 100
/* A write that the cache does not show is checked again: after CONFIRM_MS, or if the cache is still reading then,
 * after CONFIRM_MAX_MS. */
#define CONFIRM_MS      1000
#define CONFIRM_MAX_MS  10000
#define RETRY_MIN_MS    50
#define RETRY_MAX_MS    5000
#define BATCH_OPS_MAX   128
#define BATCH_BYTES_MAX (512 * 1024)
#define BATCH_BYTES_MIN (16 * 1024)
/* ZooKeeper's default jute.maxbuffer is 1 MiB - 1, for the whole request. */
#define NODE_BYTES_MAX (0xfffff - 4096)

/* A tree of znodes that is written: the registry, or Services in another format. */
struct sync_tree {
    struct sync *s;
    enum format format;
    const char *name; /* what the plan calls it: ".curator"; "" : the registry */
    char *path;
    char *names; /* the template for the names of Services; NULL in the registry */
    quoll_cache *cache;
    bool fresh; /* the cache is complete and the connection is there */
};

struct sync {
    uv_loop_t *loop;
    quoll_client *client;
    struct sync_tree trees[1 + FORMAT_COUNT]; /* the registry is the first */
    size_t tree_count;
    char *mark;                 /* of our nodes in other formats */
    quoll_cache *dubbo_mapping; /* NULL: no tree is where Dubbo has its providers by default */
    struct writer *writer;
    struct kube_handler handler;
    const char *base; /* <root>/<cluster> */
    char **label_prefixes, **annotation_prefixes;
    struct convert_options convert;
    void (*on_problem)(void *data, const char *text);
    void *data;
    bool pods;      /* are stored */
    bool manifests; /* are the source: no object of theirs says which cluster this is */

    struct desired desired;
    bool kind_synced[KUBE_KIND_COUNT];
    bool gap[KUBE_KIND_COUNT]; /* objects of the kind may exist of which the source cannot tell */
    bool unreadable;           /* the gap is caused by manifests that cannot be read */
    bool fresh;                /* all trees are */

    uv_timer_t timer;
    bool touched;          /* the timer will see to the changes */
    int64_t not_before_ms; /* back-off after a failure */
    uint32_t retry_ms;

    struct plan plan;               /* being carried out */
    enum registry_progress planned; /* what the registry has reached once that is done */
    bool planned_pods;              /* and whether it has all Pods then */
    size_t batch, first_op;         /* its next batch, and that one's first op */
    bool in_flight;
    struct in_flight *in_flight_ref;
    struct plan_limits limits;

    struct sync_stats stats;
    struct strmap skipped; /* see skipped.h */
    bool closing;
    unsigned handles_open;
    void (*closed)(void *data);
    void *closed_data;
};

/* What a multi's answer needs when it may come after sync_close: not the sync itself. */
struct in_flight {
    struct sync *s; /* NULL: closed meanwhile */
};

static void sync_step(struct sync *s);

static void sync_problem(struct sync *s, const char *fmt, ...) PRINTF_LIKE(2, 3);
static void sync_problem(struct sync *s, const char *fmt, ...)
{
    char text[768];
    va_list ap;

    va_start(ap, fmt);
    (void)vsnprintf(text, sizeof(text), fmt, ap); /* a message for people may be cut */
    va_end(ap);
    if (s->on_problem)
        s->on_problem(s->data, text);
    else
        log_warn("sync", "%s", text);
}

/* ---- when to run ---- */

static void sync_on_timer(uv_timer_t *timer)
{
    struct sync *s = timer->data;
    s->touched = false;
    sync_step(s);
}

static void wake_in(struct sync *s, int64_t ms)
{
    uv_update_time(s->loop); /* a long callback must not make the wait shorter */
    uv_timer_start(&s->timer, sync_on_timer, (uint64_t)MAX(ms, 0), 0);
}

/* Something changed. It is written at once, together with whatever else this turn of the loop
 * brings. What comes while a write is on its way waits for the next one. */
static void sync_touch(struct sync *s)
{
    bool more_batches = s->batch + 1 < s->plan.batch_ends.len;

    if (s->touched)
        return;
    s->touched = true;
    wake_in(s, more_batches ? REPLAN_MS : 0);
}

static void sync_back_off(struct sync *s)
{
    s->not_before_ms = clock_mono_ms() + s->retry_ms;
    s->retry_ms = MIN(s->retry_ms * 2, (uint32_t)RETRY_MAX_MS);
    sync_touch(s);
}

/* ---- the source ---- */

static void on_upsert_service(struct sync *s, const struct kube_object *obj)
{
    char *json = NULL;
    struct failure why = { "" };
    int rc = convert_service(obj->json, obj->ns, obj->name, &s->convert, &json, &why);

    if (rc == 0 && strlen(json) > NODE_BYTES_MAX) {
        rc = failure_set(&why, RC_TOOBIG, "%zu bytes exceed the size limit of a znode", strlen(json));
        free(json);
    }
    if (rc == 0) {
        if (desired_service(&s->desired, obj->ns, obj->name, json, clock_mono_ms()))
            sync_touch(s);
        return;
    }
    s->stats.skipped_objects++;
    sync_problem(s, "Service skipped: %s/%s: %s", obj->ns, obj->name, why.text);
    if (name_is_label(obj->ns, strlen(obj->ns)) && name_is_label(obj->name, strlen(obj->name)))
        desired_hold(&s->desired, obj->ns, obj->name, NULL);
}

static void on_upsert_slice(struct sync *s, const struct kube_object *obj)
{
    char *json = NULL, *service = NULL;
    struct failure why = { "" };
    int rc = convert_slice(obj->json, obj->name, &json, &service, &why);

    if (rc == 0 && strlen(json) > NODE_BYTES_MAX) {
        rc = failure_set(&why, RC_TOOBIG, "%zu bytes exceed the size limit of a znode", strlen(json));
        free(json);
    }
    if (rc == 0) {
        if (desired_slice(&s->desired, obj->ns, obj->name, service, json, clock_mono_ms()))
            sync_touch(s);
    } else if (rc == RC_UNSUPPORTED) { /* FQDN, or of no Service any more */
        log_info("sync", "EndpointSlice not stored: %s/%s has addressType FQDN or no label " CONVERT_SERVICE_LABEL,
                 obj->ns, obj->name);
        s->stats.skipped_objects++;
        if (desired_slice(&s->desired, obj->ns, obj->name, NULL, NULL, clock_mono_ms()))
            sync_touch(s);
    } else {
        s->stats.skipped_objects++;
        sync_problem(s, "EndpointSlice skipped: %s/%s: %s", obj->ns, obj->name, why.text);
        if (service && name_is_label(service, strlen(service)) && name_is_object(obj->name, strlen(obj->name)))
            desired_hold(&s->desired, obj->ns, obj->name, service);
    }
    free(service);
}

static void on_upsert_pod(struct sync *s, const struct kube_object *obj)
{
    char *json = NULL;
    struct failure why = { "" };
    int rc = convert_pod(obj->json, obj->name, &json, &why);

    if (rc == 0 || rc == RC_UNSUPPORTED) { /* without an address it is as if it were not there */
        if (desired_pod(&s->desired, obj->ns, obj->name, json, clock_mono_ms()))
            sync_touch(s);
        return;
    }
    s->stats.skipped_objects++;
    sync_problem(s, "Pod skipped: %s/%s: %s", obj->ns, obj->name, why.text);
    if (name_is_object(obj->name, strlen(obj->name)))
        desired_hold_pod(&s->desired, obj->ns, obj->name);
}

/* The source has said what is wrong with it. What the registry has of it stands. */
static void hold_unreadable(struct sync *s, const struct kube_object *obj)
{
    const json_t *labels = json_object_get(json_object_get(obj->json, "metadata"), "labels");
    const char *service = json_string_value(json_object_get(labels, CONVERT_SERVICE_LABEL));

    s->stats.skipped_objects++;
    if (obj->kind == KUBE_SERVICE)
        desired_hold(&s->desired, obj->ns, obj->name, NULL);
    else if (obj->kind == KUBE_POD)
        desired_hold_pod(&s->desired, obj->ns, obj->name);
    else if (obj->kind == KUBE_ENDPOINT_SLICE && service && name_is_label(service, strlen(service)))
        desired_hold(&s->desired, obj->ns, obj->name, service);
}

/* The age of a Service decides who has a name in another format. */
static void note_service_age(struct sync *s, const struct kube_object *obj)
{
    const char *time = json_string_value(json_object_get(json_object_get(obj->json, "metadata"), "creationTimestamp"));

    if (desired_service_created(&s->desired, obj->ns, obj->name, time ? time : ""))
        sync_touch(s);
}

static void upsert_object(struct sync *s, const struct kube_object *obj)
{
    const char *ns = obj->kind == KUBE_NAMESPACE ? obj->name : obj->ns;

    if (obj->kind == KUBE_POD && !s->pods)
        return;
    if (obj->kind == KUBE_NAMESPACE && !s->manifests && obj->uid[0] && strcmp(obj->name, "kube-system") == 0)
        writer_identify(s->writer, obj->uid);
    if (!name_is_label(ns, strlen(ns))) {
        s->stats.skipped_objects++;
        sync_problem(s, "%s skipped: %s/%s: its namespace is not a DNS label", kube_kind_name(obj->kind), obj->ns,
                     obj->name);
        return;
    }
    if (obj->unreadable && obj->kind != KUBE_NAMESPACE) /* of a Namespace the name is all that counts */
        hold_unreadable(s, obj);
    else if (obj->kind == KUBE_SERVICE)
        on_upsert_service(s, obj);
    else if (obj->kind == KUBE_ENDPOINT_SLICE)
        on_upsert_slice(s, obj);
    else if (obj->kind == KUBE_POD)
        on_upsert_pod(s, obj);
    else if (desired_namespace(&s->desired, obj->name, true, clock_mono_ms()))
        sync_touch(s);
    if (obj->kind == KUBE_SERVICE)
        note_service_age(s, obj);
}

static void on_upsert(void *data, const struct kube_object *obj)
{
    struct sync *s = data;
    uint64_t skipped = s->stats.skipped_objects;

    upsert_object(s, obj);
    skipped_note(&s->skipped, obj->kind, obj->ns, obj->name, s->stats.skipped_objects != skipped);
}

static void on_delete(void *data, enum kube_kind kind, const char *ns, const char *name)
{
    struct sync *s = data;
    int64_t now = clock_mono_ms();
    bool changed = kind == KUBE_NAMESPACE ? desired_namespace(&s->desired, name, false, now)
                   : kind == KUBE_SERVICE ? desired_service(&s->desired, ns, name, NULL, now)
                   : kind == KUBE_POD     ? desired_pod(&s->desired, ns, name, NULL, now)
                                          : desired_slice(&s->desired, ns, name, NULL, NULL, now);
    skipped_note(&s->skipped, kind, ns, name, false);
    if (changed)
        sync_touch(s);
}

/* Services, slices and namespaces depend on each other. Pods are counted apart: without the right
 * to list them, everything else is still tidied up. */
static bool services_synced(const struct sync *s)
{
    return s->kind_synced[KUBE_NAMESPACE] && s->kind_synced[KUBE_SERVICE] && s->kind_synced[KUBE_ENDPOINT_SLICE];
}

static bool pods_synced(const struct sync *s)
{
    return s->pods && s->kind_synced[KUBE_POD];
}

/* What is not wanted may only be removed if all that could be wanted is known. */
static bool may_remove_services(const struct sync *s)
{
    return services_synced(s) && !s->gap[KUBE_NAMESPACE] && !s->gap[KUBE_SERVICE] && !s->gap[KUBE_ENDPOINT_SLICE];
}

static bool may_remove_pods(const struct sync *s)
{
    return pods_synced(s) && !s->gap[KUBE_POD];
}

/* What the registry reaches when all that is wanted now is written. Namespaces do not count: a role may lack the
 * right to list them, and those that have Services are stored anyway. */
static enum registry_progress source_progress(const struct sync *s)
{
    if (!s->kind_synced[KUBE_SERVICE] || !s->kind_synced[KUBE_ENDPOINT_SLICE])
        return REGISTRY_INCOMPLETE;
    return s->unreadable ? REGISTRY_PARTIAL : REGISTRY_COMPLETE;
}

/* ---- the trees ---- */

static struct sync_tree *tree_of(struct sync *s, const char *path)
{
    for (size_t i = 1; i < s->tree_count; i++) {
        enum format f;
        if (format_of_path(path, &f) && s->trees[i].format == f)
            return &s->trees[i];
    }
    return &s->trees[0];
}

static char *absolute(const struct sync_tree *t, const char *path)
{
    return x_asprintf("%s%s%s", t->path, t->name[0] ? "" : "/", path + strlen(t->name));
}

/* What the plan calls this node, owned; NULL for the root of the registry. */
static char *relative(const struct sync_tree *t, const char *path)
{
    const char *below = path + strlen(t->path);

    if (t->name[0])
        return x_asprintf("%s%s", t->name, below);
    return below[0] ? x_strdup(below + 1) : NULL;
}

/* In the registry itself, what begins with a dot is not ours, but for Pods that we were asked for. */
static bool is_written_path(const struct sync_tree *t, const char *path)
{
    bool hidden = !t->name[0] && path[0] == '.' && !(t->s->pods && registry_in_pods(path));
    return !hidden && plan_is_known_path(path);
}

/* Calls mark for all nodes right below the roots; it goes on from there. */
static void mark_trees(struct sync *s, void (*mark)(const struct quoll_cache_node *node, void *data))
{
    for (size_t i = 0; i < s->tree_count; i++)
        quoll_cache_children(s->trees[i].cache, s->trees[i].path, mark, &s->trees[i]);
    sync_touch(s);
}

/* Everything is compared: what the trees have, and what is wanted. */
static void mark_node(const struct quoll_cache_node *node, void *data)
{
    struct sync_tree *t = data;
    char *path = relative(t, node->path);

    if (is_written_path(t, path)) {
        desired_mark(&t->s->desired, desired_need(&t->s->desired, path));
        quoll_cache_children(t->cache, node->path, mark_node, t);
    }
    free(path);
}

static void compare_all(struct sync *s)
{
    desired_mark_all(&s->desired);
    mark_trees(s, mark_node);
}

static void on_kind_synced(void *data, enum kube_kind kind)
{
    struct sync *s = data;
    bool services = services_synced(s), pods = pods_synced(s);

    if (kind == KUBE_NAMESPACE && !s->kind_synced[kind] && !writer_identified(s->writer))
        sync_problem(s, "cannot identify the cluster: the API server lists no Namespace kube-system");
    s->kind_synced[kind] = true;
    sync_touch(s); /* the registry may be complete now */
    s->stats.kinds_synced = services_synced(s) && (!s->pods || pods_synced(s));
    if (services == services_synced(s) && pods == pods_synced(s))
        return;
    if (s->fresh)
        compare_all(s);     /* from now on what is not wanted may go */
    writer_look(s->writer); /* and it can be told whose manifests these are */
}

static void mark_unwanted(const struct quoll_cache_node *node, void *data)
{
    struct sync_tree *t = data;
    struct desired *d = &t->s->desired;
    char *path = relative(t, node->path);

    if (is_written_path(t, path)) {
        struct plan_want want = desired_want(d, path);
        if (!want.wanted && !want.hold)
            desired_mark(d, desired_need(d, path));
        quoll_cache_children(t->cache, node->path, mark_unwanted, t);
    }
    free(path);
}

static void on_gap(void *data, enum kube_kind kind, bool open)
{
    struct sync *s = data;
    bool services = may_remove_services(s), pods = may_remove_pods(s);

    s->gap[kind] = open;
    if (open && s->plan.ops.len > 0) { /* its removals were right when it was made */
        for (size_t i = s->first_op; i < s->plan.ops.len; i++)
            desired_mark(&s->desired, desired_need(&s->desired, s->plan.ops.items[i].path));
        sync_touch(s);
    }
    if (s->tree_count > 1 && may_remove_services(s) && !services)
        desired_mark_all(&s->desired); /* names in other formats may have waited for their owners */
    if (s->fresh && writer_active(s->writer) &&
        ((may_remove_services(s) && !services) || (may_remove_pods(s) && !pods)))
        mark_trees(s, mark_unwanted);
}

static void on_source_unreadable(void *data, bool unreadable)
{
    struct sync *s = data;

    if (s->unreadable != unreadable)
        sync_touch(s);
    s->unreadable = unreadable;
}

static void on_source_problem(void *data, const char *text)
{
    sync_problem(data, "%s", text);
}

/* ---- the trees as they are ---- */

static struct plan_want world_want(void *data, const char *path)
{
    const struct sync *s = data;
    return desired_want(&s->desired, path);
}

/* Is this what we last wrote there, without fields of others? */
static bool is_as_sent(const struct path_state *st, const struct quoll_cache_node *node)
{
    return st && st->sent_pure && st->sent_hash == hash_bytes(node->data, node->data_len);
}

static bool world_actual(void *data, const char *path, struct plan_actual *ret)
{
    struct sync *s = data;
    const struct sync_tree *t = tree_of(s, path);
    char *abs = absolute(t, path);
    const struct quoll_cache_node *node = quoll_cache_get(t->cache, abs);

    free(abs);
    if (node)
        *ret = (struct plan_actual){ node->data ? node->data : "", node->data_len, node->stat.version,
                                     .ours = is_as_sent(desired_get(&s->desired, path), node) };
    return node != NULL;
}

struct world_children_arg {
    void (*fn)(void *arg, const char *name);
    void *arg;
};

static void world_child(const struct quoll_cache_node *node, void *data)
{
    struct world_children_arg *a = data;
    a->fn(a->arg, strrchr(node->path, '/') + 1);
}

static void world_children(void *data, const char *path, void (*fn)(void *arg, const char *name), void *arg)
{
    const struct sync_tree *t = tree_of(data, path);
    char *abs = absolute(t, path);
    struct world_children_arg a = { fn, arg };
    quoll_cache_children(t->cache, abs, world_child, &a);
    free(abs);
}

static void world_conflict(void *data, const char *path, const char *manager)
{
    sync_problem(data, "znode not overwritten: %s is managed by %s; delete it to let sync write it", path, manager);
}

static void ignore_conflict(void *data, const char *path, const char *manager)
{
}

/* Is this node what we wrote? */
static bool shows_sent(const struct path_state *st, enum quoll_cache_change change, const struct quoll_cache_node *node)
{
    if (!st->sent_present || change == QUOLL_CACHE_REMOVED)
        return !st->sent_present && change == QUOLL_CACHE_REMOVED;
    return st->sent_hash == hash_bytes(node->data, node->data_len);
}

static void path_changed(struct sync *s, const char *path, enum quoll_cache_change change,
                         const struct quoll_cache_node *node)
{
    struct path_state *st = desired_get(&s->desired, path);

    if (st && !list_empty(&st->sent) && shows_sent(st, change, node)) {
        list_remove(&st->sent);
        if (change == QUOLL_CACHE_REMOVED && st->parent && !st->parent->data)
            desired_mark(&s->desired, st->parent); /* it may have waited for its last child to go */
        if (list_empty(&st->dirty))
            desired_settle(&s->desired, st);
    } else { /* somebody else's hand */
        st = desired_need(&s->desired, path);
        desired_mark(&s->desired, st);
        desired_mark_slices(&s->desired, st); /* if another manager has let go of their Service, they may be written */
        if (st->parent)
            desired_mark(&s->desired, st->parent);
    }
    if (!list_empty(&s->desired.dirty))
        sync_touch(s);
}

/* ---- names that are Dubbo's ---- */

static char dubbo_untold, dubbo_told; /* values in desired.reserved */

/* Logs, once, that a Service wants this reserved name. path: ".curator/order". */
static void report_dubbo_name(struct sync *s, const struct sync_tree *t, const char *path)
{
    if (strmap_get_s(&s->desired.reserved, path) != &dubbo_untold || !strmap_get_s(&s->desired.names, path))
        return;
    strmap_set_s(&s->desired.reserved, path, &dubbo_told);
    sync_problem(s,
                 "name is used by Dubbo: no instances are written to %s%s, because Dubbo's consumers cannot parse "
                 "them; choose another path or name template with --format",
                 t->path, strchr(path, '/'));
}

/* The name stays reserved while this process runs: consumers keep watching it when all providers are down. */
static void reserve_dubbo_name(struct sync_tree *t, const char *name, size_t len)
{
    struct sync *s = t->s;
    char *path = x_asprintf("%s/%.*s", t->name, (int)len, name), *abs = absolute(t, path);
    const struct quoll_cache_node *node = quoll_cache_get(t->cache, abs);

    if (!strmap_get_s(&s->desired.reserved, path)) {
        strmap_set_s(&s->desired.reserved, path, &dubbo_untold);
        report_dubbo_name(s, t, path);
        if (node)
            mark_node(node, t);
        sync_touch(s);
    }
    free(abs);
    free(path);
}

static void note_dubbo_instance(struct sync_tree *t, const struct quoll_cache_node *node)
{
    const char *below = node->path + strlen(t->path), *instance = below[0] ? strchr(below + 1, '/') : NULL;

    if (t->name[0] && instance && dubbo_is_instance(buf_of(node->data, node->data_len)))
        reserve_dubbo_name(t, below + 1, (size_t)(instance - below - 1));
}

static void on_dubbo_mapping(quoll_cache *cache, enum quoll_cache_change change, const struct quoll_cache_node *node,
                             void *data)
{
    char **names = dubbo_applications(buf_of(node->data, node->data_len));

    for (char **name = names; *name; name++)
        reserve_dubbo_name(data, *name, strlen(*name));
    str_split_free(names);
}

/* ---- what the caches tell ---- */

static void on_cache_change(quoll_cache *cache, enum quoll_cache_change change, const struct quoll_cache_node *node,
                            void *data)
{
    struct sync_tree *t = data;
    struct sync *s = t->s;
    char *path = relative(t, node->path);

    note_dubbo_instance(t, node);
    if (!path || str_has_prefix(path, REGISTRY_LEADER))
        writer_look(s->writer); /* the root says which cluster all of this belongs to */
    if (path && is_written_path(t, path) && s->fresh && writer_active(s->writer))
        path_changed(s, path, change, node); /* otherwise whoever leads next compares everything */
    free(path);
}

static void on_cache_synced(quoll_cache *cache, void *data)
{
    struct sync_tree *t = data;
    struct sync *s = t->s;

    t->fresh = s->fresh = true;
    for (size_t i = 0; i < s->tree_count; i++)
        s->fresh &= s->trees[i].fresh;
    if (!s->fresh)
        return;
    while (!list_empty(&s->desired.sent)) /* what we wrote before, the caches have seen by now */
        list_remove(s->desired.sent.next);
    writer_look(s->writer);
    compare_all(s);
}

static void on_cache_stale(quoll_cache *cache, void *data)
{
    struct sync_tree *t = data;
    t->fresh = t->s->fresh = false;
    t->s->planned = REGISTRY_INCOMPLETE;
    t->s->planned_pods = false;
}

/* ---- writing ---- */

static void plan_drop(struct sync *s)
{
    ASSERT(!s->in_flight); /* the answer would be taken for that of the next plan */
    for (size_t i = s->first_op; i < s->plan.ops.len; i++)
        desired_mark(&s->desired, desired_need(&s->desired, s->plan.ops.items[i].path));
    if (s->first_op < s->plan.ops.len) {
        s->planned = REGISTRY_INCOMPLETE;
        s->planned_pods = false;
    }
    plan_done(&s->plan);
    s->plan = (struct plan){ 0 };
    s->batch = s->first_op = 0;
}

/* ".pods" and the like are not copied; of a slice the Service is. */
static char *service_of(const char *path)
{
    size_t ns = strcspn(path, "/");
    return path[0] == '.' || !path[ns] ? NULL : x_strndup(path, ns + 1 + strcspn(path + ns + 1, "/"));
}

static void on_name_collision(void *data, const char *service, const char *name, const char *owner)
{
    const struct sync_tree *t = data;

    sync_problem(t->s,
                 "name collision: Service %s is omitted from %s because %s has the name %s; use --format with %s/%s",
                 service, t->path, owner, name, t->path, FORMAT_NAMES_DEFAULT);
}

static void copy_services(struct sync *s, struct sync_tree *t, const struct strmap *services)
{
    const struct copy_rules rules = { t->format, s->mark, t->names, on_name_collision, t };

    copies_update(&s->desired, &rules, services, may_remove_services(s), clock_mono_ms());
    /* What was stored by another writer, or could not be judged before, is known to the cache alone. */
    STRMAP_EACH(slot, services)
    {
        char *copy = copies_path(&rules, slot->key), *path = absolute(t, copy);
        report_dubbo_name(s, t, copy);
        quoll_cache_children(t->cache, path, mark_unwanted, t);
        free(path);
        free(copy);
    }
}

/* Services that may have changed are made anew in the other formats. */
static void copy_dirty(struct sync *s)
{
    struct strmap services = { 0 };

    LIST_EACH(it, &s->desired.dirty)
    {
        char *service = service_of(CONTAINER_OF(it, struct path_state, dirty)->path);
        if (service)
            strmap_set_s(&services, service, s);
        free(service);
    }
    for (size_t i = 1; i < s->tree_count; i++)
        copy_services(s, &s->trees[i], &services);
    strmap_done(&services, NULL);
}

/* Takes what is dirty, and not on its way, into a new plan; what needs no write is settled. */
static void plan_next(struct sync *s)
{
    ASSERT(s->plan.ops.len == 0);
    struct plan_world w = { s,
                            world_want,
                            world_actual,
                            world_children,
                            world_conflict,
                            .may_remove = may_remove_services(s),
                            .may_remove_pods = may_remove_pods(s),
                            .mark = s->mark };
    struct VEC(char *) paths = { 0 };

    if (s->tree_count > 1)
        copy_dirty(s);
    LIST_EACH_SAFE(it, &s->desired.dirty)
    {
        struct path_state *st = CONTAINER_OF(it, struct path_state, dirty);
        if (list_empty(&st->sent))
            VEC_PUSH(&paths, x_strdup(st->path));
    }
    plan_make(&w, (const char *const *)paths.items, paths.len, &s->limits, &s->plan);
    s->planned = source_progress(s);
    s->planned_pods = pods_synced(s);
    for (size_t i = 0; i < s->plan.ops.len; i++) {
        struct path_state *st = desired_need(&s->desired, s->plan.ops.items[i].path);
        list_remove(&st->dirty);
        list_push_back(&s->desired.sent, &st->sent); /* also keeps it from being settled below */
        st->sent_ms = INT64_MAX;                     /* not before it has really been sent */
    }
    for (size_t i = 0; i < paths.len; i++) {
        struct path_state *st = desired_get(&s->desired, paths.items[i]);
        if (st && list_empty(&st->sent))
            desired_settle(&s->desired, st);
        free(paths.items[i]);
    }
    VEC_DONE(&paths);
    for (size_t i = 0; i < s->plan.ops.len; i++)
        list_remove(&desired_get(&s->desired, s->plan.ops.items[i].path)->sent);
    s->batch = s->first_op = 0;
}

static void note_lag(struct sync *s, const struct path_state *st, int64_t now)
{
    if (st->since_ms == 0)
        return;
    s->stats.last_lag_ms = now - st->since_ms;
    s->stats.max_lag_ms = MAX(s->stats.max_lag_ms, s->stats.last_lag_ms);
}

static void batch_written(struct sync *s, size_t end)
{
    int64_t now = clock_mono_ms();

    for (size_t i = s->first_op; i < end; i++) {
        struct path_state *st = desired_need(&s->desired, s->plan.ops.items[i].path);
        note_lag(s, st, now);
        st->failures = 0;
        /* A change that came while this write was on its way has its own start: the touch that it
         * made. */
        st->since_ms = list_empty(&st->dirty) ? 0 : now;
        if (list_empty(&st->sent) && list_empty(&st->dirty))
            desired_settle(&s->desired, st); /* the cache was faster than the answer */
    }
    s->stats.writes += end - s->first_op;
    s->stats.batches++;
    s->retry_ms = RETRY_MIN_MS;
    s->limits.bytes = MIN(s->limits.bytes * 2, (size_t)BATCH_BYTES_MAX);
    s->first_op = end;
    s->batch++;
}

/* A server with a smaller jute.maxbuffer drops the connection over a request that is too large for
 * it: send less at a time, and give up on a node that is too large alone. */
static void connection_lost(struct sync *s, size_t end)
{
    s->limits.bytes = MAX(s->limits.bytes / 2, (size_t)BATCH_BYTES_MIN);
    if (end - s->first_op != 1 || s->plan.ops.items[s->first_op].len < BATCH_BYTES_MIN)
        return;
    struct path_state *st = desired_get(&s->desired, s->plan.ops.items[s->first_op].path);
    if (!st || !st->data || !desired_failed(&s->desired, st, clock_mono_ms()))
        return;
    sync_problem(s,
                 "znode skipped: %s: the connection broke %d times while writing its %zu bytes; check the server's "
                 "jute.maxbuffer",
                 st->path, DESIRED_FAILURES_MAX, s->plan.ops.items[s->first_op].len);
    s->stats.skipped_objects++;
}

static void on_tree_made(quoll_client *c, const struct quoll_result *res, void *data)
{
    if (res->err != 0 && !client_is_outage(res->err))
        log_warn("sync", "cannot create znode %s: %s", res->path, quoll_strerror(res->err));
}

/* The roots of the other formats. That of the registry is the writer's. */
static void make_trees(struct sync *s)
{
    for (size_t i = 1; i < s->tree_count; i++)
        (void)quoll_ensure_path(s->client, s->trees[i].path, on_tree_made, NULL); /* else the next write fails */
}

/* Has the registry changed under the plan? Then comparing again helps, once the cache has seen it. */
static bool is_overtaken(int err)
{
    return err == QUOLL_NO_NODE || err == QUOLL_NODE_EXISTS || err == QUOLL_BAD_VERSION || err == QUOLL_NOT_EMPTY;
}

/* Leaves out what failed. Who cannot create a node can create none beside it either: one after the other, a whole tree
 * of them would hold up all others for minutes. */
static void leave_out_with_siblings(struct sync *s, const struct plan_op *failed, int err)
{
    const struct path_state *parent = desired_need(&s->desired, failed->path)->parent;
    bool all = failed->type == PLAN_CREATE && (err == QUOLL_NO_AUTH || err == QUOLL_NO_NODE);

    for (size_t i = s->first_op; i < s->plan.ops.len; i++) {
        const struct plan_op *op = &s->plan.ops.items[i];
        struct path_state *st = desired_need(&s->desired, op->path);
        if (op != failed && !(all && op->type == PLAN_CREATE && st->parent == parent))
            continue;
        desired_leave_out(&s->desired, st, clock_mono_ms());
        s->stats.skipped_objects++;
    }
}

/* A batch is written as a whole, so one node that may not be written would hold up all others for good. Returns whether
 * the batch failed over such a node, which is left out from now on. */
static bool leave_out_culprit(struct sync *s, const struct quoll_result *res)
{
    /* A request that is refused as a whole, as too large, names no step. A large node has a batch of its own. */
    bool alone = s->plan.batch_ends.items[s->batch] == s->first_op + 1;
    bool refused =
        alone && res->result_count == 0 && (res->err == QUOLL_BAD_ARGUMENTS || res->err == QUOLL_MARSHALLING_ERROR);
    size_t i = refused ? 1 : client_failed_step(res);
    if (!refused && (i == 0 || i >= res->result_count)) /* the fence, or no word about any of them */
        return false;
    const struct plan_op *op = &s->plan.ops.items[s->first_op + i - 1];
    const struct sync_tree *t = tree_of(s, op->path);
    char *abs = absolute(t, op->path);
    /* The cache never sees what it may not read, and does not even hear of every such node. So these count as well:
     * children that it does not know of although it has read everything, and a difference that outlives the longest
     * back-off. */
    bool hidden_child = res->err == QUOLL_NOT_EMPTY && !cache_is_reading(t->cache);
    bool lasting = hidden_child || cache_is_refused(t->cache, abs) || s->retry_ms >= RETRY_MAX_MS;
    bool hopeless = !is_overtaken(res->err) ||
                    (lasting && desired_failed(&s->desired, desired_need(&s->desired, op->path), clock_mono_ms()));
    if (hopeless) {
        leave_out_with_siblings(s, op, res->err);
        sync_problem(s, "znode skipped: %s cannot be written: %s", abs, quoll_strerror(res->err));
    }
    free(abs);
    return hopeless;
}

static void batch_failed(struct sync *s, const struct quoll_result *res, size_t end)
{
    bool fence =
        res->result_count > 0 && (res->results[0].err == QUOLL_BAD_VERSION || res->results[0].err == QUOLL_NO_NODE);
    bool left_out = leave_out_culprit(s, res);

    s->stats.write_errors++;
    for (size_t i = s->first_op; i < end; i++)
        list_remove(&desired_need(&s->desired, s->plan.ops.items[i].path)->sent);
    if (res->err == QUOLL_CONNECTION_LOSS)
        connection_lost(s, end);
    if (!left_out && !is_overtaken(res->err) && !client_is_outage(res->err))
        sync_problem(s, "cannot write below %s: %s", s->base, quoll_strerror(res->err));
    plan_drop(s);
    if (fence)
        writer_deposed(s->writer);
    else if (res->err == QUOLL_NO_NODE)
        make_trees(s);
    if (left_out)
        s->retry_ms = RETRY_MIN_MS; /* the others need not wait */
    else
        sync_back_off(s);
}

static void sync_on_batch(quoll_client *c, const struct quoll_result *res, void *data)
{
    struct in_flight *f = data;
    struct sync *s = f->s;

    free(f);
    if (!s)
        return;
    ASSERT(s->in_flight);
    ASSERT(s->batch < s->plan.batch_ends.len);
    s->in_flight_ref = NULL;
    s->in_flight = false;
    size_t end = s->plan.batch_ends.items[s->batch];
    if (res->err == 0)
        batch_written(s, end);
    else
        batch_failed(s, res, end);
    sync_step(s);
}

static struct quoll_op client_op(struct sync *s, const struct plan_op *op)
{
    static const enum quoll_op_type types[] = { QUOLL_OP_CREATE, QUOLL_OP_SET, QUOLL_OP_DELETE };
    return (struct quoll_op){ .type = types[op->type],
                              .path = absolute(tree_of(s, op->path), op->path),
                              .value = op->data,
                              .len = op->len,
                              .version = op->version,
                              .mode = QUOLL_PERSISTENT };
}

static void send_batch(struct sync *s)
{
    size_t end = s->plan.batch_ends.items[s->batch], count = end - s->first_op + 1;
    struct quoll_op *ops = x_calloc(count, sizeof(*ops));
    int64_t now = clock_mono_ms();

    ASSERT(!s->in_flight); /* batches build on each other */
    ASSERT(s->first_op < end);
    ops[0] = writer_fence(s->writer);
    for (size_t i = s->first_op; i < end; i++) {
        const struct plan_op *op = &s->plan.ops.items[i];
        struct path_state *st = desired_need(&s->desired, op->path);
        ops[i - s->first_op + 1] = client_op(s, op);
        writer_give_acls(s->writer, &ops[i - s->first_op + 1]);
        st->sent_present = op->type != PLAN_REMOVE;
        st->sent_hash = hash_bytes(op->data, op->len);
        st->sent_pure = op->data && st->data && strcmp(op->data, st->data) == 0;
        st->sent_ms = now;
        list_remove(&st->sent);
        list_push_back(&s->desired.sent, &st->sent);
    }
    struct in_flight *f = x_malloc(sizeof(*f));
    f->s = s;
    int rc = quoll_multi(s->client, ops, count, sync_on_batch, f);
    for (size_t i = 1; i < count; i++)
        free((char *)ops[i].path);
    free(ops);
    if (rc == 0) {
        s->in_flight = true;
        s->in_flight_ref = f;
    } else {
        free(f);
        batch_failed(s, &(struct quoll_result){ .err = rc }, end);
    }
}

/* Writes that the cache has not shown in time: somebody changed them at once, or it missed them.
 * Look again. */
static void recheck_sent(struct sync *s, int64_t now)
{
    bool reading = false;

    for (size_t i = 0; i < s->tree_count; i++)
        reading |= cache_is_reading(s->trees[i].cache);
    LIST_EACH_SAFE(it, &s->desired.sent)
    {
        struct path_state *st = CONTAINER_OF(it, struct path_state, sent);
        if (now - st->sent_ms < (reading ? CONFIRM_MAX_MS : CONFIRM_MS))
            continue;
        list_remove(&st->sent);
        desired_mark(&s->desired, st);
    }
}

/* Manifests that say exactly what the registry holds are the ones that it was written from. They
 * were only moved, or are on another machine. For an API server only the uid decides, because two
 * new clusters may well hold the same. */
static enum same_cluster same_cluster(void *data, const char *owner)
{
    struct sync *s = data;
    struct plan_world w = { s, world_want, world_actual, world_children, ignore_conflict, true, s->pods, s->mark };
    struct VEC(const char *) paths = { 0 };
    struct plan plan;

    if (!s->manifests || !str_has_prefix(owner, IDENTITY_MANIFESTS))
        return CLUSTER_OTHER;
    if (!s->fresh || !s->stats.kinds_synced)
        return CLUSTER_UNSURE;
    desired_mark_all(&s->desired);
    quoll_cache_children(s->trees[0].cache, s->base, mark_node, &s->trees[0]);
    LIST_EACH_SAFE(it, &s->desired.dirty)
    {
        const char *path = CONTAINER_OF(it, struct path_state, dirty)->path;
        if (tree_of(s, path) == &s->trees[0]) /* the others may be new */
            VEC_PUSH(&paths, path);
    }
    plan_make(&w, paths.items, paths.len, &s->limits, &plan);
    enum same_cluster same = plan.ops.len == 0 && s->desired.services > 0 ? CLUSTER_SAME : CLUSTER_OTHER;
    plan_done(&plan);
    VEC_DONE(&paths);
    return same;
}

/* Tells readers how far the plan that has just been finished took the registry. Returns whether that is a write. */
static bool record_progress(struct sync *s)
{
    enum registry_progress progress = MAX(s->planned, writer_progress(s->writer));
    enum registry_pods pods = s->planned_pods ? REGISTRY_PODS_COMPLETE : writer_pods(s->writer);

    if (s->plan.ops.len > 0 || (progress == writer_progress(s->writer) && pods == writer_pods(s->writer)))
        return false;
    writer_record(s->writer, progress, pods);
    return true;
}

static void on_recorded(void *data)
{
    sync_step(data);
}

/* Writes the plan's next batch; without a plan, makes one first. Does nothing if it has to wait. */
static void sync_step(struct sync *s)
{
    int64_t now = clock_mono_ms();

    if (s->manifests && writer_owner(s->writer))
        writer_look(s->writer); /* they may have become the same: see same_cluster */
    if (s->closing || s->in_flight || !s->fresh || !writer_active(s->writer) || writer_is_recording(s->writer))
        return;
    if (now < s->not_before_ms) {
        wake_in(s, s->not_before_ms - now);
        return;
    }
    /* What changed while a plan is carried out may contradict what is left of it: plan again. */
    if (s->plan.ops.len > 0 && (s->batch == s->plan.batch_ends.len || (!list_empty(&s->desired.dirty) && !s->touched)))
        plan_drop(s);
    if (record_progress(s))
        return;
    if (s->plan.ops.len == 0) {
        s->touched = false;
        recheck_sent(s, now);
        s->stats.skipped_objects -= desired_retry(&s->desired, now);
        plan_next(s);
        if (s->plan.ops.len == 0)
            plan_drop(s);
        if (record_progress(s))
            return;
    }
    if (s->plan.ops.len > 0)
        send_batch(s);
    else if (!list_empty(&s->desired.sent))
        wake_in(s, CONFIRM_MS);
    else if (s->desired.retry_ms)
        wake_in(s, s->desired.retry_ms - now);
}

static void on_writer(void *data, bool active)
{
    struct sync *s = data;

    s->planned = REGISTRY_INCOMPLETE;
    s->planned_pods = false;
    if (active) {
        log_info("sync", "elected leader: writing %s, epoch %llu", s->base,
                 (unsigned long long)writer_epoch(s->writer));
        make_trees(s);
        if (s->fresh)
            compare_all(s);
        return;
    }
    log_info("sync", "leadership lost: no longer writing %s", s->base);
    while (!list_empty(&s->desired.sent))
        list_remove(s->desired.sent.next);
    if (!s->in_flight)
        plan_drop(s);
}

/* ---- interface ---- */

static char **dup_strings(const char *const *v, size_t n)
{
    char **out = x_calloc(n + 1, sizeof(*out));
    for (size_t i = 0; i < n; i++)
        out[i] = x_strdup(v[i]);
    return out;
}

static void init_prefixes(struct sync *s, const struct sync_options *opt)
{
    static const char *const everything[] = { "" };
    bool all = opt->label_prefix_count == 0;

    s->convert.label_prefix_count = all ? 1 : opt->label_prefix_count;
    s->label_prefixes = dup_strings(all ? everything : opt->label_prefixes, s->convert.label_prefix_count);
    s->convert.label_prefixes = (const char *const *)s->label_prefixes;
    s->convert.annotation_prefix_count = opt->annotation_prefix_count;
    s->annotation_prefixes = dup_strings(opt->annotation_prefixes, opt->annotation_prefix_count);
    s->convert.annotation_prefixes = (const char *const *)s->annotation_prefixes;
}

static void sync_free(struct sync *s)
{
    desired_done(&s->desired);
    strmap_done(&s->skipped, free);
    plan_done(&s->plan);
    for (size_t i = 0; s->label_prefixes[i]; i++)
        free(s->label_prefixes[i]);
    for (size_t i = 0; s->annotation_prefixes[i]; i++)
        free(s->annotation_prefixes[i]);
    free(s->label_prefixes);
    free(s->annotation_prefixes);
    for (size_t i = 0; i < s->tree_count; i++) {
        quoll_cache_close(s->trees[i].cache);
        free(s->trees[i].path);
        free(s->trees[i].names);
    }
    quoll_cache_close(s->dubbo_mapping);
    free(s->mark);
    free(s);
}

/* Takes the path. */
static int tree_open(struct sync *s, enum format f, const char *name, char *path, const char *names)
{
    struct sync_tree *t = &s->trees[s->tree_count++];
    struct quoll_cache_handler h = { t, on_cache_change, on_cache_synced, on_cache_stale };

    *t = (struct sync_tree){ .s = s, .format = f, .name = name, .path = path, .names = x_strdup(names) };
    for (size_t i = 0; i + 1 < s->tree_count; i++) {
        if (path_is_within(path, s->trees[i].path) || path_is_within(s->trees[i].path, path))
            return RC_INVAL;
    }
    if (name[0] && strcmp(path, DUBBO_SERVICES) == 0 &&
        quoll_cache_open(s->client, DUBBO_MAPPING, &(struct quoll_cache_handler){ t, on_dubbo_mapping },
                         &s->dubbo_mapping) != 0)
        return RC_INVAL;
    return quoll_cache_open(s->client, path, &h, &t->cache) == 0 ? 0 : RC_INVAL;
}

static int trees_open(struct sync *s, const struct sync_options *opt)
{
    const char *root = opt->root ? opt->root : REGISTRY_ROOT_DEFAULT;
    const char *cluster = opt->cluster ? opt->cluster : REGISTRY_CLUSTER_DEFAULT;
    size_t n = strlen(root);

    while (n > 0 && root[n - 1] == '/')
        n--;
    if (root[0] != '/' || !cluster[0] || strchr(cluster, '/') || cluster[0] == '.')
        return RC_INVAL;
    int rc = tree_open(s, 0, "", x_asprintf("%.*s/%s", (int)n, root, cluster), NULL);
    s->base = s->trees[0].path;
    s->mark = format_mark(s->base);
    for (size_t i = 0; rc == 0 && i < opt->format_count; i++) {
        enum format f;
        const char *path, *names;
        size_t len;
        rc = format_parse(opt->formats[i], &f, &path, NULL);
        if (rc == 0)
            rc = format_split_path(path, &len, &names, NULL);
        if (rc == 0 && tree_of(s, format_tree(f)) != &s->trees[0])
            rc = RC_INVAL; /* twice */
        if (rc == 0)
            rc = tree_open(s, f, format_tree(f), x_strndup(path, len), names);
    }
    return rc;
}

int sync_open(uv_loop_t *loop, quoll_client *client, const struct sync_options *opt, struct sync **ret)
{
    struct sync *s = x_calloc(1, sizeof(*s));
    s->loop = loop;
    s->client = client;
    s->on_problem = opt->on_problem;
    s->data = opt->data;
    s->handler = (struct kube_handler){ s,      on_upsert,           on_delete, on_kind_synced, on_source_problem,
                                        on_gap, on_source_unreadable };
    s->retry_ms = RETRY_MIN_MS;
    s->limits = (struct plan_limits){ BATCH_OPS_MAX, BATCH_BYTES_MAX };
    init_prefixes(s, opt);
    desired_init(&s->desired);
    s->pods = opt->pods;
    if (s->pods)
        desired_pods_begin(&s->desired, clock_mono_ms());

    int rc = trees_open(s, opt);
    if (rc < 0) {
        sync_free(s);
        return rc;
    }
    uv_timer_init(loop, &s->timer);
    s->timer.data = s;
    char *identity = opt->manifests ? identity_of_manifests(opt->manifests) : NULL;
    s->manifests = identity != NULL;
    struct writer_options wo = { s->base, identity, opt->instance, opt->adopt, opt->pods };
    s->writer = writer_open(loop, client, &wo,
                            &(struct writer_handler){ s, on_writer, on_source_problem, same_cluster, on_recorded });
    free(identity);
    s->handles_open = 2;
    *ret = s;
    return 0;
}

int sync_check_format(const char *text, struct failure *err)
{
    enum format f;
    const char *path, *names;
    size_t len;
    int rc = format_parse(text, &f, &path, err);
    return rc < 0 ? rc : format_split_path(path, &len, &names, err);
}

const struct kube_handler *sync_handler(struct sync *s)
{
    return &s->handler;
}

const struct strmap *sync_skipped(const struct sync *s)
{
    return &s->skipped;
}

void sync_stats(const struct sync *s, struct sync_stats *ret)
{
    *ret = s->stats;
    ret->active = writer_active(s->writer);
    ret->standing_by = writer_standing_by(s->writer);
    ret->owner = writer_owner(s->writer);
    ret->identified = writer_identified(s->writer);
    ret->epoch = writer_epoch(s->writer);
    ret->wanted_services = s->desired.services;
    ret->wanted_slices = s->desired.slices;
    ret->wanted_namespaces = s->desired.namespaces;
    ret->wanted_pods = s->desired.pods;
    ret->name_collisions = s->desired.claims - s->desired.names.len;
    ret->in_step = ret->active && ret->kinds_synced && s->fresh && !s->in_flight && s->plan.ops.len == 0 &&
                   list_empty(&s->desired.dirty) && list_empty(&s->desired.sent) &&
                   writer_progress(s->writer) >= source_progress(s) &&
                   writer_pods(s->writer) != REGISTRY_PODS_INCOMPLETE;
}

void sync_each_refused(const struct sync *s, void (*fn)(const char *path, void *data), void *data)
{
    if (s->desired.retry_ms == 0)
        return; /* ZooKeeper has refused nothing */
    STRMAP_EACH(slot, &s->desired.states)
    {
        const struct path_state *st = slot->value;
        if (st->failures < DESIRED_FAILURES_MAX)
            continue;
        char *path = absolute(tree_of((struct sync *)s, st->path), st->path);
        fn(path, data);
        free(path);
    }
}

static void one_closed(struct sync *s)
{
    ASSERT(s->closing);
    ASSERT(s->handles_open > 0);
    if (--s->handles_open > 0)
        return;
    void (*closed)(void *) = s->closed;
    void *closed_data = s->closed_data;
    sync_free(s);
    if (closed)
        closed(closed_data);
}

static void on_writer_closed(void *data)
{
    one_closed(data);
}

static void sync_on_timer_closed(uv_handle_t *handle)
{
    one_closed(handle->data);
}

void sync_close(struct sync *s, void (*closed)(void *data), void *data)
{
    if (!s)
        return;
    s->closing = true;
    s->closed = closed;
    s->closed_data = data;
    if (s->in_flight_ref)
        s->in_flight_ref->s = NULL;
    for (size_t i = 0; i < s->tree_count; i++) {
        quoll_cache_close(s->trees[i].cache);
        s->trees[i].cache = NULL;
    }
    quoll_cache_close(s->dubbo_mapping);
    s->dubbo_mapping = NULL;
    uv_close((uv_handle_t *)&s->timer, sync_on_timer_closed);
    writer_close(s->writer, on_writer_closed, s);
}
