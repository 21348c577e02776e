/* The copy of replaced data: it is complete before anything is removed, and it ends when it must. */
#include "unit.h"

#include "base/log.h"
#include "storage/inspect.h"
#include "storage/replaced.h"
#include "store_util.h"

enum { LAST = 30, MIB = 1 << 20, NOW_MS = 1000 };

static struct faultfs *fs;
static struct vfs vfs;
static struct storage_config cfg;
static int64_t free_bytes;

static int64_t room(void *ctx, const char *dir)
{
    return free_bytes;
}

static int tear_down(void **state)
{
    if (fs)
        faultfs_free(fs);
    fs = NULL;
    return 0;
}

/* Snapshots 0 and 10; logs 1-10, 11-20 and 21-30. */
static void fill_disk(const char *log_dir)
{
    tear_down(NULL);
    fs = faultfs_new(1);
    vfs = *faultfs_vfs(fs);
    vfs.room = room;
    free_bytes = INT64_MAX;
    cfg = history_config(fs);
    cfg.vfs = &vfs;
    cfg.log_dir = log_dir;
    cfg.keep_orphans = true;
    for (int64_t zxid = 0; zxid < LAST; zxid += 10) {
        if (zxid <= 10)
            write_history_snapshot(&cfg, zxid);
        write_history(&cfg, zxid + 1, zxid + 10);
    }
    faultfs_restart(fs, FAULTFS_KEEP_ALL);
}

/* -1: there is no readable data. */
static int64_t last_zxid_in(struct faultfs *disk, bool copy)
{
    struct storage_config at = cfg;
    struct storage_recovered found;
    struct failure err;

    at.vfs = faultfs_vfs(disk);
    if (copy) {
        at.data_dir = "/data/" REPLACED_DIR;
        at.log_dir = cfg.log_dir ? "/logs/" REPLACED_DIR : NULL;
    }
    if (storage_look(&at, INT64_MAX, (struct storage_teller){ 0 }, &found, &err) < 0)
        return -1;
    check_history(found.tree, found.last_zxid);
    tree_free(found.tree);
    return found.last_zxid;
}

static void keep(int64_t epoch, bool suspect, int64_t cut_zxid)
{
    replaced_keep(&cfg, (struct replaced){ NOW_MS, epoch, last_zxid_in(fs, false), suspect }, cut_zxid, 0);
}

static void sync_to(int64_t zxid, bool by_snapshot)
{
    struct storage_recovered found = { .tree = by_snapshot ? history_tree(zxid) : NULL };
    struct failure err;

    assert_int_equal(by_snapshot ? storage_replace(&cfg, found.tree, &err) : storage_truncate(&cfg, zxid, &found, &err),
                     0);
    tree_free(found.tree);
}

/* The restarted member syncs again, with whatever it has left. */
static void next_attempt_has_all_data(struct faultfs *left, void *data)
{
    struct storage_config again = cfg;
    int64_t zxid = last_zxid_in(left, false);

    again.vfs = faultfs_vfs(left);
    if (zxid <= LAST)
        replaced_keep(&again, (struct replaced){ NOW_MS, 1, zxid, true }, INT64_MAX, 0);
    assert_int_equal(last_zxid_in(left, true), LAST);
}

static void test_no_power_failure_during_a_sync_loses_the_old_data(void **state)
{
    for (int variant = 0; variant < 8; variant++) {
        bool by_snapshot = variant & 1;

        for (int64_t zxid = 5; zxid < (by_snapshot ? 40 : LAST); zxid += 5) {
            fill_disk(variant & 2 ? "/logs" : NULL);
            if (variant & 4)
                vfs.link = NULL;
            faultfs_check_each_step(fs, next_attempt_has_all_data, NULL);
            keep(1, true, zxid);
            sync_to(zxid, by_snapshot);
            faultfs_check_now(fs, next_attempt_has_all_data, NULL);
            assert_int_equal(last_zxid_in(fs, false), zxid);
        }
    }
}

