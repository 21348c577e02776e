"""Drains in the HTTP API and in the web console."""
import json
import signal
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

from harness.browser import Browser
from harness.console import Console
from harness.either import server_of_each_kind
from harness.service_pages import PAGE, SUBMIT, click_in_row, submit
from harness.views import ask
from harness.zkserver import eventually
from test_drain import DRAINS, ROOT, SPRING, A, B, C, Site

server = server_of_each_kind()
URL, WEIGHTS = "/v1/drains", "/v1/weights/web.zookeeper"
AT_ONCE = 20  # changes that the console runs
HTML = "<img src=x onerror=alert(1)><b>kernel</b>"
BUTTONS_ARE_VISIBLE = """
const buttons = [...document.querySelectorAll('td.pinned button')];
return buttons.length > 0 && buttons.every((e) => e.getBoundingClientRect().right <= innerWidth) &&
    [document.body, ...document.querySelectorAll('main, .table')].every((e) => e.scrollWidth <= e.clientWidth);
"""


@pytest.fixture(name="site")
def site_fixture(build_dir, server, tmp_path):
    with Site(build_dir, server.address, tmp_path) as site:
        yield site


@pytest.fixture(scope="module")
def browser():
    with Browser() as b:
        b.resize(1366, 768)
        yield b


@pytest.fixture
def show(browser, site):
    """Starts a console, and opens a page of it."""
    def start(path, flags=("--writable",)):
        browser.open(site.enter_context(Console(site.build_dir, site.address, *flags)).api.url + path)

    yield start
    browser.open("about:blank")
    assert browser.errors() == []


def writable(site):
    return site.enter_context(Console(site.build_dir, site.address, "--writable"))


def test_the_api_drains_lists_and_undoes(site):
    site.sync()
    console = writable(site)
    assert ask(console, URL) == {"drains": [], "warnings": []}
    assert ask(console, URL, 200, "POST", {"target": A, "reason": "why"})["effect"] == "complete"
    assert site.ready() == {B}
    row, = ask(console, URL)["drains"]
    assert (row["target"], row["reason"]) == (A, "why") and row["by"].startswith("console@")
    assert ask(console, URL, 409, "POST", {"target": B})["code"] == "last_instance"
    ask(console, URL, 404, "POST", {"target": C})
    for wrong in {"target": None}, {"target": ""}, {"undo": 1}, {"wait": 1}, {"reason": "x" * 321}, {"mayEmpty": [1]}:
        ask(console, URL, 400, "POST", {"target": B, **wrong})
    for near_miss in [], ["web.zookeeper"], ["web.zookeeper:mai"], ["api.zookeeper:main"]:
        ask(console, URL, 409, "POST", {"target": B, "mayEmpty": near_miss})
    assert ask(console, URL, 409, "POST", {"target": A, "undo": True, "shown": row["time"] - 1})["code"] == "outdated"
    assert f"znode={B}\tresult=success" not in console.log_tail()
    ask(console, URL, 200, "POST", {"target": B, "force": True})
    ask(console, URL, 200, "POST", {"target": A, "undo": True})
    assert site.ready() == {A}
    for operation, target, result in ("drain", A, "success"), ("drain", B, "failure"), ("undrain", A, "success"):
        assert f"operation={operation}\tznode={target}\tresult={result}" in console.log_tail()


def test_a_drain_that_is_not_in_effect_has_an_error_status_and_is_audited_as_stored(site):
    site.register(C, **SPRING)
    sync = site.sync()
    console = writable(site)
    assert ask(console, URL, 424, "POST", {"target": C})["code"] == "drain_ignored"
    sync.end()
    error = ask(console, URL, 503, "POST", {"target": A})
    assert error["code"] == "no_sync" and "nothing was changed" in error["error"]
    error = ask(console, URL, 424, "POST", {"target": A, "force": True})
    assert error["code"] == "drain_incomplete" and error["drain"]["remaining"] == [error["error"]]
    assert f"znode={A}\tresult=success\terror=drain_incomplete" in console.log_tail()


