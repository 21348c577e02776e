/* fuzz_kubeconfig - kubeconfig text, and the output of a credential plugin (when the first byte is
 * 'x'). The text also serves as a JWT, a proxy and a NO_PROXY list. */
#include <stdint.h>

#include "access/credentials.h"
#include "access/oidc.h"
#include "access/proxy_choice.h"

int LLVMFuzzerTestOneInput(const uint8_t *p, size_t n);

int LLVMFuzzerTestOneInput(const uint8_t *p, size_t n)
{
    struct kube_config config;
    struct exec_credential credential;
    struct failure err = { "" };
    int rc;

    if (n > 0 && p[0] == 'x') {
        rc = exec_credential_parse((const char *)p + 1, n - 1, "client.authentication.k8s.io/v1", &credential, &err);
        if (rc == 0)
            exec_credential_done(&credential);
    } else {
        rc = kube_config_parse((const char *)p, n, NULL, &config, &err);
        if (rc == 0)
            kube_config_done(&config);
    }
    ASSERT((rc == 0) == (err.text[0] == '\0'));

    char *text = x_strndup((const char *)p, n), *proxy;
    struct wr replaced = wr_init(0);
    (void)oidc_token_is_fresh(text, 0);
    (void)oidc_replace_value(&replaced, text, "token", "t", "u");
    (void)proxy_choose("https://10.0.0.1", NULL, &(struct proxy_env){ text, text, text }, &proxy, NULL);
    wr_done(&replaced);
    free(proxy);
    free(text);
    return 0;
}
