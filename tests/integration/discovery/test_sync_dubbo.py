"""quoll sync --format dubbo. The znodes are checked as data, the way Dubbo's consumers read them."""
import json
import random
import signal
import time
from urllib.parse import parse_qsl, quote_plus, unquote_plus, urlsplit

import pytest
from kazoo.exceptions import NoAuthError, NoNodeError
from kazoo.security import OPEN_ACL_UNSAFE, make_acl, make_digest_acl

from harness import clients, manifests
from harness.quollproc import QuollProcess
from harness.zkserver import eventually

API = "org.demo.OrderApi"
APP = "order.shop.quoll-sync.default"
PORTS = {"dubbo": (80, 20880)}
ANNOUNCED = "&service-name-mapping=true"
PAYLOAD = "org.apache.dubbo.registry.zookeeper.ZookeeperInstance"


def service(annotation, addresses=("10.1.0.1",), name="order", ports=PORTS, terminating=()):
    objects = manifests.service(name, addresses, ports)
    objects[1]["endpoints"] += [{"addresses": [a], "conditions": {"ready": False, "serving": True, "terminating": True}}
                                for a in terminating]
    objects[0]["metadata"]["annotations"] = {"quoll.dev/dubbo": annotation}
    return objects


class Registry:
    """One test's chroot and manifests."""

    def __init__(self, build_dir, address, source):
        self.build_dir, self.address, self.source = build_dir, address, source
        self.zk = clients.connect(address)
        self.root, self.applications = "/dubbo", "/services"

    def write(self, *services):
        manifests.write(self.source, *services)

    def sync(self, *flags, form="dubbo"):
        return QuollProcess(self.build_dir, "sync", "--zk", self.address, "--manifests", self.source, "--format", form,
                            *flags)

    def children(self, path):
        try:
            return self.zk.get_children(path)
        except NoNodeError:
            return []

    def mapping(self, interface=API):
        try:
            return self.zk.get(f"{self.root}/mapping/{interface}")[0].decode().split(",")
        except NoNodeError:
            return []

    def urls(self, interface=API, group=None, version=None):
        """What a consumer finds at the interface level."""
        found = []
        for name in self.children(f"{self.root}/{quote_plus(interface)}/providers"):
            url = urlsplit(unquote_plus(name))
            params = dict(parse_qsl(url.query))
            if (params["interface"], params.get("group"), params.get("version")) == (interface, group, version):
                found.append(f"{url.scheme}://{url.netloc}")
        return sorted(found)

    def instances(self, interface=API, group=None, version=None):
        """What a consumer finds at the application level; None if a znode went away meanwhile."""
        found = []
        try:
            for app in self.mapping(interface):
                for name in self.children(f"{self.applications}/{app}"):
                    instance = json.loads(self.zk.get(f"{self.applications}/{app}/{name}")[0])
                    assert instance["payload"]["@class"] == PAYLOAD
                    metadata = instance["payload"]["metadata"]
                    if metadata.get("dubbo.metadata.storage-type") != "remote":
                        continue
                    revision = metadata["dubbo.metadata.revision"]
                    info = json.loads(self.zk.get(f"{self.root}/metadata/{app}/{revision}")[0])
                    assert (info["app"], info["revision"]) == (app, revision)
                    found += [f"{s['protocol']}://{instance['address']}:{instance['port']}"
                              for s in info["services"].values()
                              if (s["name"], s.get("group"), s.get("version")) == (interface, group, version)]
        except NoNodeError:
            return None
        return sorted(found)

    def expect(self, urls, instances=None, **key):
        wanted = (urls, urls if instances is None else instances)
        eventually(lambda: (self.urls(**key), self.instances(**key)) == wanted,
                   what=lambda: f"{wanted}, not {self.urls(**key), self.instances(**key)}")

    def parameters(self, name, interface=API):
        """The value of a parameter for each host: in its URL, and as a consumer of its instance sees it."""
        found = {}
        for child in self.children(f"/dubbo/{interface}/providers"):
            url = urlsplit(unquote_plus(child))
            found.setdefault(url.hostname, []).append(dict(parse_qsl(url.query)).get(name))
        for child in self.children(f"/services/{APP}"):
            instance = json.loads(self.zk.get(f"/services/{APP}/{child}")[0])
            metadata = instance["payload"]["metadata"]
            info = json.loads(self.zk.get(f"/dubbo/metadata/{APP}/{metadata['dubbo.metadata.revision']}")[0])
            found[instance["address"]] += [{**metadata, **s["params"]}.get(name) for s in info["services"].values()]
        return found

    def register_url(self, address, more="", interface=API):
        url = f"dubbo://{address}/{interface}?application=legacy&interface={interface}&side=provider{more}"
        return self.zk.create(f"/dubbo/{interface}/providers/{quote_plus(url)}", b"10.9.9.9", ephemeral=True,
                              makepath=True)

    def register_instance(self, host, metadata=None):
        data = {"name": "legacy", "address": host, "port": 20880,
                "payload": {"@class": PAYLOAD, "metadata": metadata or {}}}
        return self.zk.create(f"/services/legacy/{host}:20880", json.dumps(data).encode(), ephemeral=True,
                              makepath=True)

    def snapshot(self, paths=("/dubbo", "/services")):
        found = {}
        for path in paths:
            found[path] = self.zk.exists(path).mzxid
            found.update(self.snapshot([f"{path}/{name}" for name in self.children(path)]))
        return found


