/* fourletter.c - the four-letter words: text for people and monitoring tools, in the reference's
 * exact shapes.
 *
 * Source: org.apache.zookeeper.server.command.* (3.9). Words that look at the tree, the sessions or
 * the connections run on the core thread, which takes the write lock for as long as it looks;
 * nothing is written to a socket under it. */
#include <inttypes.h>
#include <stdio.h>
#include <time.h>

#include "base/clock.h"
#include "base/escape.h"
#include "base/str.h"
#include "inspect.h"

static const char *const names[FOUR_COUNT] = {
#define X(word) [FOUR_##word] = #word,
    FOUR_LETTER_WORDS(X)
#undef X
};

int four_letter_find(const uint8_t word[4])
{
    for (int i = 0; i < FOUR_COUNT; i++)
        if (memcmp(names[i], word, 4) == 0)
            return i;
    return -1;
}

const char *four_letter_name(int word)
{
    return names[word];
}

bool four_letter_allowed(const char *whitelist, int word)
{
    size_t count = 0;
    char **parts = str_split(whitelist ? whitelist : "", ",", &count);
    bool allowed = word == FOUR_srvr;

    for (size_t i = 0; i < count && !allowed; i++)
        allowed = strcmp(parts[i], "*") == 0 || strcmp(parts[i], names[word]) == 0;
    str_split_free(parts);
    return allowed;
}

bool ip_is_loopback(const char *ip)
{
    return str_has_prefix(ip, "127.") || strcmp(ip, "::1") == 0;
}

bool four_letter_permitted(const struct server_config *cfg, int word, const char *ip)
{
    if (word == FOUR_isro && cfg->read_only_mode)
        return true; /* its clients poll for a way out */
    if ((word == FOUR_cons || word == FOUR_dump) && cfg->four_letter_loopback && ip_is_loopback(ip))
        return true;
    return four_letter_allowed(cfg->four_letter_whitelist, word);
}

bool four_letter_local(int word)
{
    return word == FOUR_ruok || word == FOUR_isro || word == FOUR_envi || word == FOUR_dirs;
}

/* ---- connections ---- */

static void conn_brief(struct wr *w, const struct conn_view *v)
{
    wr_printf(w, " /%s[%d](queued=%" PRIu32 ",recved=%" PRIu64 ",sent=%" PRIu64, v->peer, v->interest_ops,
              v->outstanding, v->received, v->sent);
}

static void stat_line(void *data, const struct conn_view *v)
{
    conn_brief(data, v);
    wr_text(data, ")\n");
}

static void cons_line(void *data, const struct conn_view *v)
{
    struct wr *w = data;

    conn_brief(w, v);
    if (v->session_id != 0) {
        wr_printf(w, ",sid=0x%" PRIx64 ",lop=%s,est=%" PRId64 ",to=%" PRId32, (uint64_t)v->session_id, v->last_op,
                  v->established_ms, v->timeout_ms);
        if (v->last_xid >= 0)
            wr_printf(w, ",lcxid=0x%" PRIx32, (uint32_t)v->last_xid);
        wr_printf(w,
                  ",lzxid=0x%" PRIx64 ",lresp=%" PRId64 ",llat=%" PRIu32 ",minlat=%" PRIu32 ",avglat=%" PRIu64
                  ",maxlat=%" PRIu32,
                  (uint64_t)v->last_zxid, v->last_response_ms, v->last_latency_ms, v->min_latency_ms, v->avg_latency_ms,
                  v->max_latency_ms);
    }
    wr_text(w, ")\n");
}

/* ---- the words ---- */

static void word_srvr(struct server *s, struct wr *w, bool with_clients)
{
    struct overview *o = overview_new(s);
    const struct figures *f = &o->figures;
    const struct peer_counts *c = &o->peer.counts;

    wr_printf(w, "Zookeeper version: %s\n", s->build);
    if (o->read_only)
        wr_text(w, "READ-ONLY mode; serving only read-only clients\n");
    if (with_clients) {
        wr_text(w, "Clients:\n");
        inspect_conns(s, stat_line, w);
        wr_u8(w, '\n');
    }
    wr_printf(w, "Latency min/avg/max: %" PRIu64 "/", o->latency.min_ms);
    wr_decimal(w, o->latency.avg_ms);
    wr_printf(w,
              "/%" PRIu64 "\nReceived: %" PRIu64 "\nSent: %" PRIu64 "\nConnections: %" PRId64 "\nOutstanding: %" PRId64
              "\nZxid: 0x%" PRIx64 "\nMode: %s\nNode count: %" PRId64 "\n",
              o->latency.max_ms, f->counter[CTR_PACKETS_RECEIVED], f->counter[CTR_PACKETS_SENT],
              f->num_alive_connections, f->outstanding_requests, (uint64_t)f->zxid, o->peer.mode, f->znode_count);
    if (o->peer.leading)
        wr_printf(w, "Proposal sizes last/min/max: %" PRId64 "/%" PRId64 "/%" PRId64 "\n", c->last_proposal_size,
                  c->min_proposal_size, c->max_proposal_size);
    free(o);
}

