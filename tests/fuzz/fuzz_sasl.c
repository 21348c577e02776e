/* What clients and servers say before they are authenticated: any bytes end an exchange without
 * harm, and none of them as proof of a password; any JAAS file is read or refused with a line that
 * names the place. */
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "jaas.h"
#include "secure/login.h"
#include "secure/qauth.h"

static struct qsasl *sasl;
static struct logins *by_password, *by_ticket;

/* One entry for zookeeper/host@REALM, as MIT's Kerberos writes it. */
static void write_keytab(int fd)
{
    static const char *const names[] = { "REALM", "zookeeper", "host" };
    struct wr w = wr_init(0);

    wr_u16(&w, 0x0502);
    wr_u32(&w, 0); /* the entry's length, below */
    wr_u16(&w, 2);
    for (size_t i = 0; i < ARRAY_LEN(names); i++) {
        wr_u16(&w, (uint16_t)strlen(names[i]));
        wr_text(&w, names[i]);
    }
    wr_u32(&w, 1);  /* kind of name */
    wr_u32(&w, 0);  /* time */
    wr_u8(&w, 2);   /* version */
    wr_u16(&w, 17); /* aes128-cts-hmac-sha1-96 */
    wr_u16(&w, 16);
    wr_text(&w, "unknown to bytes");
    store_u32(w.p + 2, (uint32_t)w.n - 6);
    ASSERT(write(fd, w.p, w.n) == (ssize_t)w.n);
    wr_done(&w);
}

static void begin(void)
{
    char path[] = "/tmp/quoll-fuzz-jaas-XXXXXX", keytab[] = "/tmp/quoll-fuzz-keytab-XXXXXX";
    struct qsasl_options opt = { .enabled = true };
    struct failure err = { "" };
    int fd = mkstemp(path), keytab_fd = mkstemp(keytab);

    ASSERT(fd >= 0);
    ASSERT(keytab_fd >= 0);
    write_keytab(keytab_fd);
    (void)unlink(keytab); /* it stays open, and is read by the name of its descriptor */
    ASSERT(
        dprintf(
            fd,
            "Server { a.DigestLoginModule required user_a=\"unknown to bytes\"; };\n"
            "QuorumServer { a.DigestLoginModule required user_a=\"unknown to bytes\"; };\n"
            "QuorumLearner { a.DigestLoginModule required username=a password=\"unknown to bytes\"; };\n"
            "Kerberos { a.Krb5LoginModule required keyTab=\"/proc/self/fd/%d\" principal=\"zookeeper/host@REALM\"; };\n",
            keytab_fd) > 0);
    close(fd);
    ASSERT(qsasl_new(&opt, path, &sasl, &err) == 0);
    ASSERT(logins_new(&(struct login_options){ .jaas_file = path }, &by_password, &err) == 0);
    ASSERT(logins_new(&(struct login_options){ .jaas_file = path, .section = "Kerberos" }, &by_ticket, &err) == 0);
    (void)unlink(path);
}

static void check_exchange(const uint8_t *data, size_t size, bool server)
{
    struct wr out = wr_init(0);
    struct qauth *a =
        qauth_new(sasl, &(struct qauth_options){ .server = server, .required = true, .host = "host" }, &out);
    size_t used = 0;

    ASSERT(qauth_take(a, data, size, &used, &out) != QAUTH_DONE);
    ASSERT(used <= size);
    qauth_free(a);
    wr_done(&out);
}

/* A client's tokens: two bytes say how long the next one is. */
static void check_login(const struct logins *logins, struct buf data)
{
    struct login *l = login_new(logins);
    struct buf reply;

    for (struct rd r = rd_buf(data); rd_left(&r) >= 2;) {
        size_t n = MIN(rd_u16(&r), rd_left(&r));
        ASSERT(login_take(l, buf_of(rd_take(&r, n), n), &reply) != LOGIN_DONE);
    }
    login_free(l);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);
int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct jaas_section s;
    struct failure err = { "" };

    if (!sasl)
        begin();
    check_exchange(data, size, true);
    check_exchange(data, size, false);
    check_login(by_password, buf_of(data, size));
    check_login(by_ticket, buf_of(data, size));
    if (jaas_parse("jaas", (const char *)data, size, "QuorumServer", &s, &err) == 0)
        jaas_done(&s);
    else
        ASSERT(strncmp(err.text, "invalid JAAS file jaas:", 23) == 0);
    return 0;
}
