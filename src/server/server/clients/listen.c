/* listen.c - the ports that clients connect to: opened at the start, and moved when the list of
 * servers says another place.
 *
 * At the start a host name is resolved on the spot. Later, net thread 0 accepts connections and
 * also serves clients, so it must not wait for a name server. Then resolver.c resolves the name,
 * and the port moves when the address is known. */
#include <errno.h>
#include <netdb.h>
#include <netinet/in.h>
#include <unistd.h>

#include "base/default_port.h"
#include "base/log.h"
#include "base/str.h"
#include "base/resolver.h"
#include "config/java_net.h"
#include "secure/credential_watch.h"
#include "private.h"

enum { BACKLOG_DEFAULT = 1024 };

/* ---- opening ---- */

static int listen_fail(struct failure *err, const char *text)
{
    int rc = errno == EADDRINUSE ? RC_INUSE : errno == EACCES || errno == EPERM ? RC_DENIED : RC_IO;

    return failure_set(err, rc, "cannot listen on %s: %s", text, strerror(errno));
}

/* A host name and a port, where text is none of addr_parse's addresses. */
static bool host_name_parse(const char *text, struct net_name *ret)
{
    const char *colon = strrchr(text, ':');
    int64_t port;

    if (!colon || colon == text || (text[0] == '[' && !strchr(text, '%')) ||
        str_to_i64(colon + 1, 0, UINT16_MAX, &port) < 0)
        return false;
    *ret = (struct net_name){ x_strndup(text, (size_t)(colon - text)), (uint16_t)port };
    return true;
}

/* addr_parse reads localhost as 127.0.0.1, which is Java's choice only by default. */
static bool literal_parse(const char *text, struct sockaddr_storage *ret)
{
    return (java_net_prefers_ipv4() || !str_has_prefix(text, "localhost:")) &&
           addr_parse(text, ret, &(socklen_t){ 0 }) == 0;
}

static int not_an_address(struct failure *err, const char *text)
{
    return failure_set(err, RC_INVAL, "invalid listen address '%s': expected HOST:PORT", text);
}

/* Does --client-listen name this address at this port? Java's rules do not apply to it then. */
static bool flag_names(const struct server_config *cfg, const char *ip, int port)
{
    char *text = x_asprintf("%s:%d", ip, port);
    struct sockaddr_storage wanted, sa;
    socklen_t len;
    bool named = false;

    for (size_t i = 0; i < cfg->listen_count && cfg->listen_by_flag && !named; i++)
        named =
            addr_parse(text, &wanted, &len) == 0 && addr_parse(cfg->listen[i], &sa, &len) == 0 && addr_eq(&sa, &wanted);
    free(text);
    return named;
}

/* text: for messages. */
static int open_at(const struct server *s, const char *text, const struct sockaddr_storage *at, bool at_start,
                   struct listener *ret, struct failure *err)
{
    struct listener l = { .fd = -1 };
    struct sockaddr_storage sa = *at;
    int on = 1, rc = 0, port = addr_port((struct sockaddr *)&sa);
    bool by_family = flag_names(s->cfg, "0.0.0.0", port); /* "[::]:PORT" beside it is only IPv6's part */

    if (!by_family && !flag_names(s->cfg, "[::]", port))
        addr_settle_like_java(&sa, java_net_ipv4_only());
    socklen_t len = net_addr_len(&sa);
    l.fd = addr_socket(&sa, &len, SOCK_STREAM);
    if (l.fd < 0)
        return listen_fail(err, text);
    if (at_start)
        default_port_give_way(&sa);
    if (addr_is_any6((struct sockaddr *)&sa) && by_family && port != 0)
        (void)setsockopt(l.fd, IPPROTO_IPV6, IPV6_V6ONLY, &on, sizeof(on)); /* bind tells if it mattered */
    if (bind(l.fd, (struct sockaddr *)&sa, len) < 0)
        rc = listen_fail(err, text);
    else if (listen(l.fd, s->cfg->backlog > 0 ? s->cfg->backlog : BACKLOG_DEFAULT) < 0)
        rc = listen_fail(err, text);
    else if (len = sizeof(sa), getsockname(l.fd, (struct sockaddr *)&sa, &len) < 0)
        rc = listen_fail(err, text);
    if (rc < 0) {
        close(l.fd);
        return rc;
    }
    l.port = addr_port((struct sockaddr *)&sa);
    addr_format((struct sockaddr *)&sa, l.text);
    *ret = l;
    return 0;
}

