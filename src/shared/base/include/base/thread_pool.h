/* thread_pool.h - work for libuv's thread pool. It is inline, because base does not link libuv. */
#ifndef BASE_THREAD_POOL_H
#define BASE_THREAD_POOL_H

#include <uv.h>

#include "base/thread.h"

/* As uv_queue_work, whose first call starts the pool. Its threads run until the process ends, so they must not take a
 * signal that the main thread has blocked for a restart. */
static inline void thread_pool_queue(uv_loop_t *loop, uv_work_t *request, uv_work_cb work, uv_after_work_cb done)
{
    sigset_t old;

    thread_block_signals(&old);
    int rc = uv_queue_work(loop, request, work, done);
    pthread_sigmask(SIG_SETMASK, &old, NULL);
    ASSERT(rc == 0); /* it fails only without a callback */
}

#endif
