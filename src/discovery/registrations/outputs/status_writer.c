/* status_writer.c - see status_writer.h. */
#include "status_writer.h"

#include "base/backoff.h"
#include "base/log.h"
#include "base/str.h"
#include "client/inside.h"
#include "registrations/drain_set.h"
#include "sync/joinable.h"
#include "sync/sync.h"

enum { STATUS_POLL_MIN_MS = 10, STATUS_POLL_MAX_MS = 1000, STATUS_OPS_MAX = 100, STATUS_BYTES_MAX = 256 * 1024 };

struct name_status {
    struct findings findings;
    char *original;
    struct strs joined, left; /* the paths of Services; those that were joined since it was last written */
    bool is_writing;
    bool owes_pods;     /* a join has waited for sync to learn its pods, and they are not stored yet */
    uint64_t opened_at; /* the number of edits when it entered `open` */
};

struct status_writer {
    struct sync *sync;
    const quoll_cache *registry;
    const struct dubbo_rules *dubbo;
    const char *ns;
    char *dir, *drains_dir;
    struct strmap names; /* -> struct name_status: those with findings or joins, and those in `open` */
    struct strmap open;  /* the same, for the names that may have something left to write */
    int64_t seen_zxid;   /* of an edit that the cache may not show wholly; 0: none */
    uint64_t seen_round;
    int64_t applied_zxid;
    uint64_t edits; /* how often that has changed */
    uv_timer_t timer;
    struct backoff poll;
    bool is_settled; /* .status was as wanted at the last step, and neither it nor the edit has changed since */
    struct fenced *sending;
    bool has_looked, has_complained;
};

/* ---- names ---- */

static void name_status_free(void *data)
{
    struct name_status *n = data;

    findings_done(&n->findings);
    strs_done(&n->joined);
    strs_done(&n->left);
    free(n->original);
    free(n);
}

static struct name_status *status_open_name(struct status_writer *w, const char *name)
{
    struct name_status *n = strmap_get_s(&w->names, name);

    if (!n)
        strmap_set_s(&w->names, name, n = x_calloc(1, sizeof(*n)));
    if (!strmap_set_s(&w->open, name, n))
        n->opened_at = w->edits;
    return n;
}

static bool join_awaits_pods(const struct findings *all, const char *target)
{
    FINDINGS_EACH(f, all)
    {
        if (f->code == FINDING_PODS_UNKNOWN && strcmp(f->rule, target) == 0)
            return true;
    }
    return false;
}

static bool any_join_learned_pods(const struct findings *before, const struct findings *now)
{
    FINDINGS_EACH(f, before)
    {
        if (f->code == FINDING_PODS_UNKNOWN && !join_awaits_pods(now, f->rule))
            return true;
    }
    return false;
}

void status_note_look(struct status_writer *w, const char *name, struct name_outcome outcome)
{
    struct name_status *n = status_open_name(w, name);

    n->owes_pods |= any_join_learned_pods(&n->findings, &outcome.findings);
    findings_done(&n->findings);
    n->findings = outcome.findings;
    n->is_writing = outcome.is_writing;
    free(n->original);
    n->original = x_strdup(outcome.original);
    for (size_t i = 0; i < n->joined.len; i++)
        if (!strs_has(&n->left, n->joined.items[i]))
            strs_add(&n->left, n->joined.items[i]);
    strs_done(&n->joined);
    RULES_EACH(rule, &outcome.rules->list)
    {
        if (rule->kind == RULE_JOIN)
            VEC_PUSH(&n->joined, rule_service_path(rule->target));
    }
}

void status_note_dubbo(struct status_writer *w)
{
    STRMAP_EACH(slot, &w->names)
    {
        (void)status_open_name(w, slot->key);
    }
}

static void status_add_leftovers(json_t *zeros, struct findings *all)
{
    const char *address;
    json_t *znode;

    json_object_foreach(zeros, address, znode)
    {
        if (json_string_length(znode) > 0)
            findings_add(all, FINDING_DUBBO_LEFTOVER, &(struct rule){ .target = (char *)address },
                         "still drained for Dubbo: %s gives %s weight 0; edit or delete it, and check other interfaces",
                         json_string_value(znode), address);
    }
}

