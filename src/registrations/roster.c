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

void roster_inherit(struct roster *r, const struct ip *ip, struct registration *stored, enum roster_state state,
                    int64_t now_ms)
{
    int64_t seen_ms = state == ROSTER_LISTED ? now_ms : 0;

    VEC_PUSH(&r->entries, ((struct roster_entry){ { *ip, stored->state, stored }, state, seen_ms, now_ms }));
}

void roster_forget(struct roster *r)
{
    for (size_t i = 0; i < r->entries.len; i++)
        registration_free(r->entries.items[i].endpoint.of);
    VEC_DONE(&r->entries);
}

/* ---- holds ---- */

/* The registration in `usable` with this znode, or with one of the address's ports; NULL: none. With `add`, e takes its place.
 * A program that registers again often has a new znode. */
static struct registration *roster_find_usable(struct strmap *usable, const struct listed_endpoint *e, bool add)
{
    char address[IP_TEXT_MAX];
    struct registration *found = NULL;

    ip_format(&e->ip, address);
    for (size_t i = 0; i < e->of->port_count + (e->of->znode != NULL); i++) {
        char *key = i < e->of->port_count ? x_asprintf("%s %u", address, e->of->ports[i].port) : x_strdup(e->of->znode);
        struct registration *other = add ? strmap_set_s(usable, key, e->of) : strmap_get_s(usable, key);
        found = found ? found : other;
        free(key);
    }
    return found;
}

void roster_add_doubt(struct roster_input *in, const char *key, enum roster_doubt doubt)
{
    static enum roster_doubt values[] = { DOUBT_NONE, DOUBT_PENDING, DOUBT_UNUSABLE };

    strmap_set_s(&in->doubts, key, &values[doubt]);
}

static bool roster_only_awaits_lookups(const struct roster_input *in)
{
    STRMAP_EACH(slot, &in->doubts)
    {
        if (*(const enum roster_doubt *)slot->value != DOUBT_PENDING)
            return false;
    }
    return true;
}

/* DOUBT_NONE: no registration that is in doubt is known to be this one. */
static enum roster_doubt roster_doubt_of(const struct roster_input *in, const struct registration *of)
{
    const enum roster_doubt *doubt = of->znode ? strmap_get_s(&in->doubts, of->znode) : NULL;
    char *host = roster_host_key(of);

    doubt = doubt ? doubt : strmap_get_s(&in->doubts, host);
    free(host);
    return doubt ? *doubt : DOUBT_NONE;
}

static bool roster_has_znode(enum roster_state state)
{
    return state == ROSTER_LISTED || state == ROSTER_IN_DOUBT;
}

static bool roster_is_timed(enum roster_state state)
{
    return state == ROSTER_RETURNING || state == ROSTER_LAST;
}

struct roster_hold {
    enum roster_state state;
    int64_t until_ms; /* of a timed state; it may have passed */
};

/* The longest hold of an endpoint without a usable registration. */
static struct roster_hold roster_hold_of(const struct roster *r, const struct roster_input *in,
                                         const struct roster_entry *e, enum roster_doubt doubt)
{
    struct roster_hold hold = { ROSTER_RETURNING, in->now_ms };

    if (doubt != DOUBT_NONE)
        return (struct roster_hold){ ROSTER_IN_DOUBT };
    if (!e->endpoint.of->znode && in->doubts.len > 0)
        return (struct roster_hold){ ROSTER_UNKNOWN };
    if (e->seen_ms < in->lost_ms)
        hold.until_ms = in->lost_ms + in->settle_ms;
    int64_t last_ms = r->empty_ms ? r->empty_ms + in->last_ms : 0;
    last_ms = MIN(last_ms, e->missing_ms + ROSTER_BELIEVE_MS + in->settle_ms);
    if (in->for_kubernetes && last_ms > hold.until_ms)
        hold = (struct roster_hold){ ROSTER_LAST, last_ms };
    return hold;
}

