"""The whole path with a real kube-apiserver: kubectl in, dig out."""
import random
import shutil

import pytest

from harness.quollproc import QuollUp, dig, quoll, rcode
from harness.zkserver import eventually


@pytest.fixture
def up(build_dir, control_plane):
    with QuollUp(build_dir, "--kubeconfig", control_plane.kubeconfig) as u:
        yield u


def test_a_service_from_kubectl_to_dig_and_back(up, control_plane, build_dir):
    cp, port = control_plane, up.dns_port
    eventually(lambda: dig(port, "kubernetes.default.svc.cluster.local") == ["10.96.0.1"], what="the API server's own service")

    cp.apply("""
apiVersion: v1
kind: Namespace
metadata: {name: shop}
""")
    eventually(lambda: rcode(port, "shop.svc.cluster.local") == "NOERROR", what="the namespace")
    cp.apply("""
apiVersion: v1
kind: Service
metadata: {name: web, namespace: shop}
spec: {clusterIP: 10.96.44.4, selector: {app: web}, ports: [{name: http, port: 80, targetPort: http}]}
---
apiVersion: v1
kind: Service
metadata: {name: db, namespace: shop}
spec: {clusterIP: None, selector: {app: db}, ports: [{name: pg, port: 5432}]}
""")
    eventually(lambda: dig(port, "web.shop.svc.cluster.local") == ["10.96.44.4"], what="the cluster IP")
    assert dig(port, "4.44.96.10.in-addr.arpa", "PTR") == ["web.shop.svc.cluster.local."]
    for i in range(3):
        cp.pod("shop", "db", i, f"10.244.1.{20 + i}")
        cp.pod("shop", "web", i, f"10.244.2.{20 + i}")
    all_db = ["10.244.1.20", "10.244.1.21", "10.244.1.22"]
    eventually(lambda: dig(port, "db.shop.svc.cluster.local") == all_db, what="three endpoints")
    assert dig(port, "db-1.db.shop.svc.cluster.local") == ["10.244.1.21"]
    assert len(dig(port, "_pg._tcp.db.shop.svc.cluster.local", "SRV")) == 3
    plain = quoll(build_dir, "resolve", "web.shop", "-e", "-o", "plain", "--zk", up.zk).stdout
    assert sorted(plain.split()) == [f"10.244.2.{20 + i}:8080" for i in range(3)]

    cp.status("shop", "db-1", "10.244.1.21", False)
    eventually(lambda: dig(port, "db.shop.svc.cluster.local") == ["10.244.1.20", "10.244.1.22"], what="the unready pod leaves")
    assert rcode(port, "db-1.db.shop.svc.cluster.local") == "NXDOMAIN"

    # etcd and the API server die in the middle: answers stay, and what changes afterwards arrives.
    cp.run("stop")
    assert dig(port, "db.shop.svc.cluster.local") == ["10.244.1.20", "10.244.1.22"]
    eventually(lambda: up.metric("quoll_kube_errors_total") > 0, what="the outage to be noticed")
    assert dig(port, "web.shop.svc.cluster.local") == ["10.96.44.4"]
    cp.run("up")
    cp.status("shop", "db-1", "10.244.1.21", True)
    eventually(lambda: dig(port, "db.shop.svc.cluster.local") == all_db, timeout=60, what="the change after the outage")
    assert dig(port, "web.shop.svc.cluster.local") == ["10.96.44.4"]

    cp.kubectl("delete", "service", "web", "-n", "shop")
    eventually(lambda: rcode(port, "web.shop.svc.cluster.local") == "NXDOMAIN", what="the deleted service is gone")
    assert dig(port, "db.shop.svc.cluster.local") == all_db
    # No kubelet confirms the end of a pod here, so a namespace with pods would stay.
    cp.kubectl("delete", "pods", "--all", "-n", "shop", "--force", "--grace-period=0")
    cp.kubectl("delete", "namespace", "shop", "--wait=false")
    eventually(lambda: rcode(port, "shop.svc.cluster.local") == "NXDOMAIN", timeout=60, what="the namespace is gone")


def test_78_pods_come_and_go(up, control_plane):
    """200 pods, of which 30 are left: DNS has those that the cluster's own EndpointSlices have."""
    cp = control_plane
    cp.apply("""
apiVersion: v1
kind: Namespace
metadata: {name: rush}
---
apiVersion: v1
kind: Service
metadata: {name: web, namespace: rush}
spec: {clusterIP: None, selector: {app: web}, ports: [{name: http, port: 80}]}
""")
    cp.pod("rush", "web", 0, "10.244.3.0")
    pods = "/api/v1/namespaces/rush/pods"
    spec = cp.get(f"{pods}/web-0")
    left = ["web-0"]
    for i in range(1, 200):
        left.append(f"web-{i}")
        cp.send("POST", pods, {"metadata": {"name": left[-1], "labels": spec["metadata"]["labels"]}, "spec": {**spec["spec"], "hostname": left[-1]}})
        cp.status("rush", left[-1], f"10.244.3.{i}", ready=i % 10 > 0)
        if len(left) > 30:
            cp.send("DELETE", f"{pods}/{left.pop(random.randrange(30))}", {"gracePeriodSeconds": 0})

    def in_slices():
        slices = cp.get("/apis/discovery.k8s.io/v1/namespaces/rush/endpointslices")["items"]
        return sorted(a for s in slices for e in s["endpoints"] or [] if e["conditions"]["ready"] for a in e["addresses"])

    ready = sorted(f"10.244.3.{i}" for i in (int(name.split("-")[1]) for name in left) if i == 0 or i % 10 > 0)
    eventually(lambda: in_slices() == ready, what="the controller")
    eventually(lambda: dig(up.dns_port, "web.rush.svc.cluster.local") == ready, what="the same in DNS")
    cp.kubectl("delete", "pods", "--all", "-n", "rush", "--force", "--grace-period=0")


def test_an_api_server_restored_from_a_backup(up, control_plane, tmp_path):
    """It accepts a watch from its former future, and is silent until it has caught up: kubernetes#107457."""
    cp, etcd = control_plane, control_plane.dir / "etcd"

    def is_there(name):
        return rcode(up.dns_port, f"{name}.default.svc.cluster.local") == "NOERROR"

    def make(name):
        cp.apply(f"{{apiVersion: v1, kind: Service, metadata: {{name: {name}}}, spec: {{ports: [{{port: 80}}]}}}}")

    cp.run("down")
    shutil.copytree(etcd, tmp_path / "backup")
    cp.run("up")
    make("lost")
    eventually(lambda: is_there("lost"), timeout=60, what="a Service that the backup does not have")
    for i in range(1000):
        cp.patch("/api/v1/namespaces/default", {"metadata": {"annotations": {"changed": str(i)}}})
    cp.run("down")
    shutil.rmtree(etcd)
    shutil.copytree(tmp_path / "backup", etcd)
    cp.run("up")
    make("fresh")
    eventually(lambda: is_there("fresh") and not is_there("lost"), timeout=60, what="what there is now")
    cp.kubectl("delete", "service", "fresh")
