/* cmd_snapshot.c - quoll snapshot: the tree in a snapshot or a data directory, without a server. */
#include <inttypes.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/clock.h"
#include "backup.h"
#include "base/str.h"
#include "cli.h"
#include "client/stat.h"
#include "daemon/daemon.h"
#include "storage/inspect.h"
#include "tree/survey.h"
#include "txn_text.h"
#include "zk.h"

#define LARGEST 10 /* subtrees shown */

static char *output, *server_http, *moment;

static const struct flag flags[] = {
    { "output", 'o', FLAG_TEXT, "FORMAT", "info, diff: plain or json (default: plain)", &output, 0, 0 },
    { "at", 0, FLAG_TEXT, "ZXID|TIME",
      "a data directory as it was after this transaction (hexadecimal), or at this time (2026-12-17T19:22:11Z), as far back "
      "as its files go",
      &moment, 0, 0 },
    { "http", 0, FLAG_TEXT, "[https://]ADDR:PORT",
      "save: where the server has its AdminServer, or its --http-listen (default: " HTTP_LISTEN_DEFAULT "). "
      "Only with https:// do --tls-ca and its like count",
      &server_http, 0, 0 },
    { 0 },
};
static const struct flag *const groups[] = { auth_flags, tls_flags, log_flags, NULL };

/* What a person named, loaded. */
struct snapshot_source {
    const char *name;
    bool is_dir, no_log, cut_short; /* as in struct storage_recovered */
    struct tree *tree;
    int64_t zxid;
    int64_t snapshot_zxid; /* directories: what a server would begin with, and */
    uint64_t txns;         /* how many transactions it would add */
    uint64_t digest_mismatches;
    struct snapshot_facts facts; /* files */
};

static void tell_loading(void *data, const char *text)
{
    progress("%s: %s", (const char *)data, text);
}

static bool is_directory(const char *name)
{
    struct stat st;
    return stat(name, &st) == 0 && S_ISDIR(st.st_mode);
}

/* "/data/" and "/data/version-2" are "/data". Owned. */
static char *data_dir_of(const char *name)
{
    static const char inner[] = "/version-2";
    size_t n = strlen(name);
    while (n > 1 && name[n - 1] == '/')
        n--;
    char *dir = x_strndup(name, n);
    if (str_has_suffix(dir, inner) && n > strlen(inner))
        dir[n - strlen(inner)] = 0;
    else if (strcmp(dir, inner + 1) == 0)
        strcpy(dir, ".");
    return dir;
}

static struct storage_config source_config(char *data_dir, char *log_dir)
{
    return (struct storage_config){
        .vfs = vfs_posix(), .data_dir = data_dir, .log_dir = log_dir, .keep_orphans = true, .tree.extended_types = true
    };
}

/* --at: the last transaction that counts. */
static int moment_find(const struct storage_config *cfg, const char *when, int64_t *ret, struct failure *err)
{
    struct tm tm = { 0 };
    char *end = strptime(when, "%Y-%m-%dT%H:%M:%SZ", &tm);

    if (end && !*end)
        return storage_zxid_at(cfg, (int64_t)timegm(&tm) * 1000 + 999, ret, err); /* all of that second */
    *ret = (int64_t)strtoull(when, &end, 16);
    if (!*when || *end || *ret < 0)
        return failure_set(err, RC_INVAL, "--at: %s is no zxid, as 0x100000003, and no time, as 2026-12-17T19:22:11Z",
                           when);
    return 0;
}

/* log_name: the dataLogDir, or NULL. when: as --at, for directories; NULL: now. */
static int source_load(const char *name, const char *log_name, const char *when, struct snapshot_source *ret)
{
    struct snapshot_source s = { .name = name };
    struct storage_teller teller = { tell_loading, (void *)(uintptr_t)name };
    struct failure err = { "" };
    int rc;

    s.is_dir = is_directory(name);
    if (s.is_dir) {
        char *data_dir = data_dir_of(name), *log_dir = log_name ? data_dir_of(log_name) : NULL;
        struct storage_config cfg = source_config(data_dir, log_dir);
        struct storage_recovered r = { 0 };
        int64_t last = INT64_MAX;
        rc = when ? moment_find(&cfg, when, &last, &err) : 0;
        if (rc == 0)
            rc = storage_look(&cfg, last, teller, &r, &err);
        s.tree = r.tree;
        s.zxid = r.last_zxid;
        s.snapshot_zxid = r.snapshot_zxid;
        s.txns = r.txns_replayed;
        s.digest_mismatches = r.digest_mismatches;
        s.no_log = r.no_log;
        s.cut_short = r.cut_short;
        if (rc == 0 && r.cut_short)
            complain(EXIT_OK,
                     "%s ends with zxid 0x%" PRIx64 ", but its server has had later ones: the newest log is missing. "
                     "Is there a dataLogDir?",
                     name, (uint64_t)s.zxid);
        else if (rc == 0 && r.no_log)
            complain(EXIT_OK,
                     "%s has no transaction log: what came after the snapshot is not seen. Is there a dataLogDir?",
                     name);
        free(data_dir);
        free(log_dir);
    } else {
        struct storage_config cfg = source_config(NULL, NULL);
        rc = snapshot_look(&cfg, name, teller, &s.tree, &s.facts, &err);
        s.zxid = s.facts.zxid;
    }
    progress_end();
    if (rc < 0)
        return complain(exit_code_of(rc), "%s", err.text);
    *ret = s;
    return EXIT_OK;
}

