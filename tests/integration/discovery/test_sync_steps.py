"""quoll sync while writes wait: their order, and its readiness."""
import contextlib

import pytest

from harness.gate import Gate
from harness.kube_api import list_of, write_kubeconfig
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


def test_a_change_overtakes_the_registration_of_other_dubbo_services(sync, zk):
    names = [f"s{n}" for n in range(40)]
    for name in names:
        sync.api.put_service("shop", name, annotations={"quoll.dev/dubbo": f"org.{name}"})
        sync.api.put_slice("shop", name, [{"addresses": [f"10.0.1.{n + 1}"]} for n in range(50)])
    sync.start().end()
    sync.args.append("--format=dubbo=/stepped")
    sync.gate.stop_before = b"/stepped/org.s"
    sync.start(ready=False)
    eventually(sync.gate.stopped.is_set)
    sync.api.put_service("shop", "urgent", annotations={"quoll.dev/dubbo": "org.urgent"})
    eventually(lambda: sync.metric("quoll_sync_services") == sync.metric("quoll_sync_endpointslices") == len(names) + 2)
    sync.gate.open()
    eventually(lambda: sync.metric("quoll_sync_in_step") == 1)
    urgent, *others = (zk.exists(f"/stepped/org.{name}/providers") for name in ["urgent", *names])
    assert {stat.numChildren for stat in others} == {50}
    assert any(stat.czxid > urgent.pzxid for stat in others)


def test_a_change_overtakes_the_first_list_of_pods(sync, zk, tmp_path):
    def endless_list(request):
        if request.resource != "pods":
            return sync.api.serve(request)
        if "continue" in request.query:
            request.hold()
        else:
            eventually(lambda: zk.exists(f"{base}/shop/web") and sync.metric("quoll_kube_watches_total") >= 3)
            request.answer(list_of("Pod", pods, 1, "more"))
        return True

    base = f"/quoll/registry/{tmp_path.name}"
    pods = [{"metadata": {"name": f"p{n}", "namespace": "shop"}, "status": {"podIP": "10.0.0.1"}} for n in range(2000)]
    sync.api.before, sync.gate.stop_before = endless_list, b"/.pods/shop/p"
    sync.args.append("--pods")
    sync.start(ready=False)
    eventually(sync.gate.stopped.is_set)
    sync.api.put_service("shop", "urgent")
    eventually(lambda: sync.metric("quoll_sync_services") == 2)
    sync.gate.open()
    last, urgent = (eventually(lambda p=p: zk.exists(base + p)) for p in ("/.pods/shop/p1500", "/shop/urgent"))
    assert urgent.czxid < last.czxid
