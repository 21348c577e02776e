/* remove.h - deleting a subtree. */
#ifndef CLI_REMOVE_H
#define CLI_REMOVE_H

#include "zk.h"

/* Deletes root and everything below it. version: of root's data; -1: any. EXIT_OK, or a complaint's
 * code; z may have no client then. */
int zk_remove_tree(struct zk *z, const char *root, int32_t version);

#endif
