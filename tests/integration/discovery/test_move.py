"""A Service joins a registered name: the address that each reader gets, and what quoll weight says about it."""
import json
import socket
import urllib.parse

import pytest
from kazoo.security import make_acl, make_digest_acl

from compat.freeze import built
from harness.either import server_of_each_kind
from harness.proxying import Proxy
from harness.quollproc import QuollProcess, dig, quoll
from harness.zkserver import eventually, free_port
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
    said = site.weight("web.shop", 6).stderr
    assert "need --outside" in said and "no outside address" not in said
    for flags in ["--outside"], ["--outside", "--endpoints"]:
        expect(site, {A: 100, B: 100, "192.0.2.1:30080": 9, "192.0.2.2:30080": 9}, *flags)
    expect(site, {A: 100, B: 100, **dict.fromkeys(PODS, 6)})
    eventually(lambda: published() == {A, B, *PODS})
    listing = site.weight()
    assert "192.0.2" not in listing.stdout and "need --outside" not in listing.stderr

    run_pods(site, False, True, False)
    expect(site, {A: 100, B: 100, "192.0.2.1:30080": 6}, "--outside")
    site.weight("web.shop", 0)
    expect(site, {A: 100, B: 100}, "--outside")


def test_the_annotation_changes_only_the_address_of_readers_without_a_place(site):
    expose(site, nodes=40, address="node-port")
    site.sync()
    _, published = site.publish()
    assert "need --outside" not in site.weight("web.shop", 4).stderr
    found = weights(site)
    assert sum(found.values()) == 212 and not PODS & set(found)
    expect(site, {A: 100, B: 100, "192.0.2.1:30080": 6, "192.0.2.2:30080": 6}, "--outside")
    eventually(lambda: published() == {A, B, *PODS})


def test_a_load_balancer_has_the_weight_of_all_pods_even_above_the_limit(site):
    expose(site, kind="LoadBalancer", ingress=["203.0.113.1"])
    site.sync()
    assert "other port number outside" not in site.weight("web.shop", 5000).stderr
    expect(site, {A: 66, B: 66, "203.0.113.1:80": 10000}, "--outside")
    rows = [row.split()[:3] for row in site.weight().stdout.splitlines()]
    assert [A, "ready", "100"] in rows and [POD, "ready", "5000"] in rows


def test_outside_readers_get_pods_without_an_outside_address_only_as_a_last_resort(site):
    expose(site, kind="ClusterIP")
    site.sync()
    assert "no outside address: callers without a route" in site.weight("web.shop", 5).stderr
    expect(site, {A: 100, B: 100}, "--outside")
    site.weight("zone=old", 0)
    expect(site, dict.fromkeys(PODS, 5), "--outside")


def test_on_a_routed_network_outside_readers_get_the_pods_once(site):
    expose(site, kind="ClusterIP", address="pod")
    site.sync()
    assert "outside" not in site.weight("web.shop", 5).stderr
    expect(site, {A: 100, B: 100, **dict.fromkeys(PODS, 5)}, "--outside")
    assert len(site.zk.get_children(f"{REGISTRY}/zookeeper/web")) == 5


def test_an_address_that_the_service_lacks_is_no_substitute_for_the_last_instance(site):
    expose(site, kind="ClusterIP", address="load-balancer")
    site.sync()
    assert "no outside address: callers outside Kubernetes" in site.weight("web.shop", 5).stderr
    assert "last ready instance" in site.weight("zone=old", 0).stderr


def test_a_node_port_is_no_substitute_for_the_last_instance_without_a_pod_that_gets_calls(site):
    expose(site, address="node-port")
    run_pods(site, True)
    site.sync()
    site.weight("web.shop", 5)
    site.weight("10.0.0.1", 0)
    assert "last ready instance" in site.weight("zone=old", 0).stderr
    site.weight("10.0.0.1", "--reset")
    assert site.weight("zone=old", 0).returncode == 0


