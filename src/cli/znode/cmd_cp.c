/* cmd_cp.c - quoll cp, import and export: copies between ensembles and export files. */
#include "acl_argument.h"
#include "base/atomic_file.h"
#include "base/str.h"
#include "report.h"
#include "znodes/archive.h"
#include "znodes/change.h"

static bool recursive, dry_run, force, no_acl;
static char *acl_text;

static const struct flag cp_flags[] = {
    { "recursive", 'r', FLAG_BOOL, NULL, "copy all descendants too", &recursive, 0, 0 },
    /* The rest are the flags of import. */
    { "dry-run", 'n', FLAG_BOOL, NULL, "print the changes without making them", &dry_run, 0, 0 },
    { "force", 'f', FLAG_BOOL, NULL, "overwrite the data and the ACL of znodes that differ", &force, 0, 0 },
    { "acl", 0, FLAG_TEXT, "ACL",
      "give every znode this ACL, as for 'quoll acl set' (default: the ACL of its original)", &acl_text, 0, 0 },
    { 0 },
};
static const struct flag export_flags[] = {
    { "no-acl", 0, FLAG_BOOL, NULL, "leave out the ACLs; an import of the file then needs --acl", &no_acl, 0, 0 },
    { 0 },
};

/* ---- to a file ---- */

static int export_to_file(struct buf lines, void *file, struct failure *err)
{
    return atomic_file_add(file, lines, err);
}

static int export_to_stdout(struct buf lines, void *data, struct failure *err)
{
    progress_end();
    print_json_text(lines);
    return 0; /* the next wait notices a failure */
}

static int export_subtree(struct tool *t, const struct subtree *tree, const char *name)
{
    struct atomic_file file = { 0 };
    struct failure err;

    t->waivable = JOB_MASKED;
    t->waiver = "use 'quoll export --no-acl'";
    if (strcmp(name, "-") == 0)
        return report_result(t, archive_export(&t->job, tree, !no_acl, export_to_stdout, NULL));
    bool opened = atomic_file_locate(&file, name, ATOMIC_FILE_SECRET | ATOMIC_FILE_STREAM, &err) >= 0 &&
                  atomic_file_begin(&file, &err) >= 0;
    int code = opened ? report_result(t, archive_export(&t->job, tree, !no_acl, export_to_file, &file))
                      : complain(EXIT_ACCESS, "%s", err.text);
    if (code == EXIT_OK && t->stopped)
        code = EXIT_FAILED;
    if (code == EXIT_OK && atomic_file_commit(&file, &err) < 0)
        code = complain(EXIT_ACCESS, "%s", err.text);
    size_t exported = t->job.counts[JOB_CREATED];
    size_t skipped = t->job.counts[JOB_EPHEMERAL];
    if (code == EXIT_OK && !file.stream && t->json)
        report_json(json_pack("{s:I, s:I}", "exported", (json_int_t)exported, "ephemeral", (json_int_t)skipped));
    else if (code == EXIT_OK && !file.stream)
        report_line("%zu exported, %zu ephemeral left out", exported, skipped);
    atomic_file_done(&file);
    return code;
}

static int export_run(int argc, char **argv)
{
    struct tool t;
    struct subtree tree;
    int code = tool_begin(&t);

    if (code == EXIT_OK)
        code = tool_open_location(&t, argv[0], &tree);
    if (code == EXIT_OK)
        code = export_subtree(&t, &tree, argc > 1 ? argv[1] : "-");
    return tool_end(&t, code);
}

/* ---- to an ensemble ---- */

static const char *cp_chroot(const struct subtree *tree)
{
    return tree->chrooted ? zk_chroot() : "/";
}

/* Two connect strings may name the same ensemble, so the source is looked for through the target's connection. */
static bool cp_is_into_itself(const struct subtree *from, const struct subtree *to)
{
    char *outer = walk_join(cp_chroot(from), walk_relative("/", from->root));
    char *inner = walk_join(cp_chroot(to), walk_relative("/", to->root));
    bool inside = path_is_within(inner, outer) && strcmp(inner, outer) != 0;
    struct quoll_stat seen;

    if (inside && from->channel != to->channel) {
        /* A chroot hides what is above it, and then its own znode is compared. */
        const char *probe = path_is_within(outer, cp_chroot(to)) ? outer : cp_chroot(to);
        const char *here = walk_relative(cp_chroot(from), probe);
        const char *there = walk_relative(cp_chroot(to), probe);
        struct quoll_stat own;
        inside = channel_stat(from->channel, *here ? here : "/", &own) == 0 &&
                 channel_stat(to->channel, *there ? there : "/", &seen) == 0 && seen.czxid == own.czxid &&
                 seen.ctime == own.ctime && seen.pzxid == own.pzxid && seen.cversion == own.cversion;
    }
    free(outer);
    free(inner);
    return inside;
}

/* to NULL: a file. */
static int cp_check_source(struct tool *t, const struct subtree *from, const struct subtree *to)
{
    struct quoll_stat stat;
    int err = job_fail(&t->job, channel_stat(from->channel, from->root, &stat), from->channel, from->root);

    if (err)
        return report_result(t, err);
    if (stat.ephemeral_owner != 0)
        return complain(EXIT_FAILED, "cannot copy an ephemeral znode: %s", from->root);
    if (stat.num_children > 0 && !recursive)
        return complain(EXIT_FAILED, "znode has children: %s; add --recursive to copy them too", from->root);
    if (to && cp_is_into_itself(from, to))
        return complain(EXIT_USAGE, "cannot copy %s into itself: %s", from->root, to->root);
    return EXIT_OK;
}

