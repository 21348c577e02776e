"""quoll sync stores the addresses of nodes for NodePort Services, if it may read Nodes."""
import pytest

from harness import manifests
from harness.kube_api import write_kubeconfig
from harness.kube_cluster import Cluster
from harness.quollproc import QuollProcess, quoll
from harness.zkserver import eventually

PORTS = [{"name": "http", "port": 80, "nodePort": 30080}]
ENDPOINTS = [{"addresses": [f"10.0.0.{n}"], "nodeName": f"node-{n}"} for n in (1, 2)]


def service(kind="NodePort", ports=PORTS, **annotations):
    return {"apiVersion": "v1", "kind": "Service", "spec": {"type": kind, "clusterIP": "10.96.0.9", "ports": ports},
            "metadata": {"name": "web", "namespace": "shop", "annotations": annotations}}


def node(number, address):
    return {"apiVersion": "v1", "kind": "Node", "metadata": {"name": f"node-{number}"},
            "status": {"addresses": [{"type": "InternalIP", "address": address}]}}


@pytest.fixture(name="api")
def api_fixture():
    api = Cluster()
    api.put_slice("shop", "web", ENDPOINTS)
    api.put("nodes", node(1, "192.0.2.1"))
    yield api
    api.stop()


class Sync(QuollProcess):
    def __init__(self, build_dir, server, tmp_path, *flags):
        self.registry = ["--zk", server.address, "--cluster", tmp_path.name]
        super().__init__(build_dir, "sync", *self.registry, *flags)

    def resolves_to(self, *addresses):
        def found():
            return quoll(self.program.parent, "resolve", "_http._tcp.web.shop", "--outside", "-o", "plain",
                         *self.registry, check=False).stdout.split()

        eventually(lambda: found() == list(addresses), what=lambda: f"{addresses}, not {found()}")


def test_addresses_follow_nodes_endpoints_and_the_type(build_dir, server, zk, tmp_path, api):
    api.put("services", service())
    with Sync(build_dir, server, tmp_path, "--kubeconfig", write_kubeconfig(tmp_path / "config", api.url)) as sync:
        sync.resolves_to("192.0.2.1:30080", "node-2:30080")
        api.put("nodes", node(2, "192.0.2.2"))
        api.put("nodes", node(1, "192.0.2.11"))
        sync.resolves_to("192.0.2.11:30080", "192.0.2.2:30080")
        api.put_slice("shop", "web", ENDPOINTS[1:])
        sync.resolves_to("192.0.2.2:30080")
        api.put("services", service("ClusterIP", [{"name": "http", "port": 80}]))
        path = f"/quoll/registry/{tmp_path.name}/shop/web"
        eventually(lambda: b"nodeAddress" not in zk.get(f"{path}/{zk.get_children(path)[0]}")[0], what="the removal")


def test_stored_addresses_remain_until_a_restarted_sync_has_listed_the_nodes(build_dir, server, tmp_path, api):
    api.put("services", service())
    api.put("nodes", node(2, "192.0.2.2"))
    kubeconfig = write_kubeconfig(tmp_path / "config", api.url)
    with Sync(build_dir, server, tmp_path, "--kubeconfig", kubeconfig) as sync:
        sync.resolves_to("192.0.2.1:30080", "192.0.2.2:30080")
    api.answer = lambda resource, namespace: 503 if resource == "nodes" else 200
    api.put_slice("shop", "web", [*ENDPOINTS, {"addresses": ["10.0.0.3"], "nodeName": "node-3"}])
    api.put("nodes", {**node(2, "192.0.2.2"), "status": {"conditions": [{"type": "Ready", "status": "False"}]}})
    with Sync(build_dir, server, tmp_path, "--kubeconfig", kubeconfig) as sync:
        sync.resolves_to("192.0.2.1:30080", "192.0.2.2:30080", "node-3:30080")
        api.answer = lambda resource, namespace: 200
        sync.resolves_to("192.0.2.1:30080", "node-3:30080")


def test_forbidden_nodes_are_named_and_count_as_errors_only_once_a_format_needs_them(build_dir, server, tmp_path, api):
    api.answer = lambda resource, namespace: 403 if resource == "nodes" else 200
    api.put("services", service())
    with Sync(build_dir, server, tmp_path, "--kubeconfig", write_kubeconfig(tmp_path / "config", api.url),
              f"--format=curator=/{tmp_path.name}") as sync:
        sync.resolves_to("node-1:30080", "node-2:30080")
        eventually(lambda: "access to Nodes is forbidden" in sync.http("/readyz")[1], what=sync.log_tail)
        eventually(sync.ready)
        assert sync.log_tail().count("access to Nodes is forbidden") == 1
        assert sync.metric("quoll_kube_errors_total") == 0
        api.put("services", service(**{"quoll.dev/address": "node-port"}))
        eventually(lambda: sync.metric("quoll_kube_errors_total") > 0, what=sync.log_tail)


