"""Sync registers joined pods in the format of the name's own callers."""
import contextlib
import json
import re
import subprocess
import time

import pytest
from kazoo.exceptions import NoNodeError
from kazoo.security import make_acl, make_digest_acl

from harness import clients, javaclient
from harness.either import server_of_each_kind
from harness.exposed import node
from harness.kube_api import PublishedCluster, write_kubeconfig
from harness.kube_cluster import Cluster
from harness.paths import TOP
from harness.quollproc import NO_CACHE_WAIT, QuollProcess, quoll
from harness.skipping import need_curator
from harness.zkserver import eventually

server = server_of_each_kind()
REGISTRY, WEB, MARK = "/quoll/registry/default", "/services/web", "quoll-sync@default@joined"
ONE, TWO, THREE = (f"10.0.0.{n}:8080" for n in (1, 2, 3))
SYNC, SYNC_ACL = "--auth=digest:sync:b", make_digest_acl("sync", "b", all=True)
READ = make_acl("world", "anyone", read=True)
NOTE = "cannot register the joined pods"
SPRING = {"@class": "org.springframework.cloud.zookeeper.discovery.ZookeeperInstance"}


class Move(contextlib.ExitStack):
    """A chroot, and an API server that has web.shop with the pod ONE."""

    def __init__(self, build_dir, address, tmp_path):
        super().__init__()
        self.build_dir, self.tmp_path, self.address = build_dir, tmp_path, f"{address}/{tmp_path.name}"
        quoll(build_dir, "create", "--zk", address, f"/{tmp_path.name}")
        self.zk, self.api, self.probes = clients.connect(self.address), Cluster(), 0
        self.zk.add_auth("digest", "sync:b")
        self.callback(clients.close, self.zk)
        self.callback(self.api.stop)
        self.api.put_service("shop", "web")
        self.tree = "/services"

    def put(self, path, data):
        self.zk.ensure_path(path.rsplit("/", 1)[0])
        (self.zk.set if self.zk.exists(path) else self.zk.create)(path, json.dumps(data).encode())

    def register(self, parent=WEB, **data):
        self.put(f"{parent}/old", {"name": "web", "id": "old", "address": "10.1.0.1", "port": 80, **data})

    def pods(self, *numbers, terminating=()):
        self.api.put_slice("shop", "web", [
            {"addresses": [f"10.0.0.{n}"], "nodeName": f"n{n}",
             "conditions": {"ready": n not in terminating, "serving": True, "terminating": n in terminating}}
            for n in numbers])

    def expose(self, name="web"):
        self.api.put("services", {"metadata": {"name": name, "namespace": "shop"}, "spec": {
            "type": "NodePort", "clusterIP": "10.96.0.9", "ports": [{"name": "http", "port": 80, "nodePort": 30080}]}})

    def forbid_nodes(self):
        self.api.answer = lambda resource, namespace: 403 if resource == "nodes" else 200

    def start(self, command, api, *flags, ready=True):
        config = write_kubeconfig(self.tmp_path / command, api.url)
        process = QuollProcess(self.build_dir, command, "--zk", self.address, "--kubeconfig", config, *flags)
        return self.enter_context(process.start(ready))

    def sync(self, *flags, formats="curator", ready=True):
        process = self.start("sync", self.api, f"--registrations={formats}", *flags, ready=ready)
        eventually(lambda: self.zk.exists(f"{REGISTRY}/shop/web"), what=process.log_tail)
        self.settle()
        return process

    def settle(self):
        """Returns when sync has acted on all that it knew before, because it has listed two later names."""
        for _ in range(2):
            self.probes += 1
            name, at = f"probe{self.probes}", {"host": "10.1.0.9", "port": 1}
            self.put(f"{self.tree}/{name}/member_1", {**at, "address": at["host"], "serviceEndpoint": at})
            eventually(lambda name=name: self.zk.exists(f"{REGISTRY}/zookeeper/{name}"))

    def run(self, *args):
        return quoll(self.build_dir, args[0], "--zk", self.address, *args[1:], check=False, env=NO_CACHE_WAIT)

    def weight(self, *args, name="web", status=0):
        done = self.run("weight", f"{name}.zookeeper", "web.shop", *args, "--force", SYNC)
        assert done.returncode == status, done.stderr

    def record(self, name="web", **members):
        """Joins web.shop as any writer of the registry could."""
        self.put(f"{REGISTRY}/.weights/{name}", {**self.joined_record(), **members})

    def joined_record(self):
        if not self.zk.exists(f"{REGISTRY}/.weights/model"):
            self.register("/services/model")
            eventually(lambda: self.zk.exists(f"{REGISTRY}/zookeeper/model"))
            self.weight(100, name="model")
        return {"schema": 1, "namespace": "zookeeper", "source": WEB,
                "rules": json.loads(self.zk.get(f"{REGISTRY}/.weights/model")[0])["rules"]}

    def copies(self, parent=WEB):
        """The data of sync's znodes for joined pods, by name."""
        while True:
            with contextlib.suppress(NoNodeError):
                names = self.zk.get_children(parent) if self.zk.exists(parent) else []
                found = {name: self.zk.get(f"{parent}/{name}")[0].decode() for name in names}
                return {name: json.loads(data) for name, data in found.items()
                        if name.rsplit("_", 1)[0].endswith(MARK) or f'"managedBy":"{MARK}"' in data}

    def addresses(self, parent=WEB):
        places = [data.get("serviceEndpoint", data) for data in self.copies(parent).values()]
        return sorted(f"{at.get('address') or at['host']}:{at['port']}" for at in places)

    def expect(self, *addresses, parent=WEB):
        eventually(lambda: self.addresses(parent) == sorted(addresses), what=lambda: str(self.copies(parent)))

    def stays(self, *addresses, parent=WEB):
        self.settle()
        assert self.addresses(parent) == sorted(addresses)

    def notes(self):
        return self.zk.get(f"{REGISTRY}/zookeeper/web")[0].decode()

    def change_zxid(self, parent=WEB):
        return self.zk.exists(parent).pzxid, [self.zk.exists(f"{parent}/{name}").mzxid for name in self.copies(parent)]


