"""--outside under a real kubelet and kube-proxy, from a client that reaches only the node and a load balancer address.

kube-proxy serves that address on the node, as it does with MetalLB.
"""
import collections
import concurrent.futures
import contextlib
import functools
import ipaddress
import json
import os
import pathlib
import socket
import sys
import time

import pytest

import outside_host
from harness import rawdns
from harness.grpc_peers import DRIVERS, Library, Xds
from harness.quollproc import QuollProcess, QuollUp, dig
from harness.zkserver import eventually
from node import ROLLOUT_S, host_port

NEEDS_IMAGES = False
BACKEND = pathlib.Path(__file__).with_name("outside_backend.py")
Addresses = collections.namedtuple("Addresses", "node client balancer record")
ADDRESSES = {"ipv4": Addresses("10.244.0.1", "192.0.2.2", "198.51.100.1", "A"),
             "ipv6": Addresses("fd00:244::1", "2001:db8::2", "2001:db8:1::1", "AAAA")}
SERVICES = {"nodes": {"type": "NodePort"}, "local": {"type": "NodePort", "externalTrafficPolicy": "Local"},
            "balanced": {"type": "LoadBalancer", "allocateLoadBalancerNodePorts": False}}


@pytest.fixture(name="client")
def client_fixture(cluster):
    """The client's network namespace. The test itself runs in the node's."""
    at = ADDRESSES[cluster.family]
    with cluster.network(), outside_host.linked(at.client, at.node, [at.balancer]) as client:
        yield client


def deploy(cp, balancer):
    """The pods run the node's Python, because no image can be pulled. preStop gives kube-proxy time, as is usual."""
    mounts, labels = [name for name in ("usr", "lib", "lib64") if os.path.exists(f"/{name}")], {"app": "web"}
    container = {"name": "web", "image": "localhost/pause:1", "imagePullPolicy": "Never",
                 "command": ["/usr/bin/python3", "-c", BACKEND.read_text()],
                 "readinessProbe": {"tcpSocket": {"port": 8080}, "periodSeconds": 1},
                 "lifecycle": {"preStop": {"sleep": {"seconds": 8}}},
                 "volumeMounts": [{"name": name, "mountPath": f"/{name}", "readOnly": True} for name in mounts]}
    pod = {"containers": [container], "volumes": [{"name": name, "hostPath": {"path": f"/{name}"}} for name in mounts]}
    cp.apply(json.dumps({"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "web"},
                         "spec": {"replicas": 2, "selector": {"matchLabels": labels},
                                  "template": {"metadata": {"labels": labels}, "spec": pod}}}))
    ports = [{"name": "text", "port": 5432, "targetPort": 8080}, {"name": "grpc", "port": 80, "targetPort": 9090}]
    for name, spec in SERVICES.items():
        cp.apply(json.dumps({"apiVersion": "v1", "kind": "Service", "metadata": {"name": name},
                             "spec": {"selector": labels, "ports": ports, **spec}}))
    cp.kubectl("patch", "service", "balanced", "--subresource=status", "-p",
               json.dumps({"status": {"loadBalancer": {"ingress": [{"ip": balancer}]}}}))
    cp.kubectl("rollout", "status", "deployment/web", f"--timeout={ROLLOUT_S}s")


def pods(cp):
    return {p["metadata"]["name"]: p["status"].get("podIP") for p in cp.get("/api/v1/namespaces/default/pods")["items"]}


def roll_out(cp, old):
    cp.kubectl("rollout", "restart", "deployment/web")
    eventually(lambda: not old.keys() & pods(cp) or time.sleep(0.5), ROLLOUT_S, "the end of the old pods")


def test_no_request_fails_during_a_rollout(build_dir, cluster, client):
    def by_dns(dns_port, record, name):
        """Takes the port from SRV, and returns a request that looks up the address each time."""
        def request():
            with client.socket(socket.SOCK_DGRAM) as s:
                s.sendto(rawdns.query(host, kind), ("127.0.0.1", dns_port))
                response = s.recv(512)
            assert response[6:12] == b"\0\1\0\0\0\0", response  # one record, which ends with the address
            return client.ask(str(ipaddress.ip_address(response[-size:])), int(port))

        kind, size = {"A": (1, 4), "AAAA": (28, 16)}[record]
        with client.inside():
            srv, = eventually(lambda: dig(dns_port, f"_text._tcp.{name}.default.svc.cluster.local", "SRV"))
        _, _, port, host = srv.split()
        assert (port == "5432") == (dns_port == 54 or name == "balanced")
        return request

    at, cp = ADDRESSES[cluster.family], cluster.cp
    deploy(cp, at.balancer)
    old, zk, ways = pods(cp), host_port(at.node, 2181), {}
    for address in *old.values(), cp.get("/api/v1/namespaces/default/services/nodes")["spec"]["clusterIP"]:
        with pytest.raises(OSError, match="unreachable"):
            client.ask(address, 8080)
    with contextlib.ExitStack() as stack:
        enter = stack.enter_context
        enter(QuollUp(build_dir, "--kubeconfig", cp.kubeconfig, "--client-listen", zk, "--node-ports=off"))
        with client.inside():
            for command in (["dns", "--dns-listen=127.0.0.1:53"],
                            ["dns", "--dns-listen=127.0.0.1:54", "--loopback-addresses"],
                            ["proxy", *(f"--map={port}={name}:text" for port, name in enumerate(SERVICES, 7000))]):
                enter(QuollProcess(build_dir, *command, "--outside", "--zk", zk))
            xds = enter(Xds(build_dir, zk, "--outside"))
            grpc = enter(Library("grpcio", [sys.executable, DRIVERS / "grpc_client.py"]).client(xds.bootstrap()))
        for port, name in enumerate(SERVICES, 7000):
            ways[name, "DNS"] = by_dns(53, at.record, name)
            ways[name, "loopback"] = by_dns(54, "A", name)
            ways[name, "map"] = functools.partial(client.ask, "127.0.0.1", port)
            ways[name, "xDS"] = enter(grpc.dial(f"{name}.default:80")).call
        for way, request in ways.items():
            eventually(lambda: old.keys() & request(), what=way)
        tally = collections.defaultdict(collections.Counter)
        rollout = enter(concurrent.futures.ThreadPoolExecutor()).submit(roll_out, cp, old)
        finished = False
        while not finished:
            finished = concurrent.futures.wait([rollout], 0.05).done
            for way, request in ways.items():
                outcome, = request()
                tally[way][outcome] += 1
        rollout.result()
    new = pods(cp).keys()
    for way, outcomes in tally.items():
        print(*way, dict(outcomes))
        assert outcomes.keys() <= old.keys() | new and outcomes.keys() & new, way
