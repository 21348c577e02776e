"""kube-apiserver, controller manager and scheduler store their state through two adapters, in Quoll and in Apache."""
import base64
import concurrent.futures
import contextlib
import itertools
import json
import os
import time
import urllib.error

import pytest
from kazoo.exceptions import NoAuthError

from etcd_hosts import CHECK_PERIOD_S, KEYS, ZOO_CFG, Host, stored_versions, versions
from harness import clients
from harness.apache import ApacheServer
from harness.either import either_server
from harness.etcd import IDENTITY, EtcdClient
from harness.quollproc import QuollProcess, dig
from harness.zkserver import WAIT_S, eventually, free_port

MIB = 1 << 20
WIDGETS = """
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: widgets.example.com}
spec:
  group: example.com
  scope: Namespaced
  names: {plural: widgets, kind: Widget}
  versions:
  - name: v1
    served: true
    storage: true
    schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}
"""
numbers = itertools.count()


class Cluster:
    """The first host's API server uses both adapters. The second host's is started by the test that needs it."""

    def __init__(self, stack, build_dir, kind, tmp_path_factory):
        self.server = either_server(build_dir, kind, **ZOO_CFG)
        if isinstance(self.server, ApacheServer):
            self.server.env["JAVA_TOOL_OPTIONS"] = f"-Djute.maxbuffer={ZOO_CFG['jute.maxbuffer']}"
        stack.enter_context(self.server)
        self.host, self.second = hosts = [
            stack.enter_context(contextlib.closing(
                Host(build_dir, self.server.address, tmp_path_factory.mktemp(kind), "--session-timeout", "30s",
                     api_flags="--storage-media-type=application/json")))
            for _ in range(2)]
        self.host.env["ETCD_SERVERS"] = ",".join(f"http://{host.adapter.address}" for host in hosts)
        self.host.up()
        self.admin = clients.connect(self.server.address, auth_data=[("digest", IDENTITY)])
        self.anonymous = clients.connect(self.server.address)
        stack.callback(clients.close, self.admin, self.anonymous)

    def namespace(self):
        name = f"shop{next(numbers)}"
        self.host.send("POST", "/api/v1/namespaces", {"metadata": {"name": name}})
        return name


@pytest.fixture(scope="module")
def clusters(build_dir, tmp_path_factory):
    """By kind of server. Both stay up, so that their waits for timers of the API server overlap."""
    with contextlib.ExitStack() as stack:
        started = {}

        def cluster_on(kind):
            if kind not in started:
                started[kind] = Cluster(stack, build_dir, kind, tmp_path_factory)
            return started[kind]

        yield cluster_on


@pytest.fixture(params=("quoll", "apache"))
def cluster(request, clusters):
    cluster = clusters(request.param)
    yield cluster
    cluster.host.assert_running()


def status_of(call, *args):
    try:
        call(*args)
    except urllib.error.HTTPError as e:
        e.close()
        return e.code
    return 200


def config_map(name, value="", **metadata):
    return {"metadata": {"name": name, **metadata}, "data": {"value": value}}


def pages(host, path, limit, between=lambda: None):
    page = host.get(f"{path}?limit={limit}")
    items = page["items"]
    while token := page["metadata"].get("continue"):
        between()
        page = host.get(f"{path}?limit={limit}&continue={token}")
        assert len(page["items"]) <= limit
        items += page["items"]
    return items


def test_a_deployment_gets_pods_and_its_service_resolves(cluster, build_dir):
    host, ns = cluster.host, cluster.namespace()
    pods = host.deploy(ns, 3)
    host.kubectl("expose", "deployment", "web", "-n", ns, "--port=80", "--cluster-ip=None")
    addresses = [f"10.0.0.{i}" for i in (1, 2, 3)]
    for pod, address in zip(pods, addresses):
        host.status(ns, pod["metadata"]["name"], address, True)

    port = free_port()  # sync and DNS have no identity, and use the same ZooKeeper
    with QuollProcess(build_dir, "sync", "--zk", cluster.server.address, "--kubeconfig", host.kubeconfig), \
            QuollProcess(build_dir, "dns", "--zk", cluster.server.address, "--dns-listen", f"127.0.0.1:{port}"):
        eventually(lambda: dig(port, f"web.{ns}.svc.cluster.local") == addresses, what="three addresses")
        host.deploy(ns, 1)
        eventually(lambda: len(dig(port, f"web.{ns}.svc.cluster.local")) == 1, what="one address")
    assert cluster.host.adapter.is_active() and not cluster.second.adapter.is_active()


