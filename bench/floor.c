/* floor.c - the least work that a server can do for a request. One thread, on 127.0.0.1.
 *
 *   floor log PORT FILE   for one ZooKeeper client at a time: reads a request, appends it to FILE,
 *                         syncs FILE and reports success
 *   floor echo PORT       returns each DNS query as a response, with recvmmsg and sendmmsg */
#include <arpa/inet.h>
#include <fcntl.h>
#include <netinet/tcp.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

enum {
    BATCH = 32,
    QUERY_MAX = 512,
    INPUT_MAX = 1 << 20,
    LOG_SIZE = 16 << 20,     /* then the log starts again at its beginning */
    REPLY_LEN = 4 + 16 + 68, /* length, header, and zeros that pass for a stat, a path or a list */
    CONNECT_REPLY_LEN = 4 + 37,
};

static void must(bool ok, const char *what)
{
    if (ok)
        return;
    perror(what);
    exit(1);
}

static int bound_socket(int type, const char *port)
{
    struct sockaddr_in a = { .sin_family = AF_INET,
                             .sin_port = htons((uint16_t)strtol(port, NULL, 10)),
                             .sin_addr.s_addr = htonl(INADDR_LOOPBACK) };
    int fd = socket(AF_INET, type, 0);

    must(fd >= 0 && bind(fd, (struct sockaddr *)&a, sizeof(a)) == 0, "bind");
    return fd;
}

/* ---- log ---- */

static void put_u32(uint8_t *p, uint32_t v)
{
    v = htonl(v);
    memcpy(p, &v, sizeof(v));
}

static bool answer_connect(int fd)
{
    uint8_t reply[CONNECT_REPLY_LEN] = { 0 };

    put_u32(reply, sizeof(reply) - 4);
    put_u32(reply + 8, 30000); /* timeout */
    put_u32(reply + 16, 1);    /* session */
    put_u32(reply + 20, 16);   /* length of the password */
    return send(fd, reply, sizeof(reply), MSG_NOSIGNAL) > 0;
}

static bool answer_request(int fd, int log, const uint8_t *frame, size_t len)
{
    static size_t end;
    uint8_t reply[REPLY_LEN] = { 0 };

    if (end + len > LOG_SIZE)
        end = 0;
    must(pwrite(log, frame, len, (off_t)end) == (ssize_t)len && fdatasync(log) == 0, "append");
    end += len;
    put_u32(reply, sizeof(reply) - 4);
    memcpy(reply + 4, frame + 4, 4); /* xid */
    return send(fd, reply, sizeof(reply), MSG_NOSIGNAL) > 0;
}

static void serve_client(int fd, int log)
{
    static uint8_t in[INPUT_MAX];
    size_t have = 0;
    bool connected = false;

    for (ssize_t got; (got = recv(fd, in + have, sizeof(in) - have, 0)) > 0;) {
        have += (size_t)got;
        while (have >= 8) {
            uint32_t body;

            memcpy(&body, in, sizeof(body));
            size_t len = 4 + (size_t)ntohl(body);
            if (have < len)
                break;
            if (!(connected ? answer_request(fd, log, in, len) : answer_connect(fd)))
                return;
            connected = true;
            have -= len;
            memmove(in, in + len, have);
        }
    }
}

/* The file is filled with zeros first, so that no sync has to write metadata. */
static void run_log(const char *port, const char *path)
{
    static const uint8_t zeros[4096];
    int log = open(path, O_WRONLY | O_CREAT | O_TRUNC, 0600), on = 1;

    must(log >= 0, path);
    for (size_t at = 0; at < LOG_SIZE; at += sizeof(zeros))
        must(write(log, zeros, sizeof(zeros)) == sizeof(zeros), path);
    must(fsync(log) == 0, path);
    int listener = bound_socket(SOCK_STREAM, port);
    must(listen(listener, 8) == 0, "listen");
    for (;;) {
        int fd = accept(listener, NULL, NULL);

        must(fd >= 0 && setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof(on)) == 0, "accept");
        serve_client(fd, log);
        close(fd);
    }
}

/* ---- echo ---- */

static void run_echo(const char *port)
{
    static uint8_t packet[BATCH][QUERY_MAX];
    struct sockaddr_in peer[BATCH];
    struct iovec iov[BATCH];
    struct mmsghdr m[BATCH];
    int fd = bound_socket(SOCK_DGRAM, port), size = 2 << 20;

    if (setsockopt(fd, SOL_SOCKET, SO_RCVBUFFORCE, &size, sizeof(size)) < 0) /* as Quoll does */
        (void)setsockopt(fd, SOL_SOCKET, SO_RCVBUF, &size, sizeof(size));
    for (;;) {
        for (int i = 0; i < BATCH; i++) {
            iov[i] = (struct iovec){ packet[i], QUERY_MAX };
            m[i].msg_hdr = (struct msghdr){
                .msg_name = &peer[i], .msg_namelen = sizeof(peer[i]), .msg_iov = &iov[i], .msg_iovlen = 1
            };
        }
        int count = recvmmsg(fd, m, BATCH, MSG_WAITFORONE, NULL);
        for (int i = 0; i < count; i++) {
            packet[i][2] |= 0x80; /* QR */
            iov[i].iov_len = m[i].msg_len;
        }
        if (count > 0)
            (void)sendmmsg(fd, m, (unsigned)count, 0); /* dnsperf counts what is lost */
    }
}

int main(int argc, char **argv)
{
    if (argc == 4 && strcmp(argv[1], "log") == 0)
        run_log(argv[2], argv[3]);
    if (argc == 3 && strcmp(argv[1], "echo") == 0)
        run_echo(argv[2]);
    fprintf(stderr, "usage: floor log PORT FILE | floor echo PORT\n");
    return 2;
}
