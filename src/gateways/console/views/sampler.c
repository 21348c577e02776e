/* sampler.c - see sampler.h. */
#include "sampler.h"

#include "base/clock.h"
#include "base/thread_pool.h"
#include "survey/survey.h"

enum {
    SAMPLER_TIMEOUT_MS = 2000, /* of each exchange with a server */
    SAMPLER_IDLE_MS = 10000,
    HISTORY_MAX = 300,
    LEADER_CHANGES_MAX = 20,
};

/* The pool's thread owns it while the sampler is busy. */
struct sampler_step {
    bool sample, list_sessions, close;
    struct session_query query;
    struct surveyor *surveyor;
    json_t *report, *sessions;
    struct failure failure; /* why there is no surveyor */
};

struct sampler {
    const struct api_context *ctx;
    struct samples samples;
    json_t *sessions;
    int64_t wanted_session; /* by all of wants_sessions; 0: they need the whole list */
    struct api_waiters waiters;
    struct view_queue wants_sample, wants_sessions;
    int64_t requested_ms, sampled_ms;
    int64_t zxid;          /* the highest of the last sample; -1: none */
    int64_t leader, epoch; /* as last seen; -1: none */
    bool leader_seen;

    uv_timer_t timer;
    uv_work_t work;
    struct sampler_step step;
    bool busy;
    void (*closed)(void *data); /* not NULL: it is closing */
    void *closed_data;
};

/* ---- history ---- */

static int64_t sample_zxid(const json_t *server)
{
    const char *text = json_string_value(json_object_get(server, "zxid"));

    return text ? strtoll(text, NULL, 16) : -1;
}

/* The sum, or the maximum, of a number that some servers have; -1 if none has. inner: a key below `key`, or NULL. */
static double sample_fold(const json_t *servers, const char *key, const char *inner, bool sum)
{
    double total = -1;

    for (size_t i = 0; i < json_array_size(servers); i++) {
        const json_t *value = json_object_get(json_array_get(servers, i), key);

        value = inner ? json_object_get(value, inner) : value;
        if (json_is_number(value))
            total = sum ? MAX(total, 0.0) + json_number_value(value) : MAX(total, json_number_value(value));
    }
    return total;
}

static json_t *sample_real(double value)
{
    return value < 0 ? json_null() : json_real(value);
}

static json_t *sample_whole(double value)
{
    return value < 0 || value > 0x1p62 ? json_null() : json_integer((json_int_t)value);
}

static void sampler_add_point(struct sampler *s, const json_t *servers, int64_t zxid)
{
    int64_t elapsed_ms = clock_mono_ms() - s->sampled_ms;
    bool comparable = s->zxid >= 0 && zxid >= s->zxid && zxid >> 32 == s->zxid >> 32 && elapsed_ms > 0;
    json_t *point = json_pack("{s:I}", "time", (json_int_t)s->samples.time_ms);

    json_object_set_new(point, "requests", sample_real(sample_fold(servers, "packets", NULL, true)));
    json_object_set_new(point, "transactions",
                        sample_real(comparable ? (double)(zxid - s->zxid) * 1000 / (double)elapsed_ms : -1));
    json_object_set_new(point, "reads", sample_real(sample_fold(servers, "load", "reads", true)));
    json_object_set_new(point, "writes", sample_real(sample_fold(servers, "load", "writes", true)));
    json_object_set_new(point, "latencyMs", sample_real(sample_fold(servers, "roundTripMs", NULL, false)));
    json_object_set_new(point, "connections", sample_whole(sample_fold(servers, "connections", NULL, true)));
    json_object_set_new(point, "znodes", sample_whole(sample_fold(servers, "znodes", NULL, false)));
    json_array_append_new(s->samples.history, point);
    if (json_array_size(s->samples.history) > HISTORY_MAX)
        json_array_remove(s->samples.history, 0);
}

static json_t *sample_id(int64_t id)
{
    return id < 0 ? json_null() : json_integer(id);
}

/* A new epoch under the same leader is a change too: there was an election. It took place at some time after the
 * previous sample, which is long ago if nobody was watching. */
