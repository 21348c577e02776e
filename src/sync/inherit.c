/* inherit.c - see inherit.h. */
#include "inherit.h"

#include "base/log.h"
#include "base/map.h"
#include "client/inside.h"

struct inherited_multi {
    struct arena memory; /* of ops and steps */
    struct quoll_op *ops;
    struct inherit_step *steps;
    size_t count;
    struct strmap parents; /* path -> struct parent_acl */
    size_t unread;
    int err;
    bool anonymous;
    quoll_done_fn done;
    void *data;
};

struct parent_acl {
    struct inherited_multi *multi;
    struct acl_list acl;
    bool missing; /* also if the multi creates it */
};

static void parent_acl_free(void *data)
{
    struct parent_acl *p = data;

    acl_list_done(&p->acl);
    free(p);
}

static void inherited_free(struct inherited_multi *m)
{
    strmap_done(&m->parents, parent_acl_free);
    arena_done(&m->memory);
    free(m);
}

static void inherited_finish(struct inherited_multi *m, quoll_client *c, const struct quoll_result *res)
{
    m->done(c, res, m->data);
    inherited_free(m);
}

static struct buf parent_path_of(const char *path)
{
    return buf_of(path, MAX((size_t)(strrchr(path, '/') - path), (size_t)1));
}

static bool step_inherits(const struct inherited_multi *m, size_t i)
{
    return m->ops[i].type == QUOLL_OP_CREATE && m->steps[i].kind != INHERIT_NOTHING;
}

/* ---- writing ---- */

static bool acl_is_world_readable(const struct acl_list *acl)
{
    return acl->len > 0 && (acl_list_public_perms(acl->items, acl->len) & QUOLL_PERM_READ);
}

/* Each warning is logged once in the life of the process: it would apply to every znode of a tree. */
static void warn_about_readers(const struct quoll_op *op, const struct inherit_step *step,
                               const struct acl_list *parent_acl, const struct acl_list *acl)
{
    static bool told_token, told_unreadable;
    struct buf parent = parent_path_of(op->path);

    /* A token in the name of a znode is listed with the parent's children, whatever the znode's own ACL is. */
    if (!told_token && ((step->token_in_name && acl_is_world_readable(parent_acl)) ||
                        (step->token_in_data && acl_is_world_readable(acl)))) {
        told_token = true;
        log_warn("sync",
                 "Dubbo token is world-readable: any ZooKeeper client can read it below %.*s. To keep it secret, "
                 "close the Dubbo registry with a password",
                 (int)parent.n, (const char *)parent.p);
    }
    if (!told_unreadable && !step->public_with && acl_is_world_readable(parent_acl) && !acl_is_world_readable(acl)) {
        told_unreadable = true;
        log_warn("sync",
                 "instances need a password: %.*s is open, but sync's znodes in it get the ACL of Quoll's registry, "
                 "which anonymous consumers cannot read. To admit them, run quoll sync with --protect",
                 (int)parent.n, (const char *)parent.p);
    }
}

/* `created` has the ACLs of the earlier steps, by path. Returns the error of the step if it cannot succeed. */
static int choose_step_acl(const struct inherited_multi *m, size_t i, const struct strmap *created,
                           struct acl_list *ret)
{
    static const struct quoll_acl readable = { QUOLL_PERM_READ, "world", "anyone" };
    const struct quoll_op *op = &m->ops[i];
    const struct inherit_step *step = &m->steps[i];
    const struct parent_acl *stored = strmap_get(&m->parents, parent_path_of(op->path));
    const struct parent_acl *model = step->model ? strmap_get_s(&m->parents, step->model) : NULL;
    const struct parent_acl *other = step->public_with ? strmap_get_s(&m->parents, step->public_with) : NULL;
    const struct acl_list *parent = strmap_get(created, parent_path_of(op->path));

    if (!parent && !stored->missing)
        parent = &stored->acl;
    if (!parent)
        return QUOLL_NO_NODE;
    if (!inherit_is_closed(parent) && model && !model->missing)
        parent = &model->acl;
    int err = inherit_choose(op->path,
                             &(struct inherit_input){ step->kind, parent, op->acls, op->acl_count, m->anonymous }, ret);
    if (err != 0)
        return err;
    if (other && acl_is_world_readable(&other->acl) && (step->kind != INHERIT_LEAF || acl_is_world_readable(parent)))
        acl_list_grant(ret, &readable);
    warn_about_readers(op, step, parent, ret);
    return 0;
}

static void inherited_send(struct inherited_multi *m, quoll_client *c);

