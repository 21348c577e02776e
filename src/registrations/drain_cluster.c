/* drain_cluster.c - see drain_cluster.h. */
#include "drain_cluster.h"

#include "base/clock.h"
#include "base/process.h"
#include "base/str.h"
#include "client/inside.h"
#include "drain_query.h"
#include "registry/address.h"
#include "registry/drain.h"
#include "registry/progress.h"
#include "znodes/walk.h"

enum { ANSWER_WAIT_MS = 1500, ANSWER_POLL_MS = 20 };

static int cluster_result(const struct drain_cluster *c, int err, const char *path)
{
    return err == 0 ? 0 : failure_set(c->err, err, "%s", path);
}

void drain_cluster_init(struct drain_cluster *c, struct channel *ch, const char *base, struct failure *err)
{
    *c = (struct drain_cluster){ ch, err, x_strdup(base), x_asprintf("%s/" REGISTRY_DRAINS, base), .version = -1 };
    c->name = strrchr(c->base, '/') + 1;
}

void drain_cluster_done(struct drain_cluster *c)
{
    strmap_done(&c->records, rules_free);
    strs_done(&c->unreadable);
    acl_list_done(&c->acl);
    json_decref(c->answer);
    free(c->base);
    free(c->dir);
}

/* ---- reading ---- */

static void cluster_add_record(const char *path, const struct channel_reply *znode, void *data)
{
    struct drain_cluster *c = data;
    const char *host = strrchr(path, '/') + 1;
    struct rules read = { 0 };

    if (drains_decode(host, znode->data, &read) == 0)
        rules_free(strmap_set_s(&c->records, host, x_memdup(&read, sizeof(read))));
    else
        strs_add(&c->unreadable, host);
}

/* The version comes first, so a change during the reading makes it outdated. */
int drain_cluster_read_records(struct drain_cluster *c)
{
    struct strs children = { 0 }, hosts = { 0 };
    struct quoll_stat stat;
    size_t failed = 0;
    int err = channel_stat(c->ch, c->dir, &stat);

    strmap_done(&c->records, rules_free);
    strs_done(&c->unreadable);
    c->version = err == 0 ? stat.version : -1;
    err = cluster_result(c, err == 0 ? channel_list(c->ch, c->dir, &children) : err == QUOLL_NO_NODE ? 0 : err, c->dir);
    for (size_t i = 0; i < children.len; i++)
        if (children.items[i][strlen(c->dir) + 1] != '.')
            strs_add(&hosts, children.items[i]);
    for (size_t next = 0; err == 0 && next < hosts.len; next += failed + 1) {
        err = channel_get_all(c->ch, &(struct strs){ hosts.items + next, hosts.len - next }, cluster_add_record, c,
                              &failed);
        if (err != QUOLL_NO_AUTH) {
            err = cluster_result(c, err, c->dir);
            break;
        }
        strs_add(&c->unreadable, strrchr(hosts.items[next + failed], '/') + 1);
        err = 0;
    }
    strs_done(&children);
    strs_done(&hosts);
    return err;
}

static void cluster_count_sync(const char *path, const struct channel_reply *znode, void *data)
{
    struct drain_cluster *c = data;
    json_t *o = json_loadb(znode->data.p ? (const char *)znode->data.p : "", znode->data.n, 0, NULL);

    if (znode->stat.ephemeral_owner != 0) {
        c->syncs++;
        c->able_syncs += json_is_true(json_object_get(o, "drains"));
        c->old_syncs += !json_object_get(o, "drains");
    }
    json_decref(o);
}

int drain_cluster_read_syncs(struct drain_cluster *c)
{
    char *election = x_asprintf("%s/" REGISTRY_LEADER, c->base);
    struct strs candidates = { 0 };
    size_t failed;
    int err = channel_list(c->ch, election, &candidates);

    c->syncs = c->able_syncs = c->old_syncs = 0;
    err = cluster_result(c, err == 0 ? channel_get_all(c->ch, &candidates, cluster_count_sync, c, &failed) : err,
                         election);
    strs_done(&candidates);
    free(election);
    return err;
}

/* ---- writing ---- */

static int cluster_create(const struct drain_cluster *c, const char *path, const char *text,
                          enum quoll_create_mode mode)
{
    struct channel_reply *r = channel_reply_new(c->ch);
    int err = channel_wait(r, quoll_create(c->ch->client, path, text, strlen(text), c->acl.items, c->acl.len, mode, 0,
                                           channel_on_reply, r));

    channel_reply_free(r);
    return err == QUOLL_NODE_EXISTS ? 0 : err;
}

/* A writer of drains does not see the password hashes in the ACL. A record is never changed, so a writer only reads it,
 * and loses all access with its permissions on the parent. */
static int cluster_inherit_acl(struct drain_cluster *c, const char *parent, bool must_be_whole)
{
    struct channel_reply *r = channel_reply_new(c->ch);
    int err = channel_wait(r, quoll_get_acl(c->ch->client, parent, channel_on_reply, r));

    acl_list_done(&c->acl);
    for (size_t i = 0; i < r->acl_count; i++) {
        struct quoll_acl entry = r->acls[i];
        entry.perms &= must_be_whole || (entry.perms & QUOLL_PERM_ADMIN) ? QUOLL_PERM_ALL : QUOLL_PERM_READ;
        if (entry.perms && !client_acl_is_hidden(&entry))
            acl_list_append(&c->acl, &entry, 1);
    }
    if (err == 0 && (c->acl.len == 0 || (must_be_whole && c->acl.len < r->acl_count)))
        err = QUOLL_NO_AUTH;
    channel_reply_free(r);
    return err;
}

