"""Servers and commands whose file operations go to one trace, together with what their clients were promised."""
import contextlib
import fcntl
import json
import os
import random
import shutil
import subprocess
import time

import power.disk
import power.states
from harness import rawtree, rawzk, zkjute
from harness.link import OPEN
from harness.machine import obeying_permissions
from harness.paths import preloadable
from harness.quollsrv import QuollServer
from harness.reconfens import Written, line_of
from harness.zkserver import WAIT_S, free_port

# The scenarios rely on a leader that stays, and on no session's expiry being logged, also on a busy machine.
SETTINGS = {"tickTime": 500, "initLimit": 40, "syncLimit": 20, "preAllocSize": 16, "snapCount": 20,
            "autopurge.purgeInterval": 1, "reconfigEnabled": "false", "quoll.netThreads": 1,
            "quoll.leaderTimeoutMs": 8000, "maxSessionTimeout": 60000}
# Root would ignore that a file is read-only.
UNPRIVILEGED = obeying_permissions()


class Finding(Exception):
    """The program has broken a promise."""


class ServerExits(Finding):
    def __init__(self, machine):
        super().__init__(f"a server exits: {machine.name}: {machine.log_tail(1)}")


def value_of(number):
    return random.Random(number).randbytes(9000 if number % 23 == 0 else 1500 if number % 5 == 0 else 40)


def write_request(number):
    """One transaction, whose three parts must stay together."""
    steps = [(zkjute.CREATE, zkjute.create(f"/w/{number}", value_of(number), OPEN, 0)),
             *((zkjute.SET_DATA, zkjute.set_data(path, str(number), -1)) for path in ("/w", "/"))]
    return zkjute.request(number, zkjute.MULTI, zkjute.multi(steps))


def read_image(path):
    return {child.name: read_image(child) for child in path.iterdir()} if path.is_dir() else path.read_bytes()


def write_image(path, image):
    shutil.rmtree(path, ignore_errors=True)
    path.mkdir()
    for name, content in image.items():
        if isinstance(content, dict):
            write_image(path / name, content)
        else:
            (path / name).write_bytes(content)


def scan(path):
    """The argument of a mount event."""
    content = {child.name: scan(child) for child in path.iterdir()} if path.is_dir() else path.read_bytes()
    status = path.stat()
    return f"{status.st_dev}:{status.st_ino}", content


class Machine(Written, QuollServer):
    """A server with a disk of its own, `datadir`, which also has its configuration."""

    def __init__(self, lab, myid, port):
        self.name, self.lab = f"s{myid}", lab
        QuollServer.__init__(self, lab.build_dir, lab.folder / self.name, port)
        self.log_path, self.data = lab.folder / f"{self.name}.out", self.datadir / "data"

    def command(self):
        return [str(self.lab.program), "server", str(self.config)], self.lab.environment


