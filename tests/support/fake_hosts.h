/* fake_hosts.h - two host names whose lookup never succeeds. Include it in one file of a program that wraps hosts_lookup. */
#ifndef TESTS_FAKE_HOSTS_H
#define TESTS_FAKE_HOSTS_H

#include "discovery/hosts.h"
#include "fake_time.h"

#define SILENT_HOST  "silent.invalid" /* no name server has answered */
#define PENDING_HOST "slow.invalid"   /* the first lookup is in flight */

__typeof__(hosts_lookup) real_hosts_lookup __asm__("__real_hosts_lookup");

FAKE(int, hosts_lookup, struct host_table *hosts, const char *name, const struct ip **ret, size_t *ret_count)
{
    *ret_count = 0;
    if (strcmp(name, PENDING_HOST) == 0)
        return RC_BUSY;
    return strcmp(name, SILENT_HOST) == 0 ? RC_UNAVAIL : real_hosts_lookup(hosts, name, ret, ret_count);
}

#endif
