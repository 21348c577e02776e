/* backup_series.c - see backup_series.h. */
#include "backup_series.h"

#include <dirent.h>
#include <errno.h>
#include <time.h>
#include <unistd.h>

#include "backup.h"
#include "base/str.h"
#include "cli.h"

#define BACKUP_NAME      "quoll-%Y%m%dT%H%M%SZ.snapshot"
#define BACKUP_NAME_SIZE sizeof("quoll-20261226T120000Z.snapshot")

static int is_backup_entry(const struct dirent *entry)
{
    struct tm tm;
    const char *end = strptime(entry->d_name, BACKUP_NAME, &tm);

    return end && !*end && strlen(entry->d_name) + 1 == BACKUP_NAME_SIZE;
}

/* Paths, the oldest first. False: errno says why the directory cannot be read. */
static bool backup_series_list(const char *dir, struct strs *ret)
{
    struct dirent **entries;
    int count = scandir(dir, &entries, is_backup_entry, alphasort);

    if (count < 0)
        return false;
    for (int i = 0; i < count; i++) {
        VEC_PUSH(ret, x_asprintf("%s/%s", dir, entries[i]->d_name));
        free(entries[i]);
    }
    free((void *)entries);
    return true;
}

char *backup_series_newest(const char *dir)
{
    struct strs paths = { 0 };
    char *newest = backup_series_list(dir, &paths) && paths.len > 0 ? x_strdup(paths.items[paths.len - 1]) : NULL;

    strs_done(&paths);
    return newest;
}

/* `saved` stays even if the clock was set back and others look newer. */
static int backup_series_prune(const char *dir, const char *saved, int64_t keep)
{
    struct strs paths = { 0 };
    int code = EXIT_OK;

    if (!backup_series_list(dir, &paths))
        code = complain(EXIT_ACCESS, "cannot list the old backups in %s: %s", dir, strerror(errno));
    int64_t surplus = (int64_t)paths.len - keep;
    for (size_t i = 0; i < paths.len && surplus > 0; i++) {
        if (strcmp(paths.items[i], saved) == 0)
            continue;
        if (unlink(paths.items[i]) < 0 && errno != ENOENT)
            code = complain(EXIT_ACCESS, "cannot remove the old backup %s: %s", paths.items[i], strerror(errno));
        surplus--;
    }
    strs_done(&paths);
    return code;
}

int backup_series_save(const char *address, const char *dir, int64_t keep)
{
    char name[BACKUP_NAME_SIZE] = "";
    time_t now = time(NULL);
    struct tm tm;

    if (!gmtime_r(&now, &tm) || strftime(name, sizeof(name), BACKUP_NAME, &tm) == 0)
        return complain(EXIT_FAILED, "cannot name the backup: the system clock is out of range");
    char *path = x_asprintf("%s/%s", dir, name);
    int code = backup_save(address, path);
    if (code == EXIT_OK && keep > 0)
        code = backup_series_prune(dir, path, keep);
    free(path);
    return code;
}
