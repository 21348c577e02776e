"""quoll publish with a real kube-apiserver: what programs register in ZooKeeper becomes Services, and nothing is withdrawn too early."""
import contextlib
import json
import os
import re
import shutil
import time

import pytest

from harness import clients
from harness.quollproc import QuollProcess, quoll
from harness.quollsrv import QuollServer
from statefulset import DEPLOY
from harness.zkserver import eventually

REST_S = float(os.environ.get("KUBE_SECONDS", "10"))
SPRING = "org.springframework.cloud.zookeeper.discovery.ZookeeperInstance"


@pytest.fixture(name="server")
def server_fixture(build_dir):
    with QuollServer(build_dir) as s:
        yield s


@pytest.fixture(name="zk")
def zk_fixture(server):
    client = clients.connect(server.address)
    yield client
    clients.close(client)


@pytest.fixture(name="ns")
def ns_fixture(control_plane, request):
    name = request.node.name.replace("_", "-")
    control_plane.kubectl("create", "namespace", name)
    yield name
    control_plane.kubectl("delete", "namespace", name, "--wait=false")


def register(zk, service, name, host, port=8080, status="UP", ephemeral=False):
    """As Spring Cloud does."""
    data = {"name": service, "id": name, "address": host, "port": port, "sslPort": None, "registrationTimeUTC": 1767225600000, "serviceType": "DYNAMIC",
            "payload": {"@class": SPRING, "id": service, "name": service, "metadata": {"instance_status": status}}, "uriSpec": None}
    zk.create(f"/services/{service}/{name}", json.dumps(data).encode(), makepath=True, ephemeral=ephemeral)


def install(control_plane, ns, where):
    """Applies deploy/kubernetes/publish as docs/publish.md says. The kubeconfig of its pods."""
    (where / "publish.yaml").write_text((DEPLOY / "publish" / "publish.yaml").read_text().replace("zookeeper", ns))
    (where / "kustomization.yaml").write_text(json.dumps({"namespace": ns, "resources": ["publish.yaml"]}))
    control_plane.kubectl("apply", "-k", where)
    pod = control_plane.get(f"/apis/apps/v1/namespaces/{ns}/deployments/quoll-publish")["spec"]["template"]["spec"]
    assert f"--to={ns}" in pod["containers"][0]["args"]
    token = control_plane.kubectl("create", "token", pod["serviceAccountName"], "-n", ns)
    (where / "kubeconfig").write_text(control_plane.kubeconfig.read_text().replace("labtoken", token))
    return where / "kubeconfig"


class Publish(QuollProcess):
    def __init__(self, build_dir, server, control_plane, ns, *args, kubeconfig=None, settle="1s"):
        super().__init__(build_dir, "publish", "--zk", server.address, "--kubeconfig", kubeconfig or control_plane.kubeconfig, "--to", ns,
                         "--settle", settle, *args)
        self.cp, self.ns = control_plane, ns

    def items(self, kind):
        return json.loads(self.cp.kubectl("get", kind, "-n", self.ns, "-o", "json"))["items"]

    def endpoints(self):
        """{service: {address: ready}}"""
        found = {s["metadata"]["name"]: {} for s in self.items("services")}
        for s in self.items("endpointslices"):
            for e in s["endpoints"] or []:
                found.setdefault(s["metadata"]["labels"]["kubernetes.io/service-name"], {})[e["addresses"][0]] = e.get("conditions", {}).get("ready", True)
        return found

    def has(self, wanted):
        eventually(lambda: self.endpoints() == wanted, what=lambda: f"{wanted}: {self.endpoints()}, {self.log_tail()}")
        self.rests()

    def rests(self):
        eventually(lambda: self.metric("quoll_publish_in_step") == 1, what="rest")

    def versions(self):
        return {(k, o["metadata"]["name"]): o["metadata"]["resourceVersion"] for k in ("services", "endpointslices") for o in self.items(k)}


