/* weights_target.c - which instances the target of a rule means, and whom the rule does not reach. */
#include "base/clock.h"
#include "base/str.h"
#include "direct_callers.h"
#include "weights_internal.h"

enum { DUBBO_WAIT_MS = 2000, LOOKUP_WAIT_MS = 2000 };

static bool weights_has_instance(const struct weights *w, const struct host_set *t)
{
    for (size_t i = 0; i < w->instances.len; i++)
        if (host_set_matches(t, &w->instances.items[i]))
            return true;
    return false;
}

/* Its registered name covers all its addresses. */
static char *weights_instance_target(const struct listed_endpoint *e)
{
    return e->of->host[0] ? rule_host_port(e->of->host, e->of->ports[0].port) : weights_address(e);
}

/* A record cannot hold an ID, because 0.8.0 would refuse all its rules. */
int weights_translate_target(struct weights *w)
{
    struct host_set host = { 0 }, id = { .id = x_strdup(w->q->target) };
    bool is_host = w->target && host_set_parse(w->target, &host);
    char *better = NULL;
    char *service = w->target ? rule_service_path(w->target) : NULL; /* a join comes first */

    if (w->target && (!is_host || service || rules_find(&w->rules, w->target) || weights_has_instance(w, &host)))
        better = x_strdup(w->target);
    for (size_t i = 0; i < w->instances.len && !better; i++)
        if (host_set_matches(&id, &w->instances.items[i]))
            better = weights_instance_target(&w->instances.items[i]);
    better = !better && is_host ? host_without_localhost(w->target) : better;
    free(service);
    host_set_done(&host);
    host_set_done(&id);
    free(w->target);
    w->target = better ? rule_target(better) : NULL;
    free(better);
    return w->target ? 0 : weights_refuse_target(w->q, w->err);
}

/* One registered name may stand for a pool of servers, which scripts weigh by their addresses. So unlike a drain, a rule
 * for an address covers no other one. A sync of 0.8.0 matches only the text. */
void weights_expand_target(struct weights *w, struct rule *rule)
{
    if (w->also.hosts.len == 0 && !strchr(w->target, '=') && host_set_parse(w->target, &w->also) &&
        !w->also.hosts.items->ip.family && drain_cluster_read_syncs(&w->cluster) == 0 && w->cluster.old_syncs == 0) {
        if (!weights_has_instance(w, &w->also)) /* then a failure leaves the warning that nothing matches */
            (void)host_set_look_up(&w->also, w->ch, LOOKUP_WAIT_MS);
        (void)host_set_complete(&w->also, &w->instances);
    }
    if (w->also.hosts.len > 1) /* the first one is the target itself */
        rule->hosts = w->also;
}

/* ---- whom it does not reach ---- */

static void weights_note_registrant(const char *znode, enum registrant r, void *kinds)
{
    *(unsigned *)kinds |= 1U << r;
}

/* Only sync knows whether it has written the rule that Dubbo's consumers follow. warnings may be NULL. */
static int weights_explain_dubbo(struct weights *w, const struct listed_endpoint *provider, json_t *warnings)
{
    const char *name = arena_printf(&w->memory, "%s.%s", strrchr(w->record, '/') + 1, w->ns);
    int64_t end_ms = clock_mono_ms() + DUBBO_WAIT_MS;
    char address[IP_TEXT_MAX];
    struct host_set t = { 0 };
    const json_t *state;
    int err = drain_cluster_read_syncs(&w->cluster);

    ip_format(&provider->ip, address);
    host_set_add(&t, address, provider->of->ports[0].port);
    do {
        err = err == 0 ? drain_cluster_ask(&w->cluster, &t) : err;
        state = json_object_get(json_object_get(w->cluster.answer, "dubbo"), name);
    } while (err == 0 && json_is_null(state) && clock_mono_ms() < end_ms);
    host_set_done(&t);
    w->dubbo_follows = json_is_string(state) && json_string_length(state) == 0;
    if (!w->dubbo_follows && warnings)
        json_array_append_new(warnings,
                              json_sprintf("rule ignored by Dubbo's consumers: %s",
                                           json_is_string(state)
                                               ? json_string_value(state)
                                               : "no sync of 0.9.0 or later has confirmed their weight rule"));
    return err == QUOLL_NO_AUTH ? 0 : err;
}

static void weights_explain_addresses(const struct weights *w, const struct rule *rule, json_t *warnings)
{
    const struct listed_endpoint *end = w->instances.items + w->instances.len;

    for (const struct listed_endpoint *e = w->instances.items; e < end; e++) {
        if (!e->of->host[0] || !e->of->znode || !rule_matches(rule, e))
            continue;
        for (const struct listed_endpoint *other = w->instances.items; other < end; other++)
            if (other->of->znode && strcmp(other->of->znode, e->of->znode) == 0 && !rule_matches(rule, other)) {
                json_array_append_new(
                    warnings,
                    json_sprintf(
                        "rule only for one address: the instance has others, which keep their weight; to cover all, give the target %s",
                        e->of->host));
                return;
            }
    }
}

int weights_explain_rule(struct weights *w, const struct rule *rule, json_t *warnings)
{
    const struct listed_endpoint *provider = NULL;
    unsigned kinds = 0;
    struct strs znodes = { 0 };
    bool is_overruled = false;

    for (const struct listed_endpoint *e = w->instances.items; e < w->instances.items + w->instances.len; e++) {
        struct listed_endpoint applied = *e;
        if (!rule_matches(rule, e) || listed_is_front(e))
            continue;
        rules_apply(&w->rules, &applied);
        if (!is_overruled && applied.weight < rule->weight) {
            char *address = weights_address(e);
            bool is_drain = strcmp(applied.rule, RULE_OF_DRAIN) == 0;
            json_array_append_new(
                warnings, json_sprintf("rule overruled: the lowest weight applies, and %s gives %s a lower one; %s",
                                       is_drain ? "a drain" : applied.rule, address,
                                       is_drain ? "see 'quoll drain'" : "reset that rule"));
            is_overruled = true;
            free(address);
        }
        if (e->of->znode && e->of->state != ENDPOINT_NOT_READY) {
            strs_add(&znodes, e->of->znode);
            provider = e;
        }
    }
    weights_explain_addresses(w, rule, warnings);
    int err = registrants_read(w->ch, &znodes, weights_note_registrant, &kinds, w->err);
    for (enum registrant r = REGISTRANT_CURATOR; r <= REGISTRANT_OTHER; r++)
        if ((kinds & 1U << r) && r != REGISTRANT_DUBBO)
            json_array_append_new(
                warnings,
                json_sprintf("rule ignored by %s: they read the registration directly; to drain the instance, %s",
                             registrant_callers(r), registrant_remedy(r)));
    err = err == QUOLL_NO_AUTH ? 0 : err;
    strs_done(&znodes);
    if (err == 0 && provider && (kinds & 1U << REGISTRANT_DUBBO))
        return weights_explain_dubbo(w, provider, warnings);
    return err == 0 && w->view.dubbo_copies > 0 && w->instances.len > 0
               ? weights_explain_dubbo(w, w->instances.items, NULL)
               : err;
}
