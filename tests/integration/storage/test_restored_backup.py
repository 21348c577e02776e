"""Backups, old copies and the data of standalone servers never replace what an ensemble has; forced recovery is explicit."""
import contextlib
import json
import re
import shutil

import pytest
from harness.clients import close, connect, create_at_last
from harness.disks import lose_disk
from harness.kept_writes import assert_kept, recover, write, write_everywhere
from harness.quollens import Ensemble, QuollMember, assert_quiet, expect_empty, started
from harness.quollproc import quoll
from harness.quorum_tls import end_by_itself
from harness.reconfens import Changing
from harness.skipping import need_apache
from harness.zkserver import eventually


def test_apaches_directory_is_started_twice(build_dir):
    """Two of Apache's servers have the last writes. Ours are tried in their places, one at a time, and find no quorum. Their histories still count."""
    need_apache()
    with Ensemble(build_dir, "aaa") as e:
        acked = write(e.hosts, "early")
        e.servers[0].stop()
        acked |= write(",".join(s.address for s in e.servers[1:]), "late")
        for n, old in enumerate(e.servers):
            old.stop()
            e.servers[n] = QuollMember(build_dir, old.myid, old.props, datadir=old.datadir, port=old.port)
        for s in e.servers[1:]:
            started(s)
            s.stop()
        e.start()
        assert_kept(e, acked)


@pytest.mark.parametrize("how", ["cut", "copied", "put back"])
def test_old_history_vouches_for_nothing(build_dir, tmp_path, how):
    """Two servers have the last writes, and one of them loses these by an operator's hand: its log is cut, or it gets an older version-2, for all of its
    disk or only in the place of its own. With the third one, which was away, it is a majority, and waits."""
    with Ensemble(build_dir) as e:
        acked = write(e.hosts, "early")
        away, loser, behind = e.servers
        behind.stop()
        shutil.copytree(behind.datadir / "data" / "version-2", tmp_path / "old")
        acked |= write(f"{away.address},{loser.address}", "late")
        away.stop()
        loser.stop()
        if how == "cut":
            last = quoll(build_dir, "txnlog", "print", tmp_path / "old").stdout.splitlines()[-1].split()[0]
            quoll(build_dir, "txnlog", "cut", loser.datadir / "data", "--after", last)
        else:
            lose_disk(loser, keep=how == "put back")
            shutil.copytree(tmp_path / "old", loser.datadir / "data" / "version-2")
        assert_quiet(*started(loser, behind))
        away.start()
        assert_kept(e, acked)


def test_old_image_of_a_disk(build_dir, tmp_path):
    """Two servers have the last writes. One is away, the other one is put back to a snapshot of its volume, with all that it remembered then. The third one
    knows how far that server had come, so these two are a majority, and wait."""
    with Ensemble(build_dir) as e:
        away, old, behind = e.servers
        acked = write(e.hosts, "early")
        old.stop()
        shutil.copytree(old.datadir / "data", tmp_path / "image")
        old.start()
        acked |= write_everywhere(e, "late")
        behind.stop()
        behind.start()  # others tell it at once where they are
        behind.stop()
        acked |= write(f"{away.address},{old.address}", "last")
        away.stop()
        old.stop()
        shutil.rmtree(old.datadir / "data")
        shutil.copytree(tmp_path / "image", old.datadir / "data")
        assert_quiet(*started(old, behind))
        assert "data directory rolled back" in old.log_path.read_text(), old.log_tail()
        away.start()
        assert_kept(e, acked)


def restore(build_dir, backup, *servers):
    for s in servers:
        lose_disk(s)
        quoll(build_dir, "snapshot", "restore", backup, s.datadir / "data")


@pytest.mark.parametrize("others", ["serve", "start later"])
@pytest.mark.parametrize("initialized", [False, True])
def test_backup_on_one_member(build_dir, tmp_path, initialized, others):
    """An operator means to mend one server by it. Its zxids are above all others, and still it replaces nothing that the others have.
    initialized: zkServer-initialize.sh has made the new directory."""
    with Ensemble(build_dir) as e:
        acked = write(e.hosts, "early")
        mended, *rest = e.servers
        mended.stop()
        shutil.copytree(mended.datadir / "data", tmp_path / "backup")
        acked |= write(",".join(s.address for s in rest), "late")
        restore(build_dir, tmp_path / "backup", mended)
        if initialized:
            expect_empty(mended)
        if others == "serve":
            mended.start()
        else:
            for s in rest:
                s.stop()
            started(mended, *rest)
        assert_kept(e, acked)
        for s in e.servers:
            s.kill9()
        e.start()
        assert_kept(e, acked)


