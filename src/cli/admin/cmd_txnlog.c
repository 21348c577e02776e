/* cmd_txnlog.c - quoll txnlog: the transaction logs of a data directory, without its server. */
#include <inttypes.h>
#include <stdio.h>
#include <unistd.h>

#include "base/clock.h"
#include "cli.h"
#include "storage/inspect.h"
#include "txn_text.h"
#include "zk.h"

static int64_t from, to = INT64_MAX, after = -1;
static char *znode, *output;

static const struct flag flags[] = {
    { "from", 0, FLAG_HEX, "ZXID", "print: the first transaction, hexadecimal (default: the first there is)", &from, 0,
      0 },
    { "to", 0, FLAG_HEX, "ZXID", "print: the last one (default: the last there is)", &to, 0, 0 },
    { "path", 0, FLAG_TEXT, "PATH", "print: only what made, changed or deleted this znode", &znode, 0, 0 },
    { "output", 'o', FLAG_TEXT, "FORMAT", "print: plain or json, one transaction a line (default: plain)", &output, 0,
      0 },
    { "after", 0, FLAG_HEX, "ZXID", "cut: the last transaction that stays, hexadecimal", &after, 0, 0 },
    { 0 },
};
static const struct flag *const groups[] = { log_flags, NULL };

static void txnlog_progress(void *data, const char *text)
{
    (void)data;
    progress("%s", text);
}

/* ---- print ---- */

static void print_txn(const struct txn_header *h, const struct txn_op *op, bool json, struct wr *line)
{
    progress_end();
    if (json) {
        print_json_line(txn_json(h, op));
        return;
    }
    wr_reset(line);
    txn_line(line, h, op);
    fwrite(line->p, 1, line->n, stdout);
    putchar('\n');
}

static int txnlog_print(const struct storage_config *cfg, const char *const *names, size_t count)
{
    static const char *const formats[] = { "plain", "json", NULL };
    int format = output_format(output, formats);
    struct txn_filter filter = { .path = jstr_of(znode) };
    struct txnlog_reader *r;
    struct failure err = { "" };
    struct txn_header h;
    struct buf txn;

    if (format < 0 || (znode && zk_check_path(znode) != EXIT_OK))
        return EXIT_USAGE;
    int rc = txnlog_reader_open_named(cfg, names, count, from, &r, &err);
    if (rc < 0)
        return complain(exit_code_of(rc), "%s", err.text);
    struct arena arena = arena_init();
    struct wr line = wr_init(0);
    int code = EXIT_OK;
    /* The reader of our pipe may have enough. */
    while (ferror(stdout) == 0 && (rc = txnlog_reader_next(r, &h, &txn, &err)) != 0) {
        if (rc == RC_CORRUPT) {
            code = complain(EXIT_FAILED, "%s", err.text);
            txnlog_reader_skip(r);
            continue;
        }
        if (rc < 0 || h.zxid > to)
            break;
        struct txn_op op;
        size_t len;
        arena_reset(&arena);
        struct rd body = rd_buf(txn);
        txn_header_read(&body, &arena, &h);
        if (tree_txn_decode(&h, buf_of(body.p, rd_left(&body)), &arena, &op, &len) < 0) {
            code = complain(EXIT_FAILED, "transaction 0x%" PRIx64 " cannot be decoded", (uint64_t)h.zxid);
            continue;
        }
        if (!znode || txn_filter_takes(&filter, &h, &op))
            print_txn(&h, &op, format == 1, &line);
        else
            progress("read up to zxid 0x%" PRIx64, (uint64_t)h.zxid);
    }
    progress_end();
    txnlog_reader_close(r);
    arena_done(&arena);
    wr_done(&line);
    return rc < 0 ? complain(exit_code_of(rc), "%s", err.text) : code;
}

/* ---- verify ---- */

static void print_file(void *data, const struct txnlog_file_report *r)
{
    char until[21];
    (void)data;
    progress_end();
    clock_rfc3339(r->last_ms, until);
    printf("%s: ", r->path);
    if (r->damaged)
        printf("DAMAGED at offset %" PRId64 ": %s; before it, ", r->end, r->why);
    if (r->txns > 0)
        printf("%" PRIu64 " transaction%s, 0x%" PRIx64 " to 0x%" PRIx64 ", until %s", r->txns, r->txns == 1 ? "" : "s",
               (uint64_t)r->first_zxid, (uint64_t)r->last_zxid, until);
    else
        printf("no transaction");
    if (r->why && !r->damaged)
        printf("; then a write that a crash left unfinished, at offset %" PRId64, r->end);
    putchar('\n');
}

static void print_gap(void *data, const struct txnlog_gap *g)
{
    (void)data;
    progress_end();
    printf("%s between 0x%" PRIx64 " and 0x%" PRIx64 "%s\n", g->covered ? "nothing" : "MISSING: the transactions",
           (uint64_t)g->after, (uint64_t)g->before, g->covered ? ", but a snapshot holds what was there" : "");
}

