/* channel.h - a client together with a way to wait for it. The operations of this module are sequential code that
 * keeps many requests in flight, and the caller decides how to wait, for how long, and when to cancel.
 *
 * Threading  The client's loop. No function of this module may be called from a callback of that loop, except
 *            walk_poll.
 * Errors     ZooKeeper codes (enum quoll_err), unless a header says otherwise. An operation may return with
 *            requests in flight. Their responses are dropped, and the client remains usable. */
#ifndef ZNODES_CHANNEL_H
#define ZNODES_CHANNEL_H

#include "base/arena.h"
#include "base/strs.h"
#include "quoll/quoll.h"

struct channel {
    quoll_client *client;
    /* Runs the loop once. Returns 0, or the error that ends the operation, such as QUOLL_OPERATION_TIMEOUT. */
    int (*wait)(struct channel *ch);
    uint64_t responses; /* counts the server's responses, so that `wait` can tell a slow operation from an outage */
    void *data;
};

/* The result of one request: channel_wait(r, quoll_get(..., channel_on_reply, r)). */
struct channel_reply {
    struct channel *channel; /* NULL: abandoned */
    bool done;
    int err;
    size_t failed_step; /* of a multi; SIZE_MAX if no step failed */
    struct buf data;
    struct quoll_stat stat;
    const struct quoll_acl *acls;
    size_t acl_count;
    const char **children; /* unsorted */
    size_t child_count;
    struct arena arena;
};

struct channel_reply *channel_reply_new(struct channel *ch);
void channel_reply_free(struct channel_reply *r); /* also while the request is in flight */
void channel_on_reply(quoll_client *c, const struct quoll_result *res, void *reply);
/* Records rc, the result of the call that submitted the request. */
void channel_sent(struct channel_reply *r, int rc);
/* channel_sent, then waits. Returns the request's error or that of `wait`. */
int channel_wait(struct channel_reply *r, int rc);

/* True for errors after which a request can be sent again. A write may have been applied. */
bool channel_may_retry(int err);
/* These two retry after a lost connection. ret may be NULL. */
int channel_stat(struct channel *ch, const char *path, struct quoll_stat *ret);
int channel_sync(struct channel *ch);

/* Reads these znodes with many requests in flight, and calls fn in order for those that exist. After an error,
 * *ret_failed is the index of the path. */
typedef void (*channel_znode_fn)(const char *path, const struct channel_reply *znode, void *data);
int channel_get_all(struct channel *ch, const struct strs *paths, channel_znode_fn fn, void *data, size_t *ret_failed);
/* Appends the paths of the znode's children, unsorted. A missing znode has none. */
int channel_list(struct channel *ch, const char *path, struct strs *ret);

#endif
