/* weight_rules.c - see weight_rules.h. */
#include "registry/weight_rules.h"

#include "base/str.h"

enum { RULES_SCHEMA = 1 };

/* A stored weight is at most WEIGHT_MAX, and counts `unit` times. Release 0.9.0 knows the unit only as the end of the
 * author, and drops unknown members when it changes a record. So both are written. A rule with neither is unscaled. */
#define AUTHOR_UNIT_1   " (v2)"
#define AUTHOR_UNIT_100 " (v2 x100)"

const struct rule *rules_choose(const struct weight_rules *rules, const struct rule_subject *s)
{
    if (!rules)
        return NULL;
    const struct rule *drain = drains_find(rules->drains, s);
    return drain ? drain : rules_lowest(&rules->list, s);
}

/* ---- the list ---- */

bool rule_weight_is_valid(int64_t weight)
{
    if (weight <= WEIGHT_MAX)
        return weight >= 0;
    return weight <= RULE_WEIGHT_MAX && weight % WEIGHT_DEFAULT == 0;
}

struct rule *rules_find(const struct weight_rules *rules, const char *target)
{
    for (size_t i = 0; i < rules->list.len; i++)
        if (strcmp(rules->list.items[i].target, target) == 0)
            return &rules->list.items[i];
    return NULL;
}

void rules_remove(struct weight_rules *rules, const char *target)
{
    const struct rule *rule = rules_find(rules, target);

    if (rule)
        rules_remove_at(&rules->list, (size_t)(rule - rules->list.items));
}

void rules_set(struct weight_rules *rules, const struct rule *rule)
{
    const struct rule *before = rules_find(rules, rule->target);
    size_t index = before ? (size_t)(before - rules->list.items) : 0;

    rules_add(&rules->list, rule); /* first, because `rule` may borrow from the one that it replaces */
    char *by = rules->list.items[rules->list.len - 1].by;
    by[strnlen(by, RULE_TEXT_MAX - strlen(AUTHOR_UNIT_100))] = '\0';
    for (char *c = by; *c; c++) /* a user's name need not be UTF-8 */
        *c = *c < ' ' || *c > '~' ? '?' : *c;
    if (before)
        rules_remove_at(&rules->list, index);
}

bool rules_join_any(const struct weight_rules *rules)
{
    for (size_t i = 0; rules && i < rules->list.len; i++)
        if (rules->list.items[i].kind == RULE_JOIN)
            return true;
    return false;
}

void rules_done(struct weight_rules *rules)
{
    rules_clear(&rules->list);
    free(rules->ns);
    free(rules->source);
    free(rules->former_ports);
    free(rules->application);
    json_decref(rules->ports);
    *rules = (struct weight_rules){ .drains = rules->drains };
}

/* ---- writing ---- */

static json_t *weight_rule_json(const struct rule *r)
{
    return json_pack("{s:s,s:I,s:b,s:s,s:I}", "target", r->target, "weight", (json_int_t)r->weight, "joins",
                     r->kind == RULE_JOIN, "by", r->by, "time", (json_int_t)r->time_ms);
}

json_t *rules_list_json(const struct weight_rules *rules)
{
    json_t *list = json_array();

    RULES_EACH(r, &rules->list)
    {
        json_array_append_new(list, weight_rule_json(r));
    }
    return list;
}

static json_t *weight_rule_encode(const struct rule *r)
{
    json_t *o = weight_rule_json(r);
    int64_t unit = r->weight > WEIGHT_MAX ? WEIGHT_DEFAULT : 1;

    if (r->hosts.hosts.len > 1) /* the first one is the target itself */
        json_object_set_new(o, "hosts", host_set_json(&r->hosts));
    if (r->withdraws)
        json_object_set_new(o, "withdraws", json_true());
    if (r->is_unscaled)
        return o;
    json_object_set_new(o, "weight", json_integer(r->weight / unit));
    json_object_set_new(o, "unit", json_integer(unit));
    json_object_set_new(o, "by", json_sprintf("%s%s", r->by, unit == 1 ? AUTHOR_UNIT_1 : AUTHOR_UNIT_100));
    return o;
}

