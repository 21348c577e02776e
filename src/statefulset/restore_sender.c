/* restore_sender.c - the Job's side of restore_protocol.h. */
#include "statefulset/restore_sender.h"

#include <endian.h>
#include <errno.h>
#include <fcntl.h>
#include <netdb.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/log.h"
#include "base/str.h"
#include "founding.h"
#include "incumbent.h"
#include "kube/call.h"
#include "kube/kube.h"
#include "object.h"
#include "pinned_tls.h"
#include "restore_protocol.h"

enum { RETRY_MS = 1000, CONNECT_S = 10, PATIENCE_MS = 15000 };

struct restore_sender {
    uv_loop_t loop;
    struct kube_caller *caller;
    struct pinned_tls tls;
    char *set_path, *map_path;
    char pod_name[256];
    int64_t announced_ms, patience_ms; /* see announce_sender */
    bool answered;
    json_t *response;      /* of the last request; NULL: it failed */
    struct failure logged; /* the last reason for waiting */
};

static void note_wait(struct restore_sender *s, const char *why)
{
    if (strcmp(why, s->logged.text) != 0)
        log_info("restore", "waiting: %s", why);
    failure_set(&s->logged, 0, "%s", why);
}

/* ---- the API server ---- */

static void on_response(void *data, const struct kube_answer *answer)
{
    struct restore_sender *s = data;

    json_decref(s->response);
    s->response = answer->status == 200 ? json_deep_copy(answer->object) : NULL;
    s->answered = true;
    if (!s->response)
        note_wait(s, answer->status == 404 ? "no server has started yet" : answer->error);
}

static bool sender_call(struct restore_sender *s, const char *method, const char *path, const json_t *body)
{
    s->answered = false;
    uv_update_time(&s->loop);
    kube_call(s->caller, method, path, body, on_response, s);
    while (!s->answered)
        uv_run(&s->loop, UV_RUN_ONCE);
    return s->response != NULL;
}

/* True: the ensemble exists, or is bootstrapping from this Job. s->response is then the ConfigMap. */
static bool read_bootstrap(struct restore_sender *s, struct founding *ret)
{
    struct failure why = { "no server has started yet" };

    if (!sender_call(s, "GET", s->set_path, NULL))
        return false;
    const char *job = object_annotation(s->response, RESTORE_JOB_KEY);
    bool named = *job && str_has_prefix(s->pod_name, job); /* not a Job of earlier values that is yet to be pruned */
    char *uid = x_strdup(object_text(s->response, "metadata", "uid"));
    bool found = sender_call(s, "GET", s->map_path, NULL);
    bool valid =
        found && founding_owner(s->response, uid) != MAP_OWNER_DELETED && founding_read(s->response, ret, &why) == 0;

    free(uid);
    if (valid && (ret->over || named))
        return true;
    if (found)
        note_wait(s, valid ? "the StatefulSet's annotation " RESTORE_JOB_KEY " does not name this Job" : why.text);
    return false;
}

bool restore_sender_wanted(struct restore_sender *s)
{
    struct founding f;

    while (!read_bootstrap(s, &f))
        uv_sleep(RETRY_MS);
    return !f.over;
}

/* A Job can have two pods at once. Each leaves the other more and more time, so that one transfer completes. */
static void announce_sender(struct restore_sender *s)
{
    if (*object_annotation(s->response, RESTORE_SENDER_KEY) && clock_mono_ms() - s->announced_ms < s->patience_ms)
        return;
    json_t *patch = json_pack("{s:{s:{s:s, s:s}}}", "metadata", "annotations", RESTORE_SENDER_KEY, s->tls.own,
                              RESTORE_RECEIVER_KEY, "");

    if (sender_call(s, "PATCH", s->map_path, patch)) {
        s->announced_ms = clock_mono_ms();
        s->patience_ms += PATIENCE_MS;
    }
    json_decref(patch);
}

/* ---- the transfer ---- */

/* Returns the socket. */
static int connect_receiver(const char *host, struct failure *err)
{
    const struct timeval limit = { .tv_sec = CONNECT_S };
    struct addrinfo *found;
    int rc = getaddrinfo(host, RESTORE_PORT, &(struct addrinfo){ .ai_socktype = SOCK_STREAM }, &found), fd = RC_IO;

    if (rc != 0)
        return failure_set(err, RC_IO, "%s", gai_strerror(rc));
    for (const struct addrinfo *a = found; a && fd < 0; a = a->ai_next) {
        fd = socket(a->ai_family, SOCK_STREAM | SOCK_CLOEXEC, 0);
        if (fd >= 0 && setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &limit, sizeof(limit)) == 0 &&
            connect(fd, a->ai_addr, a->ai_addrlen) == 0)
            break;
        rc = failure_set(err, RC_IO, "%s", strerror(errno == EINPROGRESS ? ETIMEDOUT : errno));
        if (fd >= 0)
            close(fd);
        fd = rc;
    }
    freeaddrinfo(found);
    return fd;
}

