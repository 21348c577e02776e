/* call.c - see http/call.h.
 *
 * A connection is suspended while its call waits. libmicrohttpd does not watch a suspended socket, so a second epoll
 * descriptor reports the clients that disconnect meanwhile. */
#include "http/call.h"

#include <sys/epoll.h>
#include <unistd.h>

#include "http_internal.h"

enum {
    /* So much of a refused body is read before the response, which a client that is still sending would lose. */
    DISCARD_MAX = 4 << 20,
    SMALL_RESPONSE = 16 << 10,
    STREAM_BLOCK = 4096,
    HANGUP_BATCH = 256,
    FINAL_RUNS = 4, /* of libmicrohttpd, to send the last responses */
};

struct http_calls {
    struct http_call_handler handler;
    struct list unfinished; /* without those that have been told that their client is gone */
    size_t unfinished_count, body_bytes, response_bytes;
    int hangup_fd;
    uv_poll_t hangups;
    uv_timer_t last; /* stops a closing server */
};

struct http_call {
    struct http_server *server;
    struct MHD_Connection *conn; /* NULL: libmicrohttpd has completed the request */
    int fd;
    struct list link;
    void *data;
    struct wr body;
    size_t body_max, discarded;
    int body_rc;
    struct wr headers; /* name, NUL, value, NUL, ... */
    struct MHD_Response *response;
    int status;
    size_t response_bytes; /* its share of the server's */
    struct wr backlog;
    size_t backlog_sent;
    bool delivered, suspended, finished, aborted;
};

struct http_blob *http_blob_new(struct buf bytes)
{
    struct http_blob *blob = x_malloc(sizeof(*blob) + bytes.n);

    blob->refs = 1;
    blob->len = bytes.n;
    if (bytes.n)
        memcpy(blob->bytes, bytes.p, bytes.n);
    return blob;
}

void http_blob_unref(struct http_blob *blob)
{
    if (blob && --blob->refs == 0)
        free(blob);
}

/* ---- waiting ---- */

static void call_suspend(struct http_call *c)
{
    struct epoll_event event = { .events = EPOLLRDHUP | EPOLLONESHOT, .data.ptr = c };

    c->suspended = true;
    MHD_suspend_connection(c->conn);
    /* If this fails, the disconnect is noticed when the response is sent. */
    (void)epoll_ctl(c->server->calls->hangup_fd, EPOLL_CTL_ADD, c->fd, &event);
}

static void call_resume(struct http_call *c)
{
    if (!c->suspended)
        return;
    c->suspended = false;
    (void)epoll_ctl(c->server->calls->hangup_fd, EPOLL_CTL_DEL, c->fd, NULL);
    MHD_resume_connection(c->conn);
    http_run_soon(c->server);
}

/* May free the call, if its connection is closed. */
static void call_tell_gone(struct http_call *c)
{
    if (list_empty(&c->link))
        return;
    list_remove(&c->link);
    c->server->calls->handler.on_gone(c);
}

/* The calls of one batch stay valid: only libmicrohttpd frees a call that has a connection, and it does not run here. */
static void calls_on_hangups(uv_poll_t *p, int status, int events)
{
    const struct http_server *s = p->data;
    struct epoll_event hung_up[HANGUP_BATCH];
    int count = epoll_wait(s->calls->hangup_fd, hung_up, HANGUP_BATCH, 0);

    for (int i = 0; i < count; i++)
        call_tell_gone(hung_up[i].data.ptr);
}

/* ---- the end of a call, and of the server ---- */

static void call_drop_body(struct http_call *c)
{
    c->server->calls->body_bytes -= c->body.n;
    wr_done(&c->body);
    c->body = wr_init(0);
}

static void http_call_free(struct http_call *c)
{
    c->server->calls->response_bytes -= c->response_bytes;
    if (c->response)
        MHD_destroy_response(c->response);
    wr_done(&c->headers);
    wr_done(&c->backlog);
    free(c);
}

