/* backends.c - the endpoints of the Service cart, for `make run`: tiny web servers that say who
 * they are.
 *
 *   backends ADDRESS:PORT... -- COMMAND [ARGUMENT]...
 *
 * Starts one process for each address, then becomes COMMAND. The processes end with it, however it
 * ends. One of them may be killed to see its Service go on without it. */
#include <arpa/inet.h>
#include <errno.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <unistd.h>

/* A listening socket; -1 after a word about why there is none. */
static int listen_at(const char *text)
{
    struct sockaddr_in at = { .sin_family = AF_INET };
    const char *colon = strchr(text, ':');
    char address[16] = "";
    int on = 1;

    if (colon && (size_t)(colon - text) < sizeof(address))
        memcpy(address, text, (size_t)(colon - text));
    if (inet_pton(AF_INET, address, &at.sin_addr) != 1) {
        fprintf(stderr, "backends: invalid address %s: expected ADDRESS:PORT\n", text);
        exit(2);
    }
    at.sin_port = htons((uint16_t)atoi(colon + 1));
    int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (fd >= 0 && setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof(on)) == 0 &&
        bind(fd, (struct sockaddr *)&at, sizeof(at)) == 0 && listen(fd, 128) == 0)
        return fd;
    fprintf(stderr, "backends: cannot listen on %s: %s; skipping this endpoint of cart.shop\n", text, strerror(errno));
    if (fd >= 0)
        close(fd);
    return -1;
}

/* Answers whatever the client asks for. */
static void answer(int client, const char *at)
{
    char request[4096], body[256], reply[512];
    ssize_t got = recv(client, request, sizeof(request), 0);
    int n =
        snprintf(body, sizeof(body), "Hello from cart, at %s. Run 'kill %d' to stop this backend, then try again.\n",
                 at, (int)getpid());

    n = snprintf(reply, sizeof(reply),
                 "HTTP/1.1 200 OK\r\nContent-Type: text/plain\r\nContent-Length: %d\r\nConnection: close\r\n\r\n%s", n,
                 body);
    if (got > 0)
        (void)!send(client, reply, (size_t)n, MSG_NOSIGNAL); /* a client that has gone needs no answer */
    close(client);
}

static void serve(int fd, const char *at, pid_t parent)
{
    struct timeval patience = { .tv_sec = 5 };

    prctl(PR_SET_PDEATHSIG, SIGKILL);
    if (getppid() != parent)
        exit(0); /* it ended before the line above */
    for (;;) {
        int client = accept(fd, NULL, NULL);

        if (client < 0)
            continue;
        (void)setsockopt(client, SOL_SOCKET, SO_RCVTIMEO, &patience, sizeof(patience));
        answer(client, at);
    }
}

int main(int argc, char **argv)
{
    pid_t parent = getpid();
    int i = 1;

    for (; i < argc && strcmp(argv[i], "--") != 0; i++) {
        int fd = listen_at(argv[i]);

        if (fd >= 0 && fork() == 0)
            serve(fd, argv[i], parent);
        if (fd >= 0)
            close(fd);
    }
    if (i + 1 >= argc) {
        fprintf(stderr, "usage: backends ADDRESS:PORT... -- COMMAND [ARGUMENT]...\n");
        return 2;
    }
    execvp(argv[i + 1], argv + i + 1);
    fprintf(stderr, "backends: %s: %s\n", argv[i + 1], strerror(errno));
    return 1;
}
