"""quoll sync with a real API server: Roles without any ClusterRole, kubectl's selectors, and Nodes on demand."""
import subprocess

import pytest

from harness import clients
from harness.quollproc import QuollProcess, quoll
from harness.quollsrv import QuollServer
from harness.zkserver import eventually

ACCOUNT = "--serviceaccount=roles-a:sync"
LABELS = {"web": "app: web, n: '7'", "db": "app: db, example.com/tier: ''", "bare": ""}


def grant(cp, namespace):
    cp.kubectl(
        "create",
        "role",
        "sync",
        "-n",
        namespace,
        "--verb=list,watch",
        "--resource=services,endpointslices.discovery.k8s.io",
    )
    cp.kubectl("create", "rolebinding", "sync", "-n", namespace, "--role=sync", ACCOUNT)


@pytest.fixture(scope="module", name="cp")
def cp_fixture(control_plane):
    """Two namespaces with the same Services. The account has a Role in the first."""
    for ns in "roles-a", "roles-b":
        control_plane.kubectl("create", "namespace", ns)
        control_plane.apply(
            "---".join(
                f"""
apiVersion: v1
kind: Service
metadata: {{name: {name}, namespace: {ns}, labels: {{{labels.replace("n:", "'n':")}}}}}
spec: {{type: NodePort, selector: {{app: {name}}}, ports: [{{name: http, port: 80, targetPort: 8080}}]}}
"""
                for name, labels in LABELS.items()
            )
        )
    control_plane.kubectl("create", "serviceaccount", "sync", "-n", "roles-a")
    grant(control_plane, "roles-a")
    return control_plane


@pytest.fixture(name="server")
def server_fixture(build_dir):
    with QuollServer(build_dir) as server:
        yield server
    clients.close_left()


def sync(cp, build_dir, server, kubeconfig, *flags):
    return QuollProcess(build_dir, "sync", "--zk", server.address, "--kubeconfig", kubeconfig or cp.kubeconfig, *flags)


def services(build_dir, server):
    return quoll(build_dir, "services", "-o", "plain", "--zk", server.address).stdout.split()


def test_roles_take_over_from_a_cluster_role(cp, build_dir, server, tmp_path):
    token = cp.kubectl("create", "token", "sync", "-n", "roles-a").strip()
    (tmp_path / "kubeconfig").write_text(cp.kubeconfig.read_text().replace("labtoken", token))
    cp.pod("roles-a", "web", 91, "10.244.9.1")
    cp.patch(
        "/api/v1/nodes/node-91/status",
        {
            "status": {
                "addresses": [{"type": "InternalIP", "address": "192.0.2.91"}],
                "conditions": [{"type": "Ready", "status": "True"}],
            }
        },
    )
    zk = clients.connect(server.address)
    with sync(cp, build_dir, server, None) as everything:
        eventually(lambda: zk.get_children("/quoll/registry/default/roles-a/web"), what="a slice of the controller")
        assert everything.end() == 0
    with sync(
        cp, build_dir, server, tmp_path / "kubeconfig", "-n", "roles-a", "-n", "roles-b", "--format", "curator"
    ) as limited:
        eventually(lambda: "namespace roles-b: list " in limited.http("/readyz")[1], what=limited.log_tail)
        for ns in "roles-a", "roles-b":
            cp.kubectl("create", "service", "clusterip", "new", "--tcp=80", "-n", ns)
        expected = {f"{name}.{ns}" for name in LABELS for ns in ("roles-a", "roles-b")} | {"new.roles-a"}
        eventually(lambda: set(services(build_dir, server)) == expected, what=limited.log_tail)
        grant(cp, "roles-b")
        eventually(lambda: "new.roles-b" in services(build_dir, server), what=limited.log_tail)

        cp.patch(
            "/api/v1/namespaces/roles-a/services/web",
            {
                "metadata": {"annotations": {"quoll.dev/address": "node-port"}},
                "spec": {"externalTrafficPolicy": "Local"},
            },
        )
        eventually(lambda: "access to Nodes is forbidden" in limited.http("/readyz")[1], what=limited.log_tail)
        cp.kubectl("create", "clusterrole", "roles-nodes", "--verb=list,watch", "--resource=nodes")
        cp.kubectl("create", "clusterrolebinding", "roles-nodes", "--clusterrole=roles-nodes", ACCOUNT)
        port = cp.get("/api/v1/namespaces/roles-a/services/web")["spec"]["ports"][0]["nodePort"]
        eventually(
            lambda: zk.get_children("/services/web.roles-a") == [f"192.0.2.91:{port}-quoll-sync@default"],
            what=limited.log_tail,
        )


