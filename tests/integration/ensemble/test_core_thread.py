"""The core thread of a member never waits for a file or a pipe: its system calls are recorded while an ensemble does
everything that involves one. A failure lists the calls; `strace -k` shows where each comes from."""
import collections
import re
import shutil
import socket
import ssl

import pytest

from harness import kdc as realm
from harness import machine
from harness.adminhttp import fetch
from harness.clients import close, connect, create_at_last
from harness.disks import lose_disk
from harness.kerberos_login import put_into_realm, section
from harness.pki import Pki
from harness.quollens import LEARNED, Ensemble, Said, last_way
from harness.quorum_sasl import ON, jaas
from harness.quorum_tls import logs_say, tls_props
from harness.reconfens import SUPER, Changing
from harness.skipping import need, need_kdc
from harness.syscalls import blocking_calls, trace
from harness.zkserver import WAIT_S, eventually, free_port

WORDS = "conf cons crst dirs dump envi isro mntr ruok srst srvr stat wchc wchp wchs".split()


@pytest.fixture(autouse=True)
def need_ptrace():
    need(machine.PTRACE)


def assert_core_threads_never_blocked(ens):
    for server in ens.servers:
        server.stop()
    calls = collections.defaultdict(set)
    for server in ens.servers:
        for call in blocking_calls(server, "quoll-core"):
            target = re.search(r'(?:\d<|")((?:/|pipe:)[^>"]*)', call.replace(str(server.datadir), "/SERVER"))
            calls[target[1] if target else call].add(call.split("(")[0])
    if calls:
        lines = [f"{target}: {' '.join(sorted(calls[target]))}" for target in sorted(calls)]
        pytest.fail("blocking calls on the core thread:\n" + "\n".join(lines))


def ask_everything(server):
    for word in WORDS:
        assert server.four_letter(word)
    assert "znode_count" in fetch(server.http_port, "/metrics")[2]
    names = re.findall(r'href="/commands/(\w+)"', fetch(server.http_port, "/commands")[2])
    assert {"snapshot", "watches_by_path", "shed_connections"} < set(names)
    for name in names:
        post = {"method": "POST", "body": b'{"percentage": 0}'} if name == "shed_connections" else {}
        path = f"/commands/{name}?streaming=false"
        assert fetch(server.http_port, path, headers={"Authorization": f"digest {SUPER}"}, **post)[0] == 200, name


def presented_name(pki, key, port):
    context = ssl.create_default_context(cafile=str(pki.ca))
    context.load_cert_chain(str(key))
    with socket.create_connection(("127.0.0.1", port), timeout=WAIT_S) as plain:
        with context.wrap_socket(plain, server_hostname="127.0.0.1") as tls:
            return tls.getpeercert()["subject"][0][0][1]


def write(ens, count):
    client = connect([s.address for s in ens.servers if s.process])
    create_at_last(client, f"/at-{ens.leader().zxid()}", b"")
    client.create("/ephemeral-", ephemeral=True, sequence=True)
    for _ in range(count):
        client.set("/", b"x" * 100)
    close(client)


def rejoin(server):
    """Returns how it was synchronized."""
    said = Said(server)
    server.start()
    return eventually(lambda: last_way(LEARNED, said.text()), what=server.log_tail)


def test_replication_reports_and_tls_leave_the_core_thread_free(build_dir, tmp_path):
    pki = Pki(tmp_path, "ca")
    keys = pki.key("member")
    ens = Changing(build_dir, "qqqQ", {
        **tls_props(pki, keys), **ON, "java.security.auth.login.config": jaas(tmp_path), "audit.enable": "true",
        "commitLogCount": 5, "snapshotSizeFactor": 0, "snapCount": 200, "autopurge.purgeInterval": 1})
    for server in ens.servers:
        server.http_port = free_port()
        server.args = ["--log-level", "debug", "--http-listen", "off", "--set", "admin.enableServer=true",
                       "--set", "admin.serverAddress=127.0.0.1", "--set", f"admin.serverPort={server.http_port}"]
        trace(server)
    with ens:
        write(ens, 10)
        for server in ens.servers:
            ask_everything(server)
        pki.key("renewed")[0].replace(keys[0])
        for server in ens.servers:
            logs_say([server], "key and certificates reloaded")
        assert presented_name(pki, keys[0], int(ens.lines[1].split(":")[2])) == "renewed"

        follower = ens.followers()[0]
        follower.kill9()
        write(ens, 30)  # more than the leader keeps in memory
        assert rejoin(follower) == "DIFF"

        observer = ens.by_id(4)
        observer.kill9()
        lose_disk(observer)
        write(ens, 300)  # past a snapshot
        assert rejoin(observer) == "SNAP"

        ens.reconfig(joining=f"server.4={ens.lines[4].replace('observer', 'participant')}")
        eventually(lambda: observer.mode() == "follower", what=ens.logs)
        leader = ens.leader()
        leader.stop()  # a leadership transfer
        write(ens, 1)
        leader.start()
        ens.leader().kill9()  # an election
        write(ens, 1)
        assert_core_threads_never_blocked(ens)


def test_kerberos_and_system_cas_leave_the_core_thread_free(build_dir, tmp_path, monkeypatch):
    need_kdc()
    pki = Pki(tmp_path, "ca")
    (tmp_path / "certs").mkdir()
    (tmp_path / "kdc").mkdir()
    shutil.copy(pki.ca, tmp_path / "certs" / "ca.pem")
    pki.run("rehash", tmp_path / "certs")
    with realm.Kdc(tmp_path / "kdc") as kdc:
        for key, value in {**kdc.env, "SSL_CERT_DIR": tmp_path / "certs", "SSL_CERT_FILE": "/dev/null"}.items():
            monkeypatch.setenv(key, str(value))
        login = kdc.keytab("zkquorum/127.0.0.1"), f"zkquorum/127.0.0.1@{realm.REALM}"
        (kdc.dir / "jaas.conf").write_text(section("QuorumServer", *login) + section("QuorumLearner", *login))
        ens = Ensemble(build_dir, "qq", {
            **ON, "quorum.auth.kerberos.servicePrincipal": "zkquorum/_HOST",
            "sslQuorum": "true", "ssl.quorum.keyStore.location": pki.key("member")[0]})
        for server in ens.servers:
            trace(put_into_realm(server, kdc))
        with ens:
            logs_say(ens.servers, "quorum port authenticated as zkquorum/")
            assert_core_threads_never_blocked(ens)
