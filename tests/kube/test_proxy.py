"""Ports that lead to the Pods of a real cluster: from kubectl to curl, while all Pods are replaced, and how soon a change counts.

No kubelet runs here, so the tests do its work: they start and end what is in a Pod, and tell the API server."""
import collections
import contextlib
import json
import re
import socket
import statistics
import subprocess
import time

import pytest

from harness import machine, netlab
from harness.quollproc import QuollProcess, QuollUp
from harness.skipping import need, skip_loudly
from harness.zkserver import WAIT_S, eventually, free_port

ROUNDS = 20
PODS = "10.244.9"  # the API server takes no Pods at loopback addresses


class Pod:
    """One that is ready: a web server that says its address."""

    def __init__(self, cp, build_dir, number, port):
        self.cp, self.name, self.address = cp, f"web-{number}", f"{PODS}.{number + 1}"
        server = build_dir / "examples" / "shop" / "backends"
        self.process = subprocess.Popen([server, f"{self.address}:{port}", "--", "sleep", "infinity"])
        eventually(lambda: socket.create_connection((self.address, port)).close() is None, what=f"a server at {self.address}")
        cp.pod("roll", "web", number, self.address)

    def delete(self, *how):
        self.cp.kubectl("delete", "pod", self.name, "-n", "roll", *how)

    def stop(self):
        self.process.terminate()
        self.process.wait()


class Shop(QuollUp):
    """A Service with three Pods, behind a port map and its node port."""

    def __init__(self, build_dir, cp):
        self.cp, self.build_dir, self.pods, self.pod_count = cp, build_dir, [], 0
        self.ways, self.pod_port = {"map": free_port(), "node port": free_port()}, free_port()
        super().__init__(build_dir, "--kubeconfig", cp.kubeconfig, "--map", f"{self.ways['map']}=web.roll:http")

    def create(self):
        self.cp.apply(f"""
apiVersion: v1
kind: Namespace
metadata: {{name: roll}}
---
apiVersion: v1
kind: Service
metadata: {{name: web, namespace: roll}}
spec:
  type: NodePort
  selector: {{app: web}}
  ports: [{{name: http, port: 80, targetPort: {self.pod_port}, nodePort: {self.ways["node port"]}}}]
""")
        for _ in range(3):
            self.add_pod()

    def add_pod(self):
        self.pods.append(Pod(self.cp, self.build_dir, self.pod_count, self.pod_port))
        self.pod_count += 1
        self.wait_for(self.pods[-1], "used")

    def seen(self, pod):
        """At each port: its state, and how many connections it has."""
        own = (f"{self.ways['map']}=web.roll:http", f"node port {self.ways['node port']}")  # other tests leave Services
        maps = [m for m in json.loads(self.http("/proxy")[1])["maps"] if m["map"] in own]
        assert len(maps) == 2, maps
        return [next(((e["state"], e.get("open", 0)) for e in m["endpoints"] if e["address"] == pod.address), ("gone", 0)) for m in maps]

    def wait_for(self, pod, state):
        """At both ports. One that is not used must have no connection left."""
        eventually(lambda: all(s == state and (s == "used" or n == 0) for s, n in self.seen(pod)),
                   what=lambda: f"{pod.address} {state}; it is {self.seen(pod)}")

    def close(self):
        for pod in self.pods:
            pod.stop()
        super().close()


@pytest.fixture(scope="module")
def pod_addresses():
    """They are this machine's."""
    need(machine.NETWORKS)
    subprocess.run(["ip", "route", "replace", "local", f"{PODS}.0/24", "dev", "lo"], check=True)
    yield
    subprocess.run(["ip", "route", "del", "local", f"{PODS}.0/24", "dev", "lo"], check=True)


@pytest.fixture(scope="module")
def shop(build_dir, control_plane, pod_addresses):
    with Shop(build_dir, control_plane) as s:
        s.create()
        yield s


@pytest.mark.parametrize("way", ["map", "node port"])
def test_row_67_98_from_kubectl_to_curl(shop, way):
    done = subprocess.run(["curl", "-sSf", f"http://127.0.0.1:{shop.ways[way]}/"], capture_output=True, text=True, check=True, timeout=WAIT_S)
    assert re.match(r"Hello from cart, at (\S+):", done.stdout)[1] in [p.address for p in shop.pods]


