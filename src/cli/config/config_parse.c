/* config_parse.c - turns the text of a configuration into keys and values; see config_format.h. */
#include <stdio.h>

#include "base/map.h"
#include "base/properties.h"
#include "base/utf8.h"
#include "config_document.h"
#include "config_names.h"
#include "config_format.h"
#include "recipes/release.h"
#include "recipes/subtrees.h"

/* Values in the order of the file. They are sorted once, at the end. */
struct collector {
    struct strmap found; /* json_t strings by key */
    size_t key_bytes, value_bytes, nodes;
    struct config_profiles *profiles;
    const struct config_documents *documents; /* NULL: properties */
    bool several;                             /* documents, which makes it a file of Spring Boot */
    uint32_t line;                            /* of what is being read */
    struct failure *why;
};

static void collector_free_value(void *value)
{
    json_decref(value);
}

/* A repeated key takes the later value. The limit is that of reading, since release_plan lets a configuration that is
 * above its own limit shrink. */
static int collector_add(struct collector *c, const char *key, json_t *value)
{
    struct buf text = buf_of(json_string_value(value), json_string_length(value));

    if (!*key)
        return failure_set(c->why, RC_MALFORMED, "a value has an empty name");
    c->value_bytes += text.n;
    if (c->value_bytes > CONFIG_FILE_MAX)
        return failure_set(c->why, RC_TOOBIG, "the values expand to more than %zu MiB", CONFIG_FILE_MAX >> 20);
    if (memchr(text.p, 0, text.n) || !utf8_valid(text))
        return failure_set(c->why, RC_MALFORMED, "the value of %s has a NUL or an unpaired surrogate", key);
    if (c->several && text.n > 0 && config_is_condition(key))
        return config_profiles_select(c->profiles, key, json_string_value(value), c->line, c->why);
    json_t *earlier = strmap_set_s(&c->found, key, json_incref(value));
    c->key_bytes += earlier ? 0 : strlen(key);
    json_decref(earlier);
    if (c->key_bytes > RELEASE_ASK_MAX)
        return failure_set(c->why, RC_TOOBIG, "the keys have more than %d bytes in all", RELEASE_ASK_MAX);
    return c->found.len > SUBTREES_ZNODES_MAX ? release_too_many_keys(c->why) : 0;
}

static int collector_compare(const void *a, const void *b)
{
    return strcmp(((const struct strmap_slot *)a)->key, ((const struct strmap_slot *)b)->key);
}

/* ret may be NULL. */
static void collector_finish(struct collector *c, struct values *ret)
{
    struct VEC(struct strmap_slot) sorted = { 0 };

    STRMAP_EACH(slot, &c->found)
    {
        VEC_PUSH(&sorted, *slot);
    }
    if (ret && sorted.len > 0) {
        qsort(sorted.items, sorted.len, sizeof(*sorted.items), collector_compare);
        for (size_t i = 0; i < sorted.len; i++)
            values_put_text(ret, sorted.items[i].key, json_string_value(sorted.items[i].value),
                            json_string_length(sorted.items[i].value));
    }
    VEC_DONE(&sorted);
    strmap_done(&c->found, collector_free_value);
}

static int collector_end_document(struct collector *c, uint32_t first_line)
{
    struct values document = { 0 };

    c->line = first_line;
    collector_finish(c, c->several ? &document : &c->profiles->common);
    c->found = (struct strmap){ 0 };
    int rc = c->several ? config_profiles_add(c->profiles, &document, c->why) : 0;
    values_done(&document);
    return rc;
}

static int refuse_slash(const struct collector *c, const char *name)
{
    return failure_set(c->why, RC_MALFORMED,
                       "the name %s has a slash, which Spring would read back from ZooKeeper as a dot; rename it",
                       name);
}

/* ---- YAML and JSON ---- */

/* Outside of brackets, a slash is a short form of nested maps, which Spring Boot does not have. */
static bool has_slash_in_brackets(const char *name)
{
    bool inside = false;

    for (; *name && !(inside && *name == '/'); name++)
        inside = *name == '[' || (inside && *name != ']');
    return *name != '\0';
}

static int flatten(struct collector *c, struct wr *key, json_t *node, size_t depth);

