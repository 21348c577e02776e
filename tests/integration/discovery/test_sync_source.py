"""Only an instance that sees its source leads, and the registry never returns to an older state."""
import contextlib
import json
import os
import random
import signal
import time

import pytest
from kazoo.security import make_acl, make_digest_acl

from harness import clients, manifests
from harness.gate import Gate
from harness.kube_api import PublishedCluster, status, write_kubeconfig
from harness.kube_cluster import Cluster
from harness.quollproc import QuollProcess
from harness.zkserver import eventually

ARRIVAL_S = 45
SEEDS = os.environ.get("SYNC_SEEDS", "1").split()


class Fleet(contextlib.ExitStack):
    """Instances of sync. Change N moves `web` to 10.0.0.N, and replaces the Service only-N-1 by only-N."""

    def __init__(self, build_dir, server, zk, tmp_path):
        super().__init__()
        self.build_dir, self.server, self.zk, self.dir = build_dir, server, zk, tmp_path
        self.base = f"/quoll/registry/{tmp_path.name}"
        self.api, self.number = Cluster(), 0
        self.callback(self.api.stop)
        self.api.put_service("shop", "web")
        self.api.put_service("shop", "only-0")
        self.slice = f"{self.base}/shop/web/web-{self.api.port}"
        self.change()

    def gate(self, port):
        return self.enter_context(contextlib.closing(Gate(port)))

    def sync(self, *flags):
        to_api, to_zk = self.gate(self.api.port), self.gate(self.server.port)
        if "--manifests" not in flags:
            flags += "--kubeconfig", write_kubeconfig(self.dir / str(to_api.port), f"http://{to_api.address}")
        sync = QuollProcess(self.build_dir, "sync", "--zk", to_zk.address, "--cluster", self.dir.name, *flags)
        sync.to_api, sync.to_zk = to_api, to_zk
        return self.enter_context(sync)

    def change(self):
        self.number += 1
        self.api.put_slice("shop", "web", [{"addresses": [f"10.0.0.{self.number}"]}])
        self.api.put_service("shop", f"only-{self.number}")
        self.api.delete("services", "shop", f"only-{self.number - 1}")

    def services(self):
        return sorted(self.zk.get_children(f"{self.base}/shop"))

    def await_arrival(self):
        eventually(lambda: self.services() == [f"only-{self.number}", "web"]
                   and number_in(self.zk.get(self.slice)[0]) == self.number,
                   timeout=ARRIVAL_S, what=f"change {self.number}")


def number_in(data):
    return int(json.loads(data)["endpoints"][0]["address"].split(".")[-1]) if data else 0


def cut(gate):
    gate.shut()
    gate.drop()


def await_withdrawal(process, command="sync"):
    eventually(lambda: process.metric(f"quoll_{command}_source_lost") == 1
               and process.metric(f"quoll_{command}_leading") == 0, what=process.log_tail)
    code, text = process.http("/readyz")
    assert code == 503 and "source lost" in text


@pytest.fixture(name="fleet")
def fleet_fixture(build_dir, server, zk, tmp_path):
    with Fleet(build_dir, server, zk, tmp_path) as made:
        yield made


def test_a_standby_without_the_api_server_writes_nothing(fleet):
    leader, standby = fleet.sync(), fleet.sync()
    standby.to_api.shut()
    fleet.change()
    fleet.await_arrival()
    leader.end()
    await_withdrawal(standby)
    assert standby.metric("quoll_sync_writes_total") == 0
    standby.to_api.open()
    fleet.change()
    fleet.await_arrival()


@pytest.mark.parametrize("fault", [cut, Gate.shut], ids=["errors", "silence"])
def test_a_leader_without_the_api_server_gives_way(fleet, fault):
    leader, _ = fleet.sync(), fleet.sync()
    fault(leader.to_api)
    fleet.change()
    fleet.await_arrival()
    await_withdrawal(leader)


def test_the_return_of_the_api_server_causes_one_election(fleet):
    """The watch of Namespaces is the last to recover."""
    sync = fleet.sync()
    cut(sync.to_api)
    await_withdrawal(sync)
    fleet.api.before = lambda request: (request.answer(status(503, "Refused"), 503) or True
                                        if request.resource == "namespaces" and request.watch
                                        else fleet.api.serve(request))
    fleet.zk.set(f"{fleet.base}/.leader", b'{"epoch":7}')  # after another leader, sync lists everything again
    sync.to_api.open()
    fleet.change()
    fleet.await_arrival()
    log = sync.log_tail(1000)
    assert log.count("source lost") == log.count("leadership lost") == 1


