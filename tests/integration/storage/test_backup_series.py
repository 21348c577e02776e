"""`quoll snapshot save DIR --keep N`, and restoring the newest backup of a directory."""
import pytest

from harness.quollproc import quoll
from harness.quollsrv import QuollServer
from harness.zkserver import free_port

OLD = ["quoll-20260101T000000Z.snapshot", "quoll-20260102T000000Z.snapshot", "quoll-20260103T000000Z.snapshot"]
FOREIGN = ["notes.txt", "quoll-20250101T000000Z.snapshot.gz", "quoll-2025011T000000Z.snapshot", "quoll-monday.snapshot"]


@pytest.fixture(scope="module")
def admin():
    return f"127.0.0.1:{free_port()}"


@pytest.fixture(scope="module")
def server(build_dir, admin):
    with QuollServer(build_dir, args=["--set", "admin.serverAddress=127.0.0.1", "--set", "admin.enableServer=true",
                                      "--set", f"admin.serverPort={admin.split(':')[1]}"]) as s:
        yield s


@pytest.fixture
def backups(tmp_path):
    (tmp_path / "backups").mkdir()
    for name in OLD + FOREIGN:
        (tmp_path / "backups" / name).write_text("old")
    return tmp_path / "backups"


def names(directory):
    return {path.name for path in directory.iterdir()}


def test_keep_removes_only_older_backups_and_restore_takes_the_newest(build_dir, zk, admin, backups, tmp_path):
    zk.create("/kept")
    quoll(build_dir, "snapshot", "save", f"{backups}/", "--keep", 2, "--http", admin)
    (new,) = names(backups) - set(OLD + FOREIGN)
    assert names(backups) == {new, OLD[-1], *FOREIGN}
    assert new in quoll(build_dir, "snapshot", "restore", backups, tmp_path / "data").stdout
    assert '"/kept"' in quoll(build_dir, "snapshot", "export", tmp_path / "data").stdout


def test_failed_backup_removes_nothing(build_dir, backups):
    failed = quoll(build_dir, "snapshot", "save", backups, "--keep", 1, "--http", f"127.0.0.1:{free_port()}",
                   check=False)
    assert failed.returncode != 0 and names(backups) == set(OLD + FOREIGN)


def test_new_backup_stays_when_others_have_a_later_time(build_dir, server, admin, tmp_path):
    (tmp_path / "quoll-29990101T000000Z.snapshot").write_text("from a wrong clock")
    saved = quoll(build_dir, "snapshot", "save", tmp_path, "--keep", 1, "--http", admin).stdout
    (left,) = names(tmp_path)
    assert left in saved


def test_corrupt_newest_backup_is_named_and_no_older_one_is_taken(build_dir, backups, tmp_path):
    refused = quoll(build_dir, "snapshot", "restore", backups, tmp_path / "data", check=False)
    assert refused.returncode != 0 and OLD[-1] in refused.stderr and not (tmp_path / "data").exists()


def test_keep_without_a_directory_is_refused(build_dir, tmp_path):
    refused = quoll(build_dir, "snapshot", "save", tmp_path / "missing", "--keep", 3, check=False)
    assert refused.returncode == 2 and "--keep needs a directory" in refused.stderr
