/* cmd_up.c - quoll up: all of it in one process. */
#include "serve.h"

static const struct flag *const groups[] = {
    server_flags, sync_flags,     kubeconfig_flags, dns_flags, pods_flags, loopback_flags,
    proxy_flags,  registry_flags, http_flags,       log_flags, NULL
};

static int up_run(int argc, char **argv)
{
    (void)argc, (void)argv;
    return serve_run(PART_SERVER | PART_SYNC | PART_DNS | PART_PROXY);
}

const struct command cmd_up = {
    .name = "up",
    .args = "",
    .summary = "server, sync, DNS and port mapping in one process",
    .text =
        "Runs an embedded server, keeps the registry in step with Kubernetes (or with files of manifests), answers DNS,\n"
        "and opens the services' node ports at 127.0.0.1.\n\n"
        "  quoll up --manifests examples/shop\n"
        "  quoll up --kubeconfig ~/.kube/config --data /var/lib/quoll\n\n"
        "With --loopback-addresses, and this DNS server as the machine's own, names work as in the cluster:\n\n"
        "  psql -h db.shop.svc.cluster.local",
    .flags = adopt_flags,
    .groups = groups,
    .run = up_run,
};
