/* holds.c - keeps older data from a client that reconnects, and decides who should try another instance; see core.h. */
#include <inttypes.h>

#include "base/str.h"
#include "stream.h"

enum { VERSION_FIELDS = 4, FIRST_RACING_CORE = 37 /* gRPC 1.60 */ };

/* ---- versions: "ZXID-TIME-ZNODES-NAMES" ---- */

void xds_topic_version(const struct xds_topic *topic, char out[XDS_VERSION_MAX])
{
    const struct table_position *p = list_empty(&topic->held) ? topic->stream->core->config.position : &topic->claimed;

    (void)snprintf(out, XDS_VERSION_MAX, "%" PRId64 "-%" PRId64 "-%" PRId64 "-%zu", p->zxid, p->write_ms, p->znodes,
                   topic->names.len);
}

/* Returns the number of names. Any other text, such as a version of release 0.2.0, has none, and a position that no
 * table covers. */
static size_t xds_version_parse(struct buf version, struct table_position *ret)
{
    char text[XDS_VERSION_MAX], *rest = text;
    int64_t fields[VERSION_FIELDS];

    *ret = (struct table_position){ .write_ms = INT64_MAX };
    (void)snprintf(text, sizeof(text), "%.*s", (int)MIN(version.n, sizeof(text) - 1), (const char *)version.p);
    for (size_t i = 0; i < VERSION_FIELDS; i++)
        if (!rest || str_to_i64(strsep(&rest, "-"), 0, INT64_MAX, &fields[i]) < 0)
            return 0;
    *ret = (struct table_position){ .zxid = fields[0], .write_ms = fields[1], .znodes = fields[2] };
    return (size_t)fields[3];
}

/* ---- holds ---- */

/* The catalog may lag behind the table. */
static void xds_topic_catch_up(const struct xds_topic *topic, int64_t now_ms)
{
    for (size_t i = 0; i < topic->names.len; i++)
        xds_name_catch_up(topic->stream->core->catalog, topic->names.items[i], now_ms);
}

void xds_stream_resume(struct xds_stream *s, const struct xds_request *req, int64_t now_ms)
{
    struct xds_topic *topic = &s->topics[req->type];
    struct xds_core *core = s->core;

    if (req->version.n == 0 || req->name_count == 0)
        return;
    s->returning = true;
    topic->would_delete = topic->incomplete && req->type != XDS_ENDPOINTS;
    s->lacks_memory |= topic->incomplete && xds_catalog_stats(core->catalog)->memory.current >= core->config.memory_max;
    core->any_lacks_memory |= s->lacks_memory;
    if (req->type == XDS_CLUSTER)
        return;
    size_t names = xds_version_parse(req->version, &topic->claimed);
    if (req->type == XDS_LISTENER && names < topic->names.len)
        return; /* a new channel waits for the response */
    if (position_covers(&core->settled, &topic->claimed)) {
        xds_topic_catch_up(topic, now_ms);
        return;
    }
    for (size_t i = 0; req->type == XDS_ENDPOINTS && i < s->subscriptions.len; i++)
        s->subscriptions.items[i]->held = true;
    topic->resuming = names > topic->names.len ? names : 0;
    topic->check = core->checks + 1;
    list_push_back(&core->held, &topic->held);
    core->config.on_hold(core->config.data);
}

/* gRPC's C core can resume with one name, and list the others in its next request. */
void xds_stream_resume_rest(struct xds_stream *s, enum xds_type type)
{
    struct xds_topic *topic = &s->topics[type];
    bool had_them = !list_empty(&topic->held) && topic->names.len <= topic->resuming;

    if (topic->names.len >= topic->resuming)
        topic->resuming = 0;
    if (type == XDS_LISTENER && !had_them) /* a new channel may wait for the response */
        list_remove(&topic->held);
    for (size_t i = 0; had_them && type == XDS_ENDPOINTS && i < s->subscriptions.len; i++)
        s->subscriptions.items[i]->held = true;
}

static void xds_topic_release(struct xds_topic *topic, int64_t now_ms)
{
    struct xds_stream *s = topic->stream;

    xds_topic_catch_up(topic, now_ms);
    list_remove(&topic->held);
    for (size_t i = 0; topic == &s->topics[XDS_ENDPOINTS] && i < s->subscriptions.len; i++) {
        s->subscriptions.items[i]->held = false;
        xds_subscription_mark_pending(s->subscriptions.items[i]);
    }
    s->core->config.on_output(s->call);
}

static void xds_core_release(struct xds_core *core, uint64_t passed_check, int64_t now_ms)
{
    LIST_EACH_SAFE(it, &core->held)
    {
        struct xds_topic *topic = CONTAINER_OF(it, struct xds_topic, held);

        if (topic->check <= passed_check || position_covers(&core->settled, &topic->claimed))
            xds_topic_release(topic, now_ms);
    }
}

void xds_core_settle(struct xds_core *core, int64_t now_ms)
{
    if (memcmp(&core->settled, core->config.position, sizeof(core->settled)) == 0)
        return;
    core->settled = *core->config.position;
    xds_core_release(core, 0, now_ms);
}

bool xds_core_begin_check(struct xds_core *core)
{
    core->checks++;
    return !list_empty(&core->held);
}

void xds_core_pass_check(struct xds_core *core, int64_t now_ms)
{
    xds_core_release(core, core->checks, now_ms);
}

bool xds_stream_is_held(const struct xds_stream *s)
{
    return !list_empty(&s->topics[XDS_LISTENER].held) || !list_empty(&s->topics[XDS_ENDPOINTS].held);
}

/* ---- dismissal ---- */

/* Current gRPC libraries race their addresses (proposal A61). Envoy takes its addresses in turn. */
bool xds_client_skips_slow(const struct xds_request *req)
{
    static const char core[] = "C-core ";
    char agent[2 * QUOTED_MAX + 2];

    (void)snprintf(agent, sizeof(agent), "%.*s %.*s", QUOTED(req->agent_version), QUOTED(req->agent));
    if (str_has_prefix(agent, core))
        return strtol(agent + strlen(core), NULL, 10) >= FIRST_RACING_CORE;
    return strstr(agent, "gRPC Node") || buf_is(req->agent, "envoy");
}

static bool xds_stream_should_leave(const struct xds_stream *s, bool is_stale, int64_t now_ms)
{
    if (s->started_ms == 0 || now_ms - s->started_ms < XDS_SHORT_STAY_MS)
        return false;
    if (xds_stream_is_held(s) || s->lacks_memory)
        return true;
    return is_stale && (!s->returning || now_ms - s->started_ms >= XDS_LONG_STAY_MS);
}

void xds_core_dismiss(struct xds_core *core, int64_t stale_ms, int64_t now_ms)
{
    bool is_stale = stale_ms >= XDS_STALE_GRACE_MS;
    size_t count = 0;

    if (!is_stale && !core->any_lacks_memory && list_empty(&core->held))
        return;
    core->any_lacks_memory = false;
    LIST_EACH(it, &core->streams)
    {
        struct xds_stream *s = CONTAINER_OF(it, struct xds_stream, link);

        core->any_lacks_memory |= s->lacks_memory;
        if (count == XDS_DISMISSALS_MAX || s->finished || !xds_stream_should_leave(s, is_stale, now_ms))
            continue;
        s->finished = true;
        xds_stream_release(s);
        core->config.on_dismiss(core->config.data, s->call, s->skips_slow);
        count++;
    }
}
