"""A Service joins a registered name: the address that each reader gets, and what quoll weight says about it."""
import json
import shutil
import socket
import urllib.parse

import pytest
from kazoo.security import OPEN_ACL_UNSAFE, make_acl, make_digest_acl

from compat.freeze import built
from compat.frozen import LAST_RELEASE
from harness.either import server_of_each_kind
from harness.paths import TOP
from harness.proxying import Proxy
from harness.quollproc import NO_CACHE_WAIT, QuollProcess, dig, quoll
from harness.zkserver import eventually, free_port
from test_member_drains import Program
from test_weight_rules import A, B, OWNER, POD, RECORD, REGISTRY, SYNC, Site

server = server_of_each_kind()
PODS = {f"10.0.0.{n}:8080" for n in (1, 2, 3)}
SPRING = "org.springframework.cloud.zookeeper.discovery.ZookeeperInstance"


@pytest.fixture(name="site")
def site_fixture(build_dir, server, tmp_path):
    with Site(build_dir, server.address, tmp_path) as site:
        yield site


def expose(site, nodes=4, kind="NodePort", ingress=(), **annotations):
    """The first two pods run on node 1, and the third on node 2."""
    for n in range(1, nodes + 1):
        status = {"addresses": [{"type": "InternalIP", "address": f"192.0.2.{n}"}],
                  "conditions": [{"type": "Ready", "status": "True"}]}
        site.api.put("nodes", {"metadata": {"name": f"node-{n}"}, "status": status})
    port = {"name": "http", "port": 80, **({} if kind == "ClusterIP" else {"nodePort": 30080})}
    annotations = {f"quoll.dev/{key}": value for key, value in annotations.items()}
    site.api.put("services", {"metadata": {"name": "web", "namespace": "shop", "annotations": annotations},
                              "spec": {"type": kind, "clusterIP": "10.96.0.9", "ports": [port]},
                              "status": {"loadBalancer": {"ingress": [{"ip": ip} for ip in ingress]}}})
    run_pods(site, True, True, True)


def run_pods(site, *ready):
    site.api.put_slice("shop", "web", [
        {"addresses": [f"10.0.0.{n}"], "nodeName": f"node-{(n + 1) // 2}", "conditions": {"ready": is_ready},
         "targetRef": {"kind": "Pod", "name": f"web-{n}"}} for n, is_ready in enumerate(ready, 1)])


def weights(site, *flags, name="web", build=None):
    done = quoll(build or site.build_dir, "resolve", "--zk", site.address, f"{name}.zookeeper", "-o", "json", *flags,
                 check=False)
    return {f"{e['ip']}:{e['port']}": e["registration"]["weight"]
            for e in json.loads(done.stdout or '{"endpoints": []}')["endpoints"]}


def expect(site, wanted, *flags, **options):
    eventually(lambda: weights(site, *flags, **options) == wanted, what=lambda: str(weights(site, *flags, **options)))


def store_rule_of_0_8_0(site, target, weight, joins):
    rules = [{"target": target, "weight": weight, "joins": joins, "by": "a@b"}]
    record = {"schema": 1, "namespace": "zookeeper", "source": "/services/web", "rules": rules}
    site.zk.create(RECORD, json.dumps(record).encode(), makepath=True)


def register_spring(site, n, **metadata):
    data = {"address": f"10.1.0.{n}", "port": 80, "payload": {"@class": SPRING, "metadata": metadata}}
    site.zk.create(f"/services/web/{n}", json.dumps(data).encode())


def test_each_reader_gets_the_address_that_works_from_its_place(site):
    expose(site)
    site.sync()
    _, published = site.publish()
    said = site.change("web.shop", 6).stderr
    assert "need --outside" in said and "no outside address" not in said
    for flags in ["--outside"], ["--outside", "--endpoints"]:
        expect(site, {A: 100, B: 100, "192.0.2.1:30080": 9, "192.0.2.2:30080": 9}, *flags)
    expect(site, {A: 100, B: 100, **dict.fromkeys(PODS, 6)})
    eventually(lambda: published() == {A, B, *PODS})
    listing = site.weight()
    assert "192.0.2" not in listing.stdout and "need --outside" in listing.stderr

    run_pods(site, False, True, False)
    expect(site, {A: 100, B: 100, "192.0.2.1:30080": 6}, "--outside")
    site.change("web.shop", 0)
    expect(site, {A: 100, B: 100}, "--outside")


def percent_of_joined(site, *flags):
    found = weights(site, *flags)
    return 100 - 100 * (found.get(A, 0) + found.get(B, 0)) / sum(found.values())


