/* process.h - the ways in which the console's own process makes Services reachable, for a Service's page. */
#ifndef CONSOLE_PROCESS_H
#define CONSOLE_PROCESS_H

#include "base/strs.h"

typedef void (*console_mapping_fn)(void *data, const char *address, const char *to);

/* All zero in a process that runs only the console. The pointers are borrowed. */
struct console_process {
    const struct strs *zones; /* --zone */
    const char *dns_listen;   /* the last --dns-listen; NULL: no DNS server */
    int dns_port;             /* to which that address was bound */
    /* As proxy_each_address. */
    void (*each_mapping)(void *owner, console_mapping_fn fn, void *data);
    void *owner;
};

#endif
