"""quoll config watch and quoll config run: commands that follow a configuration."""
import json
import os
import signal
import socket
import subprocess

import pytest

from harness import clients
from harness.either import either_server
from harness.quollproc import quoll
from harness.rawzk import end_session
from harness.zkserver import WAIT_S, eventually

ROOT = "/config/orders"


class Follower:
    """`quoll config PART ...` in a directory of its own, and `quoll config put` beside it."""

    def __init__(self, build_dir, folder, server):
        self.build_dir, self.dir, self.server = build_dir, folder, server
        self.process = None

    def put(self, *args, root=ROOT):
        quoll(self.build_dir, "config", "put", root, *args, env={"QUOLL_ZK": self.server.address})

    def start(self, *args):
        with open(self.dir / "out", "ab") as out, open(self.dir / "err", "ab") as err:
            self.process = subprocess.Popen([self.build_dir / "quoll", "config", *args], cwd=self.dir, stdin=subprocess.DEVNULL, stdout=out,
                                            stderr=err, env={**os.environ, "QUOLL_ZK": self.server.address, "QUOLL_LOG_LEVEL": "debug"})
        if args[0] == "watch":
            eventually(lambda: f"watching {ROOT}" in self.read("err"), what=lambda: self.read("err"))

    def status(self, *releases, root=ROOT):
        """`quoll config status` lists programs with these releases and no others. Their names."""
        def rows():
            found = quoll(self.build_dir, "config", "status", root, env={"QUOLL_ZK": self.server.address}).stdout.splitlines()
            assert found[0].split() == ["RELEASE", "SINCE", "PROGRAM"]
            return sorted(tuple(row.split()[::2]) for row in found[1:])

        eventually(lambda: [release for release, _ in rows()] == list(releases), what=lambda: f"{releases}: {rows()}")
        return [name for _, name in rows()]

    def read(self, name="out"):
        path = self.dir / name
        return path.read_text() if path.exists() else ""

    def has(self, *lines, name="out"):
        eventually(lambda: self.read(name).splitlines() == list(lines), what=lambda: f"{lines}: {self.read(name)} {self.read('err')}")

    def end(self, sig=signal.SIGTERM):
        self.process.send_signal(sig)
        return self.wait()

    def wait(self):
        code = self.process.wait(WAIT_S)
        self.process = None
        return code


@pytest.fixture(name="follower")
def fixture_follower(build_dir, tmp_path, server, zk):
    for top in ("/config", "/quoll/config-log"):
        if zk.exists(top):
            zk.delete(top, recursive=True)
    f = Follower(build_dir, tmp_path, server)
    yield f
    if f.process:
        f.end()


# ---- watch ----


def test_watch_prints(follower):
    follower.put("a=1", "b/c=1")
    follower.start("watch", ROOT, "-o", "json")
    follower.put("a=2", "d=1", "--delete", "b/c")
    eventually(lambda: len(follower.read().splitlines()) == 3)
    lines = [json.loads(line) for line in follower.read().splitlines()]
    assert [(line["change"], line["key"], line.get("value")) for line in lines] == [("changed", "a", "2"), ("deleted", "b/c", None), ("created", "d", "1")]
    assert follower.end() == 0


def test_62_one_more_run(follower):
    """What changes while COMMAND runs causes one more run, which sees all of it."""
    follower.put("a=0")
    follower.start("watch", ROOT, "--", "sh", "-c", 'cat > state; echo $QUOLL_EVENT_KEYS $QUOLL_EVENT_RELEASE >> runs; until [ -e go ]; do sleep 0.1; done')
    follower.put("a=1")
    follower.has("a 2", name="runs")
    assert json.loads(follower.read("state")) == {"a": "1"}
    for i in range(10):
        follower.put(f"b/k{i}=1")
    (follower.dir / "go").touch()
    follower.has("a 2", " ".join(f"b/k{i}" for i in range(10)) + " 12", name="runs")
    eventually(lambda: json.loads(follower.read("state")) == {"a": "1", "b": {f"k{i}": "1" for i in range(10)}})
    assert follower.end() == 0


@pytest.mark.parametrize("kind", ("quoll", "apache"))
def test_63_server_restarts(follower, build_dir, kind):
    """No run without a change, and one for what changed later."""
    with either_server(build_dir, kind) as server:
        follower.server = server
        follower.put("a=1")
        follower.start("watch", ROOT, "--", "sh", "-c", "echo $QUOLL_EVENT_KEYS >> runs")
        server.stop()
        server.start()
        follower.put("b=1")
        follower.has("b", name="runs")
        assert follower.end() == 0


def test_64_input_is_not_read(follower):
    """Nor does a COMMAND that fails end the watch."""
    follower.start("watch", ROOT, "--", "sh", "-c", "echo run >> runs; exit 3")
    assert "waiting for missing znode" in follower.read("err")
    (follower.dir / "large").write_text("x" * 400_000)
    follower.put(f"a=@{follower.dir / 'large'}")
    follower.has("run", name="runs")
    eventually(lambda: "COMMAND failed with status 3" in follower.read("err"))
    follower.put("a=1")
    follower.has("run", "run", name="runs")
    assert follower.end() == 0


def test_watch_is_ended(follower):
    """With COMMAND, which may take its time."""
    follower.start("watch", ROOT, "--", "sh", "-c", "trap 'echo ended; exit 3' TERM; echo begun; while :; do sleep 0.1; done")
    follower.put("a=1")
    follower.has("begun")
    assert follower.end() == 0
    follower.has("begun", "ended")


# ---- run ----


