/* tunnel.c - see tunnel.h. */
#include "tunnel.h"

#include <errno.h>
#include <unistd.h>

#include "base/addr.h"
#include "base/log.h"

enum {
    RECORD_MAX = 16 << 10, /* of TLS. So no decrypted bytes are left inside OpenSSL, where poll does not see them */
    READS_PER_TURN = 256,
};

struct side {
    int fd;
    struct tls *tls; /* NULL: plain */
    uv_poll_t poll;
    int events; /* that it waits for */
};

/* From one side to the other. */
struct flow {
    uint8_t bytes[RECORD_MAX];
    struct buf left; /* of them */
    bool ended;      /* nothing more will come, or go */
};

struct tunnel {
    struct list link;
    struct tunnels *all;
    struct side client, server;
    struct flow requests, answers;
    bool begun;   /* client.tls is settled */
    int inner_fd; /* libmicrohttpd's end; -1: closed, and a later tunnel has the number */
    int open_handles;
    char from[ADDR_TEXT_MAX];
};

static ssize_t side_result(ssize_t r)
{
    return r >= 0 ? r : errno == EAGAIN || errno == EINTR ? RC_BUSY : RC_IO;
}

static ssize_t side_recv(struct side *s, uint8_t *p, size_t n)
{
    if (!s->tls)
        return side_result(recv(s->fd, p, n, 0));
    tls_begin_turn(s->tls, READS_PER_TURN);
    return tls_recv(s->tls, p, n);
}

static ssize_t side_send(struct side *s, struct buf b)
{
    return s->tls ? tls_send(s->tls, b.p, b.n) : side_result(send(s->fd, b.p, b.n, MSG_NOSIGNAL));
}

/* One piece, if there is one. A handshake never waits for room: its few records fit into the socket's
 * buffer. */
static void flow_run(struct flow *f, struct side *from, struct side *to)
{
    if (f->left.n == 0 && !f->ended) {
        ssize_t got = side_recv(from, f->bytes, sizeof(f->bytes));
        f->left = buf_of(f->bytes, got > 0 ? (size_t)got : 0);
        f->ended = got == 0 || got == RC_IO;
    }
    if (f->left.n > 0) {
        ssize_t put = side_send(to, f->left);
        f->ended = put == RC_IO;
        if (f->ended)
            f->left.n = 0;
        else if (put > 0)
            f->left = buf_of(f->left.p + put, f->left.n - (size_t)put);
    }
    if (f->left.n > 0)
        to->events |= UV_WRITABLE;
    else if (!f->ended)
        from->events |= UV_READABLE;
}

static void tunnel_on_closed(uv_handle_t *h)
{
    struct tunnel *t = h->data;
    struct tunnels *all = t->all;

    if (--t->open_handles > 0)
        return;
    free(t);
    all->closed(all->data);
}

static void side_close(struct side *s)
{
    uv_close((uv_handle_t *)&s->poll, tunnel_on_closed); /* first: it names the descriptor */
    tls_free(s->tls);
    close(s->fd);
}

static void tunnel_close(struct tunnel *t)
{
    list_remove(&t->link);
    t->all->count--;
    side_close(&t->client);
    side_close(&t->server);
}

/* false: nothing has come yet. */
static bool tunnel_begin(struct tunnel *t)
{
    uint8_t first;
    ssize_t r = side_result(recv(t->client.fd, &first, 1, MSG_PEEK));

    if (r > 0 && (tls_begins(first) || !t->all->plain_too))
        t->client.tls = tls_accept(t->all->tls, t->client.fd, NULL, 0, t->from);
    return r != RC_BUSY;
}

/* What the client still sends is dropped. If its socket were closed before it has ended, the last answer could be lost
 * on the way. */
static void tunnel_on_rest(uv_poll_t *p, int status, int events)
{
    struct tunnel *t = p->data;
    ssize_t r = side_result(recv(t->client.fd, t->requests.bytes, sizeof(t->requests.bytes), 0));

    (void)status, (void)events;
    if (r == 0 || r == RC_IO)
        tunnel_close(t);
}