@pytest.fixture
def registry(build_dir, server, zk, tmp_path):
    zk.create(f"/{tmp_path.name}")
    r = Registry(build_dir, f"{server.address}/{tmp_path.name}", tmp_path / "shop.yaml")
    yield r
    clients.close(r.zk)


def settle(process):
    eventually(lambda: process.metric("quoll_sync_in_step") == 1, what=process.log_tail)


def at(*hosts):
    return [f"dubbo://10.1.0.{host}:20880" for host in hosts]


def test_interfaces_follow_the_service_and_a_restart_writes_nothing(registry):
    annotation = f"""{API}?group=eu&version=1.0.0&protocol=dubbo&serialization=fastjson2,
                     org.demo.Stock$Api?port=grpc&protocol=tri"""
    ports = {"metrics": (9090, 9090), **PORTS, "grpc": (81, 50051)}
    plain = manifests.service("web", ["10.1.0.9"])
    registry.write(service(annotation, ["10.1.0.1", "10.1.0.2"], ports=ports), plain)
    with registry.sync() as sync:
        registry.expect(at(1, 2), group="eu", version="1.0.0")
        registry.expect(["tri://10.1.0.1:50051", "tri://10.1.0.2:50051"], interface="org.demo.Stock$Api")
        assert registry.children("/services") == registry.mapping() == [APP]
        assert all("serialization%3Dfastjson2" in name for name in registry.children(f"/dubbo/{API}/providers"))
        registry.write(service(annotation, ["10.1.0.2", "10.1.0.3"], ports=ports), plain)
        registry.expect(at(2, 3), group="eu", version="1.0.0")
        settle(sync)
    before = registry.snapshot()
    with registry.sync() as sync:
        settle(sync)
        assert registry.snapshot() == before and sync.metric("quoll_sync_writes_total") == 0
        registry.write(service(f"{API}?version=2", ports=ports), plain)
        registry.expect(at(1), version="2")
        registry.expect([], group="eu", version="1.0.0")
        assert len(registry.children(f"/dubbo/metadata/{APP}")) == 1 and registry.children("/dubbo/mapping") == [API]
        registry.write(plain)
        registry.expect([], version="2")
        assert [registry.children(p) for p in ("/services", "/dubbo/metadata", "/dubbo/mapping")] == [[], [], []]
        assert registry.zk.exists(f"/dubbo/{API}/providers"), "consumers watch it"


