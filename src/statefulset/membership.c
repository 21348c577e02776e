/* membership.c - the shell around pod.h and founding.h: asks the API server, one question after the
 * other, and acts on the answers.
 *
 * Nothing is remembered from one round of questions to the next, so nothing old is ever acted upon:
 * each round reads the StatefulSet and the ConfigMap anew. Only a server that has to know asks: one
 * that begins without data, the leader, and one that is about to end. */
#include "statefulset/membership.h"

#include <errno.h>
#include <stdio.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/log.h"
#include "base/str.h"
#include "base/textfile.h"
#include "config/defaults.h"
#include "config/dynconf.h"
#include "datadir/members_file.h"
#include "founding.h"
#include "kube/call.h"
#include "kube/kube.h"
#include "storage/vfs.h"

enum {
    LOOK_MS = 200,
    ASK_MS = 2000,
    LEADERLESS_MS = 10000, /* longer than an election */
    END_API_MS = 5000,     /* a server that is asked to end waits this long for the API server */
};

struct membership {
    uv_timer_t timer;
    struct kube_caller *caller;
    struct stateful_pod pod;
    char *set_path, *map_name, *maps_path, *map_path; /* of the StatefulSet and the ConfigMap */
    struct server_config *cfg;                        /* of a server that is to start */
    struct server *server;                            /* NULL until it has started */
    bool joins;                                       /* it has no data, and must not found an ensemble */
    bool knows;                                       /* cfg names the members */
    bool asking;                                      /* a round of questions is under way */
    int64_t ask_ms;                                   /* the next one is due */
    struct ordinals wanted;                           /* of this round */
    char set_uid[64];                                 /* the same; "": unknown */
    struct failure waits;
    void (*may_end)(void *data); /* not NULL: the process is asked to end */
    void *end_data;
    bool end_asked;          /* this round of questions began after that */
    int64_t api_deadline_ms; /* from then on the leader is asked without the API server's answer; 0: none */
    bool surplus;            /* nobody wants this server any more: it ends once it is no member */
    /* This server is still wanted, or may be: it ends once the leader permits it. When that last
     * answered, or could first be asked; 0: no permission is needed. */
    int64_t answered_ms;
    bool held; /* the leader has said: not now */
    int open_parts;
    void (*closed)(void *data);
    void *closed_data;
};

/* ---- the list with which the server begins ---- */

static int begin_with(struct membership *m, const char *lines, struct failure *err)
{
    int rc = server_config_parse(m->cfg, "members", lines, strlen(lines), err);

    m->knows = rc == 0;
    return rc;
}

/* A server with data goes by the list under which it was last served. It may have been taken off that
 * list since it ran: then it asks to be taken in again. */
static int begin_with_history(struct membership *m, const struct dynconf_memory *memory, int64_t me,
                              struct failure *err)
{
    struct wr lines = wr_init(0);

    dynconf_text(&lines, memory->members, false);
    wr_text(&lines, "\n");
    if (!quorum_config_member(memory->members, me))
        stateful_members(&m->pod, (struct ordinals){ m->pod.ordinal, 1 }, &lines);
    int rc = begin_with(m, wr_cstr(&lines), err);
    wr_done(&lines);
    return rc;
}

/* Does the list name one of our pods? A list that was written by hand may have short names. */
static bool names_our_pods(const struct membership *m, const struct quorum_config *list)
{
    bool ours = false;

    for (size_t i = 0; i < list->members_len && !ours; i++) {
        char *name = stateful_name(&m->pod, list->members[i].sid - stateful_server(0));
        ours = str_has_prefix(name, list->members[i].addrs[0].host);
        free(name);
    }
    return ours;
}

/* With a copy of a volume, made for another namespace, this server would find those that it is a copy
 * of, and take part in their ensemble. After a change of all names nobody would find anybody. */
static int begin_if_ours(struct membership *m, const struct dynconf_memory *memory, int64_t me, struct failure *err)
{
    if (names_our_pods(m, memory->members))
        return begin_with_history(m, memory, me, err);
    return failure_set(err, RC_INVAL,
                       "volume belongs to another ensemble: %s lists servers such as %s, which are not pods of this "
                       "StatefulSet. To bootstrap a new ensemble from this data, use 'quoll snapshot restore'",
                       m->cfg->data_dir, memory->members->members[0].addrs[0].host);
}