static void calls_on_poll_closed(uv_handle_t *h)
{
    struct http_server *s = h->data;
    struct http_calls *calls = s->calls;

    close(calls->hangup_fd);
    http_on_handle_closed(h);
    free(calls);
}

static void calls_on_timer_closed(uv_handle_t *h)
{
    const struct http_server *s = h->data;

    uv_close((uv_handle_t *)&s->calls->hangups, calls_on_poll_closed);
}

static void calls_on_last(uv_timer_t *t)
{
    struct http_server *s = t->data;

    for (int i = 0; i < FINAL_RUNS; i++)
        http_run(s);
    if (s->calls->unfinished_count > 0)
        return;
    http_stop(s);
    uv_close((uv_handle_t *)t, calls_on_timer_closed);
}

static void calls_stop_if_done(struct http_server *s)
{
    if (s->closing && s->calls->unfinished_count == 0)
        uv_timer_start(&s->calls->last, calls_on_last, 0, 0);
}

static void http_call_finish(struct http_call *c)
{
    struct http_server *s = c->server;

    ASSERT(!c->finished);
    c->finished = true;
    list_remove(&c->link);
    s->calls->unfinished_count--;
    call_drop_body(c);
    if (c->conn)
        call_resume(c);
    else
        http_call_free(c);
    calls_stop_if_done(s);
}

void http_calls_close(struct http_server *s)
{
    struct list *unfinished = &s->calls->unfinished;

    while (!list_empty(unfinished))
        call_tell_gone(CONTAINER_OF(unfinished->next, struct http_call, link));
    calls_stop_if_done(s);
}

static void call_on_completed(void *cls, struct MHD_Connection *conn, void **state, enum MHD_RequestTerminationCode why)
{
    struct http_call *c = *state;

    if (!c)
        return;
    *state = NULL;
    c->conn = NULL;
    http_move_connection(conn, &c->server->conns);
    if (c->finished)
        http_call_free(c);
    else
        call_tell_gone(c);
}

/* ---- the request ---- */

void http_call_set_data(struct http_call *call, void *data)
{
    call->data = data;
}

void *http_call_data(const struct http_call *call)
{
    return call->data;
}

const char *http_call_header(const struct http_call *call, const char *name)
{
    return call->conn ? MHD_lookup_connection_value(call->conn, MHD_HEADER_KIND, name) : NULL;
}

const struct sockaddr *http_call_peer(const struct http_call *call)
{
    return call->conn ? MHD_get_connection_info(call->conn, MHD_CONNECTION_INFO_CLIENT_ADDRESS)->client_addr : NULL;
}

struct parameter_search {
    size_t skip;
    const char *name, *value;
};

static enum MHD_Result call_on_parameter(void *cls, enum MHD_ValueKind kind, const char *name, const char *value)
{
    struct parameter_search *search = cls;

    if (search->skip-- > 0)
        return MHD_YES;
    search->name = name;
    search->value = value;
    return MHD_NO;
}

const char *http_call_parameter(const struct http_call *call, size_t index, const char **ret_value)
{
    struct parameter_search search = { .skip = index };

    if (call->conn)
        MHD_get_connection_values(call->conn, MHD_GET_ARGUMENT_KIND, call_on_parameter, &search);
    *ret_value = search.value ? search.value : "";
    return search.name;
}

struct buf http_call_body(const struct http_call *call)
{
    return call->body.n ? buf_of(call->body.p, call->body.n) : buf_str("");
}

static void call_deliver(struct http_call *c)
{
    if (c->finished || c->delivered)
        return;
    c->delivered = true;
    c->server->calls->handler.on_body(c, c->body_rc);
}

static enum MHD_Result call_queue_response(struct http_call *c)
{
    struct MHD_Response *response = c->response;

    if (c->aborted || !response)
        return MHD_NO;
    c->response = NULL;
    enum MHD_Result rc = MHD_queue_response(c->conn, (unsigned)c->status, response);
    MHD_destroy_response(response);
    return rc;
}

