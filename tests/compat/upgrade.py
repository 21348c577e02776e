"""Upgrades a live ensemble from each release, one server at a time. `make test-upgrade` runs it."""
import pytest

from compat import data, freeze, frozen
from harness import clients
from harness.quollens import Ensemble, assert_digests_agree


@pytest.mark.parametrize("leader_first", (True, False), ids=("leader-first", "leader-last"))
@pytest.mark.parametrize("release", frozen.RELEASES)
def test_rolling_upgrade_loses_no_write_and_no_session(build_dir, release, leader_first):
    with Ensemble(freeze.built(release) / "build", props={"snapCount": 200, "preAllocSize": 64}) as ensemble:
        load = clients.Load(ensemble.hosts)
        load.progress(300)
        old = list(ensemble.servers)
        while old:
            server = min(old, key=lambda s: (s.mode() == "leader") != leader_first)
            old.remove(server)
            (server.kill9 if len(old) == 1 else server.stop)()
            load.progress(100)
            server.program = build_dir / "quoll"
            server.start()
            load.progress(100)
        acknowledged = load.finish()
        assert load.lost_sessions == 0
        assert acknowledged <= clients.assert_equal_trees(ensemble).keys()
        assert_digests_agree(ensemble.servers)

        before = data.znodes(ensemble.leader())
        for server in ensemble.servers:
            server.kill9()
        ensemble.start()
        assert all(data.znodes(server) == before for server in ensemble.servers)
