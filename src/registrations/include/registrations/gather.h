/* gather.h - the reader behind --from and --registrations: which Services a change in the trees concerns, and what is
 * registered for one.
 *
 * Threading  The client's loop. */
#ifndef REGISTRATIONS_GATHER_H
#define REGISTRATIONS_GATHER_H

#include "discovery/hosts.h"
#include "quoll/quoll.h"
#include "registrations/ports.h"
#include "registrations/roster.h"

/* When the reader last got a new session: at its start, or when ZooKeeper may have lost the programs' sessions too. */
struct session_loss {
    int64_t lost_ms, intact_zxid; /* for roster_input */
    int64_t session, zxid;        /* the client's, at the last registration_reader_note_session */
    bool connected;               /* ever since then */
    struct u64map ephemerals;     /* as they were when the connection broke */
};

/* One FORMAT[=PATH]. No tree is inside another, but Curator's and Dubbo's may be the same znode. */
struct registration_tree {
    enum format format;
    char *from;                    /* PATH */
    char *tree;                    /* the parent of the registered names: `from`, except in Dubbo's default layout */
    quoll_cache *cache;            /* of the tree; twins have the same one */
    struct dubbo_providers *dubbo; /* NULL in other formats */
    const struct registration_tree *twin; /* the other format in this znode; NULL: none */
    uint64_t round;                       /* of the cache, at registration_reader_note_change */
    /* Dubbo's default tree, which a plain `curator` adds. The operator has not chosen to trust its writers, so they can
     * neither add endpoints to a closed name (dubbo_providers.h) nor delay the other trees, and a join alone exports nothing. */
    bool is_implied;
};

struct registration_reader {
    /* Set by the owner. */
    const char *log_name;
    bool allows_loopback; /* Kubernetes does not */
    bool adds_aliases;    /* not in Kubernetes, where a second Service would take a cluster IP and a user's name */
    void *data;
    void (*on_service)(void *data, const char *name, const char *source); /* its registrations may have changed */
    void (*on_synced)(void *data);                                        /* one of the caches has caught up */
    void (*on_stale)(void *data, const char *path);                       /* may be NULL */
    void (*on_hosts)(void *data);                                         /* a host name has other addresses */

    struct VEC(struct registration_tree) trees; /* in the order given; --from has one */
    struct host_table *hosts;                   /* the owner closes it, unless it is NULL */
    int64_t oldest_zxid; /* the czxid of the oldest ephemeral znode that the trees have had; 0: none */
    struct session_loss loss;
};

/* from: FORMAT[=PATH]. RC_INVAL leaves nothing to release. */
int registration_reader_init(struct registration_reader *r, const char *from, struct failure *err);
/* The same for FORMAT[=PATH],... A comma belongs to a PATH unless a format follows it. `curator` without a PATH
 * implies `dubbo`. */
int registration_reader_init_list(struct registration_reader *r, const char *list, struct failure *err);
int registration_reader_check_list(const char *list, struct failure *err);
/* RC_INVAL, RC_IO. r must not move afterwards. */
int registration_reader_start(struct registration_reader *r, uv_loop_t *loop, quoll_client *client,
                              struct failure *err);
void registration_reader_stop(struct registration_reader *r);
void registration_reader_done(struct registration_reader *r);
bool registration_reader_is_fresh(const struct registration_reader *r);
void registration_reader_note_change(struct registration_reader *r);
bool registration_reader_is_reading(const struct registration_reader *r); /* what the last noted change has caused */
char *registration_reader_paths(const struct registration_reader *r);     /* "/services, /dubbo"; owned */
/* Calls on_service as if a program had registered under this name. */
void registration_reader_note_name(const struct registration_reader *r, const char *registered);
/* "web" for "/services/web". source: below one of the trees. */
const char *registration_reader_name(const struct registration_reader *r, const char *source);
/* Updates r->loss. Call it while the reader is fresh, before looking at Services. True: the session is a new one. */
bool registration_reader_note_session(struct registration_reader *r, quoll_client *client);

/* What is remembered about one Service between looks. Zero is a new one. */
struct gathered {
    struct strs sources; /* the znodes whose registrations may have its name, each after a digit for its precedence */
    struct roster roster;
    struct weight_rules rules; /* the last readable ones */
    bool inherited;            /* the roster has got what was listed before */
    bool is_alias;             /* the name in use has capitals, and this Service is its second one */
    bool name_logged;
    bool has_unlisted;        /* Dubbo providers that are not in the roster, although drains apply to them */
    struct strmap complaints; /* the lines that were logged, and are still true */
};

void gathered_add_source(struct gathered *m, const struct registration_reader *r, const char *name, const char *source);
void gathered_done(struct gathered *m);

/* One look at a Service. The caller sets the first four fields, and now_ms, the durations and for_kubernetes in `input`. */
struct gathering {
    const struct registration_reader *reader;
    struct present_service present;
    struct listed_service *s; /* gets the endpoints to list */
    struct gathered *memory;
    struct roster_input input;
    const char
        *source;       /* the znode whose registrations apply, with its namesakes in other trees; NULL: none is known */
    struct strs notes; /* what is held or cannot be listed, and why; without any data of a znode */
    struct registrations registrations, marked;
    bool has_converted_rules; /* memory->rules differ from their record; see rules_convert */
    bool is_partial;          /* an ACL hides one of them, or its host name has no address */
    struct strmap complaints;
};

/* A look begins with gather_service, and ends with gather_list. Between them, the caller adds rules and joined endpoints.
 * former: the Service's znode if the tree has shown none; "": unknown. */
void gather_service(struct gathering *g, const char *former);
/* Takes r, which stands for an endpoint of a joined Service. */
void gather_joined(struct gathering *g, struct registration *r, const struct ip *ips, size_t count);
/* Takes e.of, which only a marker shows. Adds e to input.marked with each address. */
void gather_marked(struct gathering *g, struct listed_endpoint e, const struct ip *ips, size_t count);
void gather_list(struct gathering *g);
/* The port for a mapping that names none: `served`, the choice of listed_registry_ports, unless that would move the mapping
 * between Dubbo and another format. They unregister at different times. stored: the annotation. All may be NULL. */
const char *gather_usual_port(const struct gathering *g, const char *stored, const char *served);
void gather_note(struct gathering *g, char *text); /* a complaint that the console shows too; takes it */
void gather_complain(struct gathering *g, const char *fmt, ...) PRINTF_LIKE(2, 3);
void gathering_done(struct gathering *g);
void gathering_abandon(struct gathering *g); /* instead, before gather_list: no complaint is forgotten */

#endif