def test_another_node_stands_in_for_an_excluded_one(build_dir, server, tmp_path, api):
    virtual, local = node(2, "192.0.2.2"), service()
    virtual["metadata"]["labels"] = {"node.kubernetes.io/exclude-from-external-load-balancers": ""}
    local["spec"]["externalTrafficPolicy"] = "Local"
    api.put("nodes", virtual)
    api.put("services", service())
    api.put_slice("shop", "web", ENDPOINTS[1:])
    with Sync(build_dir, server, tmp_path, "--kubeconfig", write_kubeconfig(tmp_path / "config", api.url)) as sync:
        sync.resolves_to("192.0.2.1:30080")
        api.delete("nodes", "", "node-1")
        sync.resolves_to("192.0.2.2:30080")
        api.put("nodes", node(3, "192.0.2.3"))
        sync.resolves_to("192.0.2.3:30080")
        api.put("services", local)
        sync.resolves_to("192.0.2.2:30080")


def test_nodes_are_omitted_only_where_clients_cannot_list_them_and_no_pod_is_lost(build_dir, server, zk, tmp_path, api):
    def providers():
        return set(zk.get_children(f"/{tmp_path.name}/dubbo/{interface}/providers"))

    def hosts():
        return {url.split("%2F%2F")[1].split("%3A")[0] for url in providers()}

    interface, long = "com.shop." + "X" * 180, "x" * 200
    numbers = {f"198.18.{n // 200}.{n % 200 + 1}": n for n in range(600)}
    for address, number in numbers.items():
        api.put("nodes", node(number, address))
    web = service(**{"quoll.dev/address": "node-port",
                     "quoll.dev/dubbo": ",".join(f"{interface}?group={long}&version={v * 200}" for v in "12")})
    api.put("services", web)
    with Sync(build_dir, server, tmp_path, "--kubeconfig", write_kubeconfig(tmp_path / "config", api.url),
              f"--format=curator=/{tmp_path.name}/curator", f"--format=dubbo=/{tmp_path.name}/dubbo") as sync:
        eventually(lambda: providers() and sync.metric("quoll_sync_in_step") == 1, what=sync.log_tail)
        assert len(zk.get_children(f"/{tmp_path.name}/curator/web.shop")) == len(numbers)
        assert 0.9 < sum(4 + len(url) for url in providers()) / 2 ** 20 < 1
        before = hosts()
        api.delete("nodes", "", f"node-{numbers.pop(min(before))}")
        eventually(lambda: before - hosts() == {min(before)} and len(hosts()) == len(before))
        assert "jute.maxbuffer" not in sync.log_tail()
        api.put_slice("shop", "web", [{"addresses": [a], "nodeName": f"node-{n}"} for a, n in numbers.items()])
        api.put("services", {**web, "spec": {**web["spec"], "externalTrafficPolicy": "Local"}})
        eventually(lambda: hosts() == set(numbers) and sync.log_tail().count("jute.maxbuffer") == 1, what=sync.log_tail)


def test_new_nodes_take_little_cpu_time(build_dir, server, tmp_path, api):
    """An autoscaler adds many Nodes at once, and they concern few EndpointSlices."""
    for number in range(100):
        api.put("services", {**service(), "metadata": {"name": f"other{number}", "namespace": "shop"}})
        endpoints = [{"addresses": [f"10.1.{number}.{n}"], "nodeName": "node-1"} for n in range(1, 51)]
        api.put_slice("shop", f"other{number}", endpoints)
    api.put("services", service())
    with Sync(build_dir, server, tmp_path, "--kubeconfig", write_kubeconfig(tmp_path / "config", api.url)) as sync:
        sync.resolves_to("192.0.2.1:30080", "node-2:30080")
        first = sync.cpu_s()
        for number in range(61, 1, -1):
            api.put("nodes", node(number, f"192.0.2.{number}"))
        sync.resolves_to("192.0.2.1:30080", "192.0.2.2:30080")
        assert sync.cpu_s() - first < 2 * first


def test_nodes_in_manifests(build_dir, server, tmp_path):
    endpoints = {**manifests.service("web", ports={"http": (80, 8080)})[1], "endpoints": ENDPOINTS}
    path = manifests.write(tmp_path / "m.json", [endpoints, node(1, "192.0.2.1"), service(), node(2, "192.0.2.2")])
    with Sync(build_dir, server, tmp_path, "--manifests", path) as sync:
        sync.resolves_to("192.0.2.1:30080", "192.0.2.2:30080")
