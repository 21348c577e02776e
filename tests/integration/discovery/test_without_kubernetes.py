"""--registrations without a cluster or manifests: a missing cluster is not an empty one."""
import contextlib
import json

import pytest

from harness.gate import Gate
from harness.one_zone import ON, fixture_site  # noqa: F401
from harness.paths import TOP
from harness.quollproc import QuollProcess, QuollUp, dig, quoll, rcode
from harness.subtrees import contents
from harness.zkserver import eventually

BASE = "/quoll/registry/default"
INSTANCE = json.dumps({"address": "10.1.0.1", "port": 80})


@pytest.fixture(autouse=True)
def no_kubeconfig(monkeypatch, tmp_path):
    monkeypatch.setenv("HOME", str(tmp_path))
    for name in "KUBECONFIG", "KUBERNETES_SERVICE_HOST":
        monkeypatch.delenv(name, raising=False)


def without_cluster(site, *flags, ready=True, zk=None):
    process = QuollProcess(site.build_dir, "sync", "--zk", zk or site.address, *ON, *flags)
    return site.enter_context(process.start(ready))


def leader(site):
    return json.loads(site.zk.get(f"{site.root}{BASE}/.leader")[0])


def test_it_yields_to_a_cluster_and_then_keeps_its_services(site):
    others = without_cluster(site), without_cluster(site)
    web = site.register("web")
    site.expect("web.zookeeper")
    site.api.put_service("zookeeper", "taken")
    own = site.sync(*ON, "--format", "curator", "--pods", "verified")
    site.expect("cart.shop", "taken.zookeeper", "web.zookeeper")
    eventually(lambda: leader(site).get("pods") == "complete")
    eventually(lambda: all("standing by" in other.http("/readyz")[1] for other in others))

    def of_the_cluster():
        paths = f"{BASE}/shop", f"{BASE}/zookeeper/taken", f"{BASE}/.pods", "/services/cart.shop"
        return site.zk.get(site.root + BASE)[0], [contents(site.zk, site.root + path) for path in paths]

    before = of_the_cluster()
    assert own.end() == 0
    site.register("taken")
    site.register("new")
    site.zk.delete(web)
    site.expect("cart.shop", "taken.zookeeper", "new.zookeeper")
    assert of_the_cluster() == before and leader(site)["pods"] == "complete"
    assert "registry belongs to a cluster" in others[0].log_tail()


def test_it_does_not_complete_the_lost_registry_of_a_cluster(site, server):
    assert site.sync().end() == 0
    gate = site.enter_context(contextlib.closing(Gate(server.port)))
    sync = without_cluster(site, zk=gate.address + site.root)
    gate.shut()
    gate.drop()
    site.zk.delete(site.root + BASE, recursive=True)
    site.register("web")
    gate.open()
    eventually(lambda: "new registered names wait" in sync.log_tail() and sync.ready(), what=sync.log_tail)
    assert leader(site)["state"] == "incomplete" and not site.services()


def test_it_protects_only_a_registry_without_a_cluster(site):
    protect = "--protect", "--auth", "digest:other:secret"
    assert site.sync().end() == 0
    before = contents(site.zk, site.root + BASE)
    sync = without_cluster(site, *protect, ready=False)
    eventually(lambda: "belongs to a cluster" in sync.http("/readyz")[1] or sync.ready(), what=sync.log_tail)
    assert contents(site.zk, site.root + BASE) == before
    assert "registry protected" in without_cluster(site, *protect, "--cluster", "own").log_tail()


def test_quoll_up_yields_too_and_keeps_the_services_after_a_restart(build_dir):
    web, cart = "web.zookeeper.svc.cluster.local", "cart.shop.svc.cluster.local"
    with QuollUp(build_dir, *ON, "--node-ports", "off") as up:
        assert rcode(up.dns_port, web) == "NXDOMAIN"
        with QuollProcess(build_dir, "sync", "--zk", up.zk, "--manifests", TOP / "examples/shop", *ON) as sync:
            eventually(lambda: dig(up.dns_port, cart) and up.ready())
            assert sync.end() == up.end() == 0
        up.start()
        quoll(build_dir, "create", "--zk", up.zk, "-p", "/services/web/a", INSTANCE)
        eventually(lambda: dig(up.dns_port, web) == ["10.1.0.1"])
        quoll(build_dir, "rm", "--zk", up.zk, "/services/web/a")
        eventually(lambda: rcode(up.dns_port, web) == "NXDOMAIN")
        assert dig(up.dns_port, cart)


def refusal(build_dir, server, *flags, **env):
    done = quoll(build_dir, "sync", "--zk", server.address, "--cluster", "refused", "--http-listen", "off", *ON, *flags,
                 env=env, check=False, timeout=20)
    assert done.returncode != 0
    return done.stderr


def test_a_broken_kubeconfig_is_no_missing_cluster(build_dir, server, tmp_path):
    missing, default = str(tmp_path / "missing"), tmp_path / ".kube/config"
    assert missing in refusal(build_dir, server, "--kubeconfig", missing)
    assert missing in refusal(build_dir, server, KUBECONFIG=missing)
    assert missing in refusal(build_dir, server, KUBERNETES_SERVICE_HOST="127.0.0.1",
                              KUBERNETES_SERVICE_PORT=str(server.port), QUOLL_SERVICEACCOUNT_DIR=missing)
    default.parent.mkdir()
    default.symlink_to(missing)
    assert str(default) in refusal(build_dir, server)
    default.write_text("clusters: [")
    assert str(default) in refusal(build_dir, server)


@pytest.mark.parametrize("flag", ("--context=a", "--namespace=zookeeper", "--selector=a", "--format=nerve", "--adopt",
                                  "--format=dubbo"))
def test_a_flag_for_a_cluster_needs_one(build_dir, server, flag):
    assert f"no cluster to read: {flag.split('=')[0]}" in refusal(build_dir, server, flag)
