/* The first part of a principal, a line, and then any text as rules: they are refused with a reason, or make names that
 * are simple. */
#include "kerberos/auth_to_local.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    char *text = x_strndup((const char *)data, size), *line = strchr(text, '\n');
    struct failure f = { "" };
    struct auth_rules *rules;

    if (line && auth_rules_new(line + 1, &rules, &f) == 0) {
        struct buf first = buf_of(text, (size_t)(line - text));
        for (int64_t count = 1; count <= 2; count++) {
            struct principal p = { { buf_str("SHOP"), first, buf_str("host") }, count };
            char *name = auth_rules_apply(rules, &p, "SHOP");
            ASSERT(!name || (!strpbrk(name, "/@") && strlen(name) <= 1024));
            free(name);
        }
        auth_rules_free(rules);
    } else if (line) {
        ASSERT(f.text[0] != '\0');
    }
    free(text);
    return 0;
}
