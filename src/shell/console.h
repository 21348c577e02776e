/* console.h - the shell's output, signals and child processes. Every wait runs the client's loop, so the session
 * survives a pager, an editor or a slow script. */
#ifndef SHELL_CONSOLE_H
#define SHELL_CONSOLE_H

#include "state.h"

void console_init(struct shell *sh);
void console_done(struct shell *sh);

/* Runs the loop until something happens, for at most ms. */
void console_pause(struct shell *sh, int64_t ms);
/* The same until fd is ready for the poll(2) events. False: something else has happened first. */
bool console_poll(struct shell *sh, int fd, short events);
/* Whether the command should end early: after ctrl-C, or when its reader has left. */
bool console_cancelled(const struct shell *sh);

/* Output is buffered. On a terminal, its control characters are escaped. */
void console_print(struct shell *sh, const char *fmt, ...) PRINTF_LIKE(2, 3);
void console_print_data(struct shell *sh, struct buf data);  /* and a newline */
void console_print_name(struct shell *sh, const char *name); /* on a terminal, quoted for pasting */
void console_flush(struct shell *sh);
/* Prints a line on stderr. Returns STATUS_FAILED. */
int console_error(struct shell *sh, const char *fmt, ...) PRINTF_LIKE(2, 3);
/* Asks on the terminal. */
bool console_confirm(struct shell *sh, const char *question);

/* Runs a program with the shell's current output, and returns its exit status. Without env it inherits ours. */
int console_run(struct shell *sh, const struct shell_program *program);
/* Sends the output of run() to the pipe or redirection in tail, which /bin/sh interprets. */
int console_pipe(struct shell *sh, const char *tail, int (*run)(struct shell *sh, const struct strs *words),
                 const struct strs *words);
void shell_program_done(struct shell_program *program);

#endif
