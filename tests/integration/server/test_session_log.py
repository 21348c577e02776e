"""The log tells who a session's client is and why the session ended, within limits and without secrets."""
import calendar
import re
import time

import pytest
from kazoo.security import make_digest_acl_credential

from harness import client_sasl, rawzk, zkjute
from harness.known_clients import PROPS, Client, roles, standalone, tls_for
from harness.link import Closed
from harness.quollens import Ensemble, Said
from harness.relayed import RelayedEnsemble
from harness.zkserver import eventually

SHORT_MS = 1500
STILL_OPEN = "Its connection was still open, so the client was paused or unreachable"
ELSEWHERE = "Its client was not connected to this server recently; in an ensemble, see the other servers' logs"
UNSEEN = "session ended while this server was out of contact"
EXPIRED_OR_UNSEEN = f"(?:session expired|{UNSEEN})"  # after a DIFF, that depends on how long the election took
SUMMARY = (r"session lines omitted: (\d+) expired, (\d+) closed, (\d+) started or resumed, "
           r"(\d+) authenticated by SASL; the last one from 127\.0\.0\.1:\d+\. The log level debug shows all")


def found(server, pattern):
    return re.findall(pattern, server.log_path.read_text())


def line_of(server, phrase, client):
    """What follows the session's ID in its only line with this phrase."""
    lines = eventually(lambda: found(server, rf"{phrase}: {client.id}\b(.*)"),
                       what=lambda: f"{phrase}: {client.id}\n{server.log_tail()}")
    assert len(lines) == 1, lines
    return lines[0]


def parts(pattern, line):
    match = re.fullmatch(pattern, line)
    assert match, line
    return match.groups()


def log_in(client):
    assert [err for err, _ in client_sasl.exchange(client, "ann", client_sasl.secret("ann"))] == [0, 0]
    return client


@pytest.fixture(name="tls", scope="module")
def fixture_tls(tmp_path_factory):
    return tls_for(tmp_path_factory.mktemp("pki"))


@pytest.fixture(name="sasl", scope="module")
def fixture_sasl(tmp_path_factory):
    jaas = tmp_path_factory.mktemp("sasl") / "jaas.conf"
    jaas.write_text(f'Server {{ {client_sasl.MODULE} required user_ann="{client_sasl.secret("ann")}"; }};')
    return {**client_sasl.PROVIDER, "java.security.auth.login.config": jaas}


@pytest.fixture(name="server", scope="module")
def fixture_server(build_dir, tls, sasl):
    with standalone(build_dir, {**tls[0], **sasl}) as server:
        yield server


def test_start_resume_and_close_name_the_client(server, tls):
    plain, secure = Client(server, "web:secret", 30000), Client(server, tls=tls[1])
    anonymous, ann = Client(server), log_in(Client(server))
    assert line_of(server, "session started", plain) == f" from {plain.address} (digest:web), timeout 30000 ms"
    assert line_of(server, "session started", secure).startswith(f" from {secure.address} (x509:CN=shop, TLS), ")
    assert line_of(server, "session started", anonymous).startswith(f" from {anonymous.address} (anonymous), ")
    assert line_of(server, "session started", ann).startswith(f" from {ann.address} (sasl:ann), ")

    plain.own("/before").close()
    again = plain.resumed_on(server, login="web:secret")
    assert line_of(server, "session resumed", plain) == f" from {again.address} (digest:web), timeout 30000 ms"
    again.own("/after").do(rawzk.set_data(1, b"/after", b"x"), rawzk.request(1, 9, rawzk.string(b"/"))).end()
    connected_ms, = parts(rf" from {again.address} \(digest:web\), connected for (\d+) ms, 2 writes, "
                          r"2 ephemeral znodes \(such as /(?:before|after)\)", line_of(server, "session closed", plain))
    assert 1000 <= int(connected_ms) < 60000
    secure.end()
    parts(rf" from {secure.address} \(x509:CN=shop, TLS\), connected for \d+ ms, 0 writes, 0 ephemeral znodes",
          line_of(server, "session closed", secure))
    assert not found(server, f"expired: ({plain.id}|{secure.id})")


