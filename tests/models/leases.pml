/* leases.pml - the guarantee "one lock holder". No leader ends a session while its client knows of its ephemeral
 * znode and has heard from its server within two thirds of the session timeout. scripts/models checks it.
 *
 * Servers   Server 0 leads epoch 0, and server 1 leads epoch 1. Server 2 is a follower, and server 3 an observer.
 *           VOTERS - 3 more voters have no client. Any server may leave epoch 0 at any time. Server 0 is not told,
 *           and continues to lead.
 * Time      passes in whole units, between any two steps. No step has a deadline, so every thread, disk and link
 *           may stall for ever.
 * Rounds    A server never returns to an earlier epoch. So a round of PING or PROBE can succeed exactly if a quorum
 *           is still in the epoch when the round begins. The model tests that, and delays the response instead.
 * Bounds    One session and two epochs. The parameters below bound the rest; configurations.txt sets them.
 * Assumed   Zab: a commit needs a quorum, and the next leader has all commits and any prefix of the other proposals.
 *           A write of an old connection is refused once the session has moved (moves.pml).
 *           Clocks run at equal rates, and what a server sends reaches its client without delay.
 * Left out  Reconfiguration, local sessions, standalone servers, leaders of other releases, a broken control
 *           connection, and all that only serves availability, such as closing overdue or endangered
 *           connections.
 *
 * Rules     -DNO_NAME removes RULE(NAME).
 *   LIMIT            lease_allows: a holder gets output only while its lease lasts
 *   THIRD            lease_allows: a lease lasts a third of the timeout
 *   ASKED            lease_extend: a lease counts from the report, not from its confirmation
 *   REVOKED          is_confirmed: a revoked lease is never extended
 *   IN_TIME          is_confirmed: an unchecked confirmation counts only before the session could have expired
 *   WRITING          is_confirmed: so it is for a session whose pending write may create its first ephemeral znode
 *   FIRST_EPHEMERAL  pipeline_answer: the response to that write makes the connection a holder's
 *   MOVED_HOLDER     session_ready: a holder's new connection is a holder's from the start
 *   UNCHECKED        control_confirmed: the control connection does not check a learner's sessions
 *   CONTROL_TOUCH    control_touch: a report on the control connection restarts the timeout
 *   NAMES_EXPIRED    core_touch_remote: the leader names an expired session before it confirms the report
 *   OWN_EXPIRED      core_touch: the leader closes its own connection of an expired session
 *   ROUND            zab_leader_renew: a learner's report is confirmed only with a quorum
 *   CONTROL_ROUND    needs_round: so is a report on the control connection
 *   OWN_ROUND        needs_round: so is the leader's own report
 *   ADMIT_ROUND      core_revalidate: a learner's client is admitted only with a quorum
 *   ADMIT_OWN        session_attach: so is the leader's own client
 *   ADMIT_CLOSING    answer_when_applied: a session whose end is proposed is not admitted
 *   ADMIT_WRITES     admission_add: an admission waits for the session's proposals
 *   KEEP_TOUCH       sessions_restart: the sessions of kept connections are reported to the next leader
 *   FULL_TIMEOUT     session_restore: a new leader grants the whole logged timeout
 *   NO_SHORTENING    session_keep_for: a touch never brings the expiry closer
 *   LOG_TIMEOUT      session_set_timeout: a longer timeout is logged
 *   PENDING_TIMEOUT  session_set_timeout: "longer" refers to the log with its pending proposals */
#include "rule.h"

#ifndef VOTERS
#define VOTERS 3
#endif
#ifndef UNIT     /* units of time in a third of the shortest timeout */
#define UNIT 1
#endif
#ifndef TIMEOUTS /* how many timeouts the servers may grant, of 3, 6 and 9 times UNIT */
#define TIMEOUTS 1
#endif
#ifndef MOVES    /* reconnections */
#define MOVES 0
#endif
#ifndef REPORTS  /* of the client's last connection; its earlier connections have only their first lease */
#define REPORTS 1
#endif
#ifndef HOME     /* the client's first server */
#define HOME 2
#endif
#ifndef NEXT     /* the server to which it reconnects */
#define NEXT HOME
#endif
#ifndef HOLDS    /* 0: the session has yet to create its first ephemeral znode */
#define HOLDS 1
#endif

