"""All disks are slow, so another leader would be no better."""
import time

from harness.clients import close, connect
from harness.faulty import HANG, FaultyEnsemble
from harness.quollens import Said, identity

PROPS = {"tickTime": 1000, "syncLimit": 5, "preAllocSize": 1024, "quoll.leaderTimeoutMs": 800}
SYNC_S = 1.7


def test_a_leader_keeps_its_role_through_several_syncs_as_slow_as_its_followers(build_dir):
    """The first write to a new log takes several syncs, which together exceed syncLimit."""
    with FaultyEnsemble(build_dir, "qqq", PROPS) as e:
        identity(e)
        leader = e.leader()
        first, second = (s for s in e.servers if s is not leader)
        client, said = connect(leader.address), Said(leader)
        time.sleep(0.5)  # the followers may commit the session before the leader has synced it
        with leader.disk(("sync",), HANG):
            with first.disk(("sync",), HANG), second.disk(("sync",), HANG):
                written = client.create_async("/written")
                time.sleep(SYNC_S)
            written.get()
            time.sleep(3 * SYNC_S)
        assert "disk stalled" not in said.text(), said.tail()
        close(client)
