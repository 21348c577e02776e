/* weights_join.c - what a join means for each kind of caller, for the record and for the operator. */
#include "base/str.h"
#include "registrations/ports.h"
#include "sync/dubbo_url.h"
#include "weights_internal.h"
#include "znodes/acl_list.h"

enum { SHARE_TOLERANCE = 2 }; /* percentage points */

/* ---- the framework's znodes ---- */

struct parent_reading {
    struct weights *w;
    struct framework_view found;
};

static bool join_is_pod(const struct weights *w, const struct registration *r)
{
    struct ip ip;

    for (size_t i = 0; i < w->instances.len && ip_parse(r->host, &ip) == 0; i++) {
        const struct listed_endpoint *e = &w->instances.items[i];
        if (e->of->service && ip_eq(&e->ip, &ip) && e->of->ports[0].port == r->ports[0].port)
            return true;
    }
    return false;
}

static void join_read_url(struct weights *w, const char *name)
{
    struct dubbo_url u;

    if (dubbo_url_decode(name, &u, NULL) < 0)
        return;
    const char *application = dubbo_url_param(&u, "application");
    char *service = registration_service(application);
    w->view.dubbo_copies += rules_find(&w->rules, dubbo_url_param(&u, DUBBO_SERVICE_KEY)) != NULL;
    if (!dubbo_url_param(&u, DUBBO_OWNER_KEY)[0] && strcmp(service, strrchr(w->record, '/') + 1) == 0) {
        w->view.application = arena_strdup(&w->memory, buf_str(application));
        w->view.urls++;
        w->view.weighted_urls += dubbo_url_param(&u, "weight")[0] != '\0';
        w->view.interface = arena_strdup(&w->memory, buf_str(u.path));
    }
    free(service);
    dubbo_url_done(&u);
}

/* Spring Cloud needs neither. Curator's usual URI has five parts. */
static bool join_has_details(struct buf data)
{
    enum { URI_PARTS = 5 };
    json_t *o = json_loadb((const char *)data.p, data.n, 0, NULL), *payload = json_object_get(o, "payload");
    const char *class = json_string_value(json_object_get(payload, "@class"));
    bool has = (payload && !json_is_null(payload) && !(class && str_has_prefix(class, "org.springframework."))) ||
               json_array_size(json_object_get(json_object_get(o, "uriSpec"), "parts")) > URI_PARTS;

    json_decref(o);
    return has;
}

static void join_read_instance(const char *path, const struct channel_reply *znode, void *data)
{
    static const char *const frameworks[] = { [FORMAT_CURATOR] = "Curator and Spring Cloud",
                                              [FORMAT_SERVERSET] = "ServerSet clients",
                                              [FORMAT_NERVE] = "Synapse and Prometheus" };
    struct parent_reading *p = data;
    const char *name = strrchr(path, '/') + 1;
    struct registration *r = NULL;
    struct failure ignored;
    int f = FORMAT_DUBBO;

    if (format_is_copy(FORMAT_CURATOR, name, NULL, 0) ||
        format_is_copy(FORMAT_SERVERSET, name, znode->data.p, znode->data.n)) {
        bool is_dubbos = framework_of_data(znode->data) == FRAMEWORK_DUBBO;
        *(is_dubbos ? &p->found.dubbo_copies : &p->found.copies) += 1;
        registration_free(r);
        return;
    }
    while (f >= 0 && registration_decode(f, name, znode->data.p, znode->data.n, &r, &ignored) < 0)
        f--;
    p->found.knows_dubbo |= f == FORMAT_DUBBO;
    if (f >= 0 && f != FORMAT_DUBBO) {
        p->found.framework = frameworks[f];
        p->w->view.has_details |= join_has_details(znode->data);
        *(join_is_pod(p->w, r) ? &p->found.pods : &p->found.old) += r->state == ENDPOINT_READY;
    }
    registration_free(r);
}

