/* slow_disk.c - to be preloaded: every sync of a file takes a second. */
#include <sys/syscall.h>
#include <unistd.h>

__attribute__((visibility("default"))) int fdatasync(int fd)
{
    sleep(1);
    return (int)syscall(SYS_fdatasync, fd);
}
