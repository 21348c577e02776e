/* yaml_guard.c - see yaml_guard.h. */
#include "base/yaml_guard.h"

size_t yaml_guard_refused_line(struct buf text)
{
    static const char directive[] = "%TAG";
    /* The last byte of each of YAML's line breaks, and of a byte order mark. */
    static const char before_line[] = "\n\r\x85\xa8\xa9\xbf";
    size_t line = 1;
    size_t count = 0;
    size_t n = strlen(directive);

    for (size_t i = 0; i + n <= text.n; i++) {
        line += text.p[i] == '\n';
        if (memcmp(text.p + i, directive, n) != 0 || (i > 0 && !strchr(before_line, text.p[i - 1])))
            continue;
        bool too_long = text.n - i > YAML_GUARD_TAG_LINE_MAX && !memchr(text.p + i, '\n', YAML_GUARD_TAG_LINE_MAX + 1);
        if (++count > YAML_GUARD_TAGS_MAX || too_long)
            return line;
    }
    return 0;
}
