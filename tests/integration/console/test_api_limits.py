"""The HTTP API works at each limit of its reference page, and treats one more as the page says."""
import contextlib
import json
import resource
import socket

import pytest

from harness import rawzk
from harness.console import Console
from harness.quollproc import quoll
from harness.quollsrv import QuollServer
from harness.subtrees import fill, fixture_top  # noqa: F401
from harness.views import ask
from harness.zkserver import WAIT_S, eventually

MIB = 1 << 20
TOO_LARGE = 413, "too_large"


@pytest.fixture(scope="module", name="server")
def server_fixture(build_dir):
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    settings = "forceSync=no", "maxClientCnxns=0", "maxSessionTimeout=600000"
    with QuollServer(build_dir, args=[f"--set={setting}" for setting in settings]) as s:
        yield s


@pytest.fixture(name="console")
def console_fixture(build_dir, server):
    with Console(build_dir, server.address, "--writable") as c:
        yield c


@pytest.fixture(name="api")
def api_fixture(console):
    return console.api


def unchecked(api, method, url, body=None, headers=None):
    """Validation against the OpenAPI document would take seconds for large or many responses."""
    return api.receive(api.send(method, url, body, headers))


def start_request(stack, api, url):
    client = stack.enter_context(socket.create_connection(("127.0.0.1", api.port), WAIT_S))
    client.sendall(f"GET {url} HTTP/1.1\r\nHost: localhost:{api.port}\r\n\r\n".encode())
    return client


def status_of(client):
    return int(client.recv(12, socket.MSG_WAITALL)[9:])


@pytest.mark.parametrize("limit, path_of", [(65536, lambda top, n: f"{top}/".ljust(n, "x")),
                                            (1024, lambda top, n: top + "/x" * (n - 1))], ids=["bytes", "levels"])
def test_path(api, zk, top, limit, path_of):
    path = path_of(top, limit)
    assert api.request("PUT", f"/v1/node{path}?parents", b"v").status == 201
    assert api.get(f"/v1/node{path}").body == zk.get(path)[0] == b"v"
    refused = api.request("PUT", f"/v1/node{path_of(top, limit + 1)}?parents", b"v")
    assert refused.status == 400 and f"the limit is {limit}" in refused.json["error"]
    assert api.request("DELETE", f"/v1/node{top}?recursive").status == 200 and not zk.exists(top)


def test_data_can_be_as_large_as_a_request_to_zookeeper_allows(api, zk, top):
    data = b"v" * (MIB - 1 - len(rawzk.set_data(1, top, b"")[4:]))
    assert api.request("PUT", f"/v1/node{top}", data).status == 200
    assert api.request("PUT", f"/v1/node{top}", data + b"v").error == TOO_LARGE
    assert api.get(f"/v1/node{top}").body == data


def test_size_of_a_json_body(api, zk, top):
    body = json.dumps({"ops": [{"op": "create", "path": f"{top}/a"}]})
    assert api.request("POST", "/v1/multi", body.rjust(2 * MIB + 1)).error == TOO_LARGE
    assert api.request("POST", "/v1/multi", body.rjust(2 * MIB)).status == 200 and zk.exists(f"{top}/a")


def test_operations_of_a_multi(api, zk, top):
    ops = [{"op": "create", "path": f"{top}/{i}"} for i in range(10_001)]
    assert api.request("POST", "/v1/multi", {"ops": ops}).error == (400, "bad_request")
    assert len(unchecked(api, "POST", "/v1/multi", {"ops": ops[1:]}).json["results"]) == 10_000
    assert zk.exists(top).numChildren == 10_000


def test_page_of_children_and_matches_of_a_search(api, zk, top):
    fill(zk, top, [f"child{i}" for i in range(10_001)])
    for query, count in ("", 1000), ("&limit=10000", 10_000), ("&details&limit=1000", 1000):
        page = unchecked(api, "GET", f"/v1/node{top}?children{query}").json
        assert (len(page["children"]), page["total"]) == (count, 10_001)
    for query, count in ("", 1000), ("&limit=10000", 10_000):
        *lines, end = map(json.loads, api.get(f"/v1/search{top}?q=child{query}").body.splitlines())
        assert (sum(line["type"] == "match" for line in lines), end["stopped"]) == (count, "matches")
    for url in (f"/v1/node{top}?children&limit=10001", f"/v1/node{top}?children&details&limit=1001",
                f"/v1/search{top}?q=child&limit=10001"):
        assert api.get(url).error == (400, "bad_request")


