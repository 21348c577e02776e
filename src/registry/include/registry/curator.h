/* curator.h - writes an instance of a service as Curator's service discovery and Spring Cloud read it. Pure. */
#ifndef REGISTRY_CURATOR_H
#define REGISTRY_CURATOR_H

#include "base/base.h"

#define CURATOR_ROOT_DEFAULT "/services" /* Spring Cloud's */

struct curator_instance {
    const char *name, *id;
    const char *address; /* or a host name */
    uint16_t port;
    bool https;
    bool ephemeral;
    int64_t registered_ms; /* since the epoch */
    const char *payload;   /* JSON. NULL suits readers of every payload class */
};

/* The data of the znode ROOT/NAME/ID, with sorted keys. Owned. */
char *curator_instance_json(const struct curator_instance *instance);

#endif