def test_backup_on_a_member_with_a_wrong_id(build_dir, tmp_path):
    """Its myid had to be written again, and was wrong at the first start. The backup is still one, and replaces nothing."""
    with Ensemble(build_dir) as e:
        acked = write(e.hosts, "early")
        mended, *rest = e.servers
        mended.stop()
        shutil.copytree(mended.datadir / "data", tmp_path / "backup")
        acked |= write(",".join(s.address for s in rest), "late")
        restore(build_dir, tmp_path / "backup", mended)
        myid, mended.myid = mended.myid, rest[0].myid
        started(mended)
        mended.kill9()
        mended.myid = myid
        mended.start()
        assert_kept(e, acked)


@pytest.mark.parametrize("tried", [False, True])
def test_backup_restored_elsewhere_for_one_member(build_dir, tried):
    """Only version-2 is brought to the server that is to be mended. Its file `members` is still there, and says nothing of this history.
    tried: a client has first looked at the backup, in a server alone."""
    with Ensemble(build_dir) as e, contextlib.closing(QuollMember(build_dir, 0, {})) as elsewhere:
        acked = write(e.hosts, "early")
        mended, *rest = e.servers
        mended.stop()
        quoll(build_dir, "snapshot", "restore", mended.datadir / "data", elsewhere.datadir / "data")
        if tried:
            close(connect(elsewhere.start().address))
            elsewhere.stop()
        acked |= write(",".join(s.address for s in rest), "late")
        lose_disk(mended, keep=True)
        shutil.copytree(elsewhere.datadir / "data" / "version-2", mended.datadir / "data" / "version-2")
        mended.start()
        assert_kept(e, acked)


def test_backup_on_two_members(build_dir, tmp_path):
    """The third one is lost: they wait for it until an operator says that they may begin."""
    with Ensemble(build_dir) as e:
        acked = write_everywhere(e, "early")
        lost, *restored = e.servers
        for s in e.servers:
            s.stop()
        shutil.copytree(lost.datadir / "data", tmp_path / "backup")
        restore(build_dir, tmp_path / "backup", *restored)
        assert_quiet(*started(*restored))
        for s in restored:
            s.stop()
        expect_empty(*restored)
        for s in restored:
            s.start(wait=False)
        assert_kept(e, acked)


def without_members(props):
    return {k: v for k, v in props.items() if not k.startswith("server.")}


def moved_aside(build_dir, server):
    """The paths that can be read where the server says that its history went."""
    place = re.search(r"WARN .* old files moved to ([^\s,]+)", server.log_path.read_text())
    assert place, server.log_tail()
    return {json.loads(line)["path"] for line in quoll(build_dir, "snapshot", "export", place[1]).stdout.splitlines()}


@pytest.mark.parametrize("others", ["with old disks", "empty"])
def test_others_begin_without_a_server_that_was_alone(build_dir, others):
    """They are a majority, and know nothing of what it wrote meanwhile. It joins them, and what they lack can still be read at its place."""
    with Ensemble(build_dir) as e:
        write_everywhere(e, "early")
        alone, *rest = e.servers
        for s in e.servers:
            s.stop()
        lines = dict(alone.props)
        alone.props = without_members(lines)
        if others == "empty":  # it has been alone from the beginning
            for s in e.servers:
                lose_disk(s)
            expect_empty(*rest)
            alone.start()
        else:
            alone.command()  # which writes zoo.cfg
            recover(build_dir, alone)
            alone.wait_ready()
        acked = write(alone.address, "alone")
        alone.stop()
        alone.props = lines
        for s in rest:
            s.start(wait=False)
        e.wait_ready()
        alone.start()
        assert_kept(e, write(e.hosts, "late"))
        assert acked <= moved_aside(build_dir, alone)


@pytest.mark.parametrize("initialized", [False, True])
def test_each_server_was_alone(build_dir, initialized):
    """Their files lacked the server lines at first, so they gave the same zxids to different writes. The shorter histories are no beginning of the longest."""
    with contextlib.closing(Ensemble(build_dir)) as e:
        acked = {}
        for s in e.servers:
            lines, s.props = s.props, without_members(s.props)
            acked[s] = write(s.start().address, f"alone-{s.myid}", 5 * s.myid)
            s.stop()
            s.props = lines
        if initialized:
            expect_empty(*e.servers)
        e.start()
        leader = e.leader()
        assert_kept(e, acked.pop(leader))
        for s, paths in acked.items():
            assert paths <= moved_aside(build_dir, s)


