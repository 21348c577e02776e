/* cmd_proxy.c - quoll proxy: services as ports, or as addresses in the kernel. */
#include "serve.h"
#include "netfilter/netfilter.h"
#include "proxy_status.h"
#include "zk.h"

static bool cleanup;
static char *status_of, *output;

static const struct flag proxy_once_flags[] = {
    { "cleanup", 0, FLAG_BOOL, NULL,
      "remove the kernel's rules and routes that 'quoll proxy --kernel' has left, and end", &cleanup, 0, 0 },
    { "http", 0, FLAG_TEXT, "ADDR:PORT", "status: ask the quoll whose --http-listen this is (default: 127.0.0.1:8080)",
      &status_of, 0, 0 },
    { "output", 'o', FLAG_TEXT, "FORMAT", "status: table or json (default: table)", &output, 0, 0 },
    { 0 },
};
static const struct flag *const groups[] = { proxy_flags, kernel_flags, registry_flags, zk_flags,
                                             tls_flags,   http_flags,   log_flags,      NULL };

static int run_status(void)
{
    static const char *const formats[] = { "table", "json", NULL };
    const char *here = daemon_options.http_listen ? daemon_options.http_listen : HTTP_LISTEN_DEFAULT;
    int format = output_format(output, formats);

    return format < 0 ? EXIT_USAGE : proxy_status_print(status_of ? status_of : here, format == 1);
}

static int proxy_run(int argc, char **argv)
{
    struct failure err = { "" };

    if (argc > 0)
        return strcmp(argv[0], "status") == 0 ? run_status()
                                              : complain(EXIT_USAGE, "%s: only 'status' can stand here", argv[0]);
    if (cleanup) {
        int rc = netfilter_cleanup(&err);
        return rc < 0 ? complain(exit_code_of(rc), "--cleanup: %s", err.text) : EXIT_OK;
    }
    if (daemon_options.maps.len == 0 && !daemon_options.node_ports && !daemon_options.kernel)
        return complain(EXIT_USAGE, "nothing to serve: name a port and a service, e.g. --map 15432=db.shop, or give "
                                    "--node-ports or --kernel");
    return serve_run(PART_PROXY);
}

const struct command cmd_proxy = {
    .name = "proxy",
    .args = "[status]",
    .summary = "make services ports that one connects to, balanced over their endpoints",
    .text =
        "Listens at local ports and passes each connection on to an endpoint of the service that is ready at that\n"
        "moment. An endpoint that cannot be reached costs nothing: another one is tried. Goes on while ZooKeeper is\n"
        "away.\n\n"
        "  quoll proxy --zk zk1:2181 --map 15432=db.shop:sql --map 8080=web.shop\n"
        "  psql -h 127.0.0.1 -p 15432\n"
        "  quoll proxy status                   # of the quoll that runs here: ports, endpoints, why one is not used\n\n"
        "With --kernel, rules of the kernel (nftables) send connections to the services' cluster IPs to their\n"
        "endpoints. They stay when quoll proxy ends, so that a restart disturbs nobody.\n\n"
        "  quoll proxy --kernel --zk zk1:2181 --inside 10.244.0.0/16\n"
        "  quoll proxy --kernel --relay --zk zk1:2181       # on a machine outside of the cluster\n"
        "  quoll proxy --cleanup",
    .flags = proxy_once_flags,
    .groups = groups,
    .max_args = 1,
    .run = proxy_run,
};
