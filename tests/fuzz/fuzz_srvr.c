/* Any text as a response to srvr: a server without a role has no figures, and its version is printable. */
#include "srvr.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    char *text = x_strndup((const char *)data, size);
    struct srvr s = srvr_parse(text);

    ASSERT(s.role >= ROLE_READ_ONLY || (s.zxid == -1 && s.version[0] == '\0'));
    ASSERT(s.zxid >= -1 && s.connections >= -1 && s.latency_ms[1] >= -1);
    for (const char *p = s.version; *p; p++)
        ASSERT(*p >= ' ' && *p <= '~');
    free(text);
    return 0;
}