int drain_cluster_prepare(struct drain_cluster *c)
{
    int err = c->acl.len > 0 && c->version >= 0 ? 0 : cluster_inherit_acl(c, c->dir, false);

    if (err == QUOLL_NO_NODE && (err = cluster_inherit_acl(c, c->base, true)) == 0)
        err = cluster_create(c, c->dir, "", QUOLL_PERSISTENT);
    c->denied |= err == QUOLL_NO_AUTH;
    return cluster_result(c, c->denied ? 0 : err, c->dir);
}

/* ---- finding names ---- */

static int cluster_await_answer(struct drain_cluster *c, const char *question)
{
    char *path = x_asprintf("%s" QUERY_ANSWER_SUFFIX, question);
    int64_t end_ms = clock_mono_ms() + ANSWER_WAIT_MS;
    int err = QUOLL_NO_NODE;

    while (err == QUOLL_NO_NODE && clock_mono_ms() < end_ms) {
        channel_pause(c->ch, ANSWER_POLL_MS);
        struct channel_reply *r = channel_read(c->ch, CHANNEL_DATA, path);
        if ((err = r->err) == 0 && r->data.p)
            c->answer = json_loadb((const char *)r->data.p, r->data.n, 0, NULL);
        channel_reply_free(r);
    }
    free(path);
    return err == QUOLL_NO_NODE ? 0 : err;
}

int drain_cluster_ask(struct drain_cluster *c, const struct host_set *t)
{
    json_decref(c->answer);
    c->answer = NULL;
    int err = c->able_syncs > 0 && !c->denied ? drain_cluster_prepare(c) : 0;
    if (err != 0 || c->able_syncs == 0 || c->denied)
        return channel_may_retry(err) ? 0 : err;
    char *path = x_asprintf("%s/" QUERY_PREFIX "%016llx", c->dir, (unsigned long long)process_seed());
    char *text = format_text(json_pack("{s:o,s:s*}", "hosts", host_set_json(t), "id", t->id));
    err = cluster_create(c, path, text, QUOLL_EPHEMERAL);
    c->denied = err == QUOLL_NO_AUTH;
    err = err == 0 ? cluster_await_answer(c, path) : err;
    struct channel_reply *r = channel_reply_new(c->ch);
    if (!c->denied && err != QUOLL_OPERATION_TIMEOUT) /* otherwise it ends with the session */
        (void)channel_wait(r, quoll_delete(c->ch->client, path, -1, channel_on_reply, r));
    channel_reply_free(r);
    free(text);
    free(path);
    return cluster_result(c, c->denied || channel_may_retry(err) ? 0 : err, c->dir);
}

static bool cluster_slice_matches(struct buf data, const struct host_set *t)
{
    static const char member[] = "\"registration\"";
    struct slice *s;
    bool matches = false;

    if (data.n == 0 || !memmem(data.p, data.n, member, strlen(member)) ||
        slice_decode("slice", data.p, data.n, &s, NULL) < 0)
        return false;
    for (size_t i = 0; i < s->endpoint_count && s->port_count > 0; i++) {
        struct listed_endpoint e = listed_from_stored(&s->endpoints[i], s->ports, s->port_count);
        matches |= s->endpoints[i].registration && host_set_matches(t, &e);
        registration_free(e.of);
    }
    slice_free(s);
    return matches;
}

static int cluster_scan_namespace(const struct drain_cluster *c, const char *ns, const struct host_set *t,
                                  json_t *names)
{
    static const char alias[] = "\"" SYNC_REGISTERED_ALIAS "\"";
    struct walk *walk = walk_new(c->ch, ns, &(struct walk_options){ .data = true, .levels = 3 });
    const struct walk_node *n;
    bool is_alias = false;
    int err;

    while ((err = walk_next(walk, &n)) == 0 && n) {
        if (n->depth == 1)
            is_alias = n->data.n > 0 && memmem(n->data.p, n->data.n, alias, strlen(alias));
        if (n->depth < 2 || is_alias || !cluster_slice_matches(n->data, t))
            continue;
        char *name = x_asprintf("%.*s.%s", (int)strcspn(n->relative + 1, "/"), n->relative + 1, strrchr(ns, '/') + 1);
        json_object_set_new(names, name, json_true());
        free(name);
    }
    walk_free(walk);
    return cluster_result(c, err == QUOLL_NO_NODE ? 0 : err, ns);
}

int drain_cluster_scan(const struct drain_cluster *c, const struct host_set *t, json_t *names)
{
    struct strs children = { 0 };
    int err = cluster_result(c, channel_list(c->ch, c->base, &children), c->base);

    for (size_t i = 0; i < children.len && err == 0; i++)
        if (children.items[i][strlen(c->base) + 1] != '.')
            err = cluster_scan_namespace(c, children.items[i], t, names);
    strs_done(&children);
    return err;
}
