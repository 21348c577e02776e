/* http.c - see http/http.h. Pages are a handler of calls. */
#include <strings.h>

#include "base/percent.h"
#include "base/thread_pool.h"
#include "http_internal.h"

enum { CONNECTIONS_MAX = 64, AGAIN_MS = 10 };

/* One request, from its body to its response. */
struct http_exchange {
    struct http_call *call;
    const struct http_route *route;
    struct http_request req;
    struct http_response res;
    struct tls_chain *certificates;
    struct sockaddr_storage local;
    uv_work_t work;
    uv_timer_t again;
    uv_async_t news; /* of a stream */
};

/* A malformed escape stays as it is. Returns false for %00. */
static bool decode_target(struct http_parser *request)
{
    for (size_t i = 0; i < request->parameter_count; i++) {
        const struct http_parameter *p = &request->parameters[i];
        if (percent_decode(p->name) == RC_INVAL || (p->value && percent_decode(p->value) == RC_INVAL))
            return false;
    }
    return percent_decode(request->path) != RC_INVAL;
}

static const char *query_value(const struct http_request *req, const char *key)
{
    const struct http_call *call = req->impl;

    for (size_t i = 0; i < call->request.parameter_count; i++)
        if (strcasecmp(call->request.parameters[i].name, key) == 0)
            return call->request.parameters[i].value;
    return NULL;
}

static const char *header_value(const struct http_request *req, const char *name)
{
    return http_call_header(req->impl, name);
}

static void exchange_on_news(uv_async_t *news);

static struct http_exchange *exchange_new(struct http_call *call)
{
    struct http_exchange *x = x_calloc(1, sizeof(*x));

    x->call = call;
    x->certificates = call->conn ? http_conn_certificates(call->conn) : NULL;
    if (call->conn)
        http_conn_local_address(call->conn, &x->local);
    x->req = (struct http_request){ .path = call->request.path,
                                    .from = http_call_peer(call),
                                    .to = (const struct sockaddr *)&x->local,
                                    .certificates = x->certificates,
                                    .post = strcmp(call->request.method, "POST") == 0,
                                    .body = buf_of(call->body.p, call->body.n),
                                    .query = query_value,
                                    .header = header_value,
                                    .impl = call };
    x->res = (struct http_response){
        .status = 200, .content_type = "text/plain; charset=utf-8", .body = wr_init(0), .file = -1
    };
    uv_async_init(call->server->loop, &x->news, exchange_on_news);
    x->work.data = x->news.data = x;
    return x;
}

static void add_headers(struct http_exchange *x)
{
    const struct http_response *res = &x->res;

    for (size_t i = 0; i < ARRAY_LEN(res->headers) && res->headers[i].name; i++)
        http_call_add_header(x->call, res->headers[i].name, res->headers[i].value);
    http_call_add_header(x->call, "Content-Type", res->content_type);
    http_call_add_header(x->call, "Cache-Control", "no-store");
    http_call_add_header(x->call, "X-Content-Type-Options", "nosniff");
}

static void exchange_free(uv_handle_t *news)
{
    struct http_exchange *x = news->data;

    wr_done(&x->res.body);
    tls_chain_free(x->certificates);
    free(x);
}

/* Finishes the call, and frees x. */
static void respond(struct http_exchange *x)
{
    struct http_response *res = &x->res;

    if (res->stream.close)
        res->stream.close(res->stream.data);
    uv_close((uv_handle_t *)&x->news, exchange_free);
    if (x->call->streams) {
        (res->status == 200 ? http_call_end : http_call_abort)(x->call);
        return;
    }
    add_headers(x);
    if (res->file >= 0) {
        http_call_respond_file(x->call, res->status, res->file, (uint64_t)res->file_bytes);
    } else {
        struct http_blob *body = http_blob_new(buf_of(res->body.p, res->body.n));
        http_call_respond(x->call, res->status, body);
        http_blob_unref(body);
    }
}

void http_stream_wake(void *response)
{
    uv_async_send(&CONTAINER_OF(response, struct http_exchange, res)->news);
}

/* Takes the next piece of a stream once the connection has the previous one. */
static void exchange_on_news(uv_async_t *news)
{
    struct http_exchange *x = news->data;
    struct http_response *res = &x->res;
    int rc = res->stream.read(res->stream.data, http_call_backlog(x->call) == 0 ? &res->body : NULL, &res->status);

    if (rc >= 0 && rc != 1 && res->body.n > 0 && !x->call->streams) {
        add_headers(x);
        http_conn_limit_unsent(x->call->conn, true);
        http_call_stream(x->call);
    }
    if (x->call->streams) {
        http_call_write(x->call, buf_of(res->body.p, res->body.n));
        wr_reset(&res->body);
    }
    if (rc > 0 && x->call->streams)
        http_conn_limit_unsent(x->call->conn, false);
    if (rc < 0)
        res->status = 503;
    if (rc < 0 || (rc == 1 && http_call_backlog(x->call) == 0))
        respond(x);
}

