/* pages.c - serves the embedded files: the web application and the OpenAPI document. */
#include "console_internal.h"

#include <libdeflate.h>

#include "base/str.h"
#include "embedded.h"

static const struct {
    const char *suffix, *type;
} asset_types[] = {
    { ".html", "text/html; charset=utf-8" },
    { ".js", "text/javascript; charset=utf-8" },
    { ".css", "text/css; charset=utf-8" },
    { ".svg", "image/svg+xml" },
};

static const struct embedded_file *embedded_find(const char *name)
{
    for (const struct embedded_file *file = embedded_files; file->name; file++)
        if (strcmp(file->name, name) == 0)
            return file;
    return NULL;
}

static const char *asset_type(const char *name)
{
    for (size_t i = 0; i < ARRAY_LEN(asset_types); i++)
        if (str_has_suffix(name, asset_types[i].suffix))
            return asset_types[i].type;
    return NULL;
}

static struct http_blob *asset_compress(struct buf plain)
{
    struct libdeflate_compressor *compressor = libdeflate_alloc_compressor(6);

    if (!compressor)
        abort(); /* no memory */
    size_t room = libdeflate_gzip_compress_bound(compressor, plain.n);
    uint8_t *packed = x_malloc(room);
    struct http_blob *blob =
        http_blob_new(buf_of(packed, libdeflate_gzip_compress(compressor, plain.p, plain.n, packed, room)));
    free(packed);
    libdeflate_free_compressor(compressor);
    return blob;
}

void page_redirect(struct api_request *r)
{
    api_add_header(r, "Location", "/ui/");
    api_reply_empty(r, 302);
}

/* Every path that names no file is a view of the application. */
void page_asset(struct api_request *r)
{
    const char *name = strcmp(r->path, "/favicon.ico") == 0 ? "icon.svg" : api_rest(r) + 1;
    const struct embedded_file *file = asset_type(name) ? embedded_find(name) : NULL;

    if (!file)
        file = embedded_find("index.html");
    if (!file) {
        api_fail(r, 404, "no_route", "this build has no web console; the API is at /v1/");
        return;
    }
    bool gzip = syntax_accepts_gzip(api_header(r, "Accept-Encoding"));
    const char *etag = arena_printf(&r->arena, "\"%s%s\"", file->digest, gzip ? "-gzip" : "");
    r->cacheable = true;
    api_add_header(r, "ETag", etag);
    api_add_header(r, "Vary", "Accept-Encoding");
    if (syntax_etag_matches(api_header(r, "If-None-Match"), etag)) {
        api_reply_empty(r, 304);
        return;
    }
    if (gzip)
        api_add_header(r, "Content-Encoding", "gzip");
    struct http_blob **shared = &r->console->assets[2 * (file - embedded_files) + gzip];
    if (!*shared)
        *shared = gzip ? asset_compress(file->plain) : http_blob_new(file->plain);
    api_reply_blob(r, 200, asset_type(file->name), *shared);
}

static json_t *openapi_part(const char *name)
{
    const struct embedded_file *file = embedded_find(name);

    ASSERT(file);
    json_t *part = json_loadb((const char *)file->plain.p, file->plain.n, 0, NULL);
    ASSERT(part);
    return part;
}

void page_openapi(struct api_request *r)
{
    struct console *c = r->console;

    if (!c->openapi) {
        json_t *document = openapi_part("core.json"), *views = openapi_part("views.json");
        json_object_update_recursive(document, views);
        json_decref(views);
        c->openapi = request_json_blob(document);
    }
    api_reply_blob(r, 200, JSON_TYPE, c->openapi);
}

static size_t pages_blob_count(void)
{
    size_t files = 0;

    while (embedded_files[files].name)
        files++;
    return 2 * files;
}

void pages_open(struct console *c)
{
    c->assets = x_calloc(pages_blob_count(), sizeof(struct http_blob *));
}

void pages_close(struct console *c)
{
    for (size_t i = 0; c->assets && i < pages_blob_count(); i++)
        http_blob_unref(c->assets[i]);
    free((void *)c->assets);
    http_blob_unref(c->openapi);
}
