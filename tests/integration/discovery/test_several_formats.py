"""--registrations with several formats or paths: one sync reads them all, and each name is one Service."""
import contextlib
import json
import socket
from urllib.parse import quote_plus

import pytest
from kazoo.security import OPEN_ACL_UNSAFE, make_acl, make_digest_acl

from harness import clients
from harness.either import either_server
from harness.quollproc import QuollProcess, quoll
from harness.zkserver import WAIT_S, eventually, free_port
from test_marker_restrictions import SUPER, digest

BOTH = "curator,dubbo"
OWNER = make_digest_acl("owner", "secret", all=True)


class Site(contextlib.ExitStack):
    """A chroot of its own."""

    def __init__(self, build_dir, server, zk, tmp_path):
        super().__init__()
        self.build_dir, self.zk, self.root = build_dir, zk, f"/{tmp_path.name}"
        self.address, self.manifests = server.address + self.root, tmp_path / "manifests"
        self.manifests.mkdir()
        zk.create(self.root)

    def start(self, *args, **options):
        return self.enter_context(QuollProcess(self.build_dir, *args, "--zk", self.address, **options).start())

    def sync(self, *values, flags=(), **options):
        return self.start("sync", "--manifests", str(self.manifests), *flags,
                          *(f"--registrations={value}" for value in values), **options)

    def create(self, path, data):
        return self.zk.create(self.root + path, data.encode(), ephemeral=True, makepath=True)

    def spring(self, name, host, port=8080, tree="/services"):
        payload = {"@class": "org.springframework.cloud.zookeeper.discovery.ZookeeperInstance",
                   "metadata": {"exports": "org.apache.dubbo.demo.Greeter"}}  # which does not make it Dubbo's
        return self.create(f"{tree}/{name}/spring-{host}",
                           json.dumps({"address": host, "port": port, "payload": payload}))

    def instance(self, name, host, port=20880, tree="/services", protocol="dubbo"):
        metadata = {"dubbo.endpoints": json.dumps([{"port": port, "protocol": protocol}])} if protocol else {}
        payload = {"@class": "org.apache.dubbo.registry.zookeeper.ZookeeperInstance", "metadata": metadata}
        return self.create(f"{tree}/{name}/{host}:{port}",
                           json.dumps({"address": host, "port": port, "payload": payload}))

    def url(self, name, host, port=20880, tree="/dubbo", interface="a.Api"):
        url = quote_plus(f"dubbo://{host}:{port}/{interface}?application={name}")
        return self.create(f"{tree}/{interface}/providers/{url}", host)

    def resolve(self, name, port):
        return sorted(quoll(self.build_dir, "resolve", "--zk", self.address, "-o", "plain",
                            f"_{port}._tcp.{name}.zookeeper", check=False).stdout.split())

    def expect(self, name, port, *endpoints):
        eventually(lambda: self.resolve(name, port) == list(endpoints),
                   what=lambda: f"{name}:{port} at {endpoints}, not {self.resolve(name, port)}")

    def stored(self, name):
        return self.zk.get(f"{self.root}/quoll/registry/default/zookeeper/{name}")[0].decode()

    def ports(self, name):
        return {port["name"]: port["port"] for port in json.loads(self.stored(name))["ports"]}


@pytest.fixture(name="site")
def fixture_site(build_dir, server, zk, tmp_path):
    with Site(build_dir, server, zk, tmp_path) as site:
        yield site


@pytest.mark.parametrize("values, spring, instances, urls", (
    (["curator"], "/services", "/services", "/dubbo"),
    ([BOTH], "/services", "/services", "/dubbo"),
    (["dubbo", "curator"], "/services", "/services", "/dubbo"),
    (["curator,dubbo,curator=/services", "dubbo"], "/services", "/services", "/dubbo"),
    (["curator=/a,b,dubbo=/eu"], "/a,b", "/eu", "/eu"),
    (["dubbo=/eu,curator=/eu"], "/eu", "/eu", "/eu")))
