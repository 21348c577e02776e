/* In a burst of events, the table remembers which watchers may read each ACL. */
#include "unit.h"

#include "internal.h"

enum { USERS = 40, ROUNDS = 6 }; /* more ACLs than a path remembers, and enough events for a burst */

static struct watcher users[USERS];
static uint64_t told; /* a bit for each user */
static uint64_t feeds[USERS * ROUNDS];
static size_t feed_count;

static void tell_user(void *data, struct watcher *w, enum zk_event_type type, struct jstr path, int64_t zxid)
{
    told |= UINT64_C(1) << (w - users);
}

static void *open_feed(void *data, struct watcher *const *watchers, size_t count)
{
    assert_true(feed_count < ARRAY_LEN(feeds));
    for (size_t i = 0; i < count; i++)
        feeds[feed_count] |= UINT64_C(1) << (watchers[i] - users);
    return &feeds[feed_count++];
}

static void put_into_feed(void *data, void *feed, enum zk_event_type type, struct jstr path, int64_t zxid)
{
    told |= *(const uint64_t *)feed;
}

static void test_a_burst_with_many_acls_reaches_only_the_reader_of_each(void **state)
{
    static const struct watch_feeds handler = { open_feed, put_into_feed };
    struct watch_table *t = watch_table_new(tell_user, NULL);
    struct jstr path = jstr_of("/a");
    char names[USERS][2] = { 0 };

    watch_table_use_feeds(t, &handler);
    for (int i = 0; i < USERS; i++) {
        names[i][0] = (char)('A' + i);
        users[i].ids = auth_ids_add(NULL, "sasl", names[i]);
        watch_add(t, &users[i], jstr_of("/"), WATCH_DATA, WATCH_RECURSIVE);
    }
    for (int i = 0; i < USERS * ROUNDS; i++) {
        int reader = i % USERS;
        struct jacl entry = { ZK_PERM_READ, jstr_of("sasl"), jstr_of(names[reader]) };
        const struct acl_entry acl = { .id = reader, .acl = { &entry, 1 } };

        told = 0;
        watch_trigger(t, WATCH_DATA, ZK_EVENT_CREATED, path, path_hash(path), &acl, i);
        assert_int_equal(told, UINT64_C(1) << reader);
    }
    assert_true(feed_count > USERS);
    for (int i = 0; i < USERS; i++) {
        watch_remove_all(t, &users[i]);
        auth_ids_unref(users[i].ids);
    }
    watch_table_free(t);
}

/* How many events of that path two recursive watchers each get a copy of, before they share a feed. */
static int events_before_a_feed(size_t path_bytes)
{
    static const struct watch_feeds handler = { open_feed, put_into_feed };
    static char text[32 << 10];
    struct watch_table *t = watch_table_new(tell_user, NULL);
    int events = 0;

    memset(text, 'a', sizeof(text));
    text[0] = '/';
    text[path_bytes] = 0;
    struct jstr path = jstr_of(text);
    memset(users, 0, sizeof(users));
    feed_count = 0;
    watch_table_use_feeds(t, &handler);
    for (int i = 0; i < 2; i++)
        watch_add(t, &users[i], jstr_of("/"), WATCH_DATA, WATCH_RECURSIVE);
    for (; feed_count == 0 && events < 10000; events++)
        watch_trigger(t, WATCH_DATA, ZK_EVENT_DELETED, path, path_hash(path), NULL, events);
    for (int i = 0; i < 2; i++)
        watch_remove_all(t, &users[i]);
    watch_table_free(t);
    return events - 1;
}

static void test_events_with_long_paths_are_shared_after_a_megabyte_of_copies(void **state)
{
    assert_int_equal(events_before_a_feed(200), 2048);
    assert_in_range(2 * 25000 * events_before_a_feed(25000), 1 << 20, 2 << 20);
}

static int copies; /* by a feed or one by one */

static void copy_for_user(void *data, struct watcher *w, enum zk_event_type type, struct jstr path, int64_t zxid)
{
    copies++;
    tell_user(data, w, type, path, zxid);
}

static void copy_into_feed(void *data, void *feed, enum zk_event_type type, struct jstr path, int64_t zxid)
{
    copies++;
    put_into_feed(data, feed, type, path, zxid);
}

static void test_nested_watches_of_few_watchers_add_no_copy_of_a_burst(void **state)
{
    static const struct watch_feeds handler = { open_feed, copy_into_feed };
    static const char *const watched[] = { "/a/b", "/a", "/" };
    struct watch_table *t = watch_table_new(copy_for_user, NULL);
    struct jstr path = jstr_of("/a/b/c");

    memset(users, 0, sizeof(users));
    memset(feeds, 0, sizeof(feeds));
    feed_count = 0;
    watch_table_use_feeds(t, &handler);
    for (size_t i = 0; i < 2 * ARRAY_LEN(watched); i++)
        watch_add(t, &users[i % 2], jstr_of(watched[i / 2]), WATCH_DATA, WATCH_RECURSIVE);
    watch_add(t, &users[2], jstr_of("/"), WATCH_DATA, WATCH_RECURSIVE);
    for (int i = 0; i < 2000; i++) {
        told = 0;
        copies = 0;
        watch_trigger(t, WATCH_DATA, ZK_EVENT_DELETED, path, path_hash(path), NULL, i);
        assert_int_equal(told, 7);
    }
    assert_int_equal(copies, 2); /* for /a/b, and for the third watcher of the root */
    for (int i = 0; i < 3; i++)
        watch_remove_all(t, &users[i]);
    watch_table_free(t);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_burst_with_many_acls_reaches_only_the_reader_of_each),
        cmocka_unit_test(test_events_with_long_paths_are_shared_after_a_megabyte_of_copies),
        cmocka_unit_test(test_nested_watches_of_few_watchers_add_no_copy_of_a_burst),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
