/* file_recorder.c - to be preloaded: appends every change of a file or directory to a trace.
 *
 * FILE_RECORDER_TRACE  an existing file; tests/chaos/power/disk.py reads it and describes the events
 * FILE_RECORDER_TRAP   a file that may appear at any time, with "kill PATTERN" or "fail PATTERN". The first sync of a
 *                      path that matches removes the file, and kills the process or fails with EIO
 *
 * A call and its event happen under a lock on the trace, so the trace has the true order of all processes.
 * No sync reaches the kernel. */
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <libgen.h>
#include <limits.h>
#include <pthread.h>
#include <signal.h>
#include <stdarg.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <unistd.h>

#define EXPORT __attribute__((visibility("default")))

/* Other threads and servers continue during a sync, and during a large write. */
enum { SYNC_US = 1000, LARGE_WRITE = 1 << 17, LARGE_WRITE_US = 5000 };

/* "DEVICE:INODE"; empty for anything but a regular file or a directory. */
struct id {
    char text[48];
};

struct entry {
    struct id dir;
    char name[NAME_MAX + 1];
};

static int trace = -1;
static const char *trap_path;
static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;

__attribute__((constructor)) static void open_trace(void)
{
    const char *path = getenv("FILE_RECORDER_TRACE");

    trace = path ? (int)syscall(SYS_openat, AT_FDCWD, path, O_WRONLY | O_APPEND | O_CLOEXEC) : -1;
    trap_path = getenv("FILE_RECORDER_TRAP");
    if (trace < 0 || !trap_path) {
        fputs("file_recorder: set FILE_RECORDER_TRAP, and FILE_RECORDER_TRACE to an existing file\n", stderr);
        abort();
    }
}

static void lock(void)
{
    pthread_mutex_lock(&mutex);
    while (flock(trace, LOCK_EX) < 0)
        if (errno != EINTR)
            abort();
}

/* Passes on the result of a call, and its errno. */
static long unlock(long result)
{
    int saved = errno;

    flock(trace, LOCK_UN);
    pthread_mutex_unlock(&mutex);
    errno = saved;
    return result;
}

__attribute__((format(printf, 3, 4))) static void record(const void *data, size_t n, const char *format, ...)
{
    char line[1024];
    va_list ap;
    int len = snprintf(line, sizeof(line), "%zu\t", n);

    va_start(ap, format);
    len += vsnprintf(line + len, sizeof(line) - (size_t)len, format, ap);
    va_end(ap);
    line[len++] = '\n';
    struct iovec parts[] = { { line, (size_t)len }, { (void *)data, n } };
    if (syscall(SYS_writev, trace, parts, 2) != len + (long)n)
        abort();
}

static struct id id_at(int dir, const char *path)
{
    struct id id = { "" };
    struct stat st;
    int saved = errno;

    if (fstatat(dir, path, &st, AT_EMPTY_PATH) == 0 && (S_ISREG(st.st_mode) || S_ISDIR(st.st_mode)))
        snprintf(id.text, sizeof(id.text), "%llu:%llu", (unsigned long long)st.st_dev, (unsigned long long)st.st_ino);
    errno = saved;
    return id;
}

static struct id id_of(int fd)
{
    return fd > STDERR_FILENO ? id_at(fd, "") : (struct id){ "" };
}

static struct entry entry_at(int dir, const char *path)
{
    struct entry e;
    char copy[PATH_MAX];

    snprintf(copy, sizeof(copy), "%s", path);
    e.dir = id_at(dir, dirname(copy));
    snprintf(copy, sizeof(copy), "%s", path);
    snprintf(e.name, sizeof(e.name), "%s", basename(copy));
    return e;
}

static void record_link(int dir, const char *path)
{
    struct entry e = entry_at(dir, path);

    record(NULL, 0, "link\t%s\t%s\t%s", e.dir.text, e.name, id_at(dir, path).text);
}

/* ---- files ---- */

static int open_recorded(int dir, const char *path, int flags, va_list ap)
{
    bool nameless = (flags & O_TMPFILE) == O_TMPFILE;
    mode_t mode = nameless || (flags & O_CREAT) ? va_arg(ap, mode_t) : 0;

    if (!nameless && !(flags & (O_CREAT | O_TRUNC | O_DSYNC)))
        return (int)syscall(SYS_openat, dir, path, flags);
    lock();
    bool existed = !nameless && id_at(dir, path).text[0];
    int fd = (int)syscall(SYS_openat, dir, path, flags, mode);
    struct id file = id_of(fd);

    if (!file.text[0])
        return (int)unlock(fd);
    if (!existed)
        record(NULL, 0, "file\t%s", file.text);
    if (!existed && !nameless)
        record_link(dir, path);
    if (existed && (flags & O_TRUNC))
        record(NULL, 0, "resize\t%s\t0", file.text);
    if (flags & O_DSYNC)
        record(NULL, 0, "open with O_SYNC or O_DSYNC\t%s", file.text);
    return (int)unlock(fd);
}

EXPORT int open64(const char *path, int flags, ...)
{
    va_list ap;

    va_start(ap, flags);
    int fd = open_recorded(AT_FDCWD, path, flags, ap);
    va_end(ap);
    return fd;
}

EXPORT int openat64(int dir, const char *path, int flags, ...)
{
    va_list ap;

    va_start(ap, flags);
    int fd = open_recorded(dir, path, flags, ap);
    va_end(ap);
    return fd;
}

