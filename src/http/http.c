/* http.c - libmicrohttpd on a uv loop: its epoll descriptor is polled, its timeout is a timer.
 *
 * Connections are accepted here and handed to it, so that the longest idle one makes room for a new
 * one. With a plain limit, idle connections would keep a liveness probe out, and the server would
 * be killed for it. */
#include "http_internal.h"

#include <errno.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <unistd.h>

#include "base/addr.h"
#include "base/fds.h"
#include "base/log.h"
#include "base/spare.h"

#define CONNECTIONS_MAX 64
#define BACKLOG         1024 /* a probe must not be lost behind a crowd */
#define ACCEPT_BATCH    32
#define ACCEPT_PAUSE_MS 100
#define IDLE_TIMEOUT_S  30
#define TUNNELS_SPARE   64                 /* beyond the connections: tunnels that wait for the client to close */
#define HEAD_MAX        ((size_t)32 << 10) /* request line and headers: libmicrohttpd answers 414 or 431 */
/* So much of a body that is too large is read before the answer: a client that is still sending would lose it. */
#define DRAIN_MAX ((size_t)1 << 20)
#define STOPPING  "the process is shutting down\n"
#define TOO_LARGE "request body too large: the limit is 64 KiB\n"

/* One request, from its headers to its answer. */
struct http_exchange {
    struct http_server *server;
    struct MHD_Connection *conn;
    const struct http_route *route;
    struct http_request req;
    struct http_response res;
    struct wr body; /* what came with it */
    size_t uploaded;
    struct tls_chain *certificates;
    bool answered;
    struct list waiting; /* while it is */
    uv_work_t work;
};

static const char *query_value(const struct http_request *req, const char *key)
{
    return MHD_lookup_connection_value(req->impl, MHD_GET_ARGUMENT_KIND, key);
}

static const char *header_value(const struct http_request *req, const char *name)
{
    return MHD_lookup_connection_value(req->impl, MHD_HEADER_KIND, name);
}

static enum MHD_Result respond(struct http_exchange *x)
{
    struct http_response *res = &x->res;
    struct MHD_Response *r = res->file < 0
                                 ? MHD_create_response_from_buffer(res->body.n, res->body.p, MHD_RESPMEM_MUST_COPY)
                                 : MHD_create_response_from_fd64((uint64_t)res->file_bytes, res->file);
    if (!r)
        return MHD_NO;
    res->file = -1; /* r has it now */
    for (size_t i = 0; i < ARRAY_LEN(res->headers) && res->headers[i].name; i++)
        MHD_add_response_header(r, res->headers[i].name, res->headers[i].value);
    MHD_add_response_header(r, MHD_HTTP_HEADER_CONTENT_TYPE, res->content_type);
    MHD_add_response_header(r, MHD_HTTP_HEADER_CACHE_CONTROL, "no-store");
    MHD_add_response_header(r, "X-Content-Type-Options", "nosniff");
    enum MHD_Result rc = MHD_queue_response(x->conn, (unsigned)res->status, r);
    MHD_destroy_response(r);
    return rc;
}

static bool route_matches(const struct http_route *r, const char *path)
{
    size_t n = strlen(r->path);
    return r->path[n - 1] == '*' ? strncmp(r->path, path, n - 1) == 0 : strcmp(r->path, path) == 0;
}

static const struct http_route *find_route(const struct http_server *s, const char *path)
{
    for (const struct http_route *r = s->routes; r->path; r++)
        if (route_matches(r, path))
            return r;
    return NULL;
}

static void http_refuse(struct http_response *res, int status, const char *why)
{
    res->status = status;
    wr_text(&res->body, why);
}