static int join_read_parent(struct weights *w, const char *parent, bool was_source)
{
    struct parent_reading p = { w };
    struct framework_view *v = &w->view;
    struct strs children = { 0 };
    bool has_urls = str_has_suffix(parent, "/providers");
    size_t failed;
    int err = channel_list(w->ch, parent, &children);

    for (size_t i = 0; has_urls && i < children.len; i++)
        join_read_url(w, strrchr(children.items[i], '/') + 1);
    if (err == 0 && !has_urls)
        err = channel_get_all(w->ch, &children, join_read_instance, &p, &failed);
    strs_done(&children);
    if (p.found.knows_dubbo)
        v->application = arena_strdup(&w->memory, buf_str(strrchr(parent, '/') + 1));
    bool is_dubbos = has_urls || p.found.knows_dubbo || p.found.dubbo_copies;
    v->knows_dubbo |= is_dubbos || (was_source && w->rules.only_dubbo);
    v->dubbo_copies += p.found.dubbo_copies;
    if (v->parent && p.found.framework && (v->framework || v->copies))
        v->other_parent = arena_strdup(&w->memory, buf_str(parent));
    else if (!v->framework && (p.found.framework || (was_source && !is_dubbos && !w->rules.only_dubbo))) {
        v->framework = p.found.framework;
        v->parent = arena_strdup(&w->memory, buf_str(parent));
        v->old = p.found.old;
        v->pods = p.found.pods + p.found.copies;
        v->copies = p.found.copies;
    }
    return err == 0 || err == QUOLL_NO_AUTH ? 0 : failure_set(w->err, err, "%s", parent);
}

int weights_read_framework(struct weights *w, const char *former_source)
{
    struct strs parents = { 0 };
    int err = 0;

    w->view = (struct framework_view){ 0 };
    if (former_source)
        strs_add(&parents, former_source);
    for (size_t i = 0; i < w->instances.len; i++)
        registration_add_parent(w->instances.items[i].of, &parents);
    for (size_t i = 0; i < parents.len && err == 0; i++)
        err = join_read_parent(w, parents.items[i], former_source && i == 0);
    strs_done(&parents);
    return err;
}

/* ---- the record ---- */

static int64_t join_port_number(const json_t *ports, const char *name)
{
    for (size_t i = 0; i < json_array_size(ports); i++)
        if (strcmp(service_port_name(json_array_get(ports, i)), name) == 0)
            return json_integer_value(json_object_get(json_array_get(ports, i), "port"));
    return 0;
}

static void join_note_port(struct weights *w, const char *name, uint16_t number)
{
    const char *known = w->rules.former_ports ? w->rules.former_ports : "";
    const char *entry = arena_printf(&w->memory, "%u=%s", number, name);

    if (join_port_number(w->rules.ports, name) == number || strlen(known) + strlen(entry) >= REGISTRATION_TEXT_MAX ||
        strstr(arena_printf(&w->memory, ",%s", known), arena_printf(&w->memory, ",%u=", number)))
        return;
    char *more = x_asprintf("%s%s%s", known, known[0] ? "," : "", entry);
    free(w->rules.former_ports);
    w->rules.former_ports = more;
}

static int join_add_given_ports(struct weights *w)
{
    for (size_t i = 0; w->q->ports && i < w->q->ports->len; i++) {
        const char *text = w->q->ports->items[i], *equals = strchr(text, '=');
        const char *name =
            equals ? arena_strdup(&w->memory, buf_of(text, (size_t)(equals - text))) : REGISTRATION_MAIN_PORT;
        int64_t number;

        if (!name_is_label(name, strlen(name)) || str_to_i64(equals ? equals + 1 : text, 1, UINT16_MAX, &number) < 0 ||
            i >= SERVICE_PORTS_MAX)
            return failure_set(w->err, WEIGHTS_INVALID,
                               "invalid --port '%s': expected up to %d of NUMBER or NAME=NUMBER, such as dubbo=20880",
                               text, SERVICE_PORTS_MAX);
        if (w->creates && !join_port_number(w->rules.ports, name))
            json_array_append_new(w->rules.ports, json_pack("{s:s,s:I}", "name", name, "port", (json_int_t)number));
        if (!join_port_number(w->rules.ports, name))
            return failure_set(w->err, WEIGHTS_INVALID, "invalid --port '%s': %s exists, and has no port named %s",
                               text, w->q->name, name);
        join_note_port(w, name, (uint16_t)number);
    }
    return 0;
}

