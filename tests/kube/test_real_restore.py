"""The guide's restore under a real kubelet, while a pod and a host outside the cluster call Services."""
import collections
import concurrent.futures
import contextlib
import functools
import ipaddress
import json
import pathlib
import socket
import subprocess
import threading
import types

import pytest

import guide
from harness import rawdns
from harness.quollproc import QuollProcess
from node import CHART, QUOLL_DNS, ROLLOUT_S, host_port
from test_real_node import ENSEMBLE_ONLY, check_discovery
from test_real_outside import ADDRESSES, client_fixture, deploy, pods  # noqa: F401

NEEDS_RELEASES = ()
CALLER = pathlib.Path(__file__).with_name("restore_caller.py")
MAPS = {7000: "nodes", 7001: "young"}  # the second Service is younger than the first backup
BACKUPS = {"persistentVolumeClaim": {"claimName": "quoll-backup"}}


def install(release):
    dns = {"replicas": 1, "service": {"clusterIP": QUOLL_DNS[release.cluster.family]}}
    maps = [{"name": name, "port": port, "target": f"{name}.default:text"} for port, name in MAPS.items()]
    release.install(dns=dns, service={"type": "NodePort"}, proxy={"enabled": True, "maps": maps},
                    xds={"enabled": True, "replicas": 1}, backup={"enabled": True, "schedule": "0 0 29 2 *"})
    release.kubectl("wait", "job", "--all", "--for=condition=Complete", f"--timeout={ROLLOUT_S}s")


def untouched(release):
    """The identity of everything that a restore must leave alone."""
    own = release.get("services?labelSelector=app.kubernetes.io/name=quoll")["items"]
    services = {(service["metadata"]["uid"], json.dumps(service["spec"])) for service in own}
    return services, {(name, pod["metadata"]["uid"], pod["status"]["containerStatuses"][0]["restartCount"])
                      for component in ("dns", "proxy", "xds", "sync") for name, pod in release.pods(component).items()}


def start_caller(release):
    """Returns the addresses that the pod calls."""
    targets = [f"{name}.default.svc.quoll.internal.:5432" for name in MAPS.values()]
    targets += [f"quoll-proxy.{release.namespace}.svc.cluster.local.:{port}" for port in MAPS]
    spec = release.cp.get("/apis/apps/v1/namespaces/default/deployments/web")["spec"]["template"]["spec"]
    container = {key: spec["containers"][0][key] for key in ("name", "image", "imagePullPolicy", "volumeMounts")}
    container["command"] = ["/usr/bin/python3", "-c", CALLER.read_text(), *targets]
    release.cp.apply(json.dumps({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "caller"},
                                 "spec": {"containers": [container], "volumes": spec["volumes"]}}))
    release.cp.kubectl("wait", "pod/caller", "--for=condition=Ready", f"--timeout={ROLLOUT_S}s")
    return targets


def calls_of_the_pod(release):
    return [tuple(line.split(" ", 1)) for line in release.cp.kubectl("logs", "caller").splitlines()]


def call_by_name(client, record, name, node_port):
    kind, size = {"A": (1, 4), "AAAA": (28, 16)}[record]
    with client.socket(socket.SOCK_DGRAM) as s:
        s.sendto(rawdns.query(f"{name}.default.svc.cluster.local", kind), ("127.0.0.1", 53))
        response = s.recv(512)
    assert response[6:12] == b"\0\1\0\0\0\0", response  # one record, which ends with the address
    return client.ask(str(ipaddress.ip_address(response[-size:])), node_port)


def call_until(stop, ways):
    calls = []
    while not stop.wait(0.1):
        calls += [(way, " ".join(request())) for way, request in ways.items()]
    return calls


def move_to_a_dead_node(release, pod):
    """Schedules a server on a node without a kubelet, with a local volume, and marks that node as unreachable."""
    cp, host = release.cp, {"kubernetes.io/hostname": "node-2"}
    term = {"matchExpressions": [{"key": key, "operator": "In", "values": [value]} for key, value in host.items()]}
    room, ready = {"cpu": "4", "memory": "8Gi", "pods": "10"}, {"type": "Ready", "status": "True"}
    cp.send("POST", "/api/v1/nodes", {"metadata": {"name": "node-2", "labels": {**host, "kubernetes.io/os": "linux"}},
                                      "status": {"capacity": room, "conditions": [ready]}})
    cp.send("POST", "/api/v1/persistentvolumes", {"metadata": {"name": "dead"}, "spec": {
        "storageClassName": "local", "capacity": {"storage": "1Ti"}, "accessModes": ["ReadWriteOnce"],
        "local": {"path": "/dead"}, "nodeAffinity": {"required": {"nodeSelectorTerms": [term]}}}})
    cp.kubectl("cordon", "node")
    release.kubectl("delete", "pvc", f"data-{pod}", "--wait=false")
    release.kubectl("delete", "pod", pod)
    release.wait(lambda: release.pods()[pod]["spec"].get("nodeName") == "node-2", "the pod on the other node")
    cp.kubectl("uncordon", "node")
    cp.patch("/api/v1/nodes/node-2/status", {"status": {"conditions": [{**ready, "status": "Unknown"}]}})


