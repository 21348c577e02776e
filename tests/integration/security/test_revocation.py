"""Certificate revocation with a CRL file and with distribution points, for clients, members and the AdminServer."""
import contextlib
import http.client
import os
import re
import socket
import ssl
import time
import urllib.request

import pytest

from harness import rawzk
from harness.clients import close, connect, create_at_last
from harness.clock import ManualClock, is_readable
from harness.console import Console
from harness.crls import HOUR, Authority, Certificate, CrlServer, admits, der, open_session, replace
from harness.quollens import Ensemble, QuollMember, Said
from harness.quollproc import quoll
from harness.quorum_tls import end_by_itself, logs_say
from harness.reference import stated
from harness.zkserver import WAIT_S, eventually, free_port

V12, V13 = ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3
CRL_FILE, QUORUM_CRL_FILE = "quoll.ssl.crlFile", "quoll.ssl.quorum.crlFile"
REFRESH_S = 30


class Server(QuollMember):
    def __init__(self, build_dir, ca, props, own=None):
        self.secure, self.http_port = free_port(), free_port()
        super().__init__(build_dir, 0, {
            "secureClientPort": self.secure, "secureClientPortAddress": "127.0.0.1", "maxSessionTimeout": 600000,
            "nio.sessionlessCnxnTimeout": 600000, "preAllocSize": 64, "ssl.trustStore.location": ca.crt,
            "ssl.keyStore.location": (own or ca.issue("server")).store, **props,
        }, args=["--http-listen", f"127.0.0.1:{self.http_port}"])

    def on(self, clock):
        args, env = self.command()
        self.command = lambda: (args, {**(env or os.environ), **clock.env})
        return self

    def says(self, text, times=1, timeout=WAIT_S):
        eventually(lambda: self.log_path.read_text().count(text) >= times, timeout,
                   lambda: f"{text}\n{self.log_tail()}")

    def metric(self, name):
        with urllib.request.urlopen(f"http://127.0.0.1:{self.http_port}/metrics", timeout=WAIT_S) as page:
            return [float(v) for v in re.findall(rf"(?m)^quoll_tls_crl_{name}\b.* (\S+)$", page.read().decode())]

    def load(self, path, content):
        count = self.log_path.read_text().count("CRL loaded") + max(1, content.count(b"BEGIN X509 CRL"))
        replace(path, content)
        self.says("CRL loaded", count)


@pytest.fixture(name="ca")
def fixture_ca(tmp_path):
    return Authority(tmp_path, "ca")


@pytest.fixture(name="crl")
def fixture_crl(ca, tmp_path):
    return replace(tmp_path / "ca.crl", ca.crl())


@pytest.fixture(name="web")
def fixture_web():
    with CrlServer() as web:
        yield web


def is_served(tls):
    with contextlib.suppress(ssl.SSLError, ConnectionError):
        tls.sendall(rawzk.with_watch(1, rawzk.CHILDREN, "/"))
        return b"zookeeper" in tls.recv(4096)
    return False


def assert_ends(tls):
    """Within a minute, although the client sends nothing."""
    tls.settimeout(60)
    with tls, contextlib.suppress(ssl.SSLError, ConnectionError):
        assert tls.recv(1) == b""


def test_a_revoked_client_is_refused(build_dir, ca, crl):
    valid, stolen = ca.issue("valid"), ca.issue("stolen")
    with Server(build_dir, ca, {CRL_FILE: replace(crl, ca.crl(stolen))}) as s:
        assert [admits(s.secure, c, v) for c in (valid, stolen) for v in (V12, V13)] == [True, True, False, False]
        s.says("peer certificate rejected (CN=stolen): certificate revoked: the CRL of CN=ca lists CN=stolen")
        assert s.metric("unavailable_total") == [0]


