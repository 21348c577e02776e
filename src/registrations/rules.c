/* rules.c - see rules.h. */
#include "registrations/rules.h"

#include "base/str.h"
#include "registrations/ports.h"
#include "registry/labels.h"

enum { RULES_SCHEMA = 1 };
/* Ends the author of a rule that is not legacy. 0.8.0 drops unknown members of all rules when it changes one. */
static const char *rule_version(bool legacy, bool own_scale)
{
    return legacy ? "" : own_scale ? " (v2 x100)" : " (v2)";
}

/* ---- targets ---- */

char *rule_host_port(const char *host, uint16_t port)
{
    return x_asprintf(strchr(host, ':') ? "[%s]:%u" : "%s:%u", host, port);
}

/* Changes `host`. */
static bool rule_split_host(char *host, struct host_set *ret)
{
    char *colon = strrchr(host, ':');
    int64_t port = 0;
    struct ip ip;

    if (colon && (colon == strchr(host, ':') || colon[-1] == ']')) {
        *colon = '\0';
        if (str_to_i64(colon + 1, 1, UINT16_MAX, &port) < 0)
            return false;
    }
    if (host[0] == '[' && str_has_suffix(host, "]")) {
        host[strlen(host) - 1] = '\0';
        host++;
    }
    str_lower(host);
    if (ip_parse(host, &ip) < 0 && (!name_is_dns(host, strlen(host)) || !host[strspn(host, "0123456789.")]))
        return false;
    host_set_add(ret, host, (uint16_t)port);
    return true;
}

bool rule_parse_host(const char *text, struct host_set *ret)
{
    char *copy = x_strdup(text);
    bool valid = rule_split_host(copy, ret);

    free(copy);
    return valid;
}

char *rule_target(const char *text)
{
    struct host_set t = { 0 };

    if (strchr(text, '='))
        return labels_check(&text, 1, NULL) == 0 ? x_strdup(text) : NULL;
    if (!rule_parse_host(text, &t))
        return NULL;
    const struct host_entry *h = t.hosts.items;
    char *target = h->port ? rule_host_port(h->name, h->port) : x_strdup(h->name);
    host_set_done(&t);
    return target;
}

char *rule_service_path(const char *target)
{
    size_t n = strcspn(target, ".");

    if (!target[n] || !name_is_label(target, n) || !name_is_label(target + n + 1, strlen(target + n + 1)))
        return NULL;
    return x_asprintf("%s/%.*s", target + n + 1, (int)n, target);
}

/* ---- matching ---- */

static void rule_add_host(struct strs *targets, const char *host, const struct registration *r)
{
    char *lower = x_strndup(host, strlen(host) - str_has_suffix(host, "."));

    str_lower(lower);
    VEC_PUSH(targets, lower);
    for (size_t i = 0; i < r->port_count; i++)
        VEC_PUSH(targets, rule_host_port(lower, r->ports[i].port));
}

/* All hosts and labels that name this endpoint. */
static struct strs rule_targets_of(const struct listed_endpoint *e)
{
    struct endpoint_registration details = listed_details(e);
    json_t *labels = labels_of(&details), *value;
    struct strs targets = { 0 };
    char address[IP_TEXT_MAX];
    const char *key;

    ip_format(&e->ip, address);
    rule_add_host(&targets, address, e->of);
    rule_add_host(&targets, e->of->host, e->of);
    json_object_foreach(labels, key, value)
    {
        VEC_PUSH(&targets, x_asprintf("%s=%s", key, json_string_value(value)));
    }
    json_decref(labels);
    return targets;
}

static bool rule_names(const struct weight_rule *rule, const struct listed_endpoint *e, const struct strs *targets)
{
    if (rule->joins)
        return e->of->service && strcmp(rule->target, e->of->service) == 0;
    for (size_t i = 0; i < targets->len; i++)
        if (strcmp(rule->target, targets->items[i]) == 0)
            return true;
    return host_set_matches(&rule->also, e);
}

