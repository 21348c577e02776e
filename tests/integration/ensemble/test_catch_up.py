"""Followers and observers of both kinds rejoin a Quoll leader while clients keep writing."""
import contextlib
import subprocess

import pytest

from harness import apache
from harness.quollens import TAUGHT, Ensemble, Said, assert_digests_agree, expect_empty
from harness.zkserver import eventually

# The window is outrun at once, the log changes its file during a sync, and any log is preferred to a snapshot.
PROPS = {"snapCount": 2000, "preAllocSize": 64, "snapshotSizeFactor": 0}
WINDOW = {"commitLogCount": 2}


@contextlib.contextmanager
def steady_writes(build_dir, server):
    command = [build_dir / "quoll", "bench", "--zk", server.address, *"--mix set -c 4 --rate 1000 -d 10m".split()]
    with subprocess.Popen(command, stdout=subprocess.DEVNULL) as load:
        try:
            yield
            assert load.poll() is None
        finally:
            load.kill()


@pytest.mark.parametrize("kinds", ["qqqQ", "qqaA"])
def test_learners_rejoin_at_the_first_attempt_beside_writes(build_dir, kinds):
    if "a" in kinds and (missing := apache.available()):
        pytest.skip(missing)
    with contextlib.closing(Ensemble(build_dir, kinds, PROPS)) as e:
        learners = e.servers[2:]
        if "a" in kinds:  # Apache may count a digest mismatch when it loads a snapshot that it took beside writes
            for learner in learners:
                learner.props["snapCount"] = 10_000_000
        for server in e.servers[:2]:
            server.props |= WINDOW
            expect_empty(server)
            server.start(wait=False)
        leader = e.leader()
        with steady_writes(build_dir, leader):
            for way in ("SNAP", "DIFF"):
                for learner in learners:
                    learner.kill9()
                missed = leader.zxid() + 1500
                eventually(lambda: leader.zxid() > missed)
                said = Said(leader)
                for learner in learners:
                    learner.start(wait=False)
                e.wait_ready()
                reached = leader.zxid() + 100
                eventually(lambda: all(s.zxid() > reached for s in learners), what=e.logs)
                assert [m["own"] for m in TAUGHT.finditer(said.text())] == [way, way], said.tail()
        assert_digests_agree(e.servers)