static void word_conf(struct server *s, struct wr *w)
{
    const struct server_config *cfg = s->cfg;
    const char *log_dir = cfg->log_dir ? cfg->log_dir : cfg->data_dir;

    wr_printf(w,
              "clientPort=%d\nsecureClientPort=%d\ndataDir=%s/version-2\ndataDirSize=%" PRId64
              "\ndataLogDir=%s/version-2\ndataLogSize=%" PRId64 "\n",
              inspect_client_port(s), server_secure_port(s), cfg->data_dir, storage_dir_size(&s->storage, false),
              log_dir, storage_dir_size(&s->storage, true));
    wr_printf(w,
              "tickTime=%d\nmaxClientCnxns=%d\nminSessionTimeout=%d\nmaxSessionTimeout=%d\n"
              "clientPortListenBacklog=%d\nserverId=%" PRId64 "\n",
              cfg->tick_ms, cfg->max_client_cnxns, cfg->min_session_ms, cfg->max_session_ms, cfg->backlog, s->my_sid);
    if (!s->peer)
        return;
    struct peer_info info;
    peer_info(s->peer, &info);
    wr_printf(w,
              "initLimit=%d\nsyncLimit=%d\nelectionAlg=3\nelectionPort=%d\nquorumPort=%d\npeerType=%d\nmembership: \n",
              cfg->init_limit, cfg->sync_limit, info.election_port, info.quorum_port, info.observer ? 1 : 0);
    escape_lines(w, buf_str(info.config_text));
}

static void envi_line(void *data, const char *key, const char *value)
{
    wr_printf(data, "%s=%s\n", key, value);
}

/* A point of monotonic time as java.util.Date shows it. */
static void put_date(struct wr *w, int64_t mono_ms)
{
    time_t t = (time_t)((clock_wall_ms() + mono_ms - clock_mono_ms()) / 1000);
    struct tm tm;
    char text[64];

    gmtime_r(&t, &tm);
    strftime(text, sizeof(text), "%a %b %d %H:%M:%S UTC %Y", &tm);
    wr_text(w, text);
}

/* Frees them. */
static void dump_expiries(struct wr *w, struct expiries *x, const char *title, bool conns)
{
    size_t buckets = 0, n = x->list.len;
    const struct expiry *e = x->list.items;

    for (size_t i = 0; i < n; i++)
        buckets += i == 0 || e[i].at_ms != e[i - 1].at_ms;
    wr_printf(w, "%s Sets (%zu)/(%zu):\n", title, buckets, n);
    for (size_t i = 0; i < n;) {
        size_t end = i;

        while (end < n && e[end].at_ms == e[i].at_ms)
            end++;
        wr_printf(w, "%zu expire at ", end - i);
        put_date(w, e[i].at_ms);
        wr_text(w, ":\n");
        for (; i < end; i++) {
            if (conns)
                wr_printf(w, "\tip: /%s sessionId: 0x%" PRIx64 "\n", e[i].peer, (uint64_t)e[i].session_id);
            else
                wr_printf(w, "\t0x%" PRIx64 "\n", (uint64_t)e[i].session_id);
        }
    }
    VEC_DONE(&x->list);
}

/* A client can set a watch on any text, also on one that is no valid path. */
static void put_path_line(struct wr *w, const char *indent, struct buf path)
{
    wr_text(w, indent);
    escape_line(w, path);
    wr_u8(w, '\n');
}

struct dump_ephemerals {
    struct server *s;
    struct wr *w;
    size_t owners;
    struct arena arena;
};

static void dump_count_owner(void *data, int64_t session, size_t count)
{
    ((struct dump_ephemerals *)data)->owners++;
}

static void dump_path(void *data, const struct znode *n)
{
    struct dump_ephemerals *d = data;
    struct jstr path = znode_path(n, &d->arena);

    put_path_line(d->w, "\t", buf_of(path.p, (size_t)path.n));
    arena_reset(&d->arena);
}

static void dump_owner(void *data, int64_t session, size_t count)
{
    struct dump_ephemerals *d = data;

    wr_printf(d->w, "0x%" PRIx64 ":\n", (uint64_t)session);
    tree_each_ephemeral(d->s->tree, session, dump_path, d);
}

struct known_sessions {
    struct VEC(struct known_session {
        int64_t id;
        int32_t timeout_ms;
    }) list;
};

static void dump_know(void *data, int64_t id, int32_t timeout_ms)
{
    struct known_sessions *k = data;
    struct known_session e = { id, timeout_ms };

    VEC_PUSH(&k->list, e);
}

static int by_id(const void *a, const void *b)
{
    const struct known_session *x = a, *y = b;

    return (x->id > y->id) - (x->id < y->id);
}

