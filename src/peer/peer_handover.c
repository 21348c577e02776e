/* peer_handover.c - another server takes over as planned, and clients stay connected.
 *
 * At the old leader and at every learner the same happens. Clients' messages wait (peer_holds_clients)
 * until nothing that was asked for is unanswered. Then the role ends without the core leaving it:
 * `kept`. The tree holds what is committed and nothing else, so reads go on. When the new leader
 * serves, the core goes over to the new role. If that takes too long, or anything has to be undone
 * on the way, clients lose their connections as at every other end of a role. */
#include "base/log.h"
#include "peer_internal.h"

enum {
    KEPT_MS = 2000,       /* as long as several elections */
    LATER_BYTES = 1 << 20 /* of transactions: who is so far behind has to let its clients go */
};

/* ---- the leader ---- */

void peer_hand_over(struct peer *p, int64_t to)
{
    if (!p->leader || !p->serving || p->handing_over)
        return;
    int rc = zab_leader_hand_over(p->leader, to);
    if (rc == 0) {
        log_info("quorum", "transferring leadership");
        p->handing_over = p->holding = true;
    } else {
        log_info("quorum", "leadership transfer not possible: %s",
                 rc == RC_UNSUPPORTED ? "a member runs Apache ZooKeeper or a Quoll release without this feature"
                 : rc == RC_BUSY      ? "another transfer or a reconfiguration is in progress"
                                      : "no suitable follower is in sync");
    }
}

static void hear_leave_answer(struct peer *p, bool may)
{
    p->leaving |= may;
    p->leave_answer = may ? 0 : RC_BUSY;
}

int peer_ask_to_leave(struct peer *p)
{
    if (p->serving && p->leader)
        hear_leave_answer(p, zab_leader_ask_to_leave(p->leader));
    else if (p->serving && p->learner)
        zab_learner_ask_to_leave(p->learner);
    int answer = p->leaving ? 0 : p->leave_answer;
    p->leave_answer = RC_UNAVAIL;
    return answer;
}

void peer_leave(struct peer *p)
{
    p->leaving = true;
    peer_hand_over(p, -1);
}

bool peer_hands_over(const struct peer *p)
{
    return p->handing_over;
}

bool peer_holds_clients(const struct peer *p)
{
    return p->holding;
}

int32_t handover_request(void *peer, int64_t sid)
{
    struct peer *p = peer;

    ASSERT(p->leader);
    if (sid == p->my_sid)
        return ZK_NODEEXISTS;
    if (!quorum_config_is_voter(p->committed, sid))
        return ZK_BADARGUMENTS;
    switch (p->hand_over_to < 0 ? zab_leader_may_hand_over(p->leader, sid) : RC_BUSY) {
    case 0:
        p->hand_over_to = sid; /* begins behind this request */
        return ZK_RECONFIGINPROGRESS;
    case RC_BUSY:
        return ZK_RECONFIGINPROGRESS;
    case RC_UNSUPPORTED:
        return ZK_UNIMPLEMENTED;
    default:
        return ZK_NEWCONFIGNOQUORUM;
    }
}

/* ---- between two roles ---- */

void handover_keep(struct peer *p)
{
    ASSERT(p->serving && !p->kept);
    p->deaf = true;
    p->host.drain(p->host.data);
    p->host.hand_over(p->host.data, CORE_LEARNER, 0); /* also the leader: from now on it expires no session */
    p->serving = false;
    p->holding = p->kept = true;
    p->unserved_ms = p->now_ms;
    p->kept_until_ms = p->now_ms + KEPT_MS;
}

/* The new leader's transactions come while it may not serve yet: nobody may read them before it
 * does. */
bool handover_defer(struct peer *p, struct buf txn)
{
    struct txn_header h;
    struct rd r = rd_buf(txn);

    txn_header_read(&r, NULL, &h);
    if (r.rc != 0 || h.type == ZK_OP_RECONFIG || p->later.bytes.n + txn.n > LATER_BYTES)
        return false;
    struct log_entry entry = { h.zxid, p->later.bytes.n, txn.n };
    wr_bytes(&p->later.bytes, txn.p, txn.n);
    VEC_PUSH(&p->later.entries, entry);
    return true;
}

