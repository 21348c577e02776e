/* publish.c - the shell: two views in, one request at a time for each Service out.
 *
 *   cache of the registry  -> due Services --100 ms--> publish_next (pure) -> API server
 *   watches of the API     -> the view, and due Services
 *   writer (of sync)       -> only the elected one sends requests */
#include "publish/publish.h"

#include "base/clock.h"
#include "base/list.h"
#include "base/log.h"
#include "base/prometheus.h"
#include "client/inside.h"
#include "dubbo_providers.h"
#include "hosts.h"
#include "kube/call.h"
#include "kube/kube.h"
#include "refusals.h"
#include "requests.h"
#include "sync/dubbo_url.h"
#include "sync/writer.h"

#define LOCKS      "/quoll/publish"
#define NS_DEFAULT "zookeeper"

enum {
    COLLECT_MS = 100, /* changes are collected for this long */
    TICK_MS = 1000,
    REQUESTS_PER_TICK = 20,      /* at most, whatever happens in ZooKeeper */
    REQUESTS_SAVED = 50,         /* after a quiet time */
    COMPARE_MS = 10 * 60 * 1000, /* everything is compared again, in case a change was missed */
    BELIEVE_MS = 10 * 60 * 1000, /* until the loss of most programs is believed, and a Service without any
                                    goes: its cluster IP would not come back with the next one */
    RETRY_MIN_MS = 1000,         /* the pause of all writes after a failure that may concern all */
    RETRY_MAX_MS = 30 * 1000,
    SLOW_MS = 1000,     /* writes are sent one by one, until one takes longer than this */
    IN_FLIGHT_MAX = 16, /* then so many at once; retries get half of them */
};

/* A Service that programs register for, or that we have published. */
struct published {
    struct publish *publish;
    char *name;
    char *source;          /* the znode; NULL: not seen since we run */
    struct list due;       /* in publish.due, or alone */
    int64_t empty_ms;      /* since when nobody is registered; 0: somebody is */
    int64_t settled_ms;    /* after that: from then on all have had time to come back */
    int64_t again_ms;      /* when something may be removed that may not be now; 0: nothing */
    int64_t not_before_ms; /* all of its requests are held until then; 0: none is */
    struct refusals refusals;
    struct publish_request request; /* in flight, if .path is set */
    struct list flying;             /* in publish.flying, or alone */
    int64_t sent_ms;
    struct strmap complaints; /* the lines that were logged, and are still true */
};

struct publish {
    uv_loop_t *loop;
    quoll_client *client;
    enum format format;
    char *from; /* the path of --from */
    char *tree; /* the parent of the registered names: `from`, except in Dubbo's default layout */
    char *ns;
    int64_t settle_ms;
    bool purge, dry_run;
    void (*on_request)(void *data, const char *text); /* not NULL: everything is done once */
    void *data;

    quoll_cache *cache;            /* of the tree */
    struct dubbo_providers *dubbo; /* NULL in other formats */
    bool fresh;
    int64_t settled_ms; /* from then on programs have had time to register */
    bool mostly_empty;  /* more than half of the Services have lost all of their programs */
    struct host_table *hosts;

    struct kube_source *source;
    struct kube_caller *caller;
    bool known[KUBE_KIND_COUNT];
    bool ns_hidden; /* we may not see whether the namespace is there */
    struct publish_view view;
    char *registry, *former; /* of the view. registry NULL: not known yet */

    char *lock;
    quoll_cache *lock_cache;
    bool lock_seen;
    struct writer *writer; /* NULL: the namespace is not known yet, or everything is done once */

    struct strmap targets;
    struct list due;
    struct list flying; /* targets with a request in flight, the oldest first */
    size_t flying_count;
    int64_t not_before_ms, retry_ms; /* after a failure that concerns all */
    int requests_left;               /* until the next tick */
    uv_timer_t collect, tick, retry;
    int64_t compared_ms;
    struct publish_stats stats;

    int open_parts; /* that are being closed */
    void (*closed)(void *data);
    void *closed_data;
};

static void publish_problem(void *data, const char *text)
{
    ((struct publish *)data)->stats.problems++;
    log_warn("publish", "%s", text);
}

static void publish_step(struct publish *p);

static void publish_on_collected(uv_timer_t *timer)
{
    publish_step(timer->data);
}

/* ---- which Services are due ---- */

