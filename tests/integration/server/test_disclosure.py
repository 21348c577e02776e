"""What a client without READ, or an operator's tool on another host, can learn about znodes and sessions."""
import contextlib
import socket
import struct

import pytest

from harness import netlab, zkjute as j
from harness.adminhttp import fetch
from harness.link import BOB, OPEN
from harness.quollproc import QuollProcess
from harness.quollsrv import QuollServer
from harness.rawzk import Session
from harness.zkserver import eventually, free_port

PRIVATE = [(31, "digest", BOB)]
CREATED, DELETED, CHANGED, CHILDREN_CHANGED = 1, 2, 3, 4
NOAUTH, NOWATCHER, UNIMPLEMENTED = -102, -121, -6
REFUSED = "is not executed because it is not in the whitelist"


def call(session, op, body=b""):
    """The error, the values, and the events that arrived before the reply."""
    session.link.send(j.request(-4 if op == j.AUTH else 1, op, body))
    events = []
    while True:
        frame = session.link.frame()
        xid, _, err = struct.unpack(">iqi", frame[:16])
        if xid != -1:
            return err, None if err else j.decode(op, frame[16:]), events
        kind, _, path = j.event(frame[16:])
        events.append((kind, path.decode() if isinstance(path, bytes) else path))


def authenticate(session):
    assert call(session, j.AUTH, j.auth("digest", b"bob:secret"))[0] == 0
    return session


def create(session, path, acl, flags=0):
    assert call(session, j.CREATE, j.create(path, b"x", acl, flags))[0] == 0


@pytest.fixture(name="guarded")
def guarded_server(build_dir):
    """A server with the private znodes /p and /p/a, and their owner's session."""
    with QuollServer(build_dir, args=["--http-listen", "off", "--set", "audit.enable=true"]) as server:
        owner = authenticate(Session(server))
        create(owner, "/p", PRIVATE)
        create(owner, "/p/a", PRIVATE)
        yield server, owner


@pytest.mark.parametrize("op,more", [(j.SET_WATCHES, []), (j.SET_WATCHES2, [["/p"], ["/"]])])
def test_missed_events_go_to_readers_only(guarded, op, more):
    server, owner = guarded
    create(owner, "/p/open", OPEN)
    body = j.set_watches(0, ["/p/a", "/p/open", "/p/gone"], ["/p/a"], ["/p"], *more)
    public = [(CHANGED, "/p/open"), (DELETED, "/p/gone")]
    private = [(CHANGED, "/p/a"), (CREATED, "/p/a"), (CHILDREN_CHANGED, "/p")]
    assert sorted(call(owner, op, body)[2]) == sorted(public + private)
    stranger = Session(server)
    assert call(stranger, op, body) == (0, [], public)
    create(owner, "/p/b", PRIVATE)
    call(owner, j.SET_DATA, j.set_data("/p/a", b"y", -1))
    call(owner, j.DELETE, j.path_version("/p/a", -1))
    assert call(stranger, j.SYNC, j.string("/"))[2] == []


def test_a_client_that_authenticates_after_set_watches_keeps_its_watch(guarded):
    server, owner = guarded
    late = Session(server)
    call(late, j.SET_WATCHES, j.set_watches(0, ["/p/a"], [], []))
    authenticate(late)
    call(owner, j.SET_DATA, j.set_data("/p/a", b"y", -1))
    assert call(late, j.SYNC, j.string("/"))[2] == [(CHANGED, "/p/a")]


@pytest.mark.parametrize("op", [j.CHECK_WATCHES, j.REMOVE_WATCHES])
def test_a_used_up_watch_does_not_reveal_the_change(guarded, op):
    server, owner = guarded
    stranger = Session(server)
    call(stranger, j.SET_WATCHES, j.set_watches(1 << 40, ["/p/a"], [], []))
    call(owner, j.SET_DATA, j.set_data("/p/a", b"y", -1))
    data_watch = j.path_version("/p/a", 2)
    assert call(stranger, op, data_watch)[0] == 0
    assert call(owner, op, data_watch)[0] == NOWATCHER


