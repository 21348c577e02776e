"""quoll sync --format with the annotation quoll.dev/address: node ports and load balancers instead of Pod IPs."""
import json
import urllib.parse

import pytest

from harness.kube_api import write_kubeconfig
from harness.kube_cluster import Cluster
from harness.quollproc import QuollProcess
from harness.zkserver import eventually

FORMATS = "curator", "serverset", "nerve", "dubbo"
PODS = ["10.0.0.1:8080", "10.0.0.2:8080"]


def service(address, kind="LoadBalancer", ingress=({"ip": "198.51.100.9"},), **spec):
    annotations = {"quoll.dev/dubbo": "org.Web?port=http", **({"quoll.dev/address": address} if address else {})}
    ports = [{"name": "http", "port": 80, "nodePort": 30080}, {"name": "metrics", "port": 90, "nodePort": 30090}]
    return {
        "apiVersion": "v1",
        "kind": "Service",
        "metadata": {"name": "web", "namespace": "shop", "annotations": annotations},
        "spec": {"type": kind, "clusterIP": "10.96.0.9", "ports": ports, **spec},
        "status": {"loadBalancer": {"ingress": list(ingress)}},
    }


def node(number, ready="True", addresses=None, **metadata):
    addresses = addresses or [
        ("ExternalIP", f"203.0.113.{number}"),
        ("InternalIP", f"fd00::{number}"),
        ("InternalIP", f"192.0.2.{number}"),
    ]
    return {
        "apiVersion": "v1",
        "kind": "Node",
        "metadata": {"name": f"node-{number}", **metadata},
        "status": {
            "conditions": [{"type": "Ready", "status": ready}],
            "addresses": [{"type": t, "address": a} for t, a in addresses],
        },
    }


def endpoint(number, on, ready=True):
    return {"addresses": [f"10.0.0.{number}"], "nodeName": f"node-{on}", "conditions": {"ready": ready}}


def node_ports(*numbers):
    return [f"192.0.2.{n}:30080" for n in numbers]


class Formats:
    """One Service on the nodes 1 and 2 of three, in all formats."""

    def __init__(self, build_dir, server, zk, tmp_path):
        self.build_dir, self.server, self.zk, self.dir, self.root = build_dir, server, zk, tmp_path, f"/{tmp_path.name}"
        self.api = Cluster()
        self.api.put_slice("shop", "web", [endpoint(1, on=1), endpoint(2, on=2)])
        for number in 1, 2, 3:
            self.api.put("nodes", node(number))

    def sync(self, *flags):
        source = (
            [] if "--manifests" in flags else ["--kubeconfig", write_kubeconfig(self.dir / "kubeconfig", self.api.url)]
        )
        return QuollProcess(
            self.build_dir,
            "sync",
            "--zk",
            self.server.address,
            "--cluster",
            self.dir.name,
            *source,
            *flags,
            *(f"--format={f}={self.root}/{f}" for f in FORMATS),
        )

    def children(self, path):
        return self.zk.get_children(f"{self.root}/{path}") if self.zk.exists(f"{self.root}/{path}") else []

    def instances(self, path):
        return [json.loads(self.zk.get(f"{self.root}/{path}/{name}")[0]) for name in self.children(path)]

    def addresses(self):
        """As the readers of each format see them; Dubbo has URLs and instances."""
        found = [
            [f"{i['address']}:{i['port']}" for i in self.instances("curator/web.shop")],
            ["{host}:{port}".format(**i["serviceEndpoint"]) for i in self.instances("serverset/web.shop")],
            ["{host}:{port}".format(**i) for i in self.instances("nerve/web.shop")],
            [urllib.parse.unquote(url).split("/")[2] for url in self.children("dubbo/org.Web/providers")],
            [
                i["id"]
                for app in self.children("dubbo")
                if app.startswith("web.shop")
                for i in self.instances(f"dubbo/{app}")
            ],
        ]
        return [sorted(a.replace("[", "").replace("]", "") for a in addresses) for addresses in found]

    def wait_for(self, addresses):
        eventually(lambda: self.addresses() == [addresses] * 5, what=lambda: f"{addresses}, not {self.addresses()}")


@pytest.fixture(name="f")
def formats_fixture(build_dir, server, zk, tmp_path):
    made = Formats(build_dir, server, zk, tmp_path)
    yield made
    made.api.stop()


