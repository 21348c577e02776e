"""Holders of locks under test, and a judge who sees whether two of them hold at once."""
import collections
import contextlib
import fcntl
import os
import pathlib
import struct
import subprocess
import tempfile
import threading
import time

from harness.paths import TOP
from harness import javaclient
from harness.zkserver import WAIT_S, eventually

STEPS = r"step 1 with fence (\d+)\nstep 2 with fence \1\nstep 3 with fence \1\n"  # what the examples of locks print

# A command that says whether it is alone, and holds on until standard input ends.
JUDGED = ("/usr/bin/python3", "-c", """if True:
    import fcntl, sys
    f, kind, places = open(sys.argv[1], "r+"), int(sys.argv[2]), int(sys.argv[3])
    def takes(place):
        try:
            fcntl.lockf(f, kind | fcntl.LOCK_NB, 1, place)
            return True
        except OSError:
            return False
    print("alone" if any(map(takes, range(places))) else "together", flush=True)
    sys.stdin.read()
""")


def record_lock(file, kind, command=fcntl.F_OFD_SETLK, place=0, length=0):
    """A lock on so many bytes of the file, or the whole, which belongs to this open file and not to the process."""
    fcntl.fcntl(file, command, struct.pack("hhqqi4x", kind, os.SEEK_SET, place, length, 0))


class Judge:
    """A file. Each holder takes a record lock on a byte of it, without waiting: that works between threads, processes and Java programs."""

    def __init__(self, places=1):
        """places: so many may hold at once."""
        self.places = places
        self.file = tempfile.NamedTemporaryFile(prefix="quoll-judge-")  # pylint: disable=consider-using-with
        self.path = self.file.name

    def command(self, shared=False):
        return [*JUDGED, self.path, str(fcntl.LOCK_SH if shared else fcntl.LOCK_EX), str(self.places)]

    @contextlib.contextmanager
    def alone(self, shared=False):
        """Raises BlockingIOError when somebody else holds on."""
        def takes(f, place):
            with contextlib.suppress(BlockingIOError):
                record_lock(f, fcntl.F_RDLCK if shared else fcntl.F_WRLCK, place=place, length=1)
                return True
            return False

        with open(self.path, "r+b") as f:
            if not any(takes(f, place) for place in range(self.places)):
                raise BlockingIOError
            yield


class QuollLock:
    """`quoll lock`, or another verb, at a server. Ends with the test's patience, not with the test: use close()."""

    def __init__(self, build_dir, zk, *args, verb="lock", **options):
        pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "stderr": subprocess.PIPE}
        self.process = subprocess.Popen([build_dir / "quoll", verb, *args], text=True, env={**os.environ, "QUOLL_ZK": zk}, **{**pipes, **options})

    def line(self):
        return self.process.stdout.readline().rstrip("\n")

    def held(self):
        """Without a command: it has the lock now."""
        line = self.line()
        assert line.startswith("held "), line + self.process.stderr.read()
        return self

    def end(self):
        """Ends its standard input. The exit status."""
        self.process.stdin.close()
        return self.wait()

    def wait(self):
        return self.process.wait(WAIT_S)

    def close(self):
        self.process.kill()
        self.process.wait()
        for f in (self.process.stdin, self.process.stdout, self.process.stderr):
            with contextlib.suppress(OSError, AttributeError):
                f.close()


class Contest:
    """Contenders for one lock, each a thread that takes it again and again."""

    def __init__(self, places=1):
        self.judge = Judge(places)
        self.turns = collections.Counter()
        self.overlaps, self.problems, self.threads = [], [], []
        self.over = threading.Event()

    def add(self, name, hold, shared=False):
        """hold(turn): calls turn while it has the lock."""
        def turn(work=lambda: time.sleep(0.005)):
            try:
                with self.judge.alone(shared):
                    work()
            except BlockingIOError:
                self.overlaps.append(name)
            self.turns[name] += 1

        def run():
            try:
                while not self.over.is_set():
                    hold(turn)
            except Exception as e:  # pylint: disable=broad-except
                self.problems.append((name, e))

        self.turns[name] = 0
        self.threads.append(threading.Thread(target=run, daemon=True))
        self.threads[-1].start()

    def add_quoll(self, name, build_dir, zk, *args):
        def hold(turn):
            lock = QuollLock(build_dir, zk, *args)
            try:
                lock.held()
                turn()
                assert lock.end() == 0, lock.process.stderr.read()
            finally:
                lock.close()

        self.add(name, hold, shared="-s" in args)

    def until(self, rounds):
        """Everybody had so many turns."""
        eventually(lambda: self.problems or min(self.turns.values()) >= rounds, what=lambda: f"{rounds} turns for everybody: {self.turns}")
        assert not self.problems, self.problems

    def finish(self):
        self.over.set()
        for t in self.threads:
            t.join(WAIT_S)
            assert not t.is_alive(), f"a contender hangs: {self.turns}"
        assert not self.problems, self.problems


def curators_locks(folder):
    """Compiles LockHolders.java into the folder; the command that runs it."""
    return javaclient.command(TOP / "tests" / "drivers" / "java" / "LockHolders.java", folder, javaclient.CURATOR_JARS)


class Curator:
    """LockHolders.java: its locks are part of contests of the same names."""

    def __init__(self, java, zk, contests, longest_ms=0, errors=subprocess.STDOUT):
        self.folder = tempfile.TemporaryDirectory(prefix="quoll-judges-")  # pylint: disable=consider-using-with
        for kind, contest in contests.items():
            pathlib.Path(self.folder.name, kind).symlink_to(contest.judge.path)
            contest.turns["curator"] = 0
        self.process = subprocess.Popen([*java, zk, "/curator", self.folder.name, str(longest_ms)], text=True,
                                        stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=errors)
        self.reader = threading.Thread(target=self.read, args=(contests,), daemon=True)
        self.reader.start()

    def read(self, contests):
        for line in self.process.stdout:
            kind, _, overlap = line.strip().partition(" ")
            if kind not in contests:
                next(iter(contests.values())).problems.append(line)
                continue
            contests[kind].turns["curator"] += 1
            if overlap:
                contests[kind].overlaps.append("curator")

    def close(self):
        self.process.stdin.close()
        self.process.wait(WAIT_S)
        self.reader.join()
        self.folder.cleanup()
