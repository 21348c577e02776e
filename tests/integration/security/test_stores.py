"""The same key and trust stores admit the same peers and present the same chain as in Apache ZooKeeper."""
import contextlib
import http.client
import json
import re
import socket
import ssl
import subprocess

import pytest
from kazoo.exceptions import InvalidACLError
from kazoo.security import ACL, Id

from harness.apache import ApacheServer
from harness.clients import close, connect
from harness.either import either_server
from harness.oracle import running_oracle
from harness.pki import PASSWORD
from harness.quollens import Ensemble, QuollMember
from harness.quollproc import quoll
from harness.skipping import need_apache
from harness.zkserver import WAIT_S, eventually, free_port

CA = "basicConstraints=critical,CA:TRUE"
HOST = "subjectAltName=IP:127.0.0.1,DNS:localhost"
V12, V13 = ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3
OLD, NEW = "TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384", "TLS_CHACHA20_POLY1305_SHA256"

# name: issuer, extensions. The common name ends before a "~". "old" has expired, "rsa" has an RSA key.
CERTIFICATES = {
    "root": (None, CA), "other": (None, CA), "old-root": (None, CA), "flat": (None, CA + ",pathlen:0"),
    "twin~a": (None, CA), "twin~b": (None, CA), "usage-only": (None, "keyUsage=keyCertSign"),
    "team": ("root", CA), "squad": ("team", CA), "old-team": ("root", CA), "below-flat": ("flat", CA),
    "web-ca": ("root", CA + "\nextendedKeyUsage=serverAuth"),
    "server": ("root", HOST), "server2": ("root", HOST), "server3": ("root", HOST), "rsa-server": ("root", HOST),
    "old-server": ("root", HOST), "named": ("root", "subjectAltName=DNS:zk.example"),
    "of-root": ("root", HOST), "of-other": ("other", HOST), "of-team": ("team", HOST), "of-squad": ("squad", HOST),
    "of-expired-root": ("old-root", HOST), "of-expired-team": ("old-team", HOST), "of-flat": ("below-flat", HOST),
    "of-twin-a": ("twin~a", HOST + "\nauthorityKeyIdentifier=none"), "of-usage-only": ("usage-only", HOST),
    "of-twin-b": ("twin~b", HOST + "\nauthorityKeyIdentifier=none"), "of-web-ca": ("web-ca", HOST),
    "of-leaf": ("of-root", HOST), "old-leaf": ("root", HOST), "alone": (None, HOST),
    "any-use": ("root", HOST + "\nextendedKeyUsage=anyExtendedKeyUsage"),
    "server-use": ("root", HOST + "\nextendedKeyUsage=serverAuth"),
    "client-use": ("root", HOST + "\nextendedKeyUsage=clientAuth"),
    "no-signing": ("root", HOST + "\nkeyUsage=keyAgreement"), "of-root~forged": ("other", HOST),
}
# The chains that peers present.
PEERS = ("of-root", "of-other", "of-team", "of-team,team", "of-squad,root,team,squad", "of-expired-root",
         "of-expired-team,old-team", "of-flat,below-flat", "of-twin-a", "of-twin-b", "of-usage-only",
         "of-web-ca,web-ca", "of-leaf,of-root", "old-leaf", "alone", "any-use", "server-use", "client-use",
         "no-signing")
OF_ROOT = {"of-root", "of-team,team", "of-squad,root,team,squad", "of-web-ca,web-ca", "any-use", "client-use"}
OF_TEAM = {"of-team", "of-team,team", "of-squad,root,team,squad"}