@pytest.mark.parametrize("version", (V12, V13))
def test_a_reload_ends_open_and_resumed_connections(build_dir, ca, crl, version):
    """A ticket has no intermediate CA, and the valid client must survive the review all the same."""
    team = Authority(ca.dir, "team", ca)
    valid, stolen = team.issue("valid"), team.issue("stolen")
    with Server(build_dir, ca, {CRL_FILE: replace(crl, ca.crl() + team.crl())}) as s:
        contexts = [c.context(version) for c in (valid, stolen)]
        full = [open_session(s.secure, c) for c in contexts]
        resumed = [open_session(s.secure, c, t.session) for c, t in zip(contexts, full)]
        again = open_session(s.secure, contexts[0], resumed[0].session)
        assert all(t.session_reused for t in (*resumed, again))
        tickets = [t.session for t in full]
        s.load(crl, ca.crl() + team.crl(stolen))
        assert open_session(s.secure, contexts[1], tickets[1]) is None
        with open_session(s.secure, contexts[0], tickets[0]) as tls:
            assert not tls.session_reused
        assert_ends(full[1])
        assert_ends(resumed[1])
        s.says("closing the TLS connection with 127.0.0.1: peer certificate no longer trusted (CN=stolen)", 2)
        assert is_served(full[0]) and is_served(resumed[0]) and is_served(again)
        s.load(crl, ca.crl(team) + team.crl())
        for tls in (full[0], resumed[0], again):
            assert_ends(tls)
        s.says("(CN=valid): certificate revoked: the CRL of CN=ca lists CN=team", 3)


def test_a_connection_ends_when_its_ca_leaves_the_trust_store(build_dir, ca, tmp_path):
    old = Authority(tmp_path, "old")
    trust = replace(tmp_path / "trust.pem", old.crt.read_bytes() + ca.crt.read_bytes())
    clock = ManualClock(build_dir, tmp_path)
    with Server(build_dir, ca, {"ssl.trustStore.location": trust}).on(clock) as s:
        stays, ends = (open_session(s.secure, c.issue(f"of-{c.name}").context()) for c in (ca, old))
        replace(trust, ca.crt.read_bytes())
        assert not admits(s.secure, old.issue("late"))
        clock.advance(1000 * stated("unchanged for # s", "security.md") - 1)
        s.says("open TLS connections no longer trusted: 1;")
        assert is_served(ends)
        eventually(lambda: clock.jump(50) or is_readable(ends), what=s.log_tail)
        assert_ends(ends)
        s.says("no longer trusted (CN=of-old)")
        assert is_served(stays)
        assert s.metric("") == []


def test_stores_are_not_reloaded_if_apaches_keys_say_so(build_dir, ca, tmp_path):
    valid, new = ca.issue("valid"), Authority(tmp_path, "new")
    keys = {"client.certReload": "false", "sslQuorumReloadCertFiles": "false"}
    with Server(build_dir, ca, admin_props(ca, **keys)) as s, https(s, valid) as admin:
        replace(ca.crt, new.crt.read_bytes())
        for key in keys:
            s.says(f"certificates not reloaded: {key}=false")
        assert admits(s.secure, valid) and status_of(admin) == 200


def test_status_and_console_warn_of_a_crl(build_dir, ca, crl):
    with Server(build_dir, ca, {CRL_FILE: replace(crl, ca.crl(since=-20 * HOUR, until=HOUR))}) as s:
        def status():
            return quoll(build_dir, "status", "--zk", s.address).stdout

        assert f"CRL expires soon: {crl}: issuer CN=ca" in status()
        with Console(build_dir, s.address) as console:
            def warnings():
                return {w["code"]: w["message"] for w in console.api.get("/v1/status").json["warnings"]}

            eventually(lambda: "CRL expires soon" in warnings().get("revocation", ""), what=warnings)
        s.load(crl, Authority(ca.dir, "other").crl())
        eventually(lambda: "fails the revocation check" in status(), what=status)
        s.load(crl, ca.crl())
        eventually(lambda: "warning" not in status(), what=status)


