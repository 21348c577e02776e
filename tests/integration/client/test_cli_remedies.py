"""The remedy that an error names solves the problem."""
import pathlib
import re
import shlex

import pytest

from harness.quollens import Ensemble
from harness.quollproc import QuollProcess, QuollUp, quoll
from harness.subtrees import fixture_cli, fixture_top  # noqa: F401
from harness.zkserver import eventually, free_port


def suggested(error):
    """The arguments of the only command that the error quotes."""
    return shlex.split(re.search(r"'quoll (.*)'", error)[1])


@pytest.fixture(name="running", scope="module")
def fixture_running(build_dir):
    address = f"127.0.0.1:{free_port()}"
    with QuollProcess(build_dir, "server", "--data", "data", "--client-listen", address) as process:
        process.zk, process.admin = address, f"127.0.0.1:{process.http_port}"
        yield process


def test_status_tells_unchecked_servers_from_failed_ones(build_dir):
    def status(zk):
        return quoll(build_dir, "status", "--zk", zk, check=False)

    with Ensemble(build_dir, "qqq", {"quoll.leaderTimeoutMs": 0}) as e:
        eventually(lambda: status(e.hosts).returncode == 0, what="health")
        done = status(e.servers[0].address)
        assert done.returncode == 1 and done.stdout.endswith("1 of 3 servers are confirmed to serve clients\n")
        assert "not checked: 2 of 3 servers, which may be healthy" in done.stderr and "--zk" in done.stderr
        assert not status(e.hosts).stderr
        leader, failed = e.leader(), e.followers()[0]
        failed.kill9()
        for zk in e.hosts, f"{leader.address},{failed.address}":
            assert "may be healthy" not in status(zk).stderr


@pytest.mark.parametrize("key, below", [("app.hosts", "app.hosts[0]"), ("app/hosts", "app/hosts[0]"),
                                        ("app", "app/db/url"), ("app.host", None)])
def test_a_list_or_map_names_a_key_below_it(cli, top, key, below):
    cli("config", "import", top, "-", stdin="app: {hosts: [a, b], db: {url: a}}")
    error = cli("config", "get", top, key, status=4).stderr
    if below:
        assert f"'{below}'" in error and cli("config", "get", top, below).stdout == "a"
    else:
        assert error.endswith(f"no such key: {key}\n")


def test_the_command_for_an_inherited_key_is_quoted(cli, top):
    cli("config", "put", f"{top}/my app", "a b=1")
    cli("config", "put", f"{top}/my app,prod", "c=2")
    assert cli(*suggested(cli("config", "get", f"{top}/my app,prod", "a b", status=4).stderr)).stdout == "1"


def test_a_dry_run_says_that_nothing_was_written(cli, top):
    done = cli("config", "import", top, "-", "--dry-run", stdin="a: 1")
    assert done.stdout == '+ a: "1"\n' and "nothing was written" in done.stderr
    cli("config", "get", top, "a", status=4)
    assert not cli("config", "import", top, "-", stdin="a: 1").stderr
    assert cli("config", "get", top, "a").stdout == "1"


def test_proxy_status_at_a_server_names_both_flags(build_dir, cli, running):
    error = cli("proxy", "status", "--http", running.admin, status=4).stderr
    assert "--http-listen ADDR:PORT" in error and "--http here" in error
    proxy = QuollProcess(build_dir, "proxy", "--zk", running.zk, "--map", f"{free_port()}=web.shop")
    with proxy.start(ready=False):
        eventually(lambda: "web.shop" in cli("proxy", "status", "--http", f"127.0.0.1:{proxy.http_port}").stdout)


def test_the_proxy_explains_a_name_without_its_namespace(build_dir, running):
    maps = "--map", f"{free_port()}=web", "--map", f"{free_port()}=cart.shop"
    with QuollProcess(build_dir, "proxy", "--zk", running.zk, *maps).start(ready=False) as proxy:
        eventually(lambda: re.search(r"\] web: .*NAME.NAMESPACE", proxy.log_tail()), what=proxy.log_tail)
        assert "NAMESPACE" not in eventually(lambda: re.search(r"\] cart.shop: .*", proxy.log_tail()))[0]


