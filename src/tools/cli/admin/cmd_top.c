/* cmd_top.c - quoll top: the servers, the busiest paths and the busiest clients, live or as reports. */
#include <signal.h>
#include <stdio.h>
#include <unistd.h>

#include "base/thread_pool.h"
#include "screen.h"
#include "survey_text.h"
#include "zk.h"

enum { REPORT_LINES = 50, SERVER_WAIT_MS = 2000 };

static char *output, *sort;
static int64_t interval_ms = 1000, count = -1;

static const struct flag flags[] = {
    { "sort", 0, FLAG_TEXT, "KEY",
      "sort paths and clients by requests, reads, writes, bytes or watches, or clients by memory (default: requests)",
      &sort, 0, 0 },
    { "interval", 0, FLAG_TIME, "TIME", "time between reports, such as 500ms or 5s (default: 1s)", &interval_ms, 100,
      3600000 },
    { "count", 'n', FLAG_INT, "N",
      "print N reports instead of the live view; 0 prints until interrupted (default: 1 on a pipe or with JSON)",
      &count, 0, INT64_MAX },
    { 0 },
};
static const struct flag options[] = {
    { "output", 'o', FLAG_TEXT, "FORMAT", "output format: table, or json with one report per line (default: table)",
      &output, 0, 0 },
    { 0 },
};
static const struct flag *const groups[] = { zk_flags, tls_flags, wait_flags, log_flags, NULL };

static const int top_signals[] = { SIGINT, SIGTERM, SIGHUP, SIGQUIT, SIGWINCH, SIGTSTP, SIGCONT };

/* The survey runs on libuv's pool, so that keys and signals take effect while a server is slow. */
struct top {
    uv_loop_t loop;
    uv_timer_t timer;
    uv_work_t work;
    uv_poll_t keys;
    uv_signal_t signals[ARRAY_LEN(top_signals)];
    struct surveyor *survey;
    json_t *report, *next; /* next belongs to the pool */
    const char *sort_key;
    struct screen screen;
    bool live, json, stopped, sampled;
    int64_t printed;
    int code;
};

static void top_close_handle(uv_handle_t *handle, void *data)
{
    uv_close(handle, NULL);
}

static void top_stop(struct top *t)
{
    if (!t->stopped)
        uv_walk(&t->loop, top_close_handle, NULL);
    t->stopped = true;
    screen_leave(&t->screen);
}

/* ---- output ---- */

static void top_draw(struct top *t)
{
    struct wr text = wr_init(0);

    if (!t->screen.active)
        return;
    wr_printf(&text, "by %s; sort: (a)ll requests (r)eads (w)rites (b)ytes wa(t)ches (m)emory; (q)uit\n", t->sort_key);
    if (t->report) {
        survey_text_top(t->report, t->sort_key, screen_lines() - 1, &text);
    } else {
        wr_text(&text, "connecting\n");
    }
    if (!screen_draw(buf_of(text.p, text.n)))
        top_stop(t);
    wr_done(&text);
}

static void top_print(struct top *t)
{
    struct wr text = wr_init(0);

    if (t->json) {
        print_json_line(survey_sorted(t->report, t->sort_key));
    } else {
        wr_text(&text, t->printed > 0 ? "\n" : "");
        survey_text_top(t->report, t->sort_key, REPORT_LINES, &text);
        print_stored_data(buf_of(text.p, text.n));
    }
    wr_done(&text);
    bool unavailable = strcmp(json_string_value(json_object_get(t->report, "health")), "unavailable") == 0;
    t->code = unavailable ? EXIT_UNREACHABLE : EXIT_OK;
    if (fflush(stdout) != 0 || ferror(stdout) || ++t->printed == count)
        top_stop(t);
}

/* ---- events ---- */

static void top_on_timer(uv_timer_t *timer);

static void top_survey(uv_work_t *work)
{
    struct top *t = work->loop->data;

    t->next = survey_top(t->survey);
}

/* Apache ZooKeeper has only a count of packets, so its rate takes two reports. */
static bool top_lacks_rates(const json_t *report)
{
    const json_t *servers = json_object_get(report, "servers");

    for (size_t i = 0; i < json_array_size(servers); i++) {
        const json_t *server = json_array_get(servers, i);

        if (json_is_null(json_object_get(server, "problem")) && json_is_null(json_object_get(server, "load")))
            return true;
    }
    return false;
}

static void top_on_report(uv_work_t *work, int status)
{
    struct top *t = work->loop->data;

    json_decref(t->report);
    t->report = t->next;
    if (t->stopped)
        return;
    uv_timer_start(&t->timer, top_on_timer, (uint64_t)interval_ms, 0);
    if (t->live)
        top_draw(t);
    else if (t->sampled || !top_lacks_rates(t->report))
        top_print(t);
    t->sampled = true;
}