static struct published *target_need(struct publish *p, const char *name)
{
    struct published *t = strmap_get_s(&p->targets, name);

    if (!t) {
        t = x_calloc(1, sizeof(*t));
        t->name = x_strdup(name);
        t->publish = p;
        list_init(&t->flying);
        list_init(&t->due);
        strmap_set_s(&p->targets, name, t);
    }
    return t;
}

static void target_free(void *data)
{
    struct published *t = data;
    free(t->name);
    free(t->source);
    refusals_done(&t->refusals);
    publish_request_done(&t->request);
    strmap_done(&t->complaints, NULL);
    free(t);
}

static void target_mark(struct publish *p, struct published *t)
{
    t->not_before_ms = 0; /* the change may concern an object that is not held */
    if (list_empty(&t->due))
        list_push_back(&p->due, &t->due);
    if (!uv_is_active((uv_handle_t *)&p->collect))
        uv_timer_start(&p->collect, publish_on_collected, COLLECT_MS, 0);
}

/* Nothing is to be done for it now. Forgets one that nobody has to do with any more. */
static void target_settle(struct publish *p, struct published *t)
{
    list_remove(&t->due);
    refusals_done(&t->refusals);
    if (t->empty_ms && !t->again_ms && !strmap_get_s(&p->view.services, t->name)) {
        strmap_del_s(&p->targets, t->name);
        target_free(t);
    }
}

static void mark_all(struct publish *p)
{
    p->compared_ms = clock_mono_ms();
    STRMAP_EACH(slot, &p->targets)
    {
        target_mark(p, slot->value);
    }
}

/* ---- the registry ---- */

static void mark_source(struct publish *p, const char *path, size_t n)
{
    char *source = x_strndup(path, n), *name = registration_service(source + strlen(p->tree) + 1);
    struct published *t = target_need(p, name);

    free(t->source);
    t->source = source;
    target_mark(p, t);
    free(name);
}

static void tree_on_change(quoll_cache *cache, enum quoll_cache_change change, const struct quoll_cache_node *node,
                           void *data)
{
    struct publish *p = data;
    size_t parent = (size_t)(strrchr(node->path, '/') - node->path);

    if (parent <= strlen(p->tree))
        return;
    /* Any node that is deep enough may be a registration, but Dubbo's applications are never nested. */
    if (p->format != FORMAT_DUBBO || !memchr(node->path + strlen(p->tree) + 1, '/', parent - strlen(p->tree) - 1))
        mark_source(p, node->path, parent);
}

/* The source of an application is the znode of its instances, whether or not it has any. */
static void tree_on_application(void *data, const char *application)
{
    struct publish *p = data;
    char *source = x_asprintf("%s/%s", p->tree, application);

    mark_source(p, source, strlen(source));
    free(source);
}

static void tree_on_synced(quoll_cache *cache, void *data)
{
    struct publish *p = data;
    p->fresh = quoll_cache_stale_ms(p->cache) == 0 && (!p->dubbo || dubbo_providers_fresh(p->dubbo));
    p->settled_ms = clock_mono_ms() + p->settle_ms;
    mark_all(p);
}

static void tree_on_stale(quoll_cache *cache, void *data)
{
    struct publish *p = data;
    p->fresh = false;
    if (p->on_request && quoll_client_state(p->client) == QUOLL_STATE_CONNECTED) {
        log_warn("publish", "cannot read %s: its ACL denies access; check --auth",
                 cache == p->cache ? p->tree : p->from);
        p->on_request(p->data, NULL);
    }
}

/* Everything that is registered for one Service. */
struct gathering {
    struct publish *p;
    struct publish_service *s;
    struct registrations registrations;
    struct published *t;
    struct strmap complaints;
};

/* Logs a line, unless the last look at this Service has done so. */
static void gather_complain(struct gathering *g, const char *fmt, ...) PRINTF_LIKE(2, 3);
static void gather_complain(struct gathering *g, const char *fmt, ...)
{
    struct failure line;
    va_list ap;

    va_start(ap, fmt);
    failure_vset(&line, 0, fmt, ap);
    va_end(ap);
    if (!strmap_set_s(&g->complaints, line.text, g->t) && !strmap_get_s(&g->t->complaints, line.text))
        log_warn("publish", "%s", line.text);
}

/* The API server refuses a whole slice for one unspecified, loopback or link-local address, and for no other.
 * Source: Kubernetes' ValidateEndpointIP. */
