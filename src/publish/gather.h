/* gather.h - the reader behind --from: which Services a change in the tree concerns, and what is registered for one.
 *
 * Threading  The client's loop. */
#ifndef PUBLISH_GATHER_H
#define PUBLISH_GATHER_H

#include "discovery/hosts.h"
#include "dubbo_providers.h"
#include "requests.h"

struct registration_reader {
    /* Set by the owner. */
    const char *log_name;
    bool allows_loopback; /* Kubernetes does not */
    void *data;
    void (*on_service)(void *data, const char *name, const char *source); /* its registrations may have changed */
    void (*on_synced)(void *data);                                        /* one of the caches has caught up */
    void (*on_stale)(void *data, const char *path);                       /* may be NULL */
    void (*on_hosts)(void *data);                                         /* a host name has other addresses */

    enum format format;
    char *from;                    /* the path of --from */
    char *tree;                    /* the parent of the registered names: `from`, except in Dubbo's default layout */
    quoll_cache *cache;            /* of the tree */
    struct dubbo_providers *dubbo; /* NULL in other formats */
    struct host_table *hosts;      /* the owner closes it, unless it is NULL */
};

/* from: FORMAT[=PATH]. RC_INVAL leaves nothing to release. */
int registration_reader_init(struct registration_reader *r, const char *from, struct failure *err);
/* RC_INVAL, RC_IO. r must not move afterwards. */
int registration_reader_start(struct registration_reader *r, uv_loop_t *loop, quoll_client *client,
                              struct failure *err);
void registration_reader_stop(struct registration_reader *r);
void registration_reader_done(struct registration_reader *r);
bool registration_reader_is_fresh(const struct registration_reader *r);

/* Everything that is registered for one Service. The caller sets the first four fields. */
struct gathering {
    const struct registration_reader *reader;
    const struct publish_view *view; /* has the Service's present ports */
    struct publish_service *s;       /* gets the sorted endpoints, and `unclear` */
    struct strmap *logged;           /* the complaints of the last look, which gathering_done replaces */
    struct registrations registrations;
    struct strmap complaints;
};

void gather_service(struct gathering *g, const char *source); /* source: its znode, or "" */
void gather_complain(struct gathering *g, const char *fmt, ...) PRINTF_LIKE(2, 3);
void gathering_done(struct gathering *g);

#endif
