/* snapshot_pace.c - see snapshot_pace.h. */
#include "snapshot_pace.h"

#include "storage/storage.h"

enum {
    PACE_URGENT_BYTES = 32 << 20,
    PACE_LONGEST_PAUSE_US = 10 * 1000,
    PACE_IDLE_US = 1000 * 1000,
    PACE_LEAD = 4, /* with less of a lead over the log, the next snapshot would be due before this one ends */
};

struct pace_step snapshot_pace(const struct pace_state *state)
{
    bool behind = state->written < PACE_LEAD * state->logged;

    if (behind && state->log_limit > 0 && state->logged > state->log_limit / 2)
        return (struct pace_step){ 0, PACE_URGENT_BYTES }; /* the log must not fill the disk meanwhile */
    if (behind || state->awaited || state->log_idle_us > PACE_IDLE_US)
        return (struct pace_step){ 0, SNAPSHOT_STEP };
    return (struct pace_step){ MIN(state->step_us, PACE_LONGEST_PAUSE_US), SNAPSHOT_SMALL_STEP };
}
