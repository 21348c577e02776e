/* roster.c - see roster.h. */
#include "registrations/roster.h"

/* A copy of a data directory keeps its sessions, and lacks only newer znodes. Its zxids are lower, or of another epoch. */
int64_t roster_intact_zxid(int64_t survivor, int64_t before, int64_t after)
{
    return after >= before && after >> 32 == before >> 32 ? (survivor ? INT64_MAX : 1) : survivor;
}

char *roster_host_key(const struct registration *r)
{
    return x_asprintf("%s %u", r->host, r->ports[0].port);
}

void roster_inherit(struct roster *r, const struct ip *ip, struct registration *stored, int64_t seen_ms)
{
    stored->weight_source = WEIGHT_STORED;
    VEC_PUSH(&r->entries, ((struct roster_entry){ { *ip, stored->state, stored }, seen_ms }));
}

void roster_forget(struct roster *r)
{
    for (size_t i = 0; i < r->entries.len; i++)
        registration_free(r->entries.items[i].endpoint.of);
    VEC_DONE(&r->entries);
}

/* ---- holds ---- */

/* Is the znode, or one of the address's ports, in `usable`? With `add`, they are afterwards. A program that registers
 * again often has a new znode. */
static bool roster_has_usable(struct strmap *usable, const struct listed_endpoint *e, bool add)
{
    char address[IP_TEXT_MAX];
    bool found = false;

    ip_format(&e->ip, address);
    for (size_t i = 0; i < e->of->port_count + (e->of->znode != NULL); i++) {
        char *key = i < e->of->port_count ? x_asprintf("%s %u", address, e->of->ports[i].port) : x_strdup(e->of->znode);
        found |= (add ? strmap_set_s(usable, key, usable) : strmap_get_s(usable, key)) != NULL;
        free(key);
    }
    return found;
}

struct roster_hold {
    int64_t until_ms;
    const char *why; /* NULL: not reported */
};

static bool roster_only_awaits_lookups(const struct roster_input *in)
{
    STRMAP_EACH(slot, &in->doubts)
    {
        if (slot->value != ROSTER_PENDING)
            return false;
    }
    return true;
}

/* NULL: no registration that is in doubt is known to be this one. */
static const void *roster_doubt_of(const struct roster_input *in, const struct registration *of)
{
    const void *doubt = of->znode ? strmap_get_s(&in->doubts, of->znode) : NULL;
    char *host = roster_host_key(of);

    doubt = doubt ? doubt : strmap_get_s(&in->doubts, host);
    free(host);
    return doubt;
}

/* The longest hold of an endpoint without a usable registration. */
static struct roster_hold roster_hold_of(const struct roster *r, const struct roster_input *in,
                                         const struct roster_entry *e, const void *doubt)
{
    struct roster_hold hold = { 0, "it may register again after the ZooKeeper outage or restart" };

    if (doubt)
        return (struct roster_hold){ INT64_MAX, doubt == ROSTER_PENDING ? NULL : "its registration is unusable" };
    if (!e->endpoint.of->znode && in->doubts.len > 0)
        return (struct roster_hold){ INT64_MAX, roster_only_awaits_lookups(in)
                                                    ? NULL
                                                    : "it may belong to a registration that is unusable" };
    if (in->lost_ms && (in->for_kubernetes || e->seen_ms < in->lost_ms))
        hold.until_ms = in->lost_ms + in->settle_ms;
    int64_t last_ms = r->empty_ms                       ? r->empty_ms + in->last_ms
                      : e->missing_ms <= r->returned_ms ? r->returned_ms + in->settle_ms
                                                        : 0;
    last_ms = MIN(last_ms, e->missing_ms + ROSTER_BELIEVE_MS + in->settle_ms);
    if (in->for_kubernetes && last_ms > hold.until_ms)
        hold = (struct roster_hold){ last_ms, "all instances of the Service unregistered, and may register again" };
    return hold;
}

static void roster_report(const struct listed_service *s, const struct listed_endpoint *e, const char *why,
                          struct strs *holds)
{
    char address[IP_TEXT_MAX];