@pytest.fixture(name="move")
def move_fixture(build_dir, server, tmp_path):
    with Move(build_dir, server.address, tmp_path) as move:
        yield move


@pytest.fixture(name="joined")
def joined_fixture(move):
    """The sync that has registered ONE."""
    move.register()
    process = move.sync()
    move.weight(5, status=6)  # Curator's callers give the pod an equal share
    assert move.addresses() == [ONE]
    return process


def test_curator_has_an_instance_throughout_a_move(move, tmp_path):
    need_curator()
    move.register(uriSpec={"parts": [{"value": "old", "variable": False}]})
    move.sync()
    java = javaclient.command(TOP / "tests/drivers/java/ServiceWatch.java", tmp_path, javaclient.CURATOR_JARS)
    seen = tmp_path / "seen"

    def sees(line):
        eventually(lambda: seen.read_text().splitlines()[-1] == line, what=seen.read_text)

    with seen.open("w") as out, subprocess.Popen([*java, move.address, "/services", "web"], stdin=subprocess.PIPE,
                                                 stdout=out):
        move.weight(0)
        sees("old")
        move.weight(100)
        sees(f"http://{ONE} old")
        move.zk.delete(f"{WEB}/old")
        move.pods(1, 2)
        sees(f"http://{ONE} http://{TWO}")
        move.pods(2)
        sees(f"http://{TWO}")
        move.register(uriSpec={"parts": [{"value": "old", "variable": False}]})
        sees(f"http://{TWO} old")
        move.weight(0)
        sees("old")
    assert "nobody" not in seen.read_text()


@pytest.mark.usefixtures("joined")
def test_callers_get_time_to_read_the_successor_of_the_last_instance(move):
    move.zk.delete(f"{WEB}/old")
    removed = []
    move.zk.exists(f"{WEB}/{ONE}-{MARK}", watch=lambda _: removed.append(time.time()))
    move.pods(2)
    eventually(lambda: removed)
    assert removed[0] - move.zk.exists(f"{WEB}/{TWO}-{MARK}").created > 0.03


def test_instances_follow_the_pods_and_the_rule(move, joined):
    move.pods(1, 2, 3)
    move.expect(ONE, TWO, THREE)
    move.put(f"{WEB}/self", {"address": "10.0.0.3", "port": 8080})
    move.expect(ONE, TWO)
    move.zk.delete(f"{WEB}/self")
    move.zk.set(f"{WEB}/{ONE}-{MARK}", b"{}")
    move.zk.delete(f"{WEB}/{TWO}-{MARK}")
    move.expect(ONE, TWO, THREE)
    move.pods(1, 2, terminating=[2])
    move.expect(ONE)
    move.zk.delete(f"{WEB}/old")
    move.pods(1, 2, terminating=[1, 2])
    move.stays(ONE)
    before = move.change_zxid()
    move.settle()
    assert move.change_zxid() == before
    move.api.delete("services", "shop", "web")
    move.expect()
    assert NOTE not in joined.log_tail()


