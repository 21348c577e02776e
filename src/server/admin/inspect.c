/* inspect.c - reads what there is to see of a running server; see inspect.h. */
#include "inspect.h"

#include <dirent.h>
#include <inttypes.h>
#include <pwd.h>
#include <stdio.h>
#include <sys/resource.h>
#include <sys/utsname.h>
#include <unistd.h>

#include "base/clock.h"

/* ---- figures ---- */
static int64_t count_open_fds(void)
{
    DIR *d = opendir("/proc/self/fd");
    int64_t count = -3; /* ".", ".." and the directory itself */

    if (!d)
        return -1;
    while (readdir(d))
        count++;
    closedir(d);
    return count;
}

static void add_response_sizes(const struct server *s, struct figures *f)
{
    int64_t newest_us = 0;

    f->last_client_response_size = f->max_client_response_size = f->min_client_response_size = -1;
    for (uint32_t i = 0; i < s->net_count; i++) {
        const struct net *n = &s->nets[i];
        int64_t at = atomic_load_explicit(&n->last_response_us, RELAXED);
        int64_t min = atomic_load_explicit(&n->min_response_size, RELAXED);

        if (at == 0)
            continue;
        if (at > newest_us) {
            newest_us = at;
            f->last_client_response_size = atomic_load_explicit(&n->last_response_size, RELAXED);
        }
        f->max_client_response_size =
            MAX(f->max_client_response_size, atomic_load_explicit(&n->max_response_size, RELAXED));
        f->min_client_response_size = f->min_client_response_size < 0 ? min : MIN(f->min_client_response_size, min);
    }
}

static void add_threads(const struct server *s, struct figures *f)
{
    uint32_t generation = atomic_load(&s->generation);

    for (uint32_t i = 0; i < s->net_count; i++)
        figures_add(f, &s->nets[i].stats, generation);
    figures_add(f, &s->core_stats, generation);
    figures_add(f, &s->logger.stats, generation);
    figures_add(f, &s->snapper.stats, generation);
}

void windows_tick(struct server *s, int64_t now_ms)
{
    if (LIKELY(now_ms - s->windows.advanced_ms < WINDOW_STEP_MS))
        return;
    struct figures *f = x_calloc(1, sizeof(*f));
    s->windows.advanced_ms = now_ms;
    add_threads(s, f);
    for (unsigned i = 0; i < SUM_COUNT; i++)
        window_advance(&s->windows.own[i], &f->summary[i]);
    peer_advance_windows(s);
    free(f);
}

void figures_collect(struct server *s, struct figures *f)
{
    struct watch_summary watches;
    struct tree_stats tree;
    struct rlimit limit = { 0 };

    ASSERT(server_thread == s);
    *f = (struct figures){ 0 };
    f->open_file_descriptor_count = count_open_fds();
    if (getrlimit(RLIMIT_NOFILE, &limit) == 0)
        f->max_file_descriptor_count = (int64_t)limit.rlim_cur;
    add_threads(s, f);
    add_response_sizes(s, f);
    f->num_alive_connections = atomic_load(&s->connections);
    f->outstanding_requests = atomic_load(&s->outstanding);
    f->uptime = clock_mono_ms() - s->started_ms;
    f->zxid = tree_last_zxid(s->tree); /* ours is the only thread that changes it */
    f->global_sessions = (int64_t)core_live_sessions(s->core);
    f->local_sessions = (int64_t)core_local_sessions(s->core);
    f->digest_mismatches_count = (int64_t)core_digest_mismatches(s->core);
    tree_stats(s->tree, &tree);
    f->znode_count = (int64_t)tree.nodes;
    f->ephemerals_count = (int64_t)tree.ephemerals;
    f->container_count = (int64_t)tree.containers;
    f->ttl_count = (int64_t)tree.ttls;
    f->ttl_node_created_count = (int64_t)tree.ttls_created;
    f->ttl_node_deleted_count = (int64_t)tree.ttls_deleted;
    f->approximate_data_size = (int64_t)tree.data_bytes;
    f->client_memory_bytes = clients_held(s);
    f->tree_memory_bytes = (int64_t)tree_memory(s->tree);
    f->tree_memory_limit_bytes = (int64_t)s->fullness.max;
    f->memory_refused_count = (int64_t)core_refused_for_memory(s->core);
    inspect_watch_summary(s, &watches);
    f->watch_count = (int64_t)watches.all;
}

/* ---- the server ---- */

static void peer_view(const struct server *s, struct peer_info *ret)
{
    *ret = (struct peer_info){ .mode = "standalone" };
    if (s->peer)
        peer_info(s->peer, ret);
}

struct overview *overview_new(struct server *s)
{
    struct overview *o = x_calloc(1, sizeof(*o));

    peer_view(s, &o->peer);
    figures_collect(s, &o->figures);
    o->latency = figures_latency(&o->figures);
    o->read_only = atomic_load(&s->role) == CORE_READONLY;
    return o;
}

