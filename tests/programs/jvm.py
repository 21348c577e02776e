"""The Java processes of a program under test."""
import contextlib
import json
import pathlib
import subprocess
import threading
import time

from harness import javaclient
from harness.quollens import Said
from harness.skipping import skip_loudly
from harness.zkserver import eventually, running
from trouble import Writer

START_S = 300
SOURCES = pathlib.Path(__file__).with_name("java")
WRITE_INTERVAL_S = 0.2


class Process:
    """One JVM. Its log continues over restarts."""

    def __init__(self, command, log_path):
        self.command, self.log_path = command, log_path
        self.process = self.since_start = None

    def start(self, **pipes):
        self.since_start = Said(self)
        with open(self.log_path, "ab") as log:
            streams = {"stdin": subprocess.DEVNULL, "stdout": log, "stderr": log, **pipes}
            self.process = subprocess.Popen(self.command, cwd=self.log_path.parent, text=True, **streams)
        running.add(self)
        return self

    def log_tail(self, lines=40):
        return "\n".join(line[:300] for line in [str(self.log_path), *self.since_start.text().splitlines()[-lines:]])

    def assert_running(self):
        assert self.process.poll() is None, self.log_tail()

    def await_log(self, text):
        eventually(lambda: text in self.since_start.text() or self.process.poll() is not None, START_S,
                   lambda: f"'{text}' in {self.log_tail()}")
        self.assert_running()

    def await_success(self):
        assert self.process.wait(START_S) == 0, self.log_tail()

    def stop(self):
        self.process.terminate()
        self.process.wait(START_S)

    def kill(self):
        self.process.kill()
        self.process.wait()


class Client:
    """A program that implements java/Commands.java. Threads take turns."""

    def __init__(self, jvm):
        self.jvm, self.lock = jvm, threading.Lock()

    def call(self, *words):
        with self.lock:
            print(*words, file=self.jvm.process.stdin, flush=True)
            status, _, result = self.jvm.process.stdout.readline().partition(" ")
        assert status == "ok", f"{words}: {result or self.jvm.log_tail()}"
        return json.loads(result)

    @contextlib.contextmanager
    def writing(self, write, read, name):
        """Repeats the command `write NAME N`. In the end, `read NAME` must return each acknowledged N once."""
        def insert(n):
            time.sleep(WRITE_INTERVAL_S)
            self.call(write, name, n)

        writer = Writer(insert)
        try:
            writer.progress(3)
            yield writer
            writer.progress(3)
        finally:
            writer.finish()
        writer.check(self.call(read, name))
        print(f"{write} {name}: {writer}")


class Java(contextlib.ExitStack):
    """Starts JVMs, and kills them on exit. The folder holds their logs, and is on their class path."""

    def __init__(self, folder, jars, logger, options=()):
        super().__init__()
        if missing := javaclient.missing(("slf4j-api", logger), "libslf4j-java"):
            skip_loudly(missing)
        self.folder = folder
        self.class_path = ":".join(map(str, [folder, javaclient.class_path(("slf4j-api", logger)), *jars]))
        self.command = ["java", "-Xms32m", "-Xmx256m", *javaclient.STARTS_SOON, "-Djava.net.preferIPv4Stack=true",
                        f"-Djava.io.tmpdir={folder}", *options, "-cp", self.class_path]

    def start(self, name, *arguments, **pipes):
        process = Process([*self.command, *arguments], self.folder / f"{name}.log").start(**pipes)
        self.callback(process.kill)
        return process

    def client(self, name, *arguments):
        subprocess.run(["javac", *(f"-J{flag}" for flag in javaclient.STARTS_SOON), "-proc:none", "-nowarn",
                        "-cp", self.class_path, "-sourcepath", SOURCES, "-d", self.folder, SOURCES / f"{name}.java"],
                       check=True, timeout=START_S)
        return Client(self.start(name, name, *arguments, stdin=subprocess.PIPE, stdout=subprocess.PIPE))
