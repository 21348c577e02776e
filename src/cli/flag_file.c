/* flag_file.c - parses the YAML file of --config.
 *
 * The tree is built from libyaml's events, since its own loader has no depth limit and looks up
 * anchors in quadratic time. An alias shares the node of its anchor and is never expanded.
 * Merge keys follow https://yaml.org/type/merge.html. */
#include "flag_file.h"

#include <yaml.h>

#include "base/textfile.h"
#include "base/yaml_guard.h"

enum flag_node_kind {
    NODE_TEXT,
    NODE_NULL,
    NODE_MERGE, /* a plain << */
    NODE_LIST,
    NODE_MAP,
    NODE_ALIAS,
    NODE_UNUSABLE, /* valid YAML that no flag can take; text says why */
};

struct flag_node {
    struct flag_node *next; /* in its list or map, where keys and values alternate */
    union {
        const char *text;
        struct flag_node *child; /* the first item, or the target of an alias */
    };
    unsigned line;
    uint8_t kind;
    bool anchored; /* it or something within it has an anchor */
    bool merged;
};

struct flag_parser {
    yaml_parser_t yaml;
    struct flag_file *file;
    struct strmap anchors;
    const char *name;
    struct failure *err;
};

static int flag_parser_fail(const struct flag_parser *p, size_t line, const char *cause)
{
    return failure_set(p->err, RC_MALFORMED, "invalid --config file %s:%zu: %s", p->name, line, cause);
}

/* ---- the tree ---- */

static int flag_parser_next(struct flag_parser *p, yaml_event_t *ret)
{
    if (yaml_parser_parse(&p->yaml, ret))
        return 0;
    return flag_parser_fail(p, p->yaml.problem_mark.line + 1, p->yaml.problem ? p->yaml.problem : "not YAML");
}

static bool spells_null(const char *text)
{
    return !*text || strcmp(text, "~") == 0 || strcmp(text, "null") == 0 || strcmp(text, "Null") == 0 ||
           strcmp(text, "NULL") == 0;
}

static bool tag_keeps_text(const char *tag)
{
    static const char *const tags[] = { "!", YAML_STR_TAG, YAML_INT_TAG, YAML_FLOAT_TAG, YAML_BOOL_TAG };

    for (size_t i = 0; i < ARRAY_LEN(tags); i++)
        if (strcmp(tag, tags[i]) == 0)
            return true;
    return false;
}

static void flag_node_set_scalar(struct flag_node *n, const yaml_event_t *ev, struct arena *arena)
{
    const char *text = (const char *)ev->data.scalar.value, *tag = (const char *)ev->data.scalar.tag;
    bool plain = !tag && ev->data.scalar.style == YAML_PLAIN_SCALAR_STYLE;

    n->kind = NODE_TEXT;
    n->text = arena_strdup(arena, buf_of(text, ev->data.scalar.length));
    if (plain ? spells_null(text) : tag && strcmp(tag, YAML_NULL_TAG) == 0) {
        n->kind = NODE_NULL;
    } else if (plain ? strcmp(text, "<<") == 0 : tag && strcmp(tag, "tag:yaml.org,2002:merge") == 0) {
        n->kind = NODE_MERGE;
    } else if (tag && !tag_keeps_text(tag)) {
        n->kind = NODE_UNUSABLE;
        n->text = "YAML tags such as !env or !!binary are not supported";
    } else if (strlen(text) != ev->data.scalar.length) {
        n->kind = NODE_UNUSABLE;
        n->text = "the value contains a NUL character";
    }
}

static int flag_node_read(struct flag_parser *p, unsigned depth, struct flag_node **ret);

/* NOLINTNEXTLINE(misc-no-recursion): FLAG_FILE_DEPTH_MAX limits it */
static int flag_node_read_items(struct flag_parser *p, struct flag_node *n, unsigned depth)
{
    if (depth >= FLAG_FILE_DEPTH_MAX)
        return flag_parser_fail(p, n->line, "nested deeper than the limit of 32 levels");
    for (struct flag_node **end = &n->child;; end = &(*end)->next) {
        int rc = flag_node_read(p, depth + 1, end);
        if (rc < 0 || !*end)
            return rc;
        n->anchored = n->anchored || (*end)->anchored;
    }
}