@pytest.mark.no_tsan("with the sanitizer, reading so large a file exceeds the time limit")
def test_size_of_an_export_and_of_an_import(console, api, zk, top):
    fill(zk, top, ["last"], b"x")
    for n in range(33):
        zk.create(f"{top}/{n}", b"x" * 1_000_000)
    data = b"x" * (1 + 32 * MIB - len(api.get(f"/v1/export{top}").body))
    zk.set(f"{top}/last", data)
    file = api.get(f"/v1/export{top}").body
    assert len(file) == 32 * MIB
    assert api.request("POST", f"/v1/import?path={top}-copy", file + b"\n").error == TOO_LARGE
    assert api.request("POST", f"/v1/import?path={top}-copy", file).json["created"] == 35
    assert zk.get(f"{top}-copy/last")[0] == data
    zk.set(f"{top}/last", data + b"x")
    assert "32 MiB" in ask(console, f"/v1/export{top}", status=422)["error"]


def test_znodes_of_a_lock(api, zk, top):
    for added, truncated in (10_000, False), (1, True):
        for result in [zk.create_async(f"{top}/lock-", sequence=True) for _ in range(added)]:
            result.get(WAIT_S)
        lock = unchecked(api, "GET", f"/v1/locks{top}").json
        assert (len(lock["contenders"]), lock["truncated"]) == (10_000, truncated)


@pytest.mark.parametrize("count, resumed", [(515, True), (525, False)])
def test_missed_events(api, zk, top, count, resumed):
    """4 MiB hold 524 paths of this length, less some bytes for each event."""
    url, path = f"/v1/events{top}?recursive", zk.create(f"{top}/".ljust(8000, "x"))
    with api.events(url) as events:
        events.take()
        missed_from = events.last_id
        for _ in range(count):
            zk.set(path, b"")
            assert next(events)["type"] == "changed"
    with api.events(url, {"Last-Event-ID": missed_from}) as events:
        types = (event["type"] for event in events if event["type"] != "ready")
        assert [next(types) for _ in range(count if resumed else 1)] == (["changed"] * count if resumed else ["reset"])


def test_listed_sessions_and_ephemerals(api, server, zk, top):
    for i in range(101):
        zk.create(f"{top}/{i}", ephemeral=True)
    with contextlib.ExitStack() as stack:
        for _ in range(5000):
            stack.callback(rawzk.RawClient(server.port, timeout_ms=600_000).socket.close)
        sessions = unchecked(api, "GET", f"/v1/sessions?path={top}").json["sessions"]
    assert len(sessions) == 5000 and (len(sessions[0]["ephemerals"]), sessions[0]["ephemeralCount"]) == (100, 101)


def test_longest_wait(api, top):
    assert api.get(f"/v1/node{top}?after=0x0&wait=10m").status == 200
    assert api.get(f"/v1/node{top}?after=0x0&wait=600001ms").error == (400, "bad_request")


def test_blocking_queries(console, api, zk, top):
    url = f"/v1/node{top}?wait=10m&after={api.get(f'/v1/node{top}').index}"
    with contextlib.ExitStack() as stack:
        clients = [start_request(stack, api, url) for _ in range(10_000)]
        eventually(lambda: console.metric("quoll_console_waiters") == 10_000)
        assert api.get(url).error == (503, "too_many_waiters")
        zk.set(top, b"changed")
        assert {status_of(client) for client in clients} == {200}


