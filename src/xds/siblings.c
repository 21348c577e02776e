/* siblings.c - see siblings.h. */
#include "siblings.h"

#include <errno.h>
#include <inttypes.h>
#include <unistd.h>

#include "base/addr.h"
#include "base/process.h"
#include "base/fds.h"
#include "base/log.h"
#include "base/str.h"
#include "discovery/hosts.h"
#include "probe_guard.h"

#define PROBE_PREFIX "quoll-xds-probe/1 "
#define PROBE_FRESH  "fresh\n"
#define PROBE_STALE  "stale\n"
#define PROBE_SELF   "self\n"

enum {
    SIBLING_NAMES_MAX = 16,
    SIBLINGS_MAX = 16, /* addresses of one name */
    SIBLING_POLL_MS = 50,
    SIBLING_UNUSED_MS = 15000,
    SIBLING_SILENT_MS = 5000, /* without any response, even from this instance, probes do not work for a name */
    SIBLING_WARNING_MS = 10000,
    PROBE_INTERVAL_MS = 500,
    PROBE_TIMEOUT_MS = 3000,
    PROBE_TEXT_MAX = 48,
};

struct sibling {
    struct ip ip;
    int fd; /* while `probing` */
    bool probing, sent;
    bool was_sent;            /* any probe: something listens there */
    bool responded, is_fresh; /* at the last probe */
    bool was_self, was_other; /* at any probe; both: a load balancer */
    unsigned selves;          /* probes in a row that reached this instance */
    uint64_t probed_ms;
    uint64_t waited_ms; /* for this probe; it grows with each poll, so a stall of this process does not count */
};

struct sibling_name {
    char *host; /* NULL: a free slot */
    uint64_t used_ms, warn_at_ms, keep_until_ms;
    uint64_t silent_ms; /* since the last response; counted like waited_ms */
    struct sibling addresses[SIBLINGS_MAX];
};

struct xds_siblings {
    struct host_table *hosts; /* separate from that of ExternalNames; NULL until the first name */
    bool warned_full;
    int port;
    char probe[PROBE_TEXT_MAX]; /* has a random number, by which this instance knows its own */
    uv_timer_t timer;           /* runs while there are names */
    struct sibling_name names[SIBLING_NAMES_MAX];
};

static void sibling_end_probe(struct sibling *sibling, const char *response)
{
    if (sibling->probing)
        close(sibling->fd);
    sibling->probing = sibling->sent = false;
    /* A round-robin load balancer leads every other probe back here. */
    sibling->selves = strcmp(response, PROBE_SELF) == 0 ? sibling->selves + 1 : 0;
    sibling->is_fresh = strcmp(response, PROBE_FRESH) == 0 || (sibling->is_fresh && sibling->selves == 1);
    sibling->was_self |= sibling->selves > 0;
    sibling->was_other |= sibling->is_fresh || strcmp(response, PROBE_STALE) == 0;
    sibling->responded = response[0] && (sibling->was_self || sibling->was_other);
}

static void sibling_forget(struct xds_siblings *s, struct sibling_name *name)
{
    if (name->host)
        hosts_forget(s->hosts, name->host);
    for (size_t i = 0; i < SIBLINGS_MAX; i++)
        sibling_end_probe(&name->addresses[i], "");
    free(name->host);
    *name = (struct sibling_name){ 0 };
}