def test_only_znodes_with_exactly_the_mark_are_removed_after_a_reset_without_sync(move, joined):
    others = [f"{TWO}-{MARK}2", f"{TWO}-quoll-sync@default", f"{TWO}-quoll-sync@other@joined"]
    for name in others:
        move.put(f"{WEB}/{name}", {"address": "10.0.0.2", "port": 8080})
    move.zk.create(f"{WEB}/{THREE}-{MARK}", b'{"address":"10.0.0.3","port":8080}', ephemeral=True)
    joined.end()
    move.zk.delete(f"{REGISTRY}/.weights/web")
    move.sync()
    move.expect(THREE)
    assert sorted(move.zk.get_children(WEB)) == sorted([*others, f"{THREE}-{MARK}", "old"])


def test_an_api_outage_changes_nothing_but_a_weight_still_applies(move, joined):
    move.register(payload=SPRING)
    move.api.put_service("shop", "web", annotations={"metadata.quoll.dev/zone": "new"})
    eventually(lambda: (move.copies()[f"{ONE}-{MARK}"]["payload"] or {}).get("metadata") == {"zone": "new"})
    before = move.change_zxid()
    joined.end()
    move.api.answer = lambda resource, namespace: 503
    move.sync(ready=False)
    assert move.change_zxid() == before
    move.weight(0)
    move.expect()
    move.weight(100)
    move.expect(ONE)


def test_a_standby_writes_only_after_it_has_taken_over(move, joined):
    standby = move.sync()
    move.pods(1, 2)
    move.expect(ONE, TWO)
    move.settle()
    assert standby.metric("quoll_sync_writes_total") == 0
    before = move.change_zxid()
    joined.end()
    move.settle()
    assert move.change_zxid() == before
    move.pods(3)
    move.expect(THREE)


def test_an_unreadable_record_removes_nothing(move, joined):
    joined.end()
    move.zk.set(f"{REGISTRY}/.weights/web", b"{")
    move.sync()
    move.stays(ONE)


def test_a_join_of_0_8_0_is_registered_like_any_other(move):
    move.register()
    move.sync()
    move.record(rules=[{"target": "web.shop", "weight": 5, "joins": True, "by": "me", "time": 1}])
    move.expect(ONE)


def test_node_ports_are_registered_and_outlast_unknown_nodes(move):
    for n in 1, 2:
        move.api.put("nodes", *node(f"n{n}", f"192.0.2.{n}"))
    move.expose()
    move.pods(1, 2)
    move.register()
    first = move.sync()
    move.weight(100)
    move.expect("192.0.2.1:30080", "192.0.2.2:30080")
    first.end()
    move.forbid_nodes()
    move.sync()
    move.stays("192.0.2.1:30080", "192.0.2.2:30080")
    move.pods(1, 2, 3)
    eventually(lambda: NOTE in move.notes())
    move.stays("192.0.2.1:30080", "192.0.2.2:30080")
    move.weight(0)
    move.expect()


def test_unknown_addresses_keep_no_pod_of_another_service(move):
    move.forbid_nodes()
    move.api.put_service("shop", "next")
    move.api.put_slice("shop", "next", [{"addresses": ["10.0.1.1"]}])
    move.expose("next")
    move.register()
    move.sync()
    rule, = move.joined_record()["rules"]
    move.record(rules=[rule, {**rule, "target": "next.shop"}])
    move.expect(ONE)
    move.pods(2)
    move.expect(TWO)
    move.pods()
    move.expect()
    assert "the outside addresses of next.shop" in move.notes()


def test_unknown_nodes_keep_a_pod_only_while_it_exists(move):
    def outside():
        return move.run("resolve", "web.zookeeper", "--outside", "-o", "plain").stdout

    def pods(*numbers):
        """Without a node, they are their own outside addresses."""
        move.api.put_slice("shop", "web", [{"addresses": [f"10.0.0.{n}"]} for n in numbers])

    move.forbid_nodes()
    pods(1, 2)
    move.register()
    move.sync()
    move.weight(100)
    move.expect(ONE, TWO)
    move.expose()
    eventually(lambda: b"30080" in move.zk.get(f"{REGISTRY}/shop/web")[0])
    move.stays(ONE, TWO)
    pods(2, 3)
    move.expect(TWO)
    eventually(lambda: "let sync list Nodes" in move.notes())
    eventually(lambda: ONE not in outside() and TWO in outside(), what=outside)
    pods(3)
    move.expect()


