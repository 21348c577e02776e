"""The rules of quoll weight and programs' own registrations, as they affect what sync writes in other formats."""
import contextlib
import json
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any
from urllib.parse import parse_qsl, quote_plus, unquote_plus, urlsplit

import pytest
from kazoo.exceptions import NoNodeError
from kazoo.security import make_acl, make_digest_acl

from harness import clients, manifests
from harness.quollproc import NO_CACHE_WAIT, QuollProcess, quoll
from harness.zkserver import eventually

Json = dict[str, Any]
REGISTRY, API = "/quoll/registry/default", "org.demo.Api"
RECORD, PROVIDERS = f"{REGISTRY}/.weights/web", f"/dubbo/{API}/providers"
VM, A, B = "10.0.0.1", "10.1.0.1", "10.1.0.2"
OWN_APP = "web.shop.quoll-sync.default"
PARENTS = {"curator": "/services", "serverset": "/serversets", "nerve": "/nerve/services"}
CURATOR = "--registrations=curator", "--format=curator=/services/{name}"
DUBBO, DUBBO_FORMAT = "--registrations=dubbo", "--format=dubbo"
AUTH = "--auth=digest:sync:x"
TERMINATING = {"ready": False, "serving": True, "terminating": True}


def service(name: str = "web", pods: tuple[str, ...] = (A, B), dubbo: str = API, nodes: int = 0) -> list[Json]:
    objects: list[Json] = manifests.service(name, pods, {"main": (80, 8080)})
    objects[0]["metadata"]["annotations"] = {"quoll.dev/dubbo": dubbo}
    if nodes:
        objects[0]["metadata"]["annotations"]["quoll.dev/address"] = "node-port"
        objects[0]["spec"].update(type="NodePort", clusterIP="10.96.0.9")
        objects[0]["spec"]["ports"][0]["nodePort"] = 30080
    for n in range(1, nodes + 1):
        status = {
            "conditions": [{"type": "Ready", "status": "True"}],
            "addresses": [{"type": "InternalIP", "address": f"192.0.2.{n}"}],
        }
        objects.append({"apiVersion": "v1", "kind": "Node", "metadata": {"name": f"n{n}"}, "status": status})
    return objects


def rule(target: str, weight: int, by: str = "me (v2)") -> Json:
    return {"target": target, "weight": weight, "joins": target.endswith(".shop"), "by": by}


def expect(found: Callable[[], object], wanted: object) -> None:
    eventually(lambda: found() == wanted, timeout=20, what=lambda: f"{wanted}, not {found()}")


