/* Which files `quoll snapshot save --keep` deletes. */
#include "../tree/util.h"

#include <unistd.h>

#include "../datadir/remove_tree.h"
#include "admin/backup.h"
#include "admin/backup_series.h"
#include "cli.h"
#include "storage/vfs.h"

enum { OURS = 7, OTHER = 8, NO_ID = 0, NEW_ZXID = 5 };

static struct arena arena;
static const char *dir;
static bool save_fails;

static int create_directory(void **state)
{
    arena = arena_init();
    save_fails = false;
    dir = mkdtemp(arena_printf(&arena, "/tmp/quoll-backups-XXXXXX"));
    return !dir;
}

static int remove_directory(void **state)
{
    int rc = remove_tree(dir);

    arena_done(&arena);
    return rc;
}

/* A backup without znodes, so that only its ID can prove its origin. */
static const char *put_backup(const char *name, uint64_t origin, int64_t zxid)
{
    const struct storage_config cfg = { .vfs = vfs_posix(), .data_dir = dir };
    struct tree *t = tree_new(NULL);
    char *written, *path = arena_printf(&arena, "%s/%s", dir, name);
    struct failure err;
    int64_t bytes;

    util_session(t, zxid, 1, 1000);
    assert_int_equal(cfg.vfs->mkdir(cfg.vfs->ctx, arena_printf(&arena, "%s/version-2", dir)), 0);
    assert_int_equal(snapshot_write_backup(&cfg, origin, t, NULL, &written, &zxid, &bytes, &err), 0);
    assert_int_equal(rename(written, path), 0);
    free(written);
    tree_free(t);
    return path;
}

static const char *put_daily(int day, uint64_t origin, int64_t zxid)
{
    return put_backup(arena_printf(&arena, "quoll-202001%02dT000000Z.snapshot", day), origin, zxid);
}

/* meson.build makes the linker use this instead of backup_save. */
int fake_save(const char *address, const char *path, const struct backup_namer *namer) __asm__("__wrap_backup_save");

int fake_save(const char *address, const char *path, const struct backup_namer *namer)
{
    const char *download = put_backup("download", OURS, NEW_ZXID);
    struct lineage *lineage;

    assert_int_equal(lineage_read(download, 0, &lineage), 0);
    const char *chosen = namer->fn(namer->data, lineage);
    return save_fails || rename(download, chosen) < 0 ? EXIT_FAILED : EXIT_OK;
}

static bool remains(const char *path)
{
    return access(path, F_OK) == 0;
}

static void test_only_proven_backups_of_the_series_count_and_are_deleted(void **state)
{
    const char *oldest = put_daily(1, OURS, 1), *corrupt = put_daily(6, OURS, 3);
    const char *kept[] = {
        put_backup("quoll-20190101T000000Z.snapshot.saved", OURS, 1),
        put_backup("quoll-20190101T000000Z-0123abcd.snapshot", OURS, 1),
        put_daily(2, NO_ID, 1),
        put_daily(3, OTHER, 1),
        put_daily(4, OURS, 2),
        put_daily(5, OTHER, 3),
        corrupt,
        put_daily(7, OURS, 4),
    };

    assert_int_equal(truncate(corrupt, 100), 0);
    assert_int_equal(backup_series_save("", dir, 3), EXIT_OK);
    assert_false(remains(oldest));
    for (size_t i = 0; i < ARRAY_LEN(kept); i++)
        if (!remains(kept[i]))
            fail_msg("deleted: %s", kept[i]);
}

static void test_the_newest_by_name_and_by_zxid_remain(void **state)
{
    const char *ahead = put_daily(1, OURS, NEW_ZXID + 1), *between = put_daily(2, OURS, 2),
               *last = put_daily(3, OURS, 1);

    assert_int_equal(backup_series_save("", dir, 2), EXIT_OK);
    assert_true(remains(ahead) && remains(last));
    assert_false(remains(between));
}

static void test_a_failed_backup_deletes_nothing(void **state)
{
    const char *old = put_daily(1, OURS, 1);

    save_fails = true;
    assert_int_equal(backup_series_save("", dir, 1), EXIT_FAILED);
    assert_true(remains(old));
}

static void test_a_restore_does_not_choose_between_ensembles(void **state)
{
    char *chosen;

    put_daily(1, OTHER, 1);
    put_daily(2, OURS, 2);
    assert_int_equal(backup_series_newest(dir, &chosen), EXIT_USAGE);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_only_proven_backups_of_the_series_count_and_are_deleted, create_directory,
                                        remove_directory),
        cmocka_unit_test_setup_teardown(test_the_newest_by_name_and_by_zxid_remain, create_directory, remove_directory),
        cmocka_unit_test_setup_teardown(test_a_failed_backup_deletes_nothing, create_directory, remove_directory),
        cmocka_unit_test_setup_teardown(test_a_restore_does_not_choose_between_ensembles, create_directory,
                                        remove_directory),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
