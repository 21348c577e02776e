"""The good crowds of neighbours/run.py: applications that use much, but no more than a server can give.

neighbours/draw.py chooses their sizes. The records of a stream have equal sizes, so that they are checked in bulk.
"""
import asyncio
import math
import random
import struct
import time

from harness import zkjute
from neighbours import wire
from neighbours.applications import Application
from neighbours.verdict import LONG_STALL_S, Closure
from neighbours.wire import HEADER, create, delete, multi, read, request, write

STEP_S = 0.1  # between the reads of a busy client
ZXID_BYTES = range(8, 16)  # of a frame
DATA_LENGTH = zkjute.STAT_FIELDS.index("dataLength")
DATA_CHANGED, CONNECTED, PERSISTENT_RECURSIVE = 3, 3, 1


def without_zxids(frames, size):
    """Clears in place the only field that depends on other clients' writes."""
    zeros = bytes(len(frames) // size)
    for at in ZXID_BYTES:
        frames[at::size] = zeros
    return frames


def pipeline(steps):
    """Their xids count from 1."""
    return b"".join(zkjute.request(xid, *step) for xid, step in enumerate(steps, 1))


class Wrong(Exception):
    """Its arguments are the kind of finding and the text. The client ends."""


class Crowd(Application):
    MODEST, NICE = True, 0
    FROZEN_S = LONG_STALL_S

    def __init__(self, *args):
        super().__init__(*args)
        self.rng, self.writer = random.Random(self.draw.seed), None

    def paths(self, count, folder=""):
        return [f"/{self.name}{folder}/{n:06}-".ljust(self.sizes.path, "x") for n in range(count)]

    async def prepare(self):
        await super().prepare()
        self.writer, = await self.connected(1)

    def closed(self, address, modest, report=""):
        """Only a long stall of its own process excuses the server, which may then take it for a frozen reader."""
        stall_s = self.stalls.longest(time.monotonic() - 3)
        self.seen.closures.append(Closure(address, True, stall_s if stall_s >= self.FROZEN_S else 0))

    async def attend(self, work, modest=None):
        try:
            return await super().attend(work, modest)
        except Wrong as wrong:
            self.seen.find(wrong.args[0], f"{self.name}: {wrong.args[1]}")
            return False

    async def change(self, packet):
        if wire.multi_failed(*await self.writer.call(packet)):
            raise Wrong("refused", "a change")

    async def records(self, connection, size, count):
        """Yields some at a time, at this client's own rate. After the stop it reads as fast as it can."""
        rate = self.sizes.rate * self.rng.uniform(0.7, 1.5)
        while count:
            step = min(count, max(1, int(wire.TURN_BYTES if self.stopped.is_set() else rate * STEP_S) // size))
            yield await connection.exactly(step * size)
            count -= step
            await self.pause(step * size / rate)

    async def expect(self, connection, what, cycle, size, count):
        """Reads `count` frames, which must repeat those of `cycle`."""
        at = 0
        async for frames in self.records(connection, size, count):
            rest = memoryview(without_zxids(frames, size))
            while rest:
                start = at % len(cycle)
                part, rest = rest[:len(cycle) - start], rest[len(cycle) - start:]
                if not cycle.startswith(part, start):
                    raise Wrong("incomplete", f"{connection.name}: wrong {what} after {at // size} of {count}")
                at += len(part)

    async def expect_events(self, connection, count):
        """The events of completed changes precede the response to any later read."""
        error, _ = await connection.call(request(read("/read-100")))
        if error or connection.events != count:
            raise Wrong("incomplete", f"{connection.name}: {connection.events} last events instead of {count}")

    async def converse(self, connection, packets, reading):
        """Sends all requests at once. The first clients read nothing meanwhile, as kazoo may."""
        if connection in self.clients[:self.sizes.write_first]:
            await connection.send(packets)
            return await reading()
        async with connection.sending(packets):
            return await reading()


class TreeLoaders(Crowd):
    """Each asks for a whole tree with watches, as a tree cache does, and is busy with the responses."""

    def znodes(self):
        return super().znodes() | dict.fromkeys(self.paths(self.sizes.znodes), self.sizes.size)

    async def prepare(self):
        """A client that is alone reads what all must get."""
        await super().prepare()
        paths, value = self.paths(self.sizes.znodes), zkjute.string(bytes(self.sizes.size))
        self.size = HEADER.size + len(value) + zkjute.STAT.size
        async with self.writer.sending(pipeline(map(read, paths))):
            self.tree = without_zxids(await self.writer.exactly(self.size * len(paths)), self.size)
        for n in range(len(paths)):
            assert self.tree.startswith(HEADER.pack(self.size - 4, n + 1, 0, 0) + value, n * self.size), paths[n]
        self.packets, self.update = pipeline(read(path, True) for path in paths), multi([write(paths[-1])])

    async def client(self, connection):
        await self.converse(connection, self.packets,
                            lambda: self.expect(connection, "response", self.tree, self.size, self.sizes.znodes))

    async def misbehave(self):
        asyncio.get_running_loop().call_later(self.sizes.busy_s, self.peaked)
        loaded = await self.each(self.client)
        if await self.attend(self.change(self.update)):
            await self.each(lambda client: self.expect_events(client, 1), loaded)


class Listers(Crowd):
    """They begin to list a service's providers at different moments, while providers leave and join."""

    def __init__(self, *args):
        super().__init__(*args)
        self.providers = self.paths(self.sizes.children + self.sizes.changes * self.sizes.joining)
        self.name_bytes = 4 + self.sizes.path - len(f"/{self.name}/")
        self.states, self.changes, self.done, self.listed = {}, [], 0, {}

    def znodes(self):
        return super().znodes() | dict.fromkeys(self.providers[:self.sizes.children], 0)

    def digest(self, names):
        """Independent of their order, and of how they are divided."""
        return sum(map(hash, struct.iter_unpack(f"{self.name_bytes}s", names)))

    async def prepare(self):
        await super().prepare()
        present, spare = self.providers[:self.sizes.children], self.providers[self.sizes.children:]
        for state in range(self.sizes.changes + 1):
            if state:
                self.rng.shuffle(present)
                joining = [spare.pop() for _ in range(self.sizes.joining)]
                self.changes.append(multi([*map(delete, present[:self.sizes.leaving]), *map(create, joining)]))
                present = present[self.sizes.leaving:] + joining
            self.states[self.digest(b"".join(zkjute.string(path.rpartition("/")[2]) for path in present))] = state

    async def change_providers(self):
        for packet in self.changes:
            await asyncio.sleep(self.rng.uniform(0.5, 1.5) * (self.sizes.spread_s + 1) / len(self.changes))
            await self.change(packet)
            self.done += 1

    async def client(self, connection):
        await asyncio.sleep(self.rng.uniform(0, self.sizes.spread_s))
        oldest, digest = self.done, 0
        await connection.send(request(read(f"/{self.name}", True, zkjute.GET_CHILDREN2)))
        length, xid, _, error = HEADER.unpack(await connection.exactly(HEADER.size))
        if error or xid != 1:
            raise Wrong("refused" if error else "incomplete", f"{connection.name}: list: xid {xid}, error {error}")
        count = int.from_bytes(await connection.exactly(4), "big")
        if length != HEADER.size + count * self.name_bytes + zkjute.STAT.size:
            raise Wrong("incomplete", f"{connection.name}: {count} children in {length} bytes")
        async for names in self.records(connection, self.name_bytes, count):
            digest += self.digest(names)
        stat = zkjute.Reader(await connection.exactly(zkjute.STAT.size)).stat()
        if self.states.get(digest, -1) < oldest or stat["numChildren"] != count:
            raise Wrong("incomplete", f"{connection.name}: the list shows no state since its request")
        self.listed[connection] = self.states[digest]

    async def misbehave(self):
        asyncio.get_running_loop().call_later(self.sizes.spread_s + 2, self.peaked)
        listers, _ = await asyncio.gather(self.each(self.client), self.attend(self.change_providers()))
        await self.each(lambda client: self.expect_events(client, int(self.listed[client] < self.done)), listers)


class PausingWatchers(Crowd):
    """Recursive watchers pause, as in a garbage collection, during a burst of changes. Its end comes as they read."""

    ZNODES, BATCH = 97, 100  # coprime, so that a lost batch changes the order
    FROZEN_S = math.inf  # all events fit, however long the pause

    def __init__(self, *args):
        super().__init__(*args)
        self.trees = {f"/{self.name}/{n:02}": self.paths(self.ZNODES, f"/{n:02}") for n in range(self.sizes.trees)}
        self.resumed = asyncio.Event()

    def znodes(self):
        return super().znodes() | {path: 0 for root, paths in self.trees.items() for path in (root, *paths)}

    async def prepare(self):
        await super().prepare()
        self.roots = {client: list(self.trees)[n % len(self.trees)] for n, client in enumerate(self.clients)}
        self.clients = await self.each(lambda client: client.call(
            request((zkjute.ADD_WATCH, zkjute.path_version(self.roots[client], PERSISTENT_RECURSIVE)))))

    async def change_trees(self):
        began = time.monotonic()
        steps = [[zkjute.multi([write(path)]).removesuffix(zkjute.MULTI_END) for path in paths] * 3
                 for paths in self.trees.values()]
        try:
            for first in range(0, self.sizes.events, self.BATCH):
                if first > 0.9 * self.sizes.events and not self.resumed.is_set():
                    await asyncio.sleep(began + self.sizes.pause_s - time.monotonic())
                    self.resumed.set()
                for cycle in steps:
                    batch = cycle[first % self.ZNODES:][:min(self.BATCH, self.sizes.events - first)]
                    await self.change(zkjute.request(1, zkjute.MULTI, b"".join(batch) + zkjute.MULTI_END))
        finally:
            self.resumed.set()
            self.peaked()

    async def client(self, connection):
        bodies = [struct.pack(">ii", DATA_CHANGED, CONNECTED) + zkjute.string(path)
                  for path in self.trees[self.roots[connection]]]
        events = [HEADER.pack(HEADER.size - 4 + len(body), wire.EVENT_XID, 0, 0) + body for body in bodies]
        await self.resumed.wait()
        await asyncio.sleep(self.rng.uniform(0, 0.5))
        await self.expect(connection, "event", b"".join(events), len(events[0]), self.sizes.events)
        await self.expect_events(connection, 0)

    async def misbehave(self):
        await asyncio.gather(self.attend(self.change_trees()), self.each(self.client))


class MassUpdate(Crowd):
    """At the data limit, they make very many znodes a little longer, as Kafka's controller does, and take locks."""

    def znodes(self):
        return super().znodes() | dict.fromkeys(self.paths(self.sizes.znodes), self.sizes.size)

    async def prepare(self):
        await super().prepare()
        paths, self.size = self.paths(self.sizes.znodes), self.sizes.size + self.sizes.growth
        parts = {client: paths[n::len(self.clients)] for n, client in enumerate(self.clients)}
        self.work = {client: (pipeline(write(path, self.size) for path in part), len(part))
                     for client, part in parts.items()}
        await self.leak_znodes(self.writer, "filler", 20_000, 0, self.draw.data_limit * (1.1 - self.draw.data))

    async def refusals(self, connection, count):
        refused = 0
        for wanted in range(1, count + 1):
            length, xid, _, error = HEADER.unpack(await connection.exactly(HEADER.size))
            stat = await connection.exactly(length + 4 - HEADER.size)
            if xid != wanted or not error and zkjute.STAT.unpack(stat)[DATA_LENGTH] != self.size:
                raise Wrong("incomplete", f"{connection.name}: wrong response after {wanted - 1} of {count}")
            refused += error != 0
        return refused

    async def client(self, connection):
        packets, count = self.work[connection]
        if refused := await self.converse(connection, packets, lambda: self.refusals(connection, count)):
            raise Wrong("refused", f"{refused} of {count} updates that add {self.sizes.growth} bytes")
        lock = create(f"/{self.name}/lock-", 10, wire.EPHEMERAL | wire.SEQUENTIAL)
        if error := (await connection.call(request(lock)))[0]:
            raise Wrong("refused", f"a lock after the updates: error {error}")

    async def misbehave(self):
        await self.each(self.client)


CROWDS = {"tree-loaders": TreeLoaders, "listers": Listers, "pausing-watchers": PausingWatchers,
          "mass-update": MassUpdate}