static void join_set_text(char **to, const char *text)
{
    char *copy = x_strdup(text);

    free(*to);
    *to = copy;
}

int weights_describe_name(struct weights *w, const char *former_source)
{
    struct weight_rules *rules = &w->rules;

    if (w->ports || !rules->ports) {
        json_decref(rules->ports);
        rules->ports = w->ports ? json_deep_copy(w->ports) : json_array();
    }
    for (const struct listed_endpoint *e = w->instances.items; e < w->instances.items + w->instances.len; e++)
        for (size_t k = 0; k < e->of->port_count && !e->of->service; k++)
            join_note_port(w, e->of->ports[k].name, e->of->ports[k].port);
    int err = join_add_given_ports(w);
    if (w->creates) {
        bool is_dubbos = join_port_number(rules->ports, "dubbo") || join_port_number(rules->ports, "tri");
        join_set_text(&rules->application, is_dubbos ? w->registered : NULL);
        rules->only_dubbo = is_dubbos && !join_port_number(rules->ports, REGISTRATION_MAIN_PORT);
        rules->assumed = true;
        return err;
    }
    err = err == 0 ? weights_read_framework(w, former_source) : err;
    if (w->view.application)
        join_set_text(&rules->application, w->view.application);
    if (w->view.parent)
        join_set_text(&rules->source, w->view.parent);
    rules->only_dubbo = rules->application && !w->view.parent;
    rules->assumed &= !w->view.framework && !w->view.application;
    return err;
}

/* ---- the effect ---- */

struct join_totals {
    int64_t old, pods;           /* the ready weights */
    int64_t old_registered;      /* without rules */
    size_t old_count, pod_count; /* the ready ones whose weight is above 0 */
    size_t idle_count;           /* the pods that would get calls at a higher weight */
    bool registers;              /* a join is not legacy, so sync writes these pods for the framework */
};

static struct join_totals join_totals(const struct weights *w, unsigned readers)
{
    struct join_totals t = { 0 };

    for (const struct listed_endpoint *e = w->instances.items; e < w->instances.items + w->instances.len; e++) {
        if (!e->of->service && (e->state == ENDPOINT_READY || e->state == ENDPOINT_DRAINED))
            t.old_registered += e->of->weight;
        t.idle_count += e->state == ENDPOINT_DRAINED && (e->of->readers & readers);
        if (e->state != ENDPOINT_READY || !readers_include(e->of->readers, readers))
            continue;
        *(e->of->service ? &t.pods : &t.old) += e->weight;
        *(e->of->service ? &t.pod_count : &t.old_count) += 1;
        t.registers |= e->of->readers != 0;
    }
    return t;
}

bool weights_framework_follows(const struct weights *w)
{
    const struct join_totals t = join_totals(w, READERS_CLUSTER);
    const struct framework_view *v = &w->view;

    if (t.pods == 0)
        return v->copies + v->dubbo_copies == 0;
    return !t.registers || ((!v->parent || v->pods > 0) && (!v->knows_dubbo || v->dubbo_copies > 0));
}

static double join_percent(double pods, double old)
{
    return pods > 0 ? 100 * pods / (pods + old) : 0;
}

static bool join_differs(double percent, const struct join_totals *listed)
{
    double difference = percent - join_percent((double)listed->pods, (double)listed->old);

    return difference > SHARE_TOLERANCE || difference < -SHARE_TOLERANCE || (percent > 0) != (listed->pods > 0);
}

static void join_warn(json_t *warnings, const char *fmt, ...) PRINTF_LIKE(2, 3);
static void join_warn(json_t *warnings, const char *fmt, ...)
{
    va_list ap;

    va_start(ap, fmt);
    json_array_append_new(warnings, json_vsprintf(fmt, ap));
    va_end(ap);
}

