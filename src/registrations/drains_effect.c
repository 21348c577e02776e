/* drains_effect.c - waits until a stored change of drains has taken effect, or says what remains. */
#include "drains_internal.h"

#include "base/clock.h"
#include "base/str.h"
#include "direct_callers.h"
#include "registrations/sync_source.h"

enum {
    EFFECT_POLL_MS = 50,
    /* A template waits 400 ms for further changes, and then its program has to reload. */
    EFFECT_READERS_MS = 1000,
};

struct effect {
    struct drain_run *d;
    json_t *remaining, *warnings; /* their keys are the lines */
    json_t *registered, *dubbo;   /* from all answers */
    enum patience patience;       /* the longest */
    bool is_incomplete;
};

static void effect_note(json_t *lines, const char *fmt, ...) PRINTF_LIKE(2, 3);
static void effect_note(json_t *lines, const char *fmt, ...)
{
    va_list ap;

    va_start(ap, fmt);
    json_t *line = json_vsprintf(fmt, ap);
    va_end(ap);
    json_object_set_new(lines, line ? json_string_value(line) : fmt, json_true());
    json_decref(line);
}

/* Returns the lines to add to. */
static json_t *effect_lacks(struct effect *x, enum patience patience, bool only_for_frameworks)
{
    x->patience = MAX(x->patience, patience);
    x->is_incomplete |= !only_for_frameworks;
    return x->remaining;
}

/* ---- the registry ---- */

/* Returns whether the stored instance has yet to follow the undoing. */
static bool effect_of_undo(struct effect *x, const struct drain_cluster *c, const struct weights *w,
                           const struct listed_endpoint *e, const char *address)
{
    bool is_stored_drained = e->rule && strcmp(e->rule, RULE_OF_DRAIN) == 0;
    const struct rule *other = rules_find_drain(&c->records, e);

    if (other)
        effect_note(drain_port(other) && !x->d->has_port ? x->warnings : effect_lacks(x, PATIENCE_NONE, false),
                    "still drained: another drain covers %s of %s; to end it, run 'quoll drain %s --undo'", address,
                    w->q->name, other->target);
    else if (is_stored_drained && !c->answer)
        return true;
    else if (is_stored_drained)
        effect_note(effect_lacks(x, PATIENCE_FULL, false),
                    "not back yet: %s of %s; see the logs of its program and of sync", address, w->q->name);
    else if (e->state == ENDPOINT_DRAINED && e->rule)
        effect_note(x->warnings, "still drained: the rule %s gives %s weight 0; see 'quoll weight %s'", e->rule,
                    address, w->q->name);
    else if (e->state != ENDPOINT_READY)
        effect_note(x->warnings, "instance not ready: %s of %s gets no calls yet", address, w->q->name);
    return false;
}

static bool effect_has_front(const struct weights *w, const struct listed_endpoint *pod)
{
    return pod->of->service && pod->of->readers && !listed_is_front(pod) &&
           !readers_include(pod->of->readers, READERS_OUTSIDE) && weights_front_gets_calls(w, pod->of->service);
}

char *drains_explain_front(const struct weights *w, const struct listed_endpoint *e)
{
    if (e->state != ENDPOINT_DRAINED || !effect_has_front(w, e))
        return NULL;
    char *address = weights_address(e);
    char *line = x_asprintf(
        "drain ignored by Kubernetes: the node ports or load balancers of %s still reach the pod %s; make it not ready",
        e->of->service, address);
    free(address);
    return line;
}

/* Returns whether a stored instance has yet to follow. */
static bool effect_of_name(struct effect *x, const struct drain_cluster *c, const struct weights *w)
{
    bool lags = false;

    for (size_t i = 0; i < w->instances.len; i++) {
        const struct listed_endpoint *e = &w->instances.items[i];
        if (!host_set_matches(&x->d->target, e))
            continue;
        char *address = weights_address(e);
        lags |= x->d->q->undo ? effect_of_undo(x, c, w, e, address) : endpoint_may_get_calls(e->state);
        char *front = x->d->q->undo ? NULL : drains_explain_front(w, e);
        if (front)
            effect_note(effect_lacks(x, PATIENCE_NONE, true), "%s", front);
        free(front);
        free(address);
    }
    return lags;
}

static void effect_merge_answer(struct effect *x, json_t *answer)
{
    const char *name;
    json_t *state;

    json_object_update(x->registered, json_object_get(answer, "registered"));
    json_object_foreach(json_object_get(answer, "dubbo"), name, state)
    { /* one cluster's sync writes the rule for all */
        const json_t *known = json_object_get(x->dubbo, name);
        if (!known || json_string_length(known) > 0 || (json_is_string(state) && json_string_length(state) == 0))
            json_object_set(x->dubbo, name, state);
    }
}