def test_the_notice_of_a_lost_source_has_only_the_registrys_readers_and_ends_with_a_successor(fleet):
    owner = clients.connect(fleet.server.address, auth_data=[("digest", "sync:a")])
    fleet.callback(clients.close, owner)
    owner.create(fleet.base, makepath=True)
    owner.set_acls(fleet.base, [make_digest_acl("sync", "a", all=True), make_acl("ip", "192.0.2.1", read=True)])
    notice = f"{fleet.base}/.source-lost"
    cut(fleet.sync("--auth=digest:sync:a").to_api)
    eventually(lambda: owner.exists(notice), what="the notice")
    assert [(acl.id.scheme, acl.acl_list) for acl in owner.get_acls(notice)[0]] == [("digest", ["READ"]),
                                                                                    ("ip", ["READ"])]
    fleet.sync("--auth=digest:sync:a")
    eventually(lambda: not owner.exists(notice), what="the end of the notice")


def test_a_silent_watch_is_replaced_while_health_checks_pass(fleet):
    sync = fleet.sync()
    eventually(lambda: len(fleet.api.watches) == 3)
    fleet.api.watches.clear()
    fleet.change()
    fleet.await_arrival()
    assert fleet.api.seen("livez") and sync.metric("quoll_sync_leading") == 1


def test_a_new_leader_whose_list_hangs_gives_way(fleet):
    leader, _, _ = (fleet.sync() for _ in range(3))
    eventually(lambda: len(fleet.api.watches) == 9)
    answers = iter([0])
    fleet.api.answer = lambda resource, namespace: next(answers, 200) if resource == "services" else 200
    leader.end()
    fleet.change()
    fleet.await_arrival()


def test_an_overloaded_api_server_does_not_keep_the_leadership_moving(fleet):
    """Each instance's list of Services is refused once, for longer than it takes to lose the source."""
    def throttle(request):
        if request.resource == "services" and not request.watch:
            refused.symmetric_difference_update([request.headers["host"]])
            if request.headers["host"] in refused:
                request.answer(status(429, "TooManyRequests", retryAfterSeconds=6), 429)
                return True
        return fleet.api.serve(request)

    leader, _, _ = (fleet.sync() for _ in range(3))
    refused, fleet.api.before = set(), throttle
    leader.end()
    fleet.change()
    fleet.await_arrival()


def test_an_instance_without_manifests_stays_ready_and_gives_way(fleet, tmp_path):
    (tmp_path / "empty").mkdir()
    empty = [fleet.sync("--manifests", tmp_path / "empty") for _ in range(2)]
    eventually(lambda: empty[1].metric("quoll_sync_leading") == 1, what=empty[1].log_tail)
    eventually(lambda: empty[0].ready() and empty[1].ready())
    empty[1].end()
    eventually(lambda: empty[0].metric("quoll_sync_in_step") == 1 and empty[0].ready())
    manifests.write(tmp_path / "empty/web.json", manifests.service("web"))
    eventually(lambda: fleet.services() == ["web"])


def test_a_new_leader_needs_only_a_role_in_its_namespace(fleet):
    fleet.api.answer = lambda resource, namespace: 200 if namespace == "shop" else 403
    leader, standby = (fleet.sync("-n", "shop") for _ in range(2))
    leader.end()
    fleet.change()
    fleet.await_arrival()
    eventually(standby.ready)


def test_an_unconfirmed_namespace_keeps_its_entries_and_stalls_no_other(fleet, zk):
    curator = f"/{fleet.dir.name}"
    flags = "-n", "shop", "-n", "mail", "--pods", f"--format=curator={curator}"
    leader, standby = fleet.sync(*flags), fleet.sync(*flags)
    eventually(lambda: standby.metric("quoll_kube_watches_total") >= 7)
    standby.to_api.silence()
    fleet.change()
    eventually(lambda: sorted(zk.get_children(curator)) == ["only-2.shop", "web.shop"])
    fleet.await_arrival()
    fleet.api.answer = lambda resource, namespace: 403 if namespace == "shop" else 200
    leader.end()
    fleet.api.put_service("mail", "smtp")
    eventually(lambda: sorted(zk.get_children(curator)) == ["only-2.shop", "smtp.mail", "web.shop"],
               what=standby.log_tail)
    fleet.await_arrival()
    fleet.api.answer = lambda resource, namespace: 200
    fleet.change()
    fleet.await_arrival()


