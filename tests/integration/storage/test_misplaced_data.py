"""Data of another server, another ensemble or an interrupted sync is never served in place of acknowledged writes."""
import contextlib
import shutil

import pytest
from harness.clients import assert_equal_trees, close, connect
from harness.disks import lose_disk
from harness.kept_writes import assert_kept, write, write_everywhere
from harness.quollens import Ensemble, QuollMember, Said, assert_quiet, identity, started
from harness.quollproc import quoll
from harness.quollsrv import QuollServer
from harness.quorum_tls import end_by_itself
from harness.zkserver import WAIT_S, eventually

SMALL_LOGS = {"preAllocSize": 64}


def with_log_dirs(build_dir):
    e = Ensemble(build_dir, props=SMALL_LOGS)
    for s in e.servers:
        s.props["dataLogDir"] = s.datadir / "log"
    return e


def kill(*servers):
    for s in servers:
        s.kill9()


def replace(directory, source):
    shutil.rmtree(directory)
    shutil.copytree(source, directory)


def contents(directory):
    return {f.name: f.read_bytes() for f in directory.rglob("*") if f.is_file()}


def assert_no_leader_is_confirmed(*servers):
    said = [Said(s) for s in servers]
    started(*servers)
    eventually(lambda: any("possible data loss" in log.text() for log in said) or any(s.mode() for s in servers),
               what=lambda: "\n".join(log.tail() for log in said))
    assert_quiet(*servers)


@pytest.fixture(name="stranger", scope="module")
def fixture_stranger(build_dir):
    """The directories of server 1 of another ensemble, with more transactions in the same epoch than any test."""
    with with_log_dirs(build_dir) as e:
        write(e.hosts, "foreign", 60)
        assert_equal_trees(e)
        identity(e)
        kill(*e.servers)
        yield e.servers[0].datadir


def test_member_refuses_the_logs_of_others(build_dir, stranger):
    """The logs stay as they are for their owner. With an empty dataLogDir, the member syncs from the leader."""
    with with_log_dirs(build_dir) as e:
        acked = write_everywhere(e, "own")
        identity(e)
        kill(*e.servers)
        first, second, _ = e.servers
        log = first.datadir / "log"
        for source, with_members, message in ((stranger, True, "dataLogDir of another ensemble"),
                                              (second.datadir, True, "dataLogDir of another server"),
                                              (stranger, False, "transaction logs of another server")):
            replace(log, source / "log")
            if not with_members:
                (log / "members").unlink()
            before = contents(log)
            assert message in end_by_itself(first)
            refused = quoll(build_dir, "ensemble", "recover", first.datadir / "zoo.cfg", "--accept-loss", check=False)
            assert refused.returncode == 2 and message in refused.stderr and not refused.stdout, refused
            assert contents(log) == before
        shutil.rmtree(log)
        assert_kept(e.start(), acked)


@pytest.mark.parametrize("foreign", ["version-2", "logs of a directory without a fingerprint"])
def test_transactions_of_unknown_origin_win_no_election(build_dir, stranger, foreign):
    with with_log_dirs(build_dir) as e:
        acked = write_everywhere(e, "own")
        kill(*e.servers)
        first = e.servers[0]
        replace(first.datadir / "log/version-2", stranger / "log/version-2")
        if foreign == "version-2":
            replace(first.datadir / "data/version-2", stranger / "data/version-2")
        else:
            (first.datadir / "log/members").unlink()
            for note in (first.datadir / "data").rglob("reachedZxid"):
                note.write_text(note.read_text().splitlines()[0])
        assert_kept(e.start(), acked)
        assert not [path for path in assert_equal_trees(e) if "foreign" in path]
        assert "transactions of unknown origin" in first.log_path.read_text()
        assert "/foreign-59" in quoll(build_dir, "txnlog", "print", first.datadir / "log/cut.0").stdout


def test_new_ensemble_does_not_serve_a_used_log_volume(build_dir, stranger):
    """Nor at the second start, which finds the files of the first."""
    with contextlib.closing(with_log_dirs(build_dir)) as e:
        first = e.servers[0]
        shutil.copytree(stranger / "log", first.datadir / "log")
        kill(*started(first))
        assert_no_leader_is_confirmed(*e.servers)
        assert first.log_path.read_text().count("transactions of unknown origin") == 2


def test_member_with_a_new_data_dir_and_its_old_logs_syncs(build_dir):
    with with_log_dirs(build_dir) as e:
        acked = write_everywhere(e, "own")
        kill(e.servers[0])
        lose_disk(e.servers[0])
        e.servers[0].start()
        assert_kept(e, acked)