static bool sibling_connect(struct sibling *sibling, int port)
{
    char host[IP_TEXT_MAX], text[ADDR_TEXT_MAX];
    struct sockaddr_storage sa;
    socklen_t len;

    ip_format(&sibling->ip, host);
    (void)snprintf(text, sizeof(text), strchr(host, ':') ? "[%s]:%d" : "%s:%d", host, port);
    if (!xds_probe_allows(&sibling->ip) || addr_parse(text, &sa, &len) < 0)
        return false;
    sibling->fd = socket(sa.ss_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    sibling->probing = sibling->fd >= 0;
    return sibling->probing && fds_may_stay(sibling->fd, FDS_FOR_CLIENTS) &&
           (connect(sibling->fd, (struct sockaddr *)&sa, len) == 0 || errno == EINPROGRESS);
}

static void sibling_step(struct sibling *sibling, const char *probe, int port, uint64_t now_ms)
{
    char response[PROBE_TEXT_MAX] = "";

    if (sibling->probing) {
        sibling->waited_ms += SIBLING_POLL_MS;
        sibling->sent = sibling->sent || send(sibling->fd, probe, strlen(probe), MSG_NOSIGNAL) > 0;
        sibling->was_sent |= sibling->sent;
        if (recv(sibling->fd, response, sizeof(response) - 1, 0) >= 0 || errno != EAGAIN ||
            sibling->waited_ms >= PROBE_TIMEOUT_MS)
            sibling_end_probe(sibling, response);
    } else if (now_ms - sibling->probed_ms >= PROBE_INTERVAL_MS) {
        sibling->probed_ms = now_ms;
        sibling->waited_ms = 0;
        if (!sibling_connect(sibling, port))
            sibling_end_probe(sibling, "");
    }
}

static void sibling_poll(const struct xds_siblings *s, struct sibling_name *name, uint64_t now_ms)
{
    const struct ip *ips;
    size_t count;

    if (hosts_lookup(s->hosts, name->host, &ips, &count) < 0)
        count = 0;
    name->silent_ms += SIBLING_POLL_MS;
    for (size_t i = 0; i < SIBLINGS_MAX; i++) {
        struct sibling *sibling = &name->addresses[i];

        if (i >= count || !ip_eq(&sibling->ip, &ips[i])) {
            sibling_end_probe(sibling, "");
            *sibling = (struct sibling){ 0 };
        }
        if (i < count) {
            sibling->ip = ips[i];
            sibling_step(sibling, s->probe, s->port, now_ms);
        }
        if (sibling->responded)
            name->silent_ms = 0;
    }
}

static enum xds_alternative sibling_alternative(const struct sibling_name *name)
{
    bool any_fresh = false, any_self = false, any_balanced = false;

    for (const struct sibling *sibling = name->addresses; sibling < name->addresses + SIBLINGS_MAX; sibling++) {
        any_fresh |= sibling->is_fresh;
        any_self |= sibling->was_self;
        any_balanced |= sibling->was_self && sibling->was_other;
    }
    if (!any_fresh)
        return XDS_NO_ALTERNATIVE;
    return any_self && !any_balanced ? XDS_AT_OTHER_ADDRESS : XDS_AT_SAME_ADDRESS;
}

static void xds_siblings_on_timer(uv_timer_t *timer)
{
    struct xds_siblings *s = timer->data;
    uint64_t now_ms = uv_now(timer->loop);
    bool any = false;

    for (struct sibling_name *name = s->names; name < s->names + SIBLING_NAMES_MAX; name++) {
        if (!name->host || now_ms >= MAX(name->used_ms + SIBLING_UNUSED_MS, name->keep_until_ms)) {
            sibling_forget(s, name);
            continue;
        }
        any = true;
        sibling_poll(s, name, now_ms);
    }
    if (!any)
        uv_timer_stop(timer);
}

/* NULL: there are too many. */
static struct sibling_name *xds_siblings_name(struct xds_siblings *s, const char *host)
{
    struct sibling_name *unused = NULL;

    for (struct sibling_name *name = s->names; name < s->names + SIBLING_NAMES_MAX; name++) {
        if (!name->host)
            unused = name;
        else if (strcmp(host, name->host) == 0)
            return name;
    }
    if (unused) {
        *unused =
            (struct sibling_name){ .host = x_strdup(host), .warn_at_ms = uv_now(s->timer.loop) + SIBLING_WARNING_MS };
        uv_timer_start(&s->timer, xds_siblings_on_timer, 0, SIBLING_POLL_MS);
    } else if (!s->warned_full) {
        log_warn("xds", "too many server names to probe: clients of %s stay here; let clients dial at most %d names",
                 host, SIBLING_NAMES_MAX);
    }
    s->warned_full = !unused;
    return unused;
}

enum xds_alternative xds_siblings_find(struct xds_siblings *s, const char *authority)
{
    char host[XDS_PROBE_HOST_MAX];

    if (!xds_probe_host(authority, s->port, host))
        return XDS_ALTERNATIVE_UNKNOWN;
    if (!s->hosts)
        s->hosts = hosts_open(s->timer.loop, NULL, NULL);
    struct sibling_name *name = s->hosts ? xds_siblings_name(s, host) : NULL;
    if (!name)
        return XDS_NO_ALTERNATIVE;
    enum xds_alternative alternative = sibling_alternative(name);
    name->used_ms = uv_now(s->timer.loop);
    if (alternative != XDS_NO_ALTERNATIVE) {
        name->warn_at_ms = name->used_ms + SIBLING_WARNING_MS;
    } else if (name->used_ms >= name->warn_at_ms) {
        name->warn_at_ms = UINT64_MAX;
        log_warn(
            "xds",
            "no fresh instance found: clients of %s port %d stay here; if there is one, let this instance reach that address",
            host, s->port);
    }
    return name->silent_ms < SIBLING_SILENT_MS ? alternative : XDS_ALTERNATIVE_UNKNOWN;
}

/* NULL: it is not probed. */
static struct sibling_name *xds_siblings_probed(struct xds_siblings *s, const char *authority)
{
    char host[XDS_PROBE_HOST_MAX];

    return s->hosts && xds_probe_host(authority, s->port, host) ? xds_siblings_name(s, host) : NULL;
}

void xds_siblings_keep_probing(struct xds_siblings *s, const char *authority, uint64_t until_ms)
{
    struct sibling_name *name = xds_siblings_probed(s, authority);

    if (name)
        name->keep_until_ms = MAX(name->keep_until_ms, until_ms);
}

size_t xds_siblings_count_stale(struct xds_siblings *s, const char *authority)
{
    const struct sibling_name *name = xds_siblings_probed(s, authority);
    size_t count = 0;

    for (size_t i = 0; name && i < SIBLINGS_MAX; i++) {
        const struct sibling *sibling = &name->addresses[i];

        count += !sibling->is_fresh && (sibling->was_other || (sibling->was_sent && !sibling->was_self));
    }
    return count;
}

const char *xds_siblings_respond(const struct xds_siblings *s, struct buf first, bool is_fresh)
{
    if (!buf_is(buf_of(first.p, MIN(first.n, strlen(PROBE_PREFIX))), PROBE_PREFIX))
        return NULL;
    if (buf_is(first, s->probe))
        return PROBE_SELF;
    return is_fresh ? PROBE_FRESH : PROBE_STALE;
}

struct xds_siblings *xds_siblings_new(uv_loop_t *loop, int port)
{
    struct xds_siblings *s = x_calloc(1, sizeof(*s));

    s->port = port;
    (void)snprintf(s->probe, sizeof(s->probe), PROBE_PREFIX "%016" PRIx64 "\n", process_seed());
    uv_timer_init(loop, &s->timer);
    s->timer.data = s;
    return s;
}

static void xds_siblings_on_closed(uv_handle_t *handle)
{
    free(handle->data);
}

void xds_siblings_close(struct xds_siblings *s)
{
    if (!s)
        return;
    for (size_t i = 0; i < SIBLING_NAMES_MAX; i++)
        sibling_forget(s, &s->names[i]);
    if (s->hosts)
        hosts_close(s->hosts, NULL, NULL);
    uv_close((uv_handle_t *)&s->timer, xds_siblings_on_closed);
}
