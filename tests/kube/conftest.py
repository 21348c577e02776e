"""The real control plane: see control-plane."""
import contextlib
import json
import os
import pathlib
import re
import shutil
import ssl
import subprocess
import sys
import urllib.request

import pytest

HERE = pathlib.Path(__file__).resolve().parent
sys.path.insert(0, str(HERE.parent))

from harness import apache  # noqa: E402
from harness import clients  # noqa: E402
from harness import netlab  # noqa: E402
from harness.skipping import skip_loudly  # noqa: E402
import node  # noqa: E402
from release import Namespace  # noqa: E402
from statefulset import Ensemble  # noqa: E402
from harness.zkserver import free_port  # noqa: E402
import workload  # noqa: E402

CACHE = pathlib.Path(os.environ.get("QUOLL_KUBE_CACHE", pathlib.Path.home() / ".cache" / "quoll-kube"))


class ControlPlane:
    def __init__(self, where):
        self.dir = where
        self.kubeconfig = where / "kubeconfig"
        self.env = {**os.environ, "PATH": f"{CACHE}/bin:{os.environ['PATH']}", "KUBE_PORT": str(free_port()), "ETCD_PORT": str(free_port())}
        self.tls = ssl.create_default_context()
        self.tls.check_hostname, self.tls.verify_mode = False, ssl.CERT_NONE

    def run(self, what):
        subprocess.run([HERE / "control-plane", what, self.dir], env=self.env, check=True, timeout=1800)

    def call(self, program, *args, stdin=None):
        """kubectl or helm: what it prints."""
        return subprocess.run([program, "--kubeconfig", self.kubeconfig, *args], env=self.env, input=stdin, capture_output=True, text=True,
                              check=True, timeout=600).stdout

    def kubectl(self, *args, stdin=None):
        return self.call("kubectl", *args, stdin=stdin)

    def apply(self, text):
        self.kubectl("apply", "-f", "-", stdin=text)

    def rights(self, ns, account):
        """Of a service account in its namespace, without those that everybody has: {(resource, names, verbs)}."""
        listed = self.kubectl("auth", "can-i", "--list", "-n", ns, "--as", f"system:serviceaccount:{ns}:{account}")
        return set(re.findall(r"^(?!selfsubject)(\S+) +\[\] +\[(.*?)\] +\[(.*?)\]", listed, re.M))

    def pod(self, ns, app, index, ip, ready=True):
        """Creates a pod, and its node since the slices name it, and sets its status as a kubelet would; none ever runs."""
        self.apply(f"""
apiVersion: v1
kind: Node
metadata: {{name: node-{index}}}
---
apiVersion: v1
kind: Pod
metadata: {{name: {app}-{index}, namespace: {ns}, labels: {{app: {app}}}}}
spec:
  nodeName: node-{index}
  hostname: {app}-{index}
  subdomain: {app}
  containers: [{{name: c, image: "example/{app}:1", ports: [{{name: http, containerPort: 8080}}]}}]
""")
        self.status(ns, f"{app}-{index}", ip, ready)

    def status(self, ns, name, ip, ready):
        ready = {"type": "Ready", "status": str(ready)}
        self.patch(f"/api/v1/namespaces/{ns}/pods/{name}/status",
                   {"status": {"phase": "Running", "podIP": ip, "podIPs": [{"ip": ip}], "conditions": [ready]}})

    def send(self, method, path, body=None, kind="application/json"):
        """As kubectl does, but within a millisecond. The answer, as an object."""
        headers = {"Authorization": "Bearer labtoken", "Content-Type": kind}
        data = json.dumps(body).encode() if body is not None else None
        request = urllib.request.Request(f"https://127.0.0.1:{self.env['KUBE_PORT']}{path}", data, headers, method=method)
        with urllib.request.urlopen(request, timeout=30, context=self.tls) as answer:
            return json.load(answer)

    def get(self, path):
        return self.send("GET", path)

    def patch(self, path, change):
        self.send("PATCH", path, change, "application/merge-patch+json")


@contextlib.contextmanager
def started(tmp_path_factory):
    cp = ControlPlane(tmp_path_factory.mktemp("kube"))
    if not shutil.which("kube-apiserver", path=cp.env["PATH"]) and not shutil.which("micromamba"):
        skip_loudly("kube-apiserver is missing, and micromamba, which fetches it")
    try:
        cp.run("up")
        yield cp
    finally:
        cp.run("down")


@pytest.fixture(scope="session")
def control_plane(tmp_path_factory):
    with started(tmp_path_factory) as cp:
        yield cp


@pytest.fixture
def two_clusters(tmp_path_factory):
    """By their names. Nothing that other tests have left goes on in them."""
    with started(tmp_path_factory) as east, started(tmp_path_factory) as west:
        yield {"east": east, "west": west}


@pytest.fixture
def make(control_plane, build_dir, tmp_path):
    """make(replicas): a StatefulSet of Quoll's servers."""
    if reason := netlab.missing():
        skip_loudly(reason)
    made = []

    def function(replicas, **nodes):
        made.append(Ensemble(control_plane, build_dir, tmp_path, replicas, **nodes))
        return made[-1]

    yield function
    clients.close_left()
    for e in made:
        e.close()


@pytest.fixture
def namespace(control_plane, build_dir, tmp_path):
    """namespace(): a new namespace whose pods run, for releases of the chart."""
    if reason := netlab.missing():
        skip_loudly(reason)
    made = []

    def function(**options):
        made.append(Namespace(control_plane, build_dir, tmp_path, len(made), **options))
        return made[-1]

    yield function
    clients.close_left()
    for ns in made:
        ns.close()


@pytest.fixture(scope="module", params=("ipv4", "ipv6"))
def cluster(request, build_dir, tmp_path_factory):
    """One node with a real kubelet, and a single address family."""
    cp = ControlPlane(tmp_path_factory.mktemp(request.param))
    if reason := node.missing(cp):
        skip_loudly(reason)
    images_from = build_dir if getattr(request.module, "NEEDS_IMAGES", True) else None
    releases = getattr(request.module, "NEEDS_RELEASES", node.RELEASES)
    with contextlib.closing(node.Cluster(cp, request.param, images_from, releases=releases)) as running:
        yield running


@pytest.fixture
def release(cluster):
    """A release of the chart in that cluster, not yet installed. The test runs in the node's network."""
    with cluster.network(), contextlib.closing(node.Release(cluster)) as created:
        yield created


@pytest.fixture(scope="module")
def swap_cluster(request, build_dir, tmp_path_factory):
    """One node on IPv4, with Quoll's image and a stand-in for the original, for each of the module's IMAGE_FAMILIES."""
    cp = ControlPlane(tmp_path_factory.mktemp("swap"))
    if reason := node.missing(cp) or apache.available():
        skip_loudly(reason)
    images = workload.images(build_dir, cp.dir, getattr(request.module, "IMAGE_FAMILIES", ["official"]))
    with contextlib.closing(node.Cluster(cp, "ipv4", None, images)) as running:
        yield running


@pytest.fixture
def manifest(swap_cluster):
    """manifest(text, family): a workload.Workload, not yet installed. The test runs in the node's network."""
    with swap_cluster.network(), contextlib.ExitStack() as stack:
        yield lambda *args: stack.enter_context(contextlib.closing(workload.Workload(swap_cluster, *args)))
        clients.close_left()