def test_a_service_is_a_znode_whose_mzxid_is_its_resource_version(cluster):
    host, ns = cluster.host, cluster.namespace()
    services, znode = f"/api/v1/namespaces/{ns}/services", f"{KEYS}/services/specs/{ns}/web"
    created = host.send("POST", services, {"metadata": {"name": "web"}, "spec": {"ports": [{"port": 80}]}})
    assert cluster.admin.exists(znode).mzxid == int(created["metadata"]["resourceVersion"])

    host.patch(f"{services}/web", {"metadata": {"labels": {"tier": "front"}}})
    changed = host.get(f"{services}/web")
    data, stat = cluster.admin.get(znode)
    assert [stat.czxid, stat.mzxid] == [int(s["metadata"]["resourceVersion"]) for s in (created, changed)]
    assert json.loads(data)["spec"] == changed["spec"] and json.loads(data)["metadata"]["labels"] == {"tier": "front"}

    host.send("DELETE", f"{services}/web")
    assert not cluster.admin.exists(znode)


def test_an_anonymous_client_reads_a_public_service_and_no_secret(cluster):
    host, ns = cluster.host, cluster.namespace()
    host.kubectl("create", "service", "clusterip", "web", "--tcp=80", "-n", ns)
    host.kubectl("create", "secret", "generic", "password", "--from-literal=a=b", "-n", ns)
    service, secret = f"{KEYS}/services/specs/{ns}/web", f"{KEYS}/secrets/{ns}/password"
    assert json.loads(cluster.anonymous.get(service)[0])["metadata"]["name"] == "web"
    assert json.loads(cluster.admin.get(secret)[0])["data"] == {"a": "Yg=="}
    with pytest.raises(NoAuthError):
        cluster.anonymous.get(secret)
    with pytest.raises(NoAuthError):
        cluster.anonymous.get_children(f"{KEYS}/secrets/{ns}")
    with pytest.raises(NoAuthError):
        cluster.anonymous.set(service, b"{}")


def test_a_secret_of_one_mebibyte_is_stored_and_a_larger_object_is_refused(cluster):
    host, ns = cluster.host, cluster.namespace()
    secrets = f"/api/v1/namespaces/{ns}/secrets"
    for method, path in (("POST", secrets), ("PUT", f"{secrets}/big")):
        data = {"a": base64.b64encode(os.urandom(MIB)).decode()}
        host.send(method, path, {"metadata": {"name": "big"}, "data": data})
        assert [secret["data"] for secret in host.get(secrets)["items"]] == [data]
        assert json.loads(cluster.admin.get(f"{KEYS}/secrets/{ns}/big")[0])["data"] == data

    with pytest.raises(urllib.error.HTTPError) as refused:
        host.patch(f"{secrets}/big", {"metadata": {"annotations": {"padding": "x" * 250000}}})
    assert b"request is too large" in refused.value.read()
    assert host.get(f"{secrets}/big")["data"] == data


def test_concurrent_updates_conflict_and_none_is_lost(cluster):
    host, maps = cluster.host, f"/api/v1/namespaces/{cluster.namespace()}/configmaps"
    first = host.send("POST", maps, config_map("counter", "0"))
    assert status_of(host.send, "POST", maps, config_map("counter")) == 409

    def increment(_):
        while True:
            counter = host.get(f"{maps}/counter")
            counter["data"]["value"] = str(int(counter["data"]["value"]) + 1)
            if (status := status_of(host.send, "PUT", f"{maps}/counter", counter)) != 409:
                return status

    with concurrent.futures.ThreadPoolExecutor(4) as pool:
        assert list(pool.map(increment, range(40))) == [200] * 40
    assert status_of(host.send, "PUT", f"{maps}/counter", first) == 409
    assert host.get(f"{maps}/counter")["data"]["value"] == "40"


@pytest.mark.parametrize("resource", ("configmaps", "events"))  # Events have no cache: the adapter serves their pages
def test_pages_of_a_list_show_one_revision(cluster, resource):
    host, ns = cluster.host, cluster.namespace()
    path = f"/api/v1/namespaces/{ns}/{resource}"
    extra = {"involvedObject": {"namespace": ns}} if resource == "events" else {}
    created = versions(host.send("POST", path, {"metadata": {"name": f"c{i}"}, **extra}) for i in range(60))
    last = sorted(created)
    listed = pages(host, path, 7, between=lambda: host.send("DELETE", f"{path}/{last.pop()}"))
    assert list(versions(listed).items()) == sorted(created.items())
    assert versions(pages(host, path, 7)) == stored_versions(cluster.admin, f"{resource}/{ns}")


