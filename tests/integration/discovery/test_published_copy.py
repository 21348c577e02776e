"""What Quoll's readers get for a registered name that quoll publish has copied. The copy is never updated, as if that
command had stopped."""
import json

import pytest
from kazoo.security import OPEN_ACL_UNSAFE, make_acl, make_digest_acl

from harness.either import server_of_each_kind
from harness.quollproc import QuollProcess, dig, quoll
from harness.zkserver import eventually, free_port
from test_weight_rules import POD, RECORD, REGISTRY, A, B, Site

server = server_of_each_kind()
MAIN = {"name": "main", "port": 80}
CLUSTER_IP = "10.96.0.9"


@pytest.fixture(name="site")
def site_fixture(build_dir, server, tmp_path):
    with Site(build_dir, server.address, tmp_path) as site:
        yield site


def canary(address, port):
    return json.dumps({"address": address, "port": port, "metadata": {"weight": "5"}}).encode()


def put_copy(site, name="web", source=None, cluster_ip=CLUSTER_IP, ports=(MAIN,), namespace="zookeeper"):
    meta = {"name": name, "namespace": namespace, "labels": {"app.kubernetes.io/managed-by": "quoll-publish"},
            "annotations": {"quoll.dev/source": source or f"/services/{name}"}}
    site.api.put("services", {"metadata": meta, "spec": {"clusterIP": cluster_ip, "ports": list(ports)}})


def put_slice(site, name, manager, ports, endpoints, namespace="zookeeper"):
    labels = {"kubernetes.io/service-name": "web", "endpointslice.kubernetes.io/managed-by": manager}
    site.api.put("endpointslices", {"metadata": {"name": name, "namespace": namespace, "labels": labels},
                                    "addressType": "IPv4", "ports": ports, "endpoints": endpoints})


def put_published(site, *numbers, namespace="zookeeper"):
    put_slice(site, "web-1", "quoll-publish", [MAIN], [{"addresses": [f"10.1.0.{n}"]} for n in numbers], namespace)


def await_ready(site, expected, *flags, port="main"):
    def found():
        return sorted(quoll(site.build_dir, "resolve", "--zk", site.address, f"web.zookeeper:{port}", "-o", "plain",
                            *(flags or ["--endpoints"]), check=False).stdout.split())

    eventually(lambda: found() == sorted(expected), what=lambda: str(found()))


def start_dns(site, *flags):
    port = free_port()
    listen = f"--dns-listen=127.0.0.1:{port}"
    site.enter_context(QuollProcess(site.build_dir, "dns", "--zk", site.address, listen, *flags))
    return lambda: sorted(dig(port, "web.zookeeper.svc.cluster.local"))


def test_a_copy_follows_the_registrations_until_the_last_one_has_gone(site):
    put_copy(site)
    put_published(site, 1, 2)
    site.sync()
    site.zk.delete("/services/web/2")
    site.register(3)
    await_ready(site, [A, "10.1.0.3:80"])
    put_published(site, 1)
    site.zk.delete("/services/web", recursive=True)
    eventually(lambda: site.zk.get_children(f"{REGISTRY}/zookeeper/web") == ["web-1"])
    await_ready(site, [A])


@pytest.mark.parametrize("namespace", ["zookeeper", "legacy"])
@pytest.mark.parametrize("command", [["drain", A], ["weight", "web.zookeeper", A, 0]], ids=["drain", "weight"])
def test_a_change_fails_while_kubernetes_has_the_instance_as_ready(site, namespace, command):
    def run(*flags):
        return quoll(site.build_dir, *command, "--zk", site.address, "--cache-wait=0", *flags, check=False)

    put_copy(site, namespace=namespace)
    put_published(site, 1, 2, namespace=namespace)
    site.sync()
    done = run("--wait=0")
    assert done.returncode == 1 and "check that quoll publish runs" in done.stderr
    put_published(site, 2, namespace=namespace)
    done = run()
    assert done.returncode == 0, done.stderr


