"""Memory that resized znodes, deleted znodes and watches leave is reused, and returned to the system."""
import time

import pytest

from harness import fragmentation
from harness import zkjute as j
from harness.goodclient import reply, session
from harness.link import OPEN
from harness.quollens import Ensemble, assert_digests_agree
from harness.quollsrv import QuollServer
from harness.zkserver import eventually

MEMORY_MB = 80
ANY_WATCHER = 3
ARGS = ["--http-listen", "off", "--set", "forceSync=no", "--set", "preAllocSize=1024"]


def is_sanitized(server):
    return "asan" in str(server.program) or "tsan" in str(server.program)  # whose own memory is much more


@pytest.mark.parametrize("size", (3000, 20000), ids=("slabs", "malloc"))
def test_an_idle_server_returns_the_memory_of_deleted_znodes(build_dir, size):
    paths = [f"/n{n}" for n in range((48 << 20) // size)]
    with QuollServer(build_dir, args=ARGS) as server:
        empty_kb, link = server.rss_kb("RssAnon"), session(server)
        fragmentation.write_all(link, j.CREATE, (j.create(path, b"x" * size, OPEN, 0) for path in paths))
        fragmentation.write_all(link, j.DELETE, (j.path_version(path, -1) for n, path in enumerate(paths) if n % 20))
        link.hang_up()
        assert int(server.mntr()["zk_tree_memory_bytes"]) < 4 << 20
        if not is_sanitized(server):
            eventually(lambda: server.rss_kb("RssAnon") < empty_kb + (32 << 10), what="the release of memory")


@pytest.mark.parametrize("end", ("close", "remove"))
def test_an_idle_server_returns_the_memory_of_leaked_watches(build_dir, end):
    """Another client has a lasting watch in every slab."""
    def watch(link, paths):
        link.send(j.request(1, j.SET_WATCHES, j.set_watches(0, [], paths, [])))
        assert reply(link)[2] == 0

    paths = [f"/{n:01000}" for n in range(30000)]
    settings = "quoll.netThreads=1", "minSessionTimeout=600000", "maxSessionTimeout=600000"  # the clients do not ping
    with QuollServer(build_dir, args=[*ARGS, *(f"--set={setting}" for setting in settings)]) as server:
        empty_kb, leaker, keeper = server.rss_kb("RssAnon"), session(server), session(server)
        for first in range(0, len(paths), 50):
            watch(keeper, [f"/{first:x>1000}"])
            watch(leaker, paths[first:first + 50])
        if end == "close":
            leaker.hang_up()
        else:
            fragmentation.write_all(leaker, j.REMOVE_WATCHES, (j.path_version(path, ANY_WATCHER) for path in paths))
        if not is_sanitized(server):
            eventually(lambda: server.rss_kb("RssAnon") < empty_kb + (8 << 10), what="the release of memory")
        eventually(lambda: int(server.mntr()["zk_watch_count"]) == len(paths) // 50)
        leaker.close()
        keeper.close()


def test_more_threads_than_the_memory_suggests_share_their_arenas(build_dir, monkeypatch):
    monkeypatch.setenv("MALLOC_ARENA_TEST", "512")  # as on 64 cores
    many = ["--set", "quoll.netThreads=63", "--set", "quoll.memoryInMb=96", "--set", "maxClientCnxns=0"]
    with QuollServer(build_dir, args=[*ARGS, *many]) as server:
        links = [session(server) for _ in range(63)]
        with open(f"/proc/{server.process.pid}/maps") as maps:  # glibc aligns an arena to 64 MiB
            arenas = [line for line in maps if " rw-p " in line and int(line.split("-")[0], 16) % (64 << 20) == 0]
        assert is_sanitized(server) or 2 <= len(arenas) <= 16
        for link in links:
            link.close()


def test_growing_znodes_fit_on_every_member_and_in_a_replay(build_dir):
    props = {"quoll.memoryInMb": MEMORY_MB, "preAllocSize": 1024, "forceSync": "no"}
    with Ensemble(build_dir, "qqq", props) as ensemble:
        link = session(ensemble.leader())
        fragmentation.grow(link, 4000, 3000)  # 9 MB in the end, 90 MB without compaction
        link.hang_up()
        restarted = ensemble.followers()[0]
        restarted.kill9()
        restarted.start()
        assert_digests_agree(ensemble.servers)
        for server in ensemble.servers:
            assert is_sanitized(server) or server.rss_kb("VmHWM") < MEMORY_MB << 10


def test_znodes_that_are_replaced_after_a_restart_leave_no_memory_behind(build_dir):
    """The thread that loads them is not the one that creates the new ones."""
    def create(numbers):
        fragmentation.write_all(link, j.CREATE, (j.create(f"/n{n}", b"x" * 20000, OPEN, 0) for n in numbers))

    count, step = 4400, 50
    with QuollServer(build_dir, args=[*ARGS, "--set", "quoll.memoryInMb=192"]) as server:
        link = session(server)
        create(range(count))
        link.hang_up()
        server.stop()
        server.start()
        time.sleep(1.5)  # the trim that follows the load would hide the growth
        link = session(server)
        for first in range(0, count, step):
            fragmentation.write_all(link, j.DELETE, (j.path_version(f"/n{n}", -1) for n in range(first, first + step)))
            create(range(count + first, count + first + step))
        link.hang_up()
        assert is_sanitized(server) or server.rss_kb("VmHWM") < 160 << 10