static void http_answer(struct http_exchange *x, const char *method)
{
    struct http_response *res = &x->res;
    const char *path = x->req.path;
    x->route = find_route(x->server, path);
    x->req.post = strcmp(method, MHD_HTTP_METHOD_POST) == 0;
    if (x->server->closing) {
        http_refuse(res, MHD_HTTP_SERVICE_UNAVAILABLE, STOPPING);
    } else if (!(x->req.post && x->route && x->route->posts) && strcmp(method, MHD_HTTP_METHOD_GET) != 0 &&
               strcmp(method, MHD_HTTP_METHOD_HEAD) != 0) {
        http_refuse(res, MHD_HTTP_METHOD_NOT_ALLOWED, "method not allowed: use GET or HEAD\n");
    } else if (x->body.rc < 0) {
        http_refuse(res, MHD_HTTP_CONTENT_TOO_LARGE, TOO_LARGE);
    } else if (x->route) {
        x->req.body = buf_of(x->body.p, x->body.n);
        x->route->handle(x->route->data, &x->req, res);
    } else {
        res->status = strcmp(path, "/") == 0 ? 200 : MHD_HTTP_NOT_FOUND;
        wr_text(&res->body, res->status == 200 ? "quoll " QUOLL_VERSION "\n" : "page not found; available pages:\n");
        for (const struct http_route *r = x->server->routes; r->path; r++)
            wr_printf(&res->body, "  %s\n", r->path);
    }
}

static void exchange_wait(uv_work_t *w)
{
    struct http_exchange *x = w->data;
    x->res.later(x->route->data, &x->req, &x->res);
}

static void exchange_waited(uv_work_t *w, int status)
{
    struct http_exchange *x = w->data;
    struct http_server *s = x->server;
    ASSERT(s->waiting_count > 0);
    s->waiting_count--;
    list_remove(&x->waiting);
    x->answered = true;
    if (status == UV_ECANCELED)
        http_refuse(&x->res, MHD_HTTP_SERVICE_UNAVAILABLE, STOPPING);
    MHD_resume_connection(x->conn); /* http_on_request is called again */
    http_run(s);
    if (s->closing && s->waiting_count == 0)
        http_stop(s);
}

static struct http_exchange *exchange_new(struct http_server *s, struct MHD_Connection *conn, const char *path)
{
    struct http_exchange *x = x_calloc(1, sizeof(*x));
    const union MHD_ConnectionInfo *info = MHD_get_connection_info(conn, MHD_CONNECTION_INFO_CLIENT_ADDRESS);
    x->server = s;
    x->conn = conn;
    const struct sockaddr *from = info ? info->client_addr : NULL;
    info = MHD_get_connection_info(conn, MHD_CONNECTION_INFO_CONNECTION_FD);
    x->certificates = info ? tunnel_peer_chain(&s->tunnels, info->connect_fd) : NULL;
    x->req = (struct http_request){ .path = path,
                                    .from = from,
                                    .certificates = x->certificates,
                                    .query = query_value,
                                    .header = header_value,
                                    .impl = conn };
    x->res = (struct http_response){
        .status = 200, .content_type = "text/plain; charset=utf-8", .body = wr_init(0), .file = -1
    };
    x->body = wr_init(HTTP_BODY_MAX);
    x->work.data = x;
    return x;
}

static void http_on_completed(void *cls, struct MHD_Connection *conn, void **state, enum MHD_RequestTerminationCode why)
{
    struct http_exchange *x = *state;
    (void)cls, (void)conn, (void)why;
    if (!x)
        return;
    if (x->res.file >= 0) /* nobody waited for it any more */
        close(x->res.file);
    wr_done(&x->res.body);
    wr_done(&x->body);
    tls_chain_free(x->certificates);
    free(x);
    *state = NULL;
}

static enum MHD_Result check_declared_length(struct http_exchange *x)
{
    const char *length = header_value(&x->req, MHD_HTTP_HEADER_CONTENT_LENGTH);

    if (!length || strtoull(length, NULL, 10) <= DRAIN_MAX)
        return MHD_YES;
    http_refuse(&x->res, MHD_HTTP_CONTENT_TOO_LARGE, TOO_LARGE);
    return respond(x);
}

/* libmicrohttpd calls this for the headers, for each part of the body, for its end, and once more
 * when a connection that waited goes on. */
