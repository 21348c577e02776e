/* direct_callers.c - see direct_callers.h. */
#include "direct_callers.h"

#include <jansson.h>

#include "base/str.h"

static enum registrant registrant_of(struct buf data)
{
    static const char own_start[] = "{\"address\":\""; /* Jackson begins with the name */
    json_t *o = json_loadb(data.p ? (const char *)data.p : "", data.n, 0, NULL),
           *payload = json_object_get(o, "payload");
    const char *class = json_string_value(json_object_get(payload, "@class"));
    enum registrant r = REGISTRANT_CURATOR;

    if (class && str_has_prefix(class, "org.springframework."))
        r = REGISTRANT_SPRING;
    else if (class && str_has_prefix(class, "org.apache.dubbo."))
        r = REGISTRANT_DUBBO;
    else if (json_object_get(o, "serviceEndpoint") || json_object_get(o, "additionalEndpoints") ||
             (json_object_get(o, "host") && !json_object_get(o, "address")))
        r = REGISTRANT_OTHER;
    else if (data.p && json_is_null(payload) && json_object_get(o, "uriSpec") &&
             memcmp(data.p, own_start, strlen(own_start)) == 0)
        r = REGISTRANT_QUOLL;
    else if (o && !payload && !json_object_get(o, "id") && !json_object_get(o, "serviceType"))
        r = REGISTRANT_PLAIN;
    json_decref(o);
    return r;
}

struct registrant_reading {
    registrant_fn fn;
    void *data;
};

static void registrants_on_znode(const char *path, const struct channel_reply *znode, void *data)
{
    const struct registrant_reading *reading = data;

    reading->fn(path, registrant_of(znode->data), reading->data);
}

int registrants_read(struct channel *ch, const struct strs *znodes, registrant_fn fn, void *data, struct failure *err)
{
    struct strs real = { 0 };
    size_t failed;

    for (size_t i = 0; i < znodes->len; i++) /* the path of a provider's URL is abbreviated */
        if (strstr(znodes->items[i], "/providers/") && str_has_suffix(znodes->items[i], "..."))
            fn(znodes->items[i], REGISTRANT_DUBBO, data);
        else
            strs_add(&real, znodes->items[i]);
    int rc = channel_get_all(ch, &real, registrants_on_znode, &(struct registrant_reading){ fn, data }, &failed);
    rc = rc == 0 ? 0 : failure_set(err, rc, "%s", real.items[failed]);
    strs_done(&real);
    return rc;
}

const char *registrant_callers(enum registrant r)
{
    return r == REGISTRANT_SPRING  ? "Spring Cloud's callers"
           : r == REGISTRANT_DUBBO ? "Dubbo's consumers"
           : r == REGISTRANT_OTHER ? "ServerSet clients and Synapse"
                                   : "Curator's callers";
}

const char *registrant_remedy(enum registrant r)
{
    static const char *const remedies[] = {
        [REGISTRANT_QUOLL] =
            "its program hangs, is of an earlier release, or does not trust this registry; look for 'ignoring drain' in its log",
        [REGISTRANT_PLAIN] = "if there are such callers, remove the registration",
        [REGISTRANT_CURATOR] =
            "let the program call ServiceDiscovery.unregisterService, or register \"enabled\": false",
        [REGISTRANT_SPRING] =
            "let the program set its status to OUT_OF_SERVICE, as with POST /actuator/serviceregistry, and wait 35 s",
        [REGISTRANT_DUBBO] = "Dubbo's own way is the QoS command 'offline'",
        [REGISTRANT_OTHER] = "let the program leave its ServerSet, or stop its Nerve",
    };

    return remedies[r];
}