/* "ADDR:PORT" as addr_parse reads it, or a host name that the system knows: for this it waits. */
static int listener_open(const struct server *s, const char *text, struct listener *ret, struct failure *err)
{
    struct sockaddr_storage sa = { 0 };
    struct net_name name;

    if (literal_parse(text, &sa))
        return open_at(s, text, &sa, true, ret, err);
    if (!host_name_parse(text, &name))
        return not_an_address(err, text);
    int rc = java_net_listen_address(name.host, name.port, &sa);
    net_addr_set_port(&sa, name.port);
    free(name.host);
    if (rc != 0) /* no mistake in the settings, as far as we know: name servers start late after a power cut */
        return failure_set(err, RC_IO, "cannot listen on %s: %s", text, gai_strerror(rc));
    return open_at(s, text, &sa, true, ret, err);
}

char *listen_text(const char *host, int port)
{
    if (!host || strcmp(host, "0.0.0.0") == 0 || strcmp(host, "::") == 0)
        host = "";
    return x_asprintf(strchr(host, ':') && host[0] != '[' ? "[%s]:%d" : "%s:%d", host, port);
}

/* Without a text, it adds a closed listener, which a reconfiguration can open. */
static int listen_one(struct server *s, const char *text, bool tls, struct failure *err)
{
    struct listener l = { .fd = -1, .port = -1 };
    int rc = text ? listener_open(s, text, &l, err) : 0;

    if (rc < 0)
        return rc;
    l.tls = tls;
    VEC_PUSH(&s->listeners, l);
    return 0;
}

int listen_check(const struct server_config *cfg, struct failure *err)
{
    for (size_t i = 0; i < cfg->listen_count; i++) {
        struct sockaddr_storage sa;
        struct net_name name;
        socklen_t len;

        if (addr_parse(cfg->listen[i], &sa, &len) == 0)
            continue;
        if (!host_name_parse(cfg->listen[i], &name))
            return not_an_address(err, cfg->listen[i]);
        free(name.host);
    }
    return 0;
}

static bool listen_is_wildcard(const char *text)
{
    return text[0] == ':' || text[0] == '*' || str_has_prefix(text, "0.0.0.0:") || str_has_prefix(text, "[::]:");
}

/* Host names are not resolved, so in doubt the addresses differ. */
static bool listen_overlaps(const char *text, const char *host, int port)
{
    char *other = listen_text(host, port);
    bool overlaps = str_has_suffix(text, strrchr(other, ':')) &&
                    (listen_is_wildcard(text) || listen_is_wildcard(other) || str_ieq(text, other));

    free(other);
    return overlaps;
}

static bool is_client_port(const struct server_config *cfg, const struct quorum_member *m, const char *host, int port)
{
    char *secure = listen_text(cfg->secure_addr, cfg->secure_port), *own = listen_text(m->client_host, m->client_port);
    bool found = listen_overlaps(secure, host, port) || (cfg->listen_count == 0 && listen_overlaps(own, host, port));

    for (size_t i = 0; i < cfg->listen_count; i++)
        found |= listen_overlaps(cfg->listen[i], host, port);
    free(secure);
    free(own);
    return found;
}

/* 0: there is none. */
static int port_used_twice(const struct server_config *cfg, const struct quorum_member *m)
{
    for (size_t i = 0; i < m->addrs_len; i++) {
        const struct quorum_addr *a = &m->addrs[i];
        const char *host = cfg->listen_on_all_ips ? NULL : a->host;

        if (m->role != MEMBER_OBSERVER && is_client_port(cfg, m, host, a->quorum_port))
            return a->quorum_port;
        if (is_client_port(cfg, m, host, a->election_port))
            return a->election_port;
    }
    return 0;
}

