"""Every request gets a response, and messages are framed as RFC 9112 says, on each kind of HTTP port."""
import contextlib
import dataclasses
import http.client
import socket
import ssl

import pytest

from harness.console import Console, UpWithConsole
from harness.pki import Pki
from harness.quollens import QuollMember
from harness.zkserver import WAIT_S, eventually, free_port


@dataclasses.dataclass
class Port:
    number: int
    page: bytes
    upload: bytes  # the start of a request that reads a body
    head_max: int
    tls: ssl.SSLContext | None = None

    def connect(self):
        s = socket.create_connection(("127.0.0.1", self.number), timeout=WAIT_S)
        s.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        return self.tls.wrap_socket(s, server_hostname="127.0.0.1") if self.tls else s

    def fill(self, request):
        for name, value in ((b"UPLOAD", self.upload), (b"PAGE", self.page), (b"HOST", b"Host: 127.0.0.1\r\n")):
            request = request.replace(name, value)
        return request


@pytest.fixture(name="up", scope="module")
def up_fixture(build_dir, tmp_path_factory):
    with UpWithConsole(build_dir, "--writable", "--manifests", tmp_path_factory.mktemp("manifests")) as up:
        yield up


@pytest.fixture(name="ports", scope="module")
def ports_fixture(build_dir, up, tmp_path_factory):
    pki, secure = Pki(tmp_path_factory.mktemp("pki"), "ca"), free_port()
    pki.key("server")
    tls = ssl.create_default_context(cafile=pki.ca)
    props = {"admin.enableServer": "true", "admin.serverAddress": "127.0.0.1", "admin.serverPort": secure,
             "admin.forceHttps": "true", "ssl.quorum.keyStore.location": pki.dir / "server-both.pem",
             "ssl.quorum.trustStore.location": pki.ca}
    certificate = ["--console-cert", pki.dir / "server.crt", "--console-key", pki.dir / "server.key"]
    admin = (b"/commands/ruok", b"GET /commands/ruok HTTP/1.1\r\nHOST", 128 << 10)
    api = (b"/v1/session", b"PUT /v1/node/framing HTTP/1.1\r\nHOSTX-Requested-By: test\r\n", 1 << 20)
    with QuollMember(build_dir, 0, props), Console(build_dir, up.zk, "--writable", *certificate, tls=tls) as console:
        ports = {"admin": Port(up.http_port, *admin), "AdminServer with TLS": Port(secure, *admin, tls),
                 "console": Port(up.api.port, *api), "console with TLS": Port(console.api.port, *api, tls)}
        eventually(lambda: status_of(ports["AdminServer with TLS"], GET + b"\r\n") == 200, what="the AdminServer")
        yield ports


@pytest.fixture(name="port", params=["admin", "AdminServer with TLS", "console", "console with TLS"])
def port_fixture(request, ports):
    return ports[request.param]


def read_response(stream, head_only=False):
    version, status = stream.readline().split()[:2]
    assert version == b"HTTP/1.1"
    headers = http.client.parse_headers(stream)
    length = 0 if head_only else int(headers.get("Content-Length", 0))
    body = stream.read(length)
    assert len(body) == length
    return int(status), headers, body


def status_of(port, request):
    with port.connect() as s, s.makefile("rb") as stream:
        s.sendall(port.fill(request))
        return read_response(stream)[0]


