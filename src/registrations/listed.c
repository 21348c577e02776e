/* listed.c - see listed.h. */
#include "registrations/listed.h"

json_t *listed_endpoint_json(const struct ip *ip, enum registration_state state)
{
    char address[IP_TEXT_MAX];

    ip_format(ip, address);
    return json_pack("{s:[s],s:{s:b,s:b,s:b}}", "addresses", address, "conditions", "ready",
                     state == REGISTRATION_READY, "serving", state != REGISTRATION_NOT_READY, "terminating",
                     state == REGISTRATION_ENDING);
}