def test_node_ports_follow_nodes_endpoints_and_the_traffic_policy(f):
    f.api.put("services", service(None))
    with f.sync():
        f.wait_for(PODS)
        assert not f.api.seen("nodes")
        f.api.put("services", service("node-port"))
        f.wait_for(node_ports(1, 2, 3))
        assert {i["additionalEndpoints"]["metrics"]["port"] for i in f.instances("serverset/web.shop")} == {30090}
        assert {i["name"] for i in f.instances("nerve/web.shop")} == {"node-1", "node-2", "node-3"}
        f.api.put("nodes", node(1, ready="Unknown"))
        f.api.put("nodes", node(2, labels={"node.kubernetes.io/exclude-from-external-load-balancers": ""}))
        f.api.put("nodes", node(4, addresses=[("Hostname", "four"), ("ExternalIP", "192.0.2.4")]))
        f.wait_for(node_ports(3, 4))
        f.api.delete("nodes", "", "node-3")
        f.api.delete("nodes", "", "node-4")
        f.wait_for(node_ports(2))
        for number in 1, 2, 3:
            f.api.put("nodes", node(number))
        f.api.put("services", service("node-port", externalTrafficPolicy="Local"))
        f.wait_for(node_ports(1, 2))
        f.api.put_slice("shop", "web", [endpoint(1, on=1, ready=False), endpoint(2, on=3), endpoint(3, on=3)])
        f.wait_for(node_ports(3))
        f.api.put("services", service("node-port", clusterIP="fd00:96::9"))
        f.wait_for([f"fd00::{n}:30080" for n in (1, 2, 3)])
        f.api.put_slice("shop", "web", [endpoint(1, on=1, ready=False)])
        f.wait_for([])


def test_a_load_balancer_has_addresses_a_host_name_or_nothing_yet(f):
    f.api.put("services", service("load-balancer", ingress=[]))
    with f.sync() as sync:
        assert (
            "no instances registered: Service shop/web has the annotation quoll.dev/address=load-balancer, but its load"
            in sync.log_tail()
        )
        f.wait_for([])
        f.api.put(
            "services",
            service("load-balancer", ingress=[{"hostname": "a1.elb.example.com"}, {"hostname": "not/a/name"}]),
        )
        f.wait_for(["a1.elb.example.com:80"])
        f.api.put(
            "services",
            service(
                "load-balancer", ingress=[{"ip": "198.51.100.1", "hostname": "lb.example.com"}, {"ip": "198.51.100.2"}]
            ),
        )
        f.wait_for(["198.51.100.1:80", "198.51.100.2:80"])
        f.api.put_slice("shop", "web", [])
        f.wait_for([])
        f.api.put_slice("shop", "web", [endpoint(1, on=1), endpoint(2, on=2)])
        f.api.put("services", service(None))
        f.wait_for(PODS)
        assert not f.api.seen("nodes")


def test_instances_remain_while_their_addresses_are_unknown(f):
    f.api.put("services", service("node-port"))
    with f.sync("-n", "shop") as sync:
        f.wait_for(node_ports(1, 2, 3))
        assert sync.end() == 0
    f.api.put("services", service("NodePort"))
    with f.sync("-n", "shop") as sync:
        assert (
            "invalid annotation quoll.dev/address ignored: Service shop/web: expected pod, node-port, load-balancer"
            in sync.log_tail()
        )
        assert f.addresses() == [node_ports(1, 2, 3)] * 5
        f.api.answer = lambda resource, namespace: 403 if resource == "nodes" else 200
        f.api.delete("nodes", "", "node-3")
        f.api.put("services", service("node-port"))
        eventually(
            lambda: "access to Nodes is forbidden: grant the verbs list and watch" in sync.http("/readyz")[1],
            what=sync.log_tail,
        )
        eventually(sync.ready, what="readiness, since all else works")
        assert f.addresses() == [node_ports(1, 2, 3)] * 5
        f.api.answer = lambda resource, namespace: 200
        f.wait_for(node_ports(1, 2))


def test_a_misspelt_annotation_leaves_a_running_service_with_its_pods(f):
    f.api.put("services", service(None))
    with f.sync() as sync:
        f.wait_for(PODS)
        f.api.put("services", service("NodePort"))
        eventually(lambda: "invalid annotation quoll.dev/address" in sync.log_tail(), what=sync.log_tail)
        f.api.put_slice("shop", "web", [endpoint(3, on=1)])
        f.wait_for(["10.0.0.3:8080"])


def test_node_ports_without_a_usable_node_are_reported(f):
    path = f.dir / "all.json"
    path.write_text(json.dumps(service("node-port")) + json.dumps(node(1, addresses=[("Hostname", "one")])))
    with f.sync("--manifests", path) as sync:
        assert "no instances registered: a Service asks for node ports, but no ready Node has" in sync.log_tail()


def test_manifests_have_their_own_nodes(f):
    endpoints = {
        "apiVersion": "v1",
        "kind": "Endpoints",
        "metadata": {"name": "web", "namespace": "shop"},
        "subsets": [{"addresses": [{"ip": "10.0.0.1"}], "ports": [{"name": "http", "port": 8080}]}],
    }
    nodes = node(5), node(6, ready=True)  # YAML makes a boolean of an unquoted True
    broken = [
        {"apiVersion": "v1", "kind": "Node"},
        {**node(7), "status": {"addresses": [5, {"type": "InternalIP", "address": "x"}]}},
    ]
    path = f.dir / "all.json"
    path.write_text(
        json.dumps(
            {"apiVersion": "v1", "kind": "List", "items": [service("node-port"), endpoints, *nodes, *broken]}
        )
    )
    with f.sync("--manifests", path) as sync:
        f.wait_for(node_ports(5, 6))
        assert "unreadable" not in sync.http("/readyz")[1]