def test_resuming_a_session_does_not_list_its_private_ephemerals(guarded):
    server, owner = guarded
    create(owner, "/p/secret", PRIVATE, flags=1)
    create(owner, "/listed", PRIVATE, flags=1)
    owner.attach(server)
    assert len(call(owner, j.GET_EPHEMERALS, j.string("/"))[1][0]) == 1
    assert len(call(authenticate(owner), j.GET_EPHEMERALS, j.string("/"))[1][0]) == 2


def test_every_read_needs_permission(guarded):
    server, _ = guarded
    stranger = Session(server)
    for op in (j.EXISTS, j.GET_DATA, j.GET_CHILDREN, j.GET_CHILDREN2):
        assert call(stranger, op, j.path_flag("/p", True))[0] == NOAUTH
    for op in (j.GET_ACL, j.GET_ALL_CHILDREN_NUMBER):
        assert call(stranger, op, j.string("/p"))[0] == NOAUTH
    reads = j.multi([(j.GET_DATA, j.path_flag("/p", False)), (j.GET_CHILDREN, j.path_flag("/p", False))])
    assert call(stranger, j.MULTI_READ, reads)[1][:2] == [(-1, NOAUTH, NOAUTH)] * 2
    assert call(stranger, j.MULTI, j.multi([(j.CHECK, j.path_version("/p", 7))]))[1][0] == (-1, NOAUTH, NOAUTH)
    assert call(stranger, j.DELETE_CONTAINER, j.string("/p/a"))[0] == UNIMPLEMENTED


def test_paths_cannot_forge_lines_or_drive_a_terminal(guarded):
    server, owner = guarded
    call(owner, j.EXISTS, j.path_flag("/w\n\t0xbad\x1b[2J\x9b", True))
    create(owner, "/e\u202e", OPEN, flags=1)
    call(owner, j.CREATE, j.create("/c\x9b2J", b"", OPEN, 0))
    for word in ("wchc", "wchp"):
        assert "/w\\n\\t0xbad\\x1b[2J\\u009b\n" in server.four_letter(word)
    assert "\t/e\\u202e\n" in server.four_letter("dump")
    eventually(lambda: "znode=/c\\u009b2J\t" in server.log_tail(), what=server.log_tail)


@pytest.fixture(name="other_host", scope="module")
def address_that_is_not_loopback():
    """Runs the module's remaining tests in a network namespace, and gives an address of it."""
    if why := netlab.missing():
        pytest.skip(why)
    with contextlib.closing(netlab.Lab()) as lab, lab.client.inside():
        yield lab.client.ip


def ask(host, port, text):
    with socket.create_connection((host, port), timeout=20) as s:
        s.sendall(text.encode())
        return s.makefile().read()


@contextlib.contextmanager
def open_to_all(build_dir, *args):
    """Gives the client port and the HTTP port."""
    port = free_port()
    server = QuollProcess(build_dir, *args, "--client-listen", f":{port}")
    server.args[-1] = f":{server.http_port}"
    with server:
        yield port, server.http_port


@pytest.mark.parametrize("mode", [["server"], ["up", "--dns-listen", "127.0.0.1:0"],
                                  ["server", "--members", "127.0.0.1"]], ids=["server", "up", "members"])
def test_session_ids_stay_on_loopback_without_a_whitelist(build_dir, other_host, mode):
    with open_to_all(build_dir, *mode) as (port, http_port):
        for word in ("cons", "dump"):
            assert REFUSED in ask(other_host, port, word)
            assert REFUSED not in ask("127.0.0.1", port, word) + ask("::1", port, word)
        assert "Mode: " in ask(other_host, port, "stat")
        for name in ("connections", "cons", "dump", "watches", "wchc", "watches_by_path", "wchp"):
            assert " 403 " in ask(other_host, http_port, f"GET /commands/{name} HTTP/1.0\r\n\r\n")
            assert fetch(http_port, f"/commands/{name}")[0] == 200


def test_an_explicit_whitelist_applies_to_every_host(build_dir, other_host):
    with open_to_all(build_dir, "server", "--set", "4lw.commands.whitelist=dump,wchp") as (port, http_port):
        assert "SessionTracker dump" in ask(other_host, port, "dump")
        assert REFUSED in ask("127.0.0.1", port, "cons")
        for name, status in (("dump", 200), ("watches_by_path", 200), ("watches", 403), ("cons", 403)):
            assert f" {status} " in ask(other_host, http_port, f"GET /commands/{name} HTTP/1.0\r\n\r\n")
