/* textfile.c - reads users' files and normalises their encoding. */
#include "base/textfile.h"

#include <errno.h>
#include <iconv.h>
#include <sys/stat.h>

#include "base/str.h"
#include "base/utf8.h"

#define BYTE_ORDER_MARK 0xfeffU

enum textfile_encoding textfile_encoding(struct buf start)
{
    if (start.n >= 2 && memcmp(start.p, "\xff\xfe", 2) == 0)
        return TEXTFILE_UTF16LE;
    if (start.n >= 2 && memcmp(start.p, "\xfe\xff", 2) == 0)
        return TEXTFILE_UTF16BE;
    return TEXTFILE_UTF8;
}

struct text_decoder {
    struct wr out;
    unsigned flags;
    size_t line;
    uint32_t previous; /* the last character that was not a dropped byte order mark */
};

static void textfile_put(struct text_decoder *d, uint32_t c)
{
    bool second_of_crlf = c == '\n' && d->previous == '\r';

    if (c == BYTE_ORDER_MARK && (d->previous == '\n' || d->previous == '\r'))
        return;
    d->previous = c;
    if (c == '\r' || (c == '\n' && !second_of_crlf))
        d->line++;
    if (d->flags & TEXTFILE_KEEP_CR)
        wr_utf8(&d->out, c);
    else if (!second_of_crlf)
        wr_utf8(&d->out, c == '\r' ? '\n' : c);
}

static int textfile_put_utf8(struct text_decoder *d, struct buf raw, struct failure *err)
{
    for (size_t at = 0; at < raw.n;) {
        uint32_t c = UTF8_REPLACEMENT;
        size_t len = utf8_decode(raw.p + at, raw.n - at, &c);

        if (c == 0)
            return failure_set(err, RC_MALFORMED,
                               "line %zu contains a NUL byte: the file is binary, UTF-32, or UTF-16 without a byte "
                               "order mark; save the file as UTF-8",
                               d->line);
        if (len > 0 || (d->flags & TEXTFILE_REPLACE)) {
            textfile_put(d, c);
        } else if (d->flags & TEXTFILE_KEEP_BYTES) {
            wr_u8(&d->out, raw.p[at]);
            d->previous = UTF8_REPLACEMENT;
        } else {
            return failure_set(err, RC_MALFORMED, "invalid UTF-8 in line %zu; save the file as UTF-8", d->line);
        }
        at += MAX(len, (size_t)1);
    }
    return 0;
}

/* glibc loads the converter from a module, which scripts/image-root therefore copies. */
static int textfile_put_converted(struct text_decoder *d, struct buf raw, const char *charset, struct failure *err)
{
    iconv_t converter = iconv_open("UTF-8", charset);

    if ((intptr_t)converter == -1)
        return failure_set(err, RC_MALFORMED, "cannot load the C library's converter for %s; save the file as UTF-8",
                           charset);
    size_t size = 2 * raw.n + 1;
    size_t room = size;
    char *utf8 = x_malloc(size);
    char *from = (char *)raw.p;
    char *to = utf8;
    bool valid = iconv(converter, &from, &raw.n, &to, &room) != (size_t)-1;
    int rc = textfile_put_utf8(d, buf_of(utf8, size - room), err); /* also counts the lines before an error */

    iconv_close(converter);
    explicit_bzero(utf8, size - room); /* the file may hold a password or a key */
    free(utf8);
    if (rc == 0 && !valid)
        return failure_set(err, RC_MALFORMED, "invalid UTF-16 in line %zu; save the file as UTF-8", d->line);
    return rc;
}

/* `echo key=value >>FILE` on a file from Windows adds bytes that are valid UTF-16, so the line would be lost.
 * The letters U+0A00 to U+0AFF also end with the byte of a newline, but follow each other or a character of Latin-1. */
static bool ends_with_ascii_line(struct buf utf16le)
{
    const uint8_t *end = utf16le.p + utf16le.n;

    if (utf16le.n <= 4 || end[-1] != '\n')
        return false;
    if (end[-2] == '\n' || end[-2] == '\r') /* a blank line, or CR LF */
        return true;
    return end[-3] != '\n' && end[-3] != 0;
}

int textfile_decode(struct buf raw, unsigned flags, struct textfile *ret, struct failure *err)
{
    enum textfile_encoding encoding = textfile_encoding(raw);
    bool marked = encoding != TEXTFILE_UTF8 || (raw.n >= 3 && memcmp(raw.p, "\xef\xbb\xbf", 3) == 0);

    if (encoding == TEXTFILE_UTF16LE && ends_with_ascii_line(raw))
        return failure_set(err, RC_MALFORMED,
                           "the file is UTF-16, but ends with a line in another encoding; save the file as UTF-8, and "
                           "enter that line again");
    if ((flags & TEXTFILE_PROPERTIES) && !marked && !utf8_valid(raw))
        encoding = TEXTFILE_LATIN1;
    return textfile_decode_as(encoding, raw, flags, ret, err);
}

int textfile_decode_as(enum textfile_encoding encoding, struct buf raw, unsigned flags, struct textfile *ret,
                       struct failure *err)
{
    static const char *const charsets[] = {
        [TEXTFILE_UTF16LE] = "UTF-16LE", [TEXTFILE_UTF16BE] = "UTF-16BE", [TEXTFILE_LATIN1] = "ISO-8859-1"
    };
    struct text_decoder d = { .out = wr_init(0), .flags = flags, .line = 1, .previous = '\n' };
    int rc;

    wr_grow(&d.out, raw.n + 1);
    if (encoding == TEXTFILE_UTF8)
        rc = textfile_put_utf8(&d, raw, err);
    else
        rc = textfile_put_converted(&d, raw, charsets[encoding], err);
    if (rc < 0) {
        wr_done(&d.out);
        return rc;
    }
    ret->len = d.out.n;
    ret->text = wr_take(&d.out);
    return 0;
}

int textfile_failed(int rc, const char *what, const char *name, size_t max, struct failure *err)
{
    static const char *const units[] = { "bytes", "KiB", "MiB" };
    size_t unit = 0;

    if (rc != RC_TOOBIG)
        return failure_set(err, rc, "cannot read %s %s: %s", what, name, errno ? strerror(errno) : rc_str(rc));
    for (; unit + 1 < ARRAY_LEN(units) && max > 0 && max % 1024 == 0; unit++)
        max /= 1024;
    return failure_set(err, rc, "cannot read %s %s: the file is too large, the limit is %zu %s", what, name, max,
                       units[unit]);
}

int textfile_read_raw(const char *what, const char *path, size_t max, uint8_t **ret, size_t *ret_len,
                      struct failure *err)
{
    struct stat st;
    bool too_large = stat(path, &st) == 0 && S_ISREG(st.st_mode) && (uint64_t)st.st_size > max;
    int rc = too_large ? RC_TOOBIG : file_read(path, max, ret, ret_len);

    if (rc < 0)
        (void)textfile_failed(rc, what, path, max, err); /* returns rc */
    return rc;
}

int textfile_read(const char *what, const char *path, size_t max, unsigned flags, struct textfile *ret,
                  struct failure *err)
{
    struct failure cause;
    uint8_t *raw;
    size_t n;
    int rc = textfile_read_raw(what, path, max, &raw, &n, err);

    if (rc < 0)
        return rc;
    rc = textfile_decode(buf_of(raw, n), flags, ret, &cause);
    explicit_bzero(raw, n); /* the file may hold a password or a key */
    free(raw);
    return rc < 0 ? failure_set(err, rc, "cannot read %s %s: %s", what, path, cause.text) : 0;
}
