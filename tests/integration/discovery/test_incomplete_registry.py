"""Readers say "does not exist" only from a registry that a sync has completed."""
import contextlib
import json
import shutil

import pytest

from harness import clients, manifests
from harness.gate import Gate
from harness.kube_api import ApiServer, fixture, status, write_kubeconfig
from harness.proxying import Backend, Proxy, ask
from harness.quollproc import QuollProcess, QuollUp, dig, quoll, rcode
from harness.quollsrv import QuollServer
from harness.zkserver import eventually, free_port

BASE = "/quoll/registry/default"
WEB, OLD, ABSENT = (f"{name}.shop.svc.cluster.local" for name in ("web", "old", "absent"))
EXIT_NOT_FOUND, EXIT_UNREACHABLE = 4, 5
SERVICE = b'{"schema":1,"clusterIPs":["10.96.0.7"],"ports":[{"port":80}]}'


@pytest.fixture
def server(build_dir):
    """Clients accept a server that has lost its data only once their session has timed out."""
    with QuollServer(build_dir, args=["--set", "minSessionTimeout=3000", "--set", "maxSessionTimeout=3000"]) as s:
        yield s


@contextlib.contextmanager
def connected(server):
    client = clients.connect(server.address)
    try:
        yield client
    finally:
        clients.close(client)


class Dns(QuollProcess):
    def __init__(self, build_dir, server, *args):
        self.port = free_port()
        super().__init__(build_dir, "dns", "--zk", server.address, "--dns-listen", f"127.0.0.1:{self.port}", *args)


def sync(build_dir, server, path, *args):
    return QuollProcess(build_dir, "sync", "--zk", server.address, "--manifests", path, *args)


def exit_status(build_dir, server, *args):
    return quoll(build_dir, *args, "--zk", server.address, check=False).returncode


def test_nothing_is_denied_before_the_first_list(build_dir, tmp_path):
    api = ApiServer()
    api.on("endpointslices", lambda r: r.answer(status(503, "ServiceUnavailable"), 503))
    name = "my-service.default.svc.cluster.local"
    try:
        with QuollUp(build_dir, "--kubeconfig", write_kubeconfig(tmp_path / "config", api.url)).start(False) as up:
            eventually(lambda: dig(up.dns_port, name), what="a Service that is known already")
            assert rcode(up.dns_port, ABSENT) == rcode(up.dns_port, "db.shop.svc.cluster.local") == "SERVFAIL"
            for page in "/v1/services", "/v1/services/absent.shop", "/v1/services/my-service.default?endpoints=true":
                assert up.http(page)[0] == 503, page
            api.on("endpointslices", lambda r: r.answer(fixture("endpointslices.list.json")))
            eventually(lambda: rcode(up.dns_port, ABSENT) == "NXDOMAIN", what="a complete registry")
            assert up.http("/v1/services/absent.shop")[0] == 404
    finally:
        api.stop()


def test_no_pod_is_denied_before_the_first_list_of_pods(build_dir, tmp_path):
    api = ApiServer()
    api.on("pods", lambda r: r.answer(status(503, "ServiceUnavailable"), 503))
    name = "192-0-2-9.default.pod.cluster.local"
    kubeconfig = write_kubeconfig(tmp_path / "config", api.url)
    try:
        with QuollUp(build_dir, "--kubeconfig", kubeconfig, "--pods", "verified").start(False) as up:
            eventually(lambda: rcode(up.dns_port, ABSENT) == "NXDOMAIN", what="complete Services")
            assert rcode(up.dns_port, name) == "SERVFAIL"
            api.on("pods", lambda r: r.answer(fixture("pods.list.json")))
            eventually(lambda: rcode(up.dns_port, name) == "NXDOMAIN", what="complete Pods")
    finally:
        api.stop()