@pytest.mark.parametrize("second, remedy", [("127.0.0.1", "Give each entry"), ("127.0.0.2", "Set --client-listen")])
def test_only_members_with_one_address_are_told_to_change_it(cli, tmp_path, second, remedy):
    members = ",".join(f"{host}:{free_port()}:{free_port()}" for host in ("127.0.0.1", second))
    error = cli("server", "--members", members, "--data", tmp_path, "--http-listen", "off", status=2).stderr
    assert f"are both this machine. {remedy}" in error


def test_an_ambiguous_member_is_told_to_create_its_directory(build_dir, cli, tmp_path):
    members = ",".join(f"127.0.0.1:{free_port()}:{free_port()}" for _ in range(3))
    command = "server", "--members", members, "--data", tmp_path / "x1", "--client-listen", f"127.0.0.1:{free_port()}"
    error = cli(*command, "--http-listen", "off", status=2).stderr
    directory, myid = map(pathlib.Path, re.search(r"create the directory (.*) if needed.* into (.*)", error).groups())
    directory.mkdir()
    myid.write_text("2\n")
    with QuollProcess(build_dir, *command).start(ready=False) as member:
        eventually(lambda: "this is server 2 of 3" in member.log_tail(), what=member.log_tail)


@pytest.mark.parametrize("command", ["services", "resolve web.zookeeper"])
def test_before_any_sync_the_first_line_says_how_to_start_one(build_dir, cli, zk, server, top, command):
    zk.create(f"{top}/services/web/a", b'{"address":"127.0.0.1","port":80}', makepath=True)
    flags = "--zk", server.address + top
    first = cli(*command.split(), *flags, status=5).stderr.splitlines()[0]
    assert "no such namespace" not in first and "--registrations" in first.split("'")[1]
    assert "5 if the registry is incomplete" in cli(*command.split(), "--help").stdout
    with QuollProcess(build_dir, *first.split("'")[1].split()[1:], *flags):
        eventually(lambda: "80" in quoll(build_dir, *command.split(), *flags, check=False).stdout)


def test_up_beside_a_server_names_the_flags_to_change(build_dir, cli, running, tmp_path):
    for address, data in (running.zk, tmp_path), (f"127.0.0.1:{free_port()}", running.dir / "data"):
        flags = "--client-listen", address, "--data", data, "--http-listen", "off"
        error = cli("up", "--registrations", "curator", "--dns-listen", "127.0.0.1:0", *flags, status=3).stderr
        assert "another --client-listen and --data" in error
        assert "quoll up" not in cli("server", *flags, status=3).stderr
    with QuollUp(build_dir, "--registrations", "curator") as up:
        assert up.ready()


def test_a_first_backup_and_restore_follow_the_errors(cli, running, tmp_path):
    save = "snapshot", "save", f"{tmp_path}/dir/", "--http", running.admin
    pathlib.Path(re.search(r"create the directory (.*) first", cli(*save, status=3).stderr)[1]).mkdir()
    cli(*save)
    error = cli("snapshot", "restore", tmp_path / "dir", "--data-dir", tmp_path / "r1", status=2).stderr
    assert "usage: quoll snapshot restore " in error and "put --" not in error
    cli("snapshot", "restore", tmp_path / "dir", tmp_path / "r1")


@pytest.mark.parametrize("value", ["-Xmx1g", "-----BEGIN"])
def test_a_value_that_looks_like_a_flag_is_set_after_two_dashes(cli, top, value):
    assert "put -- before" in cli("set", top, value, status=2).stderr
    cli("set", top, "--", value)


def test_the_command_that_shows_a_holder_is_quoted(cli, zk, top):
    with zk.Lock(f"{top}/it's a lock", "first"):
        error = cli("lock", "--nonblock", f"{top}/it's a lock", "--", "true", status=122).stderr
        assert "first" in cli(*suggested(error)).stdout