void inspect_monitor(struct server *s, const struct monitor *m)
{
    struct overview *o = overview_new(s);

    monitor_text(m, "version", s->build);
    monitor_text(m, "server_state", o->peer.mode);
    if (s->peer)
        monitor_text(m, "peer_state", o->peer.peer_state);
    figures_monitor(&o->figures, m);
    if (s->peer)
        peer_monitor(s->peer, &o->peer, m);
    free(o);
}

int inspect_client_port(const struct server *s)
{
    return s->listeners.len > 0 ? s->listeners.items[0].port : -1;
}

void inspect_environment(const struct server *s, void (*fn)(void *data, const char *key, const char *value), void *data)
{
    struct utsname uts;
    char host[256] = "unknown", dir[4096], memory[3][32];
    char text[4096];
    struct passwd entry, *pw = NULL;
    const long pages[] = { sysconf(_SC_AVPHYS_PAGES), sysconf(_SC_PHYS_PAGES), sysconf(_SC_PHYS_PAGES) };

    (void)getpwuid_r(getuid(), &entry, text, sizeof(text), &pw); /* NULL stays on failure */
    (void)gethostname(host, sizeof(host) - 1);                   /* "unknown" stays on failure */
    if (uname(&uts) < 0)
        memset(&uts, 0, sizeof(uts));
    if (!getcwd(dir, sizeof(dir)))
        dir[0] = '\0';
    for (size_t i = 0; i < ARRAY_LEN(memory); i++)
        (void)snprintf(memory[i], sizeof(memory[i]), "%lldMB", (long long)pages[i] * sysconf(_SC_PAGESIZE) >> 20);
    const char *const all[][2] = {
        { "zookeeper.version", s->build },
        { "host.name", host },
        { "java.version", "none" },
        { "java.vendor", "none" },
        { "java.home", "" },
        { "java.class.path", "" },
        { "java.library.path", "" },
        { "java.io.tmpdir", "/tmp" },
        { "java.compiler", "" },
        { "os.name", uts.sysname },
        { "os.arch", uts.machine },
        { "os.version", uts.release },
        { "user.name", pw ? pw->pw_name : "" },
        { "user.home", pw ? pw->pw_dir : "" },
        { "user.dir", dir },
        { "os.memory.free", memory[0] },
        { "os.memory.max", memory[1] },
        { "os.memory.total", memory[2] },
    };
    for (size_t i = 0; i < ARRAY_LEN(all); i++)
        fn(data, all[i][0], all[i][1]);
}

void stats_reset(struct server *s)
{
    ASSERT(server_thread == s);
    atomic_fetch_add(&s->generation, 1);
    memset(s->windows.own, 0, sizeof(s->windows.own));
    for (uint32_t i = 0; i < s->net_count; i++) { /* its owner may just be writing one: then that one survives */
        atomic_store_explicit(&s->nets[i].last_response_us, 0, RELAXED);
        atomic_store_explicit(&s->nets[i].min_response_size, 0, RELAXED);
        atomic_store_explicit(&s->nets[i].max_response_size, 0, RELAXED);
    }
}

/* ---- connections ---- */

static void each_conn(struct server *s, void (*fn)(void *data, struct conn *c), void *data)
{
    treelock_write_lock(s->lock);
    for (uint32_t i = 0; i < s->net_count; i++)
        for (size_t k = 0; k < s->nets[i].slots.len; k++)
            if (s->nets[i].slots.items[k])
                fn(data, s->nets[i].slots.items[k]);
    treelock_write_unlock(s->lock);
}

#define STAT(field) atomic_load_explicit(&c->stats.field, RELAXED)

static struct conn_view conn_view(const struct conn *c)
{
    uint64_t count = STAT(latency_count);
    int32_t op = STAT(last_op);

    return (struct conn_view){
        .peer = c->peer,
        .secure = c->secure,
        .interest_ops = STAT(paused) ? 0 : 1,
        .outstanding = STAT(outstanding),
        .received = STAT(received),
        .sent = STAT(sent),
        .session_id = c->session_id,
        .last_op = op ? zk_op_short_name(op) : "NA",
        .established_ms = c->established_wall_ms,
        .timeout_ms = c->timeout_ms,
        .last_xid = STAT(last_xid),
        .last_zxid = STAT(last_zxid),
        .last_response_ms = STAT(last_response_ms),
        .last_latency_ms = STAT(last_latency_ms),
        .min_latency_ms = STAT(min_latency_ms),
        .avg_latency_ms = count ? STAT(latency_sum_ms) / count : 0,
        .max_latency_ms = STAT(max_latency_ms),
    };
}

struct conn_viewer {
    void (*fn)(void *data, const struct conn_view *v);
    void *data;
};

static void view_conn(void *data, struct conn *c)
{
    const struct conn_viewer *viewer = data;
    struct conn_view v = conn_view(c);

    viewer->fn(viewer->data, &v);
}

void inspect_conns(struct server *s, void (*fn)(void *data, const struct conn_view *v), void *data)
{
    struct conn_viewer viewer = { fn, data };

    each_conn(s, view_conn, &viewer);
}

