/* channel.c - see znodes/channel.h. */
#include "znodes/channel.h"

#include "client/inside.h"

struct channel_reply *channel_reply_new(struct channel *ch)
{
    struct channel_reply *r = x_calloc(1, sizeof(*r));

    r->channel = ch;
    r->failed_step = SIZE_MAX;
    return r;
}

void channel_reply_free(struct channel_reply *r)
{
    r->channel = NULL;
    if (!r->done)
        return;
    arena_done(&r->arena);
    free(r);
}

void channel_on_reply(quoll_client *c, const struct quoll_result *res, void *reply)
{
    struct channel_reply *r = reply;
    size_t step = client_failed_step(res);

    r->done = true;
    if (!r->channel) {
        channel_reply_free(r);
        return;
    }
    r->channel->responses += !client_is_outage(res->err);
    r->err = res->err;
    if (step < res->result_count)
        r->failed_step = step;
    if (res->stat)
        r->stat = *res->stat;
    if (res->data)
        r->data = buf_of(arena_strdup(&r->arena, buf_of(res->data, res->data_len)), res->data_len);
    if (res->acl_count)
        r->acls = client_copy_acls(&r->arena, res->acls, res->acl_count);
    r->acl_count = res->acl_count;
    if (res->child_count)
        r->children = arena_calloc(&r->arena, res->child_count, sizeof(*r->children));
    for (; r->child_count < res->child_count; r->child_count++)
        r->children[r->child_count] = arena_strdup(&r->arena, buf_str(res->children[r->child_count]));
}

void channel_sent(struct channel_reply *r, int rc)
{
    if (rc == 0)
        return;
    r->done = true;
    /* A call fails at once with this code only if the client will not open another session. */
    r->err = rc == QUOLL_SESSION_EXPIRED ? QUOLL_CLOSING : rc;
}

int channel_wait(struct channel_reply *r, int rc)
{
    channel_sent(r, rc);
    while (!r->done) {
        int err = r->channel->wait(r->channel);
        if (err)
            return err;
    }
    return r->err;
}

bool channel_may_retry(int err)
{
    return err == QUOLL_CONNECTION_LOSS || err == QUOLL_SESSION_EXPIRED || err == QUOLL_THROTTLED;
}

/* path NULL: sync. */
static int channel_read(struct channel *ch, const char *path, struct quoll_stat *ret)
{
    for (;;) {
        struct channel_reply *r = channel_reply_new(ch);
        int rc = path ? quoll_exists(ch->client, path, NULL, NULL, channel_on_reply, r)
                      : quoll_sync(ch->client, "/", channel_on_reply, r);
        int err = channel_wait(r, rc);
        if (ret)
            *ret = r->stat;
        channel_reply_free(r);
        if (rc != 0 || !channel_may_retry(err))
            return err;
    }
}

int channel_stat(struct channel *ch, const char *path, struct quoll_stat *ret)
{
    return channel_read(ch, path, ret);
}

int channel_sync(struct channel *ch)
{
    return channel_read(ch, NULL, NULL);
}

int channel_get_all(struct channel *ch, const struct strs *paths, channel_znode_fn fn, void *data, size_t *ret_failed)
{
    enum { WINDOW = 64 };
    struct channel_reply *replies[WINDOW];
    size_t sent = 0, taken = 0;
    int err = 0;

    while (taken < paths->len && err == 0) {
        for (; sent < paths->len && sent - taken < WINDOW; sent++) {
            struct channel_reply *r = replies[sent % WINDOW] = channel_reply_new(ch);
            channel_sent(r, quoll_get(ch->client, paths->items[sent], NULL, NULL, channel_on_reply, r));
        }
        struct channel_reply *next = replies[taken % WINDOW];
        err = channel_wait(next, 0);
        if (err == 0)
            fn(paths->items[taken], next, data);
        else if (err == QUOLL_NO_NODE)
            err = 0;
        else
            *ret_failed = taken;
        channel_reply_free(next);
        taken++;
    }
    for (; taken < sent; taken++)
        channel_reply_free(replies[taken % WINDOW]);
    return err;
}

int channel_list(struct channel *ch, const char *path, struct strs *ret)
{
    struct channel_reply *r = channel_reply_new(ch);
    int err = channel_wait(r, quoll_get_children(ch->client, path, NULL, NULL, channel_on_reply, r));

    for (size_t i = 0; i < r->child_count; i++)
        VEC_PUSH(ret, x_asprintf("%s/%s", path[1] ? path : "", r->children[i]));
    channel_reply_free(r);
    return err == QUOLL_NO_NODE ? 0 : err;
}