@pytest.mark.parametrize("exposed", [{}, {"address": "node-port"},
                                     {"kind": "LoadBalancer", "ingress": ["203.0.113.1"]}],
                         ids=["node-port", "node-port-for-all", "load-balancer"])
def test_a_joined_service_keeps_its_share_for_each_reader_while_pods_come_and_go(site, exposed):
    expose(site, **exposed)
    site.sync()
    site.change("web.shop", "5%")
    for ready in (True,) * 3, (False, True, False), (True,) * 8:
        run_pods(site, *ready)
        eventually(lambda: sum(e["ready"] for e in joined_pods(site)) == sum(ready))
        for flags in [], ["--outside"]:
            eventually(lambda: percent_of_joined(site, *flags) == pytest.approx(5, rel=0.05),
                       what=lambda: str(weights(site, *flags)))
    run_pods(site, False)
    for flags in [], ["--outside"]:
        eventually(lambda: set(weights(site, *flags)) == {A, B})


def joined_pods(site):
    service = f"{REGISTRY}/zookeeper/web"
    slices = [json.loads(site.zk.get(f"{service}/{child}")[0]) for child in site.zk.get_children(service)]
    endpoints = [e for s in slices for e in s.get("endpoints", []) + s.get("otherEndpoints", [])]
    return [{"ready": True, **e} for e in endpoints if e["address"].startswith("10.0.0.")]


@pytest.mark.parametrize("back", ["0%", "--reset"])
def test_a_move_by_shares_can_go_back_from_100_percent(site, back):
    expose(site)
    site.sync()
    assert "set a lower share first" in site.change("web.shop", "100%", status=1).stderr
    site.change("web.shop", "50%")
    assert site.weight("web.shop", "100%").returncode == 0
    assert set(weights(site)) == PODS and set(weights(site, "--outside")) == {"192.0.2.1:30080", "192.0.2.2:30080"}
    site.change("web.shop", back)
    assert set(weights(site)) == set(weights(site, "--outside")) == {A, B}


def test_the_annotation_changes_only_the_address_of_readers_without_a_place(site):
    expose(site, nodes=40, address="node-port")
    site.sync()
    _, published = site.publish()
    assert "need --outside" not in site.change("web.shop", 4).stderr
    found = weights(site)
    assert sum(found.values()) == 212 and not PODS & set(found)
    expect(site, {A: 100, B: 100, "192.0.2.1:30080": 6, "192.0.2.2:30080": 6}, "--outside")
    eventually(lambda: published() == {A, B, *PODS})


def test_a_load_balancer_has_the_weight_of_all_pods_even_above_the_limit(site):
    expose(site, kind="LoadBalancer", ingress=["203.0.113.1"])
    site.sync()
    assert "other port number outside" not in site.change("web.shop", 5000).stderr
    expect(site, {A: 66, B: 66, "203.0.113.1:80": 10000}, "--outside")
    rows = [row.split()[:3] for row in site.weight().stdout.splitlines()]
    assert [A, "ready", "100"] in rows and [POD, "ready", "5000"] in rows


def test_outside_readers_get_pods_without_an_outside_address_only_as_a_last_resort(site):
    expose(site, kind="ClusterIP")
    site.sync()
    assert "no outside address: callers without a route" in site.change("web.shop", 5).stderr
    expect(site, {A: 100, B: 100}, "--outside")
    site.change("zone=old", 0)
    expect(site, dict.fromkeys(PODS, 5), "--outside")


def test_on_a_routed_network_outside_readers_get_the_pods_once(site):
    expose(site, kind="ClusterIP", address="pod")
    site.sync()
    assert "outside" not in site.change("web.shop", 5).stderr
    expect(site, {A: 100, B: 100, **dict.fromkeys(PODS, 5)}, "--outside")
    assert len(site.zk.get_children(f"{REGISTRY}/zookeeper/web")) == 5


def test_an_address_that_the_service_lacks_is_no_substitute_for_the_last_instance(site):
    expose(site, kind="ClusterIP", address="load-balancer")
    site.sync()
    assert "no outside address: callers outside Kubernetes" in site.change("web.shop", 5, "--wait=0", status=6).stderr
    assert "last ready instance" in site.change("zone=old", 0, status=1).stderr


def test_a_node_port_is_no_substitute_for_the_last_instance_without_a_pod_that_gets_calls(site):
    expose(site, address="node-port")
    run_pods(site, True)
    site.sync()
    site.change("web.shop", 5)
    site.change("10.0.0.1", 0)
    assert "last ready instance" in site.change("zone=old", 0, status=1).stderr
    site.change("10.0.0.1", "--reset")
    site.change("zone=old", 0)


