/* cmd_shell.c - quoll shell, and the same under the name zkCli.sh. */
#include <stdio.h>

#include "base/properties.h"
#include "base/str.h"
#include "base/textfile.h"
#include "entry.h"
#include "guests.h"
#include "shell/shell.h"
#include "zk.h"

enum { ZKCLI_SESSION_MS = 30000 };

static char *commands, *script_file;
static bool read_only;

static const struct flag flags[] = {
    { "command", 'c', FLAG_TEXT, "COMMANDS", "run these commands, separated by semicolons or newlines, and exit",
      &commands, 0, 0 },
    { "file", 'f', FLAG_TEXT, "FILE", "run the commands in FILE, one per line (at most 32 MiB), and exit", &script_file,
      0, 0 },
    { "read-only", 0, FLAG_BOOL, NULL, "refuse commands that write, and accept a server in read-only mode", &read_only,
      0, 0 },
    { 0 },
};
static const struct flag *const groups[] = { zk_flags, tls_flags, wait_flags, log_flags, NULL };

static int shell_command_run(int argc, char **argv)
{
    const struct shell_options opt = { .settings = zk_settings(),
                                       .session_ms = (int32_t)MAX(zk_timeout_ms, (int64_t)ZKCLI_SESSION_MS),
                                       .timeout_ms = zk_timeout_ms,
                                       .read_only = read_only,
                                       .read_only_server = read_only,
                                       .commands = commands,
                                       .file = script_file,
                                       .guests = &quoll_guests };
    struct failure err = { "" };

    if (commands && script_file)
        return complain(EXIT_USAGE, "conflicting flags: --command cannot be combined with --file");
    int rc = shell_main(&opt, &err);
    if (rc == RC_UNAVAIL)
        return complain(EXIT_UNREACHABLE, "%s; check --zk", err.text);
    return rc < 0 ? complain(rc == RC_TOOBIG ? EXIT_USAGE : exit_code_of(rc), "%s", err.text) : rc;
}

const struct command cmd_shell = {
    .name = "shell",
    .args = "",
    .summary = "run an interactive shell, or a script written for zkCli.sh",
    .text = "Has all commands of Apache's zkCli.sh with their syntax, output and exit status, and also cd, pwd, edit, "
            "transactions, pipes and quoll's commands for znodes. Type 'help' for the list. The exit status is that of "
            "the last command. Under the name zkCli.sh or zkCli, the program starts this shell and takes -server and "
            "-timeout.\n\n"
            "  quoll shell --zk zk1:2181\n"
            "  quoll shell -c 'cd /app; ls; get config'\n"
            "  quoll shell < script.zk",
    .flags = flags,
    .groups = groups,
    .run = shell_command_run,
};

/* ---- zkCli.sh ---- */

bool zkcli_is_program(const char *path)
{
    const char *slash = strrchr(path, '/');
    const char *name = slash ? slash + 1 : path;

    return strcmp(name, "zkCli.sh") == 0 || strcmp(name, "zkCli") == 0;
}

/* Takes the TLS stores from the properties of a Java client. */
static int zkcli_read_configuration(const char *path)
{
    struct failure err = { "" };
    struct textfile file;
    char *trust = NULL;
    char *keys = NULL;
    bool secure = false;
    int rc = textfile_read("client configuration", path, TEXTFILE_MAX, TEXTFILE_LATIN1, &file, &err);

    if (rc < 0)
        return complain(EXIT_USAGE, "%s", err.text);
    struct properties reader = properties_init(file.text, file.len);
    while ((rc = properties_next(&reader)) > 0) {
        const char *key = wr_cstr(&reader.key);
        char **store = strcmp(key, "zookeeper.ssl.trustStore.location") == 0 ? &trust
                       : strcmp(key, "zookeeper.ssl.keyStore.location") == 0 ? &keys
                                                                             : NULL;
        if (strcmp(key, "zookeeper.client.secure") == 0)
            secure = str_ieq(wr_cstr(&reader.value), "true");
        if (store) {
            free(*store);
            *store = x_strdup(wr_cstr(&reader.value));
        }
    }
    properties_done(&reader);
    free(file.text);
    if (secure && !zk_tls.ca && !zk_tls.cert) { /* the variables take precedence, as stores may have passwords */
        zk_tls.ca = x_strdup(trust);
        zk_tls.cert = x_strdup(keys);
    }
    free(trust);
    free(keys);
    if (rc < 0)
        return complain(EXIT_USAGE, "invalid client configuration %s: a \\u escape needs four hexadecimal digits",
                        path);
    if (secure && !zk_tls.ca && !zk_tls.cert)
        return complain(EXIT_USAGE, "TLS needs a trust store: set zookeeper.ssl.trustStore.location in %s", path);
    return EXIT_OK;
}

/* Reads the options, and moves *at to the command. */
static int zkcli_read_options(int argc, char **argv, int *at, struct shell_options *opt)
{
    bool waits = false;

    for (; *at < argc && argv[*at][0] == '-'; ++*at) {
        const char *name = argv[*at];
        int64_t ms;

        waits = waits || strcmp(name, "-waitforconnection") == 0;
        opt->read_only_server = opt->read_only_server || strcmp(name, "-r") == 0;
        if (strcmp(name, "-server") != 0 && strcmp(name, "-timeout") != 0 && strcmp(name, "-client-configuration") != 0)
            continue; /* zkCli.sh ignores unknown options */
        if (++*at == argc)
            return complain(EXIT_FAILED, "Error: no argument found for option %s", name);
        if (strcmp(name, "-server") == 0) {
            strs_done(&zk_servers_flag);
            strs_add(&zk_servers_flag, argv[*at]);
        } else if (strcmp(name, "-timeout") != 0) {
            if (zkcli_read_configuration(argv[*at]) != EXIT_OK)
                return EXIT_USAGE;
        } else if (str_to_i64(argv[*at], 1, INT32_MAX, &ms) == 0) {
            opt->session_ms = (int32_t)ms;
        } else {
            return complain(EXIT_FAILED, "invalid -timeout '%s': expected milliseconds", argv[*at]);
        }
    }
    opt->timeout_ms = waits ? opt->session_ms : MIN(zk_timeout_ms, (int64_t)opt->session_ms);
    return EXIT_OK;
}

int zkcli_main(int argc, char **argv)
{
    struct shell_options opt = { .session_ms = ZKCLI_SESSION_MS, .zkcli = true, .guests = &quoll_guests };
    struct failure err = { "" };
    bool help;
    int at = 0;

    if (flags_parse(&cmd_shell, 0, argv + argc, &help) < 0) /* for QUOLL_AUTH and the other variables */
        return EXIT_USAGE;
    int code = zkcli_read_options(argc, argv, &at, &opt);
    if (code != EXIT_OK)
        return code;
    if (zk_servers_flag.len == 0)
        strs_add(&zk_servers_flag, "localhost:2181");
    const struct strs words = { argv + at, (size_t)(argc - at), 0 };
    opt.settings = zk_settings();
    opt.words = words.len > 0 ? &words : NULL;
    int rc = shell_main(&opt, &err);
    if (rc == RC_UNAVAIL)
        fputs("KeeperErrorCode = ConnectionLoss\n", stderr);
    return rc < 0 ? complain(EXIT_FAILED, "%s", err.text) : rc;
}
