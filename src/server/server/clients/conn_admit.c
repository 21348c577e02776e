/* conn_admit.c - admits a client connection: its first packet, its session and its identities.
 * Source: ZooKeeperServer.processConnectRequest, processPacket (3.9). */
#include <stdio.h>

#include "base/clock.h"
#include "base/log.h"
#include "conn_internal.h"
#include "server/commands.h"

/* ---- the first packet ---- */

bool conn_four_letter(struct net *n, struct conn *c)
{
    int word = four_letter_find(c->view);

    if (word < 0)
        return false;
    c->view_len = 0; /* whatever follows is not looked at */
    stat_add(&c->stats.received, 1);
    conn_enter(n, c, CONN_FOUR);
    struct four_request request = { c, word };
    VEC_PUSH(&n->four, request);
    return true;
}

/* The bucket of connection_throttle_tokens. A token costs the time in which it comes back; the time up to
 * which all are paid for may lie ahead by what a full bucket costs. The reference refills whole tokens
 * only, and loses the rest. */
static bool may_connect(struct server *s, int64_t now_us)
{
    const struct server_config *cfg = s->cfg;
    int64_t cost = (int64_t)cfg->connect_fill_ms * 1000 / cfg->connect_fill_count;
    int64_t paid = atomic_load(&s->connects_paid_us), next;

    if (cfg->connect_tokens <= 0)
        return true;
    do {
        next = MAX(paid, now_us) + cost;
        if (next - now_us > cost * cfg->connect_tokens)
            return false;
    } while (!atomic_compare_exchange_weak(&s->connects_paid_us, &paid, next));
    return true;
}

/* The client has given up this attempt to continue its session, and may be served elsewhere by now. The attempt
 * must neither take the session back nor bring writes. */
bool conn_is_abandoned(const struct conn *c)
{
    return c->resumed && c->hung_up;
}

static bool may_admit(const struct server *s, const struct conn *c)
{
    /* Only a probe may read the empty tree: a voter that is still missing may have data. */
    if (atomic_load(&s->provisional))
        return ip_is_loopback(c->peer_ip);
    /* A local session needs no leader. net_sweep closes the connection if this one does. */
    return server_is_confirmed(s) || s->cfg->local_sessions;
}

/* A sidecar proxy brings applications from loopback too, and those must not learn that their znodes are missing. */
bool conn_is_probe_request(const struct client_request *q)
{
    static const uint8_t root[] = { 0, 0, 0, 1, '/' };

    if (q->op == ZK_OP_GET_CHILDREN || q->op == ZK_OP_GET_CHILDREN2)
        return q->body.n >= sizeof(root) && memcmp(q->body.p, root, sizeof(root)) == 0;
    return q->class == CLIENT_AUTH || q->op == ZK_OP_PING || q->op == ZK_OP_CLOSE_SESSION;
}

void conn_connect(struct net *n, struct conn *c, struct buf frame)
{
    struct connect_request req;

    stats_add(&n->stats, CTR_PACKETS_RECEIVED, 1);
    stat_add(&c->stats.received, 1);
    c->xid64 = xid64_connect_begins(buf_of(c->view, c->view_len));
    const char *unsupported = c->xid64 ? xid64_connect_read(frame, &n->arena, &frame) : NULL;
    if (unsupported) {
        conn_close(n, c, unsupported);
        return;
    }
    if (client_connect_read(frame, &n->arena, &req, &c->old_client) < 0) {
        conn_close(n, c, "malformed connect request");
        return;
    }
    stats_add_op(&n->stats, ZK_OP_CREATE_SESSION);
    if (req.last_zxid_seen > atomic_load(&n->s->applied_zxid)) {
        stats_add(&n->stats, CTR_CONNECTION_REQUESTS, 1);
        conn_close(n, c,
                   "the client has seen a newer zxid than this server. If the data was reset or restored, restart "
                   "the client");
        return;
    }
    c->resumed = req.session_id != 0;
    if (!may_admit(n->s, c) || conn_is_abandoned(c)) {
        conn_close_after_flush(n, c);
        return;
    }
    if (!may_connect(n->s, n->now_us)) {
        stats_add(&n->stats, CTR_CONNECTIONS_REJECTED, 1);
        conn_close(n, c, "connection rate limit reached (connection_throttle_tokens)");
        return;
    }
    stats_add(&n->stats, CTR_CONNECTION_REQUESTS, 1);
    if (c->resumed)
        stats_add(&n->stats, CTR_REVALIDATIONS, 1);
    struct core_msg *m = net_message(n, c->resumed ? LANE_BULK : LANE_QUICK, MSG_CONNECT, c,
                                     buf_of(req.passwd.p, req.passwd.n > 0 ? (size_t)req.passwd.n : 0));
    m->session_id = req.session_id;
    m->timeout_ms = req.timeout_ms;
    m->read_only = client_connect_takes_read_only(frame, &n->arena);
    c->requested_ms = clock_boot_ms();
    conn_enter(n, c, CONN_CONNECT);
    atomic_store_explicit(&c->stats.last_op, ZK_OP_CREATE_SESSION, RELAXED);
}