def test_50_51_53_55_60_70_registrations_become_services(build_dir, server, zk, control_plane, ns):
    register(zk, "web", "1", "10.0.0.1")
    register(zk, "web", "2", "10.0.0.2", status="OUT_OF_SERVICE")
    register(zk, "web", "3", "127.0.1.1")  # Debian's own name for itself: of no use to others, and the API refuses all for one
    register(zk, "org.demo.Api", "1", "10.9", 20880)  # a name, whose address getaddrinfo knows: 10.0.0.9
    control_plane.apply(f"""
apiVersion: v1
kind: Service
metadata: {{name: mine, namespace: {ns}}}
spec: {{ports: [{{port: 80}}]}}
""")
    register(zk, "mine", "1", "10.0.0.7")
    once = "publish", "--zk", server.address, "--kubeconfig", control_plane.kubeconfig, "--to", ns
    plan = quoll(build_dir, *once, "--dry-run", check=False)
    assert f"+ Service {ns}/web\n+ EndpointSlice {ns}/web-1 +10.0.0.1 +10.0.0.2 (not ready)\n" in plan.stdout
    assert "mine exists and is not managed" in plan.stderr and "/mine" not in plan.stdout

    with Publish(build_dir, server, control_plane, ns) as p:
        api = next(s["metadata"]["name"] for s in eventually(lambda: len(p.items("services")) == 3 and p.items("services"))
                   if s["metadata"]["name"].startswith("org-demo-api-"))
        p.has({"web": {"10.0.0.1": True, "10.0.0.2": False}, api: {"10.0.0.9": True}, "mine": {}})
        made = {("Service", s["metadata"]["name"]) for s in p.items("services")} | {("EndpointSlice", s["metadata"]["name"]) for s in p.items("endpointslices")}
        assert set(re.findall(rf"^\+ (\w+) {ns}/(\S+)", plan.stdout, re.M)) == made - {("Service", "mine")}
        web = next(s for s in p.items("services") if s["metadata"]["name"] == "web")
        assert web["spec"]["ports"][0]["port"] == 8080 and web["spec"]["clusterIP"].startswith("10.96.")
        assert web["metadata"]["annotations"]["quoll.dev/source"] == "/services/web"
        assert "127.0.1.1" in p.log_tail()

        zk.delete("/services/web/1")
        register(zk, "web", "4", "10.0.0.4")
        p.has({"web": {"10.0.0.2": False, "10.0.0.4": True}, api: {"10.0.0.9": True}, "mine": {}})
        control_plane.kubectl("delete", "service", "web", "-n", ns)  # a person's mistake
        p.has({"web": {"10.0.0.2": False, "10.0.0.4": True}, api: {"10.0.0.9": True}, "mine": {}})
        before = p.versions()
    with Publish(build_dir, server, control_plane, ns) as p:
        p.rests()
        assert p.versions() == before and p.metric("quoll_publish_writes_total") == 0, "a restart writes nothing"
    quoll(build_dir, *once, "--purge")
    assert p.endpoints() == {"mine": {}}


def test_61_65_nothing_is_withdrawn_because_somebody_is_away(build_dir, server, zk, control_plane, ns):
    for i in range(3):
        register(zk, "web", f"{i}", f"10.0.0.{i + 1}")
    full = {"web": {f"10.0.0.{i + 1}": True for i in range(3)}}
    with Publish(build_dir, server, control_plane, ns) as p:
        p.has(full)
        before = p.versions()
        server.kill9()
        eventually(lambda: p.http("/readyz")[0] == 503, what="the outage to be noticed")
        server.start()
        p.rests()
        control_plane.run("stop")
        zk.delete("/services/web/0")
        control_plane.run("up")
        p.has({"web": {"10.0.0.2": True, "10.0.0.3": True}})
        assert p.versions().keys() == before.keys()

        # The last endpoint of one Service goes after a while.
        for name in "abc":
            register(zk, name, "1", "10.0.0.9")
        full = {"web": {"10.0.0.2": True, "10.0.0.3": True}, **{name: {"10.0.0.9": True} for name in "abc"}}
        p.has(full)
        zk.delete("/services/c/1")
        p.has({**full, "c": {}})
        # Those of most Services do not: the registry may have been emptied. When one comes back, the others have some time, too.
        eventually(lambda: p.metric("quoll_publish_holding") == 0, what="programs had time to register")
        wipe = zk.transaction()
        for path in ("web/1", "web/2", "a/1", "b/1"):
            wipe.delete(f"/services/{path}")
        assert wipe.commit() == [True] * 4
        eventually(lambda: p.metric("quoll_publish_holding") == 1, what="the loss to be noticed")
        register(zk, "new", "1", "10.0.0.8")
        p.has({**full, "c": {}, "new": {"10.0.0.8": True}})


