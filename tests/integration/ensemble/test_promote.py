"""`quoll ensemble promote` turns trial observers into an ensemble, and keeps every acknowledged write and session."""
import contextlib
import pathlib
import re
import shutil
import signal
import socket
import subprocess

import pytest

from harness import netlab, quorum_sasl
from harness.adminhttp import OPEN, fetch
from harness.clients import Load, close, connect
from harness.gate import Gate
from harness.pki import Pki
from harness.quollens import Ensemble, QuollMember, Said, assert_quiet, identity, logged, started
from harness.quollproc import quoll
from harness.quorum_tls import tls_props
from harness.skipping import need_apache, skip_loudly
from harness.zkserver import eventually, free_port

IDS = (4, 5, 6)


class Move(contextlib.ExitStack):
    """The ensemble .old runs. The trial observers .servers are not started."""

    def __init__(self, build_dir, kind="q", props=None, ids=IDS, prepare=lambda server: None):
        super().__init__()
        if kind == "a":
            need_apache()
        self.build_dir = build_dir
        self.old = Ensemble(build_dir, kind * 3, {"skipACL": "yes", **(props or {})} if kind == "q" else props)
        for server in self.old.servers:
            getattr(server, "system", {})["skipACL"] = "yes"  # for `reconfig`
        copied = {key: value for key, value in self.old.servers[0].props.items()
                  if key not in ("dataDir", "clientPort")}
        own = {f"server.{i}": f"127.0.0.1:{free_port()}:{free_port()}:observer" for i in ids}
        self.servers = [QuollMember(build_dir, i, {**copied, **own, "skipACL": "yes", "quoll.trial": "true"})
                        for i in ids]
        self.hosts = ",".join(server.address for server in self.servers)
        for server in self.servers:
            self.callback(server.close)
        for server in *self.old.servers, *self.servers:
            prepare(server)
        self.enter_context(self.old)

    def start(self):
        for server in self.servers:
            server.start(wait=False)
        for server in self.servers:
            server.wait_ready()

    def client(self, hosts=None, timeout=30):
        client = connect(hosts or self.hosts, timeout)
        self.callback(close, client)
        return client

    def arguments(self, *more, on=0):
        return ["ensemble", "promote", str(self.servers[on].datadir / "zoo.cfg"), "--zk", self.hosts, *more]

    def promote(self, *more, on=0, check=True):
        return quoll(self.build_dir, *self.arguments(*more, on=on), check=check)

    def marked(self):
        return [server.myid for server in self.servers if (server.datadir / "data/promoted").exists()]

    def refuses(self, why, *more):
        done = self.promote(*more, check=False)
        assert done.returncode == 1 and why in done.stderr, done.stderr
        assert self.marked() == []
        return done.stderr

    def serves(self, servers=None):
        servers = servers or self.servers
        wanted = ["follower"] * (len(servers) - 1) + ["leader"]
        eventually(lambda: sorted(str(server.mode()) for server in servers) == wanted,
                   what=lambda: "the new ensemble\n" + "\n----\n".join(server.log_tail(25) for server in servers))

    def has(self, paths):
        for server in self.servers:
            client = self.client(server.address)
            client.sync("/")
            assert set(paths) <= {f"/load/{name}" for name in client.get_children("/load")}

    def gates(self, server):
        """Between this observer and the old quorum ports."""
        gates = []
        for old in self.old.servers:
            quorum, election = self.old.quorum_ports(old)
            gates.append(self.enter_context(contextlib.closing(Gate(quorum))))
            server.props[f"server.{old.myid}"] = f"127.0.0.1:{gates[-1].port}:{election}"
        return gates


