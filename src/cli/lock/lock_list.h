/* lock_list.h - quoll lock --list and --revoke. */
#ifndef CLI_LOCK_LIST_H
#define CLI_LOCK_LIST_H

/* Prints who holds the lock and who waits, in order; format as --output gives it, NULL: table. An exit code. */
int lock_list(const char *path, const char *format);
/* Asks those who hold it to give it back. An exit code. */
int lock_revoke(const char *path);

#endif
