"""Clients of the surviving servers stay connected through a short election."""
import contextlib
import os
import re
import struct
import subprocess
import tempfile
import time

import pytest
from harness import javaclient, rawzk
from harness.faulty import FaultyEnsemble
from harness.paths import TOP
from harness.quollens import Ensemble, Said, identity, logged
from harness.skipping import need_apache, need_curator
from harness.zkserver import eventually

LEADER_KILLS = int(os.environ.get("QUOLL_LEADER_KILLS", "3"))
PROPS = {"preAllocSize": 1024}
EVENT_XID, NODE_CREATED = -1, 1


@pytest.fixture(autouse=True)
def data_in_memory(monkeypatch):
    """A disk that others keep busy may make an election last longer than clients are kept."""
    monkeypatch.setattr(tempfile, "tempdir", "/dev/shm")


def client_of(server, **session):
    return rawzk.RawClient(server.port, **{"timeout_ms": 30000, **session})


def watcher_of(server, path):
    client = client_of(server)
    assert client.call(rawzk.with_watch(1, rawzk.EXISTS, path, True))[2] == rawzk.NONODE
    return client


def assert_told_of_creation(client, path):
    xid, _, _, body = client.reply()
    assert (xid, struct.unpack(">i", body[:4])[0], body[12:]) == (EVENT_XID, NODE_CREATED, path.encode())


def assert_closed(client):
    with pytest.raises(ConnectionError):
        client.reply()


def kill_leader(e):
    """Returns the dead server once the others serve again."""
    old = e.leader()
    old.kill9()
    e.leader()
    e.wait_ready()
    return old


def lead(e, server):
    """The next leader is the follower with the highest id, if all have the same data."""
    while e.leader() is not server:
        kill_leader(e).start()


def test_curator_latch_keeps_its_leadership(build_dir, tmp_path):
    """The follower with the lowest id loses every tie in an election, so it remains a follower."""
    need_curator()
    java = javaclient.command(TOP / "tests/drivers/java/LatchHolder.java", tmp_path, javaclient.CURATOR_JARS)
    with Ensemble(build_dir, "qqq", PROPS) as e:
        home = next(s for s in e.servers if s is not e.leader())
        with subprocess.Popen([*java, home.address, "/latch"], stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                              text=True) as holder:
            assert {holder.stdout.readline(), holder.stdout.readline()} == {"CONNECTED\n", "leader\n"}
            for kill in range(LEADER_KILLS):
                eventually(lambda: len({s.zxid() for s in e.servers}) == 1, what="the same data on all servers")
                assert e.leader() is not home
                dead = kill_leader(e)
                print("write", file=holder.stdin, flush=True)
                assert holder.stdout.readline() == "holds true\n", f"kill {kill + 1}\n{e.logs()}"
                dead.start()


@pytest.mark.parametrize("props", [{}, {"localSessionsEnabled": "true"}], ids=["global", "local"])
def test_sessions_and_watches_stay_on_every_kind_of_server(build_dir, props):
    with Ensemble(build_dir, "qqqQ", {**PROPS, **props}) as e:
        for s in e.servers:  # a server without any transaction may be synced by a snapshot
            assert client_of(s).call(rawzk.create(1, f"/before{s.myid}"))[2] == 0
        clients = [watcher_of(s, "/after") for s in e.servers if s is not e.leader()]
        kill_leader(e)
        with contextlib.closing(client_of(e.leader())) as writer:
            assert writer.call(rawzk.create(1, "/after"))[2] == 0
        for i, client in enumerate(clients):
            assert_told_of_creation(client, "/after")
            assert client.call(rawzk.create(2, f"/after/{i}"))[2] == 0


def test_clients_stay_when_a_silent_leader_is_replaced(build_dir):
    with Ensemble(build_dir, "qqq", PROPS) as e:
        leader, followers = e.leader(), e.followers()
        clients = [watcher_of(s, "/after") for s in followers]
        leader.pause()
        eventually(lambda: {s.mode() for s in followers} == {"leader", "follower"}, what="a new leader")
        clients[0].send(rawzk.create(2, "/after"))
        for client in clients:
            assert_told_of_creation(client, "/after")
        assert clients[0].reply()[2] == 0
        leader.resume()