static bool is_usable(const struct ip *ip)
{
    static const char *const refused[] = { "0.0.0.0/32",   "127.0.0.0/8", "169.254.0.0/16",
                                           "224.0.0.0/24", "::/127",      "fe80::/10" };
    for (size_t i = 0; i < ARRAY_LEN(refused); i++) {
        struct cidr range;
        if (cidr_parse(refused[i], &range) == 0 && cidr_has(&range, ip))
            return false;
    }
    bool link_multicast = ip->family == 6 && ip->b[0] == 0xff && (ip->b[1] & 0x0f) == 2;
    return ip->family != 0 && !link_multicast;
}

static void gather_endpoints(struct gathering *g, const char *path, const struct registration *r)
{
    const struct ip *ips;
    size_t n;
    int rc = hosts_lookup(g->p->hosts, r->host, &ips, &n);

    if (rc < 0)
        g->s->unclear = true;
    if (rc == RC_UNAVAIL)
        gather_complain(g, "skipping registration %s: no name server has answered for %s yet", path, r->host);
    else if (n == 0 && hosts_denied(g->p->hosts, r->host))
        gather_complain(g, "skipping registration %s: the host name %s has no address", path, r->host);
    for (size_t i = 0; i < n; i++) {
        if (is_usable(&ips[i]))
            VEC_PUSH(&g->s->endpoints, ((struct publish_endpoint){ ips[i], r->state, r }));
        else
            gather_complain(g, "skipping an address of registration %s: %s is loopback, link-local or unspecified",
                            path, r->host);
    }
}

static void gather(const struct quoll_cache_node *node, void *data)
{
    struct gathering *g = data;
    struct registration *r = NULL;
    struct failure err = { "" };
    const char *name = strrchr(node->path, '/') + 1;
    int rc = registration_decode(g->p->format, name, node->data, node->data_len, &r, &err);

    /* A persistent znode may be the parent of other Services. */
    if (rc == RC_UNSUPPORTED && node->stat.ephemeral_owner != 0 &&
        !format_is_copy(g->p->format, name, node->data, node->data_len))
        gather_complain(g, "skipping znode %s: it is not a registration in the format of --from", node->path);
    if (rc == RC_UNSUPPORTED)
        return;
    if (rc < 0) { /* what it had stands */
        g->s->unclear = true;
        gather_complain(g, "skipping registration %s: %s; no endpoint of its Service is removed meanwhile", node->path,
                        err.text);
        return;
    }
    for (size_t i = 0; i < r->notes.len; i++)
        gather_complain(g, "skipping a port of registration %s: %s", node->path, r->notes.items[i]);
    VEC_PUSH(&g->registrations.list, r);
    if (!g->p->dubbo)
        gather_endpoints(g, node->path, r);
}

/* After the instances have been gathered. */
static void gather_dubbo(struct gathering *g, const char *source)
{
    const struct publish *p = g->p;

    if (!path_is_within(source, p->tree) || strcmp(source, p->tree) == 0)
        return;
    if (dubbo_providers_refused(p->dubbo)) {
        g->s->unclear = true;
        gather_complain(
            g, "cannot read all registrations of %s: an ACL below %s denies access; no endpoint is removed meanwhile",
            source, p->from);
    }
    dubbo_providers_merge(p->dubbo, source + strlen(p->tree) + 1, &g->registrations);
    for (size_t i = 0; i < g->registrations.list.len; i++)
        gather_endpoints(g, source, g->registrations.list.items[i]);
}

/* ---- one step for one Service ---- */

static int endpoint_order(const void *a, const void *b)
{
    return ip_cmp(&((const struct publish_endpoint *)a)->ip, &((const struct publish_endpoint *)b)->ip);
}

static bool target_is_held(void *data, const struct publish_request *r)
{
    struct published *t = data;
    int64_t due_ms = refusals_due_ms(&t->refusals, r);

    if (due_ms <= clock_mono_ms())
        return false;
    t->not_before_ms = t->not_before_ms ? MIN(t->not_before_ms, due_ms) : due_ms;
    return true;
}

/* From when on may something be removed? The last endpoints of a Service are not missed by anybody who
 * has no others, so there is time to see whether their programs come back. */
