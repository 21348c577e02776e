/* fuzz_dubbo_url.c - any name below Dubbo's `providers` is refused with a reason, or can be published. */
#include "registrations/registration.h"
#include "sync/dubbo_url.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check_url(const char *name)
{
    struct registration *r = NULL;
    struct failure err = { "" };
    char *application = NULL;
    int rc = registration_decode_url(name, &r, &application, &err);

    ASSERT((rc == RC_MALFORMED) == (err.text[0] != '\0'));
    if (rc < 0)
        return;
    ASSERT(r->host[0] && r->port_count == 1 && r->ports[0].port > 0);
    ASSERT(name_is_label(r->ports[0].name, strlen(r->ports[0].name)));
    char *service = registration_service(application);
    ASSERT(name_is_label(service, strlen(service)));
    free(service);
    free(application);
    registration_free(r);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    char *name = x_strndup(size ? (const char *)data : "", size), *encoded = dubbo_url_encode(name);

    check_url(name);
    check_url(encoded);
    free(encoded);
    free(name);
    return 0;
}