def test_a_former_leader_that_cannot_confirm_the_nodes_restores_no_instance(fleet, zk):
    def move_node(address):
        fleet.api.put("nodes", {"metadata": {"name": "a"}, "status": {
            "addresses": [{"type": "InternalIP", "address": address}],
            "conditions": [{"type": "Ready", "status": "True"}]}})
        eventually(lambda: registered() == [address])

    def registered():
        return [name.split(":")[0] for name in zk.get_children(f"/{fleet.dir.name}/web.shop")]

    fleet.api.put("services", {
        "metadata": {"name": "web", "namespace": "shop", "annotations": {"quoll.dev/address": "node-port"}},
        "spec": {"type": "NodePort", "ports": [{"name": "http", "port": 80, "nodePort": 30080}]}})
    first, second = (fleet.sync(f"--format=curator=/{fleet.dir.name}") for _ in range(2))
    move_node("192.0.2.1")
    cut(first.to_api)
    move_node("192.0.2.2")
    fleet.api.answer = lambda resource, namespace: 403 if resource == "nodes" else 200
    second.end()
    first.to_api.open()
    eventually(lambda: first.metric("quoll_sync_in_step") == 1, timeout=ARRIVAL_S)
    assert registered() == ["192.0.2.2"]


@pytest.mark.parametrize("missing", ["directory", "file"])
def test_a_standby_does_not_write_manifests_that_it_cannot_read(fleet, tmp_path, missing):
    for name in "ab":
        (tmp_path / name).mkdir()
        manifests.write(tmp_path / name / "web.json", manifests.service("web"))
        manifests.write(tmp_path / name / "more.json", manifests.service("old"))
    leader, standby = (fleet.sync("--manifests", tmp_path / name) for name in "ab")
    if missing == "directory":
        (tmp_path / "b").rename(tmp_path / "unmounted")
    else:
        (tmp_path / "b/more.json").write_text("")
    manifests.write(tmp_path / "a/more.json", manifests.service("new"))
    eventually(lambda: fleet.services() == ["new", "web"])
    leader.end()
    if missing == "directory":
        await_withdrawal(standby)
    else:
        eventually(lambda: standby.metric("quoll_sync_in_step") == 1, what=standby.log_tail)
    assert fleet.services() == ["new", "web"]


def test_a_publisher_without_the_api_server_gives_way(build_dir, server, zk, tmp_path, fleet):
    cluster = PublishedCluster()
    fleet.callback(cluster.stop)
    gates = [fleet.gate(cluster.port) for _ in range(2)]
    leader, standby = (fleet.enter_context(QuollProcess(
        build_dir, "publish", "--zk", server.address, "--to", "default", "--from", "curator=/programs",
        "--kubeconfig", write_kubeconfig(tmp_path / str(gate.port), f"http://{gate.address}"))) for gate in gates)
    cut(gates[0])
    zk.create("/programs/web/1", b'{"address": "10.0.0.1", "port": 80}', makepath=True)
    eventually(lambda: "Service default/web" in cluster.names(), timeout=ARRIVAL_S, what=standby.log_tail)
    await_withdrawal(leader, "publish")


@pytest.mark.parametrize("seed", SEEDS)
def test_no_entry_goes_back_under_random_faults(fleet, zk, seed):
    """In each round, two of three instances lose a route and then the leader restarts. SYNC_SEEDS lists the seeds."""
    rng, instances = random.Random(seed), [fleet.sync() for _ in range(3)]
    numbers, listings = [], []
    zk.DataWatch(fleet.slice, lambda data, stat: numbers.append(number_in(data)))
    zk.ChildrenWatch(f"{fleet.base}/shop", listings.append)
    faults = [(route, fault) for route in ("to_api", "to_zk") for fault in (cut, Gate.shut)] * 2
    rng.shuffle(faults)
    while faults:
        gates = []
        for victim in rng.sample(instances, 2):
            route, fault = faults.pop()
            gates.append(getattr(victim, route))
            fault(gates[-1])
            fleet.change()
            time.sleep(rng.random())
        for leader in [i for i in instances if eventually(lambda i=i: [i.metric("quoll_sync_leading")]) == [1]]:
            leader.end(rng.choice([signal.SIGTERM, signal.SIGKILL]))
            leader.start(ready=False)
        fleet.change()
        fleet.await_arrival()
        for gate in gates:
            gate.open()
        eventually(lambda: all(i.ready() for i in instances), timeout=ARRIVAL_S)
    assert numbers == sorted(numbers)
    for name in set().union(*listings):
        assert " " not in "".join("x" if name in names else " " for names in listings).strip(), f"{name} returned"
