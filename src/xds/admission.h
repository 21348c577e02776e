/* admission.h - decides whether a new connection is served, waits for the registry, or is refused.
 *
 * A gRPC client stays with the first address that completes a handshake, so only a refusal moves it to the next. But a
 * refusal at its last address fails the calls of new channels (proposal A57), so it needs a fresh sibling.
 * A stale instance stays ready, because all instances may be stale at once. */
#ifndef XDS_ADMISSION_H
#define XDS_ADMISSION_H

#include "discovery/table.h"
#include "grpc/server.h"
#include "siblings.h"

struct xds_admission;

struct xds_admission *xds_admission_new(uv_loop_t *loop, struct svc_table *table, struct grpc_server *grpc,
                                        struct xds_siblings *siblings);
void xds_admission_close(struct xds_admission *a);        /* the loop frees the memory later. NULL is fine */
void xds_admission_take(struct xds_admission *a, int fd); /* serves, delays or closes a new connection */
size_t xds_admission_waiting(const struct xds_admission *a);
/* Refuses this peer's host for a while, as long as the authority has a fresh instance at another address. */
void xds_admission_divert(struct xds_admission *a, const char *peer, const char *authority);
bool xds_admission_diverts(const struct xds_admission *a); /* any host */
/* A client has subscribed. True: refusals of its host keep failing, so the host is now exempt for five minutes. */
bool xds_admission_note_return(struct xds_admission *a, const char *peer, bool from_stale);
bool xds_admission_exempts(const struct xds_admission *a, const char *peer);

#endif