class Stores:
    """Certificates, and stores of them. An entry is a trusted certificate, "root", or a key, "key:of-team,team"."""

    def __init__(self, folder, java):
        self.dir, self.java, self.count = folder, java, 0
        for name, (issuer, extensions) in CERTIFICATES.items():
            (folder / "ext").write_text(extensions + "\n")
            key = "rsa:2048" if name.startswith("rsa") else "ec -pkeyopt ec_paramgen_curve:P-256"
            self.openssl(f"req -new -newkey {key} -nodes -keyout {name}.key -subj /CN={name.split('~')[0]} -out csr")
            signer = f"-CA {issuer}.crt -CAkey {issuer}.key" if issuer else f"-key {name}.key"
            days = 0 if name.startswith("old") else 2
            self.openssl(f"x509 -req -in csr -days {days} -extfile ext -out {name}.crt {signer}")
        self.names = {self.text(f"{name}.crt").strip(): name for name in CERTIFICATES}
        eventually(lambda: self.openssl("x509 -checkend -1 -in old-leaf.crt", check=False).returncode, what="expiry")

    def openssl(self, words, check=True):
        return subprocess.run(["openssl", *words.split()], cwd=self.dir, check=check, stdin=subprocess.DEVNULL,
                              capture_output=True, text=True, timeout=WAIT_S)

    def text(self, name):
        return (self.dir / name).read_text()

    def make(self, kind, entries):
        """kind: pem, jks or p12; "openssl OPTIONS" for a PKCS12 file that keytool would not write."""
        self.count += 1
        path = self.dir / f"{self.count}.{'p12' if kind.startswith('openssl') else kind}"
        files = [[f"{e[4:].split(',')[0]}.key"] * e.startswith("key:") +
                 [f"{name}.crt" for name in e.removeprefix("key:").split(",")] for e in entries.split()]
        if kind in ("jks", "p12"):
            assert self.java("store", {"jks": "JKS", "p12": "PKCS12"}[kind], path, PASSWORD,
                             *(f"{f[0]}={','.join(f)}" for f in files)) is not None
            return path
        path.with_suffix(".pem").write_text("".join(self.text(name) for f in files for name in f))
        if kind != "pem":
            self.openssl(f"pkcs12 -export{kind[7:]} -in {self.count}.pem -passout pass:{PASSWORD} -out {path}")
        return path

    def settings(self, keys, trust, prefix="ssl."):
        result = {}
        for name, path in (("keyStore", keys), ("trustStore", trust)):
            if path:
                result[f"{prefix}{name}.location"] = path
            if path and path.suffix != ".pem":
                result[f"{prefix}{name}.password"] = PASSWORD
        return result

    def context(self, chain, version=V12):
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
        context.minimum_version = context.maximum_version = version
        if chain:
            context.load_cert_chain(self.make("pem", f"key:{chain}"))
        return context

    def admits(self, port, chain, version=V12, request=b"ruok"):
        """The cipher suite, or None. Without a request the handshake decides, which needs TLS 1.2."""
        context = self.context(chain, version)
        with socket.create_connection(("127.0.0.1", port), WAIT_S) as raw:
            with contextlib.suppress(ssl.SSLError, ConnectionError), context.wrap_socket(raw) as tls:
                tls.sendall(request)
                return tls.cipher()[0] if not request or tls.recv(4) == b"imok" else None
        return None

    def handshake(self, port, options=""):
        """The chain that the server presents, and the CAs that it names."""
        said = self.openssl(f"s_client -connect 127.0.0.1:{port} -showcerts -cert of-root.crt -key of-root.key "
                            f"{options}", check=False).stdout
        chain = [self.names[pem] for pem in re.findall(r"(?s)-----BEGIN CERT.*?END CERTIFICATE-----", said)]
        return ",".join(chain), set(re.findall(r"(?m)^CN ?= ?(\S+)$", said))


@pytest.fixture(scope="module", name="stores")
def fixture_stores(tmp_path_factory):
    folder = tmp_path_factory.mktemp("stores")
    with running_oracle(folder) as java:
        yield Stores(folder, java)


def as_words(settings):
    return [f"{key}={value}" for key, value in settings.items()]


@contextlib.contextmanager
def quoll_port(build_dir, settings):
    port = free_port()
    with QuollMember(build_dir, 0, {"secureClientPort": port, "secureClientPortAddress": "127.0.0.1",
                                    "preAllocSize": 64, **settings}, args=["--http-listen", "off"]):
        yield port