def test_check_fails_with_a_crl_file_that_admits_nobody(build_dir, ca, crl, tmp_path):
    expired = ca.crl(since=-2 * HOUR, until=-HOUR)
    clients = {"secureClientPort": 2281, "ssl.keyStore.location": ca.issue("server").store, CRL_FILE: crl}
    for props, content, error in ((clients, expired, "CRL has expired"), (clients, expired + ca.crl(), None),
                                  (clients, expired + Authority(tmp_path, "successor").crl(), None),
                                  (clients, ca.crl(since=HOUR), "CRL is not yet valid"),
                                  ({**clients, "ssl.crl": "true"}, expired, None),
                                  (admin_props(ca, **{QUORUM_CRL_FILE: crl}), expired, "CRL has expired")):
        replace(crl, content)
        done = quoll(build_dir, "server", "--check", "--data", tmp_path / "data",
                     *(f"--set={key}={value}" for key, value in props.items()), check=False)
        assert (done.returncode == 0) == ("is valid" in done.stdout) == (not error), done.stderr
        assert (f"crlFile: {crl}: {error}: issuer CN=ca" if error else "CRL expired") in done.stderr


def test_a_handshake_that_began_before_the_reload_is_checked_against_it(build_dir, ca, crl):
    stolen = ca.issue("stolen")
    context = stolen.context()
    with Server(build_dir, ca, {CRL_FILE: crl}) as s, open_session(s.secure, context) as first:
        incoming, outgoing = ssl.MemoryBIO(), ssl.MemoryBIO()
        tls = context.wrap_bio(incoming, outgoing, session=first.session)
        with socket.create_connection(("127.0.0.1", s.secure), WAIT_S) as raw:
            while True:
                with contextlib.suppress(ssl.SSLWantReadError):
                    tls.do_handshake()
                    break
                raw.sendall(outgoing.read())
                incoming.write(raw.recv(65536))
            assert tls.session_reused
            s.load(crl, ca.crl(stolen))
            tls.write(rawzk.connect_request())
            raw.sendall(outgoing.read())
            s.says("refused: TLS: peer certificate rejected (CN=stolen): certificate revoked")


def test_a_missing_or_outdated_crl_refuses_only_new_connections(build_dir, ca, crl, tmp_path):
    valid, stolen, twin = ca.issue("valid"), ca.issue("stolen"), Authority(tmp_path, "ca~twin")
    with Server(build_dir, ca, {CRL_FILE: crl}) as s:
        stays, ends = (open_session(s.secure, c.context()) for c in (valid, stolen))
        s.load(crl, ca.crl(since=-20 * HOUR, until=4 * HOUR))
        s.says("CRL expires soon")
        (issued,), (expires,) = s.metric("issue_timestamp_seconds"), s.metric("expiration_timestamp_seconds")
        assert issued < time.time() - 19 * HOUR and expires - issued == pytest.approx(24 * HOUR, abs=60)
        for within_skew in (ca.crl(since=-HOUR, until=-60), ca.crl(since=300)):
            s.load(crl, within_skew)
            assert admits(s.secure, valid)
        for count, (content, reason) in enumerate((
                (twin.crl(), "no usable CRL: issuer CN=ca; add its complete CRL to quoll.ssl.crlFile"),
                (ca.crl(since=HOUR), "CRL is not yet valid: issuer CN=ca"),
                (ca.crl(stolen, since=-2 * HOUR, until=-HOUR), "CRL has expired: issuer CN=ca")), 1):
            s.load(crl, content)
            assert not admits(s.secure, valid)
            s.says(f"(CN=valid): {reason}")
            s.says(f"this server's certificate fails the revocation check: {ca.dir}/server.pem: {reason}")
            assert s.metric("unavailable_total") == [count]
        s.says("CRL expired")
        assert_ends(ends)
        assert is_served(stays)


def test_clock_skew_of_a_crl(build_dir, ca, crl):
    """The real clock moves on, so two cases have a margin for a slow machine."""
    skew, valid = 60 * stated("over # minutes before its thisUpdate", "security.md"), ca.issue("valid")
    with Server(build_dir, ca, {CRL_FILE: crl}) as s:
        for times, admitted in (({"since": -HOUR, "until": -skew + WAIT_S}, True),
                                ({"since": -HOUR, "until": -skew - 1}, False),
                                ({"since": skew}, True), ({"since": skew + WAIT_S}, False)):
            s.load(crl, ca.crl(**times))
            assert admits(s.secure, valid) == admitted, times


