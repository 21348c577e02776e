"""The whole deployment script is `quoll drain $h && restart && quoll drain $h --undo`, with default settings.

Five callers without a retry lose no call, and none reaches a drained host. A program stops as soon as the drain has
returned, and the restart returns before its successor listens. QUOLL_SEEDS=7,12 draws other kills of sync.
"""
import collections
import itertools
import os
import random
import signal
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

from harness import javaclient
from harness.either import either_server
from harness.fleet import PEER, PROGRAM_IDENTITY, SYNC_IDENTITY, Fleet, close_services
from harness.paths import TOP
from harness.quollens import Ensemble
from harness.quollproc import QuollProcess, quoll
from harness.skipping import need_curator
from harness.transcript import installed
from harness.zkserver import eventually, free_port

pytestmark = pytest.mark.no_tsan("Python cannot load a sanitized library")

SEEDS = [int(seed) for seed in os.environ.get("QUOLL_SEEDS", "1").split(",")]
UNCHECKED, CHECKED, BY_LIBRARY = NAMES = "web", "cart", "mail"
ATTEMPTS = 10
OUTAGES_S = (0, 0, 2, 17)  # the longest outlasts the session of sync, and the command's wait for a new one


class Deployment(Fleet):
    """Each host has a program for every name."""

    def __init__(self, build_dir, address, folder):
        super().__init__(folder, {**installed(build_dir, folder), "QUOLL_ZK": address}, NAMES)
        self.build_dir = build_dir
        self.address = self.readers_address = self.curator_address = address
        self.operator_env, self.program_env = {}, {}
        self.releases = dict.fromkeys(NAMES, "good")
        self.syncs = []
        self.drained = {}  # by host: from the success of the drain to the start of the undoing
        self.statuses = collections.Counter()
        self.attempts = 1
        self.began = self.error = None

    def close_services(self):
        close_services(self.address, NAMES)
        self.operator_env, self.program_env = {"QUOLL_AUTH": SYNC_IDENTITY}, {"QUOLL_AUTH": PROGRAM_IDENTITY}

    def open(self, hosts, syncs=1):
        (self.folder / "nothing.yaml").write_text("# no Services\n")
        for _ in range(syncs):
            sync = QuollProcess(self.build_dir, "sync", "--zk", self.address, "--registrations=curator",
                                "--manifests", self.folder / "nothing.yaml", env=self.operator_env)
            self.syncs.append(self.enter_context(sync))
        for number in range(1, hosts + 1):
            self.start(f"127.0.1.{number}")
        eventually(lambda: all(len(self.run("resolve", f"{name}.zookeeper", "-o", "plain").stdout.split()) == hosts
                               for name in NAMES), what="all instances")
        self.start_callers()
        self.await_hosts(self.programs)
        self.began = time.monotonic()

    def run(self, *args):
        return quoll(self.build_dir, *args, env={**self.env, **self.operator_env}, check=False)

    def command(self, name, host):
        program, port = self.program(name, host, self.releases[name]), self.ports[name]
        if name == BY_LIBRARY:
            return [*program, name]
        check = ["--check", f"curl -fs http://{host}:{port}/check"] if name == CHECKED else []
        return ["quoll", "member", f"/services/{name}", "--address", host, "--port", port, *check, "--", *program]

    def start(self, host):
        """Returns at once, as systemctl does."""
        self.programs[host] = [self.spawn(host, *self.command(name, host), env=self.program_env) for name in NAMES]

    def start_callers(self):
        zk, reader_env = ("--zk", self.readers_address), {"QUOLL_ZK": self.readers_address}
        dns_port, mapped = free_port(), {name: free_port() for name in NAMES}
        self.enter_context(QuollProcess(self.build_dir, "dns", *zk, f"--dns-listen=127.0.0.1:{dns_port}"))
        self.call_by_dns(dns_port)
        maps = (f"--map=127.0.0.1:{port}={name}.zookeeper" for name, port in mapped.items())
        self.enter_context(QuollProcess(self.build_dir, "proxy", *zk, *maps))
        self.start_caller("mapped", *PEER, "mapped", *mapped.values())
        self.start_caller("picker", *PEER, "picker", *(f"{name}.zookeeper" for name in NAMES), env=reader_env)
        self.spawn("render", "quoll", *self.call_through_nginx(TOP, self.build_dir), env=reader_env)
        java = javaclient.command(TOP / "tests/drivers/java/CuratorCaller.java", self.folder, javaclient.CURATOR_JARS)
        self.start_caller("curator", *java, self.curator_address, "/services", *NAMES)

    def await_hosts(self, hosts):
        self.await_calls(list(itertools.product(hosts, self.ports.values())), time.monotonic())

    def calls_while_drained(self):
        return [call for call in self.calls()
                if call.host in self.drained and self.drained[call.host][0] < call.time < self.drained[call.host][1]]

    # ---- the script ----

    def drain(self, *args):
        for _ in range(self.attempts):
            began = time.monotonic()
            done = self.run("drain", *args)
            self.statuses[done.returncode] += 1
            print(f"{began:.3f} to {time.monotonic():.3f} drain", *args, "status", done.returncode,
                  done.stderr * bool(done.returncode))
            if done.returncode == 0:
                return True
        self.error = done.stderr
        return False

    def roll(self, host, crashes=False, before=lambda step: None):
        """Returns whether the script continues. After a crash, the sessions have to expire."""
        before("drain")
        if not self.drain(host):
            return False
        began = time.monotonic()
        self.stop(host, signal.SIGKILL if crashes else signal.SIGTERM)
        before("start")
        self.start(host)
        before("undo")
        self.drained[host] = began, time.monotonic()
        return self.drain(host, "--undo")

    def roll_all(self):
        return all(self.roll(host) for host in self.programs)

    def kill_sync(self, delay_s, outage_s):
        time.sleep(delay_s)
        sync = max(self.syncs, key=lambda candidate: candidate.metric("quoll_sync_leading"))
        sync.end(signal.SIGKILL)
        print(f"{time.monotonic():.3f} sync killed, for {outage_s} s")
        time.sleep(outage_s)
        sync.start(ready=False)
        eventually(lambda: sync.http("/metrics"))

    def check(self, broken_host=None):
        seconds = time.monotonic() - self.began
        self.await_hosts(set(self.programs) - {broken_host})
        lost, late = self.lost(), self.calls_while_drained()
        print(f"rollout of {seconds:.0f} s: {self.summary()}, {len(late)} while drained;", dict(self.statuses))
        assert not lost and not late, self.drained


