/* sized.c - a program written for release eedffe4a, whose options begin with their size. Do not modernize it. */
#include <quoll/quoll.h>
#include <stdio.h>
#include <stdlib.h>

#ifndef SIZE
#define SIZE sizeof(struct quoll_options)
#endif

static void must(int err, const char *what)
{
    if (err == 0)
        return;
    printf("%s: %s\n", what, quoll_strerror(err));
    exit(1);
}

static void print_results(const char *what, struct quoll_result *res)
{
    printf("%s:", what);
    for (size_t i = 0; i < res->result_count; i++) {
        const struct quoll_result *r = &res->results[i];

        printf(" [%s%.*s]", r->path, (int)r->data_len, r->data ? (const char *)r->data : "");
    }
    printf("\n");
    quoll_result_free(res);
}

int main(int argc, char **argv)
{
    char data[] = "data";
    struct quoll_options opt = { SIZE, argv[1], 12000, 30000, .data = data };
    struct quoll_lock_options lock_opt = { sizeof(lock_opt), "/lock", "me", false, true };
    struct quoll_group_options group_opt = { sizeof(group_opt), "/old" };
    const struct quoll_op creates[] = { { QUOLL_OP_CREATE, "/old" }, { QUOLL_OP_CREATE, "/old/a", "1", 1 } };
    struct quoll_result *res;
    quoll_client *c;
    quoll_lock *lock;
    quoll_group *group;

    must(quoll_open(&opt, &c, NULL), "open");
    must(quoll_multi_sync(c, creates, 2, &res), "multi");
    printf("%s, session timeout %d\n", (const char *)quoll_client_data(c), quoll_session_timeout_ms(c));
    print_results("multi", res);
    for (int i = 0; i < 2; i++) {
        must(quoll_lock_open(c, &lock_opt, &lock), "lock");
        must(quoll_lock_wait(lock, -1), "wait");
        quoll_lock_close(lock);
    }
    must(quoll_group_open(c, &group_opt, &group), "group");
    must(quoll_group_wait(group, -1, &res), "members");
    print_results("group", res);
    quoll_group_close(group);
    quoll_close(c, NULL, NULL);
    return 0;
}
