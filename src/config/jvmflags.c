/* jvmflags.c - see jvmflags.h. */
#include "jvmflags.h"

#include <stdio.h>
#include <string.h>

#include "base/base.h"

#define BLANKS " \t\r\n"
#define ENDS   BLANKS "\"'`;)"

/* The next "-D" that is not in a comment line; NULL: none. */
static const char *next_option(const char *text, const char *p)
{
    for (; *p; p++) {
        if (p == text || p[-1] == '\n') {
            p += strspn(p, " \t");
            if (*p == '#')
                p += strcspn(p, "\n");
            if (!*p)
                break;
        }
        if (p[0] == '-' && p[1] == 'D')
            return p;
    }
    return NULL;
}

/* -D begins a word, or a quoted text. */
static bool begins_word(const char *text, const char *p)
{
    return p == text || strchr(BLANKS "\"'=", p[-1]);
}

bool jvm_flag_next(const char **at, struct jvm_flag *ret)
{
    const char *text = *at;

    for (const char *p = next_option(text, text); p; p = next_option(text, p + 2)) {
        if (!begins_word(text, p))
            continue;
        const char *name = p + 2;
        size_t name_len = strcspn(name, "=" ENDS);
        if (name[name_len] != '=')
            continue;
        const char *value = name + name_len + 1;
        size_t value_len = strcspn(value, ENDS);
        if (name_len >= sizeof(ret->name) || value_len >= sizeof(ret->value)) {
            p = value + value_len - 2;
            continue;
        }
        (void)snprintf(ret->name, sizeof(ret->name), "%.*s", (int)name_len, name); /* fits */
        (void)snprintf(ret->value, sizeof(ret->value), "%.*s", (int)value_len, value);
        *at = value + value_len;
        return true;
    }
    return false;
}
