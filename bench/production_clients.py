"""The clients of bench/production: sessions that hold watches, and reconnect and restore them as libraries do."""
import asyncio
import dataclasses
import random
import struct
import time

from harness import rawzk, zkjute

TIMEOUT_S = 30
RETRY_S = 0.5  # at most; Java's client waits up to a second
WRITERS = 30
WRITE_EVERY_S = 0.05
READ_EVERY_S = TIMEOUT_S / 3  # in place of pings
AT_ONCE = 20  # connections that are opened together outside the measurement
SET_WATCHES, SET_WATCHES_XID = 101, -8
BROKEN = (OSError, asyncio.IncompleteReadError, asyncio.TimeoutError)


@dataclasses.dataclass
class Trouble:
    disconnections: int = 0
    expired: int = 0
    longest_wait_s: float = 0


class Session:
    def __init__(self, crowd: "Crowd", number: int, watched: list[str]) -> None:
        self.crowd, self.writes = crowd, number < WRITERS
        self.home = self.server = number % len(crowd.ports)
        self.watched = struct.pack(">i", len(watched)) + b"".join(map(zkjute.string, watched))
        self.id, self.password, self.zxid, self.xid = 0, bytes(16), 0, 0
        self.reader = asyncio.StreamReader()
        self.writer: asyncio.StreamWriter | None = None
        self.settled = asyncio.Event()
        self.moving = True

    async def exchange(self, packet: bytes) -> bytes:
        assert self.writer
        self.writer.write(packet)
        async with asyncio.timeout(TIMEOUT_S * 2 / 3):
            return await self.reader.readexactly(int.from_bytes(await self.reader.readexactly(4), "big"))

    async def call(self, packet: bytes) -> None:
        _, zxid, error = struct.unpack_from(">iqi", await self.exchange(packet))
        if error:
            raise ConnectionError(f"error {error}")
        self.zxid = max(self.zxid, zxid)

    async def request(self) -> None:
        self.xid += 1
        await self.call(rawzk.set_data(self.xid, "/", b"") if self.writes
                        else rawzk.with_watch(self.xid, rawzk.EXISTS, "/"))

    async def connect(self) -> None:
        async with asyncio.timeout(TIMEOUT_S / len(self.crowd.ports)):
            self.reader, self.writer = await asyncio.open_connection("127.0.0.1", self.crowd.ports[self.server])
            response = await self.exchange(rawzk.connect_request(TIMEOUT_S * 1000, self.id, self.password, self.zxid))
        _, timeout_ms, self.id, _, self.password = struct.unpack_from(">iiqi16s", response)
        if timeout_ms <= 0:
            self.crowd.trouble.expired += 1
            self.id = 0
            raise ConnectionError("session expired")
        if not self.zxid:
            await self.request()
        watches = struct.pack(">q", self.zxid) + self.watched + bytes(8)
        await self.call(zkjute.request(SET_WATCHES_XID, SET_WATCHES, watches))

    def close(self) -> None:
        if self.writer:
            self.writer.close()
        self.writer = None

    async def idle(self) -> None:
        """Ends early if the connection is closed. No watch ever fires."""
        try:
            async with asyncio.timeout((WRITE_EVERY_S if self.writes else READ_EVERY_S) * random.uniform(0.5, 1)):
                await self.reader.read(1)
        except BROKEN:
            pass

    async def get_response(self) -> None:
        while True:
            try:
                if not self.writer:
                    await self.connect()
                return await self.request()
            except BROKEN:
                self.crowd.trouble.disconnections += self.settled.is_set()
                self.settled.clear()
                self.close()
                step = random.randrange(1, len(self.crowd.ports))
                self.server = self.home if self.moving else (self.server + step) % len(self.crowd.ports)
                await asyncio.sleep(0.01 if self.moving else random.uniform(0, RETRY_S))

    async def run(self) -> None:
        while True:
            began = time.monotonic()
            await self.get_response()
            self.crowd.trouble.longest_wait_s = max(self.crowd.trouble.longest_wait_s, time.monotonic() - began)
            self.moving = False
            self.settled.set()
            await self.idle()


class Crowd:
    def __init__(self, ports: list[int], watched: list[list[str]]) -> None:
        self.ports, self.trouble = ports, Trouble()
        self.sessions = [Session(self, number, paths) for number, paths in enumerate(watched)]
        self.tasks: dict[Session, asyncio.Task[None]] = {}

    async def spread(self) -> None:
        """Connects the same number of sessions to each server."""
        away = [s for s in self.sessions if s not in self.tasks or s.server != s.home]
        for first in range(0, len(away), AT_ONCE):
            group = away[first:first + AT_ONCE]
            await self.stop(group)
            for session in group:
                session.server, session.moving = session.home, True
                self.tasks[session] = asyncio.create_task(session.run())
            for session in group:
                await session.settled.wait()

    async def settle(self) -> None:
        for session in self.sessions:
            await session.settled.wait()

    async def stop(self, sessions: list[Session]) -> None:
        tasks = [self.tasks.pop(s) for s in sessions if s in self.tasks]
        while tasks := [task for task in tasks if task.cancel()]:  # a timeout may swallow a cancellation
            await asyncio.sleep(0)
        for session in sessions:
            session.close()
            session.settled.clear()