/* ---- info ---- */

static int64_t newest_change_ms(const struct tree *t)
{
    int64_t newest = 0;
    for (const struct znode *n = NULL; (n = tree_next(t, n)) != NULL;) {
        struct zk_stat stat;
        znode_stat(t, n, &stat);
        newest = MAX(newest, stat.mtime);
    }
    return newest;
}

static void info_plain(const struct snapshot_source *s, const struct tree_stats *stats, int64_t changed_ms,
                       const struct tree_subtree *largest, size_t n)
{
    char changed[21];
    clock_rfc3339(changed_ms, changed);
    printf("zxid         0x%" PRIx64 "\n", (uint64_t)s->zxid);
    if (s->is_dir)
        printf("from         snapshot 0x%" PRIx64 " and %" PRIu64 " transactions behind it\n",
               (uint64_t)s->snapshot_zxid, s->txns);
    printf("last change  %s\n", changed_ms > 0 ? changed : "none");
    printf("znodes       %" PRIu64 "\n", stats->nodes);
    printf("ephemerals   %" PRIu64 "\n", stats->ephemerals);
    printf("sessions     %zu\n", tree_session_count(s->tree));
    printf("data         %" PRIu64 " bytes, with paths\n", stats->data_bytes);
    if (n > 0)
        printf("\nlargest subtrees, by the memory that they need:\n%12s %9s  PATH\n", "BYTES", "ZNODES");
    for (size_t i = 0; i < n; i++) {
        struct wr path = wr_init(0);
        path_text(&path, jstr_of(largest[i].path));
        printf("%12" PRIu64 " %9" PRIu64 "  %s\n", largest[i].bytes, largest[i].znodes, wr_cstr(&path));
        wr_done(&path);
    }
}

static void info_json(const struct snapshot_source *s, const struct tree_stats *stats, int64_t changed_ms,
                      const struct tree_subtree *largest, size_t n)
{
    json_t *list = json_array();
    for (size_t i = 0; i < n; i++)
        json_array_append_new(list, json_pack("{s:o, s:I, s:I}", "path", path_json(jstr_of(largest[i].path)), "znodes",
                                              (json_int_t)largest[i].znodes, "bytes", (json_int_t)largest[i].bytes));
    print_json(json_pack("{s:o, s:I, s:I, s:I, s:I, s:I, s:o}", "zxid", zk_hex_json(s->zxid), "changed",
                         (json_int_t)changed_ms, "znodes", (json_int_t)stats->nodes, "ephemerals",
                         (json_int_t)stats->ephemerals, "sessions", (json_int_t)tree_session_count(s->tree), "bytes",
                         (json_int_t)stats->data_bytes, "largest", list));
}

static int snapshot_info(const char *name, const char *log_name, bool json)
{
    struct snapshot_source s;
    struct tree_subtree largest[LARGEST];
    struct tree_stats stats;
    int code = source_load(name, log_name, moment, &s);
    if (code != EXIT_OK)
        return code;
    tree_stats(s.tree, &stats);
    size_t n = tree_largest(s.tree, largest, LARGEST);
    (json ? info_json : info_plain)(&s, &stats, newest_change_ms(s.tree), largest, n);
    for (size_t i = 0; i < n; i++)
        free(largest[i].path);
    tree_free(s.tree);
    return EXIT_OK;
}

/* ---- verify ---- */

