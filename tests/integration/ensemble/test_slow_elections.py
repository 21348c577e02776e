"""An election takes long, because the disks are slow or the servers are far apart."""
import contextlib
import socket
import tempfile
import time

import pytest
from harness import rawzk
from harness.faulty import HANG, FaultyEnsemble
from harness.link import Closed, Link
from harness.quollens import Said, identity
from harness.relayed import RelayedEnsemble
from harness.zkserver import eventually

# With these limits, nothing times out during a test. A server without a leader stays ready for 40 s.
PROPS = {"tickTime": 2000, "initLimit": 300, "syncLimit": 300, "preAllocSize": 1024,
         "minSessionTimeout": 60_000, "maxSessionTimeout": 60_000}
# Heartbeats pass through relays in this process, whose pauses would otherwise cause elections.
STABLE = {**PROPS, "quoll.leaderTimeoutMs": 5000}
LONG_ELECTION_S = 1.8  # a second until the clients' wait is extended, and then a sweep of the connections


@pytest.fixture(autouse=True)
def data_in_memory(monkeypatch):
    """A disk that others keep busy may make an election last longer than clients are kept."""
    monkeypatch.setattr(tempfile, "tempdir", "/dev/shm")


def roles(e):
    """The leader, the server that will succeed it, and the others. Among equal data, the highest ID wins."""
    identity(e)
    leader = e.leader()
    rawzk.RawClient(leader.port)  # an idle leader reports another zxid than its followers
    eventually(lambda: len({s.zxid() for s in e.servers}) == 1, what="the same data on all servers")
    return leader, *(s for s in reversed(e.servers) if s is not leader)


def cut_from_candidates(e, late, candidates):
    """Returns their logs. Among five servers, an election can end without the vote of the highest ID."""
    for server in candidates:
        e.cut(late, server, ["quorum"])
    return [Said(server) for server in candidates]


def await_leader(e, logs):
    return eventually(lambda: next(log.server for log in logs if "serving as leader" in log.text()), what=e.logs)


def epoch_of(server, file):
    return int((server.datadir / "data/version-2" / file).read_text())


def test_a_follower_stores_each_epoch_while_its_leader_stores_its_own(build_dir):
    with FaultyEnsemble(build_dir, "qqq", PROPS) as e:
        old, elected, follower = roles(e)
        epoch, said = epoch_of(follower, "currentEpoch"), Said(elected)
        with elected.disk(("sync",), HANG):
            old.kill9()
            for server in follower, elected:  # in either order; the leader's file is written, but not synced
                eventually(lambda s=server: epoch_of(s, "acceptedEpoch") == epoch + 1, what=e.logs)
            assert "synchronising server" not in said.text()
            with elected.disk(("write",), HANG):  # the sync of acceptedEpoch ends, and currentEpoch hangs
                eventually(lambda: epoch_of(follower, "currentEpoch") == epoch + 1, what=e.logs)
                assert epoch_of(elected, "currentEpoch") == epoch
                assert "serving as leader" not in said.text()
        eventually(lambda: "serving as leader" in said.text(), what=e.logs)


def test_a_reconnection_waits_for_the_elected_leader(build_dir):
    """No other server could serve the client, and Java's pauses between attempts can outlast a short session."""
    with RelayedEnsemble(build_dir, "qqq", PROPS) as e:
        client = rawzk.RawClient(e.leader().port)
        old, elected, follower = roles(e)
        e.cut(follower, elected, ["quorum"])
        said = Said(follower)
        old.kill9()
        eventually(lambda: f"server {elected.myid} leads" in said.text(), what=e.logs)
        links = [Link(server.port) for server in (elected, follower)]
        links[0].send(rawzk.connect_request(session=client.session, passwd=client.passwd))
        time.sleep(LONG_ELECTION_S)
        links[1].send(rawzk.connect_request())
        time.sleep(0.1)
        e.heal()
        resumed, new = (int.from_bytes(link.frame()[8:16], "big", signed=True) for link in links)
        assert resumed == client.session and new != 0


def test_a_server_that_lags_behind_a_serving_leader_refuses_new_clients(build_dir):
    with RelayedEnsemble(build_dir, "qqqqq", PROPS) as e:
        old, *others, late = roles(e)
        kept = rawzk.RawClient(late.port)
        roles(e)
        logs = cut_from_candidates(e, late, others)
        old.kill9()
        await_leader(e, logs)
        with pytest.raises(Closed):
            rawzk.RawClient(late.port, timeout_s=10)
        e.heal()
        with contextlib.closing(kept):
            assert kept.call(rawzk.create(1, "/kept"))[2] == 0


@pytest.mark.parametrize("strict", ["true", "false"])
def test_a_new_client_waits_only_for_a_while_if_the_elected_leader_is_unreachable(build_dir, strict):
    props = {**PROPS, "minSessionTimeout": 4000, "quoll.strictSessions": strict}
    with RelayedEnsemble(build_dir, "qqq", props) as e:
        old, elected, follower = roles(e)
        e.cut(follower, elected, ["quorum"])
        said = Said(follower)
        old.kill9()
        eventually(lambda: f"server {elected.myid} leads" in said.text(), what=e.logs)
        for server in elected, follower:
            with pytest.raises(Closed):
                rawzk.RawClient(server.port, timeout_s=10)
            assert "not currently serving" in server.four_letter("srvr")


@pytest.mark.parametrize("closed_by", ["server", "client"])
def test_a_reconnection_that_was_closed_while_it_waited_does_not_take_the_session_back(build_dir, closed_by):
    with RelayedEnsemble(build_dir, "qqqqq", STABLE) as e:
        session = rawzk.Session(e.leader())
        old, *others, late = roles(e)
        said, logs = Said(late), cut_from_candidates(e, late, others)
        old.kill9()
        eventually(lambda: any(f"server {server.myid} leads" in said.text() for server in others), what=e.logs)
        link = Link(late.port)
        link.send(rawzk.connect_request(session=session.id, passwd=session.passwd))
        if closed_by == "client":
            time.sleep(0.1)  # if the server reads the request only after this, it ignores it at once
            link.socket.shutdown(socket.SHUT_WR)
        with pytest.raises(Closed):
            link.frame()
        session.attach(await_leader(e, logs))
        e.heal()
        eventually(lambda: "serving as follower" in said.text(), what=e.logs)
        eventually(lambda: rawzk.RawClient(late.port).call(rawzk.set_data(1, "/", b""))[2] == 0, what="a write")
        assert session.link.call(rawzk.create(1, "/stayed"))[2] == 0


def test_a_server_logs_why_it_disconnects_clients_at_a_change_of_leader(build_dir):
    with RelayedEnsemble(build_dir, "qqq", {**STABLE, "leaderServes": "no"}) as e:
        identity(e)
        old = e.leader()
        clients = {server: rawzk.RawClient(server.port) for server in e.followers()}
        old.kill9()
        with pytest.raises(Closed):
            clients[e.leader()].reply()
        eventually(lambda: "disconnecting clients: " in e.leader().log_tail(), what=e.logs)
