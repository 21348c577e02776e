"""Slow links, slow disks and rare pings cost a client nothing that they do not cost on Apache ZooKeeper."""
import select
import struct
import time

import pytest
from harness import rawzk
from harness.quollens import Ensemble
from harness.relayed import RelayedEnsemble
from harness.zkserver import eventually

TIMEOUT_S = 3
PATIENT = {"quoll.leaderTimeoutMs": 0, "syncLimit": 200, "preAllocSize": 1024}
PING = rawzk.request(-2, rawzk.PING)
ADD_WATCH, EVENT_XID = 106, -1


def connect(server, lock=None, **session):
    client = rawzk.RawClient(server.port, **{"timeout_ms": TIMEOUT_S * 1000, **session})
    assert lock is None or client.call(rawzk.create(1, lock, flags=1))[2] == 0
    return client


def resume(server, client):
    again = connect(server, timeout_ms=client.timeout_ms, session=client.session, passwd=client.passwd)
    assert again.session == client.session
    return again


def keep_pinging(clients, seconds):
    end = time.monotonic() + seconds
    while time.monotonic() < end:
        assert [client.call(PING)[2] for client in clients] == [0] * len(clients)
        time.sleep(0.1)


def with_mode(e, mode):
    return [s for s in e.servers if s.mode() == mode]


@pytest.mark.parametrize("backlog", ("to the observer", "from the observer", "to all followers"))
def test_a_backlog_of_writes_costs_no_holder_its_connection(build_dir, backlog):
    with RelayedEnsemble(build_dir, "qqqQ", PATIENT) as e:
        leader, observer = e.leader(), e.servers[3]
        holders = [connect(s, f"/lock{s.myid}") for s in e.servers]
        source = observer if backlog == "from the observer" else leader
        writer = connect(source, timeout_ms=30000)
        targets = {"to the observer": [observer], "from the observer": [leader]}
        targets = targets.get(backlog) or with_mode(e, "follower")
        for target in targets:
            e.narrow(source, target, 20_000)
        writer.send(b"".join(rawzk.set_data(xid, "/", bytes(10_000)) for xid in range(1, 60)))
        keep_pinging(holders, TIMEOUT_S + 1)
        assert all(target.zxid() & 0xffffffff < 55 for target in targets), "there was no backlog"
        assert all(s.mode() for s in e.servers)
        e.heal()
        assert len([name for name in connect(leader).children("/") if name.startswith("lock")]) == 4


@pytest.mark.parametrize("props, lock", [({}, None), ({"localSessionsEnabled": "true"}, None),
                                         ({"quoll.strictSessions": "false"}, "/lock")],
                         ids=("without locks", "local", "lenient"))
def test_a_server_that_is_cut_off_keeps_answering(build_dir, props, lock):
    """A global session is answered for longer than a lease lasts, and then sent to another server in time."""
    with RelayedEnsemble(build_dir, "qqq", {**PATIENT, **props}) as e:
        follower = e.followers()[0]
        client = connect(follower, lock, timeout_ms=(1 if props else 3) * TIMEOUT_S * 1000)
        keep_pinging([client], 0.3)
        e.cut(follower, e.leader())
        keep_pinging([client], TIMEOUT_S if props else TIMEOUT_S + 0.5)
        if "localSessionsEnabled" in props:
            eventually(lambda: client.call(PING) and follower.mode() is None, what="the end of the confirmation")
            client = resume(follower, client)
        assert client.children("/zookeeper")
        assert follower.mode() or "quoll.strictSessions" not in props
        if not props:
            with pytest.raises(ConnectionError):
                keep_pinging([client], 3 * TIMEOUT_S)
            resume(e.leader(), client)


@pytest.mark.parametrize("kinds", ("qqqQ", "qqqqq"))
def test_a_session_moves_while_all_disks_stall(build_dir, stallable, kinds):
    with Ensemble(build_dir, kinds, PATIENT) as e:
        leader = e.leader()
        first, *others = with_mode(e, "follower")
        mover, writer = connect(first, "/lock", timeout_ms=30000), connect(leader, timeout_ms=30000)
        for s in e.servers:
            stallable(s).touch()
        writer.send(rawzk.create(1, "/slow"))
        first.kill9()
        for server in [others[0], e.servers[-1] if e.servers[-1] is not first else others[1], leader]:
            mover = resume(server, mover)
            assert sorted(mover.children("/")) == ["lock", "zookeeper"]


def test_a_move_that_waits_for_its_own_write_is_logged(build_dir, stallable):
    with Ensemble(build_dir, "qqq", PATIENT) as e:
        leader, target = e.leader(), e.followers()[0]
        client = connect(leader, timeout_ms=30000)
        for s in e.servers:
            stallable(s).touch()
        client.send(rawzk.create(1, "/slow"))
        eventually(lambda: leader.mntr()["zk_outstanding_requests"] != "0", what="the write")
        with pytest.raises(TimeoutError):
            connect(target, timeout_s=1.5, timeout_ms=30000, session=client.session, passwd=client.passwd)
        for s in e.servers:
            stallable(s).unlink()
        eventually(lambda: "slow reconnection: client" in target.log_tail(), what="the cause in the log")


@pytest.mark.parametrize("lock", (None, "/rare"), ids=("without locks", "holder"))
def test_events_reach_a_client_that_pings_rarely_and_do_not_keep_its_session(server, lock):
    path = f"/watched-{bool(lock)}"
    watcher, writer = connect(server, lock, timeout_ms=6000), connect(server, path, timeout_ms=30000)
    assert watcher.call(rawzk.request(2, ADD_WATCH, rawzk.string(path) + struct.pack(">i", 0)))[2] == 0
    time.sleep(2.5)
    assert writer.call(rawzk.set_data(1, path, b"x"))[2] == 0
    assert watcher.reply()[0] == EVENT_XID

    def is_closed():
        assert writer.call(rawzk.set_data(1, path, b"x"))[2] == 0
        return select.select([watcher.socket], [], [], 0)[0] and not watcher.socket.recv(1 << 16)
    eventually(is_closed, what="the expiry")
    assert lock is None or "session extended for an event" in server.log_tail()
