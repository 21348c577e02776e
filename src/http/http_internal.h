/* http_internal.h - the server that pages (http.c) and calls (call.c) share. */
#ifndef HTTP_INTERNAL_H
#define HTTP_INTERNAL_H

#include <microhttpd.h>

#include "base/list.h"
#include "http/http.h"
#include "tunnel.h"

struct http_server {
    struct MHD_Daemon *mhd;
    const struct http_route *routes;
    struct http_calls *calls; /* NULL: it serves the routes */
    uv_poll_t poll, listener;
    uv_timer_t timer, pause;
    int listen_fd, open_handles;
    struct list conns; /* the longest idle first */
    struct list busy;  /* connections with a call in progress, which are never closed to make room */
    size_t conn_count, conns_max;
    struct list waiting; /* requests that are answered by another thread */
    size_t waiting_count;
    struct tunnels tunnels; /* .tls NULL: none */
    bool run_again, closing;
    void (*closed)(void *data);
    void *closed_data;
};

struct http_conn {
    struct list link; /* empty: it was told to go */
    int fd;
};

/* What differs between pages and calls. The closure of the callbacks is the server. */
struct http_style {
    MHD_AccessHandlerCallback on_request;
    MHD_RequestCompletedCallback on_completed;
    size_t (*unescape)(void *cls, struct MHD_Connection *conn, char *text);
    size_t connections_max, head_max;
};

int http_server_start(uv_loop_t *loop, const struct sockaddr *addr, socklen_t addr_len, const struct http_style *style,
                      struct http_server **ret, int *ret_port);
void http_run(struct http_server *s);      /* not from a callback of libmicrohttpd */
void http_run_soon(struct http_server *s); /* from anywhere */
void http_move_connection(struct MHD_Connection *conn, struct list *to);
void http_stop(struct http_server *s);      /* no connection may be suspended */
void http_on_handle_closed(uv_handle_t *h); /* for each handle that open_handles counts; its data is the server */

void http_calls_close(struct http_server *s); /* calls http_stop once all calls are finished */

#endif
