"""A failed lookup unlists no running instance, and a name that moves is followed, whatever nsswitch.conf says."""
import contextlib
import json
import shlex
import ssl

import pytest

from harness.clock import ManualClock
from harness.nameserver import (A, AAAA, CLOSED, FORMERR, NAME_SERVER, NO_DATA, NXDOMAIN, PTR, REFUSED, SERVFAIL,
                                SILENT, NamedHost)
from harness.pki import Pki
from harness.zkserver import eventually

RED_HAT = "files dns myhostname"
NAME, SEARCH = "web.example.test", "search other.test example.test\n"
each_order = pytest.mark.parametrize("modules", ["files dns", RED_HAT], ids=["debian", "red-hat"])
OUTAGES = {"servfail": SERVFAIL, "refused": REFUSED, "formerr": FORMERR, "timeout": SILENT, "closed": CLOSED}


@pytest.fixture(name="host_with")
def fixture_host_with(build_dir, tmp_path):
    return lambda *args, **options: NamedHost(build_dir, tmp_path, *args, **options)


def verdict(host, name=NAME):
    """Of a server that is to listen at that name. It uses the resolver of sync, publish, the proxy and members."""
    status, text = host.run(f"timeout 20 quoll server --http-listen off --client-listen {name}:2181")
    assert status != 0
    return "gone" if "Name or service not known" in text else "unknown" if "Temporary failure" in text else text


def only(known, family=A, address="127.0.0.2"):
    return lambda name, kind: NXDOMAIN if name != known else address if kind == family else NO_DATA


@each_order
@pytest.mark.parametrize("outage", OUTAGES)
def test_an_outage_proves_nothing_and_costs_no_second_query(host_with, modules, outage):
    with host_with(modules) as host:
        dns = host.serve(OUTAGES[outage])
        assert verdict(host) == "unknown"
        assert len(dns.asked) <= 2


@each_order
@pytest.mark.parametrize("name, search, queries", [(NAME, "", 2), ("web", SEARCH, 6)], ids=["full", "searched"])
def test_a_denied_name_is_gone_without_a_second_query(host_with, modules, name, search, queries):
    with host_with(modules, NAME_SERVER + search) as host:
        dns = host.serve(NXDOMAIN)
        assert verdict(host, name) == "gone"
        assert len(dns.asked) == queries


@each_order
def test_a_failing_search_domain_proves_nothing(host_with, modules):
    with host_with(modules, NAME_SERVER + SEARCH) as host:
        host.serve(lambda name, kind: SERVFAIL if name == NAME else NXDOMAIN)
        assert verdict(host, "web") == "unknown"


@pytest.mark.parametrize("modules", ["files", "files myhostname", "files [NOTFOUND=return] dns"])
def test_without_the_dns_module_no_name_server_is_asked(host_with, modules):
    with host_with(modules) as host:
        dns = host.serve(SERVFAIL)
        assert verdict(host) == "gone" and dns.asked == []


@pytest.mark.parametrize("resolv_conf", ["", "# nameserver 127.0.0.1\n", None], ids=["empty", "comment", "missing"])
def test_without_a_name_server_the_hosts_file_decides(host_with, resolv_conf):
    """glibc then tries 127.0.0.1."""
    with host_with(RED_HAT, resolv_conf or "") as host:
        if resolv_conf is None:
            host.do("mkdir etc && cp nsswitch.conf /etc/ld.so.cache etc && ln hosts etc && mount --bind etc /etc")
        assert verdict(host) == "gone"


def test_a_name_that_a_later_module_knows_is_found_during_an_outage(host_with):
    with host_with(RED_HAT) as host:
        host.serve(SERVFAIL)
        host.do(": >log; quoll server --http-listen off --client-listen web.localhost:2181 >log 2>&1 &")
        eventually(lambda: "stops it" in host.do("cat log"), what=lambda: host.do("cat log"))


def test_a_name_server_counts_on_any_line(host_with):
    with host_with(RED_HAT, SEARCH + NAME_SERVER + "# the end\n") as host:
        assert verdict(host) == "unknown"


