/* lock_list.c - see lock_list.h. A row is a contender, which is what one transaction made: quoll lock makes several nodes. */
#include "lock_list.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/clock.h"
#include "recipes/contender.h"
#include "recipes/lock.h"
#include "zk.h"

struct lock_row {
    struct lock_name name;
    char *path; /* of its first node */
    struct zk_result node;
    bool held;
};
struct lock_rows {
    struct VEC(struct lock_row) all;
};

static int compare_lock_rows(const void *a, const void *b)
{
    return lock_compare(((const struct lock_row *)a)->name.number, ((const struct lock_row *)b)->name.number);
}

static void lock_row_done(struct lock_row *m)
{
    zk_result_done(&m->node);
    free(m->path);
}

static int nodes_read(struct lock_rows *c, struct zk *z, const char *path, bool leases)
{
    struct zk_result names = { 0 };
    size_t before = c->all.len;
    int err = zk_wait(z, quoll_get_children(z->client, path, NULL, NULL, zk_answer, &names), &names);

    for (size_t i = 0; i < names.children.len && err == 0; i++) {
        struct lock_row m = { .path = x_asprintf("%s/%s", path, names.children.items[i]) };
        bool counts = lock_name_read(names.children.items[i], &m.name) &&
                      (!leases || contender_name_is_lease(names.children.items[i]));
        if (counts)
            err = zk_wait(z, quoll_get(z->client, m.path, NULL, NULL, zk_answer, &m.node), &m.node);
        if (counts && err == 0) {
            VEC_PUSH(&c->all, m);
            continue;
        }
        lock_row_done(&m);
        err = err == QUOLL_NO_NODE ? 0 : err; /* it has just gone */
    }
    zk_result_done(&names);
    if (c->all.len > before)
        qsort(c->all.items + before, c->all.len - before, sizeof(*c->all.items), compare_lock_rows);
    return err == QUOLL_NO_NODE ? 0 : err; /* a directory that nobody needs is removed */
}

/* Leaves one row for each contender, and marks the holders. If the first rows are leases, all others wait. */
static void lock_rows_judge(struct lock_rows *c, size_t leases)
{
    size_t n = 0;
    bool alone = false; /* somebody who does not share was before */

    for (size_t i = 0; i < c->all.len; i++) {
        struct lock_row *m = &c->all.items[i], *last = n > 0 ? &c->all.items[n - 1] : NULL;
        if (last && last->node.stat.czxid == m->node.stat.czxid) {
            /* Only the last of our nodes has a name that is nobody else's. It also keeps the id when the first is revoked. */
            zk_result_done(&last->node);
            last->node = m->node;
            last->name.kind = m->name.kind;
            free(m->path);
            continue;
        }
        m->held = leases > 0 ? i < leases : n == 0 || (m->name.shared && !alone);
        alone |= !m->name.shared;
        c->all.items[n++] = *m;
    }
    c->all.len = n;
}

/* A semaphore's holders, a lock's contenders, and those that wait for the semaphore: the order of their turns. */
static int lock_rows_read(struct lock_rows *c, struct zk *z, const char *path)
{
    char *leases = x_asprintf("%s/leases", path), *locks = x_asprintf("%s/locks", path);
    int err = path[1] ? nodes_read(c, z, leases, true) : 0;
    size_t lease_count = c->all.len;

    if (err == 0)
        err = nodes_read(c, z, path, false);
    if (err == 0 && path[1])
        err = nodes_read(c, z, locks, false);
    lock_rows_judge(c, lease_count);
    free(leases);
    free(locks);
    return err;
}

static void lock_rows_done(struct lock_rows *c)
{
    for (size_t i = 0; i < c->all.len; i++)
        lock_row_done(&c->all.items[i]);
    VEC_DONE(&c->all);
}

/* ---- --list ---- */

static void lock_row_print(const struct lock_row *m)
{
    char since[21];
    const char *id = m->node.data_len ? (const char *)m->node.data : "";

    clock_rfc3339(m->node.stat.ctime, since);
    print_stored_row("%-5s  %-30.*s  %-7s  %-20s  %-12lld  %s", m->held ? "held" : "-", *id ? (int)m->node.data_len : 1,
                     *id ? id : "-", m->name.kind, since, (long long)m->node.stat.czxid, m->path);
}

static json_t *lock_row_json(const struct lock_row *m)
{
    return json_pack("{s:b, s:o, s:s, s:I, s:o, s:s}", "held", m->held, "id",
                     zk_data_json(m->node.data, m->node.data_len), "kind", m->name.kind, "since",
                     (json_int_t)m->node.stat.ctime, "fence", json_sprintf("%lld", (long long)m->node.stat.czxid),
                     "node", m->path);
}

static void lock_rows_show(const struct lock_rows *c, bool as_json)
{
    json_t *out = as_json ? json_array() : NULL;

    if (!out)
        printf("%-5s  %-30s  %-7s  %-20s  %-12s  %s\n", "STATE", "ID", "KIND", "SINCE", "FENCE", "NODE");
    for (size_t i = 0; i < c->all.len; i++) {
        if (out)
            json_array_append_new(out, lock_row_json(&c->all.items[i]));
        else
            lock_row_print(&c->all.items[i]);
    }
    if (out)
        print_json(out);
}

int lock_list(const char *path, const char *format)
{
    static const char *const formats[] = { "table", "json", NULL };
    int chosen = output_format(format, formats);
    struct lock_rows c = { 0 };
    struct zk z;

    if (chosen < 0)
        return EXIT_USAGE;
    int code = zk_open(&z);
    if (code != EXIT_OK)
        return code;
    int err = lock_rows_read(&c, &z, path);
    code = err ? zk_complain(&z, err, path) : EXIT_OK;
    zk_close(&z);
    if (code == EXIT_OK)
        lock_rows_show(&c, chosen == 1);
    lock_rows_done(&c);
    return code;
}

/* ---- --revoke ---- */

static int lock_row_revoke(struct zk *z, const struct lock_row *m)
{
    struct zk_result a = { 0 };
    int err = zk_wait(z, quoll_set(z->client, m->path, LOCK_REVOKE, strlen(LOCK_REVOKE), -1, zk_answer, &a), &a);

    zk_result_done(&a);
    return err == QUOLL_NO_NODE ? 0 : err; /* it has just been given back */
}

int lock_revoke(const char *path)
{
    struct lock_rows c = { 0 };
    struct zk z;
    int code = zk_open(&z);

    if (code != EXIT_OK)
        return code;
    int err = lock_rows_read(&c, &z, path);
    for (size_t i = 0; i < c.all.len && err == 0; i++)
        if (c.all.items[i].held)
            err = lock_row_revoke(&z, &c.all.items[i]);
    code = err ? zk_complain(&z, err, path) : EXIT_OK;
    zk_close(&z);
    lock_rows_done(&c);
    return code;
}
