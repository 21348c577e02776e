"""An Apache server replaces a Quoll server while the leader's last message for that server is a heartbeat response.

That message omits the membership. With standaloneEnabled=false, it would end Apache's thread that receives votes."""
import contextlib
import struct

import pytest
from harness.apache import ApacheServer
from harness.clients import close, connect
from harness.gate import Gate
from harness.quollens import Ensemble, expect_empty
from harness.skipping import need_apache
from harness.zkserver import WAIT_S, eventually, free_port

INITIAL_MESSAGE = struct.pack(">q", -65536)  # the protocol version, which begins an election connection
NO_MEMBERSHIP = "number of participants should be >0"  # the exception that ends the thread


def start_under_server_2(e):
    first = e.servers[:2]
    expect_empty(*first)
    for group in first, e.servers[2:]:
        for s in group:
            s.start(wait=False)
        e.wait_ready()
    assert e.leader() is e.servers[1], e.logs()


def replace_at_once(e, old, stack):
    """A JVM starts too slowly, so it starts first, on another election port, and gates hold its connections."""
    props = {key: value for key, value in old.props.items() if key not in ("dataDir", "clientPort")}
    gates = []
    for s in e.servers:
        host, quorum_port, election_port, role = props[f"server.{s.myid}"].split(":")
        if s is old:
            election_port = free_port()
        elif role == "participant":
            gates.append(stack.enter_context(contextlib.closing(Gate(int(election_port)))))
            gates[-1].stop_before = INITIAL_MESSAGE
            election_port = gates[-1].port
        props[f"server.{s.myid}"] = f"{host}:{quorum_port}:{election_port}:{role}"
    new = stack.enter_context(contextlib.closing(ApacheServer(props=props, myid=old.myid)))
    new.start(wait=False)
    assert all(gate.stopped.wait(WAIT_S) for gate in gates), new.log_tail()
    old.kill9()
    for gate in gates:
        gate.open()
    return new


def current_epoch(server):
    return int((server.datadir / "data/version-2/currentEpoch").read_text())


def assert_serves(server, modes):
    def thread_ended():
        return NO_MEMBERSHIP in server.log_path.read_text(errors="replace")

    eventually(lambda: thread_ended() or server.mode() in modes, what=lambda: f"{modes}\n{server.log_tail()}")
    assert not thread_ended(), server.log_tail(200)


# The ensemble after the replacement. The leader calls server 1 back, and keeps the connection of a higher ID.
@pytest.mark.parametrize("kinds", ["aqq", "qqa", "qqqA"])
def test_apache_joins_and_takes_part_in_the_next_election(build_dir, kinds):
    need_apache()
    before = kinds.replace("a", "q").replace("A", "Q")
    mode = "observer" if "A" in kinds else "follower"
    with contextlib.ExitStack() as stack:
        e = stack.enter_context(contextlib.closing(Ensemble(build_dir, before, {"standaloneEnabled": "false"})))
        start_under_server_2(e)
        apache = replace_at_once(e, e.servers[kinds.lower().index("a")], stack)
        assert_serves(apache, [mode])

        epoch = current_epoch(apache)
        e.leader().kill9()
        eventually(lambda: current_epoch(apache) > epoch, what=lambda: f"a later epoch\n{apache.log_tail()}")
        assert_serves(apache, [mode, "leader"])
        client = connect(apache.address)
        client.create("/written")
        close(client)