static enum MHD_Result http_on_request(void *cls, struct MHD_Connection *conn, const char *url, const char *method,
                                       const char *version, const char *upload, size_t *upload_size, void **state)
{
    (void)version;
    struct http_server *s = cls;
    struct http_exchange *x = *state;
    if (!x) {
        *state = exchange_new(s, conn, url);
        return check_declared_length(*state);
    }
    if (*upload_size) { /* beyond the limit it is read and dropped */
        wr_bytes(&x->body, upload, *upload_size);
        x->uploaded += *upload_size;
        *upload_size = 0;
        return x->uploaded <= DRAIN_MAX ? MHD_YES : MHD_NO;
    }
    if (x->answered)
        return respond(x);
    http_move_connection(conn, &s->conns);
    http_answer(x, method);
    if (!x->res.later)
        return respond(x);
    s->waiting_count++;
    list_push_back(&s->waiting, &x->waiting);
    MHD_suspend_connection(conn);
    int rc = uv_queue_work(s->poll.loop, &x->work, exchange_wait, exchange_waited);
    ASSERT(rc == 0);
    return MHD_YES;
}

void http_run_soon(struct http_server *s)
{
    s->run_again = true;
    uv_timer_start(&s->timer, s->timer.timer_cb, 0, 0);
}

void http_run(struct http_server *s)
{
    s->run_again = false;
    MHD_run(s->mhd);
    MHD_UNSIGNED_LONG_LONG wait_ms = 0;
    if (s->run_again || MHD_get_timeout(s->mhd, &wait_ms) == MHD_YES)
        uv_timer_start(&s->timer, s->timer.timer_cb, wait_ms, 0);
    else
        uv_timer_stop(&s->timer);
}

static void http_on_timer(uv_timer_t *t)
{
    http_run(t->data);
}

static void http_on_readable(uv_poll_t *p, int status, int events)
{
    (void)status, (void)events;
    http_run(p->data);
}

/* ---- connections ---- */

void http_move_connection(struct MHD_Connection *conn, struct list *to)
{
    const union MHD_ConnectionInfo *info = MHD_get_connection_info(conn, MHD_CONNECTION_INFO_SOCKET_CONTEXT);
    struct http_conn *c = info ? info->socket_context : NULL;
    if (c && !list_empty(&c->link)) {
        list_remove(&c->link);
        list_push_back(to, &c->link);
    }
}

static void http_forget(struct http_server *s, struct http_conn *c)
{
    if (list_empty(&c->link))
        return;
    ASSERT(s->conn_count > 0);
    list_remove(&c->link);
    s->conn_count--;
}

static void http_on_connection(void *data, struct MHD_Connection *conn, void **context,
                               enum MHD_ConnectionNotificationCode code)
{
    struct http_server *s = data;
    if (code == MHD_CONNECTION_NOTIFY_STARTED) {
        struct http_conn *c = x_calloc(1, sizeof(*c));
        c->fd = MHD_get_connection_info(conn, MHD_CONNECTION_INFO_CONNECTION_FD)->connect_fd;
        list_push_back(&s->conns, &c->link);
        s->conn_count++;
        *context = c;
    } else if (*context) {
        http_forget(s, *context);
        free(*context);
        *context = NULL;
    }
}

static void close_longest_idle(struct http_server *s)
{
    ASSERT(s->conn_count > 0);
    struct http_conn *c = CONTAINER_OF(s->conns.next, struct http_conn, link);
    http_forget(s, c);
    (void)shutdown(c->fd, SHUT_RDWR); /* fails if the other end was faster */
    http_run(s);                      /* sees the end and closes it */
}

