/* cmd_rm.c - quoll rm: delete a znode, or a subtree. */
#include <stdio.h>

#include "remove.h"

static bool recursive;
static int64_t version = -1;

static const struct flag flags[] = {
    { "recursive", 'r', FLAG_BOOL, NULL, "delete all descendants too", &recursive, 0, 0, .warn_ignored = true },
    { "version", 0, FLAG_INT, "N", "delete only if the data has this version (default: -1, any)", &version, -1,
      INT32_MAX, .warn_ignored = true },
    { 0 },
};
static const struct flag *const groups[] = { zk_flags, tls_flags, wait_flags, log_flags, NULL };

static int rm_run(int argc, char **argv)
{
    (void)argc;
    int code = zk_check_path(argv[0]);
    if (code != EXIT_OK)
        return code;
    if (strcmp(argv[0], "/") == 0)
        return complain(EXIT_USAGE, "the root znode / cannot be deleted");
    struct zk z;
    code = zk_open(&z);
    if (code != EXIT_OK)
        return code;
    if (recursive) {
        code = zk_remove_tree(&z, argv[0], (int32_t)version);
    } else {
        struct zk_result a = { 0 };
        int err = zk_wait(&z, quoll_delete(z.client, argv[0], (int32_t)version, zk_answer, &a), &a);
        code = err ? zk_complain(&z, err, argv[0]) : EXIT_OK;
        zk_result_done(&a);
    }
    zk_close(&z);
    return code;
}

const struct command cmd_rm = {
    .name = "rm",
    .args = "PATH",
    .summary = "delete a znode, or a subtree",
    .text = "Deletes PATH. With --recursive, a subtree is deleted in batches, children first. This is not "
            "atomic: after an interruption, run the same command again to delete the rest. --timeout applies "
            "to each response, not to the whole deletion.\n\n"
            "  quoll rm /app/old\n"
            "  quoll rm -r /app/tasks",
    .flags = flags,
    .groups = groups,
    .min_args = 1,
    .max_args = 1,
    .run = rm_run,
};
