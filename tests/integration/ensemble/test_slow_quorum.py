"""All disks are slow, so another leader would be no better."""
import os
import time

from harness.clients import close, connect
from harness.faulty import HANG, FaultyEnsemble
from harness.quollens import Ensemble, Said, identity
from harness.zkserver import eventually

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


def test_a_pause_of_the_leader_causes_no_election_that_would_take_longer(build_dir):
    with FaultyEnsemble(build_dir, "qqq", {**PROPS, "syncLimit": 30}) as e:
        identity(e)
        leader = e.leader()
        first, second = (s for s in e.servers if s is not leader)
        client, said = connect(leader.address), Said(first)
        with first.disk(("sync",), 2000), second.disk(("sync",), 2000):
            client.create("/slow")
            leader.pause()
            time.sleep(2)
            leader.resume()
        assert "heartbeat timeout" not in said.text(), said.tail()
        eventually(lambda: client.set("/slow", b"") and int(first.mntr()["zk_leader_timeout_ms"]) < 5000, what=e.logs)
        close(client)


def test_an_election_overwrites_an_epoch_unless_a_backup_shares_the_file(build_dir):
    """Replacing the file takes twice as many syncs as Apache ZooKeeper needs."""
    with Ensemble(build_dir, "qqq", PROPS) as e:
        leader, follower = e.leader(), e.followers()[0]
        accepted, current = (follower.datadir / f"data/version-2/{name}Epoch" for name in ("accepted", "current"))
        os.link(current, backup := follower.datadir / "backup")
        before = backup.read_text()
        with open(accepted, encoding="ascii") as same_file:
            leader.kill9()
            eventually(lambda: current.read_text() != before, what=e.logs)
            assert int(same_file.read()) > int(before) == int(backup.read_text())
