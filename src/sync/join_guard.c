/* join_guard.c - see join_guard.h. */
#include "join_guard.h"

#include "client/inside.h"
#include "znodes/acl_writers.h"

struct join_guard {
    struct sync *s; /* NULL: forgotten while it is reading */
    char *service;
    struct strs parents; /* of the znodes that the join affects */
    size_t open;         /* the first so many of them are; the next one is being read, or else is closed */
    bool reading;
    uint64_t epoch; /* 0: the connection broke */
};

void join_guard_free(void *guard)
{
    struct join_guard *g = guard;

    if (g && g->reading) {
        g->s->guards_reading--;
        g->s = NULL;
    } else if (g) {
        strs_done(&g->parents);
        free(g->service);
        free(g);
    }
}

/* A missing znode is as open as its closest ancestor. */
static void join_guard_on_acl(quoll_client *c, const struct quoll_result *res, void *data)
{
    struct join_guard *g = data;
    char *path = g->parents.items[g->open];
    bool missing = res->err == QUOLL_NO_NODE && path[1];
    bool is_open = res->err == 0 && acl_anybody_registers(res->acls, res->acl_count);
    int err = res->err;

    if (missing)
        path[MAX(strrchr(path, '/') - path, (ptrdiff_t)1)] = '\0';
    g->open += is_open;
    if (g->s && (missing || is_open) && g->open < g->parents.len &&
        (err = quoll_get_acl(c, g->parents.items[g->open], join_guard_on_acl, g)) == 0)
        return;
    g->reading = false;
    if (!g->s) {
        join_guard_free(g);
        return;
    }
    g->s->guards_reading--;
    if (client_is_outage(err)) {
        g->epoch = 0; /* everything is compared again after the reconnection */
        return;
    }
    if (g->open < g->parents.len)
        sync_problem(g->s,
                     "weight rule ignored for the copies of %s: an ACL protects %s, but anybody may write the rules in "
                     "Quoll's registry; give quoll sync an identity, so that it protects the registry",
                     g->service, g->parents.items[g->open]);
    char *service = x_strdup(g->service); /* marking may replace the guard */
    sync_mark_copies(g->s, service);
    free(service);
}

struct format_join join_guard_check(struct sync *s, const char *service, enum format f, const char *parent,
                                    struct format_join join)
{
    if (!(join.weigh || join.held) || writer_is_closed(s->writer))
        return join;
    if (!writer_active(s->writer))
        return (struct format_join){ .held = true };
    struct join_guard *g = strmap_get_s(&s->guards[f], service);
    if (!g || g->epoch != writer_epoch(s->writer)) {
        g = x_memdup(&(struct join_guard){ s, x_strdup(service) }, sizeof(*g));
        join_guard_free(strmap_set_s(&s->guards[f], service, g));
        if (f == FORMAT_DUBBO)
            dubbo_sync_parents(s->dubbo, service, join.application, &g->parents);
        else
            strs_add(&g->parents, parent);
        g->reading = g->parents.len > 0 && quoll_get_acl(s->client, g->parents.items[0], join_guard_on_acl, g) == 0;
        g->epoch = g->reading || g->parents.len == 0 ? writer_epoch(s->writer) : 0;
        s->guards_reading += g->reading;
    }
    if (g->reading || !g->epoch)
        return (struct format_join){ .held = true };
    return g->open == g->parents.len ? join : (struct format_join){ .refused = true };
}
