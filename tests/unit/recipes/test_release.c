/* Releases: what they write, carried out in a small tree; what others do meanwhile; what is refused. */
#include "unit.h"

#include <stdio.h>

#include "recipes/release.h"

#define ROOT "/config/it"
#define LOG  "/quoll/config-log" ROOT

static const struct quoll_acl open_acl = { QUOLL_PERM_ALL, "world", "anyone" };
static const struct quoll_acl closed_acl = { QUOLL_PERM_ALL, "digest", "u:0123456789012345678901234567" };
static struct values tree; /* of all znodes, with whole paths */

static void put(struct values *l, const char *key, const char *text, const struct quoll_acl *acl)
{
    struct value v = { .key = key,
                       .data = (const uint8_t *)text,
                       .len = strlen(text),
                       .mzxid = 1,
                       .acls = acl,
                       .acl_count = acl ? 1 : 0 };
    values_put(l, &v);
}

static int start(void **state)
{
    (void)state;
    values_done(&tree);
    put(&tree, ROOT, "", &open_acl);
    return 0;
}

/* Each step has to be possible where it comes. */
static void carry_out(const struct release_plan *p)
{
    for (size_t i = 0; i < p->ops.len; i++) {
        const struct quoll_op *op = &p->ops.items[i];
        struct value *v = values_znode(&tree, op->path);
        struct value next = { .key = op->path, .data = op->value, .len = op->len, .mzxid = 1 };
        if (op->type == QUOLL_OP_CREATE) {
            assert_null(v);
            next.acls = op->acls;
            next.acl_count = op->acl_count;
            values_put(&tree, &next);
            continue;
        }
        assert_non_null(v);
        assert_true(op->version == v->version || (op->version == -1 && strstr(op->path, LOG "/")));
        if (op->type == QUOLL_OP_DELETE) {
            assert_true(v + 1 == tree.items + tree.len || strncmp(v[1].key, op->path, strlen(op->path)) != 0 ||
                        v[1].key[strlen(op->path)] != '/');
            values_remove(&tree, op->path);
            continue;
        }
        assert_int_equal(op->type, QUOLL_OP_SET);
        next.version = v->version + 1;
        next.acls = v->acls;
        next.acl_count = v->acl_count;
        values_put(&tree, &next);
    }
}

/* As snapshots have it. */
static void mark_inner(struct values *l)
{
    for (size_t i = 0; i < l->len; i++) {
        size_t n = strlen(l->items[i].key);
        l->items[i].inner = false;
        for (size_t k = i + 1; k < l->len && l->items[i].len == 0 && strncmp(l->items[k].key, l->items[i].key, n) == 0;
             k++)
            l->items[i].inner |= l->items[k].key[n] == '/';
    }
}

static struct release_state look(void)
{
    struct release_state s = { .head_version = -1 };
    const struct value *head = values_znode(&tree, LOG);

    mark_inner(&tree);
    if (head) {
        s.head_version = head->version;
        assert_int_equal(release_read_head(buf_of(head->data, head->len), &s.last), 0);
        char *path = release_path(ROOT, s.last);
        assert_int_equal(release_read_values(&tree, path, &s.released), 0);
        free(path);
    }
    values_add_below(&s.values, &tree, ROOT);
    return s;
}

static int release(const struct values *wanted, struct failure *why)
{
    struct release_state now = look();
    struct release_plan p;
    int rc = release_plan(&now, wanted, ROOT, &(struct release_note){ .by = "me", .op = "put" }, &p, why);

    if (rc == 0)
        carry_out(&p);
    release_plan_done(&p);
    release_state_done(&now);
    return rc;
}

static struct values now_values(void)
{
    struct release_state now = look();
    struct values l = { 0 };

    for (size_t i = 0; i < now.values.len; i++)
        if (!now.values.items[i].inner)
            values_put(&l, &now.values.items[i]);
    release_state_done(&now);
    return l;
}

static void assert_released(int64_t number, const char *const *pairs)
{
    struct values l = { 0 };
    char *path = release_path(ROOT, number);
    size_t n = 0;

    assert_int_equal(release_read_values(&tree, path, &l), 0);
    for (; pairs[2 * n]; n++)
        assert_string_equal(values_find(&l, pairs[2 * n])->data, pairs[2 * n + 1]);
    assert_int_equal(l.len, n);
    values_done(&l);
    free(path);
}