def test_outside_a_records_omit_node_ports_and_srv_records_have_them(site):
    expose(site)
    for n in 1, 2:
        site.zk.delete(f"/services/web/{n}")
        site.zk.create(f"/services/web/{n}", json.dumps({"address": f"10.1.0.{n}", "port": 8080}).encode())
    site.sync()
    assert "A records of quoll dns --outside omit web.shop" in site.change("web.shop", 100).stderr
    port, name = free_port(), "web.zookeeper.svc.cluster.local"
    with QuollProcess(site.build_dir, "dns", "--zk", site.address, "--outside", f"--dns-listen=127.0.0.1:{port}"):
        records = [record.split() for record in eventually(lambda: dig(port, f"_main._tcp.{name}", "SRV"))]
        targets = {f"{dig(port, target, 'A')[0]}:{number}": int(weight) for _, weight, number, target in records}
        assert set(targets) == {"10.1.0.1:8080", "10.1.0.2:8080", "192.0.2.1:30080", "192.0.2.2:30080"}
        assert targets["192.0.2.1:30080"] / targets["10.1.0.1:8080"] == pytest.approx(1.5, 0.01)
        assert sorted(dig(port, name, "A")) == ["10.1.0.1", "10.1.0.2"]
        site.change("10.1.0.1", 0)
        site.change("10.1.0.2", 0)
        eventually(lambda: sorted(dig(port, name, "A")) == ["10.0.0.1", "10.0.0.2", "10.0.0.3"])


def test_outside_addresses_outlast_a_restart_without_the_api_server_and_follow_the_rule(site, monkeypatch):
    expose(site)
    first = site.sync()
    site.change("web.shop", 2)
    first.end()
    site.sync_without_cluster(monkeypatch)
    site.change("web.shop", 4)
    expect(site, {A: 100, B: 100, "192.0.2.1:30080": 6, "192.0.2.2:30080": 6}, "--outside")


def test_a_port_that_callers_would_lose_is_reported(site):
    site.zk.set("/services/web/1", json.dumps({"address": "10.1.0.1", "port": 80, "sslPort": 443}).encode())
    site.sync()
    done = site.change("web.shop", 0)
    assert "A records omit web.shop while old instances are ready, because it has port 8080, not 80" in done.stderr
    assert "port not served: callers of the port https" in done.stderr


@pytest.mark.parametrize("port, omitted", [(80, True), (8080, False)])
def test_a_records_omit_pods_on_another_port_while_an_old_instance_is_ready(site, port, omitted):
    site.zk.create("/services/pay/1", json.dumps({"address": "10.1.0.1", "port": port}).encode(), makepath=True)
    site.sync()
    site.expect({f"10.1.0.1:{port}": 100}, "pay")
    assert ("other port number" in site.change("web.shop", 100, name="pay").stderr) == omitted
    listen, name = free_port(), "pay.zookeeper.svc.cluster.local"
    with QuollProcess(site.build_dir, "dns", "--zk", site.address, f"--dns-listen=127.0.0.1:{listen}"):
        records = [record.split() for record in eventually(lambda: dig(listen, f"_main._tcp.{name}", "SRV"))]
        assert {f"{dig(listen, target)[0]}:{number}" for *_, number, target in records} == {POD, f"10.1.0.1:{port}"}
        assert sorted(dig(listen, name)) == (["10.1.0.1"] if omitted else ["10.0.0.1", "10.1.0.1"])
        site.change("10.1.0.1", 0, name="pay")
        eventually(lambda: dig(listen, name) == ["10.0.0.1"])


def test_a_port_of_the_service_serves_its_namesake_and_not_the_usual_port(site):
    site.zk.set("/services/web/1", json.dumps({"address": "10.1.0.1", "port": 80, "sslPort": 443}).encode())
    site.api.put("services", {"metadata": {"name": "web", "namespace": "shop"},
                              "spec": {"clusterIP": "10.96.0.9", "ports": [{"name": "https", "port": 443}]}})
    site.api.put("endpointslices", {
        "metadata": {"name": "tls", "namespace": "shop", "labels": {"kubernetes.io/service-name": "web"}},
        "addressType": "IPv4", "ports": [{"name": "https", "port": 443}], "endpoints": [{"addresses": ["10.0.0.2"]}]})
    site.sync()
    assert "port not served: callers of the port main" in site.change("web.shop", 5).stderr
    found = quoll(site.build_dir, "resolve", "--zk", site.address, "web.zookeeper:main", "-o", "plain").stdout
    assert set(found.split()) == {A, B}


