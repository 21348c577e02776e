"""getChildren lists the newest child first, however the server got its tree."""
import pytest

from harness.apache import ApacheServer
from harness.clients import close, connect
from harness.quollsrv import QuollServer
from harness.skipping import need_apache

NAMES = [f"n{i * 7 % 23}" for i in range(23)]


def children_before_a_snapshot(server):
    zk = connect(server.address)
    children, zxid = zk.get_children("/a"), zk.set("/a", b"").mzxid
    while sum(int(file.suffix[1:], 16) > zxid for file in server.datadir.glob("data/version-2/snapshot.*")) < 2:
        zk.set("/a", b"")
    close(zk)
    return children


def create_children(server, in_multi):
    zk = connect(server.address)
    zk.create("/a")
    target = zk.transaction() if in_multi else zk
    for name in NAMES:
        target.create(f"/a/{name}")
    if in_multi:
        target.commit()
    close(zk)


@pytest.mark.parametrize("in_multi", [False, True])
def test_order_survives_restarts(build_dir, in_multi):
    with QuollServer(build_dir, args=["--set=snapCount=10", "--set=preAllocSize=64"]) as server:
        create_children(server, in_multi)
        for _ in range(3):
            assert children_before_a_snapshot(server) == NAMES[::-1]
            server.stop()
            server.start()


def test_order_after_a_snapshot_of_apache(build_dir):
    need_apache()
    with ApacheServer(props={"snapCount": 10, "preAllocSize": 64}) as apache:
        create_children(apache, False)
        children_before_a_snapshot(apache)
        apache.stop()
        with QuollServer(build_dir, apache.datadir, args=["--set=snapCount=10", "--set=preAllocSize=64"]) as server:
            assert children_before_a_snapshot(server) == NAMES[::-1]
