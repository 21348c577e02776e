"""Control plane hosts as docs/etcd.md sets them up: an adapter, and Kubernetes' components that use only it."""
import collections
import json
import re
import subprocess
import urllib.request

from conftest import HERE, ControlPlane
from harness.etcd import Adapter
from harness.processes import lives
from harness.skipping import skip_loudly
from harness.zkserver import eventually

MAX_BUFFER = 2097152
ZOO_CFG = {"tickTime": 2000, "jute.maxbuffer": MAX_BUFFER}
KEYS = "/quoll/etcd/keys/registry"
LEASES = "/apis/coordination.k8s.io/v1/namespaces/kube-system/leases"
CHECK_PERIOD_S = 450  # the consistency checker compares each cache every 300 to 450 s; that has no setting


def need_kubernetes():
    """Downloads it if necessary."""
    status = subprocess.run([HERE / "control-plane", "install"], timeout=1800).returncode
    if status == 3:
        skip_loudly("kube-apiserver is missing, and micromamba, which fetches it")
    assert status == 0


class Host(ControlPlane):
    """The adapter runs from the constructor on; up() starts kube-apiserver, controller manager and scheduler."""

    def __init__(self, build_dir, zk, where, *adapter_flags, api_flags=""):
        need_kubernetes()
        super().__init__(where)
        self.adapter = Adapter(build_dir, zk, "--max-buffer", MAX_BUFFER, "--public", "/registry/services/",
                               *adapter_flags)
        self.env |= {"APISERVER_FLAGS": f"--etcd-compaction-interval=45s --event-ttl=60s {api_flags}",
                     "CONTROLLER_FLAGS": "--leader-elect=true", "KUBE_SCHEDULER": "1",
                     "ETCD_SERVERS": f"http://{self.adapter.address}", "KUBE_WATCHCACHE_CONSISTENCY_CHECKER": "true"}
        self.adapter.start()

    def up(self):
        self.run("up")

    def open(self, path):
        """The response to a GET, as a file."""
        request = urllib.request.Request(f"https://127.0.0.1:{self.env['KUBE_PORT']}{path}",
                                         headers={"Authorization": "Bearer labtoken"})
        return urllib.request.urlopen(request, timeout=90, context=self.tls)

    def events(self, path):
        with self.open(path) as stream:
            yield from map(json.loads, stream)

    def consistency_checks(self):
        """The resources whose cache the API server has compared with the store: {status: Counter of resources}."""
        with self.open("/metrics") as response:
            found = re.findall(r'^apiserver_storage_consistency_checks_total{.*resource="(.*?)",status="(\w+)"} (\d+)',
                               response.read().decode(), re.M)
        checks = collections.defaultdict(collections.Counter)
        for resource, status, count in found:
            checks[status][resource] += int(count)
        return checks

    def leaders(self):
        """Who holds the leases of the controller manager and the scheduler, and since when."""
        specs = (self.get(f"{LEASES}/{name}")["spec"] for name in ("kube-controller-manager", "kube-scheduler"))
        return [(spec["holderIdentity"], spec["acquireTime"], spec["leaseTransitions"]) for spec in specs]

    def assert_running(self):
        """A failed consistency check ends the API server, and a lost lease ends the other two."""
        for name in ("apiserver", "controllers", "scheduler"):
            log = self.dir / f"{name}.log"
            assert lives(int((self.dir / f"{name}.pid").read_text())), f"{name} has exited:\n{log.read_text()[-4000:]}"

    def deploy(self, namespace, replicas):
        """Creates or scales the Deployment `web`. Returns its Pods once the scheduler has placed all of them."""
        self.apply(f"""
apiVersion: v1
kind: Node
metadata: {{name: n1}}
status: {{capacity: {{pods: "100"}}}}
---
apiVersion: apps/v1
kind: Deployment
metadata: {{name: web, namespace: {namespace}}}
spec:
  replicas: {replicas}
  selector: {{matchLabels: {{app: web}}}}
  template:
    metadata: {{labels: {{app: web}}}}
    spec:
      terminationGracePeriodSeconds: 0
      tolerations: [{{operator: Exists}}]
      containers: [{{name: web, image: "example/web:1"}}]
""")

        def placed():
            pods = self.get(f"/api/v1/namespaces/{namespace}/pods")["items"]
            return [pod["spec"].get("nodeName") for pod in pods] == ["n1"] * replicas and pods

        return eventually(placed, what=f"{replicas} scheduled Pods")

    def close(self):
        self.run("down")
        (self.dir / "adapter.log").write_text(self.adapter.err.read_text(errors="replace"))
        self.adapter.close()


def versions(objects):
    return {o["metadata"]["name"]: int(o["metadata"]["resourceVersion"]) for o in objects}


def stored_versions(zk, directory):
    """The mzxid of each child of a znode below KEYS."""
    stats = {name: zk.exists_async(f"{KEYS}/{directory}/{name}") for name in zk.get_children(f"{KEYS}/{directory}")}
    return {name: stat.get(timeout=30).mzxid for name, stat in stats.items()}