/* Of two drains, one without a port comes first. */
static const struct drain *rule_host_drain(const struct strmap *drains, const char *host, const struct registration *r)
{
    char *key = drain_host(host);
    const struct drains *all = strmap_get_s(drains, key);
    const struct drain *found = drains_find(all, 0);

    for (size_t i = 0; i < r->port_count && !found; i++)
        found = drains_find(all, r->ports[i].port);
    free(key);
    return found;
}

const struct drain *rules_find_drain(const struct strmap *drains, const struct listed_endpoint *e)
{
    char address[IP_TEXT_MAX];

    if (!drains || drains->len == 0)
        return NULL;
    ip_format(&e->ip, address);
    const struct drain *found = rule_host_drain(drains, address, e->of);
    return found ? found : rule_host_drain(drains, e->of->host, e->of);
}

bool rule_matches(const struct weight_rule *rule, const struct listed_endpoint *e)
{
    struct strs targets = rule_targets_of(e);
    bool matches = rule_names(rule, e, &targets);

    strs_done(&targets);
    return matches;
}

int64_t rule_weight(const struct weight_rule *rule, int64_t legacy_max)
{
    return rule->legacy ? rule->weight * legacy_max / WEIGHT_MAX : rule->weight * weight_unit(rule->own_scale);
}

void rules_apply(const struct weight_rules *rules, int64_t legacy_max, struct listed_endpoint *e)
{
    e->weight = e->of->weight;
    e->rule = NULL;
    if (rules && rules_find_drain(rules->drains, e)) {
        e->weight = 0;
        e->rule = RULE_OF_DRAIN;
    }
    if (!rules || rules->list.len == 0 || e->rule)
        return;
    struct strs targets = rule_targets_of(e);
    for (size_t i = 0; i < rules->list.len; i++) {
        const struct weight_rule *rule = &rules->list.items[i];
        int64_t weight = rule_weight(rule, legacy_max);
        if ((!e->rule || weight < e->weight) && rule_names(rule, e, &targets)) {
            e->weight = weight;
            e->rule = rule->target;
        }
    }
    strs_done(&targets);
}

static int64_t weights_part(int64_t total, int64_t weight, int64_t sum)
{
    return (int64_t)((double)total * (double)weight / (double)sum); /* a legacy weight could overflow the product */
}

void weights_divide(int64_t total, int64_t *weights, size_t count)
{
    int64_t sum = 0, left = total;

    for (size_t i = 0; i < count; i++)
        sum += weights[i];
    for (size_t i = 0; i < count && sum > 0; i++)
        left -= weights_part(total, weights[i], sum);
    for (size_t i = 0; i < count; i++)
        if (weights[i] > 0)
            weights[i] = weights_part(total, weights[i], sum) + (left-- > 0);
}

/* ---- the list ---- */

struct weight_rule *rules_find(const struct weight_rules *rules, const char *target)
{
    for (size_t i = 0; i < rules->list.len; i++)
        if (strcmp(rules->list.items[i].target, target) == 0)
            return &rules->list.items[i];
    return NULL;
}

void rules_remove(struct weight_rules *rules, const char *target)
{
    struct weight_rule *rule = rules_find(rules, target);

    if (!rule)
        return;
    free(rule->target);
    free(rule->by);
    host_set_done(&rule->also);
    rules->list.len--;
    memmove(rule, rule + 1, (size_t)(rules->list.items + rules->list.len - rule) * sizeof(*rule));
}

void rules_set(struct weight_rules *rules, const struct weight_rule *rule)
{
    struct weight_rule copy = *rule;

    copy.target = x_strdup(rule->target);
    copy.by =
        x_strndup(rule->by, strnlen(rule->by, RULE_TEXT_MAX - strlen(rule_version(rule->legacy, rule->own_scale))));
    for (char *c = copy.by; *c; c++) /* a user's name need not be UTF-8 */
        *c = *c < ' ' || *c > '~' ? '?' : *c;
    copy.also = (struct host_set){ 0 };
    for (size_t i = 0; i < rule->also.hosts.len; i++)
        host_set_add(&copy.also, rule->also.hosts.items[i].name, rule->also.hosts.items[i].port);
    rules_remove(rules, copy.target);
    VEC_PUSH(&rules->list, copy);
}