def native(ns, address):
    return f"""
apiVersion: v1
kind: Service
metadata: {{name: native, namespace: {ns}}}
spec: {{ports: [{{port: 80}}]}}
---
apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata: {{name: native-a, namespace: {ns}, labels: {{kubernetes.io/service-name: native}}}}
addressType: IPv4
ports: [{{port: 80}}]
endpoints: [{{addresses: [{address}]}}]
"""


def requests_to_write(cp):
    """For Services and EndpointSlices, as the API server counts them: also those that it refused, or that changed nothing."""
    lines = re.findall(r'^apiserver_request_total{.*resource="(?:services|endpointslices)".*verb="(\w+)".* (\S+)$', cp.kubectl("get", "--raw", "/metrics"), re.M)
    return sum(float(count) for verb, count in lines if verb not in ("GET", "LIST", "WATCH"))


def test_66_both_directions_and_two_clusters_come_to_rest(build_dir, server, zk, two_clusters):
    """A Service that sync copies into the registry of programs does not come back, and neither does one that publish has made. Both clusters
    have a Service of the same name. Then nothing is written for KUBE_SECONDS."""
    addresses = {"east": "10.0.0.5", "west": "10.0.0.9"}
    register(zk, "web", "1", "10.0.0.1")
    with contextlib.ExitStack() as stack:
        publishers, syncs = {}, []
        for name, cp in two_clusters.items():
            cp.kubectl("create", "namespace", "shop")
            cp.apply(native("shop", addresses[name]))
            publishers[name] = stack.enter_context(Publish(build_dir, server, cp, "shop"))
            syncs.append(stack.enter_context(QuollProcess(build_dir, "sync", "--zk", server.address, "--format", "curator", "--cluster", name,
                                                          "--kubeconfig", cp.kubeconfig)))
        for name, address in addresses.items():
            eventually(lambda: zk.exists(f"/services/native.shop/{address}:80-quoll-sync@{name}"), what=f"the copy from {name}")
        register(zk, "later", "1", "10.0.0.6")  # whoever has this has seen the copies
        for name, p in publishers.items():
            eventually(lambda: all(zk.exists(f"/quoll/registry/{name}/shop/{s}/{s}-1") for s in ("web", "later")), what=f"the way round through {name}")
            p.has({"web": {"10.0.0.1": True}, "later": {"10.0.0.6": True}, "native": {addresses[name]: True}})
        eventually(lambda: all(s.metric("quoll_sync_in_step") == 1 for s in syncs), what="rest")
        assert {name for name in zk.get_children("/services") if name.endswith(".shop")} == {"native.shop"}

        def written():
            return server.zxid(), *map(requests_to_write, two_clusters.values())

        before = written()
        time.sleep(REST_S)
        assert written() == before
        register(zk, "last", "1", "10.0.0.7")
        eventually(lambda: all(zk.exists(f"/quoll/registry/{name}/shop/last/last-1") for name in addresses), what="that all four are still at work")
        eventually(lambda: all(now > then for now, then in zip(written(), before)), what="that writes are counted")


def test_only_one_writes(build_dir, server, zk, control_plane, ns):
    register(zk, "web", "1", "10.0.0.1")
    with Publish(build_dir, server, control_plane, ns) as first, Publish(build_dir, server, control_plane, ns) as second:
        assert (first.metric("quoll_publish_leading"), second.metric("quoll_publish_leading")) == (1, 0)
        first.has({"web": {"10.0.0.1": True}})
        first.close()
        register(zk, "web", "2", "10.0.0.2")
        second.has({"web": {"10.0.0.1": True, "10.0.0.2": True}})
        assert second.metric("quoll_publish_writes_total") == 1


