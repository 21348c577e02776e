/* cmd_ensemble.c - quoll ensemble: the members of an ensemble, and changing them. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/clock.h"
#include "base/str.h"
#include "datadir/force_recover.h"
#include "server/server.h"
#include "zk.h"

static struct strs add, drop;
static char *replace, *output;
static int64_t if_version = -1, lead = -1;
static bool accept_loss;

static const struct flag flags[] = {
    { "add", 0, FLAG_LIST, "SERVER", "add or change a server: server.4=host:2888:3888[:observer];[host:]2181; repeats",
      &add, 0, 0, NULL },
    { "remove", 0, FLAG_LIST, "ID", "remove a server; repeats", &drop, 0, 0, NULL },
    { "replace", 0, FLAG_TEXT, "FILE", "all members at once: server, group and weight lines (\"-\": standard input)",
      &replace, 0, 0, NULL },
    { "lead", 0, FLAG_INT, "ID", "make this server the leader; clients stay connected, writers hardly wait", &lead, 0,
      INT64_MAX, NULL },
    { "if-version", 0, FLAG_HEX, "HEX", "only if the list has this version", &if_version, 0, 0, NULL },
    { "output", 'o', FLAG_TEXT, "FORMAT", "table, json or plain (default: table)", &output, 0, 0, NULL },
    { "accept-loss", 0, FLAG_BOOL, NULL, "with recover: do it, whatever this server may lack", &accept_loss, 0, 0,
      NULL },
    { 0 },
};
static const struct flag *const groups[] = { zk_flags, tls_flags, wait_flags, log_flags, NULL };

/* ---- showing ---- */

/* One "server.N=addresses:role;client" line, taken apart in place. */
struct row {
    const char *id, *addrs, *role, *client;
};

static bool row_of(char *line, struct row *ret)
{
    char *eq = strchr(line, '=');

    if (!eq || !str_has_prefix(line, "server."))
        return false;
    *eq = 0;
    *ret = (struct row){ .id = line + strlen("server."), .addrs = eq + 1, .role = "participant", .client = "" };
    char *semicolon = strchr(eq + 1, ';');
    if (semicolon) {
        *semicolon = 0;
        ret->client = semicolon + 1;
    }
    char *colon = strrchr(eq + 1, ':');
    if (colon && (strcmp(colon + 1, "observer") == 0 || strcmp(colon + 1, "participant") == 0)) {
        *colon = 0;
        ret->role = colon + 1;
    }
    return true;
}

static json_t *row_json(const struct row *r)
{
    return json_pack("{s:I, s:s, s:s, s:s*}", "id", (json_int_t)strtoll(r->id, NULL, 10), "role", r->role, "addresses",
                     r->addrs, "client", *r->client ? r->client : NULL);
}

static void show_members(const char *text, int format)
{
    size_t n;
    char **lines = str_split(text, "\n", &n);
    json_t *members = format == 1 ? json_array() : NULL;
    const char *version = "0";

    if (format == 0)
        printf("%-4s  %-11s  %-40s  %s\n", "ID", "ROLE", "QUORUM AND ELECTION", "CLIENTS");
    for (size_t i = 0; i < n; i++) {
        struct row r;

        if (str_has_prefix(lines[i], "version="))
            version = lines[i] + strlen("version=");
        else if (!row_of(lines[i], &r))
            continue;
        else if (members)
            json_array_append_new(members, row_json(&r));
        else
            printf("%-4s  %-11s  %-40s  %s\n", r.id, r.role, r.addrs, *r.client ? r.client : "-");
    }
    if (members)
        print_json(json_pack("{s:s, s:o}", "version", version, "members", members));
    else
        printf("version %s\n", version);
    str_split_free(lines);
}

/* ---- changing ---- */

