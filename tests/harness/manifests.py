"""Services and their endpoints as manifests, in the namespace "shop"."""
import json


def service(name, addresses=(), ports=None, **spec):
    """A headless Service and its EndpointSlice. ports: {name: (the Service's number, the endpoints')}."""
    ports = {"tcp": (80, 8080)} if ports is None else ports
    return [{"apiVersion": "v1", "kind": "Service", "metadata": {"name": name, "namespace": "shop"},
             "spec": {"clusterIP": "None", "ports": [{"name": n, "port": p[0]} for n, p in ports.items()], **spec}},
            {"apiVersion": "discovery.k8s.io/v1", "kind": "EndpointSlice", "addressType": "IPv4",
             "metadata": {"name": f"{name}-ipv4", "namespace": "shop", "labels": {"kubernetes.io/service-name": name}},
             "ports": [{"name": n, "port": p[1]} for n, p in ports.items()],
             "endpoints": [{"addresses": [a]} for a in addresses]}]


def fqdn_slice(name: str, *endpoints: dict) -> list[dict]:
    """An EndpointSlice of the Service with host names."""
    return [{"apiVersion": "discovery.k8s.io/v1", "kind": "EndpointSlice", "addressType": "FQDN",
             "metadata": {"name": f"{name}-fqdn", "namespace": "shop", "labels": {"kubernetes.io/service-name": name}},
             "ports": [{"name": "tcp", "port": 8080}], "endpoints": list(endpoints)}]


def write(path, *services):
    """Replaces the file atomically."""
    path.parent.mkdir(exist_ok=True)
    temporary = path.with_name(".next")
    temporary.write_text("".join(json.dumps(obj) + "\n" for objects in services for obj in objects) or "# nothing\n")
    temporary.rename(path)
    return path
