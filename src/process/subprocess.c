/* subprocess.c - see subprocess.h. */
#include "process/subprocess.h"

#include <assert.h>
#include <signal.h>

#include "base/clock.h"
#include "base/failure.h"

enum { GRACE_MS = 10000 }; /* for COMMAND after the first signal that ends it */

int subprocess_prepare(struct subprocess *s, int argc, char **argv, struct failure *err)
{
    if (argc == 0)
        return 0;
    argv[argc] = NULL;        /* as execvp wants it: flags are gone from between */
    signal(SIGPIPE, SIG_DFL); /* COMMAND gets it as it is now */
    int rc = guard_new(argv, &s->guard, err);
    signal(SIGPIPE, SIG_IGN);
    return rc;
}

static void on_own_signal(uv_signal_t *handle, int number)
{
    struct subprocess *s = handle->data;
    bool asks = number == SIGTERM || number == SIGINT || number == SIGQUIT;
    bool ends = asks || number == SIGHUP;

    if (asks && last_signal_is_duplicate(&s->last_signal, number))
        return;
    if (!s->runs) {
        if (ends)
            s->on_signal(s->data, number);
        return;
    }
    guard_signal(s->guard, number, ends ? clock_boot_ms() + GRACE_MS : INT64_MAX);
    s->asked_to_end |= ends;
}

/* By nohup(1), or by a shell for its jobs in the background: COMMAND ignores it, too. */
static bool is_ignored(int number)
{
    struct sigaction now;

    return sigaction(number, NULL, &now) == 0 && now.sa_handler == SIG_IGN;
}

void subprocess_open(struct subprocess *s, uv_loop_t *loop)
{
    static const int numbers[] = { SIGTERM, SIGINT, SIGQUIT, SIGHUP, SIGUSR1, SIGUSR2, SIGWINCH, SIGCONT };

    static_assert(ARRAY_LEN(numbers) == ARRAY_LEN(s->signals), "one for each");
    for (size_t i = 0; i < ARRAY_LEN(numbers); i++) {
        (void)uv_signal_init(loop, &s->signals[i]);
        s->signals[i].data = s;
        if (!is_ignored(numbers[i]))
            (void)uv_signal_start(&s->signals[i], on_own_signal, numbers[i]);
    }
    if (s->guard)
        (void)uv_poll_init(loop, &s->news, guard_fd(s->guard));
    s->news.data = s;
}

static void on_guard_news(uv_poll_t *p, int status, int events)
{
    struct subprocess *s = p->data;
    struct guard_report r = guard_poll(s->guard);

    (void)status, (void)events;
    if (r.state != GUARD_GONE)
        return;
    (void)uv_poll_stop(p);
    s->runs = false;
    s->on_end(s->data, r.status, r.overdue);
}

int subprocess_start(struct subprocess *s, const char *const *env, struct failure *err)
{
    int rc = guard_run(s->guard, env, err);

    if (rc < 0)
        return rc;
    s->runs = true;
    (void)uv_poll_start(&s->news, UV_READABLE, on_guard_news);
    return 0;
}

void subprocess_end(struct subprocess *s)
{
    guard_signal(s->guard, SIGTERM, clock_boot_ms() + GRACE_MS);
}

void subprocess_close(struct subprocess *s)
{
    if (s->guard)
        uv_close((uv_handle_t *)&s->news, NULL);
    for (size_t i = 0; i < ARRAY_LEN(s->signals); i++)
        uv_close((uv_handle_t *)&s->signals[i], NULL);
}

void subprocess_done(struct subprocess *s)
{
    guard_free(s->guard);
}
