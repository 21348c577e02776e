"""A SASL exchange ends before the server closes the connection. kazoo takes an earlier end for a wrong password, and
never reconnects."""
import signal
import socket
import struct

import pytest
from kazoo.protocol.states import KazooState

from harness import rawzk
from harness.client_sasl import MODULE, PROVIDER, SASL, as_user, exchange, is_closed, secret, server
from harness.clients import close, connect
from harness.gate import Gate
from harness.quollens import Ensemble
from harness.quorum_sasl import set_jaas
from harness.zkserver import WAIT_S, eventually


@pytest.fixture(name="jaas")
def jaas_file(tmp_path):
    path = tmp_path / "server.conf"
    path.write_text(f'Server {{ {MODULE} required user_ann="{secret("ann")}"; }};\n')
    return path


@pytest.fixture(name="alone")
def server_alone(build_dir, jaas):
    with server(build_dir, "q", jaas) as s:
        yield s


def begin_stop(s, _client=None):
    """The server does not wait for a client that has finished its exchange, or that does without one."""
    known, anonymous = rawzk.RawClient(s.port), rawzk.RawClient(s.port)
    exchange(known, "ann", secret("ann"))
    anonymous.children("/")
    s.process.send_signal(signal.SIGTERM)
    assert is_closed(known) and is_closed(anonymous)


def move_session(s, client):
    """The server has dismissed the old connection by the time the new one has a response."""
    rawzk.RawClient(s.port, session=client.session, passwd=client.passwd).children("/")


CAUSES = pytest.mark.parametrize("cause", (begin_stop, move_session))


@pytest.mark.parametrize("role", ("follower", "leader"))
@pytest.mark.parametrize("packet", (1, 2))
def test_kazoo_keeps_its_session_if_it_reconnects_to_a_server_that_stops(build_dir, jaas, role, packet):
    ensemble = Ensemble(build_dir, "qqq", PROVIDER)
    for s in ensemble.servers:
        set_jaas(s, jaas)
    with ensemble:
        stopping = ensemble.leader() if role == "leader" else ensemble.followers()[0]
        other = next(s for s in ensemble.servers if s is not stopping)
        first, second = Gate(other.port), Gate(stopping.port)
        ann = connect(f"{first.address},{second.address},{other.address}", 30, randomize_hosts=False, **as_user("ann"))
        ann.create("/lock", ephemeral=True)
        session, states = ann.client_id[0], []
        ann.add_listener(states.append)

        second.stop_before = struct.pack(">ii", packet, SASL)
        first.close()
        assert second.stopped.wait(WAIT_S)
        begin_stop(stopping)
        second.open()

        eventually(lambda: KazooState.LOST in states or states.count(KazooState.CONNECTED) == 2,
                   what="kazoo's next server")
        assert KazooState.LOST not in states
        assert ann.exists("/lock").ephemeralOwner == session
        close(ann)
        second.close()


@CAUSES
@pytest.mark.parametrize("password, error", ((secret("ann"), 0), ("wrong", -115)))
def test_the_exchange_has_its_usual_result_and_then_the_connection_ends(alone, cause, password, error):
    client = rawzk.RawClient(alone.port)
    cause(alone, client)
    assert [err for err, _ in exchange(client, "ann", password)] == [0, error]
    client.send(rawzk.with_watch(1, rawzk.CHILDREN, "/"))
    assert is_closed(client)


@CAUSES
@pytest.mark.parametrize("packet", (rawzk.with_watch(1, rawzk.CHILDREN, "/"), rawzk.create(1, "/late"),
                                    rawzk.request(-2, rawzk.PING, b"")), ids=("read", "write", "ping"))
def test_no_other_request_is_served_meanwhile(alone, cause, packet):
    client = rawzk.RawClient(alone.port)
    cause(alone, client)
    client.send(packet)
    assert is_closed(client)
    alone.stop()
    alone.start()
    assert rawzk.RawClient(alone.port).children("/") == ["zookeeper"]


@CAUSES
def test_the_wait_for_a_silent_client_has_an_end(alone, cause):
    client = rawzk.RawClient(alone.port, timeout_ms=40000)
    cause(alone, client)
    assert is_closed(client)


def test_a_server_that_waits_for_a_client_refuses_new_ones_and_exits_cleanly(alone):
    client = rawzk.RawClient(alone.port)
    begin_stop(alone)
    with pytest.raises(ConnectionError):
        socket.create_connection(("127.0.0.1", alone.port)).recv(1)
    assert [err for err, _ in exchange(client, "ann", secret("ann"))] == [0, 0]
    assert alone.process.wait(WAIT_S) == 0