class Site(contextlib.ExitStack):
    """A chroot, and manifests that have web.shop."""

    def __init__(self, build_dir: Path, address: str, tmp_path: Path) -> None:
        super().__init__()
        self.build_dir, self.address, self.source = build_dir, f"{address}/{tmp_path.name}", tmp_path / "shop.yaml"
        quoll(build_dir, "create", "--zk", address, f"/{tmp_path.name}")
        self.zk = clients.connect(self.address)
        self.callback(clients.close, self.zk)
        self.deploy(service())

    def deploy(self, *services: list[Json]) -> None:
        manifests.write(self.source, *services)

    def sync(self, *flags: str) -> Any:
        process = QuollProcess(self.build_dir, "sync", "--zk", self.address, "--manifests", self.source, *flags)
        return self.enter_context(process)

    def settle(self, process: Any) -> None:
        eventually(lambda: process.metric("quoll_sync_in_step") == 1, what=process.log_tail)
        time.sleep(0.3)

    def put(self, path: str, data: object) -> None:
        self.zk.ensure_path(path)
        self.zk.set(path, json.dumps(data).encode())

    def rules(self, *rules: Json, **more: object) -> None:
        record = {"schema": 1, "namespace": "zookeeper", "source": "/services/web", "rules": rules}
        self.put(RECORD, {**record, "ports": [{"name": "main", "port": 8080}], **more})

    def close_tree(self, path: str, **anybody: bool) -> None:
        self.zk.ensure_path(path)
        acl = [make_digest_acl("sync", "x", all=True), make_acl("world", "anyone", read=True, **anybody)]
        self.zk.set_acls(path, acl)

    def children(self, path: str) -> dict[str, bytes]:
        try:
            return {name: self.zk.get(f"{path}/{name}")[0] for name in self.zk.get_children(path)}
        except NoNodeError:
            return self.children(path) if self.zk.exists(path) else {}

    def register(self, form: str, host: str, port: object = 8080) -> str:
        at = {"host": host, "port": port}
        data = {"address": host, "enabled": False, "serviceEndpoint": at, "status": "STARTING", **at}
        path = f"{PARENTS[form]}/web/member_{host}"
        self.zk.create(path, json.dumps(data).encode(), makepath=True)
        return path

    def copies(self, parent: str = "/services/web") -> list[str]:
        ours = [json.loads(data) for name, data in self.children(parent).items() if "quoll-sync@" in f"{name}{data!r}"]
        return sorted(o.get("address") or o.get("serviceEndpoint", o)["host"] for o in ours)

    def register_dubbo(self, instance: bool = True) -> None:
        url = f"dubbo://{VM}:8080/{API}?application=web&interface={API}&side=provider"
        self.zk.create(f"{PROVIDERS}/{quote_plus(url)}", makepath=True)
        if instance:
            payload = {"@class": "org.apache.dubbo.registry.zookeeper.ZookeeperInstance", "metadata": {}}
            self.put(f"/services/web/{VM}", {"name": "web", "address": VM, "port": 8080, "payload": payload})
            self.zk.create(f"/dubbo/mapping/{API}", b"web", makepath=True)

    def urls(self, key: str = "weight", parent: str = PROVIDERS) -> list[tuple[str, str, str]]:
        """Sync's own: the host, the application and one parameter."""
        urls = [urlsplit(unquote_plus(name)) for name in self.children(parent) if "quoll.owner" in name]
        found = [(str(url.hostname), dict(parse_qsl(url.query))) for url in urls]
        return sorted((host, query["application"], query.get(key, "")) for host, query in found)

    def instances(self) -> list[tuple[str, str, str]]:
        """The same, as a Dubbo 3 consumer finds them through the mapping."""
        found = []
        for app in self.children("/dubbo/mapping").get(API, b"").decode().split(","):
            revisions = self.children(f"/dubbo/metadata/{app}")
            for o in [json.loads(d) for name, d in self.children(f"/services/{app}").items() if "+dubbo" in name]:
                info = json.loads(revisions.get(o["payload"]["metadata"]["dubbo.metadata.revision"], b"{}"))
                found += [(o["address"], app, s["params"].get("weight", "")) for s in info.get("services", {}).values()]
        return sorted(found)

    def expect_providers(self, app: str = "", weight: object = "", hosts: tuple[str, ...] = (A, B)) -> None:
        wanted = [(host, app, str(weight)) for host in hosts if app]
        expect(lambda: (self.urls(), self.instances()), (wanted, wanted))


@pytest.fixture(name="site")
def site_fixture(build_dir: Path, server: Any, tmp_path: Path) -> Iterator[Site]:
    with Site(build_dir, server.address, tmp_path) as site:
        yield site


@pytest.mark.parametrize("form", PARENTS)
def test_a_copy_exists_only_while_its_weight_is_above_zero(site: Site, form: str) -> None:
    parent = f"{PARENTS[form]}/web"
    site.sync(f"--registrations={form}", f"--format={form}={PARENTS[form]}/{{name}}", AUTH, "--protect=false")
    expect(lambda: site.copies(parent), [A, B])
    site.rules(rule("web.shop", 0), source=parent)
    expect(lambda: site.copies(parent), [])
    site.rules(rule("web.shop", 1), rule(f"{A}:8080", 0), rule(f"{B}:81", 0), source=parent)
    expect(lambda: site.copies(parent), [B])
    site.zk.delete(RECORD)
    expect(lambda: site.copies(parent), [A, B])


