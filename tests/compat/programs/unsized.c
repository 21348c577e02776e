/* unsized.c - a program written for release 1c98e0b, whose quoll_options had no size. Do not modernize it. */
#include <quoll/quoll.h>
#include <stdio.h>
#include <stdlib.h>
#include <uv.h>

static quoll_cache *cache;

static void on_synced(quoll_cache *synced, void *data)
{
    const struct quoll_cache_node *node = quoll_cache_get(synced, "/old/a");

    printf("cache %.*s version %d\n", (int)node->data_len, (const char *)node->data, node->stat.version);
    quoll_cache_close(synced);
    quoll_close(data, NULL, NULL);
}

static void on_cache_change(quoll_cache *changed, enum quoll_cache_change change, const struct quoll_cache_node *node,
                            void *data)
{
}

static void on_multi(quoll_client *c, const struct quoll_result *res, void *data)
{
    printf("%s %d:", (const char *)data, res->err);
    for (size_t i = 0; i < res->result_count; i++) {
        const struct quoll_result *r = &res->results[i];

        printf(" [%d %s%.*s%s]", r->err, r->path ? r->path : "", (int)r->data_len, r->data ? (const char *)r->data : "",
               r->child_count ? r->children[0] : "");
    }
    printf("\n");
}

static void on_last(quoll_client *c, const struct quoll_result *res, void *data)
{
    struct quoll_cache_handler handler = { c, on_cache_change, on_synced, NULL };

    on_multi(c, res, data);
    if (quoll_cache_open(c, "/old", &handler, &cache) != 0)
        exit(1);
}

static void on_state(quoll_client *c, enum quoll_state state, void *data)
{
    if (state == QUOLL_STATE_CONNECTED)
        printf("%s, session timeout %d\n", (const char *)data, quoll_session_timeout_ms(c));
}

int main(int argc, char **argv)
{
    uv_loop_t *loop = uv_default_loop();
    char connected[] = "connected", writes_name[] = "multi", fails_name[] = "failed multi", reads_name[] = "multi_read";
#ifdef POSITIONAL
    struct quoll_options opt = { argv[1], 12000, 30000, loop, false, true, true, 9999, 999, on_state, NULL, connected };
#else
    struct quoll_options opt = { .servers = argv[1], /* NULL without an argument */
                                 .session_timeout_ms = 12000,
                                 .operation_timeout_ms = 30000,
                                 .loop = loop,
                                 .max_request = 999,
                                 .on_state = on_state,
                                 .data = connected };
#endif
    const struct quoll_op writes[] = { { QUOLL_OP_CREATE, "/old" },
                                       { QUOLL_OP_CREATE, "/old/a", "1", 1 },
                                       { QUOLL_OP_SET, "/old/a", "2", 1, 0 } };
    const struct quoll_op fails[] = { { QUOLL_OP_CHECK, "/old" },
                                      { QUOLL_OP_DELETE, "/none" },
                                      { QUOLL_OP_CHECK, "/" } };
    const struct quoll_op reads[] = { { QUOLL_OP_GET_CHILDREN, "/old" }, { QUOLL_OP_GET, "/old/a" } };
    static const char large[1000];
    quoll_client *c;
    char *error;

    if (quoll_open(&opt, &c, &error) != 0) {
        puts(error);
        free(error);
        return 2;
    }
    printf("large %d\n", quoll_set(c, "/old", large, sizeof(large), -1, NULL, NULL));
    if (quoll_multi(c, writes, 3, on_multi, writes_name) != 0 || quoll_multi(c, fails, 3, on_multi, fails_name) != 0 ||
        quoll_multi_read(c, reads, 2, on_last, reads_name) != 0)
        return 1;
    return uv_run(loop, UV_RUN_DEFAULT);
}