def test_outside_a_records_omit_node_ports_and_srv_records_have_them(site):
    expose(site)
    for n in 1, 2:
        site.zk.delete(f"/services/web/{n}")
        site.zk.create(f"/services/web/{n}", json.dumps({"address": f"10.1.0.{n}", "port": 8080}).encode())
    site.sync()
    assert "A records of quoll dns --outside omit web.shop" in site.weight("web.shop", 100).stderr
    port, name = free_port(), "web.zookeeper.svc.cluster.local"
    with QuollProcess(site.build_dir, "dns", "--zk", site.address, "--outside", f"--dns-listen=127.0.0.1:{port}"):
        records = [record.split() for record in eventually(lambda: dig(port, f"_main._tcp.{name}", "SRV"))]
        targets = {f"{dig(port, target, 'A')[0]}:{number}": int(weight) for _, weight, number, target in records}
        assert set(targets) == {"10.1.0.1:8080", "10.1.0.2:8080", "192.0.2.1:30080", "192.0.2.2:30080"}
        assert targets["192.0.2.1:30080"] / targets["10.1.0.1:8080"] == pytest.approx(1.5, 0.01)
        assert sorted(dig(port, name, "A")) == ["10.1.0.1", "10.1.0.2"]
        site.weight("10.1.0.1", 0)
        site.weight("10.1.0.2", 0)
        eventually(lambda: sorted(dig(port, name, "A")) == ["10.0.0.1", "10.0.0.2", "10.0.0.3"])


def test_outside_addresses_outlast_a_restart_without_the_api_server_and_follow_the_rule(site, monkeypatch):
    expose(site)
    first = site.sync()
    site.weight("web.shop", 2)
    first.end()
    site.sync_without_cluster(monkeypatch)
    site.weight("web.shop", 4)
    expect(site, {A: 100, B: 100, "192.0.2.1:30080": 6, "192.0.2.2:30080": 6}, "--outside")


def test_a_port_that_callers_would_lose_is_reported(site):
    site.zk.set("/services/web/1", json.dumps({"address": "10.1.0.1", "port": 80, "sslPort": 443}).encode())
    site.sync()
    done = site.weight("web.shop", 0)
    assert done.returncode == 0
    assert "use port 80 and would lose calls, because the addresses of web.shop have port 8080" in done.stderr
    assert "port not served: callers of the port https" in done.stderr


@pytest.mark.parametrize("port, reported", [(80, True), (8080, False)])
def test_another_port_is_reported_before_sync_applies_the_join(site, port, reported):
    site.zk.create("/services/pay/1", json.dumps({"address": "10.1.0.1", "port": port}).encode(), makepath=True)
    sync = site.sync()
    site.expect({f"10.1.0.1:{port}": 100}, "pay")
    sync.end()
    assert ("other port number" in site.weight("web.shop", 5, name="pay").stderr) == reported


def test_a_port_of_the_service_serves_its_namesake_and_not_the_usual_port(site):
    site.zk.set("/services/web/1", json.dumps({"address": "10.1.0.1", "port": 80, "sslPort": 443}).encode())
    site.api.put("services", {"metadata": {"name": "web", "namespace": "shop"},
                              "spec": {"clusterIP": "10.96.0.9", "ports": [{"name": "https", "port": 443}]}})
    site.api.put("endpointslices", {
        "metadata": {"name": "tls", "namespace": "shop", "labels": {"kubernetes.io/service-name": "web"}},
        "addressType": "IPv4", "ports": [{"name": "https", "port": 443}], "endpoints": [{"addresses": ["10.0.0.2"]}]})
    site.sync()
    assert "port not served: callers of the port main" in site.weight("web.shop", 5).stderr
    found = quoll(site.build_dir, "resolve", "--zk", site.address, "web.zookeeper:main", "-o", "plain").stdout
    assert set(found.split()) == {A, B}