def test_standalone_server_refuses_the_logs_of_others(build_dir, stranger):
    """Another standalone server's logs have the same zxids, and a member's have a later epoch."""
    ours, theirs = (QuollMember(build_dir, 0, SMALL_LOGS) for _ in range(2))
    for s in (ours, theirs):
        s.props["dataLogDir"] = s.datadir / "log"
    with ours, theirs:
        acked = write(ours.address, "own")
        write(theirs.address, "foreign", 20)
        kill(ours, theirs)
        shutil.copytree(ours.datadir / "log", ours.datadir / "own")
        for source in (theirs.datadir, stranger):
            replace(ours.datadir / "log", source / "log")
            said = Said(ours)
            end_by_itself(ours)
            assert "transaction logs of another server" in said.text()
        replace(ours.datadir / "log", ours.datadir / "own")
        client = connect(ours.start().address)
        assert {f"/{name}" for name in client.get_children("/")} == acked | {"/zookeeper"}
        close(client)


def test_logs_moved_without_members_on_all_servers_are_recognized(build_dir):
    with Ensemble(build_dir, props=SMALL_LOGS) as e:
        acked = write_everywhere(e, "own")
        kill(*e.servers)
        for s in e.servers:
            s.props["dataLogDir"] = s.datadir / "log"
            (s.datadir / "log/version-2").mkdir(parents=True)
            for log in (s.datadir / "data/version-2").glob("log.*"):
                log.rename(s.datadir / "log/version-2" / log.name)
        assert_kept(e.start(), acked)


@pytest.mark.parametrize("unwritable", ["members", "version-2/currentEpoch"])
def test_interrupted_sync_does_not_lead_empty_servers(build_dir, tmp_path, unwritable):
    """The server has stored the leader's data, and exits at one of the two writes that follow."""
    with Ensemble(build_dir, props=SMALL_LOGS) as e:
        acked = write_everywhere(e, "early")
        synced, *others = e.servers
        kill(*e.servers)
        lose_disk(synced)
        started(synced)
        obstacle = synced.datadir / "data" / unwritable
        obstacle.rename(tmp_path / "file")
        (obstacle / "directory").mkdir(parents=True)
        for s in others:
            s.start(wait=False)
        assert synced.process.wait(WAIT_S) != 0
        synced.process = None
        shutil.rmtree(obstacle)
        shutil.move(tmp_path / "file", obstacle)
        acked |= write(",".join(s.address for s in others), "late")
        kill(*others)
        for s in others:
            shutil.copytree(s.datadir / "data", s.datadir / "unmounted")
            lose_disk(s)
        assert_no_leader_is_confirmed(*e.servers)
        for s in others:
            s.kill9()
            replace(s.datadir / "data", s.datadir / "unmounted")
            s.start(wait=False)
        assert_kept(e, acked)


def test_synced_server_leads_with_the_accepted_server_that_synced_it(build_dir):
    """The first sync after a recovery has reached one of four empty servers, which then wins the election."""
    with contextlib.closing(Ensemble(build_dir, "qqqqq", SMALL_LOGS)) as e:
        accepted, synced = e.servers[0], e.servers[-1]
        acked = write_everywhere(e.start(), "early")
        kill(*e.servers)
        for s in e.servers[1:-1]:
            lose_disk(s)
        quoll(build_dir, "ensemble", "recover", accepted.datadir / "zoo.cfg", "--accept-loss")
        e.start()
        assert e.leader() is synced
        assert_kept(e, acked)


@pytest.mark.parametrize("source", [0, -1])  # the highest ID wins a tie
def test_growing_from_standalone_resumes_after_a_crash_in_the_first_sync(build_dir, source):
    """One empty server has stored the data when all crash. The three others exit before they have stored it."""
    with contextlib.closing(Ensemble(build_dir, "qqqqq", SMALL_LOGS)) as e:
        grown = e.servers[source]
        synced, *failing = (s for s in e.servers if s is not grown)
        with QuollMember(build_dir, grown.myid, SMALL_LOGS, grown.datadir) as standalone:
            acked = write(standalone.address, "own")
        started(synced, *failing)
        for s in failing:
            (s.datadir / "data/members").rename(s.datadir / "members")
            (s.datadir / "data/members/directory").mkdir(parents=True)
        grown.start(wait=False)
        eventually(lambda: int((synced.datadir / "data/version-2/currentEpoch").read_text()) > 0, what=e.logs)
        kill(*e.servers)
        for s in failing:
            shutil.rmtree(s.datadir / "data/members")
            (s.datadir / "members").rename(s.datadir / "data/members")
        assert_kept(e.start(), acked)