@pytest.mark.parametrize("leader, has_service, resolve, services", [
    pytest.param(None, False, EXIT_UNREACHABLE, EXIT_UNREACHABLE, id="empty"),
    pytest.param(None, True, EXIT_NOT_FOUND, 0, id="made by hand"),
    pytest.param(b"", True, EXIT_UNREACHABLE, EXIT_UNREACHABLE, id="writer not elected"),
    pytest.param(b'{"epoch":3,"writer":"a/1"}', True, EXIT_NOT_FOUND, 0, id="earlier release"),
    pytest.param(b'{"epoch":3,"writer":"a/1"}', False, EXIT_NOT_FOUND, 0, id="earlier release without Services"),
    pytest.param(b'{"epoch":1,"state":"incomplete"}', True, EXIT_UNREACHABLE, EXIT_UNREACHABLE, id="half written"),
    pytest.param(b'{"epoch":1,"state":"partial"}', True, EXIT_UNREACHABLE, 0, id="unreadable manifests"),
    pytest.param(b'{"epoch":1,"state":"complete"}', False, EXIT_NOT_FOUND, 0, id="complete without Services"),
])
def test_which_registries_are_complete(build_dir, server, leader, has_service, resolve, services):
    with connected(server) as zk:
        zk.ensure_path(BASE)
        if leader is not None:
            zk.create(f"{BASE}/.leader", leader)
        if has_service:
            zk.create(f"{BASE}/shop/web", SERVICE, makepath=True)
            assert exit_status(build_dir, server, "resolve", "web.shop") == 0
    assert exit_status(build_dir, server, "resolve", "absent.shop") == resolve
    assert exit_status(build_dir, server, "services") == services


def test_readers_keep_their_state_when_zookeeper_comes_back_empty(build_dir, server, tmp_path):
    port = free_port()
    web = manifests.service("web", ["127.0.0.2"], {"tcp": (80, port)})
    source = manifests.write(tmp_path / "shop.yaml", web, manifests.service("old", ["127.0.0.3"]))
    with sync(build_dir, server, source):
        pass
    with contextlib.closing(Backend("127.0.0.2", port)), Dns(build_dir, server) as dns, \
            Proxy(build_dir, server.address, "127.0.0.1:0=web.shop") as proxy:
        server.kill9()
        shutil.rmtree(server.datadir / "data")
        server.start()
        for reader in dns, proxy:
            eventually(lambda: "registry is incomplete" in reader.log_tail(), what=reader.log_tail)
        with connected(server) as zk:  # a script that is faster than the sync completes nothing
            zk.create(f"{BASE}/legacy/erp", SERVICE, makepath=True)
        eventually(lambda: dig(dns.port, "erp.legacy.svc.cluster.local"), what="the addition")
        assert (dig(dns.port, WEB), dig(dns.port, OLD), ask(proxy.port)) == (["127.0.0.2"], ["127.0.0.3"], "127.0.0.2")
        assert dns.ready() and dns.metric("quoll_table_stale_seconds") > 0

        with sync(build_dir, server, manifests.write(source, web)):
            eventually(lambda: rcode(dns.port, OLD) == "NXDOMAIN", what="the removal that was deferred")
        assert (dig(dns.port, WEB), ask(proxy.port)) == (["127.0.0.2"], "127.0.0.2")
        assert dns.metric("quoll_table_stale_seconds") == 0 and "registry is complete again" in dns.log_tail()


def test_readers_keep_their_state_until_a_sync_has_confirmed_a_restore(build_dir, server, tmp_path):
    def answers():
        return [dig(dns.port, name) for name in (WEB, OLD, "young.shop.svc.cluster.local")]

    source = manifests.write(tmp_path / "shop.yaml", manifests.service("web", ["127.0.0.2"]),
                             manifests.service("old", ["127.0.0.3"]))
    young, known = manifests.service("young", ["127.0.0.5"]), [["127.0.0.4"], [], ["127.0.0.5"]]
    with sync(build_dir, server, source) as writer, Dns(build_dir, server) as dns:
        quoll(build_dir, "snapshot", "restore", server.datadir / "data", tmp_path / "restored")
        manifests.write(source, manifests.service("web", ["127.0.0.4"]), young)
        eventually(lambda: answers() == known)
        server.kill9()
        writer.process.kill()
        shutil.rmtree(server.datadir / "data")
        shutil.move(tmp_path / "restored", server.datadir / "data")
        server.start()
        eventually(lambda: "registry is incomplete" in dns.log_tail(), what=dns.log_tail)
        assert answers() == known and dns.ready()
        with connected(server) as zk:  # a new leader that has only begun
            zk.create(f"{BASE}/.leader/n-", ephemeral=True, sequence=True)
            zk.set(f"{BASE}/.leader", b'{"epoch":9,"catchingUp":true,"state":"complete"}')
            zk.create(f"{BASE}/legacy/erp", SERVICE, makepath=True)
            eventually(lambda: dig(dns.port, "erp.legacy.svc.cluster.local"), what="the addition")
            assert answers() == known

        with sync(build_dir, server, manifests.write(source, manifests.service("web", ["127.0.0.2"]))):
            eventually(lambda: answers() == [["127.0.0.2"], [], []], what="a state that sync need not write")
            eventually(lambda: dns.metric("quoll_table_stale_seconds") == 0)


