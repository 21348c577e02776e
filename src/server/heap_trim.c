/* heap_trim.c - see heap_trim.h. */
#include "heap_trim.h"

enum {
    TOLERATED_BYTES = 4 << 20,
    TOLERATED_SHARE = 16,
    TOLERATED_MAX = 32 << 20,
    QUIET_BYTES = 64 << 10, /* growth has ended when it stays below this for QUIET_MS */
    QUIET_MS = 1000,
    QUICK_BLOCKS = 16384, /* with a hole beside each, about 10 ms */
    QUICK_BYTES = 128 << 20,
    LIMIT_SHARE = 8,   /* of the data limit, by which freed memory may exceed it */
    GROWTH_SHARE = 32, /* of the memory, by which a process beyond that may grow between two trims */
};

/* Returns the bytes that may have become free since a trim was last wanted; 0 while they are too few. */
static uint64_t take_freed(struct heap_trim *h, uint64_t bytes, int64_t now_ms, int64_t *ret_wake_ms)
{
    uint64_t tolerated = TOLERATED_BYTES + bytes / TOLERATED_SHARE, freed;

    if (tolerated > TOLERATED_MAX)
        tolerated = TOLERATED_MAX;
    if (bytes > h->peak + QUIET_BYTES) {
        h->peak = bytes;
        h->quiet_ms = now_ms + QUIET_MS;
    }
    bool has_grown = h->peak > h->base + tolerated;
    *ret_wake_ms = INT64_MAX;
    if (h->peak > bytes + tolerated) {
        freed = h->peak - bytes;
    } else if (has_grown && now_ms >= h->quiet_ms) {
        freed = h->peak - h->base;
    } else {
        *ret_wake_ms = has_grown ? h->quiet_ms : INT64_MAX;
        return 0;
    }
    h->peak = h->base = bytes;
    return freed;
}

bool heap_trim_is_due(struct heap_trim *h, const struct heap_use *use, int64_t now_ms, int64_t *ret_wake_ms)
{
    uint64_t margin = use->tree_max / LIMIT_SHARE, base = h->base, earlier = h->deferred;

    h->deferred += take_freed(h, use->bytes, now_ms, ret_wake_ms);
    uint64_t likely = h->base > base ? earlier : h->deferred; /* growth reuses most of what it frees */
    bool is_quick = use->blocks <= QUICK_BLOCKS && likely <= QUICK_BYTES;
    bool is_needed = h->deferred > margin && use->tree_bytes + h->deferred > use->tree_max + margin;
    if (h->deferred == 0 || !(is_quick || is_needed))
        return false;
    h->deferred = 0;
    return true;
}

uint64_t resident_trim_level(uint64_t lowest, uint64_t memory, uint64_t tree_max)
{
    uint64_t tolerated = tree_max + tree_max / LIMIT_SHARE, grown = lowest + TOLERATED_BYTES + memory / GROWTH_SHARE;

    return grown > tolerated ? grown : tolerated;
}
