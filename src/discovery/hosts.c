/* hosts.c - see hosts.h. */
#include "discovery/hosts.h"

#include "base/clock.h"
#include "base/log.h"
#include "base/map.h"
#include "base/resolver.h"

enum {
    RETRY_MS = 2000,
    RETRIES_PER_REFRESH = 15,
    FORGET_MS = 30 * 60 * 1000,
    GONE_AFTER = 2, /* denials, one after the other */
};

struct host_name {
    struct ip *ips;
    size_t count;
    uint64_t job; /* 0: nothing is asked */
    int64_t used_ms;
    bool answered, failed;
    bool used;        /* since the last tick */
    bool is_retry;    /* the lookup in flight is not a regular refresh */
    unsigned denials; /* answers in a row that it has no address */
};

struct host_table {
    struct strmap names; /* -> struct host_name */
    struct ip literal;   /* of the last lookup */
    struct resolver *resolver;
    uv_poll_t poll;
    uv_timer_t timer;
    uint64_t ticks;
    void (*on_change)(void *data);
    void *data;
    int handles; /* that are still to be closed */
    void (*closed)(void *data);
    void *closed_data;
};

static void host_free(void *p)
{
    struct host_name *host = p;
    free(host->ips);
    free(host);
}

static void host_ask(struct host_table *h, const char *name, struct host_name *host, bool is_retry)
{
    if (host->job != 0)
        return;
    host->is_retry = is_retry;
    char *copy = x_strdup(name);
    host->job = resolver_ask(h->resolver, &(struct net_name){ copy, 0 }, 1);
    free(copy);
}

static int host_ip_order(const void *a, const void *b)
{
    return ip_cmp(a, b);
}

/* Returns whether anything has changed. */
static bool host_answer(const char *name, struct host_name *host, const struct resolver_answer *answer)
{
    bool first = !host->answered;
    unsigned before = host->denials;

    host->answered = true;
    host->failed = answer->n == 0;
    host->job = 0;
    if (!answer->denied)
        host->denials = 0;
    else if (!host->is_retry || (before == 0 && host->count == 0))
        host->denials = MIN(before + 1, (unsigned)GONE_AFTER);
    if (answer->n == 0 && (host->denials < GONE_AFTER || before == GONE_AFTER))
        return first;
    if (answer->n == RESOLVER_ADDRS_MAX && host->count < answer->n)
        log_warn("registry", "address limit reached: at most %d addresses of %s are used", RESOLVER_ADDRS_MAX, name);
    struct ip *ips = x_calloc(answer->n + 1, sizeof(*ips));
    for (size_t i = 0; i < answer->n; i++)
        ips[i] = ip_of_sockaddr((const struct sockaddr *)&answer->addrs[i]);
    qsort(ips, answer->n, sizeof(*ips), host_ip_order);
    if (answer->n > 0 && answer->n == host->count && memcmp(ips, host->ips, answer->n * sizeof(*ips)) == 0) {
        free(ips);
        return first;
    }
    free(host->ips);
    host->ips = ips;
    host->count = answer->n;
    return true;
}

static void hosts_on_answer(uv_poll_t *poll, int status, int events)
{
    struct host_table *h = poll->data;
    struct resolver_answer answer;
    bool changed = false;

    while (resolver_next(h->resolver, &answer)) {
        STRMAP_EACH(slot, &h->names)
        {
            struct host_name *host = slot->value;
            if (host->job == answer.job)
                changed |= host_answer(slot->key, host, &answer);
        }
        free(answer.addrs);
    }
    if (changed && h->on_change)
        h->on_change(h->data);
}

static void hosts_on_timer(uv_timer_t *timer)
{
    struct host_table *h = timer->data;
    int64_t now = clock_mono_ms();
    bool is_retry = ++h->ticks % RETRIES_PER_REFRESH != 0;
    struct VEC(const char *) old = { 0 };

    STRMAP_EACH(slot, &h->names)
    {
        struct host_name *host = slot->value;
        if (host->job == 0 && now - host->used_ms > FORGET_MS)
            VEC_PUSH(&old, slot->key);
        else if (!is_retry || (host->failed && host->used))
            host_ask(h, slot->key, host, is_retry);
        host->used = false;
    }
    for (size_t i = 0; i < old.len; i++) {
        char *name = x_strdup(old.items[i]); /* the key goes with its entry */
        host_free(strmap_del_s(&h->names, name));
        free(name);
    }
    VEC_DONE(&old);
}

int hosts_lookup(struct host_table *h, const char *name, const struct ip **ret, size_t *ret_count)
{
    int64_t now = clock_mono_ms();

    if (ip_parse(name, &h->literal) == 0) {
        *ret = &h->literal;
        *ret_count = 1;
        return 0;
    }
    struct host_name *host = strmap_get_s(&h->names, name);
    if (!host) {
        host = x_calloc(1, sizeof(*host));
        strmap_set_s(&h->names, name, host);
        host_ask(h, name, host, false);
    }
    host->used_ms = now;
    host->used = true;
    *ret = host->ips;
    *ret_count = host->count;
    if (host->count > 0 || host->denials >= GONE_AFTER)
        return 0;
    return host->answered && host->denials == 0 ? RC_UNAVAIL : RC_BUSY;
}

bool hosts_denied(const struct host_table *h, const char *name)
{
    const struct host_name *host = strmap_get_s(&h->names, name);
    return host && host->denials > 0;
}

bool hosts_failed(const struct host_table *h, const char *name)
{
    const struct host_name *host = strmap_get_s(&h->names, name);
    return host && host->failed;
}

bool hosts_waiting(const struct host_table *h)
{
    STRMAP_EACH(slot, &h->names)
    {
        if (!((const struct host_name *)slot->value)->answered)
            return true;
    }
    return false;
}

struct host_table *hosts_open(uv_loop_t *loop, void (*on_change)(void *data), void *data)
{
    struct host_table *h = x_calloc(1, sizeof(*h));

    h->resolver = resolver_new(NULL, NULL);
    if (!h->resolver) {
        free(h);
        return NULL;
    }
    h->on_change = on_change;
    h->data = data;
    uv_poll_init(loop, &h->poll, resolver_fd(h->resolver));
    uv_timer_init(loop, &h->timer);
    h->poll.data = h->timer.data = h;
    uv_poll_start(&h->poll, UV_READABLE, hosts_on_answer);
    uv_timer_start(&h->timer, hosts_on_timer, RETRY_MS, RETRY_MS);
    return h;
}

static void hosts_on_closed(uv_handle_t *handle)
{
    struct host_table *h = handle->data;
    void (*closed)(void *) = h->closed;
    void *closed_data = h->closed_data;

    if (--h->handles > 0)
        return;
    resolver_free(h->resolver);
    strmap_done(&h->names, host_free);
    free(h);
    if (closed)
        closed(closed_data);
}

void hosts_close(struct host_table *h, void (*closed)(void *data), void *data)
{
    h->closed = closed;
    h->closed_data = data;
    h->handles = 2;
    uv_close((uv_handle_t *)&h->poll, hosts_on_closed);
    uv_close((uv_handle_t *)&h->timer, hosts_on_closed);
}
