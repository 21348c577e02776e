"""One request must not keep the core thread busy for so long that the followers elect another leader.

The tests measure the server's CPU time, which depends little on the load of the machine.
"""
import contextlib
import os
import pathlib

import pytest

from harness import zkjute as j
from harness.goodclient import call, reply, session
from harness.link import OPEN
from harness.quollsrv import QuollServer

CPU_MAX_S = 0.4
READ, WRITE = 1, 2
WRITE_ONLY = [(WRITE, "world", "anyone")]
EVENT_XID, AUTH_XID = -1, -4
NOAUTH = -102
RECURSIVE = 1
EPHEMERAL_SEQUENTIAL = 3


@pytest.fixture
def server(build_dir):
    args = ["--http-listen", "off", "--set", "maxClientCnxns=0", "--set", "preAllocSize=1024"]
    with QuollServer(build_dir, args=args) as s:
        yield s


@pytest.fixture
def connect(server):
    with contextlib.ExitStack() as stack:
        def new_session(identities=0):
            link = session(server)
            stack.callback(link.socket.close)
            logins = [j.auth("digest", b"user%d:secret" % n) for n in range(identities)]
            link.send(b"".join(j.request(AUTH_XID, j.AUTH, login) for login in logins))
            assert [reply(link)[2] for _ in range(identities)] == [0] * identities
            return link
        yield new_session


def cpu_s(server):
    fields = pathlib.Path(f"/proc/{server.process.pid}/stat").read_text().rpartition(")")[2].split()
    return int(fields[11]) / os.sysconf("SC_CLK_TCK")  # user time: the kernel's share depends on the disk


@contextlib.contextmanager
def cheap(server):
    before = cpu_s(server)
    yield
    sanitized = "asan" in str(server.program) or "tsan" in str(server.program)
    assert cpu_s(server) - before < CPU_MAX_S * (25 if sanitized else 1)


def create(link, path, acl=OPEN, data=b""):
    assert call(link, j.CREATE, j.create(path, data, acl, 0))[2] == 0


def multi(link, steps):
    _, _, err, body = call(link, j.MULTI, j.multi(steps))
    assert err == 0 and body[:4] != b"\xff" * 4, "a step failed"


def change(path):
    return j.SET_DATA, j.set_data(path, b"", -1)


def strangers(scheme, count, group=0, perms=READ):
    pattern = "2001:db8:{:x}:{:x}::/64" if scheme == "ip" else "stranger{}-{}:hash"
    return [(perms, scheme, pattern.format(group, n)) for n in range(count)]


@pytest.mark.parametrize("scheme, entries, identities", [
    ("ip", 999, 1), ("digest", 999, 1), ("digest", 999, 50),
    pytest.param("digest", 3, 250, marks=pytest.mark.no_tsan("25,000 logins outlast the first sessions"))])
def test_withheld_events_do_not_cost_the_length_of_the_acl(server, connect, scheme, entries, identities):
    writer, watchers = connect(), [connect(identities) for _ in range(100)]
    for n in range(20):
        create(writer, f"/{n}", strangers(scheme, entries, n) + WRITE_ONLY)
    for link in watchers:
        assert call(link, j.ADD_WATCH, j.path_version("/", RECURSIVE))[2] == 0
    with cheap(server):
        multi(writer, [change(f"/{n % 20}") for n in range(1000)])
    assert all(call(link, j.PING)[0] != EVENT_XID for link in watchers)


def test_pipelined_writes_do_not_cost_entries_times_identities(server, connect):
    link = connect(250)
    create(link, "/refused", strangers("digest", 1000, perms=WRITE))
    with cheap(server):
        link.send(j.request(1, *change("/refused")) * 1000)
        assert [reply(link)[2] for _ in range(1000)] == [NOAUTH] * 1000


def test_changes_of_data_do_not_cost_the_number_of_child_watches(server, connect):
    writer = connect()
    create(writer, "/a")
    for _ in range(900):
        assert call(connect(), j.GET_CHILDREN, j.path_flag("/a", 1))[2] == 0
    with cheap(server):
        for _ in range(3):
            multi(writer, [change("/a")] * 40000)


@pytest.mark.no_tsan("the sanitizer's checks of each byte of a path exceed the bound")
@pytest.mark.parametrize("elsewhere", ["recursive watch", "quota"])
def test_deep_paths_do_not_cost_depth_times_length(server, connect, elsewhere):
    link, path = connect(), ""
    for _ in range(50):
        multi(link, [(j.CREATE, j.create(path := path + "/d", b"", OPEN, 0)) for _ in range(100)])
    if elsewhere == "quota":
        create(link, "/zookeeper/quota/other")
        create(link, "/zookeeper/quota/other/zookeeper_limits", data=b"count=5,bytes=-1")
    else:
        for _ in range(4):  # every network thread has its own watches
            assert call(connect(), j.ADD_WATCH, j.path_version("/other", RECURSIVE))[2] == 0
    with cheap(server):
        for _ in range(3):
            multi(link, [change(path)] * 100)


def test_children_do_not_cost_the_data_of_their_parent(server, connect):
    link = connect()
    create(link, "/parent", data=b"x" * 1000000)
    with cheap(server):
        multi(link, [(j.CREATE, j.create("/parent/", b"", OPEN, EPHEMERAL_SEQUENTIAL))] * 15000)
        assert call(link, j.CLOSE)[2] == 0
    assert server.mntr()["zk_digest_mismatches_count"] == "0"


def test_steps_do_not_cost_the_length_of_an_acl_in_flight(server, connect):
    link, acl = connect(), strangers("ip", 999, perms=WRITE) + [(WRITE, "ip", "127.0.0.1")]
    with cheap(server):
        for n in range(10):
            multi(link, [(j.CREATE, j.create(f"/{n}", b"", acl, 0))] + [change(f"/{n}")] * 900)


@pytest.mark.parametrize("refused", [change("/second"), (j.CHECK, j.path_version("/first", -1))],
                         ids=["other ACL", "other permission"])
def test_a_granted_step_does_not_help_a_different_one(connect, refused):
    steps = [(j.CREATE, j.create("/first", b"", WRITE_ONLY, 0)),
             (j.CREATE, j.create("/second", b"", [(READ, "world", "anyone")], 0)),
             change("/first"), refused]
    body = call(connect(), j.MULTI, j.multi(steps))[3]
    assert body.endswith(NOAUTH.to_bytes(4, "big", signed=True) + j.MULTI_END)