def test_self_registered_providers_keep_their_znodes_and_their_share_of_calls(registry):
    zk = registry.zk
    zk.create(f"/dubbo/mapping/{API}", b"legacy", makepath=True)
    own = [registry.register_url("10.1.0.1:20880"), registry.register_instance("10.1.0.1")]
    stats = [zk.exists(path) for path in own]
    registry.write(service(API, ["10.1.0.1", "10.1.0.2"]), service(API, ["10.1.0.2"], name="twin"))
    with registry.sync() as sync:
        eventually(lambda: registry.urls() == at(1, 2) and set(registry.instances() or []) == set(at(2)))
        zk.set(f"/dubbo/mapping/{API}", b"legacy,late")  # a writer that does not compare versions
        eventually(lambda: registry.mapping()[:3] == ["legacy", "late", APP])
        second = registry.register_url("10.1.0.2:20880")
        registry.expect(at(1, 2), at(2, 2))  # consumers count an instance's address once
        zk.delete(second)
        eventually(lambda: registry.urls() == at(1, 2))
        registry.write(manifests.service("web"))
        registry.expect(at(1), [])
        settle(sync)
    assert registry.mapping() == ["legacy", "late"] and [zk.exists(path) for path in own] == stats


def test_no_instance_is_written_while_other_providers_have_only_urls(registry):
    """Dubbo 3 consumers would call the instance alone."""
    registry.write(service(f"{API} {API}?version=2"))
    with registry.sync() as sync:
        registry.expect(at(1))
        old = registry.register_url("10.1.0.7:20880")
        registry.expect(at(1, 7), [])
        registry.expect(at(1), version="2")
        assert sync.log_tail().count("registering at the interface level only") == 1
        registry.zk.set(f"/dubbo/mapping/{API}", f"{APP},legacy".encode())
        new = [registry.register_url("10.1.0.8:20880", ANNOUNCED), registry.register_instance("10.1.0.8")]
        registry.expect(at(1, 7, 8), at(1))
        for path in new:
            registry.zk.delete(path)
        registry.expect(at(1, 7), [])
        registry.zk.delete(old)
        registry.expect(at(1))


def test_a_provider_that_is_missing_from_the_mapping_keeps_its_calls(registry):
    registry.register_url("10.1.0.7:20880", ANNOUNCED)
    registry.register_instance("10.1.0.7")
    registry.write(service(API))
    with registry.sync() as sync:
        registry.expect(at(1, 7), [])
        settle(sync)
        assert registry.children(f"/services/{APP}") == []
        registry.write(service(f"{API}?application=legacy"))  # maps the provider's instance too
        registry.expect(at(1, 7), at(1))
        assert "legacy" in registry.mapping()


@pytest.mark.parametrize("reason", ["other URLs", "revision 0", "stored metadata"])
def test_mapped_instances_that_do_not_export_the_interface_do_not_count(registry, reason):
    registry.zk.create(f"/dubbo/mapping/{API}", b"legacy", makepath=True)
    registry.register_url("10.1.0.7:20880")
    if reason == "other URLs":
        registry.register_url("10.1.0.8:20880", ANNOUNCED, "org.demo.Other")
    registry.zk.create("/dubbo/metadata/legacy/r", b'{"app": "legacy", "revision": "r", "services": {}}', makepath=True)
    registry.register_instance("10.1.0.8", {
        "dubbo.metadata.revision": "0" if reason == "revision 0" else "r",
        "dubbo.metadata.storage-type": "remote" if reason == "stored metadata" else "local"})
    registry.write(service(API))
    with registry.sync() as sync:
        settle(sync)
        registry.expect(at(1, 7), [])


def test_instances_remain_while_a_provider_starts_but_not_if_its_instance_never_comes(registry):
    registry.write(service(API))
    with registry.sync() as sync:
        registry.expect(at(1))
        registry.register_url("10.1.0.7:20880", ANNOUNCED)
        registry.write(service(API), service("org.demo.Marker", name="marker"))
        eventually(lambda: registry.urls("org.demo.Marker"), what="the next plan")
        settle(sync)
        assert registry.instances() == at(1)
        registry.expect(at(1, 7), [])


def test_a_terminating_pod_remains_only_as_the_last_provider(registry):
    registry.write(service(API))
    with registry.sync() as sync:
        registry.expect(at(1))
        registry.write(service(API, [], terminating=["10.1.0.1", "10.1.0.2"]), service("a.Marker", name="marker"))
        eventually(lambda: registry.urls("a.Marker"), what="the next plan")
        settle(sync)
        registry.expect(at(1))
        registry.register_url("10.1.0.7:20880")
        registry.expect(at(7), [])