static void test_a_new_copy_replaces_the_old_one_unless_only_that_is_suspect(void **state)
{
    for (int variant = 0; variant < 4; variant++) {
        bool first = variant & 1, second = variant & 2;

        fill_disk(NULL);
        keep(1, first, 25);
        sync_to(25, true);
        keep(2, second, 40);
        assert_int_equal(last_zxid_in(fs, true), first && !second ? LAST : 25);
    }
}

static void test_the_copy_ends_after_its_lifetime_and_takes_no_other_file(void **state)
{
    int64_t end_ms = NOW_MS + REPLACED_DAYS * INT64_C(86400000);

    fill_disk("/logs");
    keep(1, true, LAST);
    faultfs_put(fs, "/data/" REPLACED_DIR "/version-2/snapshot.a.mine", "x", 1);
    assert_false(replaced_expire(&cfg, 0, 0));
    assert_false(replaced_expire(&cfg, end_ms - 1, 0));
    assert_int_equal(last_zxid_in(fs, true), LAST);
    assert_true(replaced_expire(&cfg, end_ms, 0));
    assert_false(replaced_expire(&cfg, end_ms, 0));
    assert_null(faultfs_get(fs, "/data/" REPLACED_DIR "/version-2/snapshot.a").p);
    assert_null(faultfs_get(fs, "/logs/" REPLACED_DIR "/version-2/log.15").p);
    assert_non_null(faultfs_get(fs, "/data/" REPLACED_DIR "/version-2/snapshot.a.mine").p);
    assert_int_equal(last_zxid_in(fs, false), LAST);
}

static void test_the_copy_gives_way_only_when_the_disk_is_nearly_full(void **state)
{
    fill_disk(NULL);
    keep(1, false, LAST);
    free_bytes = RC_UNSUPPORTED;
    assert_false(replaced_expire(&cfg, NOW_MS, MIB));
    free_bytes = INT64_C(19) * MIB;
    assert_false(replaced_expire(&cfg, NOW_MS, MIB));
    free_bytes -= MIB;
    assert_true(replaced_expire(&cfg, NOW_MS, MIB));
    assert_int_equal(last_zxid_in(fs, true), -1);
}

static void test_a_suspect_copy_stays_until_its_space_is_needed_and_would_help(void **state)
{
    static const char large[MIB];

    fill_disk(NULL);
    keep(1, true, LAST);
    free_bytes = 0;
    assert_false(replaced_expire(&cfg, NOW_MS, MIB));
    faultfs_put(fs, "/data/" REPLACED_DIR "/version-2/log.1f", large, sizeof(large));
    free_bytes = INT64_C(18) * MIB;
    assert_false(replaced_expire(&cfg, NOW_MS, MIB));
    free_bytes--;
    assert_true(replaced_expire(&cfg, NOW_MS, MIB));
}

static void test_a_copy_that_does_not_fit_leaves_nothing_and_the_sync_continues(void **state)
{
    for (int write = 0; write < 6; write++) {
        fill_disk(NULL);
        vfs.link = NULL;
        faultfs_no_space_at(fs, write);
        keep(1, true, 25);
        assert_int_equal(last_zxid_in(fs, true), -1);
        sync_to(25, false);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_teardown(test_a_suspect_copy_stays_until_its_space_is_needed_and_would_help, tear_down),
        cmocka_unit_test_teardown(test_no_power_failure_during_a_sync_loses_the_old_data, tear_down),
        cmocka_unit_test_teardown(test_a_new_copy_replaces_the_old_one_unless_only_that_is_suspect, tear_down),
        cmocka_unit_test_teardown(test_the_copy_ends_after_its_lifetime_and_takes_no_other_file, tear_down),
        cmocka_unit_test_teardown(test_the_copy_gives_way_only_when_the_disk_is_nearly_full, tear_down),
        cmocka_unit_test_teardown(test_a_copy_that_does_not_fit_leaves_nothing_and_the_sync_continues, tear_down),
    };

    log_set_level(LOG_ERROR);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