def test_a_watch_list_sends_the_state_and_then_every_change(cluster):
    host, maps = cluster.host, f"/api/v1/namespaces/{cluster.namespace()}/configmaps"
    initial = versions(host.send("POST", maps, config_map(f"c{i}")) for i in range(5))
    query = "watch=1&sendInitialEvents=true&resourceVersionMatch=NotOlderThan&allowWatchBookmarks=true"
    with contextlib.closing(host.events(f"{maps}?{query}")) as events:
        assert versions(e["object"] for e in itertools.takewhile(lambda e: e["type"] != "BOOKMARK", events)) == initial
        written = [host.send("PUT", f"{maps}/c0", config_map("c0", str(i))) for i in range(10)]
        host.send("DELETE", f"{maps}/c0")
        changes = list(itertools.islice((e for e in events if e["type"] != "BOOKMARK"), 11))
    assert [e["type"] for e in changes] == ["MODIFIED"] * 10 + ["DELETED"]
    assert [e["object"] for e in changes[:10]] == written


def test_deleting_a_namespace_removes_its_znodes_and_custom_resources(cluster):
    host, ns = cluster.host, cluster.namespace()
    host.apply(WIDGETS)
    host.kubectl("wait", "--for=condition=Established", "crd/widgets.example.com")
    widgets = f"/apis/example.com/v1/namespaces/{ns}/widgets"
    created = versions(host.send("POST", widgets, {"apiVersion": "example.com/v1", "kind": "Widget",
                                                   "metadata": {"name": f"w{i}"}}) for i in range(5))
    assert versions(host.get(widgets)["items"]) == created
    assert stored_versions(cluster.admin, f"example.com/widgets/{ns}") == created
    host.deploy(ns, 2)

    host.kubectl("delete", "namespace", ns, f"--timeout={2 * WAIT_S}s")
    for resource in ("namespaces", "example.com/widgets", "deployments", "replicasets", "pods", "serviceaccounts"):
        assert not cluster.admin.exists(f"{KEYS}/{resource}/{ns}"), resource


def test_a_second_api_server_on_the_standby_sees_each_write_at_once(cluster):
    maps = f"/api/v1/namespaces/{cluster.namespace()}/configmaps"
    leaders = eventually(cluster.host.leaders)
    try:
        cluster.second.up()
        written = []
        for i, (writer, reader) in enumerate([(cluster.host, cluster.second), (cluster.second, cluster.host)] * 10):
            written.append(writer.send("POST", maps, config_map(f"c{i}")))
            assert versions(reader.get(maps)["items"]) == versions(written)
            assert reader.get(f"{maps}/c{i}") == written[-1]
        assert cluster.second.leaders() == leaders
        cluster.second.assert_running()
    finally:
        cluster.second.run("down")


def test_events_expire_and_old_revisions_are_compacted(cluster):
    host, ns = cluster.host, cluster.namespace()
    events = f"/api/v1/namespaces/{ns}/events"
    event = host.send("POST", events, {"metadata": {"name": "e"}, "involvedObject": {"namespace": ns}})
    revision = event["metadata"]["resourceVersion"]
    old_list = f"{events}?resourceVersion={revision}&resourceVersionMatch=Exact"
    assert versions(host.get(old_list)["items"]) == versions([event])
    assert next(host.events(f"{events}?watch=1&resourceVersion={revision}"))["type"] == "DELETED"
    assert not cluster.admin.exists(f"{KEYS}/events/{ns}")
    slowly(lambda: status_of(host.get, old_list) == 410, 3 * WAIT_S, "compaction")
    with EtcdClient(host.adapter.address) as etcd:
        assert int(etcd.get(b"compact_rev_key").value) > int(revision)


def slowly(check, timeout, what):
    """Waits for a timer of the API server, with one request a second."""
    return eventually(lambda: check() or time.sleep(1), timeout, what)


def test_the_consistency_checker_finds_every_cache_equal_to_the_store(cluster):
    host = cluster.host
    expected = {"configmaps", "secrets", "services", "pods", "deployments", "leases", "namespaces"}
    slowly(lambda: expected <= set(host.consistency_checks()["success"]), CHECK_PERIOD_S + WAIT_S, "a check")
    assert set(host.consistency_checks()) == {"success"}
    assert [transitions for _, _, transitions in host.leaders()] == [0, 0]
