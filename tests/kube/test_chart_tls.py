"""The chart with TLS. cert-manager does not run here: the tests issue what the chart's Certificates request."""
import ssl

import pytest
import yaml

from harness.pki import Pki
from release import IMAGE, SMALL, Refused, assert_read_only
from statefulset import DEPLOY

CLIENTS = ("sync", "dns", "proxy", "publish", "console")


def issue(ns, pki, trusted, values):
    """Creates or renews the Secret of each Certificate. Returns the servers' certificate."""
    (pki.dir / "ca.crt").write_text("".join(authority.ca.read_text() for authority in trusted))
    values = {
        **values,
        "image": IMAGE,
        "tls": {
            **values["tls"],
            "existingSecret": "",
            "existingClientSecret": "",
            "certManager": {"issuerRef": {"name": "test"}},
        },
    }
    for certificate in yaml.safe_load_all(
        ns.helm("template", "quoll", DEPLOY, "--show-only=templates/certificates.yaml", values=values)
    ):
        spec = certificate["spec"]
        name = spec["secretName"]
        pki.key(
            name,
            ",".join(f"DNS:{host}" for host in spec.get("dnsNames", ["client"])),
            subject=f"/CN={spec['commonName']}",
        )
        ns.secret(
            name, {"tls.crt": pki.dir / f"{name}.crt", "tls.key": pki.dir / f"{name}.key", "ca.crt": pki.dir / "ca.crt"}
        )
    return ssl.PEM_cert_to_DER_cert((pki.dir / "quoll-tls.crt").read_text())


def presented(pod, port):
    context = ssl.create_default_context()
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    with pod.nodes.switch.socket() as s:
        s.connect((pod.address, port))
        with context.wrap_socket(s) as tls:
            return tls.getpeercert(binary_form=True)


def wait_for_certificate(release, certificate, ports):
    release.ns.wait(
        lambda: all(presented(pod, port) == certificate for pod in release.pods("server") for port in ports),
        "the new certificate on all servers",
    )


def plaintext_works(release):
    server = release.pods("server")[0]
    done = server.exec(
        "env", "-u", "QUOLL_TLS_CA", "-u", "QUOLL_TLS_CERT", "quoll", "ls", "/", "--zk=quoll:2181", "--timeout=3s"
    )
    return done.returncode == 0


def test_certificates_are_renewed_under_load(namespace, tmp_path):
    """Even the CA is replaced, so every client has to read its files again."""
    ns, old, new = namespace(), Pki(tmp_path, "old"), Pki(tmp_path, "new")
    values = {
        "tls": {"enabled": True, "existingSecret": "quoll-tls"},
        "backup": {"enabled": True},
        "sync": {"replicas": 1},
        "publish": {"enabled": True, "replicas": 1},
        "console": {"enabled": True, "tlsSecret": "quoll-console-tls"},
        "proxy": {"enabled": True, "replicas": 1, "maps": [{"name": "zk", "port": 2181, "target": f"quoll.{ns.name}"}]},
    }
    to_issue = {**values, "console": {"enabled": True}}
    issue(ns, old, [old], to_issue)
    release = ns.install(**values)
    (tmp_path / "both.crt").write_text(old.ca.read_text() + new.ca.read_text())
    tls = {"use_ssl": True, "ca": str(tmp_path / "both.crt")}
    release.check_discovery("my-service")
    assert_read_only(release.connect(**tls), release.znode("my-service"))
    release.helm_test()
    assert not plaintext_works(release)
    assert release.pods("server")[0].exec("quoll", "ensemble").returncode == 0
    assert release.pods("dns")[0].exec("ls", "/tls").stdout.split() == ["ca.crt"]

    load, processes = release.load(**tls), {
        pod: pod.process.pid for c in ("server", *CLIENTS) for pod in release.pods(c)
    }
    (console,) = release.pods("console")
    console_certificate = presented(console, 8081)

    def renew(signer, trusted):
        wait_for_certificate(release, issue(ns, signer, trusted, to_issue), (2181, 3888, 8443))
        load.progress()

    renew(old, [old, new])
    renew(new, [old, new])
    assert (load.failures, load.lost_sessions) == (0, 0)
    assert all(pod.process.pid == pid for pod, pid in processes.items())
    assert presented(console, 8081) != console_certificate

    # Each server's restart breaks the connections of the others, which have not restarted yet, and of its clients.
    ns.kubectl("rollout", "restart", "statefulset/quoll")
    ns.kubectl("rollout", "status", "statefulset/quoll", "--timeout=240s")

    # No connection depends on the old CA now, so its removal closes none.
    ns.wait(lambda: [bool(pod.serves) for pod in release.pods("server")] == [True] * 3, "three servers")
    load.progress()
    failures = load.failures
    renew(new, [new])
    renew(new, [new])  # servers check open connections on their own schedule
    assert load.failures == failures and not any("no longer trusted" in pod.log() for pod in release.pods("server"))
    release.check_discovery("after-renewal")
    ns.wait(
        lambda: all(pod.readyz()[0] == 200 for c in CLIENTS for pod in release.pods(c)), "clients that have reconnected"
    )
    assert all(pod.process.pid == processes[pod] for c in CLIENTS for pod in release.pods(c))
    release.run_backup("after-renewal")
    release.assert_has(load.finish(), **tls)


