"""Readers and sync of different versions share a registry. `make test-upgrade` runs it."""
import contextlib
import json

import pytest

from compat import freeze
from harness import clients, manifests
from harness.exposed import node, pod, service
from harness.proxying import Backend, Proxy, connect, say_who
from harness.quollproc import QuollProcess, dig, quoll
from harness.quollsrv import QuollServer
from harness.zkserver import eventually, free_port


@pytest.fixture(name="server")
def server_fixture(build_dir):
    with QuollServer(build_dir) as server:
        yield server


def test_readers_work_through_an_upgrade_and_a_downgrade_of_sync(build_dir, server, tmp_path):
    """Version 0.2.0 is the last that stores no outside addresses."""
    old, zk = freeze.built("f8c2b770") / "build", ("--zk", server.address)
    old_port, new_port = free_port(), free_port()
    path = manifests.write(tmp_path / "m.json", node("a", "192.0.2.1"), node("b", "192.0.2.2", ready=False),
                           service("web", "ab", 30080), service("nat", "a", 30081, address="198.51.100.1"),
                           service("host", "a", clusterIP="None"), pod("host-0", 81))

    def answers(port):
        return [dig(port, f"{name}.shop.svc.cluster.local") for name in ("web", "nat", "host")]

    expected = {old: [["192.0.2.1"], ["192.0.2.1"], []], build_dir: [["192.0.2.1"], ["198.51.100.1"], ["192.0.2.1"]]}
    with QuollProcess(old, "dns", *zk, f"--dns-listen=127.0.0.1:{old_port}") as old_dns, \
            QuollProcess(build_dir, "dns", *zk, f"--dns-listen=127.0.0.1:{new_port}", "--outside") as new_dns:
        for writer in old, build_dir, old:
            with QuollProcess(writer, "sync", *zk, "--manifests", path, "--pods") as sync:
                eventually(lambda: answers(new_port) == expected[writer], what=f"the registry of {writer}")
                eventually(lambda: answers(old_port) == [["10.96.0.9"], ["10.96.0.9"], ["10.244.0.1"]])
                printed = quoll(old, "resolve", "web.shop", "--outside", "-o", "plain", *zk).stdout
                assert printed == "192.0.2.1:30080\nb:30080\n"
                assert [dns.metric("quoll_table_bad_nodes_total") for dns in (old_dns, new_dns)] == [0, 0]
                assert sync.end() == 0


def test_sync_of_0_7_takes_over_from_one_without_a_cluster(build_dir, server, tmp_path, monkeypatch):
    old, zk = freeze.built("1c93ab61") / "build", ("--zk", server.address)
    sync = "sync", *zk, "--registrations", "curator"
    path = manifests.write(tmp_path / "m.json", service("cart", "a"))
    for name in "HOME", "KUBECONFIG", "KUBERNETES_SERVICE_HOST":
        monkeypatch.delenv(name, raising=False)

    def register(name):
        quoll(old, "create", *zk, "-p", f"/services/{name}/a", '{"address":"10.1.0.1","port":80}')
        eventually(lambda: quoll(old, "resolve", f"{name}.zookeeper", *zk, check=False).returncode == 0)

    with QuollProcess(build_dir, *sync):
        register("first")
        for name in "second", "third":
            with QuollProcess(old, *sync, "--manifests", path) as own:
                eventually(lambda: "writing" in own.http("/readyz")[1])
                assert own.end() == 0
            register(name)
            quoll(old, "resolve", "cart.shop", *zk)


def test_readers_of_0_6_serve_weighted_instances_and_send_nothing_to_weight_0(build_dir, server):
    """Not even if it is the last instance. Its open connections remain."""
    old, zk = freeze.built("41407946") / "build", ("--zk", server.address, "--cluster", "zookeeper")
    addresses, port, dns_port = ["127.0.0.2", "127.0.0.3", "127.0.0.4"], free_port(), free_port()

    def greet_and_echo(s):
        say_who(s)
        s.sendall(s.recv(10))

    def register(*weights):
        for address, weight in zip(addresses, weights):
            data = {"address": address, "port": port, "metadata": {"weight": str(weight)}}
            client.ensure_path(f"/services/web/{address}")
            client.set(f"/services/web/{address}", json.dumps(data).encode())

    def greeting():
        with contextlib.suppress(ConnectionResetError), connect(proxy.port) as s:
            return s.recv(20).decode()

    with contextlib.ExitStack() as stack:
        client = clients.connect(server.address)
        stack.callback(clients.close, client)
        for address in addresses:
            stack.callback(Backend(address, port, greet_and_echo).close)
        register(100, 10, 0)
        stack.enter_context(QuollProcess(build_dir, "sync", "--zk", server.address, "--from", "curator"))
        dns = stack.enter_context(QuollProcess(old, "dns", *zk, f"--dns-listen=127.0.0.1:{dns_port}"))
        proxy = stack.enter_context(Proxy(old, server.address, "0=web.zookeeper,wait=0s,gone=0s", args=zk[2:]))
        proxy.knows(*addresses[:2])
        eventually(lambda: dig(dns_port, "web.zookeeper.svc.cluster.local") == addresses[:2])
        assert len(dig(dns_port, "web.zookeeper.svc.cluster.local", "SRV")) == 2
        assert quoll(old, "resolve", "web.zookeeper", "-o", "plain", *zk).stdout.count("\n") == 2
        assert {greeting() for _ in range(100)} == set(addresses[:2])

        established = stack.enter_context(connect(proxy.port))
        assert established.recv(20)
        register(0, 0, 0)
        proxy.knows()
        assert not greeting() and "gone" not in {e["state"] for e in proxy.endpoints().values()}
        established.sendall(b"still")
        assert established.recv(20) == b"still" and dns.metric("quoll_table_bad_nodes_total") == 0