@pytest.mark.parametrize("goes_on", ["with the others", "alone"])
def test_clients_have_seen_what_is_lost(build_dir, goes_on):
    """The server that is left was away, and knows an older epoch than they do. They go on with it by themselves, and no zxid is given out again."""
    with Ensemble(build_dir) as e:
        write_everywhere(e, "early")
        left, *lost = e.servers
        client = connect(e.hosts)
        left.stop()
        for s in lost:  # each time a quorum goes and comes, and that is an epoch
            s.stop()
            s.start()
        create_at_last(client, "/late")
        seen = client.exists("/late").czxid
        for s in lost:
            s.kill9()
            lose_disk(s)
        if goes_on == "alone":
            left.props = without_members(left.props)
            left.command()  # which writes zoo.cfg
        else:
            started(*lost)
        recover(build_dir, left)
        eventually(lambda: client.exists("/early-0"), what=lambda: f"the old client\n{e.logs()}")
        assert client.exists("/late") is None
        create_at_last(client, "/after")
        assert client.exists("/after").czxid > seen
        close(client)


@pytest.mark.parametrize("named_by", ["zoo.cfg", "data"])
def test_accepted_for_an_ensemble_and_started_alone(build_dir, named_by):
    """The others seemed lost, and come back with their disks. The server must not have given out alone the zxids of what they wrote without it."""
    with Ensemble(build_dir) as e:
        write_everywhere(e, "early")
        alone, *rest = e.servers
        alone.stop()
        acked = write(",".join(s.address for s in rest), "without", 20)
        for s in rest:
            s.stop()
        quoll(build_dir, "ensemble", "recover", alone.datadir / named_by, "--accept-loss")
        lines, alone.props = alone.props, without_members(alone.props)
        assert "'quoll ensemble recover' with this configuration" in end_by_itself(alone)
        recover(build_dir, alone)
        alone.wait_ready()
        own = write(alone.address, "alone")
        alone.stop()
        alone.props = lines
        e.start()
        assert_kept(e, acked)
        assert own <= moved_aside(build_dir, alone)


@pytest.mark.parametrize("was", ["alone", "the only voter", "accepted"])
def test_only_history_is_started_without_its_logs(build_dir, was):
    """The others are empty, and its new zoo.cfg lacks dataLogDir. They must not begin with its snapshot, so it does not start. With that line they get all."""
    with contextlib.closing(Ensemble(build_dir)) as e:
        only, *empty = e.servers
        lines, logs = only.props, {"dataLogDir": only.datadir / "log"}
        only.props = {**without_members(lines), **logs}
        if was == "the only voter":
            only.props |= {"server.1": lines["server.1"], "standaloneEnabled": "false"}
        acked = write(only.start().address, "early")
        only.stop()
        only.props = {**lines, **logs}
        if was == "accepted":
            only.command()  # which writes zoo.cfg
            quoll(build_dir, "ensemble", "recover", only.datadir / "zoo.cfg", "--accept-loss")
        started(*empty)
        only.props = lines
        assert "newest transaction log missing" in end_by_itself(only)
        only.props = {**lines, **logs}
        only.start()
        assert_kept(e, acked)


def test_copied_to_other_machines(build_dir, tmp_path):
    """The history of an ensemble names its members. Copies of it, with a zoo.cfg of their own, do not take these members' places: they say how its data
    begins another ensemble."""
    with Changing(build_dir) as e, contextlib.closing(Changing(build_dir)) as other:
        joiner = e.joiner()
        e.reconfig(joining=f"server.{joiner.myid}={e.lines[joiner.myid]}")
        acked = write_everywhere(e, "early")
        for s in e.servers:
            s.kill9()
        for s, copy in zip(e.servers, other.servers):
            shutil.copytree(s.datadir / "data/version-2", copy.datadir / "data/version-2")
        e.start()
        for copy in other.servers:
            copy.start(wait=False)
        for copy in other.servers:
            with pytest.raises(RuntimeError, match="quoll snapshot restore"):
                copy.wait_ready()
            copy.kill9()
        first, *rest = other.servers
        shutil.copytree(first.datadir / "data", tmp_path / "copy")
        for copy in rest:
            lose_disk(copy)
        restore(build_dir, tmp_path / "copy", first)
        other.start()
        assert_kept(other, acked)
        assert_kept(e, acked | write(e.hosts, "late"))