def test_the_share_that_curator_and_spring_give_is_reported(site):
    site.sync()
    said = site.change("web.shop", 0).stderr
    assert "any weight above 0 will give the pods up to 33%" in said and "not 100" not in said
    assert "up to 33%" in site.change(A, 100).stderr and not site.change(A, "--reset").stderr
    assert "weights ignored by Curator and Spring Cloud: they give the pods 33%" in site.change("web.shop", 5).stderr
    assert "ignored" not in site.change("web.shop", 100).stderr
    assert "other port number" in site.weight().stderr
    assert "give the pods 33%" in site.change("zone=old", 0).stderr
    for n in 1, 2:
        site.zk.delete(f"/services/web/{n}")
    site.expect({POD: 100})
    site.change("zone=old", "--reset")
    assert not site.weight().stderr
    site.api.delete("services", "shop", "web")
    eventually(lambda: "no pods joined: web.shop" in site.weight().stderr)


def start_sync_of_manifests(site, manifests=TOP / "examples/shop"):
    """Sync lists a Service at once, but takes a new directory of manifests for complete only after 3 s."""
    sync = site.enter_context(QuollProcess(site.build_dir, "sync", "--zk", site.address, "--registrations=curator",
                                           "--manifests", manifests))
    eventually(lambda: site.zk.exists(f"{REGISTRY}/shop/cart") and site.weight().returncode == 0, what=sync.log_tail)


def test_a_join_waits_for_a_sync_that_has_just_started(site):
    start_sync_of_manifests(site)
    assert "127.0.0.2:8080" in site.change("cart.shop", 100).stdout


INVALID_SERVICE = {"apiVersion": "v1", "kind": "Service", "spec": {"clusterIP": "None", "ports": [{"port": 80}]},
                   "metadata": {"name": "bad", "namespace": "shop", "annotations": {"quoll.dev/address": "nonsense"}}}


@pytest.mark.parametrize("other_join_waits", (False, True), ids=("alone", "beside another"))
def test_a_join_fails_if_a_sync_that_has_just_started_cannot_write_the_pods(site, tmp_path, other_join_waits):
    manifests = shutil.copytree(TOP / "examples/shop", tmp_path / "manifests")
    if other_join_waits:
        (manifests / "bad.yaml").write_text(json.dumps(INVALID_SERVICE))
        store_rule_of_0_8_0(site, "bad.shop", 10, True)
    start_sync_of_manifests(site, manifests)
    site.expect({A: 100, B: 100})
    service = f"{REGISTRY}/zookeeper/web"
    closed = [service, *(f"{service}/{child}" for child in site.zk.get_children(service))]
    for path in closed:
        site.zk.set_acls(path, [make_acl("world", "anyone", read=True, admin=True)])
    assert "not applied yet" in site.change("cart.shop", 100, "--wait=8s", status=1).stderr
    findings = site.zk.get(f"{REGISTRY}/.status/web")[0]
    assert b"no complete view of cart.shop" in findings, "the finding outlasts the write of the pods"
    for path in closed:
        site.zk.set_acls(path, OPEN_ACL_UNSAFE)
    assert "127.0.0.2:8080" in site.change("cart.shop", 50).stdout  # a change ends sync's pause after a refused write


def test_a_share_is_reported_only_if_it_differs_by_more_than_two_points(site):
    site.zk.delete("/services/web/2")
    site.sync()
    for pods, reported in (47, True), (48, False), (52, False), (53, True):
        site.change(A, 100 - pods)
        assert ("they give the pods 50%" in site.change("web.shop", pods).stderr) == reported, pods


def test_a_missing_parent_is_not_reported_as_closed(site):
    site.sync()
    done = site.change("web.shop", 0, "--port=8080", name="pay")
    assert "permission" not in done.stderr, done.stderr
    assert not site.zk.exists("/services/pay")


@pytest.mark.parametrize("flags, status", [(["--protect=false", OWNER], 6), ([SYNC], 6), ([OWNER], 0)])
def test_a_join_fails_while_a_closed_tree_lacks_its_pods(site, flags, status):
    site.zk.set_acls("/services/web", [make_digest_acl("owner", "a", all=True), make_acl("world", "anyone", read=True)])
    site.sync(*flags)
    site.change("web.shop", 0, OWNER, SYNC)
    said = site.change("web.shop", 5, OWNER, SYNC, "--wait=0", status=status).stderr
    assert ("pods not registered" in said) == (status == 6)
    assert len(site.zk.get_children("/services/web")) == (2 if status else 3)


