/* failed_check.c - see failed_check.h. */
#include "registry/failed_check.h"

#include <jansson.h>
#include <time.h>
#define XXH_INLINE_ALL /* programs link libquoll.a without libxxhash */
#include <xxhash.h>

enum { FAILED_CHECK_BYTES_MAX = 1024 };

char *failed_check_path(const char *registration_znode)
{
    return x_asprintf(FAILED_CHECKS_ROOT "/%016llx",
                      (unsigned long long)XXH64(registration_znode, strlen(registration_znode), 0));
}

char *failed_check_encode(struct failed_check check)
{
    return x_asprintf("{\"schema\":1,\"since\":%lld,\"status\":%d}", (long long)check.since_ms, check.status);
}

struct failed_check failed_check_decode(struct buf data)
{
    json_t *o = data.n <= FAILED_CHECK_BYTES_MAX ? json_loadb((const char *)data.p, data.n, 0, NULL) : NULL;
    json_int_t schema, since, status;
    bool valid = json_unpack(o, "{s:I,s:I,s:I}", "schema", &schema, "since", &since, "status", &status) == 0 &&
                 schema == 1 && since > 0 && since / 1000 <= UINT32_MAX && status >= 0 && status <= UINT8_MAX;

    json_decref(o);
    return valid ? (struct failed_check){ since, (uint8_t)status } : (struct failed_check){ 0 };
}

char *failed_check_text(struct failed_check check)
{
    time_t seconds = check.since_ms / 1000;
    struct tm tm;
    char since[40];

    if (!check.since_ms || !gmtime_r(&seconds, &tm) || !strftime(since, sizeof(since), "%FT%TZ", &tm))
        return x_strdup("");
    return x_asprintf("exit=%d,since=%s", check.status, since);
}
