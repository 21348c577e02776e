"""quoll sync --from: programs that register in ZooKeeper are found without Kubernetes."""
import contextlib
import json
import re
import signal
import socket
import urllib.parse

import pytest
from kazoo.security import make_acl, make_digest_acl

from harness.locking import QuollLock
from harness.quollproc import QuollProcess, dig, quoll
from harness.zkserver import WAIT_S, eventually, free_port

PRIVATE = [make_digest_acl("reader", "secret", all=True), make_acl("world", "anyone", create=True, delete=True)]


class Site(contextlib.ExitStack):
    """A chroot of its own."""

    def __init__(self, build_dir, server, zk, root):
        super().__init__()
        self.build_dir, self.zk, self.root, self.address = build_dir, zk, root, server.address + root
        zk.create(root)

    def start(self, *args, ready=True):
        return self.enter_context(QuollProcess(self.build_dir, *args, "--zk", self.address).start(ready))

    def sync(self, *flags, **options):
        return self.start("sync", "--from", "curator", *flags, **options)

    def register(self, node, address, port=80, **fields):
        data = json.dumps({"address": address, "port": port, **fields}).encode()
        return self.zk.create(f"{self.root}/services/{node}", data, makepath=True)

    def resolve(self, name):
        return sorted(quoll(self.build_dir, "resolve", "--zk", self.address, "--cluster", "zookeeper", "-o", "plain",
                            name, check=False).stdout.split())

    def expect(self, service, *endpoints, port="main"):
        name = f"_{port}._tcp.{service}.zookeeper"
        eventually(lambda: self.resolve(name) == list(endpoints), what=lambda: f"{endpoints}, not {self.resolve(name)}")

    def stored(self, service):
        return self.zk.exists(f"{self.root}/quoll/registry/zookeeper/zookeeper/{service}")


@pytest.fixture(name="site")
def fixture_site(build_dir, server, zk, tmp_path):
    with Site(build_dir, server, zk, f"/{tmp_path.name}") as site:
        yield site


def test_dns_and_a_port_mapping_follow_a_member(site, build_dir):
    dns_port, mapped, name = free_port(), free_port(), "web.zookeeper.svc.cluster.local"
    service = site.enter_context(socket.create_server(("127.0.0.1", 0)))
    service.settimeout(WAIT_S)
    site.sync()
    site.start("dns", "--cluster", "zookeeper", "--dns-listen", f"127.0.0.1:{dns_port}")
    member = QuollLock(build_dir, site.address, "/services/web", "--port", str(service.getsockname()[1]), verb="member")
    site.callback(member.close)
    eventually(lambda: dig(dns_port, name) == ["127.0.0.1"], what="the record")
    site.start("proxy", "--cluster", "zookeeper", "--map", f"{mapped}=web.zookeeper")
    with socket.create_connection(("127.0.0.1", mapped)):
        service.accept()[0].close()
    member.process.terminate()
    eventually(lambda: not dig(dns_port, name) and not site.stored("web"), what="its removal")


@pytest.mark.parametrize("name", ("web", "order_service", "team/orders"))
def test_a_member_logs_the_name_to_look_up(site, build_dir, name):
    site.sync()
    member = QuollLock(build_dir, site.address, f"/services/{name}", "--port", "80", "--check", "true", "--", "cat",
                       verb="member")
    site.callback(member.close)
    line = member.process.stderr.readline()
    assert "quoll sync --registrations curator" in line
    site.expect(re.search(r"look up (\S+)\.zookeeper, in DNS \1\.zookeeper\.svc\.cluster\.local", line)[1],
                "127.0.0.1:80")
    assert member.end() == 0


def test_the_log_and_a_failed_lookup_name_the_service_of_a_changed_name(site, build_dir):
    site.register("order_service/a", "10.0.0.1", metadata={"weight": "heavy"})
    sync = site.start("sync", "--from", "nerve", "--from", "curator")
    service = eventually(lambda: re.search(r"order_service is the Service (\S+)", sync.log_tail()))[1]
    site.register("order_service/b", "10.0.0.2")
    site.expect(service, "10.0.0.1:80", "10.0.0.2:80")
    done = quoll(build_dir, "resolve", "--zk", site.address, "--cluster", "zookeeper", "order_service.zookeeper",
                 check=False)
    assert done.returncode == 4 and f"has the Service {service}" in done.stderr
    assert "repeated flag --from: 'curator' replaces 'nerve'" in sync.log_tail()
    assert sync.log_tail().count("invalid weight") == 1