def test_instances_outlast_the_loss_of_their_stored_endpoints_during_an_api_outage(move, joined):
    joined.end()
    move.api.answer = lambda resource, namespace: 503
    move.zk.delete(f"{REGISTRY}/zookeeper/web", recursive=True)
    move.sync(ready=False)
    move.stays(ONE)
    move.weight(0)
    move.expect()


def test_metadata_is_written_only_for_callers_that_have_the_class_of_spring(move):
    def payloads():
        return [data["payload"] and data["payload"]["metadata"] for data in move.copies().values()]

    move.api.put_service("shop", "web", annotations={"metadata.quoll.dev/zone": "a"})
    move.register()
    move.sync()
    move.weight(100)
    move.expect(ONE)
    assert payloads() == [None]
    move.register(payload=SPRING)
    eventually(lambda: payloads() == [{"zone": "a"}])
    move.zk.delete(f"{WEB}/old")
    move.pods(2)
    move.expect(TWO)
    assert payloads() == [{"zone": "a"}]


def test_an_instance_with_a_child_is_reported_and_holds_up_no_other_removal(move, joined):
    move.pods(1, 2)
    move.expect(ONE, TWO)
    child = move.zk.create(f"{WEB}/{ONE}-{MARK}/x")
    move.pods(3)
    move.expect(ONE, THREE)
    eventually(lambda: f"{WEB}/{ONE}-{MARK} has children" in joined.log_tail(), what=joined.log_tail)
    move.zk.delete(child)
    move.expect(THREE)


def test_only_the_first_and_the_last_instance_of_a_name_are_logged(move, joined):
    def lines():
        return re.findall(r"joined pods (\w+): .*" + WEB, joined.log_tail(1000))

    for pods, addresses in ((1, 2), (ONE, TWO)), ((2,), (TWO,)), ((3,), (THREE,)):
        move.pods(*pods)
        move.expect(*addresses)
    move.zk.delete(f"{REGISTRY}/.weights/web")
    move.expect()
    move.settle()
    assert lines() == ["registered", "unregistered"]


@pytest.mark.parametrize("kind", ["serverset", "nerve", "curator"])
def test_each_format_gets_its_ports(move, kind):
    move.tree = "/tree"
    ports = [{"name": "http", "port": 8080}, {"name": "https", "port": 8443}]
    move.api.put("services", {"metadata": {"name": "web", "namespace": "shop"}, "spec": {"ports": ports}})
    move.api.put("endpointslices", {**next(o for key, o in move.api.stored.items() if key[0] == "endpointslices"),
                                    "ports": ports})
    old = {"host": "10.1.0.1", "port": 80}
    move.put("/tree/web/member_1", {**old, "address": old["host"], "sslPort": 443, "serviceEndpoint": old,
                                    "additionalEndpoints": {"https": {**old, "port": 443}}, "status": "ALIVE"})
    move.sync(formats=f"{kind}=/tree")
    move.weight(100)
    move.expect(ONE, parent="/tree/web")
    data, = move.copies("/tree/web").values()
    assert kind != "serverset" or data["additionalEndpoints"] == {"https": {"host": "10.0.0.1", "port": 8443}}
    assert kind != "curator" or (data["sslPort"], data["uriSpec"]["parts"][-1]["value"]) == (8443, "ssl-port")
    move.weight("--reset")
    move.expect(parent="/tree/web")
    assert move.zk.get_children("/tree/web") == ["member_1"]


def test_a_missing_parent_is_created_and_remains_and_keeps_no_name_alive(move, joined):
    move.zk.delete("/services", recursive=True)
    move.expect(ONE)
    created = move.zk.exists(WEB).czxid
    move.pods()
    move.expect()
    move.weight("--reset")
    eventually(lambda: not move.zk.exists(f"{REGISTRY}/zookeeper/web"))
    assert joined.ready()
    joined.end()
    move.sync()
    api = PublishedCluster()
    move.callback(api.stop)
    move.start("publish", api, "--to=default")
    eventually(lambda: f"probe{move.probes}" in api.objects["services"])
    assert move.zk.exists(WEB).czxid == created
    assert "web" not in api.objects["services"] and not move.zk.exists(f"{REGISTRY}/zookeeper/web")