static int flatten_map(struct collector *c, struct wr *key, json_t *map, size_t depth) // NOLINT(misc-no-recursion)
{
    const size_t len = key->n;
    int rc = 0;

    for (void *at = json_object_iter(map); at && rc == 0; at = json_object_iter_next(map, at)) {
        const char *name = json_object_iter_key(at);
        c->nodes += strlen(name) / 100; /* aliases may repeat a long name that leads to no value */
        if (len > 0 && *name)
            wr_u8(key, '/');
        wr_text(key, name);
        c->line = config_documents_line(c->documents, json_object_iter_value(at));
        bool bad_slash = c->several ? strchr(name, '/') != NULL : has_slash_in_brackets(name);
        rc = bad_slash ? refuse_slash(c, name) : flatten(c, key, json_object_iter_value(at), depth + 1);
        key->n = len;
    }
    return rc;
}

static int flatten_list(struct collector *c, struct wr *key, json_t *list, size_t depth) // NOLINT(misc-no-recursion)
{
    const size_t len = key->n;
    int rc = 0;

    if (json_array_size(list) == 0) { /* empty text, as in Spring: it replaces a longer list */
        json_t *empty = json_string("");
        rc = flatten(c, key, empty, depth);
        json_decref(empty);
    }
    for (size_t i = 0; i < json_array_size(list) && rc == 0; i++) {
        wr_printf(key, "[%zu]", i);
        rc = flatten(c, key, json_array_get(list, i), depth + 1);
        key->n = len;
    }
    return rc;
}

static int flatten(struct collector *c, struct wr *key, json_t *node, size_t depth) // NOLINT(misc-no-recursion)
{
    if (++c->nodes > CONFIG_NODES_MAX || depth > CONFIG_DEPTH_MAX)
        return failure_set(c->why, RC_TOOBIG, "the document expands to more than %d nodes or %d levels",
                           CONFIG_NODES_MAX, CONFIG_DEPTH_MAX);
    if (json_is_object(node))
        return flatten_map(c, key, node, depth);
    if (json_is_array(node))
        return flatten_list(c, key, node, depth);
    if (strmap_get_s(&c->found, wr_cstr(key)))
        return failure_set(c->why, RC_MALFORMED, "duplicate key %s", wr_cstr(key));
    return collector_add(c, wr_cstr(key), node);
}

static int parse_document(struct collector *c, struct buf text, bool json)
{
    struct wr key = wr_init(0);
    struct config_documents all = { 0 };
    int rc = json ? config_document_json(text, &all, c->why) : config_document_yaml(text, &all, c->why);

    c->documents = &all;
    c->several = all.maps.len > 1;
    for (size_t i = 0; i < all.maps.len && rc == 0; i++) {
        rc = flatten(c, &key, all.maps.items[i], 0);
        if (rc == 0)
            rc = collector_end_document(c, config_documents_line(&all, all.maps.items[i]));
        if (rc < 0 && c->several && c->why)
            failure_set(c->why, rc, "line %u: %s", c->line, c->why->text);
    }
    c->documents = NULL;
    config_documents_done(&all);
    wr_done(&key);
    return rc;
}

/* ---- properties ---- */

/* Whether the comments in p[0..end) hold "#---" or "!---", which begins another document in Spring Boot 2.4 and later
 * unless the line before or after it is a comment of the same kind. */
static bool has_document_separator(const char *p, const char *end)
{
    char before = '\0';

    while (p < end) {
        const char *newline = memchr(p, '\n', (size_t)(end - p));
        const char *next = newline ? newline + 1 : end;
        const char *last = next;
        while (last > p && strchr(" \t\f\r\n", last[-1]))
            last--;
        if (last - p == 4 && memcmp(p + 1, "---", 3) == 0 && (*p == '#' || *p == '!') && before != *p &&
            (next == end || *next != *p))
            return true;
        before = *p;
        p = next;
    }
    return false;
}

