/* sweep.c - see sweep.h. Each znode takes these steps, and WINDOW znodes are in flight:
 *
 *   read its ACL and data -> set the ACL, if it differs -> list its children
 *                            (refused, or ephemeral: remove it, or else report it) */
#include "sweep.h"

#include "base/escape.h"
#include "base/log.h"
#include "client/inside.h"
#include "gate.h"
#include "sync_internal.h"

enum { WINDOW = 64, REPORTS_MAX = 20, DATA_SHOWN_MAX = 300 };

struct sweep_item {
    struct sweep *sweep;
    const struct sync_tree *tree;
    char *path;
    size_t depth;     /* 0: the root of a format's tree */
    bool parent_ours; /* in the registry */
    bool ours, differs, ephemeral;
    char *data_text; /* of a znode that is not ours, for the log */
};

struct sweep {
    struct sync *s; /* NULL: cancelled */
    struct VEC(struct sweep_item *) waiting;
    struct sync_tree dubbo_leaves; /* stands for the trees of dubbo_sync.h */
    size_t running, roots_unread;
    size_t converted, removed, stuck, reports;
};

/* ---- ACLs ---- */

/* Programs register themselves below a name, and unregister. */
static bool sweep_is_shared(const struct sync_tree *t, const char *path)
{
    return t->shared && !strchr(path + strlen(t->path) + 1, '/');
}

void sweep_give_acls(const struct sync_tree *t, struct quoll_op *op)
{
    writer_give_acls(t->s->writer, op);
    if (sweep_is_shared(t, op->path)) {
        op->acls = t->s->shared_acl.items;
        op->acl_count = t->s->shared_acl.len;
    }
}

static struct quoll_op sweep_wanted_acl(const struct sweep_item *it)
{
    struct quoll_op op = { .path = it->path };

    sweep_give_acls(it->tree, &op);
    return op;
}

/* ---- the queue ---- */

static void sweep_begin_item(struct sweep_item *it);

static void sweep_add(struct sweep *w, struct sweep_item item)
{
    item.sweep = w;
    VEC_PUSH(&w->waiting, x_memdup(&item, sizeof(item)));
}

static void sweep_item_free(struct sweep_item *it)
{
    free(it->path);
    free(it->data_text);
    free(it);
}

static void sweep_finish(struct sweep *w)
{
    struct sync *s = w->s;

    s->sweep = NULL;
    s->swept = true;
    s->unprotected_znodes = w->stuck;
    if (w->reports > REPORTS_MAX)
        sync_problem(s, "more foreign znodes: %zu are not listed; see 'quoll tree %s'", w->reports - REPORTS_MAX,
                     s->base);
    log_info("sync", "registry %s: %s; %zu ACLs changed, %zu znodes removed, %zu not repaired",
             w->stuck ? "partly protected" : "protected", s->base, w->converted, w->removed, w->stuck);
    if (w->converted + w->removed > 0 && s->desired.retry_ms)
        s->desired.retry_ms = clock_mono_ms(); /* a write that an ACL has refused may succeed now */
    if (w->removed > 0 && s->fresh)
        sync_compare_all(s); /* the cache does not report the removal of a znode that it could not read */
    sync_touch(s);
}

/* Fills the window. Frees the sweep when nothing is left. */
static void sweep_advance(struct sweep *w)
{
    while (w->s && w->running < WINDOW && w->waiting.len > 0 && w->roots_unread == 0) {
        w->running++;
        sweep_begin_item(w->waiting.items[--w->waiting.len]);
    }
    if (w->running > 0)
        return;
    if (w->s)
        sweep_finish(w);
    for (size_t i = 0; i < w->waiting.len; i++)
        sweep_item_free(w->waiting.items[i]);
    VEC_DONE(&w->waiting);
    free(w);
}

static void sweep_abort(struct sweep *w)
{
    struct sync *s = w->s;

    if (!s)
        return;
    sweep_reset(s);
    sync_back_off(s);
}

static void sweep_item_end(struct sweep_item *it)
{
    struct sweep *w = it->sweep;

    sweep_item_free(it);
    w->running--;
    sweep_advance(w);
}

static void sweep_sent(struct sweep_item *it, int rc)
{
    if (rc == 0)
        return;
    sweep_abort(it->sweep);
    sweep_item_end(it);
}

/* The beginning of a callback. Ends the item if the sweep is over or the znode is gone. */
static bool sweep_continues(struct sweep_item *it, const struct quoll_result *res)
{
    if (client_is_outage(res->err))
        sweep_abort(it->sweep);
    if (it->sweep->s && res->err != QUOLL_NO_NODE)
        return true;
    sweep_item_end(it);
    return false;
}

