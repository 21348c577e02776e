/* settings.c - see client/settings.h. */
#include "client/settings.h"

int client_settings_open(const struct client_settings *s, struct quoll_options *opt, quoll_client **ret,
                         struct failure *err)
{
    char *error = NULL;

    opt->size = sizeof(*opt);
    opt->servers = s->servers;
    opt->tls_ca = s->tls_ca;
    opt->tls_cert = s->tls_cert;
    opt->tls_key = s->tls_key;
    int rc = quoll_open(opt, ret, &error);
    if (rc != 0)
        rc = failure_set(err, RC_INVAL, "--zk: %s", error ? error : quoll_strerror(rc));
    free(error);
    return rc;
}

int client_settings_add_auth(quoll_client *client, const char *identity, quoll_done_fn done, void *data,
                             struct failure *err)
{
    const char *colon = strchr(identity, ':');

    if (!colon)
        return failure_set(err, RC_INVAL, "invalid --auth: expected SCHEME:CREDENTIALS, such as digest:user:password");
    char *scheme = x_strndup(identity, (size_t)(colon - identity));
    int rc = quoll_add_auth(client, scheme, colon + 1, strlen(colon + 1), done, data);
    free(scheme);
    return rc != 0 ? failure_set(err, RC_UNAVAIL, "--auth: %s", quoll_strerror(rc)) : 0;
}

const char *client_settings_chroot(const char *servers)
{
    const char *slash = strchr(servers, '/');

    return slash && slash[1] ? slash : NULL;
}