def test_a_joined_pod_can_take_itself_out_of_service(site):
    site.sync()
    site.change("web.shop", 5)
    site.zk.create("/services/web/pod", json.dumps({"address": "10.0.0.1", "port": 8080, "enabled": False}).encode())
    expect(site, {A: 100, B: 100})
    site.zk.set("/services/web/pod", json.dumps({"address": "10.0.0.1", "port": 8080}).encode())
    expect(site, {A: 100, B: 100, POD: 5})


def start_program(site, *flags):
    """Registers the pod, as a program with version=7 that has moved into it."""
    return Program(site, [site.build_dir / "quoll", "member", "--zk", site.address, "/services/web", "--id=pod",
                          "--address=10.0.0.1", "--port=8080", "--label=version=7", *flags], None)


def pod_state(site):
    """The state, the weight, the rule and the labels."""
    return next((row.split()[1:3] + row.split()[4:] for row in site.weight().stdout.splitlines()
                 if row.startswith(POD)), None)


def expect_pod(site, *wanted):
    eventually(lambda: pod_state(site) == list(wanted), what=lambda: str(pod_state(site)))


def close_tree(site, is_closed):
    """Returns the flags of a client that may write it."""
    if not is_closed:
        return ()
    site.zk.add_auth("digest", "owner:a")
    for path in "/services", "/services/web":
        site.zk.set_acls(path, [make_digest_acl("owner", "a", all=True), make_acl("world", "anyone", read=True)])
    return OWNER,


@pytest.mark.parametrize("is_closed", [False, True], ids=["open", "closed"])
def test_a_pod_keeps_the_labels_of_a_program_that_has_withdrawn_or_stopped(site, is_closed):
    auth = close_tree(site, is_closed)
    program = start_program(site, *auth)
    sync = site.sync(*auth)
    site.change("web.shop", 100, *auth)
    expect_pod(site, "ready", "100", "web.shop", "version=7")
    site.change("version=7", 0, *auth)
    for step in (lambda: None), program.stop:
        step()
        for _ in "before", "after a restart":
            site.change(B, 100, *auth)
            assert pod_state(site) == ["drained", "0", "version=7", "version=7"]
            assert sorted(site.zk.get_children("/services/web")) == ["1", "2"]
            sync.end()
            sync = site.sync(*auth)
    site.change("version=7", "--reset", *auth)
    assert pod_state(site) == ["ready", "100", "web.shop", "version=7"]


@pytest.mark.parametrize("is_closed", [False, True], ids=["open", "closed"])
def test_a_pod_gets_no_calls_while_its_program_fails(site, tmp_path, is_closed):
    auth, well = close_tree(site, is_closed), tmp_path / "well"
    well.touch()
    start_program(site, *auth, f"--check=test -e '{well}'")
    sync = site.sync(*auth)
    site.change("web.shop", 100, *auth)
    expect_pod(site, "ready", "100", "web.shop", "version=7")
    well.unlink()
    expect_pod(site, "not-ready", "100", "web.shop", "version=7")
    sync.end()
    site.sync(*auth)
    site.change(B, 100, *auth)
    assert pod_state(site) == ["not-ready", "100", "web.shop", "version=7"]
    assert sorted(site.zk.get_children("/services/web")) == ["1", "2"]
    well.touch()
    expect_pod(site, "ready", "100", "web.shop", "version=7")


@pytest.mark.parametrize("is_closed", [False, True], ids=["open", "closed"])
@pytest.mark.parametrize("is_listed", [False, True], ids=["listed-later", "listed-first"])
def test_a_fresh_pod_does_not_escape_the_rule_for_the_label_of_its_program(site, is_closed, is_listed):
    auth = close_tree(site, is_closed)
    run_pods(site, *[False] * is_listed)
    site.sync(*auth)
    site.change("web.shop", 100, *auth, status=0 if is_listed else 1)
    site.change("version=7", 0, "--force", *auth)
    start_program(site, *auth).says("/services/web/pod")
    site.change(B, 100, *auth)
    run_pods(site, True)
    expect_pod(site, "drained", "0", "version=7", "version=7")
    site.change(B, 100, *auth)
    assert pod_state(site)[0] == "drained"
    assert not any("@joined" in name for name in site.zk.get_children("/services/web"))


def test_a_program_that_registers_a_node_port_remains_for_all_readers(site):
    expose(site)
    site.zk.set("/services/web/2", json.dumps({"address": "192.0.2.2", "port": 30080}).encode())
    site.sync()
    site.change("web.shop", 0)
    for flags in [], ["--outside"]:
        expect(site, {A: 100, "192.0.2.2:30080": 100}, *flags)
    site.change("web.shop", 5)
    expect(site, {A: 100, "192.0.2.1:30080": 15, "192.0.2.2:30080": 100}, "--outside")


