/* drain.c - see drain.h. */
#include "registry/drain.h"

#include <jansson.h>

#include "base/str.h"

enum { DRAINS_SCHEMA = 1 };

char *drain_host(const char *host)
{
    char address[IP_TEXT_MAX], *name = x_strndup(host, strlen(host) - str_has_suffix(host, "."));
    struct ip ip;

    str_lower(name);
    if (ip_parse(name, &ip) < 0)
        return name;
    free(name);
    ip_format(&ip, address);
    return x_strdup(address);
}

const struct drain *drains_find(const struct drains *all, uint16_t port)
{
    for (size_t i = 0; all && i < all->len; i++)
        if (all->items[i].port == 0 || all->items[i].port == port)
            return &all->items[i];
    return NULL;
}

void drains_add(struct drains *all, const struct drain *d)
{
    VEC_PUSH(all, ((struct drain){ x_strdup(d->target), d->port, x_strdup(d->by), x_strdup(d->reason), d->time_ms }));
}

void drains_remove(struct drains *all, size_t index)
{
    struct drain *d = &all->items[index];

    free(d->target);
    free(d->by);
    free(d->reason);
    memmove(d, d + 1, (--all->len - index) * sizeof(*d));
}

void drains_done(struct drains *all)
{
    while (all->len > 0)
        drains_remove(all, all->len - 1);
    VEC_DONE(all);
}

void drains_free(void *all)
{
    if (all)
        drains_done(all);
    free(all);
}

char *drains_encode(const struct drains *all)
{
    json_t *list = json_array(), *o = json_pack("{s:i,s:o}", "schema", DRAINS_SCHEMA, "drains", list);

    for (size_t i = 0; i < all->len; i++) {
        const struct drain *d = &all->items[i];
        json_array_append_new(list, json_pack("{s:s,s:o*,s:s,s:s,s:I}", "target", d->target, "port",
                                              d->port ? json_integer(d->port) : NULL, "by", d->by, "reason", d->reason,
                                              "time", (json_int_t)d->time_ms));
    }
    char *text = json_dumps(o, JSON_COMPACT);
    json_decref(o);
    return text;
}

static bool drains_decode_one(json_t *o, struct drains *all)
{
    char none[] = "";
    struct drain d = { .by = none, .reason = none };
    json_int_t port = 0, time_ms = 0;

    if (json_unpack(o, "{s:s,s?I,s?s,s?s,s?I}", "target", &d.target, "port", &port, "by", &d.by, "reason", &d.reason,
                    "time", &time_ms) < 0 ||
        port < 0 || port > UINT16_MAX || time_ms < 0 || time_ms / 1000 > UINT32_MAX ||
        MAX(strlen(d.target), MAX(strlen(d.by), strlen(d.reason))) > DRAIN_TEXT_MAX)
        return false;
    d.port = (uint16_t)port;
    d.time_ms = time_ms;
    drains_add(all, &d);
    return true;
}

int drains_decode(struct buf record, struct drains *all)
{
    json_t *o = json_loadb(record.p ? (const char *)record.p : "", record.n, 0, NULL), *list;
    struct drains read = { 0 };
    json_int_t schema;
    bool valid = json_unpack(o, "{s:I,s:o}", "schema", &schema, "drains", &list) == 0 && schema == DRAINS_SCHEMA &&
                 json_is_array(list) && json_array_size(list) <= DRAINS_PER_HOST_MAX;

    for (size_t i = 0; valid && i < json_array_size(list); i++)
        valid = drains_decode_one(json_array_get(list, i), &read);
    drains_done(valid ? all : &read);
    if (valid)
        *all = read;
    json_decref(o);
    return valid ? 0 : RC_MALFORMED;
}
