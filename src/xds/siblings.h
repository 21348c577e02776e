/* siblings.h - finds out whether the name that a client has dialed also leads to a fresh instance.
 *
 * Sending a client away can fail its new channels unless another instance takes it, and only the instances can tell.
 * A probe is one line to the xDS port, in place of the TLS handshake or HTTP/2 preface. Clients choose the names, so
 * probes are few, obey probe_guard.h, contain nothing that a client wrote, and pass no response on. */
#ifndef XDS_SIBLINGS_H
#define XDS_SIBLINGS_H

#include <uv.h>

#include "core.h"

struct xds_siblings;

struct xds_siblings *xds_siblings_new(uv_loop_t *loop, int port);
void xds_siblings_close(struct xds_siblings *s); /* the loop frees the memory later. NULL is fine */
/* authority: "HOST:PORT". Returns what is known so far, and keeps probing its addresses for a while. */
enum xds_alternative xds_siblings_find(struct xds_siblings *s, const char *authority);
void xds_siblings_keep_probing(struct xds_siblings *s, const char *authority, uint64_t until_ms);
/* The other instances that are stale or slow to respond. */
size_t xds_siblings_count_stale(struct xds_siblings *s, const char *authority);
/* The response, if a connection's first bytes are a probe; otherwise NULL. */
const char *xds_siblings_respond(const struct xds_siblings *s, struct buf first, bool is_fresh);

#endif