def test_54_57_58_whatever_is_registered(build_dir, server, zk, control_plane, ns):
    """Odd names, several ports and both families: the API server takes what becomes of it."""
    odd = ["Web", "a.b", "a-b", "9x", "x" * 80, "\u670d\u52a1"]
    for name in odd:
        register(zk, name, "1", "10.0.0.9")
    for name, address, port in (("1", "10.0.0.1", 80), ("2", "10.0.0.2", 81), ("3", "10.0.0.3", 82), ("4", "fd00::1", 80)):
        register(zk, "web", name, address, port)
    with Publish(build_dir, server, control_plane, ns) as p:
        eventually(lambda: len(p.endpoints()) == len(odd) + 1, what=p.log_tail)
        p.rests()
        assert {"10.0.0.9": True} in p.endpoints().values() and p.metric("quoll_publish_errors_total") == 0
        assert {(s["addressType"], s["ports"][0]["port"], *[e["addresses"][0] for e in s["endpoints"]]) for s in p.items("endpointslices")
                if s["metadata"]["labels"]["kubernetes.io/service-name"] == "web"} == {
            ("IPv4", 80, "10.0.0.1"), ("IPv4", 81, "10.0.0.2"), ("IPv4", 82, "10.0.0.3"), ("IPv6", 80, "fd00::1")}


def test_60_server_that_stops(build_dir, server, zk, control_plane, ns):
    zk.create("/serversets/web/member_0000000001", makepath=True, value=json.dumps(
        {"serviceEndpoint": {"host": "10.0.0.1", "port": 80}, "additionalEndpoints": {}, "status": "STOPPING"}).encode())
    with Publish(build_dir, server, control_plane, ns, "--from", "serverset") as p:
        p.has({"web": {"10.0.0.1": False}})
        assert p.items("endpointslices")[0]["endpoints"][0]["conditions"] == {"ready": False, "serving": True, "terminating": True}


def test_62_64_registry_that_is_empty(build_dir, server, zk, control_plane, ns):
    """It is away when a publisher starts, and later comes back without its data."""
    everything = {name: {"10.0.0.1": True} for name in "abc"}
    for name in everything:
        register(zk, name, "1", "10.0.0.1")
    with Publish(build_dir, server, control_plane, ns) as p:
        p.has(everything)
        before = p.versions()
        p.end()
        server.kill9()
        p.start(ready=False)
        eventually(lambda: p.http("/readyz")[0] == 503, what="a publisher without a registry")
        server.start()
        p.rests()
        assert p.metric("quoll_publish_writes_total") == 0
        p.end()
        server.kill9()
        shutil.rmtree(server.datadir / "data")
        server.start()
        p.start()
        programs = clients.connect(server.address)
        for name in everything:
            register(programs, name, "1", "10.0.0.1")
        eventually(lambda: "--adopt" in p.log_tail(), what="what to do about it")
        assert p.versions() == before
        clients.close(programs)
    with Publish(build_dir, server, control_plane, ns, "--adopt") as p:
        p.has(everything)


def test_63_sessions_are_lost(build_dir, server, zk, control_plane, ns):
    """While ZooKeeper was away, all programs gave up. They come back one by one."""
    programs = clients.connect(server.address, timeout=4)
    for i in range(3):
        register(programs, "web", f"{i}", f"10.0.0.{i + 1}", ephemeral=True)
    with Publish(build_dir, server, control_plane, ns, settle="10m") as p:
        p.has({"web": {f"10.0.0.{i + 1}": True for i in range(3)}})
        before = p.versions()
        server.kill9()
        clients.close(programs)
        server.start()
        eventually(lambda: not zk.get_children("/services/web"), what="the end of their sessions")
        for i in range(3):
            register(zk, "web", f"again-{i}", f"10.0.0.{i + 1}")
        p.rests()
        assert p.versions() == before


