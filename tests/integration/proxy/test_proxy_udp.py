"""Port maps of UDP, served by `quoll up`: which endpoint answers whom, from which address, and what becomes of a client whose endpoint leaves."""
import json
import selectors
import socket
import struct
import threading

import pytest

from harness import machine
from harness.quollproc import QuollUp
from harness.zkserver import eventually, free_port

PORT = free_port()  # of all endpoints, which are 127.0.0.11, 127.0.0.12, ...
NODE_PORTS = {name: free_port() for name in ("both", "leaves", "empties", "dies", "sizes")}
MAPS = {name: free_port() for name in ("late", "any4", "any6", "behind", "told")}
PROXY_V2 = b"\r\n\r\n\0\r\nQUIT\n"


class Endpoint(threading.Thread):
    """Answers "who" with the last number of its address, and everything else with itself. Over TCP, too, if asked to."""

    def __init__(self, number, tcp=False):
        super().__init__(daemon=True)
        self.name, self.seen = str(number), []
        self.poll = selectors.DefaultSelector()
        self.pipe = socket.socketpair()
        self.poll.register(self.pipe[0], selectors.EVENT_READ)
        self.sockets = []
        for kind in [socket.SOCK_DGRAM] + [socket.SOCK_STREAM] * tcp:
            s = socket.socket(socket.AF_INET, kind)
            s.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            s.bind((f"127.0.0.{number}", PORT))
            if kind == socket.SOCK_STREAM:
                s.listen()
            self.poll.register(s, selectors.EVENT_READ)
            self.sockets.append(s)
        self.start()

    def run(self):
        while True:
            for key, _ in self.poll.select():
                s = key.fileobj
                if s is self.pipe[0]:
                    return
                if s.type == socket.SOCK_STREAM:
                    with s.accept()[0] as c:
                        c.sendall(b"tcp " + self.name.encode())
                    continue
                data, peer = s.recvfrom(65536)
                self.seen.append(data)
                s.sendto(self.name.encode() if data.endswith(b"who") else data, peer)

    def close(self):
        self.pipe[1].close()
        self.join()
        for s in [*self.sockets, self.pipe[0]]:
            s.close()


def service(up, name, numbers, protocols=("UDP",), hung=()):
    """From now on the Service has the endpoints of these numbers. Those that hang have failed their probes."""
    node_port = f", nodePort: {NODE_PORTS[name]}" if name in NODE_PORTS else ""
    ports = "".join(f"\n  - {{name: {p.lower()}, port: 53, protocol: {p}{node_port}}}" for p in protocols)
    slice_ports = "".join(f"\n- {{name: {p.lower()}, port: {PORT}, protocol: {p}}}" for p in protocols)
    conditions = {n: ", conditions: {ready: false, serving: false}" if n in hung else "" for n in numbers}
    endpoints = "".join(f"\n- {{addresses: [127.0.0.{n}]{conditions[n]}}}" for n in numbers) or " []"
    (up.manifests / ".new").write_text(f"""
apiVersion: v1
kind: Service
metadata: {{name: {name}}}
spec:
  type: {"NodePort" if node_port else "ClusterIP"}
  clusterIP: 10.96.1.{[*NODE_PORTS, *MAPS].index(name) + 1}
  ports:{ports}
---
apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata:
  name: {name}-1
  labels: {{kubernetes.io/service-name: {name}}}
addressType: IPv4
ports:{slice_ports}
endpoints:{endpoints}
""")
    (up.manifests / ".new").rename(up.manifests / f"{name}.yaml")


def start(build_dir, folder, *maps, prefix=()):
    folder.mkdir()
    args = [a for m in maps for a in ("--map", m)]
    up = QuollUp(build_dir, "--manifests", folder, *args)
    up.args[:0] = prefix
    up.manifests = folder
    return up


@pytest.fixture(scope="module")
def endpoints():
    all_of_them = {n: Endpoint(n, tcp=n == 11) for n in range(11, 15)}
    yield all_of_them
    for e in all_of_them.values():
        e.close()


