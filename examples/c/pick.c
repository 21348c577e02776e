/* pick.c - connects to an endpoint of a Kubernetes Service, and to another one if that fails.
 *
 *   cc pick.c $(pkg-config --cflags --libs quoll) -o pick
 *   ./pick 127.0.0.1:2181 cart.shop:http */
#include <netdb.h>
#include <stdio.h>
#include <unistd.h>

#include <quoll/quoll.h>

enum outcome { CONNECTED, ENDPOINT_FAILED, LOCAL_FAILURE };

static enum outcome call(const struct quoll_endpoint *endpoint)
{
    struct addrinfo hints = { .ai_socktype = SOCK_STREAM }, *address;
    char port[8];

    snprintf(port, sizeof(port), "%d", endpoint->port);
    if (getaddrinfo(endpoint->host, port, &hints, &address) != 0)
        return ENDPOINT_FAILED;
    int fd = socket(address->ai_family, SOCK_STREAM, 0);
    bool connected = fd >= 0 && connect(fd, address->ai_addr, address->ai_addrlen) == 0;
    printf("%s %s: %s\n", endpoint->host, port, connected ? "connected" : "failed");
    if (fd >= 0)
        close(fd);
    freeaddrinfo(address);
    return connected ? CONNECTED : fd >= 0 ? ENDPOINT_FAILED : LOCAL_FAILURE;
}

int main(int argc, char **argv)
{
    quoll_client *client;
    quoll_picker *picker = NULL;
    struct quoll_endpoint endpoint;
    bool connected = false;

    if (argc != 3 || quoll_open(&(struct quoll_options){ .servers = argv[1] }, &client, NULL) != 0) {
        fprintf(stderr, "usage: %s HOST:PORT NAME\n", argv[0]);
        return 2;
    }
    int err = quoll_picker_open(client, argv[2], NULL, NULL, &picker);
    if (err == 0)
        err = quoll_picker_wait(picker, 10000);
    for (int attempt = 0; err == 0 && !connected && attempt < 2; attempt++) {
        err = quoll_pick(picker, &endpoint);
        if (err != 0)
            break;
        enum outcome outcome = call(&endpoint);
        connected = outcome == CONNECTED;
        if (outcome == ENDPOINT_FAILED) /* not for a lack of file descriptors, or for a response such as HTTP 404 */
            quoll_picker_failed(picker, endpoint.host, endpoint.port);
    }
    if (err != 0)
        fprintf(stderr, "%s: %s\n", argv[2], err == QUOLL_NO_NODE ? "no such Service or port" : quoll_strerror(err));
    quoll_picker_close(picker);
    quoll_close(client, NULL, NULL);
    return connected ? 0 : 1;
}
