"""The HTTP API acts at each time that its reference page states. The console runs on a manual clock."""
import contextlib
import json
import socket
import threading

import pytest

from harness.clock import ManualClock, is_readable
from harness.console import Console
from harness.gate import Gate
from harness.quollens import Ensemble
from harness.quollsrv import QuollServer
from harness.reference import stated
from harness.subtrees import fill, fixture_top  # noqa: F401
from harness.zkserver import WAIT_S, eventually

PAGE = "http-api.md"


@pytest.fixture(scope="module", name="server")
def fixture_server(build_dir):
    """Its sessions outlast the jumps of the clock."""
    settings = "forceSync=no", "minSessionTimeout=3600000", "maxSessionTimeout=3600000", "maxClientCnxns=0"
    with QuollServer(build_dir, args=[f"--set={setting}" for setting in settings]) as s:
        yield s


@pytest.fixture(name="clock")
def fixture_clock(build_dir, tmp_path):
    return ManualClock(build_dir, tmp_path)


class HoldingGate(Gate):
    """Each connection stops before its first request for a znode named "held", until `releases` lets it go on."""

    def __init__(self, port):
        self.held, self.releases = [], threading.Semaphore(0)
        super().__init__(port)

    def pieces(self, source, from_client):
        for data in super().pieces(source, from_client):
            if from_client and b"/held" in data and source not in self.held:
                self.held.append(source)
                self.releases.acquire(timeout=2 * WAIT_S)
            yield data


@pytest.fixture(name="gate")
def fixture_gate(server):
    with contextlib.closing(HoldingGate(server.port)) as gate:
        yield gate
        gate.releases.release(100)


@pytest.fixture(name="console")
def fixture_console(build_dir, gate, clock):
    with Console(build_dir, gate.address, env=clock.env) as console:
        yield console


def test_an_idle_connection_is_closed(console, clock):
    with socket.create_connection(("127.0.0.1", console.api.port), WAIT_S) as idle:
        clock.expect_after(1000 * stated("Idle connections time out after # s", PAGE), lambda: is_readable(idle))
        assert idle.recv(1) == b""


def test_default_wait_of_a_blocking_query(console, clock, top):
    api = console.api
    query = api.send("GET", f"/v1/node{top}?after={api.get(f'/v1/node{top}').index}")
    eventually(lambda: console.metric("quoll_console_waiters") == 1)
    clock.expect_after(1000 * stated("within wait (default #s", PAGE), lambda: is_readable(query.sock))
    assert api.receive(query).status == 304


def test_response_time_of_zookeeper(console, gate, clock):
    request = console.api.send("GET", "/v1/node/held")
    eventually(lambda: gate.held)
    clock.expect_after(1000 * stated("response time of ZooKeeper | # s", PAGE), lambda: is_readable(request.sock))
    assert console.api.receive(request).json["error"].startswith("no response from ZooKeeper")


@pytest.mark.parametrize("url, phrase, unit_ms", [("/v1/sizes{}", "largest children. Stops after # s", 1000),
                                                  ("/v1/search{}?q=held", "MiB or # minutes", 60_000),
                                                  ("/v1/sessions?path={}", "znodes, for at most # s", 1000)],
                         ids=["sizes", "search", "sessions"])
@pytest.mark.parametrize("late_ms, stopped", [(0, None), (1, "time")])
def test_duration_of_a_walk(console, gate, clock, zk, top, url, phrase, unit_ms, late_ms, stopped):
    zk.create(f"{top}/held")
    request = console.api.send("GET", url.format(top))
    eventually(lambda: gate.held)
    clock.advance(unit_ms * stated(phrase, PAGE) + late_ms)
    gate.releases.release()
    assert json.loads(console.api.receive(request).body.splitlines()[-1])["stopped"] == stopped


def test_running_long_operations(console, gate, zk, top):
    """Each running operation has a connection to ZooKeeper."""
    running = stated("recursive deletes | # running", PAGE)
    zk.create(f"{top}/held")
    requests = [console.api.send("GET", f"/v1/sizes{top}") for _ in range(running + 1)]
    eventually(lambda: len(gate.held) >= running and console.metric("quoll_console_jobs") == running + 1)
    gate.releases.release(running + 1)
    assert {console.api.receive(request).status for request in requests} == {200}
    assert len(gate.held) == running


def test_output_of_a_search(console, zk, top):
    """The match that exceeds the limit is the last one."""
    limit, names = stated("at most 10,000), # or", PAGE), [f"{n:08000}" for n in range(530)]
    for at in range(0, len(names), 100):
        fill(zk, top, names[at:at + 100])
    *matches, end = console.api.get(f"/v1/search{top}?q=0000").body.splitlines(keepends=True)
    assert sum(map(len, matches[:-1])) <= limit < sum(map(len, matches)) and json.loads(end)["stopped"] == "matches"


def test_interval_and_number_of_samples(console, clock):
    api, interval_ms = console.api, 1000 * stated("samples the members every # s", PAGE)
    count = stated("leader changes and # samples", PAGE)
    status = api.get("/v1/status").json
    points = status["history"]
    for n in range(count):
        query = api.send("GET", f"/v1/status?after={status['index']}")
        if n == 0:
            clock.expect_after(interval_ms, lambda: is_readable(query.sock))
        else:
            clock.jump(interval_ms)
        status = api.receive(query).json
        points += status["history"]
    assert len(points) == count + 1 and api.receive(api.send("GET", "/v1/status")).json["history"] == points[1:]


def test_number_of_leader_changes(build_dir, clock):
    """A sample that times out adds changes, so the test counts those that it sees."""
    def sample():
        clock.jump(250)
        status = console.api.receive(console.api.send("GET", "/v1/status")).json
        seen[:0] = [change for change in status["leaderChanges"] if change not in seen]
        return status

    limit, seen = stated("the last # leader changes", PAGE), []
    with Ensemble(build_dir, props={"forceSync": "no"}) as ensemble, \
            Console(build_dir, ensemble.hosts, env=clock.env) as console:
        while len(seen) <= limit:
            eventually(lambda: sample()["leader"] is not None)
            count, leader = len(seen), ensemble.leader()
            leader.stop()
            leader.start()
            ensemble.wait_ready()
            eventually(lambda: sample() and len(seen) > count)
            assert sample()["leaderChanges"] == seen[:limit]


@pytest.fixture(name="guarded")
def fixture_guarded(build_dir, server, clock, tmp_path):
    (tmp_path / "password").write_text("secret")
    with Console(build_dir, server.address, "--console-password-file", tmp_path / "password", env=clock.env) as console:
        yield console.api


def test_attempts_after_wrong_passwords(guarded, clock):
    def attempt():
        return guarded.request("POST", "/v1/session", {"password": "guess"}).status

    burst, seconds = stated("After # failures, its address gets one attempt every # s", "troubleshooting.md")
    assert [attempt() for _ in range(burst + 1)] == [401] * burst + [429]
    clock.advance(1000 * seconds - 1)
    assert attempt() == 429
    clock.advance(1)
    assert [attempt(), attempt()] == [401, 429]
    clock.advance(1000 * seconds * burst * 2)
    assert [attempt() for _ in range(burst + 1)] == [401] * burst + [429]


def test_lifetime_of_a_login(guarded, clock):
    cookie = guarded.request("POST", "/v1/session", {"password": "secret"}).headers["Set-Cookie"].split(";")[0]
    clock.expect_after(3_600_000 * stated("DELETE /v1/session, for # hours", PAGE),
                       lambda: guarded.get("/v1/node/", {"Cookie": cookie}).status == 401)