void conn_session(struct net *n, struct conn *c, const struct outbox_item *it, const uint8_t *passwd)
{
    size_t at = c->out.n;

    leases_note_admission(n, c);
    if (conn_is_abandoned(c)) {
        conn_close(n, c, NULL);
        return;
    }
    if (it->kind == OUT_SESSION_READ_ONLY)
        client_connect_answer_read_only(&c->out, it->op, it->zxid, passwd);
    else
        client_connect_answer(&c->out, it->op, it->zxid, passwd, c->old_client);
    if (c->xid64)
        xid64_connect_accept(&c->out, at);
    conn_note_reply(n, c, c->out.n - at, 0, 0);
    net_want_flush(n, c);
    if (it->op <= 0 || it->zxid == 0) {
        conn_close_after_flush(n, c);
        return;
    }
    ASSERT(c->session_id == 0);
    c->encrypted = c->tls != NULL;
    c->session_id = it->zxid;
    c->timeout_ms = it->op;
    c->may_log_in = n->s->logins != NULL;
    lease_begin(&n->leases, &c->lease, it->zxid, it->kind == OUT_SESSION_READ_ONLY ? 0 : it->op, c->requested_ms);
    conn_enter(n, c, CONN_OPEN);
    c->blocked = false;
    net_want_ready(n, c);
}

/* ---- authentication ---- */

/* Apache ZooKeeper reports a wrong password by closing the connection. If kazoo loses one between the ConnectResponse
 * and the end of its SASL exchange, it therefore never reconnects, and its session expires. */
void conn_dismiss(struct net *n, struct conn *c)
{
    if (!c->may_log_in)
        conn_close_after_flush(n, c);
    else if (c->dismissed_ms == 0)
        c->dismissed_ms = n->now_us / 1000;
}

void conn_end_login(struct net *n, struct conn *c)
{
    c->may_log_in = false;
    if (c->dismissed_ms != 0)
        conn_close_after_flush(n, c);
}

static bool is_sasl_super(const struct server_config *cfg, const char *user)
{
    for (size_t i = 0; i < cfg->super_users.len; i++)
        if (cfg->super_users.items[i].value && strcmp(cfg->super_users.items[i].value, user) == 0)
            return true;
    return false;
}

static int32_t conn_sasl(struct net *n, struct conn *c, const struct client_request *q)
{
    const struct server_config *cfg = n->s->cfg;
    struct client_sasl s = { 0 };

    if (!c->login)
        c->login = login_new(n->s->logins);
    /* Kerberos notes tickets in a file that any other process may hold. Only this thread waits for that. */
    treelock_read_unlock(n->s->lock, n->index);
    enum login_result result = login_take(c->login, client_sasl_token(q), &s.reply);
    treelock_read_lock(n->s->lock, n->index);
    if (result == LOGIN_FAILED) {
        s.failed = true;
        log_warn("server", "SASL authentication failed: client %s: %s", c->peer, login_why(c->login));
    } else if (result == LOGIN_DONE) {
        s.user = login_user(c->login);
        s.is_super = is_sasl_super(cfg, s.user);
        struct client_card card = watcher_card(&c->watcher);
        (void)snprintf(card.identity, sizeof(card.identity), "%s", s.user); /* it may be cut */
        log_line(s.is_super || session_log_admits(SESSION_LINE_LOGIN, &card, false) ? LOG_INFO : LOG_DEBUG, "server",
                 "SASL authentication succeeded: client %s is %s%s", c->peer, s.user, s.is_super ? " (superuser)" : "");
    }
    int32_t err = client_sasl_answer(&c->out, q, &s, n->s->enforced, cfg->keep_sasl_failed, &c->watcher.ids);
    if (result != LOGIN_MORE) {
        login_end(c->login);
        conn_end_login(n, c);
    }
    return err;
}

void conn_auth(struct net *n, struct conn *c, const struct client_request *q)
{
    size_t at = c->out.n;
    struct auth_options options = server_config_auth(n->s->cfg);
    int32_t err = q->op == ZK_OP_SASL && n->s->logins
                      ? conn_sasl(n, c, q)
                      : client_auth_answer(&c->out, q, &n->arena, &c->watcher.ids, &options);

    if (c->out.n > at)
        conn_note_reply(n, c, c->out.n - at, 0, 0);
    net_want_flush(n, c);
    if (err != ZK_OK) {
        refusal_log(c, q->op, err);
        stats_add(&n->stats, CTR_AUTH_FAILED, 1);
        conn_depart(n, c, "its authentication failed");
        conn_close_after_flush(n, c);
    }
    if (q->op == ZK_OP_SASL)
        net_catch_up(n); /* the tree may have changed meanwhile */
}

void conn_refuse_stranger(struct net *n, struct conn *c, const struct client_request *q)
{
    size_t at = c->out.n;

    client_refuse_stranger(&c->out, q);
    conn_note_reply(n, c, c->out.n - at, 0, 0);
    stats_add(&n->stats, CTR_AUTH_FAILED, 1);
    log_warn("server",
             "authentication required: client %s sent a request before it authenticated (enforce.auth.enabled, "
             "sessionRequireClientSASLAuth)",
             c->peer);
    conn_depart(n, c, "it did not authenticate");
    conn_close_after_flush(n, c);
}
