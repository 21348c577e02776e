"""`quoll up` serves the node ports of Services on this machine: the first `curl` of a user, as `make run` lets them do it."""
import json
import os
import pathlib
import re
import shutil
import signal
import socket
import urllib.request

import pytest

from harness import machine
from harness.paths import TOP
from harness.quollproc import QuollUp, dig, quoll
from harness.zkserver import eventually, free_port

SHOP = TOP / "examples" / "shop"


class Shop(QuollUp):
    """What `make run` starts: examples/shop with its two backends, at ports that are free."""

    def __init__(self, build_dir, folder, *args):
        self.manifests = pathlib.Path(shutil.copytree(SHOP, folder))
        self.backend_port, self.node_port = free_port(), free_port()
        self.cart = self.manifests / "cart.yaml"
        self.edit("8080", self.backend_port)
        self.edit("30080", self.node_port)
        self.edit("30514", free_port())
        super().__init__(build_dir, "--manifests", self.manifests, *args)
        self.backends = [f"127.0.0.{i}:{self.backend_port}" for i in (2, 3)]
        self.args = [str(build_dir / "examples" / "shop" / "backends"), *self.backends, "--", *self.args]

    def edit(self, old, new):
        text = re.sub(rf"\b{old}\b", str(new), self.cart.read_text())
        saved = self.cart.with_suffix(".new")
        saved.write_text(text)
        saved.rename(self.cart)

    def start(self, ready=True):
        """Until it says so itself: /readyz can be a moment ahead of the node ports."""
        self.out.unlink(missing_ok=True)
        super().start(ready)
        self.banner()
        return self


@pytest.fixture
def shop(build_dir, tmp_path):
    with Shop(build_dir, tmp_path / "shop") as u:
        yield u


def ask(address):
    """Which backend answered, and its process."""
    with urllib.request.urlopen(f"http://{address}/", timeout=30) as r:
        found = re.fullmatch(r"Hello from cart, at (\S+)\. Run 'kill (\d+)' to stop this backend, then try again\.\n", r.read().decode())
    return found[1], int(found[2])


def listens(address, port):
    with socket.socket(socket.AF_INET6 if ":" in address else socket.AF_INET) as s:
        return s.connect_ex((address, port)) == 0


def end(shop, address, process):
    os.kill(process, signal.SIGTERM)
    eventually(lambda: not listens(address.split(":")[0], shop.backend_port), what=f"the end of {address}")


def test_row_98_the_first_minute_ends_with_curl(shop):
    """The line that was printed gets an answer. The endpoint that gave it is killed, and nobody notices."""
    address = re.search(r"^  curl (\S+)$", shop.banner(), re.M)[1]
    assert address == f"127.0.0.1:{shop.node_port}"
    first, process = ask(address)
    assert first in shop.backends
    assert machine.IPV6.missing() or ask(f"[::1]:{shop.node_port}")[0] in shop.backends
    assert not listens("127.0.0.9", shop.node_port), "only this machine may ask, at the addresses that mean it"
    end(shop, first, process)
    other = {ask(address)[0] for _ in range(10)}
    assert other == set(shop.backends) - {first}


def test_row_99_a_node_port_changes(shop):
    ask(f"127.0.0.1:{shop.node_port}")
    new = free_port()
    shop.edit(shop.node_port, new)
    eventually(lambda: ask(f"127.0.0.1:{new}"), what="the new port")
    eventually(lambda: not any(listens(a, shop.node_port) for a in machine.loopback_addresses()), what="the end of the old one")


def test_backends_end_with_quoll_however_it_ends(shop):
    shop.end(signal.SIGKILL)
    for address in shop.backends:
        eventually(lambda a=address: not listens(a.split(":")[0], shop.backend_port), what=f"the end of {address}")


def test_a_backend_whose_port_is_taken(build_dir, tmp_path):
    """It is told in one line, and the other one answers."""
    u = Shop(build_dir, tmp_path / "shop")
    with socket.socket() as taken:
        taken.bind(("127.0.0.2", u.backend_port))
        taken.listen()
        u.start()
    with u:
        assert f"cannot listen on {u.backends[0]}: Address already in use; skipping" in u.err.read_text()
        assert ask(f"127.0.0.1:{u.node_port}")[0] == u.backends[1]


def test_no_curl_is_printed_that_would_fail(build_dir, tmp_path):
    u = Shop(build_dir, tmp_path / "shop")
    u.args = u.args[u.args.index("--") + 1:]
    with u:
        banner = u.banner()
        assert f"cart.shop:http      127.0.0.1:{u.node_port}\n" in banner and "\n  curl " not in banner


