/* joined_writer.c - see joined_writer.h. */
#include "sync/joined_writer.h"

#include "base/log.h"
#include "client/inside.h"
#include "inherit.h"
#include "sweep.h"
#include "sync/joinable.h"
#include "sync_internal.h"

struct joined_write {
    struct sync *s; /* NULL: cancelled */
    char *record, *problem;
    struct joined_ops ops; /* empty unless a request is in flight */
    size_t next, end;      /* the ops of that request */
    char *existing;        /* the parent of the additions, or its closest ancestor that may exist */
    bool failed, is_whole;
    uint64_t epoch, digest;
    int64_t retry_ms;
    struct backoff retry;
};

const char *sync_mark(const struct sync *s, bool joined)
{
    return joined ? s->joined_mark : s->mark;
}

bool sync_kube_is_lost(const struct sync *s)
{
    return s->stats.source_lost || s->no_cluster;
}

static bool may_write_joined(struct sync *s)
{
    return !s->closing && s->fresh && writer_active(s->writer) && !writer_is_recording(s->writer) && sweep_step(s);
}

static void joined_ops_done(struct joined_ops *ops)
{
    for (size_t i = 0; i < ops->len; i++) {
        free(ops->items[i].path);
        free(ops->items[i].data);
    }
    VEC_DONE(ops);
}

static void joined_write_free(struct joined_write *w)
{
    joined_ops_done(&w->ops);
    free(w->record);
    free(w->problem);
    free(w->existing);
    free(w);
}

static void joined_write_set_problem(struct joined_write *w, char *problem)
{
    free(w->problem);
    w->problem = problem;
    w->failed = problem != NULL;
}

static void joined_write_finish(struct joined_write *w)
{
    joined_ops_done(&w->ops);
    w->retry_ms = clock_mono_ms() + backoff_fail(&w->retry);
    if (!w->failed)
        joined_write_set_problem(w, NULL);
    if (w->s->registered.on_path)
        w->s->registered.on_path(w->s->registered.on_path_data, w->record);
}

static void joined_write_send(struct joined_write *w);

/* A pod that is gone is removed even if its successor cannot be added. Takes `problem`. */
static void joined_write_denied(struct joined_write *w, char *problem)
{
    bool adds = w->ops.items[w->next].type != QUOLL_OP_DELETE;

    joined_write_set_problem(w, problem);
    while (w->next < w->ops.len && (!adds || w->ops.items[w->next].type != QUOLL_OP_DELETE))
        w->next++;
    joined_write_send(w);
}

static void joined_write_on_multi(quoll_client *c, const struct quoll_result *res, void *data)
{
    struct joined_write *w = data;
    bool overtaken = res->err == QUOLL_NO_NODE || res->err == QUOLL_NODE_EXISTS || res->err == QUOLL_BAD_VERSION ||
                     res->err == QUOLL_NOT_EMPTY;

    if (!w->s) {
        joined_write_free(w);
    } else if (res->err == 0) {
        w->s->stats.writes += w->end - w->next;
        if (w->is_whole && w->end == w->ops.len)
            log_info("sync",
                     w->ops.items->data ? "joined pods registered: first instances added below %.*s"
                                        : "joined pods unregistered: last instances removed below %.*s",
                     (int)(strrchr(w->ops.items->path, '/') - w->ops.items->path), w->ops.items->path);
        w->next = w->end < w->ops.len && w->ops.items[w->end].is_last ? w->ops.len : w->end;
        joined_write_send(w);
    } else if (client_is_outage(res->err) || (overtaken && !backoff_at_maximum(&w->retry))) {
        w->failed = true;
        joined_write_finish(w);
    } else {
        const char *path = w->ops.items[w->next].path;
        w->s->stats.write_errors++;
        joined_write_denied(w,
                            x_asprintf("cannot write below %.*s (%s); let sync's identity (--auth) create and delete "
                                       "children there",
                                       (int)(strrchr(path, '/') - path), path, quoll_strerror(res->err)));
    }
}