int listen_check_overlap(const struct server_config *cfg, int64_t sid, struct failure *err)
{
    int port = 0;

    for (size_t i = 0; i < cfg->members->members_len; i++) {
        if (sid >= 0 && cfg->members->members[i].sid != sid)
            continue;
        port = port_used_twice(cfg, &cfg->members->members[i]);
        if (port == 0)
            break;
    }
    if (port == 0)
        return 0;
    return failure_set(err, RC_INVAL,
                       "port used twice: %d is a client port, and also this server's quorum or election port; "
                       "use separate ports, as in server.N=HOST:2888:3888;2181",
                       port);
}

int listen_all(struct server *s, struct failure *err)
{
    const char *plain = s->ports[PORT_PLAIN].wanted, *tls = s->ports[PORT_TLS].wanted;
    const struct server_config *cfg = s->cfg;
    int rc = 0;

    if (cfg->listen_count == 0 && cfg->secure_port <= 0)
        return failure_set(err, RC_INVAL,
                           "no client port configured: set clientPort, secureClientPort or --client-listen");
    for (size_t i = 0; i < cfg->listen_count && rc == 0; i++)
        rc = listen_one(s, plain && !*plain ? NULL : cfg->listen[i], false, err);
    if (cfg->listen_count == 0)
        rc = listen_one(s, NULL, false, err);
    if (rc < 0)
        return rc;
    char *text = tls ? x_strdup(tls) : listen_text(cfg->secure_addr, cfg->secure_port);
    rc = listen_one(s, cfg->secure_port > 0 ? text : NULL, true, err);
    free(text);
    return rc;
}

/* ---- moving ---- */

static void port_request(struct port_move *m, char *address)
{
    if (strcmp(address, m->wanted) != 0) {
        free(m->pending);
        m->pending = x_strdup(address);
    }
    free(m->wanted);
    m->wanted = address;
}

void listen_move(struct server *s, char *plain, char *tls)
{
    pthread_mutex_lock(&s->nets[0].fd_mutex);
    port_request(&s->ports[PORT_PLAIN], plain);
    port_request(&s->ports[PORT_TLS], tls);
    pthread_mutex_unlock(&s->nets[0].fd_mutex);
    net_wake(&s->nets[0]);
}

static struct listener *listener_for(struct server *s, enum client_port port)
{
    return &s->listeners.items[port == PORT_TLS ? s->listeners.len - 1 : 0];
}

/* Which takes it out of the epoll set too. */
static void listener_close(struct listener *l)
{
    if (l->fd >= 0)
        close(l->fd);
    l->fd = -1;
    atomic_store(&l->port, -1);
}

void listen_end(struct server *s)
{
    for (size_t i = 0; i < s->listeners.len; i++)
        listener_close(&s->listeners.items[i]);
}

static void close_client_port(struct server *s, enum client_port port)
{
    for (size_t i = 0; i < s->listeners.len; i++) {
        struct listener *l = &s->listeners.items[i];

        if (l->fd >= 0 && l->tls == (port == PORT_TLS)) {
            log_info("server", "no longer listening for clients on %s%s", l->text, l->tls ? " (TLS)" : "");
            listener_close(l);
        }
    }
}

/* A server that started without a TLS port has not read its key store yet. */
static bool ensure_client_tls(struct server *s, const char *text)
{
    struct tls_context *tls = s->client_tls;
    struct failure err = { "" };

    if (!tls && tls_context_new(&s->cfg->client_tls, &tls, &err) < 0) {
        log_error("server", "cannot open the TLS port %s: %s. Correct the ssl.* settings and restart this server", text,
                  err.text);
        return false;
    }
    s->client_tls = tls;
    credential_watch_context(tls, "clients");
    return true;
}

/* Opens the new port before it closes the old one. If the two overlap (another address of the same
 * port), the old one has to be closed first. */
