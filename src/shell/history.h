/* history.h - the file of typed lines: $XDG_STATE_HOME/quoll/history, mode 0600, one line per command. */
#ifndef SHELL_HISTORY_H
#define SHELL_HISTORY_H

#include "base/failure.h"
#include "base/strs.h"

enum { HISTORY_LINES = 1000 };

/* Whether the line passes credentials, as addauth and --auth do. */
bool history_has_credentials(const char *line);
/* False for such a line, for one that mentions a password or the like, and for one that starts with a space. */
bool history_may_keep(const char *line);

/* Creates the file and its folders, appends its last lines to *ret, and shortens it if it has grown long. Returns a
 * descriptor for history_record, or a negative code. */
int history_open(struct strs *ret, struct failure *err);
/* Several shells may append at the same time. */
void history_record(int fd, const char *line);

#endif
