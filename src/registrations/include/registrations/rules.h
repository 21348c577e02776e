/* rules.h - the rules of quoll weight for one registered name, and their record. Pure.
 *
 * Invariants  1. An endpoint has the lowest weight of the rules that match it, or else its registered weight.
 *                A drain (registry/drain.h) is a rule of weight 0 for all names.
 *             2. No rule makes an endpoint ready that is out of service or fails its check.
 *             3. An endpoint of a joined Service is listed exactly while the Service has it and the rule exists.
 *             4. Shares follow from one fixed scale, on which the default of each framework is WEIGHT_DEFAULT.
 * Own scale   A name whose instances use the weights of Spring Cloud or Nerve shows their numbers, because scripts and
 *             templates have them. A rule records on which scale it was set, and a name with rules keeps that scale.
 * Legacy      A rule that 0.8.0 has stored keeps its effect until it is set again. Its weight is on a scale that depends on
 *             the instances (roster.c). If it joins, all readers get the same addresses, each with the rule's weight, and
 *             sync writes nothing for the name's framework.
 * Access      The record is in the registry, whose writers already decide where each name leads. So sync trusts nobody new,
 *             and nobody can plant a record in a protected registry before an upgrade. A record anywhere else would prove
 *             nothing: its creator chooses its ACL, and Curator's parent znodes vanish with their last instance.
 *             quoll publish has no such trust in the registry; see publish/weights.h. */
#ifndef REGISTRATIONS_RULES_H
#define REGISTRATIONS_RULES_H

#include "base/map.h"
#include "registrations/host_set.h"
#include "registry/drain.h"

enum { RULES_MAX = 1000, RULE_TEXT_MAX = 320 /* bytes of a target or an author */ };

struct weight_rule {
    char *target; /* HOST, HOST:PORT or KEY=VALUE, as rule_target gives it; if it joins, SERVICE.NAMESPACE */
    uint16_t weight;
    bool joins;
    char *by;
    int64_t time_ms; /* since the epoch */
    bool legacy, own_scale;
    struct host_set also; /* the addresses and names for which a host stood when the rule was set */
};

/* Zero is empty. */
struct weight_rules {
    struct VEC(struct weight_rule) list;
    char *ns;     /* of the name in the registry; NULL: no record was read */
    char *source; /* the parent znode of one of its registrations */
    /* The rest describes the name for the time when it has only joined pods. */
    json_t *ports;      /* as in a Service; NULL: none */
    char *former_ports; /* as in struct endpoint_registration; NULL: none */
    char *application;  /* the name as Dubbo's providers have registered it; NULL: none have */
    bool only_dubbo;    /* no other format has the name. Otherwise `source` is the name's znode in that format */
    bool assumed;       /* no registration was seen, so `source` is the registered name below the default tree */
    const struct strmap *drains; /* host -> struct drains. No part of the record: borrowed, and may be NULL */
};

char *rule_target(const char *text);                   /* the canonical form, owned; NULL: invalid */
char *rule_service_path(const char *target);           /* "shop/web" for "web.shop", owned; NULL: it has another form */
char *rule_host_port(const char *host, uint16_t port); /* owned */
bool rule_parse_host(const char *text, struct host_set *ret); /* adds a HOST or HOST:PORT. False: it is neither */
bool rule_matches(const struct weight_rule *rule, const struct listed_endpoint *e);
/* drains: as in struct weight_rules. NULL: none covers the endpoint. */
const struct drain *rules_find_drain(const struct strmap *drains, const struct listed_endpoint *e);

struct weight_rule *rules_find(const struct weight_rules *rules, const char *target); /* NULL: there is none */
void rules_set(struct weight_rules *rules, const struct weight_rule *rule);           /* copies it */
void rules_remove(struct weight_rules *rules, const char *target);
bool rules_join_any(const struct weight_rules *rules); /* NULL is fine */
/* On the fixed scale. legacy_max: as below. */
int64_t rule_weight(const struct weight_rule *rule, int64_t legacy_max);
/* Sets e->weight, on the fixed scale, and e->rule. rules may be NULL. legacy_max: what WEIGHT_MAX means in a legacy rule. */
void rules_apply(const struct weight_rules *rules, int64_t legacy_max, struct listed_endpoint *e);
/* Replaces the weights by parts of `total` in the same proportions, unless all are 0. Some parts may be 0. The first
 * ones get the remainder, so that one more weight changes few parts. */
void weights_divide(int64_t total, int64_t *weights, size_t count);
void rules_done(struct weight_rules *rules); /* keeps `drains` */

json_t *rules_list_json(const struct weight_rules *rules); /* a new array */
char *rules_encode(const struct weight_rules *rules);      /* owned */
/* Replaces *rules. RC_MALFORMED, also for a newer schema, leaves them as they are. */
int rules_decode(struct buf record, struct weight_rules *rules);

#endif
