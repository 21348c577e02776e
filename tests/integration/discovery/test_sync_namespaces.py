"""quoll sync and quoll up with a Role in a few namespaces, and Services that are selected by label."""
import json

import pytest

from harness.kube_api import write_kubeconfig
from harness.kube_cluster import Cluster
from harness.quollproc import QuollProcess, QuollUp, quoll
from harness.zkserver import eventually


def role_in(*namespaces, otherwise=403):
    return lambda resource, namespace: 200 if namespace in namespaces else otherwise if namespace else 403


class Setup:
    """A cluster with three Services, and a registry of its own on the shared server."""

    def __init__(self, build_dir, server, zk, tmp_path):
        self.build_dir, self.server, self.zk, self.dir = build_dir, server, zk, tmp_path
        self.base = f"/quoll/registry/{tmp_path.name}"
        self.api = Cluster()
        for namespace, name in ("shop", "web"), ("mail", "smtp"), ("bank", "ledger"):
            self.api.put_service(namespace, name, labels={"team": namespace})

    def kubeconfig(self, api=None):
        api = api or self.api
        return write_kubeconfig(self.dir / str(api.port), api.url)

    def sync(self, *args, api=None, env=None):
        source = [] if "--manifests" in args else ["--kubeconfig", self.kubeconfig(api)]
        return QuollProcess(
            self.build_dir, "sync", "--zk", self.server.address, "--cluster", self.dir.name, *source, *args, env=env
        )

    def services(self):
        return sorted(
            f"{name}.{ns}"
            for ns in self.zk.get_children(self.base)
            if ns[0] != "."
            for name in self.zk.get_children(f"{self.base}/{ns}")
        )

    def wait_for(self, *services):
        eventually(lambda: self.services() == sorted(services), what=lambda: f"{services}, not {self.services()}")

    def state(self):
        return json.loads(self.zk.get(f"{self.base}/.leader")[0])["state"]

    def wait_until_complete(self):
        """A sync is ready with its first namespace, so that a silent one stalls no other."""
        eventually(lambda: self.state() == "complete", what="a complete registry")


@pytest.fixture(name="s")
def setup_fixture(build_dir, server, zk, tmp_path):
    made = Setup(build_dir, server, zk, tmp_path)
    yield made
    made.api.stop()


def test_a_role_in_each_namespace_is_enough(s):
    s.api.answer = role_in("shop", "mail")
    with s.sync("--namespace", "shop", "-n", "mail", "-n", "shop", "--pods") as sync:
        s.wait_until_complete()
        assert s.services() == ["smtp.mail", "web.shop"]
        s.api.put_service("mail", "imap")
        s.api.delete("services", "shop", "web")
        s.wait_for("imap.mail", "smtp.mail")
        assert "WARN" not in sync.log_tail()
        assert len(s.api.seen("services", watch=False)) == 2


@pytest.mark.parametrize("code", [403, 500, 0], ids=["forbidden", "failing", "silent"])
def test_an_unreadable_namespace_loses_nothing_and_stalls_no_other(s, code):
    curator, dubbo = f"/{s.dir.name}-curator", f"/{s.dir.name}-dubbo"
    flags = ["-n", "shop", "-n", "mail", "--format", f"curator={curator}/{{name}}", "--format", f"dubbo={dubbo}"]
    for namespace, name in ("shop", "web"), ("mail", "smtp"):
        s.api.put_service(namespace, name, annotations={"quoll.dev/dubbo": f"org.{name}"})
    with s.sync(*flags) as sync:
        s.wait_until_complete()
        for path in (f"{curator}/smtp", f"{dubbo}/org.smtp/providers", f"{dubbo}/org.web/providers"):
            eventually(lambda path=path: s.zk.exists(path) and s.zk.get_children(path), what=path)
        assert sync.end() == 0
    s.api.answer = role_in("shop", otherwise=code)
    s.api.delete("services", "shop", "web")
    s.api.delete("services", "mail", "smtp")
    s.api.put_service("shop", "cart")
    with s.sync(*flags) as sync:
        s.wait_for("cart.shop", "smtp.mail")
        eventually(lambda: sorted(s.zk.get_children(curator)) == ["cart", "smtp"], what="the same in Curator's format")
        eventually(lambda: not s.zk.get_children(f"{dubbo}/org.web/providers"), what="the same in Dubbo's")
        assert s.zk.get_children(f"{curator}/smtp") and s.zk.get_children(f"{dubbo}/org.smtp/providers")
        if code:
            problem = f"some namespaces are unreadable: namespace mail: list services: {code}"
            eventually(lambda: problem in sync.http("/readyz")[1], what=sync.log_tail)
            s.api.answer = role_in("shop", "mail")
            s.wait_for("cart.shop")
            eventually(lambda: s.zk.get_children(curator) == ["cart"], what="the removal in Curator's format")
            eventually(lambda: not s.zk.get_children(f"{dubbo}/org.smtp/providers"), what="the removal in Dubbo's")