def test_a_deleted_namespace_loses_its_services_and_can_be_created_again(cp, build_dir, server, tmp_path):
    token = cp.kubectl("create", "token", "sync", "-n", "roles-a").strip()
    (tmp_path / "kubeconfig").write_text(cp.kubeconfig.read_text().replace("labtoken", token))
    flags = "-n", "roles-a", "-n", "roles-c"

    def create(*names):
        cp.kubectl("create", "namespace", "roles-c")
        for name in names:
            cp.kubectl("create", "service", "clusterip", name, "--tcp=80", "-n", "roles-c")
        grant(cp, "roles-c")

    def wait_for(*names):
        def stored():
            return {name.split(".")[0] for name in services(build_dir, server) if name.endswith(".roles-c")}

        eventually(lambda: stored() == set(names), timeout=60, what=stored)

    def hold(name, finalizers):
        cp.patch(f"/api/v1/namespaces/roles-c/services/{name}", {"metadata": {"finalizers": finalizers}})

    create("early", "held", "plain")
    for name in "early", "held":
        hold(name, ["example.com/hold"])
    cp.kubectl("delete", "service", "early", "-n", "roles-c", "--wait=false")
    with sync(cp, build_dir, server, tmp_path / "kubeconfig", *flags):
        wait_for("early", "held", "plain")
    cp.kubectl("delete", "rolebinding", "sync", "-n", "roles-c")
    with sync(cp, build_dir, server, tmp_path / "kubeconfig", *flags) as restarted:
        wait_for("held", "plain")
        cp.kubectl("create", "rolebinding", "sync", "-n", "roles-c", "--role=sync", ACCOUNT)
        wait_for("early", "held", "plain")
        eventually(lambda: restarted.metric("quoll_kube_unreadable") == 0, timeout=60)

        cp.kubectl("delete", "rolebinding", "sync", "-n", "roles-c")  # as the namespace controller may do first
        wait_for("held", "plain")
        assert restarted.metric("quoll_kube_namespace_unreadable_seconds") > 0
        cp.kubectl("delete", "namespace", "roles-c", "--wait=false")
        wait_for()
        for name in "early", "held":
            hold(name, None)
        cp.kubectl("wait", "--for=delete", "namespace/roles-c", "--timeout=60s")
        create("held")
        wait_for("held")


@pytest.mark.parametrize(
    "selector",
    [
        "app",
        "!app",
        "app=web",
        " app == web ",
        "app!=web",
        "app in (web, db)",
        "app notin (web)",
        "example.com/tier=",
        "example.com/tier in ()",
        "example.com/tier in (a,)",
        "n>6",
        "n<7",
        "n>07",
        "app,!n",
        "in in (in)",
        "app,",
        "app: web",
        "app=-web",
        "app in web",
        "!app=web",
        "n>x",
        "n>-1",
        "Example.com/a",
        "app=a b",
    ],
)
def test_selectors_mean_what_they_mean_to_kubectl(cp, build_dir, server, selector):
    try:
        names = cp.kubectl("get", "services", "-n", "roles-a", "-l", selector, "-o", "name").split()
    except subprocess.CalledProcessError:
        assert (
            "invalid --selector"
            in quoll(build_dir, "sync", "--selector", selector, "--manifests", "/nonexistent", check=False).stderr
        )
        return
    with sync(cp, build_dir, server, None, "-n", "roles-a", "--selector", selector):
        assert services(build_dir, server) == [name.removeprefix("service/") + ".roles-a" for name in names]