static void sampler_note_leader(struct sampler *s, int64_t leader, int64_t epoch, int64_t previous_ms)
{
    json_t *changes = s->samples.leader_changes;

    if (s->leader_seen && (leader != s->leader || epoch != s->epoch))
        json_array_insert_new(changes, 0,
                              json_pack("{s:I, s:I, s:o, s:o, s:o}", "time", (json_int_t)s->samples.time_ms,
                                        "notBefore", (json_int_t)previous_ms, "leader", sample_id(leader), "previous",
                                        sample_id(s->leader), "epoch", sample_id(epoch)));
    if (json_array_size(changes) > LEADER_CHANGES_MAX)
        json_array_remove(changes, LEADER_CHANGES_MAX);
    s->leader_seen |= leader >= 0;
    s->leader = leader;
    s->epoch = epoch;
}

static void sampler_take_report(struct sampler *s, json_t *report)
{
    const json_t *servers = json_object_get(report, "servers");
    const json_t *leader = json_object_get(report, "leader");
    int64_t zxid = -1;
    int64_t epoch = -1;
    int64_t previous_ms = s->samples.time_ms;

    for (size_t i = 0; i < json_array_size(servers); i++) {
        const json_t *server = json_array_get(servers, i);

        zxid = MAX(zxid, sample_zxid(server));
        if (json_is_integer(leader) && json_equal(json_object_get(server, "id"), leader))
            epoch = sample_zxid(server) >> 32;
    }
    json_decref(s->samples.report);
    s->samples.report = report;
    s->samples.index++;
    s->samples.time_ms = clock_wall_ms();
    sampler_add_point(s, servers, zxid);
    sampler_note_leader(s, json_is_integer(leader) ? json_integer_value(leader) : -1, epoch, previous_ms);
    s->zxid = zxid;
    s->sampled_ms = clock_mono_ms();
}

/* ---- steps ---- */

static json_t *sampler_find_sessions(const struct sampler_step *step)
{
    json_t *report = survey_find_sessions(step->surveyor, &step->query);
    const json_t *servers = json_object_get(report, "servers");

    for (size_t i = 0; i < json_array_size(servers) && !json_object_get(report, "cons"); i++) {
        const char *gap = json_string_value(json_object_get(json_array_get(servers, i), "gap"));

        if (gap && strcmp(gap, "unreachable") != 0)
            json_object_set_new(report, "cons", survey_sessions(step->surveyor));
    }
    return report;
}

static void sampler_work(uv_work_t *work)
{
    struct sampler *s = work->data;
    struct sampler_step *step = &s->step;

    if (step->close) {
        surveyor_close(step->surveyor);
        step->surveyor = NULL;
        return;
    }
    if (!step->surveyor && surveyor_open(&s->ctx->settings, SAMPLER_TIMEOUT_MS, &step->surveyor, &step->failure) < 0)
        return;
    step->report = step->sample ? survey_sample(step->surveyor) : NULL;
    step->sessions = step->list_sessions ? sampler_find_sessions(step) : NULL;
}

static void sampler_refuse(struct view_queue *q, const char *why)
{
    for (size_t i = 0; i < q->len; i++)
        api_fail(q->items[i].request, 503, "unavailable", "cannot survey the ensemble: %s", why);
    VEC_DONE(q);
}

static void sampler_advance(struct sampler *s);

static void sampler_on_worked(uv_work_t *work, int status)
{
    struct sampler *s = work->data;
    struct sampler_step *step = &s->step;

    if (!step->close && !step->surveyor) {
        sampler_refuse(&s->wants_sample, step->failure.text);
        sampler_refuse(&s->wants_sessions, step->failure.text);
        s->sampled_ms = clock_mono_ms();
    }
    if (step->report) {
        sampler_take_report(s, step->report);
        view_queue_run(&s->wants_sample);
        api_wake(&s->waiters);
    }
    if (step->sessions) {
        s->sessions = step->sessions;
        view_queue_run(&s->wants_sessions);
        json_decref(s->sessions);
        s->sessions = NULL;
    }
    s->busy = false;
    sampler_advance(s);
}

