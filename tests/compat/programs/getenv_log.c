/* getenv_log.c - with LD_PRELOAD, prints each variable that a program looks up, and reports it as unset. */
#include <stdio.h>
#include <stdlib.h>

char *getenv(const char *name)
{
    (void)fprintf(stderr, "getenv %s\n", name);
    return NULL;
}