def test_write_in_flight_is_answered_and_fires_watches_once_committed(build_dir):
    """Of five voters, only the leader and one follower have the write when the leader dies."""
    with Ensemble(build_dir, "qqqqq", {**PROPS, "quoll.leaderTimeoutMs": 0}) as e:
        leader = e.leader()
        survivor, *others = e.followers()
        writer, watcher = client_of(survivor), watcher_of(survivor, "/doubtful")
        for s in others:
            s.pause()
        writer.send(rawzk.create(1, "/doubtful"))
        eventually(lambda: logged(survivor, b"/doubtful"), what="the proposal in the follower's log")
        leader.kill9()
        eventually(lambda: "stopped following the leader" in survivor.log_tail(), what="the election")
        assert watcher.call(rawzk.with_watch(2, rawzk.EXISTS, "/doubtful"))[2] == rawzk.NONODE
        for s in others:
            s.resume()
        assert_told_of_creation(watcher, "/doubtful")
        assert writer.reply()[2] == 0
        assert watcher.call(rawzk.with_watch(3, rawzk.EXISTS, "/doubtful"))[2] == 0


def test_connections_close_without_a_quorum(build_dir):
    with Ensemble(build_dir, "qqq", PROPS) as e:
        leader = e.leader()
        survivor, other = e.followers()
        client = client_of(survivor)
        other.kill9()
        leader.kill9()
        assert_closed(client)
        eventually(lambda: "disconnecting clients: no leader within" in survivor.log_tail(), what="the reason")


def test_short_session_stays_connected_through_a_short_election(build_dir):
    with Ensemble(build_dir, "qqq", PROPS) as e:
        short = client_of(e.followers()[0], timeout_ms=4000)
        kill_leader(e)
        assert short.call(rawzk.create(1, "/kept"))[2] == 0


def test_short_session_is_not_answered_when_it_could_expire_during_the_election(build_dir):
    with Ensemble(build_dir, "qqq", PROPS) as e:
        leader, (follower, other) = e.leader(), e.followers()
        short = client_of(follower, timeout_ms=1000)
        assert short.call(rawzk.create(1, "/lock", flags=1))[2] == 0
        other.kill9()
        leader.kill9()
        time.sleep(0.35)
        with pytest.raises(ConnectionError):
            short.call(rawzk.with_watch(1, rawzk.EXISTS, "/"))


def test_clients_stay_connected_while_a_slow_disk_delays_their_server(build_dir, stallable):
    with Ensemble(build_dir, "qqqqq", PROPS) as e:
        slow = e.followers()[0]
        client = client_of(slow)
        stallable(slow).touch()
        e.leader().kill9()
        time.sleep(1.3)  # longer than an election may take
        stallable(slow).unlink()
        assert client.call(rawzk.create(1, "/kept"))[2] == 0


def test_apache_leader_disconnects_clients(build_dir):
    """It does not log that a session moves, so a follower cannot know which connections are obsolete."""
    need_apache()
    with Ensemble(build_dir, "qqa", PROPS) as e:
        lead(e, e.servers[2])
        client = client_of(e.servers[0])
        e.servers[2].kill9()
        assert_closed(client)


def test_the_command_that_removes_the_leader_transfers_leadership_first(build_dir):
    with FaultyEnsemble(build_dir, "qqqq", {**PROPS, "quoll.leaderTimeoutMs": 5000}) as e:
        identity(e)
        old, others = e.leader(), e.followers()
        clients, logs = [client_of(server) for server in others], [Said(server) for server in others]
        command = e.administer("--remove", old.myid)
        assert command.wait(30) == 0, e.logs()
        eventually(lambda: "transferring leadership" in old.log_tail(1000), what=e.logs)
        # The others are a quorum, so the old leader may rejoin too late for the proposal.
        order = "serving as leader[^\n]*after the leadership transfer.*a new configuration is proposed"
        eventually(lambda: any(re.search(order, log.text(), re.S) for log in logs), what=e.logs)
        assert [client.call(rawzk.set_data(1, "/", b""))[2] for client in clients] == [0, 0, 0]


def test_the_removal_of_the_leader_waits_for_a_follower_that_joins_the_successor_late(build_dir):
    """The successor serves with the old leader alone, but the new membership needs the other follower."""
    with FaultyEnsemble(build_dir, "qqq", PROPS) as e:
        old, (_, slow) = e.leader(), sorted(e.followers(), key=lambda server: server.myid)
        identity(e)
        with slow.disk(["sync"], delay_ms=300):
            assert e.administer("--timeout", "30s", "--remove", old.myid).wait(60) == 0, e.logs()
