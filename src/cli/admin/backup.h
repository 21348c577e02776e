/* backup.h - a running server's data as a file. */
#ifndef CLI_BACKUP_H
#define CLI_BACKUP_H

/* Asks the AdminServer at `address` (ADDR:PORT) for a snapshot, and checks it before it gets its name.
 * An older file of that name stays until then. An exit code. */
int backup_save(const char *address, const char *path);

#endif