@contextlib.contextmanager
def both_ports(build_dir, stores, settings):
    """The TLS ports of Apache's code and of Quoll."""
    with quoll_port(build_dir, settings) as port:
        yield int(stores.java("serve", *as_words(settings))), port


@pytest.mark.parametrize("kind, entries, admitted", [
    ("pem", "root", OF_ROOT),
    ("pem", "team", OF_TEAM),
    ("pem", "key:server,root", OF_ROOT),
    ("jks", "of-root old-leaf alone server-use", {"of-root", "old-leaf", "alone", "server-use"}),
    ("jks", "key:server,root key:alone other", {"of-other"}),
    ("p12", "key:server,root key:alone team", OF_TEAM),
    ("p12", "old-root old-team flat usage-only",
     {"of-expired-root", "of-expired-team,old-team", "of-flat,below-flat"}),
    ("jks", "twin~a twin~b", {"of-twin-a", "of-twin-b"}),
])
def test_trust_store_admits_the_same_clients(build_dir, stores, kind, entries, admitted):
    settings = stores.settings(stores.make("pem", "key:server"), stores.make(kind, entries))
    with both_ports(build_dir, stores, settings) as (theirs, ours):
        for port, version in ((theirs, V12), (ours, V12), (ours, V13)):
            assert {chain for chain in PEERS if stores.admits(port, chain, version)} == admitted, port == ours
        assert stores.handshake(ours, "-tls1_2") == stores.handshake(theirs, "-tls1_2")


def test_libquoll_trusts_the_same_servers(build_dir, stores):
    cases = {
        "of-team,team": {("pem", "root"): True, ("pem", "team"): True, ("jks", "of-team"): True,
                         ("jks", "key:server,root other"): False},
        "of-expired-root": {("pem", "old-root"): True},
        "client-use": {("pem", "root"): False},
    }
    for chain, trusts in cases.items():
        settings = {**stores.settings(stores.make("pem", f"key:{chain}"), None), "ssl.clientAuth": "none"}
        with quoll_port(build_dir, settings) as port:
            for (kind, entries), trusted in trusts.items():
                trust = stores.make(kind, entries)
                assert (stores.java("ask", port, *as_words(stores.settings(None, trust))) is not None) == trusted
                done = quoll(build_dir, "ls", "/", "--zk", f"127.0.0.1:{port}", "--tls-ca", trust, "--timeout",
                             30000 if trusted else 500, check=False)
                assert (done.returncode == 0) == trusted, (chain, entries, done.stderr)


MANY = " ".join(name for name in CERTIFICATES if name.startswith("of-"))


@pytest.mark.parametrize("kind, entries, options, presented", [
    ("jks", "other key:of-team,team root", "", "of-team,team"),
    ("p12", "other key:of-team,team root", "", "of-team,team,root"),
    ("pem", "key:of-squad,team,squad", "", "of-squad,team,squad"),
    ("openssl", "key:of-squad,other,root,team,squad", "", "of-squad,squad,team,root"),
    ("openssl -legacy", "key:server,root", "", "server,root"),
    ("openssl -legacy -keypbe PBE-SHA1-RC2-128", "key:server", "", "server"),
    ("openssl -nomac -certpbe NONE", "key:server", "", "server"),
    ("p12", "key:client-use key:old-server key:server2 key:server", "", "server2"),
    ("jks", "key:client-use key:old-server", "", "old-server"),
    ("jks", "key:server key:server2 key:server3", "", None),
    ("jks", f"key:server key:server2 key:server3 key:named key:any-use key:alone {MANY}", "", None),
    ("p12", "key:server key:named", "-servername zk.example", "named"),
    ("p12", "key:server key:rsa-server", "-sigalgs RSA-PSS+SHA256:RSA+SHA256:ECDSA+SHA256 -cipher aRSA", "rsa-server"),
    ("p12", "key:rsa-server key:server", "", "server"),
])
def test_key_store_presents_the_same_chain(build_dir, stores, kind, entries, options, presented):
    """presented None: the hash of the aliases decides."""
    settings = stores.settings(stores.make(kind, entries), stores.make("pem", "root"))
    with both_ports(build_dir, stores, settings) as (theirs, ours):
        expected = stores.handshake(theirs, f"-tls1_2 {options}")[0]
        assert expected and presented in (None, expected)
        for version in ("-tls1_2", "-tls1_3"):
            assert stores.handshake(ours, f"{version} {options}")[0] == expected