bool rules_join_any(const struct weight_rules *rules)
{
    for (size_t i = 0; rules && i < rules->list.len; i++)
        if (rules->list.items[i].joins)
            return true;
    return false;
}

void rules_done(struct weight_rules *rules)
{
    for (size_t i = 0; i < rules->list.len; i++) {
        free(rules->list.items[i].target);
        free(rules->list.items[i].by);
        host_set_done(&rules->list.items[i].also);
    }
    VEC_DONE(&rules->list);
    free(rules->ns);
    free(rules->source);
    free(rules->former_ports);
    free(rules->application);
    json_decref(rules->ports);
    *rules = (struct weight_rules){ .drains = rules->drains };
}

/* ---- the record ---- */

json_t *rules_list_json(const struct weight_rules *rules)
{
    json_t *list = json_array();

    for (size_t i = 0; i < rules->list.len; i++) {
        const struct weight_rule *r = &rules->list.items[i];
        json_array_append_new(list, json_pack("{s:s,s:i,s:b,s:s,s:I}", "target", r->target, "weight", r->weight,
                                              "joins", r->joins, "by", r->by, "time", (json_int_t)r->time_ms));
    }
    return list;
}

char *rules_encode(const struct weight_rules *rules)
{
    json_t *list = rules_list_json(rules);
    json_t *o = json_pack("{s:i,s:s,s:s,s:o}", "schema", RULES_SCHEMA, "namespace", rules->ns, "source", rules->source,
                          "rules", list);

    for (size_t i = 0; i < rules->list.len; i++)
        if (!rules->list.items[i].legacy)
            json_object_set_new(
                json_array_get(list, i), "by",
                json_sprintf("%s%s", rules->list.items[i].by, rule_version(false, rules->list.items[i].own_scale)));
    for (size_t i = 0; i < rules->list.len; i++)
        if (rules->list.items[i].also.hosts.len > 0)
            json_object_update_new(json_array_get(list, i), host_set_json(&rules->list.items[i].also));
    if (rules_join_any(rules))
        json_object_update_new(o, json_pack("{s:O*,s:s*,s:s*,s:o*,s:o*}", "ports", rules->ports, "formerPorts",
                                            rules->former_ports, "application", rules->application, "onlyDubbo",
                                            rules->only_dubbo ? json_true() : NULL, "assumed",
                                            rules->assumed ? json_true() : NULL));
    return format_text(o);
}

static bool rules_decode_one(json_t *o, struct weight_rules *rules)
{
    char *target, *by = (char[]){ "" };
    json_int_t weight, time_ms = 0;
    int joins = 0;

    if (json_unpack(o, "{s:s,s:I,s?b,s?s,s?I}", "target", &target, "weight", &weight, "joins", &joins, "by", &by,
                    "time", &time_ms) < 0)
        return false;
    char *parsed = joins ? rule_service_path(target) : rule_target(target);
    bool valid = parsed && weight >= 0 && weight <= WEIGHT_MAX && time_ms >= 0 && time_ms / 1000 <= UINT32_MAX;
    bool own_scale = str_has_suffix(by, rule_version(false, true));
    bool legacy = !own_scale && !str_has_suffix(by, rule_version(false, false));
    by = x_strndup(by, strlen(by) - strlen(rule_version(legacy, own_scale)));
    struct weight_rule rule = { joins ? target : parsed, (uint16_t)weight, joins, by, time_ms, legacy, own_scale };
    host_set_decode(o, &rule.also);
    if (valid)
        rules_set(rules, &rule);
    host_set_done(&rule.also);
    free(by);
    free(parsed);
    return valid;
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
        valid = rules_decode_one(json_array_get(list, i), &read);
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
