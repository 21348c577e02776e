/* zk_channel.h - a command's connection as a channel, for modules that read sequentially. --timeout applies. */
#ifndef CLI_ZK_CHANNEL_H
#define CLI_ZK_CHANNEL_H

#include "zk.h"
#include "znodes/channel.h"

static inline int zk_channel_wait(struct channel *ch)
{
    struct zk *z = ch->data;

    if (z->expired) {
        zk_end_client(z); /* as zk_await does */
        return QUOLL_OPERATION_TIMEOUT;
    }
    uv_run(&z->loop, UV_RUN_ONCE);
    return 0;
}

static inline struct channel zk_channel(struct zk *z)
{
    return (struct channel){ .client = z->client, .wait = zk_channel_wait, .data = z };
}

#endif