@each_order
@pytest.mark.parametrize("answer, cause", [(NXDOMAIN, "unknown node or service"), (SERVFAIL, "DNS does not respond")])
def test_a_client_tells_a_typo_from_an_outage(host_with, modules, answer, cause):
    with host_with(modules) as host:
        host.serve(answer)
        assert cause in host.run(f"quoll ls / --zk {NAME} --timeout 500ms")[1]


@each_order
@pytest.mark.parametrize("reverse, forward, expected", [
    (NAME, "127.0.0.9", NAME), (NXDOMAIN, "127.0.0.9", "gone"), (SERVFAIL, "127.0.0.9", "unknown"),
    (NO_DATA, "127.0.0.9", "gone"), (NAME, NXDOMAIN, "gone"), (NAME, SERVFAIL, "unknown")])
def test_kerberos_keeps_a_members_full_name_during_an_outage(build_dir, host_with, modules, reverse, forward, expected):
    def answer(name, kind):
        result = reverse if kind == PTR else "127.0.0.9" if name == "web" else forward
        return NO_DATA if kind == AAAA and isinstance(result, str) else result

    with host_with(modules) as host:
        host.serve(answer)
        assert host.do(shlex.quote(str(build_dir / "tests/drivers/canonical_host")) + " web") == f"{expected}\n"


# ---- a member whose certificate has only its address ----

class Peer:
    """Connects from 127.0.0.1 to a server that knows it by `name`."""

    def __init__(self, host, name):
        pki = Pki(host.folder, "ca")
        key, _ = pki.key("member", "IP:127.0.0.1")
        (host.folder / "myid").write_text("1")
        (host.folder / "zoo.cfg").write_text(
            f"dataDir={host.folder}\nclientPort=2181\ninitLimit=10\nsyncLimit=5\nsslQuorum=true\n"
            f"ssl.quorum.keyStore.location={key}\nssl.quorum.trustStore.location={pki.ca}\n"
            f"server.1=127.0.0.2:2888:3888\nserver.2={name}:2889:3889\n")
        host.do("quoll server zoo.cfg --http-listen off >>log 2>&1 &")
        self.host, self.context = host, ssl.create_default_context(cafile=pki.ca)
        self.context.load_cert_chain(key)
        self.context.check_hostname = False
        eventually(self.is_admitted, what=lambda: host.do("cat log"))

    def is_admitted(self):
        """The server then waits for the first message."""
        with self.context.wrap_socket(self.host.socket()) as sock, contextlib.suppress(ConnectionError, ssl.SSLError):
            sock.connect(("127.0.0.2", 3888))
            sock.settimeout(0.5)
            try:
                sock.recv(1)
            except TimeoutError:
                return True
        return False

    def expect_after_failed_lookup(self, admitted):
        eventually(lambda: "last known address" in self.host.do("cat log"), what=lambda: self.host.do("cat log"))
        eventually(lambda: self.is_admitted() == admitted, what=lambda: self.host.do("cat log"))


# Like nscd and systemd-resolved, this reports every failure as a denial, and the process never uses the module "dns".
CACHING = "files [NOTFOUND=return] dns"


@pytest.mark.parametrize("modules, answer, admitted", [
    (CACHING, SERVFAIL, True), (CACHING, CLOSED, True), (CACHING, NXDOMAIN, False), ("files # dns", SERVFAIL, False)])
def test_a_member_is_admitted_by_its_address_until_dns_itself_denies_its_name(host_with, modules, answer, admitted):
    with host_with(modules, hosts=f"127.0.0.1 {NAME}\n") as host:
        host.serve(answer)
        peer = Peer(host, NAME)
        host.do(": > hosts")
        peer.expect_after_failed_lookup(admitted)


@each_order
@pytest.mark.parametrize("failing, admitted", [("example.test", True), ("other.test", False)])
def test_only_the_search_domain_that_had_a_members_address_decides(host_with, modules, failing, admitted):
    with host_with(modules, NAME_SERVER + SEARCH) as host:
        dns = host.serve(only(NAME, address="127.0.0.1"))
        peer = Peer(host, "web")
        dns.answer = lambda name, kind: SERVFAIL if name.endswith(failing) else NXDOMAIN
        peer.expect_after_failed_lookup(admitted)


