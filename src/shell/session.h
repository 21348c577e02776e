/* session.h - the shell's ZooKeeper session: connecting, waiting for responses, and watch events. */
#ifndef SHELL_SESSION_H
#define SHELL_SESSION_H

#include "state.h"

/* Closes the current session and opens one. Errors: as shell_main. */
int shell_connect(struct shell *sh, const char *servers, struct failure *err);
void shell_disconnect(struct shell *sh);
bool shell_is_alive(const struct shell *sh);
const char *shell_state_name(const struct shell *sh); /* for the prompt: "CONNECTED" */
/* Authenticates, and remembers the identity for guest commands. Returns a ZooKeeper code. */
int shell_add_identity(struct shell *sh, const char *identity);

/* A response: shell_await(r, quoll_get(..., shell_reply_store, r)). */
struct shell_reply {
    struct shell *shell; /* NULL: abandoned */
    bool done;
    struct quoll_result res; /* a deep copy; of a multi's steps, only err and path */
    struct arena arena;
};
struct shell_reply *shell_reply_new(struct shell *sh);
void shell_reply_free(struct shell_reply *r); /* also while the request is in flight; NULL is fine */
void shell_reply_store(quoll_client *c, const struct quoll_result *res, void *reply);
/* Records rc, the result of the call that submitted the request. */
void shell_reply_sent(struct shell_reply *r, int rc);
/* shell_reply_sent, then waits. Returns the request's error, QUOLL_CONNECTION_LOSS after the timeout, or
 * QUOLL_CLOSING if the command is cancelled. */
int shell_await(struct shell_reply *r, int rc);
/* One step of a wait that began at since_ms (clock_mono_ms). Returns 0 or one of those two errors. */
int shell_wait_step(struct shell *sh, int64_t since_ms);

/* Watchers that queue their events in sh->events. Their data is the shell. */
void shell_on_data_event(quoll_client *c, const struct quoll_event *ev, void *shell);
void shell_on_child_event(quoll_client *c, const struct quoll_event *ev, void *shell);
void shell_on_persistent_event(quoll_client *c, const struct quoll_event *ev, void *shell);
void shell_print_events(struct shell *sh);

#endif