def test_cached_data(console, api, zk, top):
    """The data of a znode stays cached while a query waits for it."""
    def wait_for_change(size):
        path = zk.create(f"{top}/", b"x" * size, sequence=True)
        waiting.append((path, start_request(stack, api, f"/v1/node{path}?wait=10m&after={zk.exists(path).mzxid:#x}")))
        eventually(lambda: console.metric("quoll_console_waiters") == len(waiting))
        return console.metric("quoll_console_cache_bytes")

    waiting = []
    with contextlib.ExitStack() as stack:
        for _ in range(67):
            wait_for_change(1_000_000)
        assert wait_for_change(64 * MIB - 67_000_000) == 64 * MIB
        assert wait_for_change(1) == 64 * MIB + 1 - 1_000_000
        evicted, client = waiting[0]
        zk.set(evicted, b"changed")
        assert status_of(client) == 200


def test_connections(console, api, top):
    """Most are busy, so that the few idle ones do not time out during the test."""
    def is_served(connection):
        connection.request("GET", "/v1/session")
        return b"version" in connection.getresponse().read()

    url = f"/v1/node{top}?wait=10m&after={api.get(f'/v1/node{top}').index}"
    with contextlib.ExitStack() as stack:
        for target in [url] * 10_000 + [f"/v1/events{top}"] * 1000:
            start_request(stack, api, target)
        eventually(lambda: console.metric("quoll_console_waiters") + console.metric("quoll_console_streams") == 11_000)
        idle = [stack.enter_context(contextlib.closing(api.connect())) for _ in range(1001)]
        assert all(map(is_served, idle[:1000] * 2))
        assert is_served(idle[1000]) and idle[0].sock.recv(1) == b"" and is_served(idle[1])


def test_long_operations(console, api, server, top):
    assert api.get(f"/v1/node{top}").status == 200
    with contextlib.ExitStack() as stack:
        server.pause()
        try:
            clients = [start_request(stack, api, f"/v1/sizes{top}") for _ in range(256)]
            eventually(lambda: console.metric("quoll_console_jobs") == 256)
            assert api.get(f"/v1/sizes{top}").error == (503, "throttled")
        finally:
            server.resume()
        assert {status_of(client) for client in clients} == {200}


def test_write_ids(api, top):
    def write(number, length=64):
        return unchecked(api, "PUT", f"/v1/node{top}", b"", {"X-Quoll-Write-Id": f"{number:0{length}}"}).status

    assert write(0, 65) == 400
    assert {write(number) for number in range(256)} == {200}
    assert [write(0), write(256), write(0)] == [504, 200, 200]


def test_label_prefix_and_user_name(build_dir, server, top):
    label, prefix, user = "l" * 64, "/".ljust(255, "p"), "u" * 256
    for flag, value, limit in ("--console-label", label, 64), ("--console-prefix", prefix, 255):
        done = quoll(build_dir, "console", "--zk", server.address, flag, value + "x", check=False)
        assert done.returncode == 2 and flag in done.stderr and str(limit) in done.stderr
    with Console(build_dir, server.address, "--writable", "--console-label", label, "--console-prefix", prefix,
                 "--console-trusted-proxy", "127.0.0.1") as console:
        assert console.api.get(f"{prefix}/v1/session").json["label"] == label
        for name in user, user + "x":
            path = f"{top}/{len(name)}"
            created = console.api.request("PUT", f"{prefix}/v1/node{path}", b"", {"X-Forwarded-User": name})
            assert created.headers["Location"] == f"{prefix}/v1/node{path}"
            assert console.audit(path)[0]["user"] == user


def test_logged_in_browsers(build_dir, server, tmp_path):
    def log_in():
        return unchecked(api, "POST", "/v1/session", {"password": "secret"}).headers["Set-Cookie"].split(";")[0]

    def refused(cookies):
        statuses = (unchecked(api, "GET", "/v1/node/", None, {"Cookie": cookie}).status for cookie in cookies)
        return [i for i, status in enumerate(statuses) if status != 200]

    (tmp_path / "password").write_text("secret")
    with Console(build_dir, server.address, "--console-password-file", tmp_path / "password") as console:
        api = console.api
        cookies = [log_in() for _ in range(256)]
        assert refused(cookies) == []
        assert refused([*cookies, log_in()]) == [0]