def test_java_client_picks_its_key_by_our_ca_names(build_dir, stores):
    client = stores.settings(stores.make("p12", "key:of-other key:of-team"), stores.make("pem", "root"))
    with quoll_port(build_dir, stores.settings(stores.make("pem", "key:server"), stores.make("pem", "team"))) as port:
        for version in ("TLSv1.2", "TLSv1.3"):
            words = as_words({**client, "ssl.protocol": version, "ssl.ciphersuites": f"{NEW},{OLD}"})
            assert stores.java("ask", port, *words) == "CN=of-team"


def test_members_pick_their_keys_by_ca_names_and_usage(build_dir, stores):
    """Only server-use can accept a connection, and only client-use can open one."""
    keys = stores.make("p12", "key:server-use key:of-other key:client-use")
    settings = {"sslQuorum": "true", **stores.settings(keys, stores.make("pem", "root"), "ssl.quorum.")}
    with Ensemble(build_dir, "qq", settings) as ensemble:
        assert ensemble.leader()


@pytest.mark.parametrize("suites, by_version", [
    (NEW, [None, NEW]),
    (f"{OLD},TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256", ["ECDHE-ECDSA-AES256-GCM-SHA384", None]),
    (f"SSL_RSA_WITH_3DES_EDE_CBC_SHA,TLS_EMPTY_RENEGOTIATION_INFO_SCSV,{NEW},TLS_AES_256_GCM_SHA384,{OLD}",
     ["ECDHE-ECDSA-AES256-GCM-SHA384", NEW]),
])
def test_cipher_list_limits_both_versions(build_dir, stores, suites, by_version):
    settings = {**stores.settings(stores.make("pem", "key:server"), stores.make("pem", "root")), "ssl.protocol": "TLS",
                "ssl.enabledProtocols": "TLSv1.2,TLSv1.3", "ssl.ciphersuites": suites}
    with both_ports(build_dir, stores, settings) as ports:
        for port in ports:
            assert [stores.admits(port, "of-root", version) for version in (V12, V13)] == by_version


def test_protocol_tls_means_both_versions(build_dir, stores):
    settings = stores.settings(stores.make("pem", "key:server"), stores.make("pem", "root"))
    with quoll_port(build_dir, {**settings, "ssl.protocol": "TLS"}) as port:
        assert stores.admits(port, "of-root", V12) and stores.admits(port, "of-root", V13)


