"""Ensembles whose members have a disk, a wall clock and a stderr that a test can break while they run."""
import contextlib
import ctypes
import mmap
import os
import select
import subprocess
import threading

from harness.paths import TOP, preloadable
from harness.reconfens import SUPER, ApacheWritten, Changing, QuollWritten
from harness.zkserver import free_port, running

ACCESSES = ("sync", "write", "read", "open", "rename", "list")  # enum access of drivers/faulty_host.c
HANG = -1


class Control(ctypes.Structure):
    """struct control of drivers/faulty_host.c."""
    _fields_ = [(name, ctypes.c_int) for name in ("accesses", "delay_ms", "error", "clock_step_s", "hits")]


class LogPipe:
    """The pipe to a log collector, which appends to a file. It outlives the restarts of its server."""

    def __init__(self, path):
        self.reader, self.writer = os.pipe()
        self.collecting = threading.Lock()
        self.thread = threading.Thread(target=self.collect, args=(open(path, "ab", buffering=0),), daemon=True)
        self.thread.start()

    def collect(self, log):
        readable = select.poll()
        readable.register(self.reader, select.POLLIN)
        with log:
            while readable.poll():
                with self.collecting:
                    chunk = os.read(self.reader, 1 << 16)
                if not chunk:
                    return
                log.write(chunk.replace(b"\0", b""))

    @contextlib.contextmanager
    def full(self):
        """The collector hangs, and not one more byte fits."""
        with self.collecting:
            # Opened again, because O_NONBLOCK on a duplicate would apply to the server too.
            with open(os.open(f"/proc/self/fd/{self.writer}", os.O_WRONLY | os.O_NONBLOCK), "wb", 0) as filler:
                while filler.write(bytes(select.PIPE_BUF)) or filler.write(b"\0"):
                    pass
            yield

    def close(self):
        os.close(self.writer)
        self.thread.join()
        os.close(self.reader)


class Faulty:
    """Mixin for a server. equip() must be called before its first start."""

    def equip(self, library, prefix):
        """library: faulty_host.so. prefix: words before the server's command."""
        assert library.exists(), f"{library} is missing: build the target 'drivers'"
        control = self.datadir / "faults"
        control.write_bytes(bytes(ctypes.sizeof(Control)))
        with open(control, "r+b") as file:
            self.control = Control.from_buffer(mmap.mmap(file.fileno(), 0))
        self.prefix, self.stderr = prefix, LogPipe(self.log_path)
        self.preload = {"LD_PRELOAD": preloadable(library), "ASAN_OPTIONS": "verify_asan_link_order=0",
                        "FAULTY_HOST_CONTROL": str(control), "FAULTY_HOST_DIR": str(self.datadir.resolve())}

    def start(self, wait=True):
        assert self.process is None, "already running"
        args, env = self.command()
        self.process = subprocess.Popen([*self.prefix, *args], env={**(env or os.environ), **self.preload},
                                        stdin=subprocess.DEVNULL, stdout=self.stderr.writer, stderr=self.stderr.writer)
        running.add(self)
        if wait:
            self.wait_ready()
        return self

    @contextlib.contextmanager
    def disk(self, accesses=ACCESSES, delay_ms=0, error=0):
        """These accesses to the server's files take delay_ms, or HANG, and then fail with error unless it is 0."""
        self.control.delay_ms, self.control.error = delay_ms, error
        self.control.accesses = sum(1 << ACCESSES.index(access) for access in accesses)
        try:
            yield
        finally:
            self.control.accesses = 0

    def close(self):
        self.kill9()
        self.stderr.close()
        super().close()


class FaultyQuoll(Faulty, QuollWritten):
    pass


class FaultyApache(Faulty, ApacheWritten):
    pass


class FaultyEnsemble(Changing):
    """kinds: a letter per server, in capitals for an observer. q: build_dir's Quoll; r: release_dir's; a: Apache.

    net: a network with address(id) and enter(id), in which every server has the usual ports. Default: loopback.
    """

    ports_lock = threading.Lock()  # free_port is not thread-safe

    def __init__(self, build_dir, kinds, props, release_dir=None, net=None):
        super().__init__(build_dir, "", {"standaloneEnabled": "false", **props})
        places = {}
        for myid, kind in enumerate(kinds, 1):
            host = net.address(myid) if net else "127.0.0.1"
            quorum, election, client, http = (2888, 3888, 2181, 8080) if net else self.free_ports(4)
            role = "observer" if kind.isupper() else "participant"
            self.lines[myid] = f"{host}:{quorum}:{election}:{role};{host}:{client}"
            places[myid] = host, client, http
        settings = {**{f"server.{myid}": line for myid, line in self.lines.items()}, **self.props}
        for myid, kind in enumerate(kinds.lower(), 1):
            host, client, http = places[myid]
            if kind == "a":
                server = FaultyApache(None, myid, settings, client)
            else:
                server = FaultyQuoll(release_dir if kind == "r" else build_dir, myid, settings, client)
                server.args += ["--http-listen", f"{host}:{http}"]
            server.kind, server.host, server.http_port = kind, host, http
            server.equip(self.library(build_dir), net.enter(myid) if net else [])
            self.servers.append(server)

    @staticmethod
    def library(build_dir):
        """A release is built without test drivers; it gets the library of this source tree."""
        own, ours = (folder / "tests/drivers/faulty_host.so" for folder in (build_dir, TOP / "build"))
        return own if own.exists() else ours

    @classmethod
    def free_ports(cls, count):
        with cls.ports_lock:
            return [free_port() for _ in range(count)]

    def administer(self, *args, hosts=None):
        """Starts `quoll ensemble ARGS` as the superuser, and returns its process."""
        return subprocess.Popen([self.build_dir / "quoll", "ensemble", "--zk", hosts or self.hosts, *map(str, args)],
                                env={**os.environ, "QUOLL_AUTH": f"digest:{SUPER}"}, stdin=subprocess.DEVNULL,
                                stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