static void test_releases(void **state)
{
    struct values wanted = { 0 };
    struct failure why;

    (void)state;
    put(&wanted, "a", "1", NULL);
    put(&wanted, "b/c", "2", NULL);
    assert_int_equal(release(&wanted, &why), 0);
    assert_string_equal(values_znode(&tree, ROOT "/b/c")->data, "2");
    assert_released(1, (const char *[]){ "a", "1", "b/c", "2", NULL });

    values_remove(&wanted, "b/c"); /* and b, which was only there for it */
    put(&wanted, "a/x", "3", NULL);
    put(&wanted, "a-b", "4", NULL);
    assert_int_equal(release(&wanted, &why), 0);
    assert_null(values_znode(&tree, ROOT "/b"));
    assert_released(2, (const char *[]){ "a", "1", "a/x", "3", "a-b", "4", NULL });

    values_remove(&wanted, "a"); /* its znode stays for a/x */
    assert_int_equal(release(&wanted, &why), 0);
    assert_string_equal(values_znode(&tree, ROOT "/a")->data, "");
    assert_null(values_znode(&tree, LOG "/0000000004"));
    assert_int_equal(release(&wanted, &why), 0); /* nothing to do */
    assert_null(values_znode(&tree, LOG "/0000000004"));
    values_done(&wanted);
}

/* What was never released can come back: values that were there before, and bytes. */
static void test_found(void **state)
{
    struct values wanted;
    struct failure why;

    (void)state;
    put(&tree, ROOT "/old", "\xff\x01", &open_acl);
    wanted = now_values();
    put(&wanted, "old", "new", NULL);
    assert_int_equal(release(&wanted, &why), 0);
    assert_released(1, (const char *[]){ "old", "\xff\x01", NULL });
    assert_released(2, (const char *[]){ "old", "new", NULL });

    put(&tree, ROOT "/old", "by hand", &open_acl);
    assert_int_equal(release(&(struct values){ 0 }, &why), 0);
    assert_released(3, (const char *[]){ "old", "by hand", NULL });
    assert_released(4, (const char *[]){ NULL });
    values_done(&wanted);
}

/* Row 58: the record of a secret is as secret. */
static void test_acls(void **state)
{
    struct values wanted;
    struct failure why;

    (void)state;
    put(&tree, ROOT "/secret", "", &closed_acl);
    put(&tree, ROOT "/secret/one", "x", &closed_acl);
    wanted = now_values();
    put(&wanted, "open", "1", NULL);
    put(&wanted, "secret/two", "y", NULL);
    assert_int_equal(release(&wanted, &why), 0);
    assert_true(values_find(&tree, ROOT "/secret/two")->secret);
    assert_false(values_find(&tree, ROOT "/open")->secret);
    for (size_t i = 0; i < tree.len; i++)
        if (strstr((const char *)tree.items[i].data, "\"y\""))
            assert_true(tree.items[i].secret);

    struct quoll_acl hidden = { QUOLL_PERM_ALL, "digest", "u:x" };
    put(&tree, ROOT "/secret/one", "x", &hidden);
    put(&wanted, "open", "2", NULL);
    assert_int_equal(release(&wanted, &why), RC_DENIED);
    assert_non_null(strstr(why.text, "secret/one"));
    values_done(&wanted);
}

/* What was closed for secrets stays closed when the last of them goes, and is no change of somebody else. */
static void test_closed_directory(void **state)
{
    struct values none = { 0 }, wanted = { 0 };
    struct failure why;

    (void)state;
    put(&tree, ROOT "/in/secrets", "", &closed_acl);
    put(&tree, ROOT "/in", "", &open_acl);
    put(&wanted, "in/secrets/one", "x", NULL);
    assert_int_equal(release(&wanted, &why), 0);
    for (int i = 0; i < 2; i++) { /* the second time, it looks like an empty key */
        assert_int_equal(release(&none, &why), 0);
        assert_null(values_znode(&tree, ROOT "/in/secrets/one"));
        assert_true(values_znode(&tree, ROOT "/in/secrets")->secret);
    }
    assert_int_equal(release(&wanted, &why), 0);
    assert_true(values_znode(&tree, ROOT "/in/secrets/one")->secret);
    assert_released(1, (const char *[]){ "in/secrets", "", NULL }); /* found */
    assert_released(2, (const char *[]){ "in/secrets/one", "x", NULL });
    assert_released(3, (const char *[]){ "in/secrets", "", NULL });
    assert_released(4, (const char *[]){ "in/secrets/one", "x", NULL });
    assert_null(values_znode(&tree, LOG "/0000000005"));
    values_done(&wanted);
}

/* Row 59. */
static void test_refused(void **state)
{
    static const char *const keys[] = { "a/b", "x//y", "x/../y", "/x", "x/" };
    struct failure why;

    (void)state;
    put(&tree, ROOT "/a.b", "1", &open_acl);
    for (size_t i = 0; i < ARRAY_LEN(keys); i++) {
        struct values wanted = now_values();
        put(&wanted, keys[i], "2", NULL);
        assert_int_equal(release(&wanted, &why), RC_INVAL);
        assert_non_null(strstr(why.text, keys[i]));
        assert_true(i > 0 || strstr(why.text, "a.b"));
        values_done(&wanted);
    }
}

