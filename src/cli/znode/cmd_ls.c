/* cmd_ls.c - quoll ls: the children of a znode. */
#include <stdio.h>

#include "walk.h"

static bool recursive;
static char *output;

static const struct flag flags[] = {
    { "recursive", 'R', FLAG_BOOL, NULL, "list the whole subtree, as full paths", &recursive, 0, 0 },
    { "output", 'o', FLAG_TEXT, "FORMAT", "output format: plain, with one name per line, or json (default: plain)",
      &output, 0, 0 },
    { 0 },
};
static const struct flag *const groups[] = { zk_flags, tls_flags, wait_flags, log_flags, NULL };

static void ls_show(const char *path, json_t *list)
{
    if (list)
        json_array_append_new(list, json_string(path));
    else
        print_stored_line(buf_of(path, strlen(path)));
}

static int list(struct zk *z, const char *path, json_t *out)
{
    struct zk_result a = { 0 };
    int err = zk_wait(z, quoll_get_children(z->client, path, NULL, NULL, zk_answer, &a), &a);
    int code = err ? zk_complain(z, err, path) : EXIT_OK;
    for (size_t i = 0; i < a.children.len && code == EXIT_OK; i++)
        ls_show(a.children.items[i], out);
    zk_result_done(&a);
    return code;
}

static bool visit(const char *path, void *out)
{
    ls_show(path, out);
    return ferror(stdout) == 0; /* the reader of our pipe may have enough */
}

static int ls_run(int argc, char **argv)
{
    static const char *const formats[] = { "plain", "json", NULL };
    int format = output_format(output, formats);
    const char *path = argc ? argv[0] : "/";
    if (format < 0 || zk_check_path(path) != EXIT_OK)
        return EXIT_USAGE;
    struct zk z;
    int code = zk_open(&z);
    if (code != EXIT_OK)
        return code;
    json_t *out = format == 1 ? json_array() : NULL;
    code = recursive ? zk_walk(&z, path, visit, out) : list(&z, path, out);
    zk_close(&z);
    if (out && code == EXIT_OK)
        print_json(out);
    else
        json_decref(out);
    return code;
}

const struct command cmd_ls = {
    .name = "ls",
    .args = "[PATH]",
    .summary = "list the children of a znode",
    .text = "Lists the children of PATH (default: /), sorted.\n\n"
            "  quoll ls /\n"
            "  quoll ls -R /quoll/registry --zk zk1:2181,zk2:2181",
    .options = flags,
    .groups = groups,
    .max_args = 1,
    .run = ls_run,
};
