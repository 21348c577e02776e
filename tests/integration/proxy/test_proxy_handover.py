"""`quoll proxy` changes while it runs: other maps, another program, an end without haste. No connection is lost."""
import contextlib
import http.client
import json
import os
import re
import shutil
import signal
import socket
import subprocess
import sys
import threading
import time

import pytest

from harness import machine
from harness.quollproc import QuollProcess, QuollUp
from harness.skipping import need
from harness.processes import lives
from harness.zkserver import WAIT_S, eventually, free_port

UPGRADES_S = 8
CLIENTS = 4

# Each connection says something, hears the same, and ends. A process of its own: it must not share an interpreter with the clients.
ONE_ECHO_EACH = """
import socket, sys
listener = socket.create_server(("127.0.0.1", int(sys.argv[1])), backlog=1024)
while True:
    s, _ = listener.accept()
    with s:
        s.sendall(s.recv(100))
"""


class Named:
    """A server that greets with its name and then echoes."""

    def __init__(self, name):
        self.name, self.port = name, free_port()
        self.listener = socket.create_server(("127.0.0.1", self.port))
        threading.Thread(target=self.run, daemon=True).start()

    def run(self):
        with contextlib.suppress(OSError):  # closed
            while True:
                threading.Thread(target=self.serve, args=(self.listener.accept()[0],), daemon=True).start()

    def serve(self, s):
        with s, contextlib.suppress(OSError):
            s.sendall(self.name.encode())
            while part := s.recv(100):
                s.sendall(part)


class Held:
    """A connection that stays open."""

    def __init__(self, port):
        self.socket = socket.create_connection(("127.0.0.1", port), timeout=WAIT_S)
        self.server = self.socket.recv(100).decode()

    def works(self):
        self.socket.sendall(b"still here?")
        return self.socket.recv(100) == b"still here?"


class Proxy(QuollProcess):
    """`quoll proxy`, of which there may be several processes, one after the other. self.pid is the one that serves."""

    def __init__(self, build_dir, up, *args, **kw):
        super().__init__(build_dir, "proxy", "--zk", up.zk, *args, **kw)
        self.pid = None
        self.all = []

    def start(self, ready=True):
        super().start(ready)
        self.serves(self.process.pid)
        return self

    def serves(self, pid):
        self.pid = pid
        self.all.append(pid)

    def said(self, pattern):
        return re.findall(pattern, self.err.read_text())

    def hears(self, pattern, times=1):
        return eventually(lambda: len(self.said(pattern)) >= times and self.said(pattern)[-1], what=lambda: f"{pattern}: {self.log_tail()}")

    def upgrade(self):
        os.kill(self.pid, signal.SIGUSR2)
        self.hears(rf"took over from process {self.pid}\n")
        self.serves(int(self.said(r"started process (\d+)")[-1]))

    def reload(self):
        """Returns once it says how it went."""
        said = len(self.said("(?:reloaded|reload failed).*"))
        os.kill(self.pid, signal.SIGHUP)
        self.hears("(?:reloaded|reload failed).*", said + 1)

    def maps(self):
        return {m["map"]: m for m in json.loads(self.http("/proxy")[1])["maps"]}

    def close(self):
        for pid in self.all[1:]:
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, signal.SIGKILL)
        super().close()


def manifest(name, *numbers, protocol="TCP"):
    """A Service with an endpoint at 127.0.0.1 for each of these port numbers."""
    objects = [{"apiVersion": "v1", "kind": "Service", "metadata": {"name": name, "namespace": "shop"},
                "spec": {"clusterIP": "None", "ports": [{"port": numbers[0], "protocol": protocol}]}}]
    for port in numbers:
        objects.append({"apiVersion": "discovery.k8s.io/v1", "kind": "EndpointSlice",
                        "metadata": {"name": f"{name}-{port}", "namespace": "shop", "labels": {"kubernetes.io/service-name": name}},
                        "addressType": "IPv4", "ports": [{"port": port, "protocol": protocol}], "endpoints": [{"addresses": ["127.0.0.1"]}]})
    return "\n---\n".join(map(json.dumps, objects))


