/* snapshots.c - decides when a new log file begins, and when a snapshot is taken.
 *
 * As in Apache ZooKeeper, both are due after a random 50 to 100% of snapCount transactions, so that the members of an
 * ensemble do not write their snapshots together. With snap_in_proportion, a large tree's snapshot then waits until the
 * log has reached a share of its size. The log still rolls, because a leader reads whole files to sync a follower. */
#include "core_internal.h"

#include "base/random.h"

/* In thousandths. The lower bound limits the bytes of snapshots to four for each byte of log. The upper bound limits
 * what a restart replays. The first share after a start varies more, which keeps the members apart afterwards. */
enum { SHARE_FIRST_LEAST = 100, SHARE_LEAST = 250, SHARE_MOST = 300 };
/* Replaces the share of log_limit after a failure, because no log can be purged until a snapshot succeeds. */
enum { SHARE_RETRY = SHARE_MOST / 8 };

static void plan_roll(struct core *c)
{
    uint64_t half = MAX(c->cfg.snap_count, 2U) / 2;

    c->snapshots.txns = 0;
    c->snapshots.roll_at_txns = half + random_below(&c->rng, half);
}

static void plan_snapshot(struct core *c)
{
    struct snapshot_plan *p = &c->snapshots;
    int64_t half = c->cfg.snap_size_bytes / 2;
    int64_t least = p->share == 0 ? SHARE_FIRST_LEAST : SHARE_LEAST;

    plan_roll(c);
    p->bytes = 0;
    p->deferred = false;
    p->at_bytes = half > 0 ? half + (int64_t)random_below(&c->rng, (uint64_t)half) : INT64_MAX;
    p->share = least + (int64_t)p->roll_at_txns % (SHARE_MOST - least + 1);
}

void core_count_logged(struct core *c, uint64_t txns, int64_t bytes)
{
    if (c->snapshots.roll_at_txns == 0)
        plan_snapshot(c);
    c->snapshots.txns += c->cfg.snap_in_proportion ? txns : 0;
    c->snapshots.bytes += bytes;
}

void core_limit_log(struct core *c, int64_t bytes)
{
    c->snapshots.log_limit = bytes;
}

static bool log_is_in_proportion(const struct core *c)
{
    const struct snapshot_plan *p = &c->snapshots;

    return !c->cfg.snap_in_proportion || p->failed || p->bytes >= tree_snapshot_bytes(c->tree) / 1000 * p->share;
}

static bool snapshot_is_due(const struct core *c)
{
    const struct snapshot_plan *p = &c->snapshots;

    if (p->bytes > p->at_bytes)
        return true;
    if (!p->running && p->log_limit > 0 && p->bytes > p->log_limit / SHARE_MOST * (p->failed ? SHARE_RETRY : p->share))
        return true;
    return (p->deferred ? !p->running : p->txns > p->roll_at_txns) && log_is_in_proportion(c);
}

void snapshot_when_due(struct core *c, size_t txn_len)
{
    struct snapshot_plan *p = &c->snapshots;

    core_count_logged(c, 0, (int64_t)txn_len);
    p->txns++;
    if (snapshot_is_due(c)) {
        core_snapshot(c);
    } else if (p->txns > p->roll_at_txns) {
        p->deferred = true;
        plan_roll(c);
        effect_add(c, CORE_ROLL_LOG, 0);
    }
}

void core_snapshot(struct core *c)
{
    plan_snapshot(c);
    effect_add(c, CORE_ROLL_LOG, 0);
    if (c->snapshots.running)
        return; /* this snapshot is skipped */
    c->snapshots.running = true;
    c->snapshots.failed = false;
    effect_add(c, CORE_SNAPSHOT, 0);
}

void core_snapshot_done(struct core *c, bool ok)
{
    c->snapshots.running = false;
    c->snapshots.failed = !ok;
}