static bool sweep_may_report(struct sweep *w)
{
    return ++w->reports <= REPORTS_MAX;
}

/* ---- one znode ---- */

static bool sweep_in_registry(const struct sweep_item *it)
{
    return !it->tree->name[0];
}

static void sweep_on_children(quoll_client *c, const struct quoll_result *res, void *data)
{
    struct sweep_item *it = data;

    if (!sweep_continues(it, res))
        return;
    for (size_t i = 0; i < res->child_count; i++) {
        if (it->depth == 0 && strcmp(res->children[i], REGISTRY_LEADER) == 0)
            continue; /* the gate's */
        sweep_add(it->sweep, (struct sweep_item){ .tree = it->tree,
                                                  .path = x_asprintf("%s/%s", it->path, res->children[i]),
                                                  .depth = it->depth + 1,
                                                  .parent_ours = it->ours });
    }
    sweep_item_end(it);
}

static void sweep_descend(struct sweep_item *it)
{
    if (sweep_in_registry(it))
        sweep_sent(it, quoll_get_children(it->sweep->s->client, it->path, NULL, NULL, sweep_on_children, it));
    else
        sweep_item_end(it);
}

/* The znode has the protected ACL now. */
static void sweep_closed(struct sweep_item *it, int32_t children)
{
    bool planned_away = it->depth == 3 && it->parent_ours && children == 0; /* see plan_world.exclusive */

    if (!it->ours && !planned_away && sweep_may_report(it->sweep))
        sync_problem(it->sweep->s,
                     "foreign znode in the registry: %s was not written by sync, and stays; if it is unwanted, remove "
                     "it with 'quoll rm -r' and sync's identity",
                     it->path);
    if (children > 0)
        sweep_descend(it);
    else
        sweep_item_end(it);
}

static void sweep_on_removed(quoll_client *c, const struct quoll_result *res, void *data)
{
    struct sweep_item *it = data;
    struct sweep *w = it->sweep;

    if (!sweep_continues(it, res))
        return;
    if (res->err == 0) {
        w->removed++;
        sync_problem(w->s, "foreign znode removed: %s was controlled by another client%s%s", it->path,
                     it->data_text ? "; its data was " : "", it->data_text ? it->data_text : "");
        sweep_item_end(it);
        return;
    }
    w->stuck++;
    if (sweep_may_report(w))
        sync_problem(w->s,
                     "cannot protect znode: %s has the ACL of another client, and sync cannot remove it (%s); remove "
                     "it with 'quoll rm -r' as the superuser, then restart sync",
                     it->path, quoll_strerror(res->err));
    sweep_descend(it);
}

static void sweep_remove(struct sweep_item *it)
{
    sweep_sent(it, quoll_delete(it->sweep->s->client, it->path, -1, sweep_on_removed, it));
}

static void sweep_on_acl_set(quoll_client *c, const struct quoll_result *res, void *data)
{
    struct sweep_item *it = data;

    if (!sweep_continues(it, res))
        return;
    if (res->err == QUOLL_NO_AUTH) {
        sweep_remove(it);
    } else if (res->err != 0) {
        sync_problem(it->sweep->s, "cannot protect znode: %s: %s; retrying", it->path, quoll_strerror(res->err));
        sweep_sent(it, res->err);
    } else {
        it->sweep->converted++;
        sweep_closed(it, res->stat->num_children);
    }
}

static void sweep_note_data(struct sweep_item *it, const struct quoll_result *res)
{
    char *manager = sweep_in_registry(it) ? node_managed_by(res->data ? res->data : "", res->data_len) : NULL;

    it->ours = !sweep_in_registry(it) || (manager && strcmp(manager, SYNC_MANAGED_BY) == 0);
    if (!it->ours && res->data_len > 0)
        it->data_text = escape_line_dup(buf_of(res->data, MIN(res->data_len, (size_t)DATA_SHOWN_MAX)));
    free(manager);
}

static void sweep_on_data(quoll_client *c, const struct quoll_result *res, void *data)
{
    struct sweep_item *it = data;

    if (!sweep_continues(it, res))
        return;
    struct quoll_op wanted = sweep_wanted_acl(it);
    sweep_note_data(it, res);
    if (it->ephemeral && it->depth == 1 && str_has_prefix(strrchr(it->path, '/') + 1, GATE_PROBE))
        sweep_item_end(it); /* of another instance */
    else if (it->ephemeral) /* its owner can delete it, whatever the ACL says */
        sweep_remove(it);
    else if (it->differs || res->err != 0)
        sweep_sent(it, quoll_set_acl(c, it->path, wanted.acls, wanted.acl_count, -1, sweep_on_acl_set, it));
    else
        sweep_closed(it, res->stat->num_children);
}