def test_copies_under_another_name_or_parent_ignore_the_rule(site: Site) -> None:
    site.rules(rule("web.shop", 0))
    site.sync("--registrations=curator", "--format=curator", "--format=nerve=/nerve/{name}", DUBBO_FORMAT)
    expect(lambda: (site.copies("/services/web.shop"), site.copies("/nerve/web")), ([A, B], [A, B]))
    site.expect_providers(OWN_APP)
    site.rules(rule("web.shop", 0), assumed=True)
    expect(lambda: site.copies("/nerve/web"), [])
    assert site.copies("/services/web.shop") == [A, B]


@pytest.mark.parametrize("record", ["readable", "malformed", "denied"])
def test_a_restart_never_writes_drained_pods(site: Site, record: str) -> None:
    site.register("curator", VM)
    site.rules(rule("web.shop", 5), rule(A, 0))
    first = site.sync(*CURATOR)
    expect(lambda: (site.copies(), len(site.children(f"{REGISTRY}/zookeeper/web"))), ([B], 3))
    before = site.zk.exists("/services/web").cversion
    if record == "malformed":
        site.put(RECORD, {"schema": 2})
    elif record == "denied":
        site.zk.set_acls(RECORD, [make_digest_acl("other", "x", all=True)])
    site.settle(first)
    first.end()
    site.settle(site.sync(*CURATOR))
    assert site.zk.exists("/services/web").cversion == before


def test_node_ports_are_no_more_than_the_pods(site: Site) -> None:
    site.deploy(service(nodes=6))
    site.sync(*CURATOR)
    expect(lambda: len(site.copies()), 6)
    site.rules(rule("web.shop", 5))
    expect(lambda: len(site.copies()), 2)
    two = site.copies()
    site.rules(rule("web.shop", 5), rule(A, 0))
    expect(lambda: len(site.copies()), 1)
    assert site.copies()[0] in two
    site.rules(rule("web.shop", 5), rule(two[0], 0))
    expect(lambda: (len(site.copies()), set(two) & set(site.copies())), (2, {two[1]}))
    site.zk.delete(RECORD)
    expect(lambda: len(site.copies()), 6)


def test_a_node_with_only_drained_pods_gets_no_local_traffic(site: Site) -> None:
    objects = service(nodes=2)
    objects[0]["spec"]["externalTrafficPolicy"] = "Local"
    for n, endpoint in enumerate(objects[1]["endpoints"], 1):
        endpoint["nodeName"] = f"n{n}"
    site.deploy(objects)
    site.sync(*CURATOR)
    for drained, left in (A, "192.0.2.2"), (B, "192.0.2.1"):
        site.rules(rule("web.shop", 5), rule(drained, 0))
        expect(site.copies, [left])


@pytest.mark.parametrize("form", PARENTS)
def test_a_pod_that_registers_itself_gets_no_copy(site: Site, form: str) -> None:
    parent = f"{PARENTS[form]}/web"
    site.register(form, B, 8081)
    site.sync(f"--format={form}={PARENTS[form]}/{{name}}")
    expect(lambda: site.copies(parent), [A, B])
    own = site.register(form, A, "8080" if form == "nerve" else 8080)
    expect(lambda: site.copies(parent), [B])
    site.zk.set(own, b"{}")
    expect(lambda: site.copies(parent), [A, B])


def test_a_pod_is_recognised_by_its_host_name(site: Site) -> None:
    pods = {"web-7d9-x2k": "WEB-7d9-x2k", "web-0": "web-0.web.shop.svc.cluster.local", "a": "10-1-0-3.shop.pod.c"}
    pods |= {"web-1": "web-1", "web-2": "web-2.web.test.svc.cluster.local"}  # may be other hosts
    objects = service(pods=tuple(f"10.1.0.{n}" for n in range(1, 6)))
    for endpoint, (pod, host) in zip(objects[1]["endpoints"], pods.items()):
        endpoint["targetRef"] = {"kind": "Pod", "name": pod}
        site.register("curator", host)
    site.deploy(objects)
    site.sync(CURATOR[1])
    expect(site.copies, ["10.1.0.4", "10.1.0.5"])


