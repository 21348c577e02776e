/* remove.c - deleting a subtree: it is listed, then deleted in batches, children before parents.
 * Several batches are under way at a time. Another round deletes znodes that appeared meanwhile,
 * and those whose answer was lost with a connection. */
#include "remove.h"

#include "client/inside.h"
#include "walk.h"

enum {
    BATCH_OPS = 500,
    BATCH_BYTES = 64 << 10, /* of paths: far below the smallest jute.maxbuffer that people set */
    BATCHES = 8,            /* under way */
    IDLE_ROUNDS = 3,        /* rounds that deleted nothing, before we give up */
};

struct removal {
    struct zk *z;
    const char *root;
    int32_t version;   /* of root */
    struct strs paths; /* parents stand before their children; the last ones go first */
    size_t total, gone;
    size_t batch_ops, in_flight;
    bool again;     /* something was left for another round, ... */
    bool lost;      /* ... because a connection ended */
    int err;        /* what cannot be helped by another round ... */
    char *err_path; /* ... and where */
};

/* One multi: all of it is done, or nothing. */
struct removal_batch {
    struct removal *r;
    size_t count;
    struct quoll_op ops[BATCH_OPS];
};

static void removal_on_batch(quoll_client *c, const struct quoll_result *res, void *data);

static void removal_fail(struct removal *r, int err, const char *path)
{
    if (r->err)
        return;
    r->err = err;
    r->err_path = x_strdup(path);
}

static void removal_batch_send(struct removal_batch *b)
{
    struct removal *r = b->r;
    int err = b->count ? quoll_multi(r->z->client, b->ops, b->count, removal_on_batch, b) : 0;
    if (err)
        removal_fail(r, err, b->ops[0].path);
    if (err || b->count == 0) {
        r->in_flight--;
        free(b);
    }
}

static void removal_on_batch(quoll_client *c, const struct quoll_result *res, void *data)
{
    struct removal_batch *b = data;
    struct removal *r = b->r;
    size_t bad = client_failed_step(res);

    (void)c;
    if (res->err == 0) {
        zk_heard(r->z);
        r->gone += b->count;
        r->batch_ops = MIN(r->batch_ops * 2, (size_t)BATCH_OPS);
        b->count = 0;
    } else if (res->err == QUOLL_CONNECTION_LOSS || res->err == QUOLL_SESSION_EXPIRED || res->err == QUOLL_THROTTLED) {
        r->again = r->lost = true;
        b->count = 0;
    } else {
        zk_heard(r->z);
        bool known = bad < res->result_count && bad < b->count;
        int err = known ? res->results[bad].err : res->err;
        if (err == QUOLL_NOT_EMPTY)
            r->again = true;
        else if (err != QUOLL_NO_NODE || !known)
            removal_fail(r, err, known ? b->ops[bad].path : r->root);
        b->count = r->err ? 0 : b->count - 1;
        if (b->count > bad)
            memmove(b->ops + bad, b->ops + bad + 1, (b->count - bad) * sizeof(b->ops[0]));
    }
    removal_batch_send(b); /* what is left of it */
}

/* The next batch, from the end of the list. */
static void send_next(struct removal *r, size_t *left)
{
    struct removal_batch *b = x_malloc(sizeof(*b));
    size_t bytes = 0;

    b->r = r;
    b->count = 0;
    while (*left > 0 && b->count < r->batch_ops && bytes < BATCH_BYTES) {
        const char *path = r->paths.items[--*left];
        b->ops[b->count++] =
            (struct quoll_op){ .type = QUOLL_OP_DELETE, .path = path, .version = *left == 0 ? r->version : -1 };
        bytes += strlen(path);
    }
    r->in_flight++;
    removal_batch_send(b);
}

static bool found(const char *path, void *data)
{
    struct removal *r = data;
    strs_add(&r->paths, path);
    progress("%zu znodes found", r->paths.len);
    return true;
}

static void forget_paths(struct removal *r)
{
    while (r->paths.len)
        free(r->paths.items[--r->paths.len]);
}

/* Lists and deletes once. */
static int round_of(struct removal *r)
{
    int code = zk_walk(r->z, r->root, found, r);
    size_t left = r->paths.len;

    if (code != EXIT_OK)
        return code;
    r->again = r->lost = false;
    r->total = r->gone + r->paths.len;
    while ((left > 0 && !r->err) || r->in_flight > 0) {
        while (left > 0 && !r->err && r->in_flight < BATCHES)
            send_next(r, &left);
        if (r->in_flight == 0)
            continue;
        uv_run(&r->z->loop, UV_RUN_ONCE);
        progress("%zu of %zu znodes deleted", r->gone, r->total);
        if (r->z->expired) {
            removal_fail(r, QUOLL_OPERATION_TIMEOUT, r->root);
            zk_end_client(r->z); /* which answers all that is under way */
        }
    }
    return EXIT_OK;
}

/* Looks at the root before a round. If the root does not have the expected version, nothing below
 * it may be deleted. After a lost answer the whole subtree may be gone already. */
static int look_at_root(struct removal *r)
{
    struct zk_result a = { 0 };
    int err = zk_wait(r->z, quoll_exists(r->z->client, r->root, NULL, NULL, zk_answer, &a), &a);
    if (!err && r->version >= 0 && a.stat.version != r->version)
        err = QUOLL_BAD_VERSION;
    zk_result_done(&a);
    return err;
}

int zk_remove_tree(struct zk *z, const char *root, int32_t version)
{
    struct removal r = { .z = z, .root = root, .version = version, .batch_ops = BATCH_OPS, .again = true };
    int code = EXIT_OK;

    for (int rounds = 0, idle = 0; r.again && !r.err && code == EXIT_OK && idle < IDLE_ROUNDS; rounds++) {
        size_t before = r.gone;
        int err = look_at_root(&r);
        if (err == QUOLL_NO_NODE && rounds > 0) {
            r.again = false;
        } else if (err == QUOLL_CONNECTION_LOSS) {
            idle++;
        } else if (err) {
            removal_fail(&r, err, root);
        } else {
            code = round_of(&r);
            forget_paths(&r);
            idle = r.gone > before ? 0 : idle + 1;
            if (r.lost) /* over a batch that is too large for the server's jute.maxbuffer, maybe */
                r.batch_ops = MAX(r.batch_ops / 4, (size_t)1);
        }
    }
    progress_end();
    if (r.err)
        code = zk_complain(z, r.err, r.err_path);
    else if (code == EXIT_OK && r.again)
        code = r.lost ? zk_complain(z, QUOLL_CONNECTION_LOSS, root)
                      : complain(EXIT_FAILED,
                                 "deletion makes no progress: znodes are created below %s as fast as they are deleted",
                                 root);
    if (code != EXIT_OK && r.gone > 0)
        complain(0, "deletion incomplete: %zu of %zu znodes were deleted; run the same command again to continue",
                 r.gone, r.total);
    free(r.err_path);
    VEC_DONE(&r.paths);
    return code;
}