def test_the_share_that_curator_and_spring_give_is_reported(site):
    site.sync()
    said = site.weight("web.shop", 0).stderr
    assert "any weight above 0 will give the pods up to 33%" in said and "not 100" not in said
    assert not site.weight(A, 100).stderr + site.weight(A, "--reset").stderr
    assert "weights ignored by Curator and Spring Cloud: they give the pods 33%" in site.weight("web.shop", 5).stderr
    assert "ignored" not in site.weight("web.shop", 100).stderr
    assert "other port number" in site.weight().stderr
    assert "give the pods 33%" in site.weight("zone=old", 0).stderr
    for n in 1, 2:
        site.zk.delete(f"/services/web/{n}")
    site.expect({POD: 100})
    assert not site.weight().stderr
    site.api.delete("services", "shop", "web")
    eventually(lambda: "no pods joined: web.shop" in site.weight().stderr)


def test_a_share_is_reported_only_if_it_differs_by_more_than_two_points(site):
    site.zk.delete("/services/web/2")
    site.sync()
    for pods, reported in (47, True), (48, False), (52, False), (53, True):
        site.weight(A, 100 - pods)
        assert ("they give the pods 50%" in site.weight("web.shop", pods).stderr) == reported, pods


def test_a_missing_parent_is_not_reported_as_closed(site):
    site.sync()
    done = site.weight("web.shop", 0, "--port=8080", name="pay")
    assert done.returncode == 0 and "permission" not in done.stderr, done.stderr
    assert not site.zk.exists("/services/pay")


@pytest.mark.parametrize("flags, remedy", [
    (["--protect=false", OWNER], "protects the registry"), ([SYNC], "let the identity of sync"), ([OWNER], None)])
def test_a_closed_tree_is_reported_at_weight_0(site, flags, remedy):
    site.zk.set_acls("/services/web", [make_digest_acl("owner", "a", all=True), make_acl("world", "anyone", read=True)])
    site.sync(*flags)
    said = site.weight("web.shop", 0, OWNER, SYNC).stderr
    assert remedy in said if remedy else "permission" not in said
    assert ("pods not registered" in site.weight("web.shop", 5, OWNER, SYNC).stderr) == bool(remedy)


def test_a_joined_pod_can_take_itself_out_of_service(site):
    site.sync()
    site.weight("web.shop", 5)
    site.zk.create("/services/web/pod", json.dumps({"address": "10.0.0.1", "port": 8080, "enabled": False}).encode())
    expect(site, {A: 100, B: 100})
    site.zk.set("/services/web/pod", json.dumps({"address": "10.0.0.1", "port": 8080}).encode())
    expect(site, {A: 100, B: 100, POD: 5})


def test_a_pod_of_a_join_of_0_8_0_stays_ready_although_it_is_out_of_service(site):
    site.zk.create("/services/web/pod", json.dumps({"address": "10.0.0.1", "port": 8080, "enabled": False}).encode())
    store_rule_of_0_8_0(site, "web.shop", 5, True)
    site.sync()
    expect(site, {A: 100, B: 100, POD: 5})


def test_a_program_that_registers_a_node_port_remains_for_all_readers(site):
    expose(site)
    site.zk.set("/services/web/2", json.dumps({"address": "192.0.2.2", "port": 30080}).encode())
    site.sync()
    site.weight("web.shop", 0)
    for flags in [], ["--outside"]:
        expect(site, {A: 100, "192.0.2.2:30080": 100}, *flags)
    site.weight("web.shop", 5)
    expect(site, {A: 100, "192.0.2.1:30080": 15, "192.0.2.2:30080": 100}, "--outside")


