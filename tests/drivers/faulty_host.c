/* faulty_host.c - to be preloaded: a disk that is slow, hangs or fails, and a wall clock that steps.
 *
 * FAULTY_HOST_DIR      only files in this directory and below it are affected; an absolute path without links
 * FAULTY_HOST_CONTROL  a file that holds a struct control, which tests/harness/faulty.py changes at any time
 *
 * Calls that the C library makes internally, such as the read behind fread, are not affected. */
#include <dirent.h>
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/uio.h>
#include <time.h>
#include <unistd.h>

#define EXPORT __attribute__((visibility("default")))

enum access { SYNC, WRITE, READ, OPEN, RENAME, LIST };
enum { HANG = -1, POLL_US = 10000 };

struct control {
    atomic_int accesses;     /* one bit for each affected enum access */
    atomic_int delay_ms;     /* HANG: for as long as the access is affected */
    atomic_int error;        /* errno after the delay; 0: the call succeeds */
    atomic_int clock_step_s; /* added to the wall clock */
    atomic_int hits;         /* affected calls so far */
};

static struct control healthy;
static struct control *control = &healthy;
static const char *directory;

__attribute__((constructor)) static void map_control(void)
{
    const char *path = getenv("FAULTY_HOST_CONTROL");
    int fd = path ? open(path, O_RDWR | O_CLOEXEC) : -1;
    void *mapped = mmap(NULL, sizeof(*control), PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);

    directory = getenv("FAULTY_HOST_DIR");
    if (mapped == MAP_FAILED || !directory) {
        fputs("faulty_host: set FAULTY_HOST_DIR, and FAULTY_HOST_CONTROL to an existing file\n", stderr);
        abort();
    }
    close(fd);
    control = mapped;
}

static int64_t monotonic_ms(void)
{
    struct timespec now;

    clock_gettime(CLOCK_MONOTONIC, &now);
    return now.tv_sec * 1000 + now.tv_nsec / 1000000;
}

static bool is_affected(enum access access)
{
    return control->accesses & (1 << access);
}

/* fd and path are as for openat; without a path, fd is the file. */
static bool is_on_the_disk(int fd, const char *path)
{
    char link[32], target[PATH_MAX] = "";
    size_t n = strlen(directory);

    if (!path || path[0] != '/') {
        snprintf(link, sizeof(link), "/proc/self/fd/%d", fd);
        if (readlink(fd == AT_FDCWD ? "/proc/self/cwd" : link, target, sizeof(target) - 1) < 0)
            return false;
        path = target;
    }
    return strncmp(path, directory, n) == 0 && (path[n] == '/' || path[n] == 0);
}

/* Waits as long as the disk would. True, with errno set, if the call must fail. */
static bool fails(enum access access, int fd, const char *path)
{
    if (!is_affected(access) || !is_on_the_disk(fd, path))
        return false;
    control->hits++;
    for (int64_t began_ms = monotonic_ms(); is_affected(access);) {
        int delay_ms = control->delay_ms;

        if (delay_ms != HANG && monotonic_ms() - began_ms >= delay_ms) {
            errno = control->error;
            return errno != 0;
        }
        usleep(POLL_US);
    }
    return false;
}

static void *next_symbol(_Atomic(void *) *cache, const char *name)
{
    if (!*cache)
        *cache = dlsym(RTLD_NEXT, name);
    return *cache;
}