    ip_format(&e->ip, address);
    VEC_PUSH(holds, x_asprintf("holding endpoint %s port %u of %s: %s", address, e->of->ports[0].port,
                               e->of->znode ? e->of->znode : s->name, why));
}

/* ---- the result ---- */

static int roster_order(const void *x, const void *y)
{
    const struct listed_endpoint *a = x, *b = y;
    int order = ip_cmp(&a->ip, &b->ip);

    if (order == 0)
        order = (int)a->state - (int)b->state;
    if (order == 0)
        order = (int)b->weight - (int)a->weight;
    if (order == 0)
        order = strcmp(a->of->znode ? a->of->znode : "", b->of->znode ? b->of->znode : "");
    return order;
}

/* Keeps the ratios. A Service with Spring's weights shows Spring's numbers, unless that would need fractions. */
static void roster_scale_weights(struct listed_service *s, bool for_kubernetes)
{
    bool has_spring = false, divisible = true;
    int64_t highest = 0;

    for (size_t i = 0; i < s->endpoints.len; i++) {
        const struct registration *r = s->endpoints.items[i].of;
        has_spring |= r->weight_source == WEIGHT_SPRING;
        divisible &= r->weight_source == WEIGHT_STORED || r->weight % WEIGHT_DEFAULT == 0;
        highest = MAX(highest, r->weight);
    }
    int64_t range = MAX(highest, (int64_t)WEIGHT_MAX * (has_spring && divisible ? WEIGHT_DEFAULT : 1));
    for (size_t i = 0; i < s->endpoints.len; i++) {
        struct listed_endpoint *e = &s->endpoints.items[i];
        int64_t weight = e->of->weight;
        if (weight > 0 && e->of->weight_source != WEIGHT_STORED)
            weight = MAX(weight * WEIGHT_MAX / range, (int64_t)1);
        e->weight = (uint16_t)weight;
        if (weight == 0 && for_kubernetes)
            e->state = REGISTRATION_NOT_READY;
    }
}

void roster_update(struct roster *r, const struct roster_input *in, struct listed_service *s, struct strs *holds)
{
    struct roster before = *r;
    struct strmap usable = { 0 };
    bool registered = in->registered || in->doubts.len > 0;

    *r = (struct roster){ .returned_ms = registered && before.empty_ms ? in->now_ms : before.returned_ms };
    if (!registered)
        r->empty_ms = before.empty_ms ? before.empty_ms : in->now_ms;
    for (size_t i = 0; i < s->endpoints.len; i++) {
        s->endpoints.items[i].of->shares++;
        VEC_PUSH(&r->entries, ((struct roster_entry){ s->endpoints.items[i], in->now_ms }));
        (void)roster_has_usable(&usable, &s->endpoints.items[i], true);
    }
    for (size_t i = 0; i < before.entries.len; i++) {
        struct roster_entry e = before.entries.items[i];
        if (roster_has_usable(&usable, &e.endpoint, false))
            continue;
        const void *doubt = roster_doubt_of(in, e.endpoint.of);
        bool has_ended = e.seen_ms && !e.missing_ms && e.endpoint.of->czxid < in->intact_zxid;
        e.seen_ms = doubt || has_ended ? in->now_ms : e.seen_ms;
        e.missing_ms = e.missing_ms ? e.missing_ms : in->now_ms;
        struct roster_hold hold = roster_hold_of(r, in, &e, doubt);
        if (hold.until_ms <= in->now_ms)
            continue;
        if (hold.until_ms != INT64_MAX)
            r->wake_ms = r->wake_ms ? MIN(r->wake_ms, hold.until_ms) : hold.until_ms;
        if (hold.why)
            roster_report(s, &e.endpoint, hold.why, holds);
        e.missing_ms = doubt ? 0 : e.missing_ms;
        e.endpoint.of->shares++;
        VEC_PUSH(&r->entries, e);
        VEC_PUSH(&s->endpoints, e.endpoint);
    }
    roster_forget(&before);
    strmap_done(&usable, NULL);
    roster_scale_weights(s, in->for_kubernetes);
    if (s->endpoints.len > 0)
        qsort(s->endpoints.items, s->endpoints.len, sizeof(*s->endpoints.items), roster_order);
}