static int look_at_volume(struct membership *m, struct failure *err)
{
    struct server_config cfg;
    struct dynconf_memory memory = { 0 };
    int64_t me = stateful_server(m->pod.ordinal);

    server_config_copy(&cfg, m->cfg);
    server_config_settle(&cfg);
    struct storage_config disk = server_storage_config(&cfg);
    disk.vfs = vfs_posix();
    int rc = storage_claim(&disk, me, err);
    if (rc == 0)
        rc = dynconf_recall(&disk, me, &memory, err);
    if (rc == 0 && datadir_has_served(&memory.facts))
        rc = begin_if_ours(m, &memory, me, err);
    if (rc == 0)
        rc = dynconf_check_logs(&disk, &memory, err);
    dynconf_memory_done(&memory);
    server_config_done(&cfg);
    return rc;
}

static void say_how_it_begins(const struct membership *m, struct failure *ret)
{
    if (m->joins)
        failure_set(ret, 0,
                    "joining the ensemble: this server has no data and copies it from the leader. If all volumes are "
                    "lost, delete the ConfigMap %s and restart the pods to bootstrap an empty ensemble",
                    m->map_name);
    else
        failure_set(ret, 0, "bootstrapping a new ensemble: all of its servers must start");
}

static void begin_without_data(struct membership *m, const struct founding *f)
{
    struct failure text;
    struct wr lines = wr_init(0);

    m->joins = !founding_allows(f, m->pod.ordinal);
    m->cfg->db_autocreate = !m->joins;
    say_how_it_begins(m, &text);
    log_info("members", "%s", text.text);
    stateful_members(&m->pod, founding_members(f, m->wanted, m->pod.ordinal), &lines);
    int rc = begin_with(m, wr_cstr(&lines), &text);
    ASSERT(rc == 0); /* they are our own lines */
    wr_done(&lines);
}

/* ---- questions ---- */

/* problem: "" when all is well. */
static void round_over(struct membership *m, const char *problem)
{
    if (*problem && strcmp(problem, m->waits.text) != 0)
        log_warn("members", "%s", problem);
    failure_set(&m->waits, RC_UNAVAIL, "%s", problem);
    m->asking = false;
    m->ask_ms = clock_mono_ms() + ASK_MS;
}

static void round_answered(struct membership *m, const struct kube_answer *answer)
{
    round_over(m, answer->status == 409 ? "" : answer->error);
    m->ask_ms = MAX(m->ask_ms, clock_mono_ms() + answer->retry_after_ms);
}

/* The ConfigMap has changed, by us or by somebody who was quicker: the next round reads it. */
static void on_map_written(void *data, const struct kube_answer *answer)
{
    struct membership *m = data;

    round_answered(m, answer);
    if (answer->status == 409 || (answer->status >= 200 && answer->status < 300))
        m->ask_ms = 0;
}

/* old: the ConfigMap as it was read, which must not have changed since; NULL: there is none. */
static void write_map(struct membership *m, const json_t *old, const struct founding *f, bool with_owner)
{
    json_t *map = founding_config_map(m->map_name, f);
    json_t *version = json_object_get(json_object_get(old, "metadata"), "resourceVersion");

    if (with_owner && m->set_uid[0])
        founding_set_owner(map, m->pod.set, m->set_uid);
    if (version)
        json_object_set(json_object_get(map, "metadata"), "resourceVersion", version);
    kube_call(m->caller, old ? "PATCH" : "POST", old ? m->map_path : m->maps_path, map, on_map_written, m);
    json_decref(map);
}

/* Tells the server, which has started, what members there should be. It acts if it leads. */
static void want_members(struct membership *m)
{
    struct wr lines = wr_init(0);

    stateful_members(&m->pod, m->wanted, &lines);
    server_want_members(m->server, wr_cstr(&lines));
    wr_done(&lines);
}

