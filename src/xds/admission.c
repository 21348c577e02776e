/* admission.c - see admission.h. */
#include "admission.h"

#include <unistd.h>

#include "base/addr.h"
#include "base/log.h"
#include "freshness.h"

enum {
    ADMISSION_POLL_MS = 50,
    UNREAD_WAIT_MS = 15000, /* for the first read of the registry: as long as gRPC waits for a resource */
    DIVERSION_MS = 12000,   /* an idle grpcio 1.51 makes one step every 5 s */
    DETOUR_MS = 25000,      /* more for each other stale instance, which the client may try first */
    RETURN_WAIT_MS = 60000, /* a client that returns this soon after a diversion may have found no fresh instance */
    EXEMPTION_MS = 300000,
    EXEMPTION_FAILURES = 2,       /* the first return may be a detour through another stale instance */
    UNPROVEN_FAILURES = 4,        /* without a stale version, the client may be new or come from a fresh instance */
    DIVERSION_MEMORY_MS = 600000, /* after its end; outlasts an exemption */
};

struct xds_arrival {
    int fd;
    uint64_t at_ms;
};

struct xds_diversion {
    struct list link;
    char host[ADDR_TEXT_MAX];
    char authority[GRPC_AUTHORITY_MAX + 1];
    uint64_t ends_ms, exempt_until_ms;
    unsigned failures; /* diversions in a row after which a client returned */
    bool failed;       /* the last one */
};

struct xds_admission {
    struct svc_table *table;
    struct grpc_server *grpc;
    struct xds_siblings *siblings;
    uv_timer_t timer; /* runs while there are arrivals or diversions */
    struct VEC(struct xds_arrival) arrivals;
    struct strmap by_host;
    struct list diversions; /* the oldest first; includes those that have recently ended */
    uint64_t diverts_until_ms;
    bool was_stale;
};

static struct buf xds_host_of(const char *peer)
{
    const char *colon = strrchr(peer, ':');

    return buf_of(peer, colon ? (size_t)(colon - peer) : 0);
}

/* Returns false if the connection has to wait. */
static bool xds_admission_decide(struct xds_admission *a, const struct xds_arrival *arrival)
{
    uint64_t waited_ms = uv_now(a->timer.loop) - arrival->at_ms;

    if (table_state(a->table) == TABLE_UNREAD) {
        if (waited_ms >= UNREAD_WAIT_MS)
            close(arrival->fd);
        return waited_ms >= UNREAD_WAIT_MS;
    }
    grpc_server_adopt(a->grpc, arrival->fd, buf_of(NULL, 0));
    return true;
}

bool xds_admission_diverts(const struct xds_admission *a)
{
    return a->diverts_until_ms > uv_now(a->timer.loop);
}

static void xds_admission_expire(struct xds_admission *a)
{
    bool is_stale = xds_table_is_stale(a->table), recovered = a->was_stale && !is_stale;

    a->was_stale = is_stale;
    if (recovered && a->by_host.len > 0) {
        a->diverts_until_ms = 0;
        log_info("xds", "accepting all clients again: this instance is no longer stale");
    }
    LIST_EACH_SAFE(it, &a->diversions)
    {
        struct xds_diversion *d = CONTAINER_OF(it, struct xds_diversion, link);

        if (!recovered && d->ends_ms + DIVERSION_MEMORY_MS > uv_now(a->timer.loop))
            break;
        list_remove(&d->link);
        free(strmap_del_s(&a->by_host, d->host));
    }
}

static void xds_admission_on_timer(uv_timer_t *timer)
{
    struct xds_admission *a = timer->data;
    size_t kept = 0;

    for (size_t i = 0; i < a->arrivals.len; i++)
        if (!xds_admission_decide(a, &a->arrivals.items[i]))
            a->arrivals.items[kept++] = a->arrivals.items[i];
    a->arrivals.len = kept;
    xds_admission_expire(a);
    if (kept == 0 && a->by_host.len == 0)
        uv_timer_stop(timer);
}

static void xds_admission_poll(struct xds_admission *a)
{
    if (!uv_is_active((uv_handle_t *)&a->timer))
        uv_timer_start(&a->timer, xds_admission_on_timer, ADMISSION_POLL_MS, ADMISSION_POLL_MS);
}

