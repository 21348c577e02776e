/* weights_internal.h - the state of one weights_run, which the files weights*.c share. quoll drain reads names with it too. */
#ifndef REGISTRATIONS_WEIGHTS_INTERNAL_H
#define REGISTRATIONS_WEIGHTS_INTERNAL_H

#include "drain_cluster.h"

/* What the callers of the name's own framework find. */
struct framework_view {
    const char *framework;    /* "Curator and Spring Cloud"; NULL: no registration in a format other than Dubbo's */
    const char *parent;       /* of such registrations, or else of the last ones; NULL: unknown */
    size_t old, pods;         /* the ready instances below it */
    size_t copies;            /* those of the pods that sync has written */
    const char *other_parent; /* with such registrations too, where sync registers no pod; NULL: none */
    bool has_details;         /* an instance has a payload or a URI that those of the pods lack */
    const char *application;  /* NULL: no provider of Dubbo's has the name */
    const char *interface;    /* one that it exports; NULL: unknown */
    bool knows_dubbo;         /* a znode was read in which sync would register Dubbo's pods */
    size_t dubbo_copies;
    size_t urls, weighted_urls; /* of its own providers, as far as they were read */
};

struct weights {
    struct channel *ch;
    const struct weights_request *q;
    struct failure *err;
    struct arena memory;
    const char *base, *ns, *name, *service, *record;
    const char *registered; /* the name as the request spells it, without the namespace */
    char *target;
    struct weight_rules rules;
    int32_t version;                   /* of the record; -1: there is none */
    struct listed_endpoints instances; /* as sync has stored them, for all readers */
    json_t *ports;                     /* of the name; NULL: it has no Service now */
    struct VEC(uint16_t) pod_ports;    /* of the Service that this request joins */
    bool is_published;                 /* that Service is a copy of quoll publish */
    bool creates;                      /* the name has neither an instance nor a record */
    bool sync_runs;
    bool dubbo_follows; /* sync has confirmed the rule for its consumers */
    bool is_further;    /* another cluster of the request comes first */
    bool is_join;       /* the request concerns a rule that joins */
    struct framework_view view;
    struct drain_cluster cluster; /* only in weights_run */
    json_t *refusal;              /* for the caller of weights_run; NULL: none */
    struct host_set also;         /* what the target stands for, once it has been looked up */
};

/* Reads the rules and instances of w->q->name in the first cluster. */
int weights_open(struct weights *w);
int weights_read(struct weights *w); /* again */
void weights_done(struct weights *w);

enum weights_view {
    WEIGHTS_STORED,
    WEIGHTS_EXPECTED, /* once sync has applied w->rules */
    WEIGHTS_CERTAIN,  /* both */
};
json_t *weights_by_port(const struct weights *w,
                        enum weights_view view);        /* the sums of the ready weights; a new object */
char *weights_address(const struct listed_endpoint *e); /* with its usual port; owned */
bool weights_front_gets_calls(const struct weights *w, const char *service);

int weights_refuse_target(const struct weights_request *q, struct failure *err);
int weights_translate_target(struct weights *w); /* replaces an ID or "localhost" in w->target, which may be NULL */
void weights_expand_target(struct weights *w, struct rule *rule); /* sets rule->also, borrowed from w */
/* Appends a line for each instance or kind of caller that the changed rule does not reach. */
int weights_explain_rule(struct weights *w, const struct rule *rule, json_t *warnings);

/* Reads w->view. former_source: that of the record before this change, or NULL. */
int weights_read_framework(struct weights *w, const char *former_source);
/* Notes in w->rules what sync needs once the name has only joined pods. */
int weights_describe_name(struct weights *w, const char *former_source);
bool weights_framework_follows(const struct weights *w); /* w->view agrees with the instances */
/* Appends a line for each kind of caller that the rules fail, or that gives joined pods another share. */
void weights_explain(struct weights *w, json_t *warnings);

#endif
