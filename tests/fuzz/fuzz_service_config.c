/* fuzz_service_config.c - any text as a gRPC service config. An accepted one must give routes that clients accept. */
#include "wire.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check_method(const struct xds_method *m, bool is_last)
{
    ASSERT(is_last ? m->is_prefix && !m->path[0] : m->path[0] == '/');
    ASSERT(m->timeout_ms >= 0);
    if (!m->retry_on)
        return;
    ASSERT(m->retries > 0 && m->retries < XDS_ATTEMPTS_MAX);
    ASSERT(m->backoff_ms > 0 && m->backoff_ms <= m->max_backoff_ms);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    char *text = buf_dup(size ? buf_of(data, size) : buf_str(""));
    struct arena arena = arena_init();
    struct xds_service_config config;
    struct failure why = { "" };
    struct wr encoded = wr_init(0);

    if (xds_service_config_parse(text, &arena, &config, &why) == 0) {
        for (size_t i = 0; i < config.count; i++)
            check_method(&config.methods[i], i + 1 == config.count);
        xds_encode_routes("a.shop", config.methods, config.count, &encoded);
    }
    ASSERT((encoded.n == 0) == (why.text[0] != 0));
    wr_done(&encoded);
    arena_done(&arena);
    free(text);
    return 0;
}
