/* trimthread.c - see trimthread.h. */
#include "trimthread.h"

#include <fcntl.h>
#include <malloc.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/thread.h"
#include "heap_trim.h"

enum {
    GROWTH_PER_US = 1000, /* bytes: about the fastest that a server takes new memory */
    PAUSE_MIN_US = 20000,
    PAUSE_PER_TRIM = 10, /* a trim holds up other threads, so it gets only this fraction of the time */
};

struct trim_thread {
    pthread_t thread;
    pthread_mutex_t mutex;
    pthread_cond_t cond;
    bool stop;
    int statm;
    uint64_t memory, tree_max;
};

/* Without mapped files, which the kernel can drop. 0: unknown. */
static uint64_t resident_bytes(int statm)
{
    char text[128] = "", *at = text;

    if (pread(statm, text, sizeof(text) - 1, 0) <= 0)
        return 0;
    at += strcspn(at, " ");
    uint64_t pages = strtoull(at, &at, 10), of_files = strtoull(at, NULL, 10);
    return (pages - MIN(pages, of_files)) * (uint64_t)sysconf(_SC_PAGESIZE);
}

/* False: the server stops. */
static bool trim_thread_pause(struct trim_thread *t, int64_t pause_us)
{
    int64_t until_us = clock_mono_us() + MAX(pause_us, (int64_t)PAUSE_MIN_US);

    pthread_mutex_lock(&t->mutex);
    while (!t->stop && thread_cond_wait_until(&t->cond, &t->mutex, until_us))
        ;
    bool stop = t->stop;
    pthread_mutex_unlock(&t->mutex);
    return !stop;
}

static void *trim_main(void *arg)
{
    struct trim_thread *t = arg;
    uint64_t lowest = 0;

    thread_set_name("quoll-trim");
    for (int64_t pause_us = 0; trim_thread_pause(t, pause_us);) {
        uint64_t resident = resident_bytes(t->statm);

        lowest = MIN(lowest, resident);
        uint64_t level = resident_trim_level(lowest, t->memory, t->tree_max);
        if (resident <= level) {
            pause_us = (int64_t)((level - resident) / GROWTH_PER_US);
            continue;
        }
        int64_t began_us = clock_mono_us();
        (void)malloc_trim(0); /* tells only whether there was any */
        lowest = resident_bytes(t->statm);
        pause_us = MIN((clock_mono_us() - began_us) * PAUSE_PER_TRIM, (int64_t)(t->memory / 8 / GROWTH_PER_US));
    }
    return NULL;
}

struct trim_thread *trim_thread_start(uint64_t memory, uint64_t tree_max)
{
    int statm = open("/proc/self/statm", O_RDONLY | O_CLOEXEC);

    if (statm < 0)
        return NULL;
    struct trim_thread *t = x_malloc(sizeof(*t));
    *t = (struct trim_thread){ .statm = statm, .memory = memory, .tree_max = tree_max };
    pthread_mutex_init(&t->mutex, NULL);
    thread_cond_init(&t->cond);
    int rc = thread_spawn(trim_main, t, &t->thread);
    ASSERT(rc == 0);
    return t;
}

void trim_thread_stop(struct trim_thread *t)
{
    if (!t)
        return;
    pthread_mutex_lock(&t->mutex);
    t->stop = true;
    pthread_mutex_unlock(&t->mutex);
    pthread_cond_signal(&t->cond);
    pthread_join(t->thread, NULL);
    pthread_mutex_destroy(&t->mutex);
    pthread_cond_destroy(&t->cond);
    close(t->statm);
    free(t);
}