@pytest.fixture(scope="module")
def up(build_dir, tmp_path_factory):
    """A registry with the Services a, b and c of Named servers, quick of ONE_ECHO_EACH, and datagrams, whose endpoint is
    up.datagrams."""
    directory = tmp_path_factory.mktemp("shop")
    datagrams = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
    datagrams.bind(("127.0.0.1", 0))
    datagrams.settimeout(WAIT_S)
    (directory / "datagrams.yaml").write_text(manifest("datagrams", datagrams.getsockname()[1], protocol="UDP"))
    for name in "abc":
        (directory / f"{name}.yaml").write_text(manifest(name, Named(name).port))
    port = free_port()
    (directory / "quick.yaml").write_text(manifest("quick", port))
    with subprocess.Popen([sys.executable, "-c", ONE_ECHO_EACH, str(port)]) as quick, \
            QuollUp(build_dir, "--node-ports", "off", "--manifests", directory) as registry:
        registry.datagrams, registry.manifests = datagrams, directory
        yield registry
        quick.kill()


def test_row_93_one_map_of_three_changes(build_dir, up, tmp_path):
    ports = [free_port() for _ in range(3)]
    config = tmp_path / "quoll.yaml"
    config.write_text("map:\n" + "".join(f"- {port}={name}.shop\n" for port, name in zip(ports, "abc")))
    with Proxy(build_dir, up, "--config", config) as proxy:
        held = [Held(port) for port in ports]
        assert [h.server for h in held] == ["a", "b", "c"]
        config.write_text(f"map: ['{ports[0]}=a.shop', '{ports[1]}=c.shop', '{ports[2]}=c.shop']")
        proxy.reload()
        eventually(lambda: Held(ports[1]).server == "c", what="new connections at the changed map")
        assert Held(ports[0]).server == "a"
        assert all(h.works() for h in held)
        assert set(proxy.maps()) == {f"{ports[0]}=a.shop", f"{ports[1]}=c.shop", f"{ports[2]}=c.shop", f"{ports[1]}=b.shop, before reload 1"}
        config.write_text(f"map: ['{ports[0]}=a.shop']")
        proxy.reload()
        eventually(lambda: refused(ports[1]), what="a port that is mapped no longer")
        assert all(h.works() for h in held)
        for h in held[1:]:
            h.socket.close()
        eventually(lambda: len(proxy.maps()) == 1, what="the end of maps without connections")
        assert held[0].works()


def refused(port):
    try:
        socket.create_connection(("127.0.0.1", port), timeout=WAIT_S).close()
    except ConnectionRefusedError:
        return True
    return False


@pytest.mark.parametrize("text, said", [
    ("map:\n- 1=a.shop\n- nonsense\n", r"quoll.yaml:3: map: invalid port mapping 'nonsense'"),
    ("map: [1=a.shop\nnode-ports: on\n", r"quoll.yaml:\d+: "),
    ("map: 1=a.shop\nmap-option: [wait=x]\n", r"quoll.yaml:2: map-option: invalid wait "),
])
def test_row_93_a_wrong_file_changes_nothing(build_dir, up, tmp_path, text, said):
    port = free_port()
    config = tmp_path / "quoll.yaml"
    config.write_text(f"map: ['{port}=a.shop']")
    with Proxy(build_dir, up, "--config", config) as proxy:
        held = Held(port)
        config.write_text(text)
        proxy.reload()
        assert proxy.said(said), proxy.log_tail()
        assert list(proxy.maps()) == [f"{port}=a.shop"]
        assert held.works() and Held(port).server == "a"


class Load(threading.Thread):
    """Connections without a pause, one after the other."""

    def __init__(self, port):
        super().__init__()
        self.port, self.served, self.failed, self.over = port, 0, [], False
        self.start()

    def run(self):
        while not self.over:
            try:
                with socket.create_connection(("127.0.0.1", self.port), timeout=WAIT_S) as s:
                    s.sendall(b"hello")
                    answer = s.recv(100)
            except OSError as e:
                answer = e
            if answer == b"hello":
                self.served += 1
            else:
                self.failed.append(answer)

    def end(self):
        self.over = True
        self.join()