@pytest.fixture(name="fleet", params=("quoll", "apache"))
def fleet_fixture(request, build_dir, tmp_path):
    """All hosts connect from one address, so the limit of connections for each address is off."""
    need_curator()
    with (either_server(build_dir, request.param, tickTime=2000, maxClientCnxns=0) as server,
          Deployment(build_dir, server.address, tmp_path) as fleet):
        yield fleet


def test_a_restart_loses_calls_only_without_a_drain(fleet):
    fleet.open(hosts=2)
    assert fleet.roll_all(), fleet.error
    fleet.check()

    # The control. The proxy tries another instance if one refuses the connection, so only its late calls show.
    host = min(fleet.programs)
    fleet.drained = {host: (time.monotonic(), float("inf"))}
    eventually(lambda: {call.caller for call in fleet.calls_while_drained()} == set(fleet.callers), what="late calls")
    fleet.stop(host, signal.SIGKILL)
    eventually(lambda: set(fleet.lost()) >= set(fleet.callers) - {"mapped"}, what=lambda: f"losses: {fleet.lost()}")


@pytest.mark.parametrize("services", ("open", "closed"))
def test_ten_hosts_restart_without_a_lost_call(fleet, services):
    if services == "closed":
        fleet.close_services()
    fleet.open(hosts=10)
    assert fleet.roll_all(), fleet.error
    fleet.check()


def test_ten_hosts_crash_after_their_drain_without_a_lost_call(fleet):
    fleet.open(hosts=10)
    assert all(fleet.roll(host, crashes=True) for host in fleet.programs), fleet.error
    fleet.check()


def test_ten_hosts_restart_without_a_lost_call_while_the_server_of_the_readers_hangs(build_dir, tmp_path):
    """The followers hang in turn, each from just before a drain until after its undoing. The readers know only
    these two, so from the second host on, all of them are connected to the one that hangs.

    Curator is connected to the leader, because it notices a hung server only after two thirds of its session timeout.
    """
    need_curator()
    with (Ensemble(build_dir, props={"tickTime": 2000, "initLimit": 10, "syncLimit": 5}) as ensemble,
          Deployment(build_dir, ensemble.hosts, tmp_path) as fleet):
        followers = ensemble.followers()
        fleet.readers_address = ",".join(server.address for server in followers)
        fleet.curator_address = ensemble.leader().address
        fleet.open(hosts=10)
        for host, hung in zip(fleet.programs, itertools.cycle(followers)):
            hung.pause()
            try:
                assert fleet.roll(host), fleet.error
            finally:
                hung.resume()
            quoll(build_dir, "create", f"/resumed-{host}", "--zk", ensemble.leader().address)
            eventually(lambda: quoll(build_dir, "get", f"/resumed-{host}", "--zk", hung.address), what="its catch-up")
        fleet.check()


@pytest.mark.parametrize("name, release", ((CHECKED, "failing"), (UNCHECKED, "exiting")))
def test_a_broken_release_stops_the_script_at_the_first_host(fleet, name, release):
    fleet.open(hosts=10)
    first = next(iter(fleet.programs))
    fleet.releases[name] = release
    assert not fleet.roll_all()
    assert list(fleet.drained) == [first] and fleet.statuses == {0: 1, 1: 1}
    assert f"not back yet: {name}.zookeeper had 1 ready at {first}" in fleet.error
    fleet.check(broken_host=first)


@pytest.mark.parametrize("seed", SEEDS)
@pytest.mark.parametrize("syncs", (1, 2), ids=("alone", "standby"))
def test_ten_hosts_restart_without_a_lost_call_while_sync_is_killed(fleet, syncs, seed):
    """One kill for each host. Most are in the first milliseconds of a step, when the command and sync are at work."""
    draw = random.Random(f"{seed} {syncs}")
    fleet.attempts = ATTEMPTS
    fleet.open(hosts=10, syncs=syncs)
    with ThreadPoolExecutor(1) as killer:
        for host in fleet.programs:
            fatal_step, kills = draw.choice(("drain", "drain", "start", "undo")), []

            def before(step, fatal_step=fatal_step, kills=kills):
                if step == fatal_step:
                    kills.append(killer.submit(fleet.kill_sync, 10 ** draw.uniform(-2.3, -0.3), draw.choice(OUTAGES_S)))

            assert fleet.roll(host, crashes=draw.random() < 0.5, before=before), fleet.error
            kills[0].result()
    fleet.check()
