"""A command that knows why it fails or waits says so, with the remedy."""
import json
import os
import pty
import select
import socket
import subprocess

import pytest

from harness.installation import Installation
from harness.quollproc import QuollProcess, QuollUp, quoll
from harness.subtrees import Cli, fixture_cli, fixture_top  # noqa: F401
from harness.zkserver import WAIT_S, eventually, free_port


def test_a_trailing_slash_is_refused_with_the_remedy(cli, top):
    """A script's /app/$NAME must fail if NAME is empty."""
    for command in ("ls",), ("ls", "-R"), ("rm", "-r"):
        assert "omit the last slash" in cli(*command, f"{top}/", status=2).stderr


def test_set_and_the_shell_name_the_command_that_creates(cli, top):
    assert "'quoll create -p PATH VALUE'" in cli("set", f"{top}/a/b", "v", status=4).stderr
    assert "'quoll create -p PATH VALUE'" in cli("shell", "-c", f"create -p {top}/a/b v", status=1).stderr
    cli("shell", "-c", f"quoll create -p {top}/a/b v")
    assert cli.lines("get", f"{top}/a/b") == ["v"]


def test_resolve_explains_an_empty_result(build_dir, tmp_path):
    def manifest(kind, name, **fields):
        return {"apiVersion": "v1", "kind": kind, "metadata": {"name": name, "namespace": "shop"}, **fields}

    ports = [{"port": 80}]
    objects = [manifest("Service", name, spec={"ports": ports}) for name in ("cart", "db")]
    objects.append(manifest("Endpoints", "db", subsets=[{"notReadyAddresses": [{"ip": "10.1.0.1"}], "ports": ports}]))
    (tmp_path / "shop.yaml").write_text("\n---\n".join(map(json.dumps, objects)))
    with QuollUp(build_dir, "--manifests", tmp_path) as up:
        cli = Cli(build_dir, up.zk)
        assert "did you mean 'cart.shop'?" in cli("resolve", "cart", status=4).stderr
        assert "did you mean 'cart.shop:80'?" in cli("resolve", "cart:80", status=4).stderr
        assert "did you mean" not in cli("resolve", "car", status=4).stderr
        assert "no endpoints" in cli("resolve", "cart.shop").stderr
        assert "--all" in cli("resolve", "db.shop").stderr
        assert cli("resolve", "db.shop", "--all").stderr == cli("resolve", "db.shop", "-o", "plain").stderr == ""


def test_a_backup_from_a_closed_port_names_the_setting(cli, tmp_path):
    done = cli("snapshot", "save", tmp_path / "backup", "--http", f"127.0.0.1:{free_port()}", status=5)
    assert "admin.enableServer=true" in done.stderr


def test_a_refused_four_letter_word_logs_the_setting_once(build_dir):
    port = free_port()
    with QuollProcess(build_dir, "server", "--client-listen", f"127.0.0.1:{port}",
                      "--set", "4lw.commands.whitelist=srvr") as server:
        for word in b"srvr", b"mntr", b"mntr", b"conf":
            with socket.create_connection(("127.0.0.1", port), WAIT_S) as connection:
                connection.sendall(word)
                connection.recv(4096)
        assert server.log_tail().count("add it to 4lw.commands.whitelist") == 2


def test_a_waiting_lock_says_so_only_on_a_terminal(cli, top):
    screen, terminal = pty.openpty()
    with cli.start("lock", top, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as holder:
        holder.stdout.readline()
        silent, told = (cli.start("lock", top, "--", "true", stderr=to) for to in (subprocess.PIPE, terminal))
        shown = b""
        while f"'quoll lock --list {top}'".encode() not in shown:
            assert select.select([screen], [], [], WAIT_S)[0], shown
            shown += os.read(screen, 4096)
        eventually(lambda: len(cli.lines("lock", "--list", top)) == 4)  # with the heading
    assert silent.communicate(timeout=WAIT_S)[1] == b"" and told.wait(WAIT_S) == 0
    os.close(screen)
    os.close(terminal)


@pytest.mark.parametrize("myid, settings, refused", [
    (1, "clientPort=2881", True), (1, "clientPort=3888", True), (None, "clientPort=3888", True),
    (1, "clientPort=2881 clientPortAddress=127.0.0.1", True), (1, "clientPort=2881 clientPortAddress=127.0.0.9", False),
    (1, "clientPort=2881 clientPortAddress=127.0.0.9 quorumListenOnAllIPs=true", True),
    (2, "clientPort=2881", False), (None, "clientPort=2881", False), (1, "clientPort=12881", False)])
def test_check_refuses_a_port_for_both_clients_and_servers(build_dir, tmp_path, myid, settings, refused):
    lines = [f"server.{n}=127.0.0.{n}:288{n}:3888" for n in (1, 2, 3)] + settings.split()
    (tmp_path / "zoo.cfg").write_text("\n".join([f"dataDir={tmp_path}", "initLimit=5", "syncLimit=2", *lines]))
    if myid:
        (tmp_path / "myid").write_text(str(myid))
    done = quoll(build_dir, "server", "--check", tmp_path / "zoo.cfg", check=False)
    assert (done.returncode, "port used twice" in done.stderr) == (2 * refused, refused), done.stderr


def test_status_tells_a_waiting_server_from_a_stopped_one(build_dir, tmp_path):
    with Installation(build_dir, tmp_path) as zk:
        zk.configure(f"clientPort={zk.port}", "clientPortAddress=127.0.0.1", "initLimit=5", "syncLimit=2",
                     *(f"server.{n}=127.0.0.1:{free_port()}:{free_port()}" for n in (1, 2, 3)))
        zk.data.mkdir()
        (zk.data / "myid").write_text("1")
        stopped = zk.run("status")
        zk.do("start")
        waiting = zk.run("status")
    assert (waiting.returncode, waiting.stdout) == (1, stopped.stdout)
    assert "not serving" in waiting.stderr and "not serving" not in stopped.stderr
