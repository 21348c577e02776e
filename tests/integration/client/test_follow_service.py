"""Following a Service from C and Python, on Quoll and on Apache ZooKeeper."""
import queue
import subprocess
import threading

import pytest

from kazoo.security import make_digest_acl

from harness.either import server_of_each_kind
from harness.gate import Gate
from harness.rawzk import end_session
from harness.zkserver import WAIT_S, eventually

QUIET_S = 0.3
fixture_server = server_of_each_kind()


@pytest.fixture(name="client")
def fixture_client(quoll, server):
    with quoll.Client(server.address) as client:
        yield client


def hosts(service):
    """The next list."""
    assert service.wait(WAIT_S)
    return [int(a.host.rpartition(".")[2]) for a in service.addresses]


def test_the_current_addresses_and_every_change(quoll, client, registry):
    registry.fill(1, 2)
    with quoll.follow("web.shop", client) as service:
        assert next(service) == client.resolve("web.shop") and service.addresses[0].port == 8080
        registry.slice("b", 3)
        assert hosts(service) == [1, 2, 3]
        registry.slice("b", 3)
        registry.put("shop/other", {"schema": 1})
        assert not service.wait(QUIET_S)
        registry.zk.delete(f"{registry.path}/shop/web/b")
        assert hosts(service) == [1, 2]
        registry.slice("a")
        assert hosts(service) == [] and service.exists
        registry.zk.delete(f"{registry.path}/shop/web", recursive=True)
        assert hosts(service) == [] and not service.exists
        registry.service()
        assert hosts(service) == [] and service.exists


def test_outside_follows_an_external_name_to_another_service(quoll, client, registry):
    def point(name, target):
        registry.put(name, {"schema": 1, "type": "ExternalName", "externalName": f"{target}.svc.cluster.local"})

    def expect(host):
        assert service.wait(WAIT_S) and [a.host for a in service.addresses] == [host]
        assert client.resolve("alias.shop", outside=True) == service.addresses

    registry.fill(1)
    point("shop/alias", "web.shop")
    assert client.resolve("alias.shop")[0].host == "web.shop.svc.cluster.local"
    with quoll.follow("alias.shop", client, outside=True) as service:
        expect("10.0.0.1")
        registry.slice("a")
        assert hosts(service) == []
        registry.slice("a", 2)
        expect("10.0.0.2")
        point("bank/link", "db.bank")
        point("shop/alias", "link.bank")
        expect("link.bank.svc.cluster.local")
        registry.put("bank/db", {"schema": 1, "clusterIPs": ["10.96.0.9"], "externalIPs": ["192.0.2.1"]})
        expect("192.0.2.1")
        point("bank/link", "alias.shop")
        expect("link.bank.svc.cluster.local")
        registry.put("shop/web/b", {"schema": 1}, acl=[make_digest_acl("other", "password", all=True)])
        point("shop/alias", "web.shop")
        expect("web.shop.svc.cluster.local")
    registry.zk.delete(f"{registry.path}/shop/web/b")


def test_an_unknown_registry_never_gives_an_empty_list(quoll, client, registry):
    with quoll.follow("web.shop", client) as service:
        assert not service.wait(QUIET_S)
        registry.state("incomplete")
        registry.service()
        assert not service.wait(QUIET_S) and service.addresses is None
        registry.fill(1, 2)
        assert hosts(service) == [1, 2]

        registry.zk.delete(f"{registry.path}/.leader")
        registry.zk.delete(registry.path, recursive=True)
        assert not service.wait(QUIET_S)
        registry.state("incomplete")
        registry.service()
        registry.slice("a", 1)
        assert not service.wait(QUIET_S)
        registry.slice("b", 3)
        registry.state("complete")
        assert hosts(service) == [1, 3]


def test_a_registry_without_a_sync_is_complete_once_it_has_a_namespace(quoll, client, registry):
    with quoll.follow("web.shop", client) as service:
        assert not service.wait(QUIET_S)
        registry.put("other", {"schema": 1})
        assert hosts(service) == [] and not service.exists


@pytest.mark.parametrize("expire", [False, True], ids=["reconnect", "expiry"])
def test_changes_during_an_outage_are_delivered_after_it(quoll, server, registry, expire):
    registry.fill(1)
    gate = Gate(server.port)
    with quoll.Client(gate.address) as client, quoll.follow("web.shop", client) as service:
        assert hosts(service) == [1]
        session = quoll.lib.quoll_session_id(client.c)
        gate.shut()
        gate.drop()
        if expire:
            end_session(server, session)
        registry.slice("a", 2)
        assert not service.wait(QUIET_S)
        gate.open()
        assert hosts(service) == [2] and (quoll.lib.quoll_session_id(client.c) != session) == expire
        registry.slice("a", 3)
        assert hosts(service) == [3]
    gate.close()


def test_errors_and_the_end(quoll, server, client, registry):
    for name, options in ("not a name", {}), ("a\0b", {}), ("web.shop", {"registry": "relative"}):
        with pytest.raises(quoll.BadArguments):
            quoll.follow(name, client, **options)
    registry.fill(1)
    registry.put("shop/private", {"schema": 1}, acl=[make_digest_acl("a", "b", all=True)])
    with quoll.follow("private.shop", client) as service, pytest.raises(quoll.Error) as refusal:
        service.wait(WAIT_S)
    assert refusal.value.code == quoll.lib.QUOLL_NO_AUTH
    registry.zk.delete(f"{registry.path}/shop/private")

    service, seen = quoll.follow("web.shop", client), []
    thread = threading.Thread(target=lambda: seen.extend(service))
    thread.start()
    eventually(lambda: seen, what="the first list")
    service.close()
    thread.join(WAIT_S)
    assert not thread.is_alive() and len(seen) == 1

    with quoll.follow("web.shop", quoll.Client(server.address)) as service:
        assert hosts(service) == [1]
        service.client.close()
        with pytest.raises(quoll.Error):
            next(service)


def test_a_callback_may_close_its_follower(quoll, client, registry):
    registry.fill(1)
    handle, calls = quoll.ffi.new("quoll_service **"), queue.Queue()

    @quoll.ffi.callback("quoll_done_fn")
    def on_change(_client, result, _data):
        quoll.lib.quoll_service_close(handle[0])
        calls.put(result.address_count)

    assert quoll.lib.quoll_service_open(client.c, b"web.shop", quoll.ffi.NULL, on_change, quoll.ffi.NULL, handle) == 0
    assert calls.get(timeout=WAIT_S) == 1
    registry.slice("a", 1, 2)
    with pytest.raises(queue.Empty):
        calls.get(timeout=QUIET_S)


def test_the_c_example(build_dir, server, registry):
    registry.fill(1)
    with subprocess.Popen([build_dir / "examples/c/example_follow", server.address, "web.shop"], text=True,
                          stdin=subprocess.PIPE, stdout=subprocess.PIPE) as example:
        assert example.stdout.readline() == "web.shop: 10.0.0.1:8080\n"
        registry.slice("a", 1, 2)
        assert example.stdout.readline() == "web.shop: 10.0.0.1:8080 10.0.0.2:8080\n"
        assert example.communicate("\n", WAIT_S)[0] == "" and example.returncode == 0