static struct buf later_txn(const struct peer *p, size_t i)
{
    return buf_of(p->later.bytes.p + p->later.entries.items[i].off, p->later.entries.items[i].len);
}

static void later_forget(struct peer *p)
{
    p->later.entries.len = 0;
    wr_reset(&p->later.bytes);
}

void handover_drop(struct peer *p)
{
    p->holding = p->kept = false;
    for (size_t i = 0; i < p->later.entries.len; i++)
        peer_replay(p, later_txn(p, i));
    later_forget(p);
}

void handover_serve(struct peer *p, enum core_role role, int64_t epoch)
{
    ASSERT(role == CORE_LEARNER || p->later.entries.len == 0);
    p->host.hand_over(p->host.data, role, epoch);
    p->kept = false;
    for (size_t i = 0; i < p->later.entries.len; i++) {
        int64_t zxid = p->later.entries.items[i].zxid;

        if (core_learner_txn(p->core, zxid, later_txn(p, i)) < 0) {
            peer_die(p, ZAB_EXIT_COMMIT_MISMATCH, "cannot apply a transaction from the leader");
            break;
        }
        core_committed(p->core, zxid);
    }
    later_forget(p);
    if (role == CORE_LEARNER)
        peer_done(p, (struct done){ .what = DONE_KEPT });
}

/* ---- effects ---- */

struct claim {
    struct VEC(struct ping_session) sessions;
};

static void claim_add(void *data, int64_t session_id, int32_t timeout_ms)
{
    struct claim *c = data;

    VEC_PUSH(&c->sessions, ((struct ping_session){ session_id, timeout_ms }));
}

void handover_done(struct peer *p, const struct done *d)
{
    struct claim c = { 0 };

    if (d->what == DONE_MOVED) {
        zab_leader_moved(p->leader, d->conn, d->session_id);
    } else if (d->what == DONE_HELD && p->leader) {
        zab_leader_held(p->leader, d->conn);
    } else if (d->what == DONE_HELD) {
        zab_learner_held(p->learner, !p->leaving);
    } else if (p->serving) {
        core_each_connected(p->core, claim_add, &c);
        zab_learner_claim(p->learner, c.sessions.items, c.sessions.len);
        VEC_DONE(&c.sessions);
    }
}

static void go_on(struct peer *p, const char *why)
{
    log_info("quorum", "leadership transfer cancelled: %s", why);
    p->holding = p->handing_over = false;
}

bool handover_effect(struct peer *p, const struct zab_effect *e)
{
    switch (e->type) {
    case ZAB_HOLD:
        p->holding = p->serving;
        peer_done(p, (struct done){ .what = DONE_HELD });
        return true;
    case ZAB_HELD:
        peer_done(p, (struct done){ .what = DONE_HELD, .conn = e->conn });
        return true;
    case ZAB_GO_ON:
        go_on(p, e->text);
        return true;
    case ZAB_CLAIMED:
        if (p->serving && !core_claim(p->core, e->conn, e->session_id))
            peer_done(p, (struct done){ .what = DONE_MOVED, .conn = e->conn, .session_id = e->session_id });
        return true;
    case ZAB_MOVED:
        if (p->serving)
            core_moved(p->core, e->session_id);
        return true;
    case ZAB_MAY_LEAVE:
        hear_leave_answer(p, e->valid);
        return true;
    default:
        return false;
    }
}

/* ---- time ---- */

int64_t handover_next_wake(const struct peer *p)
{
    return p->hand_over_to >= 0 ? 0 : p->kept ? p->kept_until_ms : INT64_MAX;
}

/* The next leader may be dead, or too few servers may have heard of it. */
static void give_up_keeping(struct peer *p)
{
    log_warn("quorum", "leadership transfer timed out: starting an election");
    peer_leave_core(p);
    if (p->leader)
        zab_leader_stop(p->leader);
    else if (p->learner)
        zab_learner_stop(p->learner);
    else
        p->stop.stop = ZAB_STOP_LOST; /* role_over comes, once the log is durable */
}

void handover_poll(struct peer *p)
{
    int64_t to = p->hand_over_to;

    p->hand_over_to = -1;
    if (to >= 0)
        peer_hand_over(p, to);
    if (p->kept && p->now_ms >= p->kept_until_ms)
        give_up_keeping(p);
}
