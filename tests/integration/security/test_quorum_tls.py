"""TLS between servers: keys of both kinds, Apache's servers among ours, who is refused, and the way there without a pause."""
import socket
import ssl

import pytest

from harness import apache
from harness.clients import close, connect, rolling_restarts
from harness.pki import Pki
from harness.quollens import Ensemble
from harness.quollsrv import QuollServer
from harness.reconfens import Changing, line_of
from harness.skipping import need_apache, skip_loudly
from harness.zkserver import WAIT_S, free_port
from harness.quorum_tls import end_by_itself, logs_say, start_without, tls_props, try_one, write_through_leader_change

@pytest.fixture(scope="module")
def pki(tmp_path_factory):
    return Pki(tmp_path_factory.mktemp("pki"), "right")


@pytest.fixture(scope="module")
def keys(pki):
    return pki.key("member")


@pytest.fixture(scope="module", autouse=True)
def available(build_dir):
    missing = QuollServer.available(build_dir)
    if missing:
        pytest.fail(missing)


@pytest.mark.parametrize("kind", ("pem", "pkcs12", "certificate"))
def test_ensemble(build_dir, pki, keys, kind):
    """certificate: the key is in a file beside it, as in a secret of Kubernetes."""
    props = tls_props(pki, keys, kind == "pkcs12")
    if kind == "certificate":
        props["ssl.quorum.keyStore.location"] = pki.dir / "member.crt"
    with Ensemble(build_dir, "qqq", props) as ens:
        write_through_leader_change(ens)
        quorum, election = ens.quorum_ports(ens.leader())
        for port in (quorum, election):
            with socket.create_connection(("127.0.0.1", port), timeout=WAIT_S) as s:
                context = ssl.create_default_context(cafile=str(pki.ca))
                context.load_cert_chain(str(keys[0]))
                with context.wrap_socket(s, server_hostname="127.0.0.1") as t:
                    assert t.version() == "TLSv1.3"


@pytest.mark.parametrize("value", (-1, 0, 10))
def test_timeouts_that_are_off_or_meant_as_seconds_keep_no_member_out(build_dir, pki, keys, value):
    timeouts = dict.fromkeys(("cnxTimeout", "quorumCnxnTimeoutMs", "connectToLearnerMasterLimit", "leaderConnectDelayDuringRetryMs",
                              "fastleader.maxNotificationInterval"), value)
    with Ensemble(build_dir, "qqq", {**tls_props(pki, keys), **timeouts, "nio.sessionlessCnxnTimeout": min(value, 0)}) as ens:
        write_through_leader_change(ens)


@pytest.mark.parametrize("version", (ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3), ids=("tls1.2", "tls1.3"))
def test_nothing_is_resumed(build_dir, pki, keys, version):
    """Java's TLS 1.2 comes back with whatever ticket it was given, which must not cost it the connection."""
    with Ensemble(build_dir, "qqq", tls_props(pki, keys)) as ens:
        port = ens.quorum_ports(ens.leader())[1]
        context = ssl.create_default_context(cafile=str(pki.ca))
        context.load_cert_chain(str(keys[0]))
        context.minimum_version = context.maximum_version = version
        session = None
        for _ in range(2):
            with socket.create_connection(("127.0.0.1", port), timeout=WAIT_S) as s:
                with context.wrap_socket(s, server_hostname="127.0.0.1", session=session) as t:
                    assert not t.session_reused
                    session = t.session
                    assert not session.has_ticket


@pytest.mark.parametrize("kinds", ("qqa", "aaq"))
def test_with_apache(build_dir, pki, keys, kinds):
    need_apache()
    if missing := [str(jar) for jar in apache.NETTY if not jar.exists()]:
        skip_loudly(f"no {missing[0]}, without which Apache's server speaks no TLS to others (apt-get install libnetty-java)")
    with Ensemble(build_dir, kinds, tls_props(pki, keys)) as ens:
        write_through_leader_change(ens)


@pytest.mark.parametrize("kinds", ("qqq", "qqa", "qqqQ"))
def test_certificates_name_addresses(build_dir, pki, kinds):
    """The list of servers has names."""
    if "a" in kinds:
        need_apache()
    lines = {f"server.{n}": f"localhost:{free_port()}:{free_port()}:{'observer' if k.isupper() else 'participant'}" for n, k in enumerate(kinds, 1)}
    with Ensemble(build_dir, kinds, {**tls_props(pki, pki.key("addressed", "IP:127.0.0.1")), **lines}) as ens:
        write_through_leader_change(ens)


def test_large_snapshot(build_dir, pki, keys):
    """More than any buffer on the way."""
    with Ensemble(build_dir, "qqq", {**tls_props(pki, keys), "forceSnapshotSync": "true"}) as ens:
        zk = connect(ens.leader().address)  # not the one that is killed
        zk.ensure_path("/big")
        for n in range(60):
            zk.create(f"/big/{n}", bytes([n]) * 900000)
        behind = ens.followers()[0]
        behind.kill9()
        zk.set("/big/1", b"changed")
        behind.start()
        one = connect(behind.address)
        one.sync("/")
        assert one.get("/big/1")[0] == b"changed" and one.get("/big/59")[0] == bytes([59]) * 900000
        close(one, zk)


