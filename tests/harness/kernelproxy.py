"""`quoll proxy --kernel` in network namespaces."""
import json
import subprocess

from kazoo.client import KazooClient
from kazoo.exceptions import NoNodeError
from kazoo.retry import KazooRetry

from harness import netlab
from harness.quollproc import QuollProcess
from harness.zkserver import WAIT_S

VIP, VIP6 = "10.96.0.10", "fd96::10"
PORTS = [{"name": "tcp", "port": 8080}, {"name": "udp", "port": 8080, "protocol": "UDP"}]


class Network(netlab.Lab):
    """The lab, with a registry on its node."""

    def __init__(self, build_dir, data):
        super().__init__()
        self.build_dir = build_dir
        self.server = subprocess.Popen(
            self.node.command(
                build_dir / "quoll",
                "server",
                "--data",
                data,
                "--client-listen",
                "127.0.0.1:2181",
                "--http-listen",
                "off",
            ),
            stdout=subprocess.DEVNULL,
        )
        retry = KazooRetry(max_tries=-1, delay=0.01, backoff=1, max_jitter=0.01)
        self.zk = KazooClient(
            "127.0.0.1:2181", timeout=WAIT_S, connection_retry=retry
        )  # for all tests, unlike those of clients.py
        with self.node.inside():
            self.zk.start(timeout=WAIT_S)

    def put(self, path, value):
        path = f"/quoll/registry/default/{path}"
        self.zk.ensure_path(path)
        self.zk.set(path, json.dumps({"schema": 1, **value}).encode())

    def service(self, name="web", ips=(VIP, VIP6), port=80, **fields):
        """TCP and UDP at the same port."""
        ports = [{"name": "tcp", "port": port}, {"name": "udp", "port": port, "protocol": "UDP"}]
        if "nodePort" in fields:
            node_port = fields.pop("nodePort")
            ports = [{**p, "nodePort": node_port} for p in ports]
        self.put(f"shop/{name}", {"clusterIPs": list(ips), "ports": ports, **fields})

    def serve(self, *endpoints, name="web", ports=PORTS, **fields):
        """The Service has these endpoints from now on, both families."""
        for family, key in (("IPv4", "ip"), ("IPv6", "ip6")):
            at = [{"address": getattr(e, key), "node": e.name.replace("e", "n"), **fields} for e in endpoints]
            self.put(f"shop/{name}/{key}", {"addressType": family, "ports": ports, "endpoints": at})

    def fill(self, services, endpoints):
        """Many Services at 10.97.0.1 and on, whose endpoints do not exist."""
        root = "/quoll/registry/default/many"
        self.zk.ensure_path(root)
        for first in range(0, services, 500):
            t = self.zk.transaction()
            for i in range(first, min(first + 500, services)):
                at = [{"address": f"10.{100 + k}.{i // 250}.{i % 250 + 1}"} for k in range(endpoints)]
                ports = [{"name": "http", "port": 80}]
                for path, value in (
                    (f"s{i}", {"clusterIPs": [f"10.97.{i // 250}.{i % 250 + 1}"], "ports": ports}),
                    (f"s{i}/a", {"addressType": "IPv4", "ports": ports, "endpoints": at}),
                ):
                    t.create(f"{root}/{path}", json.dumps({"schema": 1, **value}).encode())
            assert all(isinstance(result, str) for result in t.commit())

    def remove(self, name="web"):
        try:
            self.zk.delete(f"/quoll/registry/default/shop/{name}", recursive=True)
        except NoNodeError:
            pass

    def close(self):
        self.zk.stop()
        self.zk.close()
        self.server.terminate()
        self.server.wait()
        super().close()


class Proxy(QuollProcess):
    """`quoll proxy --kernel` on the node."""

    def __init__(self, net, *args, prefix=(), zk="127.0.0.1:2181"):
        super().__init__(net.build_dir, "proxy", "--kernel", "--node-ports", "--node", "n1", "--zk", zk, *args)
        self.node = net.node
        self.args = self.node.command(*prefix, *self.args)

    def http(self, path):
        with self.node.inside():
            return super().http(path)
