/* daemon.c - assembles the long-running subcommands from their components, on one uv loop.
 *
 * The coordination server brings its own threads; everything else (ZooKeeper clients, Kubernetes
 * source, sync, service table, DNS, admin HTTP) lives on the loop of the main thread, so that
 * nothing of it needs a lock. */
#include "daemon.h"

#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>
#include <uv.h>

#include "admin.h"
#include "apache_ports.h"
#include "banner.h"
#include "base/addr.h"
#include "base/clock.h"
#include "base/fds.h"
#include "base/str.h"
#include "discovery/table.h"
#include "dns/dns.h"
#include "handover.h"
#include "kube/kube.h"
#include "kubernetes.h"
#include "members.h"
#include "netfilter/netfilter.h"
#include "outage.h"
#include "parts.h"
#include "proxy/health_check.h"
#include "proxy/proxy.h"
#include "publish/publish.h"
#include "server/commands.h"
#include "server/server.h"
#include "statefulset/membership.h"
#include "sync/sync.h"
#include "zk.h"

#define CLIENT_LISTEN_DEFAULT "127.0.0.1:2181"
#define DNS_LISTEN_DEFAULT    "127.0.0.1:1053"

enum {
    SERVICES_MS = 3000, /* how long the first words wait for Services */
    STORED_MS = 30000,  /* how long for our own disk, in addition */
    SETTLED_MS = 50,
    PATIENCE_MS = 10000,
    /* Only root may open it. Rules stay when this process ends: another user of this machine could
     * answer for all Services otherwise. IANA has given it to nobody. */
    RELAY_PORT = 296,
};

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
const struct flag registry_flags[] = {
    { "cluster", 0, FLAG_TEXT, "NAME",
      "name of the Kubernetes cluster in the registry (default: " REGISTRY_CLUSTER_DEFAULT
      "); readers can name several, the nearest first: east,west",
      &O.cluster, 0, 0 },
    { "registry-root", 0, FLAG_TEXT, "PATH", "znode of the registry (default: " REGISTRY_ROOT_DEFAULT ")", &O.root, 0,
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

struct daemon {
    uv_loop_t loop;
    uv_signal_t sigint, sigterm;
    uv_timer_t settling;
    bool settled; /* the table has been complete, and the same, for SETTLED_MS */
    uint64_t seen_generation;
    bool stopping;
    bool leaving; /* the members have been told that this server stops */
    bool writes;  /* the registry */
    struct parts parts;
    struct loopback *loopback; /* NULL: DNS answers with the cluster's addresses */
    struct svc_table *first;   /* of several clusters, alone; NULL: there is one */
    struct server_config server_cfg;
    bool configured;
    struct outage outage;
    struct health_checks *health_checks;
    struct http_route *routes;
    struct apache_ports apache_ports;
    int http_port;
    bool standalone;              /* the server is here, and no other one */
    char *http_at;                /* address and port; NULL: there is none */
    struct VEC(char *) listening; /* lines of the banner */
    int closing;                  /* components whose close is under way */
};

static void daemon_part_closed(void *data)
{
    ((struct daemon *)data)->closing--;
}

/* ---- the server ---- */

static void choose_client_addresses(struct server_config *cfg)
{
    /* The list of servers may say where clients connect. A file may want TLS alone; the other parts
     * of this process, which no file starts, come without. */
    if (O.client_listen.len == 0 && cfg->listen_count == 0 && !(O.zoo_cfg && cfg->secure_port > 0) &&
        cfg->member_lines.len == 0 && !cfg->dynamic_file)
        strs_add(&O.client_listen, CLIENT_LISTEN_DEFAULT);
    if (O.client_listen.len) {
        for (size_t i = 0; i < cfg->listen_count; i++)
            free(cfg->listen[i]);
        cfg->listen = x_reallocarray(cfg->listen, O.client_listen.len, sizeof(char *));
        cfg->listen_count = O.client_listen.len;
        cfg->client_port = -1; /* the flag wins */
        for (size_t i = 0; i < O.client_listen.len; i++)
            cfg->listen[i] = x_strdup(O.client_listen.items[i]);
    }
}

static int server_configure(struct server_config *cfg)
{
    struct failure err = { "" };
    server_config_init(cfg);
    int rc = 0;
    if (O.kubernetes && O.members.len)
        return complain(EXIT_USAGE, "--members and --kubernetes: only one of them can say who the members are");
    if (O.kubernetes || O.members.len)
        server_config_for_ensemble(cfg);
    if (O.zoo_cfg) {
        rc = server_config_read(cfg, O.zoo_cfg, &err);
        if (rc < 0)
            return complain(exit_code_of(rc), "%s", err.text);
    } else {
        cfg->data_dir = x_strdup(O.data ? O.data : "quoll-data");
        server_config_without_file(cfg);
    }
    if (O.kubernetes) {
        int code = kubernetes_configure(cfg);
        if (code != EXIT_OK)
            return code;
    }
    if (O.zoo_cfg && O.data) {
        free(cfg->data_dir);
        cfg->data_dir = x_strdup(O.data);
    }
    for (size_t i = 0; i < O.set.len; i++) {
        char *key = x_strdup(O.set.items[i]), *eq = strchr(key, '=');
        if (!eq) {
            free(key);
            return complain(EXIT_USAGE, "--set %s: KEY=VALUE is expected", O.set.items[i]);
        }
        *eq = 0;
        rc = server_config_set(cfg, key, eq + 1, &err);
        bool named = str_has_prefix(err.text, key); /* most texts begin with the key */
        free(key);
        if (rc < 0)
            return named ? complain(EXIT_USAGE, "--set %s", err.text)
                         : complain(EXIT_USAGE, "--set %s: %s", O.set.items[i], err.text);
    }
    int code = O.members.len ? members_configure(cfg) : EXIT_OK;
    if (code == EXIT_OK)
        choose_client_addresses(cfg);
    return code;
}

/* "127.0.0.1:0" with the port that was bound. */
static char *bound_address(const char *listen, int port)
{
    const char *colon = strrchr(listen, ':');
    return x_asprintf("%.*s:%d", (int)(colon ? colon - listen : (ptrdiff_t)strlen(listen)), listen, port);
}

struct starting {
    const struct server_config *cfg;
    uv_async_t over;
    uv_timer_t patience;
    struct server *server;
    struct failure err;
    int rc;
};

static void run_start(void *data)
{
    struct starting *st = data;
    st->rc = server_start(st->cfg, &st->server, &st->err);
    uv_async_send(&st->over);
}

static void on_start_over(uv_async_t *a)
{
    uv_close((uv_handle_t *)a, NULL);
}

/* systemd gives up a service that is not ready in time, and begins again. */
static void ask_for_time(uv_timer_t *t)
{
    (void)t;
    supervisor_tell("EXTEND_TIMEOUT_USEC=30000000");
}

/* Reading much data takes minutes. It happens on a thread of its own, so that health pages answer
 * and signals are heard meanwhile. */
static int start_server(struct daemon *d)
{
    static struct starting st;
    const struct server_config *cfg = &d->server_cfg;
    uv_thread_t thread;
    st.cfg = cfg;
    d->standalone = cfg->member_lines.len == 0 && !cfg->dynamic_file;
    d->parts.recovering_ms = clock_mono_ms();
    uv_async_init(&d->loop, &st.over, on_start_over);
    uv_timer_init(&d->loop, &st.patience);
    uv_timer_start(&st.patience, ask_for_time, PATIENCE_MS, PATIENCE_MS);
    ask_for_time(&st.patience);
    int rc = uv_thread_create(&thread, run_start, &st);
    ASSERT(rc == 0);
    while (!d->stopping && !uv_is_closing((uv_handle_t *)&st.over))
        uv_run(&d->loop, UV_RUN_ONCE);
    if (d->stopping) {
        /* What is on the disk is as good as after a power cut at this point, and nobody was
         * promised more. */
        log_info("main", "stopped before all data was read");
        _exit(EXIT_OK);
    }
    uv_thread_join(&thread);
    uv_close((uv_handle_t *)&st.patience, NULL);
    d->parts.recovering_ms = 0;
    d->parts.server = st.server;
    if (st.rc < 0)
        return complain(exit_code_of(st.rc), "%s", st.err.text);
    if (cfg->listen_count == 0 && server_port(st.server, 0) >= 0)
        VEC_PUSH(&d->listening, x_asprintf("ZooKeeper clients   port %d", server_port(st.server, 0)));
    if (server_secure_port(st.server) >= 0)
        VEC_PUSH(&d->listening, x_asprintf("ZooKeeper clients   port %d, by TLS", server_secure_port(st.server)));
    for (size_t i = 0; i < cfg->listen_count; i++) {
        char *at = bound_address(cfg->listen[i], server_port(st.server, i));
        VEC_PUSH(&d->listening, x_asprintf("ZooKeeper clients   %s", at));
        free(at);
    }
    return EXIT_OK;
}

/* What clients of the embedded server connect to. */
static void use_own_server(struct daemon *d)
{
    int port = server_port(d->parts.server, 0);
    bool any = O.client_listen.len == 0 || O.client_listen.items[0][0] == ':' || O.client_listen.items[0][0] == '*' ||
               str_has_prefix(O.client_listen.items[0], "0.0.0.0:") ||
               str_has_prefix(O.client_listen.items[0], "[::]:");
    char *at = any ? x_asprintf("127.0.0.1:%d", port) : bound_address(O.client_listen.items[0], port);
    strs_add(&zk_servers_flag, at);
    free(at);
}

/* ---- clients ---- */

static void on_client_state(quoll_client *c, enum quoll_state state, void *data)
{
    struct daemon *d = data;
    outage_state(&d->outage, state);
    if (state == QUOLL_STATE_CONNECTED || state == QUOLL_STATE_READ_ONLY)
        log_info("client", "connected to ZooKeeper at %s, session 0x%llx", quoll_server(c),
                 (unsigned long long)quoll_session_id(c));
    else if (state == QUOLL_STATE_CONNECTING)
        log_warn("client", "ZooKeeper is away; trying %s", zk_connect_string());
    else if (state == QUOLL_STATE_EXPIRED)
        log_warn("client", "the session expired; a new one follows");
    else if (state == QUOLL_STATE_AUTH_FAILED)
        log_error("client", "ZooKeeper refused the identity of --auth: nothing more is asked until a restart");
    d->parts.zk_connected = state == QUOLL_STATE_CONNECTED || state == QUOLL_STATE_READ_ONLY;
}

static void on_client_log(quoll_client *c, const char *text, void *data)
{
    (void)c;
    struct daemon *d = data;
    outage_reason(&d->outage, text);
    if (d->parts.zk_connected)
        log_warn("client", "%s", text); /* what ends the connection, or cannot be read */
    else
        log_debug("client", "%s", text); /* an attempt in vain: there are many, and the outage is told of */
}

/* ---- the chroot of --zk: whoever writes makes it, whoever reads only says that it is missing ---- */

static void on_chroot_seen(quoll_client *c, const struct quoll_result *res, void *data);

static void look_at_chroot(struct daemon *d)
{
    if (!zk_chroot())
        return;
    /* Asked before anything else, so that what sync writes finds it. A refusal means that the
     * client is closing. */
    if (d->writes)
        (void)quoll_ensure_path(d->parts.client, "/", on_chroot_seen, d);
    else
        (void)quoll_exists(d->parts.client, "/", NULL, NULL, on_chroot_seen, d);
}

static void on_chroot_seen(quoll_client *c, const struct quoll_result *res, void *data)
{
    (void)c;
    struct daemon *d = data;
    if (res->err == QUOLL_CONNECTION_LOSS || res->err == QUOLL_SESSION_EXPIRED)
        look_at_chroot(d);
    else if (res->err == QUOLL_NO_NODE && !d->writes)
        log_warn("client", "%s, the chroot of --zk, does not exist: nothing is published there yet", zk_chroot());
    else if (res->err != 0 && res->err != QUOLL_CLOSING)
        log_warn("client", "%s, for the chroot of --zk, cannot be made: %s", res->path ? res->path : zk_chroot(),
                 quoll_strerror(res->err));
}

static int start_client(struct daemon *d)
{
    struct quoll_options opt = { .loop = &d->loop, .on_state = on_client_state, .on_log = on_client_log, .data = d };
    int code = zk_client_open(&opt, &d->parts.client);
    if (code != EXIT_OK)
        return code;
    outage_init(&d->outage, &d->loop);
    code = zk_add_auth(d->parts.client, NULL);
    if (code == EXIT_OK)
        look_at_chroot(d);
    return code;
}

/* ---- sync ---- */

static enum dns_pods pods_mode(void)
{
    enum dns_pods mode = DNS_PODS_DISABLED;
    for (int i = 0; O.pods && dns_pods_names[i]; i++)
        if (strcmp(O.pods, dns_pods_names[i]) == 0)
            mode = (enum dns_pods)i;
    return mode;
}

/* Before anything is started: a wrong word must not leave a half-made data directory behind. */
static int check_pods(void)
{
    if (!O.pods || strcmp(O.pods, dns_pods_names[pods_mode()]) == 0)
        return EXIT_OK;
    return complain(EXIT_USAGE, "--pods: %s is not one of disabled, insecure, verified", O.pods);
}

static bool several_clusters(void)
{
    return O.cluster && strchr(O.cluster, ',');
}

/* A writer has a cluster of its own, and so have cluster IPs and node ports. */
static int check_clusters(unsigned which)
{
    bool ports = O.node_ports && strcmp(O.node_ports, "on") == 0;
    if (!several_clusters() || !(which & PART_SYNC || O.kernel || O.loopback_addresses || ports))
        return EXIT_OK;
    return complain(
        EXIT_USAGE,
        "--cluster %s: only one can be named to quoll sync and quoll up, and with --kernel, --node-ports or "
        "--loopback-addresses",
        O.cluster);
}

static bool have_api(void)
{
    return O.kubeconfig || getenv("KUBECONFIG") || getenv("KUBERNETES_SERVICE_HOST");
}

static int start_sync(struct daemon *d, bool required)
{
    if (!required && !O.manifests && !have_api()) {
        log_warn("sync", "nothing to publish: neither --manifests nor --kubeconfig is given");
        return EXIT_OK;
    }
    if (O.manifests && O.kubeconfig)
        return complain(EXIT_USAGE, "--manifests and --kubeconfig: one source at a time");
    bool pods = pods_mode() == DNS_PODS_VERIFIED;
    /* A standalone server is the registry's only server. So this process decides what the registry
     * holds, and no other process can be the writer. */
    struct sync_options opt = { .root = O.root,
                                .cluster = O.cluster,
                                .pods = pods,
                                .formats = (const char *const *)O.formats.items,
                                .format_count = O.formats.len,
                                .manifests = O.manifests,
                                .adopt = O.adopt || d->standalone,
                                .instance = d->standalone ? "embedded" : NULL };
    int rc = sync_open(&d->loop, d->parts.client, &opt, &d->parts.sync);
    if (rc < 0)
        return complain(EXIT_FAILED, "sync: %s", rc_str(rc));
    struct failure err = { "" };
    if (O.manifests) {
        rc = kube_manifests_open(&d->loop, O.manifests, sync_handler(d->parts.sync), &d->parts.source, &err);
    } else {
        struct kube_api_options api = { .kubeconfig = O.kubeconfig, .context = O.context, .pods = pods };
        rc = kube_api_open(&d->loop, &api, sync_handler(d->parts.sync), &d->parts.source, &err);
    }
    if (rc < 0) {
        bool asked = O.manifests || O.kubeconfig || have_api();
        complain(0, "%s%s", err.text,
                 asked ? "" : "; --kubeconfig names a cluster, --manifests files to take Services from");
        return exit_code_of(rc);
    }
    VEC_PUSH(&d->listening, x_asprintf("Services from       %s", kube_source_text(d->parts.source)));
    return EXIT_OK;
}

/* ---- the table of services, and what reads it ---- */

static int open_table(struct daemon *d, const char *clusters, struct svc_table **ret)
{
    *ret = table_new();
    int rc = table_attach(*ret, d->parts.client, O.root ? O.root : REGISTRY_ROOT_DEFAULT, clusters);
    return rc < 0 ? complain(EXIT_USAGE, "--registry-root, --cluster: %s", rc_str(rc)) : EXIT_OK;
}

static void close_table(struct svc_table *t)
{
    if (t)
        table_detach(t);
    table_free(t);
}

static int start_table(struct daemon *d)
{
    d->loopback = O.loopback_addresses ? loopback_new() : NULL;
    return open_table(d, O.cluster ? O.cluster : REGISTRY_CLUSTER_DEFAULT, &d->parts.table);
}

/* The first cluster's own Services, for names in cluster.local. Before the table of all, which is then never
 * complete without this one: both are read in the same order, over one connection. */
static int start_first_table(struct daemon *d)
{
    char *first = x_strndup(O.cluster, strcspn(O.cluster, ","));
    int code = open_table(d, first, &d->first);
    free(first);
    return code;
}

static int start_dns(struct daemon *d)
{
    struct dns_config cfg = {
        .zones = (const char *const *)O.zones.items,
        .zone_count = O.zones.len,
        .ttl_s = (uint32_t)O.ttl_s,
        .namespaces = (const char *const *)O.namespaces.items,
        .namespace_count = O.namespaces.len,
        .pods = pods_mode(),
        .ignore_empty = O.ignore_empty,
        .forward = (const char *const *)O.forward.items,
        .forward_count = O.forward.len,
        .loopback = d->loopback,
        .clusters = d->first ? d->parts.table : NULL,
    };
    struct failure err = { "" };
    int rc = dns_server_new(&d->loop, &cfg, d->first ? d->first : d->parts.table, &d->parts.dns, &err);
    if (rc < 0)
        return complain(exit_code_of(rc), "%s", err.text);
    if (O.dns_listen.len == 0)
        strs_add(&O.dns_listen, DNS_LISTEN_DEFAULT);
    for (size_t i = 0; i < O.dns_listen.len; i++) {
        const char *text = O.dns_listen.items[i];
        struct sockaddr_storage sa;
        socklen_t len;
        int port = 0;
        if (addr_parse(text, &sa, &len) < 0)
            return complain(EXIT_USAGE, "--dns-listen: %s is not ADDR:PORT", text);
        rc = dns_server_listen(d->parts.dns, (struct sockaddr *)&sa, &port);
        if (rc < 0)
            return complain(exit_code_of(rc), "--dns-listen %s: %s", text, rc_str(rc));
        d->parts.dns_port = port;
        char *at = bound_address(text, port);
        VEC_PUSH(&d->listening, x_asprintf("DNS (UDP, TCP)      %s", at));
        free(at);
    }
    return EXIT_OK;
}

static bool node_ports(const struct daemon *d)
{
    return O.node_ports ? strcmp(O.node_ports, "on") == 0 : d->parts.server != NULL;
}

/* Where the kernel sends connections to cluster IPs; 0: straight to an endpoint. */
static uint16_t relay_port(void)
{
    return O.kernel && O.relay ? RELAY_PORT : 0;
}

static int read_ranges(const char *flag, const struct strs *texts, struct cidrs *ret)
{
    for (size_t i = 0; i < texts->len; i++) {
        struct cidr c;
        if (cidr_parse(texts->items[i], &c) < 0)
            return complain(EXIT_USAGE, "--%s: %s is no range of addresses, as 10.0.0.0/8", flag, texts->items[i]);
        VEC_PUSH(ret, c);
    }
    return EXIT_OK;
}

static int start_netfilter(struct daemon *d)
{
    struct netfilter_options o = { .cluster_ips = true,
                                   .node_ports = node_ports(d),
                                   .external_ips = O.external_ips,
                                   .node = O.node,
                                   .zone = O.node_zone,
                                   .proxy_name = O.proxy_name,
                                   .redirect_port = relay_port(),
                                   .take_over = O.take_over };
    struct failure err = { "" };
    int code = read_ranges("node-port-range", &O.node_port_ranges, &o.node_port_ranges);
    if (code == EXIT_OK)
        code = read_ranges("inside", &O.inside, &o.inside);
    if (code == EXIT_OK)
        code = read_ranges("service-range", &O.service_ranges, &o.service_ranges);
    if (code == EXIT_OK) {
        int rc = netfilter_open(&d->loop, d->parts.table, &o, &d->parts.netfilter, &err);
        if (rc < 0)
            code = complain(rc == RC_EXISTS ? EXIT_ACCESS : exit_code_of(rc), "--kernel: %s", err.text);
        else
            VEC_PUSH(&d->listening, x_asprintf("Cluster IPs         in the kernel (nft list tables)%s",
                                               relay_port() ? ", TCP through this process" : ""));
    }
    VEC_DONE(&o.node_port_ranges);
    VEC_DONE(&o.inside);
    VEC_DONE(&o.service_ranges);
    return code;
}

static bool kernel_is_healthy(void *data)
{
    struct failure why;
    return netfilter_ready(data, &why);
}

/* Load balancers reach the kernel's node ports only: all others are on loopback. */
static void start_health_checks(struct daemon *d)
{
    const struct health_check_options o = { .node = O.node,
                                            .proxy_name = O.proxy_name ? O.proxy_name : "",
                                            .healthy = kernel_is_healthy,
                                            .data = d->parts.netfilter };
    d->health_checks = health_checks_open(&d->loop, d->parts.table, &o);
}

int daemon_start_kernel(struct daemon *d)
{
    int code = start_netfilter(d);
    if (code == EXIT_OK && node_ports(d))
        start_health_checks(d);
    return code;
}

void daemon_close_kernel(struct daemon *d, void (*closed)(void *data), void *data)
{
    struct netfilter *nf = d->parts.netfilter;
    if (d->health_checks)
        d->closing++, health_checks_close(d->health_checks, daemon_part_closed, d);
    d->health_checks = NULL;
    d->parts.netfilter = NULL;
    netfilter_close(nf, closed, data);
}

static struct proxy_options proxy_options(const struct daemon *d)
{
    return (struct proxy_options){
        .maps = (const char *const *)O.maps.items,
        .map_count = O.maps.len,
        .settings = (const char *const *)O.map_options.items,
        .setting_count = O.map_options.len,
        .node_ports = node_ports(d),
        .loopback = d->loopback,
        .cluster_ip_port = relay_port(),
        .proxy_name = O.proxy_name,
        .node = O.node,
        .zone = O.node_zone,
        .access_log = O.access_log,
        .access_log_json = O.access_log_json,
    };
}

static int start_proxy(struct daemon *d)
{
    const struct proxy_options o = proxy_options(d);
    struct failure err = { "" };
    int rc = proxy_open(&d->loop, d->parts.table, &o, &d->parts.proxy, &err);
    if (rc < 0)
        return complain(exit_code_of(rc), "%s", err.text);
    return EXIT_OK;
}

int daemon_reload_maps(struct daemon *d)
{
    const struct proxy_options o = proxy_options(d);
    struct failure err = { "" };
    if (!d->parts.proxy) /* there was nothing to map until now */
        return o.map_count || o.node_ports ? start_proxy(d) : EXIT_OK;
    int rc = proxy_reload(d->parts.proxy, &o, &err);
    return rc < 0 ? complain(exit_code_of(rc), "%s", err.text) : EXIT_OK;
}

/* ---- admin HTTP ---- */

int daemon_start_http(struct daemon *d)
{
    const char *text = O.http_listen ? O.http_listen : HTTP_LISTEN_DEFAULT;
    if (strcmp(text, "off") == 0)
        return EXIT_OK;
    struct sockaddr_storage sa;
    socklen_t len;
    if (addr_parse(text, &sa, &len) < 0)
        return complain(EXIT_USAGE, "--http-listen: %s is not ADDR:PORT", text);
    d->routes = admin_routes(&d->parts);
    int rc = http_server_new(&d->loop, (struct sockaddr *)&sa, len, d->routes, &d->parts.http, &d->http_port);
    if (rc < 0 && !O.http_listen) {
        /* Several parts on one machine are common, and nobody asked for this port. The AdminServer has
         * the same one by default, and all that is here. */
        if (!d->apache_ports.admin.server)
            log_warn("http", "%s: %s; no admin HTTP here, --http-listen names another port", text, rc_str(rc));
        return EXIT_OK;
    }
    if (rc < 0)
        return complain(exit_code_of(rc), "--http-listen %s: %s", text, rc_str(rc));
    d->http_at = bound_address(text, d->http_port);
    return EXIT_OK;
}

/* The last line of the banner: by then it is known which pages there are. */
static void tell_http(struct daemon *d)
{
    const char *commands = d->parts.commands_url;

    if (!d->http_at)
        return;
    char *line = x_asprintf("Admin HTTP          http://%s  (/healthz /readyz /metrics%s%s%s)", d->http_at,
                            d->parts.table ? " " SERVICES_URL : "", commands ? " " : "", commands ? commands : "");
    VEC_PUSH(&d->listening, line);
}

/* Before the pages of this process, which the AdminServer has, too. */
static void start_apache_ports(struct daemon *d)
{
    apache_ports_open(&d->apache_ports, &d->loop, &d->server_cfg, &d->parts);
    char *lines[] = { apache_port_line(&d->apache_ports.admin), apache_port_line(&d->apache_ports.metrics) };
    for (size_t i = 0; i < ARRAY_LEN(lines); i++)
        if (lines[i])
            VEC_PUSH(&d->listening, lines[i]);
}

/* ---- life ---- */

/* Is all that is to be published in the table, so that nothing more is to come? */
static bool services_known(const struct parts *p)
{
    struct sync_stats st;

    if (!table_synced(p->table) || !p->sync)
        return table_synced(p->table);
    sync_stats(p->sync, &st);
    return st.kinds_synced && st.in_step && table_service_count(p->table) == st.wanted_services;
}

static void services_on_settled(uv_timer_t *t)
{
    struct daemon *d = t->data;
    uint64_t generation = table_generation(d->parts.table);

    d->settled = services_known(&d->parts) && generation == d->seen_generation;
    d->seen_generation = generation;
}

/* Is our own server still to store what the manifests say? Its disk may be slow, but nothing of this can be away. */
static bool is_storing(const struct daemon *d)
{
    struct sync_stats st;

    if (!d->standalone || !O.manifests)
        return false;
    sync_stats(d->parts.sync, &st);
    return !st.in_step;
}

/* There are no node ports before the Services are known. The first words wait for them, so that
 * they are true when somebody reads them; but not for long, since an API server may be away. */
static void wait_for_services(struct daemon *d)
{
    int64_t now = clock_mono_ms(), until_ms = now + SERVICES_MS, stored_ms = now + STORED_MS;

    uv_timer_init(&d->loop, &d->settling);
    d->settling.data = d;
    uv_timer_start(&d->settling, services_on_settled, SETTLED_MS, SETTLED_MS);
    while (!d->stopping && !d->settled && now < until_ms) {
        uv_run(&d->loop, UV_RUN_ONCE);
        now = clock_mono_ms();
        if (now < stored_ms && is_storing(d))
            until_ms = now + SERVICES_MS;
    }
    uv_close((uv_handle_t *)&d->settling, NULL);
}

static void daemon_greet(struct daemon *d)
{
    supervisor_tell("READY=1");
    if (d->parts.proxy)
        wait_for_services(d);
    banner_print(&d->parts, d->listening.items, d->listening.len);
}

uv_loop_t *daemon_loop(struct daemon *d)
{
    return &d->loop;
}

struct parts *daemon_parts(struct daemon *d)
{
    return &d->parts;
}

void daemon_stop(struct daemon *d)
{
    d->stopping = true;
    uv_stop(&d->loop);
}

bool daemon_is_stopping(const struct daemon *d)
{
    return d->stopping;
}

static void daemon_may_end(void *data)
{
    daemon_stop(data);
}

static void daemon_on_signal(uv_signal_t *s, int number)
{
    struct daemon *d = s->data;
    if (number == SIGTERM && handover_drains())
        return;
    log_info("main", "%s: stopping", number == SIGINT ? "interrupted" : "terminated");
    supervisor_tell("STOPPING=1");
    if (d->parts.membership && d->parts.server && !d->leaving) {
        d->leaving = true; /* a second signal does not wait */
        membership_leave(d->parts.membership, daemon_may_end, d);
    } else {
        daemon_stop(d);
    }
}

static void wait_closed(struct daemon *d)
{
    while (d->closing > 0)
        uv_run(&d->loop, UV_RUN_ONCE);
}

/* Top of the stack first: each part is closed before what it stands on. */
static void stop_all(struct daemon *d)
{
    struct parts *p = &d->parts;
    if (p->server)
        server_commands_end(p->server);
    d->closing += apache_ports_close(&d->apache_ports, daemon_part_closed, d);
    if (p->http)
        d->closing++, http_server_close(p->http, daemon_part_closed, d);
    if (p->dns)
        d->closing++, dns_server_close(p->dns, daemon_part_closed, d);
    if (d->health_checks)
        d->closing++, health_checks_close(d->health_checks, daemon_part_closed, d);
    if (p->netfilter)
        d->closing++, netfilter_close(p->netfilter, daemon_part_closed, d);
    if (p->proxy)
        d->closing++, proxy_close(p->proxy, daemon_part_closed, d);
    if (p->membership)
        d->closing++, membership_close(p->membership, daemon_part_closed, d);
    if (p->source)
        d->closing++, kube_source_close(p->source, daemon_part_closed, d);
    if (p->publish)
        d->closing++, publish_close(p->publish, daemon_part_closed, d);
    wait_closed(d);
    if (p->sync)
        d->closing++, sync_close(p->sync, daemon_part_closed, d);
    wait_closed(d);
    close_table(p->table);
    close_table(d->first);
    loopback_free(d->loopback);
    if (p->client)
        d->closing++, quoll_close(p->client, daemon_part_closed, d);
    wait_closed(d);
    if (p->server)
        server_stop(p->server);
    outage_done(&d->outage);
    uv_close((uv_handle_t *)&d->sigint, NULL);
    uv_close((uv_handle_t *)&d->sigterm, NULL);
    uv_run(&d->loop, UV_RUN_DEFAULT);
    (void)uv_loop_close(&d->loop); /* a handle left open costs nothing: the process ends */
    free(d->routes);
    apache_ports_done(&d->apache_ports, p);
    if (d->configured)
        server_config_done(&d->server_cfg);
    for (size_t i = 0; i < d->listening.len; i++)
        free(d->listening.items[i]);
    VEC_DONE(&d->listening);
    free(d->http_at);
}

static int start_all(struct daemon *d, unsigned which)
{
    int code = check_pods();
    if (code == EXIT_OK)
        code = check_clusters(which);
    if (code == EXIT_OK && which & PART_SERVER) {
        code = server_configure(&d->server_cfg);
        d->configured = true;
    }
    if (code == EXIT_OK && which & PART_SERVER)
        start_apache_ports(d);
    if (code == EXIT_OK && !handover_replaces())
        code = daemon_start_http(d);
    if (code == EXIT_OK && O.kubernetes)
        code = kubernetes_begin(d, &d->server_cfg);
    if (code == EXIT_OK && which & PART_SERVER)
        code = start_server(d);
    if (code == EXIT_OK && O.kubernetes)
        membership_serve(d->parts.membership, d->parts.server);
    if (code == EXIT_OK && which & (PART_SYNC | PART_DNS | PART_PROXY | PART_PUBLISH)) {
        if (which & PART_SERVER)
            use_own_server(d);
        d->writes = which & (PART_SYNC | PART_PUBLISH);
        code = start_client(d);
    }
    if (code == EXIT_OK && which & PART_SYNC)
        code = start_sync(d, !(which & PART_SERVER));
    if (code == EXIT_OK && which & PART_PUBLISH)
        code = publish_begin(d);
    if (code == EXIT_OK && which & PART_DNS && several_clusters())
        code = start_first_table(d);
    if (code == EXIT_OK && which & (PART_DNS | PART_PROXY))
        code = start_table(d);
    if (code == EXIT_OK && which & PART_DNS)
        code = start_dns(d);
    if (code == EXIT_OK && which & PART_PROXY && O.kernel)
        code = daemon_start_kernel(d);
    if (code == EXIT_OK && which & PART_PROXY && (O.maps.len || node_ports(d) || d->loopback || relay_port()))
        code = start_proxy(d);
    tell_http(d);
    return code;
}

int daemon_run(unsigned which)
{
    static struct daemon d;
    if (O.loopback_addresses)
        which |= PART_PROXY;
    fds_raise_limit();
    handover_inherit();
    uv_loop_init(&d.loop);
    d.parts.started_ms = clock_mono_ms();
    uv_signal_init(&d.loop, &d.sigint);
    uv_signal_init(&d.loop, &d.sigterm);
    d.sigint.data = d.sigterm.data = &d;
    uv_signal_start(&d.sigint, daemon_on_signal, SIGINT);
    uv_signal_start(&d.sigterm, daemon_on_signal, SIGTERM);
    int code = start_all(&d, which);
    if (code == EXIT_OK && which == PART_PROXY)
        code = handover_begin(&d);
    if (code == EXIT_OK && !handover_replaces())
        daemon_greet(&d);
    while (code == EXIT_OK && !d.stopping)
        uv_run(&d.loop, UV_RUN_DEFAULT);
    handover_end();
    stop_all(&d);
    return code;
}