EXPORT int mkostemp64(char *path, int flags)
{
    int (*real)(char *, int);

    *(void **)&real = dlsym(RTLD_NEXT, "mkostemp64");
    lock();
    int fd = real(path, flags);
    if (fd >= 0) {
        record(NULL, 0, "file\t%s", id_of(fd).text);
        record_link(AT_FDCWD, path);
    }
    return (int)unlock(fd);
}

EXPORT ssize_t pwrite64(int fd, const void *p, size_t n, off64_t at)
{
    struct id file = id_of(fd);

    if (n >= LARGE_WRITE)
        usleep(LARGE_WRITE_US);
    lock();
    long written = syscall(SYS_pwrite64, fd, p, n, at);
    if (written > 0)
        record(p, (size_t)written, "write\t%s\t%lld", file.text, (long long)at);
    return unlock(written);
}

EXPORT ssize_t write(int fd, const void *p, size_t n)
{
    struct id file = id_of(fd);

    if (!file.text[0])
        return syscall(SYS_write, fd, p, n);
    lock();
    long written = syscall(SYS_write, fd, p, n);
    if (written > 0)
        record(p, (size_t)written, "write\t%s\t%lld", file.text, (long long)lseek(fd, 0, SEEK_CUR) - written);
    return unlock(written);
}

static long record_size(int fd, long result)
{
    struct stat st;

    if (result == 0 && fstat(fd, &st) == 0)
        record(NULL, 0, "resize\t%s\t%lld", id_of(fd).text, (long long)st.st_size);
    return result;
}

EXPORT int ftruncate64(int fd, off64_t size)
{
    lock();
    return (int)unlock(record_size(fd, syscall(SYS_ftruncate, fd, size)));
}

EXPORT int fallocate64(int fd, int mode, off64_t at, off64_t n)
{
    lock();
    if (mode & ~FALLOC_FL_KEEP_SIZE)
        record(NULL, 0, "fallocate with mode %d\t%s", mode, id_of(fd).text);
    return (int)unlock(record_size(fd, syscall(SYS_fallocate, fd, mode, at, n)));
}

/* ---- syncs ---- */

/* Returns whether this sync has to fail. */
static bool spring_trap(int fd)
{
    char trap[PATH_MAX] = "", link[32], path[PATH_MAX] = "";
    int file = (int)syscall(SYS_openat, AT_FDCWD, trap_path, O_RDONLY | O_CLOEXEC);

    if (file < 0)
        return false;
    const char *pattern = read(file, trap, sizeof(trap) - 1) > 0 ? strchr(trap, ' ') : NULL;
    close(file);
    snprintf(link, sizeof(link), "/proc/self/fd/%d", fd);
    if (!pattern || readlink(link, path, sizeof(path) - 1) < 0 || fnmatch(pattern + 1, path, 0) != 0)
        return false;
    syscall(SYS_unlinkat, AT_FDCWD, trap_path, 0);
    if (strncmp(trap, "kill ", strlen("kill ")) == 0)
        raise(SIGKILL);
    return true;
}

EXPORT int fsync(int fd)
{
    struct id file = id_of(fd);

    lock();
    if (spring_trap(fd)) {
        record(NULL, 0, "failed\t%s", file.text);
        errno = EIO;
        return (int)unlock(-1);
    }
    record(NULL, 0, "syncing\t%s\t%d", file.text, gettid());
    unlock(0);
    usleep(SYNC_US);
    lock();
    record(NULL, 0, "synced\t%s\t%d", file.text, gettid());
    return (int)unlock(0);
}

EXPORT int fdatasync(int fd)
{
    return fsync(fd);
}

EXPORT int syncfs(int fd)
{
    lock();
    record(NULL, 0, "syncfs\t%s", id_of(fd).text);
    return (int)unlock(0);
}

/* ---- directories ---- */

EXPORT int renameat(int from_dir, const char *from, int to_dir, const char *to)
{
    lock();
    struct entry old = entry_at(from_dir, from), new = entry_at(to_dir, to);
    long result = syscall(SYS_renameat2, from_dir, from, to_dir, to, 0);
    if (result == 0)
        record(NULL, 0, "rename\t%s\t%s\t%s\t%s\t%s", new.dir.text, new.name, id_at(to_dir, to).text, old.dir.text,
               old.name);
    return (int)unlock(result);
}

EXPORT int rename(const char *from, const char *to)
{
    return renameat(AT_FDCWD, from, AT_FDCWD, to);
}

EXPORT int unlinkat(int dir, const char *path, int flags)
{
    lock();
    struct entry e = entry_at(dir, path);
    long result = syscall(SYS_unlinkat, dir, path, flags);
    if (result == 0)
        record(NULL, 0, "unlink\t%s\t%s", e.dir.text, e.name);
    return (int)unlock(result);
}

EXPORT int unlink(const char *path)
{
    return unlinkat(AT_FDCWD, path, 0);
}

EXPORT int rmdir(const char *path)
{
    return unlinkat(AT_FDCWD, path, AT_REMOVEDIR);
}

EXPORT int remove(const char *path)
{
    int result = unlink(path);

    return result < 0 && errno == EISDIR ? rmdir(path) : result;
}

EXPORT int linkat(int from_dir, const char *from, int to_dir, const char *to, int flags)
{
    lock();
    long result = syscall(SYS_linkat, from_dir, from, to_dir, to, flags);
    if (result == 0)
        record_link(to_dir, to);
    return (int)unlock(result);
}

EXPORT int mkdir(const char *path, mode_t mode)
{
    lock();
    long result = syscall(SYS_mkdirat, AT_FDCWD, path, mode);
    if (result == 0) {
        record(NULL, 0, "directory\t%s", id_at(AT_FDCWD, path).text);
        record_link(AT_FDCWD, path);
    }
    return (int)unlock(result);
}
