"""A forgotten, unmounted or mistaken dataLogDir is refused or reported, and the advice loses nothing."""
import pathlib
import shutil

import pytest
from harness.quollens import Ensemble, Said, assert_quiet, started
from harness.quollproc import QuollProcess, quoll
from harness.zkserver import eventually, free_port

APACHES = pathlib.Path(__file__).parents[2] / "fixtures" / "zookeeper-data" / "apache-3.8" / "version-2"
NO_LOG = "snapshot without transaction log"


def fill(directory, *patterns):
    """Copies these files of a standalone Apache server."""
    (directory / "version-2").mkdir(parents=True, exist_ok=True)
    for pattern in patterns:
        for file in APACHES.glob(pattern):
            shutil.copy(file, directory / "version-2")
    return directory


def flags(data, logs, port=0):
    return ["--data", data, "--client-listen", f"127.0.0.1:{port}", "--set", "preAllocSize=64",
            *(["--set", f"dataLogDir={logs}"] if logs else [])]


def contents(*directories):
    return {f: f.read_bytes() for d in directories if d for f in d.glob("version-2/*")}


def refusal(build_dir, data, logs=None):
    before = contents(data, logs)
    done = quoll(build_dir, "server", *flags(data, logs), "--http-listen", "off", check=False)
    assert done.returncode != 0 and contents(data, logs) == before
    return done.stderr


def log_of_start(build_dir, data, logs=None, *settings, create=None):
    port = free_port()
    with QuollProcess(build_dir, "server", *flags(data, logs, port), *(f"--set={s}" for s in settings)) as server:
        if create:
            quoll(build_dir, "create", "--zk", f"127.0.0.1:{port}", create, "x")
        assert server.end() == 0
        return server.err.read_text()


@pytest.mark.parametrize("mount", [None, "empty"])
def test_several_snapshots_without_logs_are_refused_until_the_logs_are_named(build_dir, tmp_path, mount):
    data, logs = fill(tmp_path / "a", "snapshot.*"), fill(tmp_path / "b", "log.*")
    for _ in range(2):
        assert "transaction logs missing" in refusal(build_dir, data, mount and tmp_path / mount)
    assert "recovered zxid 0xae" in log_of_start(build_dir, data, logs)


def test_a_server_without_syncs_may_lose_its_logs_and_warns(build_dir, tmp_path):
    """Such servers often keep their logs in a tmpfs."""
    assert NO_LOG in log_of_start(build_dir, fill(tmp_path / "a", "snapshot.*"), tmp_path / "tmpfs", "forceSync=no")


def test_the_loss_of_the_logs_can_be_accepted(build_dir, tmp_path):
    data = fill(tmp_path / "a", "snapshot.*")
    assert "quoll ensemble recover" in refusal(build_dir, data)
    quoll(build_dir, "ensemble", "recover", data, "--accept-loss")
    assert "WARN" not in log_of_start(build_dir, data)


@pytest.mark.parametrize("usual", ["datalog", "log", "data/log"])
def test_logs_in_a_usual_place_are_named(build_dir, tmp_path, usual):
    data, logs = fill(tmp_path / "data", "snapshot.0"), fill(tmp_path / usual, "log.*")
    assert f"{logs}/version-2" in refusal(build_dir, data)


@pytest.mark.parametrize("mount", [None, "empty"])
@pytest.mark.parametrize("snapshot", ["snapshot.0", "snapshot.97"])
def test_a_single_snapshot_starts_with_a_warning(build_dir, tmp_path, snapshot, mount):
    assert NO_LOG in log_of_start(build_dir, fill(tmp_path / "data", snapshot), mount and tmp_path / mount)


def test_a_server_that_never_had_a_client_restarts_without_a_warning(build_dir, tmp_path):
    fill(tmp_path / "datalog", "log.*")
    for _ in range(2):
        assert "WARN" not in log_of_start(build_dir, tmp_path / "data")


def test_logs_that_end_before_the_snapshot_are_reported(build_dir, tmp_path):
    data, old = fill(tmp_path / "a", "snapshot.*"), fill(tmp_path / "b", "log.1")
    assert "transaction logs older than the snapshot" in log_of_start(build_dir, data, old)


def test_the_documented_steps_undo_a_start_without_the_log_directory(build_dir, tmp_path):
    data, logs = fill(tmp_path / "a", "snapshot.0"), fill(tmp_path / "b", "log.*")
    assert NO_LOG in log_of_start(build_dir, data, create="/stray")
    said = refusal(build_dir, data, logs)
    assert "transaction logs in both directories" in said and "Do not merge" in said and "data-directory.md" in said
    (data / "stray").mkdir()
    for name in ("log.1", "reachedZxid"):
        shutil.move(data / "version-2" / name, data / "stray")
    assert "recovered zxid 0xae" in log_of_start(build_dir, data, logs)


