/* A leader that pauses wakes at any step of its replacement, and no client notices more than a delay. */
#include "rig.h"

enum { TIMEOUT_MS = 10000, HEARTBEAT_MS = 400 };

static void use_heartbeats(struct server_config *cfg)
{
    cfg->leader_timeout_ms = HEARTBEAT_MS;
}

static void all_write(struct rig_client **clients)
{
    for (int sid = 1; sid <= rig.count; sid++) {
        char *path = x_asprintf("/%d-%d", sid, clients[sid]->sent);

        rig_create(clients[sid], path);
        free(path);
    }
}

/* The followers' disks are busy for the last disk_ms of the pause, and as long after it. True: the leader was
 * replaced. */
static bool pause_leader(int servers, int pause_ms, int disk_ms)
{
    struct rig_client *clients[RIG_SERVERS_MAX + 1];

    rig_start(servers, use_heartbeats);
    for (int sid = 1; sid <= servers; sid++)
        clients[sid] = rig_session(sid, TIMEOUT_MS);
    all_write(clients);
    rig_run(RIG_STEP_MS);
    for (int ms = 0; ms < pause_ms + disk_ms + 1500; ms += RIG_STEP_MS) {
        SERVER(servers)->paused = ms < pause_ms;
        for (int sid = 1; sid < servers; sid++)
            SERVER(sid)->disk_stalled = abs(ms - pause_ms) < disk_ms;
        if (ms == 0)
            all_write(clients);
        rig_run(RIG_STEP_MS);
    }
    for (int sid = 1; sid <= servers; sid++)
        if (clients[sid]->closed || clients[sid]->answered != 2 || clients[sid]->failed > 0)
            fail_msg("server %d of %d, pause of %d ms, disks busy for %d ms", sid, servers, pause_ms, disk_ms);
    bool replaced = rig_leader() != servers;

    rig_teardown(NULL);
    return replaced;
}

static void test_no_pause_near_the_timeout_disconnects_a_client(void **state)
{
    for (int servers = 3; servers <= 5; servers += 2) {
        for (int disk_ms = 0; disk_ms <= 100; disk_ms += 100) {
            for (int pause_ms = HEARTBEAT_MS - 20; pause_ms <= HEARTBEAT_MS + 120; pause_ms += RIG_STEP_MS)
                assert_true(pause_leader(servers, pause_ms, disk_ms) || pause_ms < HEARTBEAT_MS + 50);
        }
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_no_pause_near_the_timeout_disconnects_a_client),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