static void print_report(void *data, const struct snapshot_report *r)
{
    static const char *const digests[] = {
        [SNAPSHOT_DIGEST_NONE] = "no digest",
        [SNAPSHOT_DIGEST_FUZZY] = "its digest can be compared with the log only",
        [SNAPSHOT_DIGEST_RIGHT] = "its digest fits",
        [SNAPSHOT_DIGEST_WRONG] = "its DIGEST DIFFERS",
    };
    (void)data;
    progress_end();
    if (r->damaged)
        printf("DAMAGED: %s\n", r->damaged); /* which names the file */
    else if (r->incomplete)
        printf("%s: incomplete, as a crash leaves it: servers pass it over\n", r->path);
    else
        printf("%s: %" PRIu64 " znodes, %s\n", r->path, r->znodes, digests[r->facts.digest]);
}

static int verify_dir(const char *name, const char *log_name)
{
    char *data_dir = data_dir_of(name);
    struct storage_config cfg = source_config(data_dir, NULL);
    struct storage_teller teller = { tell_loading, (void *)(uintptr_t)name };
    struct snapshot_source s;
    struct failure err = { "" };
    int damaged = snapshot_verify_all(&cfg, teller, print_report, NULL, &err);

    progress_end();
    free(data_dir);
    if (damaged < 0)
        return complain(exit_code_of(damaged), "%s", err.text);
    int code = source_load(name, log_name, moment, &s);
    if (code != EXIT_OK)
        return code;
    if (s.cut_short) { /* a server alone does not start */
        tree_free(s.tree);
        return EXIT_FAILED;
    }
    printf("A server starts with zxid 0x%" PRIx64 ": snapshot 0x%" PRIx64 " and %" PRIu64 " transactions behind it\n",
           (uint64_t)s.zxid, (uint64_t)s.snapshot_zxid, s.txns);
    tree_free(s.tree);
    if (s.digest_mismatches > 0)
        return complain(EXIT_FAILED, "the tree differs from %" PRIu64 " digests that the server logged",
                        s.digest_mismatches);
    return damaged > 0 ? complain(EXIT_FAILED, "%d of the snapshots cannot be used", damaged) : EXIT_OK;
}

static int snapshot_verify(const char *name, const char *log_name)
{
    struct snapshot_source s;
    struct tree_stats stats;

    if (is_directory(name))
        return verify_dir(name, log_name);
    int code = source_load(name, NULL, moment, &s);
    if (code != EXIT_OK)
        return code;
    tree_stats(s.tree, &stats);
    struct snapshot_report r = { .path = name, .facts = s.facts, .znodes = stats.nodes };
    print_report(NULL, &r);
    tree_free(s.tree);
    return s.facts.digest == SNAPSHOT_DIGEST_WRONG ? EXIT_FAILED : EXIT_OK;
}

/* ---- diff ---- */

struct diff_line {
    char *path;
    enum tree_change change;
    char what[40]; /* of a change: "data, acl" */
};
struct diff_lines VEC(struct diff_line);

static void diff_add(void *data, const struct tree_difference *d)
{
    struct diff_lines *lines = data;
    struct diff_line l = { .path = x_strndup(d->path.p, (size_t)d->path.n), .change = d->change };
    const char *what[] = { d->recreated ? "recreated" : NULL, d->data ? "data" : NULL, d->rewritten ? "version" : NULL,
                           d->acl ? "acl" : NULL };
    size_t n = 0;
    for (size_t i = 0; i < ARRAY_LEN(what); i++)
        if (what[i])
            n += (size_t)snprintf(l.what + n, sizeof(l.what) - n, "%s%s", n > 0 ? ", " : "", what[i]); /* fits */
    VEC_PUSH(lines, l);
}

static int diff_by_path(const void *a, const void *b)
{
    return strcmp(((const struct diff_line *)a)->path, ((const struct diff_line *)b)->path);
}

static void diff_print(const struct diff_line *l, bool json)
{
    static const char *const names[] = { "added", "removed", "changed" };
    if (json) {
        print_json_line(json_pack("{s:o, s:s, s:s*}", "path", path_json(jstr_of(l->path)), "change", names[l->change],
                                  "what", *l->what ? l->what : NULL));
        return;
    }
    struct wr w = wr_init(0);
    path_text(&w, jstr_of(l->path));
    printf("%c %s%s%s\n", "+-~"[l->change], wr_cstr(&w), *l -> what ? "  " : "", l->what);
    wr_done(&w);
}

/* new_name NULL: what has changed since --at. */
static int snapshot_diff(const char *old_name, const char *new_name, bool json)
{
    struct snapshot_source a, b;
    struct diff_lines lines = { 0 };
    int code = source_load(old_name, NULL, moment, &a);
    if (code != EXIT_OK)
        return code;
    code = source_load(new_name ? new_name : old_name, NULL, new_name ? moment : NULL, &b);
    if (code == EXIT_OK) {
        tree_compare(a.tree, b.tree, diff_add, &lines);
        tree_free(b.tree);
    }
    tree_free(a.tree);
    if (lines.len > 1)
        qsort(lines.items, lines.len, sizeof(*lines.items), diff_by_path);
    for (size_t i = 0; i < lines.len; i++) {
        diff_print(&lines.items[i], json);
        free(lines.items[i].path);
    }
    VEC_DONE(&lines);
    return code;
}

