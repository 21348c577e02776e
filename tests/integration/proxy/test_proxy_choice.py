"""A connection reaches a healthy endpoint whenever there is one."""
import contextlib
import json

import pytest

from harness import manifests
from harness.ownhosts import OwnHosts
from harness.proxying import Backend, Proxy, Registry, ask, connect
from harness.quollproc import QuollUp, dig, quoll
from harness.quollsrv import QuollServer
from harness.skipping import skip_loudly
from harness.zkserver import eventually, free_port


@pytest.fixture
def registry(build_dir):
    with QuollServer(build_dir) as server, contextlib.closing(Registry(server.address)) as r:
        yield r


def put_service(registry, cluster, ports, endpoints):
    """The Service web.shop. ports: {name: (its number, the endpoints')}. endpoints: {address: zone hint or None}."""
    path = f"/quoll/registry/{cluster}/shop/web"
    service = {"schema": 1, "ports": [{"name": name, "port": p[0]} for name, p in ports.items()]}
    piece = {"schema": 1, "addressType": "IPv4", "ports": [{"name": name, "port": p[1]} for name, p in ports.items()],
             "endpoints": [{"address": a, "hintZones": [zone] if zone else []} for a, zone in endpoints.items()]}
    registry.zk.create(path, json.dumps(service).encode(), makepath=True)
    registry.zk.create(f"{path}/a", json.dumps(piece).encode())


def test_hints_order_the_endpoints_within_each_cluster(build_dir, registry):
    port = free_port()
    put_service(registry, "east", {"tcp": (80, port)}, {"127.0.0.2": "here", "127.0.0.3": "there"})
    put_service(registry, "west", {"tcp": (80, port)}, {"127.0.0.4": "here", "127.0.0.5": "there"})
    backends = [Backend(f"127.0.0.{i}", port) for i in range(2, 6)]
    with Proxy(build_dir, registry.address, "127.0.0.1:0=web.shop",
               args=["--cluster", "east,west", "--node-zone", "here"]) as proxy:
        for backend in backends:
            assert {ask(proxy.port) for _ in range(5)} == {backend.address}
            backend.close()


def test_zone_comes_from_any_endpoint_on_the_node(build_dir, registry):
    port = free_port()
    put_service(registry, "default", {"tcp": (80, port)}, {"127.0.0.2": "here", "127.0.0.3": "there"})
    with contextlib.closing(Backend("127.0.0.2", port)), contextlib.closing(Backend("127.0.0.3", port)), \
            Proxy(build_dir, registry.address, "127.0.0.1:0=web.shop", args=["--node", "n1"]) as proxy:
        eventually(lambda: ask(proxy.port) == "127.0.0.3", what="the other zone")
        endpoint = {"address": "127.0.0.9", "node": "n1", "zone": "here"}
        registry.zk.create("/quoll/registry/default/shop/other", b'{"schema": 1}')
        registry.zk.create("/quoll/registry/default/shop/other/a",
                           json.dumps({"schema": 1, "addressType": "IPv4", "endpoints": [endpoint]}).encode())
        eventually(lambda: all(ask(proxy.port) == "127.0.0.2" for _ in range(40)), what="only this zone")


def test_a_zone_that_is_found_later_applies_to_node_ports(build_dir, registry):
    registry.service("web", type="NodePort", clusterIPs=["10.96.0.9"],
                     ports=[{"name": "tcp", "port": 80, "nodePort": free_port()}])
    registry.serve("web", 8080, {"address": "127.0.0.2", "hintZones": ["here"]},
                   {"address": "127.0.0.3", "hintZones": ["there"]})
    with Proxy(build_dir, registry.address, args=["--node", "n1", "--node-ports"]) as proxy:
        eventually(proxy.maps, what="the node port")
        proxy.knows("127.0.0.2", "127.0.0.3")
        registry.service("other")
        registry.serve("other", 8080, {"address": "127.0.0.9", "node": "n1", "zone": "here"})
        proxy.knows("127.0.0.2")