# ---- whole tasks ----

class Daemon:
    """With a clock that the test moves. It looks its names up again every 30 s."""

    def __init__(self, build_dir, host, command):
        self.clock = ManualClock(build_dir, host.folder)
        variables = shlex.join(f"{name}={value}" for name, value in self.clock.env.items())
        host.do(f"env {variables} quoll {command} --http-listen off >>log 2>&1 &")
        self.host, self.pid = host, host.do("echo $!").strip()

    def stop(self):
        self.host.do(f"kill {self.pid}")
        self.clock.run_until(lambda: self.host.run(f"kill -0 {self.pid}")[0] != 0, "the exit")

    def fail_lookups(self, dns, answer, is_used):
        """For two minutes, during which the address must stay in use."""
        dns.answer = lambda name, kind: answer
        for _ in range(4):
            before = len(dns.asked)
            self.clock.advance(28_000, 1000)
            self.advance_until(lambda n=before: len(dns.asked) > n, "the next lookup")
            assert is_used()

    def advance_until(self, condition, what):
        eventually(lambda: self.clock.advance(4000, 1000) or condition(), what=what)


def start_server(host):
    host.do("quoll server --http-listen off >>log 2>&1 &")
    eventually(lambda: host.run("quoll ls /")[0] == 0, what="the server")


def listed(host):
    status, text = host.run("quoll resolve web.zookeeper --endpoints -o plain")
    return sorted(text.split()) if status == 0 else []


def register(host, kind):
    if kind == "ephemeral":
        host.do(f"quoll member /services/web --address {NAME} --port 8000 >>log 2>&1 &")
    else:
        host.do(f"quoll create -p /services/web/a {shlex.quote(json.dumps({'address': NAME, 'port': 8000}))}")


@pytest.mark.parametrize("kind", ["ephemeral", "persistent"])
@pytest.mark.parametrize("restarts", [False, True], ids=["running", "restarted"])
def test_sync_keeps_the_last_address_and_follows_a_move(build_dir, host_with, kind, restarts):
    """Some resolvers report an outage as NXDOMAIN."""
    with host_with(RED_HAT) as host:
        dns = host.serve(only(NAME))
        start_server(host)
        register(host, kind)
        sync = Daemon(build_dir, host, "sync --registrations curator")
        sync.clock.run_until(lambda: listed(host), "the address")
        if restarts:
            sync.stop()
            dns.answer = lambda name, kind: NXDOMAIN
            sync = Daemon(build_dir, host, "sync --registrations curator")
        sync.fail_lookups(dns, NXDOMAIN, lambda: listed(host) == ["127.0.0.2:8000"])
        assert "holding the last addresses of registration /services/web/" in host.do("cat log") or not restarts
        dns.answer = only(NAME, address="127.0.0.3")
        sync.advance_until(lambda: listed(host) == ["127.0.0.3:8000"], "the new address")


def test_the_proxy_keeps_the_last_address_of_an_external_name(build_dir, host_with, tmp_path):
    (tmp_path / "manifests").mkdir()
    (tmp_path / "manifests/erp.json").write_text(json.dumps({
        "apiVersion": "v1", "kind": "Service", "metadata": {"name": "erp", "namespace": "shop"},
        "spec": {"type": "ExternalName", "externalName": NAME}}))
    with host_with(RED_HAT) as host:
        def forwards():
            return host.run("curl -sfm 5 127.0.0.1:9000/healthz")[0] == 0

        dns = host.serve(only(NAME, address="127.0.0.3"))
        start_server(host)
        host.do("quoll sync --manifests manifests --http-listen 127.0.0.2:8000 >>log 2>&1 &")
        proxy = Daemon(build_dir, host, "proxy --map 9000=erp.shop:8000,wait=0")
        proxy.clock.run_until(lambda: dns.asked, "the first lookup")
        dns.answer = only(NAME)
        proxy.advance_until(forwards, "the new address")
        proxy.fail_lookups(dns, SERVFAIL, forwards)
        proxy.fail_lookups(dns, NXDOMAIN, forwards)
