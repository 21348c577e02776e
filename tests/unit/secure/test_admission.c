/* When a TLS connection is admitted, resumed and withdrawn. */
#include "pki.h"

#include <fcntl.h>
#include <sys/ioctl.h>
#include <sys/stat.h>

/* The client port of a server that trusts ca. */
static struct tls_options port_of(const struct identity *ca)
{
    return (struct tls_options){ .prefix = "ssl.",
                                 .port = TLS_PORT_CLIENT,
                                 .key.path = pki_key_store("server", ISSUE("zk", ca)),
                                 .trust.path = TRUST(ca),
                                 .resume = true,
                                 .reviews_peers = true };
}

struct visit {
    const struct identity *as; /* NULL: without a certificate */
    const char *member;        /* the only host that may connect; NULL: any */
    SSL_SESSION **ticket;      /* in and out; may be NULL */
    bool may_wait;
};

static void exchange(SSL *client, struct tls *server)
{
    uint8_t bytes[16384];

    for (int round = 0; round < 4; round++) {
        (void)SSL_read(client, bytes, 1);
        for (int n; (n = BIO_read(SSL_get_wbio(client), bytes, sizeof(bytes))) > 0;)
            tls_take(server, bytes, (size_t)n);
        (void)tls_recv(server, bytes, 1);
        (void)BIO_write(SSL_get_rbio(client), tls_out(server)->p, (int)tls_out(server)->n);
        wr_reset(tls_out(server));
    }
}

/* Returns the server's end. */
static struct tls *visit(struct tls_context *port, struct visit v)
{
    struct tls *server = tls_accept(port, -1, &v.member, v.member != NULL, "10.0.0.1");
    SSL_CTX *ssl = SSL_CTX_new(TLS_method());
    SSL *client = SSL_new(ssl);

    SSL_set_bio(client, BIO_new(BIO_s_mem()), BIO_new(BIO_s_mem()));
    SSL_set_connect_state(client);
    assert_true(!v.as || SSL_use_cert_and_key(client, v.as->cert, v.as->key, NULL, 1));
    assert_true(!v.ticket || SSL_set_session(client, *v.ticket));
    if (v.may_wait)
        tls_allow_wait_for_crl(server);
    exchange(client, server);
    if (v.ticket) {
        SSL_SESSION_free(*v.ticket);
        *v.ticket = SSL_SESSION_dup(SSL_get_session(client));
    }
    SSL_free(client);
    SSL_CTX_free(ssl);
    return server;
}

static bool admits(struct tls_context *port, struct visit v)
{
    struct tls *server = visit(port, v);
    bool admitted = tls_is_ready(server);
    char *name = tls_peer_name(server);

    assert_true(admitted || (!name && !tls_peer_chain(server)));
    free(name);
    tls_free(server);
    return admitted;
}

#define VISIT(port, ...)  visit(port, (struct visit){ __VA_ARGS__ })
#define ADMITS(port, ...) admits(port, (struct visit){ __VA_ARGS__ })

static void test_an_optional_certificate_is_verified_too(void **state)
{
    const struct identity *ca = ISSUE("ca", NULL, { CA });
    struct tls_options opt = port_of(ca);
    struct tls_context *port = NULL;

    assert_false(ADMITS(pki_context(opt), NULL));
    opt.client_auth = (char *)"needed";
    assert_int_equal(tls_context_new(&opt, &port, &(struct failure){ "" }), RC_INVAL);
    opt.client_auth = (char *)"want";
    port = pki_context(opt);
    assert_true(ADMITS(port, NULL) && ADMITS(port, ISSUE("web", ca)));
    assert_false(ADMITS(port, ISSUE("ca", NULL, { CA })));
    assert_false(ADMITS(port, ISSUE("web", ca, { "extendedKeyUsage=serverAuth" })));
}

static void test_a_member_needs_the_whole_host_name(void **state)
{
    static const char *const near[] = { "subjectAltName=DNS:zk1.shop.example.org",
                                        "subjectAltName=DNS:azk1.shop.example", "subjectAltName=DNS:zk1",
                                        "subjectAltName=DNS:*.example", "subjectAltName=IP:10.0.0.1,DNS:web" };
    const struct identity *ca = ISSUE("ca", NULL, { CA });
    struct tls_options opt = port_of(ca);
    const char *host = "zk1.shop.example";

    opt.verify_client_host = true;
    struct tls_context *port = pki_context(opt);
    assert_true(ADMITS(port, ISSUE("zk1", ca, { "subjectAltName=DNS:zk1.shop.example" }), host));
    for (size_t i = 0; i < ARRAY_LEN(near); i++)
        assert_false(ADMITS(port, ISSUE(host, ca, { near[i] }), host));
}