class Lab:
    def __init__(self, build_dir, program, folder, rng, patience_s=WAIT_S):
        self.build_dir, self.program, self.folder = build_dir, program, folder
        self.rng, self.patience_s = rng, patience_s
        self.machines, self.ports, self.lines, self.number = {}, {}, {}, 0
        self.trace_path, self.trap_path = folder / "trace", folder / "trap"
        self.trace = open(self.trace_path, "ab", buffering=0)
        self.environment = {**os.environ, "LD_PRELOAD": preloadable(build_dir / "tests/drivers/file_recorder.so"),
                            "FILE_RECORDER_TRACE": str(self.trace_path), "FILE_RECORDER_TRAP": str(self.trap_path)}

    def close(self):
        self.kill(*self.running())
        self.trace.close()

    # ---- the trace ----

    @contextlib.contextmanager
    def locked(self):
        """Meanwhile, no program is between a file operation and its event."""
        fcntl.flock(self.trace, fcntl.LOCK_EX)
        try:
            yield
        finally:
            fcntl.flock(self.trace, fcntl.LOCK_UN)

    def promise(self, **promises):
        """From now on, every power failure must leave these true. power_recovery.Promises has the keys."""
        self.trace.write(power.disk.encode("promise", data=json.dumps(promises).encode()))

    def phase(self, name):
        """Power failures come only after the first phase has begun. Each phase gets its share of them."""
        self.promise(phase=name)

    def mount(self, myid, image=None):
        """Takes the files of a stopped server as durable, after replacing them with an image."""
        machine = self.machines[myid]
        if image is not None:
            write_image(machine.datadir, image)
        self.trace.write(power.disk.encode("mount", machine.name, data=repr(scan(machine.datadir)).encode()))

    def replay(self):
        """Returns the events so far and their Disk, which must equal the real files."""
        with self.locked():
            events = power.disk.decode(self.trace_path.read_bytes())
            real = {machine.name: read_image(machine.datadir) for machine in self.machines.values()}
        disk = power.disk.Disk(events)
        if differing := set(power.disk.files_of(real)) ^ set(power.disk.files_of(disk.visible())):
            raise power.disk.NotModelled("file operation not modelled: the trace does not explain "
                                         f"{', '.join(sorted({path for path, _ in differing}))}; see file_recorder.c")
        return events, disk

    def power_on(self, state):
        """Begins a new trace on what a power failure has left."""
        self.trace.truncate(0)
        for myid, machine in self.machines.items():
            machine.log_path.write_bytes(b"")
            self.mount(myid, state.images[machine.name])
        for promises in state.promises:
            self.promise(**{key: value for key, value in promises.items() if key != "phase"})

    def undurable(self, myid):
        return power.states.undurable(self.replay()[1], self.machines[myid].name)

    def expect_durable(self, myid, who, chosen):
        if changes := [text for position, text in self.undurable(myid).items() if chosen(position)]:
            raise Finding(f"changes are left unsynced: {who}: {', '.join(changes)}")

    @contextlib.contextmanager
    def making_durable(self, myid, who):
        """Whatever is unsynced on this machine at the start of the block must be durable at its end."""
        before = self.undurable(myid)
        yield
        self.expect_durable(myid, who, lambda position: position in before)

    # ---- servers and commands ----

    def add(self, myids, members=(), two_disks=False, settings=None):
        """Configures servers with empty data directories; without members, as standalone servers."""
        for myid in {*myids, *members} - set(self.ports):
            self.ports[myid] = free_port()
            self.lines[myid] = line_of(self.ports[myid])
        for myid in myids:
            machine = self.machines[myid] = Machine(self, myid, self.ports[myid])
            own = ({f"server.{member}": self.lines[member] for member in members}
                   or {"clientPort": machine.port, "clientPortAddress": machine.host})
            if two_disks:
                (machine.datadir / "log").mkdir(exist_ok=True)
                own["dataLogDir"] = machine.datadir / "log"
            machine.setup(myid, {**SETTINGS, **own, **(settings or {})})
            self.mount(myid)

    def running(self):
        return [myid for myid, machine in self.machines.items() if machine.process]

    def start(self, *myids):
        for myid in myids:
            self.machines[myid].start(wait=False)

    def stop(self, *myids):
        for myid in myids:
            self.machines[myid].stop()

    def kill(self, *myids):
        with self.locked():
            for myid in myids:
                self.machines[myid].kill9()

    def pause(self, *myids):
        with self.locked():
            for myid in myids:
                self.machines[myid].pause()

    @contextlib.contextmanager
    def dying(self, myid, pattern, how="kill"):
        """The server's next sync of a path that matches kills it, or fails. The block ends when it has exited."""
        machine = self.machines[myid]
        with self.locked():
            self.trap_path.write_text(f"{how} {machine.datadir}/{pattern}")
        yield
        try:
            machine.process.wait(self.patience_s)
        except subprocess.TimeoutExpired:
            raise Finding(f"a sync is missing: server {myid} has not synced {pattern}") from None
        machine.kill9()
        if self.trap_path.exists():
            raise ServerExits(machine)

    def quoll(self, *words, check=True):
        done = subprocess.run([*UNPRIVILEGED, self.program, *map(str, words)], env=self.environment,
                              capture_output=True, text=True, timeout=WAIT_S, check=False)
        if check and done.returncode:
            raise Finding(f"a command fails: quoll {words[0]} {words[1]}: {done.stderr.strip()}")
        return done

    def command(self, myid, *words):
        """A command's success promises that its changes on this machine are durable."""
        before = self.undurable(myid)
        self.quoll(*words)
        self.expect_durable(myid, f"quoll {words[0]} {words[1]}", lambda position: position not in before)

    # ---- clients ----

    def until(self, action, what):
        """Repeats the action until it returns something true. No server may exit meanwhile."""
        deadline = time.monotonic() + self.patience_s
        while True:
            for machine in self.machines.values():
                if machine.process and machine.process.poll() is not None:
                    raise ServerExits(machine)
            with contextlib.suppress(OSError):
                if result := action():
                    return result
            if time.monotonic() > deadline:
                raise Finding(f"no progress without an operator: waited {self.patience_s} s for {what}")
            time.sleep(0.02)

    def connect(self, myid, **session):
        return self.until(lambda: rawzk.RawClient(self.ports[myid], timeout_ms=60000, **session), f"server {myid}")

    def with_client(self, myid, action, **session):
        """Repeats action(client) on new connections until one lasts."""
        def attempt():
            with contextlib.closing(self.connect(myid, **session)) as client:
                return [action(client)]

        return self.until(attempt, f"responses of server {myid}")[0]

    def leader(self):
        return self.until(lambda: next((n for n in self.running() if self.machines[n].mode() == "leader"), None),
                          "a leader")

    def send_writes(self, client, count):
        """Returns their numbers."""
        numbers = range(self.number + 1, self.number + 1 + count)
        self.number += count
        client.send(b"".join(map(write_request, numbers)))
        return list(numbers)

    def await_write(self, client):
        number, zxid, error, body = client.reply()
        if error or zkjute.decode(zkjute.MULTI, body)[0][0] != zkjute.CREATE:
            raise Finding(f"a write is refused: error {error}, {body.hex()}")
        self.promise(acknowledged=[number], zxid=zxid)
        return zxid

    def write(self, myid, count):
        """Writes in batches of varying size until so many are acknowledged. Returns the last zxid."""
        zxids = []

        def write_the_rest(client):
            client.call(rawzk.create(1, "/w"))
            while len(zxids) < count:
                for _ in self.send_writes(client, min(count - len(zxids), self.rng.choice((1, 1, 3, 8)))):
                    zxids.append(self.await_write(client))

        self.with_client(myid, write_the_rest)
        return zxids[-1]

    def read(self, myid, **session):
        """The server's tree after a sync: {path: (data, stat)}, with the membership's text."""
        def read_all(client):
            client.call(zkjute.request(1, zkjute.SYNC, zkjute.string("/")))
            config = client.call(rawzk.with_watch(1, rawzk.GET, "/zookeeper/config"))[3]
            return {**rawtree.read_tree(client), "/zookeeper/config": (rawtree.read_buffer(config, 0)[0], ())}

        return self.with_client(myid, read_all, **session)

    def settle(self):
        """Once every running server has served, any majority must be enough to serve again."""
        for myid in self.running():
            self.connect(myid).close()
        self.promise(majority=True)
