/* cmd_etcd.c - quoll etcd. */
#include "serve.h"
#include "zk.h"

static const struct flag *const groups[] = { zk_flags, tls_flags, http_flags, log_flags, NULL };

static int etcd_run(int argc, char **argv)
{
    (void)argc, (void)argv;
    return serve_run(PART_ETCD);
}

const struct command cmd_etcd = {
    .name = "etcd",
    .args = "",
    .summary = "serve the etcd API from ZooKeeper (experimental)",
    .text = "Not available in this build.",
    .groups = groups,
    .run = etcd_run,
};
