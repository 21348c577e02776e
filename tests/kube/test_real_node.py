"""The Helm chart and the image under a real kubelet, on IPv4 and on IPv6 only, with the commands of docs/kubernetes.md.

The pods' logs of each test are in the cluster's directory, as NAMESPACE.log.
"""
import concurrent.futures
import json
import os
import socket
import subprocess
import urllib.request

import pytest

from harness.paths import TOP
from node import IMAGE, LAST_RELEASE, QUOLL_DNS, Failed, released_image

ENSEMBLE_ONLY = {"sync": {"enabled": False}, "dns": {"enabled": False}}


def resolve(release, name, *options):
    """Queries CoreDNS, as a pod does."""
    kind = "AAAA" if release.cluster.family == "ipv6" else "A"
    command = ["dig", "@::1", "+short", "+tries=1", "+time=2", *options, name, kind]
    return subprocess.run(command, capture_output=True, text=True, check=False).stdout.split()


def check_discovery(release, service):
    """A new Service passes through sync, the ensemble, quoll dns and CoreDNS."""
    release.kubectl("create", "service", "clusterip", service, "--tcp=80:8080")
    address = release.get(f"services/{service}")["spec"]["clusterIP"]
    name = f"{service}.{release.namespace}.svc.quoll.internal"
    release.wait(lambda: resolve(release, name) == [address], f"{service} in DNS")
    assert resolve(release, name, "+tcp") == [address]


def check_xds(release):
    """A gRPC client finds the xDS pods, which are the only gRPC servers here. They do not have its method."""
    bootstrap = json.loads(release.get("configmaps/quoll-xds")["data"]["bootstrap.json"])
    host, port = bootstrap["xds_servers"][0]["server_uri"].split(":")
    assert resolve(release, host) == [release.get("services/quoll-xds")["spec"]["clusterIP"]]
    bootstrap["xds_servers"][0]["server_uri"] = release.address("quoll-xds", port)  # only pods use CoreDNS
    client = [TOP / "examples/grpc/client.py", f"xds:///quoll-xds.{release.namespace}"]
    env = {"GRPC_XDS_BOOTSTRAP_CONFIG": json.dumps(bootstrap)}
    release.wait(
        lambda: "UNIMPLEMENTED" in subprocess.run(client, env=env, capture_output=True, text=True, check=False).stderr,
        "a response from a gRPC endpoint",
    )


def dns_values(release):
    return {"service": {"clusterIP": QUOLL_DNS[release.cluster.family]}}


def http_get(address, path, **headers):
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    with opener.open(urllib.request.Request(f"http://{address}{path}", headers=headers), timeout=5) as response:
        return response.read()


def four_letter_word(address, word):
    host, port = address.rsplit(":", 1)
    with socket.create_connection((host.strip("[]"), int(port)), timeout=5) as connection:
        connection.sendall(word)
        return connection.makefile("rb").read()


def uids(release, kinds):
    found = json.loads(release.kubectl("get", kinds, "-o", "json"))["items"]
    return {(o["kind"], o["metadata"]["name"]): o["metadata"]["uid"] for o in found}


def test_cluster_cannot_reach_or_change_the_host(cluster):
    with cluster.network():
        links = json.loads(subprocess.check_output(["ip", "-json", "link"]))
        routes = [subprocess.check_output(["ip", version, "route", "show", "default"]) for version in ("-4", "-6")]
    assert not any(routes)
    assert {link.get("master", link["ifname"]) for link in links if "UP" in link["flags"]} == {"lo", "cni0"}
    cgroups = [f"/sys/fs/cgroup/{name}" for name in ("", *os.listdir("/sys/fs/cgroup"))]
    for path in ("/", "/proc/sys/kernel", "/proc/sys/vm", "/proc/sys/fs", *cgroups):
        assert os.statvfs(cluster.path(path)).f_flag & os.ST_RDONLY, path


