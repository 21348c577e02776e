/* sweep.c - when to look for stale connections. */
#include "sweep.h"

#include "base/log.h"
#include "base/thread_pool.h"
#include "conntrack.h"

#define AGAIN_MS 1000

struct nf_sweep {
    uv_loop_t *loop;
    struct nf_stale noted;    /* not searched for yet */
    struct nf_stale searched; /* the thread's, while it runs */
    struct nf_stale later;    /* searched for once */
    bool running, last;       /* last: nothing comes after this search */
    bool searched_once;
    uv_work_t work;
    uv_timer_t again;
    int64_t found;
    uint64_t deleted;
    bool closing;
    void (*closed)(void *data);
    void *closed_data;
};

static void sweep_search(uv_work_t *w)
{
    struct nf_sweep *s = CONTAINER_OF(w, struct nf_sweep, work);
    s->found = nf_stale_delete(&s->searched);
}

static void sweep_maybe_closed(struct nf_sweep *s)
{
    if (!s->closing || s->running)
        return;
    nf_stale_done(&s->noted);
    nf_stale_done(&s->searched);
    nf_stale_done(&s->later);
    if (s->closed)
        s->closed(s->closed_data);
    free(s);
}

static void sweep_again(uv_timer_t *t);

static void sweep_searched(uv_work_t *w, int status)
{
    struct nf_sweep *s = CONTAINER_OF(w, struct nf_sweep, work);
    (void)status; /* nobody cancels it */
    s->running = false;
    s->searched_once = true;
    if (s->closing) {
        sweep_maybe_closed(s);
        return;
    }
    if (s->found < 0)
        log_warn("proxy", "cannot read the conntrack table: %s", strerror((int)-s->found));
    else
        s->deleted += (uint64_t)s->found;
    if (!s->last) {
        nf_stale_move(&s->later, &s->searched);
        uv_timer_start(&s->again, sweep_again, AGAIN_MS, 0);
    }
    nf_stale_done(&s->searched);
    nf_sweep_start(s);
}

static void sweep_run(struct nf_sweep *s, struct nf_stale *what, bool last)
{
    ASSERT(!s->running);
    nf_stale_move(&s->searched, what);
    s->running = true;
    s->last = last;
    thread_pool_queue(s->loop, &s->work, sweep_search, sweep_searched);
}

static void sweep_again(uv_timer_t *t)
{
    struct nf_sweep *s = t->data;
    if (s->running)
        uv_timer_start(t, sweep_again, AGAIN_MS, 0);
    else
        sweep_run(s, &s->later, true);
}

struct nf_sweep *nf_sweep_new(uv_loop_t *loop)
{
    struct nf_sweep *s = x_calloc(1, sizeof(*s));
    s->loop = loop;
    uv_timer_init(loop, &s->again);
    s->again.data = s;
    return s;
}

void nf_sweep_note(struct nf_sweep *s, const struct nf_front *before, const struct nf_front *now)
{
    const struct nf_front_key *key = before ? &before->key : &now->key;
    unsigned where = nf_stale_where(before, now);
    /* A search that is still to come must know the endpoints that have joined. */
    bool expected = nf_stale_has(&s->noted, key) || nf_stale_has(&s->searched, key) || nf_stale_has(&s->later, key);
    if (where || expected)
        nf_stale_note(&s->noted, key, now, where);
}

void nf_sweep_start(struct nf_sweep *s)
{
    if (!s->running && s->noted.fronts.len)
        sweep_run(s, &s->noted, false);
}

bool nf_sweep_begins(const struct nf_sweep *s)
{
    return s->running && !s->searched_once;
}

uint64_t nf_sweep_deleted(const struct nf_sweep *s)
{
    return s->deleted;
}

static void sweep_timer_closed(uv_handle_t *h)
{
    struct nf_sweep *s = h->data;
    s->closing = true;
    sweep_maybe_closed(s);
}

void nf_sweep_close(struct nf_sweep *s, void (*closed)(void *data), void *data)
{
    s->closed = closed;
    s->closed_data = data;
    uv_close((uv_handle_t *)&s->again, sweep_timer_closed);
}
