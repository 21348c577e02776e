/* log.c - formatting and the one write per line. */
#include "base/log.h"

#include <stdarg.h>
#include <stdatomic.h>
#include <stdio.h>
#include <strings.h>
#include <sys/uio.h>
#include <time.h>
#include <unistd.h>

#include "base/escape.h"
#include "base/json_writer.h"

#define LINE_MAX_BYTES 4096

bool log_as_json;

static atomic_int current_level = LOG_INFO;

static const struct {
    const char *name, *label, *colour;
} levels[] = {
    [LOG_ERROR] = { "error", "ERROR", "\033[31m" },
    [LOG_WARN] = { "warn", "WARN ", "\033[33m" },
    [LOG_INFO] = { "info", "INFO ", "\033[32m" },
    [LOG_DEBUG] = { "debug", "DEBUG", "\033[36m" },
};

static void (*sink)(void *data, enum log_level level, const char *component, const char *text);
static void *sink_data;

void log_set_sink(void (*fn)(void *data, enum log_level level, const char *component, const char *text), void *data)
{
    sink = fn;
    sink_data = data;
}

static void log_to_sink(enum log_level level, const char *component, const char *fmt, va_list ap)
{
    char text[LINE_MAX_BYTES];

    if (vsnprintf(text, sizeof(text), fmt, ap) >= 0) /* cut, as a line is */
        sink(sink_data, level, component, text);
}

void log_set_level(enum log_level level)
{
    atomic_store_explicit(&current_level, (int)level, memory_order_relaxed);
}

bool log_enabled(enum log_level level)
{
    return (int)level <= atomic_load_explicit(&current_level, memory_order_relaxed);
}

int log_level_parse(const char *text, enum log_level *ret)
{
    for (size_t i = 0; i < ARRAY_LEN(levels); i++)
        if (strcasecmp(text, levels[i].name) == 0) {
            *ret = (enum log_level)i;
            return 0;
        }
    return RC_INVAL;
}

static void write_json(const char *at, enum log_level level, const char *component, struct buf text, bool fields)
{
    struct wr w = wr_init(0);

    wr_printf(&w, "{\"time\":\"%s\",\"level\":\"%s\",\"component\":\"%s\"", at, levels[level].name, component);
    if (!fields) {
        wr_text(&w, ",\"message\":");
        json_quote(&w, text);
    }
    for (size_t i = 0, n; fields && i < text.n; i += n + 1) {
        const uint8_t *p = text.p + i, *tab = memchr(p, '\t', text.n - i);
        n = tab ? (size_t)(tab - p) : text.n - i;
        const uint8_t *eq = memchr(p, '=', n);
        size_t key = eq ? (size_t)(eq - p) : n;
        wr_u8(&w, ',');
        json_quote(&w, buf_of(p, key));
        wr_u8(&w, ':');
        json_quote(&w, buf_of(p + key + (eq != NULL), n - key - (eq != NULL)));
    }
    wr_text(&w, "}\n");
    (void)!write(STDERR_FILENO, w.p, w.n); /* nowhere to report that logging failed */
    wr_done(&w);
}

static void write_plain(const char *at, enum log_level level, const char *component, struct buf text)
{
    static atomic_int tty = -1;
    int colour = atomic_load_explicit(&tty, memory_order_relaxed);
    char head[80];

    if (colour < 0) {
        colour = isatty(STDERR_FILENO) && getenv("NO_COLOR") == NULL;
        atomic_store_explicit(&tty, colour, memory_order_relaxed);
    }
    int n = snprintf(head, sizeof(head), "%s %s%s%s [%s] ", at, colour ? levels[level].colour : "", levels[level].label,
                     colour ? "\033[0m" : "", component);
    ASSERT(n > 0 && (size_t)n < sizeof(head));
    struct iovec parts[] = { { head, (size_t)n },
                             { (void *)(uintptr_t)text.p, text.n },
                             { (void *)(uintptr_t) "\n", 1 } };
    (void)!writev(STDERR_FILENO, parts, ARRAY_LEN(parts)); /* as above */
}

static void log_now(char ret[32])
{
    struct timespec ts;
    struct tm tm;

    clock_gettime(CLOCK_REALTIME, &ts);
    gmtime_r(&ts.tv_sec, &tm);
    size_t n = strftime(ret, 32, "%Y-%m-%dT%H:%M:%S", &tm);
    (void)snprintf(ret + n, 32 - n, ".%03ldZ", ts.tv_nsec / 1000000); /* fits */
}

void log_audit(struct buf line)
{
    char at[32];

    log_now(at);
    if (log_as_json) {
        write_json(at, LOG_INFO, "audit", line, true);
        return;
    }
    struct wr safe = wr_init(0);
    escape_lines(&safe, line); /* tabs separate the fields */
    write_plain(at, LOG_INFO, "audit", buf_of(safe.p, safe.n));
    wr_done(&safe);
}

void log_line(enum log_level level, const char *component, const char *fmt, ...)
{
    char text[LINE_MAX_BYTES], at[32];
    va_list ap;

    if (!log_enabled(level))
        return;
    va_start(ap, fmt);
    if (sink) {
        log_to_sink(level, component, fmt, ap);
        va_end(ap);
        return;
    }
    int n = vsnprintf(text, sizeof(text), fmt, ap);
    va_end(ap);
    if (n < 0)
        return;
    size_t len = MIN((size_t)n, sizeof(text) - 1);   /* a log line may be cut; nothing else may */
    char *line = escape_line_dup(buf_of(text, len)); /* outside text must not forge lines or drive the terminal */
    log_now(at);
    if (log_as_json)
        write_json(at, level, component, buf_str(line), false);
    else
        write_plain(at, level, component, buf_str(line));
    free(line);
}
