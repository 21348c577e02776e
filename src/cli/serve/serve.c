/* serve.c - see serve.h. */
#include "serve.h"

#include "proxy/proxy.h"
#include "sync/sync.h"
#include "zk.h"

struct daemon_options daemon_options = { .ttl_s = 5, .drain_ms = 5 * 60 * 1000 };
#define O daemon_options

const struct flag server_flags[] = {
    { "data", 'd', FLAG_TEXT, "DIR", "where the server keeps its log and snapshots (default: ./quoll-data)", &O.data, 0,
      0 },
    { "client-listen", 0, FLAG_LIST, "ADDR:PORT",
      "where ZooKeeper clients connect; repeats (default: " CLIENT_LISTEN_DEFAULT ")", &O.client_listen, 0, 0 },
    { "set", 0, FLAG_LIST1, "KEY=VALUE", "one key of zoo.cfg, e.g. snapCount=50000; repeats", &O.set, 0, 0 },
    { 0 },
};
const struct flag membership_flags[] = {
    { "members", 0, FLAG_LIST1, "HOST,...",
      "all servers of the ensemble, in the same order on each; new ones go at the end. HOST stands for HOST:2888:3888, "
      "the ports between servers. Clients connect to port 2181 of all addresses, unless --client-listen says otherwise",
      &O.members, 0, 0 },
    { "kubernetes", 0, FLAG_BOOL, NULL,
      "this server is a pod of a StatefulSet, which says who the members of the ensemble are (docs/kubernetes.md)",
      &O.kubernetes, 0, 0 },
    { 0 },
};
const struct flag sync_flags[] = {
    { "manifests", 0, FLAG_TEXT, "PATH",
      "take objects from a file or directory of YAML or JSON manifests, watched for changes", &O.manifests, 0, 0 },
    { "format", 0, FLAG_LIST, "FORMAT[=PATH]",
      "store services also as other programs look for them: \"curator\" (Spring Cloud too; default PATH: /services), "
      "\"serverset\" (Finagle, Prometheus; /serversets), \"nerve\" (Synapse, Prometheus; /nerve/services); repeats. "
      "A service is called {name}.{namespace} there, unless PATH ends in another template: curator=/services/{name}",
      &O.formats, 0, 0, .check = sync_check_format },
    { 0 },
};
const struct flag kubeconfig_flags[] = {
    { "kubeconfig", 0, FLAG_TEXT, "FILE", "the cluster is the one that FILE describes", &O.kubeconfig, 0, 0 },
    { "context", 0, FLAG_TEXT, "NAME", "context of the kubeconfig (default: its current-context)", &O.context, 0, 0 },
    { 0 },
};
/* This is no setting, because a setting would take effect at every start. Two clusters with the
 * same name would then remove each other's Services in turn. */
const struct flag adopt_flags[] = {
    { "adopt", 0, FLAG_BOOL, NULL, "take over what another cluster has published under the same --cluster", &O.adopt, 0,
      0 },
    { 0 },
};
const struct flag dns_flags[] = {
    { "dns-listen", 0, FLAG_LIST, "ADDR:PORT",
      "where DNS is answered, UDP and TCP; repeats (default: " DNS_LISTEN_DEFAULT ")", &O.dns_listen, 0, 0 },
    { "zone", 0, FLAG_LIST, "NAME",
      "a zone to answer for; repeats (default: cluster.local, in-addr.arpa, ip6.arpa; of several clusters "
      "clusterset.local, too)",
      &O.zones, 0, 0 },
    { "ttl", 0, FLAG_INT, "SECONDS", "TTL of answers, 0 to 3600 (default: 5)", &O.ttl_s, 0, 3600 },
    { "namespace", 0, FLAG_LIST, "NAME", "answer for this namespace only; repeats (default: all)", &O.namespaces, 0,
      0 },
    { "forward", 0, FLAG_LIST, "ADDR[:PORT]|FILE",
      "send other names to this DNS server, or to those of a file like /etc/resolv.conf; repeats (default: other names "
      "are refused)",
      &O.forward, 0, 0 },
    { "ignore-empty", 0, FLAG_BOOL, NULL,
      "a service without a ready endpoint does not exist, even if it has a cluster IP", &O.ignore_empty, 0, 0 },
    { 0 },
};
/* One meaning for the writer and the reader of the registry, so that a shared configuration fits
 * both. */