/* Moves an endpoint without a usable registration to its next state. False: no hold applies, so it is unlisted. */
static bool roster_advance(struct roster *r, const struct roster_input *in, struct roster_entry *e,
                           enum roster_doubt doubt)
{
    bool has_ended = roster_has_znode(e->state) && e->endpoint.of->czxid < in->intact_zxid;

    if (doubt != DOUBT_NONE || has_ended)
        e->seen_ms = in->now_ms;
    if (roster_has_znode(e->state))
        e->missing_ms = in->now_ms;
    struct roster_hold hold = roster_hold_of(r, in, e, doubt);
    e->state = hold.state;
    if (!roster_is_timed(hold.state))
        return true;
    if (hold.until_ms <= in->now_ms)
        return false;
    r->wake_ms = r->wake_ms ? MIN(r->wake_ms, hold.until_ms) : hold.until_ms;
    return true;
}

static bool roster_note_marker(const struct roster_input *in, struct roster_entry *e)
{
    const char *znode = e->endpoint.of->znode;

    e->endpoint.check = znode && in->find_check ? in->find_check(in->checks, znode) : (struct failed_check){ 0 };
    if (!e->endpoint.check.since_ms && !e->endpoint.check.drained)
        return false;
    e->state = ROSTER_MARKED;
    e->endpoint.state = e->endpoint.check.since_ms ? ENDPOINT_FAILING : ENDPOINT_DRAINED;
    e->seen_ms = in->now_ms;
    return true;
}

/* NULL: it is not reported. */
static const char *roster_reason(const struct roster_input *in, enum roster_state state, enum roster_doubt doubt)
{
    switch (state) {
    case ROSTER_LISTED:
    case ROSTER_MARKED:
        break;
    case ROSTER_IN_DOUBT:
        return doubt == DOUBT_PENDING ? NULL : "its registration is unusable";
    case ROSTER_UNKNOWN:
        return roster_only_awaits_lookups(in) ? NULL : "it may belong to a registration that is unusable";
    case ROSTER_RETURNING:
        return "it may register again after the ZooKeeper outage or restart";
    case ROSTER_LAST:
        return "all instances of the Service unregistered, and may register again";
    }
    return NULL;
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
        order = (b->weight > a->weight) - (b->weight < a->weight);
    if (order == 0)
        order = strcmp(a->of->znode ? a->of->znode : "", b->of->znode ? b->of->znode : "");
    return order;
}

static bool roster_is_for(const struct listed_endpoint *e, const char *service, unsigned readers)
{
    return e->of->service && strcmp(e->of->service, service) == 0 && readers_include(e->of->readers, readers);
}

/* The addresses through which one kind of reader reaches pods have the total weight of these pods. */
static void roster_divide(const struct listed_endpoints *all, const char *service, unsigned readers)
{
    int64_t ready = 0, ending = 0, *parts = x_calloc(all->len + 1, sizeof(*parts));

    for (const struct listed_endpoint *e = all->items; e < all->items + all->len; e++) {
        bool is_behind = roster_is_for(e, service, READERS_CLUSTER) && !roster_is_for(e, service, readers);
        ready += is_behind && e->state == ENDPOINT_READY ? e->weight : 0;
        ending += is_behind && e->state == ENDPOINT_ENDING ? e->weight : 0;
    }
    for (size_t i = 0; i < all->len; i++) {
        struct listed_endpoint *e = &all->items[i];
        if (!listed_is_front(e) || !roster_is_for(e, service, readers))
            continue;
        e->weight = readers == READERS_OUTSIDE && e->of->registers_itself ? 0 : e->weight;
        e->state = !ready && e->state == ENDPOINT_READY ? ENDPOINT_ENDING : e->state;
        parts[i] = e->state == (ready ? ENDPOINT_READY : ENDPOINT_ENDING) ? e->weight : 0;
        e->weight -= parts[i];
    }
    weights_divide(ready ? ready : ending, parts, all->len);
    for (size_t i = 0; i < all->len; i++)
        all->items[i].weight += parts[i];
    free(parts);
}

