"""scripts/run-kubernetes, used as its own output tells a new user to."""
import json
import os
import pathlib
import re
import shutil
import signal
import socket
import subprocess

import pytest

from etcd_hosts import need_kubernetes
from harness.paths import TOP
from harness.processes import children_of, lives
from harness.zkserver import WAIT_S, eventually, free_port

SCRIPT = TOP / "scripts/run-kubernetes"
PORTS = ("ZK_PORT", "ETCD_PORT", "KUBE_PORT", "DNS_PORT")


class User:
    """Runs the script on free ports. The data directory has a space in its name."""

    def __init__(self, build_dir, directory):
        self.dir, self.data, self.output = directory, directory / "my data", directory / "output"
        self.env = {**os.environ, "BUILD": str(build_dir), "KUBE_DATA": str(self.data),
                    **{name: str(free_port()) for name in PORTS}}
        self.process = None

    def launch(self, **env):
        need_kubernetes()
        with open(self.output, "wb") as output:
            self.process = subprocess.Popen([SCRIPT], cwd=self.dir, env=self.env | env, stdout=output, stderr=output,
                                            start_new_session=True)

    def start(self, **env):
        """Returns the printed commands."""
        self.launch(**env)
        eventually(lambda: "Ctrl-C" in self.output.read_text() or self.process.poll() is not None, 5 * WAIT_S)
        assert self.process.poll() is None, self.output.read_text()
        return re.findall(r"^    (\S.*)", self.output.read_text(), re.M)

    def shell(self, command):
        done = subprocess.run(command, shell=True, cwd=self.dir, capture_output=True, text=True, timeout=WAIT_S)
        assert done.returncode == 0, done.stderr
        return done.stdout

    def pids(self):
        return children_of(self.process.pid) + [int(path.read_text()) for path in self.data.glob("*.pid")]

    def stop(self, number=signal.SIGINT):
        """Signals the process group, as a terminal does. Nothing may stay behind."""
        pids = self.pids()
        os.killpg(self.process.pid, number)
        assert self.process.wait(WAIT_S) == 0
        assert not [pid for pid in pids if lives(pid)]
        assert "Traceback" not in self.output.read_text()

    def refusal(self, status, **env):
        done = subprocess.run([SCRIPT], cwd=self.dir, env=self.env | env, capture_output=True, text=True,
                              timeout=WAIT_S)
        assert done.returncode == status and not done.stdout and "Traceback" not in done.stderr, done
        return done.stderr


@pytest.fixture
def user(build_dir, tmp_path):
    user = User(build_dir, tmp_path)
    yield user
    if user.process and user.process.poll() is None:
        user.stop()


def listening_addresses(pids):
    lines = subprocess.check_output(["ss", "-Hlntup"], text=True).splitlines()
    return {line.split()[4] for line in lines if any(f"pid={pid}," in line for pid in pids)}


def test_the_printed_commands_work_and_a_second_run_keeps_the_data(user):
    create, get, dig = user.start(QUOLL_REGISTRY_ROOT="not a path")  # a setting for another installation
    assert user.shell(create) == "service/hello created\n"
    service = json.loads(user.shell(get))
    assert service["metadata"]["name"] == "hello"
    address = service["spec"]["clusterIP"] + "\n"
    eventually(lambda: user.shell(dig) == address, what="the Service in DNS")

    assert listening_addresses(user.pids()) == {f"127.0.0.1:{user.env[name]}" for name in PORTS}
    assert user.data.stat().st_mode & 0o077 == 0
    assert "is in use by another run" in user.refusal(3)
    user.stop()

    create, get, dig = user.start(KUBE_PORT=str(free_port()))
    assert json.loads(user.shell(get)) == service
    assert user.shell(dig) == address
    user.shell(create.replace("hello", "second"))
    eventually(lambda: user.shell(dig.replace("hello", "second")), what="a new Service in DNS")
    user.stop(signal.SIGHUP)


def test_ctrl_c_during_the_start_stops_everything(user):
    user.launch()
    eventually(lambda: (user.data / "apiserver.pid").read_text(), what="a starting API server")
    user.stop()


def test_a_crashed_process_is_named_and_the_others_stop(user):
    user.start()
    pids = user.pids()
    adapter, = (pid for pid in pids if b"\0--etcd-listen\0" in pathlib.Path(f"/proc/{pid}/cmdline").read_bytes())
    os.kill(adapter, signal.SIGKILL)
    assert user.process.wait(WAIT_S) == 1
    assert re.search(r"the etcd process has exited.*my data/etcd\.log", user.output.read_text())
    assert not [pid for pid in pids if lives(pid)]


@pytest.mark.parametrize("name, kind", [*((name, socket.SOCK_STREAM) for name in PORTS),
                                        ("DNS_PORT", socket.SOCK_DGRAM)])
def test_a_taken_port_is_named_with_its_variable(user, name, kind):
    with socket.socket(type=kind) as taken:
        taken.bind(("127.0.0.1", int(user.env[name])))
        message = user.refusal(3)
    assert f"127.0.0.1:{user.env[name]}: Address already in use" in message and f"{name}=PORT" in message


def test_invalid_settings_are_named(user):
    for text in ("http", "0", "65536", "-1"):
        assert f"invalid DNS_PORT '{text}'" in user.refusal(2, DNS_PORT=text)
    assert "ZK_PORT and DNS_PORT are both" in user.refusal(2, DNS_PORT=user.env["ZK_PORT"])
    assert "is not built" in user.refusal(3, BUILD=str(user.dir))
    user.data.touch()
    assert "Set KUBE_DATA" in user.refusal(3)


def test_a_missing_download_is_explained(user):
    programs = user.dir / "bin"
    programs.mkdir()
    for name in ("dig", "openssl"):
        (programs / name).symlink_to(shutil.which(name))
    env = {"PATH": str(programs), "QUOLL_KUBE_CACHE": str(user.dir / "cache")}
    assert "micromamba is missing" in user.refusal(3, **env)

    (programs / "micromamba").write_text("#!/bin/sh\necho no network >&2\nexit 1\n")
    (programs / "micromamba").chmod(0o755)
    assert re.search("no network\n.*cannot download Kubernetes into ./cache", user.refusal(3, **env))