@pytest.mark.parametrize("reconfigured", [False, True], ids=["static", "reconfigured"])
@pytest.mark.parametrize("kind", ["q", "a"], ids=["quoll", "apache"])
def test_the_observers_take_over_with_all_writes_and_sessions(build_dir, kind, reconfigured):
    with Move(build_dir, kind, {"reconfigEnabled": str(reconfigured).lower()}) as move:
        move.start()
        holder = move.client()
        holder.create("/held", ephemeral=True)
        if reconfigured:
            holder.reconfig(None, str(move.old.followers()[0].myid), None)
        old_identity = identity(move.old) if kind == "q" and not reconfigured else None
        load = Load(move.hosts)
        load.progress()
        assert move.promote().stdout == "promoted: the new ensemble serves\n"
        assert move.servers[0].mode() in ("leader", "follower")
        move.serves()
        load.progress()
        print(f"the longest wait for a write: {load.longest:.2f} s")
        assert move.servers[0].zxid() >> 32 > 1000, "the epoch comes from the clock"
        assert identity(move) != old_identity
        move.promote(on=1)

        for server in move.servers:  # their zoo.cfg still describes the trial
            server.kill9()
        move.start()
        move.serves()
        load.progress()
        move.has(load.finish())
        assert load.lost_sessions == 0
        assert eventually(lambda: holder.exists("/held")).ephemeralOwner == holder.client_id[0]
        for server in move.servers:
            shown = move.client(server.address).get("/zookeeper/config")[0]
            assert re.findall(rb"server\.(\d+)=.*:participant", shown) == [b"4", b"5", b"6"]
        holder.create("/only-new")
        assert not move.client(move.old.leader().address).exists("/only-new")
        if reconfigured:
            holder.reconfig(None, "6", None)
            move.servers[0].kill9()
            move.servers[0].start()
            assert move.client(move.servers[0].address).get("/zookeeper/config")[0].count(b"server.") == 2


def test_a_data_directory_and_one_address_are_enough(build_dir):
    """As in a pod, whose neighbours have the same ports at other addresses."""
    with Move(build_dir) as move:
        port = move.servers[0].port
        for server in move.servers:
            for i in IDS:
                server.props[f"server.{i}"] = server.props[f"server.{i}"].replace("127.0.0.1", f"127.0.0.{i}")
            server.props.update(clientPort=port, clientPortAddress=f"127.0.0.{server.myid}")
            server.start(wait=False)
        for server in move.servers:
            eventually(lambda: "serving as observer" in server.log_tail(), what=server.log_tail)
        done = quoll(build_dir, "ensemble", "promote", move.old.servers[0].datadir / "data", check=False)
        assert done.returncode == 2 and "not a trial observer" in done.stderr
        for server in move.servers[:2]:
            quoll(build_dir, "ensemble", "promote", server.datadir / "data", "--zk", f"127.0.0.{server.myid}:{port}")
        assert move.marked() == list(IDS)


STEPS = {"requested": "restarting: this server is promoted", "marked": "promoted: the observers in",
         "elected": "leads, elected in", "serving": "in epoch"}


@pytest.mark.parametrize("victim", [0, 2], ids=["first", "other"])
@pytest.mark.parametrize("step", STEPS)
@pytest.mark.parametrize("kind", ["q", "a"], ids=["quoll", "apache"])
def test_it_completes_after_a_kill_at_any_step(build_dir, kind, step, victim):
    with Move(build_dir, kind) as move:
        move.start()
        load, server = Load(move.hosts), move.servers[victim]
        load.progress()
        said = Said(server)
        with subprocess.Popen([server.program, *move.arguments()]) as command:
            eventually(lambda: STEPS[step] in said.text(), what=said.tail)
            server.kill9()
            command.kill()
        server.start()
        move.promote()
        move.serves()
        load.progress()
        move.has(load.finish())
        assert load.lost_sessions == 0


def test_sigterm_during_the_restart_stops_the_server(build_dir, stallable):
    """The stalled disk holds the server in its shutdown, during which its main loop does not run."""
    with Move(build_dir) as move:
        server = move.servers[0]
        move.start()
        said = Said(server)
        stallable(server).touch()
        with subprocess.Popen([server.program, *move.arguments()]) as command:
            try:
                eventually(lambda: STEPS["requested"] in said.text(), what=said.tail)
                server.process.terminate()
                stallable(server).unlink()
                eventually(lambda: server.process.poll() is not None, what=server.log_tail)
            finally:
                command.kill()
        assert server.process.returncode == 0 and server.myid in move.marked()