def test_two_protocols_on_one_port_get_two_urls_and_one_share(registry):
    own = registry.register_url("10.1.0.1:20880")
    registry.write(service(f"{API}?protocol=tri {API}?protocol=dubbo", ["10.1.0.1", "10.1.0.2"]))
    with registry.sync():
        registry.expect([*at(1, 2), "tri://10.1.0.1:20880", "tri://10.1.0.2:20880"], [])
        registry.zk.delete(own)
        registry.expect([*at(1, 2), "tri://10.1.0.1:20880", "tri://10.1.0.2:20880"])
        assert registry.parameters("isExtra")["10.1.0.2"] == [None, None, "true", None]


def test_a_pod_warms_up_once(registry):
    def write(annotation, *addresses):
        objects = service(annotation, addresses)
        objects[1]["metadata"]["annotations"] = {
            "endpoints.kubernetes.io/last-change-trigger-time": "2020-01-01T00:00:00Z"}
        registry.write(objects)

    write(API, "10.1.0.1")
    with registry.sync():
        registry.expect(at(1))
        before = time.time()
        write(API, "10.1.0.1", "10.1.0.2")
        registry.expect(at(1, 2))
    started = registry.parameters("timestamp")
    assert started["10.1.0.1"] == ["1577836800000"] * 2
    (new,) = set(started["10.1.0.2"])
    assert before - 1 <= int(new) / 1000 <= time.time()
    write(f"{API}?warmup=60000&version=2", "10.1.0.1", "10.1.0.2")
    with registry.sync():
        registry.expect(at(1, 2), version="2")
        registry.expect([])
    assert registry.parameters("timestamp") == started and registry.parameters("warmup")["10.1.0.1"] == ["60000"] * 2


def test_tag_and_token_reach_consumers_and_the_token_nobody_else(registry):
    registry.zk.ensure_path("/dubbo/org.demo.Closed")
    registry.zk.create("/dubbo/org.demo.Closed/providers", acl=[make_acl("world", "anyone", read=True)])
    registry.write(service(f"{API}?tag=gray&token=s3cret"), service("org.demo.Closed?token=s3cret", name="closed"),
                   service("a.Typo&token=s3cret", name="typo"))
    with registry.sync() as sync:
        registry.expect(at(1))
        settle(sync)
        outputs = [sync.log_tail(), sync.http("/metrics")[1]]
    assert b"s3cret" not in registry.zk.get("/quoll/registry/default/shop/order")[0]
    assert registry.parameters("token") == {"10.1.0.1": ["s3cret"] * 2}
    assert registry.parameters("dubbo.tag") == {"10.1.0.1": ["gray"] * 2}
    assert all("***" in text and "s3cret" not in text for text in outputs), outputs
    assert outputs[0].count("Dubbo token is world-readable") == 1


def test_invalid_annotation_is_reported_and_withdraws_nothing(registry):
    invalid = f"{API}?verison=2"
    registry.write(service(API))
    with registry.sync() as sync:
        registry.expect(at(1))
        registry.write(service(invalid, ["10.1.0.2"]))
        registry.expect(at(2))
        assert sync.log_tail().count(f"invalid annotation quoll.dev/dubbo ignored: Service shop/order: "
                                     f"entry 1 ({API}): unknown key 'verison'") == 1
        settle(sync)
    before = registry.snapshot()
    with registry.sync() as sync:
        settle(sync)
        assert registry.snapshot() == before
        registry.write(manifests.service("order", ["10.1.0.2"]))
        registry.expect([])


def test_a_second_port_that_makes_the_annotation_ambiguous_withdraws_no_provider(registry):
    registry.write(service(API, ports={"main": (80, 20880)}))
    with registry.sync() as sync:
        registry.expect(at(1))
        registry.write(service(API, ["10.1.0.2"], ports={"rpc": (80, 20880), "metrics": (90, 9090)}))
        registry.expect(at(2))
        assert "the Service has several TCP ports" in sync.log_tail()
        registry.write(service(API, ["10.1.0.3"], ports={"other": (81, 20880), "metrics": (90, 9090)}),
                       service("org.demo.Marker", name="marker"))
        eventually(lambda: registry.urls("org.demo.Marker"), what="the next plan")
        settle(sync)
        registry.expect(at(2))


