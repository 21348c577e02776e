/* login.c - the console's password, session cookies, and /v1/session. */
#include "console_internal.h"

#include <netinet/in.h>
#include <openssl/crypto.h>
#include <openssl/rand.h>
#include <openssl/sha.h>

#include "base/addr.h"
#include "base/clock.h"
#include "base/log.h"
#include "base/textfile.h"

enum {
    PASSWORD_MAX = 1024,
    TOKEN_BYTES = 32,
    LOGINS_MAX = 256, /* a further login replaces the oldest */
    LOGIN_LIFETIME_S = 12 * 3600,
    /* An address may fail FAILURE_BURST times in a row, and then once in each FAILURE_COST_MS. */
    FAILURE_BURST = 10,
    FAILURE_COST_MS = 6000,
    FAILURE_BUCKETS = 1024, /* addresses share them by hash, which bounds the total rate too */
};

/* Secrets are kept and compared as hashes, so that the time of a comparison reveals nothing. */
struct secret {
    uint8_t hash[SHA256_DIGEST_LENGTH];
};

struct browser_login {
    struct secret token;
    uint64_t serial;
    int64_t expires_ms; /* 0: unused */
};

struct console_logins {
    struct secret password;
    struct browser_login browsers[LOGINS_MAX];
    uint64_t serial;
    int64_t forgiven_ms[FAILURE_BUCKETS]; /* when all failures of the bucket will be forgotten */
};

static struct secret secret_of(struct buf text)
{
    struct secret s;

    SHA256(text.p, text.n, s.hash);
    return s;
}

static bool secret_equal(const struct secret *a, const struct secret *b)
{
    return CRYPTO_memcmp(a->hash, b->hash, sizeof(a->hash)) == 0;
}

int logins_open(const char *password_file, struct console_logins **ret, struct failure *err)
{
    struct textfile file;
    int rc = textfile_read("--console-password-file", password_file, TEXTFILE_MAX, 0, &file, err);

    if (rc < 0)
        return rc;
    const char *start = file.text + strspn(file.text, " \t\n");
    size_t n = strcspn(start, "\n");
    bool more_lines = start[n + strspn(start + n, " \t\n")];
    while (n > 0 && (start[n - 1] == ' ' || start[n - 1] == '\t'))
        n--;
    if (n == 0 || n > PASSWORD_MAX || more_lines) {
        rc = failure_set(err, RC_INVAL,
                         "invalid --console-password-file %s: expected one line with a password of 1 to %d bytes",
                         password_file, PASSWORD_MAX);
    } else {
        *ret = x_calloc(1, sizeof(**ret));
        (*ret)->password = secret_of(buf_of(start, n));
    }
    OPENSSL_cleanse(file.text, file.len);
    free(file.text);
    return rc;
}

void logins_close(struct console_logins *l)
{
    free(l);
}

/* ---- passwords ---- */

/* One host usually has a whole /64 of IPv6 addresses. */
static int64_t *login_bucket(struct console_logins *l, const struct sockaddr *peer)
{
    const struct in6_addr *v6 = &((const struct sockaddr_in6 *)peer)->sin6_addr;
    uint64_t hash;

    if (peer->sa_family == AF_INET6)
        hash = hash_bytes(v6, IN6_IS_ADDR_V4MAPPED(v6) ? sizeof(*v6) : sizeof(*v6) / 2);
    else
        hash = hash_bytes(&((const struct sockaddr_in *)peer)->sin_addr, sizeof(struct in_addr));
    return &l->forgiven_ms[hash % FAILURE_BUCKETS];
}

static void login_refuse(struct api_request *r, const char *code, const char *text)
{
    api_add_header(r, "WWW-Authenticate", "Bearer realm=\"quoll\""); /* Basic would open the browser's own dialog */
    api_fail(r, 401, code, "%s", text);
}

/* False: the request is finished. Beyond the rate limit the password is not even compared. */
static bool login_check_password(struct api_request *r, const char *password)
{
    struct console_logins *l = r->console->logins;
    const struct sockaddr *peer = http_call_peer(r->call);
    int64_t now = clock_mono_ms(), *forgiven_ms = login_bucket(l, peer);
    int64_t wait_ms = *forgiven_ms - now - (int64_t)(FAILURE_BURST - 1) * FAILURE_COST_MS;
    char ip[ADDR_TEXT_MAX];

    if (wait_ms > 0) {
        const char *seconds = arena_printf(&r->arena, "%d", (int)((wait_ms + 999) / 1000));
        api_add_header(r, "Retry-After", seconds);
        api_fail(r, 429, "too_many_logins", "too many failed logins: try again in %s s", seconds);
        return false;
    }
    struct secret given = secret_of(buf_str(password));
    if (secret_equal(&given, &l->password))
        return true;
    *forgiven_ms = MAX(*forgiven_ms, now) + FAILURE_COST_MS;
    r->console->failed_logins++;
    addr_format_ip(peer, ip);
    log_warn("console", "console login failed: wrong password from %s", ip);
    login_refuse(r, "wrong_password", "wrong password");
    return false;
}

