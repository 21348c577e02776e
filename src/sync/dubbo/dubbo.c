/* dubbo.c - see dubbo.h. */
#include "dubbo.h"

#include <jansson.h>

#include "base/str.h"

bool dubbo_is_instance(struct buf data)
{
    if (data.n == 0 || !memmem(data.p, data.n, DUBBO_PACKAGE, strlen(DUBBO_PACKAGE)))
        return false; /* most instances need not be parsed */
    json_t *instance = json_loadb((const char *)data.p, data.n, JSON_ALLOW_NUL, NULL);
    const char *class = json_string_value(json_object_get(json_object_get(instance, "payload"), "@class"));
    bool is_dubbo = class && str_has_prefix(class, DUBBO_PACKAGE);

    json_decref(instance);
    return is_dubbo;
}

char **dubbo_applications(struct buf data)
{
    char *text = data.n > 0 ? buf_dup(data) : x_strdup("");
    char **names = str_split(text, ",", NULL);

    free(text);
    return names;
}
