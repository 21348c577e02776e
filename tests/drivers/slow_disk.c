/* slow_disk.c - to be preloaded: every sync of a file takes a second. If SLOW_DISK_WHILE names a file, syncs
 * instead stall for as long as that file exists. */
#include <stdlib.h>
#include <sys/syscall.h>
#include <unistd.h>

__attribute__((visibility("default"))) int fdatasync(int fd)
{
    const char *flag = getenv("SLOW_DISK_WHILE");

    if (!flag)
        sleep(1);
    while (flag && access(flag, F_OK) == 0)
        usleep(10000);
    return (int)syscall(SYS_fdatasync, fd);
}
