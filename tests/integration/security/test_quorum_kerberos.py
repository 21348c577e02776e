"""Kerberos between servers: ours, Apache's among ours, who is refused, and a KDC that does not answer."""
import contextlib
import socket
import time

import pytest

from harness import apache
from harness import kdc as realm
from harness.clients import close, connect
from harness.quollens import Ensemble, Said, started
from harness.skipping import need_apache, need_kdc
from harness.kerberos_login import put_into_realm, section
from harness.quorum_sasl import ON, authenticated_by_apache, outsider_is_refused
from harness.quorum_tls import write_through_leader_change
from harness.zkserver import WAIT_S, eventually, free_port

HOST = "127.0.0.1"
PROPS = {**ON, "quorum.auth.kerberos.servicePrincipal": "zkquorum/_HOST"}


@pytest.fixture(scope="module", name="kdc")
def running_kdc(tmp_path_factory):
    need_kdc()
    with realm.Kdc(tmp_path_factory.mktemp("kdc")) as k:
        server = section("QuorumServer", k.keytab(f"zkquorum/{HOST}"), f"zkquorum/{HOST}@{realm.REALM}")
        for name in f"learner/{HOST}", "learner/elsewhere", "learner":
            (k.dir / f"{name.replace('/', '-')}.conf").write_text(server + section("QuorumLearner", k.keytab(name), f"{name}@{realm.REALM}"))
        yield k


@pytest.fixture(autouse=True)
def in_the_realm(kdc, monkeypatch):
    for key, value in kdc.env.items():
        monkeypatch.setenv(key, value)


def ensemble(build_dir, kinds, kdc):
    ens = Ensemble(build_dir, kinds, PROPS)
    for s in ens.servers:
        put_into_realm(s, kdc, f"learner-{HOST}.conf")
    return ens


@pytest.mark.parametrize("kinds", ("qqq", "qqa", "aaq", "qaqQ"))
def test_ensemble(build_dir, kdc, kinds):
    if "a" in kinds:
        need_apache()
    with ensemble(build_dir, kinds, kdc) as ens:
        write_through_leader_change(ens)
        ours = [s for s in ens.servers if not isinstance(s, apache.ApacheServer)]
        assert any(f"authenticated as learner/{HOST}@{realm.REALM}" in s.log_path.read_text() for s in ours) or \
            any(authenticated_by_apache(s) for s in ens.servers), ens.logs()


@pytest.mark.parametrize("name", ("learner-elsewhere", "learner"))
def test_not_of_the_ensemble(build_dir, kdc, name):
    """Whoever has a principal in the realm is not yet a server."""
    ens = ensemble(build_dir, "qqq", kdc)
    put_into_realm(ens.servers[2], kdc, f"{name}.conf")
    outsider_is_refused(ens, ens.servers[2], "is not an ensemble member", ens.servers[:2])


def test_a_kdc_that_does_not_answer(build_dir, kdc):
    """Those that are connected go on serving while one that comes cannot be greeted; once the KDC is there, it joins."""
    with ensemble(build_dir, "qqq", kdc) as ens:
        last = ens.servers[2]
        last.stop()
        kdc.process.send_signal(19)
        try:
            said = Said(last)
            started(last)
            zk = connect([s.address for s in ens.servers[:2]])
            for i in range(300):
                zk.create(f"/{i}")
            close(zk)
            cause = "Reachable but not authenticated: server 1 (SASL: the KDC does not respond"
            eventually(lambda: cause in said.text(), what=said.tail)
            assert "Unreachable" not in said.text()
        finally:
            kdc.process.send_signal(18)
        last.wait_ready()


def relay_with_a_late_second_login(front, kdc):
    """Until the first service ticket: the second login is answered only after it."""
    def forward(request, sender):
        with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as back:
            back.settimeout(WAIT_S)
            back.sendto(request, (HOST, kdc.port))
            front.sendto(back.recv(9000), sender)

    first, second = front.recvfrom(9000), front.recvfrom(9000)
    forward(*first)
    forward(*front.recvfrom(9000))
    time.sleep(0.1)  # in which the server stores that ticket
    forward(*second)
    forward(*front.recvfrom(9000))