/* The C library's function of that name. */
#define REAL(name)                                       \
    ({                                                   \
        static _Atomic(void *) cache;                    \
        (__typeof__(&(name)))next_symbol(&cache, #name); \
    })

EXPORT int fsync(int fd)
{
    return fails(SYNC, fd, NULL) ? -1 : REAL(fsync)(fd);
}

EXPORT int fdatasync(int fd)
{
    return fails(SYNC, fd, NULL) ? -1 : REAL(fdatasync)(fd);
}

EXPORT int syncfs(int fd)
{
    return fails(SYNC, fd, NULL) ? -1 : REAL(syncfs)(fd);
}

EXPORT int sync_file_range(int fd, off64_t at, off64_t n, unsigned flags)
{
    return fails(SYNC, fd, NULL) ? -1 : REAL(sync_file_range)(fd, at, n, flags);
}

EXPORT ssize_t write(int fd, const void *p, size_t n)
{
    return fails(WRITE, fd, NULL) ? -1 : REAL(write)(fd, p, n);
}

EXPORT ssize_t writev(int fd, const struct iovec *parts, int n)
{
    return fails(WRITE, fd, NULL) ? -1 : REAL(writev)(fd, parts, n);
}

EXPORT ssize_t pwrite64(int fd, const void *p, size_t n, off64_t at)
{
    return fails(WRITE, fd, NULL) ? -1 : REAL(pwrite64)(fd, p, n, at);
}

EXPORT int fallocate64(int fd, int mode, off64_t at, off64_t n)
{
    return fails(WRITE, fd, NULL) ? -1 : REAL(fallocate64)(fd, mode, at, n);
}

EXPORT int ftruncate64(int fd, off64_t n)
{
    return fails(WRITE, fd, NULL) ? -1 : REAL(ftruncate64)(fd, n);
}

EXPORT ssize_t read(int fd, void *p, size_t n)
{
    return fails(READ, fd, NULL) ? -1 : REAL(read)(fd, p, n);
}

EXPORT ssize_t pread64(int fd, void *p, size_t n, off64_t at)
{
    return fails(READ, fd, NULL) ? -1 : REAL(pread64)(fd, p, n, at);
}

static bool has_mode(int flags)
{
    return (flags & O_CREAT) || (flags & O_TMPFILE) == O_TMPFILE;
}

EXPORT int open64(const char *path, int flags, ...)
{
    va_list args;

    va_start(args, flags);
    mode_t mode = has_mode(flags) ? va_arg(args, mode_t) : 0;
    va_end(args);
    return fails(OPEN, AT_FDCWD, path) ? -1 : REAL(open64)(path, flags, mode);
}

EXPORT int openat64(int dir, const char *path, int flags, ...)
{
    va_list args;

    va_start(args, flags);
    mode_t mode = has_mode(flags) ? va_arg(args, mode_t) : 0;
    va_end(args);
    return fails(OPEN, dir, path) ? -1 : REAL(openat64)(dir, path, flags, mode);
}

EXPORT FILE *fopen64(const char *path, const char *mode)
{
    return fails(OPEN, AT_FDCWD, path) ? NULL : REAL(fopen64)(path, mode);
}

EXPORT int mkostemp64(char *pattern, int flags)
{
    return fails(OPEN, AT_FDCWD, pattern) ? -1 : REAL(mkostemp64)(pattern, flags);
}

EXPORT int rename(const char *from, const char *to)
{
    return fails(RENAME, AT_FDCWD, to) ? -1 : REAL(rename)(from, to);
}

EXPORT int renameat(int from_dir, const char *from, int to_dir, const char *to)
{
    return fails(RENAME, to_dir, to) ? -1 : REAL(renameat)(from_dir, from, to_dir, to);
}

EXPORT int linkat(int from_dir, const char *from, int to_dir, const char *to, int flags)
{
    return fails(RENAME, to_dir, to) ? -1 : REAL(linkat)(from_dir, from, to_dir, to, flags);
}

EXPORT int unlink(const char *path)
{
    return fails(RENAME, AT_FDCWD, path) ? -1 : REAL(unlink)(path);
}

EXPORT int unlinkat(int dir, const char *path, int flags)
{
    return fails(RENAME, dir, path) ? -1 : REAL(unlinkat)(dir, path, flags);
}

EXPORT DIR *opendir(const char *path)
{
    return fails(LIST, AT_FDCWD, path) ? NULL : REAL(opendir)(path);
}

EXPORT int scandir64(const char *path, struct dirent64 ***names, int (*filter)(const struct dirent64 *),
                     int (*compare)(const struct dirent64 **, const struct dirent64 **))
{
    return fails(LIST, AT_FDCWD, path) ? -1 : REAL(scandir64)(path, names, filter, compare);
}

EXPORT int clock_gettime(clockid_t clock, struct timespec *now)
{
    int rc = REAL(clock_gettime)(clock, now);

    if (rc == 0 && (clock == CLOCK_REALTIME || clock == CLOCK_REALTIME_COARSE))
        now->tv_sec += control->clock_step_s;
    return rc;
}