static void top_on_timer(uv_timer_t *timer)
{
    struct top *t = timer->loop->data;

    thread_pool_queue(&t->loop, &t->work, top_survey, top_on_report);
}

static void top_on_key(uv_poll_t *poll, int status, int events)
{
    static const char sort_letters[] = "arwbtm"; /* in the order of survey_sort_keys */
    struct top *t = poll->loop->data;
    char key = 0;

    if (status < 0 || read(STDIN_FILENO, &key, 1) <= 0 || key == 'q') {
        top_stop(t);
        return;
    }
    const char *letter = key ? strchr(sort_letters, key) : NULL;
    if (letter)
        t->sort_key = survey_sort_keys[letter - sort_letters];
    top_draw(t);
}

static void top_on_signal(uv_signal_t *handle, int number)
{
    struct top *t = handle->loop->data;

    if (number == SIGTSTP) {
        screen_leave(&t->screen);
        (void)raise(SIGSTOP);
    } else if (number != SIGWINCH && number != SIGCONT) {
        top_stop(t);
    } else if (t->live) {
        screen_enter(&t->screen);
        top_draw(t);
    }
}

/* libuv makes a descriptor non-blocking, and the terminal's is shared with standard output and with the shell. */
static void top_listen_for_keys(struct top *t)
{
    int flags_before = fcntl(STDIN_FILENO, F_GETFL);

    if (uv_poll_init(&t->loop, &t->keys, STDIN_FILENO) == 0)
        uv_poll_start(&t->keys, UV_READABLE, top_on_key);
    (void)fcntl(STDIN_FILENO, F_SETFL, flags_before);
}

static void top_loop(struct top *t)
{
    uv_loop_init(&t->loop);
    t->loop.data = t;
    for (size_t i = 0; i < ARRAY_LEN(top_signals) && t->live; i++) {
        uv_signal_init(&t->loop, &t->signals[i]);
        uv_signal_start(&t->signals[i], top_on_signal, top_signals[i]);
    }
    uv_timer_init(&t->loop, &t->timer);
    uv_timer_start(&t->timer, top_on_timer, 0, 0);
    if (t->live)
        screen_enter(&t->screen);
    if (t->screen.has_keys)
        top_listen_for_keys(t);
    top_draw(t);
    uv_run(&t->loop, UV_RUN_DEFAULT);
    (void)uv_loop_close(&t->loop); /* the process exits next */
}

static int top_run(int argc, char **argv)
{
    static const char *const formats[] = { "table", "json", NULL };
    int format = output_format(output, formats);
    const struct client_settings settings = zk_settings();
    struct top t = { .json = format == 1, .live = format == 0 && count < 0 && screen_is_available() };
    struct failure err;

    if (format < 0)
        return EXIT_USAGE;
    for (const char *const *key = survey_sort_keys; *key && !t.sort_key; key++)
        if (!sort || strcmp(sort, *key) == 0)
            t.sort_key = *key;
    if (!t.sort_key)
        return complain(EXIT_USAGE, "invalid --sort '%s': expected requests, reads, writes, bytes, watches or memory",
                        sort);
    if (count < 0)
        count = 1;
    int64_t timeout_ms = t.live ? MIN(zk_timeout_ms, (int64_t)SERVER_WAIT_MS) : zk_timeout_ms;
    if (surveyor_open(&settings, (int32_t)timeout_ms, &t.survey, &err) < 0)
        return complain(EXIT_USAGE, "%s", err.text);
    top_loop(&t);
    json_decref(t.report);
    surveyor_close(t.survey);
    return t.code;
}

const struct command cmd_top = {
    .name = "top",
    .args = "",
    .summary = "show the busiest paths and clients, live",
    .text = "Shows the load on each server, the busiest paths and the busiest clients, as estimated rates over the "
            "last two seconds. PATH/* sums the rest of a subtree. Watches are those set plus the events "
            "delivered. The live view waits at most 2 s for a server.\n\n"
            "--sort memory lists the clients that hold the most server memory, including idle ones, with the "
            "bytes of their unread responses and events, requests and watches.\n\n"
            "Paths and clients need Quoll servers, and the superuser or an identity with all permissions on /. If that "
            "identity cannot read every znode and its ACL, clients are hidden, and the load of an unreadable path "
            "counts for its readable ancestor.\n\n"
            "  quoll top --zk zk1:2181\n"
            "  quoll top --sort writes --output json | jq '.clients[0]'",
    .flags = flags,
    .options = options,
    .groups = groups,
    .run = top_run,
};