def test_a_name_has_the_ports_of_all_its_formats(site, values, spring, instances, urls):
    web = site.spring("Orders", "10.0.0.1", tree=spring)
    site.instance("Orders", "10.0.0.1", tree=instances)
    site.url("Orders", "10.0.0.2", tree=urls)
    site.create(f"{urls}/a.Api/consumers/" + quote_plus("consumer://10.0.0.3/a.Api"), "10.0.0.3")
    site.create(f"{urls}/metadata/Orders/revision", "{}")
    sync = site.sync(*values)
    site.expect("orders", "main", "10.0.0.1:8080")
    site.expect("orders", "dubbo", "10.0.0.1:20880", "10.0.0.2:20880")
    site.zk.delete(web)
    site.expect("orders", "main")
    site.expect("orders", "dubbo", "10.0.0.1:20880", "10.0.0.2:20880")
    for complaint in "skipping", "conflict", "repeated":
        assert complaint not in sync.log_tail()


def test_the_variable_and_the_file_take_lists_and_a_flag_replaces_them(site, tmp_path):
    def expect_paths(paths, *values, **options):
        with contextlib.closing(site):
            sync = site.sync(*values, **options)
            eventually(lambda: f"registrations in {paths}\n" in sync.out.read_text(), what=sync.out.read_text)

    for text in "[curator, dubbo]", BOTH, f"nerve\nregistrations: {BOTH}":
        (tmp_path / "flags").write_text(f"registrations: {text}\n")
        expect_paths("/services, /dubbo", flags=("--config", str(tmp_path / "flags")))
    variable = {"QUOLL_REGISTRATIONS": "curator=/a,b,dubbo"}
    expect_paths("/a,b, /dubbo", env=variable)
    expect_paths("/services", "curator=/services", env=variable)


@pytest.mark.parametrize("flag, value, error", (
    ("registrations", "curator,dubo", "dubo"), ("registrations", "curator,", "invalid --registrations"),
    ("registrations", "curator=/services/eu,dubbo", "overlapping paths: curator reads /services/eu, and dubbo reads"),
    ("registrations", "curator,curator=/services/eu", "overlapping paths"),
    ("registrations", "curator=/a,nerve=/a", "overlapping paths"), ("from", BOTH, "invalid --from")))
def test_a_bad_list_is_refused(site, flag, value, error):
    done = quoll(site.build_dir, "sync", "--zk", site.address, f"--{flag}={value}", check=False)
    assert done.returncode == 2 and error in done.stderr


def test_a_later_flag_still_overrides_one_that_it_overlaps(site):
    site.spring("web", "10.0.0.1", tree="/services/eu")
    sync = site.sync("curator", "curator=/services/eu")
    site.expect("web", "main", "10.0.0.1:8080")
    assert "repeated flag --registrations: 'curator=/services/eu' replaces 'curator'" in sync.log_tail()


def test_one_format_is_read_from_two_paths(site):
    site.spring("web", "10.0.0.1", tree="/eu")
    site.spring("web", "10.0.0.2", tree="/eu2")
    site.url("api", "10.0.0.3")
    site.url("api", "10.0.0.3", tree="/us", interface="b.Api")
    site.instance("api", "10.0.0.4", tree="/us")
    site.sync("curator=/eu,curator=/eu2,dubbo,dubbo=/us")
    site.expect("web", "main", "10.0.0.1:8080", "10.0.0.2:8080")
    site.expect("api", "dubbo", "10.0.0.3:20880", "10.0.0.4:20880")
    assert site.ports("api") == {"dubbo": 20880}


@pytest.mark.parametrize("first, protocol, port, other", (
    ("curator=/services", "dubbo", "dubbo", "main"), ("dubbo", "dubbo", "dubbo", "main"),
    ("dubbo", None, "main", "main-other")))
def test_another_format_changes_no_port_of_a_running_service(site, first, protocol, port, other):
    usual = site.instance("api", "10.0.0.1", protocol=protocol)
    with contextlib.closing(site):
        site.sync(first)
        site.expect("api", port, "10.0.0.1:20880")
        second = site.instance("api", "10.0.0.2", 20881, protocol=protocol)
        site.zk.delete(usual)
        site.expect("api", port, "10.0.0.2:20881")
    site.spring("api", "10.0.0.2")
    site.sync(BOTH)
    site.expect("api", other, "10.0.0.2:8080")
    third = site.instance("api", "10.0.0.3", 20882, protocol=protocol)
    site.expect("api", port, "10.0.0.2:20881", "10.0.0.3:20882")
    site.zk.delete(second)
    site.zk.delete(third)
    site.expect("api", port)
    assert site.ports("api") == {port: 20880, other: 8080}


