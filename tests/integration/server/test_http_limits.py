"""The limits of requests to the HTTP port, as docs/limits.md states them."""
import contextlib
import json
import select
import socket
import time

import pytest

from harness.quollproc import QuollUp
from harness.reference import stated
from harness.zkserver import WAIT_S


@pytest.fixture(name="up", scope="module")
def running_up(build_dir, tmp_path_factory):
    with QuollUp(build_dir, "--manifests", tmp_path_factory.mktemp("manifests")) as up:
        yield up


def status_of(up, request):
    with socket.create_connection(("127.0.0.1", up.http_port), timeout=10) as s:
        s.sendall(request)
        return int(s.makefile("rb").readline().split()[1])


def post(length, body=b""):
    head = b"POST /commands/shed HTTP/1.1\r\nHost: a\r\nAuthorization: ip\r\nContent-Length: %d\r\n\r\n"
    return head % length + body


CASES = {
    "body at the limit": (post(65536, b'{"percentage": 0}'.ljust(65536)), 200),
    "body over the limit": (post(65537, bytes(65537)), 413),
    "huge body, before it is sent": (post(1 << 40), 413),
    "deep JSON": (post(60000, b"[" * 60000), 400),
    "long header": (b"GET /healthz HTTP/1.0\r\nX: " + b"x" * 16000 + b"\r\n\r\n", 200),
    "header over the limit": (b"GET /healthz HTTP/1.0\r\nX: " + b"x" * 132000, 431),
    "URL over the limit": (b"GET /" + b"x" * 132000, 414),
}


@pytest.mark.parametrize("name", CASES)
def test_status_of_a_large_request(up, name):
    request, status = CASES[name]
    assert status_of(up, request) == status


def test_an_endless_body_is_cut_off(up):
    with socket.create_connection(("127.0.0.1", up.http_port), timeout=10) as s:
        s.sendall(b"POST /commands/shed HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\n\r\n")
        with contextlib.suppress(ConnectionError):
            for _ in range(4000):
                s.sendall(b"10000\r\n" + bytes(0x10000) + b"\r\n")
            pytest.fail("the server read 250 MiB of one request")
    assert up.http("/healthz")[0] == 200


def test_an_error_about_a_url_that_is_not_utf8_is_json(up):
    status, body = up.http("/v1/services/caf%E9.shop")
    assert status == 400 and "caf" in json.loads(body)["error"]


def test_quantiles_without_recent_samples_are_not_numbers(up):
    assert 'snapshottime{quantile="0.5"} NaN\nsnapshottime_count 0\n' in up.http("/metrics")[1]


def test_number_of_query_parameters(up):
    limit = stated("query parameters | #")
    for count, status in ((limit, 200), (limit + 1, 414)):
        query = b"a&" * (count - 1) + b"last=1"
        assert status_of(up, b"GET /commands/ruok?%s HTTP/1.0\r\n\r\n" % query) == status


def is_served(connection):
    with contextlib.suppress(ConnectionError):
        connection.sendall(b"HEAD /healthz HTTP/1.1\r\n\r\n")
        return connection.recv(1000).startswith(b"HTTP/1.1 200")
    return False


def test_number_of_connections(up):
    with contextlib.ExitStack() as stack:
        def connect():
            connection = stack.enter_context(socket.create_connection(("127.0.0.1", up.http_port), WAIT_S))
            assert is_served(connection)
            return connection

        connections = [connect() for _ in range(stated("connections per HTTP port | #"))]
        assert all(map(is_served, connections))
        connect()
        assert not is_served(connections[0]) and all(map(is_served, connections[1:]))


def test_timeouts(up):
    """Load can only delay the end of a connection, so the stated times are checked as lower bounds."""
    began = time.monotonic()
    with contextlib.ExitStack() as stack:
        idle, paused, unread = (stack.enter_context(socket.socket()) for _ in range(3))
        unread.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
        for connection in (idle, paused, unread):
            connection.settimeout(WAIT_S)
            connection.connect(("127.0.0.1", up.http_port))
        paused.sendall(b"GET /healthz HTTP/1.1\r\n")
        unread.setblocking(False)
        unread.send(b"GET /metrics HTTP/1.1\r\n\r\n" * 10000)
        for connection, seconds in ((idle, stated("each idle for at most # s")),
                                    (paused, stated("pause within a request | # s")),
                                    (unread, stated("of a response | closed after # s"))):
            with contextlib.suppress(OSError):  # unread input turns a close into a reset, which overtakes the responses
                unread.send(b"GET /metrics HTTP/1.1\r\n\r\n")
            end = select.poll()
            end.register(connection, select.POLLRDHUP)
            assert end.poll((seconds + WAIT_S) * 1000)
            assert time.monotonic() - began > seconds - 1
        assert paused.recv(100).startswith(b"HTTP/1.1 408") and idle.recv(100) == b""
