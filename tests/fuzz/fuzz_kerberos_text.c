/* Any text as krb5.conf, and as the options of a Kerberos identity: the first is translated, the second is accepted or
 * refused with a reason. */
#include "kerberos/krb5_conf.h"
#include "secure/client_kerberos.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    char *text = x_strndup((const char *)data, size);
    struct krb5_conf_translation t = { .text = wr_init(0) };
    struct client_kerberos *account = NULL;
    struct failure err = { "" };

    ASSERT(krb5_conf_translate(&t, text, &err) == 0);
    ASSERT(client_kerberos_new(buf_of(data, size), &account, &err) == 0 || err.text[0] != '\0');
    client_kerberos_free(account);
    wr_done(&t.text);
    free(text);
    return 0;
}
