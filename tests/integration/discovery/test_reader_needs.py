"""A reader opens only the Services that it uses, and answers as if it had read all."""
import contextlib
import json
import signal

import pytest

from harness import clients
from harness.either import server_of_each_kind
from harness.gate import Gate
from harness.proxying import Proxy
from harness.quollproc import QuollProcess, dig, quoll
from harness.zkserver import eventually, free_port

server_fixture = server_of_each_kind()


class Tap(Gate):
    def __init__(self, port):
        self.seen = bytearray()
        super().__init__(port)

    def pieces(self, source, from_client):
        for data in super().pieces(source, from_client):
            self.seen += data
            yield data


class Registry:
    def __init__(self, build_dir, zk, tap, root):
        self.build_dir, self.zk, self.tap, self.base = build_dir, zk, tap, f"{root}/default"
        self.flags = ("--zk", tap.address, "--registry-root", root)

    def put(self, path, **fields):
        path, data = f"{self.base}/{path}", json.dumps({"schema": 1, **fields}).encode()
        if self.zk.exists(path):
            self.zk.set(path, data)
        else:
            self.zk.create(path, data, makepath=True)

    def service(self, path, *endpoints):
        self.put(path, ports=[{"port": 80}])
        self.put(f"{path}/a", addressType="IPv4", ports=[{"port": 80}],
                 endpoints=[e if isinstance(e, dict) else {"address": e} for e in endpoints])

    def alias(self, path, target):
        self.put(path, type="ExternalName", externalName=target)

    def run(self, *args):
        return quoll(self.build_dir, *args, *self.flags, check=False)

    def proxy(self, *args):
        return Proxy(self.build_dir, self.tap.address, args=[*self.flags[2:], *args])

    def dns(self, *args):
        port = free_port()
        dns = QuollProcess(self.build_dir, "dns", f"--dns-listen=127.0.0.1:{port}", *self.flags, *args)
        dns.ask = lambda name: dig(port, f"{name}.cluster.local")
        return dns


@pytest.fixture(name="registry")
def registry_fixture(build_dir, server, tmp_path):
    zk = clients.connect(server.address)
    with contextlib.closing(Tap(server.port)) as tap:
        r = Registry(build_dir, zk, tap, f"/{tmp_path.name}")
        r.put(".leader", epoch=1, state="complete")
        r.service("shop/web", "127.0.0.2")
        r.service("data/db", "127.0.0.3")
        r.service("data/unused", {"address": "127.0.0.4", "node": "here", "zone": "east"})
        r.put(".pods/shop/web-0", ips=["127.0.0.2"])
        r.put(".pods/data/unused-0", ips=["127.0.0.4"])
        yield r
    clients.close(zk)


def test_commands_read_only_what_they_print(registry):
    registry.alias("shop/first", "second.data.svc.cluster.local")
    registry.alias("data/second", "db.data.svc.corp")
    assert registry.run("resolve", "web", "-n", "shop", "-o", "plain").stdout == "127.0.0.2:80\n"
    assert registry.run("resolve", "127-0-0-3.db", "-n", "data", "-o", "plain").stdout == "127.0.0.3:80\n"
    assert registry.run("resolve", "first.shop", "--outside", "--zone=corp", "-o", "plain").stdout == "127.0.0.3:80\n"
    assert registry.run("services", "-n", "shop", "-o", "plain").stdout == "first.shop\nweb.shop\n"
    assert b"unused" not in registry.tap.seen


@pytest.mark.parametrize("name, port", [("web.shop:http", 8080), ("WEB.shop.svc.cluster.local.:HTTP", 8080),
                                        ("web.shop:80", 8080), ("127-0-0-2.web.shop:80", 8080), ("web.shop:81", 8081)])
def test_a_port_after_the_name_selects_only_that_port(registry, name, port):
    """Merged clusters can give a Service an unnamed port beside others."""
    registry.put("shop/web", ports=[{"name": "udp", "port": 80, "protocol": "UDP"}, {"name": "http", "port": 80},
                                    {"port": 81}])
    registry.put("shop/web/a", addressType="IPv4", endpoints=[{"address": "127.0.0.2"}],
                 ports=[{"name": "udp", "port": 53, "protocol": "UDP"}, {"name": "http", "port": 8080}, {"port": 8081}])
    assert registry.run("resolve", name, "-o", "plain").stdout == f"127.0.0.2:{port}\n"


