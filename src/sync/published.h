/* published.h - restores the weights of a Service that quoll publish has copied to Kubernetes.
 *
 * That copy keeps the name, because its readers rely on its cluster IP and port numbers. But an EndpointSlice has no
 * weights, so each endpoint gets the member "registration" of the instance with its address and port. Pure. */
#ifndef SYNC_PUBLISHED_H
#define SYNC_PUBLISHED_H

#include "base/bytes.h"
#include "base/map.h"

/* The instances of one Service. Zero is empty. */
struct published_instances {
    struct strmap by_listener; /* "ADDRESS PORT" -> struct endpoint_registration */
};

/* Adds those of a slice in its stored form. They replace earlier ones with the same address and port. */
void published_learn(struct published_instances *all, struct buf slice);
/* The slice with their registrations. Owned; NULL: it has none of them, or would exceed max_bytes.
 * Only a slice of quoll publish has joined pods: any other lists them in its own right. */
char *published_with_weights(const struct published_instances *all, struct buf slice, bool of_publish,
                             size_t max_bytes);
void published_done(struct published_instances *all);

#endif
