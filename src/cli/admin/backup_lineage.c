/* backup_lineage.c - see backup_lineage.h. */
#include "backup_lineage.h"

#include "tree/survey.h"
#include "zab/quorum.h"

enum { ELECTIONS_MAX = 10000 }; /* between two backups; a greater step in the epoch is a restore */

struct write_stamp {
    int64_t zxid, time_ms;
};

struct lineage {
    int64_t zxid, taken_ms;
    uint64_t origin;                       /* 0: unknown */
    struct quorum_config *members;         /* NULL: a standalone server */
    struct VEC(struct write_stamp) writes; /* sorted */
    bool has_persistent;                   /* a znode that only a client deletes */
    int64_t top_created, top_present;      /* children of the root, without /zookeeper */
};

static int stamp_order(const void *left, const void *right)
{
    const struct write_stamp *a = left, *b = right;

    if (a->zxid != b->zxid)
        return a->zxid < b->zxid ? -1 : 1;
    return (a->time_ms > b->time_ms) - (a->time_ms < b->time_ms);
}

struct lineage *lineage_new(const struct tree *t, const struct snapshot_facts *facts, int64_t taken_ms)
{
    struct lineage *l = x_calloc(1, sizeof(*l));
    const struct znode *config = tree_find(t, jstr_of("/zookeeper/config"));
    struct jbuf text = config ? znode_data(config) : (struct jbuf){ NULL, -1 };
    const struct znode *root = tree_find(t, jstr_of("/"));
    struct zk_stat_persisted stat;

    znode_stat_persisted(root, &stat);
    l->top_created = stat.cversion; /* as it is stored, it counts only creations */
    l->top_present = znode_child_count(root) - 1;
    l->zxid = facts->zxid;
    l->origin = facts->origin;
    l->taken_ms = taken_ms;
    if (text.n > 0) /* what is no membership leaves NULL */
        (void)quorum_config_parse(buf_of(text.p, (size_t)text.n), &(struct quorum_options){ .multi_address = true },
                                  &l->members, NULL);
    for (const struct znode *n = NULL; (n = tree_next(t, n)) != NULL;) {
        znode_stat_persisted(n, &stat);
        if (n == config || stat.czxid <= 0) /* each server writes these itself */
            continue;
        l->has_persistent |= stat.ephemeral_owner == 0;
        VEC_PUSH(&l->writes, ((struct write_stamp){ stat.czxid, stat.ctime }));
        if (stat.mzxid > stat.czxid)
            VEC_PUSH(&l->writes, ((struct write_stamp){ stat.mzxid, stat.mtime }));
    }
    if (l->writes.len > 1)
        qsort(l->writes.items, l->writes.len, sizeof(*l->writes.items), stamp_order);
    return l;
}

void lineage_free(struct lineage *l)
{
    if (!l)
        return;
    quorum_config_unref(l->members);
    VEC_DONE(&l->writes);
    free(l);
}

/* A restore takes its epoch from the clock. Elections raise the epoch far more slowly, and a standalone server has
 * none. */
static bool epoch_continues(const struct lineage *earlier, const struct lineage *later)
{
    int64_t from = earlier->zxid >> 32, to = later->zxid >> 32;

    if (from == to)
        return true;
    return (earlier->members || later->members) && to > from && to - from <= ELECTIONS_MAX &&
           to < storage_epoch_to_begin(0, earlier->taken_ms);
}

static bool share_a_member(const struct quorum_config *a, const struct quorum_config *b)
{
    for (size_t i = 0; i < a->members_len; i++)
        if (quorum_member_same_addr(&a->members[i], quorum_config_member(b, a->members[i].sid)))
            return true;
    return false;
}

/* In one history, a write up to behind->zxid that `ahead` still shows is also in `behind`. Returns how many there
 * are, or -1 if one is missing. */
static int64_t common_writes(const struct lineage *behind, const struct lineage *ahead)
{
    size_t i = 0;

    for (; i < ahead->writes.len && ahead->writes.items[i].zxid <= behind->zxid; i++)
        if (behind->writes.len == 0 || !bsearch(&ahead->writes.items[i], behind->writes.items, behind->writes.len,
                                                sizeof(*behind->writes.items), stamp_order))
            return -1;
    return (int64_t)i;
}

static bool was_replaced(const struct lineage *earlier, const struct lineage *later)
{
    return earlier->members && later->members && share_a_member(earlier->members, later->members) &&
           later->zxid >> 32 > earlier->zxid >> 32 && later->zxid >> 32 >= storage_epoch_to_begin(0, earlier->taken_ms);
}

/* Dynamic reconfiguration may have replaced every server in between. */
static bool members_continue(const struct lineage *earlier, const struct lineage *later)
{
    return !earlier->members || !later->members || share_a_member(earlier->members, later->members) ||
           (quorum_version_agreed(later->members->version) && later->members->version > earlier->zxid);
}

/* Have clients deleted all znodes of `earlier`? Then the root has counted their creation as well as that of its present
 * children. Any standalone server with only ephemeral znodes would pass this test. */
static bool was_rewritten(const struct lineage *earlier, const struct lineage *later)
{
    return (later->members || later->has_persistent) && later->zxid > earlier->zxid &&
           later->top_created >= earlier->top_created + later->top_present;
}

enum kinship lineage_compare(const struct lineage *earlier, const struct lineage *later)
{
    if (was_replaced(earlier, later))
        return KINSHIP_REPLACED;
    bool same_kind = !earlier->members == !later->members; /* a standalone server that joins an ensemble gets its ID */
    bool has_ids = same_kind && earlier->origin && later->origin;
    if ((has_ids && earlier->origin != later->origin) || !epoch_continues(earlier, later) ||
        !members_continue(earlier, later))
        return KINSHIP_NONE;
    int64_t common = earlier->zxid <= later->zxid ? common_writes(earlier, later) : common_writes(later, earlier);
    if (common > 0)
        return KINSHIP_PROVEN;
    /* An ensemble that started empty under the same names contradicts nothing, but it has nothing in common. */
    if (common < 0 || (earlier->has_persistent && !was_rewritten(earlier, later)))
        return KINSHIP_NONE;
    if (has_ids)
        return KINSHIP_PROVEN;
    return same_kind && (!later->members || share_a_member(earlier->members, later->members)) ? KINSHIP_POSSIBLE
                                                                                              : KINSHIP_NONE;
}