static void on_map(void *data, const struct kube_answer *answer)
{
    struct membership *m = data;
    struct failure err = { "" };
    struct founding f = { .over = m->server != NULL, .founders = m->wanted };

    if (answer->status == 404) {
        write_map(m, NULL, &f, true);
        return;
    }
    if (answer->status != 200) {
        round_answered(m, answer);
        return;
    }
    enum map_owner owner = m->set_uid[0] ? founding_owner(answer->object, m->set_uid) : MAP_OWNER_THIS;
    if (owner == MAP_OWNER_DELETED) {
        write_map(m, answer->object, &f, true);
        return;
    }
    if (founding_read(answer->object, &f, &err) < 0) {
        failure_set(&err, 0, "invalid ConfigMap %s: %s", m->map_name, err.text);
    } else if (!m->server) {
        begin_without_data(m, &f);
    } else if (!f.over) { /* first this, then other members: a founder that loses its data must not begin anew */
        f.over = true;
        write_map(m, answer->object, &f, false);
        return;
    } else {
        want_members(m);
        if (owner == MAP_OWNER_NONE) { /* last, since some clusters refuse it without the right to delete */
            write_map(m, answer->object, &f, true);
            return;
        }
    }
    round_over(m, err.text);
}

static void end_now(struct membership *m)
{
    m->surplus = m->held = false;
    m->answered_ms = 0;
    m->may_end(m->end_data);
}

/* Else the API server has failed, and can perhaps say more the next time. */
static bool is_answer(int status)
{
    return status != 0 && status != 429 && status < 500;
}

static void settle_end(struct membership *m)
{
    bool known = m->surplus, wanted = ordinals_have(m->wanted, m->pod.ordinal);

    m->surplus = m->wanted.count > 0 && !wanted && server_is_member(m->server);
    if (m->surplus && !known)
        log_info("members", "scaling down: waiting until the leader removes this server from the membership");
    if (!wanted)
        m->answered_ms = 0;
    else if (m->answered_ms == 0)
        m->answered_ms = clock_mono_ms();
    if (!wanted && !m->surplus)
        end_now(m);
}

/* Pods that are stopped together end one after the other, so that the others go on serving. */
static void ask_to_end(struct membership *m)
{
    int rc = server_ask_to_leave(m->server);

    if (rc == RC_BUSY) {
        m->answered_ms = clock_mono_ms();
        if (!m->held)
            log_info("members",
                     "delaying shutdown: the ensemble cannot serve without this server; waiting until it can, "
                     "or until terminationGracePeriodSeconds expires");
        m->held = true;
    } else if (rc == 0) {
        end_now(m);
    } else if (clock_mono_ms() - m->answered_ms >= LEADERLESS_MS) {
        log_warn("members", "shutting down without the leader's consent: no leader for 10 s");
        end_now(m);
    }
}

static void on_statefulset(void *data, const struct kube_answer *answer)
{
    struct membership *m = data;
    int status = answer->status;

    m->wanted = status == 200 ? statefulset_pods(answer->object) : (struct ordinals){ 0, 0 };
    const char *uid = json_string_value(json_object_get(json_object_get(answer->object, "metadata"), "uid"));
    (void)snprintf(m->set_uid, sizeof(m->set_uid), "%s", uid && strlen(uid) < sizeof(m->set_uid) ? uid : "");
    if (m->end_asked)
        m->api_deadline_ms = 0;
    bool waits = m->surplus || m->answered_ms > 0;
    if (m->end_asked && !waits && !is_answer(status))
        m->answered_ms = clock_mono_ms(); /* the pod may be wanted: the leader is asked */
    else if (m->end_asked && (status == 200 || status == 404 || !waits))
        settle_end(m);
    if (status != 200)
        round_answered(m, answer);
    else if (m->wanted.count == 0)
        round_over(m, m->server ? "" : "not starting: the StatefulSet has 0 replicas or is being deleted");
    else if (!m->server || server_leads(m->server))
        kube_call(m->caller, "GET", m->map_path, NULL, on_map, m);
    else
        round_over(m, "");
}

static bool has_to_know(const struct membership *m)
{
    return m->server ? server_leads(m->server) || m->may_end : !m->knows;
}

static void membership_look(uv_timer_t *timer)
{
    struct membership *m = timer->data;

    if (m->surplus && !server_is_member(m->server)) {
        end_now(m);
        return;
    }
    if (m->api_deadline_ms > 0 && clock_mono_ms() >= m->api_deadline_ms) {
        m->api_deadline_ms = 0;
        m->answered_ms = clock_mono_ms();
    }
    if (m->answered_ms > 0)
        ask_to_end(m);
    if (m->asking || clock_mono_ms() < m->ask_ms || !has_to_know(m))
        return;
    m->asking = true;
    m->end_asked = m->may_end;
    kube_call(m->caller, "GET", m->set_path, NULL, on_statefulset, m);
}

