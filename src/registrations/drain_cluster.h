/* drain_cluster.h - what a command reads and writes in one cluster for drains. It blocks.
 *
 * Errors  Negative ZooKeeper codes with the path in `err`, or an enum weights_refusal. */
#ifndef REGISTRATIONS_DRAIN_CLUSTER_H
#define REGISTRATIONS_DRAIN_CLUSTER_H

#include "host_target.h"
#include "registrations/weights.h"
#include "znodes/acl_list.h"

struct drain_cluster {
    struct channel *ch;
    struct failure *err;
    char *base, *dir;       /* <root>/<cluster>, and its .drains */
    const char *name;       /* the end of base */
    struct strmap records;  /* host -> struct rules */
    struct strs unreadable; /* hosts */
    int32_t version;        /* of dir; -1: it does not exist */
    /* The candidates of sync: all, those that read registrations, and those of 0.8.0 or earlier. */
    size_t syncs, able_syncs, old_syncs;
    struct acl_list acl; /* for children of dir */
    bool denied;         /* this client may not write there */
    json_t *answer;      /* to the last question (drain_query.h); NULL: there was none */
};

void drain_cluster_init(struct drain_cluster *c, struct channel *ch, const char *base, struct failure *err);
void drain_cluster_done(struct drain_cluster *c);
int drain_cluster_read_records(struct drain_cluster *c);
int drain_cluster_read_syncs(struct drain_cluster *c);
int drain_cluster_prepare(struct drain_cluster *c); /* creates dir, and sets acl; or sets denied */
/* Sets c->answer, if a sync answers within about a second. After drain_cluster_read_syncs. */
int drain_cluster_ask(struct drain_cluster *c, const struct host_set *t);
/* Adds the names that list a matching instance, such as "web.zookeeper", as keys. It reads the whole cluster. */
int drain_cluster_scan(const struct drain_cluster *c, const struct host_set *t, json_t *names);

#endif
