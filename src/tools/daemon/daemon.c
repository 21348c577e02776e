/* daemon.c - assembles the long-running subcommands from their components, on one uv loop.
 *
 * The coordination server brings its own threads; everything else (ZooKeeper clients, Kubernetes
 * source, sync, service table, DNS, admin HTTP) lives on the loop of the main thread, so that
 * nothing of it needs a lock. */
#include "daemon_internal.h"

#include <signal.h>
#include <unistd.h>

#include "admin.h"
#include "banner.h"
#include "base/addr.h"
#include "base/clock.h"
#include "base/default_port.h"
#include "base/fds.h"
#include "discovery/table.h"
#include "dns/dns.h"
#include "hot_restart.h"
#include "kube/kube.h"
#include "netfilter/netfilter.h"
#include "proxy/health_check.h"
#include "proxy/proxy.h"
#include "publish/publish.h"
#include "server/commands.h"
#include "state_dump.h"
#include "statefulset/membership.h"
#include "sync/sync.h"
#include "xds/server.h"

enum {
    SERVICES_MS = 3000, /* how long the first words wait for Services */
    STORED_MS = 30000,  /* how long for our own disk, in addition */
    SETTLED_MS = 50,
};

void daemon_part_closed(void *data)
{
    ((struct daemon *)data)->closing--;
}

/* "127.0.0.1:0" with the port that was bound. */
char *daemon_bound_address(const char *listen, int port)
{
    const char *colon = strrchr(listen, ':');
    return x_asprintf("%.*s:%d", (int)(colon ? colon - listen : (ptrdiff_t)strlen(listen)), listen, port);
}

/* ---- admin HTTP ---- */

/* The AdminServer serves all pages of --http-listen, and both default to port 8080. */
static bool admin_server_covers(const struct apache_port *admin, const struct sockaddr *sa)
{
    return admin->server && (!admin->tls || admin->plain_too) && addr_covers((const struct sockaddr *)&admin->at, sa);
}

static void offer_admin_server_port(const struct daemon *d)
{
    if (d->apache_ports.admin.server && d->server_cfg.admin_port < 0)
        default_port_offer(DEFAULT_PORT_ADMIN_SERVER, http_server_socket(d->apache_ports.admin.server));
}

int daemon_start_http(struct daemon *d)
{
    const char *text = d->opt->http_listen ? d->opt->http_listen : HTTP_LISTEN_DEFAULT;
    if (strcmp(text, "off") == 0 || (d->opt->java_options && !d->opt->http_listen))
        return 0;
    struct sockaddr_storage sa;
    socklen_t len;
    if (addr_parse(text, &sa, &len) < 0)
        return failure_set(&d->err, RC_INVAL, "invalid --http-listen '%s': expected ADDR:PORT or off", text);
    bool is_covered = admin_server_covers(&d->apache_ports.admin, (struct sockaddr *)&sa);
    if (d->opt->http_listen && !is_covered)
        offer_admin_server_port(d);
    d->routes = admin_routes(&d->parts);
    int rc = http_server_new(&d->loop, (struct sockaddr *)&sa, len, d->routes, &d->parts.http, &d->http_port);
    if (rc < 0 && !d->opt->http_listen) {
        /* Several parts on one machine are common, and nobody asked for this port. The AdminServer has
         * the same one by default, and all that is here. */
        if (!d->apache_ports.admin.server)
            log_warn("http", "admin HTTP disabled: cannot listen on %s: %s; choose another port with --http-listen",
                     text, rc_str(rc));
        return 0;
    }
    if (rc < 0 && is_covered)
        return 0;
    if (rc < 0)
        return failure_set(&d->err, rc, "cannot listen on --http-listen %s: %s", text, rc_str(rc));
    d->http_at = daemon_bound_address(text, d->http_port);
    if (!d->opt->http_listen)
        default_port_offer(DEFAULT_PORT_HTTP, http_server_socket(d->parts.http));
    return 0;
}

/* The last lines of the banner: by then it is known which ports and pages there are. */
static void tell_http(struct daemon *d)
{
    const char *commands = d->parts.commands_need_certificate ? NULL : d->parts.commands_url;
    char *lines[] = { default_port_gave_way(DEFAULT_PORT_ADMIN_SERVER) ? NULL
                                                                       : apache_port_line(&d->apache_ports.admin),
                      apache_port_line(&d->apache_ports.metrics) };

    for (size_t i = 0; i < ARRAY_LEN(lines); i++)
        if (lines[i])
            VEC_PUSH(&d->listening, lines[i]);
    if (default_port_gave_way(DEFAULT_PORT_HTTP)) {
        free(d->http_at);
        d->http_at = NULL;
    }
    if (!d->http_at)
        return;
    char *line = x_asprintf("Admin HTTP          http://%s  (/healthz /readyz /metrics%s%s%s)", d->http_at,
                            d->parts.table ? " " SERVICES_URL : "", commands ? " " : "", commands ? commands : "");
    VEC_PUSH(&d->listening, line);
}

