/* test_inbox.c - the memory that is kept for requests on their way to the core thread. */
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <setjmp.h>
#include <cmocka.h>

#include "server_internal.h"

static void test_bursts_leave_at_most_a_megabyte(void **state)
{
    struct inbox in;

    inbox_init(&in);
    for (size_t burst = 1000; burst <= 100000; burst *= 10) {
        struct msg_batch *list = NULL;
        size_t kept = 0;

        for (int i = 0; i < 64; i++) {
            struct msg_batch *b = inbox_spare(&in);

            wr_grow(&b->bytes, burst);
            b->next = list;
            list = b;
        }
        inbox_recycle(&in, list);
        for (const struct msg_batch *b = in.spare; b; b = b->next)
            kept += b->bytes.cap;
        assert_in_range(kept, burst, 1 << 20);
    }
    inbox_done(&in);
}

int main(void)
{
    const struct CMUnitTest tests[] = { cmocka_unit_test(test_bursts_leave_at_most_a_megabyte) };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
