/* unit_runner.c - `run_MODULE NAME` runs the tests of test_NAME.c. Each file gets its own process. */
#include "unit_runner.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#undef main

enum { FILES_MAX = 256 };

static struct {
    const char *name;
    int (*run)(void);
} files[FILES_MAX];
static size_t file_count;

void unit_register(const char *path, int (*run)(void))
{
    if (file_count == FILES_MAX)
        abort();
    files[file_count].name = basename(path);
    files[file_count++].run = run;
}

int main(int argc, char **argv)
{
    char wanted[256];

    (void)snprintf(wanted, sizeof(wanted), "test_%s.c", argc == 2 ? argv[1] : "");
    for (size_t i = 0; i < file_count; i++)
        if (strcmp(files[i].name, wanted) == 0)
            return files[i].run() != 0;
    (void)fprintf(stderr, "usage: %s NAME, where test_NAME.c is one of:\n", argv[0]);
    for (size_t i = 0; i < file_count; i++)
        (void)fprintf(stderr, "  %s\n", files[i].name);
    return 2;
}
