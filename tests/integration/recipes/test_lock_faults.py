"""quoll lock when connections break, servers end or are cut off from each other, and when it cannot look after its command."""
import contextlib
import os
import pathlib
import signal
import struct
import time
import uuid

import pytest

from harness.clients import close, connect
from harness.either import either_server, server_of_each_kind
from harness.gate import Gate
from harness.locking import Judge, QuollLock
from harness.quollens import Ensemble, expect_empty
from harness.quollproc import quoll
from harness.rawzk import GET, end_session
from harness.skipping import need_apache
from harness.processes import children_of, group_lives, lives, state_of
from harness.zkserver import WAIT_S, eventually

PATH = "/locks/it"
T = ("--session-timeout", "4s")
LONG = ("--session-timeout", "60s")  # so that no slow machine loses its session
# Says so when it is asked to end, and goes on, with a child that does the same.
DEAF = ("/bin/sh", "-c", "trap 'echo term' TERM; (trap '' TERM; exec sleep 1000) & echo started; while :; do wait; done")


@pytest.fixture(name="locks")
def fixture_locks(build_dir):
    """Starts `quoll lock PATH` at a server."""
    with contextlib.ExitStack() as stack:
        def start(zk, *args):
            p = QuollLock(build_dir, zk, PATH, *args)
            stack.callback(p.close)
            return p
        yield start


def nodes(zk):
    """Names of all nodes of contenders, with their sessions."""
    return {name: zk.get(f"{PATH}/{name}")[1].ephemeralOwner for name in zk.get_children(PATH)} if zk.exists(PATH) else {}


# ---- the connection ----


fixture_server = server_of_each_kind(tickTime=500, maxSessionTimeout=60000)


@pytest.fixture(name="gate")
def fixture_gate(server):
    g = Gate(server.port)
    yield g
    g.close()


def unanswered_create(locks, gate, zk, *args):
    """The nodes were made, and the contender does not know."""
    zk.ensure_path(PATH)
    gate.stop_before = b"-lock-"
    p = locks(gate.address, *args, "--", "cat")
    assert gate.stopped.wait(60)
    gate.back.clear()
    gate.forth.set()
    return p, eventually(lambda: nodes(zk), what="its nodes")


def test_18_create_without_answer(locks, gate, zk):
    p, made = unanswered_create(locks, gate, zk, *LONG)
    gate.drop()
    gate.open()
    p.process.stdin.write("runs\n")
    p.process.stdin.flush()
    assert p.line() == "runs"
    assert len(nodes(zk)) == 4 and set(nodes(zk).values()) == set(made.values())
    assert p.end() == 0
    assert nodes(zk) == {}


def test_19_the_session_ends_meanwhile(locks, gate, server, zk):
    """What the old session made is not taken for a lock."""
    p, made = unanswered_create(locks, gate, zk, *LONG)
    gate.shut()
    gate.drop()
    end_session(server, next(iter(made.values())))
    eventually(lambda: not nodes(zk), what="the end of the session")
    gate.open()
    p.process.stdin.write("runs\n")
    p.process.stdin.flush()
    assert p.line() == "runs"
    assert len(nodes(zk)) == 4 and not set(nodes(zk).values()) & set(made.values())
    assert p.end() == 0


def test_20_the_directory_vanishes(locks, gate, zk):
    """It is a container: the server removes it when it is empty."""
    zk.ensure_path(PATH)
    gate.stop_before = b"-lock-"
    p = locks(gate.address, *LONG, "--", "true")
    assert gate.stopped.wait(60)
    zk.delete(PATH)
    gate.open()
    assert p.wait() == 0, p.process.stderr.read()


