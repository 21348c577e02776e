/* unit_runner.c - `run_MODULE NAME [CASE]` runs test_NAME.c, or one of its cases. Each file gets its own process. */
#include "unit_runner.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "base/map.h"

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
    const char *seed = getenv("HASH_SEED");
    char wanted[256];

    /* The order of maps and the size of the tree's index depend on the seed, whose lowest bit is ignored. */
    hash_fix_seed((seed ? strtoull(seed, NULL, 10) : 0) << 1);
    (void)snprintf(wanted, sizeof(wanted), "test_%s.c", argc == 2 || argc == 3 ? argv[1] : "");
    if (argc == 3)
        cmocka_set_test_filter(argv[2]);
    for (size_t i = 0; i < file_count; i++)
        if (strcmp(files[i].name, wanted) == 0)
            return files[i].run() != 0;
    (void)fprintf(stderr, "usage: %s NAME [CASE], where test_NAME.c is one of:\n", argv[0]);
    for (size_t i = 0; i < file_count; i++)
        (void)fprintf(stderr, "  %s\n", files[i].name);
    return 2;
}
