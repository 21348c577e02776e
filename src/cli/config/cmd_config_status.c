/* cmd_config_status.c - quoll config status: which programs have which release. */
#include <stdio.h>

#include "base/clock.h"
#include "base/textgrid.h"
#include "config_parts.h"
#include "config_zk.h"
#include "recipes/config_reader.h"

static const struct flag *const groups[] = { zk_flags, tls_flags, wait_flags, log_flags, NULL };

static void add_reader(const char *path, const struct zk_result *a, void *rows)
{
    if (!a->stat.ephemeral_owner)
        return; /* the directory of another configuration */
    struct arena memory = arena_init();
    struct buf data = buf_of(a->data, a->data_len);
    struct release_note note = { 0 };
    char number[24] = "", since[21];
    int64_t release;

    if (release_read_head(data, &release) == 0) /* else there was none yet */
        snprintf(number, sizeof(number), "%lld", (long long)release);
    if (release_read_note(data, &memory, &note) == 0) {
        clock_rfc3339(a->stat.mtime, since);
        textgrid_row(rows, (const char *[]){ number, since, note.by, NULL });
    }
    arena_done(&memory);
}

static int add_readers(struct zk *z, const char *directory, struct textgrid *rows)
{
    struct zk_result list = { 0 };
    struct strs paths = { 0 };
    int err = zk_wait(z, quoll_get_children(z->client, directory, NULL, NULL, zk_answer, &list), &list);
    int code = err == QUOLL_NO_NODE ? EXIT_OK : zk_complain(z, err, directory);

    for (size_t i = 0; i < list.children.len; i++)
        VEC_PUSH(&paths, x_asprintf("%s/%s", directory, list.children.items[i]));
    if (code == EXIT_OK)
        code = config_get_all(z, &paths, add_reader, rows);
    strs_done(&paths);
    zk_result_done(&list);
    return code;
}

static int config_status_run(int argc, char **argv)
{
    struct textgrid rows = { 0 };
    struct wr text = wr_init(0);
    struct zk z;

    (void)argc;
    int code = config_check_root(argv[0]);
    if (code != EXIT_OK || (code = zk_open(&z)) != EXIT_OK)
        return code;
    char *directory = config_readers_path(argv[0]);
    textgrid_row(&rows, (const char *[]){ "RELEASE", "SINCE", "PROGRAM", NULL });
    code = add_readers(&z, directory, &rows);
    zk_close(&z);
    textgrid_write(&rows, &text);
    if (code == EXIT_OK)
        fwrite(text.p, 1, text.n, stdout);
    wr_done(&text);
    free(directory);
    return code;
}

const struct command cmd_config_status = {
    .name = "config status",
    .args = "ROOT",
    .summary = "show which release each running program uses",
    .text = "Lists the processes of 'quoll config run', 'watch -- COMMAND' and 'render --root ROOT' that follow "
            "ROOT. Each row shows the release in use, when it was applied, and the host and process ID.\n\n"
            "  quoll config status /config/orders",
    .groups = groups,
    .min_args = 1,
    .max_args = 1,
    .run = config_status_run,
};
