/* weighted.c - a program written for release 1c93ab61, with the option that it added. Do not modernize it. */
#include <quoll/quoll.h>
#include <stdio.h>
#include <unistd.h>

/* How many of 400 picks return port 8080. */
static int share(quoll_picker *picker)
{
    struct quoll_endpoint endpoint;
    int count = 0;

    for (int i = 0; i < 400; i++)
        count += quoll_pick(picker, &endpoint) == 0 && endpoint.port == 8080;
    return count;
}

int main(int argc, char **argv)
{
    const int32_t weight = 300;
    struct quoll_options opt = { sizeof(opt), argv[1] };
    struct quoll_register_options heavy = { sizeof(heavy), "web", 8080, "127.0.0.1", "/old", &weight };
    struct quoll_register_options usual = { sizeof(usual), "web", 8081, "127.0.0.2", "/old", NULL };
    struct quoll_resolve_options where = { sizeof(where), "/quoll/registry/zookeeper", true, false };
    quoll_registration *first, *second;
    quoll_picker *picker;
    quoll_client *c;

    if (quoll_open(&opt, &c, NULL) || quoll_register(c, &heavy, &first) || quoll_register(c, &usual, &second) ||
        quoll_picker_open(c, "web.zookeeper", &where, NULL, &picker))
        return 1;
    while (share(picker) % 400 == 0) /* until it has both */
        usleep(10000);
    printf("%d of 4 picks\n", (share(picker) + 50) / 100);
    quoll_picker_close(picker);
    quoll_registration_close(first);
    quoll_registration_close(second);
    quoll_close(c, NULL, NULL);
    return 0;
}