GET = b"GET PAGE HTTP/1.1\r\nHOST"
CHUNKED = b"UPLOADTransfer-Encoding: chunked\r\n\r\n"
ACCEPTED = {
    "60 KB of cookies": GET + b"Cookie: " + b"; ".join(b"c%d=%s" % (i, b"x" * 4000) for i in range(15)) + b"\r\n\r\n",
    "5,000 cookies": GET + b"Cookie: " + b"a=b; " * 5000 + b"\r\n\r\n",
    "5,000 headers": GET + b"".join(b"X-%d: y\r\n" % i for i in range(5000)) + b"\r\n",
    "absolute target": b"GET http://127.0.0.1PAGE HTTP/1.1\r\nHost: ignored.example\r\n\r\n",
    "empty lines first": b"\r\n\r\n" + GET + b"\r\n",
    "bare line feeds": b"GET PAGE HTTP/1.1\nHost: 127.0.0.1\n\n",
    "the same length twice": b"UPLOADContent-Length: 2\r\nContent-Length: 2\r\n\r\n{}",
    "later minor version": b"GET PAGE HTTP/1.2\r\nHOST\r\n",
    "chunks with an extension and a trailer": CHUNKED + b"1;a=b\r\n{\r\n01\r\n}\r\n0\r\nX: y\r\n\r\n",
}
REFUSED = {
    "one word": (b"ruok\n", 400),
    "no version": (b"GET PAGE\r\n", 400),
    "no target": (b"GET  HTTP/1.1\r\n", 400),
    "only blanks": (b"  \r\n", 400),
    "target without a slash": (b"GET a HTTP/1.1\r\n", 400),
    "binary": (b"\x00\x00\x00\x2d", 400),
    "HTTP/2": (b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n", 505),
    "too many parameters": (b"GET PAGE?" + b"a&" * 10001 + b" HTTP/1.1\r\nHOST\r\n", 414),
    "header without a colon": (GET + b"X\r\n\r\n", 400),
    "space before the colon": (b"UPLOADContent-Length : 2\r\n\r\n{}", 400),
    "folded length": (b"UPLOADX: a\r\n Content-Length: 2\r\n\r\n{}", 400),
    "bare carriage return": (GET + b"X: a\rb\r\n\r\n", 400),
    "two lengths": (b"UPLOADContent-Length: 2\r\nContent-Length: 0\r\n\r\n{}", 400),
    "two lengths with the same start": (b"UPLOADContent-Length: 2\r\nContent-Length: 20\r\n\r\n{}", 400),
    "signed length": (b"UPLOADContent-Length: +2\r\n\r\n{}", 400),
    "length beyond 64 bits": (b"UPLOADContent-Length: 18446744073709551618\r\n\r\n{}", 413),
    "length and chunks": (b"UPLOADContent-Length: 5\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n", 400),
    "coding without chunks": (b"UPLOADTransfer-Encoding: gzip\r\n\r\n", 400),
    "coding before chunks": (b"UPLOADTransfer-Encoding: gzip, chunked\r\n\r\n0\r\n\r\n", 501),
    "chunks in HTTP/1.0": (b"POST PAGE HTTP/1.0\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n", 400),
    "invalid chunk size": (CHUNKED + b"0x2\r\n{}\r\n0\r\n\r\n", 400),
    "chunk longer than its size": (CHUNKED + b"1\r\n{}\r\n0\r\n\r\n", 400),
    "chunk size beyond 64 bits": (CHUNKED + b"10000000000000002\r\n{}\r\n0\r\n\r\n", 413),
    "endless chunk extension": (CHUNKED + b"2;" + b"x" * 5000, 400),
    "8 MiB of chunks": (CHUNKED + (b"10000\r\n" + bytes(0x10000) + b"\r\n") * 128 + b"0\r\n\r\n", 413),
    "8 MiB, sent before the client reads": (b"UPLOADContent-Length: 8388608\r\n\r\n" + bytes(8 << 20), 413),
    "4 MiB of headers": (GET + b"X: " + b"x" * (4 << 20) + b"\r\n\r\n", 431),
    "4 MiB of URL": (b"GET /" + b"x" * (4 << 20) + b" HTTP/1.1\r\n\r\n", 414),
}


def test_large_and_unusual_requests_are_served(port):
    for name, request in ACCEPTED.items():
        assert status_of(port, request) in (200, 201), name


def test_a_refusal_has_a_reason_and_ends_the_connection(port):
    for name, (request, wanted) in REFUSED.items():
        with port.connect() as s, s.makefile("rb") as stream:
            s.sendall(port.fill(request))
            status, headers, body = read_response(stream)
            assert (status, headers["Connection"], stream.read()) == (wanted, "close", b"") and body, name


def test_the_limit_of_the_head_is_exact(port):
    start = port.fill(GET + b"X: ")
    for extra, wanted in ((0, 200), (1, 431)):
        assert status_of(port, start.ljust(port.head_max - 4 + extra, b"x") + b"\r\n\r\n") == wanted


def test_pipelined_requests_are_answered_in_order(port):
    """A response to HEAD has no body, and the body of a refused request is not taken for a request."""
    inner = port.fill(GET + b"\r\n")
    refused = b"DELETE /none HTTP/1.1\r\nHOSTContent-Length: %d\r\n\r\n%s" % (len(inner), inner)
    with port.connect() as s, s.makefile("rb") as stream:
        s.sendall(port.fill((b"HEAD PAGE HTTP/1.1\r\nHOST\r\n" + refused) * 100 + GET + b"Connection: close\r\n\r\n"))
        for _ in range(100):
            assert read_response(stream, head_only=True)[0] == 200
            assert read_response(stream)[0] in (403, 404, 405)
        assert read_response(stream)[0] == 200 and stream.read() == b""


def test_a_request_may_arrive_byte_by_byte(port):
    with port.connect() as s, s.makefile("rb") as stream:
        for byte in port.fill(ACCEPTED["chunks with an extension and a trailer"]):
            s.sendall(bytes([byte]))
        assert read_response(stream)[0] in (200, 201)


def test_continue_is_sent_only_for_an_acceptable_body(port):
    with port.connect() as s, s.makefile("rb") as stream:
        s.sendall(port.fill(b"UPLOADExpect: 100-continue\r\nContent-Length: 2\r\n\r\n"))
        assert read_response(stream)[0] == 100
        s.sendall(b"{}")
        assert read_response(stream)[0] in (200, 201)
    assert status_of(port, b"UPLOADExpect: 100-continue\r\nContent-Length: 3000000\r\n\r\n") == 413


def test_a_client_that_has_finished_sending_gets_its_response(ports):
    """As `nc -N` does. The console has to wait for ZooKeeper in the meantime."""
    for name, request, wanted in (("admin", GET + b"\r\n", 200), ("admin", GET, 400),
                                  ("console", b"GET /v1/node/zookeeper HTTP/1.1\r\nHOST\r\n", 200),
                                  ("console", b"UPLOADContent-Length: 2\r\n\r\n{", 400)):
        with ports[name].connect() as s, s.makefile("rb") as stream:
            s.sendall(ports[name].fill(request))
            s.shutdown(socket.SHUT_WR)
            assert read_response(stream)[0] == wanted and stream.read() == b"", request


def test_only_the_console_requires_a_host(ports):
    assert status_of(ports["admin"], b"GET PAGE HTTP/1.1\r\n\r\n") == 200
    assert status_of(ports["console"], b"GET PAGE HTTP/1.1\r\n\r\n") == 400


def test_only_the_console_refuses_the_mistakes_of_hand_written_probes(ports):
    for line, closes in ((b"HOST", False), (b"X: a\r\n b\r\n", True), (b"Accept : */*\r\n", True),
                         (b"User Agent: check\r\n", True), (b" \r\n", True)):
        assert status_of(ports["console"], GET + line + b"\r\n") == 400, line
        with ports["admin"].connect() as s, s.makefile("rb") as stream:
            s.sendall(ports["admin"].fill(GET + line + b"\r\n"))
            status, headers, _ = read_response(stream)
            assert (status, headers["Connection"] == "close") == (200, closes), line


def test_a_target_may_contain_spaces(ports):
    """nginx sends them for `proxy_pass http://quoll$uri`."""
    assert status_of(ports["admin"], b"GET PAGE?from=a b HTTP/1.0\r\n\r\n") == 200
    assert status_of(ports["console"], b"PUT /v1/node/a  b HTTP/1.1\r\nHOSTX-Requested-By: test\r\n"
                                       b"Content-Length: 2\r\n\r\n{}") == 201
    assert status_of(ports["console"], b"GET /v1/node/a%20%20b HTTP/1.1\r\nHOST\r\n") == 200


def test_a_refused_method_names_the_allowed_ones(ports):
    with ports["admin"].connect() as s, s.makefile("rb") as stream:
        s.sendall(b"DELETE /metrics HTTP/1.0\r\n\r\n")
        status, headers, _ = read_response(stream)
        assert (status, headers["Allow"]) == (405, "GET, HEAD, OPTIONS")


def test_large_heads_share_a_memory_limit(up, ports):
    port = ports["console"]
    with contextlib.ExitStack() as stack:
        clients = [stack.enter_context(port.connect()) for _ in range(300)]
        for s in clients:
            s.sendall(port.fill(GET) + b"X: " + b"x" * 600_000)
        assert status_of(port, GET + b"\r\n") == 200
        eventually(lambda: status_of(port, GET + b"X: " + b"x" * 1_000_000 + b"\r\n\r\n") == 503, what="the limit")
    eventually(lambda: status_of(port, ACCEPTED["60 KB of cookies"]) == 200, what="the release of the memory")
    assert up.http("/healthz")[0] == 200


def test_a_stream_to_an_http_1_0_client_has_no_chunks(ports):
    """nginx uses HTTP/1.0 towards its upstream by default."""
    with ports["console"].connect() as s, s.makefile("rb") as stream:
        s.sendall(ports["console"].fill(b"GET /v1/events/streamed HTTP/1.0\r\nHOST\r\n"))
        status, headers, _ = read_response(stream)
        assert (status, headers["Transfer-Encoding"], headers["Connection"]) == (200, None, "close")
        assert stream.readline().split(b":")[0] in (b"", b"retry", b"id", b"event", b"data")


def test_an_unfinished_request_that_makes_room_for_others_is_told(ports):
    port = ports["admin"]
    with contextlib.ExitStack() as stack:
        first = stack.enter_context(port.connect())
        first.sendall(port.fill(GET))
        assert status_of(port, GET + b"\r\n") == 200  # the server has read the first one by now
        for _ in range(64):
            stack.enter_context(port.connect())
        assert read_response(stack.enter_context(first.makefile("rb")))[0] == 503
