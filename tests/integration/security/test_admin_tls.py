"""The AdminServer by TLS, with the same keys at Apache's server and ours, asked by curl and openssl."""
import contextlib
import json
import re
import shutil
import socket
import subprocess

import pytest
from kazoo.security import make_acl

from harness.clients import close, connect
from harness.either import either_server
from harness.pki import Pki
from harness.quollens import QuollMember
from harness.quollproc import quoll
from harness.adminhttp import OPEN
from harness.zkserver import WAIT_S, eventually, free_port

RUOK = {"command": "ruok", "error": None}


@pytest.fixture(scope="module", name="pki")
def fixture_pki(tmp_path_factory):
    made = Pki(tmp_path_factory.mktemp("pki"), "authority")
    for name in ("server", "client"):
        made.key(name)
    return made


def keys(pki, **more):
    return {**OPEN, "admin.serverPort": free_port(), "ssl.quorum.keyStore.location": pki.dir / "server-both.pem", "ssl.quorum.trustStore.location": pki.ca,
            **{k.replace("_", "."): v for k, v in more.items()}}


def curl(pki, port, *args, scheme="https", path="ruok"):
    return subprocess.run(["curl", "-sS", "--cacert", pki.ca, "-m", str(WAIT_S), *map(str, args), f"{scheme}://127.0.0.1:{port}/commands/{path}"],
                          capture_output=True, check=False)


def answers(pki, port, *args, **kwargs):
    done = curl(pki, port, *args, **kwargs)
    return done.returncode == 0 and json.loads(done.stdout) == RUOK


def ready(pki, port, *args):
    """The client port is open a moment before the AdminServer has more to say than that it does not serve."""
    eventually(lambda: answers(pki, port, *args), what="the AdminServer")


@pytest.mark.parametrize("kind", ("quoll", "apache"))
def test_both_at_one_port(build_dir, pki, kind):
    props = keys(pki, admin_portUnification="true")
    with either_server(build_dir, kind, **props):
        ready(pki, props["admin.serverPort"])
        for scheme in ("https", "http"):
            assert answers(pki, props["admin.serverPort"], scheme=scheme), scheme


@pytest.mark.parametrize("kind", ("quoll", "apache"))
def test_tls_alone(build_dir, pki, kind):
    props = keys(pki, admin_forceHttps="true")
    with either_server(build_dir, kind, **props):
        ready(pki, props["admin.serverPort"])
        assert curl(pki, props["admin.serverPort"], scheme="http").returncode != 0


def test_only_with_a_certificate(build_dir, pki):
    """Which is said on both sides."""
    props = keys(pki, admin_forceHttps="true", admin_needClientAuth="true")
    port = props["admin.serverPort"]
    with QuollMember(build_dir, 0, props) as s:
        ready(pki, port, "--cert", pki.dir / "client.crt", "--key", pki.dir / "client.key")
        told = [curl(pki, port).stderr for _ in range(10)]
        assert all(b"certificate required" in t for t in told), told
        eventually(lambda: "refused: TLS: the peer presented no certificate" in s.log_path.read_text(), what="the log line")


def plain_status(address, path, *args):
    done = subprocess.run(["curl", "-s", "--noproxy", "*", "-o", "/dev/null", "-w", "%{http_code}", *args, f"http://{address}/{path}"],
                          capture_output=True, check=False, timeout=WAIT_S)
    return int(done.stdout)


@contextlib.contextmanager
def server_with_http_listen(build_dir, tmp_path, props):
    """Yields the address of --http-listen."""
    port = free_port()
    lines = {"dataDir": tmp_path / "data", "preAllocSize": 64, "clientPort": free_port(), "clientPortAddress": "127.0.0.1", **props}
    (tmp_path / "zoo.cfg").write_text("".join(f"{key}={value}\n" for key, value in lines.items()))
    with subprocess.Popen([build_dir / "quoll", "server", tmp_path / "zoo.cfg", "--http-listen", f"127.0.0.1:{port}"]) as server:
        try:
            eventually(lambda: plain_status(f"127.0.0.1:{port}", "readyz") == 200, what="the server")
            yield f"127.0.0.1:{port}"
        finally:
            server.kill()