static int take_property(struct collector *c, struct properties *in)
{
    const char *name = wr_cstr(&in->key);

    if (strlen(name) != in->key.n || !utf8_valid(buf_str(name)))
        return failure_set(c->why, RC_MALFORMED, "a name has a NUL or an unpaired surrogate");
    if (strchr(name, '/'))
        return refuse_slash(c, name);
    char *key = x_strdup(name);
    for (char *dot = strchr(key, '.'); dot; dot = strchr(dot, '.'))
        *dot = '/';
    const char *text = wr_cstr(&in->value);
    json_t *value = json_stringn_nocheck(text, in->value.n);
    int rc = collector_add(c, key, value);
    json_decref(value);
    free(key);
    return rc;
}

static bool has_several_documents(struct buf text)
{
    struct properties in = properties_init((const char *)text.p, text.n);
    bool several = false;

    for (const char *comments = NULL; !several && properties_next(&in) > 0; comments = in.p)
        several = comments && has_document_separator(comments, in.raw);
    properties_done(&in);
    return several;
}

static int parse_properties(struct collector *c, struct buf text)
{
    struct properties in = properties_init((const char *)text.p, text.n);
    uint32_t first_line = 0; /* of the document; 0: it has no property yet */
    int rc = 0;

    in.keep_blanks = true;
    c->several = has_several_documents(text);
    while (rc == 0) {
        const char *comments = in.p;
        int more = properties_next(&in);
        if (first_line && (more == 0 || (more > 0 && has_document_separator(comments, in.raw)))) {
            rc = collector_end_document(c, first_line);
            first_line = 0;
        }
        if (more == 0 || rc < 0)
            break;
        c->line = (uint32_t)in.key_line;
        first_line = first_line ? first_line : c->line;
        if (more < 0)
            rc = failure_set(c->why, RC_MALFORMED, "\\u needs four hexadecimal digits; write a backslash as \\\\");
        else
            rc = take_property(c, &in);
    }
    if (rc < 0 && c->why)
        failure_set(c->why, rc, "line %u: %s", c->line, c->why->text);
    properties_done(&in);
    return rc;
}

static void match_keys(struct values *l, const struct values *known, bool keep_exact)
{
    struct strmap keys = { 0 }; /* known values by their property name */
    struct collector matched = { 0 };

    for (size_t i = known->len; i-- > 0;) {
        char *name = value_property_name(known->items[i].key);
        if (!known->items[i].inner)
            strmap_set_s(&keys, name, &known->items[i]);
        free(name);
    }
    for (size_t i = 0; i < l->len; i++) {
        const struct value *v = &l->items[i];
        char *name = value_property_name(v->key);
        const struct value *same = strmap_get_s(&keys, name);
        if (same && keep_exact &&
            (values_find(known, v->key) || values_find(l, same->key) || strmap_get_s(&matched.found, same->key)))
            same = NULL; /* two spellings in one file stay two keys, for release_plan to refuse */
        if (same && keep_exact && !same->secret && config_is_protected(known, v->key))
            same = NULL; /* also refused: the stored key would expose the value */
        strmap_set_s(&matched.found, same ? same->key : v->key, json_stringn_nocheck((const char *)v->data, v->len));
        free(name);
    }
    strmap_done(&keys, NULL);
    values_done(l);
    collector_finish(&matched, l);
}

void config_match_properties(struct values *l, const struct values *known)
{
    match_keys(l, known, false);
}

void config_match_keys(struct values *l, const struct values *known)
{
    match_keys(l, known, true);
}

int config_parse_profiles(struct buf text, enum config_format format, struct config_profiles *ret, struct failure *why)
{
    struct collector c = { .profiles = ret, .why = why };

    ASSERT(format <= CONFIG_PROPERTIES);
    int rc = format == CONFIG_PROPERTIES ? parse_properties(&c, text) : parse_document(&c, text, format == CONFIG_JSON);
    collector_finish(&c, NULL);
    return rc;
}

int config_parse(const char *text, size_t n, enum config_format format, struct values *ret, struct failure *why)
{
    struct config_profiles all = { 0 };
    int rc = config_parse_profiles(buf_of(text, n), format, &all, why);

    if (rc == 0 && all.named.len > 0)
        rc = failure_set(why, RC_MALFORMED,
                         "line %u: only 'quoll config import' reads a document for a profile; its --dry-run shows the "
                         "differences",
                         all.named.items[0].line);
    if (rc == 0) {
        *ret = all.common;
        all.common = (struct values){ 0 };
    }
    config_profiles_done(&all);
    return rc;
}
