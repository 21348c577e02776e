/* rules.h - applies the rules of registry/weight_rules.h to the endpoints of a registered name. Pure.
 *
 * No rule makes an endpoint ready that is out of service or fails its check. */
#ifndef REGISTRATIONS_RULES_H
#define REGISTRATIONS_RULES_H

#include "registrations/listed.h"
#include "registry/weight_rules.h"

struct rule_subject listed_subject(const struct listed_endpoint *e); /* borrows from e */
bool rule_matches(const struct rule *rule, const struct listed_endpoint *e);
bool host_set_matches(const struct host_set *t, const struct listed_endpoint *e);
/* drains: as in struct weight_rules. NULL: none covers the endpoint. */
const struct rule *rules_find_drain(const struct strmap *drains, const struct listed_endpoint *e);

void rules_apply(const struct weight_rules *rules, struct listed_endpoint *e); /* sets e->weight and e->rule */
/* Replaces the weights by parts of `total` in the same proportions, unless all are 0. Some parts may be 0. The first
 * ones get the remainder, so that one more weight changes few parts. */
void weights_divide(int64_t total, int64_t *weights, size_t count);

/* Gives each unscaled rule the weight that keeps its share beside these registrations. False: there was none. */
bool rules_convert(struct weight_rules *rules, const struct registrations *registered);

#endif