def test_every_component_works_under_a_resource_quota(release):
    """A quota refuses each pod that lacks one of its resources."""
    release.kubectl("create", "quota", "team", "--hard=requests.cpu=4,requests.memory=8Gi,limits.memory=16Gi,pods=20")
    ns = release.namespace
    maps = [
        {"name": "tcp-zk", "port": 2181, "target": f"quoll.{ns}:tcp-client"},
        {"name": "udp-dns", "port": 53, "protocol": "UDP", "target": f"quoll-dns.{ns}:dns"},
    ]
    on = {"enabled": True}
    release.install(dns=dns_values(release), xds=on, console=on, publish=on, backup=on, proxy={**on, "maps": maps})
    assert release.test().count("Succeeded") == 2
    api_server = release.cp.get("/api/v1/namespaces/default/services/kubernetes")["spec"]["clusterIP"]
    assert api_server in release.kubectl("exec", "quoll-0", "--", "quoll", "resolve", "kubernetes.default")
    check_discovery(release, "shop")

    with release.client() as client:
        client.create("/greeting", b"hello")
        # The registered instance is a server's client port, so that the published Service has something to reach.
        instance = {"name": "legacy", "id": "1", "address": release.ready()["quoll-0"], "port": 2181}
        client.create("/services/legacy/1", json.dumps(instance).encode(), makepath=True)
    release.wait(lambda: b"Mode: " in four_letter_word(release.address("legacy"), b"srvr"), "the published Service")

    headers = {"Host": "quoll-console:8081", "Authorization": "Bearer " + release.password("console")}
    assert b"hello" in http_get(release.address("quoll-console", 8081), "/v1/node/greeting", **headers)

    release.kubectl("create", "job", "backup-now", "--from=cronjob/quoll-backup")
    release.kubectl("wait", "job/backup-now", "--for=condition=Complete", "--timeout=120s")
    assert list(release.volume("quoll-backup").glob("*.snapshot"))

    with release.client(release.address("quoll-proxy")) as client:
        assert client.get("/greeting")[0] == b"hello"
    proxy = release.get("services/quoll-proxy")["spec"]["clusterIP"]
    query = ["dig", f"@{proxy}", "+short", f"shop.{ns}.svc.quoll.internal", "AAAA" if ":" in proxy else "A"]
    assert subprocess.check_output(query, text=True).strip() == release.get("services/shop")["spec"]["clusterIP"]
    check_xds(release)
    release.assert_no_restarts()

    # The backup restores under the same quota.
    release.helm("uninstall", "quoll")
    release.kubectl("delete", "pvc", "-l", "app.kubernetes.io/name=quoll,app.kubernetes.io/component=server")
    off, backups = {"enabled": False}, {"persistentVolumeClaim": {"claimName": "quoll-backup"}}
    release.install(
        **ENSEMBLE_ONLY, xds=off, console=off, publish=off, backup=off, proxy=off, restore={"volume": backups}
    )
    with release.client() as client:
        assert client.get("/greeting")[0] == b"hello"


def test_rolling_upgrade_and_scaling_lose_no_write_or_session(release):
    release.install(**ENSEMBLE_ONLY)
    load, before = release.load(), uids(release, "pods")
    release.upgrade(config={"maxClientCnxns": 200})
    assert not set(before.values()) & set(uids(release, "pods").values())
    for replicas in (5, 1, 3):  # the last step reuses volumes with old data
        load.progress()
        release.upgrade(replicas=replicas)
        release.wait_for_voters(replicas)
    release.assert_nothing_lost(load)
    release.assert_no_restarts()
    release.test()


def test_switching_between_dns_on_each_node_and_replicas_loses_no_query(release):
    release.install(replicas=1, sync={"replicas": 1}, dns=dns_values(release))
    check_discovery(release, "web")
    query = ["dig", f"@{QUOLL_DNS[release.cluster.family]}", "+tries=1", f"web.{release.namespace}.svc.quoll.internal"]

    def kinds():
        names = release.kubectl("get", "daemonset,deployment", "-o", "name").split()
        return [name.split(".")[0] for name in names if name.endswith("/quoll-dns")]

    def await_only(kind, pods):
        assert kinds() == [kind]
        release.wait(lambda: len(release.pods("dns")) == pods, "the end of the old pods")

    def switch(replicas, kind):
        release.upgrade(dns={**dns_values(release), "replicas": replicas})
        assert kinds() == ["daemonset", "deployment"]
        release.upgrade()
        await_only(kind, replicas or 1)

    def roll_back(with_both, earlier):
        release.helm("rollback", "quoll", with_both, "--wait")
        assert kinds() == ["daemonset", "deployment"]
        release.helm("rollback", "quoll", earlier, "--wait")
        await_only("deployment", 2)

    with concurrent.futures.ThreadPoolExecutor() as pool:
        for step in (switch, 2, "deployment"), (switch, None, "daemonset"), (roll_back, "4", "3"):
            switching = pool.submit(*step)
            while not concurrent.futures.wait([switching], 0.2).done:
                assert "status: NOERROR" in subprocess.check_output(query, text=True)
            switching.result()


