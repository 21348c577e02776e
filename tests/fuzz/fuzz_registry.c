/* fuzz_registry.c - data of registry nodes: what decodes must encode canonically, and the table
 * must take anything, and select from it. The first byte chooses: 's' a service, 'p' a Pod, anything
 * else a slice. */
#include "base/base.h"
#include "discovery/outside.h"
#include "discovery/select.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check_service(const uint8_t *data, size_t size)
{
    struct svc *s, *again;
    struct failure err = { "" };

    if (svc_decode("shop", "web", data, size, &s, &err) < 0) {
        ASSERT(err.text[0] != '\0');
        return;
    }
    char *text = svc_encode(s);
    ASSERT(svc_decode("shop", "web", text, strlen(text), &again, NULL) == 0);
    char *text2 = svc_encode(again);
    ASSERT(strcmp(text, text2) == 0);
    char *kept = node_keep_unknown(NODE_SERVICE, text, data, size);
    free(kept);
    free(text);
    free(text2);
    svc_free(s);
    svc_free(again);
}

static void check_slice(const uint8_t *data, size_t size)
{
    struct slice *s, *again;
    struct failure err = { "" };

    if (slice_decode("web-1", data, size, &s, &err) < 0) {
        ASSERT(err.text[0] != '\0');
        return;
    }
    char *text = slice_encode(s);
    ASSERT(slice_decode("web-1", text, strlen(text), &again, NULL) == 0);
    char *text2 = slice_encode(again);
    ASSERT(strcmp(text, text2) == 0);
    free(text);
    free(text2);
    slice_free(s);
    slice_free(again);
}

static void check_pod(const uint8_t *data, size_t size)
{
    struct pod *p, *again;
    struct failure err = { "" };

    if (pod_decode(data, size, &p, &err) < 0) {
        ASSERT(err.text[0] != '\0');
        return;
    }
    char *text = pod_encode(p);
    ASSERT(pod_decode(text, strlen(text), &again, NULL) == 0);
    char *text2 = pod_encode(again);
    ASSERT(strcmp(text, text2) == 0);
    free(text);
    free(text2);
    struct svc_table *t = table_new();
    table_put(t, ".pods/shop/web-1", data, size, 1);
    for (size_t i = 0; i < p->ip_count; i++)
        ASSERT(table_pod_exists(t, buf_str("shop"), &p->ips[i]));
    table_remove(t, ".pods/shop", 1);
    for (size_t i = 0; i < p->ip_count; i++)
        ASSERT(!table_pod_exists(t, buf_str("shop"), &p->ips[i]));
    table_free(t);
    pod_free(p);
    pod_free(again);
}

static void check_selection(const struct svc_entry *e, const struct svc_port *port, enum select_at at)
{
    struct selection s;

    select_endpoints(e, port, 0, at, &(struct select_place){ "n1", "a" }, &s);
    ASSERT((s.verdict == SELECT_SERVE) == (s.used > 0));
    for (size_t i = 0; i < s.count; i++) {
        const struct selected *it = &s.items[i], *last = &s.items[i ? i - 1 : 0];
        ASSERT((it->why == SELECT_USED) == (i < s.used));
        ASSERT((it->why == SELECT_NO_PORT) == (it->port == 0));
        if (i > 0 && i != s.used) {
            int order = ip_cmp(&last->endpoint->addr, &it->endpoint->addr);
            ASSERT(order < 0 || (order == 0 && last->port < it->port));
        }
    }
    selection_done(&s);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static const char service[] =
        "{\"schema\":1,\"ports\":[{\"name\":\"http\",\"port\":80}],\"internalTrafficPolicy\":\"Local\"}";
    bool is_service = size > 0 && data[0] == 's', is_pod = size > 0 && data[0] == 'p';
    struct ip ip = { .family = 4, .b = { 10, 0, 0, 1 } };
    struct table_owner owner;

    if (size > 0)
        data++, size--;
    if (is_pod)
        check_pod(data, size);
    else if (is_service)
        check_service(data, size);
    else
        check_slice(data, size);
    struct svc_table *t = table_new();
    table_put(t, "shop/web", service, sizeof(service) - 1, 1);
    table_put(t, is_service ? "shop/web" : "shop/web/web-1", data, size, 1);
    const struct svc_entry *e = table_service(t, buf_str("shop"), buf_str("web"));
    for (size_t i = 0; e && i < e->svc->port_count; i++) {
        check_selection(e, &e->svc->ports[i], SELECT_AT_MAP);
        check_selection(e, &e->svc->ports[i], SELECT_AT_CLUSTER_IP);
    }
    ASSERT(table_unexposed_count(t) <= 1); /* builds the view from outside, which parses the annotation */
    table_check(t);
    (void)table_reverse(t, &ip, &owner, 1);
    table_remove(t, "shop/web", 1);
    table_check(t);
    ASSERT(!table_reverse_prefix(t, 4, ip.b, 0));
    table_free(t);
    return 0;
}
