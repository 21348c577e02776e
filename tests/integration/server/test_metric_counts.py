"""The documented metrics count what they say: each test causes known events and compares the increase."""
import contextlib
import socket

import pytest

from harness import zkjute as j
from harness.clients import close, connect
from harness.console import UpWithConsole
from harness.etcd import Adapter, EtcdClient
from harness.goodclient import session
from harness.kube_api import write_kubeconfig
from harness.kube_cluster import Cluster
from harness.link import OPEN
from harness.quollproc import QuollProcess, dig, quoll, rcode
from harness.quollsrv import QuollServer
from harness.rawdns import query
from harness.zkserver import WAIT_S, eventually, free_port

REGISTRY = "/quoll/registry/default"


def samples(process):
    lines = (line.rpartition(" ") for line in process.http("/metrics")[1].splitlines() if not line.startswith("#"))
    return {name: float(value) for name, _, value in lines}


@contextlib.contextmanager
def increases(process, wanted):
    before = samples(process)

    def found():
        now = samples(process)
        return {name: now.get(name, 0) - before.get(name, 0) for name in wanted}

    yield
    eventually(lambda: found() == wanted, what=lambda: f"{wanted}, not {found()}")


@pytest.fixture(name="up", scope="module")
def up_fixture(build_dir, tmp_path_factory):
    api = Cluster()
    api.put_service("shop", "web")
    api.put_service("shop", "many")
    api.put("services", {"metadata": {"name": "many", "namespace": "shop"}, "spec": {"clusterIP": "None"}})
    api.put_slice("shop", "many", [{"addresses": [f"10.0.1.{n}"]} for n in range(1, 50)])
    kubeconfig = write_kubeconfig(tmp_path_factory.mktemp("counts") / "config", api.url)
    with UpWithConsole(build_dir, "--kubeconfig", kubeconfig, "--forward", f"127.0.0.1:{free_port()}") as up:
        eventually(lambda: up.metric("quoll_table_complete") == up.metric("quoll_table_synced") == 1, what=up.log_tail)
        up.cluster = api
        yield up
    api.stop()


def test_a_new_service(up):
    with increases(up, {"quoll_kube_events_total": 3, "quoll_kube_lists_total": 0, "quoll_sync_namespaces": 1,
                        "quoll_sync_services": 1, "quoll_sync_endpointslices": 1, "quoll_sync_writes_total": 3,
                        "quoll_sync_write_errors_total": 0, "quoll_table_services": 1, "znode_count": 3}):
        up.cluster.put("namespaces", {"metadata": {"name": "new"}})
        up.cluster.put_service("new", "web")
    now = samples(up)
    assert 0 <= now["quoll_sync_last_lag_seconds"] <= now["quoll_sync_max_lag_seconds"] < WAIT_S
    assert 0 <= now["quoll_kube_seconds_since_contact"] < WAIT_S and now["quoll_sync_batches_total"] > 0


def test_an_invalid_registry_znode(up):
    with increases(up, {"quoll_table_bad_nodes_total": 1, "quoll_table_services": 0}):
        quoll(up.program.parent, "create", f"{REGISTRY}/shop/broken", "{", "--zk", up.zk)


def test_dns_queries(up):
    replies = 'quoll_dns_replies_total{rcode="%s"}'
    with increases(up, {'quoll_dns_queries_total{proto="udp"}': 6, 'quoll_dns_queries_total{proto="tcp"}': 1,
                        replies % "NOERROR": 3, replies % "NXDOMAIN": 1, replies % "SERVFAIL": 1,
                        replies % "FORMERR": 1, "quoll_dns_truncated_total": 1, "quoll_dns_malformed_total": 2,
                        "quoll_dns_forward_failed_total": 1, "quoll_dns_cache_misses_total": 1,
                        "quoll_dns_cache_hits_total": 0}):
        assert dig(up.dns_port, "web.shop.svc.cluster.local") == ["10.96.0.9"]
        assert len(dig(up.dns_port, "many.shop.svc.cluster.local", "A", "+noedns")) == 49  # repeated over TCP
        assert rcode(up.dns_port, "none.shop.svc.cluster.local") == "NXDOMAIN"
        assert rcode(up.dns_port, "elsewhere.test") == "SERVFAIL"
        with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as s:
            for junk in b"x", query("cut.test")[:-3]:
                s.sendto(junk, ("127.0.0.1", up.dns_port))


