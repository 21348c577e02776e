"""A learner that falls behind stays connected while it fits the memory, says so, and recovers."""
import contextlib
import json
import select
import socket
import struct
import time

import pytest
from harness import rawzk
from harness.adminhttp import OPEN, fetch
from harness.quollens import Ensemble, QuollMember
from harness.quollproc import quoll
from harness.relayed import RelayedEnsemble
from harness.zkserver import eventually, free_port

MEMORY_MB = 128
BUDGET_MB = (MEMORY_MB - 32) * 0.6
OTHER_MB = 32 + MEMORY_MB / 16  # a server without data, and its recent transactions
SETTINGS = {"quoll.leaderTimeoutMs": 0, "syncLimit": 200, "initLimit": 200, "preAllocSize": 1024,
            "quoll.memoryInMb": MEMORY_MB}
HALF_MB = bytes(1 << 19)
PING = rawzk.request(-2, rawzk.PING)


def connect(server, lock=None):
    client = rawzk.RawClient(server.port, timeout_s=60, timeout_ms=60000)
    assert lock is None or client.call(rawzk.create(1, lock, flags=1))[2] == 0
    return client


def write_mb(writer, count):
    for _ in range(2 * count):
        assert writer.call(rawzk.set_data(1, "/", HALF_MB))[2] == 0


def figure(server, name):
    return int(server.mntr()[f"zk_{name}"])


def resident_mb(server, what="VmRSS"):
    """0 under ThreadSanitizer, whose own memory is several times the server's."""
    return 0 if "tsan" in str(server.program) else server.rss_kb(what) >> 10


def peak_mb(server):
    return resident_mb(server, "VmHWM")


def await_recovery(e, leader, small):
    """All servers are in sync, and `small` has given the memory of its backlog back."""
    eventually(lambda: all(s.mode() and s.zxid() == leader.zxid() for s in e.servers), 60, e.logs)
    eventually(lambda: figure(leader, "synced_followers") + figure(leader, "synced_observers") == len(e.servers) - 1)
    writer = connect(leader)

    def has_shrunk():
        assert writer.call(rawzk.set_data(1, "/", b""))[2] == 0
        return resident_mb(small) < 32
    eventually(has_shrunk, what=lambda: f"less memory than {small.rss_kb()} kB")


@contextlib.contextmanager
def slow_links(e, learners, bytes_per_s):
    for learner in learners:
        e.narrow(e.leader(), learner, bytes_per_s)
    yield
    e.heal()


def last_learners(e, count):
    """Apache ZooKeeper's come last."""
    learners = [s for s in e.servers if s.mode() != "leader"]
    return sorted(learners, key=lambda s: not isinstance(s, QuollMember))[-count:]


@pytest.mark.parametrize("kinds, count", [("qqqQQQ", 3), ("qqqqq", 2), ("qqqQA", 2)], ids=("qqqQQQ", "qqqqq", "apache"))
def test_slow_learners_share_one_queue_and_stay_connected(build_dir, kinds, count):
    with RelayedEnsemble(build_dir, kinds, SETTINGS) as e:
        leader, slow = e.leader(), last_learners(e, count)
        holders = [connect(s, f"/lock{s.myid}") for s in slow]
        with slow_links(e, slow, 200_000):
            write_mb(connect(leader), 54)
            queued_mb = [figure(leader, f"learner_{s.myid}_queue_bytes") >> 20 for s in slow]
            assert sum(queued_mb) > BUDGET_MB
            assert peak_mb(leader) < max(queued_mb) + 32
        await_recovery(e, leader, leader)
        assert figure(leader, "learner_lag_drop_count") == 0
        assert [holder.call(PING)[2] for holder in holders] == [0] * count


