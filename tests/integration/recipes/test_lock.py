"""quoll lock, on both engines: what becomes of the command, its exit status, and of the nodes."""
import os
import re
import select
import signal
import subprocess
import sys
import time

import pytest
from kazoo.security import make_acl

from harness import machine
from harness.either import server_of_each_kind
from harness.locking import QuollLock
from harness.quollproc import quoll
from harness.skipping import need
from harness.processes import LISTENER, Terminal
from harness.zkserver import WAIT_S, eventually

PATH = "/locks/it"


fixture_server = server_of_each_kind()


@pytest.fixture(name="lock")
def fixture_lock(build_dir, server):
    """Runs `quoll lock` to its end."""
    def run(*args, **kw):
        return quoll(build_dir, "lock", *args, **{"check": False, **kw, "env": {"QUOLL_ZK": server.address, **kw.get("env", {})}})

    return run


@pytest.fixture(name="holder")
def fixture_holder(build_dir, server, zk):
    """Starts `quoll lock` and waits until it holds the lock."""
    all_of_them = []

    def start(*args):
        p = subprocess.Popen([build_dir / "quoll", "lock", PATH, *args], env={**os.environ, "QUOLL_ZK": server.address}, text=True,
                             stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.PIPE)
        all_of_them.append(p)
        said = p.stdout.readline().split()
        assert said[:1] == ["held"], p.stderr.read()
        p.fence = int(said[1]) if said[1:] else None  # a command says no more
        return p

    yield start
    for p in all_of_them:
        p.terminate()  # if it is killed, its nodes stay until the end of the session
        p.wait(WAIT_S)
    eventually(lambda: not children(zk), what="an empty directory")


def children(zk):
    return zk.get_children(PATH) if zk.exists(PATH) else []


@pytest.mark.parametrize("command, status", (
    (("sh", "-c", "exit 7"), 7), (("sh", "-c", "kill -9 $$"), 137), (("/no/such",), 127), (("/tmp",), 126), (("true",), 0)))
def test_01_02_03_status(lock, zk, command, status):
    assert lock(PATH, "--", *command).returncode == status
    assert children(zk) == []


def test_04_arguments(lock):
    assert lock(PATH, "--", "printf", "%s|", "a b", "", "*").stdout == "a b||*|"


def test_22_environment(lock, build_dir):
    out = lock(PATH, "--id", "me", "--", "sh", "-c", f'env; "{build_dir}/quoll" get "$QUOLL_LOCK_NODE"').stdout
    env = dict(line.split("=", 1) for line in out.splitlines() if line.startswith("QUOLL_LOCK_"))
    assert env["QUOLL_LOCK_PATH"] == PATH and env["QUOLL_LOCK_ID"] == "me" and env["QUOLL_LOCK_MODE"] == "exclusive"
    assert int(env["QUOLL_LOCK_FENCE"]) > 0 and out.endswith("me")


def test_21_fence_grows(lock, zk):
    """Also when the directory was removed in between, and its numbers begin again."""
    fences = []
    lock(PATH, "--", "true")
    for _ in range(3):
        zk.delete(PATH)
        fence, node = lock(PATH, "--", "sh", "-c", "echo $QUOLL_LOCK_FENCE $QUOLL_LOCK_NODE").stdout.split()
        fences.append(int(fence))
        assert node.endswith("-lock-0000000000")
    assert fences == sorted(set(fences))


def test_23_writes_of_the_holder(lock, zk, build_dir):
    """Who has lost the lock cannot write, whatever he believes."""
    zk.ensure_path("/data")
    write = f'"{build_dir}/quoll" set /data "$0" --while "$QUOLL_LOCK_NODE"'
    assert lock(PATH, "--", "sh", "-c", write, "first").returncode == 0
    late = lock(PATH, "--", "sh", "-c", f'export QUOLL_LOCK_NODE="$QUOLL_LOCK_NODE-old"; {write}', "late")
    assert late.returncode == 1 and "-old of --while does not exist" in late.stderr
    assert zk.get("/data")[0] == b"first"
    zk.delete("/data")
    assert lock(PATH, "--", "sh", "-c", write, "second").returncode == 4
    assert quoll(build_dir, "set", "/data", "x", "--while", "", check=False).returncode == 2