def test_an_instance_of_dubbo_without_a_protocol_has_the_main_port_if_it_is_alone(site):
    site.instance("api", "10.0.0.1", protocol=None)
    site.sync(BOTH)
    site.expect("api", "main", "10.0.0.1:20880")
    assert site.ports("api") == {"main": 20880}


@pytest.mark.parametrize("read, tree", (("curator", "/services"), ("curator=/apps", "/apps")))
@pytest.mark.parametrize("protocol", ("dubbo", None))
def test_dubbo_does_not_share_the_port_of_spring(site, read, tree, protocol):
    web = site.spring("api", "10.0.0.1", tree=tree)
    site.instance("api", "10.0.0.1", tree=tree, protocol=protocol)
    site.sync(read)
    site.expect("api", "main", "10.0.0.1:8080")
    site.zk.delete(web)
    site.expect("api", "main")
    site.expect("api", "dubbo", "10.0.0.1:20880")


@pytest.mark.parametrize("read, tree", (("curator", "/services"), ("curator=/apps", "/apps")))
def test_dubbo_keeps_the_main_port_that_an_earlier_release_gave_it(site, read, tree):
    earlier = site.create(f"{tree}/api/earlier", json.dumps({"address": "10.0.0.1", "port": 20880}))
    with contextlib.closing(site):
        site.sync(read)
        site.expect("api", "main", "10.0.0.1:20880")
    site.zk.delete(earlier)
    site.instance("api", "10.0.0.1", tree=tree)
    site.spring("api", "10.0.0.1", tree=tree)
    site.sync(read)
    site.expect("api", "main-other", "10.0.0.1:8080")
    site.expect("api", "main", "10.0.0.1:20880")


def test_an_explicit_path_reads_no_urls(site):
    site.url("api", "10.0.0.2")
    site.instance("api", "10.0.0.1")
    site.sync("curator=/services")
    site.expect("api", "dubbo", "10.0.0.1:20880")


@pytest.mark.parametrize("closed", (["/services", "/services/api"], ["/services/api"]), ids=("tree", "name"))
@pytest.mark.parametrize("later", (False, True), ids=("before", "later"))
def test_a_strangers_url_does_not_change_a_closed_name(site, closed, later):
    def start():
        sync = site.sync("curator")
        site.expect("api", "dubbo", "10.0.0.1:20880")
        return sync

    site.instance("api", "10.0.0.1")
    sync = start() if later else None
    for path in closed:
        site.zk.set_acls(site.root + path, [OWNER, make_acl("world", "anyone", read=True)])
    site.url("new", "10.0.0.6")
    site.url("api&enabled=false", "10.0.0.1")
    site.url("api", "10.0.0.6")
    sync = sync or start()
    eventually(lambda: "skipping Dubbo's provider URLs of /services/api" in sync.log_tail(), what=sync.log_tail)
    site.expect("new", "dubbo", *([] if "/services" in closed else ["10.0.0.6:20880"]))
    assert site.resolve("api", "dubbo") == ["10.0.0.1:20880"]
    with contextlib.closing(site):
        sync.end()
        site.sync(BOTH)
        site.expect("api", "dubbo", "10.0.0.6:20880")


def expect_no_urls(site):
    sync = site.sync("curator", flags=["--auth=digest:owner:secret"])
    eventually(lambda: "skipping Dubbo's provider URLs of /services/api" in sync.log_tail(), what=sync.log_tail)
    site.expect("api", "dubbo", "10.0.0.1:20880")


def test_the_registry_shows_no_private_url_that_sync_was_not_told_to_read(site):
    site.instance("api", "10.0.0.1")
    site.url("api", "10.0.0.1")
    site.zk.set_acls(site.url("api", "10.0.0.6", interface="a.Private").rsplit("/", 1)[0], [OWNER])
    expect_no_urls(site)