/* The next multi has only additions, after their missing parents, or only removals. */
static void joined_write_send(struct joined_write *w)
{
    struct sync *s = w->s;

    if (w->next == w->ops.len || !may_write_joined(s) || writer_epoch(s->writer) != w->epoch) {
        w->failed |= w->next < w->ops.len;
        joined_write_finish(w);
        return;
    }
    const struct joined_op *first = &w->ops.items[w->next];
    bool removes = first->type == QUOLL_OP_DELETE;
    struct quoll_op *ops = x_calloc(1 + strlen(first->path) + BATCH_OPS_MAX, sizeof(*ops));
    struct inherit_step *steps = x_calloc(1 + strlen(first->path) + BATCH_OPS_MAX, sizeof(*steps));
    struct arena paths = { 0 };
    size_t n = 0, bytes = 0;

    ops[n++] = writer_fence(s->writer);
    for (const char *at = first->path + strlen(w->existing); w->next == 0 && !removes && (at = strchr(at + 1, '/'));) {
        ops[n] = (struct quoll_op){ .type = QUOLL_OP_CREATE,
                                    .path = arena_strdup(&paths, buf_of(first->path, (size_t)(at - first->path))) };
        if (!strchr(at + 1, '/') && !first->is_rule)
            sweep_give_name_acls(s, &ops[n]);
        steps[n++].kind = first->is_rule ? INHERIT_EXACT : INHERIT_SHARED;
    }
    for (w->end = w->next; w->end < MIN(w->ops.len, w->next + BATCH_OPS_MAX) && bytes < s->limits.bytes; w->end++) {
        const struct joined_op *op = &w->ops.items[w->end];
        if (removes != (op->type == QUOLL_OP_DELETE))
            break;
        ops[n] = (struct quoll_op){ .type = op->type, .path = op->path, .value = op->data, .version = op->version };
        bytes += ops[n].len = op->data ? strlen(op->data) : 0;
        if (!op->is_rule)
            writer_give_acls(s->writer, &ops[n]);
        steps[n++].kind = op->is_rule ? INHERIT_EXACT : INHERIT_LEAF;
    }
    int rc = inherit_multi(s->client, ops, steps, n, joined_write_on_multi, w);
    arena_done(&paths);
    free(ops);
    free(steps);
    if (rc != 0)
        joined_write_on_multi(s->client, &(struct quoll_result){ .err = rc }, w);
}

static void joined_write_on_acl(quoll_client *c, const struct quoll_result *res, void *data)
{
    struct joined_write *w = data;
    bool is_rule = w->ops.items->is_rule;
    int32_t needed = QUOLL_PERM_CREATE | (is_rule ? QUOLL_PERM_WRITE | QUOLL_PERM_DELETE : 0);
    int err = res->err;

    if (w->s && err == QUOLL_NO_NODE && w->existing[0]) {
        *strrchr(w->existing, '/') = '\0';
        if ((err = quoll_get_acl(c, w->existing[0] ? w->existing : "/", joined_write_on_acl, w)) == 0)
            return;
    }
    if (!w->s || (err != 0 && err != QUOLL_NO_AUTH))
        joined_write_on_multi(c, &(struct quoll_result){ .err = err }, w);
    else if (writer_is_closed(w->s->writer) ||
             (err == 0 && (acl_list_public_perms(res->acls, res->acl_count) & needed) == needed))
        joined_write_send(w);
    else
        joined_write_denied(w,
                            x_asprintf("the ACL of %s restricts who may %s, but anybody may write weight "
                                       "rules; give quoll sync an identity, so that it protects the registry",
                                       w->existing[0] ? w->existing : "/", is_rule ? "configure Dubbo" : "register"));
}

void joined_write(struct joined_write **state, struct sync *s, const char *name, struct joined_ops *ops, bool is_whole)
{
    struct joined_write *w = *state;
    uint64_t digest = 0;

    if (!w && ops->len > 0)
        w = *state = x_memdup(
            &(struct joined_write){ s, x_asprintf(SYNC_WEIGHTS "/%s", name), .retry = { RETRY_MIN_MS, RETRY_MAX_MS } },
            sizeof(*w));
    for (size_t i = 0; i < ops->len; i++)
        digest += hash_bytes(ops->items[i].path, strlen(ops->items[i].path)) + ops->items[i].type;
    if (w && w->ops.len == 0 && ops->len == 0)
        joined_write_cancel(state);
    if (!w || ops->len == 0 || w->ops.len > 0 || (digest == w->digest && clock_mono_ms() < w->retry_ms) ||
        !may_write_joined(s)) {
        joined_ops_done(ops);
        return;
    }
    const struct joined_op *first = ops->items;
    if (digest != w->digest)
        backoff_reset(&w->retry);
    free(w->existing);
    *w = (struct joined_write){ s, w->record, w->problem, *ops, .is_whole = is_whole, .retry = w->retry };
    w->epoch = writer_epoch(s->writer);
    w->digest = digest;
    w->existing = x_strndup(first->path, (size_t)(strrchr(first->path, '/') - first->path));
    int rc = first->type == QUOLL_OP_DELETE ? 0 : quoll_get_acl(s->client, w->existing, joined_write_on_acl, w);
    if (rc != 0)
        joined_write_on_multi(s->client, &(struct quoll_result){ .err = rc }, w);
    else if (first->type == QUOLL_OP_DELETE)
        joined_write_send(w);
}

const char *joined_write_problem(const struct joined_write *state)
{
    return state ? state->problem : NULL;
}

void joined_write_cancel(struct joined_write **state)
{
    if (*state && (*state)->ops.len > 0)
        (*state)->s = NULL; /* the response frees it */
    else if (*state)
        joined_write_free(*state);
    *state = NULL;
}