static int send_file(SSL *ssl, int file, int64_t zxid, struct failure *err)
{
    uint8_t chunk[RESTORE_CHUNK];
    struct stat st;
    ssize_t n = 0;

    if (file < 0 || fstat(file, &st) < 0)
        return failure_set(err, RC_IO, "cannot open the snapshot: %s", strerror(errno));
    struct restore_header header = { htobe64(RESTORE_VERSION), htobe64((uint64_t)zxid), htobe64((uint64_t)st.st_size) };
    bool sent = SSL_write(ssl, &header, sizeof(header)) > 0;
    while (sent && (n = read(file, chunk, sizeof(chunk))) > 0)
        sent = SSL_write(ssl, chunk, (int)n) > 0;
    if (n < 0)
        return failure_set(err, RC_IO, "cannot read the snapshot: %s", strerror(errno));
    return sent && SSL_read(ssl, chunk, 1) == 1 ? 0 : failure_set(err, RC_IO, "connection lost; see that server's log");
}

static bool deliver_backup(struct restore_sender *s, const char *host, const char *path, int64_t zxid)
{
    struct failure err;
    int fd = connect_receiver(host, &err), rc = fd;

    if (fd >= 0) {
        SSL *ssl = pinned_tls_handshake(&s->tls, fd, false);
        int file = open(path, O_RDONLY | O_CLOEXEC);

        rc = ssl ? send_file(ssl, file, zxid, &err) : failure_set(&err, RC_IO, "TLS handshake failed");
        SSL_free(ssl);
        close(fd);
        if (file >= 0)
            close(file);
    }
    if (rc == 0) {
        log_info("restore", "backup sent to %s", host);
        return true;
    }
    failure_set(&err, rc, "cannot send the backup to %s:" RESTORE_PORT ": %s", host, err.text);
    note_wait(s, err.text);
    return false;
}

bool restore_sender_offer(struct restore_sender *s, const char *path, int64_t zxid)
{
    bool delivered = false; /* to s->tls.peer */

    for (; restore_sender_wanted(s); uv_sleep(RETRY_MS)) {
        const char *receiver = object_annotation(s->response, RESTORE_RECEIVER_KEY);

        if (strcmp(object_annotation(s->response, RESTORE_SENDER_KEY), s->tls.own) != 0) {
            announce_sender(s);
        } else if (strlen(receiver) != FINGERPRINT_SIZE - 1) {
            note_wait(s, "the first server has not requested the backup");
        } else if (delivered && strcmp(receiver, s->tls.peer) == 0) {
            note_wait(s, "the ensemble serves once all of its servers have started");
        } else {
            memcpy(s->tls.peer, receiver, FINGERPRINT_SIZE);
            delivered = deliver_backup(s, object_annotation(s->response, RESTORE_HOST_KEY), path, zxid);
        }
    }
    /* The snapshot's epoch comes from the clock, so it is above that of any older data. */
    return *s->tls.peer && incumbent_read(s->response).epoch > zxid >> 32;
}

/* ---- life ---- */

int restore_sender_open(const char *statefulset, struct restore_sender **ret, struct failure *err)
{
    static const char allowed[] = "abcdefghijklmnopqrstuvwxyz0123456789-";
    int ns_len = (int)strspn(statefulset, allowed);
    const char *name = statefulset + ns_len + 1;

    if (ns_len == 0 || statefulset[ns_len] != '/' || !*name || name[strspn(name, allowed)])
        return failure_set(err, RC_INVAL, "invalid StatefulSet '%s': expected NAMESPACE/NAME", statefulset);
    struct restore_sender *s = x_calloc(1, sizeof(*s));
    s->set_path = x_asprintf("/apis/apps/v1/namespaces/%.*s/statefulsets/%s", ns_len, statefulset, name);
    s->map_path = x_asprintf("/api/v1/namespaces/%.*s/configmaps/%s-ensemble", ns_len, statefulset, name);
    uv_loop_init(&s->loop);
    int rc = pinned_tls_init(&s->tls, err);
    if (rc == 0 && gethostname(s->pod_name, sizeof(s->pod_name) - 1) < 0)
        rc = failure_set(err, RC_IO, "cannot read the host name: %s", strerror(errno));
    if (rc == 0)
        rc = kube_caller_open(&s->loop, &(struct kube_api_options){ 0 }, &s->caller, err);
    if (rc < 0)
        restore_sender_close(s);
    else
        *ret = s;
    return rc;
}

static void on_sender_closed(void *data)
{
    ((struct restore_sender *)data)->caller = NULL;
}

void restore_sender_close(struct restore_sender *s)
{
    if (s->caller)
        kube_caller_close(s->caller, on_sender_closed, s);
    uv_run(&s->loop, UV_RUN_DEFAULT);
    uv_loop_close(&s->loop);
    pinned_tls_done(&s->tls);
    json_decref(s->response);
    free(s->set_path);
    free(s->map_path);
    free(s);
}