static int cp_write(struct tool *t, const struct subtree *from, const struct subtree *to,
                    const struct copy_options *opt)
{
    t->waivable = JOB_MASKED;
    t->waiver = "give the copy its own --acl";
    t->job.dry_run = true;
    t->lists_changes = dry_run;
    int code = report_write_result(t, subtree_copy(&t->job, from, to, opt));
    if (code == EXIT_OK && !dry_run && report_changes(&t->job) > 0) {
        tool_arm(t);
        code = report_write_result(t, subtree_copy(&t->job, from, to, opt));
    }
    if (code != EXIT_OK)
        return code;
    t->job.dry_run = dry_run;
    report_summary(t,
                   (const enum job_event[]){ JOB_CREATED, JOB_UPDATED, JOB_UNCHANGED, JOB_EPHEMERAL, JOB_EVENT_COUNT });
    tool_warn_of_omissions(t, from);
    if (t->job.counts[JOB_UNVERIFIED] > 0)
        return complain(EXIT_FAILED,
                        "existing subtrees not checked: %zu; their ACLs do not let you read them; authenticate with "
                        "--auth to check them",
                        t->job.counts[JOB_UNVERIFIED]);
    return EXIT_OK;
}

static int cp_to_ensemble(struct tool *t, const struct subtree *from, const char *target)
{
    struct acl_list acl = { 0 };
    struct caller caller = { 0 };
    struct subtree to;

    if (from->archive && !archive_has_acls(from->archive) && !acl_text)
        return complain(EXIT_USAGE, "the export file has no ACLs; add --acl, such as --acl world:anyone:cdrwa");
    int code = acl_text ? acl_argument_parse(acl_text, true, &acl) : EXIT_OK;
    if (code == EXIT_OK)
        code = tool_open_location(t, target, &to);
    if (code == EXIT_OK && subtree_is_system(&to, to.root))
        code = tool_protect(&to, "write to");
    if (code == EXIT_OK && !from->archive)
        code = cp_check_source(t, from, &to);
    if (code == EXIT_OK)
        code = tool_require_parent(t, &to);
    if (code == EXIT_OK)
        code = acl_argument_resolve(t, &to, &acl, &caller);
    if (code == EXIT_OK)
        code = cp_write(t, from, &to, &(struct copy_options){ &caller, acl_text ? &acl : NULL, force });
    caller_done(&caller);
    acl_list_done(&acl);
    return code;
}

static int cp_run(int argc, char **argv)
{
    bool to_file = argv[1][0] == '@';
    struct tool t;
    struct subtree from;
    int code = tool_begin(&t);

    if (code == EXIT_OK && to_file && (argv[0][0] == '@' || dry_run || acl_text))
        code =
            complain(EXIT_USAGE, "a copy to a file needs an ensemble as its source, and takes no --dry-run or --acl");
    if (code == EXIT_OK)
        code = tool_open_source(&t, argv[0], &from);
    if (code == EXIT_OK && to_file)
        code = cp_check_source(&t, &from, NULL);
    if (code == EXIT_OK)
        code = to_file ? export_subtree(&t, &from, argv[1] + 1) : cp_to_ensemble(&t, &from, argv[1]);
    return tool_end(&t, code);
}

static int import_run(int argc, char **argv)
{
    struct tool t;
    struct subtree from;
    int code = tool_begin(&t);

    if (code == EXIT_OK)
        code = tool_open_file(&t, argv[0], &from);
    if (code == EXIT_OK)
        code = cp_to_ensemble(&t, &from, argc > 1 ? argv[1] : from.root);
    return tool_end(&t, code);
}

#define COPY_RULES                                                                                                \
    "Nothing is written if a znode of the target differs, unless --force is given, and nothing is ever deleted. " \
    "After an interruption, run the same command again."

const struct command cmd_cp = {
    .name = "cp",
    .args = "SOURCE TARGET",
    .summary = "copy a znode or a subtree, also between ensembles",
    .text = "Copies data and ACLs. SOURCE and TARGET are each a PATH, zk://HOST:PORT/PATH for another ensemble, or "
            "@FILE for an export file. TARGET is the path of the copy itself, not its parent. " COPY_RULES "\n\n"
            "Ephemeral znodes and /zookeeper are left out. Containers and TTL znodes become persistent. --auth and the "
            "TLS flags apply to both ensembles.\n\n"
            "  quoll cp -r /app /app-backup\n"
            "  quoll cp -r zk://old:2181/app zk://new:2181/app",
    .flags = cp_flags,
    .options = tool_output_flags,
    .groups = tool_groups,
    .min_args = 2,
    .max_args = 2,
    .run = cp_run,
};

const struct command cmd_export = {
    .name = "export",
    .args = "PATH [FILE]",
    .summary = "write a subtree to a JSON file",
    .text =
        "Writes the data and the ACLs of PATH and its descendants to FILE (default: standard output), one JSON "
        "object per line. FILE is replaced only by a complete export; a new one has mode 0600. Ephemeral znodes and "
        "/zookeeper are left out. An export is not a snapshot of one moment; for that, see 'quoll snapshot'.\n\n"
        "  quoll export /app app.jsonl",
    .flags = export_flags,
    .options = tool_output_flags,
    .groups = tool_groups,
    .min_args = 1,
    .max_args = 2,
    .run = export_run,
};

const struct command cmd_import = {
    .name = "import",
    .args = "FILE [PATH]",
    .summary = "create a subtree from an export file",
    .text = "Checks all of FILE (- for standard input), then creates its znodes at PATH (default: the path that was "
            "exported). " COPY_RULES "\n\n"
            "  quoll import app.jsonl --dry-run\n"
            "  quoll import app.jsonl /app-restored",
    .flags = cp_flags + 1,
    .options = tool_output_flags,
    .groups = tool_groups,
    .min_args = 1,
    .max_args = 2,
    .run = import_run,
};