def test_publish_takes_the_znodes_for_no_registrations(move, joined):
    joined.end()
    move.zk.delete(f"{WEB}/old")
    move.zk.delete(REGISTRY, recursive=True)
    move.register("/services/zoo")
    api = PublishedCluster()
    move.callback(api.stop)
    move.start("publish", api, "--to=default")
    eventually(lambda: "zoo" in api.objects["services"])
    assert "web" not in api.objects["services"]


@pytest.mark.usefixtures("joined")
def test_the_group_of_the_name_lists_the_pods_as_it_lists_other_copies(move):
    listed = move.run("member", WEB, "--list", "--expect=2", "--wait=30s")
    assert listed.returncode == 0 and f"{ONE}-{MARK}" in listed.stdout


def test_a_name_with_capitals_is_written_once(move):
    move.register("/services/Pay")
    move.sync()
    move.weight(100, name="pay")
    move.expect(ONE, parent="/services/Pay")
    move.settle()
    assert not move.zk.exists("/services/pay")


@pytest.mark.parametrize("source", ["/services/web2", "/services2/web", "/services"], ids=["name", "tree", "root"])
def test_a_record_cannot_choose_another_znode(move, source):
    move.register()
    move.sync()
    move.record(source=source)
    move.expect(ONE)
    assert not move.zk.exists("/services/web2") and not move.zk.exists("/services2")


def test_an_assumed_name_goes_to_the_first_tree_that_is_not_dubbos(move):
    move.sync(formats="dubbo,nerve=/nerve,curator")
    ports = [{"name": "main", "port": 80}]
    move.record(assumed=True, ports=ports)
    move.expect(ONE, parent="/nerve/web")
    move.record(ports=ports)
    move.expect(ONE)
    move.expect(parent="/nerve/web")
    move.record(onlyDubbo=True, ports=ports)
    move.expect()


def test_nothing_is_written_beside_an_instance_of_dubbo(move, joined):
    move.put(f"{WEB}/dubbo", {"address": "10.1.0.2", "port": 80,
                              "payload": {"@class": "org.apache.dubbo.registry.zookeeper.ZookeeperInstance"}})
    move.expect()
    eventually(lambda: NOTE in joined.log_tail())


def test_format_takes_over_without_a_gap(move, joined):
    joined.end()
    move.zk.delete(f"{WEB}/old")
    removal = []
    move.zk.exists(f"{WEB}/{ONE}-{MARK}", watch=lambda _: removal.append(move.zk.exists(WEB).pzxid))
    move.sync("--format=curator=/services/{name}")
    move.expect()
    eventually(lambda: removal)
    assert move.zk.exists(f"{WEB}/{ONE}-quoll-sync@default").czxid < removal[0]


@pytest.mark.parametrize("closed", [WEB, "/services"], ids=["name", "tree"])
def test_an_open_registry_does_not_lend_the_identity_of_sync(move, closed):
    move.register()
    first = move.sync(SYNC, "--protect=false")
    move.joined_record()
    if closed != WEB:
        move.zk.delete(WEB, recursive=True)
    move.zk.set_acls(closed, [SYNC_ACL, make_acl("world", "anyone", read=True, write=True, delete=True)])
    move.record()
    eventually(lambda: f"{NOTE} of web: the ACL of {closed} " in move.notes() and "an identity" in move.notes())
    assert not move.copies()
    first.end()
    move.sync(SYNC, "--protect")
    move.expect(ONE)
    acls, _ = move.zk.get_acls(f"{WEB}/{ONE}-{MARK}")
    assert {(acl.perms, acl.id.scheme) for acl in acls} == {(31, "digest"), (1, "world")}
    eventually(lambda: NOTE not in move.notes())


def test_a_denied_write_is_reported_and_repeated_and_holds_up_no_removal(move):
    move.register()
    process = move.sync(SYNC, "--protect")
    move.weight(100)
    move.expect(ONE)
    move.zk.set_acls(WEB, [make_acl("world", "anyone", read=True, delete=True, admin=True)])
    move.pods(2)
    move.expect()
    eventually(lambda: f"{NOTE} of web: cannot write below {WEB} " in move.notes())
    resolved = move.run("resolve", "web.zookeeper")
    assert NOTE in resolved.stdout + resolved.stderr
    move.settle()
    assert process.log_tail().count(NOTE) == 1
    move.zk.set_acls(WEB, [SYNC_ACL, READ])
    move.expect(TWO)
    eventually(lambda: NOTE not in move.notes())
