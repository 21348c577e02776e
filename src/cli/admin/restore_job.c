/* restore_job.c - see restore_job.h. */
#include "restore_job.h"

#include <errno.h>
#include <signal.h>
#include <stdio.h>
#include <unistd.h>

#include "base/str.h"
#include "cli.h"
#include "statefulset/restore_sender.h"
#include "storage/storage.h"
#include "storage/vfs.h"

/* The first process of a container ignores a signal that has no handler. */
static void exit_on_signal(int number)
{
    _exit(128 + number);
}

static int offer_directory(struct restore_sender *sender, const char *dir, bool *ret_used)
{
    int64_t zxid = 0;
    char *snapshot = storage_newest_snapshot(&(struct storage_config){ .vfs = vfs_posix(), .data_dir = dir }, &zxid);

    if (!snapshot)
        return complain(EXIT_FAILED, "cannot read the restored snapshot in %s", dir);
    (void)fflush(stdout); /* the offer may take long */
    *ret_used = restore_sender_offer(sender, snapshot, zxid);
    (void)unlink(snapshot); /* only a copy */
    free(snapshot);
    return EXIT_OK;
}

int restore_job_run(const char *statefulset, const char *source, const char *scratch,
                    int (*restore)(const char *source, const char *dir))
{
    struct restore_sender *sender;
    struct failure err;
    bool used = false;
    int code = EXIT_OK, rc = restore_sender_open(statefulset, &sender, &err);

    if (rc < 0)
        return complain(exit_code_of(rc), "--statefulset: %s", err.text);
    (void)signal(SIGTERM, exit_on_signal);
    if (restore_sender_wanted(sender)) {
        char *dir = x_asprintf("%s/restore.XXXXXX", scratch); /* a restarted container keeps its volume */

        code = mkdtemp(dir) ? restore(source, dir)
                            : complain(EXIT_ACCESS, "cannot create a directory in %s: %s", scratch, strerror(errno));
        if (code == EXIT_OK)
            code = offer_directory(sender, dir, &used);
        free(dir);
    }
    if (code == EXIT_OK)
        printf(used ? "Restored: %s serves the backup.\n" : "Nothing to restore: %s already has data.\n", statefulset);
    restore_sender_close(sender);
    return code;
}