def test_an_expiry_tells_a_hung_client_from_a_crashed_one(server):
    began = time.time()
    hung = Client(server, "hung:secret", SHORT_MS).own("/hung-1", "/hung-2")
    crashed = Client(server, "crashed:secret", SHORT_MS).own("/crashed")
    broken = Client(server, "broken:secret", SHORT_MS)
    crashed.close()
    broken.send(rawzk.frame(b"\0"))
    closed = time.time()

    connected_ms, silent_ms = map(int, parts(
        rf" from {hung.address} \(digest:hung\), connected for (\d+) ms, 2 writes, silent for (\d+) ms, "
        rf"timeout {SHORT_MS} ms, 2 ephemeral znodes \(such as /hung-[12]\)\. {STILL_OPEN}",
        line_of(server, "session expired", hung)))
    assert SHORT_MS <= silent_ms <= connected_ms <= (time.time() - began) * 1000 + 10

    connected_ms, silent_ms, when = parts(
        rf" from {crashed.address} \(digest:crashed\), connected for (\d+) ms, 1 writes, silent for (\d+) ms, "
        rf"timeout {SHORT_MS} ms, 1 ephemeral znodes \(such as /crashed\)\. Its connection to this server closed at "
        r"(\S+): the client closed or reset it, as when its process exits", line_of(server, "session expired", crashed))
    assert int(connected_ms) < SHORT_MS <= int(silent_ms) <= (time.time() - began) * 1000 + 10
    assert int(began) <= calendar.timegm(time.strptime(when, "%Y-%m-%dT%H:%M:%SZ")) <= closed + 0.4
    assert line_of(server, "session expired", broken).endswith(": packet too short for a request header")
    assert not found(server, f"session closed: ({hung.id}|{crashed.id})")


def test_silence_counts_from_the_last_ping(server):
    client = Client(server, "pinging:secret", SHORT_MS)
    eventually(lambda: client.do(rawzk.request(-2, rawzk.PING)) and found(server, f"started: {client.id}"))
    line = line_of(server, "session expired", client)
    connected_ms, silent_ms = map(int, re.search(r"connected for (\d+) ms.*silent for (\d+) ms", line).groups())
    assert SHORT_MS <= silent_ms <= connected_ms - 900, line


def test_no_line_has_a_password_a_digest_or_a_control_character(build_dir, sasl):
    with standalone(build_dir, sasl, ["--log-level", "debug"]) as server:
        clients = {Client(server, "bob:hunter2"): "digest:bob", Client(server, "hunter2"): "digest:",
                   Client(server, "super:secret"): "digest:super", log_in(Client(server)): "sasl:ann",
                   Client(server, "eve\x1b[2J\nforged\u202e:hunter2").own("/eve\u202e"): r"digest:eve\x1b[2J"}
        second = Client(server, "hunter2").do(rawzk.request(-4, rawzk.AUTH, zkjute.auth(b"digest", b"bob:hunter2")))
        clients[second] = "digest:"
        for client, identity in clients.items():
            assert f" ({identity}" in line_of(server, "session started", client)
            client.end()
            assert f" ({identity}" in line_of(server, "session closed", client)
        log = server.log_path.read_text()
    digests = [make_digest_acl_credential(*login).split(":")[1] for login in (("bob", "hunter2"), ("super", "secret"))]
    secrets = ["hunter2", "secret", *digests, *(client.passwd.hex() for client in clients)]
    assert [text for text in (*secrets, "\x1b", "\nforged", "\u202e") if text in log] == []
    assert r"(such as /eve\u202e)" in log


