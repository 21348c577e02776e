/* registered.c - a program written for release 4d1cf76e, with the functions that it added. Do not modernize it. */
#include <quoll/quoll.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

static void must(int err, const char *what)
{
    if (err == 0)
        return;
    printf("%s: %s\n", what, quoll_strerror(err));
    exit(1);
}

static struct quoll_endpoint pick(quoll_picker *picker)
{
    struct quoll_endpoint endpoint;

    must(quoll_pick(picker, &endpoint), "pick");
    return endpoint;
}

/* Two instances register, and the picker avoids the one that has failed. */
static void register_and_pick(quoll_client *c)
{
    struct quoll_register_options one = { sizeof(one), "cart", 8080, "192.0.2.1", "/old" };
    struct quoll_register_options two = { sizeof(two), "cart", 8081, NULL, "/old" };
    struct quoll_resolve_options where = { sizeof(where), "/quoll/registry/zookeeper", true, false };
    quoll_registration *first, *second;
    quoll_picker *picker;
    struct quoll_endpoint endpoint;

    must(quoll_register(c, &one, &first), "register");
    must(quoll_register(c, &two, &second), "register");
    must(quoll_picker_open(c, "_main._tcp.cart.zookeeper", &where, NULL, &picker), "picker");
    for (int seen = 0; seen != 3; usleep(10000))
        if (quoll_picker_wait(picker, -1) == 0)
            seen |= pick(picker).port == one.port ? 1 : 2;
    quoll_picker_failed(picker, "192.0.2.1", 8080);
    for (int i = 0; i < 2; i++) {
        endpoint = pick(picker);
        printf("picked %s:%d\n", endpoint.host, endpoint.port);
    }
    quoll_registration_close(first);
    quoll_registration_close(second);
    while (quoll_pick(picker, &endpoint) != QUOLL_NO_NODE)
        usleep(10000);
    quoll_picker_close(picker);
}

static void print_values(quoll_config *config, const char *key)
{
    struct quoll_result *res;

    must(quoll_config_get(config, key, &res), "get");
    printf("config %s:", key ? key : "as a whole");
    for (size_t i = 0; i < res->result_count; i++)
        printf(" [%s %.*s]", res->results[i].path, (int)res->results[i].data_len, (const char *)res->results[i].data);
    printf("\n");
    quoll_result_free(res);
}

static void read_config(quoll_client *c)
{
    const struct quoll_op root = { QUOLL_OP_CREATE, "/config" };
    const struct quoll_op values[] = { { QUOLL_OP_SET, "a", "1", 1 }, { QUOLL_OP_SET, "b", "2", 1 } };
    quoll_config *config;

    must(quoll_multi_sync(c, &root, 1, NULL), "create");
    must(quoll_config_put(c, root.path, values, 2, NULL), "put");
    must(quoll_config_open(c, root.path, &config), "config");
    must(quoll_config_wait(config, -1, NULL), "wait");
    print_values(config, "b");
    print_values(config, "none");
    print_values(config, NULL);
    quoll_config_close(config);
}

/* A login that the server refuses is a problem, and a line of the log. */
static void report_problem(const char *servers)
{
    struct quoll_options opt = { sizeof(opt), servers, .on_log = quoll_log_put };
    quoll_client *c;

    must(quoll_open(&opt, &c, NULL), "open");
    must(quoll_add_auth(c, "sasl", "nobody:wrong", 12, NULL, NULL), "auth");
    char *line = quoll_log_take(), *problem;
    while ((problem = quoll_last_problem(c)) == NULL)
        usleep(10000);
    printf("logged %d, problem %d\n", line[0] != '\0', problem[0] != '\0');
    quoll_free(line);
    quoll_free(problem);
    quoll_close(c, NULL, NULL);
    quoll_log_put(NULL, NULL, NULL);
    while ((line = quoll_log_take()) != NULL)
        quoll_free(line);
}

int main(int argc, char **argv)
{
    struct quoll_options opt = { sizeof(opt), argv[1] };
    quoll_client *c;

    must(quoll_open(&opt, &c, NULL), "open");
    register_and_pick(c);
    read_config(c);
    quoll_stop(c);
    printf("stopped %d\n", quoll_exists_sync(c, "/", NULL) == QUOLL_CLOSING);
    quoll_close(c, NULL, NULL);
    report_problem(argv[1]);
    return 0;
}
