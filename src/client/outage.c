/* outage.c - says when a long-running command has no ZooKeeper. */
#include "client/outage.h"

#include <stdio.h>

#include "base/log.h"

#define FIRST_MS 3000 /* an election or a restart is over by then */
#define AGAIN_MS 60000

const char *outage_cause(const char *servers, const char *last_problem)
{
    size_t n = strcspn(servers, "/");
    bool alone = strncmp(last_problem, servers, n) == 0 && last_problem[n] == ':' && last_problem[n + 1] == ' ';
    return alone ? last_problem + n + 2 : last_problem;
}

static void on_outage(uv_timer_t *t)
{
    struct outage *o = t->data;
    log_warn("client", "ZooKeeper is unreachable at %s: %s; retrying", o->servers,
             *o->reason ? outage_cause(o->servers, o->reason) : "no response yet");
}

void outage_init(struct outage *o, uv_loop_t *loop, const char *servers)
{
    *o = (struct outage){ .servers = x_strdup(servers) };
    uv_timer_init(loop, &o->timer);
    o->timer.data = o;
    outage_state(o, QUOLL_STATE_CONNECTING);
}

void outage_state(struct outage *o, enum quoll_state state)
{
    if (state == QUOLL_STATE_CONNECTING && !uv_is_active((uv_handle_t *)&o->timer))
        uv_timer_start(&o->timer, on_outage, FIRST_MS, AGAIN_MS);
    else if (state != QUOLL_STATE_CONNECTING && state != QUOLL_STATE_EXPIRED)
        uv_timer_stop(&o->timer);
}

void outage_reason(struct outage *o, const char *text)
{
    (void)snprintf(o->reason, sizeof(o->reason), "%s", text); /* for people: may be cut */
}

void outage_done(struct outage *o)
{
    if (o->timer.data)
        uv_close((uv_handle_t *)&o->timer, NULL);
    free(o->servers);
    o->servers = NULL;
}