static int64_t removal_ms(struct publish *p, struct published *t, bool registered)
{
    int64_t now = clock_mono_ms();

    if (!registered && !t->empty_ms)
        t->empty_ms = now;
    if (registered && t->empty_ms) {
        t->empty_ms = 0;
        t->settled_ms = now + p->settle_ms;
    }
    int64_t settled = MAX(p->settled_ms, t->settled_ms);
    return registered ? settled : MAX(settled, t->empty_ms + (p->mostly_empty ? BELIEVE_MS : p->settle_ms));
}

/* The znode of the Service, "" if there was none. */
static const char *target_source(const struct publish *p, const struct published *t)
{
    const json_t *service = strmap_get_s(&p->view.services, t->name), *meta = json_object_get(service, "metadata");

    if (t->source)
        return t->source;
    const char *before = json_string_value(json_object_get(json_object_get(meta, "annotations"), PUBLISH_SOURCE));
    return before ? before : "";
}

/* Nobody has been registered for long enough. */
static bool target_gone(const struct publish *p, const struct published *t)
{
    return t->empty_ms && (p->on_request || clock_mono_ms() - t->empty_ms >= BELIEVE_MS ||
                           !publish_is_ours(&p->view, strmap_get_s(&p->view.services, t->name)));
}

static bool target_next(struct publish *p, struct published *t, struct publish_request *ret)
{
    const char *source = target_source(p, t);
    struct publish_service s = { .name = t->name, .is_held = target_is_held, .data = t };
    struct gathering g = { .p = p, .s = &s, .t = t };
    struct failure err = { "" };

    t->not_before_ms = 0;
    if (p->purge) {
        p->view.may_remove = true;
        return publish_next(&p->view, &s, ret, &err);
    }
    s.unclear = source[0] && cache_is_refused(p->cache, source);
    if (s.unclear)
        gather_complain(
            &g, "cannot read all registrations of %s: an ACL denies access; no endpoint is removed meanwhile", source);
    quoll_cache_children(p->cache, source, gather, &g);
    if (p->dubbo)
        gather_dubbo(&g, source);
    if (s.endpoints.len > 0) /* children have no order of their own */
        qsort(s.endpoints.items, s.endpoints.len, sizeof(*s.endpoints.items), endpoint_order);
    int64_t removal = removal_ms(p, t, g.registrations.list.len > 0 || s.unclear);
    s.source = target_gone(p, t) ? NULL : source;
    p->view.may_remove = p->on_request || clock_mono_ms() >= removal;
    t->again_ms = !p->view.may_remove ? removal : t->empty_ms && s.source ? t->empty_ms + BELIEVE_MS : 0;
    bool found = publish_next(&p->view, &s, ret, &err);
    if (err.text[0])
        gather_complain(&g, "%s", err.text);
    strmap_done(&t->complaints, NULL);
    t->complaints = g.complaints;
    registrations_done(&g.registrations);
    VEC_DONE(&s.endpoints);
    return found;
}

/* ---- carrying out ---- */

static const char *request_kind_name(int kind)
{
    return kube_kind_name(kind == PUBLISH_SERVICE ? KUBE_SERVICE : KUBE_ENDPOINT_SLICE);
}

/* Each object backs off by itself. A server that is unreachable, overloaded or rejects the credentials also pauses
 * all writes, but the pause grows only as further objects fail: one object alone cannot hold up the others. */
static void request_failed(struct publish *p, struct published *t, const struct kube_answer *answer)
{
    int64_t now = clock_mono_ms();
    int status = answer->status;
    bool news;
    const struct refusal *r =
        refusals_add(&t->refusals, &t->request, answer->error, now, answer->retry_after_ms, &news);

    p->stats.errors++;
    if (status == 0 || status == 401 || status == 429) {
        p->not_before_ms = MAX(p->not_before_ms, now + (r->count == 1 ? p->retry_ms : RETRY_MIN_MS));
        if (r->count == 1)
            p->retry_ms = MIN(p->retry_ms * 2, (int64_t)RETRY_MAX_MS);
    }
    /* After 404 or 409 the watch usually reports the change, and the next request succeeds. */
    if (status == 404 || status == 409 ? r->count == 3 : news)
        log_warn("publish", "cannot write %s %s/%s, will retry: %s: %s", request_kind_name(r->kind), p->ns, r->name,
                 t->request.method, answer->error);
}

