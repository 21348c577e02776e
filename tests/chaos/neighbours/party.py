"""A group of clients in a process of its own, and how neighbours/run.py steers it."""
import asyncio
import dataclasses
import gc
import multiprocessing
import os
import signal
import time

from neighbours.verdict import Observations
from neighbours.wire import Stalls


class Party:
    """Its process says "ready", "peaked" and "done", and is told "start" and "stop" in between."""

    NICE = 0

    def __init__(self, draw, route):
        self.draw, self.route, self.seen = draw, route, Observations()
        self.pipe = self.stalls = None
        self.started, self.stopped = asyncio.Event(), asyncio.Event()

    def enter(self):
        """Changes the process before it opens a connection."""

    async def prepare(self):
        """Opens the connections."""

    async def run(self):
        """Returns after `stopped` is set, with nothing in flight."""
        raise NotImplementedError

    def peaked(self):
        """Says that the run may end, as far as this party is concerned."""
        self.pipe.send(("peaked", time.monotonic()))

    async def pause(self, seconds):
        """Returns False once the party is stopped."""
        if not self.stopped.is_set():
            await asyncio.sleep(seconds)
        return not self.stopped.is_set()

    async def main(self):
        self.stalls = Stalls()
        orders = {"start": self.started, "stop": self.stopped}

        def obey():
            try:
                orders[self.pipe.recv()].set()
            except (EOFError, ConnectionError):
                os._exit(1)

        asyncio.get_running_loop().add_reader(self.pipe.fileno(), obey)
        await self.prepare()
        self.pipe.send(("ready", None))
        began = time.monotonic()
        await self.run()
        self.peaked()
        self.seen.stall_s = self.stalls.longest(began + 0.1)
        self.pipe.send(("done", self.seen))
        await asyncio.Event().wait()  # connections that were left open stay so until the process is killed


class Failed(Exception):
    """The test itself did not work."""


@dataclasses.dataclass
class Process:
    """The parent's view of a party."""

    name: str
    party: Party

    def __enter__(self):
        self.said = {}
        self.pipe, self.party.pipe = multiprocessing.Pipe()
        self.process = multiprocessing.get_context("fork").Process(target=self.serve, daemon=True)
        self.process.start()
        self.party.pipe.close()
        return self

    def __exit__(self, *exception):
        self.process.kill()
        self.process.join()
        self.pipe.close()

    def serve(self):
        self.pipe.close()
        signal.signal(signal.SIGINT, signal.SIG_IGN)
        gc.disable()  # its pauses would look like a client that does not read
        os.nice(self.party.NICE)
        self.party.enter()
        asyncio.run(self.party.main())

    def tell(self, order):
        self.pipe.send(order)

    def says(self, word, deadline):
        """Whether it has said so by then."""
        while word not in self.said and self.pipe.poll(max(0, deadline - time.monotonic())):
            try:
                self.said.setdefault(*self.pipe.recv())
            except (EOFError, ConnectionError):
                raise Failed(f"the process of {self.name} has exited") from None
        return word in self.said
