"""A cluster as users have it: three nodes, and CoreDNS as two pods with a cache."""
import contextlib
import json
import os
import pathlib
import shutil
from collections.abc import Iterator
from typing import Any

from harness import netlab
from node import ROLLOUT_S, Cluster

CLUSTER_DNS = "10.96.0.10"  # as in one-node
DNS_NODES = ("node", "node-3")
DNS_CACHE_S = 30
COREFILE = f""".:53 {{
    errors
    ready
    kubernetes cluster.local in-addr.arpa ip6.arpa {{
        ttl {DNS_CACHE_S}
    }}
    cache {DNS_CACHE_S}
    loadbalance
}}
"""


def host_pod(name: str, node: str, command: list[Any], paths: list[Any], **container: Any) -> dict[str, Any]:
    """A pod that runs a program of this machine, because no image can be pulled. It can read /usr and the paths."""
    mounts = {f"path-{n}": str(p) for n, p in enumerate(["/usr", "/lib", "/lib64", *paths]) if os.path.exists(p)}
    container |= {"name": "main", "image": "localhost/pause:1", "imagePullPolicy": "Never",
                  "command": list(map(str, command)),
                  "volumeMounts": [{"name": key, "mountPath": path, "readOnly": True} for key, path in mounts.items()]}
    return {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name},
            "spec": {"nodeName": node, "containers": [container], "restartPolicy": "Never",
                     "terminationGracePeriodSeconds": 1,
                     "volumes": [{"name": key, "hostPath": {"path": path}} for key, path in mounts.items()]}}


def deploy_dns(cp: Any) -> None:
    program, corefile, labels = shutil.which("coredns", path=cp.env["PATH"]), cp.dir / "Corefile", {"app": "coredns"}
    corefile.write_text(COREFILE)
    cp.kubectl("create", "clusterrolebinding", "coredns", "--clusterrole=view", "--serviceaccount=default:default")
    for node in DNS_NODES:
        pod = host_pod(f"coredns-{node}", node, [program, "-conf", corefile], [program, corefile],
                       readinessProbe={"httpGet": {"path": "/ready", "port": 8181}, "timeoutSeconds": 5})
        pod["metadata"]["labels"] = labels
        cp.apply(json.dumps(pod))
    ports = [{"name": protocol.lower(), "protocol": protocol, "port": 53} for protocol in ("UDP", "TCP")]
    cp.apply(json.dumps({"apiVersion": "v1", "kind": "Service", "metadata": {"name": "coredns"},
                         "spec": {"clusterIP": CLUSTER_DNS, "selector": labels, "ports": ports}}))
    await_nodes(cp)


def await_nodes(cp: Any) -> None:
    for selected in ("nodes", "--all"), ("pods", "--selector=app=coredns"):
        cp.kubectl("wait", *selected, "--for=condition=Ready", f"--timeout={ROLLOUT_S}s")


@contextlib.contextmanager
def started(cp: Any, build_dir: pathlib.Path | None, releases: tuple[str, ...] = ()) -> Iterator[Cluster]:
    cp.env["NODES"] = "3"
    with contextlib.closing(Cluster(cp, "ipv4", build_dir, releases=releases)) as cluster:
        with cluster.network():
            deploy_dns(cp)
        yield cluster


@contextlib.contextmanager
def dead(cp: Any, node: str) -> Iterator[None]:
    """No packet reaches or leaves node-2 or node-3. Call it in the cluster's network."""
    # Packets to the node go to a wrong MAC address. If nftables dropped them, conntrack would forget the
    # Service's choice of a pod, and a repeated SYN could reach another one.
    neighbour = (f"10.244.{node.removeprefix('node-')}.1", "dev", node)
    netlab.run("ip", "neighbour", "replace", *neighbour, "lladdr", "02:00:00:00:de:ad")
    netlab.run("nft", f"""table ip dead {{
        chain sent {{ type filter hook prerouting priority -300; iifname "{node}" drop; }}
    }}""")
    try:
        yield
    finally:
        netlab.run("ip", "neighbour", "delete", *neighbour)
        netlab.run("nft", "delete table ip dead")
        await_nodes(cp)
