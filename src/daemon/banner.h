/* banner.h - what a long-running subcommand prints once it runs: what listens where, and what to
 * try. */
#ifndef DAEMON_BANNER_H
#define DAEMON_BANNER_H

#include <stddef.h>

#include "parts.h"

/* lines: what listens, but for the port maps of p->proxy, which are added. */
void banner_print(const struct parts *p, const char *program_path, char *const *lines, size_t count);

#endif
