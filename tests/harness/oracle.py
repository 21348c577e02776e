"""One JVM that says what Java and Apache ZooKeeper make of key stores and JAAS files (SecurityOracle.java)."""
import contextlib
import pathlib
import subprocess
from collections.abc import Callable, Iterator

from harness import apache, javaclient
from harness.paths import TOP
from harness.skipping import skip_loudly

Oracle = Callable[..., str | None]


@contextlib.contextmanager
def running_oracle(folder: pathlib.Path) -> Iterator[Oracle]:
    """A function that runs one command in `folder`, and returns its result, or None if Java raised an exception."""
    if missing := javaclient.missing():
        skip_loudly(missing)
    jars = (*javaclient.JARS, *(jar.stem for jar in apache.NETTY))
    command = javaclient.command(TOP / "tests" / "drivers" / "java" / "SecurityOracle.java", folder, jars)
    with subprocess.Popen(command, cwd=folder, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as jvm:
        def ask(*words: object) -> str | None:
            assert jvm.stdin and jvm.stdout
            print(*words, sep="\t", file=jvm.stdin, flush=True)
            status, result = jvm.stdout.readline().rstrip("\n").split(" ", 1)
            print("Java:", *words, "->", status, result)
            return result if status == "ok" else None

        try:
            yield ask
        finally:
            jvm.kill()