/* The data of the name's znode, owned; NULL: it needs none. *ret_is_pending: Dubbo's rule is not written yet. */
static char *status_name_text(const struct status_writer *w, const char *name, const struct name_status *n,
                              bool *ret_is_pending)
{
    json_t *zeros = json_object();
    struct findings all = { 0 };
    const char *problem;

    *ret_is_pending = dubbo_rules_effect(w->dubbo, name, zeros, &problem) == DUBBO_PENDING;
    if (problem && str_has_prefix(problem, DUBBO_IGNORES))
        problem += strlen(DUBBO_IGNORES);
    FINDINGS_EACH(f, &n->findings)
    {
        const struct rule rule = { .kind = f->of_drain ? RULE_DRAIN : RULE_WEIGHT, .target = f->rule };

        if (f->code != FINDING_DUBBO)
            findings_add_copy(&all, f);
        else if (problem)
            findings_add(&all, FINDING_DUBBO, &rule, "%s ignored by Dubbo's consumers of %s.%s: %s",
                         f->of_drain ? "drain" : "rule", name, w->ns, problem);
    }
    status_add_leftovers(zeros, &all);
    char *text = findings_encode(&all);
    findings_done(&all);
    json_decref(zeros);
    return text;
}

static bool status_outputs_are_written(const struct status_writer *w, const char *name, const struct name_status *n)
{
    char *service = x_asprintf("%s/%s", w->ns, name);
    bool written = !n->is_writing && sync_has_written(w->sync, service);

    for (size_t i = 0; i < n->joined.len && written; i++)
        written = sync_has_written_copies(w->sync, n->joined.items[i]);
    for (size_t i = 0; i < n->left.len && written; i++)
        written = sync_has_written_copies(w->sync, n->left.items[i]);
    free(service);
    return written;
}

/* ---- one multi ---- */

struct status_batch {
    struct VEC(struct quoll_op) ops;
    struct arena memory;
    size_t bytes;
    struct strs pending;
    bool differs; /* from the cache, whether or not `ops` had room */
};

/* text NULL: the znode should not exist. Returns whether the cache shows that. */
static bool status_plan_znode(const struct status_writer *w, struct status_batch *b, const char *path, const char *text)
{
    const struct quoll_cache_node *node = quoll_cache_get(w->registry, path);
    struct quoll_op op = { .type = QUOLL_OP_DELETE, .version = -1 };

    if (node ? text && buf_is(buf_of(node->data, node->data_len), text) : !text)
        return true;
    b->differs = true;
    if (b->ops.len >= STATUS_OPS_MAX || b->bytes >= STATUS_BYTES_MAX)
        return false;
    op.path = arena_strdup(&b->memory, buf_str(path));
    if (text) {
        op.type = node ? QUOLL_OP_SET : QUOLL_OP_CREATE;
        op.value = arena_strdup(&b->memory, buf_str(text));
        op.len = strlen(text);
    }
    b->bytes += op.len;
    VEC_PUSH(&b->ops, op);
    return false;
}

/* Returns whether all its outputs are stored. */
static bool status_plan_name(struct status_writer *w, struct status_batch *b, const char *name, struct name_status *n)
{
    char *path = x_asprintf("%s/%s", w->dir, name);
    bool is_pending;
    char *text = status_name_text(w, name, n, &is_pending);
    bool has_outputs = !is_pending && status_outputs_are_written(w, name, n);

    if (has_outputs)
        n->owes_pods = false;
    /* The stored finding keeps the join's command waiting, so it must outlast the write of the pods. */
    bool is_written = !n->owes_pods && status_plan_znode(w, b, path, text) && has_outputs;
    if (!is_written && (n->opened_at < w->edits || n->owes_pods))
        VEC_PUSH(&b->pending, x_strdup(n->original ? n->original : name));
    if (is_written)
        strs_done(&n->left);
    if (is_written && !text && n->findings.len == 0 && n->joined.len == 0)
        name_status_free(strmap_del_s(&w->names, name));
    free(text);
    free(path);
    return is_written;
}

static void status_plan_names(struct status_writer *w, struct status_batch *b)
{
    struct strmap open = w->open;

    w->open = (struct strmap){ 0 };
    STRMAP_EACH(slot, &open)
    {
        if (!status_plan_name(w, b, slot->key, slot->value))
            strmap_set_s(&w->open, slot->key, slot->value);
    }
    strmap_done(&open, NULL);
}

/* A registry without rules and drains gets no .status. */
static void status_plan_summary(const struct status_writer *w, struct status_batch *b)
{
    struct sync_status status = { .ns = (char *)w->ns };
    bool exists = quoll_cache_get(w->registry, w->dir) != NULL;

    if (w->applied_zxid == 0 && !b->differs)
        return;
    if (b->pending.len <= STATUS_PENDING_MAX) {
        strs_sort(&b->pending);
        status.applied_zxid = w->applied_zxid;
        status.pending = b->pending;
    }
    if (!exists) /* its children have to wait */
        b->ops.len = b->bytes = 0;
    char *text = sync_status_encode(&status);
    (void)status_plan_znode(w, b, w->dir, text);
    free(text);
}

