/* drains.c - see drains.h. Finds the instances, and stores the change. */
#include "drains_internal.h"

#include "base/backoff.h"
#include "base/clock.h"
#include "base/process.h"
#include "base/str.h"
#include "registry/progress.h"
#include "sync/joinable.h"

enum {
    CONFLICT_PAUSE_MS = 40,
    STORE_MIN_MS = 10 * 1000, /* for conflicts, however short the wait for the effect is */
    LOOKUP_MIN_MS = 2000,
    LOOKUP_MAX_MS = 12 * 1000, /* two name servers can time out */
    SYNC_POLL_MS = 200,
    LONG_WAIT_MS = 3000,
};

void drains_note_wait(struct drain_run *d, const char *cause)
{
    if (!d->q->on_long_wait || d->has_reported_wait || clock_mono_ms() < d->end_ms - d->q->wait_ms + LONG_WAIT_MS)
        return;
    d->has_reported_wait = true;
    d->q->on_long_wait(cause);
}

/* ---- finding ---- */

static void drains_drop_names(struct drained_cluster *k)
{
    for (size_t i = 0; i < k->names.len; i++) {
        weights_done(&k->names.items[i]->w);
        free(k->names.items[i]);
    }
    VEC_DONE(&k->names);
}

int drains_read_names(struct drain_run *d, struct drained_cluster *k, json_t *names)
{
    const char *name;
    json_t *unused;

    drains_drop_names(k);
    json_object_foreach(names, name, unused)
    {
        struct drained_name *n = x_calloc(1, sizeof(*n));
        n->w = (struct weights){ d->ch, &n->request, d->err, .rules.drains = &k->c.records };
        n->request = (struct weights_request){ d->q->root, k->c.name, arena_strdup(&n->w.memory, buf_str(name)) };
        VEC_PUSH(&k->names, n);
        int err = weights_open(&n->w);
        if (err < 0) /* a refusal leaves the stored instances, which are enough */
            return err;
    }
    return 0;
}

/* A sync that runs without registrations stores none. */
static bool drains_may_list(const struct drain_cluster *c)
{
    return c->syncs == 0 || c->able_syncs + c->old_syncs > 0;
}

static int drains_ask_sync(struct drain_run *d, struct drained_cluster *k)
{
    int err = drain_cluster_read_syncs(&k->c);

    return err != 0 ? err : drain_cluster_ask(&k->c, &d->target);
}

/* After drains_ask_sync. Without a response, it reads the whole cluster. */
static int drains_read_matches(struct drain_run *d, struct drained_cluster *k)
{
    json_t *names = json_object(), *name;
    size_t i;
    int err = 0;

    json_array_foreach(json_object_get(k->c.answer, "names"), i, name)
    {
        json_object_set_new(names, json_string_value(name), json_true());
    }
    if (!k->c.answer && drains_may_list(&k->c))
        err = drain_cluster_scan(&k->c, &d->target, names);
    if (err == 0)
        err = drains_read_names(d, k, names);
    json_decref(names);
    return err != 0 ? err : drain_cluster_read_records(&k->c);
}

static int drains_find_in_cluster(struct drain_run *d, struct drained_cluster *k)
{
    int err = drains_ask_sync(d, k);

    return err != 0 ? err : drains_read_matches(d, k);
}

/* No sync runs, or the one that was asked has not responded. */
static bool drains_sync_is_silent(const struct drain_cluster *c)
{
    return c->syncs == 0 || (!c->answer && !c->denied && c->old_syncs == 0);
}

/* Only sync changes the stored instances, so they are not read again while it stays silent. */
static int drains_follow_cluster(struct drain_run *d, struct drained_cluster *k)
{
    bool was_silent = drains_sync_is_silent(&k->c);
    size_t syncs = k->c.syncs;
    int err = drains_ask_sync(d, k);

    if (err != 0 || (was_silent && drains_sync_is_silent(&k->c) && k->c.syncs == syncs))
        return err;
    return drains_read_matches(d, k);
}

