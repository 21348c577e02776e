/* heap_trim.h - decides when a server calls malloc_trim. No I/O.
 *
 * Large znodes, the index, ACLs and sessions come from malloc, and slabs cannot use what they leave. So a trim is wanted
 * when the heap has shrunk, or when its growth has ended and left the smaller allocations free.
 *
 * A trim cannot be done in steps, and it holds up the thread whose arena it has locked. It makes a system call for every
 * hole, also for those that it has released before: 65 ms for each GiB of 8 kB values. A trim that may be slow therefore
 * waits until the freed memory could take the process beyond its limit. */
#ifndef SERVER_HEAP_TRIM_H
#define SERVER_HEAP_TRIM_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct heap_use {
    uint64_t bytes;                /* tree_heap_memory */
    size_t blocks;                 /* tree_heap_blocks */
    uint64_t tree_bytes, tree_max; /* tree_memory and its limit */
};

struct heap_trim {
    uint64_t base, peak; /* the heap's bytes when a trim was last wanted, and their maximum since */
    uint64_t deferred;   /* bytes that the trims which have waited might have released */
    int64_t quiet_ms;    /* from then on, the heap counts as no longer growing */
};

/* True: the caller must trim now. *ret_wake_ms: when to ask again if nothing changes, or INT64_MAX. */
bool heap_trim_is_due(struct heap_trim *h, const struct heap_use *use, int64_t now_ms, int64_t *ret_wake_ms);

/* For trimthread.h: the resident size above which a trim is due. lowest: that size's minimum since the last trim. */
uint64_t resident_trim_level(uint64_t lowest, uint64_t memory, uint64_t tree_max);

#endif
