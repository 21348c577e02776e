/* fake_time.c - see fake_time.h. The real timer is started with a timeout that never comes, so that it can be stopped
 * and closed as usual. */
#include "fake_time.h"

#include "base/base.h"
#include "base/clock.h"
#include "base/map.h"

struct deadline {
    uv_timer_t *timer;
    uv_timer_cb fn;
    int64_t due_ms, repeat_ms;
};

static uv_loop_t loop;
static int64_t now_ms; /* 0: the time is real */
static bool (*other_work)(void);
static struct strmap deadlines; /* by the address of the timer */

__typeof__(clock_mono_ms) real_clock_mono_ms __asm__("__real_clock_mono_ms");
__typeof__(uv_timer_start) real_timer_start __asm__("__real_uv_timer_start");

FAKE(int64_t, clock_mono_ms, void)
{
    return now_ms ? now_ms : real_clock_mono_ms();
}

FAKE(int, uv_timer_start, uv_timer_t *timer, uv_timer_cb fn, uint64_t ms, uint64_t repeat_ms)
{
    if (!now_ms)
        return real_timer_start(timer, fn, ms, repeat_ms);
    const struct deadline d = { timer, fn, now_ms + (int64_t)ms, (int64_t)repeat_ms };
    free(strmap_set(&deadlines, buf_of(&timer, sizeof(void *)), x_memdup(&d, sizeof(d))));
    return real_timer_start(timer, fn, INT32_MAX, 0);
}

struct next_event {
    struct deadline *first;
    bool idle;
};

static void note_handle(uv_handle_t *handle, void *data)
{
    struct next_event *next = data;
    struct deadline *d = strmap_get(&deadlines, buf_of(&handle, sizeof(void *)));

    if (!uv_is_active(handle))
        return;
    next->idle |= handle->type == UV_IDLE;
    if (handle->type == UV_TIMER && (!next->first || d->due_ms < next->first->due_ms))
        next->first = d;
}

void fake_time_pass(int64_t ms)
{
    int64_t end_ms = now_ms + ms;

    for (int turns = 0;; turns++) {
        struct next_event next = { 0 };
        ASSERT(turns < 100000); /* an endless loop fails the test */
        uv_run(&loop, UV_RUN_NOWAIT);
        if (other_work && other_work())
            continue;
        uv_walk(&loop, note_handle, &next);
        if (next.idle)
            continue;
        if (!next.first || next.first->due_ms > end_ms)
            break;
        now_ms = next.first->due_ms;
        next.first->due_ms += next.first->repeat_ms;
        if (next.first->repeat_ms == 0)
            uv_timer_stop(next.first->timer);
        next.first->fn(next.first->timer);
    }
    now_ms = end_ms;
}

uv_loop_t *fake_time_begin(bool (*work)(void))
{
    now_ms = 1000000000;
    other_work = work;
    uv_loop_init(&loop);
    return &loop;
}

void fake_time_end(void)
{
    fake_time_pass(0);
    int rc = uv_loop_close(&loop);
    ASSERT(rc == 0);
    strmap_done(&deadlines, free);
    now_ms = 0;
}