int drains_unless_hidden(struct drain_run *d, struct drained_cluster *k, int err)
{
    if (err != QUOLL_NO_AUTH)
        return err;
    k->hidden = arena_printf(&d->memory, "cluster left out: this client may not read %s; check --auth", d->err->text);
    return 0;
}

int drains_find_names(struct drain_run *d)
{
    int err = 0;

    CLUSTERS_EACH(k, d)
    {
        err = err == 0 ? drains_unless_hidden(d, k, drains_find_in_cluster(d, k)) : err;
    }
    return err;
}

int drains_follow_names(struct drain_run *d)
{
    CLUSTERS_EACH(k, d)
    {
        int err = drains_unless_hidden(d, k, drains_follow_cluster(d, k));

        if (err != 0)
            return err;
    }
    return 0;
}

bool drains_found_any(const struct drain_run *d)
{
    bool found = false;

    CLUSTERS_EACH(k, d)
    {
        found |= k->names.len > 0;
    }
    return found;
}

/* The hosts of the stored drain with this label; the caller releases them. */
static struct host_set drains_recall(const struct drain_run *d)
{
    struct host_set found = { 0 };

    CLUSTERS_EACH(k, d)
    {
        STRMAP_EACH(slot, &k->c.records)
        {
            const struct rules *all = slot->value;
            for (const struct rule *x = all->items; x && x < all->items + all->len; x++) {
                if (str_ieq(x->target, d->label))
                    host_set_add(&found, slot->key, drain_port(x));
            }
        }
    }
    return found;
}

static int drains_complete_target(struct drain_run *d)
{
    struct listed_endpoints all = { 0 };

    CLUSTERS_EACH(k, d)
    {
        for (size_t i = 0; i < k->names.len; i++)
            for (size_t n = 0; n < k->names.items[i]->w.instances.len; n++)
                VEC_PUSH(&all, k->names.items[i]->w.instances.items[n]);
    }
    bool is_unique = host_set_complete(&d->target, &all);
    VEC_DONE(&all);
    if (is_unique && d->target.hosts.len <= HOST_SET_MAX)
        return 0;
    return failure_set(
        d->err, WEIGHTS_INVALID,
        "ambiguous target: %s is the ID of instances on several hosts, or has over %d addresses; give HOST:PORT",
        d->q->target, HOST_SET_MAX);
}

static size_t drains_certain_hosts(const struct drain_run *d)
{
    size_t count = 0;

    for (size_t i = 0; i < d->target.hosts.len; i++)
        count += !d->target.hosts.items[i].is_guess;
    return count;
}

/* A text is an ID only if no instance has it as a host. The names are those of the final target, or the check for the
 * last instance would miss some. */
static int drains_resolve(struct drain_run *d)
{
    host_set_done(&d->target);
    bool is_host = host_set_parse(d->label, &d->target), is_address = is_host && d->target.hosts.items->ip.family;
    int64_t lookup_ms = MIN(MAX(d->q->wait_ms, (int64_t)LOOKUP_MIN_MS), (int64_t)LOOKUP_MAX_MS);
    bool is_resolved = !is_host || host_set_look_up(&d->target, d->ch, lookup_ms);
    int err = is_host ? drains_find_names(d) : 0;

    d->has_port = is_host && d->target.hosts.items->port;
    struct host_set stored = drains_recall(d);
    if (err == 0 && !drains_found_any(d) && !is_address && (stored.hosts.len == 0 || stored.hosts.items->port)) {
        host_set_done(&d->target);
        d->target.id = x_strdup(d->q->target);
        err = drains_find_names(d);
        d->has_port |= drains_found_any(d);
    }
    size_t searched = drains_certain_hosts(d);
    host_set_done(&stored);
    stored = drains_recall(d);
    d->is_stored = stored.hosts.len > 0;
    for (size_t i = 0; i < stored.hosts.len; i++) {
        host_set_add(&d->target, stored.hosts.items[i].name, stored.hosts.items[i].port);
        d->has_port |= stored.hosts.items[i].port != 0;
    }
    if (d->q->undo && d->is_stored && d->target.id) { /* the ID may be another instance's by now */
        free(d->target.id);
        d->target.id = NULL;
    }
    while (err == 0 && (err = drains_complete_target(d)) == 0 && d->target.hosts.len > searched) {
        searched = d->target.hosts.len;
        err = drains_find_names(d);
    }
    d->adds_hosts = d->target.hosts.len > stored.hosts.len;
    host_set_done(&stored);
    if (d->q->undo && !d->is_stored)
        json_array_append_new(d->warnings, json_sprintf("nothing to undo: no drain has the target %s", d->label));
    if (err != 0 || d->is_stored || drains_found_any(d))
        return err;
    CLUSTERS_EACH(k, d)
    {
        if (k->hidden)
            return failure_set(d->err, WEIGHTS_DENIED, "%s", k->hidden);
    }
    return failure_set(
        d->err, WEIGHTS_NOT_FOUND, "nothing matches %s: no registered instance has this host, address or ID%s; %s",
        d->q->target, is_resolved ? "" : ", and no name server has answered for it",
        d->q->undo
            ? "no drain has this target either. End a weight rule with 'quoll weight NAME TARGET --reset'"
            : "give a host as 'quoll resolve NAME --all -o wide' shows it, and check that quoll sync runs with --registrations");
}

