/* backup_series.h - a directory of backups named by their time: quoll-20261226T120000Z.snapshot.
 * Other files in it are neither read nor removed. */
#ifndef CLI_BACKUP_SERIES_H
#define CLI_BACKUP_SERIES_H

#include <stdint.h>

/* The path of the newest backup; owned. NULL: the directory has none, or cannot be read. */
char *backup_series_newest(const char *dir);
/* As backup_save, under a new name in dir. Then only the newest `keep` backups remain; 0: all. An exit code. */
int backup_series_save(const char *address, const char *dir, int64_t keep);

#endif