def test_a_rule_that_a_node_port_defeats_is_reported(site):
    expose(site)
    site.sync()
    site.change("web.shop", 5)
    assert "still reach the pod 10.0.0.3:8080" in site.change("10.0.0.3", 0, status=6).stderr
    said = site.change("192.0.2.1", 0).stderr + site.change("10.0.0.3", "--reset").stderr
    assert "no outside address gets calls" not in said
    assert "no outside address gets calls" in site.change("192.0.2.2", 0, "--wait=0", status=6).stderr


@pytest.mark.parametrize("details, reported", [
    ({"payload": {"@class": "com.example.Details"}}, True), ({"uriSpec": {"parts": [{}] * 6}}, True),
    ({"payload": {"@class": SPRING}, "uriSpec": {"parts": [{}] * 5}}, False), ({"payload": None}, False)])
def test_details_that_the_instances_of_pods_lack_are_reported(site, details, reported):
    site.zk.set("/services/web/2", json.dumps({"address": "10.1.0.2", "port": 80, **details}).encode())
    site.sync()
    assert ("not copied" in site.change("web.shop", 0).stderr) == reported


def test_a_second_tree_that_gets_no_pods_is_reported(site):
    site.sync("--registrations=curator=/us")
    assert "second tree" not in site.change("web.shop", 5).stderr
    site.zk.create("/us/web/1", json.dumps({"address": "10.1.0.3", "port": 80}).encode(), makepath=True)
    site.expect({A: 100, B: 100, "10.1.0.3:80": 100, POD: 5})
    assert "only to /services/web, so callers that read /us/web" in site.change(
        "web.shop", 5, "--wait=0", status=6).stderr


@pytest.mark.parametrize("parameter", ["", "&weight=100"])
def test_dubbo_gives_joined_pods_their_share_without_a_warning(site, parameter):
    site.zk.delete("/services", recursive=True)
    for n, more in (1, "&weight=100"), (2, parameter):
        url = urllib.parse.quote(f"dubbo://10.1.0.{n}:8080/a.Api?application=web&interface=a.Api{more}", safe="")
        site.zk.create(f"/dubbo/a.Api/providers/{url}", makepath=True)
    site.start("sync", site.api, "--registrations=dubbo")
    eventually(lambda: site.weight().returncode == 0 and site.zk.exists(f"{REGISTRY}/shop/web"))
    assert "annotation quoll.dev/dubbo" in site.change("web.shop", 5, "--wait=0", status=6).stderr
    site.api.put_service("shop", "web", annotations={"quoll.dev/dubbo": "a.Api"})
    assert not site.change("web.shop", 6).stderr and not site.change("10.1.0.1", 0).stderr
    assert "Dubbo" not in site.change("web.shop", 0).stderr


@pytest.mark.parametrize("formats", ["nerve", "curator,nerve"])
def test_a_nested_name_is_created_again_in_the_tree_that_sync_reads(site, formats):
    site.start("sync", site.api, f"--registrations={formats}")
    eventually(lambda: site.zk.exists(f"{REGISTRY}/shop/web"))
    site.change("web.shop", 100, "--port=8080", name="pay/services")
    assert len(site.zk.get_children("/nerve/services/pay/services")) == 1
    assert not site.zk.exists("/services/pay")


def test_a_mapping_to_the_port_of_an_old_instance_outlasts_it(site):
    site.zk.set("/services/web/2", json.dumps({"address": "10.1.0.2", "port": 81}).encode())
    with socket.create_server(("127.0.0.1", 0)) as pod:
        site.api.put("endpointslices", {
            "metadata": {"name": f"web-{site.api.port}", "namespace": "shop",
                         "labels": {"kubernetes.io/service-name": "web"}},
            "addressType": "IPv4", "ports": [{"name": "http", "port": pod.getsockname()[1]}],
            "endpoints": [{"addresses": ["127.0.0.1"]}]})
        site.sync()
        site.change("web.shop", 5)
        for n in 1, 2:
            site.zk.delete(f"/services/web/{n}")
        expect(site, {f"127.0.0.1:{pod.getsockname()[1]}": 5})
        site.change("web.shop", 6)
        for number, status in (80, 0), (81, 0), (8, 4), (1, 4):
            done = quoll(site.build_dir, "resolve", "--zk", site.address, f"web.zookeeper:{number}", check=False)
            assert done.returncode == status, number
        local = free_port()
        with Proxy(site.build_dir, site.address, f"{local}=web.zookeeper:81") as proxy:
            proxy.knows("127.0.0.1")
            pod.settimeout(30)
            with socket.create_connection(("127.0.0.1", local)):
                pod.accept()[0].close()