class Load:
    """curl asks some hundred times a second, with a new connection each time. It ends when a request fails."""

    def __init__(self, port, log):
        self.log = log
        command = ["curl", "-sSfN", "--fail-early", "--rate", "1000/s", f"http://127.0.0.1:{port}/[1-1000000000]"]
        with open(log, "wb") as out:
            self.process = subprocess.Popen(command, stdout=out, stderr=out)

    def answers(self):
        """Of each address, how many."""
        text = self.log.read_text()
        assert self.process.poll() is None, text[-500:]
        return collections.Counter(re.findall(r"^Hello from cart, at (\S+):", text, re.M))

    def close(self):
        self.process.kill()
        self.process.wait()


def test_row_45_84_all_pods_are_replaced_under_load(shop, tmp_path):
    """As by a rolling update: a new Pod is ready, an old one is about to end, and has gone. Not one request fails."""
    with contextlib.ExitStack() as stack:
        loads = [stack.enter_context(contextlib.closing(Load(port, tmp_path / way))) for way, port in shop.ways.items()]
        for i in range(6):
            shop.add_pod()
            new, old = shop.pods[-1], shop.pods[i]
            for load in loads:
                eventually(lambda load=load, new=new: load.answers()[new.address], what="an answer of the new Pod")
            old.delete("--wait=false")
            shop.wait_for(old, "terminating")
            old.stop()
            old.delete("--force", "--grace-period=0")
            shop.wait_for(old, "gone")
        counts = [load.answers() for load in loads]
    print(f"{sum(c.total() for c in counts)} requests while all Pods were replaced twice; none failed")
    assert all(len(c) == 9 for c in counts), counts


@contextlib.contextmanager
def reachable_inside(host, port, target, folder):
    """Connections to this port of 127.0.0.1 in a network namespace arrive at that port outside."""
    config = folder / "haproxy.cfg"
    config.write_text(f"""
listen passage
    mode tcp
    timeout connect {WAIT_S}s
    timeout client 1h
    timeout server 1h
    bind 127.0.0.1:{port} namespace {host.ns}
    server outside 127.0.0.1:{target}
""")
    with subprocess.Popen(["haproxy", "-db", "-f", config]) as process:
        try:
            yield
        finally:
            process.kill()


def test_row_107_a_slice_changes(build_dir, control_plane, tmp_path):
    """From the API server to a port map and to the kernel's rules. In each round another endpoint takes over."""
    if why := netlab.missing():
        skip_loudly(f"the way into the kernel is not tested: {why}")
    with contextlib.ExitStack() as stack:
        net = stack.enter_context(contextlib.closing(netlab.Lab()))
        up = stack.enter_context(QuollUp(build_dir, "--kubeconfig", control_plane.kubeconfig, "--node-ports", "off"))
        stack.enter_context(reachable_inside(net.node, 2181, up.zk_port, tmp_path))
        proxy = QuollProcess(build_dir, "proxy", "--kernel", "--zk", "127.0.0.1:2181", "--map", "8080=quick.default")
        proxy.args = net.node.command(*proxy.args)
        stack.enter_context(proxy.start(ready=False))
        control_plane.apply(f"""
apiVersion: v1
kind: Service
metadata: {{name: quick, namespace: default}}
spec: {{clusterIP: 10.96.55.5, ports: [{{port: 80}}]}}
---
apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata: {{name: quick-1, namespace: default, labels: {{kubernetes.io/service-name: quick}}}}
addressType: IPv4
ports: [{{name: "", port: 8080}}]
endpoints: [{{addresses: [{net.endpoints[1].ip}]}}]
""")
        asks = {"port map": lambda: net.node.ask("127.0.0.1", 8080)[0], "kernel": lambda: net.client.ask("10.96.55.5", 80)[0]}
        for way, ask in asks.items():
            eventually(lambda ask=ask: ask() == "e2", what=f"an answer through the {way}")
        took = {way: [] for way in asks}
        for i in range(ROUNDS):
            new, began, behind = net.endpoints[i % 2], time.monotonic(), dict(asks)
            control_plane.patch("/apis/discovery.k8s.io/v1/namespaces/default/endpointslices/quick-1", {"endpoints": [{"addresses": [new.ip]}]})
            while behind:
                for way in [way for way, ask in behind.items() if ask() == new.name]:
                    took[way].append(time.monotonic() - began)
                    del behind[way]
                assert time.monotonic() - began < WAIT_S, f"{new.name} is not used by {list(behind)}"
            assert {ask() for ask in asks.values() for _ in range(20)} == {new.name}, "the old one is used no longer"
    for way, seconds in took.items():
        print(f"{way}: a change of the slice counts after {statistics.median(seconds) * 1000:.0f} ms, at most {max(seconds) * 1000:.0f}")
        assert statistics.median(seconds) < 1, "it takes milliseconds, but a busy machine may take longer"