def test_33_revoked_over_broken_connections(locks, gate, server):
    """Neither the first look at its own node is lost for good, nor the one after a change."""
    look = struct.pack(">ii", GET, len(f"{PATH}/_c_-lock-0000000000") + 36) + f"{PATH}/_c_".encode()
    gate.stop_before = look
    p = locks(gate.address, *LONG, "--", "sh", "-c", "trap 'exit 7' TERM; echo $QUOLL_LOCK_NODE; while :; do sleep 0.05; done")
    assert gate.stopped.wait(WAIT_S)
    gate.drop()
    gate.open()
    node = p.line()
    eventually(lambda: node in server.four_letter("wchp"), what="its watch")
    gate.stopped.clear()
    gate.stop_before = look
    revoke = locks(server.address, "--revoke")
    assert gate.stopped.wait(WAIT_S)
    gate.drop()
    gate.open()
    assert p.wait() == 7 and revoke.wait() == 0


def test_28_a_short_outage(server, locks, zk):
    """The server is killed and comes back: the command does not notice."""
    p = locks(server.address, *LONG, "--", "sh", "-c", "trap 'echo term' TERM; echo started; cat")
    assert p.line() == "started"
    server.kill9()
    server.start()
    eventually(lambda: nodes(zk), what="the server's answer")
    p.process.stdin.write("runs\n")
    p.process.stdin.flush()
    assert p.line() == "runs"
    assert p.end() == 0
    assert p.process.stdout.read() == ""


def test_28_a_silent_connection(server, locks):
    """Its server says nothing any more, and another one would: that is tried before the command has to end."""
    gates = [Gate(server.port) for _ in range(2)]
    try:
        p = locks(",".join(g.address for g in gates), "--session-timeout", "20s", "--", "sh", "-c", "trap 'echo term' TERM; echo started; cat")
        assert p.line() == "started"
        used, other = gates if gates[0].sockets else reversed(gates)
        used.shut()
        eventually(lambda: other.sockets, what="a connection to the other one")
        p.process.stdin.write("runs\n")
        p.process.stdin.flush()
        assert p.line() == "runs"
        assert p.end() == 0
        assert p.process.stdout.read() == ""
    finally:
        for g in gates:
            g.close()


# ---- the command has to end, whoever fails ----


@pytest.fixture(name="own_server")
def fixture_own_server(build_dir):
    with either_server(build_dir, "quoll", tickTime=500, maxSessionTimeout=60000) as s:
        yield s


def command_of(pid):
    """The first process of the command. Between it and quoll are the guard, and who stands by for the guard."""
    for _ in range(3):
        pid = children_of(pid)[0]
    return pid


def with_argument(text):
    """The processes that have it on their command lines."""
    found = []
    for file in pathlib.Path("/proc").glob("[0-9]*/cmdline"):
        with contextlib.suppress(OSError):
            if text.encode() in file.read_bytes():
                found.append(int(file.parent.name))
    return found


def test_28_29_a_long_outage(own_server, locks):
    """TERM, and since that does not help, KILL to the whole group."""
    p = locks(own_server.address, "--session-timeout", "10s", "--", *DEAF)
    assert p.line() == "started"
    group = command_of(p.process.pid)
    own_server.kill9()
    assert p.line() == "term"
    assert p.wait() == 123
    assert not group_lives(group)
    assert "not confirmed" in p.process.stderr.read()


def test_28_without_a_command(own_server, locks):
    p = locks(own_server.address, *T).held()
    own_server.kill9()
    assert p.wait() == 123
    assert "not confirmed" in p.process.stderr.read()


def test_28_nobody_answers_who_leaves(own_server, locks, build_dir):
    """Giving up does not wait for servers that are away."""
    holder = locks(own_server.address, *LONG).held()
    waits = locks(own_server.address, *LONG, "--", "true")
    zk = connect(own_server.address)
    eventually(lambda: len(nodes(zk)) == 8, what="both contenders")
    close(zk)
    own_server.kill9()
    for p in (holder, waits):
        p.process.send_signal(signal.SIGTERM)
    assert [holder.wait(), waits.wait()] == [128 + signal.SIGTERM] * 2


