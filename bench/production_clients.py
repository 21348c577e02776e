"""The clients of bench/production: sessions that hold watches, and reconnect and restore them as libraries do.

One plain event loop runs them all, because asyncio would take a good part of a core from the servers."""
import concurrent.futures
import dataclasses
import heapq
import random
import select
import socket
import struct
import time
from collections.abc import Callable, Iterable
from typing import TypeVar

from harness import rawzk, zkjute

TIMEOUT_S = 30
RETRY_S = 0.5  # at most; Java's client waits up to a second
WRITERS = 6
WRITE_EVERY_S = 0.1
READ_EVERY_S = TIMEOUT_S / 3  # in place of pings
AT_ONCE = 100  # connections that are opened together outside the measurement
SET_WATCHES, SET_WATCHES_XID = 101, -8
T = TypeVar("T")


@dataclasses.dataclass
class Trouble:
    disconnections: int = 0
    expired: int = 0
    longest_wait_s: float = 0


class Session:
    """Has one request in flight at most. No watch ever fires."""

    def __init__(self, crowd: "Crowd", number: int, watched: list[str]) -> None:
        self.crowd, self.number = crowd, number
        self.home, self.server = number % len(crowd.ports), -1
        self.watched = struct.pack(">i", len(watched)) + b"".join(map(zkjute.string, watched))
        self.id, self.password, self.zxid, self.xid = 0, bytes(16), 0, 0
        self.socket: socket.socket | None = None
        self.received = b""
        self.settled = False  # connected, with its watches
        self.waiting_since = self.due = self.heard = 0.0
        self.on_timer: Callable[[], None] = self.connect
        self.on_response: Callable[[bytes], None] = self.connected

    def after(self, seconds: float, action: Callable[[], None]) -> None:
        self.due, self.on_timer = time.monotonic() + seconds, action
        heapq.heappush(self.crowd.timers, (self.due, self.number))

    def attempt(self, action: Callable[[], None]) -> None:
        try:
            action()
        except OSError:
            self.reconnect()

    def send(self, packet: bytes, on_response: Callable[[bytes], None]) -> None:
        assert self.socket
        self.socket.sendall(packet)
        self.on_response = on_response
        # From the last response, as in Java's client. From the request, no time would be left to reconnect.
        self.after(self.heard + TIMEOUT_S * 2 / 3 - time.monotonic(), self.reconnect)

    def receive(self) -> None:
        assert self.socket
        if not (data := self.socket.recv(4096)):
            raise ConnectionError("closed")
        self.received += data
        self.heard = time.monotonic()
        if len(self.received) >= 4 + int.from_bytes(self.received[:4], "big"):
            response, self.received = self.received[4:], b""
            self.on_response(response)

    def connect(self) -> None:
        self.socket = socket.socket()
        self.socket.connect(("127.0.0.1", self.crowd.ports[self.server]))  # the backlog has room for all
        self.crowd.by_fd[self.socket.fileno()] = self
        self.crowd.poller.register(self.socket, select.EPOLLIN)
        self.send(rawzk.connect_request(TIMEOUT_S * 1000, self.id, self.password, self.zxid), self.connected)
        self.after(TIMEOUT_S / len(self.crowd.ports), self.reconnect)

    def connected(self, response: bytes) -> None:
        _, timeout_ms, self.id, _, self.password = struct.unpack_from(">iiqi16s", response)
        if timeout_ms <= 0:
            self.crowd.trouble.expired += 1
            self.id = 0
            raise ConnectionError("session expired")
        watches = struct.pack(">q", self.crowd.first_zxid) + self.watched + bytes(8)
        self.send(zkjute.request(SET_WATCHES_XID, SET_WATCHES, watches), self.answered)

    def request(self) -> None:
        self.xid += 1
        self.waiting_since = time.monotonic()
        self.send(rawzk.set_data(self.xid, "/", b"") if self.number < WRITERS
                  else rawzk.with_watch(self.xid, rawzk.EXISTS, "/"), self.answered)

    def answered(self, response: bytes) -> None:
        _, zxid, error = struct.unpack_from(">iqi", response)
        if error:
            raise ConnectionError(f"error {error}")
        trouble = self.crowd.trouble
        trouble.longest_wait_s = max(trouble.longest_wait_s, time.monotonic() - self.waiting_since)
        self.zxid, self.waiting_since, self.settled = max(self.zxid, zxid), 0, True
        self.after((WRITE_EVERY_S if self.number < WRITERS else READ_EVERY_S) * random.uniform(0.5, 1), self.request)

    def close(self) -> None:
        if self.socket:
            if self.crowd.by_fd.pop(self.socket.fileno(), None):
                self.crowd.poller.unregister(self.socket)
            self.socket.close()
        self.socket, self.received, self.settled = None, b"", False

    def move(self, server: int, delay_s: float) -> None:
        self.close()
        self.server, self.waiting_since = server, self.waiting_since or time.monotonic()
        self.after(delay_s, self.connect)

    def reconnect(self) -> None:
        count = len(self.crowd.ports)
        self.crowd.trouble.disconnections += self.settled
        self.move((self.server + random.randrange(1, count)) % count, random.uniform(0, RETRY_S))


class Crowd:
    """The sessions run only during the calls of its methods. The watched znodes last changed before first_zxid."""

    def __init__(self, ports: list[int], watched: Iterable[list[str]], first_zxid: int) -> None:
        self.ports, self.first_zxid, self.trouble = ports, first_zxid, Trouble()
        self.poller = select.epoll()
        self.by_fd: dict[int, Session] = {}
        self.timers: list[tuple[float, int]] = []
        self.sessions = [Session(self, number, paths) for number, paths in enumerate(watched)]

    def turn(self) -> None:
        now = time.monotonic()
        for fd, _ in self.poller.poll(0.01, len(self.sessions)):
            self.by_fd[fd].attempt(self.by_fd[fd].receive)
        while self.timers and self.timers[0][0] <= now:
            due, number = heapq.heappop(self.timers)
            if (session := self.sessions[number]).due == due:
                session.attempt(session.on_timer)

    def during(self, work: Callable[[], T]) -> T:
        with concurrent.futures.ThreadPoolExecutor(1) as pool:
            result = pool.submit(work)
            while not result.done():
                self.turn()
            return result.result()

    def settle(self, sessions: list[Session]) -> None:
        for session in sessions:
            while not session.settled:
                self.turn()

    def spread(self) -> None:
        """Connects the same number of sessions to each server."""
        while away := [s for s in self.sessions if s.server != s.home][:AT_ONCE]:
            for session in away:
                session.move(session.home, 0)
            self.settle(away)

    def close(self) -> None:
        for session in self.sessions:
            session.close()
        self.poller.close()
