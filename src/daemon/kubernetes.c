/* kubernetes.c - quoll server --kubernetes: what is different when the server is a pod. */
#include "daemon_internal.h"

#include <unistd.h>

#include "statefulset/membership.h"

int kubernetes_configure(struct daemon *d, struct server_config *cfg)
{
    static const char *const settings[][2] = {
        { "standaloneEnabled", "false" }, /* one server is an ensemble, too: others can join it */
        { "reconfigEnabled", "true" },
        { "quorumListenOnAllIPs", "true" }, /* DNS may not know this pod yet, or know an old address */
        { "admin.enableServer", "false" },  /* every pod of the cluster reaches the port of the probes */
    };

    if (d->opt->zoo_cfg)
        return failure_set(&d->err, RC_INVAL,
                           "--kubernetes cannot be combined with a zoo.cfg file: give its keys with --set");
    for (size_t i = 0; i < ARRAY_LEN(settings); i++) {
        int rc = server_config_set(cfg, settings[i][0], settings[i][1], &d->err);
        ASSERT(rc == 0);
    }
    if (d->opt->client_listen.len == 0)
        strs_add(&d->opt->client_listen, ":2181");
    if (!d->opt->http_listen)
        d->opt->http_listen = x_strdup(":8080"); /* for the kubelet's probes */
    return 0;
}

int kubernetes_begin(struct daemon *d, struct server_config *cfg)
{
    struct parts *p = &d->parts;
    int rc = membership_open(&d->loop, cfg, &p->membership, &d->err);

    if (rc < 0)
        return failure_set(&d->err, rc, "--kubernetes: %s", d->err.text);
    while (!membership_knows(p->membership) && !d->stopping)
        uv_run(&d->loop, UV_RUN_ONCE);
    if (d->stopping) {
        log_info("main", "stopped while waiting for the members of the StatefulSet");
        _exit(0); /* there is nothing to close in order yet */
    }
    return 0;
}
