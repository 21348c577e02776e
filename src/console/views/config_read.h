/* config_read.h - the operations of the module recipes as blocking calls for a view_job, whose path is the
 * configuration's root. After false, the job has failed. Results are to be freed in any case. */
#ifndef CONSOLE_CONFIG_READ_H
#define CONSOLE_CONFIG_READ_H

#include "recipes/release_run.h"
#include "view_job.h"

enum { CONFIG_CURRENT = -1 };

/* The values after a release, or the current ones. Release 0 has none. */
bool config_view_load(struct view_job *job, int64_t release, struct values *ret);
/* A root that does not exist is in the values, with mzxid 0. */
bool config_view_read_state(struct view_job *job, struct release_state *ret);

struct config_rollback {
    int64_t release, if_release; /* if_release: -1 for any */
    const char *message;         /* may be NULL */
    bool dry_run;
};
json_t *config_view_roll_back(struct view_job *job, const struct config_rollback *how); /* ConfigRollback, or NULL */

json_t *config_view_changes(const struct values *before, const struct values *after); /* ConfigChange objects */

#endif
