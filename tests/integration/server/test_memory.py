"""A server whose data grows without end: it says no in time, lives, and serves everybody who does not want more.

The bound is the server's own promise: what the kernel has seen it use at most (VmHWM) stays below quoll.memoryInMb.
"""
import resource
import select
import subprocess

import pytest
from harness.clients import assert_equal_trees, close, connect
from kazoo.exceptions import SystemZookeeperError

from harness import zkjute as j
from harness.quollens import Ensemble, Said, assert_digests_agree
from harness.quollproc import quoll
from harness.quollsrv import QuollServer
from harness.link import OPEN, Link
from harness.goodclient import MB, GoodClient, call, reply, session
from harness.zkserver import eventually

MEMORY_MB = 192
CLIENTS_MB = MEMORY_MB // 8 + (MEMORY_MB - 32) * 3 // 5  # of a server with little data
TREE_KB = (MEMORY_MB - 32) * 1024 * 3 // 5  # of a server alone; two fifths in an ensemble
SIZE = 20000
WINDOW = 100  # requests under way
FULL = -1


def figure(server, name):
    return int(server.mntr()[f"zk_{name}"])


def fill(server, prefix):
    """Creates until a whole window was refused. Returns the paths that were made."""
    link, made, sent, refused = session(server), [], 0, 0
    while refused < WINDOW:
        while sent < len(made) + refused + WINDOW:
            link.send(j.request(sent, j.CREATE, j.create(f"{prefix}{sent}", b"x" * SIZE, OPEN, 0)))
            sent += 1
        xid, _, err, _ = reply(link)
        assert err in (0, FULL)
        if err:
            refused += 1
        else:
            made.append(f"{prefix}{xid}")
    link.hang_up()
    return made


def assert_below(server, mb=MEMORY_MB):
    if "asan" not in str(server.program) and "tsan" not in str(server.program):  # whose own memory is much more
        assert server.rss_kb("VmHWM") < mb << 10, f"{server.rss_kb('VmHWM')} kB at most"


def test_a_full_server_refuses_growth_and_nothing_else(build_dir):
    args = ["--http-listen", "off", "--set", f"quoll.memoryInMb={MEMORY_MB}", "--set", "preAllocSize=1024"]
    with QuollServer(build_dir, args=args) as server:
        good = GoodClient(server)
        made = fill(server, "/junk")
        assert TREE_KB * 0.9 < figure(server, "tree_memory_bytes") / 1024 < TREE_KB
        assert abs(figure(server, "tree_memory_limit_bytes") / 1024 - TREE_KB) < 1
        assert figure(server, "memory_refused_count") >= WINDOW

        kazoo = connect(server.address)
        with pytest.raises(SystemZookeeperError):
            kazoo.create("/more", b"x" * SIZE)
        with pytest.raises(SystemZookeeperError):
            kazoo.set("/good", b"x" * SIZE)
        assert kazoo.create("/lock", b"mine", ephemeral=True) == "/lock"
        kazoo.set(made[0], b"")
        for path in made[:50]:
            kazoo.delete(path)
        assert kazoo.create("/more", b"x" * SIZE) == "/more"
        close(kazoo)

        log = server.log_path.read_text()
        assert log.index("data size is near its limit") < log.index("data size limit reached"), log
        good.finish()
        assert_below(server)
        server.stop()
        server.start()  # what fitted fits again
        assert figure(server, "tree_memory_bytes") > TREE_KB << 9
        assert_below(server)


def test_a_full_server_grants_locks(build_dir):
    args = ["--http-listen", "off", "--set", "quoll.memoryInMb=64", "--set", "preAllocSize=1024"]
    with QuollServer(build_dir, args=args) as server:
        fill(server, "/junk")
        leaker = connect(server.address)
        with pytest.raises(SystemZookeeperError):
            while True:
                leaker.create("/leak-", b"x" * 1000, ephemeral=True, sequence=True)

        def lock(path):
            command = [server.program, "lock", "--zk", server.address, "--nonblock", path, "--", "true"]
            return subprocess.run(command, capture_output=True, text=True, timeout=30)

        assert lock("/locks/job").returncode == 0
        kazoo = connect(server.address)
        assert kazoo.Lock("/kazoo/job").acquire(timeout=10)
        eventually(lambda: "from 127.0.0.1, such as /junk" in server.log_path.read_text(), what=server.log_tail)
        close(kazoo)
        close(leaker)


@pytest.mark.parametrize("room", ["returns", "stays_full"])
def test_a_refused_try_lock_says_why_and_does_not_count_as_held(build_dir, room):
    args = ["--http-listen", "off", "--set", "quoll.memoryInMb=64", "--set", "preAllocSize=1024"]
    with QuollServer(build_dir, args=args) as server:
        junk = fill(server, "/junk")
        path = "/" + "long" * 5000  # more than a session's share
        command = [server.program, "lock", "--zk", server.address, "-n", "-E", "0", path, "--", "echo", "ran"]
        with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True) as lock:
            assert "cannot take the lock yet" in lock.stderr.readline()
            if room == "returns":
                kazoo = connect(server.address)
                for deletion in [kazoo.delete_async(znode) for znode in junk[:50]]:  # the lock retries for only 10 s
                    deletion.get()
                close(kazoo)
            out, err = lock.communicate(timeout=30)
        assert (lock.returncode, out) == ((0, "ran\n") if room == "returns" else (125, "")), err[-200:]
        assert "cannot take the lock yet" not in err and "lock is held" not in err


