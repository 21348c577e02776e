/* weights.c - /v1/weights/NAME: as `quoll weight`. */
#include "registrations/weights.h"

#include <unistd.h>

#include "registry/model.h"
#include "view_job.h"

struct weights_job {
    struct view_job job;
    struct weights_request request;
};

static json_t *weights_work(struct view_job *job)
{
    static const struct {
        int status;
        const char *code;
    } refusals[] = {
        [WEIGHTS_INVALID] = { 400, "bad_request" },  [WEIGHTS_NOT_FOUND] = { 404, "not_found" },
        [WEIGHTS_DENIED] = { 403, "weight_denied" }, [WEIGHTS_LAST_INSTANCE] = { 409, "last_instance" },
        [WEIGHTS_UNREADABLE] = { 422, "failed" },
    };
    const struct weights_request *q = &CONTAINER_OF(job, struct weights_job, job)->request;
    struct failure why = { "" };
    json_t *listing = NULL;
    int rc = weights_run(job->tree.channel, q, &listing, &why);

    job->wrote = q->target != NULL;
    if (rc > 0)
        return view_job_fail(job, refusals[rc].status, refusals[rc].code, "%s", why.text);
    return rc < 0 ? view_job_fail_zk(job, rc, why.text) : listing;
}

static void weights_start(struct api_request *r, struct weights_request q)
{
    struct weights_job *w = arena_calloc(api_arena(r), 1, sizeof(*w));

    q.root = api_context_of(r)->root;
    q.clusters = api_context_of(r)->cluster;
    q.name = api_rest(r) + 1;
    w->request = q;
    w->job.work = weights_work;
    view_job_start(r, &w->job, "/");
}

void route_weights(struct api_request *r)
{
    weights_start(r, (struct weights_request){ 0 });
}

void route_set_weight(struct api_request *r)
{
    json_t *body = api_body_object(r), *weight;
    const char *target;
    char host[256] = "";
    int force = 0;

    if (!body)
        return;
    if (json_unpack(body, "{s:s, s:o, s?b !}", "target", &target, "weight", &weight, "force", &force) < 0 ||
        !(json_is_null(weight) || json_is_integer(weight)) || (uint64_t)json_integer_value(weight) > WEIGHT_MAX) {
        api_fail(r, 400, "bad_request",
                 "invalid rule: expected a target, a weight from 0 to %d or null, and optionally force", WEIGHT_MAX);
        return;
    }
    (void)gethostname(host, sizeof(host) - 1);
    (void)api_note_write(r, "weight", api_rest(r) + 1);
    weights_start(r,
                  (struct weights_request){ .target = target,
                                            .weight = json_is_null(weight) ? -1 : (int32_t)json_integer_value(weight),
                                            .force = force,
                                            .by = arena_printf(api_arena(r), "console@%s", host) });
}