def test_an_expired_crl_is_not_blamed_on_the_certificate_of_the_client(build_dir, ca, crl):
    with Server(build_dir, ca, {CRL_FILE: replace(crl, ca.crl(since=-2 * HOUR, until=-HOUR))}) as s:
        flags = ("--zk", f"127.0.0.1:{s.secure}", "--tls-ca", ca.crt, "--tls-cert", ca.issue("valid").store)

        def rejection():
            report = quoll(build_dir, "status", *flags, check=False).stdout
            return "rejected by the peer" in report and report

        report = eventually(rejection)
        assert "the server's log has the reason" in report and "expired" not in report
        s.says("CRL has expired: issuer CN=ca")


def test_a_ticket_ends_with_its_crl(build_dir, ca, crl):
    context = ca.issue("valid").context()
    with Server(build_dir, ca, {CRL_FILE: crl}) as s:
        def attempt():
            s.load(crl, ca.crl(since=-HOUR, until=-15 * 60 + 5))
            return open_session(s.secure, context)

        with eventually(attempt, what="a session in the last seconds of a CRL") as first:
            eventually(lambda: open_session(s.secure, context, first.session) is None, what="the end of the ticket")
            assert is_served(first)


def test_the_newest_crl_of_an_issuer_applies(build_dir, ca, crl, tmp_path):
    stolen = ca.issue("stolen")
    older, newer, forged = ca.crl(since=-HOUR), ca.crl(stolen, since=120), Authority(tmp_path, "ca~twin").crl(since=300)
    with Server(build_dir, ca, {CRL_FILE: crl}) as s:
        for content in (older + newer + forged, forged + newer + older):
            s.load(crl, content)
            assert not admits(s.secure, stolen) and admits(s.secure, ca.issue("valid"))
            assert len(s.metric("expiration_timestamp_seconds")) == 3


def test_a_file_that_goes_back_to_an_older_crl_is_reported(build_dir, ca, crl, tmp_path):
    """It applies all the same, as it would after a restart."""
    stolen, other = ca.issue("stolen"), Authority(tmp_path, "other")
    older, newer = ca.crl(since=-HOUR), ca.crl(stolen)
    with Server(build_dir, ca, {CRL_FILE: replace(crl, newer)}) as s:
        for content in (older + newer, newer + other.crl(since=-2 * HOUR), older + other.crl()):
            s.load(crl, content)
        s.says(f"CRL replaced by an older one: {crl}: issuer CN=ca")
        assert s.log_path.read_text().count("CRL replaced by an older one") == 1
        assert admits(s.secure, stolen)


def test_a_partition_applies_only_to_the_certificates_that_name_it(build_dir, ca, crl):
    """The newer partition must not vouch for a certificate that the other one revokes."""
    def partition(name, *revoked, **times):
        scope = f"issuingDistributionPoint=critical,@idp\n[idp]\nfullname=URI:http://localhost/{name}"
        return ca.crl(*revoked, extensions=scope, **times)

    in_a, stolen = (ca.issue(name, "http://localhost/a") for name in ("in-a", "stolen"))
    in_b = ca.issue("in-b", "http://localhost/b")
    with Server(build_dir, ca, {CRL_FILE: replace(crl, partition("b"))}) as s:
        assert [admits(s.secure, c) for c in (in_a, stolen, in_b)] == [False, False, True]
        s.says("no usable CRL: issuer CN=ca: its CRL does not cover CN=stolen")
        s.load(crl, partition("b") + partition("a", stolen, since=-HOUR))
        assert [admits(s.secure, c) for c in (in_a, stolen, in_b)] == [True, False, True]


def test_a_crl_applies_only_to_its_own_ca(build_dir, ca, crl, tmp_path):
    """The second trust anchor is an intermediate CA, whose root has no CRL here."""
    team = Authority(tmp_path, "team", Authority(tmp_path, "root"))
    valid, stolen, of_ca = team.issue("valid"), team.issue("stolen"), ca.issue("of-ca")
    trust = replace(tmp_path / "trust.pem", ca.crt.read_bytes() + team.crt.read_bytes())
    with Server(build_dir, ca, {CRL_FILE: crl, "ssl.trustStore.location": trust}) as s:
        assert [admits(s.secure, c) for c in (valid, stolen, of_ca)] == [False, False, True]
        s.says("no usable CRL: issuer CN=team")
        s.load(crl, ca.crl(valid) + team.crl(stolen, of_ca))
        assert [admits(s.secure, c) for c in (valid, stolen, of_ca)] == [True, False, True]