@pytest.fixture(scope="module")
def up(build_dir, endpoints, tmp_path_factory):
    told = "accept-proxy-protocol=127.0.0.0/8,policy=hash"
    with start(build_dir, tmp_path_factory.mktemp("udp") / "m", f"udp:127.0.0.1:{MAPS['late']}=late", f"udp:0.0.0.0:{MAPS['any4']}=sizes",
               f"udp:[::]:{MAPS['any6']}=sizes", f"udp:127.0.0.1:{MAPS['behind']}=sizes,proxy-protocol=v2",
               f"udp:127.0.0.1:{MAPS['told']}=dies,{told}") as u:
        service(u, "both", [11], ("UDP", "TCP"))
        service(u, "sizes", [11, 12])
        service(u, "leaves", [11, 12])
        service(u, "dies", [11, 12, 13, 14])
        service(u, "empties", [11])
        eventually(lambda: all(m["endpoints"] for m in maps(u).values() if m["to"] != "late"), what="all endpoints")
        yield u


def maps(up):
    """What /proxy says, by the first address that is listened at."""
    return {m["protocol"] + " " + m["listening"][0]: m for m in json.loads(up.http("/proxy")[1])["maps"]}


class Client(socket.socket):
    """A port of its own, connected: an answer from another address than the one that was asked does not reach it."""

    def __init__(self, port, address="127.0.0.1"):
        super().__init__(socket.AF_INET6 if ":" in address else socket.AF_INET, socket.SOCK_DGRAM)
        self.connect((address, port))
        self.settimeout(10)

    def ask(self, data=b"who"):
        self.send(data)
        return self.recv(65536)

    def try_to_ask(self):
        """None: no answer soon. One that comes later must not be taken for that to the next question."""
        self.settimeout(0.2)
        try:
            return self.ask()
        except (TimeoutError, ConnectionRefusedError):
            return None


def test_row_25_both_protocols_of_a_service_at_one_port(up):
    for address in machine.loopback_addresses():
        with Client(NODE_PORTS["both"], address) as c:
            assert c.ask() == b"11"
        with socket.create_connection((address, NODE_PORTS["both"]), timeout=10) as c:
            assert c.recv(100) == b"tcp 11"


def test_row_50_the_endpoint_of_a_client_leaves(up):
    with Client(NODE_PORTS["leaves"]) as c:
        first = c.ask()
        assert {c.ask() for _ in range(20)} == {first}, "a client stays with its endpoint"
        other = {b"11": 12, b"12": 11}[first]
        service(up, "leaves", [other])
        eventually(lambda: c.ask() == str(other).encode(), what="an answer of the other endpoint")


def test_row_50_the_endpoint_of_a_client_hangs(up):
    """A client that always sends from one port, as of syslog, would never get rid of it."""
    service(up, "leaves", [11, 12])
    with Client(NODE_PORTS["leaves"]) as c:
        first = eventually(c.try_to_ask, what="an answer")
        service(up, "leaves", [11, 12], hung=[int(first)])
        eventually(lambda: c.ask() not in (first, None), what="an answer of the other endpoint")


def test_row_51_a_client_asks_before_the_service_exists(up):
    with Client(MAPS["late"]) as c:
        assert c.try_to_ask() is None
        service(up, "late", [13])
        assert eventually(c.try_to_ask, what="an answer") == b"13"


def test_row_52_no_endpoint_and_back(up):
    with Client(NODE_PORTS["empties"]) as c:
        assert c.ask() == b"11"
        service(up, "empties", [])
        at = f"udp 127.0.0.1:{NODE_PORTS['empties']}"
        eventually(lambda: "used" not in {e["state"] for e in maps(up)[at]["endpoints"]}, what="no endpoint")
        eventually(lambda: c.try_to_ask() is None, what="silence")
        service(up, "empties", [12])
        eventually(lambda: c.try_to_ask() == b"12", what="an answer")


def test_row_89_answers_come_from_the_address_that_was_asked(up):
    asked = [("any4", "127.0.0.1"), ("any4", "127.0.0.2"), ("any6", "127.0.0.3"), ("any6", "::1")]
    for name, address in asked[:-1] if machine.IPV6.missing() else asked:
        clients = [Client(MAPS[name], address) for _ in range(250)]
        for i, c in enumerate(clients):
            c.send(b"%d" % i)
        assert [c.recv(100) for c in clients] == [b"%d" % i for i in range(250)], (name, address)
        for c in clients:
            c.close()