static void join_explain_shares(const struct weights *w, json_t *warnings)
{
    const struct join_totals t = join_totals(w, READERS_CLUSTER);
    const struct framework_view *v = &w->view;
    double equal = join_percent((double)t.pod_count, (double)t.old_count);
    double by_znodes = join_percent((double)v->pods, (double)v->old);
    double by_dubbo = join_percent((double)t.pods, (double)t.old_registered);

    if (w->is_published && join_differs(equal, &t))
        join_warn(warnings,
                  "weights ignored by Kubernetes: callers in pods send %.0f%% of their connections to the joined pods",
                  equal);
    if (v->other_parent)
        join_warn(
            warnings,
            "pods not registered in a second tree: sync writes them only to %s, so callers that read %s lose the name with the old instances",
            v->parent, v->other_parent);
    if (v->has_details)
        join_warn(
            warnings,
            "payload or uriSpec not copied: the instances in %s have their own, and those that sync writes for the pods do not; if callers need them, let the pods register themselves",
            v->parent);
    if (v->parent && t.registers && v->pods == 0 && w->rules.assumed)
        join_warn(
            warnings,
            "pods not found in %s: if sync reads another path, it registers them in the first one of --registrations; check there",
            v->parent);
    else if (v->parent && t.registers && v->pods == 0)
        join_warn(
            warnings,
            "pods not registered: callers that read %s, such as Curator and Spring Cloud, do not reach them; 'quoll resolve' of the name or the log of sync says why",
            v->parent);
    else if (v->parent && join_differs(by_znodes, &t))
        join_warn(warnings, "weights ignored by %s: they give the pods %.0f%%, by the number of instances in %s. %s",
                  v->framework ? v->framework : "Curator and Spring Cloud", by_znodes, v->parent,
                  t.pods == 0    ? "Take pods that register themselves out of service, or check sync's log and --format"
                  : !t.registers ? "Sync registers no pods for a join of 0.8.0"
                                 : "To change that share, start or stop instances");
    else if (v->old > 0 && t.pods == 0 && t.idle_count > 0 && w->target && rules_find(&w->rules, w->target) &&
             rules_find(&w->rules, w->target)->kind == RULE_JOIN)
        join_warn(warnings, "weights ignored by %s: any weight above 0 will give the pods up to %.0f%% of their calls",
                  v->framework, join_percent((double)t.idle_count, (double)v->old));
    if (v->knows_dubbo && t.pods > 0 && v->dubbo_copies == 0)
        join_warn(
            warnings,
            "pods not registered for Dubbo: unless they register themselves, its consumers do not reach them; annotate the Service with quoll.dev/dubbo=%s and its other interfaces, or see the log of sync",
            v->interface ? v->interface : "INTERFACE");
    else if (v->knows_dubbo && t.pods == 0 && v->dubbo_copies > 0)
        join_warn(warnings,
                  "pods still registered for Dubbo: see the log of sync; with --format, it must be 0.9.0 or later");
    else if (v->dubbo_copies > 0 && !w->dubbo_follows && join_differs(by_dubbo, &t))
        join_warn(
            warnings,
            "rules partly ignored by Dubbo: unless sync has --format dubbo, its consumers follow no rule for the old providers, and give the pods %.0f%%",
            by_dubbo);
    if (v->dubbo_copies > 0 && !w->dubbo_follows && t.old > 0 && join_differs(equal, &t) &&
        (v->urls == 0 || v->weighted_urls < v->urls))
        join_warn(
            warnings,
            "weights may be ignored by Dubbo 3: consumers that use provider URLs can give the pods %.0f%%, unless sync has --format dubbo or every old provider sets a weight, such as weight=100",
            equal);
}

