"""In Chromium: the examples of "How to reach it", the filters of Services and Sessions, and the state of sync."""
import contextlib
import json
import re
import socket
import subprocess

import pytest

from harness import manifests
from harness.browser import Browser
from harness.clients import close, connect
from harness.console import Console
from harness.gate import Gate
from harness.kube_api import write_kubeconfig
from harness.kube_cluster import Cluster
from harness.quollens import Ensemble
from harness.quollproc import QuollProcess
from harness.quollsrv import QuollServer
from harness.service_pages import PAGE, click_in_row, submit, type_into
from harness.transcript import installed
from harness.zkserver import WAIT_S, eventually, free_port

FILTER = "input[type=search]"
SESSIONS = "/ui/activity?tab=sessions"


@pytest.fixture(scope="module")
def browser():
    with Browser() as b:
        yield b


@pytest.fixture
def server(build_dir):
    with QuollServer(build_dir, args=["--http-listen", "off"]) as s:
        yield s


@pytest.fixture
def stack(browser, server):
    browser.resize(1280, 800)
    with contextlib.ExitStack() as made:
        yield made
        browser.open("about:blank")
    assert browser.errors() == []


@pytest.fixture
def start(stack, build_dir, server):
    def process(command, *flags):
        return stack.enter_context(QuollProcess(build_dir, command, "--zk", server.address, *flags))

    return process


@pytest.fixture
def show(stack, browser, build_dir, server):
    def page(path, *flags, zk=server.address):
        browser.open(stack.enter_context(Console(build_dir, zk, *flags)).api.url + path)

    return page


def udp_service(address, port):
    service, endpoints = manifests.service("stats", [address], {"in": (8125, port)})
    service["spec"]["ports"][0]["protocol"] = endpoints["ports"][0]["protocol"] = "UDP"
    return [service, endpoints]


@pytest.mark.parametrize("root, clusters", [("/quoll/registry", "east"), ("/our registry", "west,east")])
def test_the_examples_reach_the_shown_service_as_copied(stack, start, show, browser, build_dir, tmp_path, root,
                                                        clusters):
    backend = stack.enter_context(socket.socket(type=socket.SOCK_DGRAM))
    backend.bind(("127.0.0.2", 0))
    backend.settimeout(0.2)
    port = backend.getsockname()[1]
    start("sync", "--manifests", manifests.write(tmp_path / "decoy.json", udp_service("127.0.0.3", port)))
    start("sync", "--registry-root", root, "--cluster", "west",
          "--manifests", manifests.write(tmp_path / "west.json", manifests.service("other")))
    start("sync", "--registry-root", root, "--cluster", "east",
          "--manifests", manifests.write(tmp_path / "east.json", udp_service("127.0.0.2", port)))
    show("/ui/services/shop/stats", "--registry-root", root, "--cluster", clusters)
    env = installed(build_dir, tmp_path)

    def copy(way, text):
        """Only the local ports differ from the page, so that tests can run side by side."""
        browser.click("[role=tab]", way)
        browser.find("pre", text)
        local = free_port()
        return local, [re.sub(r"\b(15353|18125)\b", str(local), code) for code in browser.texts("pre")]

    def run(code, program=("bash", "-ec")):
        return subprocess.run([*program, code], env=env, capture_output=True, text=True, timeout=WAIT_S).stdout

    def serve(code):
        process = subprocess.Popen(["bash", "-c", f"exec {code}"], env=env)
        stack.callback(process.wait)
        stack.callback(process.kill)

    _, (commands,) = copy("Command line", "quoll resolve")
    assert len(re.findall(rf"^127.0.0.2 +{port} ", run(commands), re.M)) == 2
    _, (program,) = copy("Python", "import quoll")
    assert run(program, ("/usr/bin/python3", "-c")) == f"127.0.0.2 {port}\n"
    _, (dns, queries) = copy("DNS", "dig")
    serve(dns)
    eventually(lambda: re.fullmatch(rf"127.0.0.2\n\d+ \d+ {port} .*\n", run(queries)), what=lambda: run(queries))
    local, (proxy,) = copy("Port mapping", "quoll proxy")
    serve(proxy)

    def arrives():
        with socket.socket(type=socket.SOCK_DGRAM) as client, contextlib.suppress(TimeoutError):
            client.sendto(b"hello", ("127.0.0.1", local))
            return backend.recv(10) == b"hello"

    eventually(arrives)
    browser.click("dd a", "/shop/stats")
    browser.find(".CodeMirror-line", "8125")


def test_a_service_is_found_by_an_instances_address_its_dns_name_and_its_spelling(start, show, browser, zk, tmp_path):
    zk.create("/services/Order_Service/1", b'{"address": "10.7.0.1", "port": 8000}', makepath=True)
    zk.create("/services/Büro/1", b'{"address": "2001:db8::1", "port": 9000}', makepath=True)
    services = (manifests.service("cart", ["10.8.0.1"]),
                manifests.service("cart-old", ["10.8.0.10", "10.9.0.1"], clusterIP="10.96.0.7"))
    start("sync", "--cluster", "found", "--registrations=curator",
          "--manifests", manifests.write(tmp_path / "m.json", *services))
    show("/ui/services", "--cluster", "found")
    eventually(lambda: len(browser.texts(".services a")) == 4, what=browser.text)
    orders = [name for name in browser.texts(".services a") if "order" in name]
    offices = [name for name in browser.texts(".services a") if name.startswith("b")]
    for text, wanted in [("8000", orders), ("10.9.0.1 80", ["cart-old"]), ("shop/cart", ["cart", "cart-old"]),
                         ("BÜRO", offices), ("10.96.0.7:80", ["cart-old"]), ("2001:DB8:0::1", offices),
                         ("cart.shop:80", ["cart"]), ("[2001:db8::1]:9000", offices),
                         ("headless 10.8.", ["cart"]), ("10.7.0.1", orders),
                         ("10.8.0.1:8080", ["cart"]), ("Order_Service", orders),
                         ("cart.shop.svc.cluster.local.", ["cart"]), ("old 10.9.", ["cart-old"]),
                         ("_tcp._tcp.cart.shop.svc", ["cart"]), ("/services/order_service/1", orders)]:
        type_into(browser, FILTER, text)
        eventually(lambda: browser.texts(".services a") == wanted, what=lambda: f"{text}: {browser.text()}")
    for text in "art.shop.svc.cluster.local", "cart 10.7.0.1", "10.8.0.1:9000", "[]:9999":
        type_into(browser, FILTER, text)
        browser.find("h3", "No matches")