@pytest.mark.parametrize("kinds, count", [("qqqQQ", 3), ("aqqA", 2)], ids=("qqqQQ", "apache"))
def test_learners_beyond_the_memory_are_dropped_and_catch_up(build_dir, kinds, count):
    with RelayedEnsemble(build_dir, kinds, SETTINGS) as e:
        leader, slow = e.leader(), last_learners(e, count)
        with slow_links(e, slow, 200_000):
            write_mb(connect(leader), MEMORY_MB + 10)
        assert peak_mb(leader) < BUDGET_MB + OTHER_MB
        await_recovery(e, leader, leader)
        assert figure(leader, "learner_lag_drop_count") >= count
        assert "learner dropped for its lag" in leader.log_tail(200)


@pytest.mark.parametrize("mode", ("follower", "observer"))
def test_a_learner_that_lags_by_sync_limit_says_so_and_keeps_its_clients(build_dir, mode):
    e = RelayedEnsemble(build_dir, "qqqQ", {**SETTINGS, **OPEN, "syncLimit": 8})
    for s in e.servers:
        s.props["admin.serverPort"] = free_port()
    with e:
        leader, slow = e.leader(), next(s for s in e.servers if s.mode() == mode)
        holder, writer = connect(slow, "/lock"), connect(leader)
        synced = figure(leader, f"synced_{mode}s")

        def readiness():
            status, _, text = fetch(slow.props["admin.serverPort"], "/readyz")
            return status, text

        def lags_after_a_write():
            assert writer.call(rawzk.set_data(1, "/", bytes(6000)))[2] == 0
            assert holder.call(PING)[2] == 0
            time.sleep(0.1)
            return readiness()[0] == 503 and figure(leader, f"synced_{mode}s") == synced - 1

        with slow_links(e, [slow], 15_000):
            eventually(lags_after_a_write, 60, e.logs)
            assert "lagging behind the leader" in readiness()[1]
            assert figure(leader, f"learner_{slow.myid}_lag_ms") > 2000
            status = quoll(build_dir, "status", "--zk", e.hosts, "--timeout", "2s", "--output", "json", check=False)
            problems = {s["address"]: s["problem"] for s in json.loads(status.stdout)["servers"]}
            assert problems[slow.address].startswith("lagging behind the leader")
        eventually(lambda: readiness()[0] == 200 and figure(leader, f"synced_{mode}s") == synced)
        assert holder.call(PING)[2] == 0
        assert f"learner is lagging: server {slow.myid}" in leader.log_tail()
        assert "lagging behind the leader" in slow.log_tail()


@pytest.mark.parametrize("mode", ("follower", "observer"))
def test_a_learner_with_a_slow_disk_leaves_its_backlog_at_the_leader(build_dir, stallable, mode):
    with Ensemble(build_dir, "qqqQ", SETTINGS) as e:
        leader, slow = e.leader(), next(s for s in e.servers if s.mode() == mode)
        holder = connect(slow, "/lock")
        stallable(slow).touch()
        write_mb(connect(leader), 110)
        eventually(lambda: "lagging behind the leader" in slow.log_tail())
        assert figure(slow, "log_queue_bytes") >> 20 < BUDGET_MB + 4
        assert holder.call(PING)[2] == 0
        stallable(slow).unlink()
        await_recovery(e, leader, slow)
        assert peak_mb(slow) < BUDGET_MB + OTHER_MB
        assert holder.call(PING)[2] == 0


def test_a_diff_larger_than_the_memory_is_logged_in_parts(build_dir):
    with Ensemble(build_dir, "qqq", {**SETTINGS, "snapshotSizeFactor": 0}) as e:  # 0: any log is preferred
        leader, late = e.leader(), e.followers()[0]
        writer = connect(leader)
        write_mb(writer, 1)
        eventually(lambda: late.zxid() == leader.zxid())
        late.stop()
        write_mb(writer, MEMORY_MB + 10)
        late.start()
        await_recovery(e, leader, late)
        assert f"server {late.myid} by DIFF from the log" in leader.log_tail()
        assert peak_mb(late) < BUDGET_MB + OTHER_MB