static void drains_add_parents(const struct drain_run *d, bool of_current, struct strs *parents)
{
    CLUSTERS_EACH(k, d)
    {
        bool is_current = k->c.answer || k->c.denied || k->c.old_syncs > 0;
        for (size_t i = 0; i < k->names.len && is_current == of_current; i++)
            for (size_t n = 0; n < k->names.items[i]->w.instances.len; n++)
                registration_add_parent(k->names.items[i]->w.instances.items[n].of, parents);
    }
}

/* Does a running sync read each znode below which a matching name is registered? */
static bool drains_are_current(const struct drain_run *d)
{
    struct strs parents = { 0 };

    drains_add_parents(d, true, &parents);
    size_t current = parents.len;
    drains_add_parents(d, false, &parents);
    bool all = parents.len == current;
    strs_done(&parents);
    return all;
}

/* Returns 0 once drains_are_current. */
static int drains_await_sync(struct drain_run *d, int64_t start_ms)
{
    do {
        int64_t end_ms = MIN(d->end_ms, start_ms + PATIENCE_SHORT);

        CLUSTERS_EACH(k, d)
        {
            if (k->c.able_syncs > 0)
                end_ms = d->end_ms;
        }
        if (clock_mono_ms() >= end_ms) {
            d->refusal = json_pack("{s:s,s:s}", "cause", "drain_needs_sync", "target", d->label);
            return failure_set(
                d->err, WEIGHTS_NO_SYNC,
                "no sync answers: it is unknown whether %s has a name's last ready instance, so nothing was changed; start quoll sync or see its log",
                d->label);
        }
        drains_note_wait(d, "no sync answers, so nothing is stored yet");
        channel_pause(d->ch, SYNC_POLL_MS);
        channel_restart_timeout(d->ch);
        int err = drains_follow_names(d);
        if (err != 0)
            return err;
    } while (!drains_are_current(d));
    return 0;
}

/* Programs withdraw without sync. So a new drain needs a current list of the other instances, which only a sync keeps. */
static int drains_resolve_current(struct drain_run *d)
{
    for (int64_t start_ms = clock_mono_ms();;) {
        int err = drains_resolve(d);

        if (err != 0 || d->q->undo || d->q->force || !d->adds_hosts || drains_are_current(d))
            return err;
        err = drains_await_sync(d, start_ms);
        if (err != 0)
            return err;
    }
}

/* ---- changing ---- */

struct drain_change {
    struct VEC(struct quoll_op) ops;
    struct VEC(struct drained_cluster *) owners; /* of each op */
    json_t *emptied;                             /* its keys are the ports that would have no ready instance */
    struct rule stored;                          /* see drains_note_stored */
    int64_t time_ms;                             /* of the new records */
};

static void change_add(struct drain_change *change, struct drained_cluster *k, struct quoll_op op)
{
    VEC_PUSH(&change->ops, op);
    VEC_PUSH(&change->owners, k);
}