@pytest.mark.parametrize("args, status, message", [
    ("resolve web.shop:81", 4, "web.shop has no port 81/tcp"),
    ("resolve web.shop:", 2, "SERVICE.NAMESPACE[:PORT]"),
    ("resolve typo.data", 4, "no service typo in namespace data"),
    ("resolve web.typo", 4, "no such namespace: typo"),
    ("resolve web -n ..", 4, "no such namespace: .."),
    ("services -n typo", 4, "no such namespace: typo"),
    ("resolve a..b", 2, "invalid Service name"),
])
def test_a_missing_name_is_explained(registry, args, status, message):
    done = registry.run(*args.split())
    assert done.returncode == status and message in done.stderr and "no Services" not in done.stderr
    assert b"unused" not in registry.tap.seen


def test_only_a_registry_without_services_is_called_empty(registry):
    for n in range(40):
        registry.put(f"a{n}")
    assert "no Services" not in registry.run("resolve", "typo.a0").stderr
    for namespace in "shop", "data":
        registry.zk.delete(f"{registry.base}/{namespace}", recursive=True)
    assert "no Services are stored" in registry.run("resolve", "typo.a0").stderr


def test_any_namespace_completes_a_registry_without_sync(registry):
    registry.zk.delete(f"{registry.base}/.leader")
    assert registry.run("resolve", "web.shop").returncode == 0 and b"unused" not in registry.tap.seen
    assert registry.run("resolve", "web.typo").returncode == 4


def test_a_template_reads_only_its_services(registry, tmp_path):
    names = [f"s{n}" for n in range(12)]
    for name in names:
        registry.service(f"data/{name}", "127.0.0.5")
    (tmp_path / "t").write_text('{{ service("web.shop")[1] }} ' + "".join('{{ #service "%s.data" }}' % name
                                                                          for name in [*names, "absent"]))
    done = registry.run("config", "render", "-t", tmp_path / "t")
    assert done.stdout.strip() == "127.0.0.2:80 1111111111110", done.stderr
    assert b"unused" not in registry.tap.seen


def test_dns_reads_its_namespaces_and_pods_only_on_request(registry):
    with registry.dns("--namespace=shop", "--namespace=later", "--pods=verified") as dns:
        assert dns.ask("web.shop.svc") == dns.ask("127-0-0-2.shop.pod") == ["127.0.0.2"]
        registry.service("data/unused", "127.0.0.9")
        registry.service("later/web", "127.0.0.5")
        registry.put(".pods/later/web-0", ips=["127.0.0.5"])
        eventually(lambda: dns.ask("web.later.svc") == dns.ask("127-0-0-5.later.pod") == ["127.0.0.5"])
        assert b"unused" not in registry.tap.seen
        assert dns.http("/v1/services/db.data?output=plain") == (200, "127.0.0.3:80\n")
    registry.tap.seen.clear()
    with registry.dns() as dns:
        assert dns.ask("db.data.svc") == ["127.0.0.3"] and b"/.pods" not in registry.tap.seen


def test_a_name_reads_its_second_meaning_only_if_the_first_fails(registry):
    """`web.shop` could also be the endpoint `web` of the Service `shop` in `default`."""
    registry.service("default/shop", {"address": "127.0.0.6", "hostname": "other"})
    with registry.dns("--namespace=shop") as dns:
        assert dns.http("/v1/services/web.shop")[0] == 200 and b"unused" not in registry.tap.seen
        registry.tap.shut()
        registry.tap.drop()
        assert [dns.http(f"/v1/services/{name}.shop")[0] for name in ("web", "other")] == [200, 503]
        registry.tap.open()
        eventually(lambda: dns.http("/v1/services/other.shop?output=plain") == (200, "127.0.0.6:80\n"))


def test_a_name_may_end_in_the_zone_of_the_chart(registry):
    assert "127.0.0.2" in registry.run("resolve", "web.shop.svc.quoll.internal", "--endpoints").stdout.split()


def test_a_proxy_follows_a_name_that_appears_and_moves(registry):
    with registry.proxy("--map=0=link.later:80") as proxy:
        assert "no such namespace" in proxy.http("/proxy")[1]
        registry.put("later")
        eventually(lambda: "no service link" in proxy.http("/proxy")[1])
        registry.alias("later/link", "web.shop.svc.cluster.local")
        proxy.knows("127.0.0.2")
        registry.tap.stop_before = b"/data/db/a"
        registry.alias("later/link", "db.data.svc.cluster.local")
        eventually(registry.tap.stopped.is_set)
        assert list(proxy.endpoints()) == ["127.0.0.2"]
        registry.tap.open()
        proxy.knows("127.0.0.3")
        registry.tap.seen.clear()
        for path in "shop/web", "data/unused", "data/db":
            registry.service(path, "127.0.0.9")
        proxy.knows("127.0.0.9")
        assert b"unused" not in registry.tap.seen and b"shop" not in registry.tap.seen


