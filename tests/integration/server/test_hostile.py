"""Strangers and enemies at the client port of `quoll server`, while a well-behaved kazoo client works.

After each attack: the client still has its session and has lost no event, its requests were answered in time, and the server's memory stays
below a bound that has nothing to do with how long the attack went on.
"""
import contextlib
import resource
import socket
import struct

import pytest

from harness import zkjute as j
from harness.quollsrv import QuollServer
from harness.link import OPEN, Closed, Link
from harness.goodclient import GoodClient, MB, RSS_MAX_KB, STRANGERS, WAIT_S, call, push, reply, session


@pytest.fixture(scope="module")
def server(build_dir):
    missing = QuollServer.available(build_dir)
    if missing:
        pytest.fail(missing)
    args = ["--http-listen", "off", "--set", "maxClientCnxns=0", "--set", "tickTime=2000", "--set", "preAllocSize=1024"]
    with QuollServer(build_dir, args=args) as s:
        yield s


@pytest.fixture(autouse=True)
def good(server):
    client = GoodClient(server)
    yield client
    client.finish()
    assert server.process.poll() is None, server.log_tail()
    if "asan" not in str(server.program) and "tsan" not in str(server.program):  # whose own memory is much more
        assert server.rss_kb("VmHWM") < RSS_MAX_KB, f"{server.rss_kb('VmHWM')} kB at most, {server.rss_kb()} kB now"


def big_node(server, path="/big"):
    link = session(server)
    call(link, j.CREATE, j.create(path, b"x" * MB, OPEN, 0))
    return link


@pytest.mark.parametrize("name", STRANGERS)
def test_strangers(server, name):
    for hang_up in (socket.SHUT_WR, None):
        for _ in range(20):
            with socket.create_connection(("127.0.0.1", server.port), timeout=WAIT_S) as s:
                push(s, STRANGERS[name])
                if hang_up is not None:
                    try:
                        s.shutdown(hang_up)
                        while s.recv(1 << 16):
                            pass
                    except OSError:
                        pass


def test_byte_by_byte(server):
    """Slow, but right: served like everybody."""
    slow = [Link(server.port) for _ in range(20)]
    talk = j.connect(20000) + j.request(1, j.GET_DATA, j.path_flag("/", 0)) + j.request(2, j.PING)
    for i in range(len(talk)):
        for link in slow:
            link.send(talk[i:i + 1])
    for link in slow:
        link.frame()
        assert reply(link)[0] == 1
        assert reply(link)[0] == -2
        link.socket.close()


def test_ten_thousand_connections_come_and_go(server):
    for i in range(10000):
        with socket.create_connection(("127.0.0.1", server.port), timeout=WAIT_S) as s:
            if i % 3 == 0:
                s.sendall(b"\0\0\0\x2c" if i % 2 else b"srvr")
    assert "Mode: standalone" in server.four_letter("srvr")


def test_a_thousand_idle_connections(server):
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (min(hard, max(soft, 4096)), hard))
    idle = [Link(server.port) for _ in range(500)] + [session(server) for _ in range(500)]
    for link in idle[500:]:
        assert call(link, j.PING)[2] == 0
    for link in idle:
        link.socket.close()


def test_connections_over_the_limit(build_dir):
    args = ["--http-listen", "off", "--set", "maxClientCnxns=20", "--set", "preAllocSize=1024"]
    with QuollServer(build_dir, args=args) as own:
        kept = session(own)
        refused = 0
        crowd = []
        for _ in range(500):
            crowd.append(socket.create_connection(("127.0.0.1", own.port), timeout=WAIT_S))
        for s in crowd[30:]:
            try:
                refused += s.recv(1) == b""
            except OSError:
                refused += 1
        assert refused == len(crowd) - 30
        assert call(kept, j.PING)[2] == 0
        for s in crowd:
            s.close()


def test_reads_of_big_data_never_received(server):
    greedy = [big_node(server) for _ in range(10)]
    for link in greedy:
        push(link.socket, b"".join(j.request(n, j.GET_DATA, j.path_flag("/big", 0)) for n in range(2000)), 0.2)
    for link in greedy:
        link.socket.close()


def test_one_request_that_asks_for_gigabytes(server):
    """A multiRead of 40,000 steps, each of 1 MB: refused, not made."""
    link = big_node(server)
    link.send(j.request(1, j.MULTI_READ, j.multi([(j.GET_DATA, j.path_flag("/big", 0))] * 40000)))
    xid, _, err, body = reply(link)
    assert (xid, err, body) == (1, -5, b"")
    assert call(link, j.MULTI_READ, j.multi([(j.GET_DATA, j.path_flag("/big", 0))] * 5))[2] == 0
    link.socket.close()