/* Reads the next node. *ret is NULL at the end of a list, a map or a document. */
/* NOLINTNEXTLINE(misc-no-recursion): FLAG_FILE_DEPTH_MAX limits it */
static int flag_node_read(struct flag_parser *p, unsigned depth, struct flag_node **ret)
{
    const yaml_char_t *anchor = NULL;
    yaml_event_t ev;
    int rc = flag_parser_next(p, &ev);

    *ret = NULL;
    if (rc < 0)
        return rc;
    struct flag_node n = { .line = (unsigned)ev.start_mark.line + 1 };
    if (ev.type == YAML_SCALAR_EVENT) {
        anchor = ev.data.scalar.anchor;
        flag_node_set_scalar(&n, &ev, &p->file->arena);
    } else if (ev.type == YAML_SEQUENCE_START_EVENT || ev.type == YAML_MAPPING_START_EVENT) {
        n.kind = ev.type == YAML_SEQUENCE_START_EVENT ? NODE_LIST : NODE_MAP;
        anchor = n.kind == NODE_LIST ? ev.data.sequence_start.anchor : ev.data.mapping_start.anchor;
        rc = flag_node_read_items(p, &n, depth);
    } else if (ev.type == YAML_ALIAS_EVENT) {
        n.kind = NODE_ALIAS;
        n.child = strmap_get_s(&p->anchors, (const char *)ev.data.alias.anchor);
        if (!n.child)
            rc = flag_parser_fail(p, n.line, "an alias must follow the complete value of its anchor");
    } else {
        yaml_event_delete(&ev);
        return 0;
    }
    n.anchored = n.anchored || anchor;
    *ret = arena_memdup(&p->file->arena, &n, sizeof(n));
    if (anchor) /* only now, so that no node contains itself */
        strmap_set_s(&p->anchors, (const char *)anchor, *ret);
    yaml_event_delete(&ev);
    return rc;
}

/* Reads all documents. *ret is the only one that is not empty, or NULL. */
static int flag_parser_root(struct flag_parser *p, struct flag_node **ret)
{
    for (;;) {
        struct flag_node *root = NULL;
        yaml_event_t ev;
        int rc = flag_parser_next(p, &ev);

        if (rc < 0)
            return rc;
        yaml_event_type_t type = ev.type;
        yaml_event_delete(&ev);
        if (type == YAML_STREAM_END_EVENT)
            return 0;
        rc = type == YAML_DOCUMENT_START_EVENT ? flag_node_read(p, 0, &root) : 0;
        if (rc < 0)
            return rc;
        if (!root || root->kind == NODE_NULL)
            continue;
        if (*ret)
            return flag_parser_fail(p, root->line, "a second YAML document; remove the '---' and join the documents");
        if (root->kind != NODE_MAP)
            return flag_parser_fail(p, root->line, "expected a map of flag names, such as 'zk: zk1:2181'");
        *ret = root;
    }
}

/* ---- keys ---- */

static struct flag_node *flag_node_target(const struct flag_node *n)
{
    return n->kind == NODE_ALIAS ? n->child : (struct flag_node *)(uintptr_t)n;
}

static void flag_file_add(struct flag_file *file, const struct flag_node *map, const struct flag_node *key)
{
    const char *name = key->text;
    struct flag_file_entry *e = strmap_get_s(&file->by_key, name);

    if (e && e->map != map) /* a map's own keys and earlier merges take precedence */
        return;
    if (!e) {
        e = arena_calloc(&file->arena, 1, sizeof(*e));
        strmap_set_s(&file->by_key, name, e);
        VEC_PUSH(&file->entries, e);
    }
    *e = (struct flag_file_entry){ .key = name,
                                   .line = key->line,
                                   .earlier_line = e->line,
                                   .anchored = key->next->anchored,
                                   .value = flag_node_target(key->next),
                                   .map = map };
}