def blocks_sigterm(thread):
    mask = re.search(r"^SigBlk:\s+(\w+)", (thread / "status").read_text(), re.M)[1]
    return bool(int(mask, 16) >> (signal.SIGTERM - 1) & 1)


def test_the_threads_of_the_admin_server_leave_sigterm_to_the_restarted_program(build_dir):
    """They still run at the restart, when the signal has no handler and would kill the process."""
    port = free_port()
    with Ensemble(build_dir, "q", {**OPEN, "admin.serverPort": port}) as ensemble:
        threads = pathlib.Path(f"/proc/{ensemble.servers[0].process.pid}/task")
        before = set(threads.iterdir())
        assert fetch(port, "/commands/leader")[0] == 200
        started_since = set(threads.iterdir()) - before
        assert started_since and all(map(blocks_sigterm, started_since))


def test_nobody_serves_without_the_only_observer_that_has_a_write(build_dir):
    with Move(build_dir, props={"syncLimit": 60, "quoll.leaderTimeoutMs": 0}) as move:
        first, second, newest = move.servers
        gates = move.gates(first) + move.gates(second)
        move.start()
        client = move.client(newest.address)
        for gate in gates:
            gate.shut()
        client.create("/load/newest", makepath=True)
        eventually(lambda: logged(newest, b"/load/newest"))
        newest.kill9()
        (first.datadir / "data/quoll.promote").touch()  # as the command, just after its checks
        eventually(lambda: "promotion incomplete" in first.log_tail() and move.marked() == [4, 5], what=first.log_tail)
        assert_quiet(first, second)
        done = move.promote("--wait", "1s", check=False)
        assert done.returncode == 5 and "promotion incomplete" in done.stderr
        assert "start all former observers" in quoll(build_dir, "status", "--zk", move.hosts, check=False).stdout
        newest.start(wait=False)
        move.serves()
        move.has(["/load/newest"])


@pytest.mark.parametrize("emptied", [False, True], ids=["crashed", "emptied"])
def test_an_observer_that_has_restarted_first_catches_up(build_dir, emptied):
    """It has lost an acknowledged write, with the end of its log or with its disk."""
    with Move(build_dir, props={"syncLimit": 60, "quoll.leaderTimeoutMs": 0}) as move:
        first, second, crashed = move.servers
        gates = move.gates(first) + move.gates(second)
        move.start()
        move.client(crashed.address).sync("/")
        crashed.stop()
        if emptied:
            shutil.rmtree(crashed.datadir / "data")
        for gate in gates:
            gate.shut()
        move.client(move.old.hosts).create("/load/unlogged", makepath=True)
        (first.datadir / "data/quoll.promote").touch()
        eventually(lambda: move.marked() == [4, 5])
        crashed.start(wait=False)
        move.serves()
        move.has(["/load/unlogged"])


@pytest.mark.parametrize("on", [0, 1])
def test_accepting_the_loss_on_one_server_ends_an_incomplete_promotion(build_dir, on):
    with Move(build_dir) as move:
        move.start()
        first, second, lost = move.servers
        lost.kill9()
        (first.datadir / "data/quoll.promote").touch()
        eventually(lambda: all("promotion incomplete" in server.log_tail() for server in (first, second)))
        move.promote("--accept-loss", "--wait", "20s", on=on)
        move.serves([first, second])