static void tunnel_linger(struct tunnel *t)
{
    if (t->client.tls)
        tls_say_goodbye(t->client.tls);
    (void)shutdown(t->client.fd, SHUT_WR); /* fails if the client has gone, which recv tells, too */
    uv_poll_stop(&t->server.poll);
    uv_poll_start(&t->client.poll, UV_READABLE, tunnel_on_rest);
    list_remove(&t->link);
    list_push_front(&t->all->open, &t->link);
}

static void tunnel_on_event(uv_poll_t *p, int status, int events);
static void side_wait(struct side *s)
{
    if (s->events)
        uv_poll_start(&s->poll, s->events, tunnel_on_event);
    else
        uv_poll_stop(&s->poll);
}

static void tunnel_run(struct tunnel *t)
{
    bool had_ended = t->requests.ended;

    t->begun = t->begun || tunnel_begin(t);
    t->client.events = t->begun ? 0 : UV_READABLE;
    t->server.events = 0;
    if (t->begun)
        flow_run(&t->requests, &t->client, &t->server);
    flow_run(&t->answers, &t->server, &t->client);
    if (t->requests.ended && !had_ended) {
        if (t->client.tls && !tls_has_shaken_hands(t->client.tls))
            log_info("http", "TLS handshake failed: client %s refused: %s", t->from, tls_why(t->client.tls));
        (void)shutdown(t->server.fd, SHUT_WR); /* libmicrohttpd ends it, after an answer that is under way */
    }
    if (t->answers.ended) {
        tunnel_linger(t);
        return;
    }
    side_wait(&t->client);
    side_wait(&t->server);
}

static void tunnel_on_event(uv_poll_t *p, int status, int events)
{
    (void)status, (void)events; /* what is wrong, the next call tells */
    tunnel_run(p->data);
}

static void side_open(struct tunnel *t, struct side *s, int fd)
{
    s->fd = fd;
    uv_poll_init(t->all->loop, &s->poll, fd);
    s->poll.data = t;
    uv_poll_start(&s->poll, UV_READABLE, tunnel_on_event);
    t->open_handles++;
}

static struct tunnel *tunnel_find(const struct tunnels *all, int inner_fd)
{
    LIST_EACH(it, &all->open)
    {
        struct tunnel *t = CONTAINER_OF(it, struct tunnel, link);

        if (t->inner_fd == inner_fd)
            return t;
    }
    return NULL;
}

struct tls_chain *tunnel_peer_chain(const struct tunnels *all, int fd)
{
    const struct tunnel *t = all->tls ? tunnel_find(all, fd) : NULL;

    return t && t->client.tls ? tls_peer_chain(t->client.tls) : NULL;
}

int tunnel_open(struct tunnels *all, int fd, const struct sockaddr *client)
{
    int pair[2];

    if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0, pair) < 0) {
        close(fd);
        return RC_IO;
    }
    if (all->count >= all->max)
        tunnel_close(CONTAINER_OF(all->open.next, struct tunnel, link));
    struct tunnel *earlier = tunnel_find(all, pair[1]), *t = x_calloc(1, sizeof(*t));
    if (earlier)
        earlier->inner_fd = -1;
    t->inner_fd = pair[1];
    t->all = all;
    addr_format_ip(client, t->from);
    side_open(t, &t->client, fd);
    side_open(t, &t->server, pair[0]);
    list_push_back(&all->open, &t->link);
    all->count++;
    return pair[1];
}

void tunnels_close(struct tunnels *all)
{
    LIST_EACH_SAFE(it, &all->open)
    {
        struct tunnel *t = CONTAINER_OF(it, struct tunnel, link);

        do
            flow_run(&t->answers, &t->server, &t->client);
        while (!t->answers.ended && t->answers.left.n == 0);
        tunnel_close(t);
    }
}