/* The first endpoint of this Service for these readers, of those with this port if `port` is not NULL. */
static const struct listed_endpoint *join_find(const struct weights *w, const struct rule *rule, unsigned readers,
                                               const char *port, uint16_t *ret_number)
{
    for (const struct listed_endpoint *e = w->instances.items; e < w->instances.items + w->instances.len; e++)
        for (size_t k = 0; k < e->of->port_count && rule_matches(rule, e); k++)
            if (readers_include(e->of->readers, readers) && (!port || strcmp(e->of->ports[k].name, port) == 0)) {
                *ret_number = e->of->ports[k].port;
                return e;
            }
    return NULL;
}

static void join_warn_port(json_t *warnings, int64_t own, const struct rule *rule, uint16_t number)
{
    join_warn(
        warnings,
        "other port number: callers by A record use port %lld and would lose calls, because the addresses of %s have port %u; let the pods listen on the same number, or use SRV records or a port mapping",
        (long long)own, rule->target, number);
}

/* For a join that sync has not applied yet, as during an outage of the API server. */
static void join_explain_ports(const struct weights *w, const struct rule *rule, json_t *warnings)
{
    for (size_t i = 0; i < json_array_size(w->ports) && w->pod_ports.len > 0; i++) {
        int64_t own = json_integer_value(json_object_get(json_array_get(w->ports, i), "port"));
        size_t k = 0;

        while (k < w->pod_ports.len && w->pod_ports.items[k] != own)
            k++;
        if (k == w->pod_ports.len)
            join_warn_port(warnings, own, rule, w->pod_ports.items[0]);
    }
}

/* Kubernetes balances behind a node port or a load balancer, whatever the rules say. */
static void join_explain_fronts(const struct weights *w, const struct rule *rule, json_t *warnings)
{
    bool has_front = false, has_outside = false, has_ready_pod = false, has_ready_outside = false;
    const char *pod_rule = NULL;

    for (const struct listed_endpoint *e = w->instances.items; e < w->instances.items + w->instances.len; e++) {
        if (!rule_matches(rule, e))
            continue;
        has_front |= listed_is_front(e);
        has_outside |= e->of->readers == READERS_OUTSIDE;
        has_ready_pod |= !listed_is_front(e) && e->state == ENDPOINT_READY;
        has_ready_outside |= readers_include(e->of->readers, READERS_OUTSIDE) && e->state == ENDPOINT_READY;
        pod_rule = !listed_is_front(e) && e->rule && strcmp(e->rule, rule->target) != 0 ? e->rule : pod_rule;
    }
    if (has_front && pod_rule && has_ready_pod)
        join_warn(
            warnings,
            "rule not in effect for all callers: the node ports or load balancers of %s still send calls to the pods that %s matches; to drain a pod, make it not ready",
            rule->target, pod_rule);
    if (has_outside && has_ready_pod && !has_ready_outside)
        join_warn(
            warnings,
            "no outside address gets calls: rules have drained those of %s, or programs have registered them; callers without a route to the pods do not follow its weight",
            rule->target);
}

static void join_explain_addresses(const struct weights *w, const struct rule *rule, json_t *warnings)
{
    uint16_t number;
    const struct listed_endpoint *usual = join_find(w, rule, READERS_DEFAULT, NULL, &number);
    const struct listed_endpoint *outside = join_find(w, rule, READERS_OUTSIDE, NULL, &number);
    if (!usual || !outside)
        join_warn(
            warnings, "no outside address: %s cannot reach %s; see 'quoll resolve %s --outside', and the log of sync",
            usual ? "callers without a route to the pods" : "callers outside Kubernetes", rule->target, rule->target);
    else if (listed_is_front(outside) && !listed_is_front(usual) && str_ieq(rule->target, w->target))
        join_warn(
            warnings,
            "Quoll's readers get the addresses of pods: those without a route to the pods need --outside, or the annotation quoll.dev/address on %s",
            rule->target);
    for (size_t i = 0; i < json_array_size(w->ports); i++) {
        const char *name = service_port_name(json_array_get(w->ports, i));
        int64_t own = join_port_number(w->ports, name);

        if (!join_find(w, rule, READERS_CLUSTER, name, &number))
            join_warn(
                warnings,
                "port not served: callers of the port %s fail once the old instances stop; give %s a port of that name, or see quoll.dev/port",
                name, rule->target);
        else if (!w->is_published && join_find(w, rule, READERS_DEFAULT, name, &number) && number != own)
            join_warn_port(warnings, own, rule, number);
        else if (join_find(w, rule, READERS_OUTSIDE, name, &number) && number != own)
            join_warn(
                warnings,
                "other port number outside: the A records of quoll dns --outside omit %s, because it has port %u there, not %lld; use SRV records or a port mapping",
                rule->target, number, (long long)own);
    }
}

