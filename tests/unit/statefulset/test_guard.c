/* When a server that belongs to an outdated quorum exits. */
#include "unit.h"

#include "incumbent.h"

static void test_an_outdated_quorum_stops_after_10_s(void **state)
{
    const struct ensemble_mark own = { .id = 7, .epoch = 3 };
    struct incumbent_guard g = { .map_name = "map", .incumbent = { .id = 7, .epoch = 31000000 } };
    static const int64_t times_ms[] = { 500, 500 + 10000, 500 + 10001 };

    for (size_t i = 0; i < ARRAY_LEN(times_ms); i++) {
        bool stop;

        assert_int_equal(guard_check(&g, own, true, times_ms[i], &stop), INCUMBENT_SUPERSEDED);
        assert_int_equal(stop, i == 2);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_an_outdated_quorum_stops_after_10_s),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
