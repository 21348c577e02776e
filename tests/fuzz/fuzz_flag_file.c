/* Any text as the file of --config: it is refused with a cause, or each key has values or a cause. */
#include "flag_file.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct flag_file file = { 0 };
    struct failure err = { "" };
    int rc = flag_file_parse("fuzz", buf_of(data, size), &file, &err);

    ASSERT(rc == 0 || err.text[0]);
    for (size_t i = 0; rc == 0 && i < file.entries.len; i++) {
        const struct flag_file_entry *e = file.entries.items[i];
        struct failure why = { "" };
        struct flag_file_items values = { 0 };

        ASSERT(flag_file_find(&file, e->key) == e);
        if (flag_file_values(e, true, &values, &why) < 0)
            ASSERT(why.text[0]);
        VEC_DONE(&values);
    }
    flag_file_done(&file);
    return 0;
}