def test_a_leader_that_cannot_transfer_slows_the_writers_to_its_own_disk(build_dir, stallable):
    with Ensemble(build_dir, "qqq", SETTINGS) as e:
        leader = e.leader()
        writer = connect(leader)
        stallable(leader).touch()

        def is_answered():
            """False once the write waits while the log's queue is full."""
            while not select.select([writer.socket], [], [], 0.5)[0]:
                if figure(leader, "log_queue_bytes") / (1 << 20) > BUDGET_MB / 2:
                    return False
            return writer.reply()[2] == 0

        for _ in range(2 * MEMORY_MB):
            writer.send(rawzk.set_data(1, "/", HALF_MB))
            if not is_answered():
                break
        assert figure(leader, "log_queue_bytes") >> 20 < BUDGET_MB / 2 + 4
        stallable(leader).unlink()
        assert writer.reply()[2] == 0
        await_recovery(e, leader, leader)


def test_followers_that_the_quorum_needs_are_not_dropped_for_writes_in_flight(build_dir):
    """The writers have left, so the limit for clients no longer counts their writes."""
    memory_mb = 32
    # The leader refuses new clients if busy followers confirm no renewal for two thirds of minSessionTimeout.
    settings = {**SETTINGS, "quoll.memoryInMb": memory_mb, "maxClientCnxns": 0,
                "minSessionTimeout": 60000, "maxSessionTimeout": 60000}
    with RelayedEnsemble(build_dir, "qqq", settings) as e:
        leader, followers = e.leader(), e.followers()
        writers = [connect(leader) for _ in range(3 * memory_mb)]
        with slow_links(e, followers, 20_000):
            for writer in writers:
                proposed = figure(leader, "proposal_count")
                writer.send(rawzk.set_data(1, "/", HALF_MB))
                eventually(lambda: figure(leader, "proposal_count") > proposed, what=e.logs)
                writer.socket.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))  # a reset
                writer.close()
            assert min(figure(leader, f"learner_{s.myid}_queue_bytes") for s in followers) >> 20 > memory_mb * 3 / 4
            assert (figure(leader, "learners"), figure(leader, "learner_lag_drop_count")) == (2, 0)
        write_mb(connect(leader), 1)
        # Once one follower has acknowledged the writes, they count as the lag of the other.
        assert figure(leader, "learner_lag_drop_count") <= 1 and figure(leader, "looking_count") == 1


def test_followers_are_not_lagging_while_the_writes_wait_for_them(build_dir, stallable):
    with Ensemble(build_dir, "qqq", {**SETTINGS, "quoll.memoryInMb": 48}) as e:
        leader, followers = e.leader(), e.followers()
        writers, value = [connect(s) for s in e.servers for _ in range(2)], bytes(950_000)  # a third would wait
        for s in followers:
            stallable(s).touch()
        for writer in writers:
            writer.send(rawzk.set_data(1, "/", value))
        eventually(lambda: all(figure(s, "log_queue_bytes") >= len(writers) * len(value) for s in followers))
        for s in followers:
            stallable(s).unlink()
        assert [writer.reply()[2] for writer in writers] == [0] * len(writers)
        assert figure(leader, "synced_followers") == 2
        assert not all("lagging behind the leader" in s.log_tail() for s in followers)


def test_a_follower_that_stops_reading_keeps_its_sessions_alive_at_an_apache_leader(build_dir, stallable):
    with Ensemble(build_dir, "qqa", {**SETTINGS, "quoll.memoryInMb": 48}) as e:
        slow = e.followers()[0]
        assert not isinstance(e.leader(), QuollMember)
        client, writer = rawzk.RawClient(slow.port, timeout_s=60, timeout_ms=4000), connect(e.leader())
        stallable(slow).touch()
        for _ in range(14):
            write_mb(writer, 1)
            assert client.call(PING)[2] == 0
        until = time.monotonic() + 1.5 * client.timeout_ms / 1000
        while time.monotonic() < until:
            assert client.call(PING)[2] == 0
            time.sleep(0.2)
        assert "lagging behind the leader" in slow.log_tail()
        stallable(slow).unlink()
        assert client.call(rawzk.create(1, "/alive"))[2] == 0
