"""The clients of run.py on kazoo, on Apache's C library and with rare pings. ComparedClients.java has Curator's.

Input lines:   ROOT/NAME LIBRARY TIMEOUT_S lock|plain STYLE PHASE_S HOSTS   starts a client, which tries HOSTS in order
               begin TIME                                                   each sends a request at TIME + PHASE_S
               leave                                                        closes all clients
Output lines:  ROOT/NAME TIME connected|disconnected|expired|sent|answered|failed
               ROOT/NAME TIME seen NUMBER
Times are seconds of CLOCK_MONOTONIC. Exits at the end of its input.

A client with a lock creates the ephemeral znode ROOT/NAME once in each session. Every client reads the number in
ROOT/events after each connection, and replaces an expired session. The request after `begin` aligns its pings with
those of its twin on the other ensemble. The styles:

  idle     only pings
  watcher  watches ROOT/events, and reads it after each event
  writer   writes ROOT a second after its last write has ended, while it is connected
  rare     watches each ROOT/events/NUMBER from the start, and sends only a ping after two thirds of its timeout
"""
import contextlib
import itertools
import logging
import math
import os
import pathlib
import sys
import threading
import time
import types

from kazoo.client import KazooClient
from kazoo.protocol import connection as kazoo_connection
from kazoo.protocol.states import EventType, KazooState
from kazoo.retry import KazooRetry

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))
import chaos  # noqa: F401 (it puts the harness on the path)
import wire
from harness import apache_c, link, zkjute

EVENTS = 60  # the numbers are 1 to EVENTS
RETRY_S = 0.1  # after an attempt to connect


class Client:
    """A library implements start, lock, read, write and close, and calls changed, seen and written."""

    def __init__(self, name, timeout_s, lock, style, phase_s, hosts):
        self.root, self.name, self.style, self.hosts = os.path.dirname(name), name, style, hosts
        self.timeout_s, self.locks, self.phase_s = int(timeout_s), lock == "lock", float(phase_s)
        self.events = f"{self.root}/events"
        self.new_session = True
        self.connected, self.ended, self.closing = False, threading.Semaphore(0), threading.Event()

    def report(self, what):
        os.write(1, f"{self.name} {time.monotonic()} {what}\n".encode())

    def changed(self, state):
        if self.closing.is_set():
            return
        self.connected = state == "connected"
        self.report(state)
        self.new_session |= state == "expired"
        if self.connected:
            if self.locks and self.new_session:
                self.lock()
            self.new_session = False
            self.read()

    def seen(self, number):
        self.report(f"seen {int(number)}")

    def written(self, succeeded):
        self.report("answered" if succeeded else "failed")
        self.ended.release()

    def work(self, start):
        """A fixed schedule would turn a response that is milliseconds later into a write that is a second later."""
        pause_s = start + self.phase_s - time.monotonic()
        while not self.closing.wait(pause_s):
            if self.style != "writer":
                self.read()
                return
            if self.connected:
                self.report("sent")
                self.write()
                self.ended.acquire()
            pause_s = 1


class Kazoo(Client):
    STATES = {KazooState.CONNECTED: "connected", KazooState.SUSPENDED: "disconnected", KazooState.LOST: "expired"}

    def start(self):
        # By default, kazoo doubles its pause without limit, which would magnify chance differences.
        retry = KazooRetry(max_tries=-1, delay=RETRY_S, backoff=1, max_jitter=0)
        self.zk = KazooClient(self.hosts, self.timeout_s, randomize_hosts=False, connection_retry=retry)
        self.zk.add_listener(lambda state: self.changed(self.STATES[state]))
        self.zk.start_async()

    def lock(self):
        self.zk.create_async(self.name, ephemeral=True)

    def read(self):
        result = self.zk.get_async(self.events, self.notified if self.style == "watcher" else None)
        result.rawlink(lambda _: result.successful() and self.seen(result.value[0]))

    def notified(self, event):
        if event.type == EventType.CHANGED:
            self.read()

    def write(self):
        self.zk.set_async(self.root, b"").rawlink(lambda result: self.written(result.successful()))

    def close(self):
        self.zk.stop()
        self.zk.close()


