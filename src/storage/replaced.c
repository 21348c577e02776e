/* replaced.c - see replaced.h. */
#include "storage/replaced.h"

#include "base/log.h"
#include "base/str.h"
#include "storage/vfs_text.h"
#include "storage_internal.h"

#define LIFETIME_MS (REPLACED_DAYS * INT64_C(86400000))
#define LOG_RESERVE (INT64_C(16) << 20) /* twice what the log grows between two checks of the free space */
#define NEGLIGIBLE  (64 << 10)          /* bytes: deleting so few would not save a server */

struct copy {
    const struct storage_config *live;
    struct storage_config files; /* the copy as a data directory */
    char *top[2], *record;       /* top: in dataDir and in dataLogDir */
};

static struct copy copy_of(const struct storage_config *cfg)
{
    struct copy c = { .live = cfg };

    c.top[0] = x_asprintf("%s/" REPLACED_DIR, cfg->data_dir);
    c.top[1] = x_asprintf("%s/" REPLACED_DIR, storage_dirs_differ(cfg) ? cfg->log_dir : cfg->data_dir);
    c.record = x_asprintf("%s/record", c.top[0]);
    c.files = (struct storage_config){ .vfs = cfg->vfs, .data_dir = c.top[0], .log_dir = c.top[1] };
    return c;
}

static void copy_done(struct copy *c)
{
    free(c->top[0]);
    free(c->top[1]);
    free(c->record);
}

/* ---- the record ---- */

/* All zeros if the copy is missing or incomplete. */
static struct replaced record_read(const struct copy *c)
{
    int64_t field[5] = { 0 };
    size_t count = 0;
    struct failure ignored;
    struct textfile text;

    if (vfs_read_text(c->live->vfs, "record", c->record, 0, &text, &ignored) < 0)
        return (struct replaced){ 0 };
    char **words = str_split(text.text, " \n", NULL);
    while (count < ARRAY_LEN(field) && words[count] && str_to_i64(words[count], 0, INT64_MAX, &field[count]) == 0)
        count++;
    str_split_free(words);
    free(text.text);
    if (count < ARRAY_LEN(field) || field[0] != 1)
        return (struct replaced){ 0 };
    return (struct replaced){ field[1], field[2], field[3], field[4] != 0 };
}

static int record_write(const struct copy *c, struct replaced data, struct failure *err)
{
    const struct vfs *vfs = c->live->vfs;
    char *line = x_asprintf("1 %lld %lld %lld %d\n", (long long)data.wall_ms, (long long)data.epoch,
                            (long long)data.zxid, data.suspect);
    struct vfs_file *f;
    int rc = vfs->open(vfs->ctx, c->record, VFS_WRITE | VFS_CREATE | VFS_TRUNCATE, &f);

    if (rc == 0) {
        rc = vfs->write_at(f, line, strlen(line), 0);
        if (rc == 0)
            rc = vfs->sync(f);
        vfs->close(f);
    }
    if (rc == 0)
        rc = vfs->sync_dir(vfs->ctx, c->top[0]);
    free(line);
    return rc < 0 ? storage_fail_io(err, rc, "write", c->record) : 0;
}

/* ---- deleting ---- */

static int copy_delete_files(const struct copy *c, bool logs, struct failure *err)
{
    const struct vfs *vfs = c->live->vfs;
    char *dir = storage_dir(&c->files, logs);
    struct zxid_files files = { 0 };
    int rc = storage_list(vfs, dir, logs, &files, err);

    if (rc == 0)
        rc = storage_remove_files(vfs, &files, files.len, dir, err);
    if (vfs->rmdir && vfs->rmdir(vfs->ctx, dir) == 0) /* it fails if other files remain */
        (void)vfs->rmdir(vfs->ctx, c->top[logs]);
    zxid_files_done(&files);
    free(dir);
    return MIN(rc, 0);
}

static int copy_delete(const struct copy *c, struct failure *err)
{
    const struct vfs *vfs = c->live->vfs;
    int rc = vfs->remove(vfs->ctx, c->record);

    if (rc == 0)
        rc = vfs->sync_dir(vfs->ctx, c->top[0]);
    if (rc < 0 && rc != RC_NOTFOUND)
        return storage_fail_io(err, rc, "remove", c->record);
    rc = copy_delete_files(c, false, err);
    return rc < 0 ? rc : copy_delete_files(c, true, err);
}

/* Has a disk less free space than `size`, two snapshots and a reserve for the log? */
static bool lacks_room(const struct storage_config *cfg, struct storage_usage size, int64_t snapshot_bytes)
{
    int64_t needs[2] = { size.snapshots + 2 * snapshot_bytes, size.logs + LOG_RESERVE };

    for (int logs = 0; logs < 2; logs++) {
        int64_t room = storage_free_bytes(cfg, logs);

        if (room >= 0 && room < (storage_shares_disk(cfg) ? needs[0] + needs[1] : needs[logs]))
            return true;
    }
    return false;
}

/* NULL: the copy stays. A suspect one stays for as long as possible. */
static const char *copy_end_cause(const struct copy *c, struct replaced data, int64_t wall_ms, int64_t snapshot_bytes)
{
    struct storage_usage size = storage_measure(&c->files), none = { 0 };

    if (data.zxid > 0 && wall_ms - data.wall_ms >= LIFETIME_MS)
        return "it has expired";
    if (size.snapshots + size.logs > (data.suspect ? NEGLIGIBLE : 0) &&
        lacks_room(c->live, data.suspect ? none : size, snapshot_bytes))
        return "the server needs the disk space";
    return NULL;
}