/* ---- export ---- */

/* As 'quoll get --output json' shows a znode. */
static json_t *znode_json(const struct tree *t, const struct znode *n, struct arena *a)
{
    struct zk_stat s;
    struct jbuf data = znode_data(n);
    znode_stat(t, n, &s);
    struct quoll_stat stat = quoll_stat_of(&s);
    return json_pack("{s:o, s:o, s:o}", "path", path_json(znode_path(n, a)), "data",
                     zk_data_json(data.p, data.p ? (size_t)data.n : 0), "stat", zk_stat_json(&stat));
}

static int snapshot_export(const char *name, const char *log_name)
{
    struct snapshot_source s;
    struct tree_stats stats;
    uint64_t done = 0;
    int code = source_load(name, log_name, moment, &s);
    if (code != EXIT_OK)
        return code;
    struct arena arena = arena_init();
    bool to_terminal = isatty(STDOUT_FILENO);
    tree_stats(s.tree, &stats);
    /* The reader of our pipe may have enough. */
    for (const struct znode *n = NULL; (n = tree_next(s.tree, n)) != NULL && ferror(stdout) == 0;) {
        arena_reset(&arena);
        print_json_line(znode_json(s.tree, n, &arena));
        if (!to_terminal && ++done % 1024 == 0)
            progress("%" PRIu64 " of %" PRIu64 " znodes", done, stats.nodes);
    }
    progress_end();
    arena_done(&arena);
    tree_free(s.tree);
    return EXIT_OK;
}

/* ---- restore ---- */

/* Is this the tree of one moment? */
static int restore_check(const struct snapshot_source *s)
{
    if (s->digest_mismatches > 0 || (!s->is_dir && s->facts.digest == SNAPSHOT_DIGEST_WRONG))
        return complain(EXIT_FAILED, "%s: the tree differs from its digest; nothing was restored", s->name);
    if (s->cut_short)
        return complain(EXIT_FAILED, "nothing was restored. If that log is lost, --at 0x%" PRIx64 " restores the rest",
                        (uint64_t)s->zxid);
    if (s->no_log)
        return complain(EXIT_FAILED,
                        "nothing was restored. A backup is restored by its own name, not by its directory's");
    if (!s->is_dir && s->facts.digest == SNAPSHOT_DIGEST_FUZZY)
        return complain(
            EXIT_FAILED,
            "%s was written while the tree changed, and is whole only with the log behind it: name the data "
            "directory that it comes from, or a copy of all of it",
            s->name);
    if (!s->is_dir && s->facts.digest == SNAPSHOT_DIGEST_NONE)
        complain(
            EXIT_OK,
            "%s has no digest, so nothing shows whether the tree changed while it was written. What 'quoll snapshot "
            "save' wrote is whole; any other snapshot is so only with the log behind it: then restore the data "
            "directory that it comes from",
            s->name);
    return EXIT_OK;
}

static void restore_report(const struct snapshot_source *s, const char *dir, int64_t changed_ms, size_t sessions,
                           size_t ephemerals)
{
    char changed[21];
    struct tree_stats stats;

    clock_rfc3339(changed_ms, changed);
    tree_stats(s->tree, &stats);
    printf("%s holds %" PRIu64 " znodes, as they were at zxid 0x%" PRIx64 "; the last change was at %s.\n", dir,
           stats.nodes, (uint64_t)s->zxid, changed_ms > 0 ? changed : "no known time");
    printf("Its zxids go on from 0x%" PRIx64 ", above all that clients have seen: they reconnect by themselves.\n",
           (uint64_t)tree_last_zxid(s->tree));
    printf(
        "All sessions have ended (%zu), with their ephemeral znodes (%zu). What was written later is gone, and versions\n"
        "and sequence numbers given out since then are given out again.\n",
        sessions, ephemerals);
    puts("Start this server. Other members copy it: start them with empty data directories.");
}