def test_a_rule_that_a_node_port_defeats_is_reported(site):
    expose(site)
    site.sync()
    assert "rule not in effect" not in site.weight("web.shop", 5).stderr
    assert "still send calls to the pods that 10.0.0.3 matches" in site.weight("10.0.0.3", 0).stderr
    said = site.weight("192.0.2.1", 0).stderr + site.weight("10.0.0.3", "--reset").stderr
    assert "no outside address gets calls" not in said and said.count("rule not in effect") == 1
    assert "no outside address gets calls" in site.weight("192.0.2.2", 0).stderr


@pytest.mark.parametrize("details, reported", [
    ({"payload": {"@class": "com.example.Details"}}, True), ({"uriSpec": {"parts": [{}] * 6}}, True),
    ({"payload": {"@class": SPRING}, "uriSpec": {"parts": [{}] * 5}}, False), ({"payload": None}, False)])
def test_details_that_the_instances_of_pods_lack_are_reported(site, details, reported):
    site.zk.set("/services/web/2", json.dumps({"address": "10.1.0.2", "port": 80, **details}).encode())
    site.sync()
    assert ("not copied" in site.weight("web.shop", 0).stderr) == reported


def test_a_second_tree_that_gets_no_pods_is_reported(site):
    site.sync("--registrations=curator=/us")
    assert "second tree" not in site.weight("web.shop", 5).stderr
    site.zk.create("/us/web/1", json.dumps({"address": "10.1.0.3", "port": 80}).encode(), makepath=True)
    site.expect({A: 100, B: 100, "10.1.0.3:80": 100, POD: 5})
    assert "only to /services/web, so callers that read /us/web" in site.weight("web.shop", 5).stderr


@pytest.mark.parametrize("parameter", ["", "&weight=100"])
def test_dubbo_gives_joined_pods_their_share_without_a_warning(site, parameter):
    site.zk.delete("/services", recursive=True)
    for n, more in (1, "&weight=100"), (2, parameter):
        url = urllib.parse.quote(f"dubbo://10.1.0.{n}:8080/a.Api?application=web&interface=a.Api{more}", safe="")
        site.zk.create(f"/dubbo/a.Api/providers/{url}", makepath=True)
    site.start("sync", site.api, "--registrations=dubbo")
    eventually(lambda: site.weight().returncode == 0 and site.zk.exists(f"{REGISTRY}/shop/web"))
    assert "annotate the Service with quoll.dev/dubbo=a.Api" in site.weight("web.shop", 5).stderr
    site.api.put_service("shop", "web", annotations={"quoll.dev/dubbo": "a.Api"})
    assert not site.weight("web.shop", 6).stderr and not site.weight("10.1.0.1", 0).stderr
    assert "Dubbo" not in site.weight("web.shop", 0).stderr


def test_a_nested_name_is_created_again_in_the_tree_that_sync_reads(site):
    site.start("sync", site.api, "--registrations=nerve")
    eventually(lambda: site.zk.exists(f"{REGISTRY}/shop/web"))
    done = site.weight("web.shop", 100, "--port=8080", name="pay/services")
    assert done.returncode == 0 and "pods not found in /services/pay/services" in done.stderr
    assert len(site.zk.get_children("/nerve/services/pay/services")) == 1


def test_a_mapping_to_the_port_of_an_old_instance_outlasts_it(site):
    site.zk.set("/services/web/2", json.dumps({"address": "10.1.0.2", "port": 81}).encode())
    with socket.create_server(("127.0.0.1", 0)) as pod:
        site.api.put("endpointslices", {
            "metadata": {"name": f"web-{site.api.port}", "namespace": "shop",
                         "labels": {"kubernetes.io/service-name": "web"}},
            "addressType": "IPv4", "ports": [{"name": "http", "port": pod.getsockname()[1]}],
            "endpoints": [{"addresses": ["127.0.0.1"]}]})
        site.sync()
        site.weight("web.shop", 5)
        for n in 1, 2:
            site.zk.delete(f"/services/web/{n}")
        expect(site, {f"127.0.0.1:{pod.getsockname()[1]}": 5})
        site.weight("web.shop", 6)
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
    refused = site.weight("web.shop", 100, name=registered)
    assert refused.returncode == 4 and "add --port" in refused.stderr
    for _ in range(2):
        done = site.weight("web.shop", 100, "--port=8080", "--port=8001", name=registered)
        assert (done.returncode, done.stderr) == (0, "")
    expect(site, {POD: 100}, name=name)
    assert quoll(site.build_dir, "resolve", "--zk", site.address, f"{name}.zookeeper:8001").stdout
    instance, = site.zk.get_children(f"/services/{registered}")
    assert json.loads(site.zk.get(f"/services/{registered}/{instance}")[0])["address"] == "10.0.0.1"
    assert "ports not changed" in site.weight("web.shop", 7, "--port=9000", name=registered).stderr
    expect(site, {POD: 7}, name=name)


