/* cmd_console.c - quoll console. */
#include "serve.h"
#include "zk.h"

static const struct flag *const groups[] = { zk_flags, tls_flags, http_flags, log_flags, NULL };

static int console_run(int argc, char **argv)
{
    (void)argc, (void)argv;
    return serve_run(PART_CONSOLE);
}

const struct command cmd_console = {
    .name = "console",
    .args = "",
    .summary = "serve the web console and the HTTP API",
    .text = "Not available in this build.",
    .groups = groups,
    .run = console_run,
};
