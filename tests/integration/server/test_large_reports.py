"""Long listings are complete while their subject changes, and hold up neither writes nor other reports."""
import json
import pathlib
import re
import struct
from concurrent.futures import ThreadPoolExecutor

import pytest

from harness import zkjute as j
from harness.adminhttp import fetch
from harness.link import OPEN
from harness.quollsrv import QuollServer
from harness.rawzk import Session
from harness.zkserver import WAIT_S, free_port

SET_WATCHES = 101
WATCHED = [f"/watched/{i:06}" for i in range(200000)]
STABLE = [f"/stable-{i}" for i in range(10000)]


def watch_creation(client, paths):
    body = struct.pack(">qii", 0, 0, len(paths)) + b"".join(map(j.string, paths)) + struct.pack(">i", 0)
    client.link.send(j.request(-8, SET_WATCHES, body))
    assert struct.unpack_from(">iqi", client.link.frame())[2] == 0


def create_ephemerals(client, paths):
    assert client.call(j.MULTI, j.multi([(j.CREATE, j.create(p, b"", OPEN, 1)) for p in paths]))[0] == 0


@pytest.fixture(name="server")
def running_server(build_dir):
    port = free_port()
    args = ["--http-listen", f"127.0.0.1:{port}", "--set", "forceSync=no", "--set", "quoll.memoryInMb=2000"]
    with QuollServer(build_dir, args=args) as server:
        server.command_result = lambda name: json.loads(fetch(port, f"/commands/{name}")[2])
        yield server


def while_repeating(change, report):
    with ThreadPoolExecutor(1) as pool:
        result = pool.submit(report)
        while not result.done():
            change()
        return result.result()


def test_watches_that_stay_are_listed_once(server):
    watcher, other = Session(server), Session(server)
    for i in range(0, len(WATCHED), 20000):
        watch_creation(watcher, WATCHED[i:i + 20000])
    added = []

    def add_and_remove_watches():
        watcher.call(j.EXISTS, j.path_flag("/", 0))  # the listings can outlast its session timeout
        passing = Session(server)
        watch_creation(passing, [f"/passing/{i}" for i in range(1000)])
        passing.close()
        if len(added) < 100:
            added.append([f"/added/{len(added)}/{i}" for i in range(2000)])
            watch_creation(other, added[-1])

    text = while_repeating(add_and_remove_watches, lambda: server.four_letter("wchp", WAIT_S))
    assert sorted(re.findall(r"(/watched/.*)\n\t(.*)", text)) == [(p, hex(watcher.id)) for p in WATCHED]
    by_session = while_repeating(add_and_remove_watches, lambda: server.command_result("watches"))
    assert sorted(by_session["session_id_to_watched_paths"][str(watcher.id)]) == WATCHED


def test_ephemerals_that_stay_are_listed_once(server):
    """The position of the listing is a znode, which may be deleted: most of them are, while the listing runs."""
    owner, doomed = Session(server), []
    for i in range(0, len(STABLE), 500):
        doomed.append([f"/doomed-{i}-{k}" for k in range(3000)])
        create_ephemerals(owner, STABLE[i:i + 500] + doomed[-1])

    def delete_some():
        if doomed:
            assert owner.call(j.MULTI, j.multi([(j.DELETE, j.path_version(p, -1)) for p in doomed.pop(0)]))[0] == 0

    lines = while_repeating(delete_some, lambda: server.four_letter("dump")).split("\n")
    assert "Sessions with Ephemerals (1):" in lines
    assert [line[1:] for line in lines if line.startswith("\t/stable")] == STABLE


def test_writes_and_monitoring_pass_a_long_listing(server):
    watcher = Session(server)
    for i in range(0, len(WATCHED), 20000):
        watch_creation(watcher, WATCHED[i:i + 20000])
    with ThreadPoolExecutor(4) as pool:
        listings = [pool.submit(server.four_letter, "wchp", WAIT_S) for _ in range(4)]
        passed = 0
        while not all(listing.done() for listing in listings):
            assert watcher.call(j.SET_DATA, j.set_data("/", b"", -1))[0] == 0
            assert server.mntr()["zk_watch_count"] == str(len(WATCHED))
            passed += 1
    assert passed > 20 and len({listing.result() for listing in listings}) == 1


def test_open_files_are_counted(server):
    clients = [Session(server) for _ in range(20)]
    actual = len(list(pathlib.Path(f"/proc/{server.process.pid}/fd").iterdir()))
    assert abs(int(server.mntr()["zk_open_file_descriptor_count"]) - actual) <= 3
    clients += [Session(server) for _ in range(20)]
    assert abs(server.command_result("monitor")["open_file_descriptor_count"] - actual - 20) <= 3
