/* child.h - the COMMAND after --: its errors as messages and exit statuses. */
#ifndef CLI_CHILD_H
#define CLI_CHILD_H

#include "process/subprocess.h"

/* Beside the exit status of COMMAND, as flock(1), timeout(1) and env(1) have them. */
enum { EXIT_BUSY = 122, EXIT_LOST = 123, EXIT_NO_SERVER = 124, EXIT_BROKEN = 125 };

/* As subprocess_prepare and subprocess_start. EXIT_OK, or EXIT_BROKEN after an error message. */
int child_prepare(struct subprocess *s, int argc, char **argv);
int child_launch(struct subprocess *s, const char *const *env);
/* The exit status when zk_open has given this code, so that COMMAND has not begun. */
int subprocess_not_begun(int code);

#endif