/* ---- cookies ---- */

/* Browsers share cookies between the ports of a host, so each console needs its own name. */
static const char *login_cookie_name(struct api_request *r)
{
    return arena_printf(&r->arena, "quoll_session_%s", strrchr(r->console->url, ':') + 1);
}

static struct browser_login *login_of_cookie(struct api_request *r)
{
    struct console_logins *l = r->console->logins;
    const char *header = api_header(r, "Cookie");
    struct buf token = l && header ? syntax_cookie(header, login_cookie_name(r)) : (struct buf){ 0 };

    if (!token.p)
        return NULL;
    struct secret given = secret_of(token);
    int64_t now = clock_boot_ms();
    for (size_t i = 0; i < LOGINS_MAX; i++)
        if (l->browsers[i].expires_ms > now && secret_equal(&given, &l->browsers[i].token))
            return &l->browsers[i];
    return NULL;
}

static void login_set_cookie(struct api_request *r, const char *token, int max_age_s)
{
    const char *origin = api_header(r, "Origin");
    bool https = r->console->tls || (origin && strncmp(origin, "https:", 6) == 0);

    api_add_header(r, "Set-Cookie",
                   arena_printf(&r->arena, "%s=%s; Path=/; Max-Age=%d; HttpOnly; SameSite=Strict%s",
                                login_cookie_name(r), token, max_age_s, https ? "; Secure" : ""));
}

enum login_state { LOGIN_ABSENT, LOGIN_VALID, LOGIN_REFUSED /* the request is finished */ };

static enum login_state login_identify(struct api_request *r)
{
    const struct browser_login *browser = login_of_cookie(r);
    const char *header = r->console->logins ? api_header(r, "Authorization") : NULL;

    if (browser) {
        r->login = browser->serial;
        return LOGIN_VALID;
    }
    char *password = header ? syntax_password(header) : NULL;
    if (!password)
        return LOGIN_ABSENT;
    bool valid = login_check_password(r, password);
    free(password);
    return valid ? LOGIN_VALID : LOGIN_REFUSED;
}

bool login_admit(struct api_request *r)
{
    enum login_state state = r->console->logins ? login_identify(r) : LOGIN_VALID;

    if (state == LOGIN_ABSENT)
        login_refuse(r, "login_required", "login required: send the password as 'Authorization: Bearer PASSWORD'");
    return state == LOGIN_VALID;
}

/* ---- /v1/session ---- */

static void login_route_reply(struct api_request *r, bool logged_in)
{
    const struct console *c = r->console;
    bool admitted = logged_in || !c->logins, connected = console_ready(c, NULL);
    const char *servers = admitted ? c->ctx.settings.servers : NULL;
    const char *server = admitted && connected ? quoll_server(c->ctx.client) : NULL;

    api_reply_json(r, 200,
                   json_pack("{ss sb sb sb sb sb so so}", "version", QUOLL_VERSION, "writable", c->ctx.writable,
                             "insecure", c->opt->insecure, "login_required", c->logins != NULL, "logged_in", logged_in,
                             "connected", connected, "servers", api_json_text(buf_str(servers)), "server",
                             api_json_text(buf_str(server))));
}

void login_route_get(struct api_request *r)
{
    enum login_state state = login_identify(r);

    if (state != LOGIN_REFUSED)
        login_route_reply(r, state == LOGIN_VALID);
}

void login_route_post(struct api_request *r)
{
    struct console_logins *l = r->console->logins;
    uint8_t random[TOKEN_BYTES];
    char token[2 * TOKEN_BYTES + 1];

    if (!l) {
        api_fail(r, 400, "bad_request", "login is disabled: the console has no --console-password-file");
        return;
    }
    const json_t *body = api_body_object(r);
    if (!body)
        return;
    const char *password = json_string_value(json_object_get(body, "password"));
    if (!password) {
        api_fail(r, 400, "bad_request", "invalid request body: expected {\"password\": \"...\"}");
        return;
    }
    if (!login_check_password(r, password))
        return;
    bool generated = RAND_bytes(random, sizeof(random)) == 1 &&
                     OPENSSL_buf2hexstr_ex(token, sizeof(token), NULL, random, sizeof(random), 0) == 1;
    ASSERT(generated);
    l->serial++;
    l->browsers[l->serial % LOGINS_MAX] =
        (struct browser_login){ secret_of(buf_str(token)), l->serial, clock_boot_ms() + LOGIN_LIFETIME_S * 1000L };
    login_set_cookie(r, token, LOGIN_LIFETIME_S);
    login_route_reply(r, true);
}

void login_route_delete(struct api_request *r)
{
    struct browser_login *browser = login_of_cookie(r);

    if (browser) {
        browser->expires_ms = 0;
        LIST_EACH(it, &r->console->requests) /* its streams and blocking queries */
        {
            const struct api_request *other = CONTAINER_OF(it, struct api_request, link);
            if (other->login == browser->serial)
                http_call_disconnect(other->call);
        }
    }
    login_set_cookie(r, "", 0);
    login_route_reply(r, false);
}
