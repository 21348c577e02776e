"""quoll sync while writes wait: their order, and its readiness."""
import contextlib

import pytest

from harness.gate import Gate
from harness.kube_api import write_kubeconfig
from harness.kube_cluster import Cluster
from harness.quollproc import QuollProcess
from harness.zkserver import eventually


@pytest.fixture(name="sync")
def sync_fixture(build_dir, server, tmp_path):
    """Not started yet."""
    api = Cluster()
    api.put_service("shop", "web")
    with contextlib.closing(Gate(server.port)) as gate, contextlib.closing(QuollProcess(
            build_dir, "sync", "--zk", gate.address, "--cluster", tmp_path.name,
            "--kubeconfig", write_kubeconfig(tmp_path / "config", api.url))) as sync:
        sync.api, sync.gate = api, gate
        yield sync
    api.stop()


def test_sync_is_ready_until_a_write_has_waited_for_seconds(sync):
    sync.start()
    sync.gate.stop_before = b"/shop/cart"
    sync.api.put_service("shop", "cart")
    eventually(sync.gate.stopped.is_set)
    assert sync.ready() and sync.metric("quoll_sync_in_step") == 0
    eventually(lambda: "not ready: behind" in sync.http("/readyz")[1])
    sync.gate.open()
    eventually(sync.ready)


def test_a_change_overtakes_the_filling_of_a_format(sync, zk):
    names = [f"s{n}" for n in range(60)]
    for name in names:
        sync.api.put_service("shop", name)
        sync.api.put_slice("shop", name, [{"addresses": [f"10.0.1.{n + 1}"]} for n in range(50)])
    sync.start().end()
    sync.args.append("--format=curator=/filled/{name}")
    sync.gate.stop_before = b"/filled/s"
    sync.start(ready=False)
    eventually(sync.gate.stopped.is_set)
    sync.api.put_service("shop", "urgent")
    eventually(lambda: sync.metric("quoll_sync_endpointslices") == len(names) + 2)
    sync.gate.open()
    eventually(sync.ready)
    stats, urgent = [zk.exists(f"/filled/{name}") for name in names], zk.exists("/filled/urgent")
    assert {stat.numChildren for stat in stats} == {50}
    assert sum(stat.czxid > urgent.czxid for stat in stats) > len(names) / 2