static void publish_on_answer(void *data, const struct kube_answer *answer)
{
    struct published *t = data;
    struct publish *p = t->publish;

    list_remove(&t->flying);
    p->flying_count--;
    t->not_before_ms = 0;
    if (answer->status >= 200 && answer->status < 300) {
        publish_apply(&p->view, &t->request, answer->object);
        refusals_remove(&t->refusals, &t->request);
        p->stats.writes++;
        p->retry_ms = RETRY_MIN_MS;
    } else {
        request_failed(p, t, answer);
    }
    publish_request_done(&t->request);
    publish_step(p);
}

static void carry_out(struct publish *p, struct published *t)
{
    if (p->on_request) {
        char *text = publish_request_text(&p->view, &t->request);
        p->on_request(p->data, text);
        free(text);
    }
    if (p->dry_run) {
        publish_apply(&p->view, &t->request, NULL);
        publish_request_done(&t->request);
        return;
    }
    list_push_back(&p->flying, &t->flying);
    p->flying_count++;
    t->sent_ms = clock_mono_ms();
    p->requests_left--;
    kube_call(p->caller, t->request.method, t->request.path, t->request.body, publish_on_answer, t);
}

static bool both_sides_known(const struct publish *p)
{
    return p->fresh && p->known[KUBE_SERVICE] && p->known[KUBE_ENDPOINT_SLICE] && p->registry;
}

/* The API server can be asked, too, and it is our turn to write. */
static bool may_publish(const struct publish *p)
{
    return both_sides_known(p) && clock_mono_ms() >= p->not_before_ms && p->requests_left > 0 &&
           (p->on_request || writer_active(p->writer));
}

/* Services without a failure come first. */
static struct published *first_due(struct publish *p)
{
    int64_t now = clock_mono_ms();
    struct published *retry = NULL;

    LIST_EACH(it, &p->due)
    {
        struct published *t = CONTAINER_OF(it, struct published, due);
        if (t->request.path || t->not_before_ms > now)
            continue;
        if (t->refusals.len == 0)
            return t;
        retry = retry ? retry : t;
    }
    return p->flying_count < IN_FLIGHT_MAX / 2 ? retry : NULL;
}

/* From when on another request may be sent. An admission webhook can delay a write for 30 s. */
static int64_t next_slot_ms(const struct publish *p)
{
    if (p->flying_count == 0 || p->flying_count >= IN_FLIGHT_MAX)
        return p->flying_count == 0 ? 0 : INT64_MAX;
    return CONTAINER_OF(p->flying.next, struct published, flying)->sent_ms + SLOW_MS;
}

static void publish_step(struct publish *p)
{
    struct published *t;

    while (clock_mono_ms() >= next_slot_ms(p) && may_publish(p) && (t = first_due(p))) {
        if (target_next(p, t, &t->request))
            carry_out(p, t);
        else if (!t->not_before_ms)
            target_settle(p, t);
    }
    int64_t wait_ms = MAX(next_slot_ms(p), p->not_before_ms) - clock_mono_ms();
    if (wait_ms > 0 && wait_ms <= RETRY_MAX_MS)
        uv_timer_start(&p->retry, publish_on_collected, (uint64_t)wait_ms + 1, 0);
    if (p->on_request && both_sides_known(p) && list_empty(&p->due) && !hosts_waiting(p->hosts))
        p->on_request(p->data, NULL);
}

/* A registry that loses most of its programs at once has been emptied or replaced, or cannot be
 * reached by them. */
static void judge_registry(struct publish *p)
{
    size_t published = 0, empty = 0;
    bool before = p->mostly_empty;

    STRMAP_EACH(slot, &p->targets)
    {
        const struct published *t = slot->value;
        bool ours = publish_is_ours(&p->view, strmap_get_s(&p->view.services, t->name));
        published += ours;
        empty += ours && t->empty_ms;
    }
    p->mostly_empty = empty > 1 && empty * 2 > published;
    if (p->mostly_empty && !before)
        log_warn("publish",
                 "most registrations lost: %zu of %zu Services have none; keeping their endpoints for 10 minutes",
                 empty, published);
}

static void publish_on_tick(uv_timer_t *timer)
{
    struct publish *p = timer->data;
    int64_t now = clock_mono_ms();

    p->requests_left = MIN(p->requests_left + REQUESTS_PER_TICK, (int)REQUESTS_SAVED);
    if (may_publish(p))
        judge_registry(p);
    STRMAP_EACH(slot, &p->targets)
    {
        struct published *t = slot->value;
        if (t->again_ms && now >= t->again_ms)
            target_mark(p, t);
    }
    if (now - p->compared_ms >= COMPARE_MS)
        mark_all(p);
    publish_step(p);
}