static struct channel_reply *join_read_acl(const struct weights *w, const char *path)
{
    struct channel_reply *r = channel_reply_new(w->ch);

    (void)channel_wait(r, quoll_get_acl(w->ch->client, path, channel_on_reply, r));
    return r;
}

/* The ACL of a protected registry shows the identity of sync. */
static void join_explain_access(const struct weights *w, json_t *warnings)
{
    struct channel_reply *parent = join_read_acl(w, w->rules.source), *registry = join_read_acl(w, w->base);
    bool is_open = acl_list_public_perms(registry->acls, registry->acl_count) & QUOLL_PERM_CREATE;
    struct acl_list common = { 0 };
    bool may = acl_list_is_masked(parent->acls, parent->acl_count);

    acl_list_intersect(&common, parent->acls, parent->acl_count, registry->acls, registry->acl_count);
    for (size_t i = 0; i < common.len; i++)
        may |= (common.items[i].perms & QUOLL_PERM_CREATE) != 0;
    if (registry->err == 0 && (is_open || !may) && /* a parent that was not read has no ACL, which counts as open */
        !(acl_list_public_perms(parent->acls, parent->acl_count) & QUOLL_PERM_CREATE))
        join_warn(warnings, "sync may lack permission to register the pods: an ACL closes %s; %s", w->rules.source,
                  is_open ? "give sync an identity that may create znodes there, so that it protects the registry"
                          : "let the identity of sync create and delete znodes there");
    acl_list_done(&common);
    channel_reply_free(parent);
    channel_reply_free(registry);
}

/* The Service's number for a port never changes. */
static void join_explain_given_ports(const struct weights *w, json_t *warnings)
{
    for (size_t i = 0; w->q->ports && i < w->q->ports->len; i++) {
        const char *text = w->q->ports->items[i], *equals = strchr(text, '=');
        int64_t number = strtol(equals ? equals + 1 : text, NULL, 10);

        for (size_t k = 0; k < json_array_size(w->ports); k++)
            if (service_port_has_number(json_array_get(w->ports, k), (uint16_t)number))
                return;
    }
    if (w->q->ports && w->q->ports->len > 0)
        join_warn(
            warnings,
            "ports not changed: %s exists, so --port only adds numbers for port mappings; to replace its ports, reset the rule with --force and join again",
            w->q->name);
}

void weights_explain(struct weights *w, json_t *warnings)
{
    /* A listing or a drain during the move. */
    bool is_step = (!w->target || w->q->weight == 0) && join_totals(w, READERS_DEFAULT).old_registered > 0;

    join_explain_given_ports(w, warnings);
    for (const struct rule *r = w->rules.list.items; r < w->rules.list.items + w->rules.list.len; r++) {
        uint16_t number;
        bool is_set = str_ieq(r->target, w->target);
        const struct listed_endpoint *e = r->kind == RULE_JOIN ? join_find(w, r, READERS_CLUSTER, NULL, &number) : NULL;

        if (e)
            join_explain_fronts(w, r, warnings);
        if (e && (is_set || is_step))
            join_explain_addresses(w, r, warnings);
        else if (r->kind == RULE_JOIN && is_set)
            join_explain_ports(w, r, warnings);
        else if (r->kind == RULE_JOIN && !e)
            join_warn(warnings, "no pods joined: %s does not exist, has no pods, or is not known to sync", r->target);
    }
    if (!rules_join_any(&w->rules))
        return;
    join_explain_shares(w, warnings);
    if (w->view.copies + w->view.dubbo_copies == 0)
        join_explain_access(w, warnings);
}