@pytest.mark.parametrize("key_store", ("server-both.pem", "missing.pem"))
def test_http_listen_serves_no_commands_if_a_certificate_is_required(build_dir, pki, tmp_path, key_store):
    """Also if the AdminServer itself cannot start."""
    props = keys(pki, admin_forceHttps="true", admin_needClientAuth="true", ssl_quorum_keyStore_location=pki.dir / key_store)
    with server_with_http_listen(build_dir, tmp_path, props) as address:
        assert [plain_status(address, page) for page in ("healthz", "readyz", "metrics")] == [200] * 3
        for page in "commands", "commands/dump", "commands/snapshot", "commands/conf":
            assert plain_status(address, page, "-H", "Authorization: digest a:b") == 403, page
        assert plain_status(address, "commands/shed_connections", "-H", "Authorization: digest a:b", "-d", '{"percentage": 100}') == 403
        refused = quoll(build_dir, "snapshot", "save", tmp_path / "backup", "--http", address, check=False)
        assert refused.returncode == 1 and "use https://" in refused.stderr and "--auth" not in refused.stderr


def test_a_local_backup_needs_no_https_if_no_certificate_is_required(build_dir, pki, tmp_path):
    """As in 0.3.0. The same caller could use HTTPS, and nothing crosses the network."""
    with server_with_http_listen(build_dir, tmp_path, keys(pki, admin_forceHttps="true")) as address:
        eventually(lambda: plain_status(address, "commands/monitor") == 200, what="the commands")
        assert "znodes at zxid" in quoll(build_dir, "snapshot", "save", tmp_path / "backup", "--http", address).stdout


def test_a_required_certificate_that_plain_http_bypasses_is_reported(build_dir, pki, tmp_path):
    def check(**more):
        lines = {"dataDir": tmp_path, **keys(pki, admin_needClientAuth="true", **more)}
        (tmp_path / "zoo.cfg").write_text("".join(f"{key}={value}\n" for key, value in lines.items()))
        return "AdminServer open without a certificate" in quoll(build_dir, "server", "--check", tmp_path / "zoo.cfg").stderr

    assert [check(), check(admin_portUnification="true"), check(admin_forceHttps="true")] == [True, True, False]


def test_no_keys(build_dir):
    """As with Apache's: the server serves, and its AdminServer stays closed."""
    port = free_port()
    with QuollMember(build_dir, 0, {**OPEN, "admin.serverPort": port, "admin.portUnification": "true"}) as s:
        assert "AdminServer disabled: ssl.quorum.keyStore.location: not set" in s.log_path.read_text()
        with pytest.raises(ConnectionRefusedError):
            socket.create_connection(("127.0.0.1", port))


def test_new_certificate(build_dir, pki, tmp_path):
    """Used from the next connection on, while the one before goes on with the old one."""
    store = tmp_path / "both.pem"
    pki.key("second")
    shutil.copy(pki.dir / "server-both.pem", store)
    props = keys(pki, admin_forceHttps="true", ssl_quorum_keyStore_location=store)

    def subject():
        args = ["openssl", "s_client", "-connect", f"127.0.0.1:{props['admin.serverPort']}", "-CAfile", pki.ca, "-verify_return_error", "-ign_eof"]
        done = subprocess.run(args, input=b"GET /commands/ruok HTTP/1.0\r\n\r\n", capture_output=True, check=True, timeout=WAIT_S).stdout.decode()
        assert '"ruok"' in done
        return re.search(r"subject=CN ?= ?(\w+)", done)[1]

    with QuollMember(build_dir, 0, props):
        assert subject() == "server"
        shutil.copy(pki.dir / "second-both.pem", tmp_path / "new")
        (tmp_path / "new").rename(store)
        assert subject() == "second"


def test_large_answers(build_dir, pki, tmp_path):
    """Snapshots for slow readers, of whom one goes away in between."""
    props = keys(pki, admin_portUnification="true")
    port = props["admin.serverPort"]
    with QuollMember(build_dir, 0, props) as s:
        zk = connect(s.address)
        for made in [zk.create_async(f"/{n}", bytes(500000)) for n in range(20)]:
            made.get(timeout=WAIT_S)
        readers = []
        for n, (scheme, rate) in enumerate((("https", "1k"), ("https", "10M"), ("http", "10M"))):
            readers.append(subprocess.Popen(["curl", "-sSf", "--cacert", pki.ca, "-H", "Authorization: digest a:b", "--limit-rate", rate, "-o",
                                             tmp_path / f"{n}", f"{scheme}://127.0.0.1:{port}/commands/snapshot"]))
            eventually((tmp_path / f"{n}").exists, what="the first bytes")  # the server writes one snapshot at a time
        readers[0].kill()
        assert [r.wait(WAIT_S) for r in readers[1:]] == [0, 0]
        readers[0].wait()
        assert (tmp_path / "1").stat().st_size > 20 * 500000
        assert (tmp_path / "1").read_bytes() == (tmp_path / "2").read_bytes()
        close(zk)


