"""Arguments of the Python package arrive complete or are refused, and leaving a `with` block has taken effect."""
import array
import concurrent.futures
import contextlib
import gc
import weakref

import pytest

from harness.gate import Gate
from harness.zkserver import WAIT_S


@pytest.fixture(name="client")
def fixture_client(quoll, server, zk):
    zk.create("/app/key", b"kept", makepath=True)
    with quoll.Client(server.address, timeout=WAIT_S) as client:
        yield client
    zk.delete("/app", recursive=True)


@pytest.mark.parametrize("call", [
    'client.get("/app/key\\0x")', 'client.set("/app/key\\0x", b"")', 'client.create("/app/new\\0x")',
    'client.delete("/app/key\\0x")', 'client.exists("/app\\0x")', 'client.children("/app\\0x")',
    'client.multi(quoll.op("delete", "/app/key\\0x"))', 'client.resolve("a.b\\0x")',
    'client.resolve("a.b", registry="/app\\0x")', 'quoll.Lock("/app\\0x", client).__enter__()',
    'quoll.Group("/app\\0x", client=client)', 'quoll.Group("/app", "new\\0x", client=client)',
    'quoll.Config("/app\\0x", client)', 'quoll.Config("/app", client).put({"key\\0x": None})',
    'quoll.Config("/app", client).put({"key": "new"}, "why\\0x")', 'quoll.Client(address + "\\0x")',
    'quoll.Client(address, auth="digest\\0x:a:b")',
])
def test_nul_is_refused(quoll, server, zk, client, call):
    with pytest.raises(quoll.BadArguments, match="NUL"):
        eval(call, {"quoll": quoll, "client": client, "address": server.address})
    assert zk.get_children("/app") == ["key"] and zk.get("/app/key")[0] == b"kept"


@pytest.mark.parametrize("value", (0, False, 0.0, [], 5), ids=repr)
def test_value_that_is_no_text_is_refused(quoll, zk, client, value):
    with quoll.Config("/app", client) as config, pytest.raises(TypeError, match="'key'"):
        config.put({"other": "1", "key": value})
    for call in (client.set, client.create, lambda *args: quoll.op("set", *args)):
        with pytest.raises(TypeError):
            call("/app/key", value)
    assert zk.get_children("/app") == ["key"] and zk.get("/app/key")[0] == b"kept"


def test_all_bytes_of_a_buffer_are_stored(quoll, zk, client):
    value = array.array("i", [1, 2, 3])
    client.set("/app/key", value)
    client.multi(quoll.op("create", "/app/op", memoryview(value)))
    with quoll.Group("/app", "member", value, client) as group:
        while "member" not in group.members:
            assert group.wait(WAIT_S)
        assert group.members == dict.fromkeys(("key", "op", "member"), value.tobytes())


def test_callback_lives_as_long_as_its_client(quoll, server):
    callback = quoll.ffi.callback("void(quoll_client *, enum quoll_state, void *)", lambda *_: None)
    alive = weakref.ref(callback)
    with quoll.Client(server.address, on_state=callback):
        del callback
        gc.collect()
        assert alive() is not None


@pytest.mark.parametrize("kind", ("lock", "semaphore", "group"))
def test_exit_returns_after_the_znodes_are_gone(quoll, server, zk, kind):
    directory = f"/{kind}/leases" if kind == "semaphore" else f"/{kind}"
    with contextlib.closing(Gate(server.port)) as gate, concurrent.futures.ThreadPoolExecutor() as pool, \
            quoll.Client(gate.address, session_timeout_ms=40000) as client:
        if kind == "group":
            held = quoll.Group("/group", "me", client=client)
            while not held.members:
                assert held.wait(WAIT_S)
        else:
            held = quoll.Lock(f"/{kind}", client, holders=2 if kind == "semaphore" else 1).__enter__()
        gate.forth.clear()
        leaving = pool.submit(held.__exit__)
        assert not concurrent.futures.wait([leaving], timeout=0.1).done
        gate.open()
        leaving.result(WAIT_S)
        assert zk.get_children(directory) == []
