/* Any text as a response to srvr: a server without a role has no figures, and its version is printable.
 * As a response to cons: only a complete one is a list, and every session has an ID and an address. */
#include "cons.h"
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
    for (const char *p = s.awaited; *p; p++)
        ASSERT(*p >= ' ' && *p <= '~' && s.role == ROLE_NOT_SERVING);
    json_t *sessions = cons_sessions(text);
    ASSERT(!json_is_array(sessions) || strcmp(text, "\n") == 0 || strstr(text, "\n\n"));
    for (size_t i = 0; i < json_array_size(sessions); i++)
        ASSERT(json_is_string(json_object_get(json_array_get(sessions, i), "id")) &&
               json_is_string(json_object_get(json_array_get(sessions, i), "address")));
    json_decref(sessions);
    free(text);
    return 0;
}
