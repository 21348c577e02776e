/* config_release.c - see config_release.h. */
#include "config_release.h"

#include <pwd.h>
#include <stdio.h>
#include <unistd.h>

#include "base/clock.h"
#include "config_zk.h"

struct config_release_options config_release_options = { .only_after = -1 };

int config_check_message(const char *text, struct failure *ret_failure)
{
    json_t *j = json_string(text);
    int rc = j ? 0 : failure_set(ret_failure, RC_INVAL, "the text is not UTF-8");

    json_decref(j);
    return rc;
}

static char *user_at_host(void)
{
    char host[256] = "";
    const struct passwd *user = getpwuid(geteuid());

    (void)gethostname(host, sizeof(host) - 1);
    return x_asprintf("%s@%s", user ? user->pw_name : "", host);
}

/* Says who has changed the key after release `since`, if that was done by a release. */
static int complain_changed(struct zk *z, const char *root, const char *key, int64_t since, int64_t last)
{
    struct config_notes notes = { 0 };
    struct arena memory = arena_init();
    const struct release_note *its = NULL;
    int code = config_read_notes(z, root, MAX(since + 1, last - RELEASES_KEPT), last, &memory, &notes);

    for (size_t i = 0; i < notes.len; i++)
        for (size_t k = 0; k < notes.items[i].key_count; k++)
            if (strcmp(notes.items[i].keys[k], key) == 0 && *notes.items[i].by)
                its = &notes.items[i];
    if (code == EXIT_OK && its) {
        char when[21];
        clock_rfc3339(its->time_ms, when);
        code = complain(EXIT_FAILED, "%s: changed by %s at %s, in release %lld; nothing was written", key, its->by,
                        when, (long long)its->number);
    } else if (code == EXIT_OK) {
        code = complain(EXIT_FAILED, "%s: changed meanwhile, without a release; nothing was written", key);
    }
    VEC_DONE(&notes);
    arena_done(&memory);
    return code;
}

struct release_try {
    struct zk *z;
    const char *root;
    const struct release_state *base;
    const struct values *wanted;
    struct release_note note;
    struct release_tries tries;
    bool again; /* somebody else was faster, or the answer was lost */
};

static int ensure_parent(struct zk *z, char *owned_path)
{
    struct zk_result a = { 0 };
    char *slash = strrchr(owned_path, '/');
    int code = EXIT_OK;

    *slash = 0;
    if (slash != owned_path)
        code = zk_complain(z, zk_wait(z, quoll_ensure_path(z->client, owned_path, zk_answer, &a), &a),
                           a.path ? a.path : owned_path);
    zk_result_done(&a);
    free(owned_path);
    return code;
}

static int send_release(struct release_try *t, const struct release_state *now, const struct release_plan *plan)
{
    struct zk *z = t->z;
    struct zk_result a = { 0 };
    int code = now->head_version < 0 ? ensure_parent(z, release_head_path(t->root)) : EXIT_OK;

    if (code == EXIT_OK && now->values.items[0].mzxid == 0)
        code = ensure_parent(z, x_strdup(t->root));
    if (code != EXIT_OK)
        return code;
    int err = zk_wait(z, quoll_multi(z->client, plan->ops.items, plan->ops.len, zk_answer, &a), &a);
    t->again = release_try_again(&t->tries, plan, err);
    if (err && !t->again)
        code = zk_complain_write(z, err, a.failed_step < plan->ops.len ? plan->ops.items[a.failed_step].path : t->root,
                                 plan->bytes);
    zk_result_done(&a);
    return code;
}

static bool is_too_late(int64_t last)
{
    int64_t only_after = config_release_options.only_after;

    return only_after >= 0 && last != only_after;
}

static int try_release(struct release_try *t, const struct release_state *now)
{
    struct values merged = { 0 };
    struct release_plan plan = { 0 };
    struct failure why = { "" };
    const bool dry_run = config_release_options.dry_run;
    const char *changed = release_merge(&t->base->values, t->wanted, &now->values, &merged);
    int code = EXIT_OK;

    if (changed)
        code = complain_changed(t->z, t->root, changed, t->base->last, now->last);
    else if (release_plan(now, &merged, t->root, &t->note, &plan, &why) < 0)
        code = complain(EXIT_FAILED, "%s", why.text);
    else if (is_too_late(now->last))
        code = complain(EXIT_FAILED, "%s: the last release is %lld, not %lld; nothing was written", t->root,
                        (long long)now->last, (long long)config_release_options.only_after);
    else if (plan.ops.len > 0 && !dry_run)
        code = send_release(t, now, &plan);
    if (code == EXIT_OK && !t->again) {
        if (plan.ops.len == 0)
            puts("nothing to change");
        else
            config_print_differences(&now->values, &plan.future); /* which knows what will be secret */
        if (plan.ops.len > 0 && !dry_run)
            printf("release %lld\n", (long long)plan.number);
    }
    release_plan_done(&plan);
    values_done(&merged);
    return code;
}

/* Whether the release was made whose answer was lost. */
static int look_for_release(struct release_try *t, bool *ret)
{
    char *path = release_path(t->root, t->tries.unanswered);
    struct zk_result a = { 0 };
    int err = zk_wait(t->z, quoll_get(t->z->client, path, NULL, NULL, zk_answer, &a), &a);
    int code = err == QUOLL_NO_NODE ? EXIT_OK : zk_complain(t->z, err, path);

    *ret = err == 0 && release_was_made(&t->tries, buf_of(a.data, a.data_len));
    zk_result_done(&a);
    free(path);
    return code;
}

static int look_and_release(struct release_try *t)
{
    struct release_state now = { 0 };
    struct zk_result synced = { 0 }; /* our server may be behind, and show what was there before */
    bool made = false;
    int code = zk_complain(t->z, zk_wait(t->z, quoll_sync(t->z->client, "/", zk_answer, &synced), &synced), t->root);

    t->again = false;
    if (code == EXIT_OK && t->tries.unanswered)
        code = look_for_release(t, &made);
    if (made) {
        puts("released; only the answer was lost");
    } else if (code == EXIT_OK) {
        code = config_read(t->z, t->root, &now);
        if (code == EXIT_OK)
            code = try_release(t, &now);
        release_state_done(&now);
    }
    zk_result_done(&synced);
    return code;
}

int config_release(struct zk *z, const char *root, const struct release_state *base, const struct values *wanted,
                   const char *op)
{
    char *by = user_at_host();
    struct release_try t = {
        z,
        root,
        base,
        wanted,
        .again = true,
        .note = { .time_ms = clock_wall_ms(), .by = by, .op = op, .message = config_release_options.message },
    };
    int code = EXIT_OK;

    while (t.again && code == EXIT_OK)
        code = look_and_release(&t);
    free(by);
    return code;
}
