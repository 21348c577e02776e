/* own_rules.c - see own_rules.h. */
#include "own_rules.h"

#include "registry/weight_rules.h"

char *own_rule_path(enum own_record_kind kind, const char *base, const char *node, const char *address)
{
    char *name = kind == OWN_DRAINS ? host_canonical(address) : own_instance_service(node);
    char *path = x_asprintf("%s/%s/%s", base, kind == OWN_DRAINS ? REGISTRY_DRAINS : REGISTRY_WEIGHTS, name);

    free(name);
    return path;
}

static struct own_rule own_rule_of(const struct rule *rule, const struct own_instance *instance)
{
    if (!rule || (rule->weight > 0 && !instance->is_weightless))
        return (struct own_rule){ .effect = EFFECT_NONE };
    if (rule->kind == RULE_DRAIN)
        return (struct own_rule){
            .effect = EFFECT_WITHDRAWS,
            .text = x_asprintf("target '%s', by '%s', reason '%s'", rule->target, rule->by, rule->reason),
        };
    return (struct own_rule){
        .effect = rule->weight == 0 ? EFFECT_WITHDRAWS : EFFECT_RESTORES,
        .text = x_asprintf("weight %lld for target '%s', by '%s'", (long long)rule->weight, rule->target, rule->by),
    };
}

int own_rule_decode(enum own_record_kind kind, struct buf record, const struct own_instance *instance,
                    const char *address, struct own_rule *ret)
{
    char *host = host_canonical(address);
    struct rule_subject self = {
        .host = host, .ports = { instance->port }, .port_count = 1, .labels = instance->labels
    };
    struct weight_rules all = { 0 };
    int rc = kind == OWN_DRAINS ? drains_decode(host, record, &all.list) : rules_decode(record, &all);

    (void)ip_parse(host, &self.ip); /* it may be a name */
    if (rc == 0)
        *ret = own_rule_of(rules_lowest(&all.list, &self), instance);
    rules_done(&all);
    free(host);
    return rc;
}
