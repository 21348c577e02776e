/* roster.h - the one rule by which quoll sync and quoll publish turn registrations into the endpoints of a Service.
 *
 * Rule       Each address of each usable registration is listed. An endpoint whose registration is gone is unlisted at once,
 *            whatever is wrong with other registrations, unless one of the holds in roster_state applies to that endpoint.
 * Threading  Pure. Times are milliseconds on the caller's monotonic clock, and positive. */
#ifndef REGISTRATIONS_ROSTER_H
#define REGISTRATIONS_ROSTER_H

#include "base/map.h"
#include "base/strs.h"
#include "registrations/rules.h"

enum {
    ROSTER_SETTLE_MS = 40 * 1000, /* the longest session that ZooKeeper's defaults allow */
    ROSTER_BELIEVE_MS = 10 * 60 * 1000,
};

/* Why an endpoint is listed. All states but the first are holds. */
enum roster_state {
    ROSTER_LISTED,
    /* Its znode exists, but is malformed, hidden by an ACL or not resolved, or a new znode that is not resolved has its
     * host name and port. Ends with the doubt or the znode. */
    ROSTER_IN_DOUBT,
    /* It was listed before this process started, its znode is not known, and some registration is in doubt. Ends with
     * that doubt, however long it lasts: the endpoint may be that of a running instance. */
    ROSTER_UNKNOWN,
    /* ZooKeeper may have lost all sessions since it was last seen, or been restored to an earlier state. Ends after
     * settle_ms. It does not begin if roster_intact_zxid rules out both. */
    ROSTER_RETURNING,
    /* Only for Kubernetes: the Service has lost all registrations. Ends after last_ms, or when one returns. */
    ROSTER_LAST,
    /* Its health check fails, or it has withdrawn for a drain. Ends with its marker (registry/failed_check.h). Anybody may
     * have written that, so it cuts no hold of a ready endpoint short. */
    ROSTER_MARKED,
};

enum roster_doubt {
    DOUBT_NONE,
    DOUBT_PENDING, /* a first lookup, which is too short to be reported */
    DOUBT_UNUSABLE,
};

struct roster_entry {
    struct listed_endpoint endpoint; /* shares its registration */
    enum roster_state state;
    int64_t seen_ms;    /* no loss of sessions up to this time has taken its znode */
    int64_t missing_ms; /* since when it has no znode; not in the first two states */
};

/* What one Service lists. Zero is an empty one. */
struct roster {
    struct VEC(struct roster_entry) entries;
    int64_t empty_ms; /* since when nothing is registered; 0: something is */
    int64_t wake_ms;  /* when the next hold ends by itself; 0: none does */
};

struct roster_input {
    int64_t now_ms;
    int64_t lost_ms; /* when the reader last caught up after a possible loss of all sessions; 0: never */
    int64_t settle_ms, last_ms;
    /* Kubernetes has no weights, so weight 0 is not ready. And ROSTER_LAST applies. */
    bool for_kubernetes;
    bool registered;      /* something is, even if it has no usable address */
    int64_t intact_zxid;  /* of the loss at lost_ms */
    struct strmap doubts; /* see roster_add_doubt; the caller releases it */
    struct failed_check (*find_check)(const void *checks, const char *znode); /* may be NULL */
    const void *checks;
    const struct weight_rules *rules; /* may be NULL */
    struct listed_endpoints marked; /* the programs that only a marker shows (markers.h); they matter to joined pods */
};

/* After the reader has lost its session: a missing registration with a lower czxid than this has ended by itself.
 * survivor: the highest czxid of the ephemeral znodes that outlasted the loss, or 0. before, after: the reader's last zxid. */
int64_t roster_intact_zxid(int64_t survivor, int64_t before, int64_t after);
char *roster_host_key(const struct registration *r); /* owned */
/* key: a znode, or a roster_host_key. */
void roster_add_doubt(struct roster_input *in, const char *key, enum roster_doubt doubt);
/* Takes over an endpoint that was listed before. Takes `stored`.
 * state: ROSTER_RETURNING if the last loss of sessions may have taken its znode, and otherwise ROSTER_LISTED. */
void roster_inherit(struct roster *r, const struct ip *ip, struct registration *stored, enum roster_state state,
                    int64_t now_ms);
/* s->endpoints has the usable registrations and joined endpoints, and gets all that is to be listed, with weights. It is sorted by address, and
 * of equal addresses the preferred one comes first. Its registrations are valid until the next call for r.
 * `holds` gets a line for each held endpoint. */
void roster_update(struct roster *r, const struct roster_input *in, struct listed_service *s, struct strs *holds);
/* After roster_update: lists an endpoint that only a marker shows (markers.h), until the next update. Sets its weight. */
void roster_add_marked(struct roster *r, const struct roster_input *in, struct listed_endpoint *e);
void roster_forget(struct roster *r); /* releases the entries */

#endif