def test_clients_that_connect_for_each_request_are_summarized_and_hide_no_other(build_dir, sasl):
    with standalone(build_dir, {**sasl, "forceSync": "no"}) as server:
        paths = ["/shop", *(f"/shop/{n}" for n in range(20))]
        owner = Client(server, timeout_ms=SHORT_MS).create(*paths, "/lone")
        owner.end()
        for _ in range(100):
            Client(server).do(rawzk.with_watch(1, rawzk.GET, b"/")).end()
            Client(server).do(rawzk.set_data(1, b"/", b"x")).end()
            log_in(Client(server)).end()
        deleter = Client(server)
        deleter.do(*(rawzk.request(1, rawzk.DELETE, zkjute.path_version(p.encode(), -1)) for p in paths[::-1])).end()
        at_once = Client(server).do(rawzk.request(1, rawzk.DELETE, zkjute.path_version(b"/lone", -1)))
        at_once.end()
        neighbour = Client(server, source="127.0.0.2")
        neighbour.end()
        provider = Client(server, timeout_ms=SHORT_MS).own("/provider")
        provider.close()

        parts(rf" from {deleter.address} \(anonymous\), connected for \d+ ms, 21 writes, 0 ephemeral znodes",
              line_of(server, "session closed", deleter))
        assert " 1 writes" in line_of(server, "session closed", at_once)
        assert neighbour.address in line_of(server, "session closed", neighbour)
        assert "(such as /provider)" in line_of(server, "session expired", provider)

        def omitted(column):
            return sum(int(summary[column]) for summary in found(server, SUMMARY))

        eventually(lambda: omitted(1) + len(found(server, "session closed: ")) == 304, 90, server.log_tail)
        logins = len(found(server, "SASL authentication succeeded"))
        assert (omitted(0), logins, omitted(3)) == (0, 10, 90)
        assert len(found(server, r"\(anonymous\), connected for \d+ ms, 0 writes")) == 10 + 1
        assert len(found(server, r"\(sasl:ann\), connected")) == 10
        assert len(found(server, r"session closed: .* 1 writes")) == 50 + 1


def test_a_burst_of_expiries_is_summarized(build_dir):
    with standalone(build_dir, {"forceSync": "no"}) as server:
        for n in range(300):
            Client(server, f"user-{n}:secret", SHORT_MS).own(f"/{n}").close()
        eventually(lambda: sum(int(summary[0]) for summary in found(server, SUMMARY)) +
                   len(found(server, "session expired: ")) == 300, 90, server.log_tail)
        assert 100 <= len(found(server, "session expired: ")) < 120


def test_debug_shows_every_session(build_dir, sasl):
    with standalone(build_dir, {**sasl, "forceSync": "no"}, ["--log-level", "debug"]) as server:
        clients = [log_in(Client(server)) for _ in range(30)]
        names = sorted(client.id for client in clients)
        eventually(lambda: sorted(found(server, r"session started: (\w+)")) == names, what=server.log_tail)
        for client in clients:
            client.end()
        eventually(lambda: sorted(found(server, r"session closed: (\w+)")) == names, what=server.log_tail)
        assert len(found(server, "SASL authentication succeeded")) == 30


def test_the_server_of_the_connection_gives_the_cause_and_the_leader_names_the_expiry(build_dir):
    with Ensemble(build_dir, "qqq", PROPS) as ensemble:
        leader, follower, other = roles(ensemble)
        hung = Client(follower, "hung:secret", SHORT_MS).own("/hung")
        crashed = Client(follower, "crashed:secret", SHORT_MS).own("/crashed")
        crashed.close()
        closing, numbered_0 = Client(follower).own("/closing"), Client(follower)
        closing.end()
        numbered_0.do(rawzk.request(0, rawzk.CLOSE))  # the number that an expiry has in the transaction log

        assert line_of(follower, "session expired", hung).endswith(f"(such as /hung). {STILL_OPEN}")
        line = line_of(follower, "session expired", crashed)
        assert f"{crashed.address} (digest:crashed)" in line and line.endswith("as when its process exits")
        assert line_of(leader, "session expired", hung) == \
            f", timeout {SHORT_MS} ms, 1 ephemeral znodes (such as /hung). {ELSEWHERE}"
        assert line_of(follower, "session closed", closing).endswith("1 ephemeral znodes (such as /closing)")
        assert numbered_0.address in line_of(follower, "session closed", numbered_0)
        assert not found(leader, f"{closing.id}|{numbered_0.id}") and not found(other, f"{hung.id}|{crashed.id}")