def test_a_terminating_pod_that_has_unregistered_is_not_added(site: Site) -> None:
    own = site.register("curator", A)
    sync = site.sync(CURATOR[1])
    expect(site.copies, [B])
    objects = service()
    for endpoint in objects[1]["endpoints"]:
        endpoint["conditions"] = TERMINATING
    site.deploy(objects)
    eventually(lambda: b'"terminating":true' in site.children(f"{REGISTRY}/shop/web")["web-ipv4"])
    site.zk.delete(own)
    site.settle(sync)
    assert site.copies() == [B]


def test_a_registered_node_port_gets_no_copy_when_its_node_appears(site: Site) -> None:
    site.register("curator", "192.0.2.3", 30080)
    site.deploy(service(nodes=2))
    site.settle(site.sync(CURATOR[1]))
    site.deploy(service(nodes=4))
    expect(site.copies, ["192.0.2.1", "192.0.2.2", "192.0.2.4"])


def test_dubbo_providers_take_the_weight_and_name_without_a_gap_or_a_new_warm_up(site: Site) -> None:
    site.register_dubbo()
    site.deploy(service(dubbo=f"{API}?weight=7"))
    site.sync(DUBBO, DUBBO_FORMAT, AUTH, "--protect=false")
    site.expect_providers(OWN_APP, 7)
    started, sizes = [url[2] for url in site.urls("timestamp")], []
    site.zk.ChildrenWatch(PROVIDERS, lambda names: sizes.append(len(names)))
    for weight in 5, 300:
        site.rules(rule("web.shop", weight), application="web", onlyDubbo=True)
        site.expect_providers("web", weight)
    site.rules()
    site.expect_providers(OWN_APP, 7)
    assert min(sizes) == 3
    site.rules(rule("web.shop", 0))
    site.expect_providers()
    assert list(site.children("/services/web")) == [VM] and site.children("/dubbo/mapping") == {API: b"web"}
    site.rules(rule("web.shop", 5), rule(A, 2))
    expect(site.urls, [(A, "web", "2"), (B, "web", "5")])
    assert [url[2] for url in site.urls("timestamp")] == started


@pytest.mark.parametrize(
    "annotation, stored, app", [("?application=mine", "web", "mine"), ("", "Web", "Web"), ("", "../x", OWN_APP)]
)
def test_the_application_of_joined_providers(site: Site, annotation: str, stored: str, app: str) -> None:
    site.deploy(service(dubbo=API + annotation))
    site.rules(rule("web.shop", 5), application=stored)
    site.sync(DUBBO, DUBBO_FORMAT)
    site.expect_providers(app, 5)


@pytest.mark.parametrize("known_by", ["record", "instance", "format"])
def test_dubbo_instances_stay_out_of_a_znode_that_curator_uses(site: Site, known_by: str) -> None:
    site.rules(rule("web.shop", 5), application="web")
    if known_by == "instance":
        site.register("curator", VM)
    site.sync(*{"record": [f"{DUBBO},curator"], "instance": [DUBBO], "format": [DUBBO, CURATOR[1]]}[known_by])
    expect(site.instances, [(A, OWN_APP, "5"), (B, OWN_APP, "5")])
    expect(site.urls, [(A, "web", "5"), (B, "web", "5")])


def test_a_rule_for_another_framework_or_root_leaves_dubbo_alone(site: Site) -> None:
    site.register_dubbo()
    site.rules(rule("web.shop", 0))
    first = site.sync(f"{DUBBO},curator", DUBBO_FORMAT)
    site.expect_providers(OWN_APP)
    site.rules(rule("web.shop", 0), ports=[{"name": "dubbo", "port": 8080}])
    site.expect_providers()
    first.end()
    site.sync(DUBBO, "--format=dubbo=/eu")
    expect(lambda: len(site.urls(parent=f"/eu/{API}/providers")), 2)


