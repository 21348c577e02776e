/* backup.c - a running server's data as a file; see backup.h.
 *
 * What comes goes to PATH.part, which only its owner can read: a backup holds every secret. A lock
 * keeps two of us from writing there at once, and what a killed one left is overwritten. */
#include "backup.h"

#include <curl/curl.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <jansson.h>
#include <stdio.h>
#include <sys/file.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/str.h"
#include "secure/tls.h"
#include "storage/inspect.h"
#include "tree/tree.h"
#include "zk.h"

enum {
    CONNECT_MS = 10000,
    SILENCE_MS = 60000, /* in the middle of the file; before it, the server writes a snapshot first */
    ANSWER_MAX = 64 << 10,
};

struct backup {
    CURL *curl;
    const char *path;
    char *part;
    int fd;
    int64_t zxid, size; /* as the server says; -1: it sends no snapshot */
    int64_t got, last_ms;
    int write_errno;
    struct failure tls; /* what is wrong with our files */
    struct wr answer;   /* what came in place of a snapshot */
};

/* ---- receiving ---- */

static size_t backup_on_header(char *p, size_t size, size_t n, void *data)
{
    struct backup *b = data;
    char *line = x_strndup(p, size * n);

    if (strncasecmp(line, "last_zxid: 0x", 13) == 0)
        b->zxid = (int64_t)strtoull(line + 13, NULL, 16);
    else if (strncasecmp(line, "snapshot_size: ", 15) == 0)
        b->size = (int64_t)strtoull(line + 15, NULL, 10);
    free(line);
    return size * n;
}

static size_t backup_on_data(char *p, size_t size, size_t n, void *data)
{
    struct backup *b = data;

    n *= size;
    b->last_ms = clock_mono_ms();
    if (b->zxid < 0) {
        wr_bytes(&b->answer, p, n); /* what is beyond its limit is of no interest */
        return n;
    }
    if (fd_write_all(b->fd, buf_of(p, n)) < 0) {
        b->write_errno = errno;
        return 0;
    }
    b->got += (int64_t)n;
    return n;
}

static int backup_on_progress(void *data, curl_off_t total, curl_off_t now, curl_off_t up_total, curl_off_t up_now)
{
    const struct backup *b = data;

    (void)total, (void)now, (void)up_total, (void)up_now;
    if (b->got == 0) {
        progress("the server writes a snapshot");
        return 0;
    }
    progress("%" PRId64 " of %" PRId64 " MiB", b->got >> 20, b->size >> 20);
    return clock_mono_ms() - b->last_ms > SILENCE_MS;
}

/* {"error": "..."} of Apache's AdminServer, too. */
static int backup_complain_refused(const struct backup *b, const char *address, long status)
{
    json_t *answer = json_loadb((const char *)b->answer.p, b->answer.n, 0, NULL);
    const char *error = json_string_value(json_object_get(answer, "error"));
    int code;

    if (status == 404)
        code = complain(EXIT_FAILED, "%s has no AdminServer: admin.enableServer=true in zoo.cfg opens it", address);
    else
        code =
            complain(EXIT_FAILED, "%s gives no snapshot: %s (status %ld)%s", address, error ? error : "no reason said",
                     status, status == 401 || status == 403 ? "; --auth says who asks" : "");
    json_decref(answer);
    return code;
}

/* The files of --tls-ca and its like may be of any kind, and curl reads PEM only. */
static CURLcode backup_on_tls(CURL *curl, void *ssl_ctx, void *data)
{
    const struct tls_options opt = { .key.path = zk_tls.cert, .key_file = zk_tls.key, .trust.path = zk_tls.ca };
    struct backup *b = data;

    (void)curl;
    return tls_load_files(ssl_ctx, &opt, &b->tls) < 0 ? CURLE_SSL_CERTPROBLEM : CURLE_OK;
}

