/* follow.c - prints the ready endpoints of a Kubernetes Service, and again after every change.
 *
 *   cc follow.c $(pkg-config --cflags --libs quoll) -o follow
 *   ./follow 127.0.0.1:2181 my-service.default */
#include <stdio.h>

#include <quoll/quoll.h>

/* Runs on the client's thread. A program would update its connection pool here. */
static void print_addresses(quoll_client *client, const struct quoll_result *result, void *name)
{
    printf("%s:", (const char *)name);
    if (result->err != 0)
        printf(" %s", quoll_strerror(result->err));
    for (size_t i = 0; i < result->address_count; i++)
        printf(" %s:%d", result->addresses[i].host, result->addresses[i].port);
    putchar('\n');
    fflush(stdout);
}

int main(int argc, char **argv)
{
    if (argc != 3) {
        fprintf(stderr, "usage: %s SERVERS NAME\n", argv[0]);
        return 2;
    }
    struct quoll_options options = { .size = sizeof(options), .servers = argv[1] };
    struct quoll_resolve_options what = { .size = sizeof(what), .endpoints = true };
    quoll_client *client;
    quoll_service *service;
    int err = quoll_open(&options, &client, NULL);
    if (err != 0) {
        fprintf(stderr, "%s: %s\n", argv[1], quoll_strerror(err));
        return 2;
    }
    err = quoll_service_open(client, argv[2], &what, print_addresses, argv[2], &service);
    if (err == 0) {
        fputs("Press Enter to stop.\n", stderr);
        (void)getchar();
        quoll_service_close(service);
    } else {
        fprintf(stderr, "%s: %s\n", argv[2], quoll_strerror(err));
    }
    quoll_close(client, NULL, NULL);
    return err == 0 ? 0 : 1;
}