void xds_admission_divert(struct xds_admission *a, const char *peer, const char *authority)
{
    struct buf host = xds_host_of(peer);
    struct xds_diversion *d = strmap_get(&a->by_host, host);

    if (d && d->ends_ms > uv_now(a->timer.loop))
        return;
    if (d) {
        list_remove(&d->link);
    } else {
        d = x_calloc(1, sizeof(*d));
        memcpy(d->host, host.p, host.n);
        strmap_set(&a->by_host, host, d);
    }
    (void)snprintf(d->authority, sizeof(d->authority), "%s", authority);
    d->ends_ms = uv_now(a->timer.loop) + DIVERSION_MS + DETOUR_MS * xds_siblings_count_stale(a->siblings, authority);
    a->diverts_until_ms = MAX(a->diverts_until_ms, d->ends_ms);
    xds_siblings_keep_probing(a->siblings, authority, d->ends_ms);
    d->failures = d->failed ? d->failures : 0;
    d->failed = false;
    list_push_back(&a->diversions, &d->link);
    a->was_stale = xds_table_is_stale(a->table);
    xds_admission_poll(a);
}

bool xds_admission_note_return(struct xds_admission *a, const char *peer, bool from_stale)
{
    struct xds_diversion *d = strmap_get(&a->by_host, xds_host_of(peer));
    uint64_t now_ms = uv_now(a->timer.loop);

    if (!d || now_ms < MAX(d->ends_ms, d->exempt_until_ms) || now_ms > d->ends_ms + RETURN_WAIT_MS)
        return false;
    d->failures += !d->failed;
    d->failed = true;
    if (d->failures < (from_stale ? EXEMPTION_FAILURES : UNPROVEN_FAILURES))
        return false;
    d->exempt_until_ms = now_ms + EXEMPTION_MS;
    return true;
}

bool xds_admission_exempts(const struct xds_admission *a, const char *peer)
{
    const struct xds_diversion *d = strmap_get(&a->by_host, xds_host_of(peer));

    return d && d->exempt_until_ms > uv_now(a->timer.loop);
}

static struct xds_diversion *xds_admission_diversion(const struct xds_admission *a, int fd)
{
    struct sockaddr_storage sa;
    socklen_t len = sizeof(sa);
    char peer[ADDR_TEXT_MAX];

    if (a->by_host.len == 0 || getpeername(fd, (struct sockaddr *)&sa, &len) != 0)
        return NULL;
    addr_format((struct sockaddr *)&sa, peer);
    return strmap_get(&a->by_host, xds_host_of(peer));
}

void xds_admission_take(struct xds_admission *a, int fd)
{
    const struct xds_diversion *d = xds_admission_diversion(a, fd);
    struct xds_arrival arrival = { .fd = fd, .at_ms = uv_now(a->timer.loop) };

    if (d && d->ends_ms > arrival.at_ms && xds_siblings_find(a->siblings, d->authority) == XDS_AT_OTHER_ADDRESS) {
        close(fd);
    } else if (!xds_admission_decide(a, &arrival)) {
        VEC_PUSH(&a->arrivals, arrival);
        xds_admission_poll(a);
    }
}

size_t xds_admission_waiting(const struct xds_admission *a)
{
    return a->arrivals.len;
}

struct xds_admission *xds_admission_new(uv_loop_t *loop, struct svc_table *table, struct grpc_server *grpc,
                                        struct xds_siblings *siblings)
{
    struct xds_admission *a = x_calloc(1, sizeof(*a));

    a->table = table;
    a->grpc = grpc;
    a->siblings = siblings;
    list_init(&a->diversions);
    uv_timer_init(loop, &a->timer);
    a->timer.data = a;
    return a;
}

static void xds_admission_on_closed(uv_handle_t *handle)
{
    free(handle->data);
}

void xds_admission_close(struct xds_admission *a)
{
    if (!a)
        return;
    for (size_t i = 0; i < a->arrivals.len; i++)
        close(a->arrivals.items[i].fd);
    VEC_DONE(&a->arrivals);
    strmap_done(&a->by_host, free);
    uv_close((uv_handle_t *)&a->timer, xds_admission_on_closed);
}
