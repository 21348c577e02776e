"""Memory that resized and deleted znodes leave is reused, and returned to the system."""
import time

import pytest

from harness import fragmentation
from harness import zkjute as j
from harness.goodclient import session
from harness.link import OPEN
from harness.quollens import Ensemble, assert_digests_agree
from harness.quollsrv import QuollServer
from harness.zkserver import eventually

MEMORY_MB = 80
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