/* ---- life ---- */

static int find_ourselves(struct stateful_pod *ret, struct failure *err)
{
    char host[256] = "";
    struct textfile hosts;

    if (gethostname(host, sizeof(host) - 1) < 0)
        return failure_set(err, RC_IO, "cannot read the host name: %s", strerror(errno));
    int rc = textfile_read("hosts file", "/etc/hosts", TEXTFILE_MAX, TEXTFILE_KEEP_BYTES, &hosts, err);
    if (rc < 0)
        return rc;
    rc = stateful_pod_parse(host, hosts.text, ret, err);
    free(hosts.text);
    return rc;
}

static void membership_free(struct membership *m)
{
    stateful_pod_done(&m->pod);
    free(m->set_path);
    free(m->map_name);
    free(m->maps_path);
    free(m->map_path);
    free(m);
}

int membership_open(uv_loop_t *loop, struct server_config *cfg, struct membership **ret, struct failure *err)
{
    struct membership *m = x_calloc(1, sizeof(*m));
    int rc = find_ourselves(&m->pod, err);

    m->cfg = cfg;
    if (rc == 0)
        rc = look_at_volume(m, err);
    if (rc == 0)
        rc = kube_caller_open(loop, &(struct kube_api_options){ 0 }, &m->caller, err);
    if (rc < 0) {
        membership_free(m);
        return rc;
    }
    m->set_path = x_asprintf("/apis/apps/v1/namespaces/%s/statefulsets/%s", m->pod.ns, m->pod.set);
    m->map_name = x_asprintf("%s-ensemble", m->pod.set);
    m->maps_path = x_asprintf("/api/v1/namespaces/%s/configmaps", m->pod.ns);
    m->map_path = x_asprintf("%s/%s", m->maps_path, m->map_name);
    uv_timer_init(loop, &m->timer);
    m->timer.data = m;
    uv_timer_start(&m->timer, membership_look, 0, LOOK_MS);
    *ret = m;
    return 0;
}

bool membership_knows(const struct membership *m)
{
    return m->knows;
}

bool membership_ready(const struct membership *m, struct failure *ret)
{
    *ret = m->waits;
    if (m->surplus)
        failure_set(ret, 0, "scaling down: waiting until the leader removes this server from the membership");
    else if (m->held)
        failure_set(ret, 0, "delaying shutdown: the ensemble cannot serve without this server");
    else if (m->may_end)
        failure_set(ret, 0, "shutting down");
    else if (m->joins && !(m->server && server_serving(m->server)))
        say_how_it_begins(m, ret);
    else if (!m->knows && !*ret->text)
        failure_set(ret, 0, "waiting for the Kubernetes API: checking whether the ensemble exists");
    /* Also while it is about to end: Kubernetes sends new clients to such a pod only if no other one is ready. */
    return m->knows;
}

void membership_serve(struct membership *m, struct server *s)
{
    m->server = s;
    m->cfg = NULL;
}

void membership_leave(struct membership *m, void (*may_end)(void *data), void *data)
{
    ASSERT(m->server);
    m->may_end = may_end;
    m->end_data = data;
    m->api_deadline_ms = clock_mono_ms() + END_API_MS;
    m->ask_ms = 0;
}

static void membership_part_closed(void *data)
{
    struct membership *m = data;

    if (--m->open_parts > 0)
        return;
    void (*closed)(void *) = m->closed;
    void *closed_data = m->closed_data;
    membership_free(m);
    closed(closed_data);
}

static void on_look_closed(uv_handle_t *timer)
{
    membership_part_closed(timer->data);
}

void membership_close(struct membership *m, void (*closed)(void *data), void *data)
{
    if (m->held)
        log_warn("members", "shutting down immediately after a second signal: the ensemble may lose its quorum");
    m->closed = closed;
    m->closed_data = data;
    m->open_parts = 2;
    uv_close((uv_handle_t *)&m->timer, on_look_closed);
    kube_caller_close(m->caller, membership_part_closed, m);
}