def test_28_the_guard_is_late(own_server, locks):
    """The lock is held, but when COMMAND could start, the time that the guard knows of is over. The next confirmation counts."""
    zk = connect(own_server.address)
    with zk.Lock(PATH):
        p = locks(own_server.address, *T, "--", "echo", "runs")
        eventually(lambda: len(nodes(zk)) == 5, what="its nodes")
        stands_by = children_of(p.process.pid)[0]
        guard = eventually(lambda: children_of(stands_by), what="the guard")[0]
        os.kill(guard, signal.SIGSTOP)
    eventually(lambda: "-lock-" in own_server.four_letter("wchp"), what="the holder, who watches its own node")
    time.sleep(2)  # 0.4 of the session's timeout is what the first confirmation allows
    os.kill(guard, signal.SIGCONT)
    assert p.line() == "runs", p.process.stderr.read()
    assert p.wait() == 0
    close(zk)


@pytest.mark.parametrize("fate", (signal.SIGKILL, signal.SIGSTOP))
def test_30_31_who_looks_after_it_cannot(own_server, locks, fate):
    """quoll is killed, or hangs. The guard ends the command before the next one begins."""
    judge = Judge()
    p = locks(own_server.address, *T, "--", "sh", "-c", 'trap "" TERM; "$@"; exit 1', "sh", *judge.command())
    assert p.line() == "alone"
    after = locks(own_server.address, *LONG, "--", *judge.command())
    p.process.send_signal(fate)
    assert after.line() == "alone"
    assert after.end() == 0
    if fate == signal.SIGSTOP:
        p.process.send_signal(signal.SIGCONT)
        assert p.wait() == 123


@pytest.mark.parametrize("victims", ("the guard", "all that 'pkill -9 -f' finds"))
def test_30_who_looks_after_it_is_killed(own_server, locks, victims):
    """What the command has started ends too, also where it left the command's process group, as below timeout(1)."""
    name = str(uuid.uuid4())
    p = locks(own_server.address, *T, "--id", name, "--", "sh", "-c", "echo $PPID; timeout 1000 sh -c 'echo $$; exec sleep 1000'; :")
    guard, job = int(p.line()), int(p.line())
    try:
        for pid in [guard] if victims == "the guard" else with_argument(name):
            os.kill(pid, signal.SIGKILL)
        assert p.wait() == (137 if victims == "the guard" else -signal.SIGKILL)
        eventually(lambda: not lives(job), what="the end of the job")
    finally:
        with contextlib.suppress(ProcessLookupError):
            os.kill(job, signal.SIGKILL)


@pytest.fixture(name="frozen")
def fixture_frozen(locks):
    """Starts a command that can be stopped, at this address; and waits until it was."""
    def start(address, cut):
        p = locks(address, *T, "--on-doubt", "freeze", "--", "sh", "-c", "trap 'echo term' TERM; echo started; cat")
        assert p.line() == "started"
        group = command_of(p.process.pid)
        cut()
        eventually(lambda: state_of(group) == "T", what="the command to be stopped")
        p.process.stdin.write("runs\n")
        p.process.stdin.close()
        return p, group

    return start


def test_34_frozen_and_confirmed(own_server, frozen):
    """While all servers are away, no session ends, however long that is. The command notices nothing."""
    began = time.monotonic()
    p, group = frozen(own_server.address, own_server.kill9)
    eventually(lambda: time.monotonic() > began + 6, what="the end of the session, if somebody had counted")
    assert state_of(group) == "T"
    own_server.start()
    assert p.wait() == 0, p.process.stderr.read()
    assert p.process.stdout.read() == "runs\n"


def test_34_frozen_and_lost(own_server, frozen, locks):
    """Another one has the lock by now: the command never goes on."""
    gate = Gate(own_server.port)
    p, group = frozen(gate.address, gate.shut)
    after = locks(own_server.address, *LONG).held()
    assert state_of(group) == "T"
    gate.drop()
    gate.open()
    assert p.wait() == 123
    assert p.process.stdout.read() == ""
    assert after.end() == 0
    gate.close()


# ---- three servers ----