def test_node_ports_divide_the_weight_of_dubbo_pods(site: Site) -> None:
    site.deploy(service(nodes=5))
    site.rules(rule("web.shop", 1))
    site.sync(DUBBO)
    expect(lambda: [url[2] for url in site.urls()], ["1", "1"])
    site.rules(rule("web.shop", 30))
    expect(lambda: [url[2] for url in site.urls()], ["12"] * 5)
    site.deploy(service(nodes=6))
    expect(lambda: [url[2] for url in site.instances()], ["10"] * 6)


def test_a_join_alone_registers_only_its_service_with_dubbo(site: Site) -> None:
    site.register_dubbo()
    site.deploy(service(), service("other", ("10.2.0.1",)), service("invalid", dubbo="?"))
    sync = site.sync(DUBBO)
    site.settle(sync)
    assert not site.urls() and "invalid annotation" not in sync.log_tail()
    assert "not registered with Dubbo" not in sync.log_tail(1000)
    for end in (lambda: site.rules(rule("web.shop", 0)), lambda: site.zk.delete(RECORD), site.deploy):
        site.rules(rule("web.shop", 5))
        site.expect_providers("web", 5)
        end()
        site.expect_providers()
    assert not site.children("/dubbo/metadata") and list(site.children("/services/web")) == [VM]


def test_a_second_url_of_a_provider_is_removed_even_if_it_is_newer(site: Site) -> None:
    site.register_dubbo(instance=False)
    site.deploy(service(pods=(A,)))
    site.rules(rule("web.shop", 5))
    site.sync(DUBBO)
    expect(site.urls, [(A, "web", "5")])
    own = next(name for name in site.children(PROVIDERS) if "quoll.owner" in name)
    site.zk.create(f"{PROVIDERS}/{own.replace('weight%3D5', 'weight%3D6')}")
    expect(site.urls, [(A, "web", "5")])


def test_a_format_in_the_tree_of_dubbo_is_reported(site: Site) -> None:
    expect_log(site.sync(DUBBO, "--format=nerve=/dubbo/nerve"), "not registered with Dubbo: /dubbo overlaps")


def test_providers_of_a_join_that_ended_without_a_sync_are_removed(site: Site) -> None:
    site.rules(rule("web.shop", 5))
    first = site.sync(DUBBO)
    site.expect_providers("web", 5)
    first.end()
    site.zk.delete(RECORD)
    site.deploy(manifests.service("other"))
    site.sync(DUBBO)
    site.expect_providers()


def test_dropping_and_adding_the_dubbo_format_loses_and_leaves_nothing(site: Site) -> None:
    site.deploy(service(pods=(A,)), service("other", (B,)))
    other, first = (B, "other.shop.quoll-sync.default", ""), site.sync(DUBBO_FORMAT)
    expect(site.instances, [(A, OWN_APP, ""), other])
    first.end()
    site.deploy(service(pods=(A,)))
    second = site.sync(DUBBO)
    site.settle(second)
    assert site.urls() == [(A, OWN_APP, ""), other]
    site.rules(rule("web.shop", 5))
    expect(lambda: (site.urls(), site.instances()), ([(A, "web", "5"), other],) * 2)
    second.end()
    site.zk.delete(RECORD)
    site.sync(DUBBO, DUBBO_FORMAT)
    site.expect_providers(OWN_APP, hosts=(A,))


def expect_log(process: Any, text: str) -> None:
    eventually(lambda: text in process.log_tail(), what=process.log_tail)


def test_a_rule_in_an_open_registry_does_not_get_the_credentials_of_sync(site: Site) -> None:
    site.register_dubbo(instance=False)
    site.close_tree(PROVIDERS, write=True, delete=True)
    site.rules(rule("web.shop", 5))
    first = site.sync(DUBBO, AUTH, "--protect=false")
    expect_log(first, "give quoll sync an identity")
    site.settle(first)
    first.end()
    assert not site.urls()
    site.zk.add_auth("digest", "sync:x")
    site.zk.delete(RECORD)
    site.settle(site.sync(DUBBO, AUTH, "--protect"))
    site.rules(rule("web.shop", 5))
    expect(site.urls, [(A, "web", "5"), (B, "web", "5")])


