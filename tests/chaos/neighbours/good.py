"""The well-behaved clients of neighbours/run.py, and the silent ones whose sessions must expire on time."""
import asyncio
import itertools
import time

from harness import zkjute
from neighbours import wire
from neighbours.party import Party
from neighbours.verdict import WAIT_S
from neighbours.wire import Connection, create, delete, read, request, write

TICK_MS = 200
SESSION_MS, SILENT_SESSION_MS = 6000, 1500
PAUSE_S = 0.04
ZNODES = {"/good": 0, "/good/locks": 0, "/good/watched": 100, "/good/100": 100, "/good/20000": 20_000}


def settings(count):
    return wire.set_watches([f"/good/services/payments/setting-{n}" for n in range(count)])


class GoodClients(Party):
    """Each client has one request in flight, and starts again with a new session if it is disconnected."""

    async def timed(self, client, what, awaitable):
        began = time.monotonic()
        try:
            return await awaitable
        finally:
            seconds = self.stalls.awake_since(began)
            self.seen.waits[client] = max(self.seen.waits.get(client, (0, "")), (seconds, what))

    async def call(self, client, connection, what, packet, accepted=()):
        error, body = await self.timed(client, what, connection.call(packet))
        if error and error not in accepted:
            self.seen.find("refused", f"{client}: {what}: error {error}")
        return error, body

    async def connect(self, client, connection, resume=False):
        await self.timed(client, "reconnect" if resume else "connect", connection.connect(SESSION_MS, resume))

    async def holder(self, connection):
        """Now and then it reconnects and sets its watches again, as after a fault of the network."""
        await self.connect("holder", connection)
        lock, watches = f"/good/locks/held-{connection.session[0]:x}", settings(1000)
        if (await self.call("holder", connection, "lock", request(create(lock, flags=wire.EPHEMERAL))))[0]:
            return
        check = request(read(lock, op=zkjute.EXISTS))
        for turn in itertools.count(1):
            if turn % 8 == 0:
                await self.connect("holder", connection, resume=True)
                await self.call("holder", connection, "setWatches", watches)
            await self.call("holder", connection, "ping", wire.PING)
            if (await self.call("holder", connection, "exists", check, [wire.NO_NODE]))[0]:
                raise wire.Expired(connection.name)
            if not await self.pause(PAUSE_S):
                return

    async def reader(self, connection):
        await self.connect("reader", connection)
        while await self.pause(PAUSE_S):
            for size in 100, 20_000, 200_000:
                what = f"read of {size} bytes"
                error, body = await self.call("reader", connection, what, request(read(f"/read-{size}")))
                if not error and zkjute.decode(zkjute.GET_DATA, body)[0] != bytes(size):
                    self.seen.find("incomplete", f"reader: {what}: wrong value")

    async def writer(self, connection):
        await self.connect("writer", connection)
        item, full = f"/good/item-{connection.session[0]:x}", [wire.SYSTEM_ERROR] if self.draw.may_fill_up else []
        while await self.pause(PAUSE_S):
            for size in 100, 20_000:
                await self.call("writer", connection, f"update of {size} bytes", request(write(f"/good/{size}", size)))
            if not (await self.call("writer", connection, "create", request(create(item, 2000)), full))[0]:
                await self.call("writer", connection, "delete", request(delete(item)))

    async def watcher(self, connection):
        changer = Connection(self.route)
        await self.timed("watcher", "connect", connection.connect())  # both are idle while the other waits
        await self.timed("writer", "connect", changer.connect())
        while await self.pause(PAUSE_S):
            await self.call("watcher", connection, "read", request(read("/good/watched", watch=True)))
            if not (await self.call("writer", changer, "watched update", request(write("/good/watched", 100))))[0]:
                await self.timed("watcher", "event", connection.await_event(connection.events + 1))

    async def newcomer(self, connection):
        """Takes a lock as Curator does. The container is missing, because the server deletes empty ones."""
        watches = settings(300)
        while await self.pause(PAUSE_S):
            await self.connect("newcomer", connection)
            await self.call("newcomer", connection, "setWatches", watches)
            parent = f"/good/locks/job-{connection.session[0]:x}"
            lock = request(create(f"{parent}/_c_{'0' * 36}-lock-", 12, wire.EPHEMERAL | wire.SEQUENTIAL))
            await self.call("newcomer", connection, "lock", lock, [wire.NO_NODE])
            container = request(create(parent, flags=wire.CONTAINER))
            if not (await self.call("newcomer", connection, "container of a lock", container))[0]:
                error, body = await self.call("newcomer", connection, "lock", lock)
                if not error:
                    await self.call("newcomer", connection, "list", request(read(parent, op=zkjute.GET_CHILDREN)))
                    await self.call("newcomer", connection, "unlock", request(delete(zkjute.Reader(body).str())))
            await self.timed("newcomer", "close", connection.close())

    async def keep_running(self, client):
        connection = Connection(self.route)
        while await self.pause(PAUSE_S):
            try:
                await client(connection)
            except wire.Lost as lost:
                self.seen.find("disconnected", f"{client.__name__} at {lost}")
            except wire.Expired:
                self.seen.find("expired", client.__name__)
            except wire.Hang:
                pass  # timed() has recorded the wait

    async def silent(self, what, last_words):
        """A lock holder freezes after its last words. Until then it is a newcomer."""
        connection, observer = Connection(self.route), Connection(self.route)
        allowed_s = (SILENT_SESSION_MS + TICK_MS) / 1000 + WAIT_S
        try:
            await self.timed("newcomer", "connect", observer.connect())
            await self.timed("newcomer", "connect", connection.connect(SILENT_SESSION_MS))
            lock = f"/good/locks/silent-{connection.session[0]:x}"
            if (await self.call("newcomer", connection, "lock", request(create(lock, flags=wire.EPHEMERAL))))[0]:
                return
            await connection.send(last_words)
            began = time.monotonic()
            watch = request(read(lock, watch=True, op=zkjute.EXISTS))
            if (await self.call("watcher", observer, "exists", watch, [wire.NO_NODE]))[0]:
                return
            deletion = asyncio.create_task(observer.await_event(1))
            while not (await asyncio.wait([deletion], timeout=PAUSE_S))[0]:
                if self.stalls.awake_since(began) > allowed_s:
                    self.seen.find("late-expiry", f"a client that froze {what} has its lock after {allowed_s} s, with "
                                   f"a session timeout of {SILENT_SESSION_MS} ms")
                    deletion.cancel()
                    await asyncio.gather(deletion, return_exceptions=True)
                    return
            deletion.result()
        except (wire.Lost, wire.Expired) as lost:
            self.seen.find("disconnected", f"newcomer at {lost}")
        except wire.Hang:
            pass
        finally:
            connection.abort()
            observer.abort()

    async def silent_clients(self):
        await self.started.wait()
        await asyncio.sleep(self.draw.silent_after_s)
        await asyncio.gather(self.silent("while idle", b""),
                             self.silent("with reads in flight", request(read("/read-200000")) * 10),
                             self.silent("within a write", request(write("/write-20000", 20_000))[:10_000]))
        self.peaked()

    async def run(self):
        clients = self.holder, self.reader, self.writer, self.watcher, self.newcomer
        await asyncio.gather(*map(self.keep_running, clients), self.silent_clients())
