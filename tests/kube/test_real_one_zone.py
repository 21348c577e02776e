"""Registered programs beside the Services of a real API server, which then fails. KUBE_SECONDS: for how long."""
import contextlib
import os
import socket
import time

from conftest import started
from harness.locking import QuollLock
from harness.quollproc import QuollProcess, dig, quoll
from harness.quollsrv import QuollServer
from harness.zkserver import WAIT_S, eventually, free_port

OUTAGE_S = float(os.environ.get("KUBE_SECONDS", "20"))
SERVICE = "{apiVersion: v1, kind: Service, metadata: {name: %s, namespace: %s}, spec: {ports: [{port: 80}]}}"


def test_registrations_come_and_go_beside_publish_and_through_an_outage(build_dir, tmp_path_factory):
    with started(tmp_path_factory) as kube, QuollServer(build_dir) as server, contextlib.ExitStack() as stack:
        def start(*args, ready=True):
            return stack.enter_context(QuollProcess(build_dir, *args, "--zk", server.address).start(ready))

        def start_sync(ready=True):
            return start("sync", "--kubeconfig", kube.kubeconfig, "--registrations", "curator", "--format", "curator",
                         ready=ready)

        def member(name, *flags):
            process = QuollLock(build_dir, server.address, f"/services/{name}", "--port", port, *flags, verb="member")
            stack.callback(process.close)
            return process

        def find(name):
            return dig(dns_port, f"{name}.svc.cluster.local")

        def await_record(name, addresses):
            began = time.monotonic()
            eventually(lambda: find(name) == addresses, timeout=90, what=lambda: f"{name}: {addresses}: {find(name)}")
            return time.monotonic() - began

        for namespace, name in ("shop", "cart"), ("zookeeper", "quoll"):
            kube.kubectl("create", "namespace", namespace)
            kube.apply(SERVICE % (name, namespace))
        service = stack.enter_context(socket.create_server(("127.0.0.1", 0)))
        service.settimeout(WAIT_S)
        port, dns_port, mapped = str(service.getsockname()[1]), free_port(), free_port()
        syncs = [start_sync(), start_sync()]
        start("dns", "--dns-listen", f"127.0.0.1:{dns_port}")
        start("publish", "--kubeconfig", kube.kubeconfig)
        member("orders")  # Kubernetes rejects its loopback address, so it is not published
        member("quoll")
        member("billing", "--address", "10.1.0.7")
        print(f"found after {await_record('orders.zookeeper', ['127.0.0.1']):.2f} s")
        start("proxy", "--map", f"{mapped}=orders.zookeeper")
        with socket.create_connection(("127.0.0.1", mapped)):
            service.accept()[0].close()
        eventually(lambda: "10.96." in quoll(build_dir, "get", "--zk", server.address,
                                             "/quoll/registry/default/zookeeper/billing").stdout,
                   what="the published Service")
        await_record("billing.zookeeper", ["10.1.0.7"])
        eventually(lambda: sum(sync.metric("quoll_sync_registration_conflicts") for sync in syncs) == 1)
        known = {name: find(name) for name in ("cart.shop", "quoll.zookeeper")}
        assert all(len(found) == 1 and found[0].startswith("10.96.") for found in known.values()), known
        known["billing.zookeeper"] = ["10.1.0.7"]
        assert quoll(build_dir, "ls", "--zk", server.address, "/services").stdout.split() == [
            "billing", "cart.shop", "kubernetes.default", "orders", "quoll", "quoll.zookeeper"]

        kube.run("stop")
        stopped, delays = time.monotonic(), []
        while time.monotonic() < stopped + OUTAGE_S:
            if len(syncs) == 2 and time.monotonic() > stopped + OUTAGE_S / 2:
                syncs.append(start_sync(ready=False))
                eventually(lambda: syncs[2].metric("quoll_sync_source_lost") == 1)
                assert syncs[0].end() == syncs[1].end() == 0
            visitor = member("visitor")
            delays.append(await_record("visitor.zookeeper", ["127.0.0.1"]))
            visitor.process.terminate()
            delays.append(await_record("visitor.zookeeper", []))
            assert {name: find(name) for name in known} == known
        print(f"{len(delays)} changes; median {sorted(delays)[len(delays) // 2]:.2f} s, worst {max(delays):.2f} s")
        assert max(delays) < 4

        kube.run("up")
        kube.kubectl("delete", "service", "quoll", "-n", "zookeeper")
        await_record("quoll.zookeeper", ["127.0.0.1"])
        assert find("cart.shop") == known["cart.shop"]
