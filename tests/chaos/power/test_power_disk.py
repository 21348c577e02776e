"""The disk model of power/run.py on written traces, and its recorder on calls that it does not know."""
import contextlib
import itertools
import random
import subprocess

import pytest

import power.states
from power.disk import Disk, NotModelled, decode, encode
from power.lab import Lab

MOUNT = encode("mount", "s1", data=repr(("top", {"a": ("a", {"old": ("old", b"OLD")}), "b": ("b", {})})).encode())
CREATE = encode("file", "f") + encode("link", "a", "new", "f") + encode("write", "f", "0", data=b"NEW")


def sync(node):
    return encode("syncing", node, "1") + encode("synced", node, "1")


def disk_after(*events):
    return Disk(decode(MOUNT + b"".join(events)))


def worst(*events):
    disk = disk_after(*events)
    return disk.after_power_failure(disk.unsynced())["s1"]


def test_content_and_name_each_need_their_sync():
    assert worst(CREATE, sync("f"))["a"] == {"old": b"OLD"}
    assert worst(CREATE, sync("a"))["a"] == {"old": b"OLD", "new": b""}
    assert worst(CREATE, sync("f"), sync("a"))["a"] == {"old": b"OLD", "new": b"NEW"}


def test_a_sync_covers_only_what_came_before_its_start():
    events = encode("syncing", "old", "1"), encode("resize", "old", "1"), encode("synced", "old", "1")
    assert worst(*events)["a"] == {"old": b"OLD"}
    assert worst(*events, sync("old"))["a"] == {"old": b"O"}


def test_each_directory_syncs_its_half_of_a_move():
    move = encode("rename", "b", "old", "old", "a", "old")
    assert worst(move) == {"a": {"old": b"OLD"}, "b": {}}
    assert worst(move, sync("a")) == {"a": {}, "b": {}}
    assert worst(move, sync("b")) == {"a": {"old": b"OLD"}, "b": {"old": b"OLD"}}


def test_a_later_sync_does_not_save_what_a_failed_one_has_dropped():
    events = encode("write", "old", "0", data=b"NEW"), encode("failed", "old"), sync("old")
    assert disk_after(*events).visible()["s1"]["a"] == {"old": b"NEW"}
    assert worst(*events)["a"] == {"old": b"OLD"}


def test_a_removed_file_returns_although_its_inode_is_reused():
    assert worst(encode("unlink", "a", "old"), encode("file", "old"), encode("link", "b", "x", "old"), sync("b")) == {
        "a": {"old": b"OLD"}, "b": {"x": b""}}


def test_a_later_sector_may_survive_an_earlier_one():
    disk, rng = disk_after(encode("write", "old", "0", data=b"x" * 1024)), random.Random(1)
    found = {disk.after_power_failure((), disk.unsynced(), rng)["s1"]["a"]["old"] for _ in range(200)}
    assert {b"OLD", b"x" * 1024, b"OLD".ljust(512, b"\0") + b"x" * 512} <= found


def test_each_unsynced_change_is_lost_alone():
    events = decode(MOUNT + encode("promise", data=b'{"phase": "p"}') + CREATE + encode("unlink", "a", "old"))
    found = [state.images["s1"]["a"] for state in itertools.islice(power.states.states(events, random.Random(1)), 50)]
    assert all(image in found for image in ({}, {"new": b""}, {"new": b"NEW", "old": b"OLD"}))


@pytest.mark.parametrize("flags, call", [("os.O_RDWR", "os.writev(fd, [b'x'])"), ("os.O_RDWR | os.O_DSYNC", "pass")],
                         ids=["writev", "O_DSYNC"])
def test_an_unknown_file_operation_is_an_error(build_dir, tmp_path, flags, call):
    with contextlib.closing(Lab(build_dir, None, tmp_path, None)) as lab:
        lab.add([1])

        def run(code):
            subprocess.run(["/usr/bin/python3", "-Sc", f"import os; {code}"], env=lab.environment, check=True,
                           cwd=lab.machines[1].data)

        run("os.write(os.open('file', os.O_RDWR | os.O_CREAT), b'known')")
        assert lab.replay()[1].visible()["s1"]["data"]["file"] == b"known"
        run(f"fd = os.open('file', {flags}); {call}")
        with pytest.raises(NotModelled):
            lab.replay()
