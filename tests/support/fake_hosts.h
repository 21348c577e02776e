/* fake_hosts.h - host names with fixed results. Include it in one file of a program that wraps these functions. */
#ifndef TESTS_FAKE_HOSTS_H
#define TESTS_FAKE_HOSTS_H

#include "discovery/hosts.h"
#include "fake_time.h"

#define SILENT_HOST  "silent.invalid" /* no name server has answered */
#define PENDING_HOST "slow.invalid"   /* the first lookup is in flight */
#define NAMED_HOST   "web.invalid"    /* 10.0.0.7, until fake_host_is_denied */

static bool fake_host_is_denied, fake_host_has_expired;

FAKE(bool, hosts_expired, const struct host_table *hosts, const char *name)
{
    return fake_host_has_expired;
}

__typeof__(hosts_lookup) real_hosts_lookup __asm__("__real_hosts_lookup");

FAKE(int, hosts_lookup, struct host_table *hosts, const char *name, const struct ip **ret, size_t *ret_count)
{
    *ret_count = 0;
    if (strcmp(name, NAMED_HOST) == 0)
        return fake_host_is_denied ? 0 : real_hosts_lookup(hosts, "10.0.0.7", ret, ret_count);
    if (strcmp(name, PENDING_HOST) == 0)
        return RC_BUSY;
    return strcmp(name, SILENT_HOST) == 0 ? RC_UNAVAIL : real_hosts_lookup(hosts, name, ret, ret_count);
}

#endif