static int txnlog_check(const struct storage_config *cfg, const char *const *names, size_t count)
{
    struct failure err = { "" };
    const struct txnlog_findings findings = { .file = print_file, .gap = print_gap };
    int rc = txnlog_verify(cfg, names, count, &findings, (struct storage_teller){ txnlog_progress, NULL }, &err);

    progress_end();
    if (rc < 0)
        return complain(exit_code_of(rc), "%s", err.text);
    return rc > 0 ? complain(EXIT_FAILED, "not all transactions can be read: see the lines in capitals") : EXIT_OK;
}

/* ---- cut ---- */

static int txnlog_cut(struct storage_config cfg, const char *const *names, size_t count)
{
    struct failure err = { "" };
    char *name;

    if (after < 0)
        return complain(EXIT_USAGE, "cut needs --after ZXID: the last transaction that stays");
    if (count > 2)
        return complain(EXIT_USAGE, "cut takes one data directory, and its dataLogDir if it has one");
    cfg.data_dir = names[0];
    cfg.log_dir = count > 1 ? names[1] : NULL;
    for (size_t i = 0; i < count; i++) {
        char *inner = x_asprintf("%s/version-2", names[i]);
        bool there = access(inner, F_OK) == 0;
        free(inner);
        if (!there)
            return complain(EXIT_ACCESS, "%s is no data directory: it has no version-2", names[i]);
    }
    int rc = storage_lock(&cfg, &err);
    if (rc < 0)
        return complain(exit_code_of(rc), "%s%s", err.text, rc == RC_BUSY ? ": stop the server first" : "");
    /* Without its log a history would only seem to be cut. */
    struct txnlog_reader *r;
    rc = txnlog_reader_open_named(&cfg, &names[count - 1], 1, 0, &r, &err);
    if (rc < 0)
        return complain(exit_code_of(rc), "%s%s", err.text, count == 1 ? "; name its dataLogDir, too" : "");
    txnlog_reader_close(r);
    rc = storage_cut(&cfg, after, (struct storage_teller){ txnlog_progress, NULL }, &name, &err);
    progress_end();
    if (rc < 0)
        return complain(exit_code_of(rc), "%s%s", err.text, rc == RC_NOTFOUND ? "; nothing was changed" : "");
    printf("The history ends with 0x%" PRIx64 " now. What came after it is in\n  %s/%s\n", (uint64_t)after, names[0],
           name);
    if (count > 1)
        printf("  %s/%s\n", names[1], name);
    free(name);
    return EXIT_OK;
}

static int txnlog_run(int argc, char **argv)
{
    /* What a member of an ensemble leaves to its leader is not decided here. */
    struct storage_config cfg = { .vfs = vfs_posix(), .keep_orphans = true, .tree.extended_types = true };
    const char *const *names = (const char *const *)argv + 1;
    size_t count = (size_t)argc - 1;

    if (after >= 0 && strcmp(argv[0], "cut") != 0)
        return complain(EXIT_USAGE, "--after is for 'quoll txnlog cut'; --from and --to choose what is printed");
    if (strcmp(argv[0], "print") != 0 && (from != 0 || to != INT64_MAX || znode || output))
        return complain(EXIT_USAGE, "--from, --to, --path and --output are for 'quoll txnlog print'");
    if (strcmp(argv[0], "print") == 0)
        return txnlog_print(&cfg, names, count);
    if (strcmp(argv[0], "verify") == 0)
        return txnlog_check(&cfg, names, count);
    if (strcmp(argv[0], "cut") == 0)
        return txnlog_cut(cfg, names, count);
    return complain(EXIT_USAGE, "%s: print, verify or cut can stand here", argv[0]);
}

const struct command cmd_txnlog = {
    .name = "txnlog",
    .args = "print|verify|cut FILE|DIR...",
    .summary = "look into transaction logs, Apache's too, without a server",
    .text =
        "Reads transaction logs of Quoll or Apache ZooKeeper: files, or all those of a data directory. A server may be using them.\n\n"
        "'print' shows zxid, time, session, type and paths of each transaction; neither data nor ACLs. With --path it tells who changed a\n"
        "znode, and when.\n\n"
        "  quoll txnlog print /var/lib/zookeeper --path /app/config\n"
        "  quoll txnlog print /var/lib/zookeeper --from 100000000 -o json | jq 'select(.type == \"delete\")'\n\n"
        "'verify' reads everything, and ends with status 1 if a file is damaged or transactions are missing between two files.\n\n"
        "  quoll txnlog verify /var/lib/zookeeper/version-2/log.*\n\n"
        "'cut' takes the history behind a transaction off a stopped server, snapshots too, and keeps it in a directory beside version-2. A\n"
        "dataLogDir is named behind the data directory. In an ensemble the others still have what was cut, and bring it back: stop all, and\n"
        "cut all. Clients that have seen more are refused then; 'quoll snapshot restore --at' has them come back.\n\n"
        "  quoll txnlog cut /var/lib/zookeeper --after 0x100000003",
    .flags = flags,
    .groups = groups,
    .min_args = 2,
    .max_args = -1,
    .run = txnlog_run,
};