static int snapshot_restore(const char *name, const char *target)
{
    struct snapshot_source s;
    struct failure err = { "" };
    size_t ephemerals = 0;
    int code = source_load(name, NULL, moment, &s);

    if (code != EXIT_OK)
        return code;
    char *dir = data_dir_of(target);
    struct storage_config cfg = source_config(dir, NULL);
    code = restore_check(&s);
    if (code == EXIT_OK) {
        int64_t changed_ms = newest_change_ms(s.tree);
        size_t sessions = tree_session_count(s.tree);
        int rc = storage_lock(&cfg, &err);
        if (rc == 0)
            rc = storage_restore(&cfg, s.tree, clock_wall_ms(), &ephemerals, &err);
        if (rc == RC_EXISTS)
            code = complain(EXIT_ACCESS, "%s. Move version-2 and members out of %s first", err.text, dir);
        else if (rc < 0)
            code = complain(exit_code_of(rc), "%s", err.text);
        else
            restore_report(&s, dir, changed_ms, sessions, ephemerals);
    }
    free(dir);
    tree_free(s.tree);
    return code;
}

/* Is there something that --at can mean? */
static bool may_be_past(const char *what, const char *first, const char *second)
{
    if (strcmp(what, "diff") == 0)
        return is_directory(first) || (second && is_directory(second));
    return strcmp(what, "verify") != 0 && is_directory(first);
}

static int snapshot_run(int argc, char **argv)
{
    static const char *const formats[] = { "plain", "json", NULL };
    int format = output_format(output, formats);
    const char *what = argv[0], *first = argv[1], *second = argc > 2 ? argv[2] : NULL;

    if (format < 0)
        return EXIT_USAGE;
    if (strcmp(what, "save") == 0)
        return second ? complain(EXIT_USAGE, "save takes one file")
                      : backup_save(server_http ? server_http : HTTP_LISTEN_DEFAULT, first);
    if (server_http)
        return complain(EXIT_USAGE, "--http is for 'quoll snapshot save'");
    if (moment && !may_be_past(what, first, second))
        return complain(EXIT_USAGE, "--at is for data directories, which have a past, and not for verify");
    if (strcmp(what, "restore") == 0)
        return second ? snapshot_restore(first, second)
                      : complain(EXIT_USAGE, "restore needs two: the backup, and an empty data directory");
    if (strcmp(what, "diff") == 0)
        return second || moment ? snapshot_diff(first, second, format == 1)
                                : complain(EXIT_USAGE, "diff needs two, the old one and the new one; or --at");
    if (second && !is_directory(second))
        return complain(EXIT_USAGE, "%s is no directory: only the dataLogDir of the first can stand here", second);
    if (strcmp(what, "info") == 0)
        return snapshot_info(first, second, format == 1);
    if (strcmp(what, "verify") == 0)
        return snapshot_verify(first, second);
    if (strcmp(what, "export") == 0)
        return snapshot_export(first, second);
    return complain(EXIT_USAGE, "%s: save, restore, info, verify, diff or export can stand here", what);
}

const struct command cmd_snapshot = {
    .name = "snapshot",
    .args = "save|restore|info|verify|diff|export FILE|DIR [FILE|DIR]",
    .summary = "back up a running server, restore; look into snapshots and data directories",
    .text =
        "'save' writes all that a running server holds into a file: its state at one zxid, while writes go on. The file gets its name once\n"
        "it has been read and checked. Who asks must be allowed to read every znode, as the superuser is.\n\n"
        "  QUOLL_AUTH=digest:super:secret quoll snapshot save /backup/zk-monday --http https://zk1:8080\n\n"
        "'restore' puts that file into the empty data directory of a server that is not running, alone or the first of an ensemble. All\n"
        "sessions and their ephemeral znodes end; clients connect again by themselves.\n\n"
        "  quoll snapshot restore /backup/zk-monday /var/lib/zookeeper\n\n"
        "The others read a snapshot of Quoll or Apache ZooKeeper, compressed or not; or a data directory, whose tree is what a server would\n"
        "start with: the newest good snapshot and the log behind it. Nothing is changed, and a server may be using it. The whole tree is held\n"
        "in memory. A dataLogDir is named behind the data directory. --at shows the directory as it was.\n\n"
        "  quoll snapshot info /var/lib/zookeeper                   # zxid, counts, sizes, the largest subtrees\n"
        "  quoll snapshot verify /var/lib/zookeeper                 # status 1 if a file is damaged, or no server would start\n"
        "  quoll snapshot diff /backup/snapshot.97 /var/lib/zookeeper        # + added, - removed, ~ changed\n"
        "  quoll snapshot diff /var/lib/zookeeper --at 2026-12-17T19:00:00Z  # what has changed since\n"
        "  quoll snapshot export /backup/snapshot.97 | jq -r .path           # a znode a line, as 'quoll get -o json'",
    .flags = flags,
    .groups = groups,
    .min_args = 2,
    .max_args = 3,
    .run = snapshot_run,
};
