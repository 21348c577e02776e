/* guests.h - quoll's own commands inside the shell. Each runs as a child process with the shell's servers, TLS files,
 * identities and current path. */
#ifndef CLI_GUESTS_H
#define CLI_GUESTS_H

extern const struct shell_guests quoll_guests;

/* Call at the start of the program: a guest of a read-only shell refuses to write. */
void guest_apply_restrictions(void);

#endif