@pytest.mark.parametrize("kind", ["services", "endpointslices", "pods"])
def test_one_forbidden_kind_deletes_nothing_in_its_namespace(s, kind):
    curator = f"/{s.dir.name}-curator"
    flags = ["-n", "shop", "-n", "mail", "--pods", "--format", f"curator={curator}"]
    parents = [f"{s.base}/mail/smtp", f"{s.base}/.pods/mail", f"{curator}/smtp.mail"]
    for namespace in "shop", "mail":
        s.api.put("pods", {"metadata": {"name": "p", "namespace": namespace},
                           "status": {"podIP": "10.0.0.1", "phase": "Running"}})
    with s.sync(*flags):
        eventually(lambda: all(s.zk.get_children(p) for p in [*parents, f"{s.base}/.pods/shop", f"{s.base}/shop"]))
    s.api.answer = lambda resource, namespace: 403 if (resource, namespace) == (kind, "mail") else 200
    s.api.delete("services", "shop", "web")
    s.api.delete("pods", "shop", "p")
    with s.sync(*flags) as sync:
        eventually(lambda: sync.metric("quoll_kube_watches_total") >= 6 and "web.shop" not in s.services()
                   and not s.zk.exists(f"{s.base}/.pods/shop")
                   and sync.metric("quoll_sync_in_step") == 1, what=sync.log_tail)
        assert all(s.zk.get_children(path) for path in parents)


def test_a_namespace_that_is_deleted_after_its_role_loses_only_its_deleted_services(s):
    unreadable = "quoll_kube_namespace_unreadable_seconds"
    s.api.put_service("mail", "imap", uid="1")
    s.api.put_service("mail", "pop", uid="2")
    with s.sync("-n", "shop", "-n", "mail") as sync:
        s.wait_until_complete()
        eventually(lambda: len(s.api.watches) == 7, what="the watches")
        assert sync.metric(unreadable) == 0
        s.api.answer = role_in("shop")
        for watch in list(s.api.watches):
            if "/mail/" in watch.path and int(watch.query["timeoutSeconds"]) < 60:
                watch.cut()
        eventually(lambda: sync.metric("quoll_kube_unreadable") == 2 and sync.metric(unreadable) > 0)
        s.api.delete("services", "mail", "imap")
        s.api.put_service("mail", "pop", uid="2", deletionTimestamp="2026-01-01T00:00:00Z")
        s.wait_for("smtp.mail", "web.shop")
        s.api.put_service("mail", "pop", uid="3")
        s.api.answer = role_in("shop", "mail")
        s.wait_for("pop.mail", "smtp.mail", "web.shop")
        eventually(lambda: sync.metric(unreadable) == 0, what=sync.log_tail)


@pytest.mark.parametrize("kind", ["services", "endpointslices"])
def test_nothing_is_deleted_while_one_kind_is_not_listed(s, kind):
    s.sync().start().end()
    s.api.answer = lambda resource, namespace: 0 if resource == kind else 200
    with s.sync().start(ready=False) as sync:
        eventually(lambda: sync.metric("quoll_sync_leading") == 1 and sync.metric("quoll_kube_watches_total") >= 2)
        for name in "first", "second":  # the second write follows a plan of everything
            s.api.put("namespaces", {"metadata": {"name": name}})
            eventually(lambda name=name: s.zk.exists(f"{s.base}/{name}"), what=sync.log_tail)
        assert s.zk.get_children(f"{s.base}/shop/web")


def test_a_first_sync_without_one_namespace_is_partial(s):
    s.api.answer = role_in("shop")
    with s.sync("-n", "shop", "-n", "mail", "--pods"):
        eventually(lambda: s.state() == "partial", what="a registry in which no name is denied")
    with s.sync("-n", "mail").start(ready=False) as sync:
        eventually(
            lambda: "list and watch on them in each namespace of --namespace" in sync.http("/readyz")[1],
            what=sync.log_tail,
        )
        assert sync.http("/readyz")[0] == 503 and s.services() == ["web.shop"]


