/* Key stores of every format: any bytes give entries or an error. Without a password the checksum of
 * a JKS file does not stand before the rest. */
#include "store.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);
int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static const char *const passwords[] = { "", "changeit" };

    for (size_t i = 0; i < 2 * ARRAY_LEN(passwords); i++) {
        const struct store_input in = { .bytes = buf_of(data, size), .password = passwords[i / 2], .keys = i % 2 };
        struct failure why = { "" };
        struct store s = { 0 };
        int rc = store_parse(&in, &s, &why);

        ASSERT(rc == 0 || (s.entries.len == 0 && (rc == RC_DENIED || why.text[0])));
        for (size_t k = 0; k < s.entries.len; k++)
            ASSERT(sk_X509_num(s.entries.items[k].chain) > 0);
        store_done(&s);
    }
    return 0;
}