def test_strange_authority(build_dir, pki, keys, tmp_path):
    """It does not serve, and says why; the others do."""
    other = Pki(tmp_path, "wrong")
    ens = Ensemble(build_dir, "qqq", tls_props(pki, keys))
    outsider = ens.servers[2]
    outsider.props.update(tls_props(other, other.key("outsider")))
    try:
        start_without(ens, outsider)
        try_one(ens)
        logs_say([outsider], "TLS")
        assert outsider.mode() is None
    finally:
        ens.close()


def test_wrong_name(build_dir, pki, keys):
    """Its certificate is for another host: neither those that it calls nor those who call it take it for right."""
    for check in ("true", "false"):
        ens = Ensemble(build_dir, "qqq", {**tls_props(pki, keys), "ssl.quorum.hostnameVerification": check})
        ens.servers[0].props.update(tls_props(pki, pki.key(f"elsewhere-{check}", "DNS:elsewhere.example")))
        try:
            start_without(ens, ens.servers[0])
            if check == "false":
                ens.servers[0].wait_ready()
            else:
                logs_say(ens.servers[1:], "does not name")
        finally:
            ens.close()


def test_only_members_may_call(build_dir, pki, keys):
    """The authority has signed other certificates, too. With one of them nobody can follow and read all data, until the list names its host."""
    # Without the guest, a quorum of four needs every member. Heartbeats would replace a leader that a busy machine
    # does not schedule for 400 ms, and the change is refused until that server is in sync again.
    with Changing(build_dir, "qqq", {**tls_props(pki, keys), "quoll.leaderTimeoutMs": 0}) as ens:
        host = "127.0.0.9"
        line = line_of(free_port()).replace("127.0.0.1:", f"{host}:", 1)
        guest = ens.make(4, "q", int(line.rsplit(":", 1)[1]), {**ens.lines, 4: line})
        guest.config.write_text(guest.config.read_text().replace(str(keys[0]), str(pki.key("guest", f"IP:{host}")[0])))
        guest.start(wait=False)
        ens.servers.append(guest)
        logs_say(ens.servers[:3], "(CN=guest) names no ensemble member (expected a host such as 127.0.0.1)")
        assert guest.mode() is None
        ens.reconfig(joining=f"server.4={line}", hosts=ens.servers[0].address)
        guest.wait_ready()
        assert guest.mode() == "follower"


def test_plain_is_refused(build_dir, pki, keys):
    ens = Ensemble(build_dir, "qqq", tls_props(pki, keys))
    plain = ens.servers[2]
    for key in [k for k in plain.props if "ssl" in k]:
        del plain.props[key]
    try:
        start_without(ens, plain)
        try_one(ens)
        assert plain.mode() is None
    finally:
        ens.close()


@pytest.mark.parametrize("props, told", (
    ({"sslQuorum": "true"}, "keyStore.location"),
    ({"sslQuorum": "true", "ssl.quorum.keyStore.location": "/nowhere/key.pem"}, "/nowhere/key.pem"),
    ({"sslQuorum": "true", "ssl.quorum.keyStore.location": "JCEKS"}, "keytool"),
    ({"portUnification": "true", "ssl.quorum.keyStore.location": "/etc/passwd", "ssl.quorum.keyStore.type": "PEM"}, "/etc/passwd: unknown format"),
))
def test_bad_settings(build_dir, tmp_path, props, told):
    if props.get("ssl.quorum.keyStore.location") == "JCEKS":
        store = tmp_path / "store.p12"  # the name says nothing
        store.write_bytes(b"\xce\xce\xce\xce\0\0\0\2" + bytes(40))
        props = {**props, "ssl.quorum.keyStore.location": store}
    ens = Ensemble(build_dir, "qqq", props)
    try:
        assert told in end_by_itself(ens.servers[0])
    finally:
        ens.close()


def test_bad_password_is_not_shown(build_dir, pki, keys):
    props = {**tls_props(pki, keys, True), "ssl.quorum.keyStore.password": "not-the-secret"}
    ens = Ensemble(build_dir, "qqq", props)
    try:
        said = end_by_itself(ens.servers[0])
        assert str(keys[1]) in said and "not-the-secret" not in said
    finally:
        ens.close()


def test_from_plain_to_tls(build_dir, pki, keys):
    """Three rolling restarts: unification on, TLS on, unification off. A client goes on all the time."""
    stages = ({**tls_props(pki, keys), "sslQuorum": "false", "portUnification": "true"},
              {**tls_props(pki, keys), "portUnification": "true"}, {**tls_props(pki, keys), "portUnification": "false"})
    with Ensemble(build_dir, "qqq") as ens:
        rolling_restarts(ens, *(lambda s, props=props: s.props.update(props) for props in stages))
