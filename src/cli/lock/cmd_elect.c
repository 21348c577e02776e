/* cmd_elect.c - quoll elect: runs a command while this machine leads, or shows who leads. */
#include <stdio.h>

#include "base/clock.h"
#include "hold.h"
#include "recipes/lock.h"
#include "zk.h"

static bool observe;
static struct hold_options options = { .session_ms = 15000, .wait_ms = -1, .again = true };

static const struct flag flags[] = {
    { "observe", 0, FLAG_BOOL, NULL,
      "take no part, and print a line for each new leader: time, fence, znode, id; - - - if there is none", &observe, 0,
      0 },
    { "id", 0, FLAG_TEXT, "TEXT", "who we are, for people who look (default: host:pid:user)", &options.id, 0, 0 },
    { "session-timeout", 0, FLAG_TIME, "TIME",
      "after so much time without us, another one leads. COMMAND is ended well before, as by quoll lock (default: 15s)",
      &options.session_ms, 0, INT32_MAX },
    { 0 },
};
static const struct flag *const groups[] = { zk_flags, tls_flags, wait_flags, log_flags, NULL };

/* ---- --observe ---- */

struct observer {
    quoll_cache *cache;
    const char *path;
    const struct quoll_cache_node *leader; /* NULL: there is none */
    struct lock_name name;                 /* of its first node */
    int64_t shown;                         /* fence; -1: nothing yet */
    bool stop;
};

static void look_at(const struct quoll_cache_node *n, void *data)
{
    struct observer *o = data;
    struct lock_name name;

    if (!lock_name_read(strrchr(n->path, '/') + 1, &name) ||
        (o->leader && lock_compare(o->name.number, name.number) < 0))
        return;
    o->leader = n;
    o->name = name;
}

static void show_leader(struct observer *o)
{
    char now[21];

    o->leader = NULL;
    (void)quoll_cache_children(o->cache, o->path, look_at, o);
    int64_t fence = o->leader ? o->leader->stat.czxid : 0;
    if (fence == o->shown) /* several nodes may be of one contender, made by one transaction */
        return;
    o->shown = fence;
    clock_rfc3339(clock_wall_ms(), now);
    if (o->leader) {
        print_stored_row("%s %lld %s %.*s", now, (long long)fence, o->leader->path, (int)o->leader->data_len,
                         o->leader->data_len ? (const char *)o->leader->data : "");
    } else {
        printf("%s - - -\n", now);
    }
    o->stop |= fflush(stdout) != 0; /* the reader of our pipe has gone */
}

static void on_contender(quoll_cache *cache, enum quoll_cache_change change, const struct quoll_cache_node *node,
                         void *data)
{
    (void)change, (void)node;
    if (quoll_cache_stale_ms(cache) == 0)
        show_leader(data);
}

static void on_contenders_read(quoll_cache *cache, void *data)
{
    (void)cache;
    show_leader(data);
}

static int show_leaders(const char *path)
{
    struct observer o = { .path = path, .shown = -1 };
    struct quoll_cache_handler handler = { .data = &o, .on_change = on_contender, .on_synced = on_contenders_read };
    struct zk z;
    int code = zk_open(&z);

    if (code != EXIT_OK)
        return code;
    int err = quoll_cache_open(z.client, path, &handler, &o.cache);
    if (err == 0)
        zk_run_until(&z, &o.stop);
    quoll_cache_close(o.cache);
    code = err ? zk_complain(&z, err, path) : EXIT_OK;
    zk_close(&z);
    return code;
}

/* ---- the command ---- */

static int elect_run(int argc, char **argv)
{
    int code = zk_check_path(argv[0]);

    if (code != EXIT_OK)
        return code;
    if (observe && argc > 1)
        return complain(EXIT_USAGE, "--observe takes no COMMAND");
    if (observe)
        return show_leaders(argv[0]);
    if (argc == 1)
        return complain(EXIT_USAGE, "a COMMAND is missing, to be run while this machine leads");
    options.path = argv[0];
    return hold(&options, argc - 1, argv + 1);
}

const struct command cmd_elect = {
    .name = "elect",
    .args = "PATH [-- COMMAND...]",
    .summary = "run a command on one machine of several, and on another one if that fails",
    .text =
        "Takes part in the election at PATH, and runs COMMAND while it leads. When leadership is lost, COMMAND is ended before another one "
        "begins, and runs again when it leads again. When COMMAND ends by itself, another one leads, and its exit status is ours.\n\n"
        "  quoll elect /leaders/scheduler -- ./scheduler     on several machines, runs on one\n"
        "  quoll elect /leaders/scheduler --observe\n\n"
        "An election is a lock as that of 'quoll lock', with its times, exit status and variables for COMMAND; 'quoll lock --list' shows who is "
        "next. Curator's LeaderLatch and LeaderSelector and kazoo's Election take part at the same path.",
    .flags = flags,
    .groups = groups,
    .min_args = 1,
    .max_args = -1,
    .run = elect_run,
};