static void publish_on_hosts(void *data)
{
    mark_all(data);
}

/* ---- who writes ---- */

static void registry_set(struct publish *p, char *registry, char *former)
{
    free(p->former);
    p->view.registry = p->registry = registry;
    p->view.former = p->former = former;
}

static void registry_found(struct publish *p, char *id)
{
    if (p->registry && strcmp(p->registry, id) == 0) {
        free(id);
        return;
    }
    if (p->registry)
        log_info("publish",
                 "ZooKeeper data was replaced: relabelling the published Services with " PUBLISH_REGISTRY_LABEL "=%s",
                 id);
    registry_set(p, id, p->registry);
    mark_all(p);
}

/* The registry is known by the znode that is made when something is published from it for the first
 * time. */
static void lock_look(struct publish *p)
{
    const struct quoll_cache_node *node = quoll_cache_get(p->lock_cache, p->lock);

    if (!p->lock_seen)
        return;
    if (node)
        registry_found(p, x_asprintf("%llx-%llx", (long long)node->stat.czxid, (long long)node->stat.ctime));
    else if (p->on_request && !p->registry)
        registry_found(p, x_strdup("new"));
}

static void election_on_change(quoll_cache *cache, enum quoll_cache_change change, const struct quoll_cache_node *node,
                               void *data)
{
    struct publish *p = data;
    lock_look(p);
    if (p->writer)
        writer_look(p->writer);
}

static void election_on_synced(quoll_cache *cache, void *data)
{
    struct publish *p = data;
    p->lock_seen = true;
    election_on_change(cache, QUOLL_CACHE_CHANGED, NULL, data);
}

static void publish_on_writer(void *data, bool active)
{
    struct publish *p = data;
    log_info("publish", "%s", active ? "elected leader: publishing" : "leadership lost: no longer publishing");
    if (active)
        mark_all(p);
}

static enum same_cluster same_target(void *data, const char *owner)
{
    return CLUSTER_SAME; /* the path says it all */
}

static void publish_part_closed(void *data);

/* Nothing is written before the next election. */
static void leave_election(struct publish *p)
{
    quoll_cache_close(p->lock_cache);
    if (p->writer) {
        p->open_parts++;
        writer_close(p->writer, publish_part_closed, p);
    }
    free(p->lock);
    free(p->registry);
    registry_set(p, NULL, NULL);
    p->lock_cache = NULL;
    p->writer = NULL;
    p->lock = NULL;
    p->lock_seen = false;
}

/* Among those that publish the same tree into the same namespace. A namespace that was made anew has
 * another uid. */
static void stand_for_election(struct publish *p, const char *ns_uid)
{
    char *source = x_asprintf("%s%s", format_tree(p->format), p->from), *name = registration_service(source);
    char *lock = x_asprintf(LOCKS "/%s/%s", ns_uid, name);
    const struct quoll_cache_handler h = { p, election_on_change, election_on_synced, NULL };

    free(source);
    free(name);
    if (p->lock && strcmp(p->lock, lock) == 0) {
        free(lock);
        return;
    }
    leave_election(p);
    p->lock = lock;
    int rc = quoll_cache_open(p->client, p->lock, &h, &p->lock_cache);
    ASSERT(rc == 0); /* a plain path */
    if (!p->on_request)
        p->writer = writer_open(p->loop, p->client, &(struct writer_options){ .base = p->lock, .cluster = ns_uid },
                                &(struct writer_handler){ p, publish_on_writer, publish_problem, same_target });
}

/* ---- the API server ---- */

/* What people do to a Service of ours stays. We neither set a selector nor change the number of a port. */
static void tell_changes_by_hand(const struct publish *p, const char *name, const json_t *before, const json_t *now)
{
    const json_t *was = json_object_get(before, "spec"), *is = json_object_get(now, "spec");
    size_t i, k;
    json_t *old, *port;

    if (json_object_size(json_object_get(is, "selector")) && !json_object_size(json_object_get(was, "selector")))
        log_warn("publish", "published Service has a selector: %s/%s also forwards to the selected Pods", p->ns, name);
    json_array_foreach(json_object_get(was, "ports"), i, old)
    {
        json_array_foreach(json_object_get(is, "ports"), k, port)
        {
            long long from = json_integer_value(json_object_get(old, "port")),
                      to = json_integer_value(json_object_get(port, "port"));
            if (from != to && json_equal(json_object_get(old, "name"), json_object_get(port, "name")))
                log_info("publish", "keeping a manually changed port: Service %s/%s, from %lld to %lld", p->ns, name,
                         from, to);
        }
    }
}