/* Only its atomics: an increment under way may be lost. */
static void reset_conn(void *data, struct conn *c)
{
    struct conn_stats *st = &c->stats;

    (void)data;
    atomic_store_explicit(&st->received, 0, RELAXED);
    atomic_store_explicit(&st->sent, 0, RELAXED);
    atomic_store_explicit(&st->latency_sum_ms, 0, RELAXED);
    atomic_store_explicit(&st->latency_count, 0, RELAXED);
    atomic_store_explicit(&st->last_op, 0, RELAXED);
    atomic_store_explicit(&st->last_xid, -1, RELAXED);
    atomic_store_explicit(&st->last_zxid, 0, RELAXED);
    atomic_store_explicit(&st->last_response_ms, 0, RELAXED);
    atomic_store_explicit(&st->last_latency_ms, 0, RELAXED);
    atomic_store_explicit(&st->min_latency_ms, 0, RELAXED);
    atomic_store_explicit(&st->max_latency_ms, 0, RELAXED);
}

void conn_stats_reset(struct server *s)
{
    each_conn(s, reset_conn, NULL);
}

/* ---- what expires when ---- */

static int by_expiry_time(const void *a, const void *b)
{
    const struct expiry *x = a, *y = b;

    return (x->at_ms > y->at_ms) - (x->at_ms < y->at_ms);
}

static void add_session(void *data, int64_t at_ms, int64_t session_id)
{
    struct expiries *x = data;

    VEC_PUSH(&x->list, ((struct expiry){ .at_ms = at_ms, .session_id = session_id }));
}

bool expires_local(const struct server *s)
{
    return core_role(s->core) == CORE_READONLY || (s->peer && s->cfg->local_sessions);
}

bool expires_global(const struct server *s)
{
    enum core_role role = core_role(s->core);

    return role == CORE_STANDALONE || role == CORE_LEADER;
}

void inspect_expiries(struct server *s, bool local, struct expiries *x)
{
    core_each_expiry(s->core, local, add_session, x);
    if (x->list.len > 0)
        qsort(x->list.items, x->list.len, sizeof(*x->list.items), by_expiry_time);
}

struct conn_expiries {
    struct expiries *list;
    int64_t interval_ms;
};

/* The reference keeps connections in buckets of idle time; so do we, when asked. */
static void add_conn(void *data, struct conn *c)
{
    const struct conn_expiries *x = data;
    int64_t idle_ms = c->timeout_ms ? c->timeout_ms : x->interval_ms;
    struct expiry e = { .at_ms = ((STAT(last_active_ms) + idle_ms) / x->interval_ms + 1) * x->interval_ms,
                        .session_id = c->session_id };

    memcpy(e.peer, c->peer, sizeof(e.peer));
    VEC_PUSH(&x->list->list, e);
}

void inspect_conn_expiries(struct server *s, struct expiries *x)
{
    struct conn_expiries all = { x, s->cfg->sessionless_timeout_ms };

    each_conn(s, add_conn, &all);
    if (x->list.len > 0)
        qsort(x->list.items, x->list.len, sizeof(*x->list.items), by_expiry_time);
}

/* ---- watches ---- */

static void add_watch(void *data, const struct watcher *wt, struct jstr path)
{
    struct watch_pairs *x = data;
    const struct conn *c = CONTAINER_OF(wt, const struct conn, watcher);

    VEC_PUSH(x, ((struct watch_pair){ c->session_id, x_strndup(path.p, (size_t)path.n) }));
}

static int by_session(const void *a, const void *b)
{
    const struct watch_pair *x = a, *y = b;
    int order = (x->session_id > y->session_id) - (x->session_id < y->session_id);

    return order ? order : strcmp(x->path, y->path);
}

static int by_path_first(const void *a, const void *b)
{
    const struct watch_pair *x = a, *y = b;
    int order = strcmp(x->path, y->path);

    return order ? order : by_session(a, b);
}

void inspect_watches(struct server *s, bool by_path, struct watch_pairs *ret)
{
    *ret = (struct watch_pairs){ 0 };
    treelock_write_lock(s->lock);
    for (uint32_t i = 0; i < s->net_count; i++)
        watch_each(s->nets[i].watches, add_watch, ret);
    treelock_write_unlock(s->lock);
    if (ret->len > 0)
        qsort(ret->items, ret->len, sizeof(*ret->items), by_path ? by_path_first : by_session);
}

bool watch_group_begins(const struct watch_pairs *x, size_t i, bool by_path)
{
    ASSERT(i < x->len);
    if (i == 0)
        return true;
    const struct watch_pair *p = &x->items[i], *before = p - 1;
    return by_path ? strcmp(p->path, before->path) != 0 : p->session_id != before->session_id;
}

void watch_pairs_done(struct watch_pairs *x)
{
    for (size_t i = 0; i < x->len; i++)
        free(x->items[i].path);
    VEC_DONE(x);
}

void inspect_watch_summary(struct server *s, struct watch_summary *ret)
{
    *ret = (struct watch_summary){ 0 };
    treelock_write_lock(s->lock);
    for (uint32_t i = 0; i < s->net_count; i++)
        watch_summary_add(s->nets[i].watches, ret);
    treelock_write_unlock(s->lock);
}
