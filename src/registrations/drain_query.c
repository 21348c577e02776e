/* drain_query.c - sync's side of drain_query.h. */
#include "drain_query.h"

#include "base/str.h"
#include "registry/drain.h"
#include "sync/joinable.h"

enum { ANSWER_BYTES_MAX = 512 * 1024 }; /* a request above jute.maxbuffer would break the connection */

static char *drain_answer_path(const struct sync *sync, const char *child)
{
    const char *base;

    (void)sync_registry(sync, &base);
    return x_asprintf("%s/" REGISTRY_DRAINS "/%s" QUERY_ANSWER_SUFFIX, base, child);
}

bool drain_question_begin(struct drain_question *q, struct sync *sync, const char *child)
{
    const char *base;
    const quoll_cache *cache = sync_registry(sync, &base);
    char *answer = drain_answer_path(sync, child),
         *path = x_strndup(answer, strlen(answer) - strlen(QUERY_ANSWER_SUFFIX));
    const struct quoll_cache_node *node = quoll_cache_get(cache, path);
    bool is_open = node && sync_is_leading(sync);

    if (!node)
        sync_set_ephemeral(sync, answer, NULL);
    if (is_open) {
        json_t *o = json_loadb(node->data ? node->data : "", node->data_len, 0, NULL);
        *q = (struct drain_question){ .answer = json_pack("{s:[],s:{},s:{}}", "names", "registered", "dubbo") };
        host_set_decode(json_object_get(o, "hosts"), &q->target);
        q->target.id = x_strdup(json_string_value(json_object_get(o, "id")));
        json_decref(o);
    }
    free(path);
    free(answer);
    return is_open;
}

void drain_question_add(struct drain_question *q, const char *name, const char *ns, const struct roster *r,
                        const struct dubbo_rules *dubbo)
{
    const char *problem;

    if (!roster_has_host(r, &q->target))
        return;
    json_t *states = json_object_get(q->answer, "dubbo");
    bool is_pending = dubbo_rules_effect(dubbo, name, states, &problem) == DUBBO_PENDING;
    if (problem && str_has_prefix(problem, DUBBO_IGNORES)) /* the command has its own phrase */
        problem += strlen(DUBBO_IGNORES);
    json_t *full = json_sprintf("%s.%s", name, ns);
    for (const struct roster_entry *e = r->entries.items; e < r->entries.items + r->entries.len; e++)
        if ((e->state == ROSTER_LISTED || e->state == ROSTER_IN_DOUBT) && e->endpoint.of->znode &&
            endpoint_may_get_calls(e->endpoint.of->state) && host_set_matches(&q->target, &e->endpoint))
            json_object_set(json_object_get(q->answer, "registered"), e->endpoint.of->znode, full);
    json_object_set_new(states, json_string_value(full),
                        is_pending ? json_null() : json_string(problem ? problem : ""));
    json_array_append_new(json_object_get(q->answer, "names"), full);
}

void drain_question_end(struct drain_question *q, struct sync *sync, const char *child)
{
    char *path = drain_answer_path(sync, child), *text = format_text(q->answer);

    if (strlen(text) <= ANSWER_BYTES_MAX)
        sync_set_ephemeral(sync, path, text);
    host_set_done(&q->target);
    free(text);
    free(path);
}