static void pages_on_drained(struct http_call *call)
{
    struct http_exchange *x = http_call_data(call);

    http_stream_wake(&x->res);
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
    wr_printf(&res->body, "%s\n", why);
}

static void list_pages(const struct http_route *routes, const char *path, struct http_response *res)
{
    res->status = strcmp(path, "/") == 0 ? 200 : 404;
    wr_text(&res->body, res->status == 200 ? "quoll " QUOLL_VERSION "\n" : "page not found; available pages:\n");
    for (const struct http_route *r = routes; r->path; r++)
        if (!r->unlisted)
            wr_printf(&res->body, "  %s\n", r->path);
}

static void http_answer(struct http_exchange *x)
{
    const struct http_server *s = x->call->server;
    const char *method = x->call->request.method;

    x->route = find_route(s, x->req.path);
    bool posts = x->route && x->route->posts;
    bool options = strcmp(method, "OPTIONS") == 0; /* the default method of HAProxy's health check */
    bool allowed = options || (x->req.post && posts) || strcmp(method, "GET") == 0 || strcmp(method, "HEAD") == 0;

    if (options || !allowed)
        http_call_add_header(x->call, "Allow", posts ? "GET, HEAD, POST, OPTIONS" : "GET, HEAD, OPTIONS");
    /* OPTIONS runs no command, as in Apache's AdminServer. Other pages answer it like GET, so that /readyz can fail. */
    if (options && (posts || strcmp(x->req.path, "*") == 0))
        return;
    if (!allowed) {
        http_refuse(&x->res, 405,
                    posts ? "method not allowed: use GET, HEAD or POST" : "method not allowed: use GET or HEAD");
    } else if (x->route) {
        x->route->handle(x->route->data, &x->req, &x->res);
    } else {
        list_pages(s->routes, x->req.path, &x->res);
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

    x->call->server->waiting_count--;
    if (status == UV_ECANCELED)
        http_refuse(&x->res, 503, HTTP_STOPPING);
    respond(x);
}

static void exchange_on_timer_closed(uv_handle_t *timer)
{
    respond(timer->data);
}

static void exchange_ask_again(uv_timer_t *timer)
{
    struct http_exchange *x = timer->data;

    x->res.again = false;
    x->route->handle(x->route->data, &x->req, &x->res);
    if (!x->res.again)
        uv_close((uv_handle_t *)timer, exchange_on_timer_closed);
}

static size_t pages_on_head(void *data, struct http_call *call, const char *method, const char *path)
{
    return HTTP_BODY_MAX;
}

static void pages_on_body(struct http_call *call, int rc)
{
    struct http_exchange *x = exchange_new(call);

    if (rc < 0)
        http_refuse(&x->res, 413, "request body too large: the limit is 64 KiB");
    else if (!decode_target(&call->request))
        http_refuse(&x->res, 400, "invalid request target: it contains %00");
    else
        http_answer(x);
    if (x->res.again) {
        http_call_set_data(call, x);
        uv_timer_init(call->server->loop, &x->again);
        x->again.data = x;
        uv_timer_start(&x->again, exchange_ask_again, AGAIN_MS, AGAIN_MS);
        return;
    }
    if (!x->res.later && !x->res.stream.read) {
        respond(x);
        return;
    }
    http_call_set_data(call, x);
    if (x->res.stream.read)
        return;
    call->server->waiting_count++;
    thread_pool_queue(call->server->loop, &x->work, exchange_wait, exchange_waited);
}

/* A page may wait for seconds, and there are few threads. So a request that no thread has yet is canceled. */
static void pages_on_gone(struct http_call *call)
{
    struct http_exchange *x = http_call_data(call);

    if (!x || x->res.stream.read) {
        x = x ? x : exchange_new(call);
        http_refuse(&x->res, 503, HTTP_STOPPING);
        respond(x);
    } else if (x->res.again) {
        http_refuse(&x->res, 503, HTTP_STOPPING);
        uv_close((uv_handle_t *)&x->again, exchange_on_timer_closed);
    } else if (x->res.later) {
        (void)uv_cancel((uv_req_t *)&x->work);
    }
}

int http_server_new(uv_loop_t *loop, const struct sockaddr *addr, socklen_t addr_len, const struct http_route *routes,
                    struct http_server **ret, int *ret_port)
{
    /* Health checks of load balancers and shell scripts often omit Host, or misspell a header. */
    static const struct http_policy policy = {
        .connections_max = CONNECTIONS_MAX, .head_max = HTTP_HEAD_MAX, .fds = FDS_FOR_FEW, .lenient = true
    };
    static const struct http_call_handler pages = {
        .on_head = pages_on_head, .on_body = pages_on_body, .on_gone = pages_on_gone, .on_drained = pages_on_drained
    };
    int rc = http_server_start(loop, addr, addr_len, &policy, &pages, ret, ret_port);

    if (rc == 0)
        (*ret)->routes = routes;
    return rc;
}

size_t http_server_waiting(const struct http_server *s)
{
    return s->waiting_count;
}
