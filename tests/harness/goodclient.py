"""A well-behaved client that runs beside malformed traffic, and raw requests."""
import os
import struct
import tempfile
import threading
import time

from kazoo.client import KazooClient

from harness import zkjute as j
from harness.link import Link

WAIT_S = 30
SLOWEST_S = 5
RSS_MAX_KB = 300 << 10  # far above what the server needs, far below what the attacks ask for
MB = 1000000


class GoodClient:
    """Writes and reads all the time, and watches what it writes."""

    def __init__(self, server, path="/good"):
        self.zk = KazooClient(server.address, timeout=20)
        self.zk.start(timeout=WAIT_S)
        self.session, self.path = self.zk.client_id, path
        self.zk.ensure_path(self.path)
        self.done, self.problem, self.slowest, self.rounds, self.machine_s = threading.Event(), None, 0.0, 0, 0.0
        self.threads = [threading.Thread(target=f, daemon=True) for f in (self.work, self.watch_machine)]
        for t in self.threads:
            t.start()

    def work(self):
        try:
            while not self.done.is_set():
                seen, value, start = threading.Event(), b"%d" % self.rounds, time.monotonic()
                self.zk.get(self.path, watch=lambda event, seen=seen: seen.set())
                self.zk.set(self.path, value)
                assert self.zk.get(self.path)[0] == value
                self.slowest = max(self.slowest, time.monotonic() - start)
                assert seen.wait(WAIT_S), "a lost event"
                self.rounds += 1
                time.sleep(0.002)  # a client's pace: one that fills the machine would measure itself
        except Exception as e:  # told by finish()
            self.problem = e

    def watch_machine(self):
        """How long the processors and the disk let anybody wait, which is no fault of the server."""
        with tempfile.TemporaryFile(buffering=0) as f:
            last = time.monotonic()
            while not self.done.wait(0.1):
                f.write(b"x")
                os.fsync(f.fileno())
                now = time.monotonic()
                last, self.machine_s = now, max(self.machine_s, now - last)

    def finish(self):
        rounds, end = self.rounds, time.monotonic() + WAIT_S
        while self.rounds < rounds + 2 and not self.problem and time.monotonic() < end:
            time.sleep(0.01)  # it has to get through twice more
        self.done.set()
        for t in self.threads:
            t.join(WAIT_S)
        same = self.zk.client_id == self.session and self.zk.connected
        self.zk.stop()
        self.zk.close()
        assert self.problem is None and same, f"the good client suffered: {self.problem!r}"
        assert (
            self.rounds > rounds and self.slowest < SLOWEST_S + self.machine_s
        ), f"{self.rounds} rounds, the slowest {self.slowest:.1f} s; the machine stood still for {self.machine_s:.1f} s"


def session(server):
    link = Link(server.port)
    link.send(j.connect(20000))
    link.frame()
    return link


def call(link, op, body=b"", xid=1):
    link.send(j.request(xid, op, body))
    return reply(link)


def reply(link):
    frame = link.frame()
    return (*struct.unpack(">iqi", frame[:16]), frame[16:])


def push(sock, data, seconds=2.0):
    """As much of data as the other side takes before it has stopped for a while."""
    sock.settimeout(seconds)
    try:
        sock.sendall(data)
    except OSError:
        pass


STRANGERS = {
    "nothing": b"",
    "http": b"GET / HTTP/1.1\r\nHost: x\r\n\r\n",
    "http2": b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n",
    "tls": bytes.fromhex("16030100c8010000c40303") + bytes(190),
    "ssh": b"SSH-2.0-scanner\r\n",
    "redis": b"*1\r\n$4\r\nPING\r\n",
    "smb": b"\0\0\0\x2f\xffSMBr",
    "postgres": struct.pack(">ii", 8, 80877103),
    "half a length": b"\0\0",
    "half a connect": j.connect()[:20],
    "negative length": struct.pack(">i", -1) + b"x" * 100,
    "largest length": struct.pack(">i", 0x7FFFFFFF) + b"x" * 100,
    "zero lengths": bytes(4000),
    "password of 2 GB": struct.pack(">iiqiqi", 44, 0, 0, 1000, 0, 0x7FFFFFFF) + bytes(16),
    "telnet interrupt": bytes.fromhex("fff4fffd06"),
    "a word and rubbish": b"ruok" + os.urandom(5000),
    "connect, then rubbish": j.connect() + os.urandom(5000),
    "connect twice": j.connect() * 2,
    "session operations from a client": j.connect() + j.request(1, -10, struct.pack(">i", 1000)) + j.request(2, -1),
    "request without a header": j.connect() + struct.pack(">ii", 4, 1),
    "empty request": j.connect() + struct.pack(">i", 0),
}
