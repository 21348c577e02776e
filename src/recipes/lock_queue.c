/* lock_queue.c - see recipes/lock_queue.h. */
#include "recipes/lock_queue.h"

#include "recipes/contender.h"

static struct lock_name queue_name_of(const char *path)
{
    struct lock_name name = { 0 };

    (void)lock_name_read(strrchr(path, '/') + 1, &name); /* queue_list has checked it */
    return name;
}

static int queue_compare_paths(const void *a, const void *b)
{
    return lock_compare(queue_name_of(*(char *const *)a).number, queue_name_of(*(char *const *)b).number);
}

/* The contenders' znodes in a directory, in the order of their turns. */
static int queue_list(struct channel *ch, const char *directory, bool leases, struct strs *ret)
{
    int err = channel_list(ch, directory, ret);
    size_t kept = 0;

    for (size_t i = 0; i < ret->len; i++) {
        const char *name = strrchr(ret->items[i], '/') + 1;

        if (lock_name_read(name, &(struct lock_name){ 0 }) && (!leases || contender_name_is_lease(name)))
            ret->items[kept++] = ret->items[i];
        else
            free(ret->items[i]);
    }
    ret->len = kept;
    if (kept > 1)
        qsort((void *)ret->items, kept, sizeof(*ret->items), queue_compare_paths);
    return err;
}

static void queue_add_znode(const char *path, const struct channel_reply *znode, void *data)
{
    struct lock_queue *q = data;
    struct lock_row row = { .name = queue_name_of(path),
                            .path = arena_strdup(&q->memory, buf_str(path)),
                            .stat = znode->stat };

    if (znode->data.p)
        row.id = buf_of(arena_strdup(&q->memory, znode->data), znode->data.n);
    q->bytes += znode->data.n;
    VEC_PUSH(&q->rows, row);
}

struct queue_limits {
    size_t znodes, bytes;
};

static int queue_add_directory(struct lock_queue *q, struct channel *ch, const char *directory, bool leases,
                               struct queue_limits max)
{
    enum { BATCH = 32 };
    struct strs paths = { 0 };
    size_t failed;
    int err = queue_list(ch, directory, leases, &paths);

    for (size_t at = 0; at < paths.len && err == 0 && !q->truncated;) {
        const struct strs batch = { paths.items + at,
                                    MIN(MIN(paths.len - at, (size_t)BATCH), max.znodes - q->rows.len) };

        q->truncated = batch.len == 0 || q->bytes > max.bytes;
        if (!q->truncated)
            err = channel_get_all(ch, &batch, queue_add_znode, q, &failed);
        at += batch.len;
    }
    strs_done(&paths);
    return err;
}

/* Leaves one row for each contender, and marks the holders. If the first rows are leases, all others wait. */
static void queue_judge(struct lock_queue *q, size_t leases)
{
    size_t n = 0;
    bool exclusive = false; /* an earlier contender does not share */

    for (size_t i = 0; i < q->rows.len; i++) {
        struct lock_row *row = &q->rows.items[i];
        struct lock_row *last = n > 0 ? &q->rows.items[n - 1] : NULL;

        if (last && last->stat.czxid == row->stat.czxid) {
            /* Only the name of Quoll's last znode tells its kind. That znode also keeps the id after a revocation. */
            last->id = row->id;
            last->stat = row->stat;
            last->name.kind = row->name.kind;
            continue;
        }
        row->held = leases > 0 ? i < leases : n == 0 || (row->name.shared && !exclusive);
        exclusive |= !row->name.shared;
        q->rows.items[n++] = *row;
    }
    q->rows.len = n;
}

/* A semaphore's holders come first, then a lock's contenders, then those that wait for the semaphore. */
int lock_queue_read(struct channel *ch, const char *path, size_t znodes_max, size_t bytes_max, struct lock_queue *ret)
{
    const struct queue_limits max = { znodes_max, bytes_max };
    char *leases = x_asprintf("%s/leases", path);
    char *locks = x_asprintf("%s/locks", path);
    int err = path[1] ? queue_add_directory(ret, ch, leases, true, max) : 0;
    size_t lease_count = ret->rows.len;

    if (err == 0)
        err = queue_add_directory(ret, ch, path, false, max);
    if (err == 0 && path[1])
        err = queue_add_directory(ret, ch, locks, false, max);
    queue_judge(ret, lease_count);
    free(leases);
    free(locks);
    return err;
}

void lock_queue_done(struct lock_queue *q)
{
    VEC_DONE(&q->rows);
    arena_done(&q->memory);
}