@pytest.mark.parametrize("tree", ("/services", "/dubbo"))
def test_a_restriction_keeps_urls_out_as_an_acl_does(build_dir, tmp_path, tree):
    with either_server(build_dir, "quoll", **{"DigestAuthenticationProvider.superDigest": digest(SUPER)}) as server, \
            contextlib.ExitStack() as stack:
        zk = clients.connect(server.address)
        stack.callback(clients.close, zk)
        site = stack.enter_context(Site(build_dir, server, zk, tmp_path))
        site.instance("api", "10.0.0.1")
        site.url("api", "10.0.0.6")
        quoll(build_dir, "restrict", site.root + tree, f"digest:{digest('owner:secret')}:cdrwa", "--enforce", "--force",
              "--zk", server.address, "--auth", f"digest:{SUPER}")
        expect_no_urls(site)


def test_a_restart_of_sync_keeps_a_name_that_has_only_urls(site):
    site.url("api", "10.0.0.1")
    sync = site.sync("curator")
    site.expect("api", "dubbo", "10.0.0.1:20880")
    stat = site.zk.exists(f"{site.root}/quoll/registry/default/zookeeper/api")
    sync.end()
    site.spring("web", "10.0.0.2")
    site.sync("curator")
    site.expect("web", "main", "10.0.0.2:8080")
    assert site.zk.exists(f"{site.root}/quoll/registry/default/zookeeper/api") == stat


@pytest.mark.parametrize("hidden", ("/dubbo", "/dubbo/a.Api"))
def test_unreadable_urls_neither_freeze_curators_names_nor_lose_an_endpoint(site, hidden):
    site.url("api", "10.0.0.1")
    with contextlib.closing(site):
        site.sync("curator")
        site.expect("api", "dubbo", "10.0.0.1:20880")
    site.zk.set_acls(site.root + hidden, [make_digest_acl("other", "secret", all=True)])
    web = site.spring("web", "10.0.0.2")
    site.sync("curator")
    site.expect("web", "main", "10.0.0.2:8080")
    assert "ACL" not in site.stored("web")
    site.zk.delete(web)
    site.expect("web", "main")
    assert site.resolve("api", "dubbo") == ["10.0.0.1:20880"]


@pytest.mark.parametrize("first, second", (("spring", "url"), ("url", "spring")))
def test_a_mapping_without_a_port_stays_with_its_format_through_a_restart(site, first, second):
    names, mapped = {"spring": "main", "url": "dubbo"}, free_port()
    own, other = (site.enter_context(socket.create_server(("127.0.0.1", 0))) for _ in range(2))
    own.settimeout(WAIT_S)

    def register(kind, listener):
        node = getattr(site, kind)("api", "127.0.0.1", listener.getsockname()[1])
        site.expect("api", names[kind], f"127.0.0.1:{listener.getsockname()[1]}")
        return node

    site.sync(BOTH)
    node = register(first, own)
    register(second, other)
    site.zk.delete(node)
    site.expect("api", names[first])
    register(first, own)
    site.start("proxy", "--map", f"{mapped}=api.zookeeper")
    with socket.create_connection(("127.0.0.1", mapped)):
        own.accept()[0].close()


@pytest.mark.parametrize("hidden", ("/us/web", "/us"))
def test_a_tree_that_an_acl_hides_loses_no_endpoint(site, hidden):
    site.zk.add_auth("digest", "owner:secret")
    site.spring("web", "10.0.0.1", tree="/eu")
    site.spring("web", "10.0.0.2", tree="/us")
    with contextlib.closing(site):
        site.sync("curator=/eu,curator=/us")
        site.expect("web", "main", "10.0.0.1:8080", "10.0.0.2:8080")
    site.zk.set_acls(site.root + hidden, [OWNER])
    sync = site.sync("curator=/eu,curator=/us")
    eventually(lambda: "holding endpoint" in sync.log_tail() or "registrations unreadable" in sync.log_tail(),
               what=sync.log_tail)
    site.expect("web", "main", "10.0.0.1:8080", "10.0.0.2:8080")
    site.zk.set_acls(site.root + hidden, OPEN_ACL_UNSAFE)