static void test_a_ticket_ends_with_a_revocation(void **state)
{
    const struct identity *ca = ISSUE("ca", NULL, { CA }), *web = ISSUE("web", ca);
    struct tls_options opt = port_of(ca);
    SSL_SESSION *ticket = NULL;

    opt.crl_file = CRL_FILE("crl", { ca, NULL, -1 });
    struct tls_context *port = pki_context(opt);
    assert_true(ADMITS(port, web, .ticket = &ticket) && ADMITS(port, .ticket = &ticket));
    CRL_FILE("crl", { ca, web });
    EVENTUALLY(!ADMITS(port, web));
    assert_false(ADMITS(port, .ticket = &ticket));
    SSL_SESSION_free(ticket);
}

static void test_a_ticket_ends_with_its_certificate(void **state)
{
    const struct identity *ca = ISSUE("ca", NULL, { CA }), *web = NULL;
    struct tls_context *port = pki_context(port_of(ca));
    SSL_SESSION *ticket = NULL;

    EVENTUALLY(ADMITS(port, web = ISSUE("web", ca, .end_s = 2), .ticket = &ticket));
    EVENTUALLY(time(NULL) > openssl_seconds(X509_get0_notAfter(web->cert)));
    assert_false(ADMITS(port, .ticket = &ticket));
    SSL_SESSION_free(ticket);
}

/* Downloads hang on a pipe, until end_downloads gets the result. */
static int hold_downloads(void)
{
    assert_int_equal(mkfifo(pki_path("published"), 0600), 0);
    return open(pki_path("published"), O_RDWR);
}

/* A byte that has been read shows that the download is past its open(), which would wait for a writer. */
static void end_downloads(int pipe)
{
    int unread = (int)write(pipe, "x", 1);

    EVENTUALLY(ioctl(pipe, FIONREAD, &unread) == 0 && unread == 0);
    close(pipe);
}

static void test_the_file_decides_when_the_first_download_has_taken_three_seconds(void **state)
{
    const struct identity *ca = ISSUE("ca", NULL, { CA }), *web = ISSUE("web", ca, { pki_distribution_point() });
    struct tls_options opt = port_of(ca);
    int held = hold_downloads();

    opt.crl_download = true;
    opt.crl_file = CRL_FILE("crl", { ca });
    struct tls_context *port = pki_context(opt);
    struct tls *waiting = VISIT(port, web, .may_wait = true);
    pki_skip_ms(2999);
    bool early = tls_is_ready(waiting) || ADMITS(port, web);
    pki_skip_ms(1);
    (void)tls_recv(waiting, &(uint8_t){ 0 }, 1);
    bool then = tls_is_ready(waiting) && ADMITS(port, web);
    end_downloads(held);
    assert_true(!early && then);
    tls_free(waiting);
}

static void test_nobody_is_admitted_while_the_crl_is_awaited(void **state)
{
    const struct identity *ca = ISSUE("ca", NULL, { CA }), *web = ISSUE("web", ca, { pki_distribution_point() });
    struct tls_options opt = port_of(ca);
    SSL_SESSION *ticket = NULL;
    int held = hold_downloads();

    opt.crl_download = true;
    struct tls_context *port = pki_context(opt);
    bool admitted =
        ADMITS(port, web) || ADMITS(port, web, .ticket = &ticket, .may_wait = true) || ADMITS(port, .ticket = &ticket);
    end_downloads(held);
    assert_false(admitted);
    SSL_SESSION_free(ticket);
}

/* The CA leaves the trust store after the server's end of the connection has been created. */
static void test_a_handshake_ends_under_the_newest_trust_store(void **state)
{
    const struct identity *ca = ISSUE("ca", NULL, { CA });
    struct tls_context *port = pki_context(port_of(ca));
    struct tls_context *client = pki_context((struct tls_options){
        .key.path = pki_key_store("web", ISSUE("web", ca)), .trust.path = pki_key_store("ca", ca), .any_host = true });
    struct pair p = { tls_accept(port, -1, NULL, 0, "10.0.0.1"), tls_connect(client, -1, NULL, 0, "10.0.0.2") };

    TRUST(ISSUE("ca", NULL, { CA }));
    assert_false(ADMITS(port, ISSUE("web", ca)));
    shake_hands(&p, 1000);
    assert_non_null(strstr(tls_why(p.server), "peer certificate rejected (CN=web)"));
    pair_free(&p);
}

