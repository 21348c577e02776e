/* services_page.c - Services over HTTP: /v1/services and /v1/services/NAME, the answers of `quoll services` and
 * `quoll resolve`. */
#include <string.h>

#include "admin.h"
#include "discovery/resolve.h"

/* ?output=FORMAT, as --output; JSON if it is not said. */
static bool choose_format(const struct http_request *req, struct http_response *res, enum list_format *ret)
{
    const char *text = req->query(req, "output");

    if (list_format_parse(text ? text : "json", ret) < 0) {
        admin_refuse(res, 400, "invalid output: expected table, json, plain or env");
        return false;
    }
    if (*ret == LIST_JSON)
        res->content_type = "application/json";
    return true;
}

static bool asks_for(const struct http_request *req, const char *what)
{
    const char *value = req->query(req, what);

    return value && strcmp(value, "true") == 0;
}

static void answer_all(const struct svc_table *t, const struct http_request *req, struct http_response *res)
{
    enum list_format format;

    if (!table_synced(t))
        admin_refuse(res, 503, table_why_incomplete(t));
    else if (choose_format(req, res, &format))
        services_format(t, NULL, format, &res->body);
}

static void answer_one(const struct parts *p, const char *name, const struct http_request *req,
                       struct http_response *res)
{
    const struct resolve_query q = {
        .name = name,
        .zones = (const char *const *)p->zones->items,
        .zone_count = p->zones->len,
        .endpoints = asks_for(req, "endpoints"),
        .outside = asks_for(req, "outside"),
    };
    struct resolve_result found;
    struct failure why = { "" };
    enum list_format format;

    if (!choose_format(req, res, &format))
        return;
    int rc = resolve(p->table, &q, &found, &why);
    if (rc < 0) {
        admin_refuse(res, rc == RC_NOTFOUND ? 404 : rc == RC_UNAVAIL ? 503 : 400, why.text);
        return;
    }
    resolve_format(&found, format, &res->body);
    resolve_done(&found);
}

void page_services(void *data, const struct http_request *req, struct http_response *res)
{
    const struct parts *p = data;
    const char *name = req->path + strlen(SERVICES_URL);

    if (!p->table)
        admin_refuse(res, 404, "this process does not read the registry: query quoll dns, quoll proxy or quoll up");
    else if (name[0] == '/' && name[1])
        answer_one(p, name + 1, req, res);
    else if (!name[0] || name[0] == '/')
        answer_all(p->table, req, res);
    else
        admin_refuse(res, 404, "no such page");
}