char *rules_encode(const struct weight_rules *rules)
{
    json_t *list = json_array();
    json_t *o = json_pack("{s:i,s:s,s:s,s:o}", "schema", RULES_SCHEMA, "namespace", rules->ns, "source", rules->source,
                          "rules", list);

    RULES_EACH(r, &rules->list)
    {
        json_array_append_new(list, weight_rule_encode(r));
    }
    if (rules_join_any(rules))
        json_object_update_new(o, json_pack("{s:O*,s:s*,s:s*,s:o*,s:o*}", "ports", rules->ports, "formerPorts",
                                            rules->former_ports, "application", rules->application, "onlyDubbo",
                                            rules->only_dubbo ? json_true() : NULL, "assumed",
                                            rules->assumed ? json_true() : NULL));
    char *text = json_dumps(o, JSON_COMPACT | JSON_SORT_KEYS);
    json_decref(o);
    return text;
}

/* ---- reading ---- */

/* Removes the unit from the author, and returns it. 0: there is none. */
static int64_t weight_rule_take_unit(char *by)
{
    if (str_has_suffix(by, AUTHOR_UNIT_1)) {
        by[strlen(by) - strlen(AUTHOR_UNIT_1)] = '\0';
        return 1;
    }
    if (str_has_suffix(by, AUTHOR_UNIT_100)) {
        by[strlen(by) - strlen(AUTHOR_UNIT_100)] = '\0';
        return WEIGHT_DEFAULT;
    }
    return 0;
}

static bool weight_rule_decode(json_t *o, struct weight_rules *rules)
{
    struct rule rule = { 0 };
    json_int_t weight, unit = 0;
    int joins = 0;

    if (!rule_decode_common(o, &rule) ||
        json_unpack(o, "{s:I,s?I,s?b}", "weight", &weight, "unit", &unit, "joins", &joins) < 0)
        return false;
    if (weight < 0 || weight > WEIGHT_MAX || (unit != 0 && unit != 1 && unit != WEIGHT_DEFAULT))
        return false;
    char *parsed = joins ? rule_service_path(rule.target) : rule_target(rule.target);
    if (!parsed)
        return false;
    rule.by = x_strdup(rule.by);
    int64_t unit_of_author = weight_rule_take_unit(rule.by);
    if (unit == 0)
        unit = unit_of_author;
    rule.is_unscaled = unit == 0;
    rule.weight = rule.is_unscaled ? weight : weight * unit;
    rule.kind = joins ? RULE_JOIN : RULE_WEIGHT;
    rule.withdraws = weight == 0 && json_is_true(json_object_get(o, "withdraws"));
    if (!joins)
        rule.target = parsed;
    if (!joins && !strchr(parsed, '='))
        host_set_decode(json_object_get(o, "hosts"), &rule.hosts);
    rules_set(rules, &rule);
    host_set_done(&rule.hosts);
    free(rule.by);
    free(parsed);
    return true;
}

static bool rules_ports_are_valid(const json_t *ports)
{
    for (size_t i = 0; i < json_array_size(ports); i++) {
        const char *name;
        json_int_t number;
        if (json_unpack(json_array_get(ports, i), "{s:s,s:I!}", "name", &name, "port", &number) < 0 ||
            !name_is_label(name, strlen(name)) || number < 1 || number > UINT16_MAX)
            return false;
    }
    return json_array_size(ports) > 0 && json_array_size(ports) <= SERVICE_PORTS_MAX;
}

int rules_decode(struct buf record, struct weight_rules *rules)
{
    json_t *o = json_loadb((const char *)record.p, record.n, 0, NULL), *list;
    struct weight_rules read = { .drains = rules->drains };
    const char *ns, *source;
    json_int_t schema;
    bool valid = json_unpack(o, "{s:I,s:s,s:s,s:o}", "schema", &schema, "namespace", &ns, "source", &source, "rules",
                             &list) == 0 &&
                 schema == RULES_SCHEMA && name_is_label(ns, strlen(ns)) && source[0] == '/' && json_is_array(list) &&
                 json_array_size(list) <= RULES_MAX;

    for (size_t i = 0; valid && i < json_array_size(list); i++)
        valid = weight_rule_decode(json_array_get(list, i), &read);
    rules_done(valid ? rules : &read);
    if (valid) {
        *rules = read;
        rules->ns = x_strdup(ns);
        rules->source = x_strdup(source);
        if (rules_ports_are_valid(json_object_get(o, "ports")))
            rules->ports = json_incref(json_object_get(o, "ports"));
        rules->former_ports = x_strdup(json_string_value(json_object_get(o, "formerPorts")));
        rules->application = x_strdup(json_string_value(json_object_get(o, "application")));
        rules->only_dubbo = json_is_true(json_object_get(o, "onlyDubbo"));
        rules->assumed = json_is_true(json_object_get(o, "assumed"));
    }
    json_decref(o);
    return valid ? 0 : RC_MALFORMED;
}
