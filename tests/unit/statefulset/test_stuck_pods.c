/* Which pods an updated pod deletes. */
#include "unit.h"

#include "base/str.h"
#include "object.h"
#include "stuck_pods.h"

struct rollout {
    const char *name;
    const char *own_revision, *revision, *ready, *container; /* the last three describe pods 0 and 1 */
    int partition;                                           /* -1: the strategy OnDelete */
    bool may_have_served;
    const char *deleted;
};

static const struct rollout *rollout;
static struct wr deleted;

/* meson.build makes the linker use this instead of kube_call. */
void fake_call(struct kube_caller *c, const char *method, const char *path, const json_t *body, kube_answer_fn answer,
               void *data) __asm__("__wrap_kube_call");

void fake_call(struct kube_caller *c, const char *method, const char *path, const json_t *body, kube_answer_fn answer,
               void *data)
{
    const char *revision = str_has_suffix(path, "-2") ? rollout->own_revision : rollout->revision;
    json_t *pod = json_pack("{s:{s:s, s:{s:s}}, s:{s:[{s:s, s:s}, {s:s, s:s}], s:[{s:s, s:{s:{}}}]}}", "metadata",
                            "resourceVersion", "7", "labels", "controller-revision-hash", revision, "status",
                            "conditions", "type", "PodScheduled", "status", "True", "type", "Ready", "status",
                            rollout->ready, "containerStatuses", "name", "quoll", "state", rollout->container);

    assert_true(str_has_prefix(path, "/api/v1/namespaces/shop/pods/zk-"));
    if (strcmp(method, "DELETE") == 0) {
        assert_string_equal(object_text(body, "preconditions", "resourceVersion"), "7");
        wr_text(&deleted, strrchr(path, '-') + 1);
    }
    answer(data, &(struct kube_answer){ 200, pod, "" });
    json_decref(pod);
}

static void test_only_outdated_pods_that_cannot_serve_are_deleted(void **state)
{
    static const struct rollout cases[] = {
        { "stuck", "new", "old", "False", "running", 0, false, "10" },
        { "ready", "new", "old", "True", "running", 0, false, "" },
        { "updated", "new", "new", "False", "running", 0, false, "" },
        { "unknown revision", "new", "", "False", "running", 0, false, "" },
        { "this pod is outdated too", "old", "old", "False", "running", 0, false, "" },
        { "may vote", "new", "old", "False", "running", 0, true, "" },
        { "cannot vote", "new", "old", "False", "waiting", 0, true, "10" },
        { "partition", "new", "old", "False", "running", 1, false, "1" },
        { "OnDelete", "new", "old", "False", "running", -1, false, "" },
    };
    char name[] = "zk", ns[] = "shop";
    const struct stateful_pod pod = { .set = name, .ns = ns, .ordinal = 2 };

    for (rollout = cases; rollout < cases + ARRAY_LEN(cases); rollout++) {
        json_t *set =
            json_pack("{s:{s:i, s:{s:{s:o*}}}, s:{s:s, s:i}}", "spec", "replicas", 3, "updateStrategy", "rollingUpdate",
                      "partition", rollout->partition < 0 ? NULL : json_integer(rollout->partition), "status",
                      "updateRevision", "new", "updatedReplicas", 1);

        print_message("case: %s\n", rollout->name);
        deleted = wr_init(0);
        stuck_pods_replace(&(struct stuck_pods){ .pod = &pod }, set, rollout->may_have_served);
        assert_string_equal(wr_cstr(&deleted), rollout->deleted);
        wr_done(&deleted);
        json_decref(set);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_only_outdated_pods_that_cannot_serve_are_deleted),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
