/* strs.c - a list of owned strings. */
#include "base/strs.h"

void strs_add(struct strs *l, const char *s)
{
    VEC_PUSH(l, x_strdup(s));
}

void strs_done(struct strs *l)
{
    for (size_t i = 0; i < l->len; i++)
        free(l->items[i]);
    VEC_DONE(l);
}
