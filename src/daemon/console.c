/* console.c - starts and stops the part `console`. */
#include "daemon_internal.h"

#include "admin.h"

int daemon_check_console(struct daemon *d)
{
    return 0;
}

int daemon_start_console(struct daemon *d, unsigned which)
{
    return failure_set(&d->err, RC_INVAL, "quoll console is not available in this build");
}

void daemon_close_console(struct daemon *d)
{
}

bool admin_console_ready(const struct parts *p, struct failure *state)
{
    return false;
}

void admin_console_metrics(const struct parts *p, struct wr *page)
{
}
