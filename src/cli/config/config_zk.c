/* config_zk.c - see config_zk.h. */
#include "config_zk.h"

#include <stdio.h>

#include "base/json_writer.h"
#include "base/str.h"
#include "recipes/subtrees.h"

int config_check_root(const char *root)
{
    int code = zk_check_path(root);
    return code == EXIT_OK && root[1] == 0
               ? complain(EXIT_USAGE, "/: the znode of one configuration is expected, as /config/orders")
               : code;
}

int config_read_file(const char *file, const struct values *known, struct values *ret)
{
    enum config_format format = (enum config_format)MAX(config_format_of(file), CONFIG_YAML);
    struct values found = { 0 };
    struct failure why = { "" };
    uint8_t *text;
    size_t len;

    char *arg = strcmp(file, "-") == 0 ? x_strdup(file) : x_asprintf("@%s", file);
    int code = zk_value(arg, &text, &len);
    free(arg);
    if (code != EXIT_OK)
        return code;
    if (config_parse((const char *)text, len, format, known, &found, &why) < 0)
        code = complain(EXIT_USAGE, "%s: %s", file, why.text);
    else if (found.len == 0) /* as when the program that should have written it has failed */
        code = complain(EXIT_USAGE, "%s: no values in it", file);
    values_add(ret, &found);
    values_done(&found);
    free(text);
    return code;
}

/* ---- reading ---- */

struct config_answer {
    bool done;
    int err;
    char *path;
    struct values *values;
};

static void on_trees(int err, const char *path, struct values *values, void *data)
{
    struct config_answer *a = data;

    a->done = true;
    a->err = err;
    a->path = x_strdup(path);
    *a->values = *values;
}

int config_read_trees(struct zk *z, const char *const *roots, size_t count, struct values *ret)
{
    struct config_answer a = { .values = ret };
    int code = EXIT_OK;

    subtrees_read(z->client, roots, count, NULL, NULL, on_trees, &a);
    if (!zk_await(z, &a.done)) {
        code = zk_complain(z, QUOLL_OPERATION_TIMEOUT, roots[0]);
    } else if (a.err == QUOLL_BAD_ARGUMENTS) {
        code = complain(EXIT_FAILED, "%s: %s", roots[0], subtrees_too_large);
    } else if (a.err) {
        code = zk_complain(z, a.err, a.path ? a.path : roots[0]);
    } else {
        zk_heard(z);
    }
    free(a.path);
    return code;
}

static int read_head(struct zk *z, const char *root, struct release_state *ret)
{
    char *path = release_head_path(root);
    struct zk_result a = { 0 };
    int err = zk_wait(z, quoll_get(z->client, path, NULL, NULL, zk_answer, &a), &a);
    int code = EXIT_OK;

    ret->head_version = err == QUOLL_NO_NODE ? -1 : a.stat.version;
    if (err && err != QUOLL_NO_NODE)
        code = zk_complain(z, err, path);
    else if (a.data_len > 0 && release_read_head(buf_of(a.data, a.data_len), &ret->last) < 0)
        code = complain(EXIT_FAILED, "%s: does not say which release is the last one", path);
    zk_result_done(&a);
    free(path);
    return code;
}

static void on_acl(quoll_client *c, const struct quoll_result *res, void *data)
{
    struct config_answer *a = data;

    (void)c;
    a->done = true;
    a->err = res->err;
    if (res->err == 0)
        value_set_acls(a->values, &a->values->items[0], res->acls, res->acl_count);
}

/* A root that is still to be made: it gets the ACL of what is above it. */
static int foresee_root(struct zk *z, const char *root, struct values *ret)
{
    static const struct quoll_acl open = { QUOLL_PERM_ALL, "world", "anyone" };
    struct config_answer a = { .values = ret, .err = QUOLL_NO_NODE };
    char *path = x_strdup(root);

    values_put(ret, &(struct value){ .key = "", .inner = true, .acls = &open, .acl_count = 1 });
    while (a.err == QUOLL_NO_NODE && path[1]) {
        char *slash = strrchr(path, '/');
        slash[slash == path] = 0;
        a.done = false;
        a.err = quoll_get_acl(z->client, path, on_acl, &a);
        if (a.err == 0 && !zk_await(z, &a.done))
            a.err = QUOLL_OPERATION_TIMEOUT;
    }
    int code = a.err == QUOLL_NO_NODE ? EXIT_OK : zk_complain(z, a.err, path);
    free(path);
    return code;
}

int config_read(struct zk *z, const char *root, struct release_state *ret)
{
    *ret = (struct release_state){ 0 };
    int code = read_head(z, root, ret);
    if (code != EXIT_OK)
        return code;
    char *trees[RELEASE_TREES];
    struct values all = { 0 };

    release_state_trees(ret, root, trees);
    code = config_read_trees(z, (const char *const *)trees, RELEASE_TREES, &all);
    release_state_take(ret, trees, &all);
    if (code == EXIT_OK && ret->values.len == 0)
        code = foresee_root(z, root, &ret->values);
    values_done(&all);
    for (size_t i = 0; i < RELEASE_TREES; i++)
        free(trees[i]);
    return code;
}

