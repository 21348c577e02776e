/* tunnel.h - TLS for libmicrohttpd, with the files and rules of secure/tls.h.
 *
 * libmicrohttpd gets one end of a pair of sockets and speaks plain HTTP there. A tunnel encrypts
 * what passes between the pair and the client.
 * Threading  That of the loop. */
#ifndef HTTP_TUNNEL_H
#define HTTP_TUNNEL_H

#include <sys/socket.h>
#include <uv.h>

#include "base/list.h"
#include "secure/tls.h"

/* Those of one port. */
struct tunnels {
    uv_loop_t *loop;
    struct tls_context *tls;
    bool plain_too;   /* the first byte of a connection tells whether it is TLS */
    struct list open; /* the first one is closed when there are too many */
    size_t count, max;
    void (*closed)(void *data); /* after tunnel_open, once for each */
    void *data;
};

/* Takes fd, a client's connection. Returns the socket for libmicrohttpd, or RC_IO. */
int tunnel_open(struct tunnels *all, int fd, const struct sockaddr *client);
/* The client's certificates on the connection whose socket for libmicrohttpd is fd. Owned; may be NULL. */
struct tls_chain *tunnel_peer_chain(const struct tunnels *all, int fd);
/* libmicrohttpd has closed its ends. Its answers still go out as far as the clients' sockets take
 * them. */
void tunnels_close(struct tunnels *all);

#endif