def test_a_copy_of_another_tree_keeps_its_endpoints_until_the_name_has_a_rule(site):
    put_copy(site, source="/discovery/web")
    put_published(site, 7)
    site.register(1, "last")
    site.start("sync", site.api, "--registrations=curator")
    site.expect({A: 100}, "last")
    await_ready(site, ["10.1.0.7:80"])
    site.zk.create(RECORD, json.dumps({"schema": 1, "namespace": "zookeeper", "source": "/services/web",
                                       "rules": [{"target": B, "weight": 5}]}).encode(), makepath=True)
    await_ready(site, [A, B])


def test_the_endpoints_follow_a_port_that_is_changed_by_hand(site):
    put_copy(site)
    put_published(site, 1)
    site.sync()
    await_ready(site, [A, B])
    put_copy(site, ports=[{"name": "http", "port": 8000, "targetPort": 80}])
    await_ready(site, [A, B], port="http")
    await_ready(site, [A, B], port="8000")


def select_registered_pod(site, *more_ports):
    site.zk.create("/services/web/pod", canary("10.0.0.1", 8080))
    put_copy(site, cluster_ip="None", ports=[MAIN, *more_ports])
    pods = [{"addresses": [f"10.0.0.{n}"], "nodeName": "node", "targetRef": {"kind": "Pod", "name": f"web-{n}"}}
            for n in (1, 2)]
    put_slice(site, "web-x7k2p", "endpointslice-controller.k8s.io", [{"name": "main", "port": 8080}, *more_ports], pods)
    site.sync()


def test_a_registered_pod_that_a_selector_matches_is_listed_once_with_its_weight(site):
    select_registered_pod(site)
    other, answer = "10.0.0.2:8080", start_dns(site)
    site.expect({A: 100, B: 100, POD: 5, other: None})
    await_ready(site, [A, B, POD, other])
    assert site.weight().stdout.count(POD) == 1
    eventually(lambda: answer() == ["10.0.0.1", "10.0.0.2", "10.1.0.1", "10.1.0.2"], what=answer)
    done = site.weight(POD, 0)
    assert done.returncode == 0, done.stderr
    await_ready(site, [A, B, other])
    eventually(lambda: answer() == ["10.0.0.2", "10.1.0.1", "10.1.0.2"], what=answer)
    site.change(POD, "--reset")
    site.zk.delete("/services/web/pod")
    site.expect({A: 100, B: 100, POD: None, other: None})


def test_a_selected_pod_keeps_the_ports_that_it_has_not_registered(site):
    select_registered_pod(site, {"name": "metrics", "port": 9000})
    await_ready(site, ["10.0.0.1:9000", "10.0.0.2:9000"], port="metrics")
    await_ready(site, [A, B, POD, "10.0.0.2:8080"])
    done = site.weight(POD, 0, "--force")  # no other instance has the second port
    assert done.returncode == 0, done.stderr
    await_ready(site, [A, B, "10.0.0.2:8080"])


def test_a_copy_follows_publish_with_the_stored_weights_while_sync_may_not_read_the_registrations(site):
    site.zk.set("/services/web/1", canary("10.1.0.1", 80))
    put_copy(site, cluster_ip="None")
    put_published(site, 1, 2)
    site.sync().end()
    site.zk.set_acls("/services", [make_digest_acl("owner", "a", all=True)])
    put_published(site, 1, 3)
    site.start("sync", site.api, "--registrations=curator")
    site.expect({A: 5, "10.1.0.3:80": None})


@pytest.mark.parametrize("closed", ["/services/web", "/services/web/2"], ids=["name", "instance"])
def test_a_copy_follows_publish_while_sync_may_not_read_some_registrations(site, closed):
    site.zk.set("/services/web/2", canary("10.1.0.2", 80))
    put_copy(site, cluster_ip="None")
    put_published(site, 1, 2)
    site.sync().end()
    site.zk.set_acls(closed, [make_digest_acl("owner", "a", all=True), make_acl("world", "anyone", admin=True)])
    for other in 7, 8:
        put_published(site, 2, other)
        sync = site.start("sync", site.api, "--registrations=curator")
        await_ready(site, [B, f"10.1.0.{other}:80"])
        if other == 7 or closed.endswith("2"):
            site.expect({B: 5, f"10.1.0.{other}:80": None})
        sync.end()
    site.zk.set_acls(closed, OPEN_ACL_UNSAFE)
    site.start("sync", site.api, "--registrations=curator")
    await_ready(site, [A, B])


