/* auditlog.c - the audit log of audit.enable: who has changed what (core/audit.h has the lines).
 *
 * As with the reference, the server that a client is connected to has its changes, and each server has
 * the ephemeral nodes that go with a session. Lines are gathered while a thread holds the tree's lock,
 * and queued for the log's writer after.
 *
 * A network thread gives the writer a moment before it sends the replies, so that a client that has its
 * reply finds the record. That wait is bounded: blocked or slow output must not stop the server. */
#include <pwd.h>
#include <stdio.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/log.h"
#include "core/audit.h"
#include "server_internal.h"

enum {
    AUDIT_WAIT_FREE_US = 1000,    /* of each wait: the writer's usual delay */
    AUDIT_WAIT_BUDGET_US = 50000, /* beyond that, for each network thread and period */
    AUDIT_WAIT_PERIOD_US = 1000000,
};

struct asked_change {
    struct auth_ids *ids; /* a reference: the client may log in while it waits */
    int32_t op;
    size_t len;
    uint8_t body[];
};

struct asked_change *audit_keep(const struct net *n, const struct conn *c, const struct client_request *q)
{
    if (LIKELY(!n->s->cfg->audit))
        return NULL;
    struct asked_change *k = x_malloc(sizeof(*k) + q->body.n);
    k->ids = auth_ids_ref(c->watcher.ids);
    k->op = q->op;
    k->len = q->body.n;
    if (q->body.n > 0)
        memcpy(k->body, q->body.p, q->body.n);
    return k;
}

void audit_answer(struct net *n, const struct conn *c, struct asked_change *k, struct buf reply)
{
    if (LIKELY(!k))
        return;
    audit_request(&n->audit, &(struct audit_client){ c->session_id, k->ids, c->peer_ip }, k->op,
                  buf_of(k->body, k->len), reply);
    auth_ids_unref(k->ids);
    free(k);
}

void audit_gone(void *server, int64_t session_id, struct jstr path)
{
    enum { BUFFER_MAX = 256 << 10 }; /* a session may own millions of znodes */
    struct server *s = server;

    audit_ephemeral(&s->audit, session_id, s->user, path);
    if (s->audit.n > BUFFER_MAX)
        audit_flush(&s->audit);
}

void audit_flush(struct wr *w)
{
    const uint8_t *end;

    for (size_t at = 0; at < w->n; at = (size_t)(end - w->p) + 1) {
        end = memchr(w->p + at, '\n', w->n - at);
        ASSERT(end != NULL);
        log_audit(buf_of(w->p + at, (size_t)(end - w->p) - at));
    }
    if (w->n > 0)
        wr_done(w);
}

void audit_flush_before_replies(struct net *n)
{
    struct audit_wait *a = &n->audit_wait;

    if (LIKELY(n->audit.n == 0))
        return;
    audit_flush(&n->audit);
    if (!log_await(a->overdue, 0))
        return;
    int64_t start_us = clock_mono_us();
    if (start_us - a->period_us >= AUDIT_WAIT_PERIOD_US)
        *a = (struct audit_wait){ .period_us = start_us };
    uint64_t position = log_position();
    if (!log_await(position, AUDIT_WAIT_FREE_US + MAX(AUDIT_WAIT_BUDGET_US - a->spent_us, 0)))
        a->overdue = position;
    a->spent_us += MAX(clock_mono_us() - start_us - AUDIT_WAIT_FREE_US, 0);
}

void audit_tell(struct server *s, const char *operation, const char *result)
{
    struct wr w = wr_init(0);

    if (!s->cfg->audit)
        return;
    audit_server(&w, s->user, operation, result);
    audit_flush(&w);
}

void audit_init(struct server *s)
{
    struct passwd entry, *pw = NULL;
    char text[4096];

    (void)getpwuid_r(geteuid(), &entry, text, sizeof(text), &pw); /* NULL stays on failure */
    if (pw)
        (void)snprintf(s->user, sizeof(s->user), "%s", pw->pw_name); /* may be cut */
    else
        (void)snprintf(s->user, sizeof(s->user), "%u", (unsigned)geteuid());
}