@pytest.mark.parametrize("closed", ["/services", "/services/web"])
def test_an_open_registry_cannot_drain_a_closed_tree(site: Site, closed: str) -> None:
    site.close_tree(closed, create=closed != "/services")  # anybody may register, but not remove
    sync = site.sync(*CURATOR, AUTH, "--protect=false")
    expect(site.copies, [A, B])
    before = site.zk.exists("/services/web").cversion
    site.rules(rule("web.shop", 0))
    expect_log(sync, "weight rule ignored for the copies of shop/web: an ACL protects /services/web")
    site.settle(sync)
    assert site.zk.exists("/services/web").cversion == before
    site.deploy(service(pods=(A,)))
    expect(site.copies, [A])


@pytest.mark.parametrize("closed", ["/dubbo", PROVIDERS, "/dubbo/mapping", "/services", "/services/payments"])
def test_an_open_registry_cannot_rename_or_drain_closed_dubbo_providers(site: Site, closed: str) -> None:
    if closed != "/dubbo":
        site.register_dubbo(instance=False)
    site.close_tree(closed)
    sync = site.sync(DUBBO, DUBBO_FORMAT, AUTH, "--protect=false")
    expect(site.urls, [(A, OWN_APP, ""), (B, OWN_APP, "")])
    before = site.zk.exists(PROVIDERS).cversion
    for weight in 9, 0:
        site.rules(rule("web.shop", weight), application="payments")
        expect_log(sync, "weight rule ignored")
        site.settle(sync)
    assert site.zk.exists(PROVIDERS).cversion == before


def test_an_open_registry_cannot_publish_a_token(site: Site) -> None:
    site.deploy(service(dubbo=f"{API},org.demo.Secret?token=s3cret"))
    site.rules(rule("web.shop", 5))
    first = site.sync(DUBBO, AUTH, "--protect=false")
    site.expect_providers("web", 5)
    expect_log(first, "has a token, but anybody may write the rules in Quoll's registry; give quoll sync an identity")
    assert not site.zk.exists("/dubbo/org.demo.Secret") and "s3cret" not in first.log_tail()
    first.end()
    site.zk.add_auth("digest", "sync:x")
    site.zk.delete(RECORD)
    site.settle(site.sync(DUBBO, AUTH, "--protect"))
    site.rules(rule("web.shop", 5))
    expect(lambda: [url[2] for url in site.urls("token", "/dubbo/org.demo.Secret/providers")], ["s3cret"] * 2)


def test_rules_of_0_8_0_apply_to_all_copies(site: Site) -> None:
    site.register_dubbo()
    site.put("/c/web/1", {"address": VM, "port": 8080})
    site.rules(rule("web.shop", 5, by="me"), rule(A, 0, by="me"))
    site.sync(f"{DUBBO},curator=/c", DUBBO_FORMAT, "--format=curator=/c/{name}")
    expect(site.urls, [(B, "web", "5")])
    expect(lambda: site.copies("/c/web"), [B])


@pytest.mark.parametrize("form", PARENTS)
def test_the_command_returns_once_the_copies_of_a_format_follow_the_join(site: Site, form: str) -> None:
    parent, at = f"{PARENTS[form]}/web", {"host": VM, "port": 8080}
    site.put(f"{parent}/member_1", {"address": VM, "serviceEndpoint": at, "status": "ALIVE", **at})
    site.sync(f"--registrations={form}", f"--format={form}={PARENTS[form]}/{{name}}")
    expect(lambda: (site.copies(parent), len(site.children(f"{REGISTRY}/zookeeper/web"))), ([A, B], 1))
    for change, copies in (0, []), (100, [A, B]), (0, []), ("--reset", [A, B]):
        quoll(site.build_dir, "weight", "--zk", site.address, "web.zookeeper", "web.shop", change, env=NO_CACHE_WAIT)
        assert site.copies(parent) == copies
        status = site.zk.exists(f"{REGISTRY}/.status")
        assert site.zk.exists(parent).pzxid < status.mzxid