def test_each_confirmation_of_a_weight_allows_one_thing(site):
    site.zk.delete(f"/services/web/{B}-80")
    sync = site.sync()
    console = writable(site)

    def refusal(status, target, weight=0, **confirmed):
        return ask(console, WEIGHTS, status, "POST", {"target": target, "weight": weight, **confirmed})

    ports = ["web.zookeeper:main"]
    assert refusal(404, C, mayEmpty=ports)["params"]["cause"] == "rule_unmatched"
    for near_miss in [], ["web.zookeeper:admin"], ["api.zookeeper:main"]:
        assert refusal(409, A, mayMatchNothing=True, mayEmpty=near_miss)["params"]["ports"] == ports[0]
    assert refusal(409, A, 5, shown=5)["params"]["cause"] == "rule_removed"
    for weight in 10001, 1000100:
        assert "multiple of 100 up to 1000000" in refusal(400, A, weight)["error"]
    refusal(400, A, mayEmpty=[1])
    sync.end()
    assert refusal(503, A, mayMatchNothing=True, mayEmpty=ports)["code"] == "no_sync"
    assert ask(console, WEIGHTS)["rules"] == []
    error = refusal(424, A, 1000000)
    assert error["code"] == "weight_incomplete" and error["weight"]["remaining"] == [error["error"]]
    assert error["weight"]["rules"][0]["weight"] == 1000000


def test_many_drains_succeed_and_those_that_wait_for_a_stalled_sync_leave_workers_free(site):
    hosts = [f"10.2.0.{n}" for n in range(1, 25)]
    for host in hosts:
        site.register(host)
    sync = site.sync()
    console = writable(site)

    def change(host, undo=False):
        return console.api.request("POST", URL, {"target": host, "undo": undo}).status

    with ThreadPoolExecutor(len(hosts)) as pool:
        assert set(pool.map(change, hosts[:AT_ONCE])) == set(pool.map(change, hosts[AT_ONCE:])) == {200}
        sync.process.send_signal(signal.SIGSTOP)
        site.callback(sync.process.send_signal, signal.SIGCONT)
        began = time.monotonic()
        changes = [pool.submit(change, host, True) for host in hosts]
        eventually(lambda: len(site.listed()) < len(hosts))
        ask(console, URL)
        assert not any(c.done() for c in changes)
        statuses = [c.result() for c in changes]
    assert set(statuses) == {424, 503} and time.monotonic() - began < 30
    assert len(site.listed()) == statuses.count(503)


def test_the_console_stops_while_drains_are_queued(site):
    site.sync().end()
    console = writable(site)
    for _ in range(AT_ONCE + 4):
        site.callback(console.api.send("POST", URL, {"target": A, "force": True}).close)
    eventually(site.listed)
    assert console.end() == 0


def test_one_button_drains_and_undrains_and_the_last_instance_needs_force(site, browser, show):
    site.zk.delete(f"/services/web/{A}-80")
    site.member(A)
    site.sync()
    site.expect({A, B})
    show(PAGE)
    click_in_row(browser, A, "Drain")
    browser.find("dialog [name=reason]").send_keys(HTML)
    submit(browser)
    browser.find(".toast", f"Drained {A}:80")
    assert site.ready() == {B} and site.listed()[0]["reason"] == HTML
    browser.find("td .badge", "Drained")
    browser.gone("td button", "Reset")

    click_in_row(browser, B, "Drain")
    submit(browser)
    browser.click("dialog label", "Leave no ready instance")
    assert site.ready() == {B}
    submit(browser)
    browser.find(".toast", f"Drained {B}:80")
    site.expect(set())

    click_in_row(browser, A, "Undrain")
    browser.find("dialog dd", HTML)
    assert not browser.all("dialog .notice, dialog img")
    submit(browser)
    browser.find(".toast", "Drain ended")
    assert site.ready() == {A}