def ensemble_with_a_principal_for_each(build_dir, kdc, hosts):
    lines = {f"server.{n}": f"{host}:{free_port()}:{free_port()}" for n, host in enumerate(hosts, 1)}
    ens = Ensemble(build_dir, "qqq", {**PROPS, **lines})
    for s, host in zip(ens.servers, hosts):
        principal = f"zkquorum/{host}"
        keytab = kdc.keytab(principal)
        (kdc.dir / f"{host}.conf").write_text("".join(section(name, keytab, f"{principal}@{realm.REALM}")
                                                      for name in ("QuorumServer", "QuorumLearner")))
        put_into_realm(s, kdc, f"{host}.conf")
    return ens


def test_concurrent_logins_keep_each_others_tickets(build_dir, kdc, monkeypatch, tmp_path):
    """The third server logs in once for each of the others. The KDC is then gone, and it reconnects to both."""
    hosts = [f"127.0.9.{n}" for n in (1, 2, 3)]
    ens = ensemble_with_a_principal_for_each(build_dir, kdc, hosts)
    with ens, socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as front:
        *others, last = ens.servers
        last.stop()
        eventually(lambda: all(s.mode() for s in others), what=ens.logs)
        front.bind((HOST, 0))
        front.settimeout(WAIT_S)
        (tmp_path / "krb5.conf").write_text(kdc.config.read_text().replace(f":{kdc.port}", f":{front.getsockname()[1]}"))
        with monkeypatch.context() as patch:
            patch.setenv("KRB5_CONFIG", str(tmp_path / "krb5.conf"))
            last.start(wait=False)
        relay_with_a_late_second_login(front, kdc)
        last.wait_ready()
        for s in others:
            s.kill9()
            said = Said(s)
            s.start(wait=False)
            eventually(lambda said=said: f"authenticated as zkquorum/{hosts[2]}" in said.text(), what=ens.logs)
            ens.wait_ready()


def test_a_rejection_by_one_member_keeps_the_ticket_for_another(build_dir, kdc):
    """The first server gets a new key. The KDC is then silent, and the third server reconnects to the second."""
    hosts = [f"127.0.10.{n}" for n in (1, 2, 3)]
    accepted = f"authenticated as zkquorum/{hosts[2]}"
    with ensemble_with_a_principal_for_each(build_dir, kdc, hosts) as ens:
        rekeyed, other, caller = ens.servers
        eventually(lambda: all(accepted in s.log_path.read_text() for s in (rekeyed, other)), what=ens.logs)
        rekeyed.kill9()
        keytab = kdc.dir / f"zkquorum-{hosts[0]}.keytab"
        keytab.unlink()
        kdc.admin(f"ktadd -k {keytab} zkquorum/{hosts[0]}")
        said = Said(rekeyed)
        rekeyed.start(wait=False)
        eventually(lambda: accepted in said.text(), what=ens.logs)
        assert "rejected" in caller.log_path.read_text()
        kdc.process.send_signal(19)
        try:
            other.kill9()
            said = Said(other)
            other.start(wait=False)
            eventually(lambda: accepted in said.text(), what=ens.logs)
        finally:
            kdc.process.send_signal(18)


def test_a_member_follows_one_that_it_has_never_called_without_the_kdc(build_dir, kdc, monkeypatch, tmp_path):
    """The third server joins a running ensemble, so it opens both election connections."""
    hosts = [f"127.0.11.{n}" for n in (1, 2, 3)]
    with contextlib.closing(ensemble_with_a_principal_for_each(build_dir, kdc, hosts)) as ens:
        first, second, third = ens.servers
        ens.start()
        for s in ens.servers:
            s.kill9()
        with monkeypatch.context() as patch:
            patch.setenv("KRB5_TRACE", str(trace := tmp_path / "trace"))
            started(first)
        second.start()
        third.start()
        eventually(lambda: f"creds for desired service zkquorum/{hosts[2]}" in trace.read_text(), what=ens.logs)
        kdc.process.send_signal(19)
        try:
            second.kill9()
            eventually(lambda: {first.mode(), third.mode()} == {"leader", "follower"}, what=ens.logs)
        finally:
            kdc.process.send_signal(18)
