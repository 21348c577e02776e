/* joined.h - the endpoints of a Kubernetes Service that a rule joins to a registered name. */
#ifndef REGISTRATIONS_JOINED_H
#define REGISTRATIONS_JOINED_H

#include "registrations/gather.h"
#include "sync/joinable.h"

struct joining {
    struct gathering *g;
    const struct weight_rule *rule;
    const char *ns; /* of registered names */
    /* Results: */
    bool unresolved; /* a host name has no response yet */
    bool by_nodes;   /* the addresses can change although the Service does not */
};

/* For sync_visit_joinable. The Service's chosen port serves the name's usual port, and its others those of the same name. */
void joined_gather(void *joining, const struct joinable *j);

#endif