def test_a_new_sync_shows_0_6_neither_a_registered_zone_nor_a_name_without_an_address(build_dir, server):
    old, zk, printed = freeze.built("41407946") / "build", ("--zk", server.address), []
    client = clients.connect(server.address)
    for name, address in ("web", "10.0.0.1"), ("lost", "empty..label"):  # no name server is asked for that
        data = {"address": address, "port": 80, "metadata": {"zone": "us east"}}
        client.create(f"/services/{name}/a", json.dumps(data).encode(), makepath=True)
    clients.close(client)

    def read(*command):
        done = quoll(old, *command, *zk, "--cluster", "zookeeper", check=False)
        return done.returncode, done.stdout

    for writer in old, build_dir:
        with QuollProcess(writer, "sync", *zk, "--from", "curator") as sync:
            eventually(lambda: "skipping registration /services/lost/a" in sync.log_tail(), 60, sync.log_tail)
            eventually(lambda: sync.metric("quoll_sync_in_step") == 1, what=sync.log_tail)
            printed.append([read("services"), read("resolve", "web.zookeeper"), read("resolve", "lost.zookeeper")])
            assert sync.end() == 0
    assert printed[0] == printed[1] and [status for status, _ in printed[1]] == [0, 0, 4]


def test_outside_readers_of_0_3_and_of_this_build_work_with_either_sync(build_dir, server, tmp_path):
    """This build also stores which nodes to avoid, and that an annotation is invalid."""
    old, zk = freeze.built("8592b16b") / "build", ("--zk", server.address)
    path = manifests.write(tmp_path / "m.json", node("a", "192.0.2.1", "203.0.113.1"), node("b", "192.0.2.2"),
                           service("web", "ab", 30080), service("typo", "a", 30081, address="nodeport"))

    def resolved(reader):
        return [quoll(reader, "resolve", f"_http._tcp.{name}.shop", "--outside", "-o", "plain", *zk).stdout.split()
                for name in ("web", "typo")]

    mixed = [["203.0.113.1:30080", "192.0.2.2:30080"], ["203.0.113.1:30081"]]
    for writer, expected in (old, mixed), (build_dir, [mixed[0][:1], mixed[1]]), (old, mixed):
        with QuollProcess(writer, "sync", *zk, "--manifests", path, "--node-address=external") as sync:
            eventually(lambda: resolved(build_dir) == expected, what=f"the registry of {writer}")
            assert resolved(old) == mixed
            assert sync.end() == 0


@pytest.mark.parametrize("old_writes", (True, False))
def test_readers_of_0_4_and_of_this_build_follow_the_other_sync(build_dir, server, tmp_path, old_writes):
    old, zk, port = freeze.built("af8f67a5") / "build", ("--zk", server.address), free_port()
    writer, reader = (old, build_dir) if old_writes else (build_dir, old)
    path = manifests.write(tmp_path / "m.json", pod("host-0", 81))
    dns = (f"--dns-listen=127.0.0.1:{port}", "--namespace=shop", "--pods=verified")
    with QuollProcess(reader, "dns", *zk, *dns), Proxy(reader, server.address, "0=web.shop") as proxy, \
            QuollProcess(writer, "sync", *zk, "--manifests", path, "--pods"):
        for address in "127.0.0.2", "127.0.0.3":
            manifests.write(path, manifests.service("web", [address]), pod("host-0", 81))
            eventually(lambda: dig(port, "web.shop.svc.cluster.local") == [address])
            proxy.knows(address)
            assert quoll(reader, "resolve", "web.shop", "-o", "plain", *zk).stdout == f"{address}:8080\n"


@pytest.mark.parametrize("release", ("f8c2b770", "4d1cf76e"))
def test_earlier_readers_ignore_fqdn_slices_and_an_earlier_sync_removes_them(build_dir, server, tmp_path, release):
    old, zk = freeze.built(release) / "build", ("--zk", server.address)
    old_port, new_port, host = free_port(), free_port(), {"addresses": ["db.example.com"]}
    path = manifests.write(tmp_path / "m.json", manifests.service("db"), manifests.fqdn_slice("db", host),
                           manifests.service("mixed", ["10.1.1.1"]), manifests.fqdn_slice("mixed", host))

    def answers(port):
        return [dig(port, f"{name}.shop.svc.cluster.local") for name in ("db", "mixed")]

    with QuollProcess(old, "dns", *zk, f"--dns-listen=127.0.0.1:{old_port}") as old_dns, \
            QuollProcess(build_dir, "dns", *zk, f"--dns-listen=127.0.0.1:{new_port}"):
        for writer, cname in (build_dir, ["db.example.com."]), (old, []):
            with QuollProcess(writer, "sync", *zk, "--manifests", path) as sync:
                eventually(lambda: answers(new_port) == [cname, ["10.1.1.1"]], what=f"the registry of {writer}")
                eventually(lambda: answers(old_port) == [[], ["10.1.1.1"]])
                for reader in old, build_dir:
                    assert quoll(reader, "resolve", "mixed.shop", "-o", "plain", *zk).stdout == "10.1.1.1:8080\n"
                assert old_dns.metric("quoll_table_bad_nodes_total") == 0
                assert sync.end() == 0
