"""A service moves to pods on three nodes, while its old instances and most of its callers have no route to pods."""
import json
import socket

import pytest

import outside_host
import three_nodes
from conftest import ControlPlane
from harness import clients, javaclient
from harness.paths import TOP
from harness.skipping import skip_loudly
from node import missing
from test_real_move import NODE, POD_PORT, Move, wait

NODES = {"node": NODE, "node-2": "10.244.2.1", "node-3": "10.244.3.1"}
OUTSIDE = "10.244.9.2"  # every node routes this range, and no pod is in it
# Behind a node port, a gRPC client leaves a terminating pod only when its connection reaches the maximum age.
CONNECTION_AGE_S, PRE_STOP_S = 5, 15


class OutsideMove(Move):
    """Three pods run on two nodes, so a share that followed the number of nodes would be wrong."""

    host, instances, calling_nodes, reader_flags = OUTSIDE, 3, tuple(NODES), ("--outside",)

    def __init__(self, build_dir, cp, folder, outside):
        super().__init__(build_dir, cp, folder)
        self.on_host = outside.inside
        self.env["QUOLL_OUTSIDE"] = "true"  # for the picker
        self.client = clients.connect(self.zk)
        self.callback(clients.close, self.client)

    def expose(self, name, ports):
        self.apply("v1", "Service", name, {"type": "NodePort", "selector": {"app": "web"}, "ports": [ports[name]]})

    def deploy(self, nodes=("node-2", "node-3")):
        hostname = "kubernetes.io/hostname"
        term = {"matchExpressions": [{"key": hostname, "operator": "In", "values": nodes}]}
        affinity = {"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": [term]}}}
        spread = {"topologyKey": hostname, "maxSkew": 1, "whenUnsatisfiable": "DoNotSchedule",
                  "labelSelector": {"matchLabels": {"app": "web"}}, "matchLabelKeys": ["pod-template-hash"]}
        pod = self.serving_pod(CONNECTION_AGE_S, lifecycle={"preStop": {"sleep": {"seconds": PRE_STOP_S}}})
        self.roll_out(pod | {"affinity": affinity, "topologySpreadConstraints": [spread]})
        wait(lambda: len(self.pods()) == self.instances, "the end of the replaced pods")
        assert {pod["spec"]["nodeName"] for pod in self.pods()} == set(nodes)
        self.assert_only_nodes_are_reachable()

    def pods(self):
        return self.cp.get("/api/v1/namespaces/shop/pods?labelSelector=app=web")["items"]

    def service(self):
        return self.cp.get("/api/v1/namespaces/shop/services/web")["spec"]

    def assert_only_nodes_are_reachable(self):
        def connects(address):
            socket.create_connection(address, 10).close()
            return True

        service = self.service()
        port, = service["ports"]
        internal = [(pod["status"]["podIP"], POD_PORT) for pod in self.pods()] + [(service["clusterIP"], port["port"])]
        for address in internal:
            wait(lambda: connects(address), f"a connection from the node to {address}")
            with self.on_host(), pytest.raises(OSError, match="Network is unreachable"):
                connects(address)
        with self.on_host():
            for node in NODES.values():
                wait(lambda: connects((node, port["nodePort"])), f"the node port of {node}")

    def start_other_callers(self):
        java = javaclient.command(TOP / "tests/kube/MoveCaller.java", self.dir / "classes", javaclient.CURATOR_JARS)
        self.call("curator", *java, self.zk, "web")

    def curator_instances(self):
        """The addresses in the znodes of the old instances, and those in all others."""
        found = [json.loads(self.client.get(f"/services/web/{child}")[0])
                 for child in self.client.get_children("/services/web")]
        addresses = sorted((instance["address"], instance["port"]) for instance in found)
        return [a for a in addresses if a[0] == OUTSIDE], [a for a in addresses if a[0] != OUTSIDE]

    def expectation(self, way, percent):
        """Curator ignores weights and rules: it calls each znode in turn."""
        if way != "curator":
            return super().expectation(way, percent)
        port = self.service()["ports"][0]["nodePort"]
        nodes = sorted({(pod["status"]["hostIP"], port) for pod in self.pods()}) if percent else []
        wait(lambda: self.curator_instances()[1] == nodes, f"Curator's znodes for {nodes}")
        old = self.curator_instances()[0]
        return 500, 100 * len(nodes) / (len(nodes) + len(old)), 2 if nodes and old else 0


def test_a_service_moves_without_a_lost_call_where_hosts_cannot_reach_pods(build_dir, tmp_path_factory):
    cp = ControlPlane(tmp_path_factory.mktemp("three"))
    if reason := missing(cp) or javaclient.missing(javaclient.CURATOR_JARS[:4], "libcurator-discovery-java"):
        skip_loudly(reason)
    with (three_nodes.started(cp, None) as cluster, cluster.network(),
          outside_host.linked(OUTSIDE, NODE, [NODES["node-2"], NODES["node-3"]]) as outside,
          OutsideMove(build_dir, cp, cp.dir / "move", outside) as move):
        move.run()
        assert not move.curator_instances()[0]
        replaced = {pod["metadata"]["name"] for pod in move.pods()}
        move.deploy(("node", "node-2"))  # one outside address leaves, and another one appears
        assert not replaced & {pod["metadata"]["name"] for pod in move.pods()}
        move.expect(100, "rolling update")
