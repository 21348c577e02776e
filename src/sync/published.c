/* published.c - see published.h. */
#include "published.h"

#include "registry/model.h"

static char *published_key(const struct slice_endpoint *e, const struct slice_port *port)
{
    char address[IP_TEXT_MAX];

    ip_format(&e->addr, address);
    return x_asprintf("%s %u", address, port->port);
}

static struct endpoint_registration *published_copy(const struct endpoint_registration *r)
{
    struct endpoint_registration *copy = r ? endpoint_registration_copy(r) : NULL;

    if (copy && copy->service[0]) /* its rule is gone, and Kubernetes has yet to drop it */
        copy->weight = 0;
    return copy;
}

void published_learn(struct published_instances *all, struct buf slice)
{
    struct slice *s;

    if (slice.n == 0 || slice_decode("slice", slice.p, slice.n, &s, NULL) < 0)
        return;
    for (size_t i = 0; i < s->endpoint_count; i++) {
        const struct slice_endpoint *e = &s->endpoints[i];
        for (size_t k = 0; k < s->port_count && e->registration; k++) {
            char *key = published_key(e, &s->ports[k]);
            free(strmap_set_s(&all->by_listener, key, published_copy(e->registration)));
            free(key);
        }
    }
    slice_free(s);
}

char *published_with_weights(const struct published_instances *all, struct buf slice, bool of_publish, size_t max_bytes)
{
    struct slice *s;
    bool found = false;

    if (all->by_listener.len == 0 || slice.n == 0 || slice_decode("slice", slice.p, slice.n, &s, NULL) < 0)
        return NULL;
    for (size_t i = 0; i < s->endpoint_count; i++) {
        struct slice_endpoint *e = &s->endpoints[i];
        for (size_t k = 0; k < s->port_count && !e->registration; k++) {
            char *key = published_key(e, &s->ports[k]);
            const struct endpoint_registration *r = strmap_get_s(&all->by_listener, key);
            e->registration = r && (of_publish || !r->service[0]) ? published_copy(r) : NULL;
            free(key);
        }
        found |= e->registration != NULL;
    }
    char *text = found ? slice_encode(s) : NULL;
    slice_free(s);
    if (text && strlen(text) <= max_bytes)
        return text;
    free(text);
    return NULL;
}

void published_done(struct published_instances *all)
{
    strmap_done(&all->by_listener, free);
}