def test_hundred_thousand_children(server):
    link = session(server)
    call(link, j.CREATE, j.create("/many", b"", OPEN, 0))
    for start in range(0, 100000, 2000):
        steps = [(j.CREATE, j.create("/many/a-rather-long-name-", b"", OPEN, 2))] * 2000
        assert call(link, j.MULTI, j.multi(steps), start)[2] == 0
    for _ in range(5):
        _, _, err, body = call(link, j.GET_CHILDREN, j.path_flag("/many", 0))
        assert err == 0 and struct.unpack(">i", body[:4])[0] == 100000
    push(link.socket, b"".join(j.request(n, j.GET_CHILDREN, j.path_flag("/many", 0)) for n in range(2000)), 0.5)
    link.socket.close()


def test_long_reads_in_a_row(server):
    """The server executes one such request of a connection in each turn, and still answers all of them."""
    link = session(server)
    call(link, j.CREATE, j.create("/walk", b"", OPEN, 0))
    for start in range(30):
        assert call(link, j.MULTI, j.multi([(j.CREATE, j.create("/walk/n", b"", OPEN, 2))] * 10000), start)[2] == 0
    counts = [j.request(n, j.GET_ALL_CHILDREN_NUMBER, j.string("/walk")) for n in range(10000)]
    link.send(b"".join(counts))
    assert reply(link)[0] == 0
    link.socket.close()
    link = session(server)
    link.send(b"".join(counts[:10]))
    link.socket.shutdown(socket.SHUT_WR)
    assert [reply(link)[0] for _ in range(10)] == list(range(10)), "all answers, though the client says no more"
    link.socket.close()


@pytest.mark.no_tsan("it keeps so slow a server busy for longer than its other client waits")
def test_events_that_many_may_not_have(server):
    """Under the tree's lock, each change of a node with a long ACL has to be kept from each of its watchers."""
    writer = session(server)
    acl = [(1 | k << 5, "ip", "::") for k in range(999)] + [(2, "world", "anyone")]
    assert call(writer, j.CREATE, j.create("/secret", b"", acl, 0))[2] == 0
    many = [session(server) for _ in range(60)]
    for n, link in enumerate(many):
        assert call(link, j.AUTH, j.auth("digest", b"user:%d" % n), -4)[2] == 0
        assert call(link, j.ADD_WATCH, j.path_version("/secret", 0))[2] == 0
    writer.send(j.request(1, j.MULTI, j.multi([(j.SET_DATA, j.set_data("/secret", b"", -1))] * 1000)))
    assert reply(writer)[2] == 0
    for link in (writer, *many):
        link.socket.close()


def test_refused_reads_of_many(server):
    """Each request looks through a long ACL, and its answer is too short to fill any buffer."""
    many = [session(server) for _ in range(20)]
    assert call(many[0], j.CREATE, j.create("/refused", b"", [(1 | k << 5, "ip", "::") for k in range(1000)], 0))[2] == 0
    for link in many:
        link.send(b"".join(j.request(n, j.GET_DATA, j.path_flag("/refused", 0)) for n in range(5000)))
    assert reply(many[0])[2] == -102
    for link in many:
        link.socket.close()


def test_huge_multis(server):
    link = session(server)
    call(link, j.CREATE, j.create("/multi", b"", OPEN, 0))
    many = 30000
    assert call(link, j.MULTI, j.multi([(j.SET_DATA, j.set_data("/multi", b"x", -1))] * many))[2] == 0
    assert j.decode(j.GET_DATA, call(link, j.GET_DATA, j.path_flag("/multi", 0))[3])[1]["version"] == many
    failing = [(j.SET_DATA, j.set_data("/multi", b"y", -1))] * many + [(j.CHECK, j.path_version("/none", -1))]
    assert call(link, j.MULTI, j.multi(failing))[2] == 0
    assert j.decode(j.GET_DATA, call(link, j.GET_DATA, j.path_flag("/multi", 0))[3])[0] == b"x"
    assert call(link, j.MULTI, j.multi([(j.CHECK, j.path_version("/multi", -1))] * 40000))[2] == 0
    link.send(j.request(9, j.MULTI, b"\0" * (MB - 100)))  # steps of type 0
    assert reply(link)[2] == -5
    link.socket.close()