@pytest.mark.parametrize("registered, name", [("pay", "pay"), ("PayService", "payservice")])
def test_a_lost_name_is_created_again_from_its_pods(site, registered, name):
    site.sync()
    assert "add --port" in site.change("web.shop", 100, name=registered, status=4).stderr
    for _ in range(2):
        assert not site.change("web.shop", 100, "--port=8080", "--port=8001", name=registered).stderr
    expect(site, {POD: 100}, name=name)
    assert quoll(site.build_dir, "resolve", "--zk", site.address, f"{name}.zookeeper:8001").stdout
    instance, = site.zk.get_children(f"/services/{registered}")
    assert json.loads(site.zk.get(f"/services/{registered}/{instance}")[0])["address"] == "10.0.0.1"
    assert "cannot change the ports" in site.change("web.shop", 7, "--port=9000", name=registered, status=2).stderr
    assert weights(site, name=name) == {POD: 100}


def test_a_name_that_sync_does_not_create_leaves_no_rule(site):
    site.sync()
    for name, target, port, status in [("web.typo", "web.shop", 80, 4), ("web.shop", "web.shop", 80, 4),
                                       ("pay.zookeeper", "web.shpo", 80, 4), ("pay.zookeeper", "web.shop", "A=1", 2),
                                       ("pay.zookeeper", "web.shop", 0, 2), ("web.zookeeper", "web.shop", "a=1", 2)]:
        done = quoll(site.build_dir, "weight", "--zk", site.address, name, target, 5, f"--port={port}", check=False,
                     env=NO_CACHE_WAIT)
        assert done.returncode == status, done.stderr
        assert not site.zk.exists(f"{REGISTRY}/.weights") or not site.zk.get_children(f"{REGISTRY}/.weights")
    assert site.zk.exists(f"{REGISTRY}/zookeeper/web").pzxid < site.zk.exists(f"{REGISTRY}/.weights").czxid
    site.change("--port=80", status=2)


def test_an_instance_changes_no_other_weight(site):
    site.sync()
    site.change("web.shop", 5)
    register_spring(site, 3, weight="1")
    site.expect({A: 100, B: 100, "10.1.0.3:80": 100, POD: 5})
    register_spring(site, 4, weight="200")
    site.expect({A: 50, B: 50, "10.1.0.3:80": 50, "10.1.0.4:80": 10000, POD: 2})
    done = site.change("web.shop", 8, status=6)
    assert [row.split()[2] for row in done.stdout.splitlines()[1:]] == ["8", "100", "100", "100", "20000"]
    assert "weights ignored by Spring Cloud's callers" in done.stderr


def test_spring_weights_count_100_times_and_change_no_rule(site):
    register_spring(site, 3, weight="3")
    site.sync()
    site.expect({A: 100, B: 100, "10.1.0.3:80": 300})
    assert not site.change(A, 4).stderr
    site.change("web.shop", 2, status=6)
    site.expect({A: 4, B: 100, "10.1.0.3:80": 300, POD: 2})
    site.zk.delete("/services/web/3")
    site.expect({A: 4, B: 100, POD: 2})
    site.zk.set("/services/web/2", json.dumps({"address": "10.1.0.2", "port": 80, "metadata": {"weight": 5}}).encode())
    site.expect({A: 4, B: 5, POD: 2})


def weigh_with_spring(site):
    for n, weight in (1, "95"), (2, "5"):
        site.zk.delete(f"/services/web/{n}")
        register_spring(site, n, weight=weight)


def restart_sync(site, unusable):
    """A third instance shows when the new sync has written the name."""
    for n in unusable:
        site.zk.set(f"/services/web/{n}", b"{")
    register_spring(site, 3)
    site.start("sync", site.api, "--registrations=curator")