static enum MHD_Result call_begin(struct http_server *s, struct MHD_Connection *conn, const char *method,
                                  const char *path, void **state)
{
    struct http_calls *calls = s->calls;
    struct http_call *c = x_calloc(1, sizeof(*c));

    *state = c;
    c->server = s;
    c->conn = conn;
    c->fd = MHD_get_connection_info(conn, MHD_CONNECTION_INFO_CONNECTION_FD)->connect_fd;
    list_push_back(&calls->unfinished, &c->link);
    calls->unfinished_count++;
    c->body_max = calls->handler.on_head(calls->handler.data, c, method, path);

    const char *length = http_call_header(c, MHD_HTTP_HEADER_CONTENT_LENGTH);
    unsigned long long declared = length ? strtoull(length, NULL, 10) : 0;
    if (declared > c->body_max) {
        c->body_rc = RC_TOOBIG;
        call_deliver(c);
    }
    bool skip_body = declared > DISCARD_MAX || http_call_header(c, MHD_HTTP_HEADER_EXPECT);
    return c->finished && skip_body ? call_queue_response(c) : MHD_YES;
}

static enum MHD_Result call_take_upload(struct http_call *c, struct buf part)
{
    struct http_calls *calls = c->server->calls;

    if (!c->finished && c->body_rc == 0) {
        if (part.n > c->body_max - c->body.n)
            c->body_rc = RC_TOOBIG;
        else if (calls->body_bytes + part.n > HTTP_CALL_BODIES_MAX)
            c->body_rc = RC_BUSY;
    }
    if (c->finished || c->body_rc < 0) {
        call_drop_body(c);
        c->discarded += part.n;
        return c->discarded <= DISCARD_MAX ? MHD_YES : MHD_NO;
    }
    wr_bytes(&c->body, part.p, part.n);
    calls->body_bytes += part.n;
    return MHD_YES;
}

/* libmicrohttpd calls this for the headers, for each part of the body, for its end, and after a resumption. */
static enum MHD_Result call_on_request(void *cls, struct MHD_Connection *conn, const char *url, const char *method,
                                       const char *version, const char *upload, size_t *upload_size, void **state)
{
    struct http_call *c = *state;

    if (!c)
        return call_begin(cls, conn, method, url, state);
    if (*upload_size) {
        struct buf part = buf_of(upload, *upload_size);
        *upload_size = 0;
        return call_take_upload(c, part);
    }
    http_move_connection(conn, &c->server->busy);
    call_deliver(c);
    if (c->response || c->finished)
        return call_queue_response(c);
    call_suspend(c);
    return MHD_YES;
}

/* ---- the response ---- */

void http_call_add_header(struct http_call *call, const char *name, const char *value)
{
    wr_bytes(&call->headers, name, strlen(name) + 1);
    wr_bytes(&call->headers, value, strlen(value) + 1);
}

void http_call_clear_headers(struct http_call *call)
{
    wr_done(&call->headers);
    call->headers = wr_init(0);
}

/* A shared body is charged only to the first response that uses it. */
static size_t call_charge(const struct http_blob *body)
{
    return body && body->refs == 1 ? body->len : 0;
}

bool http_call_has_room(const struct http_call *call, const struct http_blob *body)
{
    return call_charge(body) <= SMALL_RESPONSE || call->server->calls->response_bytes < HTTP_CALL_RESPONSES_MAX;
}

static void call_set_response(struct http_call *c, int status, struct MHD_Response *response)
{
    ASSERT(c->status == 0);
    if (!response)
        x_out_of_memory(STREAM_BLOCK);
    for (size_t at = 0; at < c->headers.n;) {
        const char *name = (const char *)c->headers.p + at, *value = name + strlen(name) + 1;
        (void)MHD_add_response_header(response, name, value); /* it refuses a value with a line break */
        at += strlen(name) + strlen(value) + 2;
    }
    http_call_clear_headers(c);
    c->status = status;
    c->response = response;
}