def test_old_ca_removed_without_a_restart_loses_no_session_or_write(namespace, tmp_path):
    """The procedure up to version 0.3.0. The servers close the connections between them, and reconnect."""
    ns, old, new = namespace(), Pki(tmp_path, "old"), Pki(tmp_path, "new")
    values = {**SMALL, "tls": {"enabled": True, "existingSecret": "quoll-tls"}}
    issue(ns, old, [old], values)
    release = ns.install(**values)
    (tmp_path / "both.crt").write_text(old.ca.read_text() + new.ca.read_text())
    tls = {"use_ssl": True, "ca": str(tmp_path / "both.crt")}
    load, processes = release.load(**tls), {pod: pod.process.pid for pod in release.pods("server")}
    for signer, trusted in (old, [old, new]), (new, [old, new]), (new, [new]):
        wait_for_certificate(release, issue(ns, signer, trusted, values), (2181, 3888))
    ns.wait(lambda: any("closing the TLS connection" in pod.log() for pod in processes), "a closed connection")
    load.progress()
    ns.wait(lambda: all(pod.readyz()[0] == 200 for pod in processes), "three ready servers")
    release.assert_has(load.finish(), **tls)
    assert load.lost_sessions == 0 and all(pod.process.pid == pid for pod, pid in processes.items())
    print(f"{load.failures} failed writes, longest wait {load.longest:.2f} s")


def test_client_certificates_can_be_required(namespace, tmp_path):
    ns, pki = namespace(), Pki(tmp_path, "ca")
    values = {
        "replicas": 1,
        "sync": {"replicas": 1},
        "backup": {"enabled": True},
        "tls": {
            "enabled": True,
            "clientAuth": True,
            "existingSecret": "quoll-tls",
            "existingClientSecret": "quoll-client-tls",
        },
    }
    issue(ns, pki, [pki], values)
    release = ns.install(**values)
    release.check_discovery("my-service")
    release.helm_test()
    release.run_backup("with-certificate")
    shared = {
        "use_ssl": True,
        "ca": str(pki.ca),
        "certfile": str(tmp_path / "quoll-client-tls.crt"),
        "keyfile": str(tmp_path / "quoll-client-tls.key"),
    }
    assert_read_only(release.connect(**shared), release.znode("my-service"))
    (dns,) = release.pods("dns")
    assert (
        dns.exec(
            "quoll", "ls", "/", f"--zk=quoll.{ns.name}.svc.cluster.local:2181", "--tls-ca=/tls/ca.crt", "--timeout=3s"
        ).returncode
        == 5
    )
    anonymous = dns.exec("quoll", "snapshot", "save", "-", "--http=quoll-admin:8080")
    assert anonymous.returncode == 1 and not anonymous.stdout, anonymous.stderr


def test_tls_is_turned_on_in_a_running_ensemble(namespace, tmp_path):
    ns, pki = namespace(), Pki(tmp_path, "ca")
    release = ns.install(sync={"replicas": 1})
    tls, options = {"enabled": True, "existingSecret": "quoll-tls"}, {"use_ssl": True, "ca": str(pki.ca)}
    issue(ns, pki, [pki], {"tls": tls})
    with pytest.raises(Refused, match="tls.mode=accept first"):
        release.upgrade(tls=tls)
    plain = release.load()
    release.upgrade(tls={**tls, "mode": "accept"})
    release.upgrade(tls={"mode": "prefer"})
    assert plaintext_works(release)
    release.assert_has(plain.finish())
    release.connect().delete("/load", recursive=True)
    secure = release.load(**options)
    release.upgrade(tls={"mode": "require"})
    release.check_discovery("my-service")
    assert not plaintext_works(release)
    release.assert_has(secure.finish(), **options)
    assert plain.lost_sessions == secure.lost_sessions == 0