def test_52_67_people_change_the_service(build_dir, server, zk, control_plane, ns):
    """Another port stays, and so does a label, of which programs give it none. Of a selector the controller makes a slice of its own, with the
    labels of ours. The log tells of port and selector, once."""
    register(zk, "web", "1", "10.0.0.1")
    with Publish(build_dir, server, control_plane, ns) as p:
        p.has({"web": {"10.0.0.1": True}})
        web = f"/api/v1/namespaces/{ns}/services/web"
        spec = {"ports": [{"name": "main", "port": 80, "targetPort": 8080}], "selector": {"app": "nobody"}}
        control_plane.patch(web, {"metadata": {"labels": {"team": "a"}}, "spec": spec})
        eventually(lambda: len(p.items("endpointslices")) == 2, what="the controller's slice")
        register(zk, "web", "2", "10.0.0.2")
        p.has({"web": {"10.0.0.1": True, "10.0.0.2": True}})
        service = control_plane.get(web)
        assert service["spec"]["ports"][0]["port"] == 80 and len(p.items("endpointslices")) == 2
        assert service["metadata"]["labels"].keys() == {"team", "app.kubernetes.io/managed-by", "quoll.dev/registry"}
        assert p.metric("quoll_publish_writes_total") == 3
        control_plane.patch(web, {"metadata": {"labels": {"team": "b"}}})
        control_plane.kubectl("delete", "service", "web", "-n", ns)
        eventually(lambda: control_plane.get(web)["spec"]["ports"][0]["port"] == 8080, what="the Service, made again")
        assert [p.log_tail().count(text) for text in ("manually changed", "from 8080 to 80", "has a selector")] == [1, 1, 1], p.log_tail()


def test_68_namespace_made_anew(build_dir, server, zk, control_plane, ns):
    for name in "abc":
        register(zk, name, "1", "10.0.0.1")
    everything = {name: {"10.0.0.1": True} for name in "abc"}
    with Publish(build_dir, server, control_plane, ns) as p:
        p.has(everything)
        control_plane.kubectl("delete", "namespace", ns)
        control_plane.kubectl("create", "namespace", ns)
        p.has(everything)
        assert p.metric("quoll_publish_errors_total") < 20
        with Publish(build_dir, server, control_plane, ns) as second:
            assert second.metric("quoll_publish_leading") == 0
            p.close()
            second.has(everything)


def test_rights_of_the_manifest(build_dir, server, zk, control_plane, ns, tmp_path):
    """Each of them is used here, and there are no others."""
    rights = install(control_plane, ns, tmp_path)
    every = "list watch create patch delete"
    least = {("services", "", every), ("endpointslices.discovery.k8s.io", "", every), ("namespaces", ns, "list watch")}
    eventually(lambda: control_plane.rights(ns, "quoll-publish") == least, what=lambda: control_plane.rights(ns, "quoll-publish"))
    register(zk, "web", "1", "10.0.0.1")
    with Publish(build_dir, server, control_plane, ns, kubeconfig=rights) as p:
        p.has({"web": {"10.0.0.1": True}})
        register(zk, "web", "2", "10.0.0.2")
        register(zk, "web", "3", "10.0.0.3", port=81)  # in a slice of its own
        p.has({"web": {"10.0.0.1": True, "10.0.0.2": True, "10.0.0.3": True}})
        zk.delete("/services/web/3")
        zk.set("/services/web/2", json.dumps({"address": "10.0.0.2", "port": 8080, "sslPort": 8443}).encode())
        eventually(lambda: len(p.items("services")[0]["spec"]["ports"]) == 2, what=p.log_tail)
        p.has({"web": {"10.0.0.1": True, "10.0.0.2": True}})
        assert "forbidden" not in p.log_tail()
    quoll(build_dir, "publish", "--purge", "--zk", server.address, "--kubeconfig", rights, "--to", ns)
    assert p.endpoints() == {}


def test_without_a_right(build_dir, server, zk, control_plane, ns, tmp_path):
    rights = install(control_plane, ns, tmp_path)
    control_plane.kubectl("delete", "clusterrolebinding", "quoll-publish")
    eventually(lambda: "namespaces" not in {r[0] for r in control_plane.rights(ns, "quoll-publish")}, what="the loss of the right")
    with Publish(build_dir, server, control_plane, ns, kubeconfig=rights).start(ready=False) as p:
        eventually(lambda: f"RBAC denies list and watch on Namespace {ns}" in p.log_tail(), what=p.log_tail)
    said = quoll(build_dir, "publish", "--dry-run", "--zk", server.address, "--kubeconfig", rights, "--to", ns, check=False)
    assert said.returncode == 3 and f"RBAC denies list and watch on Namespace {ns}" in said.stderr and not said.stdout
