"""gunicorn, uvicorn and uWSGI with the guide's commands: listed only while they take requests (harness/web_servers.py).

QUOLL_SEEDS=7,12 runs only those sequences.
"""
import concurrent.futures
import itertools
import os
import re
import shlex
import subprocess
import sys
import threading
import time
import urllib.request

import pytest

from harness.paths import TOP
from harness.quollproc import QuollProcess, dig, quoll
from harness.transcript import installed
from harness.web_servers import SERVERS, Site, backend, draw, play, publish, recipes
from harness.zkserver import WAIT_S, eventually, free_port

pytestmark = pytest.mark.no_tsan("Python cannot load a sanitized library")

SEEDS = [int(seed) for seed in os.environ["QUOLL_SEEDS"].split(",")] if "QUOLL_SEEDS" in os.environ else range(50)
SEQUENCES = {
    "reloads": (["gunicorn", "uwsgi"], [("reload", 0), ("reload", 1)]),
    "crashes": (["gunicorn", "uvicorn"], [("kill_worker", 0), ("kill_master", 1)]),
    "outage": (["uwsgi", "uvicorn"], [("outage", "down", 1, ("stop", 1), "gunicorn"), ("recycle", 0)]),
}


def test_the_example_has_the_command_of_the_guide():
    example = TOP / "examples/python"
    (command,) = re.findall(r"^ +(quoll member .*)", (example / "orders.py").read_text(), re.M)
    (check,) = re.findall(r"^exec (.*)", (example / "healthy").read_text(), re.M)
    assert shlex.split(command.replace("./healthy", shlex.quote(check))) == recipes()["gunicorn"]
    assert tuple(recipes()) == SERVERS


def test_the_example_keeps_using_an_endpoint_that_responds_with_404(build_dir, server, tmp_path):
    program = """
import orders
for _ in range(4):
    try:
        print(orders.call_cart())
    except OSError as error:
        print(error.code)
"""
    port, zk = free_port(), ("--zk", server.address)
    publish(tmp_path / "manifests", port, "127.0.0.2", "127.0.0.3")
    quoll(build_dir, "config", "put", *zk, "/config/orders", f"timeout={WAIT_S}")
    with (backend("127.0.0.2", port, 404), backend("127.0.0.3", port),
          QuollProcess(build_dir, "sync", *zk, "--manifests", tmp_path / "manifests")):
        eventually(lambda: quoll(build_dir, "resolve", *zk, "cart.shop"))
        output = subprocess.check_output([sys.executable, "-B", "-c", program], cwd=TOP / "examples/python", text=True,
                                         env={**installed(build_dir, tmp_path), "QUOLL_ZK": server.address})
    assert sorted(output.split()) == ["127.0.0.2", "127.0.0.3", "127.0.0.3", "404"]


@pytest.mark.parametrize("name", SEQUENCES)
def test_no_call_is_lost(build_dir, tmp_path, name):
    play(build_dir, tmp_path, *SEQUENCES[name])


def call_until(done, ports):
    """Calls the next of `ports` again and again. The first failure ends it. Returns the number of calls."""
    for count in itertools.count():
        if done.wait(0.02):
            return count
        with urllib.request.urlopen(f"http://127.0.0.1:{next(ports)}/health", timeout=WAIT_S) as response:
            assert response.read() == b"ok"


def ports_by_cached_dns(dns_port):
    """As a client that keeps each response for its whole TTL."""
    while True:
        expiry = time.monotonic() + 5
        records = dig(dns_port, "_main._tcp.orders.zookeeper.svc.cluster.local", "SRV")
        ports = itertools.cycle(record.split()[2] for record in records)
        while time.monotonic() < expiry:
            yield next(ports)


@pytest.mark.parametrize("restarts", (1, 20))
def test_rolling_restarts_lose_no_call_without_a_retry(build_dir, tmp_path, restarts):
    """Through a mapped port, a picker and cached DNS, with the default stop delay."""
    mapped, dns_port, done = free_port(), free_port(), threading.Event()
    with Site(build_dir, tmp_path, stop_delay=None) as site, concurrent.futures.ThreadPoolExecutor(2) as pool:
        site.open("gunicorn", "gunicorn")
        zk = ("--zk", site.zookeeper.address)
        site.enter_context(QuollProcess(build_dir, "proxy", *zk, "--map", f"127.0.0.1:{mapped}=orders.zookeeper"))
        site.enter_context(QuollProcess(build_dir, "dns", *zk, "--dns-listen", f"127.0.0.1:{dns_port}"))
        callers = [pool.submit(call_until, done, ports)
                   for ports in (itertools.repeat(mapped), ports_by_cached_dns(dns_port))]
        try:
            for _ in range(restarts):
                site.stop(0)
                site.start("gunicorn")
        finally:
            done.set()
        counts = [caller.result() for caller in callers] + [len(site.calls())]
        print("calls through the mapped port, cached DNS and the picker:", counts)
        assert all(counts) and all(call.endswith(" []\n") for call in site.calls())


@pytest.mark.parametrize("first", range(0, len(SEEDS), 25))
def test_no_call_is_lost_in_random_sequences(build_dir, tmp_path, first):
    def run(seed):
        directory = tmp_path / str(seed)
        directory.mkdir()
        try:
            print(f"seed {seed}: {play(build_dir, directory, *draw(seed))} calls", flush=True)
        except Exception as error:
            print(f"seed {seed} failed: {draw(seed)}: {error!r}", flush=True)
            return error

    with concurrent.futures.ThreadPoolExecutor(7) as pool:
        for error in filter(None, list(pool.map(run, SEEDS[first:first + 25]))):
            raise error
