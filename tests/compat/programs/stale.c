/* stale.c - a program written for release 41407946, with the functions that it added. Do not modernize it. */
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

static void pick_by_port(quoll_client *c, const char *service, const char *port)
{
    struct quoll_resolve_options where = { sizeof(where), "/quoll/registry/zookeeper", true, false };
    struct quoll_endpoint endpoint;
    quoll_picker *picker;
    char name[128];

    snprintf(name, sizeof(name), "%s.zookeeper:%s", service, port);
    must(quoll_picker_open(c, name, &where, NULL, &picker), "picker");
    while (quoll_pick(picker, &endpoint) != 0)
        usleep(10000);
    printf("picked by %s: %s:%d\n", port, endpoint.host, endpoint.port);
    quoll_picker_close(picker);
}

/* The registered name is not a valid name of a Service. */
static void register_and_pick(quoll_client *c)
{
    struct quoll_register_options opt = { sizeof(opt), "order_service", 8080, "127.0.0.1", "/old" };
    quoll_registration *registration;

    must(quoll_register(c, &opt, &registration), "register");
    const char *service = quoll_registration_service(registration);
    printf("service %s\n", service);
    pick_by_port(c, service, "main");
    pick_by_port(c, service, "8080");
    quoll_registration_close(registration);
}

static void print_value(quoll_config *config)
{
    struct quoll_result *res;

    must(quoll_config_get(config, "a", &res), "get");
    printf("stale %d, value %.*s\n", quoll_config_stale(config), (int)res->results[0].data_len,
           (const char *)res->results[0].data);
    quoll_result_free(res);
}

/* The last values remain when the root is deleted. */
static void outlive_config(quoll_client *c)
{
    const struct quoll_op create[] = { { QUOLL_OP_CREATE, "/config" }, { QUOLL_OP_CREATE, "/config/a", "1", 1 } };
    const struct quoll_op delete[] = { { QUOLL_OP_DELETE, "/config/a", .version = -1 },
                                       { QUOLL_OP_DELETE, "/config", .version = -1 } };
    quoll_config *config;

    must(quoll_multi_sync(c, create, 2, NULL), "create");
    must(quoll_config_open(c, "/config", &config), "config");
    must(quoll_config_wait(config, -1, NULL), "wait");
    print_value(config);
    must(quoll_multi_sync(c, delete, 2, NULL), "delete");
    while (quoll_config_stale(config) == 0)
        usleep(10000);
    print_value(config);
    quoll_config_close(config);
}

/* Only the line that is put while it is on reaches stderr. */
static void log_to_stderr(void)
{
    quoll_log_to_stderr(true);
    quoll_log_put(NULL, "on", NULL);
    quoll_log_to_stderr(false);
    quoll_log_put(NULL, "off", NULL);
    char *first = quoll_log_take(), *second = quoll_log_take();
    printf("taken: %s, %s\n", first, second);
    quoll_free(first);
    quoll_free(second);
}

int main(int argc, char **argv)
{
    struct quoll_options opt = { sizeof(opt), argv[1] };
    quoll_client *c;

    must(quoll_open(&opt, &c, NULL), "open");
    register_and_pick(c);
    outlive_config(c);
    quoll_close(c, NULL, NULL);
    log_to_stderr();
    return 0;
}