def test_lost_volumes_are_repaired(release):
    """The first server is the one that could bootstrap a second ensemble."""
    release.install(**ENSEMBLE_ONLY)
    load, lost = release.load(), release.volume("data-quoll-0")
    release.kubectl("delete", "pvc", "data-quoll-0", "--wait=false")
    release.kubectl("delete", "pod", "quoll-0")
    release.wait_for_voters(3)
    assert release.volume("data-quoll-0") != lost
    release.assert_nothing_lost(load)

    # Without a majority of the volumes, the ensemble waits for the operator.
    release.kubectl("delete", "pvc", "data-quoll-0", "data-quoll-1", "--wait=false")
    release.kubectl("cordon", "node")  # or one replacement could sync before the other pod has stopped
    try:
        release.kubectl("delete", "pod", "quoll-0", "quoll-1", "--grace-period=1")
        release.wait(lambda: not release.ready(), "the loss of the quorum")
    finally:
        release.kubectl("uncordon", "node")
    advice = "quoll ensemble recover /data"
    release.wait(lambda: advice in release.kubectl("logs", "quoll-2", "--tail=5"), "the advice in the log")
    assert not release.ready()
    recover = ["exec", "quoll-2", "--", "quoll", "ensemble", "recover", "/data", "--accept-loss"]
    release.wait(lambda: release.kubectl(*recover) is not None, "the recovery")  # refused until 5 s without a leader
    release.wait_for_voters(3)
    release.assert_stored(load.acked)


@pytest.mark.parametrize(
    "mistake, correction",
    (
        ({"image": "localhost/mistyped:1"}, {"image": IMAGE}),
        ({"podAntiAffinityPreset": "hard"}, {"podAntiAffinityPreset": "soft"}),
    ),
    ids=("wrong-image", "hard-anti-affinity"),
)
def test_mistake_in_the_first_installation_can_be_corrected(release, mistake, correction):
    release.install(wait=False, **ENSEMBLE_ONLY, **mistake)

    def stuck():
        states = json.dumps([pod["status"] for pod in release.pods().values()])
        return states.count("ErrImageNeverPull") == 3 or (states.count("Unschedulable") == 2 and '"running"' in states)

    release.wait(stuck, "pods that cannot start")
    release.upgrade(**correction)
    release.wait_for_voters(3)
    release.test()


def test_upgrade_while_a_server_is_down_keeps_the_quorum(release):
    """Kubernetes replaces the last pod first. With the first pod down, that would leave one server of three."""
    release.install(**ENSEMBLE_ONLY)
    load = release.load()
    release.kubectl("set", "image", "pod/quoll-0", "quoll=localhost/mistyped:1")
    release.wait(lambda: "quoll-0" not in release.ready(), "a server that is down")
    with pytest.raises(Failed, match="without losing the quorum: not ready: quoll-0"):
        release.upgrade(config={"maxClientCnxns": 200})
    load.progress()

    # The steps of "Upgrade while a server is down".
    release.kubectl("patch", "statefulset", "quoll", "-p", '{"spec":{"updateStrategy":{"rollingUpdate":null}}}')
    release.upgrade(wait=False, updateStrategy={"type": "OnDelete"})
    release.kubectl("delete", "pod", "quoll-0")
    release.kubectl("wait", "pod", "quoll-0", "--for=create", "--for=condition=Ready", "--timeout=5m")
    release.upgrade(updateStrategy={})
    assert all("--set=maxClientCnxns=200" in pod["spec"]["containers"][0]["args"] for pod in release.pods().values())
    release.assert_nothing_lost(load)


def test_last_release_upgrades_with_its_names_and_data(release):
    release.install(release.cluster.charts[LAST_RELEASE], image=released_image(LAST_RELEASE), dns=dns_values(release),
                    backup={"enabled": True})
    kinds = "statefulset,deployment,daemonset,cronjob,service,pvc,pdb,serviceaccount"
    load, before, password = release.load(), uids(release, kinds), release.password("super")
    release.upgrade(image=IMAGE)
    assert {pod["spec"]["containers"][0]["image"] for pod in release.pods().values()} == {IMAGE}
    assert before.items() <= uids(release, kinds).items()
    assert release.password("super") == password
    release.assert_nothing_lost(load)
    check_discovery(release, "shop")
    release.test()
    release.assert_no_restarts()