def test_backup(build_dir, pki, tmp_path):
    """`quoll snapshot save`, which shows and trusts certificates from key stores of any kind."""
    Pki(tmp_path, "wrong")
    props = keys(pki, admin_forceHttps="true", admin_needClientAuth="true")

    def save(ca, **kwargs):
        return quoll(build_dir, "snapshot", "save", tmp_path / "backup", "--http", f"https://127.0.0.1:{props['admin.serverPort']}", "--auth", "digest:a:b",
                     "--tls-ca", ca, "--tls-cert", pki.dir / "client.crt", **kwargs)

    with QuollMember(build_dir, 0, props):
        ready(pki, props["admin.serverPort"], "--cert", pki.dir / "client.crt", "--key", pki.dir / "client.key")
        assert "znodes at zxid" in save(pki.ca).stdout
        refused = save(tmp_path / "wrong.pem", check=False)
        assert refused.returncode == 5 and "certificate" in refused.stderr
        refused = quoll(build_dir, "snapshot", "save", tmp_path / "backup", "--http", f"https://127.0.0.1:{props['admin.serverPort']}",
                        "--tls-ca", pki.ca, check=False)
        assert refused.returncode == 5 and "certificate required" in refused.stderr and "set --tls-cert" in refused.stderr
        refused = save(tmp_path / "none.pem", check=False)
        assert refused.returncode == 2 and f"{tmp_path}/none.pem: No such file" in refused.stderr


def test_commands_refuse_a_trusted_certificate_of_another_host(build_dir, pki, tmp_path):
    store, port = pki.key("neighbor", san="IP:127.0.0.11")[0], free_port()
    props = keys(pki, admin_forceHttps="true", ssl_quorum_keyStore_location=store, ssl_keyStore_location=store, ssl_clientAuth="none",
                 secureClientPort=port, secureClientPortAddress="127.0.0.1")
    with QuollMember(build_dir, 0, props):
        ready(pki, props["admin.serverPort"], "--insecure")
        saved = quoll(build_dir, "snapshot", "save", tmp_path / "backup", "--http", f"https://127.0.0.1:{props['admin.serverPort']}", "--tls-ca", pki.ca,
                      check=False)
        assert saved.returncode == 5 and "certificate" in saved.stderr

        def verdict():  # a busy machine may report a timeout instead
            done = quoll(build_dir, "status", "--zk", f"127.0.0.1:{port}", "--tls-ca", pki.ca, check=False)
            return [words for words in ("standalone", "hostname mismatch") if words in done.stdout + done.stderr]

        assert eventually(verdict) == ["hostname mismatch"]


def test_the_scheme_ip_uses_the_source_address(build_dir):
    port = free_port()
    with QuollMember(build_dir, 0, {**OPEN, "admin.serverPort": port}) as s:
        zk = connect(s.address)
        zk.set_acls("/", [make_acl("ip", "127.0.0.1", all=True)])
        close(zk)
        eventually(lambda: plain_status(f"127.0.0.1:{port}", "commands/snapshot") == 401, what="the AdminServer")
        for source, status in ("127.0.0.1", 200), ("127.0.0.11", 403):
            args = "--interface", source, "-H", "Authorization: ip", "-H", "X-Forwarded-For: 127.0.0.1"
            assert plain_status(f"127.0.0.1:{port}", "commands/snapshot", *args) == status


def test_idle_connections(build_dir, pki):
    """Neither those that say nothing nor those that begin TLS and stop keep a probe out."""
    props = keys(pki, admin_portUnification="true")
    address = "127.0.0.1", props["admin.serverPort"]
    with QuollMember(build_dir, 0, props):
        ready(pki, address[1])
        idle = [socket.create_connection(address, timeout=WAIT_S) for _ in range(300)]
        for s in idle[::2]:
            s.sendall(bytes([0x16, 3, 1, 2]))
        for scheme in ("https", "http"):
            assert answers(pki, address[1], scheme=scheme), scheme
        with contextlib.suppress(ConnectionResetError):  # closed before the server had read its bytes
            assert idle[0].recv(1) == b""
        for s in idle:
            s.close()