const struct flag pods_flags[] = {
    { "pods", 0, FLAG_TEXT, "MODE",
      "10-0-0-1.NAMESPACE.pod names: \"disabled\" (default), \"insecure\": answered with the address in the name, \"verified\": if "
      "a Pod there has it, for which sync stores Pods in the registry; --pods alone is verified",
      &O.pods, 0, 0, "verified" },
    { 0 },
};
/* For whoever answers DNS: addresses that nobody is told of would be of no use. */
const struct flag loopback_flags[] = {
    { "loopback-addresses", 0, FLAG_BOOL, NULL,
      "make names work on this machine as in the cluster: every service is served at an address of its own in "
      "127.64.0.0/10, with its own ports, and DNS answers with that",
      &O.loopback_addresses, 0, 0 },
    { 0 },
};
static int check_on_off(const char *value, struct failure *ret_failure)
{
    bool good = strcmp(value, "on") == 0 || strcmp(value, "off") == 0;
    return good ? 0 : failure_set(ret_failure, RC_INVAL, "%s is neither on nor off", value);
}

const struct flag proxy_flags[] = {
    { "map", 0, FLAG_LIST1, "LISTEN=NAME[:PORT]",
      "a port of this machine that leads to a service, e.g. 15432=db.shop:sql; repeats. LISTEN is PORT, ADDR:PORT or "
      "unix:PATH, for UDP with udp: in front",
      &O.maps, 0, 0, .check = proxy_check_map, .reload = true },
    { "map-option", 0, FLAG_LIST, "KEY=VALUE",
      "a setting of all ports that lead to services, e.g. policy=round-robin or wait=0; repeats. docs/proxy.md has the "
      "list",
      &O.map_options, 0, 0, .check = proxy_check_setting, .reload = true },
    { "node-ports", 0, FLAG_TEXT, "on|off",
      "open the services' node ports at 127.0.0.1 and ::1, for this machine only (default: on in quoll up, else off); "
      "alone it means on",
      &O.node_ports, 0, 0, "on", check_on_off, .reload = true },
    { "node", 0, FLAG_TEXT, "NAME",
      "this machine's name as a node of the cluster, if it is one: endpoints may be meant for it", &O.node, 0, 0 },
    { "node-zone", 0, FLAG_TEXT, "NAME", "the zone of this machine, likewise", &O.node_zone, 0, 0 },
    { "drain", 0, FLAG_TIME, "TIME",
      "how long open connections may go on when this process ends for a new one, or by SIGUSR1 (default: 5m)",
      &O.drain_ms, 0, INT64_MAX / 2 },
    { "access-log", 0, FLAG_TEXT, "FILE", "write a line for each connection that has ended; \"-\" for standard output",
      &O.access_log, 0, 0 },
    { "access-log-json", 0, FLAG_BOOL, NULL, "write these lines as JSON", &O.access_log_json, 0, 0 },
    { 0 },
};
const struct flag kernel_flags[] = {
    { "kernel", 0, FLAG_BOOL, NULL,
      "serve the services' cluster IPs, and with --node-ports this machine's node ports, by rules of the kernel",
      &O.kernel, 0, 0 },
    { "relay", 0, FLAG_BOOL, NULL,
      "with --kernel: TCP connections to cluster IPs go through this process, as those to a --map do; for machines "
      "outside of the cluster, and where a firewall forbids forwarding",
      &O.relay, 0, 0 },
    { "external-ips", 0, FLAG_BOOL, NULL,
      "serve the externalIPs of services, too: whoever may create a service can then take any address", &O.external_ips,
      0, 0 },
    { "node-port-range", 0, FLAG_LIST, "CIDR",
      "serve node ports at this machine's addresses in CIDR; repeats (default: the one from which it reaches others)",
      &O.node_port_ranges, 0, 0 },
    { "inside", 0, FLAG_LIST, "CIDR",
      "clients in CIDR can be answered by endpoints directly, as pods are; repeats (default: endpoints see this machine "
      "as the client)",
      &O.inside, 0, 0 },
    { "service-range", 0, FLAG_LIST, "CIDR",
      "cluster IPs are taken from CIDR: makes a route where there is none; repeats", &O.service_ranges, 0, 0 },
    { "proxy-name", 0, FLAG_TEXT, "NAME", "serve the services with this label service.kubernetes.io/service-proxy-name",
      &O.proxy_name, 0, 0 },
    { "take-over", 0, FLAG_BOOL, NULL, "start although kube-proxy serves this machine: the rules of quoll win",
      &O.take_over, 0, 0 },
    { 0 },
};
const struct flag http_flags[] = {
    { "http-listen", 0, FLAG_TEXT, "ADDR:PORT",
      "where /healthz, /readyz and /metrics are served, and /commands of Apache's AdminServer; \"off\" for nowhere "
      "(default: " HTTP_LISTEN_DEFAULT ")",
      &O.http_listen, 0, 0 },
    { 0 },
};

int serve_run(unsigned parts)
{
    struct failure err = { "" };

    O.root = registry_root_flag;
    O.cluster = registry_cluster_flag;
    O.client = zk_settings();
    O.command_line = flags_command_line();
    O.reload = flags_reload;
    int rc = daemon_run(parts, &O, &err);
    free((void *)O.command_line);
    return rc < 0 ? complain(exit_code_of(rc), "%s", err.text) : EXIT_OK;
}