static void inherited_on_written(quoll_client *c, const struct quoll_result *res, void *data)
{
    struct inherited_multi *m = data;

    if (res->err == QUOLL_INVALID_ACL && !m->anonymous) {
        m->anonymous = true;
        inherited_send(m, c);
    } else {
        inherited_finish(m, c, res);
    }
}

/* Reports the failure of one step as the server would. */
static void inherited_fail_step(struct inherited_multi *m, quoll_client *c, size_t step, int err)
{
    struct quoll_result *results = arena_calloc(&m->memory, m->count, sizeof(*results));

    results[step].err = err;
    inherited_finish(m, c, &(struct quoll_result){ .err = err, .results = results, .result_count = m->count });
}

static void inherited_send(struct inherited_multi *m, quoll_client *c)
{
    struct quoll_op *ops = x_memdup(m->ops, m->count * sizeof(*ops));
    struct acl_list *acls = x_calloc(m->count, sizeof(*acls));
    struct strmap created = { 0 };
    size_t step = 0;
    int err = 0;

    for (size_t i = 0; i < m->count && err == 0; i++) {
        if (!step_inherits(m, i))
            continue;
        step = i;
        err = choose_step_acl(m, i, &created, &acls[i]);
        ops[i].acls = acls[i].items;
        ops[i].acl_count = acls[i].len;
        strmap_set_s(&created, ops[i].path, &acls[i]);
    }
    int rc = err != 0 ? 0 : quoll_multi(c, ops, m->count, inherited_on_written, m);
    strmap_done(&created, NULL);
    for (size_t i = 0; i < m->count; i++)
        acl_list_done(&acls[i]);
    free(acls);
    free(ops);
    if (err != 0)
        inherited_fail_step(m, c, step, err);
    else if (rc != 0)
        inherited_finish(m, c, &(struct quoll_result){ .err = rc });
}

/* ---- reading the parents ---- */

static void inherited_on_acl(quoll_client *c, const struct quoll_result *res, void *data)
{
    struct parent_acl *p = data;
    struct inherited_multi *m = p->multi;

    p->missing = res->err == QUOLL_NO_NODE;
    if (res->err == 0)
        acl_list_append(&p->acl, res->acls, res->acl_count);
    else if (!p->missing && res->err != QUOLL_NO_AUTH)
        m->err = res->err;
    if (--m->unread > 0)
        return;
    if (m->err != 0)
        inherited_finish(m, c, &(struct quoll_result){ .err = m->err });
    else
        inherited_send(m, c);
}

static void inherited_read(struct inherited_multi *m, quoll_client *c, struct buf path)
{
    if (m->err != 0 || strmap_get(&m->parents, path))
        return;
    struct parent_acl *p = x_calloc(1, sizeof(*p));
    p->multi = m;
    strmap_set(&m->parents, path, p);
    m->err = quoll_get_acl(c, arena_strdup(&m->memory, path), inherited_on_acl, p);
    m->unread += m->err == 0;
}

static void inherited_copy(struct inherited_multi *m)
{
    for (size_t i = 0; i < m->count; i++) {
        struct quoll_op *op = &m->ops[i];
        op->path = arena_strdup(&m->memory, buf_str(op->path));
        if (op->value)
            op->value = arena_strdup(&m->memory, buf_of(op->value, op->len));
        if (op->acl_count > 0)
            op->acls = client_copy_acls(&m->memory, op->acls, op->acl_count);
        if (m->steps[i].model)
            m->steps[i].model = arena_strdup(&m->memory, buf_str(m->steps[i].model));
        if (m->steps[i].public_with)
            m->steps[i].public_with = arena_strdup(&m->memory, buf_str(m->steps[i].public_with));
    }
}

int inherit_multi(quoll_client *c, const struct quoll_op *ops, const struct inherit_step *steps, size_t count,
                  quoll_done_fn done, void *data)
{
    struct inherited_multi *m = x_malloc(sizeof(*m));

    *m = (struct inherited_multi){ .count = count, .done = done, .data = data };
    m->ops = arena_memdup(&m->memory, ops, count * sizeof(*ops));
    m->steps = arena_memdup(&m->memory, steps, count * sizeof(*steps));
    for (size_t i = 0; i < count; i++) {
        if (!step_inherits(m, i))
            continue;
        inherited_read(m, c, parent_path_of(ops[i].path));
        if (steps[i].model)
            inherited_read(m, c, buf_str(steps[i].model));
        if (steps[i].public_with)
            inherited_read(m, c, buf_str(steps[i].public_with));
    }
    if (m->unread > 0) {
        inherited_copy(m);
        return 0;
    }
    int rc = m->err;
    inherited_free(m);
    return rc != 0 ? rc : quoll_multi(c, ops, count, done, data);
}