static void effect_of_cluster(struct effect *x, const struct drained_cluster *k)
{
    const struct drain_cluster *c = &k->c;
    bool lags = false, is_concerned = k->names.len > 0;

    for (size_t i = 0; i < k->names.len; i++)
        lags |= effect_of_name(x, c, &k->names.items[i]->w);
    effect_merge_answer(x, c->answer);
    if (k->hidden)
        effect_note(effect_lacks(x, PATIENCE_NONE, false), "%s", k->hidden);
    else if (c->old_syncs > 0 && is_concerned && !x->d->q->undo)
        effect_note(
            effect_lacks(x, PATIENCE_NONE, false),
            "sync too old: an instance of quoll sync for the cluster %s ignores drains; upgrade all to 0.9.0 or later",
            c->name);
    else if (c->able_syncs == 0 && is_concerned && (lags || !x->d->q->undo))
        effect_note(effect_lacks(x, PATIENCE_SHORT, false),
                    "no sync runs: the cluster %s lists %s; start its quoll sync", c->name, x->d->label);
    else if (c->denied && c->able_syncs > 0 && !is_concerned)
        effect_note(x->warnings, "cluster left out: this client may not write %s, and the cluster does not list %s",
                    c->dir, x->d->label);
    else if (lags || (c->able_syncs > 0 && c->old_syncs == 0 && !c->answer))
        effect_note(effect_lacks(x, PATIENCE_FULL, false),
                    "not applied yet: the sync of the cluster %s has not confirmed the change; see its log", c->name);
}

/* ---- callers that read the registrations ---- */

static void effect_of_registration(const char *path, enum registrant by, void *data)
{
    struct effect *x = data;
    const char *name = json_string_value(json_object_get(x->registered, path));
    const json_t *rule = json_object_get(x->dubbo, name);

    if (by == REGISTRANT_DUBBO && json_is_null(rule))
        effect_note(effect_lacks(x, PATIENCE_FULL, false),
                    "not applied yet: sync has not written the rule for Dubbo's consumers of %s; see its log", name);
    else if (x->d->q->undo || (by == REGISTRANT_DUBBO && rule && json_string_length(rule) == 0))
        return;
    else if (by == REGISTRANT_DUBBO)
        effect_note(effect_lacks(x, PATIENCE_NONE, true), "drain ignored by %s of %s: %s; %s", registrant_callers(by),
                    name, rule ? json_string_value(rule) : "see the log of sync", registrant_remedy(by));
    else
        effect_note(by == REGISTRANT_PLAIN
                        ? x->warnings
                        : effect_lacks(x, by == REGISTRANT_QUOLL ? PATIENCE_SHORT : PATIENCE_NONE, true),
                    REGISTRANT_IGNORES_DRAIN, registrant_callers(by), path, registrant_remedy(by));
}

static int effect_of_registrations(struct effect *x)
{
    struct strs znodes = { 0 };
    const char *znode, *address;
    json_t *name, *rule;

    json_object_foreach(x->d->q->undo ? x->dubbo : NULL, address, rule)
    {
        if (strchr(address, ':') && json_string_length(rule) > 0) /* the sync of any cluster may yet remove it */
            effect_note(effect_lacks(x, PATIENCE_SHORT, false),
                        "still drained for Dubbo: %s gives %s weight 0; edit or delete it, and check other interfaces",
                        json_string_value(rule), address);
    }
    json_object_foreach(x->registered, znode, name)
    {
        strs_add(&znodes, znode);
    }
    int err = registrants_read(x->d->ch, &znodes, effect_of_registration, x, x->d->err);
    if (err == QUOLL_NO_AUTH && !x->d->q->undo) /* sync may read more than this client */
        effect_note(effect_lacks(x, PATIENCE_SHORT, true),
                    "drain may be ignored: %s is still registered, and this client may not read it; check --auth",
                    x->d->err->text);
    strs_done(&znodes);
    return err == QUOLL_NO_AUTH ? 0 : err;
}

/* ---- the whole ---- */

static json_t *effect_lines(json_t *keys, json_t *array)
{
    const char *line;
    json_t *unused;

    json_object_foreach(keys, line, unused)
    {
        json_array_append_new(array, json_string(line));
    }
    return array;
}

static void effect_pause(struct channel *ch, int64_t ms)
{
    for (int64_t end_ms = clock_mono_ms() + ms; clock_mono_ms() < end_ms;)
        channel_pause(ch, end_ms - clock_mono_ms());
    channel_restart_timeout(ch);
}

int drains_await_effect(struct drain_run *d, json_t **ret)
{
    for (int64_t start_ms = clock_mono_ms();; effect_pause(d->ch, EFFECT_POLL_MS + (clock_mono_ms() - start_ms) / 10)) {
        struct effect x = { d, json_object(), json_object(), json_object(), json_object() };
        int err = drains_follow_names(d);

        CLUSTERS_EACH(k, d)
        {
            effect_of_cluster(&x, k);
        }
        if (!drains_found_any(d))
            effect_note(x.warnings, "no instance is registered at %s now", d->label);
        err = err == 0 ? effect_of_registrations(&x) : err;
        bool is_over = err != 0 || clock_mono_ms() >= MIN(d->end_ms, start_ms + x.patience);
        if (is_over && err == 0) {
            const char *effect = x.is_incomplete                 ? "incomplete"
                                 : json_object_size(x.remaining) ? "ignored"
                                                                 : "complete";
            *ret =
                json_pack("{s:s,s:s,s:o,s:o,s:O}", "target", d->label, "effect", effect, "instances",
                          drains_instances_json(d, &d->target, NULL, NULL), "remaining",
                          effect_lines(x.remaining, json_array()), "warnings", effect_lines(x.warnings, d->warnings));
            if (!d->q->undo)
                json_object_set_new(*ret, "time", json_integer(d->stored_ms));
            effect_pause(d->ch, d->q->undo || x.is_incomplete ? 0 : EFFECT_READERS_MS);
        }
        if (!is_over)
            drains_note_wait(d, json_object_iter_key(json_object_iter(x.remaining)));
        json_decref(x.remaining);
        json_decref(x.warnings);
        json_decref(x.registered);
        json_decref(x.dubbo);
        if (is_over)
            return err;
    }
}