mtype = { CREATE, EXPIRE, TIMEOUT, RENEW, MOVED, REVALIDATE, NONE, ASKING, OPEN };

/* ---- the ensemble ---- */
bit epoch[4], serving[4] = 1;
bit second_began;       /* epoch 1 has a leader */
byte others_left;       /* of the voters without a client */

/* ---- the session at the leader of each epoch (core/session.c) ---- */
byte left[2];           /* time until it may expire */
byte logged[2];         /* its timeout in the tree */
byte last_timeout[2];   /* the same, once all proposals are applied */
bit expired[2];         /* its end is proposed */
bit gone[2], owns[2];   /* the tree has its end; its ephemeral znode */
chan proposed[2] = [4] of { mtype, byte };
bit ended;              /* some leader has committed its end, so another client can get the lock */
bit admitting;          /* an admission waits */
bit old_write;          /* a write of a closed connection is on its way to the leader */

/* ---- the client ---- */
bit knows;              /* it has seen its ephemeral znode */
byte trust;             /* time until it considers its connection lost */
byte moves;

/* ---- its connection, on a network thread (core/lease.c) ---- */
mtype conn = NONE;
byte at, T;             /* the server; the timeout that it granted */
byte since;             /* age of the lease */
byte reported, extended, asked[REPORTS + 1]; /* reports made; reports that extended the lease; their ages */
bit holder, revoked;
bit wrote, writing;     /* the create request was sent; it has no response yet */

/* ---- the core thread of that server (peer/peer_renew.c, peer/peer_control.c) ---- */
byte taken, first_sent, control_sent; /* the last report that was taken; sent on each connection to the leader */
byte checked, delivered;              /* the last report confirmed with a check for expiry; without one */
bit first_touch, control_touch;       /* the next RENEW names the session */
bit first_in_flight;
bit write_waits;                      /* the create request is not forwarded yet */
bit sees;                             /* this server's tree has the znode */
chan first_up = [3] of { mtype, byte, bit };
chan first_down = [6] of { mtype, byte };
chan control_up = [REPORTS] of { byte, bit };
chan control_down = [REPORTS] of { byte };

hidden byte i, value, flag;
hidden mtype kind;

#define E         epoch[at]
#define ON_LEADER (at == E)
#define LEADS(e)  (serving[e] && epoch[e] == e)
#define LINKED(e) (conn != NONE && serving[at] && E == e)
#define QUORUM(e) (e == 1 || 2 * (VOTERS - epoch[0] - epoch[1] - epoch[2] - others_left) > VOTERS)
#define WITNESS   (VOTERS == 3 && at != 3) /* is_quorum_with: the leader and the client's server are a quorum */

/* The search skips steps that can no longer affect the client. */
#define USES(s)    (conn != NONE && at == s || moves < MOVES && NEXT == s)
#define MATTERS(e) (e == 1 || !second_began || conn != NONE && E == 0 || moves < MOVES && epoch[NEXT] == 0)

#ifdef REACHABLE /* must fail: a holder makes all its moves, and is renewed under the second leader */
#define CHECK assert(!(knows && trust > 0 && moves == MOVES && extended == REPORTS && E == 1))
#else
#define CHECK assert(!(ended && knows && trust > 0))
#endif

/* ---- a leader ---- */

inline touch(e, timeout_) { /* session_keep_for */
    left[e] = (!expired[e] && (left[e] < timeout_ || !RULE(NO_SHORTENING)) -> timeout_ : left[e])
}

inline propose_create(e) {
    if
    :: !expired[e] && !owns[e] && !(proposed[e]??[CREATE, 0]) -> proposed[e]!CREATE, 0
    :: else
    fi
}

inline commit(from, e) { /* the leader of epoch e applies the next proposal of epoch `from` */
    proposed[from]?kind, value;
    printf("leader %d commits %e %d\n", e, kind, value);
    if
    :: kind == CREATE -> owns[e] = 1
    :: kind == EXPIRE -> gone[e] = 1; expired[e] = 1; ended = 1
    :: kind == TIMEOUT -> logged[e] = value
    fi
}

