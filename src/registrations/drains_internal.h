/* drains_internal.h - the state of one drains_run, which the files drains*.c share. */
#ifndef REGISTRATIONS_DRAINS_INTERNAL_H
#define REGISTRATIONS_DRAINS_INTERNAL_H

#include "registrations/drains.h"
#include "registry/drain.h"
#include "weights_internal.h"

/* How long it is worth waiting for something, in ms. A program or a sync that runs reacts at once. */
enum patience { PATIENCE_NONE = 0, PATIENCE_SHORT = 5000, PATIENCE_FULL = INT32_MAX };

struct drained_name {
    struct weights_request request;
    struct weights w; /* its rules borrow the records of the cluster */
};

struct drained_cluster {
    struct drain_cluster c;
    struct VEC(struct drained_name *) names; /* those that match */
    const char *hidden;                      /* the message if an ACL hides a part of it; NULL: none does */
};

struct drain_run {
    struct channel *ch;
    const struct drains_request *q;
    struct failure *err;
    struct arena memory;
    const char *label; /* the target, as records have it */
    struct host_set target;
    bool has_port;   /* the operator means single instances */
    bool is_stored;  /* a drain had this label before */
    bool adds_hosts; /* to that */
    struct VEC(struct drained_cluster) clusters;
    json_t *warnings;
    json_t *refusal;   /* for the caller of drains_run; NULL: none */
    json_t *ignored;   /* of a listing: a registration's znode -> the line about its callers */
    int64_t stored_ms; /* the `time` of the drain after the change */
    int64_t end_ms;
    bool has_reported_wait;
};

#define CLUSTERS_EACH(k, d)                                                                                        \
    for (struct drained_cluster * (k) = (d)->clusters.items; (k) && (k) < (d)->clusters.items + (d)->clusters.len; \
         (k)++)

/* Replaces k->names by those among the keys that exist. */
int drains_read_names(struct drain_run *d, struct drained_cluster *k, json_t *names);
int drains_find_names(struct drain_run *d);   /* in all clusters, for d->target */
int drains_follow_names(struct drain_run *d); /* the same again, for a caller that polls */
/* An ACL in one cluster must not block the others. Notes it for QUOLL_NO_AUTH, and returns any other error. */
int drains_unless_hidden(struct drain_run *d, struct drained_cluster *k, int err);
void drains_note_wait(struct drain_run *d, const char *cause); /* reports it once the run has become long */
bool drains_found_any(const struct drain_run *d);
/* The instances of all clusters that match t, or else the rule of that name, as a new array. One that is ready in any
 * cluster is shown as ready. */
json_t *drains_instances_json(const struct drain_run *d, const struct host_set *t, const char *name,
                              const struct rule *rule);

/* Keeps in *first the oldest record of d->label, which is the one that a listing shows. Its target is NULL while there
 * is none, and its texts are in d->memory. */
void drains_note_stored(struct drain_run *d, const struct drain_cluster *c, struct rule *first);
bool drains_replaces(const struct drain_run *d, const struct rule *stored); /* the request has another reason */
/* Both return 0 or a refusal. The keys of `emptied` are the ports that would have no ready instance. */
int drains_check_stored(struct drain_run *d, const struct rule *stored);
int drains_check_emptied(struct drain_run *d, json_t *emptied);

/* The line about Kubernetes, if it still sends calls to this drained pod. Owned; NULL: it does not. */
char *drains_explain_front(const struct weights *w, const struct listed_endpoint *e);
int drains_await_effect(struct drain_run *d, json_t **ret);
int drains_list(struct drain_run *d, json_t **ret);

#endif