def test_the_crl_of_a_new_key_covers_the_certificates_of_the_old_one(build_dir, tmp_path):
    root = Authority(tmp_path, "root")
    ca, rekeyed = Authority(tmp_path, "ca", root), Authority(tmp_path, "ca~rekeyed", root)
    crl, valid, stolen = replace(tmp_path / "ca.crl", ca.crl()), ca.issue("valid"), ca.issue("stolen")
    trust = replace(tmp_path / "trust.pem", ca.crt.read_bytes() + rekeyed.crt.read_bytes())
    with Server(build_dir, ca, {CRL_FILE: crl, "ssl.trustStore.location": trust}) as s:
        ends = open_session(s.secure, stolen.context())
        s.load(crl, rekeyed.crl(stolen))
        assert admits(s.secure, valid) and not admits(s.secure, stolen)
        assert_ends(ends)


def test_a_second_ca_of_the_same_name_does_not_hide_an_expired_crl(build_dir, ca, crl, tmp_path):
    cas = ca, Authority(tmp_path, "ca~other")
    trust = replace(tmp_path / "trust.pem", b"".join(c.crt.read_bytes() for c in cas))
    replace(crl, b"".join(c.crl(since=-2 * HOUR, until=-HOUR) for c in cas))
    with Server(build_dir, ca, {CRL_FILE: crl, "ssl.trustStore.location": trust}) as s:
        for n, issuer in enumerate(cas):
            client = issuer.issue(f"client{n}")
            replace(client.store, client.store.read_bytes() + issuer.crt.read_bytes())
            assert not admits(s.secure, client)
            s.says(f"(CN=client{n}): CRL has expired")


def test_a_ca_that_may_not_sign_crls_is_named(build_dir, tmp_path):
    ca = Authority(tmp_path, "ca", usage="keyCertSign")
    with Server(build_dir, ca, {CRL_FILE: replace(tmp_path / "ca.crl", ca.crl())}) as s:
        assert not admits(s.secure, ca.issue("valid"))
        s.says("no usable CRL: issuer CN=ca lacks the key usage cRLSign")


def test_crl_files_as_they_are_saved(build_dir, ca, crl):
    stolen = ca.issue("stolen")
    pem = ca.crl(stolen)
    with Server(build_dir, ca, {CRL_FILE: crl}) as s:
        for content in (der(pem), b"\xef\xbb\xbf" + pem.replace(b"\n", b"\r\n"), pem.decode().encode("utf-16"),
                        b"CRL of ca\n" + ca.crt.read_bytes() + pem.rstrip()):
            s.load(crl, content)
            assert not admits(s.secure, stolen)
        assert "CRL update failed" not in s.log_path.read_text()


def test_an_unusable_file_stops_the_start_but_not_a_running_server(build_dir, ca, crl):
    valid, stolen = ca.issue("valid"), ca.issue("stolen")
    pem = ca.crl(stolen)
    for content, reason in ((b"", "the file is empty"), (ca.crt.read_bytes(), "no CRL found"), (pem[:200], "truncated"),
                            (der(pem)[:-1], "truncated"), (der(pem) * 2, "use PEM for several"),
                            (pem * 257, "the limit is 256"),
                            (b" " * ((16 << 20) + 1), "16"),
                            (ca.crl(extensions="2.5.29.27=critical,DER:020101"), "delta CRL")):
        with contextlib.closing(Server(build_dir, ca, {CRL_FILE: replace(crl, content)}, valid)) as s:
            assert re.search(rf"{CRL_FILE}: .*{crl}.*{reason}", end_by_itself(s))
    with Server(build_dir, ca, {CRL_FILE: replace(crl, pem)}) as s:
        crl.unlink()
        s.says("The previous CRLs apply until they expire")
        assert s.metric("failing_sources") == [1]
        assert admits(s.secure, valid) and not admits(s.secure, stolen)
        s.load(crl, ca.crl())
        assert s.metric("failing_sources") == [0] and admits(s.secure, stolen)