class Splittable(Ensemble):
    """Three servers. What the third and the others say to each other goes through gates. It leads at first."""

    def __init__(self, build_dir, kind):
        super().__init__(build_dir, kind * 3, {"tickTime": 500, "initLimit": 10})
        self.gates = []
        real = {i: self.quorum_ports(s) for i, s in enumerate(self.servers, 1)}
        to_third = self.through(real[3])
        for s in self.servers[:2]:
            s.props["server.3"] = to_third
        for i in (1, 2):
            self.servers[2].props[f"server.{i}"] = self.through(real[i])

    def through(self, ports):
        gates = [Gate(port) for port in ports]
        self.gates += gates
        return f"127.0.0.1:{gates[0].port}:{gates[1].port}:participant"

    def start(self):
        expect_empty(*self.servers)
        for s in self.servers[1:]:
            s.start(wait=False)
        self.wait_ready()
        assert self.leader() is self.third
        self.servers[0].start()
        return self

    @property
    def third(self):
        return self.servers[2]

    @property
    def majority(self):
        return ",".join(s.address for s in self.servers[:2])

    def third_follows(self):
        if self.third.mode() == "leader":
            self.third.stop()
            self.leader()
            self.third.start()

    def cut(self):
        for g in self.gates:
            g.shut()

    def heal(self):
        for g in self.gates:
            g.drop()
            g.open()
        self.wait_ready()

    def close(self):
        super().close()
        for g in self.gates:
            g.close()


@pytest.fixture(scope="module", params=("q", "a"), name="ensemble")
def fixture_ensemble(request, build_dir):
    if request.param == "a":
        need_apache()
    with Splittable(build_dir, request.param) as e:
        yield e


def cut_off(ensemble, locks):
    """The holder's server answers as before. Its command is gone before the next one begins."""
    judge = Judge()
    zk = connect(ensemble.majority, timeout=30)
    with zk.Lock(PATH):  # both wait behind it, since a holder who is not confirmed for a moment would have to stop
        holder = locks(ensemble.third.address, *T, "--", *judge.command())
        eventually(lambda: len(nodes(zk)) == 5, what="the next holder")
        after = locks(ensemble.majority, *LONG, "--", *judge.command())
        eventually(lambda: len(nodes(zk)) == 9, what="both contenders")
    assert holder.line() == "alone"
    ensemble.cut()
    assert after.line() == "alone"
    assert holder.wait() == 123
    assert after.end() == 0
    ensemble.heal()
    close(zk)


def test_26_leader_cut_off(ensemble, locks):
    assert ensemble.leader() is ensemble.third
    cut_off(ensemble, locks)


def test_25_follower_cut_off(ensemble, locks):
    ensemble.third_follows()
    cut_off(ensemble, locks)


def test_24_an_old_list(ensemble, locks):
    """A waiting contender sees at its server that it is the next, but its session has ended for the others."""
    ensemble.third_follows()
    judge = Judge()
    zk, there = connect(ensemble.majority, timeout=30), connect(ensemble.third.address, timeout=30)
    before = zk.Lock(PATH)
    before.acquire()
    p = locks(ensemble.third.address, *T, "--", *judge.command())
    mine = eventually(lambda: len(nodes(zk)) == 5 and nodes(zk), what="both contenders")
    p.process.send_signal(signal.SIGSTOP)
    before.release()
    eventually(lambda: len(nodes(there)) == 4, what="the news at the third server")
    ensemble.cut()
    p.process.send_signal(signal.SIGCONT)
    with zk.Lock(PATH), judge.alone():
        ensemble.heal()
        eventually(lambda: len(nodes(zk)) == 5 and not set(mine) & set(nodes(zk)), what="its new nodes")
    assert p.line() == "alone"
    assert p.end() == 0
    close(zk, there)


def test_27_leader_killed(ensemble, locks):
    """The command does not notice."""
    p = locks(ensemble.hosts, *LONG, "--", "sh", "-c", "trap 'echo term' TERM; echo started; cat")
    assert p.line() == "started"
    leader = ensemble.leader()
    leader.kill9()
    ensemble.leader()
    p.process.stdin.write("runs\n")
    p.process.stdin.flush()
    assert p.line() == "runs"
    assert p.end() == 0
    assert p.process.stdout.read() == ""
    leader.start()
