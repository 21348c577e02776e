"""The misbehaving applications of neighbours/run.py. neighbours/draw.py chooses their sizes."""
import asyncio
import itertools
import os
import time
import types

import netns
from harness import zkjute
from neighbours import wire
from neighbours.draw import MIB, WATCH_BYTES
from neighbours.party import Party
from neighbours.verdict import Closure, is_whole_report
from neighbours.wire import Connection, create, delete, multi, numbered, read, request, write

THAWED = 12  # frozen clients that continue at the end. The others exit, since all together would take too long
LONG_NAME = "services.payments-production.eu-west-1.scheduler.locks.nightly-settlement." * 2


class Application(Party):
    NICE = 5  # so that the test's own work does not take the CPU from the servers
    PATIENCE_S = wire.HANG_S
    MODEST = False  # whether its clients keep reading and hold little, and must therefore stay connected

    def __init__(self, draw, route, name):
        super().__init__(draw, route)
        self.name, self.sizes, self.clients = name, types.SimpleNamespace(**draw.applications[name]), []
        self.writable = min(6 * draw.memory, 1024 * MIB)  # bounds the transaction logs, which are in memory

    def znodes(self):
        """Sizes by path of those that must exist before the data is filled in."""
        return {f"/{self.name}": 0}

    def may_write(self, size):
        self.writable -= size
        return self.writable > 0 and not self.stopped.is_set()

    def closed(self, address, modest, report=""):
        self.seen.closures.append(Closure(address, modest, self.stalls.longest(time.monotonic() - 3), report))

    async def attend(self, work, modest=None):
        """Returns whether the work of a client has come to its end, and otherwise records why not."""
        try:
            await work
            return True
        except wire.Lost as lost:
            self.closed(str(lost), self.MODEST if modest is None else modest)
        except wire.Hang as hang:
            self.seen.find("hangs", f"{self.name} at {hang}: no progress for {self.PATIENCE_S} s")
        except wire.Expired as expired:
            self.seen.find("expired", f"{self.name} at {expired}")
        return False

    async def each(self, work, clients=None, modest=None):
        """Returns the clients that have finished."""
        clients = self.clients if clients is None else clients
        tasks = []
        for client in clients:
            tasks.append(asyncio.create_task(self.attend(work(client), modest)))
            if len(tasks) % 100 == 0:
                await asyncio.sleep(0)  # the first ones read while the others begin
        return list(itertools.compress(clients, await asyncio.gather(*tasks)))

    async def connected(self, count):
        clients = []
        for first in range(0, count, 50):
            group = [Connection(self.route, self.PATIENCE_S) for _ in range(min(50, count - first))]
            clients += await self.each(Connection.connect, group, modest=True)
        return clients

    async def prepare(self):
        self.clients = await self.connected(getattr(self.sizes, "clients", 1))

    async def run(self):
        await self.started.wait()
        await asyncio.sleep(self.sizes.after_s)
        await self.misbehave()
        for client in self.clients:
            client.abort()

    async def misbehave(self):
        """By default all clients do the same, and are at their worst from the start."""
        self.peaked()
        await self.each(self.client)

    async def client(self, connection):
        raise NotImplementedError

    async def until_stopped(self, connection):
        """Stays frozen. Returns whether this client is one of those that continue."""
        await self.stopped.wait()
        connection.check_open()
        if connection in self.clients[::max(1, len(self.clients) // THAWED)]:
            return True
        connection.abort()
        return False

    async def leak_znodes(self, connection, name, size, flags, most):
        """Creates `most` bytes of znodes, or fills the server to the last znode. Returns whether it is full."""
        numbers = itertools.count()
        for count in max(1, min(1000, 500_000 // (size + 200))), 30, 1:
            size = size if count > 30 else min(size, 100)
            template = multi([create(f"/{self.name}/{name}-########-{n}", size, flags) for n in range(count)])
            while not wire.multi_failed(*await connection.call(numbered(template, next(numbers)))):
                most -= count * (size + len(name) + 150)
                if most < 0 or self.stopped.is_set():
                    return False
        return True


class LaggingWatchers(Application):
    """A burst of changes puts slow watchers behind. Then changes come as fast as they read."""

    def __init__(self, *args):
        super().__init__(*args)
        self.path, self.changes, self.writing = f"/{self.name}/{'w' * self.sizes.path}", 0, None

    def znodes(self):
        return {**super().znodes(), self.path: 0}

    async def prepare(self):
        await super().prepare()
        watch = request((zkjute.ADD_WATCH, zkjute.path_version(f"/{self.name}", 1)))  # persistent and recursive
        self.clients = await self.each(lambda client: client.call(watch), modest=True)

    async def change(self, connection):
        packet, began = multi([write(self.path)] * 100), time.monotonic()
        while not self.stopped.is_set():
            if self.changes * (32 + len(self.path)) > self.sizes.lag + (time.monotonic() - began) * self.sizes.rate:
                self.peaked()
                await asyncio.sleep(0.02)
            elif not wire.multi_failed(*await connection.call(packet)):
                self.changes += 100

    async def client(self, connection):
        while await self.pause(0.05):
            wanted = self.sizes.rate // 20
            while wanted > 0 and connection.events < self.changes:
                wanted -= await connection.skim(wanted)
        await self.writing
        await connection.exchange(request(read("/read-100")), 1)
        if connection.events < self.changes:
            self.seen.find("incomplete", f"{self.name}: {connection.events} of {self.changes} events")

    async def misbehave(self):
        self.writing = asyncio.create_task(self.each(self.change, await self.connected(1)))
        await asyncio.gather(self.writing, self.each(self.client))


class FrozenReaders(Application):
    """They ask for much, and then read nothing, as when their host is paused."""

    async def client(self, connection):
        await connection.send(request(read(f"/read-{self.sizes.size}")) * self.sizes.reads)
        if await self.until_stopped(connection):
            await connection.drain(self.sizes.reads)


class StalledSenders(Application):
    """They stop in the middle of a large request."""

    async def misbehave(self):
        self.packet = memoryview(request(write(f"/write-{self.sizes.size}", self.sizes.size)))
        await super().misbehave()

    async def client(self, connection):
        cut = int(len(self.packet) * self.sizes.sent)
        sending = asyncio.create_task(connection.send(self.packet[:cut]))
        try:
            await self.stopped.wait()
            if not sending.done() and connection not in self.clients[-THAWED:]:
                return  # it exits while the server makes it wait
            await sending
        finally:
            sending.cancel()
            await asyncio.gather(sending, return_exceptions=True)
            if sending.cancelled():
                connection.abort()
        if await self.until_stopped(connection):
            await connection.exchange(self.packet[cut:], 1)


class WatchLeak(Application):
    """Watches ever new paths, and reconnects when it is closed. Bystanders set a few lasting watches in between."""

    async def prepare(self):
        self.bystanders = await self.connected(min(self.draw.threads, 4))
        self.clients = await self.connected(self.sizes.leakers)
        self.count = min(1200, 120_000 // self.sizes.path)
        self.prefix = "/jobs/".ljust(self.sizes.path - 13, "j")
        paths = [f"{self.prefix}########-{n:04}" for n in range(self.count)]
        if self.sizes.request == "exists":
            self.template = b"".join(request(read(path, True, zkjute.EXISTS)) for path in paths)
        else:
            self.template = wire.set_watches(paths)
        batch_bytes = self.count * (self.sizes.path + WATCH_BYTES)
        self.limit = self.draw.client_limit // batch_bytes
        self.numbers = iter(range(int(self.limit * self.sizes.share)))

    async def leak(self, connection):
        for number in self.numbers:
            responses = self.count if self.sizes.request == "exists" else 1
            await connection.exchange(numbered(self.template, number), responses)
            if connection is self.clients[0]:
                lasting = request(read(f"{self.prefix}{number:08}-last", True, zkjute.EXISTS))
                self.bystanders = await self.each(lambda other: other.call(lasting), self.bystanders, modest=True)
            if number == self.limit:
                self.peaked()
            if self.stopped.is_set():
                return
        self.peaked()

    async def client(self, connection):
        while not await self.attend(self.leak(connection)) and not self.stopped.is_set():
            self.peaked()
            await connection.connect(resume=True)
        await self.stopped.wait()

    async def misbehave(self):
        await self.each(self.client)


class EphemeralLeak(Application):
    """One session fills the server and its reserve with ephemeral znodes, and then ends."""

    EXPIRY_MS = 2000

    async def prepare(self):
        self.clients = [Connection(self.route)]

    async def client(self, connection):
        await connection.connect(self.EXPIRY_MS if self.sizes.end == "expiry" else wire.LONG_SESSION_MS)
        await self.leak_znodes(connection, "lock", self.sizes.size, wire.EPHEMERAL, 2 * self.draw.data_limit)
        self.peaked()
        if self.sizes.end == "expiry":
            return await self.each(self.await_expiry, await self.connected(1), modest=True)
        await (self.stopped.wait() if self.sizes.end == "close" else self.pause(0.5))
        await connection.close()

    async def await_expiry(self, observer):
        deadline = time.monotonic() + wire.HANG_S
        parent = request(read(f"/{self.name}", op=zkjute.EXISTS))
        while zkjute.Reader((await observer.call(parent))[1]).stat()["numChildren"]:
            if time.monotonic() > deadline:
                return self.seen.find("late-expiry", f"{self.name}: its znodes remain after {wire.HANG_S} s")
            await asyncio.sleep(0.05)

    async def misbehave(self):
        await self.each(self.client)


class DataLeak(Application):
    """A queue that nobody consumes fills the server. Then small updates take what is left."""

    async def client(self, connection):
        size = self.sizes.size
        if await self.leak_znodes(connection, "item", size, 0, 2 * self.draw.data_limit) and size < 10_000:
            template = b"".join(request(write(f"/{self.name}/item-########-{n}", size + 900)) for n in range(200))
            for number in itertools.count():
                await connection.exchange(numbered(template, number), 200)
                if connection.errors or self.stopped.is_set():
                    break
        self.peaked()
        await connection.close()

    async def misbehave(self):
        await self.each(self.client)


class Herd(Application):
    """Many clients watch one large value, and all read it when it changes."""

    MODEST, NICE = True, 0

    def znodes(self):
        return {f"/{self.name}": self.sizes.size}

    async def fetch(self, connection):
        await connection.exchange(request(read(f"/{self.name}", watch=True)), 1)
        if connection.errors:
            self.seen.find("refused", f"{self.name} at {connection.name}: read")

    async def follow(self, connection):
        await connection.await_event(connection.events + 1)
        await self.fetch(connection)

    async def misbehave(self):
        changers, change = await self.connected(1), request(write(f"/{self.name}", self.sizes.size))

        async def publish(changer):
            if error := (await changer.call(change))[0]:
                self.seen.find("refused", f"{self.name}: update of the same size: error {error}")
                self.stopped.set()

        self.peaked()
        self.clients = await self.each(self.fetch)
        while await self.pause(0.1) and changers and await self.each(publish, changers, modest=False):
            if not self.stopped.is_set():
                self.clients = await self.each(self.follow)


class CongestedLink(Application):
    """Clients behind a narrow link read a value at the same moment. The link drops packets, but windows stay open."""

    MODEST, NICE = True, 0
    PATIENCE_S = 30  # TCP doubles its pause after each loss
    namespace = None  # the far end of the link

    def enter(self):
        netns.libc_call("setns", os.open(self.namespace, os.O_RDONLY), netns.CLONE_NEWNET)

    async def client(self, connection):
        await connection.exchange(request(read(f"/read-{self.sizes.size}")), 1)


class Flood(Application):
    """Pipelines requests as fast as the server answers them."""

    def znodes(self):
        return {f"/{self.name}": self.sizes.size}

    async def client(self, connection):
        while self.may_write(len(self.packets) if self.sizes.request == "write" else 0):
            await connection.exchange(self.packets, self.sizes.depth)

    async def misbehave(self):
        step = read(f"/{self.name}") if self.sizes.request == "read" else write(f"/{self.name}", self.sizes.size)
        self.packets = request(step) * getattr(self.sizes, "depth", 1)
        if self.sizes.request != "turns":
            return await super().misbehave()
        for client in self.clients * 3:
            if self.may_write(len(self.packets)) and not await self.attend(client.call(self.packets)):
                return


class Multis(Application):
    """Multis of very many tiny steps."""

    def znodes(self):
        return {"/m": 0}

    async def misbehave(self):
        steps = {"set": [write("/m")] * 2, "check": [(zkjute.CHECK, zkjute.path_version("/m", -1))] * 2,
                 "create": [create("/m/a"), delete("/m/a")], "read": [read("/read-100")] * 2}[self.sizes.step]
        op = zkjute.MULTI_READ if self.sizes.step == "read" else zkjute.MULTI
        self.packet = multi(steps * (self.sizes.steps // 2), op)
        await super().misbehave()

    async def client(self, connection):
        while self.may_write(len(self.packet)):
            await connection.exchange(self.packet, 1)


class WriteFirst(Application):
    """Sends large reads and then large writes, and reads nothing until all are sent, as kazoo may."""

    async def client(self, connection):
        size, count = self.sizes.size, self.sizes.requests
        update = request(write(f"/write-{size}", size))
        while self.may_write(size * count):
            await connection.send(request(read(f"/read-{size}")) * count)
            for _ in range(count):
                await connection.send(update)
            await connection.drain(2 * count)
            await self.pause(0.2)


class Storm(Application):
    """All clients lose their connections at once, reconnect, and set their watches again."""

    async def client(self, connection):
        await connection.connect(resume=self.sizes.sessions == "kept")
        await connection.exchange(self.packets, self.count)

    async def misbehave(self):
        paths = [f"/services/payments-production/instances/{n:08}" for n in range(self.sizes.watches)]
        packets = [wire.set_watches(paths[at:at + 2500]) for at in range(0, len(paths), 2500)]  # as Java splits them
        self.packets, self.count = b"".join(packets), len(packets)
        while await self.pause(0.1):
            for client in self.clients:
                client.abort()
            await self.each(self.client)
            self.peaked()


class Monitoring(Application):
    """Polls the large reports while there is much to list. Some pollers read slowly, and some not at all."""

    PATIENCE_S = 20  # a report of a million entries is sorted first

    async def prepare(self):
        self.finishing = {}  # by pace, the one poller that reads to the end after the stop; the others exit
        self.clients = await self.connected(100 if self.sizes.subject == "watches" else 1)

    async def fill(self, connection):
        if self.sizes.subject == "ephemerals":
            room = self.draw.data_limit * (1 - self.draw.data) * self.sizes.share
            await self.leak_znodes(connection, LONG_NAME, 0, wire.EPHEMERAL, room)
            return
        for number in range(max(1, int(self.draw.client_limit * self.sizes.share / WATCH_BYTES / 100 / 500))):
            await connection.call(numbered(self.watches, number))

    async def report(self, word, pace):
        connection, size, tail = Connection(self.route, self.PATIENCE_S), 0, b""
        await connection.dial()
        await connection.send(word.encode())
        try:
            if pace == "frozen":
                await self.stopped.wait()
            while True:
                slowly = pace == "slow" and await self.pause(0.05)
                if self.stopped.is_set() and self.finishing.setdefault(pace, connection) is not connection:
                    return
                part = await connection.receive(16384 if slowly else wire.TURN_BYTES)
                size, tail = size + len(part), (tail + part[-2000:])[-2000:]
        except wire.Lost:
            if not is_whole_report(word, size, tail):
                self.closed(connection.name, pace == "fast", f"{word} ends after {size} bytes")
        finally:
            connection.abort()

    async def poll(self, first, pace):
        for word in itertools.islice(itertools.cycle(self.sizes.words.split(",")), first, None):
            await self.attend(self.report(word, pace), modest=True)
            if not await self.pause(0.1):
                return

    async def misbehave(self):
        self.watches = wire.set_watches([f"/{LONG_NAME}########-{n}" for n in range(500)])
        holders = await self.each(self.fill)
        self.peaked()
        paces = ["fast"] * self.sizes.pollers + ["slow"] * self.sizes.slow + ["frozen"] * self.sizes.frozen
        await asyncio.gather(*itertools.starmap(self.poll, enumerate(paces)))
        await self.each(Connection.close, holders)


APPLICATIONS = {"lagging-watchers": LaggingWatchers, "frozen-readers": FrozenReaders, "stalled-senders": StalledSenders,
                "watch-leak": WatchLeak, "ephemeral-leak": EphemeralLeak, "data-leak": DataLeak, "herd": Herd,
                "flood": Flood, "multis": Multis, "write-first": WriteFirst, "storm": Storm, "monitoring": Monitoring,
                "congested-link": CongestedLink}
