"""Clients log in by Kerberos: with a real KDC, kazoo, and Apache's client and server."""
import fcntl
import os
import pathlib
import threading

import pytest

from kazoo.exceptions import NoAuthError

from harness import kdc as realm
from harness import rawzk
from harness.clients import close, connect
from harness.locking import record_lock
from harness.quollens import Ensemble
from harness.skipping import need_apache, need_kdc
from harness.client_sasl import KINDS, PROVIDER, acl, is_closed, java_cli, send, server
from harness.quorum_tls import end_by_itself
from harness.zkserver import WAIT_S, eventually
from harness.kerberos_login import HOST, put_into_realm, section

JOE, WEB = f"joe@{realm.REALM}", f"web/shop@{realm.REALM}"
SHORT = {"kerberos.removeHostFromPrincipal": "true", "kerberos.removeRealmFromPrincipal": "true"}


@pytest.fixture(scope="module", name="kdc")
def running_kdc(tmp_path_factory):
    need_kdc()
    where = tmp_path_factory.mktemp("kdc")
    with realm.Kdc(where) as k:
        (where / "tickets").mkdir()
        (where / "jaas.conf").write_text(section("Server", k.keytab(HOST), f"{HOST}@{realm.REALM}"))
        (where / "client.conf").write_text(section("Client", k.keytab("joe", "web/shop"), JOE))
        yield k


@pytest.fixture(autouse=True)
def in_the_realm(kdc, monkeypatch):
    """Ours and kazoo read the environment; Apache's JVM a property."""
    for key, value in {**kdc.env, "KRB5_CLIENT_KTNAME": f"{kdc.dir}/joe.keytab", "KRB5CCNAME": f"DIR:{kdc.dir}/tickets"}.items():
        monkeypatch.setenv(key, value)


def as_principal(name):
    """kazoo's arguments."""
    return {"sasl_options": {"mechanism": "GSSAPI", "principal": name}}


@KINDS
@pytest.mark.parametrize("props, joe_is, web_is", (
    ({}, JOE, WEB),
    ({"kerberos.removeRealmFromPrincipal": "true"}, "joe", "web/shop"),
    (SHORT, "joe", "web"),
    ({"security.auth_to_local": "RULE:[1:$1](j.*)s/(j)(o)/$2$1/ RULE:[2:$2-$1@$0](.*-web@.*)s/@.*//"},
     f"oje@{realm.REALM}", f"shop-web/shop@{realm.REALM}"),
    ({"security.auth_to_local": "RULE:[2:$2-$1]", **SHORT}, JOE, "shop-web"),
), ids=("whole", "without realm", "first part", "rules", "no rule for joe"))
def test_names(build_dir, kdc, kind, props, joe_is, web_is):
    with put_into_realm(server(build_dir, kind, None, {**props, "superUser": web_is}), kdc) as s:
        joe, web = connect(s.address, **as_principal(JOE)), connect(s.address, **as_principal(WEB))
        joe.create("/joe", b"1", acl=acl("auth", ""))
        assert joe.get_acls("/joe")[0] == acl("sasl", joe_is)
        web.create("/web", b"2", acl=acl("auth", ""))
        assert web.get_acls("/web")[0] == acl("sasl", web_is)
        with pytest.raises(NoAuthError):
            joe.get("/web")
        assert web.get("/joe")[0] == b"1"  # the super user
        close(joe, web)


@KINDS
def test_java_client(build_dir, kdc, kind):
    need_apache()
    with put_into_realm(server(build_dir, kind, None), kdc) as s:
        said = java_cli(s.address, kdc.dir / "client.conf", "create", "/java", "1", "auth::cdrwa", system={
            "java.security.krb5.conf": kdc.config, "zookeeper.server.principal": f"{HOST}@{realm.REALM}"})
        joe = connect(s.address, **as_principal(JOE))
        assert joe.exists("/java"), said
        assert joe.get_acls("/java")[0] == acl("sasl", JOE)
        close(joe)


@KINDS
def test_no_ticket(build_dir, kdc, kind):
    with put_into_realm(server(build_dir, kind, None), kdc) as s:
        for token in b"", b"x" * 5000, b"\x60\x82":
            client = rawzk.RawClient(s.port)
            assert send(client, token) == (-115, None)
            assert is_closed(client)
            client.close()


def test_another_process_holds_the_replay_cache(build_dir, kdc, monkeypatch):
    """If somebody wants one that is shared, a login waits for it, and nobody whom another thread serves."""
    monkeypatch.setenv("KRB5RCACHEDIR", str(kdc.dir))
    path = kdc.dir / f"krb5_{os.geteuid()}.rcache2"
    with put_into_realm(server(build_dir, "q", None, {"quoll.netThreads": 2}), kdc) as s, open(path, "a+b") as cache:
        zk = connect(s.address)
        record_lock(cache, fcntl.F_WRLCK, fcntl.F_OFD_SETLKW)
        joe = []
        login = threading.Thread(target=lambda: joe.append(connect(s.address, **as_principal(JOE))))
        login.start()
        waiting = f":{path.stat().st_ino} "
        eventually(lambda: any("->" in line and waiting in line for line in pathlib.Path("/proc/locks").read_text().splitlines()),
                   what=lambda: f"a login that waits: {pathlib.Path('/proc/locks').read_text()}")
        assert zk.create_async("/x").get(timeout=WAIT_S) == "/x"
        cache.close()
        login.join(WAIT_S)
        close(*joe, zk)


def test_ensemble(build_dir, kdc):
    """Whoever leads knows who asks, whichever server the client came to."""
    need_apache()
    ens = Ensemble(build_dir, "qqa", PROVIDER)
    for s in ens.servers:
        put_into_realm(s, kdc)
    with ens:
        for s in ens.servers:
            joe, web = connect(s.address, **as_principal(JOE)), connect(s.address, **as_principal(WEB))
            path = joe.create(f"/joe{s.myid}", b"1", acl=acl("auth", ""))
            assert joe.get_acls(path)[0] == acl("sasl", JOE)
            web.sync("/")
            with pytest.raises(NoAuthError):
                web.set(path, b"2")
            close(joe, web)


@pytest.mark.parametrize("keytab, principal, told", (
    ("zookeeper-127.0.0.1", "other/host", "no key for other/host"),
    ("missing", HOST, "missing.keytab"),
    ("zookeeper-127.0.0.1", None, "Server has no principal"),
))
def test_bad_settings(build_dir, kdc, tmp_path, keytab, principal, told):
    path = tmp_path / "jaas.conf"
    text = section("Server", f"{kdc.dir}/{keytab}.keytab", principal)
    path.write_text(text if principal else text.replace('principal="None"', ""))
    s = server(build_dir, "q", path)
    try:
        assert told in end_by_itself(s)
    finally:
        s.close()
