/* cmd_server.c - quoll server: the coordination server. */
#include <stdio.h>

#include "serve.h"

static const struct flag flags[] = {
    { "check", 0, FLAG_BOOL, NULL,
      "validate the configuration, including key stores and the JAAS file, and exit; writes no file and opens no port",
      &daemon_options.check, 0, 0 },
    { 0 },
};
static const struct flag *const groups[] = { server_flags, membership_flags, http_flags, log_flags, NULL };

static int server_run(int argc, char **argv)
{
    daemon_options.zoo_cfg = argc ? argv[0] : NULL;
    int code = serve_run(PART_SERVER);
    if (code == EXIT_OK && daemon_options.check)
        puts("configuration is valid");
    return code;
}

const struct command cmd_server = {
    .name = "server",
    .args = "[ZOO.CFG]",
    .summary = "the coordination server: ZooKeeper's protocol, Apache's files on disk",
    .text =
        "Runs a ZooKeeper server. With ZOO.CFG, Apache's configuration file is honoured (docs/configuration.md says which keys);\n"
        "flags win over it. Without, --data and --client-listen are enough.\n\n"
        "  quoll server /etc/zookeeper/conf/zoo.cfg\n"
        "  quoll server --data /var/lib/quoll --client-listen 0.0.0.0:2181 --set snapCount=50000\n\n"
        "With --members it is one of an ensemble. Run the same command on each machine: a server finds itself in the list by\n"
        "its addresses or its host name. They serve once all have started; from then on a majority is enough.\n\n"
        "  quoll server --members zk1,zk2,zk3 --data /var/lib/quoll\n\n"
        "With --kubernetes it is a pod of a StatefulSet. It finds the others by their names, and the members of the ensemble\n"
        "follow the number of pods:\n\n"
        "  quoll server --kubernetes --data /data",
    .flags = flags,
    .groups = groups,
    .max_args = 1,
    .run = server_run,
};
