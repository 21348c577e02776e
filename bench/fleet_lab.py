"""The processes of bench/fleet, and the instruments that measure them. All ports are in a private network."""
import asyncio
import contextlib
import pathlib
import re
import socket
import struct
import subprocess
import threading
import time
import urllib.request
from collections.abc import Callable

APACHE = "/usr/share/java/zookeeper.jar"
PING = b"\xff\xff\xff\xfe"


def wait_for(check: Callable[[], object], what: str, seconds: float = 300, pause: float = 0.1) -> None:
    end = time.monotonic() + seconds
    while not check():
        if time.monotonic() > end:
            raise TimeoutError(what)
        time.sleep(pause)


class Child(subprocess.Popen[bytes]):
    http = 0

    def page(self, path: str) -> str:
        try:
            with urllib.request.urlopen(f"http://127.0.0.1:{self.http}{path}", timeout=20) as response:
                return str(response.read().decode())
        except OSError:
            return ""

    def metric(self, name: str) -> float | None:
        found = re.search(rf"^{name} (\S+)", self.page("/metrics"), re.M)
        return float(found[1]) if found else None

    def is_fresh(self) -> bool:
        return self.metric("quoll_table_stale_seconds") == 0

    def mib(self, field: str = "VmHWM") -> int:
        return int(re.findall(rf"{field}:\s*(\d+)", pathlib.Path(f"/proc/{self.pid}/status").read_text())[0]) // 1024

    def bytes_from_api(self) -> int:
        """On its open connections."""
        lines = subprocess.check_output(["ss", "-tinpOH", "dport = :6443"], text=True).splitlines()
        own = " ".join(line for line in lines if f"pid={self.pid}," in line)
        return sum(map(int, re.findall(r"bytes_received:(\d+)", own)))


def cpu(*children: Child) -> float:
    return sum(time.clock_gettime(~child.pid << 3 | 2) for child in children)  # as clock_getcpuclockid


def stop(*children: Child) -> None:
    for child in children:
        child.kill()
        child.wait()


def await_fresh(*readers: Child) -> None:
    for reader in readers:
        wait_for(reader.is_fresh, "a reader")


def await_idle(*children: Child) -> None:
    for _ in range(100):
        before = cpu(*children)
        time.sleep(0.3)
        if cpu(*children) - before < 0.002 * len(children):
            return


def srvr(port: int) -> str:
    try:
        with socket.create_connection(("127.0.0.1", port), 20) as connection:
            connection.sendall(b"srvr")
            return connection.makefile().read()
    except OSError:
        return ""


def await_serving(*ports: int) -> None:
    wait_for(lambda: all("Mode:" in srvr(port) for port in ports), "the servers")


def lookup(name: str, port: int) -> list[str] | None:
    """The A records of NAME.svc.cluster.local; None without a response."""
    labels = f"{name}.svc.cluster.local.".encode().split(b".")
    query = struct.pack(">6H", 1, 0x100, 1, 0, 0, 0) + b"".join(bytes([len(s)]) + s for s in labels) + b"\0\1\0\1"
    with socket.socket(type=socket.SOCK_DGRAM) as udp:
        udp.settimeout(2)
        try:
            udp.connect(("127.0.0.1", port))
            udp.send(query)
            reply = udp.recv(4096)
        except OSError:
            return None
    return sorted(map(socket.inet_ntoa, re.findall(rb"\0\x01\0\x01....\0\x04(....)", reply[len(query):], re.S)))


class Lab:
    def __init__(self, program: pathlib.Path, scratch: pathlib.Path, apache: bool) -> None:
        self.program, self.scratch, self.apache = str(program), scratch, apache
        self.children: list[Child] = []

    def spawn(self, *command: str) -> Child:
        with open(self.scratch / f"{len(self.children)}.log", "w") as log:
            self.children.append(Child(command, stdin=subprocess.DEVNULL, stdout=log, stderr=log))
        return self.children[-1]

    def quoll(self, *arguments: str) -> Child:
        port = 9000 + len(self.children)
        child = self.spawn("prlimit", "--data=2000000000", self.program, *arguments, f"--http-listen=127.0.0.1:{port}")
        child.http = port
        return child

    def server(self, number: int = 1, size: int = 1) -> Child:
        """A member keeps its data over restarts. A standalone server starts empty."""
        home = self.scratch / (f"member-{number}" if size > 1 else f"standalone-{len(self.children)}")
        home.mkdir(exist_ok=True)
        (home / "myid").write_text(str(number))
        (home / "zoo.cfg").write_text(
            f"dataDir={home}\nclientPort={2180 + number}\ntickTime=2000\ninitLimit=10\nsyncLimit=5\nmaxClientCnxns=0\n"
            "4lw.commands.whitelist=*\nadmin.enableServer=false\nquoll.memoryInMb=1024\n"
            + "".join(f"server.{n}=127.0.0.1:{2887 + n}:{3887 + n}\n" for n in range(1, size + 1) if size > 1))
        if self.apache:
            return self.spawn("java", "-Xmx800m", "-XX:-UsePerfData", "-cp", APACHE,
                              "org.apache.zookeeper.server.quorum.QuorumPeerMain", f"{home}/zoo.cfg")
        return self.quoll("server", f"{home}/zoo.cfg")


class Link:
    """A relay to ZooKeeper that counts requests other than pings, and the bytes of both directions."""

    def __init__(self, round_trip_s: float = 0) -> None:
        self.round_trip_s = round_trip_s
        self.requests = self.bytes = 0
        self.connections: list[tuple[asyncio.StreamWriter, object]] = []  # with the task, which needs a reference
        self.loop = asyncio.new_event_loop()
        self.listener = self.loop.run_until_complete(asyncio.start_server(self.serve, "127.0.0.1", 0))
        self.address = f"127.0.0.1:{self.listener.sockets[0].getsockname()[1]}"
        threading.Thread(target=self.loop.run_forever, daemon=True).start()

    async def serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self.connections.append((writer, asyncio.current_task()))
        with contextlib.closing(writer), contextlib.suppress(OSError):
            far_reader, far_writer = await asyncio.open_connection("127.0.0.1", 2181)
            await asyncio.gather(self.copy(reader, far_writer, True), self.copy(far_reader, writer, False))

    async def copy(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter, outward: bool) -> None:
        def deliver(data: bytes) -> None:
            if not writer.is_closing():
                writer.write(data)

        rest = b""
        try:
            while data := await reader.read(1 << 18):
                self.bytes += len(data)
                rest += data if outward else b""
                while len(rest) >= (size := 4 + int.from_bytes(rest[:4], "big")):
                    self.requests += rest[4:8] != PING
                    rest = rest[size:]
                self.loop.call_later(self.round_trip_s / 2, deliver, data)
        finally:
            self.loop.call_later(self.round_trip_s / 2, writer.close)

    def reconnect(self) -> None:
        count = len(self.connections)
        self.loop.call_soon_threadsafe(self.connections[-1][0].close)
        wait_for(lambda: len(self.connections) > count, "a new connection")


def await_silence(*links: Link) -> None:
    for _ in range(60):
        before = [link.requests for link in links]
        time.sleep(1)
        if before == [link.requests for link in links]:
            return
