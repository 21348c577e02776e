/* fuzz_resolv_conf.c - any bytes as a resolv.conf give usable addresses, or an error with a cause. */
#include <stdio.h>
#include <sys/mman.h>
#include <unistd.h>

#include "base/addr.h"
#include "resolv_conf.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct resolv_servers servers;
    struct failure err = { "" };
    char path[32];
    int fd = memfd_create("resolv.conf", MFD_CLOEXEC);

    ASSERT(fd >= 0);
    ssize_t written = write(fd, data, size);
    ASSERT(written == (ssize_t)size);
    (void)snprintf(path, sizeof(path), "/proc/self/fd/%d", fd);
    int rc = resolv_conf_read(path, &servers, &err);
    ASSERT(rc == 0 ? servers.len > 0 : servers.len == 0 && err.text[0]);
    for (size_t i = 0; i < servers.len; i++) {
        ASSERT(servers.items[i].ss_family == AF_INET || servers.items[i].ss_family == AF_INET6);
        ASSERT(addr_port((struct sockaddr *)&servers.items[i]) != 0);
    }
    VEC_DONE(&servers);
    close(fd);
    return 0;
}