static int load_release(struct zk *z, const char *root, int64_t number, struct values *ret)
{
    char *path = release_path(root, number);
    struct values all = { 0 };
    int code = config_read_trees(z, (const char *const *)&path, 1, &all);

    if (code == EXIT_OK && all.len == 0)
        code = complain(EXIT_NOT_FOUND, "%s has no release %lld; 'quoll config log' shows those that it has", root,
                        (long long)number);
    else if (code == EXIT_OK && release_read_values(&all, path, ret) < 0)
        code = complain(EXIT_FAILED, "%s: cannot be read as a release", path);
    values_done(&all);
    free(path);
    return code;
}

int config_load(struct zk *z, const char *name, struct values *ret)
{
    const char *at = strrchr(name, '@');
    char *root = at ? x_strndup(name, (size_t)(at - name)) : x_strdup(name);
    struct values all = { 0 };
    int64_t number = 0;
    int code;

    if (at && str_to_i64(at + 1, 1, INT64_MAX, &number) < 0)
        code = complain(EXIT_USAGE, "%s: behind the @, the number of a release is expected", name);
    else
        code = config_check_root(root);
    if (code == EXIT_OK && at)
        code = load_release(z, root, number, ret);
    else if (code == EXIT_OK)
        code = config_read_trees(z, (const char *const *)&root, 1, &all);
    if (code == EXIT_OK && !at && all.len == 0)
        code = zk_complain(z, QUOLL_NO_NODE, root);
    values_add_below(ret, &all, root);
    values_done(&all);
    free(root);
    return code;
}

int config_get_all(struct zk *z, const struct strs *paths,
                   void (*fn)(const char *path, const struct zk_result *znode, void *data), void *data)
{
    struct zk_result *answers = x_calloc(paths->len + 1, sizeof(*answers));
    int code = EXIT_OK;

    for (size_t i = 0; i < paths->len; i++) {
        answers[i].err = quoll_get(z->client, paths->items[i], NULL, NULL, zk_answer, &answers[i]);
        answers[i].done = answers[i].err != 0;
    }
    for (size_t i = 0; i < paths->len && code == EXIT_OK; i++) {
        int err = zk_wait(z, 0, &answers[i]);
        if (err == 0)
            fn(paths->items[i], &answers[i], data);
        else if (err != QUOLL_NO_NODE)
            code = zk_complain(z, err, paths->items[i]);
    }
    if (code != EXIT_OK)
        zk_end_client(z); /* answers are still under way to what is freed here */
    for (size_t i = 0; i < paths->len; i++)
        zk_result_done(&answers[i]);
    free(answers);
    return code;
}

struct reading_notes {
    struct arena *memory;
    struct config_notes *notes;
};

static void add_note_of(const char *path, const struct zk_result *znode, void *data)
{
    const struct reading_notes *r = data;
    struct release_note note;

    if (release_read_note(buf_of(znode->data, znode->data_len), r->memory, &note) < 0)
        return;
    note.number = strtoll(strrchr(path, '/') + 1, NULL, 10);
    VEC_PUSH(r->notes, note);
}

int config_read_notes(struct zk *z, const char *root, int64_t from, int64_t to, struct arena *memory,
                      struct config_notes *ret)
{
    struct strs paths = { 0 };

    for (int64_t i = from; i <= to; i++)
        VEC_PUSH(&paths, release_path(root, i));
    int code = config_get_all(z, &paths, add_note_of, &(struct reading_notes){ memory, ret });
    strs_done(&paths);
    return code;
}

/* ---- differences ---- */

struct differences {
    struct wr text;
    size_t count;
};

static void add_side(struct wr *w, char sign, const struct value *v, bool secret)
{
    if (!v)
        return;
    wr_printf(w, "%c %s: ", sign, v->key);
    if (secret)
        wr_text(w, "(secret)");
    else
        json_quote(w, buf_of(v->data, v->len)); /* which keeps control characters from the terminal */
    wr_u8(w, '\n');
}

static void add_difference(const struct value *a, const struct value *b, void *data)
{
    struct differences *d = data;
    bool secret = (a && a->secret) || (b && b->secret);

    add_side(&d->text, '-', a, secret);
    add_side(&d->text, '+', b, secret);
    d->count++;
}

size_t config_print_differences(const struct values *before, const struct values *after)
{
    struct differences d = { 0 };

    values_compare(before, after, add_difference, &d);
    fwrite(d.text.p, 1, d.text.n, stdout);
    wr_done(&d.text);
    return d.count;
}