def test_clusters_share_an_interface_and_prune_only_their_own(registry, tmp_path):
    west = Registry(registry.build_dir, registry.address, tmp_path / "west.yaml")
    registry.write(service(API, ["10.1.0.1", "10.1.0.2"]))
    west.write(service(API, ["10.1.0.2", "10.1.0.3"]))
    with registry.sync() as first, west.sync("--cluster", "west") as second:
        registry.expect(at(1, 2, 3), at(1, 2, 2, 3))
        settle(first)
        settle(second)
        registry.write(manifests.service("web"))
        registry.expect(at(2, 3))
        assert registry.mapping() == ["order.shop.quoll-sync.west"]
    clients.close(west.zk)


def test_registry_group_and_application_name(registry):
    registry.root = registry.applications = "/teams/eu"
    registry.write(service(f"{API}?application=order"))
    with registry.sync(form="dubbo=/teams/eu"):
        registry.expect(at(1))
        registry.write(manifests.service("web"))
        registry.expect([])
    assert registry.mapping() == ["order"] and not registry.zk.exists("/services")


def test_curator_format_shares_the_services_znode(registry):
    registry.write(service(API))
    with registry.sync("--format", "curator") as sync:
        registry.expect(at(1))
        settle(sync)
        assert len(registry.children("/services/order.shop")) == 1 and registry.instances() == at(1)
        assert "name is used by Dubbo" not in sync.log_tail()


def test_consumers_and_providers_can_write_beside_a_protected_registry(registry):
    readable = make_acl("world", "anyone", read=True)
    registry.zk.ensure_path("/quoll/registry")
    registry.zk.create("/quoll/registry/default", acl=[readable, make_digest_acl("sync", "secret", all=True)])
    registry.zk.ensure_path("/dubbo/org.demo.Closed")
    registry.zk.create("/dubbo/org.demo.Closed/providers", acl=[readable])
    registry.write(service(f"org.demo.Closed {API}", ["10.1.0.1", "10.1.0.2"]))
    with registry.sync("--auth", "digest:sync:secret") as sync:
        registry.expect(at(1, 2))
        settle(sync)
        assert sync.log_tail().count("znode skipped: /dubbo/org.demo.Closed/providers/") == 1
    for path in f"/dubbo/{API}", f"/dubbo/{API}/providers", f"/dubbo/mapping/{API}", "/dubbo/metadata", "/services":
        assert registry.zk.get_acls(path)[0] == OPEN_ACL_UNSAFE, path
    with pytest.raises(NoAuthError):
        registry.zk.set(f"/services/{APP}/{registry.children(f'/services/{APP}')[0]}", b"{}")


def test_a_restart_does_not_add_a_withheld_interface_to_an_instance(registry):
    registry.register_url("10.1.0.7:20880", ANNOUNCED)
    registry.write(service(f"{API} org.demo.Other"))
    for writes in True, False:
        with registry.sync() as sync:
            settle(sync)
            assert registry.instances() == [] and registry.instances("org.demo.Other") == at(1)
            assert bool(sync.metric("quoll_sync_writes_total")) == writes


def test_a_new_pod_does_not_shorten_the_wait_for_a_starting_provider(registry):
    registry.write(service(API))
    with registry.sync() as sync:
        registry.expect(at(1))
        started = time.monotonic()
        registry.register_url("10.1.0.7:20880", ANNOUNCED)
        registry.write(service(API, ["10.1.0.1", "10.1.0.2"]))
        eventually(lambda: registry.urls() == at(1, 2, 7))
        registry.write(service(API, ["10.1.0.1", "10.1.0.2"]), service("org.demo.Marker", name="marker"))
        eventually(lambda: registry.urls("org.demo.Marker"), what="the next plan")
        settle(sync)
        assert registry.instances() == at(1) or time.monotonic() - started > 5