def test_a_reload_waits_for_the_new_service(registry, tmp_path):
    config = tmp_path / "proxy.yaml"
    config.write_text("map: [0=web.shop]\n")
    with registry.proxy("--config", config) as proxy:
        config.write_text("map: [0=db.data]\n")
        registry.tap.stop_before = b"/data/db/a"
        proxy.process.send_signal(signal.SIGHUP)
        eventually(registry.tap.stopped.is_set)
        assert list(proxy.endpoints()) == ["127.0.0.2"]
        registry.tap.open()
        eventually(lambda: "reloaded" in proxy.log_tail())
        assert list(proxy.endpoints()) == ["127.0.0.3"]


def test_a_proxy_learns_its_zone_from_another_service(registry):
    registry.service("shop/web", {"address": "127.0.0.2", "hintZones": ["west"]},
                     {"address": "127.0.0.5", "hintZones": ["east"]})
    with registry.proxy("--map=0=web.shop", "--node=here") as proxy:
        assert [address for address, e in proxy.endpoints().items() if e["state"] == "used"] == ["127.0.0.5"]
        assert proxy.metric("quoll_table_services") == 1


def test_http_never_denies_a_service_that_is_not_read(registry):
    with registry.proxy("--map=0=web.shop") as proxy:
        assert proxy.http("/v1/services/web.shop")[0] == 200 and b"unused" not in registry.tap.seen
        registry.tap.shut()
        registry.tap.drop()
        assert [proxy.http(f"/v1/services{name}")[0] for name in ("/db.data", "", "/web.shop")] == [503, 503, 200]
        registry.tap.open()
        eventually(lambda: proxy.http("/v1/services")[0] == 200)
        assert proxy.http("/v1/services?output=plain")[1].split() == ["db.data", "unused.data", "web.shop"]
        assert proxy.http("/v1/services/typo.data")[0] == 404


@pytest.mark.parametrize("state, answer", [(None, []), ("incomplete", ["127.0.0.2"])])
def test_a_removal_applies_during_a_walk_if_the_registry_is_intact(registry, state, answer):
    with registry.dns() as dns:
        registry.tap.shut()
        registry.tap.drop()
        registry.zk.delete(f"{registry.base}/shop/web", recursive=True)
        registry.put("data/db/a/and/then/the/last")
        if state:
            registry.put(".leader", epoch=1, state=state)
        registry.tap.stop_before = b"/the/last"
        registry.tap.open()
        eventually(registry.tap.stopped.is_set)
        assert dns.ask("web.shop.svc") == answer


def test_a_reload_during_an_outage_keeps_the_old_mapping_until_it_ends(registry, tmp_path):
    config = tmp_path / "proxy.yaml"
    config.write_text("map: [0=web.shop, 0=unused.data]\n")
    with registry.proxy("--config", config) as proxy:
        registry.tap.shut()
        registry.tap.drop()
        eventually(lambda: proxy.metric("quoll_table_stale_seconds") > 0)
        config.write_text("map: [0=web.shop]\n")  # needs nothing new
        proxy.process.send_signal(signal.SIGHUP)
        eventually(lambda: len(proxy.maps()) == 1)
        config.write_text("map: [0=db.data]\n")
        proxy.process.send_signal(signal.SIGHUP)
        eventually(lambda: "reload delayed" in proxy.log_tail(1000) or not proxy.endpoints())
        assert list(proxy.endpoints()) == ["127.0.0.2"]
        registry.tap.open()
        proxy.knows("127.0.0.3")


def test_a_proxy_stops_while_a_reload_waits(registry, tmp_path):
    config = tmp_path / "proxy.yaml"
    config.write_text("map: [0=web.shop]\n")
    with registry.proxy("--config", config) as proxy:
        config.write_text("map: [0=db.data]\n")
        registry.tap.stop_before = b"/data/db/a"
        proxy.process.send_signal(signal.SIGHUP)
        eventually(registry.tap.stopped.is_set)
        assert proxy.end() == 0 and "reloaded" not in proxy.err.read_text()


def test_a_template_may_rely_on_its_minimum_of_endpoints(registry, tmp_path):
    (tmp_path / "t").write_text('{% local slots = {} while #slots < 3 do for e in service("web.shop", {min = 1}) do '
                                'slots[#slots + 1] = e.address end end %}{{ join(slots, " ") }}')
    done = registry.run("config", "render", "-t", tmp_path / "t")
    assert done.stdout.split() == ["127.0.0.2"] * 3, done.stderr
    assert b"unused" not in registry.tap.seen