def test_sessions_znodes_and_watches(up):
    counts = {"num_alive_connections": 1, "global_sessions": 1, "znode_count": 2, "watch_count": 2}
    with increases(up, dict.fromkeys(counts, 0)):
        with increases(up, counts):
            zk = connect(up.zk)
            for path in "/one", "/two":
                zk.create(path, ephemeral=True)
                zk.get(path, watch=lambda event: None)
                zk.exists(path, watch=lambda event: None)  # the same watch
        close(zk)


def test_console_responses_and_streams(up):
    responses = 'quoll_console_responses_total{status="%s"}'
    with increases(up, {responses % "2xx": 1, responses % "4xx": 2, responses % "5xx": 0}):
        assert [up.api.get(url).status for url in ("/v1/session", "/v1/node/none", "/v1/none")] == [200, 404, 404]
    with increases(up, {"quoll_console_streams": 0}), contextlib.ExitStack() as stack:
        with increases(up, {"quoll_console_streams": 1}):
            stack.enter_context(up.api.events("/v1/events/"))


def test_proxied_connections(build_dir, up):
    with socket.create_server(("127.0.0.1", 0)) as backend:
        port, listen = backend.getsockname()[1], free_port()
        for path, data in (("echo", '{"schema":1,"ports":[{"port":80}]}'),
                           ("echo/a", '{"schema":1,"addressType":"IPv4","ports":[{"port":%d}],'
                                      '"endpoints":[{"address":"127.0.0.1"}]}' % port)):
            quoll(build_dir, "create", f"{REGISTRY}/shop/{path}", data, "--zk", up.zk)
        mapping = f"127.0.0.1:{listen}=echo.shop,wait=0"
        with QuollProcess(build_dir, "proxy", "--zk", up.zk, "--map", mapping) as proxy:
            def named(name, label=""):
                return f'quoll_proxy_{name}{{map="{mapping}"{label}}}'

            assert proxy.metric(named("endpoints")) == 1
            with increases(proxy, {named("connects_total"): 1, named("connections_open"): 0, named("retries_total"): 0,
                                   named("bytes_total", ',from="client"'): 5,
                                   named("bytes_total", ',from="endpoint"'): 2}):
                with socket.create_connection(("127.0.0.1", listen), WAIT_S) as client:
                    client.sendall(b"hello")
                    with backend.accept()[0] as served:
                        assert served.recv(5) == b"hello" and proxy.metric(named("connections_open")) == 1
                        served.sendall(b"hi")
                        assert client.recv(2) == b"hi"
            backend.close()
            with increases(proxy, {named("connects_total"): 0, named("connections_total", ',end="connect"'): 1,
                                   named("connect_failures_total", ',reason="refused"'): 1}):
                with contextlib.suppress(ConnectionResetError), \
                        socket.create_connection(("127.0.0.1", listen), WAIT_S) as client:
                    assert client.recv(1) == b""


def test_etcd_keys_and_calls(build_dir, up):
    with Adapter(build_dir, up.zk) as adapter, EtcdClient(adapter.address) as client:
        adapter.wait_active()
        with increases(adapter, {"quoll_etcd_keys": 1, "quoll_etcd_key_bytes": len(b"keyfinal"),
                                 "quoll_etcd_history_events": 2, "quoll_etcd_watches": 1, "quoll_etcd_leases": 1,
                                 'quoll_etcd_call_duration_seconds_count{method="Put"}': 2}):
            client.watch(b"key")
            client.call("LeaseGrant", ttl=600)
            client.put(b"key", b"first value")
            revision = client.put(b"key", b"final")
        assert adapter.metric("quoll_etcd_revision") >= revision


def test_each_change_has_one_audit_record_even_if_its_client_is_gone(build_dir):
    """`invoked` leaves the outcome open; `success` and `failure` have to be true."""
    with QuollServer(build_dir, args=["--http-listen", "off", "--set", "audit.enable=true"]) as server:
        link = session(server)
        link.send(b"".join(j.request(n, j.CREATE, j.create(f"/n{n // 2}", b"", OPEN, 0)) for n in range(200)))
        link.socket.close()
        zk = connect(server.address)

        def records():
            lines = [line for line in server.log_path.read_text().splitlines() if "operation=create" in line]
            return [dict(field.split("=", 1) for field in line.split("\t")[1:]) for line in lines]

        eventually(lambda: len(records()) == 200, what=server.log_tail)
        eventually(lambda: len(zk.get_children("/")) == 101, what="the znodes")
        for n, record in enumerate(records()):
            assert record["znode"] == f"/n{n // 2}" and record["result"] in ("invoked", ("success", "failure")[n % 2])
        close(zk)