/* ---- life ---- */

/* Is all that is to be published in the table, so that nothing more is to come? */
static bool services_known(const struct parts *p)
{
    struct sync_stats st;

    if (!table_ready(p->table) || !p->sync)
        return table_ready(p->table);
    sync_stats(p->sync, &st);
    return st.kinds_synced && st.in_step &&
           table_service_count(p->table) == st.wanted_services + st.registered_services;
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

    if (!d->standalone || !d->opt->manifests)
        return false;
    sync_stats(d->parts.sync, &st);
    return !st.in_step && !st.source_lost;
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
    if (d->parts.proxy || (d->parts.dns && d->parts.sync && d->opt->manifests))
        wait_for_services(d);
    tell_http(d);
    banner_print(d);
}

void daemon_stop(struct daemon *d)
{
    d->stopping = true;
    uv_stop(&d->loop);
}

static void daemon_may_end(void *data)
{
    kubernetes_plan_linger(data);
    daemon_stop(data);
}

static void log_stop_signal(int number)
{
    log_info("main", "stopping: received %s", number == SIGINT ? "SIGINT" : "SIGTERM");
}

static void daemon_on_signal(uv_signal_t *s, int number)
{
    struct daemon *d = s->data;
    if (last_signal_is_duplicate(&d->last_signal, number))
        return;
    if (number == SIGTERM && handover_drains())
        return;
    log_stop_signal(number);
    supervisor_tell("STOPPING=1");
    d->restarts = false;
    if (d->parts.membership && d->parts.server && !d->leaving) {
        d->leaving = true; /* a second signal does not wait */
        membership_leave(d->parts.membership, daemon_may_end, d);
    } else if (number != SIGTERM || !(kubernetes_begin_lame_duck(d) || kubernetes_wait_for_sync(d))) {
        daemon_stop(d);
    }
}

static void wait_closed(struct daemon *d)
{
    while (d->closing > 0)
        uv_run(&d->loop, UV_RUN_ONCE);
}

static void mask_stop_signals(int how)
{
    sigset_t signals;

    sigemptyset(&signals);
    sigaddset(&signals, SIGINT);
    sigaddset(&signals, SIGTERM);
    pthread_sigmask(how, &signals, NULL);
}

static void cancel_restart(uv_signal_t *s, int number)
{
    struct daemon *d = s->data;

    log_stop_signal(number);
    d->restarts = false;
}

/* A signal that has arrived since the loop last ran cancels the restart. A later one stays pending until the restarted
 * program has its handlers. */
static void keep_signals_for_restart(struct daemon *d)
{
    mask_stop_signals(SIG_BLOCK);
    uv_signal_start(&d->sigint, cancel_restart, SIGINT);
    uv_signal_start(&d->sigterm, cancel_restart, SIGTERM);
    uv_run(&d->loop, UV_RUN_NOWAIT);
}

/* Top of the stack first: each part is closed before what it stands on. */
static void stop_all(struct daemon *d)
{
    struct parts *p = &d->parts;
    d->leaving = true; /* a signal must not begin a departure with closed parts */
    daemon_end_credential_watch(d);
    daemon_close_console(d);
    daemon_close_etcd(d);
    xds_server_close(p->xds);
    p->xds = NULL;
    kubernetes_end(d);
    refusal_end(d);
    promoter_end();
    daemon_end_sync_check(d);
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
    p->proxy = NULL; /* the table still asks for its needs */
    if (p->membership)
        d->closing++, membership_close(p->membership, daemon_part_closed, d);
    if (p->sync)
        sync_set_source(p->sync, NULL);
    if (p->source)
        d->closing++, kube_source_close(p->source, daemon_part_closed, d);
    if (p->registrations) {
        sync_set_registrations(p->sync, NULL);
        d->closing++, kube_source_close(p->registrations, daemon_part_closed, d);
    }
    if (p->publish)
        d->closing++, publish_close(p->publish, daemon_part_closed, d);
    wait_closed(d);
    if (p->sync)
        d->closing++, sync_close(p->sync, daemon_part_closed, d);
    wait_closed(d);
    daemon_close_table(p->table);
    daemon_close_table(d->first);
    loopback_free(d->loopback);
    if (p->client)
        d->closing++, quoll_close(p->client, daemon_part_closed, d);
    wait_closed(d);
    if (p->server)
        server_stop(p->server);
    promoter_mark(d);
    outage_done(&d->outage);
    if (d->restarts)
        keep_signals_for_restart(d);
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
    free(d->own_server);
}

