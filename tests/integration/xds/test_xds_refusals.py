"""Limits on what a stale `quoll xds` does to move its clients. The clients here can reach only the stale instance."""
import contextlib
import signal
import socket
import time
import types

import grpc
import pytest

from harness.gate import Gate
from harness.grpc_failover import NAME, SECOND, THIRD, cut
from harness.grpc_peers import Xds, open_registry
from harness.ownhosts import OwnHosts
from harness.quollsrv import QuollServer
from harness.rawxds import CLUSTER, XdsStream
from harness.skipping import skip_loudly
from harness.zkserver import WAIT_S, eventually

DISMISSALS = "quoll_xds_dismissals_total"


class OtherHost(Gate):
    """Its source address differs from that of the instances' probes."""

    def connect(self):
        return socket.create_connection(("127.0.0.1", self.target), source_address=("127.0.0.50", 0))


@pytest.fixture
def scene(build_dir, tmp_path):
    """NAME has the addresses of a stale instance and a fresh one, and an unused one."""
    if OwnHosts.missing():
        skip_loudly(OwnHosts.missing())
    hosts = OwnHosts(tmp_path)
    (tmp_path / "hosts").write_text(f"127.0.0.1 {NAME}\n{SECOND} {NAME}\n{THIRD} {NAME}\n")
    with (QuollServer(build_dir) as server, open_registry(server.address),
          contextlib.closing(Gate(server.port)) as gate):
        stale = Xds(build_dir, gate.address)
        stale.args, stale.env["RESOLV_MULTI"] = hosts.command(stale.args), "on"
        with stale, Xds(build_dir, server.address, host=SECOND, port=stale.port), contextlib.ExitStack() as streams:
            def subscribe(host=NAME, version="", port=stale.port):
                with contextlib.ExitStack() as attempt:
                    stream = XdsStream(port, version=version, authority=f"{host}:{stale.port}")
                    attempt.enter_context(stream).send(CLUSTER, ["web.shop"])
                    response = stream.accept(CLUSTER)
                    streams.push(attempt.pop_all())
                return response.version

            cut(gate)
            yield types.SimpleNamespace(stale=stale, gate=gate, subscribe=subscribe)


def await_refusal(scene, dismissals):
    eventually(lambda: scene.stale.metric(DISMISSALS) == dismissals, what="a dismissal")
    with pytest.raises(grpc.RpcError):
        scene.subscribe()


def reconnect(scene, version):
    return eventually(lambda: scene.subscribe(version=version), what="the end of the refusal")


def test_an_instance_that_has_recovered_refuses_nobody(scene):
    scene.subscribe()
    await_refusal(scene, 1)
    scene.gate.open()
    eventually(lambda: "accepting all clients again" in scene.stale.log_tail(100), what=scene.stale.log_tail)
    assert scene.subscribe()


def test_a_host_whose_clients_keep_returning_is_served(scene):
    version = scene.subscribe()
    for dismissals in (1, 2):
        await_refusal(scene, dismissals)
        version = reconnect(scene, version)
    time.sleep(7)  # longer than a returning client's usual stay
    assert scene.subscribe()
    assert scene.stale.metric(DISMISSALS) == 2
    assert "clients cannot reach a fresh instance" in scene.stale.log_tail(100)


def test_a_host_whose_clients_state_no_version_is_served_after_four_refusals(scene):
    scene.subscribe()
    for dismissals in (1, 2, 3, 4):
        await_refusal(scene, dismissals)
        reconnect(scene, "")
    time.sleep(7)
    assert scene.subscribe()
    assert scene.stale.metric(DISMISSALS) == 4
    assert "clients keep connecting after refusals" in scene.stale.log_tail(100)


def test_a_client_that_returns_from_a_fresh_instance_is_moved_a_third_time(scene):
    fresh_version = scene.subscribe()
    for dismissals in (1, 2):
        await_refusal(scene, dismissals)
        reconnect(scene, fresh_version)
    await_refusal(scene, 3)


@pytest.mark.parametrize("stalled", (False, True), ids=("responsive", "stalled"))
def test_a_refusal_outlasts_a_detour_through_another_stale_instance(scene, build_dir, stalled):
    scene.gate.open()
    with (Xds(build_dir, scene.gate.address, host=THIRD, port=scene.stale.port) as third,
          contextlib.closing(OtherHost(scene.stale.port)) as host):
        cut(scene.gate)
        if stalled:
            third.process.send_signal(signal.SIGSTOP)
        scene.subscribe(port=host.port)
        eventually(lambda: scene.stale.metric(DISMISSALS), what="a dismissal")
        third.process.send_signal(signal.SIGCONT)
        time.sleep(17)  # longer than a name without clients is probed
        with pytest.raises(grpc.RpcError):
            scene.subscribe(port=host.port)


def test_an_instance_does_not_blame_its_own_stall_on_a_probe(scene):
    with socket.create_server((THIRD, scene.stale.port)) as sibling:
        sibling.settimeout(WAIT_S)
        scene.subscribe(THIRD)
        with sibling.accept()[0] as probe:
            scene.stale.process.send_signal(signal.SIGSTOP)
            time.sleep(4)  # longer than a probe's timeout
            scene.stale.process.send_signal(signal.SIGCONT)
            probe.settimeout(WAIT_S)
            assert probe.recv(100).startswith(b"quoll-xds-probe")
            probe.settimeout(0.2)
            with pytest.raises(TimeoutError):
                probe.recv(1)


def test_clients_of_more_than_16_server_names_stay(scene):
    for number in range(16):
        scene.subscribe(f"127.0.1.{number + 1}")
    scene.subscribe()
    eventually(lambda: f"too many server names to probe: clients of {NAME}" in scene.stale.log_tail(100))
    time.sleep(2)  # in which a probe would have found the fresh instance
    assert scene.subscribe()