def test_it_names_what_is_not_ready(build_dir):
    with Move(build_dir) as move:
        move.start()
        status = quoll(build_dir, "status", "--zk", f"{move.old.hosts},{move.hosts}").stdout
        assert status.count("move: the observers 4, 5, 6 are not promoted") == 1
        behind = [move.client(move.old.hosts) for _ in range(12)]
        refusal = move.refuses("not connected to an observer (12)", "--wait", "1s")
        assert "waiting up to 1000 ms for sessions to move or expire: 12" in refusal
        assert sum(f"0x{client.client_id[0]:x}" in refusal for client in behind) == 10
        for client in behind:
            close(client)
        last = move.servers[2]
        last.stop()
        move.refuses("observer 6 is not ready: it does not serve")
        last.props["syncEnabled"] = "false"
        last.start()
        move.refuses("observer 6 is not ready: it has syncEnabled=false")
        last.stop()
        del last.props["syncEnabled"], last.props["server.5"]
        last.start()
        move.refuses("observer 6 is not ready: its zoo.cfg lists other observers")
        done = quoll(build_dir, "ensemble", "promote", move.old.servers[0].datadir / "zoo.cfg", check=False)
        assert done.returncode == 2 and "not a trial observer" in done.stderr


@contextlib.contextmanager
def dropping(port):
    """As a firewall does, the kernel drops the connections to a port whose queue is full."""
    with socket.create_server(("127.0.0.1", port), backlog=0), socket.create_connection(("127.0.0.1", port)):
        yield


def test_it_refuses_while_the_observers_cannot_reach_each_other(build_dir):
    with Move(build_dir) as move:
        first, _, last = move.servers
        quorum = int(first.props["server.5"].split(":")[1])
        wrong = free_port()
        first.props["server.6"] = re.sub(r"\d+:observer", f"{wrong}:observer", first.props["server.6"])
        move.start()
        move.refuses(f"cannot reach observer 6 at 127.0.0.1, port {wrong}")
        with dropping(quorum):
            move.refuses(f"cannot reach observer 5 at 127.0.0.1, port {quorum}: no response", "--accept-loss")
        with socket.create_server(("127.0.0.1", quorum)):
            for on in 0, 1:
                assert "another process listens" in move.promote("--timeout", "4s", on=on, check=False).stderr
        last.stop()
        move.promote("--accept-loss")


def test_a_firewall_that_rejects_is_not_taken_for_a_free_quorum_port(build_dir):
    """Both refuse the connection, but the firewall does so with ICMP."""
    if why := netlab.missing():
        skip_loudly(why)
    with contextlib.closing(netlab.Lab()) as lab, lab.client.inside(), Move(build_dir) as move:
        quorum = move.servers[0].props["server.5"].split(":")[1]
        move.start()
        lab.client.run("nft", "add table inet cut; add chain inet cut input { type filter hook input priority 0; }; "
                       f"add rule inet cut input tcp dport {quorum} reject")
        move.refuses(f"cannot reach observer 5 at 127.0.0.1, port {quorum}: a firewall")
        lab.client.run("nft", "delete table inet cut")
        move.promote()


def test_a_proxy_before_a_quorum_port_is_no_obstacle(build_dir):
    """As with Docker's published ports, a connection is accepted although the server does not listen."""
    with Move(build_dir, ids=[4, 5]) as move:
        first, _ = move.servers
        host, quorum, rest = first.props["server.5"].split(":", 2)
        gate = move.enter_context(contextlib.closing(Gate(int(quorum))))
        first.props["server.5"] = f"{host}:{gate.port}:{rest}"
        move.start()
        move.promote()
        move.serves()


def test_status_names_each_observer_and_needs_no_member(build_dir):
    with Move(build_dir) as move:
        move.start()
        status = quoll(build_dir, "status", "--zk", move.hosts, check=False).stdout
        assert re.findall(r"^trial of server (\d): \d+ transactions verified", status, re.M) == ["4", "5", "6"]
        assert status.count("not a member") == 1
        status = quoll(build_dir, "status", "--zk", move.servers[0].address, check=False).stdout
        assert status.splitlines()[-1].startswith("degraded: a trial observer accepts writes"), status


