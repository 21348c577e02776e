/* stored_rules.c - see stored_rules.h. */
#include "registrations/stored_rules.h"

#include "client/inside.h"

bool stored_rules_read(struct gathering *g, const quoll_cache *cache, const char *record)
{
    const struct quoll_cache_node *node = quoll_cache_get(cache, record);
    bool readable = node ? rules_decode(buf_of(node->data, node->data_len), &g->memory->rules) == 0
                         : !cache_is_refused(cache, record);

    if (!readable)
        gather_note(
            g,
            x_asprintf(
                "weight rules unreadable: %s is denied by an ACL, malformed or of a later release; the last rules still apply",
                record));
    else if (!node)
        rules_done(&g->memory->rules);
    g->has_converted_rules = rules_convert(&g->memory->rules, &g->registrations) && readable;
    return readable;
}

/* NULL: it is not the slice of one registration or joined endpoint. */
static struct slice *stored_slice(const struct quoll_cache_node *node)
{
    struct slice *s;

    if (slice_decode("slice", node->data, node->data_len, &s, NULL) < 0)
        return NULL;
    if (s->endpoint_count == 1 && s->port_count > 0 && s->endpoints->registration)
        return s;
    slice_free(s);
    return NULL;
}

static void stored_recover_one(const struct quoll_cache_node *node, void *rules)
{
    struct slice *s = stored_slice(node);

    if (!s)
        return;
    const struct endpoint_registration *r = s->endpoints->registration;
    char *path = rule_service_path(r->service);
    bool by_join = strcmp(r->rule, r->service) == 0;
    struct rule rule = { .kind = by_join ? RULE_JOIN : RULE_WEIGHT,
                         .target = (char *)r->rule,
                         .weight = r->full_weight ? r->full_weight : r->weight };

    if (r->rule[0] && strcmp(r->rule, RULE_OF_DRAIN) != 0 && (!by_join || (path && (r->readers & READERS_CLUSTER))))
        rules_set(rules, &rule);
    if (path && !rules_find(rules, r->service)) /* unless a pod shows its effect */
        rules_set(rules,
                  &(struct rule){ .kind = RULE_JOIN, .target = (char *)r->service, .weight = r->registered_weight });
    free(path);
    slice_free(s);
}

void stored_rules_recover(struct weight_rules *rules, const quoll_cache *cache, const char *service)
{
    if (!rules->ns)
        quoll_cache_children(cache, service, stored_recover_one, rules);
}

struct stored_join {
    struct gathering *g;
    const struct rule *rule;
    unsigned readers;
};

static void stored_join_one(const struct quoll_cache_node *node, void *data)
{
    const struct stored_join *join = data;
    struct slice *s = stored_slice(node);

    if (!s)
        return;
    if (strcmp(s->endpoints->registration->service, join->rule->target) == 0 &&
        readers_include(endpoint_readers(s->endpoints), join->readers)) {
        struct listed_endpoint e = listed_from_stored(s->endpoints, s->ports, s->port_count);
        e.of->only_lends = !(join->readers & READERS_CLUSTER) && !listed_is_front(&e);
        e.of->weight = join->rule->weight;
        e.of->readers &= join->readers;
        gather_joined(join->g, e.of, &e.ip, 1);
    }
    slice_free(s);
}

void stored_rules_join(struct gathering *g, const struct rule *rule, const quoll_cache *cache, const char *service,
                       unsigned readers)
{
    quoll_cache_children(cache, service, stored_join_one, &(struct stored_join){ g, rule, readers });
}
