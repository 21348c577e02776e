/* fuzz_posix_words.c - any typed line can be interpreted, and an escaped name is one literal word in every quote. */
#include "shell/arguments.h"
#include "shell/posix_words.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static const char *const quotes[] = { "", "'", "\"" };
    char *text = x_strndup((const char *)data, size);
    struct strs candidates = { 0 };
    struct posix_line line;

    posix_line_split(buf_str(text), &line);
    (void)argument_candidates(line.words.items, line.words.len, false, &candidates);
    strs_done(&candidates);
    strs_done(&line.words);
    for (size_t i = 0; i < ARRAY_LEN(quotes); i++) {
        struct wr escaped = wr_init(0);

        wr_text(&escaped, quotes[i]);
        posix_line_escape(&escaped, text, quotes[i][0]);
        posix_line_split(buf_str(wr_cstr(&escaped)), &line);
        ASSERT(line.words.len == 1 && strcmp(line.words.items[0], text) == 0);
        ASSERT(line.quote == quotes[i][0] && !line.expands);
        strs_done(&line.words);
        wr_done(&escaped);
    }
    free(text);
    return 0;
}
