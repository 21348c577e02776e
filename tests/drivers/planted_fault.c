/* planted_fault.c - preloaded into an unchanged quoll, it causes the crash that PLANTED_FAULT names during the start. */
#include <dlfcn.h>
#include <errno.h>
#include <stdbool.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/types.h>

#define REAL(name) ((__typeof__(&(name)))dlsym(RTLD_NEXT, #name))
#define EXPORT     __attribute__((visibility("default")))

EXPORT int uv_signal_start(void *handle, void (*callback)(void *handle, int number), int number);
EXPORT int pthread_create(pthread_t *ret, const pthread_attr_t *attributes, void *(*run)(void *data), void *data);

static bool is_planted(const char *fault)
{
    const char *planted = getenv("PLANTED_FAULT");

    return planted && strcmp(planted, fault) == 0;
}

/* The dereference is in Quoll's own code. */
int uv_signal_start(void *handle, void (*callback)(void *handle, int number), int number)
{
    if (is_planted("null"))
        callback(NULL, number);
    return REAL(uv_signal_start)(handle, callback, number);
}

int pthread_create(pthread_t *ret, const pthread_attr_t *attributes, void *(*run)(void *data), void *data)
{
    return is_planted("assertion") ? EAGAIN : REAL(pthread_create)(ret, attributes, run, data);
}

static int recurse(const volatile int *outer)
{
    volatile int depth = *outer + 1;

    return depth > 0 ? recurse(&depth) + depth : 0;
}

/* The frame has the caller's frame pointer and then the return address, on amd64 and arm64. */
__attribute__((noinline)) static void overwrite_stack(void)
{
    volatile unsigned long *frame = __builtin_frame_address(0);

    frame[1] = 0x736563726574; /* "secret" */
    abort();
}

/* A server calls it on a thread other than the first. */
EXPORT int listen(int fd, int backlog)
{
    static void (*volatile nothing)(void);

    if (is_planted("overflow"))
        return recurse(&fd);
    if (is_planted("null-call"))
        nothing(); /* NOLINT(clang-analyzer-core.CallAndMessage) */
    if (is_planted("corrupt-stack"))
        overwrite_stack();
    return REAL(listen)(fd, backlog);
}