def test_05_08_others_hold_it(lock, holder, zk):
    p = holder()
    nodes = {name: zk.get(f"{PATH}/{name}")[1] for name in children(zk)}
    numbers = sorted(int(name[-10:]) for name in nodes)
    assert len(nodes) == 4 and numbers == list(range(numbers[0], numbers[0] + 4)) and {s.czxid for s in nodes.values()} == {p.fence}
    assert lock("-n", PATH, "--", "echo", "ran").returncode == 122
    began = time.monotonic()
    assert lock("-w", "300ms", PATH, "--", "echo", "ran").returncode == 122
    assert time.monotonic() - began >= 0.3
    busy = lock("-n", "-E", "0", PATH, "--", "echo", "ran")
    assert (busy.returncode, busy.stdout, busy.stderr) == (0, "", "")
    assert set(children(zk)) == set(nodes)
    p.stdin.close()
    assert p.wait(WAIT_S) == 0
    assert lock("-n", PATH, "--", "echo", "ran").stdout == "ran\n"


def test_08_no_time_to_wait(lock, holder):
    """As flock(1) has it: a lock that nobody holds is taken."""
    assert lock("-w", "0", PATH, "--", "echo", "ran").stdout == "ran\n"
    holder()
    assert lock("-w", "0", PATH, "--", "echo", "ran").returncode == 122


def test_sharers(lock, holder):
    holder("-s")
    assert lock("-n", "-s", PATH, "--", "true").returncode == 0
    assert lock("-n", PATH, "--", "true").returncode == 122


@pytest.mark.parametrize("part", ("-lock-", "-latch-", "__WRIT__", "__lock__"))
def test_32_lost(holder, zk, part):
    """Somebody removes one of the nodes: the command is killed, since another one may begin."""
    p = holder("--", "sh", "-c", "trap '' TERM; echo held; while :; do sleep 0.1; done")
    zk.delete(f"{PATH}/{next(name for name in children(zk) if part in name)}")
    assert p.wait(WAIT_S) == 123
    assert "lost" in p.stderr.read()


def test_terminated(holder):
    """The command gets the signal, and its time."""
    p = holder("--", "sh", "-c", "trap 'sleep 0.3; exit 9' TERM; echo held; while :; do sleep 0.1; done")
    p.send_signal(signal.SIGTERM)
    assert p.wait(WAIT_S) == 9


def test_06_unreachable(build_dir):
    gone = quoll(build_dir, "lock", PATH, "--zk", "127.0.0.1:1", "--timeout", "300", "--", "true", check=False)
    assert gone.returncode == 124 and "127.0.0.1:1" in gone.stderr


@pytest.mark.parametrize("command", ("lock", "member", "config run", "config render -t /dev/null:/dev/null"))
def test_06_refused_login(server, build_dir, command):
    """Its status is no one that COMMAND could have."""
    args = () if "render" in command else (PATH,)
    refused = quoll(build_dir, *command.split(), *args, "--zk", server.address, "--auth", "nobody:x", "--", "true", check=False)
    assert refused.returncode == 125 and "--auth" in refused.stderr


@pytest.mark.parametrize("args, told", ((("-w", "10", PATH), "10s"), (("/",), "znode"), (("locks",), "/")))
def test_07_usage(build_dir, args, told):
    wrong = quoll(build_dir, "lock", *args, check=False)
    assert wrong.returncode == 2 and told in wrong.stderr


