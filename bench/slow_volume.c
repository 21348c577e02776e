/* slow_volume.c - a FUSE file in memory with the bandwidth and latency of a cloud volume. See volume.py.
 *
 * Usage: slow_volume FILE BYTES MB_PER_S LATENCY_US
 *
 * Reads and writes share the bandwidth in the order of their arrival. Their latencies overlap. A completed write is
 * durable, so a flush costs nothing. */
#define FUSE_USE_VERSION 31
#include <fuse.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <time.h>

static const int64_t ns_per_s = 1000000000;
static char *content;
static int64_t capacity, mb_per_s, latency_ns, busy_until_ns;
static pthread_mutex_t queue = PTHREAD_MUTEX_INITIALIZER;

static int transfer(char *to, const char *from, size_t bytes)
{
    struct timespec t;

    clock_gettime(CLOCK_MONOTONIC, &t);
    int64_t now_ns = t.tv_sec * ns_per_s + t.tv_nsec;
    pthread_mutex_lock(&queue);
    busy_until_ns = (busy_until_ns > now_ns ? busy_until_ns : now_ns) + (int64_t)bytes * 1000 / mb_per_s;
    int64_t done_ns = busy_until_ns + latency_ns;
    pthread_mutex_unlock(&queue);
    memcpy(to, from, bytes);
    t = (struct timespec){ done_ns / ns_per_s, done_ns % ns_per_s };
    clock_nanosleep(CLOCK_MONOTONIC, TIMER_ABSTIME, &t, NULL);
    return (int)bytes;
}

static int volume_getattr(const char *path, struct stat *st, struct fuse_file_info *file)
{
    *st = (struct stat){ .st_mode = S_IFREG | 0600, .st_nlink = 1, .st_size = capacity };
    return 0;
}

static int volume_read(const char *path, char *to, size_t bytes, off_t at, struct fuse_file_info *file)
{
    return at + (off_t)bytes > capacity ? 0 : transfer(to, content + at, bytes);
}

static int volume_write(const char *path, const char *from, size_t bytes, off_t at, struct fuse_file_info *file)
{
    return at + (off_t)bytes > capacity ? 0 : transfer(content + at, from, bytes);
}

int main(int argc, char **argv)
{
    static const struct fuse_operations operations = { .getattr = volume_getattr,
                                                       .read = volume_read,
                                                       .write = volume_write };

    if (argc != 5) {
        fputs("usage: slow_volume FILE BYTES MB_PER_S LATENCY_US\n", stderr);
        return 2;
    }
    capacity = strtoll(argv[2], NULL, 10);
    mb_per_s = strtoll(argv[3], NULL, 10);
    latency_ns = strtoll(argv[4], NULL, 10) * 1000;
    content = mmap(NULL, (size_t)capacity, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS | MAP_POPULATE, -1, 0);
    if (content == MAP_FAILED) {
        perror("slow_volume: mmap");
        return 1;
    }
    char foreground[] = "-f", threads[] = "-omax_threads=32,max_idle_threads=32";
    char *arguments[] = { argv[0], foreground, threads, argv[1], NULL };
    return fuse_main(4, arguments, &operations, NULL);
}