/* Adds the keys of a map, or of each map in a list, and then those that they merge. */
/* NOLINTNEXTLINE(misc-no-recursion): FLAG_FILE_DEPTH_MAX limits it */
static int flag_parser_merge(struct flag_parser *p, const struct flag_node *source, unsigned depth)
{
    struct flag_node *n = flag_node_target(source);
    int rc = 0;

    if (n->kind != NODE_MAP && n->kind != NODE_LIST)
        return flag_parser_fail(p, source->line, "the merge key << needs a map or a list of maps");
    if (depth > FLAG_FILE_DEPTH_MAX)
        return flag_parser_fail(p, source->line, "merge keys nested deeper than the limit of 32 levels");
    if (n->merged) /* it has nothing new to add */
        return 0;
    n->merged = true;
    if (n->kind == NODE_LIST) {
        for (const struct flag_node *item = n->child; item && rc == 0; item = item->next)
            rc = flag_parser_merge(p, item, depth + 1);
        return rc;
    }
    for (const struct flag_node *key = n->child; key; key = key->next->next) {
        if (key->kind == NODE_TEXT || key->kind == NODE_NULL)
            flag_file_add(p->file, n, key);
        else if (key->kind != NODE_MERGE)
            return flag_parser_fail(p, key->line, "expected a flag name as the key");
    }
    for (const struct flag_node *key = n->child; key && rc == 0; key = key->next->next)
        if (key->kind == NODE_MERGE)
            rc = flag_parser_merge(p, key->next, depth + 1);
    return rc;
}

int flag_file_parse(const char *name, struct buf text, struct flag_file *file, struct failure *err)
{
    struct flag_parser p = { .file = file, .name = name, .err = err };
    struct flag_node *root = NULL;
    size_t tag_line = yaml_guard_refused_line(text);

    if (tag_line > 0)
        return flag_parser_fail(&p, tag_line, YAML_GUARD_MESSAGE);
    if (!yaml_parser_initialize(&p.yaml))
        abort(); /* out of memory */
    yaml_parser_set_input_string(&p.yaml, text.n ? text.p : (const uint8_t *)"", text.n);
    int rc = flag_parser_root(&p, &root);
    if (rc == 0 && root)
        rc = flag_parser_merge(&p, root, 0);
    strmap_done(&p.anchors, NULL);
    yaml_parser_delete(&p.yaml);
    return rc;
}

int flag_file_read(const char *path, struct flag_file *file, struct failure *err)
{
    struct textfile in;
    int rc = textfile_read("--config file", path, FLAG_FILE_MAX, 0, &in, err);

    if (rc < 0)
        return rc;
    rc = flag_file_parse(path, buf_of(in.text, in.len), file, err);
    free(in.text);
    return rc;
}

void flag_file_done(struct flag_file *file)
{
    VEC_DONE(&file->entries);
    strmap_done(&file->by_key, NULL);
    arena_done(&file->arena);
}

/* ---- values ---- */

const struct flag_file_entry *flag_file_find(const struct flag_file *file, const char *key)
{
    return strmap_get_s(&file->by_key, key);
}

static int flag_node_append(const struct flag_node *n, size_t *total, struct flag_file_items *ret, struct failure *err)
{
    if (n->kind == NODE_UNUSABLE)
        return failure_set(err, RC_INVAL, "%s", n->text);
    if (n->kind == NODE_NULL)
        return failure_set(err, RC_INVAL, "the item on line %u is empty or null", n->line);
    if (n->kind == NODE_MAP)
        return failure_set(err, RC_INVAL, "expected text, found a map on line %u; quote text that contains ': '",
                           n->line);
    if (n->kind == NODE_LIST)
        return failure_set(err, RC_INVAL, "expected one value, found a list on line %u", n->line);
    *total += strlen(n->text);
    if (*total > FLAG_FILE_MAX)
        return failure_set(err, RC_INVAL, "aliases expand to more than the limit of %d MiB", FLAG_FILE_MAX >> 20);
    VEC_PUSH(ret, ((struct flag_file_value){ n->text, n->line }));
    return 0;
}

int flag_file_values(const struct flag_file_entry *e, bool may_be_list, struct flag_file_items *ret,
                     struct failure *err)
{
    size_t total = 0;
    int rc = 0;

    if (e->value->kind == NODE_NULL)
        return 0;
    if (e->value->kind != NODE_LIST || !may_be_list)
        return flag_node_append(e->value, &total, ret, err);
    for (const struct flag_node *item = e->value->child; item && rc == 0; item = item->next)
        rc = flag_node_append(flag_node_target(item), &total, ret, err);
    return rc;
}