static void on_pause_over(uv_timer_t *t);
static void on_acceptable(uv_poll_t *p, int status, int events)
{
    (void)status, (void)events;
    struct http_server *s = p->data;
    for (int i = 0; i < ACCEPT_BATCH; i++) {
        struct sockaddr_storage from;
        socklen_t len = sizeof(from);
        int fd = accept4(s->listen_fd, (struct sockaddr *)&from, &len, SOCK_NONBLOCK | SOCK_CLOEXEC);
        if (fd < 0 && fds_ran_out(errno)) { /* the waiting connection would wake us without end */
            uv_poll_stop(&s->listener);
            uv_timer_start(&s->pause, on_pause_over, ACCEPT_PAUSE_MS, 0);
        }
        if (fd < 0)
            break;
        bool fits = fds_may_stay(fd, s->calls ? FDS_FOR_CLIENTS : FDS_FOR_FEW) && s->conn_count < s->conns_max;
        if (!fits && list_empty(&s->conns)) {
            close(fd);
            continue;
        }
        if (!fits) {
            close_longest_idle(s);
            fd = fds_renumber(fd);
        }
        if (s->tunnels.tls) {
            (void)setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &(int){ 1 }, sizeof(int)); /* only affects latency */
            s->tunnels.max = MAX(s->conn_count, (size_t)CONNECTIONS_MAX) + TUNNELS_SPARE;
            fd = tunnel_open(&s->tunnels, fd, (struct sockaddr *)&from);
            s->open_handles += fd >= 0;
        }
        if (fd >= 0)
            (void)MHD_add_connection(s->mhd, fd, (struct sockaddr *)&from, len); /* closes fd if it fails */
        http_run(s);
    }
}

static void on_pause_over(uv_timer_t *t)
{
    struct http_server *s = t->data;
    uv_poll_start(&s->listener, UV_READABLE, on_acceptable);
}

/* ---- life ---- */

static int listen_on(const struct sockaddr *addr, socklen_t len, int *ret_port)
{
    struct sockaddr_storage bound = { 0 };
    socklen_t bound_len = sizeof(bound);
    memcpy(&bound, addr, len);
    addr_settle_any(&bound, &len);
    int fd = spare_take(&bound, SOCK_STREAM);
    bool listens = fd >= 0;
    if (!listens)
        fd = addr_socket(&bound, &len, SOCK_STREAM);
    if (fd < 0)
        return RC_IO;
    if ((!listens && (bind(fd, (struct sockaddr *)&bound, len) < 0 || listen(fd, BACKLOG) < 0)) ||
        getsockname(fd, (struct sockaddr *)&bound, &bound_len) < 0) {
        int rc = errno == EADDRINUSE ? RC_INUSE : errno == EACCES ? RC_DENIED : RC_IO;
        int saved = errno;
        close(fd);
        errno = saved;
        return rc;
    }
    const uint8_t *port = (const uint8_t *)&bound + 2; /* the same place in sockaddr_in and sockaddr_in6 */
    *ret_port = port[0] << 8 | port[1];
    return fd;
}

int http_server_start(uv_loop_t *loop, const struct sockaddr *addr, socklen_t addr_len, const struct http_style *style,
                      struct http_server **ret, int *ret_port)
{
    int port;
    int fd = listen_on(addr, addr_len, &port);
    if (fd < 0)
        return fd;
    struct http_server *s = x_calloc(1, sizeof(*s));
    s->conns_max = style->connections_max;
    list_init(&s->conns);
    list_init(&s->busy);
    list_init(&s->waiting);
    s->listen_fd = fd;
    /* libmicrohttpd's own limit is higher than ours: it still counts connections that we told to
     * close. */
    s->mhd = MHD_start_daemon(MHD_USE_EPOLL | MHD_USE_NO_LISTEN_SOCKET | MHD_ALLOW_SUSPEND_RESUME, 0, NULL, NULL,
                              style->on_request, s, MHD_OPTION_CONNECTION_LIMIT, (unsigned)(2 * s->conns_max),
                              MHD_OPTION_NOTIFY_CONNECTION, http_on_connection, s, MHD_OPTION_NOTIFY_COMPLETED,
                              style->on_completed, s, MHD_OPTION_CONNECTION_TIMEOUT, (unsigned)IDLE_TIMEOUT_S,
                              MHD_OPTION_CONNECTION_MEMORY_LIMIT, style->head_max, MHD_OPTION_UNESCAPE_CALLBACK,
                              style->unescape, NULL, MHD_OPTION_END);
    if (!s->mhd) {
        close(fd);
        free(s);
        return RC_IO;
    }
    const union MHD_DaemonInfo *info = MHD_get_daemon_info(s->mhd, MHD_DAEMON_INFO_EPOLL_FD);
    ASSERT(info != NULL);
    uv_poll_init(loop, &s->poll, info->epoll_fd);
    uv_poll_init(loop, &s->listener, fd);
    uv_timer_init(loop, &s->timer);
    uv_timer_init(loop, &s->pause);
    s->open_handles = 4;
    s->poll.data = s->listener.data = s->timer.data = s->pause.data = s;
    s->timer.timer_cb = http_on_timer;
    uv_poll_start(&s->poll, UV_READABLE, http_on_readable);
    uv_poll_start(&s->listener, UV_READABLE, on_acceptable);
    *ret = s;
    *ret_port = port;
    return 0;
}