bool replaced_expire(const struct storage_config *cfg, int64_t wall_ms, int64_t snapshot_bytes)
{
    struct copy c = copy_of(cfg);
    struct replaced data = record_read(&c);
    const char *cause = copy_end_cause(&c, data, wall_ms, snapshot_bytes);
    struct failure ignored; /* the next check tries again, and warns of a full disk */
    bool deleted = cause && copy_delete(&c, &ignored) == 0;

    if (deleted)
        log_line(data.suspect ? LOG_WARN : LOG_INFO, "storage", "deleted the copy of replaced data: %s, because %s",
                 c.top[0], cause);
    copy_done(&c);
    return deleted;
}

/* ---- keeping ---- */

/* Without hard links, copying the bytes would delay every catch-up, so only suspect data gets that. */
static int keep_file(const struct vfs *vfs, const char *path, const char *dir, bool suspect, struct failure *err)
{
    char *to = x_asprintf("%s%s", dir, strrchr(path, '/'));
    int rc = vfs->link ? vfs->link(vfs->ctx, path, to) : RC_UNSUPPORTED;

    if (rc < 0 && suspect)
        rc = storage_copy_file(vfs, path, to);
    if (rc < 0)
        storage_fail_io(err, rc, suspect ? "write" : "create the hard link", to);
    free(to);
    return rc;
}

/* The newest snapshot that looks valid; NULL: none. */
static const struct zxid_file *last_snapshot(const struct vfs *vfs, const struct zxid_files *snaps)
{
    for (size_t i = snaps->len; i-- > 0;)
        if (snap_looks_valid(vfs, &snaps->items[i]) > 0)
            return &snaps->items[i];
    return NULL;
}

static int copy_fill(const struct copy *c, struct replaced data, int64_t cut_zxid, struct failure *err)
{
    const struct storage_config *cfg = c->live;
    struct zxid_files files[2] = { { 0 } }, *logs = &files[1];
    char *to[2];
    int rc = 0;

    for (int i = 0; i < 2; i++) {
        char *from = storage_dir(cfg, i);

        to[i] = storage_make_keep_dir(cfg, i && cfg->log_dir ? cfg->log_dir : cfg->data_dir, REPLACED_DIR, &rc, err);
        if (rc == 0)
            rc = storage_list(cfg->vfs, from, i, &files[i], err);
        free(from);
    }
    const struct zxid_file *snapshot = last_snapshot(cfg->vfs, &files[0]);
    size_t first = storage_first_log(logs, snapshot ? snapshot->zxid + 1 : 0), cut = storage_first_log(logs, cut_zxid);

    if (rc == 0 && snapshot)
        rc = keep_file(cfg->vfs, snapshot->path, to[0], data.suspect, err);
    for (size_t i = first; i < logs->len && rc == 0; i++)
        rc = keep_file(cfg->vfs, logs->items[i].path, to[1], data.suspect, err);
    /* The cut shortens one log under both of its names. */
    if (rc == 0 && cut_zxid < data.zxid && cut >= first && cut < logs->len && logs->items[cut].zxid <= cut_zxid)
        rc = storage_keep_log_after(cfg, logs->items[cut].path, cut_zxid, to[1], err);
    for (int i = 0; i < 2; i++) {
        if (rc == 0 && (i == 0 || storage_dirs_differ(cfg)) && (rc = cfg->vfs->sync_dir(cfg->vfs->ctx, to[i])) < 0)
            storage_fail_io(err, rc, "sync", to[i]);
        zxid_files_done(&files[i]);
        free(to[i]);
    }
    return rc;
}

static void copy_report(const struct copy *c, struct replaced data)
{
    int64_t zxid;
    char *only = storage_measure(&c->files).logs == 0 ? storage_newest_snapshot(&c->files, &zxid) : NULL;
    bool split = !only && storage_dirs_differ(c->live);

    log_line(data.suspect ? LOG_WARN : LOG_INFO, "storage",
             "keeping a copy of replaced data: %s. The data up to zxid 0x%llx stays in %s for at most %d days. Read it "
             "with 'quoll export / FILE --snapshot %s%s%s'",
             data.suspect ? "the leader may lack committed writes of this server" : "this is a precaution",
             (unsigned long long)data.zxid, c->top[0], REPLACED_DAYS, only ? only : c->top[0],
             split ? " --log-dir " : "", split ? c->top[1] : "");
    free(only);
}

static void copy_make(const struct copy *c, struct replaced data, int64_t cut_zxid)
{
    struct failure err = { "" }, ignored;
    int rc = copy_delete(c, &err);

    if (rc == 0)
        rc = copy_fill(c, data, cut_zxid, &err);
    if (rc == 0)
        rc = record_write(c, data, &err);
    if (rc == 0) {
        copy_report(c, data);
        return;
    }
    (void)copy_delete(c, &ignored); /* replaced_expire removes the rest when its space is needed */
    log_line(data.suspect ? LOG_ERROR : LOG_INFO, "storage", "cannot keep a copy of replaced data: %s", err.text);
}

/* A sync that is interrupted leaves a part of the data in the same epoch. That must not replace the whole. */
static bool outranks(struct replaced old, struct replaced data)
{
    if (old.suspect != data.suspect)
        return old.suspect;
    return old.epoch == data.epoch && old.zxid > data.zxid;
}

void replaced_keep(const struct storage_config *cfg, struct replaced data, int64_t cut_zxid, int64_t snapshot_bytes)
{
    struct copy c = copy_of(cfg);

    if (data.zxid > 0 && outranks(record_read(&c), data))
        log_info("storage", "making no new copy of replaced data: the earlier one in %s stays", c.top[0]);
    else if (data.zxid > 0 && (cfg->vfs->link || data.suspect))
        copy_make(&c, data, cut_zxid);
    copy_done(&c);
    (void)replaced_expire(cfg, data.wall_ms, snapshot_bytes);
}