inline begin_admission(needs_round) { /* core_revalidate, session_attach */
    old_write = 0;
    touch(E, T);
    if
    :: RULE(LOG_TIMEOUT) && !expired[E] && T > (RULE(PENDING_TIMEOUT) -> last_timeout[E] : logged[E]) ->
        proposed[E]!TIMEOUT, T; last_timeout[E] = T
    :: else
    fi;
    admitting = !(needs_round) || QUORUM(E)
}

inline forget_first_leader() { /* once it cannot matter, its variables only multiply the states */
    if
    :: !MATTERS(0) ->
        do
        :: proposed[0]?kind, value
        :: empty(proposed[0]) -> break
        od;
        left[0] = 0; logged[0] = 0; last_timeout[0] = 0; expired[0] = 0; gone[0] = 0; owns[0] = 0
    :: else
    fi
}

/* ---- the client's server ---- */

inline drop_links() {
    do
    :: first_up?kind, value, flag -> old_write = old_write || kind == CREATE
    :: first_down?kind, value
    :: control_up?value, flag
    :: control_down?value
    :: empty(first_up) && empty(first_down) && empty(control_up) && empty(control_down) -> break
    od;
    first_sent = 0; control_sent = 0; first_touch = 0; control_touch = 0; first_in_flight = 0; admitting = 0
}

inline hang_up() {
    drop_links();
    old_write = old_write || write_waits;
    for (i : 0 .. REPORTS) { asked[i] = 0 }
    conn = NONE; at = 0; T = 0; since = 0; reported = 0; extended = 0; taken = 0; checked = 0; delivered = 0;
    holder = 0; writing = 0; wrote = 0; revoked = 0; write_waits = 0; sees = 0
}

inline connect(timeout_) {
    printf("the client connects to server %d with timeout %d\n", NEXT, timeout_);
    hang_up();
    moves++; trust = 0; conn = ASKING; at = NEXT; T = timeout_; sees = owns[E];
    if
    :: ON_LEADER -> begin_admission(RULE(ADMIT_OWN))
    :: else -> first_up!REVALIDATE, 0, 0
    fi;
    forget_first_leader()
}

inline admit() { /* session_ready, lease_begin */
    conn = OPEN; holder = RULE(MOVED_HOLDER) && sees
}

inline apply() { /* pipeline_answer, finish_close */
    if
    :: kind == CREATE -> sees = 1; holder = holder || RULE(FIRST_EPHEMERAL) && writing; writing = 0
    :: kind == EXPIRE -> revoked = 1
    :: else
    fi
}

inline leave(server) { /* keeps_connection: a connection with a request in flight is closed */
    printf("server %d leaves epoch 0\n", server);
    if
    :: conn != NONE && at == server && (conn == ASKING || writing && !write_waits) -> hang_up()
    :: conn == OPEN && at == server && !(writing && !write_waits) -> drop_links()
    :: else
    fi;
    serving[server] = 0; epoch[server] = 1;
    forget_first_leader()
}

inline serve(server) { /* keep_serve, sessions_restart */
    printf("server %d serves in epoch 1\n", server);
    serving[server] = 1;
    if
    :: conn == OPEN && at == server ->
        revoked = revoked || gone[1] || sees != owns[1];
        first_touch = RULE(KEEP_TOUCH) && server != 1; control_touch = first_touch
    :: else
    fi
}

/* ---- the steps that each of the two leaders can take ---- */

inline leader_step(e) {
    if
    :: d_step {
        LEADS(e) && MATTERS(e) && left[e] == 0 && !expired[e] ->
        printf("leader %d expires the session\n", e);
        expired[e] = 1; proposed[e]!EXPIRE, 0
       }
    :: d_step {
        LEADS(e) && MATTERS(e) && old_write ->
        printf("leader %d gets the write of a closed connection\n", e);
        old_write = 0; propose_create(e)
       }
    :: d_step {
        LEADS(e) && TIMEOUTS > 1 && moves > 0 ->
        printf("leader %d gets a report of an abandoned connection, with the shortest timeout\n", e);
        touch(e, 3 * UNIT)
       }
    :: d_step {
        LEADS(e) && QUORUM(e) && len(proposed[e]) > 0 ->
        commit(e, e);
        if
        :: LINKED(e) && ON_LEADER -> apply()
        :: LINKED(e) && !ON_LEADER && kind != TIMEOUT -> first_down!kind, 0
        :: else
        fi;
        CHECK
       }
    fi
}

