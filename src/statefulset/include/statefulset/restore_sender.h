/* restore_sender.h - the restore Job, which offers a backup to the first server of a StatefulSet.
 *
 * Threading  One thread. The calls block, and log and retry failures of the API server and of the transfer. */
#ifndef STATEFULSET_RESTORE_SENDER_H
#define STATEFULSET_RESTORE_SENDER_H

#include "base/failure.h"

struct restore_sender;

/* statefulset: "NAMESPACE/NAME". RC_INVAL; RC_NOTFOUND, RC_MALFORMED: no API server is configured. */
int restore_sender_open(const char *statefulset, struct restore_sender **ret, struct failure *err);
/* Waits until the StatefulSet is bootstrapping from this Job (true), or has an ensemble (false). */
bool restore_sender_wanted(struct restore_sender *s);
/* Offers the snapshot that storage_restore wrote, until an ensemble serves. True: it serves this snapshot. */
bool restore_sender_offer(struct restore_sender *s, const char *path, int64_t zxid);
void restore_sender_close(struct restore_sender *s);

#endif