/* Returns whether the record has changed. A repeated drain keeps its author and time, unless it has another reason. */
static bool drains_edit_host(const struct drain_run *d, const struct host_entry *h, int64_t time_ms, struct rules *all)
{
    bool changed = false;

    for (size_t i = all->len; i-- > 0;) {
        const struct rule *x = &all->items[i];
        if (!str_ieq(x->target, d->label) || drain_port(x) != h->port)
            continue;
        if (!d->q->undo && !drains_replaces(d, x))
            return false;
        rules_remove_at(all, i);
        changed = true;
    }
    if (!d->q->undo)
        rules_add(all, &(struct rule){ .kind = RULE_DRAIN,
                                       .target = (char *)d->label,
                                       .hosts.hosts = { (struct host_entry *)h, 1 },
                                       .by = (char *)d->q->by,
                                       .reason = (char *)d->q->reason,
                                       .time_ms = time_ms });
    return changed || !d->q->undo;
}

static int drains_edit_records(struct drain_run *d, struct drained_cluster *k, struct drain_change *change)
{
    struct drain_cluster *c = &k->c;

    for (const struct host_entry *h = d->target.hosts.items; h < d->target.hosts.items + d->target.hosts.len; h++) {
        const char *path = arena_printf(&d->memory, "%s/%s", c->dir, h->name);
        struct rules *all = strmap_get_s(&c->records, h->name);
        bool exists = all != NULL;

        for (size_t i = 0; i < c->unreadable.len; i++)
            if (strcmp(c->unreadable.items[i], h->name) == 0)
                return failure_set(
                    d->err, WEIGHTS_UNREADABLE,
                    "drain unreadable: %s is denied by an ACL, malformed or of a later release; correct or delete it",
                    path);
        if (!exists)
            strmap_set_s(&c->records, h->name, all = x_calloc(1, sizeof(*all)));
        bool changed = drains_edit_host(d, h, change->time_ms, all);
        if (all->len > DRAINS_PER_HOST_MAX)
            return failure_set(d->err, WEIGHTS_INVALID, "too many drains: the limit is %d for a host; undo unused ones",
                               DRAINS_PER_HOST_MAX);
        if (changed && (change->owners.len == 0 || change->owners.items[change->owners.len - 1] != k))
            change_add(change, k, (struct quoll_op){ QUOLL_OP_SET, c->dir, "", .version = c->version });
        if (changed && exists)
            change_add(change, k, (struct quoll_op){ QUOLL_OP_DELETE, path, .version = -1 });
        if (all->len == 0)
            rules_free(strmap_del_s(&c->records, h->name));
        else if (changed) {
            char *text = drains_encode(all);
            change_add(change, k,
                       (struct quoll_op){ QUOLL_OP_CREATE, path, arena_strdup(&d->memory, buf_str(text)), strlen(text),
                                          .acls = c->acl.items, .acl_count = c->acl.len });
            free(text);
        }
    }
    return 0;
}

static int drains_edit_cluster(struct drain_run *d, struct drained_cluster *k, struct drain_change *change)
{
    json_t *before = json_array(), *sum;
    size_t first = change->ops.len;
    const char *port;

    for (size_t i = 0; i < k->names.len; i++)
        json_array_append_new(before, weights_by_port(&k->names.items[i]->w, WEIGHTS_CERTAIN));
    int err = drains_edit_records(d, k, change);
    for (size_t i = 0; i < k->names.len && change->ops.len > first && !d->q->force; i++) {
        const struct weights *w = &k->names.items[i]->w;
        json_t *after = weights_by_port(w, WEIGHTS_CERTAIN);
        json_object_foreach(json_array_get(before, i), port, sum)
        {
            if (!json_object_get(after, port))
                json_object_set_new(change->emptied, arena_printf(&d->memory, "%s:%s", w->q->name, port), json_true());
        }
        if (w->version >= 0)
            change_add(change, k, (struct quoll_op){ QUOLL_OP_CHECK, w->record, .version = w->version });
        json_decref(after);
    }
    json_decref(before);
    return err;
}