def test_a_full_ensemble_has_one_opinion(build_dir):
    """The leader decides, so all have the same; also the next leader, and whoever gets a snapshot beside its old tree."""
    props = {"quoll.memoryInMb": MEMORY_MB, "preAllocSize": 1024, "forceSnapshotSync": "true"}
    with Ensemble(build_dir, "qqq", props) as e:
        leader, follower = e.leader(), e.followers()[0]
        made = fill(follower, "/junk")
        assert len(made) > TREE_KB * 2 // 3 * 1024 // SIZE * 0.8
        follower.stop()
        follower.start()
        leader.kill9()
        e.leader()
        kazoo = connect(follower.address)
        with pytest.raises(SystemZookeeperError):
            kazoo.create("/more", b"x" * SIZE * 20)
        for path in made[:50]:
            kazoo.delete(path)
        assert kazoo.create("/more", b"x" * SIZE) == "/more"
        close(kazoo)
        leader.start()
        assert_equal_trees(e)
        assert_digests_agree(e.servers)
        for s in e.servers:
            assert_below(s)


# ---- what clients make it hold ----


def leave_unread(server, link):
    """As much as the server makes for who reads nothing."""
    link.send(b"".join(j.request(n, j.GET_DATA, j.path_flag("/big", 0)) for n in range(20)))


def read_a_little(server, link):
    leave_unread(server, link)
    if select.select([link.socket], [], [], 0.005)[0]:  # else its request waits
        link.receive(1)


def send_half(server, link):
    link.send(j.request(1, j.SET_DATA, j.set_data("/big", b"x" * MB, -1))[:50000])


def watch_long_paths(server, link):
    for n in range(10):
        link.send(j.request(n, j.EXISTS, j.path_flag(f"/{id(link)}-{n}" + "long" * 50000, 1)))


@pytest.fixture(scope="module")
def small(build_dir):
    args = ["--http-listen", "off", "--set", f"quoll.memoryInMb={MEMORY_MB}", "--set", "preAllocSize=1024", "--set", "maxClientCnxns=0",
            "--set", "maxSessionTimeout=600000"]
    with QuollServer(build_dir, args=args) as server:
        link = session(server)
        assert call(link, j.CREATE, j.create("/big", b"x" * MB, OPEN, 0))[2] == 0
        link.hang_up()
        yield server


SLOW_COPIES = pytest.mark.no_tsan("with the sanitizer, 500 large responses delay the good client beyond its bound")


@pytest.mark.parametrize("attack, count", (pytest.param(leave_unread, 500, marks=SLOW_COPIES),
                                           pytest.param(read_a_little, 500, marks=SLOW_COPIES),
                                           (send_half, 150), (watch_long_paths, 75)))
def test_a_crowd_of_bad_clients_stays_within_the_memory(small, attack, count):
    """Readers and senders wait for themselves. Watches cannot wait."""
    said, closed = Said(small), figure(small, "slow_clients_closed")
    good = GoodClient(small)
    crowd = [session(small) for _ in range(count)]
    try:
        for link in crowd:
            attack(small, link)
        if attack is watch_long_paths:
            eventually(lambda: figure(small, "slow_clients_closed") >= closed + 5, what=said.tail)
            eventually(lambda: "client memory limit reached" in said.text(), what=said.tail)
        else:
            eventually(lambda: figure(small, "client_memory_bytes") > CLIENTS_MB // 8 * MB)
        assert figure(small, "client_memory_bytes") < (CLIENTS_MB + 20) * MB
        good.finish()
    finally:  # later tests use the same server
        good.done.set()
        for link in crowd:
            link.socket.close()
    assert_below(small)


def patient_session(server):
    """For one of many that wait for their turn."""
    link = Link(server.port)
    link.send(j.connect(600000))
    link.frame()
    return link


def test_those_who_ask_for_much_wait(build_dir, small):
    """Four hundred clients write without waiting for answers: 40 MB of requests. What does not fit stays in their sockets, and none is closed."""
    closed = figure(small, "slow_clients_closed")
    made = quoll(build_dir, "bench", "--zk", small.address, "--mix", "set=1", "-c", 400, "-i", 100, "--value-size", 1000, "-n", 60000, "--warm-up", 0,
                 "--session-timeout", 60000, "-o", "json")
    assert figure(small, "slow_clients_closed") == closed, made.stdout
    assert_below(small)


def test_everybody_hears_of_everything_at_once(small):
    """A change of 40 KB that eight hundred clients watch, and a node of that size that all read at the same moment, are more than clients may make it
    hold. But they do read, and none is closed."""
    closed, size, count = figure(small, "slow_clients_closed"), 40000, 800
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (min(hard, max(soft, 4096)), hard))
    good = GoodClient(small)
    crowd = [patient_session(small) for _ in range(count)]
    writer, path = session(small), "/herd/" + "x" * size  # where the good client changes nothing: nobody could keep up with all its events
    assert call(writer, j.CREATE, j.create("/herd", b"", OPEN, 0))[2] == 0
    for link in crowd:
        assert call(link, j.ADD_WATCH, j.path_version("/herd", 1))[2] == 0
    assert call(writer, j.CREATE, j.create(path, b"x" * size, OPEN, 0))[2] == 0
    for link in crowd:
        while path.encode() not in reply(link)[3]:
            pass
    small.pause()  # so that their requests come together
    for link in crowd:
        link.send(j.request(7, j.GET_DATA, j.path_flag(path, 0)))
    small.resume()
    for link in crowd:
        while (got := reply(link))[0] == -1:
            pass
        assert got[0] == 7 and len(got[3]) > size
        link.socket.close()
    writer.socket.close()
    good.finish()
    assert figure(small, "slow_clients_closed") == closed
    assert_below(small)
