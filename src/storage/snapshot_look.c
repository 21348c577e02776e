/* snapshot_look.c - snapshot files for people's tools. */
#include "storage_internal.h"

/* Copies may have any name, so the content tells. */
static int format_at(const struct vfs *vfs, const char *path, enum snap_format *ret, struct failure *err)
{
    struct vfs_file *f;
    uint8_t head[4] = { 0 };
    int rc = vfs->open(vfs->ctx, path, VFS_READ, &f);
    if (rc < 0)
        return storage_fail_io(err, rc, "open", path);
    int64_t n = vfs->read_at(f, head, sizeof(head), 0);
    vfs->close(f);
    if (n < 0)
        return storage_fail_io(err, (int)n, "read", path);
    if (head[0] == 0x1f && head[1] == 0x8b)
        *ret = SNAP_GZ;
    else if (head[0] == 0x82 && head[1] == 'S')
        *ret = SNAP_SNAPPY;
    else if (load_u32(head) == SNAP_MAGIC)
        *ret = SNAP_PLAIN;
    else
        return failure_set(err, RC_CORRUPT, "not a snapshot: %s (bad magic)", path);
    return 0;
}

static enum snapshot_digest compare_digest(const struct tree *t, const struct snap_info *info, int64_t zxid)
{
    if ((info->has_digest && info->digest_zxid != zxid) || (info->has_last_zxid && info->last_zxid != zxid))
        return SNAPSHOT_DIGEST_FUZZY;
    if (!info->has_digest)
        return SNAPSHOT_DIGEST_NONE;
    /* Before the first transaction the reference writes zeros. */
    return zxid == 0 || info->digest == tree_digest(t) ? SNAPSHOT_DIGEST_RIGHT : SNAPSHOT_DIGEST_WRONG;
}

int snapshot_look(const struct storage_config *cfg, const char *path, struct storage_teller teller, struct tree **ret,
                  struct snapshot_facts *ret_facts, struct failure *err)
{
    const char *slash = strrchr(path, '/');
    enum snap_format format = SNAP_PLAIN, ignored;
    struct snap_info info;
    int64_t zxid = 0;
    int rc = format_at(cfg->vfs, path, &format, err);
    if (rc < 0)
        return rc;
    bool named = snap_name_parse(slash ? slash + 1 : path, &zxid, &ignored);
    struct storage_progress progress = storage_progress_start(teller.fn, teller.data);
    rc = snap_load(cfg, path, format, zxid, &progress, ret, &info, err);
    if (rc < 0)
        return rc;
    if (!named)
        zxid = MAX(info.last_zxid, info.digest_zxid);
    tree_set_last_zxid(*ret, zxid);
    *ret_facts = (struct snapshot_facts){ zxid, compare_digest(*ret, &info, zxid) };
    tree_load_settle(*ret);
    return 0;
}

int snapshot_verify_all(const struct storage_config *cfg, struct storage_teller teller,
                        void (*fn)(void *data, const struct snapshot_report *r), void *data, struct failure *err)
{
    char *dir = storage_dir(cfg, false);
    struct zxid_files snaps = { 0 };
    int problems = 0, rc = storage_list(cfg->vfs, dir, false, &snaps, err);
    for (size_t i = 0; i < snaps.len && rc == 0; i++) {
        struct snapshot_report r = { .path = snaps.items[i].path };
        struct tree_stats stats = { 0 };
        struct tree *t = NULL;
        struct failure why;
        r.incomplete = snap_looks_valid(cfg->vfs, &snaps.items[i]) == 0;
        if (!r.incomplete) {
            rc = snapshot_look(cfg, r.path, teller, &t, &r.facts, &why);
            if (rc == RC_NOTFOUND) { /* purged since it was listed */
                rc = 0;
                continue;
            }
            if (rc == RC_CORRUPT) {
                r.damaged = why.text;
                rc = 0;
            }
            if (rc < 0) {
                *err = why;
                break;
            }
        }
        if (t)
            tree_stats(t, &stats);
        r.znodes = stats.nodes;
        tree_free(t);
        problems += r.damaged || r.facts.digest == SNAPSHOT_DIGEST_WRONG;
        fn(data, &r);
    }
    zxid_files_done(&snaps);
    free(dir);
    return rc < 0 ? rc : problems;
}
