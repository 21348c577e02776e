/* words.c - see words.h. */
#include "words.h"

#define BLANKS " \t\n\v\f\r"

static bool char_is_quote(char c)
{
    return c == '"' || c == '\'';
}

static bool command_is(const struct command_line *line, const char *name)
{
    return line->words.len > 0 && strcmp(line->words.items[0], name) == 0;
}

/* zkCli.sh stores the ">5" of "set /limit >5". These commands print next to nothing, so they need no pipes. */
static bool command_takes_data(const struct command_line *line)
{
    return command_is(line, "create") || command_is(line, "set") || command_is(line, "addauth");
}

static bool ends_command(const char *p, unsigned syntax, const struct command_line *line)
{
    if (*p != ';' || !(syntax & SYNTAX_SEMICOLONS))
        return false;
    return !command_is(line, "reconfig") || strchr(BLANKS, p[1]) != NULL;
}

/* Returns the end of the word at p. */
static const char *scan_word(const char *p, unsigned syntax, struct command_line *line, struct wr *word)
{
    while (char_is_quote(*p)) {
        const char *end = strchrnul(p + 1, *p);

        wr_bytes(word, p + 1, (size_t)(end - p - 1));
        line->open_quote = *end == 0;
        p = *end ? end + 1 : end;
        if (!(syntax & SYNTAX_TYPED))
            return p;
    }
    const char *start = p;
    while (!strchr(BLANKS, *p) && !ends_command(p, syntax, line))
        p++;
    wr_bytes(word, start, (size_t)(p - start));
    return p;
}

void words_split(const char *text, unsigned syntax, struct command_line *ret)
{
    struct wr word = wr_init(0);
    const char *p = text + strspn(text, BLANKS);

    *ret = (struct command_line){ 0 };
    if (*p == '#')
        return;
    for (; *p; p += strspn(p, BLANKS)) {
        if (ends_command(p, syntax, ret)) {
            ret->next = p + 1;
            break;
        }
        if ((*p == '|' || *p == '>') && (syntax & SYNTAX_PIPES) && ret->words.len > 0 && !command_takes_data(ret)) {
            ret->tail = p;
            break;
        }
        if (char_is_quote(*p) && !(syntax & SYNTAX_TYPED) && !strchr(p + 1, *p)) {
            p++; /* zkCli.sh drops a quote that has no partner */
            continue;
        }
        if (ret->words.len == WORDS_MAX) {
            ret->too_many = true;
            break;
        }
        ret->last_at = (size_t)(p - text);
        wr_reset(&word);
        p = scan_word(p, syntax, ret, &word);
        strs_add(&ret->words, wr_cstr(&word));
        ret->in_word = *p == 0;
    }
    wr_done(&word);
}

bool words_quote(struct wr *out, const char *word)
{
    if (!strchr("\"'|>#", word[0]) && !strpbrk(word, BLANKS ";")) {
        wr_text(out, word);
        return false;
    }
    do {
        size_t without_double = strcspn(word, "\"");
        size_t without_single = strcspn(word, "'");
        size_t n = MAX(without_double, without_single);
        char quote = n == without_double ? '"' : '\'';

        wr_printf(out, "%c%.*s%c", quote, (int)n, word, quote);
        word += n;
    } while (*word);
    return true;
}
