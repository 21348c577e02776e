"""The connections of run.py. Unlike asyncio's streams, they read only when told to, and can skip responses."""
import asyncio
import contextlib
import dataclasses
import socket
import ssl
import struct
import time

from harness import zkjute
from harness.link import OPEN

HANG_S = 10  # without progress on any connection of a route; until then, a connection may just be last in a queue
LONG_SESSION_MS = 120_000  # outlasts a run, so that it needs no pings
TURN_BYTES = 1 << 18  # after so many, other connections of the process get a turn
IP_BIND_ADDRESS_NO_PORT, TCP_ESTABLISHED = 24, 1
EVENT_XID, PING_XID, SET_WATCHES_XID = -1, -2, -8
NO_NODE, SYSTEM_ERROR = -101, -1
EPHEMERAL, SEQUENTIAL, CONTAINER = 1, 2, 4
HEADER = struct.Struct(">iiqi")  # length, xid, zxid, error
SCRATCH = bytearray(TURN_BYTES)
PING, CLOSE = zkjute.request(PING_XID, zkjute.PING), zkjute.request(1, zkjute.CLOSE)


def create(path, size=0, flags=0):
    """Like the next three: a step, for request() or multi()."""
    op = zkjute.CREATE_CONTAINER if flags == CONTAINER else zkjute.CREATE
    return op, zkjute.create(path, bytes(size), OPEN, flags)


def write(path, size=0):
    return zkjute.SET_DATA, zkjute.set_data(path, bytes(size), -1)


def read(path, watch=False, op=zkjute.GET_DATA):
    return op, zkjute.path_flag(path, watch)


def delete(path):
    return zkjute.DELETE, zkjute.path_version(path, -1)


def request(step):
    return zkjute.request(1, *step)


def multi(steps, op=zkjute.MULTI):
    return zkjute.request(1, op, zkjute.multi(steps))


def set_watches(paths):
    """For znodes that do not exist."""
    return zkjute.request(SET_WATCHES_XID, zkjute.SET_WATCHES, zkjute.set_watches(0, [], paths, []))


def numbered(template, number):
    """Replaces ######## in prepared requests, which is much faster than encoding them again."""
    return template.replace(b"########", b"%08d" % number)


def multi_failed(error, body):
    return error != 0 or body[:4] == b"\xff" * 4


class Trouble(Exception):
    """Its argument is the connection's ADDRESS:PORT."""


class Lost(Trouble):
    pass


class Hang(Trouble):
    pass


class Expired(Trouble):
    pass


@dataclasses.dataclass
class Route:
    host: str
    port: int
    tls: ssl.SSLContext | None
    source: str  # each application has its own address, so that the server's log tells them apart
    progress_at: float = 0.0


class Stalls:
    """The periods in which this process's event loop did not come round. They are not the server's fault."""

    STEP_S = 0.02

    def __init__(self):
        self.periods, self.due = [], time.monotonic()
        self.tick()

    def tick(self):
        now = time.monotonic()
        if now - self.due > self.STEP_S:
            self.periods.append((self.due, now))
        self.due = now + self.STEP_S
        asyncio.get_running_loop().call_later(self.STEP_S, self.tick)

    def ending_after(self, start):
        return [(begin, end) for begin, end in (*self.periods, (self.due, time.monotonic())) if end > max(begin, start)]

    def longest(self, start):
        return max((end - begin for begin, end in self.ending_after(start)), default=0)

    def awake_since(self, start):
        """The time that has passed outside them."""
        return time.monotonic() - start - sum(end - max(begin, start) for begin, end in self.ending_after(start))