static void object_changed(struct publish *p, enum kube_kind kind, const char *name, const json_t *object)
{
    struct strmap *objects = kind == KUBE_SERVICE ? &p->view.services : &p->view.slices;
    const json_t *before = strmap_get_s(objects, name);
    const char *service =
        kind == KUBE_SERVICE ? name : publish_label(object ? object : before, "kubernetes.io/service-name");

    if (service[0] && (publish_is_managed(object) || publish_is_managed(before) || strmap_get_s(&p->targets, service)))
        target_mark(p, target_need(p, service));
    if (kind == KUBE_SERVICE && publish_is_managed(object))
        tell_changes_by_hand(p, name, before, object);
    publish_view_put(objects, name, object);
}

/* In a namespace that is being deleted nothing can be made. */
static void namespace_changed(struct publish *p, const struct kube_object *ns)
{
    p->ns_hidden = ns->uid[0] == '\0';
    if (p->ns_hidden) {
        log_warn("publish", "not publishing: RBAC denies list and watch on Namespace %s; grant both to this user",
                 p->ns);
        if (p->on_request)
            p->on_request(p->data, NULL);
    } else if (publish_meta(ns->json, "deletionTimestamp")[0]) {
        leave_election(p);
    } else {
        stand_for_election(p, ns->uid);
    }
}

static void publish_on_upsert(void *data, const struct kube_object *obj)
{
    struct publish *p = data;

    if (obj->kind == KUBE_SERVICE || obj->kind == KUBE_ENDPOINT_SLICE)
        object_changed(p, obj->kind, obj->name, obj->json);
    else if (obj->kind == KUBE_NAMESPACE && strcmp(obj->name, p->ns) == 0)
        namespace_changed(p, obj);
}

static void publish_on_delete(void *data, enum kube_kind kind, const char *ns, const char *name)
{
    struct publish *p = data;

    if (kind == KUBE_SERVICE || kind == KUBE_ENDPOINT_SLICE)
        object_changed(p, kind, name, NULL);
    else if (kind == KUBE_NAMESPACE && strcmp(name, p->ns) == 0)
        leave_election(p);
}

static void publish_on_synced(void *data, enum kube_kind kind)
{
    struct publish *p = data;

    if (kind == KUBE_NAMESPACE && !p->lock && !p->ns_hidden && !p->known[kind]) {
        log_warn("publish", "not publishing: namespace %s does not exist; create it, or pass --to", p->ns);
        if (p->on_request)
            registry_found(p, x_strdup("new"));
    }
    if (!p->known[kind])
        mark_all(p);
    p->known[kind] = true;
}

/* ---- interface ---- */

static void publish_free(struct publish *p)
{
    strmap_done(&p->targets, target_free);
    publish_view_done(&p->view);
    free(p->from);
    free(p->tree);
    free(p->ns);
    free(p);
}

void publish_stats(const struct publish *p, struct publish_stats *ret)
{
    *ret = p->stats;
    ret->active = p->writer && writer_active(p->writer);
    ret->standing_by = p->writer && writer_standing_by(p->writer);
    ret->known = both_sides_known(p);
    ret->holding = ret->active && (p->mostly_empty || clock_mono_ms() < p->settled_ms);
    ret->in_step = ret->active && ret->known && list_empty(&p->due);
}

void publish_failing_metrics(const struct publish *p, struct wr *w)
{
    prom_describe(w, "quoll_publish_failing_object", "gauge", "1 for each object whose last write failed.");
    if (!p->writer || !writer_active(p->writer))
        return;
    STRMAP_EACH(slot, &p->targets)
    {
        const struct refusals *all = &((const struct published *)slot->value)->refusals;
        for (size_t i = 0; i < all->len; i++)
            prom_sample(w, "quoll_publish_failing_object",
                        PROM_LABELS({ "kind", request_kind_name(all->items[i].kind) }, { "object_namespace", p->ns },
                                    { "name", all->items[i].name }),
                        1);
    }
}