def test_the_last_crl_of_the_largest_file_applies(build_dir, ca, crl, tmp_path):
    count, size = stated("or up to # in PEM", "security.md"), stated("Each source may have #", "security.md")
    stolen = ca.issue("stolen")
    content = Authority(tmp_path, "other").crl() * (count - 1) + ca.crl(stolen)
    with Server(build_dir, ca, {CRL_FILE: replace(crl, content.rjust(size, b"\n"))}) as s:
        assert admits(s.secure, ca.issue("valid")) and not admits(s.secure, stolen)


# ---- distribution points ----

def test_only_the_distribution_points_of_trusted_chains_are_contacted(build_dir, ca, web, tmp_path):
    team = Authority(tmp_path, "team", ca, web.url("ca"))
    web.files["ca"] = der(ca.crl(team))
    twin = Authority(tmp_path, "ca~twin")
    forged = Certificate(tmp_path, "forged", twin, "authorityKeyIdentifier=none", web.url("forged"))
    with Server(build_dir, ca, {"ssl.crl": "true"}) as s:
        for stranger in (forged, twin.issue("stranger", web.url("stranger")), team.issue("below", web.url("team"))):
            assert not admits(s.secure, stranger)
        assert admits(s.secure, ca.issue("valid", web.url("ca")))
        assert set(web.requests) == {"ca"}


@pytest.mark.parametrize("version", (V12, V13))
def test_a_silent_crl_server_holds_up_only_the_clients_that_need_it(build_dir, ca, web, version):
    """The waiting client already has a ticket, which must not admit it."""
    stolen = ca.issue("stolen", web.url("slow"))
    web.files = {"quick": der(ca.crl()), "slow": der(ca.crl(stolen))}
    web.silent.add("slow")
    context = stolen.context(version)
    with Server(build_dir, ca, {"ssl.crl": "true", "quoll.netThreads": 1}) as s:
        def wait_for_crl(resume=None):
            tls = context.wrap_socket(socket.create_connection(("127.0.0.1", s.secure), WAIT_S), session=resume)
            tls.sendall(rawzk.connect_request())
            tls.settimeout(0.1)

            def has_ticket():
                with contextlib.suppress(TimeoutError):
                    assert not tls.recv(1)
                return tls.session.has_ticket

            eventually(has_ticket, what="a ticket")
            return tls

        first = wait_for_crl()
        second = wait_for_crl(first.session)
        assert not second.session_reused
        assert admits(s.secure, ca.issue("valid", web.url("quick")))
        assert admits(s.secure, ca.issue("mirrored", f"{web.url('slow')} {web.url('quick')}"))
        web.silent.clear()
        assert_ends(first)
        assert_ends(second)
        s.says("refused: TLS: peer certificate rejected (CN=stolen)", 2)


def test_a_download_is_refreshed_and_ends_the_connection(build_dir, ca, web):
    """Responses that are corrupt, forged, older or too large leave the cached CRL in place."""
    bad = {"corrupt": (b"<html>", "unknown format"), "forged": (Authority(ca.dir, "ca~twin").crl(), "not signed"),
           "older": (ca.crl(since=-HOUR), "older than the cached one"), "large": (bytes(17 << 20), "too large")}
    clients = {name: ca.issue(name, web.url(name)) for name in (*bad, "stolen", "same")}
    web.files = dict.fromkeys(clients, der(ca.crl()))
    web.modified["same"] = time.time() - HOUR
    with Server(build_dir, ca, {"ssl.crl": "true"}) as s:
        connections = {name: open_session(s.secure, c.context()) for name, c in clients.items()}
        web.files.update({name: content for name, (content, _) in bad.items()}, stolen=ca.crl(clients.pop("stolen")))
        assert_ends(connections.pop("stolen"))
        eventually(lambda: s.metric("failing_sources") == [len(bad)] and web.unchanged, REFRESH_S + WAIT_S, s.log_tail)
        for name, (_, reason) in bad.items():
            eventually(lambda: re.search(f"CRL update failed: {web.url(name)}: .*{reason}", s.log_path.read_text()),
                       what=s.log_tail)
        assert all(admits(s.secure, c) for c in clients.values()) and all(map(is_served, connections.values()))