class Connection:
    def __init__(self, route, patience_s=HANG_S):
        self.route, self.patience_s = route, patience_s
        self.socket, self.name, self.session = None, route.source, (0, bytes(16))
        self.buffer, self.to_skip, self.turn = b"", 0, 0
        self.responses = self.events = self.errors = 0
        self.timeout_ms, self.pings = LONG_SESSION_MS, 0  # pings of keep_alive() that are not yet answered

    async def dial(self):
        self.abort()
        self.buffer, self.to_skip, self.pings = b"", 0, 0
        self.socket = socket.socket()
        self.socket.setblocking(False)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.socket.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
        self.socket.setsockopt(socket.IPPROTO_IP, IP_BIND_ADDRESS_NO_PORT, 1)
        self.socket.bind((self.route.source, 0))
        self.socket.connect_ex((self.route.host, self.route.port))
        self.name = "%s:%d" % self.socket.getsockname()
        await self.ready(writing=True)
        if self.socket.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR):
            raise Lost(self.name)
        if self.route.tls:
            try:
                self.socket = self.route.tls.wrap_socket(self.socket, do_handshake_on_connect=False)
            except OSError as error:
                raise Lost(self.name) from error
            await self.attempt(self.socket.do_handshake)

    async def connect(self, timeout_ms=LONG_SESSION_MS, resume=False):
        await self.dial()
        await self.send(zkjute.connect(timeout_ms, *(self.session if resume else ())))
        self.timeout_ms, *self.session = struct.unpack_from(">4xiq4x16s", await self.frame())
        if self.timeout_ms <= 0:
            raise Expired(self.name)

    def abort(self):
        if self.socket:
            self.socket.close()
            self.socket = None

    async def close(self):
        """Ends the session. A server may close the connection before it has sent the response."""
        try:
            await self.call(CLOSE)
        except Lost:
            pass
        self.abort()

    def check_open(self):
        """Notices a closed connection without reading from it."""
        if self.socket.getsockopt(socket.IPPROTO_TCP, socket.TCP_INFO, 1)[0] != TCP_ESTABLISHED:
            raise Lost(self.name)

    async def ready(self, writing):
        loop, fd = asyncio.get_running_loop(), self.socket.fileno()
        add, remove = (loop.add_writer, loop.remove_writer) if writing else (loop.add_reader, loop.remove_reader)
        outcome = loop.create_future()

        def settle(is_ready):
            if not outcome.done():
                outcome.set_result(is_ready)

        def check_progress():
            nonlocal timer
            if (left_s := self.route.progress_at + self.patience_s - time.monotonic()) > 0:
                timer = loop.call_later(left_s, check_progress)
            else:
                settle(False)

        add(fd, settle, True)
        timer = loop.call_later(self.patience_s, check_progress)
        try:
            if not await outcome:
                raise Hang(self.name)
        finally:
            timer.cancel()
            remove(fd)
        self.turn = 0

    async def attempt(self, operation, *args, writing=False):
        if self.turn > TURN_BYTES:
            self.turn = 0
            await asyncio.sleep(0)
        while True:
            try:
                result, self.route.progress_at = operation(*args), time.monotonic()
                self.turn += 4096 + (len(result) if isinstance(result, bytes) else result or 0)
                return result
            except BlockingIOError:
                await self.ready(writing)
            except (ssl.SSLWantReadError, ssl.SSLWantWriteError) as error:
                await self.ready(isinstance(error, ssl.SSLWantWriteError))
            except OSError as error:
                raise Lost(self.name) from error

    async def send(self, data):
        """Reads nothing meanwhile."""
        rest = memoryview(data)
        while rest:
            rest = rest[await self.attempt(self.socket.send, rest[:TURN_BYTES], writing=True):]

    async def receive(self, most=1 << 16):
        if not (data := await self.attempt(self.socket.recv, most)):
            raise Lost(self.name)
        return data

    async def frame(self):
        parts, size = [self.buffer], len(self.buffer)
        while size < 4:
            parts = [parts[0] + await self.receive()]
            size = len(parts[0])
        end = 4 + int.from_bytes(parts[0][:4], "big")
        while size < end:
            parts.append(await self.receive())
            size += len(parts[-1])
        data = b"".join(parts)
        self.buffer = data[end:]
        return data[4:end]

    async def exactly(self, size):
        """The next bytes, whatever frames they belong to. It takes little more than these from the socket."""
        data = bytearray(self.buffer)
        while len(data) < size:
            data += await self.receive(min(max(size - len(data), 2048), TURN_BYTES))
        self.buffer = bytes(data[size:])
        del data[size:]
        return data

    @contextlib.contextmanager
    def keep_alive(self):
        """Pings while it waits, as client libraries do."""
        loop, interval_s = asyncio.get_running_loop(), self.timeout_ms / 3000

        def ping():
            nonlocal timer
            with contextlib.suppress(OSError):
                self.socket.send(PING)
                self.pings += 1
            timer = loop.call_later(interval_s, ping)

        timer = loop.call_later(interval_s, ping)
        try:
            yield
        finally:
            timer.cancel()

    async def response(self):
        """The error code and the body of the next frame. None for an event, and for what keep_alive() has caused."""
        frame = await self.frame()
        xid, _, error = struct.unpack_from(">iqi", frame)
        if xid == EVENT_XID:
            self.events += 1
        elif xid == PING_XID and self.pings:
            self.pings -= 1
        else:
            return error, frame[16:]
        return None

    async def call(self, packet):
        await self.send(packet)
        with self.keep_alive():
            while not (response := await self.response()):
                pass
        return response

    async def await_event(self, count):
        """Until so many have arrived in all. No request may be in flight."""
        with self.keep_alive():
            while self.events < count:
                await self.response()

    async def skim(self, most=1 << 16):
        """Reads once, and only counts the responses, events and errors. Returns the number of bytes."""
        if self.to_skip > 4096:
            flags = 0 if self.route.tls else socket.MSG_TRUNC
            if not (size := await self.attempt(self.socket.recv_into, SCRATCH, min(self.to_skip, most), flags)):
                raise Lost(self.name)
            self.to_skip -= size
            return size
        received = await self.receive(min(most, 1 << 16))
        data, at = self.buffer + received, self.to_skip
        while at + HEADER.size <= len(data):
            length, xid, _, error = HEADER.unpack_from(data, at)
            at += 4 + length
            if xid == EVENT_XID:
                self.events += 1
            else:
                self.responses += 1
                self.errors += error != 0
        self.buffer, self.to_skip = data[at:], max(0, at - len(data))
        return len(received)

    async def drain(self, count):
        """Skips that many responses."""
        wanted = self.responses + count
        while self.responses < wanted or self.to_skip:
            await self.skim(TURN_BYTES)

    @contextlib.asynccontextmanager
    async def sending(self, packets):
        """Sends while the body of the statement reads."""
        task = asyncio.create_task(self.send(packets))
        try:
            yield
        finally:
            task.cancel()
            await asyncio.gather(task, return_exceptions=True)

    async def exchange(self, packets, count):
        """Sends requests, and skips their responses meanwhile."""
        if len(packets) < 4096:
            await self.send(packets)
            await self.drain(count)
            return
        async with self.sending(packets):
            await self.drain(count)
