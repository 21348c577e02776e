"""The Kubernetes objects of bench/fleet, and their changes."""
import contextlib
import ipaddress
import itertools
import random
import threading
import time
from collections.abc import Callable, Iterator
from typing import NamedTuple

from fleet_api import ModelApi, Object, RealApi
from fleet_lab import lookup, wait_for

PODS, NODES, CLUSTER_IPS = map(ipaddress.IPv4Address, ("10.128.0.0", "172.16.0.1", "10.96.1.0"))
PORT: Object = {"name": "main", "port": 8080, "protocol": "TCP"}


@contextlib.contextmanager
def repeated(action: Callable[[], object], rate: float) -> Iterator[None]:
    """Runs it in a thread, so many times a second."""
    ended, began = threading.Event(), time.monotonic()

    def run() -> None:
        for n in itertools.count():
            if ended.wait(began + n / rate - time.monotonic()):
                return
            action()

    thread = threading.Thread(target=run, daemon=True)
    thread.start()
    try:
        yield
    finally:
        ended.set()
        thread.join()


class Slice(NamedTuple):
    service: str
    space: str
    part: int
    pods: list[int]

    def pod_name(self, number: int) -> str:
        return f"{self.service}-7d9c6b5f48-{number:05x}"


def service(name: str, space: str, cluster_ip: str = "None", node_port: int = 0) -> Object:
    labels = {"app.kubernetes.io/name": name, "app.kubernetes.io/managed-by": "Helm"}
    return {"apiVersion": "v1", "kind": "Service", "metadata": {"name": name, "namespace": space, "labels": labels},
            "spec": {"type": "NodePort" if node_port else "ClusterIP", "clusterIP": cluster_ip,
                     "ports": [{**PORT, "nodePort": node_port} if node_port else PORT]}}


class Cluster:
    """For each Service, 15 pods and half a Node. Of 100 Services, 82 have 5 pods, 16 have 34 and 2 have 250.
    A tenth are NodePorts and a tenth headless. `big.shop` has a pod on each Node, and `probe.shop` one pod."""

    def __init__(self, api: ModelApi | RealApi, services: int) -> None:
        self.api, self.numbers, self.random = api, itertools.count(1000), random.Random(1)
        self.nodes = [f"ip-{str(NODES + n).replace('.', '-')}.eu-west-1.compute.internal" for n in range(services // 2)]
        self.slices: list[Slice] = []
        spaces = ["shop", *(f"team-{n}" for n in range((services + 49) // 50))]
        api.put(*({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name}} for name in spaces))
        api.put(*map(self.node, range(len(self.nodes))))
        api.put(*map(self.backend, range(services)), service("big", "shop"), service("probe", "shop"))
        self.add_slices("big", "shop", len(self.nodes))
        api.put(*map(self.endpoint_slice, [*self.slices, Slice("probe", "shop", 0, [1])]))
        self.by_pod = [entry for entry in self.slices for _ in entry.pods]
        print(f"{services:,} Services, {len(self.by_pod):,} endpoints, {len(self.nodes):,} Nodes")

    def node(self, n: int) -> Object:
        return {"apiVersion": "v1", "kind": "Node", "metadata": {"name": self.nodes[n]},
                "status": {"addresses": [{"type": "InternalIP", "address": str(NODES + n)}],
                           "conditions": [{"type": "Ready", "status": "True"}]}}

    def backend(self, n: int) -> Object:
        name, space, kind = f"backend-{n}", f"team-{n // 50}", n // 100 % 10
        self.add_slices(name, space, 5 if n % 100 < 82 else 34 if n % 100 < 98 else 250)
        return service(name, space, "None" if kind == 2 else str(CLUSTER_IPS + n),
                       30000 + n // 1000 * 100 + n % 100 if kind == 1 else 0)

    def add_slices(self, name: str, space: str, count: int) -> None:
        for first in range(0, count, 100):
            pods = list(itertools.islice(self.numbers, min(100, count - first)))
            self.slices.append(Slice(name, space, first // 100, pods))

    def endpoint_slice(self, s: Slice) -> Object:
        return {"apiVersion": "discovery.k8s.io/v1", "kind": "EndpointSlice", "addressType": "IPv4", "ports": [PORT],
                "metadata": {"name": f"{s.service}-{s.part:05}", "namespace": s.space,
                             "labels": {"kubernetes.io/service-name": s.service}},
                "endpoints": [{"addresses": [str(PODS + n)], "nodeName": self.nodes[n % len(self.nodes)],
                               "zone": "eu-west-1" + "abc"[n % len(self.nodes) % 3],
                               "conditions": {"ready": True, "serving": True, "terminating": False},
                               "targetRef": {"kind": "Pod", "namespace": s.space, "name": s.pod_name(n)}}
                              for n in s.pods]}

    def add_pods(self) -> None:
        for s in self.slices:
            self.api.put(*({"apiVersion": "v1", "kind": "Pod", "spec": {"nodeName": self.nodes[n % len(self.nodes)]},
                            "metadata": {"name": s.pod_name(n), "namespace": s.space},
                            "status": {"phase": "Running", "podIP": str(PODS + n), "podIPs": [{"ip": str(PODS + n)}]}}
                           for n in s.pods))

    def replace_endpoint(self, name: str = "") -> None:
        """A random one, of all or of one Service."""
        entry = self.random.choice([s for s in self.slices if s.service == name] if name else self.by_pod)
        entry.pods[self.random.randrange(len(entry.pods))] = next(self.numbers)
        self.api.put(self.endpoint_slice(entry))

    def churn(self, count: int, rate: float, name: str = "") -> None:
        for _ in range(count):
            self.replace_endpoint(name)
            time.sleep(1 / rate)

    def delay(self, port: int = 1053) -> float:
        """Seconds from a change of `probe.shop` to the new answer."""
        time.sleep(0.03)
        number, began = next(self.numbers), time.monotonic()
        self.api.put(self.endpoint_slice(Slice("probe", "shop", 0, [number])))
        wait_for(lambda: lookup("probe.shop", port) == [str(PODS + number)], "a change in DNS", pause=0.001)
        return time.monotonic() - began
