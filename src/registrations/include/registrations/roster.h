/* roster.h - the one rule by which quoll sync and quoll publish turn registrations into the endpoints of a Service.
 *
 * Listed     Each address of each usable registration. An endpoint whose registration is gone is unlisted at once,
 *            whatever is wrong with other registrations, unless one of these holds applies to that endpoint.
 * In doubt   Its znode exists, but is malformed, hidden by an ACL or not resolved, or a new znode that is not resolved has
 *            its host name and port. Ends with the doubt or the znode.
 * Unknown    It was listed before this process started, its znode is not known, and some registration is in doubt. Ends
 *            with that doubt, however long it lasts: the endpoint may be that of a running instance.
 * Returning  ZooKeeper may have lost all sessions since it was last seen, or been restored to an earlier state.
 *            Ends after settle_ms. It does not begin if roster_intact_zxid rules out both.
 * Last       Only for Kubernetes: the Service has lost all registrations. Ends after last_ms, or settle_ms after the first
 *            one has returned.
 * Threading  Pure. Times are milliseconds on the caller's monotonic clock, and positive. */
#ifndef REGISTRATIONS_ROSTER_H
#define REGISTRATIONS_ROSTER_H

#include "base/map.h"
#include "base/strs.h"
#include "registrations/listed.h"

enum {
    ROSTER_SETTLE_MS = 40 * 1000, /* the longest session that ZooKeeper's defaults allow */
    ROSTER_BELIEVE_MS = 10 * 60 * 1000,
};

struct roster_entry {
    struct listed_endpoint endpoint; /* shares its registration */
    int64_t seen_ms;                 /* when its znode last existed; 0: before any loss of sessions */
    int64_t missing_ms;              /* since when it is held; 0: it is not */
};

/* What one Service lists. Zero is an empty one. */
struct roster {
    struct VEC(struct roster_entry) entries;
    int64_t empty_ms;    /* since when nothing is registered; 0: something is */
    int64_t returned_ms; /* when that last ended */
    int64_t wake_ms;     /* when the next hold ends by itself; 0: none does */
};

struct roster_input {
    int64_t now_ms;
    int64_t lost_ms; /* when the reader last caught up after a possible loss of all sessions; 0: never */
    int64_t settle_ms, last_ms;
    /* Kubernetes has no weights, so weight 0 is not ready. And `Returning` applies to all endpoints until it ends. */
    bool for_kubernetes;
    bool registered;      /* something is, even if it has no usable address */
    int64_t intact_zxid;  /* of the loss at lost_ms */
    struct strmap doubts; /* by znode and by roster_host_key; ROSTER_PENDING, or any other pointer */
};
#define ROSTER_PENDING ((void *)1) /* a first lookup, which is too short to be reported */

/* After the reader has lost its session: a missing registration with a lower czxid than this has ended by itself.
 * survivor: the highest czxid of the ephemeral znodes that outlasted the loss, or 0. before, after: the reader's last zxid. */
int64_t roster_intact_zxid(int64_t survivor, int64_t before, int64_t after);
char *roster_host_key(const struct registration *r); /* owned */
/* Takes over an endpoint that was listed before. Takes `stored`. */
void roster_inherit(struct roster *r, const struct ip *ip, struct registration *stored, int64_t seen_ms);
/* s->endpoints has the usable registrations, and gets all that is to be listed, with weights. It is sorted by address, and
 * of equal addresses the preferred one comes first. Its registrations are valid until the next call for r.
 * `holds` gets a line for each held endpoint. */
void roster_update(struct roster *r, const struct roster_input *in, struct listed_service *s, struct strs *holds);
void roster_forget(struct roster *r); /* releases the entries */

#endif