static void move_to(struct net *n, enum client_port port, const struct sockaddr_storage *sa)
{
    const char *text = n->s->ports[port].taken;
    struct listener *l = listener_for(n->s, port), next;
    struct failure err = { "" };

    if (l->tls && !ensure_client_tls(n->s, text))
        return;
    int rc = open_at(n->s, text, sa, false, &next, &err);
    if (rc == RC_INUSE && l->fd >= 0) {
        listener_close(l);
        rc = open_at(n->s, text, sa, false, &next, &err);
        if (rc < 0) {
            struct failure again = { "" };

            log_error("server", "cannot move the client port: %s", err.text);
            rc = listener_open(n->s, l->text, &next, &again); /* an address: no name to be resolved */
            err = again;
        }
    }
    if (rc < 0) {
        log_error("server", "cannot move the client port: %s", err.text);
        return;
    }
    listener_close(l);
    l->fd = next.fd;
    atomic_store(&l->port, next.port);
    memcpy(l->text, next.text, sizeof(l->text));
    log_info("server", "listening for clients on %s%s", l->text, l->tls ? " (TLS)" : "");
    net_listen(n);
}

static void ask_for(struct net *n, struct port_move *m, const struct net_name *name)
{
    struct server *s = n->s;

    if (!s->move_names) {
        s->move_names = resolver_new(java_net_resolve, NULL);
        if (s->move_names && !net_watch_move(n, resolver_fd(s->move_names))) {
            resolver_free(s->move_names);
            s->move_names = NULL;
        }
    }
    if (s->move_names)
        m->job = resolver_ask(s->move_names, name, 1);
    else
        log_error("server", "cannot move the client port: out of file descriptors for resolving %s", name->host);
}

/* Takes over the address. */
static void port_begin_move(struct net *n, enum client_port port, char *address)
{
    struct port_move *m = &n->s->ports[port];
    struct sockaddr_storage sa = { 0 };
    struct failure err = { "" };
    struct net_name name;

    free(m->taken);
    m->taken = address;
    m->removed_ms = *address ? 0 : n->now_us / 1000;
    if (m->job != 0)
        resolver_forget(n->s->move_names, m->job);
    m->job = 0;
    if (n->quiescent || !*address)
        return;
    if (literal_parse(address, &sa)) {
        move_to(n, port, &sa);
    } else if (host_name_parse(address, &name)) {
        ask_for(n, m, &name);
        free(name.host);
    } else {
        (void)not_an_address(&err, address);
        log_error("server", "cannot move the client port: %s", err.text);
    }
}

static bool address_has_port(const char *address, int port)
{
    const char *colon = address ? strrchr(address, ':') : NULL;
    int64_t number;

    return colon && str_to_i64(colon + 1, 0, UINT16_MAX, &number) == 0 && number == port;
}

void listen_take_move(struct net *n)
{
    struct server *s = n->s;
    char *to[CLIENT_PORTS];

    ASSERT(n->index == 0);
    pthread_mutex_lock(&n->fd_mutex);
    for (enum client_port p = 0; p < CLIENT_PORTS; p++) {
        to[p] = s->ports[p].pending;
        s->ports[p].pending = NULL;
    }
    pthread_mutex_unlock(&n->fd_mutex);
    /* Closing comes first, because one port may get the number of the other. */
    for (enum client_port p = 0; p < CLIENT_PORTS; p++)
        if (to[p] && (!*to[p] || address_has_port(to[p == PORT_TLS ? PORT_PLAIN : PORT_TLS], listener_for(s, p)->port)))
            close_client_port(s, p);
    for (enum client_port p = 0; p < CLIENT_PORTS; p++)
        if (to[p])
            port_begin_move(n, p, to[p]);
}

void listen_move_resolved(struct net *n)
{
    struct server *s = n->s;
    struct resolver_answer a;

    while (resolver_next(s->move_names, &a)) {
        enum client_port p = a.job == s->ports[PORT_TLS].job ? PORT_TLS : PORT_PLAIN;

        if (a.job == s->ports[p].job && !n->quiescent) {
            s->ports[p].job = 0;
            if (a.n > 0)
                move_to(n, p, java_net_own_address(a.addrs, a.n));
            else
                log_error("server", "cannot move the client port: cannot resolve %s", s->ports[p].taken);
        }
        free(a.addrs);
    }
}