def test_a_name_that_sync_does_not_create_leaves_no_rule(site):
    site.sync()
    for name, target, port, status in [("web.typo", "web.shop", 80, 4), ("web.shop", "web.shop", 80, 4),
                                       ("pay.zookeeper", "web.shpo", 80, 4), ("pay.zookeeper", "web.shop", "A=1", 2),
                                       ("pay.zookeeper", "web.shop", 0, 2), ("web.zookeeper", "web.shop", "a=1", 2)]:
        done = quoll(site.build_dir, "weight", "--zk", site.address, name, target, 5, f"--port={port}", check=False)
        assert done.returncode == status, done.stderr
        assert not site.zk.exists(f"{REGISTRY}/.weights") or not site.zk.get_children(f"{REGISTRY}/.weights")
    assert site.zk.exists(f"{REGISTRY}/zookeeper/web").pzxid < site.zk.exists(f"{REGISTRY}/.weights").czxid
    assert site.weight("--port=80").returncode == 2


def test_an_instance_changes_no_other_weight(site):
    site.sync()
    site.weight("web.shop", 5)
    register_spring(site, 3, weight="1")
    site.expect({A: 100, B: 100, "10.1.0.3:80": 100, POD: 5})
    register_spring(site, 4, weight="200")
    site.expect({A: 50, B: 50, "10.1.0.3:80": 50, "10.1.0.4:80": 10000, POD: 2})
    done = site.weight("web.shop", 8)
    assert [row.split()[2] for row in done.stdout.splitlines()[1:]] == ["8", "100", "100", "100", "20000"]
    assert "no running sync" not in done.stderr


def test_a_name_with_spring_weights_keeps_their_scale_and_its_rules_keep_their_shares(site):
    register_spring(site, 3, weight="3")
    site.sync()
    site.expect({A: 1, B: 1, "10.1.0.3:80": 3})
    assert not site.weight(A, 4).stderr
    assert "no running sync" not in site.weight("web.shop", 2).stderr
    site.expect({A: 4, B: 1, "10.1.0.3:80": 3, POD: 2})
    site.zk.delete("/services/web/3")
    site.expect({A: 4, B: 1, POD: 2})
    site.zk.set("/services/web/2", json.dumps({"address": "10.1.0.2", "port": 80, "metadata": {"weight": 5}}).encode())
    site.expect({A: 400, B: 5, POD: 200})
    assert f"the weight 4 of {A} counts as 400" in site.weight().stderr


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


def test_a_held_endpoint_of_0_8_0_keeps_its_spring_weight(site):
    weigh_with_spring(site)
    sync = site.sync()
    site.expect({A: 95, B: 5})
    sync.end()
    for name in site.zk.get_children(f"{REGISTRY}/zookeeper/web"):
        path = f"{REGISTRY}/zookeeper/web/{name}"
        site.zk.set(path, site.zk.get(path)[0].replace(b'"ownScale":true,', b""))
    restart_sync(site, [1])
    site.expect({A: 95, B: 5, "10.1.0.3:80": 1})


