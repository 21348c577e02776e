"""Manifests of Services with addresses outside the cluster, in the namespace "shop"."""

from harness import machine
from harness.skipping import need

PORTS = [{"name": "http", "port": 80}, {"name": "echo", "port": 80, "protocol": "UDP"}]


def node(name, internal, external=None, ready=True):
    addresses = [{"type": kind, "address": a} for kind, a in (("ExternalIP", external), ("InternalIP", internal)) if a]
    return [{"apiVersion": "v1", "kind": "Node", "metadata": {"name": name},
             "status": {"addresses": addresses, "conditions": [{"type": "Ready", "status": str(ready)}]}}]


def service(name, nodes=(), node_port=None, ingress=None, address=None, **spec):
    """A Service with the pod NAME-N, at port 8080, on each of the nodes. A node None stands for an external host."""
    kind = "LoadBalancer" if ingress is not None else "NodePort" if node_port else "ClusterIP"
    ports = [{**port, "nodePort": node_port} for port in PORTS] if node_port else PORTS
    endpoints = [{"addresses": [f"10.244.{n // 250}.{n % 250 + 1}"], "hostname": f"{name}-{n}",
                  **({"nodeName": on, "targetRef": {"kind": "Pod", "name": f"{name}-{n}"}} if on else {})}
                 for n, on in enumerate(nodes)]
    meta = {"name": name, "namespace": "shop"}
    return [{"apiVersion": "v1", "kind": "Service", "status": {"loadBalancer": {"ingress": ingress or []}},
             "metadata": {**meta, "annotations": {"quoll.dev/address": address} if address else {}},
             "spec": {"type": kind, "clusterIP": "10.96.0.9", "ports": ports, **spec}},
            {"apiVersion": "discovery.k8s.io/v1", "kind": "EndpointSlice", "addressType": "IPv4",
             "metadata": {**meta, "labels": {"kubernetes.io/service-name": name}},
             "ports": [{**port, "port": 8080} for port in PORTS], "endpoints": endpoints}]


def alias(name, target):
    return [{"apiVersion": "v1", "kind": "Service", "metadata": {"name": name, "namespace": "shop"},
             "spec": {"type": "ExternalName", "externalName": target}}]


def pod(name, host_port=None, **spec):
    ports = [{"containerPort": 8080, "hostPort": host_port}] if host_port else []
    return [{"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name, "namespace": "shop"},
             "spec": {"containers": [{"name": "main", "image": "example", "ports": ports}], **spec}}]


def with_hosts(process, hosts):
    """Gives a QuollProcess its own /etc/hosts and no name server. hosts: by name, an address or a list of them."""
    need(machine.MOUNTS)
    lines = [f"{address} {name}\n" for name, found in hosts.items()
             for address in ([found] if isinstance(found, str) else found)]
    files = {"hosts": "".join(lines), "host.conf": "multi on\n", "nsswitch.conf": "hosts: files\n"}
    for name, text in files.items():
        (process.dir / name).write_text(text)
    mounts = "".join(f"mount --bind {name} /etc/{name} && " for name in files)
    process.args = ["unshare", "--mount", "sh", "-c", mounts + 'exec "$@"', "sh", *process.args]
    return process