/* An endpoint that has withdrawn stays drained until it registers again, even if the cause is gone. */
static void roster_apply_rules(const struct roster_input *in, struct listed_endpoint *e)
{
    bool withdrawn = e->state == ENDPOINT_DRAINED;

    rules_apply(in->rules, e);
    if (withdrawn && e->weight > 0) {
        e->weight = 0;
        e->rule = RULE_OF_DRAIN;
    }
}

/* Readers of all releases take weights up to WEIGHT_MAX, so larger ones are stored in the same ratios. */
static void roster_weigh(struct listed_endpoints *all, const struct roster_input *in)
{
    int64_t highest = WEIGHT_MAX;

    for (size_t i = 0; i < all->len; i++)
        roster_apply_rules(in, &all->items[i]);
    for (size_t i = 0; in->rules && i < in->rules->list.len; i++)
        for (unsigned readers = READERS_DEFAULT;
             in->rules->list.items[i].kind == RULE_JOIN && readers < READERS_CLUSTER; readers *= 2)
            roster_divide(all, in->rules->list.items[i].target, readers);
    for (size_t i = 0; i < all->len; i++)
        highest = MAX(highest, all->items[i].weight);
    for (struct listed_endpoint *e = all->items; e < all->items + all->len; e++) {
        e->stored_weight = (uint16_t)MAX(e->weight * WEIGHT_MAX / highest, (int64_t)(e->weight > 0));
        if (e->weight == 0 && endpoint_may_get_calls(e->state))
            e->state = in->for_kubernetes ? ENDPOINT_NOT_READY : ENDPOINT_DRAINED;
    }
}

void roster_add_marked(struct roster *r, const struct roster_input *in, struct listed_endpoint *e)
{
    e->has_left = true;
    e->of->shares++;
    VEC_PUSH(&r->entries, ((struct roster_entry){ *e, ROSTER_MARKED, in->now_ms, in->now_ms }));
    roster_apply_rules(in, e);
    e->stored_weight = (uint16_t)MIN(e->weight, (int64_t)WEIGHT_MAX);
}

static void roster_take_text(char **to, const char *from)
{
    if (!from)
        return;
    free(*to);
    *to = x_strdup(from);
}

/* The pod gets the program's host name and labels, so that their rules apply to it. */
static void roster_describe_pod(struct registration *pod, const struct registration *program)
{
    roster_take_text(&pod->znode, program->znode);
    roster_take_text(&pod->host, program->host);
    roster_take_text(&pod->version, program->version);
    roster_take_text(&pod->zone, program->zone);
    roster_take_text(&pod->labels, program->labels);
}

/* A program that has moved into a pod may still register itself. It is listed once, so that the Service's rule applies.
 * It can still take itself out of service. */
static void roster_prefer_joined(struct listed_endpoints *all)
{
    struct strmap joined = { 0 }, outside = { 0 };
    size_t kept = 0;

    for (size_t i = 0; i < all->len; i++)
        if (all->items[i].of->service)
            (void)roster_find_usable(all->items[i].of->readers == READERS_OUTSIDE ? &outside : &joined, &all->items[i],
                                     true);
    for (size_t i = 0; i < all->len; i++) {
        const struct registration *own = all->items[i].of;
        struct registration *pod =
            joined.len > 0 && !own->service ? roster_find_usable(&joined, &all->items[i], false) : NULL;
        if (!pod) { /* a program that has registered a node port remains for all readers */
            pod = outside.len > 0 && !own->service ? roster_find_usable(&outside, &all->items[i], false) : NULL;
            if (pod)
                pod->registers_itself = true;
            all->items[kept++] = all->items[i];
            continue;
        }
        pod->registers_itself = true;
        pod->framework = own->framework;
        if (own->state == ENDPOINT_NOT_READY)
            pod->state = ENDPOINT_NOT_READY;
        roster_describe_pod(pod, own);
    }
    all->len = kept;
    for (size_t i = 0; i < kept; i++)
        all->items[i].state = all->items[i].of->state;
    strmap_done(&joined, NULL);
    strmap_done(&outside, NULL);
}

