/* walk.h - a subtree of znodes, however large. */
#ifndef CLI_WALK_H
#define CLI_WALK_H

#include "zk.h"

/* Calls visit for root and everything below it: parents before their children, children sorted.
 * Many lists are asked for at a time. visit returns false to end the walk, which is no failure.
 * EXIT_OK, or a complaint's code; z may have no client then. */
int zk_walk(struct zk *z, const char *root, bool (*visit)(const char *path, void *data), void *data);

#endif