def test_15_one_is_woken(server, zk, holder, build_dir):
    """Each of those who wait watches the last node of the one before, and nothing else. The holder watches a node of his own.
    When he gives the lock back, the next one asks the server for something, and the others do not."""
    first = holder()
    waiting = [QuollLock(build_dir, server.address, PATH) for _ in range(20)]
    try:
        def watched():
            found = [line.split() for line in server.four_letter("wchp").splitlines() if line.strip()]
            return [line[0] for line in found if line[0].startswith("/")], [line[0] for line in found if line[0].startswith("0x")]

        def asked():
            """The last request of each session. Pings do not count."""
            return dict(re.findall(r"sid=(\w+),.*,lcxid=(\w+)", server.four_letter("cons")))

        def next_holder():
            """A contender says nothing before it holds the lock."""
            out = select.select([p.process.stdout for p in waiting if p.process.poll() is None], [], [], WAIT_S)[0]
            return next(p for p in waiting if p.process.stdout in out).held()

        eventually(lambda: len(watched()[1]) == 1 + len(waiting), what="a watch for each")
        paths = watched()[0]
        assert len(paths) == 1 + len(waiting) and sum("__lock__" in p for p in paths) == len(waiting)
        assert len(children(zk)) == 4 * (1 + len(waiting))
        first.stdin.close()
        second = next_holder()
        before = asked()
        assert len(before) >= len(waiting)
        assert second.end() == 0 and next_holder().end() == 0
        next_holder()
        # Connections that have just ended are listed for a moment, with their last request.
        eventually(lambda: sum(before.get(session, last) != last for session, last in asked().items()) == 1, what="one that asked")
    finally:
        for p in waiting:
            p.process.terminate()
        for p in waiting:
            p.wait()
            p.close()


def test_17_names_of_others(lock, zk):
    """Whoever has a number was there before us; others do not count."""
    names = [f"{PATH}/{name}" for name in ("abc", "x-1-0000000000", "_c_29125da2-0000-4000-8000-000000000000-lock-0000000001")]
    for name in names:
        zk.create(name, makepath=True)
    for name in names[1:]:
        assert lock("-n", PATH, "--", "true").returncode == 122
        zk.delete(name)
    assert lock("-n", PATH, "--", "true").returncode == 0
    zk.delete(names[0])


def test_no_right_to_make_it(lock, zk):
    zk.create("/closed", acl=[make_acl("world", "anyone", read=True)])
    refused = lock("/closed/lock", "--", "true")
    assert refused.returncode == 125 and "/closed/lock" in refused.stderr
    refused = lock("/closed/deep/lock", "--", "true")
    assert refused.returncode == 125 and "/closed/deep/lock" in refused.stderr


def test_35_terminated(holder, zk):
    """The lock is given back when the command has ended, not before."""
    p = holder("--", "sh", "-c", "trap 'echo term' TERM; trap 'exit 7' INT; echo held; while :; do sleep 0.05; done")
    p.send_signal(signal.SIGTERM)
    assert p.stdout.readline() == "term\n"
    assert len(children(zk)) == 4
    p.send_signal(signal.SIGINT)
    assert p.wait(WAIT_S) == 7
    assert children(zk) == []


@pytest.mark.parametrize("signals", (("TERM", "HUP"), ("HUP", "HUP"), ("HUP", "TERM")))
def test_35_hung_up(holder, signals):
    """A hang-up comes twice, or beside TERM, when a session ends. The command still has its time."""
    count = "n=0; trap 'n=$((n + 1)); echo TERM' TERM; trap 'n=$((n + 1)); echo HUP' HUP"
    p = holder("--", "sh", "-c", f"{count}; echo held; while [ $n -lt 2 ]; do sleep 0.05; done; exit 9")
    for name in signals:
        p.send_signal(getattr(signal, f"SIG{name}"))
        assert p.stdout.readline() == f"{name}\n"
    assert p.wait(WAIT_S) == 9


