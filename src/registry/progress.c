/* progress.c - see progress.h. */
#include "registry/progress.h"

#include <jansson.h>

const char *registry_progress_name(enum registry_progress progress)
{
    static const char *const names[] = {
        [REGISTRY_INCOMPLETE] = "incomplete",
        [REGISTRY_PARTIAL] = "partial",
        [REGISTRY_COMPLETE] = "complete",
    };
    ASSERT((size_t)progress < ARRAY_LEN(names));
    return names[progress];
}

/* A state of a later release is served, but no name is denied from it. */
static enum registry_progress registry_progress_parse(const char *state)
{
    if (strcmp(state, registry_progress_name(REGISTRY_INCOMPLETE)) == 0)
        return REGISTRY_INCOMPLETE;
    return strcmp(state, registry_progress_name(REGISTRY_COMPLETE)) == 0 ? REGISTRY_COMPLETE : REGISTRY_PARTIAL;
}

enum registry_progress registry_progress_of(const struct registry_evidence *found)
{
    if (!found->has_leader)
        return found->has_namespace ? REGISTRY_COMPLETE : REGISTRY_INCOMPLETE;
    json_t *leader = json_loadb(found->leader.p ? (const char *)found->leader.p : "", found->leader.n, 0, NULL);
    const char *state = json_string_value(json_object_get(leader, "state"));
    enum registry_progress progress = json_object_get(leader, "epoch") ? REGISTRY_COMPLETE : REGISTRY_INCOMPLETE;

    if (state)
        progress = registry_progress_parse(state);
    json_decref(leader);
    return progress;
}