def test_a_request_that_the_server_has_taken_may_still_take_effect(build_dir):
    """The test takes the request in the place of a server whose shutdown is slow."""
    with Move(build_dir, ids=[4]) as move:
        (server,) = move.servers
        server.start()
        server.stop()
        request = server.datadir / "data/quoll.promote"
        with subprocess.Popen([server.program, *move.arguments("--accept-loss", "--wait", "3s")],
                              stderr=subprocess.PIPE, text=True) as command:
            eventually(request.exists)
            request.unlink()
            assert "promotion may have begun" in command.stderr.read() and command.wait() == 5


def test_an_observer_that_missed_the_promotion_does_not_bring_the_old_ensemble_id(build_dir):
    """Its trial lines are removed before it returns."""
    with Move(build_dir) as move:
        move.start()
        late, old_identity = move.servers[2], identity(move.old)
        assert identity(move) == old_identity
        late.stop()
        move.promote("--accept-loss")
        for key in "quoll.trial", "server.1", "server.2", "server.3":
            del late.props[key]
        late.props.update({f"server.{i}": late.props[f"server.{i}"].removesuffix(":observer") for i in IDS})
        late.start()
        move.serves()
        assert identity(move) != old_identity


def test_it_refuses_an_observer_with_other_data(build_dir):
    with Move(build_dir, ids=[4]) as move:
        (server,) = move.servers
        server.start()
        client = move.client()
        client.create("/planted", b"value-bbb")
        close(client)
        server.stop()
        for file in (server.datadir / "data/version-2").glob("log.*"):  # +1, -2, +1 keeps an Adler-32 checksum
            file.write_bytes(file.read_bytes().replace(b"value-bbb", b"value-c`c"))
        server.start()
        move.client().create("/later")
        move.refuses("observer 4 is not ready: digest mismatch")


def test_a_request_does_not_outlive_the_command_or_the_server(build_dir):
    with Move(build_dir, ids=[4]) as move:
        (server,) = move.servers
        server.start()
        server.stop()
        move.refuses("promotion not begun", "--accept-loss", "--wait", "1s")
        request = server.datadir / "data/quoll.promote"
        assert not request.exists()
        request.write_text("accept-loss")
        server.start()
        assert server.mode() == "observer" and not request.exists() and move.marked() == []
        assert "waiting" not in move.promote().stderr
        assert server.mode() == "leader"
        assert "trial" not in quoll(build_dir, "status", "--zk", server.address, check=False).stdout


def test_a_request_is_dropped_if_the_observer_has_lost_the_old_ensemble_since_the_checks(build_dir):
    with Move(build_dir, ids=[4]) as move:
        (server,) = move.servers
        server.start()
        said = Said(server)
        for old in move.old.servers:
            old.kill9()
        eventually(lambda: "looking for a leader" in said.text() and server.mode() is None, what=said.tail)
        request = server.datadir / "data/quoll.promote"
        request.touch()
        eventually(lambda: not request.exists())
        assert_quiet(server)
        assert move.marked() == []


def test_a_majority_accepts_the_loss_and_latecomers_never_serve_the_old_data(build_dir):
    """A split: the old ensemble continues."""
    with Move(build_dir) as move:
        move.start()
        first, second, late = move.servers
        stays = move.client(move.old.hosts)
        first_only = move.client(first.address)
        first_only.create("/load/before", makepath=True)
        late.stop()
        move.promote("--accept-loss")
        move.serves([first, second])
        waited = "promotion continues with a quorum"
        eventually(lambda: waited in first.log_tail(200) + second.log_tail(200), what="the end of the wait for all")
        stays.create("/only-old")
        for wiped in False, True:
            if wiped:
                late.kill9()
                shutil.rmtree(late.datadir / "data")
            said = Said(late)
            late.start(wait=False)
            move.serves()
            assert "serving as observer" not in said.text()
            move.has(["/load/before"])
            assert not move.client(late.address).exists("/only-old")


def test_a_failover_keeps_the_writes_of_an_observer_that_has_restarted(build_dir):
    with Move(build_dir) as move:
        move.start()
        first, second, newest = move.servers
        first.stop()
        second.stop()
        move.client(newest.address).create("/load/newest", makepath=True)
        newest.stop()
        for server in move.old.servers:
            server.kill9()
        for server in move.servers:
            said = Said(server)
            server.start(wait=False)
        eventually(lambda: "looking for a leader" in said.text())
        move.promote("--accept-loss")
        move.serves()
        move.has(["/load/newest"])