def test_a_repointed_external_name_leaves_its_old_host_while_lookups_fail(build_dir, registry, tmp_path):
    if OwnHosts.missing():
        skip_loudly(OwnHosts.missing())
    hosts = OwnHosts(tmp_path)
    hosts.tell({"old.example": "127.0.0.2"})
    registry.service("erp", type="ExternalName", externalName="old.example")
    with Proxy(build_dir, registry.address, "127.0.0.1:0=erp.shop", prefix=hosts.command([])) as proxy:
        proxy.knows("127.0.0.2")
        registry.service("erp", type="ExternalName", externalName="new.example")
        proxy.knows()
        hosts.tell({"new.example": "127.0.0.3"})
        proxy.knows("127.0.0.3")


def test_a_mapping_uses_both_families_because_the_host_may_reach_only_one(build_dir, registry):
    registry.service("web", clusterIPs=["fd00::9", "10.96.0.9"])
    registry.serve("web", 8080, {"address": "127.0.0.2", "pod": "web-0"})
    registry.put("shop/web/b", {"addressType": "IPv6", "ports": [{"name": "tcp", "port": 8080}],
                                "endpoints": [{"address": "::1", "pod": "web-0"}]})
    with Proxy(build_dir, registry.address, "127.0.0.1:0=web.shop") as proxy:
        proxy.knows("127.0.0.2", "::1")


def test_ports_of_clusters_match_by_name_or_number_and_are_united(build_dir, registry):
    web, admin = free_port(), free_port()
    put_service(registry, "east", {"http": (80, web)}, {})
    put_service(registry, "west", {"web": (80, web), "admin": (9000, admin)}, {"127.0.0.2": None})
    maps = [f"127.0.0.1:0=web.shop{port}" for port in ("", ":http", ":80", ":admin")]
    with contextlib.closing(Backend("127.0.0.2", web)), \
            contextlib.closing(Backend("127.0.0.2", admin, lambda s: s.sendall(b"admin"))), \
            Proxy(build_dir, registry.address, *maps, args=["--cluster", "east,west"]) as proxy:
        assert [ask(proxy.port_of(i)) for i in range(4)] == ["127.0.0.2"] * 3 + ["admin"]
    found = quoll(build_dir, "resolve", "_http._tcp.web.shop", "--cluster", "east,west", "-o", "plain",
                  "--zk", registry.address)
    assert found.stdout == f"127.0.0.2:{web}\n"


def test_a_service_without_ports_is_reached_at_any_port(build_dir, tmp_path):
    port, mapped = free_port(), free_port()
    bare = manifests.service("bare", ["127.0.0.2"], {})
    bare[1]["ports"] = [{"name": "other", "port": 1}]
    source = manifests.write(tmp_path / "shop.yaml", bare)
    flags = ["--manifests", source, "--loopback-addresses", "--map", f"{mapped}=bare.shop:{port}"]
    with contextlib.closing(Backend("127.0.0.2", port)), QuollUp(build_dir, *flags) as up:
        for name in "bare", "127-0-0-2.bare":
            assert dig(up.dns_port, f"{name}.shop.svc.cluster.local") == ["127.0.0.2"]
        assert ask(mapped) == "127.0.0.2"


def echo(s):
    while data := s.recv(100):
        s.sendall(data)


def test_a_connection_through_a_node_port_survives_a_service_that_is_created_again(build_dir, registry):
    port, node_port = free_port(), free_port()

    def create(number):
        registry.put("shop/web", {"type": "NodePort", "ports": [{"name": "tcp", "port": 80, "nodePort": number}]})
        registry.serve("web", port, "127.0.0.2")

    def states_with_connections():
        return [e["state"] for m in proxy.maps() for e in m["endpoints"] if e.get("open")]

    create(node_port)
    with contextlib.closing(Backend("127.0.0.2", port, echo)), \
            Proxy(build_dir, registry.address, args=["--node-ports"]) as proxy, connect(node_port) as client:
        eventually(lambda: states_with_connections() == ["used"], what="the connection")
        registry.remove("web")
        eventually(lambda: not any(m["listening"] for m in proxy.maps()), what="the port being closed")
        assert states_with_connections() == ["gone"]
        create(free_port())  # Kubernetes allocates another node port
        eventually(lambda: states_with_connections() == ["used"], what="the endpoint being back")
        client.sendall(b"x")
        assert client.recv(1) == b"x"