static int complain_change(struct zk *z, int err)
{
    switch (err) {
    case QUOLL_NO_NODE:
        return complain(EXIT_FAILED, "these servers do not show their members");
    case QUOLL_NO_AUTH:
        return complain(
            EXIT_FAILED,
            "not allowed: members are changed by a superuser, or by whom the ACL of /zookeeper/config lets write; "
            "--auth adds an identity");
    case QUOLL_BAD_VERSION:
        return complain(EXIT_FAILED, "the list has another version by now; 'quoll ensemble' shows it");
    case QUOLL_RECONFIG_DISABLED:
        return complain(EXIT_FAILED, "these servers have reconfigEnabled=false");
    case QUOLL_RECONFIG_IN_PROGRESS:
        return complain(EXIT_FAILED, "another change is under way");
    case QUOLL_NEW_CONFIG_NO_QUORUM:
        return complain(EXIT_FAILED,
                        "no quorum of the new members is connected and up to date: start those that join first");
    case QUOLL_BAD_ARGUMENTS:
    case QUOLL_MARSHALLING_ERROR:
        return complain(
            EXIT_FAILED,
            "refused: a malformed server, an address that another one has, no client port, or too few voters; "
            "the leader's log says which");
    case QUOLL_UNIMPLEMENTED:
        return complain(EXIT_FAILED,
                        "one server alone has no members to change (standaloneEnabled=false makes it an ensemble)");
    case QUOLL_CONNECTION_LOSS:
        return complain(EXIT_UNREACHABLE,
                        "the connection was lost: the change may or may not have been made; 'quoll ensemble' shows%s%s",
                        *z->last_problem ? ": " : "", z->last_problem);
    default:
        return zk_complain(z, err, "ensemble");
    }
}

static char *comma_joined(const struct strs *list)
{
    struct wr w = wr_init(0);

    for (size_t i = 0; i < list->len; i++)
        wr_printf(&w, "%s%s", i > 0 ? "," : "", list->items[i]);
    char *text = list->len > 0 ? x_strdup(wr_cstr(&w)) : NULL;
    wr_done(&w);
    return text;
}

/* The lines of the file, without what is no member: comments, and the version that 'quoll ensemble
 * -o plain' prints. */
static int read_members(char **ret)
{
    char *source = strcmp(replace, "-") == 0 ? x_strdup("-") : x_asprintf("@%s", replace);
    uint8_t *text = NULL;
    size_t n = 0;
    int code = zk_value(source, &text, &n);
    struct wr w = wr_init(0);

    if (code == EXIT_OK) {
        char *whole = x_strndup((const char *)text, n), **lines = str_split(whole, "\n", NULL);
        for (char **line = lines; *line; line++)
            if ((*line)[0] != '#' && !str_has_prefix(*line, "version"))
                wr_printf(&w, "%s\n", *line);
        *ret = x_strdup(wr_cstr(&w));
        str_split_free(lines);
        free(whole);
    }
    wr_done(&w);
    free(text);
    free(source);
    return code;
}

static int ensemble_ask(struct zk *z, const char *members, int format)
{
    char *joining = comma_joined(&add), *leaving = comma_joined(&drop);
    bool change = joining || leaving || members;
    struct zk_result a = { 0 };
    int err = zk_wait(z,
                      change ? quoll_reconfig(z->client, joining, leaving, members, if_version, zk_answer, &a)
                             : quoll_get_config(z->client, NULL, NULL, zk_answer, &a),
                      &a);
    int code = err ? complain_change(z, err) : EXIT_OK;

    if (code == EXIT_OK && a.data_len == 0)
        code = complain(EXIT_FAILED, "one server alone: it is no ensemble");
    if (code == EXIT_OK) {
        char *text = x_strndup((const char *)a.data, a.data_len);
        if (format == 2)
            puts(text);
        else
            show_members(text, format);
        free(text);
    }
    zk_result_done(&a);
    free(joining);
    free(leaving);
    return code;
}

/* ---- who leads ---- */

static int complain_lead(struct zk *z, int err)
{
    switch (err) {
    case QUOLL_RECONFIG_IN_PROGRESS:
    case QUOLL_CONNECTION_LOSS:
        return complain(EXIT_UNREACHABLE, "server %" PRId64 " does not lead yet: the leader's log says why", lead);
    case QUOLL_NEW_CONFIG_NO_QUORUM:
        return complain(EXIT_FAILED, "server %" PRId64 " is not connected to the leader, or not up to date", lead);
    case QUOLL_BAD_ARGUMENTS:
        return complain(EXIT_FAILED, "server %" PRId64 " has no vote in this ensemble, or an Apache server leads",
                        lead);
    case QUOLL_RECONFIG_DISABLED:
    case QUOLL_UNIMPLEMENTED:
        return complain(
            EXIT_FAILED,
            "the role is only given away among Quoll's servers. When the leader is stopped, the others elect "
            "the next one");
    default:
        return complain_change(z, err);
    }
}

enum { LEAD_AGAIN_MS = 20 };

