/* test_textfile.c - a file reads the same however it was saved, or the error names the cause. */
#include "base/textfile.h"
#include "unit.h"

#define BYTES(literal)                                  \
    {                                                   \
        (const uint8_t *)(literal), sizeof(literal) - 1 \
    }

#define HAS_NUL \
    "contains a NUL byte: the file is binary, UTF-32, or UTF-16 without a byte order mark; save the file as UTF-8"
#define HAS_ASCII_LINE \
    "the file is UTF-16, but ends with a line in another encoding; save the file as UTF-8, and enter that line again"

static void test_every_encoding_gives_the_same_text(void **state)
{
    static const struct buf saved[] = {
        BYTES("k=\xc3\xbc\nz\n"),
        BYTES("\xef\xbb\xbfk=\xc3\xbc\r\nz\r\n"),
        BYTES("\xef\xbb\xbfk=\xc3\xbc\n\xef\xbb\xbfz\n"),
        BYTES("k=\xc3\xbc\rz\r"),
        BYTES("k=\xfc\nz\n"),
        BYTES("\xff\xfek\0=\0\xfc\0\r\0\n\0z\0\r\0\n\0"),
        BYTES("\xfe\xff\0k\0=\0\xfc\0\n\0z\0\n"),
    };

    for (size_t i = 0; i < ARRAY_LEN(saved); i++) {
        struct textfile file;

        assert_int_equal(textfile_decode(saved[i], TEXTFILE_PROPERTIES, &file, NULL), 0);
        assert_string_equal(file.text, "k=\xc3\xbc\nz\n");
        assert_int_equal(file.len, strlen(file.text));
        free(file.text);
    }
}

static void test_flags_choose_what_happens_to_odd_bytes(void **state)
{
    static const struct {
        struct buf raw;
        unsigned flags;
        int rc;
        const char *text; /* or the error */
    } cases[] = {
        { BYTES(""), 0, 0, "" },
        { BYTES("\xff\xfe"), 0, 0, "" },
        { BYTES("\xfe\xff"), 0, 0, "" },
        { BYTES("\xf4\x8f\xbf\xbf"), 0, 0, "\xf4\x8f\xbf\xbf" }, /* U+10FFFF, the last character */
        { BYTES("\xf4\x90\x80\x80"), 0, RC_MALFORMED, "invalid UTF-8 in line 1; save the file as UTF-8" },
        { BYTES("\xff\xfe\x3d\xd8\x00\xde"), 0, 0, "\xf0\x9f\x98\x80" },
        { BYTES("x\xfc"), TEXTFILE_REPLACE, 0, "x\xef\xbf\xbd" },
        { BYTES("x\xfc\r\n"), TEXTFILE_KEEP_BYTES, 0, "x\xfc\n" },
        { BYTES("x\r\n"), TEXTFILE_KEEP_CR, 0, "x\r\n" },
        { BYTES("x\r\ny\xfc"), 0, RC_MALFORMED, "invalid UTF-8 in line 2; save the file as UTF-8" },
        { BYTES("\xef\xbb\xbf\xfc"), TEXTFILE_PROPERTIES, RC_MALFORMED,
          "invalid UTF-8 in line 1; save the file as UTF-8" },
        { BYTES("\xff\xfex\0y"), 0, RC_MALFORMED, "invalid UTF-16 in line 1; save the file as UTF-8" },
        { BYTES("\xff\xfe\n\0\x3d\xd8x\0"), 0, RC_MALFORMED, "invalid UTF-16 in line 2; save the file as UTF-8" },
        { BYTES("\xff\xfex\0\n\0k=v\n"), TEXTFILE_PROPERTIES, RC_MALFORMED, HAS_ASCII_LINE },
        { BYTES("\xff\xfex\0\n\0k=v\n\n\n"), TEXTFILE_PROPERTIES, RC_MALFORMED, HAS_ASCII_LINE },
        { BYTES("\xff\xfex\0\n\0k=vv\r\n\r\n"), TEXTFILE_PROPERTIES, RC_MALFORMED, HAS_ASCII_LINE },
        /* Gurmukhi and Gujarati letters also end with the byte of a newline. */
        { BYTES("\xff\xfe\x97\n"), 0, 0, "\xe0\xaa\x97" },
        { BYTES("\xff\xfex\0\x97\n"), 0, 0, "x\xe0\xaa\x97" },
        { BYTES("\xff\xfe\x97\n\x97\n"), 0, 0, "\xe0\xaa\x97\xe0\xaa\x97" },
        { BYTES("\xff\xfe\0\0x\0\0\0"), 0, RC_MALFORMED, "line 1 " HAS_NUL },
        { BYTES("x\0\n\0"), TEXTFILE_REPLACE, RC_MALFORMED, "line 1 " HAS_NUL },
        { BYTES("\0x\0\n"), 0, RC_MALFORMED, "line 1 " HAS_NUL },
        { BYTES("xy\n\0"), TEXTFILE_KEEP_BYTES, RC_MALFORMED, "line 2 " HAS_NUL },
    };

    for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
        struct textfile file = { 0 };
        struct failure err;

        assert_int_equal(textfile_decode(cases[i].raw, cases[i].flags, &file, &err), cases[i].rc);
        assert_string_equal(cases[i].rc == 0 ? file.text : err.text, cases[i].text);
        free(file.text);
    }
}

static void test_errors_name_the_file_and_the_cause(void **state)
{
    struct textfile file;
    struct failure err;

    assert_int_equal(textfile_read("kubeconfig", "/dev/zero", TEXTFILE_MAX, 0, &file, &err), RC_TOOBIG);
    assert_string_equal(err.text, "cannot read kubeconfig /dev/zero: the file is too large, the limit is 1 MiB");
    assert_int_equal(textfile_read("template", "/proc/self/exe", 100, 0, &file, &err), RC_TOOBIG);
    assert_string_equal(err.text, "cannot read template /proc/self/exe: the file is too large, the limit is 100 bytes");
    assert_int_equal(textfile_read("template", "/nonexistent", 100, 0, &file, &err), RC_NOTFOUND);
    assert_string_equal(err.text, "cannot read template /nonexistent: No such file or directory");
    assert_int_equal(textfile_read("template", "/", 100, 0, &file, &err), RC_IO);
    assert_string_equal(err.text, "cannot read template /: Is a directory");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_every_encoding_gives_the_same_text),
        cmocka_unit_test(test_flags_choose_what_happens_to_odd_bytes),
        cmocka_unit_test(test_errors_name_the_file_and_the_cause),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
