"""A registry that gets both Kubernetes Services and registrations."""
import contextlib
import json

import pytest

from harness.gate import Gate
from harness.kube_api import write_kubeconfig
from harness.kube_cluster import Cluster
from harness.quollproc import QuollProcess, quoll
from harness.zkserver import eventually

ON = "--registrations", "curator"


class Site(contextlib.ExitStack):
    """A chroot of its own, and an API server that has cart.shop."""

    def __init__(self, build_dir, server, zk, tmp_path):
        super().__init__()
        self.build_dir, self.zk, self.root = build_dir, zk, f"/{tmp_path.name}"
        self.address = server.address + self.root
        zk.create(self.root)
        self.api = Cluster()
        self.callback(self.api.stop)
        self.api.put_service("shop", "cart")
        self.to_api = self.enter_context(contextlib.closing(Gate(self.api.port)))
        self.kubeconfig = write_kubeconfig(tmp_path / "kubeconfig", f"http://{self.to_api.address}")

    def sync(self, *flags, ready=True):
        process = QuollProcess(self.build_dir, "sync", "--zk", self.address, "--kubeconfig", self.kubeconfig, *flags)
        return self.enter_context(process.start(ready))

    def register(self, service):
        data = json.dumps({"address": "10.1.0.1", "port": 80}).encode()
        return self.zk.create(f"{self.root}/services/{service}/a", data, makepath=True)

    def services(self):
        listed = quoll(self.build_dir, "services", "--zk", self.address, "-o", "plain", check=False).stdout
        return sorted(line.split()[0] for line in listed.splitlines())

    def expect(self, *names):
        eventually(lambda: self.services() == sorted(names), what=lambda: f"{names}, not {self.services()}")


@pytest.fixture(name="site")
def fixture_site(build_dir, server, zk, tmp_path):
    with Site(build_dir, server, zk, tmp_path) as site:
        yield site
