/* job.c - runs the sequential operations of the module znodes on a thread, with its own loop and session. */
#include "console_internal.h"

#include <stdatomic.h>

#include "base/clock.h"
#include "znodes/channel.h"

enum { JOBS_MAX = 16, JOB_TICK_MS = 100 };

struct console_job {
    struct api_job job;
    struct api_request *request;
    struct client_settings settings;
    uv_thread_t thread;
    uv_async_t finished;   /* on the console's loop */
    atomic_bool cancelled; /* set by the console's loop, read by job_wait */
    /* Owned by the thread: */
    uv_loop_t loop;
    uv_timer_t tick;
    struct channel channel;
    uint64_t seen_responses;
    int64_t heard_ms;
};

static int job_wait(struct channel *ch)
{
    struct console_job *j = ch->data;

    uv_run(&j->loop, UV_RUN_ONCE);
    if (ch->responses != j->seen_responses) {
        j->seen_responses = ch->responses;
        j->heard_ms = clock_mono_ms();
    }
    if (atomic_load(&j->cancelled))
        return QUOLL_CLOSING;
    return clock_mono_ms() - j->heard_ms > API_TIMEOUT_MS ? QUOLL_OPERATION_TIMEOUT : 0;
}

static void job_on_tick(uv_timer_t *t)
{
    uv_stop(t->loop); /* returns to job_wait without waiting for input */
}

static void job_thread(void *data)
{
    struct console_job *j = data;

    j->heard_ms = clock_mono_ms();
    uv_timer_start(&j->tick, job_on_tick, JOB_TICK_MS, JOB_TICK_MS);
    j->job.work(&j->channel, j->job.data);
    uv_close((uv_handle_t *)&j->tick, NULL);
    quoll_close(j->channel.client, NULL, NULL);
    uv_run(&j->loop, UV_RUN_DEFAULT);
    (void)uv_loop_close(&j->loop); /* every handle is closed */
    uv_async_send(&j->finished);
}

static void job_on_closed(uv_handle_t *h)
{
    free(h->data);
}

static void job_on_finished(uv_async_t *a)
{
    struct console_job *j = a->data;
    struct api_request *r = j->request;

    uv_thread_join(&j->thread);
    uv_close((uv_handle_t *)a, job_on_closed);
    r->console->job_count--;
    r->job = NULL;
    api_on_gone(r, NULL);
    j->job.done(r);
}

static void job_cancel(struct api_request *r)
{
    atomic_store(&r->job->cancelled, true);
}

static int job_connect(struct console_job *j, struct failure *err)
{
    if (uv_loop_init(&j->loop) < 0)
        return failure_set(err, RC_IO, "out of file descriptors");
    struct quoll_options opt = { .loop = &j->loop };
    int rc = console_connect(&j->settings, &opt, &j->channel.client, err);
    if (rc < 0) {
        if (j->channel.client)
            quoll_close(j->channel.client, NULL, NULL);
        uv_run(&j->loop, UV_RUN_DEFAULT);
        (void)uv_loop_close(&j->loop);
    }
    return rc;
}

bool api_run_job(struct api_request *r, struct api_job job)
{
    struct console *c = r->console;
    struct failure err;

    if (c->job_count >= JOBS_MAX) {
        api_fail(r, 503, "throttled", "too many long operations are running: the limit is %d; try again", JOBS_MAX);
        return false;
    }
    struct console_job *j = x_calloc(1, sizeof(*j));
    j->job = job;
    j->request = r;
    j->settings = c->ctx.settings;
    j->channel = (struct channel){ .wait = job_wait, .data = j };
    atomic_init(&j->cancelled, r->gone);
    if (job_connect(j, &err) < 0) {
        free(j);
        api_fail(r, 503, "unavailable", "cannot open a ZooKeeper session: %s", err.text);
        return false;
    }
    uv_timer_init(&j->loop, &j->tick);
    uv_async_init(c->ctx.loop, &j->finished, job_on_finished);
    j->finished.data = j;
    c->job_count++;
    r->job = j;
    api_on_gone(r, job_cancel);
    int rc = uv_thread_create(&j->thread, job_thread, j);
    ASSERT(rc == 0);
    return true;
}
