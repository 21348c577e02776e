/* copies.h - makes what is wanted in the trees of other formats out of what is wanted in the
 * registry. Pure.
 *
 * A template may give several Services the same name. The oldest of them has it, as is the custom in
 * Kubernetes, so a new Service takes nobody's clients away. Of equally old ones, it is the first by
 * namespace and name. That depends on the Services alone, so every writer comes to the same result. */
#ifndef SYNC_COPIES_H
#define SYNC_COPIES_H

#include "desired.h"
#include "sync/formats.h"

struct copy_rules {
    enum format format;
    const char *mark;
    const char *names; /* a template, as FORMAT_NAMES_DEFAULT */
    /* Told once of each Service that is left out because the owner has its name. */
    void (*on_collision)(void *data, const char *service, const char *name, const char *owner);
    void *data;
};

/* services: its keys are the Services that have changed, or whose slices have: "shop/web". While a
 * Service cannot be read, what was wanted stands.
 * all_known: no Service can be missing. Until then no name gets an owner that it could lose to a missing
 * one; the caller names all Services again when the time has come. */
void copies_update(struct desired *d, const struct copy_rules *r, const struct strmap *services, bool all_known,
                   int64_t now_ms);

/* Where the Service is in that format: ".curator/web.shop", owned. */
char *copies_path(const struct copy_rules *r, const char *service);

/* The Service as every reader of the registry will see it. *ret_entry is borrowed from the table, which is owned. */
struct svc_table *copies_table(const struct path_state *service, bool endpoints, const struct svc_entry **ret_entry);

#endif