static int backup_receive(struct backup *b, const char *address)
{
    const char *scheme = str_has_prefix(address, "https://") ? "" : "http://";
    char *url = x_asprintf("%s%s/commands/snapshot", scheme, address), *identity = zk_auth_header();
    struct curl_slist *headers = curl_slist_append(NULL, identity);
    long status = 0;

    b->curl = curl_easy_init();
    if (!b->curl || !headers)
        abort(); /* no memory */
    curl_easy_setopt(b->curl, CURLOPT_URL, url);
    curl_easy_setopt(b->curl, CURLOPT_CAINFO, NULL); /* curl's own choice */
    curl_easy_setopt(b->curl, CURLOPT_CAPATH, NULL);
    curl_easy_setopt(b->curl, CURLOPT_SSL_CTX_FUNCTION, backup_on_tls);
    curl_easy_setopt(b->curl, CURLOPT_SSL_CTX_DATA, b);
    curl_easy_setopt(b->curl, CURLOPT_PROXY, ""); /* whatever the environment says */
    curl_easy_setopt(b->curl, CURLOPT_HTTPHEADER, headers);
    curl_easy_setopt(b->curl, CURLOPT_CONNECTTIMEOUT_MS, (long)CONNECT_MS);
    curl_easy_setopt(b->curl, CURLOPT_TCP_KEEPALIVE, 1L); /* a machine that is gone does not say so */
    curl_easy_setopt(b->curl, CURLOPT_HEADERFUNCTION, backup_on_header);
    curl_easy_setopt(b->curl, CURLOPT_HEADERDATA, b);
    curl_easy_setopt(b->curl, CURLOPT_WRITEFUNCTION, backup_on_data);
    curl_easy_setopt(b->curl, CURLOPT_WRITEDATA, b);
    curl_easy_setopt(b->curl, CURLOPT_XFERINFOFUNCTION, backup_on_progress);
    curl_easy_setopt(b->curl, CURLOPT_XFERINFODATA, b);
    curl_easy_setopt(b->curl, CURLOPT_NOPROGRESS, 0L);
    CURLcode rc = curl_easy_perform(b->curl);
    curl_easy_getinfo(b->curl, CURLINFO_RESPONSE_CODE, &status);
    progress_end();
    curl_easy_cleanup(b->curl);
    curl_slist_free_all(headers);
    free(identity);
    free(url);
    if (b->write_errno)
        return complain(EXIT_ACCESS, "cannot write %s: %s", b->part, strerror(b->write_errno));
    if (rc != CURLE_OK && b->got > 0)
        return complain(EXIT_UNREACHABLE, "%s broke off after %" PRId64 " of %" PRId64 " bytes: %s", address, b->got,
                        b->size, curl_easy_strerror(rc));
    if (b->tls.text[0])
        return complain(EXIT_USAGE, "%s", b->tls.text);
    if (rc != CURLE_OK)
        return complain(EXIT_UNREACHABLE,
                        "no server answers at %s (%s); --http ADDR:PORT is where its AdminServer or --http-listen is",
                        address, curl_easy_strerror(rc));
    return b->zxid < 0 || status != 200 ? backup_complain_refused(b, address, status) : EXIT_OK;
}

/* ---- the file ---- */

static void backup_tell(void *data, const char *text)
{
    (void)data;
    progress("checking: %s", text);
}

/* Reads the file again, as a restore would. */
static int backup_check(const struct backup *b)
{
    const struct storage_config cfg = { .vfs = vfs_posix(), .keep_orphans = true, .tree.extended_types = true };
    struct snapshot_facts facts;
    struct failure err = { "" };
    struct tree *t;
    struct tree_stats stats;
    int rc = snapshot_look(&cfg, b->part, (struct storage_teller){ backup_tell, NULL }, &t, &facts, &err);

    progress_end();
    if (rc < 0)
        return complain(exit_code_of(rc), "what came is no good: %s", err.text);
    tree_stats(t, &stats);
    tree_free(t);
    if (facts.digest == SNAPSHOT_DIGEST_WRONG)
        return complain(EXIT_FAILED, "what came is no good: its digest differs");
    if (facts.digest == SNAPSHOT_DIGEST_FUZZY || facts.zxid != b->zxid)
        return complain(
            EXIT_FAILED,
            "what came holds parts of later changes, as a snapshot of Apache's server does that was written to "
            "meanwhile: try again when nobody writes, or ask a Quoll server");
    printf("%s: %" PRIu64 " znodes at zxid 0x%" PRIx64 ", %" PRId64 " bytes\n", b->path, stats.nodes, (uint64_t)b->zxid,
           b->got);
    return EXIT_OK;
}

static int backup_open(struct backup *b)
{
    b->fd = open(b->part, O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
    if (b->fd < 0)
        return complain(EXIT_ACCESS, "cannot write %s: %s", b->part, strerror(errno));
    if (flock(b->fd, LOCK_EX | LOCK_NB) < 0 && errno == EWOULDBLOCK)
        return complain(EXIT_ACCESS, "%s is being written by another quoll", b->part);
    if (ftruncate(b->fd, 0) < 0)
        return complain(EXIT_ACCESS, "cannot write %s: %s", b->part, strerror(errno));
    return EXIT_OK;
}

/* The name appears when the content is on the disk. */
static int backup_publish(const struct backup *b)
{
    const struct vfs *vfs = vfs_posix();
    const char *slash = strrchr(b->path, '/');
    char *dir = slash == b->path ? x_strdup("/")
                : slash          ? x_strndup(b->path, (size_t)(slash - b->path))
                                 : x_strdup(".");
    int rc = rename(b->part, b->path) < 0 ? RC_IO : vfs->sync_dir(vfs->ctx, dir);

    free(dir);
    return rc < 0 ? complain(EXIT_ACCESS, "cannot write %s: %s", b->path, strerror(errno)) : EXIT_OK;
}

int backup_save(const char *address, const char *path)
{
    struct backup b = { .path = path, .part = x_asprintf("%s.part", path), .fd = -1, .zxid = -1 };
    int code = backup_open(&b);
    bool ours = code == EXIT_OK;

    b.answer = wr_init(ANSWER_MAX);
    if (code == EXIT_OK)
        code = backup_receive(&b, address);
    if (code == EXIT_OK && fsync(b.fd) < 0)
        code = complain(EXIT_ACCESS, "cannot write %s: %s", b.part, strerror(errno));
    if (code == EXIT_OK)
        code = backup_check(&b);
    if (code == EXIT_OK)
        code = backup_publish(&b);
    if (code != EXIT_OK && ours)
        (void)unlink(b.part);
    if (b.fd >= 0)
        close(b.fd);
    wr_done(&b.answer);
    free(b.part);
    return code;
}
