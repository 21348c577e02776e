"""Where `quoll snapshot save` writes: status 0 means that a complete backup has arrived there."""
import os
import pty
import subprocess

import pytest

from harness.adminhttp import serving
from harness.clients import close, connect
from harness.quollens import QuollMember
from harness.quollproc import quoll
from harness.zkserver import WAIT_S, free_port


@pytest.fixture(name="address", scope="module")
def fixture_address(build_dir):
    """The AdminServer of a server whose snapshot is larger than a pipe's buffer."""
    port = free_port()
    props = {"admin.enableServer": "true", "admin.serverAddress": "127.0.0.1", "admin.serverPort": port,
             "admin.rateLimiterIntervalInMS": 0}
    with QuollMember(build_dir, 0, props) as server:
        client = connect(serving(server).address)
        client.create("/large", os.urandom(300_000))
        close(client)
        yield f"127.0.0.1:{port}"


@pytest.fixture(name="save")
def fixture_save(build_dir, address, tmp_path):
    def start(target, http=address, **kw):
        return subprocess.Popen([build_dir / "quoll", "snapshot", "save", target, "--http", http], cwd=tmp_path,
                                stderr=subprocess.PIPE, **{"stdout": subprocess.PIPE, **kw})

    return start


@pytest.fixture(name="verify")
def fixture_verify(build_dir, tmp_path):
    def verify(content):
        (tmp_path / "arrived").write_bytes(content)
        assert "digest" in quoll(build_dir, "snapshot", "verify", tmp_path / "arrived").stdout
        assert len(content) > 300_000

    return verify


def finish(process, status=0):
    out, err = process.communicate(timeout=WAIT_S)
    assert process.returncode == status, err
    return out, err.decode()


@pytest.mark.parametrize("target", ("-", "link"))
def test_standard_output_gets_the_backup_alone(save, verify, tmp_path, target):
    (tmp_path / "link").symlink_to("/proc/self/fd/1")
    out, err = finish(save(target))
    verify(out)
    assert f"{len(out)} bytes" in err and (tmp_path / "link").is_symlink() and not (tmp_path / "-").exists()


def test_a_non_blocking_pipe_gets_everything(save, verify):
    reader, writer = os.pipe()
    os.set_blocking(writer, False)
    process = save("-", stdout=writer)
    os.close(writer)
    with open(reader, "rb") as pipe:
        verify(pipe.read())
    finish(process)


def test_a_fifo_stays_and_its_reader_gets_the_backup(save, verify, tmp_path):
    os.mkfifo(tmp_path / "fifo")
    process = save("fifo")
    verify(subprocess.run(["cat", tmp_path / "fifo"], capture_output=True, check=True, timeout=WAIT_S).stdout)
    finish(process)
    assert (tmp_path / "fifo").is_fifo()


def test_a_link_stays_and_its_target_becomes_private(save, verify, tmp_path):
    for name in ("old", "victim"):
        (tmp_path / name).write_text("old")
    (tmp_path / "latest").symlink_to("old")
    (tmp_path / "latest.part").symlink_to("victim")
    finish(save("latest"))
    verify((tmp_path / "old").read_bytes())
    assert (tmp_path / "old").stat().st_mode & 0o777 == 0o600
    assert (tmp_path / "latest").is_symlink() and (tmp_path / "victim").read_text() == "old"


def test_an_output_that_takes_nothing_is_a_failure(save):
    reader, writer = os.pipe()
    os.close(reader)
    assert "Broken pipe" in finish(save("-", stdout=writer), 3)[1]
    os.close(writer)
    with open("/dev/full", "wb") as full:
        assert "No space left" in finish(save("-", stdout=full), 3)[1]
    assert "standard output" in finish(save("-", preexec_fn=lambda: os.close(1)), 3)[1]
    ours, theirs = pty.openpty()
    assert "terminal" in finish(save("-", stdout=theirs), 2)[1]
    os.close(ours)
    os.close(theirs)


def test_the_address_may_be_a_url(save, address):
    finish(save("backup", http=f"http://{address}/"))
    assert "invalid --http" in finish(save("backup", http=f"ftp://{address}"), 2)[1]


def test_a_backup_in_a_pipe_is_refused_with_the_remedy(build_dir):
    done = quoll(build_dir, "snapshot", "verify", "/dev/stdin", stdin="ZKSN", check=False)
    assert done.returncode == 3 and "it is a pipe; save the data to a file" in done.stderr, done.stderr
