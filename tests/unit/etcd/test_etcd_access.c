/* The settings that the adapter refuses, and the ACLs of its znodes. */
#include "unit.h"

#include "adapter/adapter_internal.h"
#include "grpc/listener.h"

/* The certificate is missing, so even settings that pass as safe open no port. */
static void test_unsafe_settings_are_refused(void **state)
{
    static char missing[] = "/nonexistent/etcd.pem";
    static struct {
        char listen[16];
        char *cert, *client_ca;
        bool has_identity;
        const char *error;
    } cases[] = {
        { "127.0.0.1:0", missing, NULL, true, "cannot use" },
        { "[::1]:0", missing, NULL, true, "cannot use" },
        { "0.0.0.0:0", missing, missing, true, "cannot use" },
        { "0.0.0.0:0", missing, NULL, true, "unprotected port" },
        { "[::]:0", missing, NULL, true, "unprotected port" },
        { "[::11]:0", missing, NULL, true, "unprotected port" },
        { "12.7.0.1:0", missing, NULL, true, "unprotected port" },
        { "10.127.0.1:0", missing, NULL, true, "unprotected port" },
        { "[1::1]:0", missing, NULL, true, "unprotected port" },
        { "[127::1]:0", missing, NULL, true, "unprotected port" },
        { "127.0.0.1:0", missing, missing, false, "no ZooKeeper identity" },
        { "127.0.0.1:0", NULL, missing, true, "needs --etcd-cert" },
    };

    for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
        const struct etcd_settings settings = { .listen = cases[i].listen,
                                                .cert = cases[i].cert,
                                                .client_ca = cases[i].client_ca };
        struct etcd_endpoint endpoint;
        struct failure err = { "" };
        int rc = etcd_endpoint_init(&endpoint, &settings, cases[i].has_identity, &err);

        etcd_endpoint_done(&endpoint);
        if (rc == 0 || !strstr(err.text, cases[i].error))
            fail_msg("case %zu: %s", i, err.text);
    }
    assert_string_equal(grpc_tls_options(missing, NULL, missing).client_auth, "need");
}

static void test_the_root_belongs_to_the_adapters(void **state)
{
    static const struct etcd_adapter adapter = { .has_identity = true };

    assert_string_equal(etcd_root_acl(&adapter)->scheme, "auth");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_unsafe_settings_are_refused),
        cmocka_unit_test(test_the_root_belongs_to_the_adapters),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