/* Returns when the earlier connections have been reviewed: it opens one more, and revokes that. */
static void await_review(struct tls_context *port, const struct identity *ca)
{
    const struct identity *last = ISSUE("last", ca);
    struct tls *t = VISIT(port, last);

    CRL_FILE("crl", { ca, last });
    EVENTUALLY(tls_is_withdrawn(t));
    assert_int_equal(tls_recv(t, &(uint8_t){ 0 }, 1), RC_IO);
    tls_free(t);
}

static void test_a_missing_ca_ends_connections_a_minute_after_the_last_edit(void **state)
{
    const struct identity *ca = ISSUE("ca", NULL, { CA }), *gone = ISSUE("gone", NULL, { CA });
    const struct identity *old = ISSUE("team", NULL, { CA }), *renewed = ISSUE("team", NULL, { CA }, .key_of = old);
    struct tls_options opt = port_of(ca);

    opt.trust.path = TRUST(ca, gone, old);
    opt.crl_file = CRL_FILE("crl", { ca }, { gone }, { old });
    struct tls_context *port = pki_context(opt);
    struct tls *stays = VISIT(port, ISSUE("web", old)), *ends = VISIT(port, ISSUE("web", gone));
    TRUST(ca);
    assert_false(ADMITS(port, ISSUE("web", gone)));
    pki_skip_ms(59999);
    await_review(port, ca);
    TRUST(ca, renewed);
    assert_true(ADMITS(port, ISSUE("web", ca)));
    pki_skip_ms(59999);
    TRUST(renewed, ca); /* the same certificates are no edit */
    await_review(port, ca);
    assert_false(tls_is_withdrawn(ends));
    pki_skip_ms(1);
    EVENTUALLY(tls_is_withdrawn(ends));
    assert_true(tls_is_ready(stays) && !tls_is_withdrawn(stays));
    tls_free(stays);
    tls_free(ends);
}

static bool identifies(struct tls_context *port, const struct tls_options *opt, const struct tls *t)
{
    struct tls_chain *chain = tls_peer_chain(t);
    char *name = NULL;
    int rc = tls_chain_identify(chain, port, opt, &name, &(struct failure){ "" });

    free(name);
    tls_chain_free(chain);
    return rc == 0;
}

static void test_an_identity_from_another_port_needs_this_ports_trust(void **state)
{
    const struct identity *ca = ISSUE("ca", NULL, { CA }), *admin = ISSUE("admin", ca);
    struct tls_options clients = port_of(ca), other = clients;
    struct tls *t = VISIT(pki_context(clients), admin);

    assert_true(identifies(NULL, &clients, t));
    other.trust.path = pki_key_store("twin", ISSUE("ca", NULL, { CA }));
    assert_false(identifies(NULL, &other, t) || identifies(pki_context(other), &other, t));
    clients.crl_file = CRL_FILE("crl", { ca, admin });
    assert_false(identifies(NULL, &clients, t));
    tls_free(t);
}

static void test_stores_stay_if_reloading_is_off(void **state)
{
    const struct identity *ca = ISSUE("ca", NULL, { CA }), *next = ISSUE("next", NULL, { CA });
    struct tls_options opt = port_of(ca);

    opt.no_reload = true;
    struct tls_context *port = pki_context(opt);
    TRUST(next);
    assert_false(ADMITS(port, ISSUE("web", next)));
    struct tls *t = VISIT(port, ISSUE("web", ca));
    assert_true(tls_is_ready(t) && identifies(port, &opt, t));
    tls_free(t);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        PKI_TEST(test_an_optional_certificate_is_verified_too),
        PKI_TEST(test_a_member_needs_the_whole_host_name),
        PKI_TEST(test_a_ticket_ends_with_a_revocation),
        PKI_TEST(test_a_ticket_ends_with_its_certificate),
        PKI_TEST(test_the_file_decides_when_the_first_download_has_taken_three_seconds),
        PKI_TEST(test_nobody_is_admitted_while_the_crl_is_awaited),
        PKI_TEST(test_a_handshake_ends_under_the_newest_trust_store),
        PKI_TEST(test_a_missing_ca_ends_connections_a_minute_after_the_last_edit),
        PKI_TEST(test_an_identity_from_another_port_needs_this_ports_trust),
        PKI_TEST(test_stores_stay_if_reloading_is_off),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