def test_a_node_port_that_is_taken_leaves_the_rest_in_service(build_dir, tmp_path):
    u = Shop(build_dir, tmp_path / "shop")
    with socket.socket() as taken:
        taken.bind(("127.0.0.1", u.node_port))
        taken.listen()
        u.start()
        assert "\n  curl " not in u.banner(), "somebody else would answer"
    with u:
        assert len(re.findall(rf"cannot listen on 127.0.0.1:{u.node_port}: ", u.err.read_text())) == 1
        eventually(lambda: ask(f"127.0.0.1:{u.node_port}"), what="the port, once it is free")


def test_status(build_dir, shop):
    http = ["--http", f"127.0.0.1:{shop.http_port}"]
    served, process = ask(f"127.0.0.1:{shop.node_port}")
    page = json.loads(quoll(build_dir, "proxy", "status", *http, "--output", "json").stdout)
    assert sorted(m["to"] for m in page["maps"]) == ["cart.shop:events", "cart.shop:http"]

    def table():
        return quoll(build_dir, "proxy", "status", *http).stdout.splitlines()

    def rows():
        return {line.split()[2]: line.split() for line in table()[1:] if "cart.shop:http" in line}

    assert table()[0].split() == ["PORT", "TO", "ENDPOINT", "OPEN", "TOTAL", "STATE"]
    assert set(rows()) == set(shop.backends)
    assert any(re.match(r"127.0.0.1:\d+/udp  cart.shop:events  127.0.0.2:5514 ", line) for line in table())
    eventually(lambda: rows()[served] == [f"127.0.0.1:{shop.node_port}", "cart.shop:http", served, "0", "1", "used"], what=rows)

    end(shop, served, process)

    def out():
        ask(f"127.0.0.1:{shop.node_port}")
        return re.search(rf"{served} .* not reached 3 times in a row, tried again in \d+ s", quoll(build_dir, "proxy", "status", *http).stdout)
    eventually(out, what="the word about the one that was killed")

    nobody = quoll(build_dir, "proxy", "status", "--http", f"127.0.0.1:{free_port()}", check=False)
    assert nobody.returncode == 1 and "cannot connect to quoll at 127.0.0.1:" in nobody.stderr
    assert quoll(build_dir, "proxy", "stats", check=False).returncode == 2
    shop.end()
    shop.args += ["--node-ports", "off"]
    shop.start()
    assert quoll(build_dir, "proxy", "status", *http, check=False).returncode == 4


NAMED = """
apiVersion: v1
kind: Service
metadata: {{name: named, namespace: shop}}
spec: {{clusterIP: None, ports: [{{name: http, port: 1}}]}}
---
apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata: {{name: named-1, namespace: shop, labels: {{kubernetes.io/service-name: named}}}}
addressType: IPv4
ports: [{{name: http, port: {port}}}]
endpoints: [{{addresses: [127.0.0.2], hostname: named-0}}, {{addresses: [127.0.0.3], hostname: named-1}}]
"""


def test_names_work_on_this_machine_as_in_the_cluster(build_dir, tmp_path):
    """DNS gives each name an address of this machine, where the Service, or that one endpoint, has its own port."""
    u = Shop(build_dir, tmp_path / "shop", "--loopback-addresses")
    (u.manifests / "named.yaml").write_text(NAMED.format(port=u.backend_port))
    port = free_port()
    u.edit("port: 80", f"port: {port}")

    def address(name, rtype="A"):
        return dig(u.dns_port, f"{name}.shop.svc.cluster.local", rtype)

    with u:
        u.banner()
        names = ["cart", "named", "named-0.named", "named-1.named"]
        first = [address(n) for n in names]
        assert all(len(a) == 1 and re.match(r"127\.(6[4-9]|[7-9]\d|1[01]\d|12[0-7])\.", a[0]) for a in first)
        assert len({a[0] for a in first}) == len(names)
        assert address("dual", "AAAA") == [], "there is none of IPv6"
        cart, named, *each = [a[0] for a in first]
        assert {ask(f"{cart}:{port}")[0] for _ in range(20)} == set(u.backends)
        assert {ask(f"{named}:{u.backend_port}")[0] for _ in range(20)} == set(u.backends)
        assert [ask(f"{a}:{u.backend_port}")[0] for a in each] == u.backends
        srv = address("_http._tcp.named", "SRV")
        assert srv == [f"0 50 {u.backend_port} named-{i}.named.shop.svc.cluster.local." for i in (0, 1)]

        (u.manifests / "named.yaml").unlink()
        eventually(lambda: not listens(named, u.backend_port) and not listens(each[0], u.backend_port), what="the end of its ports")
        u.end()
        u.start()
        assert address("cart") == [cart], "the same after a restart"
