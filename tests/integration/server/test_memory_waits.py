"""When the memory for clients is short, requests wait. Only a client that makes no progress is closed."""
import contextlib
import socket
import struct
from concurrent.futures import ThreadPoolExecutor

import pytest

from harness import zkjute as j
from harness.goodclient import MB, call, reply
from harness.link import OPEN, Link
from harness.quollens import Ensemble, Said
from harness.quollsrv import QuollServer
from harness.zkserver import eventually

PING_XID = -2
MEMORY_MIB = 48  # clients may hold about 14 MiB
PROPS = {"quoll.memoryInMb": MEMORY_MIB, "quoll.netThreads": 2, "maxClientCnxns": 0, "preAllocSize": 1024,
         "forceSync": "no", "minSessionTimeout": 1000, "maxSessionTimeout": 600000, "tickTime": 200}
VALUE = bytes(range(250)) * (MB // 250)
READ = j.request(7, j.GET_DATA, j.path_flag("/big", 1))
WRITE = j.request(8, j.SET_DATA, j.set_data("/big", VALUE[::-1], -1))


@pytest.fixture(name="connect")
def fixture_connect():
    with contextlib.ExitStack() as stack:
        def connect(server, request=b"", timeout_ms=600000):
            link = stack.enter_context(contextlib.closing(Link(server.port)))
            link.socket.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 1 << 16)
            link.send(j.connect(timeout_ms))
            link.frame()
            link.send(request)
            return link
        yield connect


@pytest.fixture(name="server")
def fixture_server(build_dir, connect):
    settings = (word for key, value in PROPS.items() for word in ("--set", f"{key}={value}"))
    with QuollServer(build_dir, args=["--http-listen", "off", *settings]) as server:
        assert call(connect(server), j.CREATE, j.create("/big", VALUE, OPEN, 0))[2] == 0
        yield server


def figure(server, name):
    return int(server.mntr()[f"zk_{name}"])


def value_of(link):
    xid, _, err, body = reply(link)
    assert (xid, err) == (7, 0)
    return body[4:-68]


def together(server, links, request):
    server.pause()
    for link in links:
        link.send(request)
    server.resume()


def test_watches_of_the_same_paths_use_the_memory_that_the_data_leaves(server, connect):
    paths = [f"/{n:060}".encode() for n in range(2000)]
    body = struct.pack(">qii", 0, 0, len(paths)) + b"".join(struct.pack(">i", len(p)) + p for p in paths) + bytes(4)
    for _ in range(75):
        assert call(connect(server), j.SET_WATCHES, body)[2] == 0
    assert figure(server, "client_memory_bytes") > (MEMORY_MIB << 20) // 8
    assert (figure(server, "watch_count"), figure(server, "slow_clients_closed")) == (150_000, 0)


def test_all_readers_of_a_large_value_are_answered(server, connect):
    readers = [connect(server) for _ in range(40)]
    with ThreadPoolExecutor(len(readers)) as pool:
        results = pool.map(lambda link: all(value_of(link) == VALUE for _ in range(6)), readers)
        together(server, readers, READ * 6)  # more than a socket takes
        assert all(results)


def test_paused_readers_that_delay_nobody_get_the_old_value_and_then_the_event(server, connect):
    readers = [connect(server, READ) for _ in range(25)]
    eventually(lambda: figure(server, "watch_count") == len(readers))
    assert reply(connect(server, WRITE))[2] == 0
    assert value_of(connect(server, READ)) == VALUE[::-1]
    for link in readers:
        assert value_of(link) == VALUE
        assert reply(link)[0] == -1


def test_only_large_reads_wait_for_stalled_readers_to_be_closed(server, connect):
    said, stalled = Said(server), [connect(server) for _ in range(200)]
    together(server, stalled, READ)
    assert reply(connect(server, WRITE))[2] == 0
    waiter = connect(server, READ + j.request(9, j.EXISTS, j.path_flag("/", 0)))
    for _ in range(2):
        assert call(waiter, j.PING, xid=PING_XID)[0] == PING_XID
    assert call(connect(server), j.GET_CHILDREN, j.path_flag("/", 0))[2] == 0
    assert figure(server, "client_memory_bytes") < 12 * MB
    assert value_of(waiter) == VALUE[::-1]
    assert reply(waiter)[0] == 9
    eventually(lambda: "which has stopped reading" in said.text(), what=said.tail)


def test_a_session_outlives_its_wait_for_incomplete_requests(server, connect):
    said = Said(server)
    for _ in range(4):
        connect(server, WRITE[:1000])
    assert value_of(connect(server, READ)) == VALUE
    assert call(connect(server), j.SET_DATA, j.set_data("/", b"small", -1))[2] == 0
    assert reply(connect(server, WRITE, timeout_ms=2000))[2] == 0
    eventually(lambda: "in the middle of a request" in said.text(), what=said.tail)


def test_writers_wait_for_a_slow_quorum_and_delay_no_reader(build_dir, connect):
    with Ensemble(build_dir, "qqq", {**PROPS, "tickTime": 2000}) as e, ThreadPoolExecutor(30) as pool:
        leader, followers = e.leader(), e.followers()
        reader, *writers = (connect(leader) for _ in range(31))
        assert call(reader, j.CREATE, j.create("/big", VALUE, OPEN, 0))[2] == 0
        for follower in followers:
            follower.pause()
        try:
            errors = pool.map(lambda link: link.send(WRITE) or reply(link)[2], writers)
            eventually(lambda: figure(leader, "outstanding_requests") >= 2)
            reader.send(READ)
            assert value_of(reader) == VALUE
            assert figure(leader, "outstanding_requests") <= 4
        finally:
            for follower in followers:
                follower.resume()
        assert set(errors) == {0}


def test_the_members_of_a_large_ensemble_admit_as_many_writes_as_three(build_dir, connect):
    """The leader holds the writes of all. One of three members would admit seven here."""
    props = {**PROPS, "tickTime": 2000, "quoll.memoryInMb": 128, "quoll.netThreads": 1, "quoll.leaderTimeoutMs": 0}
    with Ensemble(build_dir, "qqqQQQQ", props) as e, ThreadPoolExecutor(8) as pool:
        observer = e.servers[-1]
        reader, *writers = (connect(observer) for _ in range(9))
        assert call(reader, j.CREATE, j.create("/big", b"", OPEN, 0))[2] == 0
        together(observer, writers, WRITE[:1000])
        for _ in range(2):
            call(reader, j.PING, xid=PING_XID)
        assert figure(observer, "client_memory_bytes") // (3 * MB) == 3
        assert set(pool.map(lambda link: link.send(WRITE[1000:]) or reply(link)[2], writers)) == {0}


def test_readers_of_different_large_values_are_answered_although_all_of_them_change(server, connect):
    paths, old, writer = [f"/{n}" for n in range(16)], VALUE[:MB // 2], connect(server)
    for path in paths:
        assert call(writer, j.CREATE, j.create(path, old, OPEN, 0))[2] == 0
    readers = [connect(server) for _ in paths]
    for link, path in zip(readers, paths):
        link.send(j.request(7, j.GET_DATA, j.path_flag(path, 0)))
    writer.send(b"".join(j.request(8, j.SET_DATA, j.set_data(path, b"new", -1)) for path in paths))
    assert {reply(writer)[2] for _ in paths} == {0}
    with ThreadPoolExecutor(len(readers)) as pool:
        assert set(pool.map(value_of, readers)) <= {old, b"new"}
