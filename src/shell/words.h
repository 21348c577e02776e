/* words.h - splits a command line into words, by the rules of zkCli.sh. No I/O.
 *
 * Blanks separate words. A quote groups only at the start of a word, so {"a":1} needs no quoting. There are no
 * escapes, variables or patterns. A line whose first word starts with # is a comment. */
#ifndef SHELL_WORDS_H
#define SHELL_WORDS_H

#include "base/bytes.h"
#include "base/strs.h"

enum { WORDS_MAX = 10000 }; /* of one command */

/* Extensions. Without them a line means exactly what it means to zkCli.sh. */
enum words_syntax {
    /* An unquoted | or > at the start of a word ends the command, unless that command takes arbitrary data. */
    SYNTAX_PIPES = 1,
    /* Text that touches a closing quote continues the word, and an unterminated quote is reported. */
    SYNTAX_TYPED = 2,
    /* An unquoted ; ends the command. In reconfig, whose values contain semicolons, a blank must follow it. */
    SYNTAX_SEMICOLONS = 4,
};

struct command_line {
    struct strs words;
    const char *tail; /* in the text: the | or > and all that follows; NULL: none */
    const char *next; /* in the text: the command after a semicolon; NULL: none */
    size_t last_at;   /* the offset of the last word */
    bool in_word;     /* the last word reaches the end of the text */
    bool open_quote, too_many;
};

/* The caller frees ret->words. */
void words_split(const char *text, unsigned syntax, struct command_line *ret);
/* Appends text that words_split reads as this word with SYNTAX_TYPED. Returns whether it ends with a closing quote. */
bool words_quote(struct wr *out, const char *word);

#endif