def test_65_reserved_names(follower):
    follower.put("path=/evil", "ps4=x", "ld/preload=/evil.so", "quoll/zk=evil", "db/url=a b", "1st=x")
    follower.start("run", ROOT, "--", "env")
    assert follower.wait() == 0
    env = dict(line.split("=", 1) for line in follower.read().splitlines())
    assert env["DB_URL"] == "a b" and env["_1ST"] == "x"
    assert env["PATH"] == os.environ["PATH"] and "LD_PRELOAD" not in env and env["QUOLL_ZK"] == follower.server.address
    assert "reserved variables: LD_PRELOAD PATH PS4 QUOLL_ZK" in follower.read("err")


def test_restart(follower):
    """The later ROOT wins; a value that is gone is no variable any more; COMMAND's status is ours."""
    follower.put("a=common", "b=common", root="/config/common")
    follower.start("run", "/config/common", ROOT, "--", "sh", "-c", 'echo "$A,$B,${C-none}"; [ "$A" = end ] && exit 7; sleep 1000')
    eventually(lambda: "waiting for missing znode /config/orders" in follower.read("err"))
    follower.put("a=1", "c=1")
    follower.has("1,common,1")
    follower.put("a=2", "--delete", "c")
    follower.has("1,common,1", "2,common,none")
    follower.put("a_b=1", "a/b=1")
    eventually(lambda: "are both called A_B" in follower.read("err"))
    follower.put("a=end", "--delete", "a_b")
    assert follower.wait() == 7
    follower.has("1,common,1", "2,common,none", "end,common,none")


def test_signal(follower):
    # Not HUP: below nohup(1), a shell cannot catch it.
    follower.put("a=1")
    follower.start("run", "--on-change", "signal:USR1", ROOT, "--", "sh", "-c", "trap 'echo changed' USR1; trap 'exit 5' TERM; echo $A; while :; do sleep 0.1; done")
    follower.has("1")
    follower.put("a=2")
    follower.has("1", "changed")
    assert follower.end() == 5


def test_66_cache(follower, build_dir):
    """Without ZooKeeper, it begins with the last values, and follows once that is back."""
    cache, away = ("--cache", "cache.yaml"), ("--timeout", "300")
    command = ("--", "sh", "-c", 'echo "$A"; [ "$A" = 3 ] || sleep 1000')
    with either_server(build_dir, "quoll") as server:
        follower.server = server
        server.stop()
        follower.start("run", ROOT, *cache, *away, *command)
        assert follower.wait() == 124
        server.start()
        follower.put("a=1")
        follower.start("run", ROOT, *cache, *command)
        follower.has("1")
        follower.put("a=2")
        follower.has("1", "2")
        assert follower.end() == 128 + signal.SIGTERM
        assert (follower.dir / "cache.yaml").stat().st_mode & 0o777 == 0o600
        server.stop()
        follower.start("run", ROOT, *cache, *away, *command)
        follower.has("1", "2", "2")
        assert "cached values from cache.yaml, saved at 20" in follower.read("err")
        server.start()
        follower.put("a=3")
        assert follower.wait() == 0
        follower.has("1", "2", "2", "3")
        (follower.dir / "cache.yaml").write_text("{}\n")  # of a ROOT without values
        follower.start("run", ROOT, *cache, *command)
        assert follower.wait() == 0


def test_run_usage(follower, build_dir):
    for args in ((ROOT, "env"), ("--", "env"), (ROOT, "--on-change", "HUP", "--", "env")):
        assert quoll(build_dir, "config", "run", *args, check=False).returncode == 2
    follower.put("a=1")
    follower.start("run", ROOT, "--", "/no/such")
    assert follower.wait() == 127


# ---- status ----


@pytest.mark.parametrize("kind", ("quoll", "apache"))
def test_status(follower, build_dir, kind):
    """Which release a program has: not the last one while its COMMAND is not done with that. Also in its next session."""
    with either_server(build_dir, kind) as server:
        follower.server = server
        follower.put("a=1", root="/config")
        follower.put("a=1")
        follower.status()
        follower.start("watch", ROOT, "--", "sh", "-c", "until [ -e go ]; do sleep 0.1; done; ! grep -q bad")
        assert follower.status("1") == [f"{socket.gethostname()}:{follower.process.pid}"]
        follower.put("a=2")
        follower.status("1")
        (follower.dir / "go").touch()
        follower.status("2")
        follower.put("a=bad")
        eventually(lambda: "COMMAND failed with status 1" in follower.read("err"))
        follower.status("2")
        zk = clients.connect(server.address)
        session, = zk.get_children(f"/quoll/config-readers{ROOT}")
        end_session(server, int(session, 16))
        follower.put("a=4")
        follower.status("4")
        assert session not in zk.get_children(f"/quoll/config-readers{ROOT}")
        clients.close(zk)
        follower.status(root="/config")
        assert follower.end() == 0
        follower.status()


def test_status_of_run_and_render(follower):
    follower.put("a=1", root="/config/common")
    follower.put("a=1")
    follower.start("run", "/config/common", ROOT, "--", "sleep", "1000")
    follower.status("1", root="/config/common")
    follower.put("a=2")
    follower.status("2")
    follower.status("1", root="/config/common")
    assert follower.end() == 128 + signal.SIGTERM
    (follower.dir / "a.tmpl").write_text('{{ key "a" }}')
    follower.start("render", "-t", "a.tmpl:a", "--root", ROOT)
    follower.status("2")
    follower.put("--delete", "a")
    follower.put("b=4")
    eventually(lambda: "waiting for missing key" in follower.read("err"))
    follower.status("2")
    follower.put("a=5")
    follower.status("5")
