"""The server logs why it refuses a request: once, with the client's address."""
import contextlib
import re
import socket

from harness import zkjute as j
from harness.either import either_server
from harness.link import OPEN
from harness.quollens import Ensemble
from harness.rawzk import RawClient, connect_request
from harness.zkserver import eventually

LINES_PER_HOUR = 256
BAD_ACL = j.create("/a", b"", [(31, "nosuch", "x")], 0)
REFUSED = [  # opcode, body, error, a part of the reason
    (j.MULTI, j.multi([(j.CREATE, j.create("/b", b"", OPEN, 0)), (j.CREATE, BAD_ACL)]), -114, "the ACL"),
    (j.CREATE_TTL, j.create_ttl("/a", b"", OPEN, 0, -1), -8, "createTTL needs"),
    (j.GET_DATA, j.path_flag(None, False), -5, "null path"),
    (j.DELETE_CONTAINER, j.string("/a"), -6, "not available to clients"),
    (j.AUTH, j.auth("nosuch", b"s3cret"), -115, "scheme is unknown"),
]


def ask(server, op, body):
    with contextlib.closing(RawClient(server.port)) as client:
        return client.call(j.request(1, op, body))[2]


def refusals(server):
    """Stops the server, which writes out its log."""
    server.stop()
    line = r"request refused: client ([\d.]+):\d+, opcode (-?\d+), error (-\d+): (.*)"
    return re.findall(line, server.log_path.read_text())


def check_each_reason_is_logged_once(server):
    assert ask(server, j.GET_DATA, j.path_flag("/missing", False)) == -101
    assert ask(server, j.MULTI, j.multi([(j.DELETE, j.path_version("/missing", -1))])) == 0
    for op, body, _, _ in REFUSED * 3:
        ask(server, op, body)
    lines = refusals(server)
    assert sorted(line[:3] for line in lines) == sorted(("127.0.0.1", str(op), str(err)) for op, _, err, _ in REFUSED)
    assert all(any(int(line[2]) == err and reason in line[3] for line in lines) for _, _, err, reason in REFUSED)
    assert "s3cret" not in server.log_path.read_text()


def test_each_reason_is_logged_once(build_dir):
    with either_server(build_dir, "quoll") as server:
        check_each_reason_is_logged_once(server)


def test_a_follower_logs_the_refusals_of_its_clients(build_dir):
    with Ensemble(build_dir, "qq") as ensemble:
        check_each_reason_is_logged_once(eventually(ensemble.followers)[0])


def test_many_addresses_cannot_flood_the_log(build_dir):
    with either_server(build_dir, "quoll", forceSync="no") as server:
        for n in range(LINES_PER_HOUR + 10):
            with socket.create_connection(("127.0.0.1", server.port), 20, (f"127.1.{n // 200}.{n % 200 + 1}", 0)) as s:
                s.sendall(connect_request() + j.request(1, j.DELETE_CONTAINER, j.string("/a")))
                while s.recv(4096):
                    pass
        assert len({line[0] for line in refusals(server)}) == LINES_PER_HOUR
