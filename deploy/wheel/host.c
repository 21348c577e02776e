/* host.c - adapts the wheel's copies of Debian's libraries to a host that is not that Debian.
 *
 * Unlike the archive, the wheel shares its process with other users of OpenSSL and SASL, so it changes neither the
 * environment nor the C library. This library is the first that libquoll and the SASL module need, so its
 * functions replace OpenSSL's for them alone. */
#include <dlfcn.h>
#include <limits.h>
#include <openssl/provider.h>
#include <openssl/ssl.h>
#include <sasl/sasl.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define REAL(name) ((__typeof__(&(name)))dlsym(RTLD_NEXT, #name))
#define EXPORT     __attribute__((visibility("default")))

static char providers[PATH_MAX]; /* empty: OpenSSL is not the wheel's */

/* Stores the path of a directory beside the library that has this function. False: that library is not the wheel's,
 * because the program itself is linked with one, as uWSGI is. Its settings are then not ours to change. */
static bool host_find_modules(const void *function, const char *directory, char ret[PATH_MAX])
{
    Dl_info library;
    const char *name = dladdr(function, &library) ? strrchr(library.dli_fname, '/') : NULL;

    return name && strstr(name, "-quoll.so") &&
           snprintf(ret, PATH_MAX, "%.*s/%s", (int)(name - library.dli_fname), library.dli_fname, directory) < PATH_MAX;
}

/* After a failure here, the first use of the library reports an error. */
__attribute__((constructor)) static void host_use_own_modules(void)
{
    char mechanisms[PATH_MAX];

    if (host_find_modules(sasl_set_path, "sasl2", mechanisms))
        (void)sasl_set_path(SASL_PATH_TYPE_PLUGIN, mechanisms);
    /* The host's openssl.cnf may select providers that are missing here. */
    if (host_find_modules(OPENSSL_init_crypto, "ossl-modules", providers))
        (void)OPENSSL_init_crypto(OPENSSL_INIT_NO_LOAD_CONFIG, NULL);
}

EXPORT OSSL_PROVIDER *OSSL_PROVIDER_load(OSSL_LIB_CTX *library, const char *name)
{
    if (*providers && !OSSL_PROVIDER_set_default_search_path(library, providers))
        return NULL;
    return REAL(OSSL_PROVIDER_load)(library, name);
}

EXPORT int SSL_CTX_set_default_verify_paths(SSL_CTX *ssl)
{
    static const char *const bundles[] = {
        "/etc/ssl/certs/ca-certificates.crt",
        "/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem",          /* Red Hat's family, Amazon Linux */
        "/etc/pki/tls/certs/ca-bundle.crt", "/etc/ssl/ca-bundle.pem", /* SUSE */
    };
    bool has_bundle = getenv(X509_get_default_cert_file_env()) || access(X509_get_default_cert_file(), F_OK) == 0;

    for (size_t i = 0; i < sizeof(bundles) / sizeof(*bundles) && !has_bundle; i++)
        has_bundle = access(bundles[i], R_OK) == 0 && SSL_CTX_load_verify_file(ssl, bundles[i]);
    return REAL(SSL_CTX_set_default_verify_paths)(ssl);
}
