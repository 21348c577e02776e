/* The owner of a struct outage may be freed before the loop has closed its timer. */
#include "unit.h"

#include <string.h>

#include "client/outage.h"

static void test_its_memory_may_be_reused_once_it_is_done(void **state)
{
    struct outage outage;
    uv_loop_t loop;

    assert_int_equal(uv_loop_init(&loop), 0);
    outage_init(&outage, &loop, "zk1:2181");
    outage_done(&outage);
    outage_state(&outage, QUOLL_STATE_CONNECTING); /* a client that closes may still report */
    memset(&outage, 0, sizeof(outage));
    assert_int_equal(uv_run(&loop, UV_RUN_DEFAULT), 0);
    assert_int_equal(uv_loop_close(&loop), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = { cmocka_unit_test(test_its_memory_may_be_reused_once_it_is_done) };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
