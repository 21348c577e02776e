/* fuzz_leader_state.c - any bytes as the data of .leader give a known state, whatever else the registry has. */
#include "registry/progress.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct registry_evidence found = { .has_leader = true, .leader = buf_of(data, size) };
    enum registry_progress progress = registry_progress_of(&found);
    bool is_object = size > 0 && memchr(data, '{', size);

    ASSERT(registry_progress_name(progress)[0]);
    found.has_namespace = true;
    ASSERT(registry_progress_of(&found) == progress);
    enum registry_pods pods = registry_pods_of(found.leader);
    ASSERT(is_object || (progress == REGISTRY_INCOMPLETE && pods == REGISTRY_PODS_UNTRACKED));
    ASSERT(is_object || !registry_is_catching_up(found.leader));
    return 0;
}
