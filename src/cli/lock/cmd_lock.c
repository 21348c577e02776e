/* cmd_lock.c - quoll lock: runs a command while a lock is held, or just holds it. */
#include "hold.h"
#include "child.h"
#include "lock_list.h"
#include "zk.h"

static bool list, asks;
static char *output, *on_doubt;
static struct hold_options options = { .session_ms = 15000, .wait_ms = -1, .busy_code = EXIT_BUSY };

static const struct flag flags[] = {
    { "nonblock", 'n', FLAG_BOOL, NULL, "do not wait: exit with 122 if others hold the lock", &options.nonblock, 0, 0 },
    { "wait", 'w', FLAG_TIME, "TIME",
      "wait no longer than this, e.g. 30s or 5m; then exit with 122 (default: for ever)", &options.wait_ms, 0,
      INT32_MAX },
    { "conflict-exit-code", 'E', FLAG_INT, "N", "instead of 122", &options.busy_code, 0, 255 },
    { "shared", 's', FLAG_BOOL, NULL, "together with others who say so, too; else alone", &options.shared, 0, 0 },
    { "holders", 0, FLAG_INT, "N", "N at a time, counted together with Curator's InterProcessSemaphoreV2 (default: 1)",
      &options.holders, 1, 10000 },
    { "id", 0, FLAG_TEXT, "TEXT", "who we are, for people who look (default: host:pid:user)", &options.id, 0, 0 },
    { "session-timeout", 0, FLAG_TIME, "TIME",
      "after so much time without us, the lock is free again. COMMAND is ended well before: when nothing was heard for 0.4 of it by TERM, "
      "for 0.6 by KILL (default: 15s)",
      &options.session_ms, 0, INT32_MAX },
    { "on-doubt", 0, FLAG_TEXT, "WHAT",
      "what COMMAND gets then: term, or freeze, which stops it for as long as the lock is not certain, and ends it only if that is lost (default: term)",
      &on_doubt, 0, 0 },
    { "list", 'l', FLAG_BOOL, NULL, "show who holds the lock and who waits, in order, and do nothing else", &list, 0,
      0 },
    { "revoke", 0, FLAG_BOOL, NULL,
      "ask who holds the lock to give it back, and do nothing else: COMMAND gets TERM there, and all the time that it needs",
      &asks, 0, 0 },
    { "output", 'o', FLAG_TEXT, "FORMAT", "with --list: table or json (default: table)", &output, 0, 0 },
    { 0 },
};
static const struct flag *const groups[] = { zk_flags, tls_flags, wait_flags, log_flags, NULL };

static int check_flags(void)
{
    options.freezes = on_doubt && strcmp(on_doubt, "freeze") == 0;
    if (on_doubt && !options.freezes && strcmp(on_doubt, "term") != 0)
        return complain(EXIT_USAGE, "--on-doubt: term or freeze is expected");
    if (options.holders > 1 && options.shared)
        return complain(EXIT_USAGE, "--holders: who shares a lock is not counted");
    options.nonblock |= options.wait_ms == 0;
    /* Others who come at the same moment are before us for a while, also if there is room for all. */
    if (options.holders > 1 && options.nonblock)
        return complain(EXIT_USAGE, "--holders: say --wait 1s in place of --nonblock");
    return EXIT_OK;
}

static int lock_run_command(int argc, char **argv)
{
    int code = zk_check_path(argv[0]);

    if (code == EXIT_OK)
        code = check_flags();
    if (code != EXIT_OK)
        return code;
    if ((list || asks) && argc > 1)
        return complain(EXIT_USAGE, "--%s takes no COMMAND", list ? "list" : "revoke");
    if (list)
        return lock_list(argv[0], output);
    if (asks)
        return lock_revoke(argv[0]);
    options.path = argv[0];
    return hold(&options, argc - 1, argv + 1);
}

const struct command cmd_lock = {
    .name = "lock",
    .args = "PATH [-- COMMAND...]",
    .summary = "run a command while nobody else does",
    .text =
        "Waits for the lock PATH, runs COMMAND, gives the lock back, and exits with COMMAND's status. Locks of Curator, kazoo and go-zookeeper "
        "at the same path are respected, and respect this one. Without COMMAND, the lock is held until standard input ends, or a signal comes.\n\n"
        "  quoll lock /locks/backup -- pg_dump -f /backup/db.sql\n"
        "  quoll lock -n -E 0 /locks/report -- sh -c 'report; sleep 30'     in the crontab of each host: runs on one\n"
        "  quoll lock --list /locks/backup\n\n"
        "When the lock is not certain any more, COMMAND is ended before somebody else can get it. What COMMAND changes elsewhere can refuse "
        "late writers by QUOLL_LOCK_FENCE, a number that grows from holder to holder. Exit status besides COMMAND's: 122 others hold the lock, "
        "123 it was lost, 124 no ZooKeeper answers, 125 another failure, 126 and 127 COMMAND cannot be run.",
    .flags = flags,
    .groups = groups,
    .min_args = 1,
    .max_args = -1,
    .run = lock_run_command,
};