def test_after_a_move_the_last_connection_has_the_shortest_silence(build_dir):
    with Ensemble(build_dir, "qqq", PROPS) as ensemble:
        _, first, second = roles(ensemble)
        before = Client(first, timeout_ms=SHORT_MS).own("/moved")
        before.close()
        after = before.resumed_on(second)
        eventually(lambda: after.do(rawzk.request(-2, rawzk.PING)) and found(second, f"resumed: {after.id}"))
        last = line_of(second, "session expired", after)
        assert after.address in last and last.endswith(STILL_OPEN)
        silence = int(re.search(r"silent for (\d+)", last)[1])
        assert all(int(other) > silence + 900 for other in found(first, rf"expired: {before.id}.* silent for (\d+)"))


@pytest.mark.parametrize("by_snapshot, phrase", [("false", EXPIRED_OR_UNSEEN), ("true", UNSEEN)], ids=["DIFF", "SNAP"])
def test_a_follower_that_was_cut_off_during_the_expiry_names_the_client_afterwards(build_dir, by_snapshot, phrase):
    with RelayedEnsemble(build_dir, "qqq", {**PROPS, "syncLimit": 20, "forceSnapshotSync": by_snapshot}) as ensemble:
        leader, follower, other = roles(ensemble)
        client = Client(follower, "cut:secret", SHORT_MS).own("/cut")
        said = Said(follower)
        for server in leader, other:
            ensemble.cut(follower, server)
        client.send(rawzk.request(-2, rawzk.PING))  # nobody can confirm it, so its lease runs out before the election
        assert "(such as /cut)" in line_of(leader, "session expired", client)
        eventually(lambda: "looking for a leader" in said.text(), what=follower.log_tail)
        ensemble.heal()
        line = line_of(follower, phrase, client)
        assert f" from {client.address} (digest:cut)" in line
        assert re.search(r"closed at \S+: .*(could not be renewed|lost contact with its leader)", line), line


@pytest.mark.parametrize("by_snapshot", ["false", "true"], ids=["DIFF", "SNAP"])
def test_a_follower_names_a_client_that_it_disconnected_during_a_short_election(build_dir, by_snapshot):
    with RelayedEnsemble(build_dir, "qqq", {**PROPS, "syncLimit": 20, "forceSnapshotSync": by_snapshot}) as ensemble:
        leader, follower, _ = roles(ensemble)
        client = Client(follower, "cut:secret", SHORT_MS).own("/cut")
        line_of(follower, "session started", client)  # its last request is confirmed by now, so no lease runs out
        ensemble.cut(follower, leader, ["quorum"])
        with pytest.raises(Closed):
            client.frame()
        line_of(leader, "session expired", client)
        ensemble.heal()
        line = line_of(follower, EXPIRED_OR_UNSEEN, client)
        assert f" from {client.address} (digest:cut)" in line and "closed at" in line, line


def test_a_local_session_is_logged_by_its_own_server(build_dir):
    props = {**PROPS, "localSessionsEnabled": "true", "localSessionsUpgradingEnabled": "true"}
    with Ensemble(build_dir, "qqq", props) as ensemble:
        leader, follower, _ = roles(ensemble)
        hung, closing = Client(follower, "hung:secret", SHORT_MS), Client(follower, "closing:secret")
        upgraded = Client(follower, "upgraded:secret", SHORT_MS).own("/upgraded")
        closing.end()
        assert f"{closing.address} (digest:closing)" in line_of(follower, "session closed", closing)
        assert line_of(follower, "session expired", hung).endswith(f" 0 ephemeral znodes. {STILL_OPEN}")
        assert line_of(follower, "session expired", upgraded).endswith(f"(such as /upgraded). {STILL_OPEN}")
        assert line_of(leader, "session expired", upgraded).endswith(ELSEWHERE)
        assert not found(leader, f"{hung.id}|{closing.id}")
