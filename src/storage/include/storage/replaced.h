/* replaced.h - the copy of a member's data from before a leader truncated or replaced it.
 *
 * Layout     quoll.replaced/version-2 in dataDir has the last snapshot, and the same directory in dataLogDir has the
 *            logs after it. The files are hard links, so version-2 itself changes in the same steps as without a copy.
 * Record     quoll.replaced/record in dataDir is written last, and marks the copy as complete. Its one line is
 *            "1 TIME_MS EPOCH ZXID SUSPECT" in decimal. The 1 is the version of the format.
 * One copy   A member cannot always tell an accident from an ordinary catch-up, so it makes a copy in both cases. A new
 *            copy replaces the old one, unless only the old one is suspected to hold lost writes.
 * Threading  replaced_keep is as storage_replace. replaced_expire runs on any thread, except during replaced_keep. */
#ifndef STORAGE_REPLACED_H
#define STORAGE_REPLACED_H

#include "storage/storage.h"

#define REPLACED_DIR "quoll.replaced"
enum { REPLACED_DAYS = 7 };

struct replaced {
    int64_t wall_ms;
    int64_t epoch, zxid; /* currentEpoch and the last zxid of the data; zxid 0: there is nothing to keep */
    bool suspect;        /* there are signs that the leader lacks committed transactions of it */
};

/* Before the log is cut after cut_zxid. The copy is durable on return. A failure is logged, and leaves no copy.
 * snapshot_bytes: the size of the next snapshot, for which the copy leaves room. */
void replaced_keep(const struct storage_config *cfg, struct replaced data, int64_t cut_zxid, int64_t snapshot_bytes);
/* Deletes the copy if it is too old, or if a disk needs its space. True: it was deleted. */
bool replaced_expire(const struct storage_config *cfg, int64_t wall_ms, int64_t snapshot_bytes);

#endif