def test_a_dead_node_stops_the_restore_before_any_deletion_and_the_runbook_replaces_its_server(release, tmp_path):
    ns = types.SimpleNamespace(name=release.namespace, nodes=types.SimpleNamespace(dir=tmp_path))
    release.install(**ENSEMBLE_ONLY, backup={"enabled": True, "schedule": "0 0 29 2 *"})
    release.kubectl("wait", "job", "--all", "--for=condition=Complete", f"--timeout={ROLLOUT_S}s")
    acknowledged = release.load().finish()
    move_to_a_dead_node(release, "quoll-1")

    with pytest.raises(subprocess.CalledProcessError) as stopped:
        for command in guide.documented(ns, "Restore a backup", **release.values, restore={"volume": BACKUPS}):
            release.cp.call(*("--timeout=20s" if word == "--timeout=2m" else word for word in command))
    assert "timed out waiting for the condition on pods/quoll-1" in stopped.value.stderr
    assert not any("deletionTimestamp" in claim["metadata"] for claim in release.get("persistentvolumeclaims")["items"])
    release.upgrade(wait=False)
    release.wait(lambda: len(release.ready()) == 2, "the two healthy servers")

    *find, taint, delete_claim, delete_pod, untaint = guide.documented(ns, "A node is dead")
    for command in *find, taint:
        release.cp.call(*command)
    release.wait(lambda: "Unschedulable" in json.dumps(release.pods()["quoll-1"]["status"]), "a pending replacement")
    for command in delete_claim, delete_pod:
        release.cp.call(*command)
    release.wait_for_voters(3)
    release.assert_stored(acknowledged)
    release.cp.call(*untaint)
    release.cp.kubectl("delete", "node", "node-2")


def test_no_call_fails_during_repeated_restores(build_dir, release, client, tmp_path):  # noqa: F811
    cp, at = release.cp, ADDRESSES[release.cluster.family]
    ns = types.SimpleNamespace(name=release.namespace, nodes=types.SimpleNamespace(dir=tmp_path))

    def follow(heading, steps=slice(None), **values):
        release.values |= values
        for command in guide.documented(ns, heading, **release.values)[steps]:
            cp.call(*command)

    def back_up(znode):
        create(znode)
        follow("Schedule backups")
        return max(release.volume("quoll-backup").glob("*.snapshot")).name

    def create(znode):
        with release.client() as zk:
            zk.create(znode)

    def await_job(text):
        release.wait(lambda: text in release.kubectl("logs", "-l", "app.kubernetes.io/component=restore"), text)

    def await_restored(*znodes):
        await_job("Restored")
        release.wait_for_voters(3)
        with release.client() as zk:
            assert set(zk.get_children("/")) == {"zookeeper", "quoll", *znodes}
        # Once the readers have a new Service, they have also applied the restored registry.
        name = f"after-{next(release.cluster.numbers)}"
        cp.kubectl("expose", "service", "nodes", "--type=NodePort", "--port=5432", "--target-port=8080", "--name", name)
        release.wait(lambda: call_by_name(client, at.record, name, node_port(name)), f"{name} outside")
        check_discovery(release, name)

    def node_port(name):
        return cp.get(f"/api/v1/namespaces/default/services/{name}")["spec"]["ports"][0]["nodePort"]

    deploy(cp, at.balancer)
    backends = set(pods(cp))
    install(release)
    first = back_up("/first")
    selected = {"selector": {"app": "web"}, "ports": [{"name": "text", "port": 5432, "targetPort": 8080}]}
    cp.apply(json.dumps({"apiVersion": "v1", "kind": "Service", "metadata": {"name": "young"},
                         "spec": {"type": "NodePort", **selected}}))
    before, stop, ways = untouched(release), threading.Event(), {}

    with contextlib.ExitStack() as stack:
        zk = host_port(at.node, release.get("services/quoll")["spec"]["ports"][0]["nodePort"])
        with client.inside():
            for command in (["dns", "--dns-listen=127.0.0.1:53"],
                            ["proxy", *(f"--map={port}={name}:text" for port, name in MAPS.items())]):
                stack.enter_context(QuollProcess(build_dir, *command, "--outside", "--zk", zk))
        for port, name in MAPS.items():
            ways[f"outside, DNS, {name}"] = functools.partial(call_by_name, client, at.record, name, node_port(name))
            ways[f"outside, map, {name}"] = functools.partial(client.ask, "127.0.0.1", port)
        for way, request in ways.items():
            release.wait(lambda: backends & set(request()), way)
        targets = start_caller(release)
        release.wait(lambda: {t for t, peer in calls_of_the_pod(release)[-4:] if peer in backends} == set(targets),
                     "the pod's calls")
        warmed_up = len(calls_of_the_pod(release))
        outside = stack.enter_context(concurrent.futures.ThreadPoolExecutor()).submit(call_until, stop, ways)
        stack.callback(stop.set)

        create("/discarded")
        follow("Restore a backup", restore={"volume": BACKUPS})
        await_restored("first")

        # The same values give a Job with the name of the finished one.
        second = back_up("/second")
        create("/discarded")
        follow("Restore a backup")
        await_restored("first", "second")

        # A mistake fails the test. If that is ignored, it starts no empty ensemble, and can be corrected.
        with pytest.raises(subprocess.CalledProcessError):
            follow("Restore a backup", restore={"volume": BACKUPS, "path": "mistyped"})
        assert first in release.kubectl("logs", "quoll-test-restore")
        follow("Restore a backup", slice(-2, None))
        await_job(first)
        assert not release.ready()
        follow("Restore a backup", slice(-1, None), restore={"volume": BACKUPS, "path": second})
        await_restored("first", "second")

        create("/kept")
        release.upgrade()
        release.helm("upgrade", "quoll", CHART, "--reuse-values", "--wait")
        with release.client() as zk:
            assert zk.exists("/kept")

    assert untouched(release) == before
    tally = collections.defaultdict(collections.Counter)
    for way, outcome in calls_of_the_pod(release)[warmed_up:] + outside.result():
        tally[way][outcome] += 1
    print(*(f"{way}: {dict(outcomes)}" for way, outcomes in tally.items()), sep="\n")
    assert tally.keys() == {*ways, *targets}
    assert all(outcomes.keys() <= backends for outcomes in tally.values())
    release.test()
