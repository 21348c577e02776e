/* Any text as a configuration: what is accepted can be written again in its format, and is the same then. The text as a
 * value: every format gives it back. */
#include "config/config_format.h"
#include "jute/proto.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void count(const struct value *a, const struct value *b, void *data)
{
    (void)a;
    (void)b;
    ++*(int *)data;
}

/* As a release checks it. */
static bool has_good_keys(const struct values *l)
{
    bool good = true;

    for (size_t i = 0; i < l->len && good; i++) {
        char *path = x_asprintf("/%s", l->items[i].key);
        good = l->items[i].key[0] && !zk_path_problem(path, (int32_t)strlen(path));
        free(path);
    }
    return good;
}

static void check_round(const struct values *l, enum config_format format)
{
    struct wr text = wr_init(0);
    struct values again = { 0 };
    struct failure why = { "" };
    int differences = 0;

    if (config_write(l, format, &text, &why) == 0) {
        const char *written = wr_cstr(&text); /* not NULL, even if it is empty */
        int rc = config_parse(written, text.n, format, &again, &why);
        ASSERT(rc == 0);
        if (format == CONFIG_PROPERTIES)
            config_match_properties(&again, l);
        values_compare(l, &again, count, &differences);
        ASSERT(differences == 0);
    } else {
        ASSERT(why.text[0]);
    }
    values_done(&again);
    wr_done(&text);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (size == 0)
        return 0;
    for (enum config_format f = CONFIG_YAML; f <= CONFIG_PROPERTIES; f++) {
        struct values l = { 0 };
        struct failure why = { "" };
        if (config_parse((const char *)data, size, f, &l, &why) < 0)
            ASSERT(why.text[0]);
        else if (has_good_keys(&l))
            check_round(&l, f);
        values_done(&l);
    }
    struct values one = { 0 };
    values_put_text(&one, "a/b", data, size);
    for (enum config_format f = CONFIG_YAML; f <= CONFIG_PROPERTIES; f++)
        check_round(&one, f);
    values_done(&one);
    return 0;
}