static void status_free(struct status_writer *w)
{
    strmap_done(&w->open, NULL);
    strmap_done(&w->names, name_status_free);
    free(w->dir);
    free(w->drains_dir);
    free(w);
}

/* The cache shows a success, and the timer repeats after a failure. */
static void status_on_result(void *data, const struct fenced_result *res)
{
    struct status_writer *w = data;
    bool is_refused = res->err == QUOLL_NO_AUTH || res->err == QUOLL_QUOTA_EXCEEDED;

    if (is_refused && !w->has_complained)
        log_warn("sync", "cannot write %s (%s): quoll drain and quoll weight fail until its ACL or quota allows that",
                 w->dir, quoll_strerror(res->err));
    w->has_complained = is_refused;
}

static void status_on_timer(uv_timer_t *timer);

static void status_step(struct status_writer *w)
{
    struct status_batch b = { 0 };

    if (!w->has_looked || (w->is_settled && w->open.len == 0) || !sync_may_report(w->sync))
        return;
    status_plan_names(w, &b);
    status_plan_summary(w, &b);
    if (b.ops.len > 0 && !w->sending)
        sync_send_report(w->sync, &w->sending, b.ops.items, b.ops.len, status_on_result, w);
    w->is_settled = !b.differs && b.pending.len == 0;
    if (!w->is_settled)
        uv_timer_start(&w->timer, status_on_timer, (uint64_t)backoff_fail(&w->poll), 0);
    else
        backoff_reset(&w->poll);
    VEC_DONE(&b.ops);
    strs_done(&b.pending);
    arena_done(&b.memory);
}

static void status_on_timer(uv_timer_t *timer)
{
    status_step(timer->data);
}

/* ---- interface ---- */

void status_note_stored(struct status_writer *w, const char *path)
{
    const char *name = path + strlen(REGISTRY_STATUS);

    if (name[0] == '/' && name_is_label(name + 1, strlen(name + 1)))
        (void)status_open_name(w, name + 1);
    w->is_settled = false;
    uv_timer_start(&w->timer, status_on_timer, 1, 0);
}

/* The znodes of one multi may reach the cache in any order. Later edits must not keep an earlier one waiting. */
static void status_follow_edits(struct status_writer *w, bool has_all_drains)
{
    const struct quoll_cache_node *drains = quoll_cache_get(w->registry, w->drains_dir);
    int64_t zxid = drains ? drains->stat.mzxid : 0;
    bool is_reading = cache_is_reading(w->registry);

    if (zxid != w->applied_zxid && (w->seen_zxid == 0 || !is_reading)) {
        w->seen_zxid = zxid;
        w->seen_round = cache_rounds(w->registry);
    }
    if (w->seen_zxid == 0 || !has_all_drains ||
        (is_reading && cache_rounds(w->registry) < w->seen_round + MULTI_READ_ROUNDS))
        return;
    w->applied_zxid = w->seen_zxid;
    w->seen_zxid = 0;
    w->edits++;
    w->is_settled = false;
    backoff_reset(&w->poll);
}

bool status_write(struct status_writer *w, bool has_all_drains)
{
    w->has_looked = true;
    status_follow_edits(w, has_all_drains);
    status_step(w);
    const struct quoll_cache_node *drains = quoll_cache_get(w->registry, w->drains_dir);
    return !drains || drains->stat.mzxid == w->applied_zxid;
}

struct status_writer *status_writer_open(uv_loop_t *loop, struct sync *sync, const char *ns,
                                         const struct dubbo_rules *dubbo)
{
    struct status_writer *w = x_calloc(1, sizeof(*w));
    const char *base;

    w->sync = sync;
    w->registry = sync_registry(sync, &base);
    w->dubbo = dubbo;
    w->ns = ns;
    w->dir = x_asprintf("%s/" REGISTRY_STATUS, base);
    w->drains_dir = x_asprintf("%s/" REGISTRY_DRAINS, base);
    w->poll = (struct backoff){ STATUS_POLL_MIN_MS, STATUS_POLL_MAX_MS };
    uv_timer_init(loop, &w->timer);
    w->timer.data = w;
    return w;
}

static void status_on_closed(uv_handle_t *timer)
{
    status_free(timer->data);
}

void status_writer_close(struct status_writer *w)
{
    if (!w)
        return;
    fenced_cancel(&w->sending);
    uv_close((uv_handle_t *)&w->timer, status_on_closed);
}