static void call_release_blob(void *blob)
{
    http_blob_unref(blob);
}

void http_call_respond(struct http_call *call, int status, struct http_blob *body)
{
    call->response_bytes = call_charge(body);
    call->server->calls->response_bytes += call->response_bytes;
    if (body)
        body->refs++;
    call_set_response(call, status,
                      MHD_create_response_from_buffer_with_free_callback_cls(
                          body ? body->len : 0, body ? body->bytes : NULL, call_release_blob, body));
    http_call_finish(call);
}

size_t http_call_backlog(const struct http_call *call)
{
    return call->backlog.n - call->backlog_sent;
}

static ssize_t call_read_stream(void *cls, uint64_t position, char *out, size_t max)
{
    struct http_call *c = cls;
    size_t n = MIN(http_call_backlog(c), max);

    if (c->aborted)
        return MHD_CONTENT_READER_END_WITH_ERROR;
    if (n == 0 && c->finished)
        return MHD_CONTENT_READER_END_OF_STREAM;
    if (n == 0) {
        if (!c->suspended)
            call_suspend(c);
        return 0;
    }
    memcpy(out, c->backlog.p + c->backlog_sent, n);
    c->backlog_sent += n;
    size_t left = http_call_backlog(c);
    if (left <= c->backlog_sent) { /* so each byte is moved at most once on average */
        memmove(c->backlog.p, c->backlog.p + c->backlog_sent, left);
        c->backlog.n = left;
        c->backlog_sent = 0;
    }
    if (left == 0 && !c->finished)
        c->server->calls->handler.on_drained(c);
    return (ssize_t)n;
}

void http_call_stream(struct http_call *call)
{
    call_set_response(call, MHD_HTTP_OK,
                      MHD_create_response_from_callback(MHD_SIZE_UNKNOWN, STREAM_BLOCK, call_read_stream, call, NULL));
    call_resume(call);
}

void http_call_write(struct http_call *call, struct buf bytes)
{
    if (!call->conn || call->aborted || bytes.n == 0)
        return;
    wr_bytes(&call->backlog, bytes.p, bytes.n);
    call_resume(call);
}

void http_call_end(struct http_call *call)
{
    http_call_finish(call);
}

void http_call_disconnect(struct http_call *call)
{
    call->aborted = true;
    if (call->conn)
        (void)shutdown(call->fd, SHUT_RDWR); /* fails if the client was faster */
}

void http_call_abort(struct http_call *call)
{
    http_call_disconnect(call);
    http_call_finish(call);
}

/* The application decodes, because libmicrohttpd would hide a %00 and accept malformed escapes. */
static size_t call_keep_escapes(void *cls, struct MHD_Connection *conn, char *text)
{
    return strlen(text);
}

int http_call_server_new(uv_loop_t *loop, const struct sockaddr *addr, socklen_t addr_len,
                         const struct http_call_handler *handler, struct http_server **ret, int *ret_port)
{
    static const struct http_style style = { call_on_request, call_on_completed, call_keep_escapes,
                                             HTTP_CALL_CONNECTIONS_MAX, HTTP_CALL_HEAD_MAX };
    int hangup_fd = epoll_create1(EPOLL_CLOEXEC);
    int rc = hangup_fd < 0 ? RC_IO : http_server_start(loop, addr, addr_len, &style, ret, ret_port);

    if (rc < 0) {
        if (hangup_fd >= 0)
            close(hangup_fd);
        return rc;
    }
    struct http_server *s = *ret;
    struct http_calls *calls = x_calloc(1, sizeof(*calls));
    s->calls = calls;
    s->open_handles++;
    calls->handler = *handler;
    calls->hangup_fd = hangup_fd;
    list_init(&calls->unfinished);
    uv_timer_init(loop, &calls->last);
    uv_poll_init(loop, &calls->hangups, hangup_fd);
    calls->last.data = calls->hangups.data = s;
    uv_poll_start(&calls->hangups, UV_READABLE, calls_on_hangups);
    return 0;
}