def test_the_command_fails_while_the_copies_of_a_format_ignore_the_join(site: Site) -> None:
    site.put("/services/web/1", {"id": "1", "address": VM, "port": 8080})
    site.close_tree("/services/web", create=True)
    site.sync(*CURATOR, AUTH, "--protect=false")
    expect(lambda: (site.copies(), len(site.children(f"{REGISTRY}/zookeeper/web"))), ([A, B], 1))
    done = quoll(site.build_dir, "weight", "--zk", site.address, AUTH, "web.zookeeper", "web.shop", 0, check=False,
                 env=NO_CACHE_WAIT)
    assert done.returncode == 6 and "give the pods 67%" in done.stderr, done.stderr
    assert site.copies() == [A, B]


def test_weight_zero_keeps_the_last_providers_of_an_interface(site: Site) -> None:
    site.register_dubbo()
    web = service(pods=(A,), dubbo=f"{API},{API}?version=2,{API}?version=2&protocol=tri")
    site.deploy(web)
    site.rules(rule("web.shop", 0))
    site.sync(DUBBO, DUBBO_FORMAT)
    expect(lambda: site.urls("version"), [(A, OWN_APP, "2")] * 2)
    site.deploy(web, service("x", (B,), f"{API}?version=2"))
    expect(lambda: site.urls("version"), [(B, "x.shop.quoll-sync.default", "2")])


@pytest.mark.parametrize("flags", [(DUBBO,), (DUBBO, DUBBO_FORMAT), CURATOR], ids=["join", "dubbo", "curator"])
def test_rules_apply_beside_an_unreadable_manifest(site: Site, flags: tuple[str, ...]) -> None:
    def sync() -> Any:
        process = QuollProcess(site.build_dir, "sync", "--zk", site.address, "--manifests", site.source.parent, *flags)
        process.start(False)
        site.callback(process.close)
        return process

    def hosts() -> list[str]:
        return site.copies() if flags == CURATOR else [url[0] for url in site.urls()]

    other, missing = site.source.with_name("other.yaml"), ["10.2.0.1"] if DUBBO_FORMAT in flags else []
    manifests.write(other, service("other", ("10.2.0.1",)))
    if flags != CURATOR:
        site.register_dubbo()
    site.rules(rule("web.shop", 50))
    first = sync()
    expect(hosts, [A, B, *missing])
    first.end()
    other.write_text("kind: [broken\n")
    sync()
    site.rules(rule("web.shop", 5), rule(A, 0))
    expect(hosts, [B, *missing])
    site.rules(rule("web.shop", 0))
    expect(hosts, missing)
    assert flags != CURATOR or site.copies("/services/other") == ["10.2.0.1"]


@pytest.mark.parametrize("auth", [(), (AUTH, "--protect=false"), (AUTH, "--protect")],
                         ids=["anonymous", "open", "protected"])
def test_a_refused_replacement_keeps_the_old_url(site: Site, auth: tuple[str, ...]) -> None:
    site.register_dubbo(instance=False)
    site.zk.add_auth("digest", "sync:x")
    sync = site.sync(DUBBO, *auth)
    site.settle(sync)
    site.rules(rule("web.shop", 5))
    expect(site.urls, [(A, "web", "5"), (B, "web", "5")])
    expect(lambda: len(site.children(f"{REGISTRY}/zookeeper/web")), 3)  # sync has started, and may remove znodes
    site.zk.set_acls(PROVIDERS, [make_acl("world", "anyone", read=True, delete=True)])
    site.rules(rule("web.shop", 6))
    expect_log(sync, "znode skipped" if "--protect" in auth else "weight rule ignored")
    time.sleep(2)  # the next plan may wait a second for the cache
    assert site.urls() == [(A, "web", "5"), (B, "web", "5")]