def test_readiness_on_a_connection_to_the_old_process(build_dir, up):
    """The ports are served, whoever does it."""
    port = free_port()
    with Proxy(build_dir, up, "--map", f"{port}=a.shop") as proxy, Held(port).socket:
        probe = http.client.HTTPConnection("127.0.0.1", proxy.http_port, timeout=WAIT_S)
        for step in (proxy.upgrade, lambda: None):
            probe.request("GET", "/readyz")
            answer = probe.getresponse()
            assert answer.status == 200, answer.read()
            answer.read()
            step()
        probe.close()


def test_row_94_upgrades_lose_no_connection(build_dir, up):
    port = free_port()
    with Proxy(build_dir, up, "--map", f"{port}=quick.shop") as proxy:
        load = [Load(port) for _ in range(CLIENTS)]
        try:
            end = time.monotonic() + UPGRADES_S
            while time.monotonic() < end or len(proxy.all) < 3:
                served = sum(one.served for one in load)
                proxy.upgrade()
                eventually(lambda: sum(one.served for one in load) > served, what="connections after the upgrade")  # pylint: disable=cell-var-from-loop
                assert (page := proxy.http("/readyz"))[0] == 200, page
        finally:
            for one in load:
                one.end()
        assert [f for one in load for f in one.failed] == []
        eventually(lambda: not any(lives(pid) for pid in proxy.all[:-1]), what="the end of the old processes")


def test_an_upgrade_keeps_a_port_that_an_endpoint_wants(build_dir, up):
    """The map had it before that endpoint came, and the others are served there."""
    port = free_port()
    (up.manifests / "wanted.yaml").write_text(manifest("wanted", port, Named("other").port))
    with Proxy(build_dir, up, "--map", f"127.0.0.1:{port}=wanted.shop") as proxy:
        eventually(lambda: len(proxy.maps()[f"127.0.0.1:{port}=wanted.shop"]["endpoints"]) == 2, what="both endpoints")
        assert Held(port).server == "other"
        proxy.upgrade()
        assert [Held(port).server for _ in range(5)] == ["other"] * 5


def test_an_answer_arrives_after_the_upgrade(build_dir, up):
    port = free_port()
    with Proxy(build_dir, up, "--map", f"udp:127.0.0.1:{port}=datagrams.shop") as proxy, \
            socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as client:
        client.settimeout(WAIT_S)
        client.connect(("127.0.0.1", port))
        client.send(b"before")
        question, asker = up.datagrams.recvfrom(100)
        proxy.upgrade()
        client.send(b"after")
        again, other = up.datagrams.recvfrom(100)
        assert (question, again) == (b"before", b"after")
        up.datagrams.sendto(b"answer", asker)
        assert client.recv(100) == b"answer"
        up.datagrams.sendto(b"second", other)  # the old process may have taken this question, too, and waits for its answer
        assert client.recv(100) == b"second"
        eventually(lambda: not lives(proxy.all[0]), what="the end of the old process")


def test_row_95_an_idle_connection_is_reset_after_the_drain(build_dir, up):
    port = free_port()
    with Proxy(build_dir, up, "--map", f"{port}=a.shop", "--drain", "2s") as proxy:
        held = Held(port)
        began = time.monotonic()
        proxy.upgrade()
        with pytest.raises((ConnectionResetError, BrokenPipeError)):
            assert held.works() and Held(port).server == "a"
            held.socket.recv(100)
        assert time.monotonic() - began >= 2
        eventually(lambda: not lives(proxy.all[0]), what="the end of the old process")
        assert Held(port).server == "a"