/* The leader says that it has begun. Asked again, the next one says that it leads. */
static int ensemble_lead(struct zk *z)
{
    char *wish = x_asprintf("leader=%" PRId64, lead);
    int64_t end_ms = clock_mono_ms() + zk_timeout_ms;
    int err;

    for (;;) {
        struct zk_result a = { 0 };

        err = zk_wait(z, quoll_reconfig(z->client, wish, NULL, NULL, -1, zk_answer, &a), &a);
        zk_result_done(&a);
        if ((err != QUOLL_RECONFIG_IN_PROGRESS && err != QUOLL_CONNECTION_LOSS) || clock_mono_ms() >= end_ms)
            break;
        uv_sleep(LEAD_AGAIN_MS);
    }
    free(wish);
    if (err != QUOLL_NODE_EXISTS)
        return complain_lead(z, err);
    printf("server %" PRId64 " leads\n", lead);
    return EXIT_OK;
}

/* ---- when most servers have lost their data ---- */

static int ensemble_recover(const char *path)
{
    struct failure err = { "" };
    struct wr report = wr_init(0);
    int rc = server_accept_history(path, accept_loss, &report, &err), code = EXIT_OK;

    fputs(wr_cstr(&report), stdout);
    if (rc < 0)
        code = complain(exit_code_of(rc), "%s%s", err.text, rc == RC_BUSY ? ": stop the server first" : "");
    else if (!accept_loss)
        code = complain(
            EXIT_FAILED,
            "nothing was changed. Compare the other servers' data first: what only they have is lost for good once this one "
            "is taken for the whole. --accept-loss does it");
    else
        puts("Start this server, and the others with empty data directories: they will copy it.");
    wr_done(&report);
    return code;
}

static int ensemble_run(int argc, char **argv)
{
    static const char *const formats[] = { "table", "json", "plain", NULL };
    int format = output_format(output, formats);
    char *members = NULL;
    struct zk z;

    if (format < 0)
        return EXIT_USAGE;
    if (argc > 0 && (argc != 2 || strcmp(argv[0], "recover") != 0))
        return complain(EXIT_USAGE,
                        "the members are changed by flags; the only other thing to do is 'recover ZOO.CFG|DIR'");
    if (argc > 0)
        return ensemble_recover(argv[1]);
    if (replace && (add.len > 0 || drop.len > 0))
        return complain(EXIT_USAGE, "--replace gives all members: --add and --remove do not go with it");
    if (lead >= 0 && (replace || add.len > 0 || drop.len > 0 || if_version >= 0))
        return complain(EXIT_USAGE, "--lead goes with no change of the members");
    int code = replace ? read_members(&members) : EXIT_OK;
    if (code == EXIT_OK && (code = zk_open(&z)) == EXIT_OK) {
        code = lead >= 0 ? ensemble_lead(&z) : ensemble_ask(&z, members, format);
        zk_close(&z);
    }
    free(members);
    return code;
}

const struct command cmd_ensemble = {
    .name = "ensemble",
    .args = "[recover ZOO.CFG|DIR]",
    .summary = "show or change the members of an ensemble",
    .text =
        "Prints the servers of the ensemble and the version of their list. With --add, --remove or --replace changes it first, while the\n"
        "ensemble runs; the servers need reconfigEnabled=true, and a server that is to join has to be started before.\n\n"
        "  quoll ensemble --zk zk1:2181\n"
        "  quoll ensemble --auth digest:super:secret --add 'server.4=zk4:2888:3888;2181'\n"
        "  quoll ensemble --auth digest:super:secret --remove 2 --if-version 100000003\n\n"
        "With --lead the leader gives its role to that server, as it does by itself to any follower when it is stopped. There is no election,\n"
        "and clients stay connected. It needs the same rights as a change of members, and Quoll on all servers, but not reconfigEnabled.\n\n"
        "  quoll ensemble --auth digest:super:secret --lead 3\n\n"
        "When a quorum has lost its disks, nobody serves: what the rest has may not be all. 'recover' says what the stopped server of ZOO.CFG\n"
        "has. With --accept-loss, on the server that has the most, its next start takes that for all there is, and the servers in ZOO.CFG\n"
        "for the members. A server without that file, as in Kubernetes, is named by its data directory, and is the only member until the\n"
        "others join it.\n\n"
        "  quoll ensemble recover /etc/zookeeper/conf/zoo.cfg\n"
        "  quoll ensemble recover /etc/zookeeper/conf/zoo.cfg --accept-loss",
    .flags = flags,
    .groups = groups,
    .min_args = 0,
    .max_args = 2,
    .run = ensemble_run,
};