def test_an_instance_of_another_group_does_not_count(registry):
    """The instance has no URL and serves its own metadata, so only its service definitions say what it exports."""
    registry.zk.create(f"/dubbo/mapping/{API}", b"legacy", makepath=True)
    registry.zk.ensure_path(f"/dubbo/metadata/{API}/1.0/eu/provider/legacy")
    registry.register_instance("10.1.0.8")
    for group in "eu", "us":
        registry.register_url("10.1.0.7:20880", f"&group={group}&version=1.0")
    registry.write(service(f"{API}?group=eu&version=1.0 {API}?group=us&version=1.0"))
    with registry.sync() as sync:
        settle(sync)
        registry.expect(at(1, 7), at(1), group="eu", version="1.0")
        registry.expect(at(1, 7), [], group="us", version="1.0")


@pytest.mark.parametrize("has_instance", [False, True])
def test_a_provider_with_a_password_counts_although_sync_cannot_read_its_znode(registry, has_instance):
    """Consumers need only the name of a URL's znode."""
    closed = [registry.register_url("10.1.0.7:20880", ANNOUNCED)]
    if has_instance:
        registry.zk.create(f"/dubbo/mapping/{API}", b"legacy", makepath=True)
        closed.append(registry.register_instance("10.1.0.7"))
    for path in closed:
        registry.zk.set_acls(path, [make_digest_acl("app", "one", all=True)])
    registry.write(service(API))
    with registry.sync() as sync:
        settle(sync)
        assert registry.urls() == at(1, 7) and len(registry.children(f"/services/{APP}")) == has_instance
        assert sync.log_tail().count("cannot read some Dubbo providers") == 1


def test_the_token_of_a_url_that_becomes_unreadable_is_not_logged(registry):
    url = registry.register_url("10.1.0.7:20880", "&token=s3cret")
    registry.zk.add_auth("digest", "app:one")
    registry.write(service(API))
    with registry.sync() as sync:
        settle(sync)
        sync.process.send_signal(signal.SIGSTOP)
        registry.zk.set(url, b"")
        registry.zk.set_acls(url, [make_digest_acl("app", "one", all=True)])
        sync.process.send_signal(signal.SIGCONT)
        eventually(lambda: "token%3D" in sync.log_tail(), what=sync.log_tail)
        assert "s3cret" not in sync.log_tail()


def test_services_that_share_names_survive_plans_that_cover_only_some_services(registry):
    """More endpoints than one plan takes. Services move between shared interfaces and applications."""
    def draw():
        return f"org.demo.Api${rng.randrange(20)}", rng.choice(["", "", f"?application=app{rng.randrange(4)}"])

    def write():
        registry.write(*(service("".join(export), hosts[n], name=f"s{n}") for n, export in exports.items()))

    def urls_match():
        return all(registry.urls(name)
                   == sorted(f"dubbo://{host}:20880" for n in exports if exports[n][0] == name for host in hosts[n])
                   for name in (f"org.demo.Api${k}" for k in range(20)))

    rng = random.Random(1)
    hosts = {n: [f"10.1.{n}.{k + 1}" for k in range(20)] for n in range(30)}
    exports = {n: draw() for n in hosts}
    write()
    with registry.sync() as sync:
        for _ in range(4):
            moved, scaled, deleted = rng.sample(sorted(exports), 3)
            exports[moved] = draw()
            del exports[deleted], hosts[scaled][0]
            write()
            eventually(urls_match, what=sync.log_tail)
            settle(sync)
            instances = [name.split(":")[0] for app in registry.children("/services")
                         for name in registry.children(f"/services/{app}")]
            assert sorted(instances) == sorted(host for n in exports for host in hosts[n])
    with registry.sync() as sync:
        assert sync.metric("quoll_sync_writes_total") == 0


def test_a_cluster_with_a_longer_name_keeps_its_znodes(registry):
    registry.write(service(API))
    with registry.sync("--cluster", "east2") as sync:
        settle(sync)
    before = set(registry.snapshot())
    registry.write(service(API, ["10.1.0.2"]))
    with registry.sync("--cluster", "east") as sync:
        registry.write(manifests.service("web"))
        eventually(lambda: "order.shop.quoll-sync.east" not in registry.children("/services"))
        settle(sync)
    assert set(registry.snapshot()) == before and registry.mapping() == ["order.shop.quoll-sync.east2"]
