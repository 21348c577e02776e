"""A directory that is laid out like Apache's tarball, with Quoll's zkServer.sh in it."""
import contextlib
import os
import pathlib
import shutil
import signal
import subprocess
from collections.abc import Iterator

from harness.paths import TOP
from harness.zkserver import WAIT_S, free_port

SCRIPTS = TOP / "deploy/zookeeper"
PROGRAMS = ("bash", "mkdir", "readlink", "rm", "sleep", "tail", "wc")  # all that the scripts may require
Result = subprocess.CompletedProcess[str]


def every_script(shell: str, port: int) -> str:
    """Commands for an installation's directory that run each script of the archive by `shell`, which may be empty.

    zkCli.sh must log in as the environment file says. Kafka's stop script needs a PID namespace."""
    module = "org.apache.zookeeper.server.auth.DigestLoginModule required"
    return f"""(set -e
        echo 'Server {{ {module} user_ann="a"; }}; Client {{ {module} username="ann" password="a"; }};' >jaas
        echo {{SERVER,CLIENT}}_JVMFLAGS=-Djava.security.auth.login.config=jaas >conf/zookeeper-env.sh
        echo authProvider.1=org.apache.zookeeper.server.auth.SASLAuthenticationProvider >>conf/zoo.cfg
        for command in version print-cmd restart status; do {shell} bin/zkServer.sh $command; done
        {shell} bin/zkCli.sh -server 127.0.0.1:{port} create /private 'two words' sasl:ann:r
        [[ $(echo get /private | {shell} bin/zkCli.sh --config conf -server 127.0.0.1:{port}) == *'two words'* ]]
        {shell} bin/zkCleanup.sh -n 3
        (cd bin && PATH=.:$PATH {shell} zkServer.sh stop)
        {shell} bin/zookeeper-server-start.sh -daemon conf/zoo.cfg
        {shell} bin/zookeeper-server-stop.sh)"""


class Installation:
    """PATH has quoll and PROGRAMS only. Leaving the context kills the servers that still run."""

    def __init__(self, build_dir: pathlib.Path, home: pathlib.Path) -> None:
        self.home, self.port = home, free_port()
        self.script, self.config, self.data = home / "bin/zkServer.sh", home / "conf/zoo.cfg", home / "data"
        self.pid_file = self.data / "zookeeper_server.pid"
        for name in "bin", "conf", "path":
            (home / name).mkdir(parents=True)
        (home / "path/quoll").symlink_to(build_dir / "quoll")
        for name in PROGRAMS:
            (home / "path" / name).symlink_to(str(shutil.which(name)))
        self.script.symlink_to(SCRIPTS / "zkServer.sh")
        self.env = {"PATH": str(home / "path"), "USER": "zk", "HOSTNAME": "host", "INSTALLATION": str(home)}
        self.configure(f"clientPort={self.port}", "clientPortAddress=127.0.0.1")

    def configure(self, *lines: str) -> None:
        self.config.write_text("\n".join([f"dataDir={self.data}", "admin.enableServer=false", *lines, ""]))

    def run(self, *arguments: object, **env: object) -> Result:
        return subprocess.run([str(self.script), *map(str, arguments)], cwd=self.home, text=True, capture_output=True,
                              env=self.env | {k: str(v) for k, v in env.items()}, timeout=2 * WAIT_S, check=False)

    def do(self, *arguments: object, **env: object) -> str:
        """The standard output of a command that must succeed."""
        result = self.run(*arguments, **env)
        assert result.returncode == 0, result.stdout + result.stderr
        return result.stdout

    def pid(self) -> int:
        return int(self.pid_file.read_text())

    def processes(self) -> Iterator[int]:
        """The running processes that were started with this installation's environment."""
        for path in pathlib.Path("/proc").glob("[0-9]*/environ"):
            with contextlib.suppress(OSError):
                if f"INSTALLATION={self.home}".encode() in path.read_bytes().split(b"\0"):
                    yield int(path.parent.name)

    def __enter__(self) -> "Installation":
        return self

    def __exit__(self, *_: object) -> None:
        for pid in self.processes():
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, signal.SIGKILL)
