/* backup_series.c - see backup_series.h. */
#include "backup_series.h"

#include <dirent.h>
#include <errno.h>
#include <sys/random.h>
#include <time.h>
#include <unistd.h>

#include "backup.h"
#include "base/str.h"
#include "cli.h"
#include "storage/inspect.h"

#define NAME_START      "quoll-%Y%m%dT%H%M%SZ"
#define NAME_START_SIZE sizeof("quoll-20261226T120000Z")
#define NAME_END        ".snapshot"
#define TAG_SIZE        sizeof("-3fa9c1d2")

struct backup_file {
    char *path;
    char tag[TAG_SIZE]; /* "" in the first series */
    int64_t taken_ms;
};
struct backup_files VEC(struct backup_file);

/* ---- the directory ---- */

static bool parse_backup_name(const char *name, struct backup_file *ret)
{
    struct tm tm = { 0 };
    const char *rest = strptime(name, NAME_START, &tm);

    if (rest != name + NAME_START_SIZE - 1)
        return false;
    size_t tag_len = *rest == '-' && strspn(rest + 1, "0123456789abcdef") == TAG_SIZE - 2 ? TAG_SIZE - 1 : 0;
    *ret = (struct backup_file){ .taken_ms = (int64_t)timegm(&tm) * 1000 };
    memcpy(ret->tag, rest, tag_len);
    return strcmp(rest + tag_len, NAME_END) == 0;
}

/* The newest first. False: errno says why the directory cannot be read. */
static bool list_backups(const char *dir, struct backup_files *ret)
{
    struct dirent **entries;
    int count = scandir(dir, &entries, NULL, alphasort);

    if (count < 0)
        return false;
    for (int i = count - 1; i >= 0; i--) {
        struct backup_file file;

        if (parse_backup_name(entries[i]->d_name, &file)) {
            file.path = x_asprintf("%s/%s", dir, entries[i]->d_name);
            VEC_PUSH(ret, file);
        }
        free(entries[i]);
    }
    free((void *)entries);
    return true;
}

static void backup_files_done(struct backup_files *files)
{
    for (size_t i = 0; i < files->len; i++)
        free(files->items[i].path);
    VEC_DONE(files);
}

void backup_series_list(const char *dir, struct strs *ret)
{
    struct backup_files files = { 0 };

    (void)list_backups(dir, &files);
    for (size_t i = 0; i < files.len; i++)
        strs_add(ret, files.items[i].path);
    backup_files_done(&files);
}

static bool is_newest_of_series(const struct backup_files *files, size_t index)
{
    for (size_t i = 0; i < index; i++)
        if (strcmp(files->items[i].tag, files->items[index].tag) == 0)
            return false;
    return true;
}

/* ---- whose backup a file is ---- */

static int read_lineage(const struct backup_file *file, struct lineage **ret)
{
    const struct storage_config cfg = { .vfs = vfs_posix(), .keep_orphans = true, .tree.extended_types = true };
    struct snapshot_facts facts;
    struct failure ignored;
    struct tree *t;
    int rc = snapshot_look(&cfg, file->path, (struct storage_teller){ 0 }, &t, &facts, &ignored);

    if (rc < 0)
        return rc;
    *ret = lineage_new(t, &facts, file->taken_ms);
    tree_free(t);
    return 0;
}

enum origin {
    ORIGIN_SAME,
    ORIGIN_POSSIBLY_SAME,
    ORIGIN_REPLACED, /* the same servers before a restore or a forced recovery */
    ORIGIN_OTHER,
    ORIGIN_UNREADABLE, /* such as another user's */
    ORIGIN_CORRUPT,
};

static enum origin origin_of(const struct backup_file *file, const struct lineage *later)
{
    static const enum origin origins[] = { [KINSHIP_NONE] = ORIGIN_OTHER,
                                           [KINSHIP_REPLACED] = ORIGIN_REPLACED,
                                           [KINSHIP_POSSIBLE] = ORIGIN_POSSIBLY_SAME,
                                           [KINSHIP_PROVEN] = ORIGIN_SAME };
    struct lineage *earlier;
    int rc = read_lineage(file, &earlier);

    if (rc < 0)
        return rc == RC_CORRUPT ? ORIGIN_CORRUPT : ORIGIN_UNREADABLE;
    enum kinship kinship = lineage_compare(earlier, later);
    lineage_free(earlier);
    return origins[kinship];
}

/* The newest readable and intact backup of a series decides. */
static enum origin origin_of_series(const struct backup_files *files, const char *tag, const struct lineage *later)
{
    bool unreadable = false;

    for (size_t i = 0; i < files->len; i++) {
        if (strcmp(files->items[i].tag, tag) != 0)
            continue;
        enum origin origin = origin_of(&files->items[i], later);
        if (origin != ORIGIN_CORRUPT && origin != ORIGIN_UNREADABLE)
            return origin;
        unreadable |= origin == ORIGIN_UNREADABLE;
    }
    return unreadable ? ORIGIN_UNREADABLE : ORIGIN_CORRUPT;
}

/* ---- restoring ---- */

/* Appends the backups that make the newest one an uncertain choice. Earlier releases wrote the backups of all ensembles
 * under plain names: their schedules alternate, or one follows the other, so the second and the oldest are checked. */