class ApacheC(Client):
    def start(self):
        """An expired handle is left open, because another thread may be using it."""
        self.started = threading.Event()
        self.zk = apache_c.Handle(self.hosts, self.timeout_s * 1000, self.notified)
        self.started.set()

    def notified(self, kind, state):
        self.started.wait()
        if self.closing.is_set():
            return
        if kind == apache_c.CHANGED_EVENT:
            self.read()
        elif kind == apache_c.SESSION_EVENT and state == apache_c.EXPIRED:
            self.changed("expired")
            self.start()
        elif kind == apache_c.SESSION_EVENT:
            self.changed("connected" if state == apache_c.CONNECTED else "disconnected")

    def lock(self):
        self.zk.create(self.name, apache_c.EPHEMERAL, lambda *_: None)

    def read(self):
        self.zk.get(self.events, self.style == "watcher", lambda error, data: error or self.seen(data))

    def write(self):
        self.zk.set(self.root, b"", lambda error, _: self.written(not error))

    def close(self):
        self.zk.close()


class RareSession(wire.Session):
    """Keeps time like rust-zookeeper and tokio-zookeeper."""
    PING_AFTER, GIVE_UP_AFTER = 2 / 3, 1


class Rare(Client):
    """One thread owns the session."""

    def start(self):
        self.session, self.due = RareSession(self.name, self.timeout_s, self), math.inf
        self.thread = threading.Thread(target=self.run, daemon=True)
        self.thread.start()

    def append(self, record):
        """As the session's history."""
        if record["f"] == "expiry":
            self.changed("expired")
        elif record["f"] == "event":
            self.seen(record["k"].rpartition("/")[2])

    def run(self):
        places = [address.split(":") for address in self.hosts.split(",")]
        for host, port in itertools.cycle(places):
            with contextlib.suppress(wire.Disconnected):
                server = types.SimpleNamespace(myid=host, host=host, port=int(port))
                self.session.connect(server, self.timeout_s / len(places))
                self.changed("connected")
                self.listen()
            if self.connected:
                self.changed("disconnected")
            if self.closing.wait(RETRY_S):
                self.session.close()
                return

    def listen(self):
        while not self.closing.is_set():
            if time.monotonic() >= self.due:
                self.due = math.inf
                self.read()
            self.session.poll()

    def lock(self):
        self.session.submit(zkjute.CREATE, zkjute.create(self.name, b"", link.OPEN, apache_c.EPHEMERAL), "create")

    def read(self):
        for path in {f"{self.events}/{number}" for number in range(1, EVENTS + 1)} - self.session.watches:
            self.session.submit(zkjute.GET_DATA, zkjute.path_flag(path, True), "get", k=path, watch=True)
        self.session.submit(zkjute.GET_DATA, zkjute.path_flag(self.events, False), "get",
                            lambda values: self.seen(values[0]) or {})

    def work(self, start):
        self.due = start + self.phase_s

    def close(self):
        self.thread.join()


LIBRARIES = {"kazoo": Kazoo, "c": ApacheC, "raw": Rare}


def main():
    logging.getLogger("kazoo").setLevel(logging.CRITICAL)
    # kazoo shortens its read timeout by up to 0.8 s at random, so only one of two twins might outlast a pause.
    kazoo_connection.random = types.SimpleNamespace(randint=min)
    clients = []
    for name, *words in map(str.split, sys.stdin):
        if name == "begin":
            for client in clients:
                threading.Thread(target=client.work, args=(float(words[0]),), daemon=True).start()
        elif name == "leave":
            for client in clients:
                client.closing.set()
                threading.Thread(target=client.close, daemon=True).start()
            clients.clear()
        else:
            clients.append(LIBRARIES[words[0]](name, *words[1:]))
            clients[-1].start()
    os._exit(0)  # the threads of the C library would call into a finalized interpreter


if __name__ == "__main__":
    main()