static void publish_part_closed(void *data)
{
    struct publish *p = data;

    if (--p->open_parts > 0 || !p->closed)
        return;
    void (*closed)(void *) = p->closed;
    void *closed_data = p->closed_data;
    publish_free(p);
    closed(closed_data);
}

static void publish_on_timer_closed(uv_handle_t *handle)
{
    publish_part_closed(handle->data);
}

void publish_close(struct publish *p, void (*closed)(void *data), void *data)
{
    ASSERT(closed);
    p->closed = closed;
    p->closed_data = data;
    p->open_parts += 3 + (p->hosts != NULL) + (p->caller != NULL) + (p->source != NULL);
    leave_election(p);
    quoll_cache_close(p->cache);
    dubbo_providers_close(p->dubbo);
    uv_close((uv_handle_t *)&p->collect, publish_on_timer_closed);
    uv_close((uv_handle_t *)&p->retry, publish_on_timer_closed);
    uv_close((uv_handle_t *)&p->tick, publish_on_timer_closed);
    if (p->hosts)
        hosts_close(p->hosts, publish_part_closed, p);
    if (p->caller)
        kube_caller_close(p->caller, publish_part_closed, p);
    if (p->source)
        kube_source_close(p->source, publish_part_closed, p);
}

int publish_open(uv_loop_t *loop, quoll_client *client, const struct publish_options *opt, struct publish **ret,
                 struct failure *err)
{
    const char *tree;
    enum format format;
    int rc = format_parse(opt->format ? opt->format : "curator", &format, &tree, err);
    if (rc < 0)
        return rc;
    if (strchr(tree, '{'))
        return failure_set(err, RC_INVAL,
                           "invalid --from path %s: only quoll sync accepts a name template; give the parent znode",
                           tree);
    if (opt->ns && !name_is_label(opt->ns, strlen(opt->ns)))
        return failure_set(err, RC_INVAL, "invalid --to '%s': expected a namespace name", opt->ns);
    struct publish *p = x_calloc(1, sizeof(*p));
    *p = (struct publish){ .loop = loop,
                           .client = client,
                           .format = format,
                           .from = x_strdup(tree),
                           .tree = x_strdup(format == FORMAT_DUBBO ? dubbo_applications_root(tree) : tree),
                           .ns = x_strdup(opt->ns ? opt->ns : NS_DEFAULT),
                           .settle_ms = opt->settle_ms,
                           .retry_ms = RETRY_MIN_MS,
                           .requests_left = REQUESTS_SAVED,
                           .purge = opt->purge,
                           .dry_run = opt->dry_run,
                           .on_request = opt->on_request,
                           .data = opt->data };
    p->view.ns = p->ns;
    p->view.adopt = opt->adopt;
    list_init(&p->due);
    list_init(&p->flying);
    uv_timer_init(loop, &p->retry);
    uv_timer_init(loop, &p->collect);
    uv_timer_init(loop, &p->tick);
    p->collect.data = p->tick.data = p->retry.data = p;
    *ret = p;
    const struct kube_handler kh = { p, publish_on_upsert, publish_on_delete, publish_on_synced, publish_problem };
    struct kube_api_options api = { .kubeconfig = opt->kubeconfig, .context = opt->context, .ns = p->ns };
    rc = kube_caller_open(loop, &api, &p->caller, err);
    if (rc == 0) {
        api.credentials = kube_caller_credentials(p->caller);
        rc = kube_api_open(loop, &api, &kh, &p->source, err);
    }
    const struct quoll_cache_handler h = { p, tree_on_change, tree_on_synced, tree_on_stale };
    const struct dubbo_providers_handler dh = { p, tree_on_application, tree_on_synced, tree_on_stale };
    if (rc == 0 && (quoll_cache_open(client, p->tree, &h, &p->cache) != 0 ||
                    (format == FORMAT_DUBBO && !(p->dubbo = dubbo_providers_open(client, p->from, &dh)))))
        rc = failure_set(err, RC_INVAL, "invalid --from path %s: expected an absolute znode path", tree);
    if (rc == 0 && !(p->hosts = hosts_open(loop, publish_on_hosts, p)))
        rc = failure_set(err, RC_IO, "cannot start the host name resolver: out of file descriptors");
    uv_timer_start(&p->tick, publish_on_tick, TICK_MS, TICK_MS);
    return rc;
}
