"""What Python programmers expect: the commands' variables, logging, causes in errors, and the usual protocols."""
import concurrent.futures
import contextlib
import pickle

import pytest
from kazoo.security import make_acl, make_digest_acl

from harness.gate import Gate
from harness.handmade_registry import Registry
from harness.zkserver import WAIT_S, eventually, free_port


@pytest.fixture(name="setenv", autouse=True)
def fixture_setenv(server, monkeypatch):
    monkeypatch.setenv("QUOLL_ZK", server.address)
    return monkeypatch.setenv


@pytest.mark.parametrize("variable, password", [("digest:ann:a,b, ", "a,b, "),
                                                (" digest:joe:c ,\n digest:ann:a,b,\n", "a,b")])
def test_credentials_of_the_environment_go_only_to_its_servers(quoll, server, zk, setenv, variable, password):
    path = zk.create("/secret", b"1", acl=[make_digest_acl("ann", password, all=True)], sequence=True)
    setenv("QUOLL_AUTH", variable)
    assert quoll.Client().get(path)[0] == b"1"
    for arguments in {"servers": server.address}, {"auth": "digest:joe:c"}, {"auth": ""}:
        with pytest.raises(quoll.Error, match="not authenticated"):
            quoll.Client(**arguments).get(path)


@pytest.mark.parametrize("name", ("AUTH", "TLS_CA", "TLS_CERT", "TLS_KEY", "TIMEOUT", "SESSION_TIMEOUT"))
def test_an_invalid_variable_is_refused_unless_servers_are_named(quoll, server, setenv, name):
    setenv(f"QUOLL_{name}", "nonsense")
    with pytest.raises(ValueError) as refusal:
        quoll.Client()
    assert ("nonsense" in str(refusal.value)) == (name != "AUTH")
    quoll.Client(server.address).close()


def test_variables_select_the_registry(quoll, server, zk, registry, setenv, caplog):
    registry.fill(1)
    Registry(zk, "/quoll/other/east").fill(2)
    setenv("QUOLL_REGISTRY_ROOT", "/quoll/other")
    setenv("QUOLL_CLUSTER", "east,west")
    setenv("QUOLL_NAMESPACE", "shop")
    found = quoll.resolve("web")[0], next(quoll.follow("web.shop"))[0], quoll.Picker("web").pick()
    assert {address.host for address in found} == {"10.0.0.2"} and "reads only east" in caplog.text
    assert quoll.resolve("web.shop", server.address) == quoll.resolve("web", registry=registry.path) != [found[0]]


def test_an_error_names_its_cause_and_survives_pickling(quoll):
    def failure():  # a busy machine may not get to a connection attempt in time
        with pytest.raises(quoll.Timeout) as raised:
            quoll.Client(f"127.0.0.1:{free_port()}", timeout=0.2)
        return "connection refused" in str(raised.value) and raised.value

    error = eventually(failure)
    copy = pickle.loads(pickle.dumps(error))
    assert (type(copy), copy.code, str(copy)) == (quoll.Timeout, error.code, str(error))


def test_a_handler_for_os_errors_does_not_catch_a_timeout(quoll):
    """Programs written against earlier releases may have `except OSError` before `except quoll.Timeout`."""
    assert not issubclass(quoll.Timeout, OSError)


def test_what_keeps_a_member_away_is_logged(quoll, zk, caplog):
    zk.create("/closed", acl=[make_acl("world", "anyone", read=True)])
    with quoll.Group("/closed", "me"):
        eventually(lambda: "/closed/me: not authenticated" in caplog.text)
    quoll.Group("/dropped", "me")
    eventually(lambda: "/dropped/me: its Group was garbage collected" in caplog.text)
    assert "/closed/me: its Group" not in caplog.text


@pytest.mark.parametrize("kind", ("Config", "LiveConfig", "Group"))
def test_close_ends_only_a_client_that_the_object_opened(quoll, zk, kind):
    zk.ensure_path("/empty")
    with getattr(quoll, kind)("/empty") as owner:
        if kind == "Config":
            owner.put({"key": "value"})
    assert not owner.client.close.alive and repr(owner) == f"<quoll.{kind} '/empty', closed>"
    with getattr(quoll, kind)("/empty").client as client:
        getattr(quoll, kind)("/empty", client=client).close()
        assert client.exists("/empty")


@pytest.mark.parametrize("kind", ("Config", "Group"))
def test_close_keeps_the_locks_of_a_client_that_the_program_shares(quoll, zk, kind):
    zk.ensure_path("/empty")
    owner = getattr(quoll, kind)("/empty")
    with owner.client as client, quoll.Lock("/shared-lock", client):
        owner.close()
        assert zk.get_children("/shared-lock") and client.exists("/empty")


def test_a_client_may_be_closed_during_another_threads_call(quoll, server):
    with contextlib.closing(Gate(server.port)) as gate, concurrent.futures.ThreadPoolExecutor() as pool:
        client = quoll.Client(gate.address, timeout=WAIT_S)
        gate.stop_before = b".leader"
        call = pool.submit(client.resolve, "web.shop")
        assert gate.stopped.wait(WAIT_S)
        client.close()
        assert isinstance(call.exception(WAIT_S), quoll.Error)


def test_the_package_is_a_quiet_guest(python):
    assert not python("""
        import os, sys, time, quoll
        assert "_ssl" in sys.modules and not {"ssl", "asyncio", "gevent"} & set(sys.modules)
        quoll.Client(os.environ["QUOLL_ZK"].replace("127.0.0.1", "localhost"), on_log=None).close()
        while len(os.listdir("/proc/self/task")) > 1:
            time.sleep(0.01)
    """)


def test_a_programs_own_errors_survive_pickling(python):
    python("""
        import pickle, quoll
        for base in quoll.Error, *quoll.Error.__subclasses__():
            class Own(base):
                def __init__(self, what):
                    super().__init__(-101, what)

            copy = pickle.loads(pickle.dumps(Own("/a")))
            assert (type(copy), copy.code, str(copy)) == (Own, -101, "/a: no node")
    """)


def test_a_greenlet_killed_during_a_close_is_not_taken_for_garbage_collection(python, zk):
    zk.create("/killed")
    assert not python("""
        from gevent import monkey
        monkey.patch_all()
        import gc, gevent, gevent.event, quoll
        from quoll._threads import native_sleep
        from quoll._waiting import Helpers

        def member():
            with quoll.Group("/killed", "me", client=client) as group:
                while "me" not in group.members:
                    group.wait()
                Helpers.submit = lambda self, job: submit(self, lambda: native_sleep(0.2) or job())
                closing.set()

        client, submit, closing = quoll.Client(), Helpers.submit, gevent.event.Event()
        greenlet = gevent.spawn(member)
        closing.wait()
        greenlet.kill()
        del greenlet
        gc.collect()
        while client.children("/killed"):
            pass
    """)
