/* peer_progress.c - notices that a learner's sync advances, so that initLimit ends only a sync that stands still. */
#include "peer_internal.h"

static struct zab_transfer transfer_of(void *data, uint64_t conn)
{
    struct peer *p = data;
    struct qnet_peer_figures f = { 0 }; /* it stays empty if the connection has just broken */

    (void)p->host.net->peer_figures(p->net, conn, &f);
    return (struct zab_transfer){ .sent = f.sent, .queued = f.queued };
}

/* The learner reads nothing meanwhile, and its effects wait for the job. An Apache leader would take any packet for
 * the acknowledgement of NEWLEADER. */
static void report_storing(struct peer *p)
{
    int64_t written = p->host.storage->meter ? p->host.storage->meter->snapshot_bytes : 0;
    struct wr ping = wr_init(0);

    if (written == p->progress.snapshot_bytes)
        return;
    p->progress.snapshot_bytes = written;
    p->stuck_ms = 0;
    if (!trust_is_told(p, p->follow_sid))
        return;
    ping_reply_packet(&ping, 0, NULL, 0);
    p->host.net->leader_send(p->net, buf_of(ping.p, ping.n));
    wr_done(&ping);
}

void progress_poll(struct peer *p)
{
    if (p->now_ms - p->progress.checked_ms < p->host.cfg->tick_ms / 2)
        return;
    p->progress.checked_ms = p->now_ms;
    if (p->leader && p->awaited == 0)
        zab_leader_check_transfers(p->leader, transfer_of, p);
    else if (p->learner && zab_learner_stores_snapshot(p->learner))
        report_storing(p);
}