#define MAY_CONNECT(n) (moves < MOVES && n <= TIMEOUTS && serving[NEXT])
#define HARMLESS       (!holder && (!writing || !RULE(WRITING)))
#define CONFIRMED      (extended < checked || extended < delivered && (HARMLESS || since < T || !RULE(IN_TIME)))
/* The code has "<". "<=" also covers the instants between two units. */
#define LEASE_ALLOWS   (!holder || since <= (RULE(THIRD) -> T / 3 : 2 * T / 3) || !RULE(LIMIT))
#define SETTLED        (!(proposed[E]??[CREATE, 0]) && !(proposed[E]??[TIMEOUT, _]))

active proctype world() {
    d_step {
        conn = OPEN; at = HOME; T = 3 * UNIT; left[0] = T; logged[0] = T; last_timeout[0] = T;
        owns[0] = HOLDS; sees = HOLDS; holder = HOLDS; knows = HOLDS; trust = HOLDS * 2 * UNIT
    }
end:
    do
    :: d_step {
        printf("one unit of time passes\n");
        since = (conn != NONE && since < T -> since + 1 : since);
        for (i : 1 .. REPORTS) { asked[i] = asked[i] + (i > extended && i <= reported && asked[i] < T) }
        for (i : 0 .. 1) { left[i] = left[i] - (left[i] > 0) }
        trust = trust - (trust > 0)
       }

    /* ---- the client and the network thread ---- */
    :: d_step { MAY_CONNECT(1) -> connect(3 * UNIT) }
    :: d_step { MAY_CONNECT(2) -> connect(6 * UNIT) }
    :: d_step { MAY_CONNECT(3) -> connect(9 * UNIT) }
    :: d_step {
        conn == OPEN && !wrote && !sees ->
        printf("the client requests its ephemeral znode\n");
        wrote = 1; writing = 1; write_waits = 1
       }
    :: d_step {
        conn == OPEN && reported < REPORTS && moves == MOVES ->
        printf("the network thread reports the session\n");
        reported++
       }
    :: d_step { /* is_confirmed, lease_extend */
        extended < reported && CONFIRMED && (!revoked || !RULE(REVOKED)) ->
        printf("the network thread extends the lease\n");
        extended++; since = (RULE(ASKED) -> asked[extended] : 0); asked[extended] = 0
       }
    :: d_step { /* lease_allows. The client believes any output, however late. A read may show the znode, too. */
        conn == OPEN && LEASE_ALLOWS && (knows || sees && !writing) && (holder || !revoked) ->
        printf("the client gets a response or an event\n");
        knows = 1; trust = 2 * T / 3; CHECK
       }

    /* ---- the core thread of the client's server ---- */
    :: d_step { /* handle_touches, core_touch */
        taken < reported ->
        printf("the core thread takes the reports\n");
        taken = reported;
        if
        :: serving[at] && ON_LEADER -> touch(E, T); revoked = revoked || RULE(OWN_EXPIRED) && expired[E]
        :: serving[at] && !ON_LEADER -> first_touch = 1; control_touch = 1
        :: else
        fi
       }
    :: d_step {
        write_waits && serving[at] ->
        printf("the core thread takes the write\n");
        write_waits = 0;
        if
        :: ON_LEADER -> propose_create(E)
        :: else -> first_up!CREATE, 0, 0
        fi
       }
    :: d_step {
        checked < taken && serving[at] && ON_LEADER && (QUORUM(E) || !RULE(OWN_ROUND)) ->
        printf("the leader confirms its own reports\n");
        checked = taken
       }
    :: d_step { /* renew_step */
        first_sent < taken && serving[at] && !ON_LEADER && !first_in_flight ->
        printf("the learner sends RENEW on the first connection\n");
        first_up!RENEW, taken, first_touch; first_sent = taken; first_touch = 0; first_in_flight = 1
       }
    :: d_step { /* control_step */
        control_sent < taken && serving[at] && !ON_LEADER ->
        printf("the learner sends RENEW on the control connection\n");
        control_up!taken, control_touch; control_sent = taken; control_touch = 0
       }
    :: d_step {
        nempty(first_down) ->
        first_down?kind, value;
        printf("the learner gets %e on the first connection\n", kind);
        if
        :: kind == RENEW -> checked = value; first_in_flight = 0
        :: kind == MOVED -> revoked = 1
        :: kind == REVALIDATE -> admit()
        :: else -> apply()
        fi
       }
    :: d_step { /* control_confirmed */
        nempty(control_down) ->
        control_down?value;
        printf("the learner gets RENEW on the control connection\n");
        if
        :: RULE(UNCHECKED) -> delivered = value
        :: else -> checked = (value > checked -> value : checked)
        fi
       }

    /* ---- the leader of the client's server ---- */
    :: d_step {
        len(first_up) > 0 && LEADS(E) ->
        first_up?kind, value, flag;
        printf("leader %d gets %e on the first connection\n", E, kind);
        if
        :: kind == CREATE -> propose_create(E)
        :: kind == REVALIDATE -> begin_admission(RULE(ADMIT_ROUND) && !WITNESS)
        :: kind == RENEW -> /* core_touch_remote, zab_leader_renew */
            if
            :: flag && !expired[E] -> touch(E, T)
            :: flag && expired[E] && !gone[E] && RULE(NAMES_EXPIRED) -> first_down!MOVED, 0
            :: else
            fi;
            if
            :: WITNESS || QUORUM(E) || !RULE(ROUND) -> first_down!RENEW, value
            :: else
            fi
        fi
       }
    :: d_step { /* control_leader_step */
        len(control_up) > 0 && LEADS(E) ->
        control_up?value, flag;
        printf("leader %d gets RENEW on the control connection\n", E);
        if
        :: flag && RULE(CONTROL_TOUCH) -> touch(E, T)
        :: else
        fi;
        if
        :: WITNESS || QUORUM(E) || !RULE(CONTROL_ROUND) -> control_down!value
        :: else
        fi
       }
    :: d_step { /* answer_when_applied */
        admitting && LEADS(E) && !gone[E] && (!expired[E] || !RULE(ADMIT_CLOSING)) &&
        (SETTLED || !RULE(ADMIT_WRITES)) ->
        printf("leader %d admits the client\n", E);
        admitting = 0;
        if
        :: ON_LEADER -> admit()
        :: else -> first_down!REVALIDATE, 0
        fi
       }
    :: leader_step(0)
    :: leader_step(1)

    /* ---- the change of leader ---- */
    :: d_step { epoch[0] == 0 && (QUORUM(0) || USES(0)) -> leave(0) }
    :: d_step { epoch[1] == 0 -> leave(1) }
    :: d_step { epoch[2] == 0 && (QUORUM(0) || USES(2)) -> leave(2) }
    :: d_step { epoch[3] == 0 && USES(3) -> leave(3) }
    :: d_step { others_left < VOTERS - 3 && QUORUM(0) -> printf("another voter leaves epoch 0\n"); others_left++ }
    :: atomic {
        !second_began && epoch[1] == 1 && !QUORUM(0) ->
        second_began = 1; owns[1] = owns[0]; gone[1] = gone[0]; expired[1] = gone[0]; logged[1] = logged[0];
        do
        :: d_step { len(proposed[0]) > 0 -> commit(0, 1) }
        :: break
        od;
        d_step {
            last_timeout[1] = logged[1];
            left[1] = (RULE(FULL_TIMEOUT) -> logged[1] : 0); /* session_restore */
            serve(1);
            if
            :: conn == OPEN && at == 1 -> touch(1, T)
            :: else
            fi;
            forget_first_leader();
            CHECK
        }
       }
    :: d_step { second_began && !serving[0] && USES(0) -> serve(0) }
    :: d_step { second_began && !serving[2] && USES(2) -> serve(2) }
    :: d_step { second_began && !serving[3] && USES(3) -> serve(3) }
    od
}
