/* test_heap_trim.c - freed memory is returned at once where that is quick, and otherwise before it is in the way. */
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <setjmp.h>
#include <cmocka.h>

#include "heap_trim.h"

#define MIB UINT64_C(0x100000)
#define GIB (1024 * MIB)

struct model {
    struct heap_trim trim;
    uint64_t value_bytes, heap, slabs, max;
    int64_t now_ms, wake_ms;
};

static bool trims(struct model *m)
{
    struct heap_use use = { m->heap, m->heap / m->value_bytes, m->heap + m->slabs, m->max };

    return heap_trim_is_due(&m->trim, &use, m->now_ms, &m->wake_ms);
}

/* A server that has loaded its tree and has been idle since. */
static struct model loaded(uint64_t heap, uint64_t value_bytes, uint64_t max)
{
    struct model m = { .value_bytes = value_bytes, .heap = heap, .max = max };

    assert_false(trims(&m));
    assert_in_range(m.wake_ms, 1, 10000);
    m.now_ms = m.wake_ms;
    (void)trims(&m);
    assert_int_equal(m.wake_ms, INT64_MAX);
    return m;
}

/* Returns the number of trims. */
static int shrink_to(struct model *m, uint64_t heap)
{
    int count = 0;

    while (m->heap > heap) {
        m->heap -= MIB;
        count += trims(m);
    }
    return count;
}

static void test_a_heap_of_few_blocks_is_trimmed_in_small_parts(void **state)
{
    struct model small = loaded(64 * MIB, 8000, 16 * GIB), large = loaded(8 * GIB, MIB, 16 * GIB);

    assert_in_range(shrink_to(&small, 0), 5, 16);
    assert_in_range(shrink_to(&large, 4 * GIB), 120, 128);
    assert_false(trims(&large));
}

static void test_a_slow_trim_waits_while_there_is_room(void **state)
{
    struct model m = loaded(8 * GIB, 8000, 32 * GIB);

    assert_int_equal(shrink_to(&m, 0), 0);
    assert_int_equal(m.wake_ms, INT64_MAX);
}

static void test_a_slow_trim_comes_before_other_data_needs_the_room(void **state)
{
    struct model m = loaded(8 * GIB, 8000, 8 * GIB);

    assert_int_equal(shrink_to(&m, 2 * GIB), 0);
    while (!trims(&m)) {
        m.slabs += MIB;
        assert_in_range(m.slabs, 0, GIB + 64 * MIB);
    }
    m.slabs = m.max - m.heap;
    assert_false(trims(&m));
}

/* The holes of small values are of no use to larger ones. */
static void test_growth_does_not_hide_memory_that_was_freed(void **state)
{
    struct model m = loaded(8 * GIB, 8000, 8 * GIB);

    assert_int_equal(shrink_to(&m, 4 * GIB), 0);
    m.heap += 2 * GIB;
    assert_true(trims(&m));
}

static void test_a_process_is_trimmed_only_when_it_grows_beyond_the_data_limit(void **state)
{
    assert_int_equal(resident_trim_level(GIB, 16 * GIB, 8 * GIB), 9 * GIB);
    assert_in_range(resident_trim_level(12 * GIB, 16 * GIB, 8 * GIB), 12 * GIB + 256 * MIB, 13 * GIB);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_heap_of_few_blocks_is_trimmed_in_small_parts),
        cmocka_unit_test(test_a_slow_trim_waits_while_there_is_room),
        cmocka_unit_test(test_a_slow_trim_comes_before_other_data_needs_the_room),
        cmocka_unit_test(test_growth_does_not_hide_memory_that_was_freed),
        cmocka_unit_test(test_a_process_is_trimmed_only_when_it_grows_beyond_the_data_limit),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