static void sweep_on_acl(quoll_client *c, const struct quoll_result *res, void *data)
{
    struct sweep_item *it = data;

    if (!sweep_continues(it, res))
        return;
    struct quoll_op wanted = sweep_wanted_acl(it);
    it->differs = res->err != 0 || !acl_list_equal(res->acls, res->acl_count, wanted.acls, wanted.acl_count);
    it->ephemeral = res->err == 0 && res->stat->ephemeral_owner != 0;
    sweep_sent(it, quoll_get(c, it->path, NULL, NULL, sweep_on_data, it));
}

/* Called inside sweep_advance, so it must not end in another one. */
static void sweep_begin_item(struct sweep_item *it)
{
    struct sweep *w = it->sweep;
    int rc = it->depth == 0 ? quoll_get_children(w->s->client, it->path, NULL, NULL, sweep_on_children, it)
                            : quoll_get_acl(w->s->client, it->path, sweep_on_acl, it);

    if (rc == 0)
        return;
    sweep_abort(w);
    sweep_item_free(it);
    w->running--;
}

/* ---- other formats ---- */

/* These trees are shared, so only znodes with our mark are touched. */
static void sweep_add_copies(const struct quoll_cache_node *node, void *data)
{
    struct sync_tree *t = data;
    char *path = tree_relative(t, node->path);

    if (plan_is_known_path(path)) {
        if (format_is_ours(t->format, t->s->mark, path, node->data ? node->data : "", node->data_len))
            sweep_add(t->s->sweep, (struct sweep_item){ .tree = t, .path = x_strdup(node->path), .depth = 2 });
        quoll_cache_children(t->cache, node->path, sweep_add_copies, t);
    }
    free(path);
}

static void sweep_add_dubbo_leaf(const char *path, void *data)
{
    struct sweep *w = data;

    sweep_add(w, (struct sweep_item){ .tree = &w->dubbo_leaves, .path = x_strdup(path), .depth = 2 });
}

static void sweep_on_root(quoll_client *c, const struct quoll_result *res, void *data)
{
    struct sweep_item *it = data;
    struct sweep *w = it->sweep;

    if (client_is_outage(res->err))
        sweep_abort(w);
    w->roots_unread--;
    if (w->s) {
        struct sync_tree *t = &w->s->trees[it->tree - w->s->trees];
        /* A root that is missing is about to be created, open. */
        t->shared = res->err == QUOLL_NO_NODE || gate_acl_is_open(res->acls, res->acl_count);
        quoll_cache_children(t->cache, t->path, sweep_add_copies, t);
        sync_touch(w->s);
    }
    sweep_item_end(it);
}

static void sweep_read_root(struct sweep *w, const struct sync_tree *t)
{
    struct sweep_item *it = x_memdup(&(struct sweep_item){ .sweep = w, .tree = t }, sizeof(*it));

    if (quoll_get_acl(w->s->client, t->path, sweep_on_root, it) == 0) {
        w->running++;
        w->roots_unread++;
    } else {
        free(it);
        sweep_abort(w);
    }
}

/* ---- interface ---- */

static void sweep_start(struct sync *s)
{
    static const struct quoll_acl registrations = { QUOLL_PERM_CREATE | QUOLL_PERM_DELETE, "world", "anyone" };
    struct sweep *w = x_calloc(1, sizeof(*w));
    struct quoll_op op = { 0 };

    writer_give_acls(s->writer, &op);
    acl_list_done(&s->shared_acl);
    acl_list_append(&s->shared_acl, op.acls, op.acl_count);
    acl_list_grant(&s->shared_acl, &registrations);
    w->s = s;
    s->sweep = w;
    sweep_add(w, (struct sweep_item){ .tree = &s->trees[0], .path = x_strdup(s->base) });
    w->dubbo_leaves = (struct sync_tree){ .s = s, .name = format_tree(FORMAT_DUBBO) };
    s->dubbo_unswept = !dubbo_sync_each_leaf(s->dubbo, sweep_add_dubbo_leaf, w);
    for (size_t i = 1; i < s->tree_count && w->s; i++)
        sweep_read_root(w, &s->trees[i]);
    sweep_advance(w);
}

bool sweep_step(struct sync *s)
{
    if (!s->protect || s->swept)
        return true;
    if (!s->sweep)
        sweep_start(s);
    return s->sweep && s->sweep->roots_unread == 0;
}

void sweep_reset(struct sync *s)
{
    if (s->sweep)
        s->sweep->s = NULL; /* the last answer frees it */
    s->sweep = NULL;
    s->swept = false;
    s->unprotected_znodes = 0;
}
