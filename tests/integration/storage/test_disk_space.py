"""A server on a small disk: early purges and snapshots with purging on, and only warnings with purging off."""
import contextlib
import os
import pathlib
import re
import shutil

import pytest

from harness import rawzk
from harness.adminhttp import OPEN, fetch
from harness.quollens import QuollMember
from harness.skipping import skip_loudly
from harness.zkserver import eventually, free_port

MIB = 1 << 20
DISK = 64 * MIB
VALUE = bytes(MIB // 8)
HOURLY = {"autopurge.purgeInterval": 1}
LOW = "disk space is low"


class OnSmallDisk(QuollMember):
    """Its directory `small` is a tmpfs in a private mount namespace."""

    def __init__(self, build_dir, props, small="data"):
        if os.geteuid() != 0:
            skip_loudly("only root can mount a small disk")
        super().__init__(build_dir, 0, {**OPEN, "admin.serverPort": free_port(), "preAllocSize": 1024, **props})
        self.small = self.datadir / small
        self.small.mkdir()
        if small != "data":
            self.props["dataLogDir"] = self.small

    def command(self):
        args, env = super().command()
        script = f'mount -t tmpfs -o size={DISK} none "$0" && exec "$@"'
        return ["unshare", "--mount", "--propagation", "private", "sh", "-c", script, self.small, *args], env

    def inside(self, path):
        return pathlib.Path(f"/proc/{self.process.pid}/root{path}")

    def snapshots(self):
        return list(self.inside(self.datadir / "data/version-2").glob("snapshot.*"))

    def metric(self, name):
        return float(re.search(rf"^{re.escape(name)} (.*)", fetch(self.props["admin.serverPort"], "/metrics")[2], re.M)[1])

    def is_idle(self):
        """Whether the snapshot thread sleeps, outside a snapshot."""
        threads = [path.read_text() for path in pathlib.Path(f"/proc/{self.process.pid}/task").glob("*/stat")]
        return (any("(quoll-snapshot) S" in stat for stat in threads)
                and not list(self.inside(self.datadir / "data/version-2").glob(".snapshot.*")))

    def write(self, size, create=False):
        """A tmpfs takes gigabytes a second, so the snapshot thread gets its turn after each MiB, as on a disk."""
        with contextlib.closing(rawzk.RawClient(self.port)) as client:
            for i in range(size // len(VALUE)):
                assert client.call(rawzk.create(1, f"/{i}", VALUE) if create else rawzk.set_data(1, "/", VALUE))[2] == 0
                if i * len(VALUE) % MIB == 0:
                    eventually(self.is_idle)


@pytest.mark.parametrize("small, props", [
    ("data", {}), ("logs", {}), ("data", {"snapCount": 20}), ("data", {"autopurge.snapRetainCount": 6}),
], ids=["large writes", "separate log disk", "frequent snapshots", "six retained"])
def test_burst_does_not_fill_the_disk(build_dir, small, props):
    with OnSmallDisk(build_dir, {**HOURLY, **props}, small) as server:
        server.write(2 * MIB, create=True)
        server.write(DISK)
        for _ in range(16):
            server.write(DISK // 16)
            assert len(server.snapshots()) >= props.get("autopurge.snapRetainCount", 3)
        assert "purged early" in server.log_tail(1000)
        assert server.metric("quoll_disk_space_low") == 0


def test_nothing_is_purged_early_while_there_is_room(build_dir):
    with OnSmallDisk(build_dir, {**HOURLY, "snapCount": 10}) as server:
        server.write(DISK // 4)
        eventually(lambda: len(server.snapshots()) == server.metric("snap_written_count") + 1 > 5)


def test_files_of_another_program_cause_a_purge_and_stay(build_dir):
    with OnSmallDisk(build_dir, {**HOURLY, "snapCount": 10, "tickTime": 100, "maxSessionTimeout": 60000}) as server:
        server.write(DISK // 2)
        other = server.inside(server.small / "version-2/other")
        other.write_bytes(bytes(shutil.disk_usage(other.parent).free - 2 * MIB))
        eventually(lambda: len(server.snapshots()) == 3)
        assert other.exists()


def test_disk_that_cannot_hold_the_retained_snapshots_is_reported(build_dir):
    with OnSmallDisk(build_dir, {**HOURLY, "snapCount": 20, "autopurge.snapRetainCount": 100}) as server:
        while server.metric("quoll_disk_space_low") == 0:
            server.write(MIB)
        eventually(lambda: re.search(f"{LOW}.*lower autopurge.snapRetainCount", server.log_tail()))
        assert "snapshot.0" in [path.name for path in server.snapshots()]


@pytest.mark.parametrize("small", ["data", "logs"])
def test_without_purging_it_warns_and_deletes_nothing(build_dir, small):
    with OnSmallDisk(build_dir, {"snapCount": 100}, small) as server:
        assert eventually(lambda: server.metric('quoll_disk_free_bytes{directory="dataLogDir"}')) <= DISK
        assert server.metric("quoll_disk_space_low") == 0
        server.write(DISK // 4)
        eventually(lambda: re.search(rf"{LOW}: the disk of {server.small} .* in about \d+ min.*autopurge.purgeInterval",
                                     server.log_tail()))
        assert server.metric("quoll_disk_space_low") == 1
        server.write(DISK * 5 // 8)
        assert server.log_tail(1000).count(LOW) <= 4
        assert server.metric("quoll_txnlog_written_bytes_total") == pytest.approx(DISK * 7 // 8, rel=0.01)
        eventually(lambda: server.metric("quoll_snapshot_written_bytes_total")
                   == sum(path.stat().st_size for path in server.snapshots()))
        assert server.inside(server.small / "version-2/log.1").exists()
