"""The command line on znodes as people use it: large trees and values, locked parents, chroots, odd standard inputs. One server for all."""
import socket
import subprocess

import pytest
from kazoo.security import make_digest_acl

from harness.ownhosts import OwnHosts
from harness.quollproc import QuollProcess, quoll
from harness.quollsrv import QuollServer
from harness.skipping import skip_loudly
from harness.subtrees import fill
from harness.zkserver import eventually, free_port


@pytest.fixture(scope="module")
def server(build_dir):
    with QuollServer(build_dir, args=["--set", "jute.maxbuffer=20000000", "--set", "forceSync=no"]) as s:
        yield s


@pytest.fixture(name="cli")
def fixture_cli(build_dir, server):
    def run(*args, chroot="", **kw):
        return quoll(build_dir, *args, **{"check": False, **kw, "env": {"QUOLL_ZK": server.address + chroot, **kw.get("env", {})}})

    return run


def test_large_tree(cli, server, zk):
    """A list of more than 4 MiB, and its removal: in batches, within a --timeout that holds for one answer, not for all of them."""
    n = 22000
    fill(zk, "/large", [f"{i:06d}-{'x' * 200}" for i in range(n)])
    fill(zk, f"/large/000007-{'x' * 200}", ["a", "b"])
    assert cli("ls", "/large").stdout.count("\n") == n
    assert cli("ls", "-R", "/large").stdout.count("\n") == n + 3
    before = server.zxid()
    done = cli("rm", "-r", "/large", "--timeout", "5000")
    assert (done.returncode, done.stderr) == (0, "")
    assert not zk.exists("/large")
    assert server.zxid() - before < n / 10


def test_removal_that_is_refused(cli, zk):
    """Nothing goes when the root has another version, or when a part cannot be listed; a locked child is named."""
    fill(zk, "/refused", ["a", "b"])
    done = cli("rm", "-r", "/refused", "--version", "3")
    assert done.returncode == 1 and "version" in done.stderr
    assert cli("rm", "-r", "/refused", "--version", "1", "--exclude", "a").returncode == 1  # no batch has the root
    assert len(zk.get_children("/refused")) == 2
    zk.create("/refused/locked", acl=[make_digest_acl("bob", "secret", all=True)])
    zk.set_acls("/refused/a", [make_digest_acl("bob", "secret", all=True)])
    done = cli("rm", "-r", "/refused")
    assert done.returncode == 1 and "/refused/a" in done.stderr and "--auth" in done.stderr
    assert len(zk.get_children("/refused")) == 3
    assert cli("rm", "-r", "/refused", "--auth", "digest:bob:secret").returncode == 0


def test_large_values(cli, build_dir, server):
    """What the server takes can be written and read. A server that takes less closes the connection: its limit is named."""
    value = "x" * (6 << 20)
    assert cli("create", "/value", "-", stdin=value).returncode == 0
    assert cli("get", "/value").stdout == value
    with QuollServer(build_dir) as small:
        done = quoll(build_dir, "create", "/value", "-", "--zk", small.address, stdin=value, check=False)
        assert done.returncode == 1 and "jute.maxbuffer" in done.stderr and str(len(value)) in done.stderr


def test_parents_without_a_value_accepts_an_existing_znode(cli, zk):
    zk.create("/there", b"kept")
    assert cli("create", "-p", "/there").returncode == 0
    assert cli("create", "-p", "/there", "").returncode == 1
    assert zk.get("/there")[0] == b"kept"


def test_parents(cli, zk):
    """What exists needs no right to be made; what is missing is, the chroot included. Who only reads is told that it is missing."""
    locked = [make_digest_acl("bob", "secret", all=True)]
    zk.create("/locked", acl=locked)
    zk.add_auth("digest", "bob:secret")
    zk.create("/locked/mine")
    assert cli("create", "-p", "/locked/mine/x/y", "1").stdout == "/locked/mine/x/y\n"
    assert cli("create", "-p", "/locked/mine/x/z", "1").returncode == 0
    done = cli("create", "-p", "/locked/other/x", "1")
    assert done.returncode == 1 and "/locked/other;" in done.stderr
    for args in (["ls", "/"], ["get", "/x"], ["set", "/x", "1"], ["rm", "/x"], ["stat", "/x"]):
        done = cli(*args, chroot="/apps/one")
        assert done.returncode == 4 and "/apps/one" in done.stderr and "chroot" in done.stderr
    assert cli("create", "-p", "/x/y", "1", chroot="/apps/one").stdout == "/x/y\n"
    assert cli("get", "/apps/one/x/y").stdout == "1"
    assert cli("get", "/z", chroot="/apps/one").stderr == "quoll get: /z: no such znode\n"


def test_standard_input_is_a_socket(build_dir, server, cli):
    ours, theirs = socket.socketpair()
    with ours, subprocess.Popen([build_dir / "quoll", "create", "/from-a-socket", "-", "--zk", server.address], stdin=theirs) as p:
        theirs.close()
        ours.sendall(b"from a socket")
        ours.shutdown(socket.SHUT_WR)
        assert p.wait(60) == 0
    assert cli("get", "/from-a-socket").stdout == "from a socket"


