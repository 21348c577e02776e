"""quoll resolve --outside prints a node port with its node's address, if the registry has it."""
import contextlib
import json

from harness.proxying import Registry
from harness.quollproc import quoll


def test_every_output_has_the_address_and_json_keeps_the_name(build_dir, server, zk):
    def store(path, **fields):
        zk.create(f"/quoll/registry/ports/shop/{path}", json.dumps({"schema": 1, **fields}).encode(), makepath=True)

    def resolve(output):
        return quoll(build_dir, "resolve", "web.shop", "--outside", "-o", output, "--cluster", "ports",
                     "--zk", server.address)

    store("web", type="NodePort", clusterIPs=["10.96.0.9"], ports=[{"port": 80, "nodePort": 30080}])
    store("web/a", addressType="IPv4", ports=[{"port": 8080}],
          endpoints=[{"address": "10.0.0.1", "node": "one", "nodeAddress": "192.0.2.1"},
                     {"address": "10.0.0.2", "node": "one", "nodeAddress": "192.0.2.1"},
                     {"address": "10.0.0.3", "node": "two", "nodeAddress": "fd00::2"},
                     {"address": "10.0.0.4", "node": "three\x1b[2J"}])
    plain = resolve("plain")
    assert (plain.stdout, plain.stderr) == ("192.0.2.1:30080\n[fd00::2]:30080\nthree\\x1b[2J:30080\n", "")
    assert "WEB_SERVICE_HOST=192.0.2.1\n" in resolve("env").stdout
    assert [(a["host"], a.get("ip")) for a in json.loads(resolve("json").stdout)["addresses"]] == [
        ("one", "192.0.2.1"), ("two", "fd00::2"), ("three\x1b[2J", None)]
    table = resolve("table")
    assert table.stdout.splitlines()[1].split()[:2] == ["192.0.2.1", "30080"]
    assert "node address unknown: three" in table.stderr and "\x1b" not in table.stderr
    assert "unless the Node was deleted" in table.stderr


def test_node_ports_are_ordered_by_port_and_then_by_pod_address(build_dir, server):
    ports = [{"name": "web", "port": 81, "nodePort": 30081}, {"name": "admin", "port": 80, "nodePort": 30080}]
    pods = [{"address": f"10.0.0.{n}", "node": node} for n, node in ((10, "a"), (11, "b"), (9, "b"))]
    with contextlib.closing(Registry(server.address)) as registry:
        registry.put("shop/web", {"type": "NodePort", "clusterIPs": ["10.96.0.9"], "ports": ports})
        registry.put("shop/web/a", {"addressType": "IPv4", "ports": ports[::-1], "endpoints": pods})
        registry.put("shop/web/old", {"addressType": "IPv4", "ports": ports[:1],
                                      "endpoints": [{"address": "10.0.0.1", "node": "c"}]})
    printed = quoll(build_dir, "resolve", "web.shop", "--outside", "-o", "plain", "--zk", server.address).stdout
    assert printed.split() == ["c:30081", "b:30081", "a:30081", "b:30080", "a:30080"]
