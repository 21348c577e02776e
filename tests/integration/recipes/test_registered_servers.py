"""gunicorn, uvicorn and uWSGI with the guide's commands: listed only while they take requests (harness/web_servers.py).

QUOLL_SEEDS=7,12 runs only those sequences.
"""
import concurrent.futures
import os
import re
import shlex
import subprocess
import sys

import pytest

from harness.paths import TOP
from harness.quollproc import QuollProcess, quoll
from harness.transcript import installed
from harness.web_servers import SERVERS, backend, draw, play, publish, recipes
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
