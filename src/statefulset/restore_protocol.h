/* restore_protocol.h - how a backup gets from the restore Job to the first server.
 * The servers cannot mount its claim: they share one pod template, and it may attach to only one node or be deleted.
 *
 *   1. The StatefulSet names the Job in RESTORE_JOB_KEY. While its ensemble is bootstrapping (founding.h), the first
 *      server does not start on an empty volume, and the others wait for that server.
 *   2. The Job verifies the backup, and writes its fingerprint (pinned_tls.h) to the ConfigMap.
 *   3. The server listens on its quorum port, and writes its own fingerprint and its host name there.
 *   4. The Job sends a restore_header and the snapshot. The server responds with one byte once that is on disk.
 *   5. If the ensemble is still bootstrapping, the server renames the snapshot into place and starts.
 *
 * The data then counts as imported (datadir/state.h): it leads only if all voters are present and none has data. The
 * Job runs until the ensemble serves, and repeats step 4 for each new fingerprint of the server. */
#ifndef STATEFULSET_RESTORE_PROTOCOL_H
#define STATEFULSET_RESTORE_PROTOCOL_H

#include <stdint.h>

#define RESTORE_JOB_KEY      "quoll.dev/restore-job"
#define RESTORE_SENDER_KEY   "quoll.dev/restore-sender"
#define RESTORE_RECEIVER_KEY "quoll.dev/restore-receiver"
#define RESTORE_HOST_KEY     "quoll.dev/restore-host"
#define RESTORE_PORT         "2888"

enum { RESTORE_VERSION = 1, RESTORE_CHUNK = 16384 };

/* Big-endian, in one TLS record. */
struct restore_header {
    uint64_t version, zxid, bytes;
};

#endif
