/* Label selectors: any text is refused with a reason, or can be matched. */
#include "kube/selector.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    char *text = x_calloc(size + 1, 1);
    json_t *labels = json_pack("{s:s,s:s,s:s,s:i}", "app", "web", "n", "7", "empty", "", "number", 1);
    struct label_selector *s = NULL;
    struct failure err = { "" };

    if (size > 0)
        memcpy(text, data, size);
    if (label_selector_parse(text, &s, &err) == 0) {
        (void)label_selector_matches(s, labels);
        (void)label_selector_matches(s, NULL);
    } else {
        ASSERT(err.text[0]);
    }
    label_selector_free(s);
    json_decref(labels);
    free(text);
    return 0;
}