def test_the_cluster_is_recognized_with_a_cluster_role_and_without(s):
    everything = s.api.answer
    with s.sync() as sync:
        assert sync.end() == 0
    s.api.answer = role_in("shop")
    with s.sync("-n", "shop") as sync:
        s.wait_for("web.shop")
        assert sync.end() == 0
    s.api.answer = everything
    with s.sync():
        s.wait_for("ledger.bank", "smtp.mail", "web.shop")


@pytest.mark.parametrize("first_has_role", [False, True])
def test_another_cluster_with_a_role_writes_nothing(s, first_has_role):
    if first_has_role:
        s.api.answer = role_in("shop")
    other = Cluster(uid="another")
    other.put_service("shop", "web")
    other.answer = role_in("shop")
    try:
        with s.sync("-n", "shop") as first:
            assert first.end() == 0
        with s.sync("-n", "shop", api=other).start(ready=False) as second:
            eventually(lambda: "belongs to another cluster" in second.http("/readyz")[1], what=second.log_tail)
        assert s.zk.get_children(f"{s.base}/shop/web") == [f"web-{s.api.port}"]
    finally:
        other.stop()


def test_sync_ignores_the_namespace_that_is_meant_for_other_commands(s):
    (s.dir / "quoll.yaml").write_text("namespace: shop\n")
    with s.sync("--config", s.dir / "quoll.yaml", env={"QUOLL_NAMESPACE": "shop"}) as sync:
        assert s.services() == ["ledger.bank", "smtp.mail", "web.shop"]
        assert "ignoring QUOLL_NAMESPACE: --namespace is read from the command line only" in sync.log_tail()


def test_up_reads_all_namespaces_as_soon_as_it_may(s):
    everything, s.api.answer = s.api.answer, role_in("shop")
    with QuollUp(s.build_dir, "--kubeconfig", s.kubeconfig(), "--namespace", "shop", "--node-ports", "off") as up:
        assert [up.http(f"/v1/services/{name}")[0] for name in ("web.shop", "smtp.mail")] == [200, 404]
        s.api.delete("services", "shop", "web")
        eventually(lambda: up.http("/v1/services/web.shop")[0] == 404, what="a removal")
        s.api.answer = everything
        eventually(lambda: up.http("/v1/services/smtp.mail")[0] == 200, what="the other namespaces")
    with QuollUp(s.build_dir, "--kubeconfig", s.kubeconfig(), "--namespace", "shop", "--node-ports", "off") as up:
        assert up.http("/v1/services/smtp.mail")[0] == 200


def test_services_follow_their_labels(s):
    with s.sync("--selector", "team in (shop, mail),!hidden"):
        assert s.services() == ["smtp.mail", "web.shop"]
        s.api.put_service("shop", "web", labels={"team": "shop", "hidden": ""})
        s.api.put_service("bank", "ledger", labels={"team": "mail"})
        s.wait_for("ledger.bank", "smtp.mail")
        assert s.zk.get_children(f"{s.base}/bank/ledger")


def test_manifests_are_selected_too(s):
    (s.dir / "all.yaml").write_text(
        "---\n".join(
            f"apiVersion: v1\nkind: Service\nspec: {{ports: [{{port: 80}}]}}\n"
            f"metadata: {{name: {name}, namespace: {ns}, labels: {{tier: {tier}}}}}\n"
            for ns, name, tier in (("shop", "web", "front"), ("shop", "db", "back"), ("mail", "web", "front"))
        )
    )
    with s.sync("--manifests", s.dir / "all.yaml", "-l", "tier!=back", "-n", "shop"):
        assert s.services() == ["web.shop"]


@pytest.mark.parametrize(
    "flags, error",
    [
        (["--selector", "app in web"], "invalid --selector: expected '(' at position 8 of 'app in web'"),
        (
            ["--namespace", "shop,mail"],
            "invalid --namespace: 'shop,mail' is not the name of a namespace; repeat the flag",
        ),
        ([f"--namespace=n{i}" for i in range(201)], "the limit of --namespace is 200"),
    ],
    ids=["selector", "namespace", "limit"],
)
def test_invalid_flags_are_refused(s, flags, error):
    done = quoll(
        s.build_dir,
        "sync",
        "--zk",
        s.server.address,
        "--kubeconfig",
        s.kubeconfig(),
        "--http-listen",
        "off",
        *flags,
        check=False,
    )
    assert done.returncode == 2 and error in done.stderr