def test_36_terminal(server, build_dir):
    """The command reads what is typed, and ctrl-C reaches it once."""
    t = Terminal()
    p = QuollLock(build_dir, server.address, PATH, "--", sys.executable, "-c", LISTENER, **t.options(stderr=t.theirs))
    try:
        t.until("started")
        t.type("\x03")
        t.until("INT")
        t.type("one\n")
        assert "INT" not in t.until("read one")
        t.type("\x04")
        assert p.wait() == 0
    finally:
        p.close()
        os.close(t.ours)
        os.close(t.theirs)


def test_36_in_the_background(server, build_dir):
    """A job of a shell does not touch the terminal, which would stop it, and lose the lock."""
    t = Terminal()
    script = 'set -m; "$0" lock "$1" & read line; echo "read $line"; read line; kill $!; wait $!; echo "status $?"'
    shell = subprocess.Popen(["sh", "-c", script, build_dir / "quoll", PATH], env={**os.environ, "QUOLL_ZK": server.address}, **t.options(stderr=t.theirs))
    try:
        t.until("held")
        t.type("one\n")
        t.until("read one")
        t.type("two\n")
        t.until("status 143")
        assert os.get_blocking(t.theirs), "others read it, too"
    finally:
        shell.kill()
        shell.wait()
        os.close(t.ours)
        os.close(t.theirs)


def test_36_nohup(server, build_dir):
    """What a shell or nohup(1) has a job ignore ends neither quoll nor its command."""
    def ignore():
        for sig in (signal.SIGHUP, signal.SIGINT, signal.SIGQUIT):
            signal.signal(sig, signal.SIG_IGN)

    p = QuollLock(build_dir, server.address, PATH, "--", "sh", "-c", "trap 'exit 9' TERM; echo begun; while :; do sleep 0.05; done", preexec_fn=ignore)
    try:
        assert p.line() == "begun"
        for sig in (signal.SIGHUP, signal.SIGINT, signal.SIGQUIT, signal.SIGTERM):
            p.process.send_signal(sig)
        assert p.wait() == 9
    finally:
        p.close()


def test_37_as_process_1(server, build_dir):
    """In a container: what the command leaves behind is no zombie for long."""
    space = ("unshare", "--pid", "--fork", "--mount-proc", "--kill-child")
    need(machine.PID_NAMESPACES)
    script = "orphan=$(sh -c 'sleep 0.01 >/dev/null & echo $!'); while [ -e /proc/$orphan ]; do sleep 0.01; done; echo gone"
    done = subprocess.run([*space, build_dir / "quoll", "lock", PATH, "--", "sh", "-c", script], capture_output=True, text=True,
                          env={**os.environ, "QUOLL_ZK": server.address}, timeout=WAIT_S, check=False)
    assert (done.returncode, done.stdout) == (0, "gone\n"), done.stderr


def test_38_many_turns(server, zk, build_dir):
    """Nothing is left, at the server neither."""
    def descriptors():
        return int(server.mntr()["zk_open_file_descriptor_count"])

    before = descriptors()
    script = 'for i in $(seq 25); do "$0" lock "$1" -- true || exit 1; done'
    loops = [subprocess.Popen(["sh", "-c", script, build_dir / "quoll", PATH], env={**os.environ, "QUOLL_ZK": server.address}) for _ in range(4)]
    assert [p.wait(WAIT_S) for p in loops] == [0] * 4
    assert children(zk) == []
    eventually(lambda: descriptors() <= before + 2, what="as many open files as before")


@pytest.mark.parametrize("end", ("</dev/null", "<&-", "</etc/passwd"))
def test_39_no_input(server, build_dir, end):
    """It is held, and given back at once."""
    done = subprocess.run(["sh", "-c", f'"$0" lock {PATH} {end}', build_dir / "quoll"], env={**os.environ, "QUOLL_ZK": server.address},
                          capture_output=True, text=True, timeout=WAIT_S, check=False)
    assert done.returncode == 0 and done.stdout.startswith("held "), done