@pytest.mark.parametrize("flags", [(DUBBO,), (DUBBO, DUBBO_FORMAT)], ids=["join", "format"])
def test_an_unreadable_record_holds_dubbo_providers_after_a_restart(site: Site, flags: tuple[str, ...]) -> None:
    site.register_dubbo()
    site.rules(rule("web.shop", 5), rule(A, 0), application="Web")
    first = site.sync(*flags)
    expect(lambda: (site.urls(), len(site.children(f"{REGISTRY}/zookeeper/web"))), ([(B, "Web", "5")], 3))
    site.settle(first)
    first.end()
    site.put(RECORD, {"schema": 2})
    site.settle(site.sync(*flags))
    assert site.urls() == [(B, "Web", "5")]
    site.rules(rule("web.shop", 7))
    expect(site.urls, [(A, "web", "7"), (B, "web", "7")])


@pytest.mark.parametrize("flags", [CURATOR, (DUBBO,), (DUBBO, DUBBO_FORMAT)], ids=["curator", "join", "dubbo"])
def test_an_unreadable_record_keeps_no_pod_that_has_gone(site: Site, flags: tuple[str, ...]) -> None:
    def expect_hosts(*hosts: str) -> None:
        if flags == CURATOR:
            expect(site.copies, list(hosts))
        else:
            site.expect_providers("web", 5, hosts)

    if flags == CURATOR:
        site.register("curator", VM)
    else:
        site.register_dubbo()
    site.rules(rule("web.shop", 5))
    first = site.sync(*flags)
    expect_hosts(A, B)
    expect(lambda: len(site.children(f"{REGISTRY}/zookeeper/web")), 3)
    first.end()
    site.put(RECORD, {"schema": 2})
    sync = site.sync(*flags)
    site.settle(sync)
    expect_hosts(A, B)
    site.deploy(service(pods=(B, "10.1.0.7")))
    expect_hosts(B)
    lines = [line for line in sync.log_tail(1000).splitlines() if "no copies are added" in line]
    assert len(lines) == 1 and RECORD in lines[0]
    site.rules(rule("web.shop", 5))
    expect_hosts(B, "10.1.0.7")


def test_an_unreadable_record_of_another_framework_leaves_dubbo_alone(site: Site) -> None:
    flags = f"{DUBBO},curator=/c", DUBBO_FORMAT
    site.put("/c/web/1", {"address": VM, "port": 8080})
    site.rules(rule("web.shop", 5), source="/c/web")
    first = site.sync(*flags)
    expect(lambda: len(site.children(f"{REGISTRY}/zookeeper/web")), 3)
    first.end()
    site.put(RECORD, {"schema": 2})
    site.settle(site.sync(*flags))
    site.deploy(service(pods=("10.1.0.7",)))
    site.expect_providers(OWN_APP, hosts=("10.1.0.7",))


def test_a_change_of_the_service_reads_the_acls_of_its_copies_again(site: Site) -> None:
    site.rules(rule("web.shop", 0))
    sync = site.sync(*CURATOR, AUTH, "--protect=false")
    site.settle(sync)
    site.close_tree("/services/web")
    changed = service()
    changed[0]["metadata"]["labels"] = {"version": "2"}
    site.deploy(changed)
    expect_log(sync, "weight rule ignored")
    expect(site.copies, [A, B])


def test_a_refused_join_keeps_no_dubbo_provider_that_has_gone(site: Site) -> None:
    site.register_dubbo()
    site.rules(rule("web.shop", 5))
    sync = site.sync(DUBBO, AUTH, "--protect=false")
    site.expect_providers("web", 5)
    site.close_tree(PROVIDERS)
    site.rules(rule("web.shop", 0))
    expect_log(sync, "weight rule ignored")
    site.settle(sync)
    site.expect_providers("web", 5)
    site.deploy(service(pods=(B, "10.1.0.7")))
    site.expect_providers("web", 5, (B,))