def test_a_reader_that_lost_only_its_own_session_follows_the_running_sync(build_dir, server, tmp_path):
    web = manifests.service("web", ["127.0.0.2"])
    source = manifests.write(tmp_path / "shop.yaml", web, manifests.service("old", ["127.0.0.3"]))
    with sync(build_dir, server, source), contextlib.closing(Gate(server.port)) as gate, Dns(build_dir, gate) as dns:
        gate.shut()
        gate.drop()
        manifests.write(source, web)
        eventually(lambda: exit_status(build_dir, server, "resolve", "old.shop") == EXIT_NOT_FOUND)
        eventually(lambda: server.mntr()["zk_global_sessions"] == "1", what="the expiry of the reader's session")
        gate.open()
        eventually(lambda: rcode(dns.port, OLD) == "NXDOMAIN", what=dns.log_tail)


def test_a_reader_that_lost_its_session_sees_removals_without_a_sync(build_dir, server, tmp_path):
    web = manifests.service("web", ["127.0.0.2"])
    source = manifests.write(tmp_path / "shop.yaml", web, manifests.service("old", ["127.0.0.3"]))
    with sync(build_dir, server, source) as writer, contextlib.closing(Gate(server.port)) as gate, \
            Dns(build_dir, gate) as dns:
        gate.shut()
        gate.drop()
        manifests.write(source, web)
        eventually(lambda: exit_status(build_dir, server, "resolve", "old.shop") == EXIT_NOT_FOUND)
        writer.process.kill()
        eventually(lambda: server.mntr()["zk_global_sessions"] == "0", what="the expiry of both sessions")
        gate.open()
        eventually(lambda: rcode(dns.port, OLD) == "NXDOMAIN", what=dns.log_tail)
        eventually(lambda: dns.metric("quoll_table_stale_seconds") == 0)


def test_a_restore_that_no_sync_confirms_holds_back_only_what_it_changed(build_dir, server, tmp_path):
    web, old = manifests.service("web", ["127.0.0.2"]), manifests.service("old", ["127.0.0.3"])
    source, young = manifests.write(tmp_path / "shop.yaml", web, old), "young.shop.svc.cluster.local"
    with sync(build_dir, server, source) as writer, Dns(build_dir, server, "--namespace=shop") as dns:
        with connected(server) as zk:
            zk.create(f"{BASE}/legacy/erp", SERVICE, makepath=True)
            zk.create(f"{BASE}/shop/deleted-before-the-backup")
            zk.delete(f"{BASE}/shop/deleted-before-the-backup")
        quoll(build_dir, "snapshot", "restore", server.datadir / "data", tmp_path / "restored")
        manifests.write(source, web, old, manifests.service("young", ["127.0.0.5"]))
        eventually(lambda: dig(dns.port, young))
        server.kill9()
        writer.process.kill()
        shutil.rmtree(server.datadir / "data")
        shutil.move(tmp_path / "restored", server.datadir / "data")
        server.start()
        eventually(lambda: "registry is incomplete" in dns.log_tail(), what=dns.log_tail)
        eventually(lambda: dns.http("/v1/services/erp.legacy")[0] == 200, what="a Service that was not needed before")
        with connected(server) as zk:
            zk.delete(f"{BASE}/shop/old", recursive=True)
        eventually(lambda: rcode(dns.port, OLD) == "NXDOMAIN", what="a removal after the restore")
        assert dig(dns.port, young) == ["127.0.0.5"] and dns.metric("quoll_table_stale_seconds") > 0


def test_a_partial_registry_still_removes_services(build_dir, server):
    """One unreadable manifest or namespace must not keep the addresses of all others alive."""
    with connected(server) as zk:
        zk.create(f"{BASE}/.leader", b'{"epoch":1,"state":"partial"}', makepath=True)
        zk.create(f"{BASE}/shop/old", SERVICE, makepath=True)
        with Dns(build_dir, server) as dns:
            assert dig(dns.port, OLD) == ["10.96.0.7"]
            zk.delete(f"{BASE}/shop/old")
            eventually(lambda: rcode(dns.port, OLD) == "SERVFAIL", what=dns.log_tail)