@pytest.mark.parametrize("kind", ("apache", "quoll"))
def test_ports_of_a_real_server(build_dir, stores, kind, monkeypatch):
    """The client port has no trust store, though the system trusts the CA. One file is both quorum stores."""
    need_apache()
    secure, election, admin = free_port(), free_port(), free_port()
    both = stores.make("jks", "key:server,root key:server2 key:server3 key:any-use team")
    system = stores.make("jks", "root")
    monkeypatch.setenv("SSL_CERT_FILE", str(stores.dir / "root.crt"))
    monkeypatch.setenv("JAVA_TOOL_OPTIONS", f"-Djavax.net.ssl.trustStore={system}")
    props = {"secureClientPort": secure, "secureClientPortAddress": "127.0.0.1", "ssl.clientAuth": "want",
             "serverCnxnFactory": "org.apache.zookeeper.server.NettyServerCnxnFactory",
             **stores.settings(both, None), **stores.settings(both, both, "ssl.quorum."),
             "sslQuorum": "true", "standaloneEnabled": "false", "initLimit": 20, "syncLimit": 10,
             "server.1": f"127.0.0.1:{free_port()}:{election}", "admin.enableServer": "true",
             "admin.serverAddress": "127.0.0.1", "admin.serverPort": admin, "admin.forceHttps": "true"}
    with ApacheServer(props=props, myid=1) if kind == "apache" else QuollMember(build_dir, 1, props) as server:
        assert stores.admits(secure, None) and not stores.admits(secure, "of-root")
        assert {chain for chain in (*PEERS, "server") if stores.admits(election, chain, request=b"")} == OF_TEAM
        presented = [stores.handshake(port, "-tls1_2")[0] for port in (secure, election, admin)]
        assert presented == ["server2", "server2", "any-use"]  # by the hashes of the aliases
        assert stores.handshake(election, "-tls1_2")[1] == {"team"}
        assert kind == "apache" or "no trust store: ssl.trustStore.location" in server.log_path.read_text()


def test_admin_server_authenticates_by_certificate(build_dir, stores):
    """As in Apache ZooKeeper 3.9: the quorum's stores decide the handshake, the clients' trust store the identity."""
    admin, both = free_port(), stores.make("jks", "key:server key:alone root other")
    settings = {**stores.settings(both, stores.make("pem", "root")), **stores.settings(both, both, "ssl.quorum."),
                "admin.enableServer": "true", "admin.serverAddress": "127.0.0.1", "admin.serverPort": admin,
                "admin.portUnification": "true", "admin.needClientAuth": "true",
                "X509AuthenticationProvider.superUser": "CN=of-root"}

    def status(chain):
        connection = (http.client.HTTPSConnection("127.0.0.1", admin, context=stores.context(chain), timeout=WAIT_S)
                      if chain else http.client.HTTPConnection("127.0.0.1", admin, timeout=WAIT_S))
        with contextlib.closing(connection):
            connection.request("GET", "/commands/snapshot?streaming=false", headers={"Authorization": "x509"})
            response = connection.getresponse()
            assert json.load(response)["command"] == "snapshot"
            return response.status

    with quoll_port(build_dir, settings) as port:
        files = {"certfile": str(stores.dir / "of-root.crt"), "keyfile": str(stores.dir / "of-root.key")}
        zk = connect(f"127.0.0.1:{port}", use_ssl=True, verify_certs=False, **files)
        zk.set_acls("/", [ACL(31, Id("x509", "CN=of-team"))])
        close(zk)
        expected = {"of-root": 200, "of-team,team": 200, "any-use": 403, "of-root~forged": 401, "alone": 401, None: 401}
        assert {chain: status(chain) for chain in expected} == expected


@pytest.mark.parametrize("kind, provider", (("apache", False), ("quoll", False), ("quoll", True)))
def test_x509_acl_needs_tls_or_its_provider(build_dir, kind, provider):
    props = {"authProvider.x509": "org.apache.zookeeper.server.auth.X509AuthenticationProvider"} if provider else {}
    with either_server(build_dir, kind, **props) as server:
        zk = connect(server.address)
        with contextlib.nullcontext() if provider else pytest.raises(InvalidACLError):
            zk.create("/locked", acl=[ACL(31, Id("x509", "CN=web"))])
        close(zk)


@pytest.mark.parametrize("kind, entries", (("openssl -nokeys", "root"), ("jks", "key:server,root")))
def test_trust_store_without_a_trusted_entry_stops_the_start(build_dir, stores, kind, entries, tmp_path):
    settings = stores.settings(stores.make("pem", "key:server"), stores.make(kind, entries))
    assert stores.java("serve", *as_words(settings)) is None
    done = quoll(build_dir, "server", "--data", tmp_path, "--set", f"secureClientPort={free_port()}",
                 *(f"--set={word}" for word in as_words(settings)), check=False)
    assert done.returncode != 0 and "no trusted certificate entry found" in done.stderr