static int start_all(struct daemon *d, unsigned which)
{
    int rc = daemon_check_pods(d);
    if (rc == 0)
        rc = daemon_check_clusters(d, which);
    if (rc == 0 && which & PART_CONSOLE)
        rc = daemon_check_console(d);
    if (rc == 0 && which & PART_SERVER) {
        rc = daemon_configure_server(d, &d->server_cfg);
        d->configured = true;
    }
    if (rc == 0 && which & PART_SERVER) /* before the pages of this process, which the AdminServer has, too */
        apache_ports_open(&d->apache_ports, &d->loop, &d->server_cfg, &d->parts);
    if (rc == 0 && !handover_replaces())
        rc = daemon_start_http(d);
    offer_admin_server_port(d);
    if (rc == 0 && which & PART_SERVER)
        refusal_begin(d);
    if (rc == 0 && d->opt->kubernetes)
        rc = kubernetes_begin(d, &d->server_cfg);
    if (rc == 0 && which & PART_SERVER) {
        promoter_prepare(d);
        rc = daemon_start_server(d);
    }
    if (rc == 0) {
        refusal_offer_pause(d);
        promoter_begin(d);
    }
    if (rc == 0 && d->opt->kubernetes)
        membership_serve(d->parts.membership, d->parts.server);
    if (rc == 0 && which & (PART_SYNC | PART_DNS | PART_PROXY | PART_PUBLISH | PART_XDS)) {
        if (which & PART_SERVER)
            rc = daemon_use_own_server(d);
        d->writes = which & (PART_SYNC | PART_PUBLISH);
        rc = rc < 0 ? rc : daemon_start_client(d);
    }
    if (rc == 0 && which & PART_SYNC)
        rc = daemon_start_sync(d, !(which & PART_SERVER));
    if (rc == 0 && which & PART_PUBLISH)
        rc = publish_begin(d);
    if (rc == 0 && which & PART_DNS && daemon_has_several_clusters(d))
        rc = daemon_start_first_table(d);
    if (rc == 0 && which & (PART_DNS | PART_PROXY | PART_XDS))
        rc = daemon_start_table(d);
    if (rc == 0 && which & PART_DNS)
        rc = daemon_start_dns(d);
    if (rc == 0 && which & PART_PROXY && d->opt->kernel)
        rc = daemon_start_kernel(d);
    if (rc == 0 && which & PART_PROXY &&
        (d->opt->maps.len || daemon_has_node_ports(d) || d->loopback || daemon_relay_port(d)))
        rc = daemon_start_proxy(d, true);
    if (rc == 0 && which & PART_ETCD)
        rc = daemon_start_etcd(d);
    if (rc == 0 && which & PART_XDS && d->opt->xds_listen) /* before the console's default port */
        rc = daemon_start_xds(d);
    if (rc == 0 && which & PART_CONSOLE)
        rc = daemon_start_console(d, which);
    if (rc == 0 && which & PART_XDS &&
        !d->opt->xds_listen) /* last, so that its default port yields to every other part */
        rc = daemon_start_xds(d);
    if (rc == 0)
        daemon_watch_credentials(d);
    return rc;
}

int daemon_run(unsigned which, struct daemon_options *opt, struct failure *err)
{
    static struct daemon d;
    d.opt = opt;
    if (opt->check)
        return daemon_check_server(&d, err);
    log_start_writer();
    d.parts.zones = &opt->zones;
    if (opt->loopback_addresses)
        which |= PART_PROXY;
    d.parts.which = which;
    /* A container's process 1 inherits the orphans of health checks. This makes the kernel reap them. */
    if (which == PART_SERVER && getpid() == 1)
        (void)signal(SIGCHLD, SIG_IGN);
    fds_raise_limit();
    handover_inherit();
    uv_loop_init(&d.loop);
    d.parts.started_ms = clock_mono_ms();
    uv_signal_init(&d.loop, &d.sigint);
    uv_signal_init(&d.loop, &d.sigterm);
    d.sigint.data = d.sigterm.data = &d;
    uv_signal_start(&d.sigint, daemon_on_signal, SIGINT);
    uv_signal_start(&d.sigterm, daemon_on_signal, SIGTERM);
    mask_stop_signals(SIG_UNBLOCK);
    handover_catch_hangup(&d);
    state_dump_begin(&d.loop, &d.parts);
    int rc = start_all(&d, which);
    if (rc == 0)
        rc = handover_begin(&d, which);
    if (rc == 0 && !handover_replaces())
        daemon_greet(&d);
    while (rc == 0 && !d.stopping)
        uv_run(&d.loop, UV_RUN_DEFAULT);
    handover_end();
    state_dump_end();
    stop_all(&d);
    kubernetes_linger();
    if (d.restarts)
        rc = refusal_restart(&d);
    *err = d.err;
    return rc < 0 ? rc : d.fatal_rc;
}