/* A multi cannot check that a name still has no record of rules, so this is read last. */
static int drains_read_first_rules(struct drain_run *d, struct drained_cluster *k)
{
    const char *parent = arena_printf(&d->memory, "%s/" SYNC_WEIGHTS, k->c.base);
    struct strs records = { 0 };
    int err = k->names.len > 0 ? channel_list(d->ch, parent, &records) : 0;

    err = err == 0 ? 0 : failure_set(d->err, err, "%s", parent);
    for (size_t i = 0; i < k->names.len; i++) {
        struct weights *w = &k->names.items[i]->w;
        for (size_t n = 0; n < records.len && err >= 0 && w->version < 0 && w->record; n++)
            err = strcmp(records.items[n], w->record) == 0 ? weights_read(w) : err;
    }
    strs_done(&records);
    return MIN(err, 0);
}

/* A cluster that this client may not change matters only if it lists the host, or has the drain that is undone. */
static int drains_edit(struct drain_run *d, struct drain_change *change)
{
    int err = 0;

    CLUSTERS_EACH(k, d)
    {
        size_t first = change->ops.len;

        if (err != 0 || k->hidden || !(d->q->undo || drains_may_list(&k->c)))
            continue;
        err = d->q->undo && k->c.version < 0 ? 0 : drain_cluster_prepare(&k->c);
        err = err == 0 ? drain_cluster_read_records(&k->c) : err;
        err = err == 0 && !d->q->undo ? drains_read_first_rules(d, k) : err;
        drains_note_stored(d, &k->c, &change->stored);
        if (err == 0 && (!k->c.denied || d->q->undo || k->names.len > 0))
            err = drains_edit_cluster(d, k, change);
        if (err == 0 && k->c.denied && (change->ops.len > first || k->names.len > 0))
            err =
                failure_set(d->err, WEIGHTS_DENIED,
                            "permission denied: cannot write %s; with --auth, add an identity of sync's --drain-writer "
                            "(sync.drainWriters in the Helm chart), or that of quoll sync",
                            k->c.dir);
    }
    if (err == 0)
        err = drains_check_stored(d, &change->stored);
    return err != 0 ? err : drains_check_emptied(d, change->emptied);
}

/* *ret_again: another attempt may succeed. It also finds out whether a lost request was applied. */
static int drains_send(struct drain_run *d, const struct drain_change *change, bool *ret_again)
{
    struct channel_reply *r = channel_reply_new(d->ch);
    int err = channel_wait(r, quoll_multi(d->ch->client, change->ops.items, change->ops.len, channel_on_reply, r));
    size_t failed = r->failed_step < change->ops.len ? r->failed_step : 0;
    bool is_new_denial = err == QUOLL_NO_AUTH && !change->owners.items[failed]->c.denied;

    channel_reply_free(r);
    change->owners.items[failed]->c.denied |= is_new_denial;
    *ret_again = is_new_denial || err == QUOLL_BAD_VERSION || err == QUOLL_NODE_EXISTS || err == QUOLL_NO_NODE ||
                 channel_may_retry(err);
    int reread = *ret_again && change->ops.items[failed].type == QUOLL_OP_CHECK ? drains_find_names(d) : 0;
    *ret_again &= reread == 0;
    return err == 0 || reread != 0 ? reread : failure_set(d->err, err, "%s", change->ops.items[failed].path);
}

static void drains_note_outcome(struct drain_run *d, const struct drain_change *change)
{
    const struct rule *before = &change->stored;
    bool is_kept = before->target && !drains_replaces(d, before);

    if (d->q->undo)
        return;
    d->stored_ms = is_kept ? before->time_ms : change->time_ms;
    if (before->target && !is_kept && before->reason[0] && d->q->shown_ms != before->time_ms)
        json_array_append_new(d->warnings, json_sprintf("reason replaced: %s had drained %s for the reason '%s'",
                                                        before->by, d->label, before->reason));
}