static size_t http_unescape(void *cls, struct MHD_Connection *conn, char *text)
{
    return MHD_http_unescape(text);
}

int http_server_new(uv_loop_t *loop, const struct sockaddr *addr, socklen_t addr_len, const struct http_route *routes,
                    struct http_server **ret, int *ret_port)
{
    static const struct http_style pages = { http_on_request, http_on_completed, http_unescape, CONNECTIONS_MAX,
                                             HEAD_MAX };
    int rc = http_server_start(loop, addr, addr_len, &pages, ret, ret_port);
    if (rc == 0)
        (*ret)->routes = routes;
    return rc;
}

static void http_on_closed(void *data)
{
    struct http_server *s = data;
    ASSERT(s->open_handles > 0);
    if (--s->open_handles > 0)
        return;
    if (s->closed)
        s->closed(s->closed_data);
    free(s);
}

void http_on_handle_closed(uv_handle_t *h)
{
    http_on_closed(h->data);
}

void http_server_use_tls(struct http_server *s, struct tls_context *tls, bool plain_too)
{
    s->tunnels = (struct tunnels){
        .loop = s->poll.loop, .tls = tls, .plain_too = plain_too, .closed = http_on_closed, .data = s
    };
    list_init(&s->tunnels.open);
}

int http_server_socket(const struct http_server *s)
{
    return s->listen_fd;
}

size_t http_server_waiting(const struct http_server *s)
{
    return s->waiting_count;
}

void http_server_stop_accepting(struct http_server *s)
{
    if (s->listen_fd < 0)
        return;
    uv_timer_stop(&s->pause);
    uv_close((uv_handle_t *)&s->listener, http_on_handle_closed); /* first: it names the descriptor */
    close(s->listen_fd);
    s->listen_fd = -1;
}

void http_stop(struct http_server *s)
{
    uv_poll_stop(&s->poll);
    MHD_stop_daemon(s->mhd);
    ASSERT(list_empty(&s->conns)); /* libmicrohttpd has told us of each end */
    if (s->tunnels.tls)
        tunnels_close(&s->tunnels);
    uv_close((uv_handle_t *)&s->poll, http_on_handle_closed);
    uv_close((uv_handle_t *)&s->timer, http_on_handle_closed);
    uv_close((uv_handle_t *)&s->pause, http_on_handle_closed);
}

void http_server_close(struct http_server *s, void (*closed)(void *data), void *data)
{
    s->closed = closed;
    s->closed_data = data;
    s->closing = true;
    http_server_stop_accepting(s);
    if (s->calls) {
        http_calls_close(s);
        return;
    }
    /* Each may wait for seconds, and there are few threads. Those that no thread has yet are told. */
    LIST_EACH(it, &s->waiting)
    {
        (void)uv_cancel((uv_req_t *)&CONTAINER_OF(it, struct http_exchange, waiting)->work);
    }
    if (s->waiting_count == 0) /* else the last answer does it */
        http_stop(s);
}