def test_held_endpoints_keep_their_scale_and_that_of_a_rule_of_0_8_0(site):
    weigh_with_spring(site)
    store_rule_of_0_8_0(site, B, 50, False)
    sync = site.sync()
    site.expect({A: 95, B: 50})
    sync.end()
    restart_sync(site, [1, 2])
    site.expect({A: 95, B: 50, "10.1.0.3:80": 1})


def test_a_name_whose_instances_all_register_weight_1_keeps_that_scale(site):
    for n in 1, 2:
        site.zk.delete(f"/services/web/{n}")
        register_spring(site, n, weight="1")
    site.sync()
    assert "90.0%" in site.weight(A, 9).stdout
    assert "the default of web.zookeeper is 1, not 100" in site.weight("web.shop", 0).stderr
    register_spring(site, 3)
    site.expect({A: 9, B: 1, "10.1.0.3:80": 1, POD: 0})


def test_an_earlier_drain_does_not_decide_the_scale(site):
    site.sync()
    site.weight("version=9", 0)
    weigh_with_spring(site)
    site.expect({A: 95, B: 5})


def test_a_join_keeps_its_share_when_its_record_is_unreadable(site):
    weigh_with_spring(site)
    sync = site.sync()
    site.weight("web.shop", 200)
    site.zk.set("/services/web/2", json.dumps({"address": "10.1.0.2", "port": 80, "metadata": {"weight": 50}}).encode())
    site.expect({A: 4750, B: 25, POD: 10000})
    site.zk.set(RECORD, b"{")
    sync.end()
    restart_sync(site, [])
    site.expect({A: 4750, B: 25, "10.1.0.3:80": 50, POD: 10000})


def test_a_rule_of_0_8_0_keeps_its_share_and_is_reported_until_it_is_set_again(site):
    register_spring(site, 3, weight="1")
    store_rule_of_0_8_0(site, A, 2, False)
    site.sync()
    site.expect({A: 200, B: 100, "10.1.0.3:80": 100})
    said = site.weight(B, 50).stderr
    assert f"the weight 2 of {A} counts as 200" in said and "no running sync" not in said
    assert not site.weight(A, 200).stderr


def test_a_join_of_0_8_0_keeps_its_addresses_until_it_is_repeated(site):
    expose(site, nodes=2, address="node-port")
    store_rule_of_0_8_0(site, "web.shop", 2, True)
    site.sync()
    _, published = site.publish()
    nodes = {"192.0.2.1:30080": 2, "192.0.2.2:30080": 2}
    for flags in [], ["--outside"]:
        expect(site, {A: 100, B: 100, **nodes}, *flags)
    eventually(lambda: published() == {A, B, *nodes})
    assert "join of 0.8.0" in site.weight(A, 100).stderr
    assert sorted(site.zk.get_children("/services/web")) == ["1", "2"]
    assert "0.8.0" not in site.weight("web.shop", 2).stderr
    eventually(lambda: published() == {A, B, *PODS})


def test_readers_and_the_command_of_0_8_0_work_beside_a_new_join(site):
    current, old = site.build_dir, built("21b4cff3") / "build"
    expose(site)
    sync = site.sync()
    site.weight("web.shop", 6)
    site.build_dir = old
    _, published = site.publish()
    assert site.weight(A, 50).returncode == 0
    for flags in [], ["--outside"]:
        expect(site, {A: 50, B: 100, **dict.fromkeys(PODS, 6)}, *flags)
    eventually(lambda: published() == {A, B, *PODS})
    expect(site, {A: 50, B: 100, "192.0.2.1:30080": 9, "192.0.2.2:30080": 9}, "--outside", build=current)

    sync.end()
    site.sync()
    expect(site, {A: 50, B: 100, **dict.fromkeys(PODS, 6)}, "--outside", build=current)
    site.build_dir = current
    assert "run quoll sync 0.9.0" in site.weight().stderr
