/* admission.h - steers new connections away from a stale instance, without locking out a client that has no other.
 *
 * A gRPC client stays with the first address that completes a handshake, and a refusal at its last address fails the
 * calls of new channels. So a stale instance only delays the handshake, which makes current libraries try their next
 * address. Older ones need a refusal, and get a single one after they were dismissed. */
#ifndef XDS_ADMISSION_H
#define XDS_ADMISSION_H

#include "discovery/table.h"
#include "grpc/server.h"

struct xds_admission;

struct xds_admission *xds_admission_new(uv_loop_t *loop, struct svc_table *table, struct grpc_server *grpc);
void xds_admission_close(struct xds_admission *a);        /* the loop frees the memory later. NULL is fine */
void xds_admission_take(struct xds_admission *a, int fd); /* serves, delays or closes a new connection */
size_t xds_admission_waiting(const struct xds_admission *a);
/* Turns the next connection from this peer's host away: by a delay if skips_slow, and otherwise by a refusal. */
void xds_admission_divert(struct xds_admission *a, const char *peer, bool skips_slow);

#endif