def test_a_held_endpoint_that_0_9_0_stored_on_the_scale_of_spring_keeps_its_share(site):
    weigh_with_spring(site)
    sync = site.sync()
    site.expect({A: 9500, B: 500})
    sync.end()
    for name in site.zk.get_children(f"{REGISTRY}/zookeeper/web"):
        stored = json.loads(site.zk.get(f"{REGISTRY}/zookeeper/web/{name}")[0])
        about = stored["endpoints"][0]["registration"]
        about.update(weight=about["weight"] // 100, ownScale=True)
        site.zk.set(f"{REGISTRY}/zookeeper/web/{name}", json.dumps(stored).encode())
    site.expect({A: 95, B: 5})
    restart_sync(site, [1])
    site.expect({A: 9500, B: 500, "10.1.0.3:80": 100})


@pytest.mark.parametrize("is_converted", [True, False], ids=["converted", "unconverted"])
def test_a_rule_of_0_8_0_keeps_its_share_beside_held_endpoints(site, is_converted):
    weigh_with_spring(site)
    store_rule_of_0_8_0(site, B, 50, False)
    old_record = site.zk.get(RECORD)[0]
    sync = site.sync()
    site.expect({A: 9500, B: 5000})
    eventually(lambda: site.zk.exists(RECORD).version == 1)
    sync.end()
    if not is_converted:
        site.zk.set(RECORD, old_record)
    restart_sync(site, [1, 2])
    site.expect({A: 9500, B: 5000, "10.1.0.3:80": 100})


def test_a_new_rule_has_the_same_scale_if_all_instances_register_weight_1(site):
    for n in 1, 2:
        site.zk.delete(f"/services/web/{n}")
        register_spring(site, n, weight="1")
    site.sync()
    assert "90.0%" in site.change(A, 900, status=6).stdout
    register_spring(site, 3)
    site.expect({A: 900, B: 100, "10.1.0.3:80": 100})


def test_a_join_keeps_its_share_when_its_record_is_unreadable(site):
    weigh_with_spring(site)
    sync = site.sync()
    site.change("web.shop", 20000, status=6)
    site.zk.set("/services/web/2", json.dumps({"address": "10.1.0.2", "port": 80, "metadata": {"weight": 50}}).encode())
    site.expect({A: 4750, B: 25, POD: 10000})
    site.zk.set(RECORD, b"{")
    sync.end()
    restart_sync(site, [])
    site.expect({A: 4750, B: 25, "10.1.0.3:80": 50, POD: 10000})


def test_a_rule_of_0_8_0_is_converted_and_stored_once(site):
    register_spring(site, 3, weight="1")
    store_rule_of_0_8_0(site, A, 2, False)
    sync = site.sync()
    site.expect({A: 200, B: 100, "10.1.0.3:80": 100})
    eventually(lambda: site.zk.exists(RECORD).version == 1)
    rule, = json.loads(site.zk.get(RECORD)[0])["rules"]
    assert (rule["weight"], rule["unit"], rule["by"]) == (200, 1, "a@b (v2)")
    site.zk.delete("/services/web/3")  # the scale depended on it
    site.expect({A: 200, B: 100})
    sync.end()
    restart_sync(site, [])
    site.expect({A: 200, B: 100, "10.1.0.3:80": 100})
    assert site.zk.exists(RECORD).version == 1 and not site.weight().stderr


def test_a_rule_of_0_8_0_is_not_stored_while_the_registration_that_shows_its_scale_is_unusable(site):
    site.zk.create("/services/web/3", b"{")
    store_rule_of_0_8_0(site, A, 2, False)
    site.sync()
    site.expect({A: 2, B: 100})
    site.change(B, 100)
    site.zk.set("/services/web/3", json.dumps({"address": "10.1.0.3", "port": 80, "payload": {
        "@class": SPRING, "metadata": {"weight": "1"}}}).encode())
    site.expect({A: 200, B: 100, "10.1.0.3:80": 100})


def test_a_join_of_0_8_0_acts_as_a_new_one(site):
    expose(site, nodes=2, address="node-port")
    store_rule_of_0_8_0(site, "web.shop", 2, True)
    site.sync()
    _, published = site.publish()
    for flags in [], ["--outside"]:
        expect(site, {A: 100, B: 100, "192.0.2.1:30080": 3, "192.0.2.2:30080": 3}, *flags)
    eventually(lambda: published() == {A, B, *PODS})
    eventually(lambda: len(site.zk.get_children("/services/web")) == 4)


def test_the_programs_of_the_last_release_work_beside_a_new_join(site):
    old = built(LAST_RELEASE) / "build"
    expose(site)
    sync = site.sync()
    site.change("web.shop", 6)
    site.build_dir = old
    _, published = site.publish()
    site.change(A, 50)
    for _ in "with the current sync", "with the old one":
        expect(site, {A: 50, B: 100, **dict.fromkeys(PODS, 6)})
        expect(site, {A: 50, B: 100, "192.0.2.1:30080": 9, "192.0.2.2:30080": 9}, "--outside")
        eventually(lambda: published() == {A, B, *PODS})
        sync.end()
        sync = site.sync()
        eventually(lambda: sync.metric("quoll_sync_in_step") == 1, what=sync.log_tail)