def test_a_failed_download_is_retried(build_dir, ca, web):
    valid = ca.issue("valid", web.url("ca"))
    with Server(build_dir, ca, {"ssl.crl": "true"}) as s:
        assert not admits(s.secure, valid)
        s.says(f"(CN=valid): no usable CRL: issuer CN=ca: {web.url('ca')}: ")
        web.files["ca"] = der(ca.crl())
        s.says("CRL update works again")
        assert admits(s.secure, valid)


@pytest.mark.parametrize("fails", [False, True])
def test_time_until_the_next_download(build_dir, ca, web, tmp_path, fails):
    """The thread that downloads looks at the clock at least once a second."""
    seconds = stated("every # s; # s after a failure", "security.md")[fails]
    clock, client = ManualClock(build_dir, tmp_path), ca.issue("client", web.url("ca"))
    if not fails:
        web.files["ca"] = der(ca.crl())
    s = Server(build_dir, ca, {"ssl.crl": "true"}).on(clock)
    with s, client.context().wrap_socket(socket.create_connection(("127.0.0.1", s.secure), WAIT_S)):
        s.says("CRL update failed" if fails else "CRL loaded")
        clock.advance(1000 * seconds - 1)
        assert web.requests == ["ca"]
        clock.jump(1000)
        clock.run_until(lambda: len(web.requests) == 2)


def test_the_number_of_distribution_points_is_limited(build_dir, ca, web):
    with Server(build_dir, ca, {"ssl.crl": "true"}) as s:
        assert not admits(s.secure, ca.issue("many", " ".join(web.url(str(i)) for i in range(65))))
        s.says("too many CRL distribution points: the limit is 64")


def test_the_last_of_the_most_distribution_points_is_used(build_dir, ca, web):
    """It serves a CRL of the largest size."""
    count = stated("trusted certificates, up to #", "security.md")
    web.files[str(count - 1)] = ca.crl().rjust(stated("Each source may have #", "security.md"), b"\n")
    certificate = ca.issue("many", " ".join(web.url(str(i)) for i in range(count)))
    with Server(build_dir, ca, {"ssl.crl": "true"}) as s:
        eventually(lambda: admits(s.secure, certificate), what=s.log_tail)
        assert "too many CRL distribution points" not in s.log_path.read_text()


def test_the_file_stands_in_for_a_silent_crl_server(build_dir, ca, crl, web):
    web.silent.add("ca")
    with Server(build_dir, ca, {"ssl.crl": "true", CRL_FILE: crl}) as s:
        assert admits(s.secure, ca.issue("valid", web.url("ca")))
        eventually(lambda: web.requests, what="the download")
        process = s.process
        s.stop()
        assert process.returncode == 0


# ---- the AdminServer ----

def admin_props(ca, **more):
    return {"admin.enableServer": "true", "admin.serverAddress": "127.0.0.1", "admin.serverPort": free_port(),
            "admin.forceHttps": "true", "admin.needClientAuth": "true", "ssl.quorum.trustStore.location": ca.crt,
            "ssl.quorum.keyStore.location": ca.issue("admin-server").store, **more}


def https(server, certificate):
    eventually(lambda: re.search(r"AdminServer +https", server.log_path.read_text()), what=server.log_tail)
    return contextlib.closing(http.client.HTTPSConnection("127.0.0.1", server.props["admin.serverPort"], timeout=WAIT_S,
                                                          context=certificate.context()))


def status_of(connection, command="ruok", **headers):
    with contextlib.suppress(ssl.SSLError, ConnectionError):
        connection.request("GET", f"/commands/{command}", headers=headers)
        response = connection.getresponse()
        response.read()
        return response.status
    return None


def test_the_admin_server_checks_the_crls_of_the_quorum(build_dir, ca, crl):
    valid, stolen = ca.issue("valid"), ca.issue("stolen")
    props = admin_props(ca, **{QUORUM_CRL_FILE: crl})
    with Server(build_dir, ca, props) as s, https(s, valid) as stays, https(s, stolen) as ends:
        assert status_of(stays) == status_of(ends) == 200
        s.load(crl, ca.crl(stolen))
        s.says("no longer trusted (CN=stolen)")
        eventually(lambda: status_of(ends) is None, what="the end of the connection")
        with https(s, stolen) as again:
            assert status_of(again) is None
        assert status_of(stays) == 200


