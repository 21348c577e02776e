"""Small files beside the data: the sync mark, the backup key, and the `initialize` of imported data."""
import contextlib
import hmac
import os
import shutil
import subprocess

from compat import data
from harness.adminhttp import fetch, serving
from harness.quollens import Ensemble, expect_empty, started
from harness.quollproc import quoll
from harness.zkserver import free_port

SYNC_MARK = "version-2/.syncedZxid"


def with_admin_server(build, folder):
    server, port = data.standalone(build, folder, "markers/standalone"), free_port()
    server.args += [f"--set={setting}" for setting in (
        "preAllocSize=1", "admin.enableServer=true", "admin.serverAddress=127.0.0.1", f"admin.serverPort={port}")]
    return server, port


def two_of_three(build, folder):
    ensemble = Ensemble(build)
    ensemble.servers.pop().close()
    for server in ensemble.servers:
        (server.datadir / "data").symlink_to(folder / f"markers/imported{server.myid}")
    return ensemble


def write(build, folder):
    (folder / "markers/standalone").mkdir(parents=True)
    server, port = with_admin_server(build, folder)
    with server:
        data.fill(serving(server, port).address)  # its private znode makes a backup need the key
        quoll(build, "snapshot", "save", folder / "imported", "--http", f"127.0.0.1:{port}")
        quoll(build, "create", "/acknowledged", "--zk", server.address)
        server.kill9()
    with contextlib.closing(two_of_three(build, folder)) as ensemble:
        for member in ensemble.servers:  # one at a time, because an election removes the file
            quoll(build, "snapshot", "restore", folder / "imported", folder / f"markers/imported{member.myid}")
            expect_empty(member)
            started(member)
            member.kill9()
            assert (member.datadir / "data/quoll.initialize.imported").exists()


def observe_sync_mark(build, folder):
    """The log ends within an acknowledged transaction. Only the mark tells that from an incomplete write."""
    torn = shutil.copytree(folder / "markers/standalone", folder / "torn")
    (log,) = (path for path in torn.glob("version-2/log.*") if b"/acknowledged" in path.read_bytes())
    os.truncate(log, log.read_bytes().index(b"/acknowledged"))
    server = data.standalone(build, folder, "torn")
    done = subprocess.run(server.command()[0], capture_output=True, text=True, timeout=60, check=False)
    (torn / SYNC_MARK).unlink()
    with server:
        return {"status": done.returncode, "is called corrupt": "corrupt transaction log" in done.stderr,
                "znodes without the mark": sorted(data.znodes(server))}


def observe_backup_key(build, folder):
    """The old key gives no access, and its file does not prevent the next backup."""
    file = folder / "markers/standalone/quoll.backup-key"
    old, (server, port) = file.read_bytes(), with_admin_server(build, folder)
    proof = hmac.new(old, b"127.0.0.1:%d" % port, "sha256").hexdigest().upper()
    with server:
        serving(server, port)
        status = fetch(port, "/commands/snapshot?streaming=false", headers={"Authorization": f"backup-key {proof}"})[0]
        quoll(build, "snapshot", "save", folder / "next", "--http", f"127.0.0.1:{port}")
    return {"status with the old key": status, "is replaced": file.read_bytes() != old,
            "backup": quoll(build, "snapshot", "export", folder / "next").stdout.count('"/app/secret"')}


def observe_imported(build, folder):
    """Without their markers, the members would wait for the third one."""
    with two_of_three(build, folder) as ensemble:
        return [data.znodes(server) for server in ensemble.servers]


def observe(build, folder):
    return {"sync mark": observe_sync_mark(build, folder), "backup key": observe_backup_key(build, folder),
            "imported": observe_imported(build, folder)}