def test_undrain_names_the_hosts_drain_and_a_rule_below_it_is_not_announced(site, browser, show):
    site.register("localhost")
    site.register("localhost", 81)
    site.sync()
    site.drain("localhost")
    host = site.listed()[0]["target"]
    site.drain("127.0.0.1:80")
    show(f"{PAGE}?filter=127.0.0.1:80")
    browser.click("button[aria-label='Set weight']")
    browser.find("dialog input[type=number]").send_keys("5")
    submit(browser)
    browser.find("dialog [role=alert]", "stored, but not in effect")
    browser.find("dialog .remaining", "rule overruled")
    browser.click("dialog button", "Close")

    click_in_row(browser, "127.0.0.1", "Undrain")
    browser.find("dialog .notice", f"The drain of {host} also covers")
    submit(browser)
    browser.find("dialog", "still drained")
    browser.click("dialog button", "Close")
    assert not browser.all(".toast")
    click_in_row(browser, "127.0.0.1", "Undrain")
    browser.find("dialog .notice", f"This ends the whole drain of {host}")
    browser.find("dialog dd", "127.0.0.1:81")
    submit(browser)
    browser.find(".toast", "Drain ended")
    assert site.listed() == []


def test_an_ignored_drain_is_not_announced(site, browser, show):
    site.register(C, **SPRING)
    site.sync()
    show(PAGE)
    click_in_row(browser, C, "Drain")
    submit(browser)
    browser.find("dialog [role=alert]", "Some callers ignore the drain")
    browser.find("dialog .remaining", "Spring")
    browser.find(SUBMIT, "Check again")
    assert not browser.all(".toast")


def test_services_list_drains_and_rules_of_0_and_only_a_writable_console_ends_them(site, browser, show):
    site.register(C)
    site.sync()
    site.drain(A, "--reason", HTML)
    site.drain(C)
    site.zk.delete(f"/services/web/{C}-80")
    site.run("weight", "web.zookeeper", "version=9", 0, "--force")
    eventually(lambda: f"{C}:80" not in site.states())
    show("/ui/services", ())
    browser.find(".drains td", HTML)
    assert ["Matches nothing" in row for row in browser.texts(".drains tbody tr")] == [False, True, True]
    assert not browser.all(".drains :is(td button, img, b)")
    browser.click(".drains a", "web.zookeeper")
    browser.find("table[aria-label='Weight rules'] .badge", "Matches nothing")
    browser.find("td .badge", "Drained")
    assert not browser.all("td button")

    show("/ui/services")
    for target, label in (A, "Undrain"), (C, "Undrain"), ("version=9", "Reset"):
        click_in_row(browser, target, label)
        submit(browser)
        if target == C:
            browser.find("dialog [role=status]", "Waiting for the instances")
            browser.find("dialog [role=alert]", "The drain has ended, but")
            browser.find("dialog .remaining", "not back yet")
            assert not browser.all(SUBMIT)
            browser.click("dialog button", "Close")
        browser.gone(".drains td", target)
    assert site.listed() == []


def test_the_buttons_are_visible_on_a_laptop_with_long_names(site, browser, show):
    host, ip = "ip-10-123-145-167.eu-central-1.compute.internal", "2001:db8:85a3:1234:5678:8a2e:3707:7334"
    registration = {"host": host, "zone": "eu-central-1a", "version": "2.14.0-SNAPSHOT+build.20260301",
                    "znode": "/services/web/0b9c6f0e-52c1-4d0a-9d57-6f1c0e3a7b42",
                    "labels": "instance-type=m6i.2xlarge,team=payments-settlement-reconciliation"}
    endpoints = [{"address": ip, "ready": False, "registration": {**registration, "weight": 0, "rule": "(drain)"}},
                 {"address": f"{ip[:-1]}5", "registration": registration},
                 {"address": f"{ip[:-1]}6", "ready": False,
                  "registration": {**registration, "failingSince": 1, "checkStatus": 127}}]
    service = f"{ROOT}/default/zookeeper/web"
    site.zk.create(service, b'{"schema":1}', makepath=True)
    site.zk.create(f"{service}/a", json.dumps({"schema": 1, "addressType": "IPv6", "endpoints": endpoints,
                                               "ports": [{"name": "main", "port": 18080}]}).encode())
    drain = {"target": host, "by": f"deploy@{host}", "reason": "x" * 320, "time": 1}
    site.zk.create(f"{DRAINS}/{ip}", json.dumps({"schema": 1, "drains": [drain]}).encode(), makepath=True)
    for path, text in (PAGE, "team=payments"), ("/ui/services", f"deploy@{host}"):
        show(path)
        browser.find("td", text)
        browser.find("td button", "Undrain")
        assert browser.run(BUTTONS_ARE_VISIBLE)