/* Whoever reads a configuration asks for all of it at once. One that others have let grow can still become smaller. */
static void test_too_large_to_read(void **state)
{
    struct values wanted = { 0 };
    struct failure why;
    char key[201];

    (void)state;
    for (int i = 0; i < 2400; i++) {
        (void)snprintf(key, sizeof(key), "%0200d", i);
        put(&wanted, key, "", NULL);
    }
    assert_int_equal(release(&wanted, &why), RC_TOOBIG);
    assert_non_null(strstr(why.text, "shorter"));
    for (int i = 0; i < 2400; i++) {
        char *path = x_asprintf(ROOT "/%s", wanted.items[i].key);
        put(&tree, path, "", &open_acl);
        free(path);
    }
    values_remove(&wanted, key);
    assert_int_equal(release(&wanted, &why), 0);
    put(&wanted, "a", "", NULL);
    put(&wanted, "b", "", NULL);
    assert_int_equal(release(&wanted, &why), RC_TOOBIG);
    values_done(&wanted);
}

static void test_no_note(void **state)
{
    static const char *const texts[] = { "", "{", "[1]", "1" };
    struct arena memory = arena_init();
    struct release_note note;

    (void)state;
    for (size_t i = 0; i < ARRAY_LEN(texts); i++)
        assert_int_equal(release_read_note(buf_str(texts[i]), &memory, &note), RC_MALFORMED);
    arena_done(&memory);
}

static void test_merge(void **state)
{
    static const struct {
        const char *base, *wanted, *now, *merged; /* of one key; NULL: it is not there. merged "!": refused */
    } cases[] = {
        { "1", "2", "1", "2" },   { "1", "1", "3", "3" },   { "1", "2", "3", "!" },    { "1", "2", "2", "2" },
        { "1", NULL, "1", NULL }, { "1", NULL, "3", "!" },  { "1", NULL, NULL, NULL }, { "1", "1", NULL, NULL },
        { "1", "2", NULL, "!" },  { NULL, "2", NULL, "2" }, { NULL, "2", "3", "!" },   { NULL, NULL, "3", "3" },
    };

    (void)state;
    for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
        const char *const texts[] = { cases[i].base, cases[i].wanted, cases[i].now };
        struct values l[3] = { 0 }, merged = { 0 };
        for (size_t k = 0; k < 3; k++) {
            if (texts[k])
                put(&l[k], "key", texts[k], NULL);
            put(&l[k], "other", "same", NULL);
        }
        const char *refused = release_merge(&l[0], &l[1], &l[2], &merged);
        const struct value *v = values_find(&merged, "key");
        print_message("case %zu\n", i);
        if (cases[i].merged && cases[i].merged[0] == '!')
            assert_string_equal(refused, "key");
        else if (cases[i].merged)
            assert_string_equal(v->data, cases[i].merged);
        else
            assert_null(v);
        for (size_t k = 0; k < 3; k++)
            values_done(&l[k]);
        values_done(&merged);
    }
}

static void test_only_records_before_the_last_hundred_expire(void **state)
{
    static const char *const paths[] = { LOG "/0000000050", LOG "/0000000051",  LOG "/0000000051/0", LOG "/0000000052",
                                         LOG "/0000000150", LOG "2/0000000050", ROOT "2/key",        ROOT };
    struct release_state s = { .last = 150 };
    struct values all = { 0 };
    char *trees[RELEASE_TREES];

    (void)state;
    for (size_t i = 0; i < ARRAY_LEN(paths); i++)
        put(&all, paths[i], "{}", &open_acl);
    release_state_trees(&s, ROOT, trees);
    release_state_take(&s, trees, &all);
    for (size_t i = 0; i < ARRAY_LEN(paths); i++)
        assert_int_equal(values_znode(&s.oldest, paths[i]) != NULL, i < 3);
    assert_int_equal(s.values.len, 1);
    for (size_t i = 0; i < RELEASE_TREES; i++)
        free(trees[i]);
    release_state_done(&s);
    values_done(&all);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup(test_releases, start),
        cmocka_unit_test_setup(test_found, start),
        cmocka_unit_test_setup(test_acls, start),
        cmocka_unit_test_setup(test_closed_directory, start),
        cmocka_unit_test_setup(test_refused, start),
        cmocka_unit_test_setup(test_too_large_to_read, start),
        cmocka_unit_test(test_no_note),
        cmocka_unit_test(test_merge),
        cmocka_unit_test(test_only_records_before_the_last_hundred_expire),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