/* A learner does not know when they expire. */
static void dump_known(struct server *s, struct wr *w)
{
    struct known_sessions k = { 0 };

    tree_each_session(s->tree, dump_know, &k);
    if (k.list.len > 0)
        qsort(k.list.items, k.list.len, sizeof(*k.list.items), by_id);
    wr_printf(w, "Global Sessions(%zu):\n", k.list.len);
    for (size_t i = 0; i < k.list.len; i++)
        wr_printf(w, "0x%" PRIx64 "\t%dms\n", (uint64_t)k.list.items[i].id, k.list.items[i].timeout_ms);
    VEC_DONE(&k.list);
}

/* In the shapes of the reference's four trackers. */
static void dump_sessions(struct server *s, struct wr *w)
{
    struct expiries x = { 0 };
    bool local = expires_local(s);

    if (local) {
        inspect_expiries(s, true, &x);
        dump_expiries(w, &x, "Local Session", false);
    }
    if (expires_global(s)) {
        inspect_expiries(s, false, &x);
        dump_expiries(w, &x, local ? "Global Session" : "Session", false);
    } else {
        dump_known(s, w);
    }
}

static void word_dump(struct server *s, struct wr *w)
{
    struct expiries x = { 0 };
    struct dump_ephemerals d = { .s = s, .w = w };

    wr_text(w, "SessionTracker dump:\n");
    dump_sessions(s, w);
    wr_text(w, "ephemeral nodes dump:\n");
    tree_each_ephemeral_owner(s->tree, dump_count_owner, &d);
    wr_printf(w, "Sessions with Ephemerals (%zu):\n", d.owners);
    tree_each_ephemeral_owner(s->tree, dump_owner, &d);
    wr_text(w, "Connections dump:\n");
    inspect_conn_expiries(s, &x);
    dump_expiries(w, &x, "Connections", true);
    arena_done(&d.arena);
}

/* ---- watches ---- */

static void word_wchs(struct server *s, struct wr *w)
{
    struct watch_summary sum;

    inspect_watch_summary(s, &sum);
    wr_printf(w, "%" PRIu64 " connections watching %" PRIu64 " paths\nTotal watches:%" PRIu64 "\n", sum.connections,
              sum.paths, sum.total);
}

static void watch_line(struct wr *w, const char *indent, const struct watch_pair *p, bool path)
{
    if (path)
        put_path_line(w, indent, buf_str(p->path));
    else
        wr_printf(w, "%s0x%" PRIx64 "\n", indent, (uint64_t)p->session_id);
}

static void word_watches(struct server *s, struct wr *w, bool by_path)
{
    struct watch_pairs x;

    inspect_watches(s, by_path, &x);
    for (size_t i = 0; i < x.len; i++) {
        if (watch_group_begins(&x, i, by_path))
            watch_line(w, "", &x.items[i], by_path);
        watch_line(w, "\t", &x.items[i], !by_path);
    }
    watch_pairs_done(&x);
    wr_u8(w, '\n');
}

/* Clients ask this before they connect. So a leader that refuses clients answers as if it did not
 * serve. */
static const char *isro(struct server *s)
{
    int role = atomic_load(&s->role);

    if ((s->peer && !atomic_load(&s->serving)) || (role == CORE_LEADER && !s->cfg->leader_serves))
        return "null";
    return role == CORE_READONLY ? "ro" : "rw";
}

void four_letter_answer(struct server *s, int word, struct wr *w)
{
    bool always = word == FOUR_ruok || word == FOUR_envi || word == FOUR_isro;

    ASSERT(four_letter_local(word) || server_thread == s);
    if (s->peer && !always && !atomic_load(&s->serving)) {
        wr_text(w, "This ZooKeeper instance is not currently serving requests\n");
        return;
    }
    switch ((enum four_letter)word) {
    case FOUR_ruok:
        wr_text(w, "imok");
        break;
    case FOUR_isro:
        wr_text(w, isro(s));
        break;
    case FOUR_envi:
        wr_text(w, "Environment:\n");
        inspect_environment(s, envi_line, w);
        break;
    case FOUR_conf:
        word_conf(s, w);
        break;
    case FOUR_dirs:
        wr_printf(w, "datadir_size: %" PRId64 "\nlogdir_size: %" PRId64 "\n", storage_dir_size(&s->storage, false),
                  storage_dir_size(&s->storage, true));
        break;
    case FOUR_srvr:
    case FOUR_stat:
        word_srvr(s, w, word == FOUR_stat);
        break;
    case FOUR_mntr:
        inspect_monitor(s, &(struct monitor){ .text = w });
        break;
    case FOUR_cons:
        inspect_conns(s, cons_line, w);
        wr_u8(w, '\n');
        break;
    case FOUR_crst:
        conn_stats_reset(s);
        wr_text(w, "Connection stats reset.\n");
        break;
    case FOUR_srst:
        stats_reset(s);
        wr_text(w, "Server stats reset.\n");
        break;
    case FOUR_dump:
        word_dump(s, w);
        break;
    case FOUR_wchs:
        word_wchs(s, w);
        break;
    case FOUR_wchc:
    case FOUR_wchp:
        word_watches(s, w, word == FOUR_wchp);
        break;
    case FOUR_COUNT:
        break;
    }
}