def test_no_name_is_denied_while_a_large_registry_is_written(build_dir, server, tmp_path):
    source = manifests.write(tmp_path / "shop.json", *(manifests.service(f"s{i}", ["10.1.0.1"]) for i in range(1000)))
    with Dns(build_dir, server) as dns:
        assert rcode(dns.port, ABSENT) == "SERVFAIL"
        with sync(build_dir, server, source).start(ready=False):
            answer = eventually(lambda: (page := dns.http("/v1/services"))[0] != 503 and page, what="the list")
    assert [s["endpoints"] for s in json.loads(answer[1])] == [1] * 1000


def test_readers_are_not_ready_while_a_sync_has_not_finished(build_dir, server):
    with connected(server) as zk:
        zk.create(f"{BASE}/.leader", b'{"epoch":1,"state":"incomplete"}', makepath=True)
        with Dns(build_dir, server).start(ready=False) as dns, \
                Proxy(build_dir, server.address, "127.0.0.1:0=web.shop").start(ready=False) as proxy:
            for reader in dns, proxy:
                eventually(lambda: "has not finished" in reader.http("/readyz")[1], what="the reason")
                assert not reader.ready()
            zk.set(f"{BASE}/.leader", b'{"epoch":1,"state":"complete"}')
            eventually(lambda: dns.ready() and proxy.ready(), what="readiness")


def test_unreadable_manifests_at_the_first_sync_deny_nothing(build_dir, server, tmp_path):
    manifests.write(tmp_path / "shop" / "web.yaml", manifests.service("web", ["10.1.0.1"]))
    (tmp_path / "shop" / "old.yaml").write_text("apiVersion: v1\nkind: Servcie\n")
    with sync(build_dir, server, tmp_path / "shop"), Dns(build_dir, server) as dns:
        assert dig(dns.port, WEB) == ["10.1.0.1"] and rcode(dns.port, OLD) == "SERVFAIL"
        manifests.write(tmp_path / "shop" / "old.yaml")
        eventually(lambda: rcode(dns.port, OLD) == "NXDOMAIN", what="a complete registry")


def test_a_cluster_that_is_not_synced_blocks_no_other_and_denies_nothing(build_dir, server, tmp_path):
    east = manifests.write(tmp_path / "east.yaml", manifests.service("web", ["10.1.0.1"]))
    everywhere = ABSENT.replace("cluster.", "clusterset.")
    with sync(build_dir, server, east, "--cluster", "east"), Dns(build_dir, server, "--cluster", "east,west") as dns:
        assert dig(dns.port, "web.shop.svc.clusterset.local") == ["10.1.0.1"]
        assert (rcode(dns.port, ABSENT), rcode(dns.port, everywhere)) == ("NXDOMAIN", "SERVFAIL")
        with sync(build_dir, server, manifests.write(tmp_path / "west.yaml"), "--cluster", "west"):
            eventually(lambda: rcode(dns.port, everywhere) == "NXDOMAIN", what="both clusters being complete")


def test_a_template_waits_for_a_complete_registry(build_dir, server, tmp_path):
    template, out = tmp_path / "template", tmp_path / "out"
    template.write_text('{{ #service "web.shop" }}')
    render = ["config", "render", "--once", "-t", f"{template}:{out}", "--timeout", "500"]
    assert exit_status(build_dir, server, *render) == EXIT_UNREACHABLE and not out.exists()
    with sync(build_dir, server, manifests.write(tmp_path / "shop.yaml", manifests.service("web", ["10.1.0.1"]))):
        assert exit_status(build_dir, server, *render[:-2]) == 0 and out.read_text() == "1"


def test_a_new_leader_keeps_leading_when_it_catches_up_between_batches_for_dubbo(build_dir, server, tmp_path):
    """Clearing catchingUp changes the version of .leader, which a batch in flight checks."""
    services = [manifests.service(f"s{i}", ["10.1.0.1"]) for i in range(200)]
    for i, objects in enumerate(services):
        objects[0]["metadata"]["annotations"] = {"quoll.dev/dubbo": f"org.s{i}"}
    source = manifests.write(tmp_path / "shop.json", *services)
    with sync(build_dir, server, source):
        pass
    manifests.write(source, *services, manifests.service("web", ["10.1.0.2"]))
    with sync(build_dir, server, source, "--format=dubbo") as writer, connected(server) as zk:
        eventually(lambda: all(zk.get_children(f"/dubbo/org.s{i}/providers") for i in range(200)), what=writer.log_tail)
        eventually(lambda: b"catchingUp" not in zk.get(f"{BASE}/.leader")[0])
        assert "leadership lost" not in writer.err.read_text()