@pytest.mark.parametrize("flags", [[], ["--registrations=curator", "--protect", "--auth=digest:sync:a"]],
                         ids=["withdrawn", "leading"])
def test_a_sync_without_its_api_server_is_not_called_stopped(stack, start, show, browser, tmp_path, flags):
    api = Cluster()
    stack.callback(api.stop)
    api.put_service("shop", "web")
    gate = stack.enter_context(contextlib.closing(Gate(api.port)))
    cluster = "--cluster", f"lost-{len(flags)}"
    kubeconfig = write_kubeconfig(tmp_path / "kube", f"http://{gate.address}")
    sync = start("sync", *cluster, "--kubeconfig", kubeconfig, *flags)

    def lose_the_api_server():
        gate.shut()
        gate.drop()
        eventually(lambda: sync.metric("quoll_sync_source_lost") == 1, what=sync.log_tail)
        browser.find(".notice", "cannot reach the Kubernetes API server")
        assert "No quoll sync is running" not in browser.text()

    show("/ui/services", *cluster)
    browser.find(".services a", "web")
    lose_the_api_server()
    gate.open()
    browser.gone(".notice")
    lose_the_api_server()
    sync.end()
    browser.find(".notice", "No quoll sync is running")
    browser.gone(".notice", "API server")


def test_a_persistent_znode_does_not_pass_for_the_notice_of_a_running_sync(start, show, browser, zk, tmp_path):
    zk.create("/quoll/registry/default/.source-lost", makepath=True)
    start("sync", "--manifests", manifests.write(tmp_path / "m.json", manifests.service("cart"))).end()
    show("/ui/services")
    browser.find(".notice", "No quoll sync is running")
    assert "API server" not in browser.text()


def test_a_session_is_found_by_any_of_its_ephemerals_and_a_phone_shows_its_address(stack, show, browser, server):
    owner = connect(server.address)
    stack.callback(close, owner)
    owner.create("/many")
    for reply in [owner.create_async(f"/many/{n:03}-Ü", ephemeral=True) for n in range(150)]:
        reply.get()
    browser.resize(375, 667)
    show(SESSIONS)
    for name in "000-Ü", "149-Ü":
        type_into(browser, FILTER, f"/MANY/{name.lower()}")
        browser.find("td a", f"/many/{name}")
        eventually(lambda: browser.texts("tbody td:first-child") == [hex(owner.client_id[0])], what=browser.text)
    address = browser.find("td .mono", "127.0.0.1:")
    assert address.is_displayed() and address.rect["x"] + address.rect["width"] <= 375
    type_into(browser, FILTER, "/many/150")
    browser.find("h3", "No matches")


@pytest.mark.parametrize("kinds", ["qqa"])
def test_every_screen_works_with_an_apache_member(stack, show, browser, build_dir, tmp_path, kinds):
    ensemble = stack.enter_context(Ensemble(build_dir, kinds))
    apache = ensemble.servers[2]
    zk = connect(apache.address)
    stack.callback(close, zk)
    for host in "10.1.0.1", "10.1.0.2":
        zk.create(f"/services/web/{host}", json.dumps({"address": host, "port": 80}).encode(), ephemeral=True,
                  makepath=True)
    stack.enter_context(QuollProcess(build_dir, "sync", "--zk", ensemble.hosts, "--registrations=curator",
                                     "--manifests", manifests.write(tmp_path / "m.json", manifests.service("cart"))))
    show("/ui/", zk=f"{apache.address},{ensemble.servers[0].address}")  # the membership has no client addresses
    browser.find("main header", "the state of 1 is unknown")
    assert "not following" not in browser.text() and "one more failure" not in browser.text()

    show("/ui/", "--writable", zk=ensemble.hosts)
    browser.find(".member[data-role=leader]")
    eventually(lambda: len(browser.all(".member[data-role=follower]")) == 2, what=browser.text)
    browser.find(".warnings", "different versions")
    browser.visit("/ui/activity")
    browser.find(".notice", apache.address)
    browser.visit(f"{SESSIONS}&filter=/services/web")
    browser.find("td .mono", "127.0.0.1:")
    assert browser.texts("tbody td:first-child") == [hex(zk.client_id[0])]

    browser.visit(PAGE)
    click_in_row(browser, "10.1.0.1", "Drain")
    submit(browser)
    browser.find(".toast", "Drained")
    browser.find("td", "console@")
    click_in_row(browser, "10.1.0.1", "Undrain")
    submit(browser)
    browser.find(".toast", "Drain ended")