def test_a_dead_instance_is_unlisted_at_once_when_sync_has_lost_only_its_own_session(site):
    for node, address in ("a", "10.0.0.1"), ("b", "10.0.0.2"):
        data = json.dumps({"address": address, "port": 80}).encode()
        site.zk.create(f"{site.root}/services/web/{node}", data, ephemeral=True, makepath=True)
    sync = site.sync()
    site.expect("web", "10.0.0.1:80", "10.0.0.2:80")
    sync.process.send_signal(signal.SIGSTOP)
    try:
        eventually(lambda: not site.zk.get_children(f"{site.root}/quoll/registry/zookeeper/.leader"), 60,
                   "the expiry of its session")
        site.zk.delete(f"{site.root}/services/web/b")
    finally:
        sync.process.send_signal(signal.SIGCONT)
    site.expect("web", "10.0.0.1:80")
    assert "holding endpoint" not in sync.log_tail()


def test_each_ready_address_and_port_is_one_endpoint(site):
    site.sync()
    first = site.register("web/a", "10.0.0.1")
    site.register("web/twin", "10.0.0.1")
    site.register("web/disabled-twin", "10.0.0.1", enabled=False)
    site.register("web/disabled", "10.0.0.2", enabled=False)
    site.register("web/unspecified", "0.0.0.0")
    site.register("web/b", "10.0.0.1", 81)
    site.expect("web", "10.0.0.1:80", "10.0.0.1:81")
    site.zk.delete(first)
    site.register("web/c", "fd00::1")
    site.expect("web", "10.0.0.1:80", "10.0.0.1:81", "[fd00::1]:80")


@pytest.mark.parametrize("form, node, data, port", [
    ("nerve", "nerve/services/web/a", {"host": "10.0.0.1", "port": 80}, "main"),
    ("serverset=/s", "s/web/member_1", {"serviceEndpoint": {"host": "10.0.0.1", "port": 80}, "status": "ALIVE"},
     "main"),
    ("dubbo", "dubbo/a.B/providers/" + urllib.parse.quote_plus("tri://10.0.0.1:80/a.B?application=web"), "", "tri"),
], ids=("nerve", "serverset", "dubbo"))
def test_other_format(site, form, node, data, port):
    site.zk.create(f"{site.root}/{node}", json.dumps(data).encode(), makepath=True)
    site.start("sync", "--from", form)
    site.expect("web", "10.0.0.1:80", port=port)


def test_next_leader_writes_only_what_has_changed(site):
    first, gone = site.register("web/a", "10.0.0.1"), site.register("gone/a", "10.0.0.9")
    site.register("named/a", "localhost")
    leader = site.sync()
    site.expect("web", "10.0.0.1:80")
    site.register("web/b", "10.0.0.2", 81)
    site.zk.delete(first)
    site.expect("web", "10.0.0.2:81")
    before = site.stored("web"), eventually(lambda: site.resolve("named.zookeeper") and site.stored("named"))
    assert leader.end() == 0
    site.zk.delete(gone)
    site.sync()
    eventually(lambda: not site.stored("gone"), what="the removal")
    assert (site.stored("web"), site.stored("named")) == before


def test_unreadable_registrations_remove_nothing_even_after_a_restart(site):
    broken, _, gone = (site.register(f"{name}/a", "10.0.0.1") for name in ("broken", "hidden", "gone"))
    site.register("gone/b", "10.0.0.2")
    leader = site.sync()
    for name in "broken", "hidden":
        site.expect(name, "10.0.0.1:80")
    leader.end()
    site.zk.set(broken, b'{"address": ')
    site.zk.set_acls(f"{site.root}/services/hidden", PRIVATE)
    site.zk.delete(gone)
    site.register("broken/b", "10.0.0.2")
    site.sync()
    site.expect("gone", "10.0.0.2:80")
    site.expect("hidden", "10.0.0.1:80")
    site.expect("broken", "10.0.0.1:80", "10.0.0.2:80")
    site.zk.delete(broken)
    site.expect("broken", "10.0.0.2:80")


def test_instance_that_cannot_read_the_registrations_gives_way(site):
    site.register("web/a", "10.0.0.1")
    site.zk.set_acls(f"{site.root}/services", PRIVATE)
    blind = site.sync(ready=False)
    eventually(lambda: blind.metric("quoll_sync_source_lost") == 1, what=blind.log_tail)
    site.sync("--auth", "digest:reader:secret")
    site.expect("web", "10.0.0.1:80")
    assert not blind.ready() and blind.metric("quoll_sync_leading") == 0


def test_registry_of_another_source_is_left_alone(site):
    site.register("web/a", "10.0.0.1")
    leader = site.sync()
    site.expect("web", "10.0.0.1:80")
    site.start("sync", "--from", "curator=/services").end()  # the same source
    leader.end()
    other = site.start("sync", "--from", "curator=/service", ready=False)
    eventually(lambda: "belongs to another cluster" in other.http("/readyz")[1], what=other.log_tail)
    assert site.stored("web")


@pytest.mark.parametrize("flags", ("curator --manifests .", "curator=/services/{name}", "curator=/a//b", "consul"))
def test_invalid_flags_are_refused(site, build_dir, flags):
    done = quoll(build_dir, "sync", "--zk", site.address, "--http-listen", "off", "--from", *flags.split(), check=False)
    assert done.returncode == 2 and "--from" in done.stderr