static void roster_recall_pod(struct strmap *pods, const struct roster_input *in, const struct listed_endpoint *program)
{
    struct registration *pod = program->of->znode ? roster_find_usable(pods, program, false) : NULL;

    if (!pod || pod->registers_itself)
        return;
    roster_describe_pod(pod, program->of);
    struct failed_check check = in->find_check ? in->find_check(in->checks, pod->znode) : (struct failed_check){ 0 };
    pod->registers_itself = check.since_ms || check.drained;
    if (check.since_ms)
        pod->state = ENDPOINT_NOT_READY;
}

/* A pod's program unregisters when it is drained or fails its check, and Kubernetes may still have the pod as ready. The pod
 * then keeps the program's labels, or it would escape the very rule that has drained it. */
static void roster_recall_pods(const struct roster *before, const struct roster_input *in, struct listed_endpoints *all)
{
    struct strmap pods = { 0 };

    for (size_t i = 0; i < all->len; i++)
        if (all->items[i].of->service && !listed_is_front(&all->items[i]))
            (void)roster_find_usable(&pods, &all->items[i], true);
    if (pods.len == 0)
        return;
    for (size_t i = 0; i < in->marked.len; i++)
        roster_recall_pod(&pods, in, &in->marked.items[i]);
    for (size_t i = 0; i < before->entries.len; i++)
        roster_recall_pod(&pods, in, &before->entries.items[i].endpoint);
    for (size_t i = 0; i < all->len; i++)
        all->items[i].state = all->items[i].of->state;
    strmap_done(&pods, NULL);
}

void roster_update(struct roster *r, const struct roster_input *in, struct listed_service *s, struct strs *holds)
{
    struct roster before = *r;
    struct strmap usable = { 0 };
    bool registered = in->registered || in->doubts.len > 0 || rules_join_any(in->rules);

    *r = (struct roster){ 0 };
    roster_prefer_joined(&s->endpoints);
    roster_recall_pods(&before, in, &s->endpoints);
    if (!registered)
        r->empty_ms = before.empty_ms ? before.empty_ms : in->now_ms;
    for (size_t i = 0; i < s->endpoints.len; i++) {
        s->endpoints.items[i].of->shares++;
        VEC_PUSH(&r->entries, ((struct roster_entry){ s->endpoints.items[i], ROSTER_LISTED, in->now_ms }));
        (void)roster_find_usable(&usable, &s->endpoints.items[i], true);
    }
    for (size_t i = 0; i < before.entries.len; i++) {
        struct roster_entry e = before.entries.items[i];
        if (e.endpoint.of->service || e.endpoint.check.only_marker || roster_find_usable(&usable, &e.endpoint, false))
            continue;
        enum roster_doubt doubt = roster_doubt_of(in, e.endpoint.of);
        bool stays = roster_advance(r, in, &e, doubt);
        if (e.endpoint.state == ENDPOINT_FAILING)
            e.endpoint.state = ENDPOINT_NOT_READY;
        if (!stays || !endpoint_may_get_calls(e.endpoint.state))
            stays |= roster_note_marker(in, &e);
        if (!stays)
            continue;
        const char *why = roster_reason(in, e.state, doubt);
        if (why)
            roster_report(s, &e.endpoint, why, holds);
        e.endpoint.has_left = !roster_has_znode(e.state);
        e.endpoint.of->shares++;
        VEC_PUSH(&r->entries, e);
        VEC_PUSH(&s->endpoints, e.endpoint);
    }
    roster_forget(&before);
    strmap_done(&usable, NULL);
    roster_weigh(&s->endpoints, in);
    if (s->endpoints.len > 0)
        qsort(s->endpoints.items, s->endpoints.len, sizeof(*s->endpoints.items), roster_order);
}