def test_a_copy_follows_publish_across_restarts_while_a_host_name_has_no_address(site):
    site.zk.set("/services/web/2", canary("a..invalid", 80))
    put_copy(site, cluster_ip="None")
    changes = []
    for other in 7, 8:
        put_published(site, 1, other)
        sync = site.start("sync", site.api, "--registrations=curator")
        eventually(lambda sync=sync: "skipping registration" in sync.log_tail(1000), what=sync.log_tail)
        await_ready(site, [A, f"10.1.0.{other}:80"])
        changes.append(site.zk.exists(f"{REGISTRY}/zookeeper/web").cversion)
        sync.end()
    assert changes[0] == changes[1]
    site.start("sync", site.api, "--registrations=curator")
    site.zk.delete("/services/web/2")
    await_ready(site, [A])


def test_a_copy_follows_the_registrations_beside_a_malformed_one(site):
    put_copy(site, cluster_ip="None")
    put_published(site, 1, 2)
    site.sync()
    site.zk.create("/services/web/bad", b"{")
    site.zk.delete("/services/web/2")
    site.register(3)
    await_ready(site, [A, "10.1.0.3:80"])


def await_copy(site):
    eventually(lambda: CLUSTER_IP.encode() in site.zk.get(f"{REGISTRY}/zookeeper/web")[0])


def test_a_copy_with_a_cluster_ip_resolves_to_the_instances(site):
    site.sync()
    port, outside = free_port(), start_dns(site, "--outside")
    site.enter_context(QuollProcess(site.build_dir, "dns", "--zk", site.address, f"--dns-listen=127.0.0.1:{port}"))
    put_copy(site, "emptied", cluster_ip="10.96.0.8")
    put_copy(site)
    put_published(site, 1)
    await_copy(site)
    site.register(3)
    name, hosts = "web.zookeeper.svc.cluster.local", ["10.1.0.1", "10.1.0.2", "10.1.0.3"]
    eventually(lambda: dig(port, name) == outside() == hosts)
    targets = [record.split()[3] for record in dig(port, f"_main._tcp.{name}", "SRV")]
    assert sorted(address for target in targets for address in dig(port, target)) == hosts
    assert dig(port, "1.0.1.10.in-addr.arpa", "PTR")[0] in targets
    assert f"{name}." in dig(port, "9.0.96.10.in-addr.arpa", "PTR")
    assert dig(port, "emptied.zookeeper.svc.cluster.local") == []
    assert dig(port, "emptied.zookeeper.svc.cluster.local", "SRV") == []
    await_ready(site, [A, B, "10.1.0.3:80"], "--endpoints=false")


def test_pods_get_the_cluster_ip_while_an_instance_has_another_port(site, monkeypatch):
    site.sync()
    on_a_host = start_dns(site)
    monkeypatch.setenv("KUBERNETES_SERVICE_HOST", "127.0.0.1")
    in_a_pod = start_dns(site)
    put_copy(site)
    await_copy(site)
    site.register(3)
    eventually(lambda: in_a_pod() == ["10.1.0.1", "10.1.0.2", "10.1.0.3"], what=in_a_pod)
    site.zk.create("/services/web/4", canary("10.1.0.4", 81))
    eventually(lambda: in_a_pod() == [CLUSTER_IP] and len(on_a_host()) == 4, what=in_a_pod)


@pytest.mark.parametrize("marks", [{"labels": {"quoll.dev/registered": "true"}},
                                   {"annotations": {"app.kubernetes.io/managed-by": "quoll-publish"}},
                                   {"extra": {"annotations": {"quoll.dev/registered": "true"}}}])
def test_a_mark_in_another_place_does_not_give_a_hand_written_service_to_the_registrations(site, marks):
    path = f"{REGISTRY}/zookeeper/mine"
    sync = site.sync()
    data = json.dumps({"schema": 1, "managedBy": "me", "ports": [{"name": "own", "port": 81}], **marks},
                      separators=(",", ":"))
    site.zk.create(path, data.encode())
    site.register(1, "mine")
    eventually(lambda: "name conflict" in sync.log_tail(1000), what=sync.log_tail)
    assert site.zk.get(path)[0].decode() == data and not site.zk.get_children(path)