def test_long_acls(server):
    """Each step of a request makes the server look through a list of the greatest length that lets nobody in: refused, not done."""
    def strangers(n):
        return [(1 | k << 5, "ip", "::") for k in range(n)]

    link = session(server)
    assert call(link, j.CREATE, j.create("/acl", b"", strangers(30000), 0))[2] == -114
    assert call(link, j.CREATE, j.create("/acl", b"", strangers(1000), 0))[2] == 0
    assert call(link, j.MULTI_READ, j.multi([(j.GET_DATA, j.path_flag("/acl", 0))] * 50000))[2] == -5
    assert call(link, j.MULTI_READ, j.multi([(j.GET_DATA, j.path_flag("/acl", 0))] * 100))[2] == 0
    under_way = [(j.CREATE, j.create("/new", b"", OPEN + strangers(999), 0))]
    check = (j.CHECK, j.path_version("/new", -1))
    assert call(link, j.MULTI, j.multi(under_way + [check] * 40000))[2] == -5
    assert call(link, j.MULTI, j.multi(under_way + [check] * 100))[2] == 0
    assert call(link, j.MULTI, j.multi([check] * 40000))[2] == -5
    link.socket.close()


def test_deep_paths(server):
    link = session(server)
    deep = "/d" * 400000
    for op, body in ((j.CREATE, j.create(deep, b"", OPEN, 0)), (j.GET_DATA, j.path_flag(deep, 0)), (j.EXISTS, j.path_flag(deep, 1)),
                     (j.DELETE, j.path_version(deep, -1)), (j.ADD_WATCH, j.path_version(deep, 1)), (j.SYNC, j.string(deep)),
                     (j.REMOVE_WATCHES, j.path_version(deep, 3)), (j.GET_EPHEMERALS, j.string(deep))):
        assert call(link, op, body)[2] in (0, -101), op
    path, made = "", 0
    while made < 3000:
        steps = []
        for _ in range(100):
            path += "/d"
            steps.append((j.CREATE, j.create(path, b"", OPEN, 0)))
        assert call(link, j.MULTI, j.multi(steps))[2] == 0
        made += 100
    assert call(link, j.GET_ALL_CHILDREN_NUMBER, j.string("/d"))[3] == struct.pack(">i", 2999)
    assert call(link, j.ADD_WATCH, j.path_version("/d", 1))[2] == 0
    link.send(j.request(5, j.SET_DATA, j.set_data(path, b"x", -1)))
    assert reply(link)[0] == -1
    assert reply(link)[0] == 5
    link.socket.close()


@pytest.mark.parametrize("memory_mib, fit", [(1024, True), (128, False)])
def test_events_never_received(build_dir, memory_mib, fit):
    """Four watchers of everything do not read 50 MB of events each. They are cut off only if memory is short."""
    settings = f"quoll.memoryInMb={memory_mib}", "preAllocSize=1024", "minSessionTimeout=600000", "maxSessionTimeout=600000"
    with QuollServer(build_dir, args=["--http-listen", "off", *(f"--set={setting}" for setting in settings)]) as own:
        blind, writer = [session(own) for _ in range(4)], session(own)
        for link in blind:
            assert call(link, j.ADD_WATCH, j.path_version("/", 1))[2] == 0
        path = "/" + "long" * 25000
        assert call(writer, j.CREATE, j.create(path, b"", OPEN, 0))[2] == 0
        for n in range(500):
            assert call(writer, j.SET_DATA, j.set_data(path, b"", -1), n)[2] == 0
        assert call(writer, j.DELETE, j.path_version(path, -1))[2] == 0
        complete = 0
        for link in blind:
            with contextlib.closing(link), contextlib.suppress(Closed):
                complete += all(reply(link)[0] == -1 for _ in range(502))
        writer.close()
        assert complete == 4 if fit else complete <= 1
        assert own.rss_kb("VmHWM") < memory_mib << 10 or "san" in build_dir.name


def test_watches_in_great_lists(server):
    link = session(server)
    names = [f"/none/{n}" for n in range(50000)]
    assert call(link, j.SET_WATCHES, j.set_watches(0, [], names, []))[2] == 0
    link.send(j.request(7, j.SET_WATCHES, j.set_watches(0, names, [], [])))
    events = 0
    while (got := reply(link))[0] == -1:
        events += 1
    assert got[0] == 7 and events == len(names)
    link.socket.close()


def test_authentication_without_end(server):
    """Identities are kept for as long as a connection lives; a client cannot make the server keep more and more."""
    link = session(server)
    for n in range(3000):
        xid, _, err, _ = call(link, j.AUTH, j.auth("digest", b"user:%d" % (n % 3)), -4)
        assert (xid, err) == (-4, 0)
    assert len(j.decode(j.WHO_AM_I, call(link, j.WHO_AM_I)[3])[0]) == 4
    link.socket.close()
