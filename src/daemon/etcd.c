/* etcd.c - starts and stops the part `etcd`. */
#include "daemon_internal.h"

#include "admin.h"

int daemon_start_etcd(struct daemon *d)
{
    return failure_set(&d->err, RC_INVAL, "quoll etcd is not available in this build");
}

void daemon_close_etcd(struct daemon *d)
{
}

bool admin_etcd_ready(const struct parts *p, struct failure *state)
{
    return false;
}

void admin_etcd_metrics(const struct parts *p, struct wr *page)
{
}