def test_an_upgrade_to_a_broken_program_changes_nothing(build_dir, up, tmp_path):
    port = free_port()
    program = tmp_path / "quoll"
    shutil.copy(build_dir / "quoll", program)
    proxy = Proxy(build_dir, up, "--map", f"{port}=a.shop")
    proxy.args[0] = str(program)
    with proxy:
        held = Held(port)
        program.unlink()
        os.kill(proxy.pid, signal.SIGUSR2)
        proxy.hears("cannot start .*: no such file or directory; this process keeps serving")
        program.write_text("#!/bin/sh\nexit 7\n")
        program.chmod(0o755)
        os.kill(proxy.pid, signal.SIGUSR2)
        proxy.hears(r"exited \(status 7\); this process keeps serving")
        assert held.works() and Held(port).server == "a"
        program.unlink()
        shutil.copy(build_dir / "quoll", program)
        proxy.upgrade()
        assert held.works() and Held(port).server == "a"


def test_a_process_that_is_stopped_takes_its_successor_along(build_dir, up, tmp_path):
    """It does not serve yet, as when ZooKeeper is away."""
    program = tmp_path / "quoll"
    shutil.copy(build_dir / "quoll", program)
    proxy = Proxy(build_dir, up, "--map", f"{free_port()}=a.shop")
    proxy.args[0] = str(program)
    with proxy:
        program.unlink()
        program.write_text("#!/bin/sh\nexec sleep 1000\n")
        program.chmod(0o755)
        os.kill(proxy.pid, signal.SIGUSR2)
        successor = int(proxy.hears(r"started process (\d+)"))
        proxy.all.append(successor)
        assert proxy.end() == 0
        eventually(lambda: not lives(successor), what="the end of the successor")


def test_an_end_without_haste(build_dir, up):
    port = free_port()
    with Proxy(build_dir, up, "--map", f"{port}=a.shop") as proxy:
        held = Held(port)
        os.kill(proxy.pid, signal.SIGUSR1)
        eventually(lambda: refused(port), what="a closed port")
        assert held.works()
        held.socket.close()
        assert proxy.process.wait(WAIT_S) == 0


def test_an_end_of_its_container(build_dir, up):
    """Whoever stops one sends SIGTERM to its first process. Connections go on, until the second signal."""
    new = ["unshare", "--pid", "--fork", "--kill-child"]
    need(machine.PID_NAMESPACES)
    port = free_port()
    proxy = Proxy(build_dir, up, "--map", f"{port}=a.shop")
    proxy.args = [*new, *proxy.args]
    with proxy:
        first = int(subprocess.run(["pgrep", "-P", str(proxy.pid)], capture_output=True, check=True).stdout)
        held = Held(port)
        sent = time.monotonic()
        os.kill(first, signal.SIGTERM)
        eventually(lambda: refused(port), what="a closed port")
        if time.monotonic() - sent < 0.3:
            os.kill(first, signal.SIGTERM)  # a duplicate, as timeout(1) sends it
        assert held.works() and held.works()

        def ends_at_a_later_signal():
            with contextlib.suppress(ProcessLookupError):
                os.kill(first, signal.SIGTERM)
            return proxy.process.poll() is not None
        eventually(ends_at_a_later_signal, what="the exit")
        assert proxy.process.returncode == 0


def test_systemd_passes_the_socket_and_hears_which_process_serves(build_dir, up, tmp_path):
    listener = socket.create_server(("127.0.0.1", 0))
    port = listener.getsockname()[1]
    supervisor = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
    supervisor.bind(str(tmp_path / "notify"))
    supervisor.settimeout(WAIT_S)
    proxy = Proxy(build_dir, up, "--map", f"127.0.0.1:{port}=a.shop", env={"NOTIFY_SOCKET": str(tmp_path / "notify")})
    # As systemd does it: the socket is descriptor 3, and the variable names the process that it is for.
    proxy.args = ["bash", "-c", f'LISTEN_FDS=1 LISTEN_PID=$$ exec "$@" 3<&{listener.fileno()}', "bash", *proxy.args]
    proxy.pass_fds = [listener.fileno()]
    with proxy:
        assert supervisor.recv(100) == b"READY=1"
        assert Held(port).server == "a"
        proxy.upgrade()
        assert supervisor.recv(100) == f"MAINPID={proxy.pid}".encode()
        assert Held(port).server == "a"
    supervisor.close()