def test_row_89_at_a_socket_that_systemd_has_made(build_dir, endpoints, tmp_path):
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as s:
        s.bind(("0.0.0.0", 0))
        port, fd = s.getsockname()[1], s.fileno()
        up = start(build_dir, tmp_path / "m", f"udp:0.0.0.0:{port}=late",
                   prefix=["bash", "-c", f'LISTEN_FDS=1 LISTEN_PID=$$ exec "$@" 3<&{fd}', "bash"])
        up.pass_fds = [fd]
        with up, Client(port, "127.0.0.2") as c:
            service(up, "late", [11])
            assert eventually(c.try_to_ask, what="an answer") == b"11"


def test_row_92_empty_and_longest_datagram(up):
    with Client(NODE_PORTS["sizes"]) as c:
        assert c.ask(b"") == b""
        longest = bytes(i * 7 % 251 for i in range(65507))
        assert c.ask(longest) == longest


def test_row_80_each_datagram_names_the_client(up, endpoints):
    with Client(MAPS["behind"]) as c:
        assert [c.ask() for _ in range(2)] in ([b"11"] * 2, [b"12"] * 2)
        port = c.getsockname()[1]
    want = PROXY_V2 + b"\x21\x12\x00\x0c" + bytes([127, 0, 0, 1] * 2) + struct.pack(">HH", port, MAPS["behind"]) + b"who"
    assert (endpoints[11].seen + endpoints[12].seen).count(want) == 2


def spoken_for(number):
    """The PROXY header of client 10.0.0.number."""
    return PROXY_V2 + b"\x21\x12\x00\x0c" + bytes([10, 0, 0, number, 10, 0, 0, 1]) + struct.pack(">HH", 1000, 53)


def test_row_53_a_restart_changes_no_endpoint(up):
    """With policy=hash, which needs the client's address: here a PROXY header says it."""
    clients = [Client(MAPS["told"]) for _ in range(16)]
    with Client(MAPS["told"]) as c:
        c.send(b"who")  # without a header: dropped
        before = [c.ask(spoken_for(i) + b"who") for i, c in enumerate(clients)]
        assert len(set(before)) > 1
        assert up.end() == 0
        up.start()
        eventually(lambda: len(maps(up)[f"udp 127.0.0.1:{MAPS['told']}"]["endpoints"]) == 4, what="the endpoints")
        assert [c.ask(spoken_for(i) + b"who") for i, c in enumerate(clients)] == before
        assert c.try_to_ask() is None
    for c in clients:
        c.close()


def test_row_90_an_endpoint_stops_listening(up, endpoints):
    at = f"udp 127.0.0.1:{NODE_PORTS['dies']}"
    with Client(NODE_PORTS["dies"]) as c:
        first = c.ask()
        endpoints.pop(int(first)).close()
        c.send(b"who")
        eventually(lambda: any(e["failures"] for e in maps(up)[at]["endpoints"]), what="the refusal")
        assert c.ask() != first


def test_row_91_more_questions_than_descriptors(build_dir, endpoints, tmp_path):
    """Each from a new port. Sessions that have their answer make room for those that wait for one."""
    port, limit = free_port(), 600
    with start(build_dir, tmp_path / "m", f"udp:127.0.0.1:{port}=late", prefix=["prlimit", f"--nofile={limit}:{limit}"]) as up:
        number = next(iter(endpoints))
        service(up, "late", [number])
        eventually(lambda: maps(up)[f"udp 127.0.0.1:{port}"]["endpoints"], what="the endpoint")
        for _ in range(60):
            clients = [Client(port) for _ in range(50)]
            for c in clients:
                c.send(b"who")
            assert {c.recv(100) for c in clients} == {str(number).encode()}
            for c in clients:
                c.close()
        assert 50 <= maps(up)[f"udp 127.0.0.1:{port}"]["open"] <= limit / 5