def test_growing_from_standalone_survives_several_interrupted_first_syncs(build_dir):
    """Each time, the two servers with the data sync each other, and the three others exit during the sync."""
    def epoch(server):
        file = server.datadir / "data/version-2/currentEpoch"
        return int(file.read_text()) if file.exists() else 0

    with contextlib.closing(Ensemble(build_dir, "qqqqq", SMALL_LOGS)) as e:
        grown, synced, *failing = e.servers
        with QuollMember(build_dir, grown.myid, SMALL_LOGS, grown.datadir) as standalone:
            acked = write(standalone.address, "own")
        for _ in range(3):
            before = max(epoch(grown), epoch(synced))
            started(synced, *failing)
            for s in failing:
                (s.datadir / "data/members").rename(s.datadir / "members")
                (s.datadir / "data/members/directory").mkdir(parents=True)
            grown.start(wait=False)
            eventually(lambda before=before: min(epoch(grown), epoch(synced)) > before, what=e.logs)
            kill(*e.servers)
            for s in failing:
                shutil.rmtree(s.datadir / "data/members")
                (s.datadir / "members").rename(s.datadir / "data/members")
        assert_kept(e.start(), acked)
        assert not any("possible data loss" in s.log_path.read_text() for s in e.servers)


def test_copy_of_an_outdated_member_does_not_lead(build_dir):
    """Both servers with the last writes are lost. One is empty, and the other has a copy of the third."""
    with Ensemble(build_dir, props=SMALL_LOGS) as e:
        write_everywhere(e, "early")
        behind, emptied, copy = e.servers  # the highest ID wins a tie
        behind.stop()
        write(f"{emptied.address},{copy.address}", "late")
        kill(emptied, copy)
        lose_disk(emptied)
        replace(copy.datadir / "data", behind.datadir / "data")
        assert_no_leader_is_confirmed(*e.servers)


def test_swapped_disks_serve_again_once_swapped_back(build_dir):
    def swap(a, b):
        (a.datadir / "data").rename(a.datadir / "aside")
        (b.datadir / "data").rename(a.datadir / "data")
        (a.datadir / "aside").rename(b.datadir / "data")

    with Ensemble(build_dir, props=SMALL_LOGS) as e:
        acked = write_everywhere(e, "own")
        kill(*e.servers)
        swap(*e.servers[:2])
        assert_no_leader_is_confirmed(*e.servers)
        kill(*e.servers)
        swap(*e.servers[:2])
        assert_kept(e.start(), acked)


def test_observer_of_a_sole_voter_does_not_start_standalone(build_dir):
    with Ensemble(build_dir, "qQ", {"standaloneEnabled": "false", **SMALL_LOGS}) as e:
        observer = e.servers[1]
        observer.stop()
        observer.props = {k: v for k, v in observer.props.items() if not k.startswith(("server.", "peerType"))}
        del observer.props["standaloneEnabled"]
        assert "cannot start standalone" in end_by_itself(observer)


def test_recover_warns_when_its_zxid_is_not_all_or_not_comparable(build_dir):
    def report(path):
        done = quoll(build_dir, "ensemble", "recover", path, check=False)
        assert done.returncode == 1 and "holds zxid 0x" in done.stdout, done
        return done.stderr

    e = with_log_dirs(build_dir)
    server = e.servers[0]
    server.props["snapCount"] = 10
    data = server.datadir / "data"
    with e:
        write(e.hosts, "own", 30)
        eventually(lambda: "snapshot at zxid" in server.log_path.read_text(), what=server.log_tail)
        kill(*e.servers)
        assert f"{data} has no transaction log" in report(data)
        assert "WARN" not in report(server.datadir / "zoo.cfg")
        data.rename(server.datadir / "old")
        quoll(build_dir, "snapshot", "restore", server.datadir / "old", data, "--log-dir", server.datadir / "log")
        server.command()  # which writes myid
        assert "zxid not comparable" in report(server.datadir / "zoo.cfg")


def test_recover_takes_the_directory_of_a_standalone_server(build_dir):
    with contextlib.closing(QuollServer(build_dir, args=["--http-listen", "off"])) as server:
        acked = write(server.start().address, "early")
        server.stop()
        write(server.start().address, "lost")
        server.stop()
        max((server.datadir / "data/version-2").glob("log.*"), key=lambda f: int(f.suffix[1:], 16)).unlink()
        assert "newest transaction log missing" in end_by_itself(server)
        quoll(build_dir, "ensemble", "recover", server.datadir / "data", "--accept-loss")
        client = connect(server.start().address)
        assert {f"/{name}" for name in client.get_children("/")} == acked | {"/zookeeper"}
        close(client)
