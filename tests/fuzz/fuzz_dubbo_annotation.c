/* fuzz_dubbo_annotation.c - any annotation is refused with a reason, or gives names that are safe in a znode path and
 * in a URL. */
#include "dubbo/dubbo.h"
#include "dubbo/dubbo_annotation.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static char dubbo[] = "dubbo", http[] = "http", none[] = "";
    struct svc_port ports[] = { { .name = dubbo, .port = 20880, .app_protocol = none },
                                { .name = http, .port = 80, .app_protocol = none } };
    const struct svc s = { .ports = ports, .port_count = ARRAY_LEN(ports) };
    struct dubbo_exports exports = { 0 };
    struct failure err = { "" };
    char *text = x_strndup(size ? (const char *)data : "", size);
    int rc = dubbo_annotation_parse(text, &s, &exports, &err);

    ASSERT((rc < 0) == (err.text[0] != '\0'));
    for (size_t i = 0; i < exports.list.len; i++) {
        const struct dubbo_export *x = &exports.list.items[i];
        ASSERT(x->interface[0] && x->interface[0] != '.' && !strpbrk(x->interface, "/,:?&= "));
        ASSERT(x->values[DUBBO_PROTOCOL] && x->values[DUBBO_PORT]);
        for (size_t k = 0; k < DUBBO_KEY_COUNT; k++)
            ASSERT(!x->values[k] || (x->values[k][0] != '.' && !strpbrk(x->values[k], "/,:?&= ")));
    }
    dubbo_exports_done(&exports);
    free(dubbo_hide_tokens(text));
    free(text);
    return 0;
}