def test_the_admin_server_waits_for_a_download(build_dir, ca, web):
    valid, stolen = ca.issue("valid", web.url("a")), ca.issue("stolen", web.url("b"))
    web.files = dict.fromkeys("ab", der(ca.crl(stolen)))
    with Server(build_dir, ca, admin_props(ca, **{"ssl.quorum.crl": "true"})) as s:
        with https(s, valid) as first, https(s, stolen) as second:
            assert (status_of(first), status_of(second)) == (200, None)


def test_a_superuser_that_the_crl_of_clients_revokes_takes_no_backup(build_dir, ca, crl):
    admin = ca.issue("admin")
    props = admin_props(ca, **{CRL_FILE: crl, "X509AuthenticationProvider.superUser": "CN=admin"})
    with Server(build_dir, ca, props) as s, https(s, admin) as connection:
        eventually(lambda: status_of(connection, "snapshot", Authorization="x509") == 200, what=s.log_tail)
        s.load(crl, ca.crl(admin))
        assert status_of(connection, "snapshot", Authorization="x509") == 401
        s.says("AdminServer authentication failed for 127.0.0.1: certificate CN=admin is not trusted")


# ---- members ----

def ensemble_of(build_dir, ca, props, url=None):
    ensemble = Ensemble(build_dir, "qqq", {"sslQuorum": "true", "ssl.quorum.trustStore.location": ca.crt, **props})
    for s in ensemble.servers:
        s.certificate = ca.issue(f"zk{s.myid}", url)
        s.props["ssl.quorum.keyStore.location"] = s.certificate.store
    return ensemble


def test_a_revoked_leader_is_cut_off_until_it_has_a_new_certificate(build_dir, ca, crl):
    with ensemble_of(build_dir, ca, {QUORUM_CRL_FILE: crl}) as ens:
        revoked = ens.leader()
        others = [s for s in ens.servers if s is not revoked]
        replace(crl, ca.crl(revoked.certificate))
        logs_say([revoked], "this server's certificate fails the revocation check")
        for s in others:
            logs_say([s], f"no longer trusted (CN=zk{revoked.myid}): certificate revoked")
        eventually(lambda: revoked.mode() is None and {s.mode() for s in others} == {"leader", "follower"},
                   what=ens.logs)
        renewed = ca.issue("renewed").store.read_bytes()
        replace(revoked.certificate.store, renewed)
        eventually(lambda: revoked.mode() == "follower", what=ens.logs)


def test_a_failover_and_a_new_client_do_not_wait_for_a_silent_crl_server(build_dir, ca, web):
    """Every server is in the middle of a download. Waiting for it would leave its timeout in the log."""
    web.files["ca"] = der(ca.crl())
    client, url = ca.issue("client", web.url("ca")), web.url("ca")
    ensemble = ensemble_of(build_dir, ca,
                           {"ssl.crl": "true", "ssl.quorum.crl": "true", "ssl.trustStore.location": ca.crt,
                            "ssl.keyStore.location": ca.issue("server", url).store}, url)
    for s in ensemble.servers:
        s.props.update(secureClientPort=free_port(), secureClientPortAddress="127.0.0.1")

    def overtakes_the_downloads():
        """A loaded machine may need another attempt. A server that waits fails them all."""
        leader = ens.leader()
        zk = connect(ens.hosts)
        web.requests.clear()
        web.silent.add("ca")
        logs = [Said(s) for s in ens.servers]
        eventually(lambda: len(web.requests) >= 3, REFRESH_S + WAIT_S, "a download by each server")
        began = time.monotonic()
        leader.kill9()
        create_at_last(zk, f"/after-{began}")
        written = time.monotonic()
        assert admits(ens.leader().props["secureClientPort"], client)
        print(f"failover and first write: {written - began:.3f} s; new client: {time.monotonic() - written:.3f} s")
        overtook = not any("CRL update failed" in log.text() for log in logs)
        close(zk)
        web.silent.clear()
        leader.start()
        return overtook

    with ensemble as ens:
        assert any(overtakes_the_downloads() for _ in range(3))