static void sampler_on_timer(uv_timer_t *timer)
{
    sampler_advance(timer->data);
}

static void sampler_on_closed(uv_handle_t *timer)
{
    struct sampler *s = timer->data;

    json_decref(s->samples.history);
    json_decref(s->samples.leader_changes);
    s->closed(s->closed_data);
    free(s);
}

static void sampler_advance(struct sampler *s)
{
    if (s->busy)
        return;
    int64_t now_ms = clock_mono_ms();
    int64_t due_in_ms = s->sampled_ms + SAMPLE_INTERVAL_MS - now_ms;
    bool queued = s->wants_sample.len + s->wants_sessions.len > 0;
    bool wanted = queued || !list_empty(&s->waiters.parked) || now_ms - s->requested_ms < SAMPLER_IDLE_MS;
    struct sampler_step step = { .surveyor = s->step.surveyor, .query.session = s->wanted_session };

    if (s->closed || !wanted) {
        json_decref(s->samples.report);
        s->samples.report = NULL;
        s->zxid = -1;
        step.close = step.surveyor != NULL;
    } else {
        step.sample = due_in_ms <= 0 || (queued && !s->samples.report);
        step.list_sessions = s->wants_sessions.len > 0;
    }
    s->step = step;
    s->busy = step.sample || step.list_sessions || step.close;
    if (s->busy)
        thread_pool_queue(s->ctx->loop, &s->work, sampler_work, sampler_on_worked);
    else if (s->closed)
        uv_close((uv_handle_t *)&s->timer, sampler_on_closed);
    else if (wanted)
        uv_timer_start(&s->timer, sampler_on_timer, (uint64_t)due_in_ms, 0);
}

/* ---- users ---- */

struct sampler *sampler_open(const struct api_context *ctx)
{
    struct sampler *s = x_calloc(1, sizeof(*s));

    s->ctx = ctx;
    s->samples = (struct samples){ view_first_index(), .history = json_array(), .leader_changes = json_array() };
    s->zxid = -1;
    list_init(&s->waiters.parked);
    uv_timer_init(ctx->loop, &s->timer);
    s->timer.data = s;
    s->work.data = s;
    return s;
}

void sampler_close(struct sampler *s, void (*closed)(void *data), void *data)
{
    s->closed = closed;
    s->closed_data = data;
    view_queue_refuse(&s->wants_sample);
    view_queue_refuse(&s->wants_sessions);
    uv_timer_stop(&s->timer);
    sampler_advance(s);
}

const struct samples *sampler_get(struct api_request *r, api_handler again)
{
    struct sampler *s = api_context_of(r)->views->sampler;

    s->requested_ms = clock_mono_ms();
    if (s->samples.report)
        return api_block(r, &s->waiters, s->samples.index, again) ? NULL : &s->samples;
    VEC_PUSH(&s->wants_sample, ((struct view_pending){ r, again }));
    sampler_advance(s);
    return NULL;
}

const json_t *sampler_sessions(struct api_request *r, int64_t session, api_handler again)
{
    struct sampler *s = api_context_of(r)->views->sampler;

    if (s->sessions && (s->step.query.session == 0 || s->step.query.session == session))
        return s->sessions;
    s->requested_ms = clock_mono_ms();
    s->wanted_session = s->wants_sessions.len == 0 || s->wanted_session == session ? session : 0;
    VEC_PUSH(&s->wants_sessions, ((struct view_pending){ r, again }));
    sampler_advance(s);
    return NULL;
}

void sampler_await_sample(struct api_request *r, api_handler ready)
{
    struct sampler *s = api_context_of(r)->views->sampler;

    s->requested_ms = clock_mono_ms();
    if (s->samples.report) {
        ready(r);
        return;
    }
    VEC_PUSH(&s->wants_sample, ((struct view_pending){ r, ready }));
    sampler_advance(s);
}

const json_t *sampler_servers(const struct api_request *r)
{
    return json_object_get(api_context_of(r)->views->sampler->samples.report, "servers");
}
