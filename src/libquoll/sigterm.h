/* sigterm.h - brief work before SIGTERM ends a process that does not handle it.
 *
 * The handler exists only in place of the default action, and always ends the process by that signal, after a second at
 * most. It needs nothing from the program's threads, and a handler that the program sets later replaces it. */
#ifndef LIBQUOLL_SIGTERM_H
#define LIBQUOLL_SIGTERM_H

#include "base/list.h"

struct sigterm_hook {
    struct list link;
    /* Runs on a thread of its own, and must not block. True: the process waits until the hook is removed. */
    bool (*fn)(struct sigterm_hook *hook);
    bool awaited;
};
/* Sets the handler. Call it on a thread of the program, so that the program's next sigaction comes after it. */
void sigterm_catch(void);
void sigterm_add(struct sigterm_hook *hook);
void sigterm_remove(struct sigterm_hook *hook); /* in the process that added it; fn does not run afterwards */

#endif