@pytest.mark.parametrize("in_data,in_logs,message,advises_move", [
    (["*"], [], "misplaced transaction log", True),
    (["*"], ["log.99"], "transaction logs in both directories", False),
    (["log.*"], ["snapshot.*"], "dataDir and dataLogDir are swapped", False),
    (["snapshot.0"], ["*"], "misplaced snapshot", False),
    ([], ["*"], "misplaced snapshot", False),
])
def test_a_move_is_advised_only_into_an_empty_directory(build_dir, tmp_path, in_data, in_logs, message, advises_move):
    said = refusal(build_dir, fill(tmp_path / "a", *in_data), fill(tmp_path / "b", *in_logs))
    assert message in said and ("move the" in said.lower()) == advises_move


def taken_over(build_dir, separate, snapshots):
    """Members with Apache's epoch files and these snapshots, but no logs."""
    e = Ensemble(build_dir, props={"preAllocSize": 64})
    for s, snapshot in zip(e.servers, snapshots):
        if separate:
            s.props["dataLogDir"] = fill(s.datadir / "log")
        files = fill(s.datadir / "data") / "version-2"
        shutil.copy(APACHES / "snapshot.0", files / snapshot)
        for name in ("acceptedEpoch", "currentEpoch"):
            (files / name).write_text("1")
    return e


@pytest.mark.parametrize("separate,last", [(True, "snapshot.0"), (False, "snapshot.100000000")])
def test_members_of_an_apache_ensemble_that_never_had_a_client_start(build_dir, monkeypatch, separate, last):
    if not separate:
        monkeypatch.setenv("QUOLL_JAVA_OPTIONS", "")
    e = taken_over(build_dir, separate, ["snapshot.0", "snapshot.0", last])
    said = Said(e.servers[0])
    with e:
        eventually(lambda: NO_LOG in said.text(), what=said.tail)


@pytest.mark.parametrize("separate", [True, False])
def test_apache_members_without_their_logs_do_not_outvote_one_that_has_them(build_dir, monkeypatch, separate):
    monkeypatch.setenv("QUOLL_JAVA_OPTIONS", "")
    e = taken_over(build_dir, separate, ["snapshot.0"] * 3)
    intact, *others = e.servers
    fill(intact.datadir / ("log" if separate else "data"), "log.*")
    try:
        assert_quiet(*started(*others))
        others[0].stop()
        assert_quiet(*started(others[0]), others[1])
        intact.start(wait=False)
        eventually(lambda: intact.mode() == "leader" and all(s.mode() for s in others), what=intact.log_tail)
        assert quoll(build_dir, "ls", "--zk", f"127.0.0.1:{others[0].port}", "/").stdout.split() != ["zookeeper"]
    finally:
        e.close()


@pytest.mark.parametrize("snapshot", ["snapshot.0", "snapshot.97"])
def test_an_apache_member_with_a_new_log_directory_syncs_from_the_leader(build_dir, snapshot):
    e = taken_over(build_dir, True, ["snapshot.0"] * 3)
    new, *intact = e.servers
    fill(new.datadir / "data", snapshot)
    shutil.rmtree(new.datadir / "log")
    for s in intact:
        fill(s.datadir / "log", "log.*")
    with e:
        for _ in range(2):
            ours, theirs = (quoll(build_dir, "tree", "--zk", s.address, "/", check=False) for s in (new, intact[0]))
            assert new.mode() == "follower" and ours.stdout == theirs.stdout != ""
            new.stop()
            new.start()


@pytest.mark.parametrize("snapshot, members", [("snapshot.0", 3), ("snapshot.97", 3), ("snapshot.0", 1)])
def test_apache_members_that_all_lack_their_logs_wait_for_them(build_dir, snapshot, members):
    """The other voters are empty."""
    e = taken_over(build_dir, True, ["snapshot.0"] * members)
    try:
        for s in e.servers[:members]:
            fill(s.datadir / "data", snapshot)
            shutil.rmtree(s.datadir / "log")
        for _ in range(2):
            logs = [Said(s) for s in e.servers]
            started(*e.servers)
            eventually(lambda logs=logs: any("possible data loss" in log.text() for log in logs), what=e.logs)
            assert_quiet(*e.servers)
            for s in e.servers:
                s.stop()
        for s in e.servers[:members]:
            fill(s.datadir / "log", "log.*")
        said = Said(e.servers[0])
        e.start()
        assert "recovered zxid 0xae" in said.text()
    finally:
        e.close()


@pytest.mark.parametrize("directory", ["data", "log"])
def test_the_initialize_file_gives_no_vote_to_an_apache_member_without_its_logs(build_dir, directory):
    e = taken_over(build_dir, True, ["snapshot.0"] * 3)
    try:
        pair = e.servers[:2]
        for s in pair:
            shutil.rmtree(s.datadir / "log/version-2")
            (s.datadir / directory / "initialize").touch()
            s.start(wait=False)
        eventually(lambda: all(s.mode() or "remove 'initialize'" in s.log_tail() for s in pair), what=e.logs)
        assert not any(s.mode() for s in pair)
    finally:
        e.close()