def test_observers_that_have_never_synced_do_not_become_an_empty_ensemble(build_dir):
    with Move(build_dir) as move:
        for server in move.old.servers:
            server.kill9()
        started(*move.servers)
        move.refuses("observer 4 has no complete copy", "--accept-loss")


def test_only_a_listed_observer_can_begin_a_promotion(build_dir):
    """Server 7's zoo.cfg has the observers as its voters."""
    with Move(build_dir, ids=[4]) as move:
        (server,) = move.servers
        server.start()
        lines = {"server.4": server.props["server.4"].removesuffix(":observer"), "standaloneEnabled": "false",
                 "server.7": f"127.0.0.1:{free_port()}:{free_port()}:observer", "initLimit": 20, "syncLimit": 10}
        stranger = move.enter_context(contextlib.closing(QuollMember(build_dir, 7, lines)))
        stranger.start(wait=False)
        eventually(lambda: "server ID in use" in server.log_tail(), what=server.log_tail)
        assert move.marked() == []


def test_a_mark_of_a_later_format_stops_the_server(build_dir):
    with Move(build_dir, ids=[4]) as move:
        (server,) = move.servers
        server.start()
        move.promote()
        server.stop()
        mark = server.datadir / "data/promoted"
        mark.write_text(mark.read_text().replace("format=1", "format=2"))
        done = quoll(build_dir, "server", server.datadir / "zoo.cfg", check=False)
        assert done.returncode != 0 and "invalid promotion mark" in done.stderr


@pytest.mark.parametrize("kind", ["q", "a"], ids=["quoll", "apache"])
def test_with_only_tls_ports_no_plaintext_port_opens(build_dir, tmp_path, kind):
    """The quorum has TLS and SASL."""
    pki, jaas = Pki(tmp_path, "all"), quorum_sasl.jaas(tmp_path)
    quorum = tls_props(pki, pki.key("member"))
    clients = {key.replace("ssl.quorum.", "ssl."): value for key, value in quorum.items()
               if key.startswith("ssl.quorum.")}
    with Move(build_dir, kind, {**quorum, **quorum_sasl.ON}, prepare=lambda s: quorum_sasl.set_jaas(s, jaas)) as move:
        for server in move.servers:
            del server.props["clientPort"], server.props["clientPortAddress"]
            server.props.update({**clients, "secureClientPort": server.port, "ssl.clientAuth": "none"})
            server.args = ("--http-listen", "off")  # any server on this host may get 127.0.0.1:8080 at a restart
            server.start(wait=False)
        for server in move.servers:
            eventually(lambda: "serving as observer" in server.log_tail(), what=server.log_tail)

        def ports(server):
            listed = subprocess.run(["ss", "-Hltnp"], capture_output=True, text=True, check=True).stdout
            own = {int(line.split()[3].rpartition(":")[2]) for line in listed.splitlines()
                   if f"pid={server.process.pid}," in line}
            return own - set(map(int, server.props[f"server.{server.myid}"].split(":")[1:3]))

        done = quoll(build_dir, "ensemble", "promote", move.servers[0].datadir / "zoo.cfg", check=False)
        assert done.returncode == 2 and "server 4 has no plaintext port" in done.stderr
        before = [ports(server) for server in move.servers]
        move.promote("--tls-ca", quorum["ssl.quorum.trustStore.location"])
        for server, had in zip(move.servers, before):
            eventually(lambda: re.search("serving as (leader|follower)", server.log_tail()), what=server.log_tail)
            assert server.port in had and 2181 not in had and ports(server) <= had
            with socket.create_connection(("127.0.0.1", server.port)) as plain, contextlib.suppress(ConnectionError):
                plain.sendall(b"srvr\n\n\n\n")
                assert b"Mode" not in plain.recv(4096)
