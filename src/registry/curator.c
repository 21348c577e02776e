/* curator.c - see curator.h. The text is written directly, because sync generates it for every instance of a changed
 * Service. */
#include "registry/curator.h"

#include "base/json_writer.h"

#define CURATOR_URI(before, after)                                                                                     \
    ",\"uriSpec\":{\"parts\":[{\"value\":\"scheme\",\"variable\":true},{\"value\":\"" before "\",\"variable\":false}," \
    "{\"value\":\"address\",\"variable\":true},{\"value\":\"" after "\",\"variable\":false},"                          \
    "{\"value\":\"port\",\"variable\":true}]}"

char *curator_instance_json(const struct curator_instance *instance)
{
    struct wr w = wr_init(0);

    wr_text(&w, "{\"address\":");
    json_quote(&w, buf_str(instance->address));
    wr_text(&w, ",\"id\":");
    json_quote(&w, buf_str(instance->id));
    wr_text(&w, ",\"name\":");
    json_quote(&w, buf_str(instance->name));
    wr_printf(&w, ",\"payload\":%s,\"port\":%u,\"registrationTimeUTC\":%lld,\"serviceType\":\"%s\",\"sslPort\":",
              instance->payload ? instance->payload : "null", instance->port, (long long)instance->registered_ms,
              instance->ephemeral ? "DYNAMIC" : "PERMANENT");
    if (instance
            ->https) /* {scheme} is https where there is an sslPort, and {port} is the other one: both are this port */
        wr_printf(&w, "%u", instance->port);
    else
        wr_text(&w, "null");
    wr_text(&w, strchr(instance->address, ':') ? CURATOR_URI("://[", "]:") "}" : CURATOR_URI("://", ":") "}");
    char *text = x_strdup(wr_cstr(&w)); /* without spare capacity */
    wr_done(&w);
    return text;
}