static void list_rivals(const struct backup_files *files, struct wr *w)
{
    struct lineage *newest = NULL;

    if (files->len > 1)
        (void)read_lineage(&files->items[0], &newest); /* the restore reports a failure */
    for (size_t i = 1; i < files->len; i++) {
        bool other_series = is_newest_of_series(files, i);

        if (!other_series && (w->n > 0 || (i != 1 && i != files->len - 1)))
            continue;
        enum origin origin = newest ? origin_of(&files->items[i], newest) : ORIGIN_UNREADABLE;
        if (origin == ORIGIN_REPLACED)
            print_warning("ignoring a backup from before a restore or forced recovery: %s", files->items[i].path);
        else if (other_series || origin == ORIGIN_OTHER)
            wr_printf(w, ", %s", files->items[i].path);
    }
    lineage_free(newest);
}

int backup_series_newest(const char *dir, char **ret)
{
    struct backup_files files = { 0 };
    struct wr others = wr_init(0);
    int code = EXIT_OK;

    *ret = NULL;
    if (!list_backups(dir, &files) || files.len == 0)
        return EXIT_OK;
    list_rivals(&files, &others);
    if (others.n > 0)
        code = complain(EXIT_USAGE,
                        "backups of several ensembles in %s: %s%s. Name the file to restore (with the Helm chart, in "
                        "restore.path); 'quoll snapshot info FILE' describes a backup",
                        dir, files.items[0].path, wr_cstr(&others));
    else
        *ret = x_strdup(files.items[0].path);
    wr_done(&others);
    backup_files_done(&files);
    return code;
}

/* ---- saving ---- */

struct series_save {
    const char *dir;
    char name_start[NAME_START_SIZE], tag[TAG_SIZE];
    struct backup_files old;
    int list_errno; /* 0: `old` is complete */
    struct lineage *lineage;
    char *path;
};

static void choose_series(struct series_save *s)
{
    const char *match = NULL;
    enum origin origin = ORIGIN_OTHER;
    bool plain_is_taken = false;
    uint32_t random = 0;

    for (size_t i = 0; i < s->old.len && origin != ORIGIN_SAME; i++) {
        const char *tag = s->old.items[i].tag;

        if (!is_newest_of_series(&s->old, i))
            continue;
        origin = origin_of_series(&s->old, tag, s->lineage);
        bool would_replace = str_has_prefix(strrchr(s->old.items[i].path, '/') + 1, s->name_start);
        if (origin == ORIGIN_SAME || (origin == ORIGIN_POSSIBLY_SAME && !match && !would_replace))
            match = tag;
        plain_is_taken |= !*tag && origin != ORIGIN_CORRUPT;
    }
    if (match)
        memcpy(s->tag, match, TAG_SIZE);
    if (match || !plain_is_taken)
        return;
    ssize_t got = getrandom(&random, sizeof(random), 0);
    ASSERT(got == sizeof(random));
    (void)snprintf(s->tag, sizeof(s->tag), "-%08x", random); /* fits */
    print_warning("starting a new series of backups: those in %s come from another ensemble or from before a restore. "
                  "They are kept until you delete them",
                  s->dir);
}

static const char *name_backup(void *data, struct lineage *lineage)
{
    struct series_save *s = data;

    s->lineage = lineage;
    s->list_errno = list_backups(s->dir, &s->old) ? 0 : errno;
    choose_series(s);
    s->path = x_asprintf("%s/%s%s" NAME_END, s->dir, s->name_start, s->tag);
    return s->path;
}

/* Only intact backups of the same origin count toward `keep`. The new backup stays even if the clock was set back and
 * others look newer. */
static int prune_series(const struct series_save *s, int64_t keep)
{
    static const char *const reasons[] = {
        [ORIGIN_POSSIBLY_SAME] = "shares neither an ID nor a znode with the new one",
        [ORIGIN_REPLACED] = "comes from before a restore",
        [ORIGIN_OTHER] = "comes from another ensemble or from before a restore",
        [ORIGIN_UNREADABLE] = "cannot be read",
        [ORIGIN_CORRUPT] = "is corrupt, so its origin is unknown",
    };
    int64_t kept = 1;
    int code = EXIT_OK;

    if (s->list_errno)
        return complain(EXIT_ACCESS, "cannot list the old backups in %s: %s", s->dir, strerror(s->list_errno));
    if ((int64_t)s->old.len < keep)
        return EXIT_OK;
    for (size_t i = 0; i < s->old.len; i++) {
        const struct backup_file *file = &s->old.items[i];

        if (strcmp(file->tag, s->tag) != 0 || strcmp(file->path, s->path) == 0)
            continue;
        enum origin origin = origin_of(file, s->lineage);
        if (origin != ORIGIN_SAME)
            print_warning("keeping an old backup: %s %s; delete it when you no longer need it", file->path,
                          reasons[origin]);
        else if (kept++ >= keep && unlink(file->path) < 0 && errno != ENOENT)
            code = complain(EXIT_ACCESS, "cannot remove the old backup %s: %s", file->path, strerror(errno));
    }
    return code;
}

int backup_series_save(const char *address, const char *dir, int64_t keep)
{
    struct series_save s = { .dir = dir };
    time_t now = time(NULL);
    struct tm tm;

    if (!gmtime_r(&now, &tm) || strftime(s.name_start, sizeof(s.name_start), NAME_START, &tm) == 0)
        return complain(EXIT_FAILED, "cannot name the backup: the system clock is out of range");
    char *plain = x_asprintf("%s/%s" NAME_END, dir, s.name_start);
    int code = backup_save(address, plain, &(struct backup_namer){ name_backup, &s });
    if (code == EXIT_OK && keep > 0)
        code = prune_series(&s, keep);
    backup_files_done(&s.old);
    lineage_free(s.lineage);
    free(s.path);
    free(plain);
    return code;
}
