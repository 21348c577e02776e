/* idle_clock.c - preloaded into a program with one event loop: its monotonic clock advances only when the loop's wait
 * times out. Computing and waiting for a response take no time, so timers and time limits divide the work in the same
 * way under callgrind and on a busy machine. */
#include <stdatomic.h>
#include <sys/epoll.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

enum {
    MS_PER_S = 1000,
    NS_PER_MS = 1000 * 1000,
    WAIT_MIN_MS = 300, /* in real time, so that a slow response still comes before a short timer */
};

static atomic_long now_ms = 1000L * MS_PER_S;

int clock_gettime(clockid_t clock, struct timespec *ret)
{
    if (clock != CLOCK_MONOTONIC && clock != CLOCK_MONOTONIC_COARSE && clock != CLOCK_BOOTTIME)
        return (int)syscall(SYS_clock_gettime, clock, ret);
    long ms = now_ms;
    *ret = (struct timespec){ ms / MS_PER_S, ms % MS_PER_S * NS_PER_MS };
    return 0;
}

int epoll_wait(int fd, struct epoll_event *events, int max, int timeout_ms)
{
    int count =
        epoll_pwait(fd, events, max, timeout_ms > 0 && timeout_ms < WAIT_MIN_MS ? WAIT_MIN_MS : timeout_ms, NULL);

    if (count == 0)
        now_ms += timeout_ms;
    return count;
}