def test_no_server_from_the_start(build_dir, tmp_path):
    """Long-running commands say which server does not answer, and why, within seconds."""
    nowhere = f"127.0.0.1:{free_port()}"
    sync = QuollProcess(build_dir, "sync", "--manifests", tmp_path, "--zk", nowhere)
    dns = QuollProcess(build_dir, "dns", "--dns-listen", f"127.0.0.1:{free_port()}", "--zk", nowhere)
    with sync.start(ready=False), dns.start(ready=False):
        for p in (sync, dns):
            eventually(lambda p=p: f"unreachable at {nowhere}: connection refused" in p.err.read_text(), what="a warning")


@pytest.mark.parametrize("timeout, session", [(5000, 10000), (40000, 40000)])
def test_patience_with_a_slow_server(build_dir, timeout, session):
    """A client leaves a server that is silent for two thirds of its session, so --timeout has to reach that, too."""
    with socket.create_server(("127.0.0.1", 0)) as listener, \
            subprocess.Popen([build_dir / "quoll", "ls", "/", "--zk", f"127.0.0.1:{listener.getsockname()[1]}", "--timeout", str(timeout)],
                             stderr=subprocess.DEVNULL) as p:
        listener.settimeout(60)
        with listener.accept()[0] as conn:
            asked = conn.recv(20, socket.MSG_WAITALL)  # length, protocol version, last zxid, timeout
            p.terminate()
    assert int.from_bytes(asked[16:20], "big") == session


def test_chroot_of_the_registry(build_dir, server, tmp_path):
    """Sync makes the chroot at once, without a complaint; DNS says that it is missing."""
    chroot = server.address + "/clusters/one"
    (tmp_path / "s.yaml").write_text("apiVersion: v1\nkind: Service\nmetadata: {name: web}\nspec: {clusterIP: 10.0.0.1, ports: [{port: 80}]}\n")
    with QuollProcess(build_dir, "dns", "--dns-listen", f"127.0.0.1:{free_port()}", "--zk", chroot).start() as dns:
        eventually(lambda: "chroot not found: /clusters/one" in dns.err.read_text())
        with QuollProcess(build_dir, "sync", "--manifests", tmp_path, "--zk", chroot).start() as sync:
            eventually(lambda: dns.metric("quoll_table_services") == 1)
            assert "WARN" not in sync.err.read_text()


@pytest.mark.parametrize("setting", ["tickTime=abc", "clientPort=65536", "secureClientPort=65536", "server.1=a:b"])
def test_refused_settings_name_their_key_once(build_dir, tmp_path, setting):
    key = setting.split("=")[0]
    refused = quoll(build_dir, "server", "--data", tmp_path, "--set", setting, check=False)
    assert refused.returncode == 2 and refused.stderr.startswith(f"quoll server: --set {key}: ")
    assert refused.stderr.count(key) == 1


def test_a_server_that_is_no_pod(build_dir, tmp_path):
    data = tmp_path / "data"
    refused = quoll(build_dir, "server", "--kubernetes", "--data", data, "--http-listen", "off", check=False)
    assert refused.returncode == 2 and refused.stderr.startswith("quoll server: --kubernetes: ") and refused.stderr.count("\n") == 1, refused
    assert not data.exists()


def test_36_volume_of_another_pod(build_dir, tmp_path):
    if reason := OwnHosts.missing():
        skip_loudly(reason)
    data, hosts = tmp_path / "data", OwnHosts(tmp_path)
    data.mkdir()
    (data / "myid").write_text("7\n")
    hosts.tell({"quoll-2.quoll-peers.default.svc.cluster.local": "10.0.0.2"})
    refused = subprocess.run(hosts.command([build_dir / "quoll", "server", "--kubernetes", "--data", data, "--http-listen", "off"], "quoll-2"),
                             capture_output=True, text=True, timeout=60, check=False)
    assert refused.returncode == 2 and "myid says 7, but this is server 3" in refused.stderr
    assert [p.name for p in data.iterdir()] == ["myid"] and (data / "myid").read_text() == "7\n"


def test_42_variables_of_services(build_dir, tmp_path):
    """A pod has variables for every Service, whose names may begin like ours."""
    env = {}
    for name in ("QUOLL", "QUOLL_DNS", "QUOLL_ZK", "QUOLL_HTTP", "QUOLL_CLIENT"):
        port = f"{name}_PORT_2181_TCP"
        env |= {f"{name}_SERVICE_HOST": "10.96.0.7", f"{name}_SERVICE_PORT": "2181", f"{name}_SERVICE_PORT_HTTP": "8080", f"{name}_PORT": "tcp://10.96.0.7:2181",
                port: "tcp://10.96.0.7:2181", f"{port}_PROTO": "tcp", f"{port}_PORT": "2181", f"{port}_ADDR": "10.96.0.7"}
    with QuollProcess(build_dir, "server", "--data", tmp_path, "--client-listen", f"127.0.0.1:{free_port()}", env=env) as p:
        assert "SERVICE" not in p.log_tail() and "10.96" not in p.log_tail()
