/* test_watch_memory.c - what the watch table takes from the system, compared with what its watchers account for. */
#include "util.h"

#include <stdio.h>
#include <unistd.h>

#include "base/slab.h"

enum { MIB = 1 << 20 };

struct process_memory {
    size_t mapped, resident;
};

static struct process_memory process_memory(void)
{
    size_t page = (size_t)sysconf(_SC_PAGESIZE);
    char line[200], *rest;
    FILE *f = fopen("/proc/self/statm", "re");

    assert_non_null(f);
    assert_non_null(fgets(line, sizeof(line), f));
    (void)fclose(f);
    size_t mapped = strtoul(line, &rest, 10);
    return (struct process_memory){ mapped * page, strtoul(rest, NULL, 10) * page };
}

/* AddressSanitizer holds freed memory back, and turns the slabs off. ThreadSanitizer adds shadow memory. */
static bool is_measurable(void)
{
#ifdef __SANITIZE_THREAD__
    return false;
#else
    struct slabs probe;

    slabs_init(&probe);
    return probe.largest > 0;
#endif
}

static void watch_numbered(struct watch_table *t, struct watcher *w, int length, int number)
{
    char path[1024];

    (void)snprintf(path, sizeof(path), "/%0*d", length - 1, number);
    watch_add(t, w, jstr_of(path), WATCH_DATA, WATCH_STANDARD);
}

/* A server has up to 64 network threads, each with a table. */
static void test_tables_with_few_watches_stay_small(void **state)
{
    enum { TABLES = 64 };
    struct watch_table *tables[TABLES];
    struct watcher watchers[TABLES] = { 0 };
    struct process_memory before = process_memory();

    for (int i = 0; i < TABLES; i++) {
        tables[i] = watch_table_new(NULL, NULL);
        for (int length = 8; length < 200; length += 4)
            watch_numbered(tables[i], &watchers[i], length, 0);
    }
    struct process_memory after = process_memory();
    for (int i = 0; i < TABLES; i++) {
        watch_remove_all(tables[i], &watchers[i]);
        watch_table_free(tables[i]);
    }
    if (!is_measurable())
        skip();
    assert_in_range(after.mapped, 0, before.mapped + (size_t)4 * MIB);
}

/* Clients come and go, each with paths of another length, while one client keeps a few watches of every length. */
static void test_memory_of_removed_watches_serves_paths_of_other_lengths(void **state)
{
    enum { WAVE_BYTES = 4 * MIB };
    struct watch_table *t = watch_table_new(NULL, NULL);
    struct watcher staying = { 0 }, leaving = { 0 };
    struct process_memory before = process_memory();

    for (int length = 40; length < 360; length += 16) {
        for (int i = 0; leaving.memory < WAVE_BYTES; i++)
            watch_numbered(t, i % 100 ? &leaving : &staying, length, i);
        watch_remove_all(t, &leaving);
    }
    struct process_memory after = process_memory();
    watch_remove_all(t, &staying);
    watch_table_free(t);
    if (!is_measurable())
        skip();
    assert_in_range(after.resident, 0, before.resident + (size_t)3 * WAVE_BYTES);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_tables_with_few_watches_stay_small),
        cmocka_unit_test(test_memory_of_removed_watches_serves_paths_of_other_lengths),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