static int drains_store(struct drain_run *d)
{
    int64_t end_ms = MAX(d->end_ms, clock_mono_ms() + STORE_MIN_MS);

    for (;;) {
        struct drain_change change = { .emptied = json_object(), .time_ms = clock_wall_ms() };
        bool again = false;
        int err = drains_edit(d, &change);

        if (err == 0 && change.ops.len > 0)
            err = drains_send(d, &change, &again);
        if (err == 0)
            drains_note_outcome(d, &change);
        VEC_DONE(&change.ops);
        VEC_DONE(&change.owners);
        json_decref(change.emptied);
        if (!again || clock_mono_ms() >= end_ms)
            return err;
        channel_pause(d->ch, (int64_t)(process_seed() % CONFLICT_PAUSE_MS));
        channel_restart_timeout(d->ch);
    }
}

/* ---- the whole ---- */

static bool drains_text_is_valid(const char *text)
{
    json_t *utf8 = json_string(text);
    bool valid = utf8 && strlen(text) <= RULE_TEXT_MAX;

    json_decref(utf8);
    return valid;
}

static int drains_check_request(struct drain_run *d)
{
    const struct drains_request *q = d->q;

    if (!q->target[0] || strpbrk(q->target, "=/") || !drains_text_is_valid(q->target))
        return failure_set(
            d->err, WEIGHTS_INVALID,
            "invalid target '%s': expected HOST, HOST:PORT or an instance's ID; for a label, use 'quoll weight'",
            q->target);
    if (q->reason && !drains_text_is_valid(q->reason))
        return failure_set(d->err, WEIGHTS_INVALID, "invalid reason: expected up to %d bytes of UTF-8", RULE_TEXT_MAX);
    char *host = rule_target(q->target), *label = host ? host_without_localhost(host) : x_strdup(q->target);
    d->label = arena_strdup(&d->memory, buf_str(label));
    free(label);
    free(host);
    return 0;
}

/* A server that lags could show an instance as ready that another command has drained, or hide a drain. */
static int drains_open_clusters(struct drain_run *d)
{
    const char *given = d->q->root ? d->q->root : REGISTRY_ROOT_DEFAULT;
    const char *root =
        arena_strdup(&d->memory, buf_of(given, strlen(given) - (given[0] && given[1] && str_has_suffix(given, "/"))));
    struct strs bases = { 0 };
    int err = channel_sync(d->ch);

    err = err == 0 ? channel_list(d->ch, root, &bases) : err;
    strs_sort(&bases);
    for (size_t i = 0; i < bases.len && err == 0; i++) {
        int found = channel_stat(d->ch, arena_printf(&d->memory, "%s/" REGISTRY_LEADER, bases.items[i]), NULL);
        if (found == QUOLL_NO_NODE)
            found = channel_stat(d->ch, arena_printf(&d->memory, "%s/" REGISTRY_DRAINS, bases.items[i]), NULL);
        err = found == QUOLL_NO_NODE || found == QUOLL_NO_AUTH ? 0 : found;
        if (found == QUOLL_NO_NODE || strchr(strrchr(bases.items[i], '/'), ','))
            continue; /* no sync has written it, or no reader can name it */
        struct drained_cluster k = { 0 };
        drain_cluster_init(&k.c, d->ch, bases.items[i], d->err);
        VEC_PUSH(&d->clusters, k);
    }
    strs_done(&bases);
    return err == 0 ? 0 : failure_set(d->err, err, "%s", root);
}

int drains_run(struct channel *ch, const struct drains_request *q, json_t **ret, struct failure *err)
{
    struct drain_run d = { ch, q, err, .warnings = json_array(), .end_ms = clock_mono_ms() + q->wait_ms };
    int rc = q->target ? drains_check_request(&d) : 0;

    rc = rc == 0 ? drains_open_clusters(&d) : rc;
    if (q->target) {
        rc = rc == 0 ? drains_resolve_current(&d) : rc;
        rc = rc == 0 ? drains_store(&d) : rc;
    }
    if (rc == 0)
        rc = q->target ? drains_await_effect(&d, ret) : drains_list(&d, ret);
    else if (d.refusal)
        *ret = d.refusal;
    CLUSTERS_EACH(k, &d)
    {
        drains_drop_names(k);
        drain_cluster_done(&k->c);
    }
    VEC_DONE(&d.clusters);
    host_set_done(&d.target);
    json_decref(d.warnings);
    json_decref(d.ignored);
    arena_done(&d.memory);
    return rc;
}
