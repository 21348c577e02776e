/* cli.h - what the subcommands share: the command table, flags, exit codes. Private to the program. */
#ifndef CLI_CLI_H
#define CLI_CLI_H

#include "base/base.h"
#include "base/failure.h"
#include "base/log.h"
#include "base/strs.h"

/* Exit codes, the same for every subcommand; shown by --help. */
enum exit_code {
    EXIT_OK = 0,
    EXIT_FAILED = 1,      /* the operation failed */
    EXIT_USAGE = 2,       /* a flag, an argument or a configuration file is wrong */
    EXIT_ACCESS = 3,      /* a file, a directory, or a port cannot be had */
    EXIT_NOT_FOUND = 4,   /* no such znode, service or name */
    EXIT_UNREACHABLE = 5, /* ZooKeeper did not answer in time */
};

enum flag_type {
    FLAG_BOOL, /* bool *        --name, --name=false */
    FLAG_TEXT, /* char **       owned; the last one wins */
    /* struct strs * repeats; the first use replaces the default. Its variable holds several, apart
     * by commas */
    FLAG_LIST,
    FLAG_LIST1, /* struct strs * the same, but values may hold commas: its variable is one value */
    FLAG_INT,   /* int64_t *     with min and max */
    FLAG_TIME,  /* int64_t *     ms, with min and max: 500ms, 10s, 5m, 2h, 0 */
    FLAG_HEX,   /* int64_t *     a zxid or a version: not negative, with or without 0x */
    FLAG_LEVEL, /* applies --log-level at once */
};
struct flag {
    const char *name; /* without the dashes; a setting's variable is QUOLL_ and this in capitals */
    char letter;      /* 0: none */
    enum flag_type type;
    const char *arg;  /* placeholder, e.g. "ADDR:PORT" */
    const char *help; /* wrapped by the printer */
    void *dest;
    int64_t min, max; /* FLAG_INT, FLAG_TIME */
    const char
        *implied; /* FLAG_TEXT: the value of --name alone, at the end or before another flag; NULL: it needs one */
    int (*check)(const char *value, struct failure *ret_failure); /* a negative result refuses it; NULL: all are good */
    bool reload; /* flags_reload reads it; FLAG_TEXT, FLAG_LIST, FLAG_LIST1 */
};

struct command {
    const char *name;    /* of one of several parts, both words: "config get" */
    const char *args;    /* positional arguments, e.g. "PATH [VALUE]" */
    const char *summary; /* one line, for the list */
    const char *text;    /* paragraphs and examples */
    /* Flags for this one call. They come from the command line only: an environment variable or a
     * configuration file must not make 'quoll rm' recursive. Ended by a NULL name; may be NULL. */
    const struct flag *flags;
    /* Settings, which the environment and the file of --config may give too. Arrays like flags;
     * ended by NULL. */
    const struct flag *const *groups;
    int min_args, max_args;            /* max -1: any */
    int (*run)(int argc, char **argv); /* positionals; returns an exit code */
    /* Ended by NULL. A command that has parts only lists them: of the above, it has name, summary and text. */
    const struct command *const *parts;
};

extern const struct command cmd_server, cmd_sync, cmd_publish, cmd_dns, cmd_proxy, cmd_up, cmd_resolve, cmd_services,
    cmd_ls, cmd_get, cmd_set, cmd_create, cmd_rm, cmd_stat, cmd_ensemble, cmd_config, cmd_lock, cmd_elect, cmd_member,
    cmd_snapshot, cmd_txnlog, cmd_bench, cmd_sim;

/* As it was called: what a person can type again. */
extern const char *program_path;

/* The flags that most commands have. */
extern const struct flag log_flags[]; /* --log-level, --config */

/* Reads environment, configuration file and argv into the flags' destinations. Returns the number
 * of positionals left in argv[0..n), or a negative exit code after one line on stderr; -EXIT_OK is
 * told apart by *ret_help (--help). */
int flags_parse(const struct command *cmd, int argc, char **argv, bool *ret_help);
/* Reads the settings again that can change while the program runs. -EXIT_USAGE or -EXIT_ACCESS after one
 * line on stderr: none has changed then. */
int flags_reload(void);
/* The program, the command and all arguments, as it was called. The caller frees the array only. */
char **flags_command_line(void);
void command_help(const struct command *cmd);

/* One line on stderr: "quoll ls: text". Returns code. */
int complain(int code, const char *fmt, ...) PRINTF_LIKE(2, 3);
/* What others have written, in one line: without control characters, which would reach our terminal. */
struct failure for_terminal(const void *text, size_t len);
/* How far a long operation is: one line on a terminal's stderr, shown from the second second on and
 * replaced a few times a second. A complaint takes its place. Nothing where there is no terminal. */
void progress(const char *fmt, ...) PRINTF_LIKE(1, 2);
void progress_end(void);
/* An exit code for one of our result codes. */
int exit_code_of(int rc);

/* --output: index into a NULL-ended list of names, or -1 after a complaint. text NULL: the first of them. */
int output_format(const char *text, const char *const *names);

#endif
