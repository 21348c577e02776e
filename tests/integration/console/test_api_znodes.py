"""The HTTP API's routes that read, write and watch znodes."""
import base64
import contextlib
import resource
import socket
import urllib.parse

import pytest
from kazoo.security import make_acl, make_digest_acl

from harness.clients import close, connect
from harness.console import Console
from harness.either import either_server
from harness.gate import Gate
from harness.quollsrv import QuollServer
from harness.subtrees import fill, fixture_top  # noqa: F401
from harness.zkserver import WAIT_S, eventually

CREATE_ONLY = {"If-None-Match": "*"}
OWNER_ONLY = [make_digest_acl("owner", "secret", all=True)]


@pytest.fixture(scope="module", name="server")
def server_fixture(build_dir):
    with either_server(build_dir, "quoll", forceSync="no") as s:
        yield s


@pytest.fixture(scope="module", name="console")
def console_fixture(build_dir, server):
    with Console(build_dir, server.address, "--writable") as c:
        yield c
        assert c.end() == 0, c.log_tail()


@pytest.fixture(name="api")
def api_fixture(console):
    return console.api


@pytest.fixture(name="zk")
def zk_fixture(server):
    client = connect(server.address, auth_data=[("digest", "owner:secret")])
    yield client
    close(client)


def wait_for_gauge(console, name, count):
    eventually(lambda: console.metric(f"quoll_console_{name}") == count, what=f"{count} {name}")


def names(response):
    return [child["name"] for child in response.json["children"]]


# ---- reading ----

def test_data_is_an_inert_attachment_or_json(api, zk, top):
    data = b"<script>\0\xff"
    path = top + '/<b> "\u00e9+%?#.html'
    url = "/v1/node" + urllib.parse.quote(path)
    zk.create(path, data)
    raw = api.get(url)
    assert (raw.status, raw.body, raw.headers["Content-Type"]) == (200, data, "application/octet-stream")
    assert raw.headers["Content-Disposition"] == "attachment; filename*=UTF-8''%3Cb%3E%20%22%C3%A9%2B%25%3F%23.html"
    assert raw.headers["X-Content-Type-Options"] == "nosniff" and "sandbox" in raw.headers["Content-Security-Policy"]
    node = api.get(url + "?format=json").json
    assert (node["path"], base64.b64decode(node["data"]), node["etag"]) == (path, data, raw.headers["ETag"])
    assert int(node["stat"]["mzxid"], 16) == int(raw.index, 16) == zk.exists(path).mzxid
    assert api.get(url, {"If-None-Match": node["etag"]}).status == 304
    head = api.request("HEAD", url)
    assert (head.status, head.body, head.headers["Content-Length"]) == (200, b"", str(len(data)))


def test_a_znode_with_a_long_name_can_be_read_and_deleted(api, zk, top):
    """The name of a Dubbo provider lists every method of its interface."""
    path = zk.create(f"{top}/" + "findOrder%2C" * 5000, b"v")
    url = "/v1/node" + path.replace("%", "%25")
    assert api.get(url).body == b"v"
    assert api.request("DELETE", url).status == 200 and not zk.exists(path)


def test_null_data_differs_from_empty_data(api, zk, top):
    zk.create(top + "/null", None)
    assert api.get(f"/v1/node{top}/null?format=json").json["data"] is None
    assert api.get(f"/v1/node{top}?format=json").json["data"] == ""


@pytest.mark.parametrize("url, cause", [
    ("/v1/node/a//b", "invalid path '/a//b'"), ("/v1/node/a/", "invalid path"), ("/v1/node/a/%2e%2e/b", "invalid path"),
    ("/v1/node/a%00b", "without NUL"), ("/v1/node/%ff", "UTF-8"), ("/v1/node/%4", "percent-encoded"),
    pytest.param("/v1/node/" + "x" * 65536, "the limit is 65536", id="long"),
    pytest.param("/v1/node" + "/x" * 1025, "path too deep", id="deep"),
    pytest.param("/v1/node/?" + "details&" * 40, "the limit is 32", id="many"),
    ("/v1/node/?chidlren", "unknown query parameter 'chidlren'"), ("/v1/node/?format=xml", "expected raw or json"),
    ("/v1/node/?children&limit=-1", "invalid limit"), ("/v1/node/?children&details&limit=1001", "0 to 1000"),
    ("/v1/node/?children&filter=%ff", "invalid value of 'filter'"),
    ("/v1/node/?offset=1", "needs the parameter 'children'"),
    ("/v1/node/?after=x", "invalid after"), ("/v1/node/?after=0&wait=11m", "at most 10m"),
    ("/v1/events/?after=-1", "invalid event ID")])
def test_a_bad_request_names_its_cause(api, url, cause):
    response = api.get(url)
    assert response.error == (400, "bad_request") and cause in response.json["error"]


def test_errors_carry_zookeepers_code(api, top):
    missing = api.get(f"/v1/node{top}/none")
    assert (missing.error, missing.json["zk_code"], missing.json["path"]) == ((404, "no_node"), -101, top + "/none")
    quiet = api.get(f"/v1/node{top}/none", {"X-Quoll-Errors": "200"})
    assert (quiet.status, quiet.headers["X-Quoll-Status"], quiet.json) == (200, "404", missing.json)
    assert api.get("/v1/nodes").error == (404, "no_route")
    wrong = api.get("/v1/multi")
    assert (wrong.error, wrong.headers["Allow"]) == ((405, "method_not_allowed"), "POST, OPTIONS")


def test_children_are_sorted_paged_filtered_and_described(api, zk, top):
    fill(zk, top, ["b", "Ab", "c", "c/1", "c/2"])
    zk.create(top + "/ab", b"123", ephemeral=True)
    zk.create(top + "/z", acl=OWNER_ONLY)
    url = f"/v1/node{top}?children"
    assert names(api.get(url)) == ["Ab", "ab", "b", "c", "z"]
    page = api.get(url + "&filter=B&offset=1&limit=1&locate=b")
    assert (names(page), page.json["total"], page.json["located"]) == (["ab"], 3, 2)
    assert names(api.get(url + "&offset=9")) == [] and api.get(url + "&locate=x").json["located"] is None
    assert api.get(url + "&details&offset=1").json["children"] == [
        {"name": "ab", "num_children": 0, "data_length": 3, "ephemeral": True},
        {"name": "b", "num_children": 0, "data_length": 0, "ephemeral": False},
        {"name": "c", "num_children": 2, "data_length": 0, "ephemeral": False}, {"name": "z", "error": "no_auth"}]
    assert {"name": "zookeeper"} in api.get("/v1/node?children").json["children"]


def test_a_long_listing_is_fetched_once_until_it_or_its_acl_changes(build_dir, server, zk, top):
    fill(zk, top, [f"{i:04}" for i in range(1500)])
    url = f"/v1/node{top}?children&limit=2"
    with contextlib.closing(Gate(server.port)) as gate, Console(build_dir, gate.address) as console:
        api = console.api
        assert names(api.get(url)) == ["0000", "0001"] and console.metric("quoll_console_cache_bytes") > 0
        gate.stop_before = b"\0\0\0\x0c" + len(top).to_bytes(4, "big") + top.encode()  # getChildren2
        assert names(api.get(url + "&offset=1499")) == ["1499"] and not gate.stopped.is_set()
        zk.delete(top + "/0000")
        wait_for_gauge(console, "cache_bytes", 0)
        pending = api.send("GET", url)
        assert gate.stopped.wait(WAIT_S)
        gate.open()
        assert names(api.receive(pending)) == ["0001", "0002"]
        zk.set_acls(top, OWNER_ONLY)
        assert api.get(url).error == (403, "no_auth")


# ---- writing ----

def test_put_creates_or_replaces(api, zk, top):
    url = f"/v1/node{top}/a/b"
    assert api.request("PUT", url, b"1").json["path"] == top + "/a"  # the missing parent
    created = api.request("PUT", url + "?parents", b"1")
    assert (created.status, created.headers["Location"]) == (201, url)
    assert api.request("PUT", url, b"2").json["stat"]["version"] == 1
    assert api.request("PUT", url, b"3", CREATE_ONLY).error == (412, "node_exists")
    assert zk.get(top + "/a/b")[0] == b"2"


@pytest.mark.parametrize("method", ["PUT", "DELETE"])
def test_if_match_notices_a_change_a_deletion_and_a_new_znode_of_the_same_version(api, zk, top, method):
    path, url = top + "/a", f"/v1/node{top}/a"
    first = {"If-Match": api.request("PUT", url, b"first").json["etag"]}
    zk.delete(path)
    assert api.request(method, url, b"", first).error == (412, "no_node")
    zk.create(path, b"second")
    assert api.request(method, url, b"", first).error == (412, "bad_version")
    second = {"If-Match": api.get(url).headers["ETag"]}
    zk.set(path, b"third")
    assert api.request(method, url, b"", second).error == (412, "bad_version")
    assert zk.get(path)[0] == b"third"
    assert api.request(method, url, b"", {"If-Match": api.get(url).headers["ETag"]}).status == 200


def test_if_match_notices_a_change_between_its_check_and_the_write(build_dir, server, zk, top):
    everybody = {"acl": [{"scheme": "world", "id": "anyone", "perms": "cdrwa"}]}
    delete, set_data, set_acl, sync = 2, 5, 7, 9

    def overtake(method, route, body, *stops):
        """Changes the znode while the last of these ZooKeeper requests is held."""
        headers = {"If-Match": console.api.get(route.partition("?")[0]).headers["ETag"]}
        pending = None
        for opcode, path in stops:
            gate.stopped.clear()
            gate.stop_before = opcode.to_bytes(4, "big") + len(path).to_bytes(4, "big") + path.encode()
            gate.open()
            pending = pending or console.api.send(method, route, body, headers)
            assert gate.stopped.wait(WAIT_S)
        zk.set(top, b"newer")
        zk.set_acls(top, [make_acl("world", "anyone", all=True)])
        gate.open()
        return console.api.receive(pending).status

    with contextlib.closing(Gate(server.port)) as gate, Console(build_dir, gate.address, "--writable") as console:
        assert overtake("PUT", f"/v1/node{top}", b"older", (set_data, top)) == 412
        assert overtake("PUT", f"/v1/acl{top}", everybody, (set_acl, top)) == 412
        assert overtake("DELETE", f"/v1/node{top}", None, (delete, top)) == 412
        zk.create(top + "/child")
        assert overtake("DELETE", f"/v1/node{top}?recursive", None, (delete, top), (sync, "/")) == 412
        assert zk.get_children(top) == ["child"]


def test_every_kind_of_precondition_protects_the_znode(api, zk, top):
    path, url = top + "/a", f"/v1/node{top}/a"
    zk.create(path)
    old_acl = api.get(f"/v1/acl{path}").json
    zk.delete(path)
    assert api.request("PUT", url, b"", {"If-Match": "*"}).status == 412
    zk.create(path)
    before = zk.set(path, b"kept")
    etag = api.get(url).headers["ETag"]
    for headers in {"If-None-Match": "*"}, {"If-None-Match": etag}, {"If-Match": etag[:-2]}, {"If-Match": '"*"'}:
        for method, query in ("PUT", ""), ("DELETE", ""), ("DELETE", "?recursive"):
            assert api.request(method, url + query, b"", headers).status == 412
    for headers in {"If-Match": old_acl["etag"]}, CREATE_ONLY:
        assert api.request("PUT", f"/v1/acl{path}?force", {"acl": old_acl["acl"]}, headers).status == 412
    assert api.request("PUT", f"/v1/acl{path}", {"acl": [{**old_acl["acl"][0], "perms": "cdrw"}]}).status == 409
    assert api.request("POST", "/v1/multi", {"ops": [{"op": "delete", "path": path, "version": 0}]}).status == 412
    assert zk.get(path) == (b"kept", before)


def test_a_multi_creates_a_znode_with_its_acl(api, zk, top):
    owner = {"scheme": "digest", "id": "owner", "password": "secret", "perms": "cdrwa"}
    for acl, status in ([], 400), ([owner, {**owner, "perms": "x"}], 400), ([owner], 200):
        ops = [{"op": "create", "path": top + "/a", "acl": acl}]
        assert api.request("POST", "/v1/multi", {"ops": ops}).status == status
    assert zk.get_acls(top + "/a")[0] == OWNER_ONLY


def test_create_modes(api, zk, top):
    url = f"/v1/node{top}"
    assert api.request("POST", url + "/job-", b"x").json["path"] == top + "/job-0000000000"
    assert api.request("POST", url + "/", b"x").json["path"] == top + "/0000000001"
    assert api.request("PUT", url + "/c?container", b"", CREATE_ONLY).status == 201
    assert api.request("PUT", url + "/t?ttl=10m", b"", CREATE_ONLY).status == 201
    assert api.request("PUT", url + "/r?acl=world:anyone:r", b"", CREATE_ONLY).status == 201
    assert zk.get_acls(top + "/r")[0] == [make_acl("world", "anyone", read=True)]
    assert api.request("PUT", url + "/r", b"x").error == (403, "no_auth")
    assert "If-None-Match" in api.request("PUT", url + "/c?acl=world:anyone:r", b"secret").json["error"]
    for query in ("ttl=10", "ttl=1m&container", "acl=world", "ephemeral"):
        assert api.request("PUT", f"{url}/bad?{query}", b"", CREATE_ONLY).error == (400, "bad_request")
    assert not zk.exists(top + "/bad")


def test_the_size_of_a_value_is_limited(api, zk, top):
    url = f"/v1/node{top}"
    assert api.request("PUT", url, bytes(1_000_000)).status == 200
    for body in (bytes(1 << 20), bytes((1 << 20) + 1), iter([bytes(600_000)] * 2)):  # the last one is chunked
        assert api.request("PUT", url, body).error == (413, "too_large")
    assert api.request("PUT", url, None, {"Content-Length": str(1 << 40)}).error == (413, "too_large")
    assert len(api.get(url).body) == zk.exists(top).dataLength == 1_000_000


def test_recursive_delete_removes_all_or_names_the_obstacle(api, zk, top):
    fill(zk, top, ["a", "z", *(f"a/{i}" for i in range(600))])
    zk.create(top + "/z/secret", acl=OWNER_ONLY)
    url = f"/v1/node{top}"
    assert api.request("DELETE", url).error == (409, "not_empty")
    refused = api.request("DELETE", url + "?recursive")
    assert (refused.error, refused.json["path"], refused.json["deleted"]) == ((403, "no_auth"), top + "/z/secret", 0)
    zk.delete(top + "/z/secret")
    assert api.request("DELETE", url + "?recursive").json["deleted"] == 603
    assert api.get(url).status == api.request("DELETE", url + "?recursive").status == 404
    for protected in ("/", "/zookeeper", "/zookeeper/quota"):
        assert api.request("DELETE", f"/v1/node{protected}?recursive").status == 400


def test_an_ambiguous_parameter_changes_nothing(api, zk, top):
    zk.create(f"{top}/child")
    for query, cause in (("recursive=no", "invalid recursive 'no': expected true or false"),
                         ("recursive&recursive=false", "repeated query parameter 'recursive'")):
        refused = api.request("DELETE", f"/v1/node{top}?{query}")
        assert refused.status == 400 and cause in refused.json["error"]
    assert api.request("DELETE", f"/v1/node{top}?recursive=False").error == (409, "not_empty")
    flags = [(method.upper(), path.replace("{path}", top[1:]).replace("{name}", "a"), parameter["name"])
             for path, item in api.document["paths"].items() for method in set(item) - {"parameters"}
             for parameter in item[method].get("parameters", ())
             if parameter.get("schema", {}).get("type") == "boolean"]
    assert len(flags) >= 10
    for method, url, name in flags:
        assert f"invalid {name} 'off'" in api.request(method, f"{url}?{name}=off").json["error"]


def test_an_acl_is_replaced_with_a_version_check_and_without_a_lockout(api, zk, top):
    url = f"/v1/acl{top}"
    before = api.get(url).json
    assert before["acl"] == [{"scheme": "world", "id": "anyone", "perms": "cdrwa"}]
    owner = {"scheme": "digest", "id": "owner", "password": "secret", "perms": "cdrwa"}
    assert api.request("PUT", url, {"acl": [owner]}).error == (409, "lockout")
    both = {"acl": [owner, {"scheme": "world", "id": "anyone", "perms": "ra"}]}
    assert api.request("PUT", url, both, {"If-Match": before["etag"]}).json["etag"] == api.get(url).json["etag"]
    assert api.request("PUT", url, both, {"If-Match": before["etag"]}).error == (412, "bad_version")
    for bad in ([], [{"scheme": "world"}], [{**owner, "perms": "x"}], [{**owner, "scheme": "ip"}]):
        response = api.request("PUT", url, {"acl": bad})
        assert response.error == (400, "bad_request") and b"secret" not in response.body
    assert api.request("PUT", url + "?force", {"acl": [owner]}).status == 200
    assert zk.get_acls(top)[0] == OWNER_ONLY and api.get(url).error == (403, "no_auth")


def test_multi_is_all_or_nothing(api, zk, top):
    ops = [{"op": "create", "path": top + "/a", "data": "AP8="},
           {"op": "create", "path": top + "/", "sequential": True},
           {"op": "set", "path": top, "text": "\u00e9", "version": 0}, {"op": "check", "path": top, "version": 7}]
    failed = api.request("POST", "/v1/multi", {"ops": ops})
    assert (failed.error, failed.json["op"], zk.get_children(top)) == ((412, "bad_version"), 3, [])
    ops[3] = {"op": "delete", "path": top + "/0000000001"}
    results = api.request("POST", "/v1/multi", {"ops": ops}).json["results"]
    assert [r["path"] for r in results] == [top + "/a", top + "/0000000001", top, top + "/0000000001"]
    assert (zk.get(top + "/a")[0], zk.get(top)[0].decode()) == (b"\0\xff", "\u00e9")
    huge = [{"op": "set", "path": top, "text": "x" * 600_000}] * 2
    assert api.request("POST", "/v1/multi", {"ops": huge}).error == (413, "too_large")


@pytest.mark.parametrize("body, cause", [
    (b"", "invalid JSON"), (b"[]", "expected a JSON object"),
    (b'\xef\xbb\xbf{"ops": []}', "1 to 10000 operations"),
    ({"ops": [1]}, "ops[0]: expected an object"),
    ({"ops": [{"op": "delete", "path": "/a", "verison": 1}]}, "'verison'"),
    ({"ops": [{"op": "delete", "path": "/a", "version": 1 << 32}]}, "'version' must be"),
    ({"ops": [{"op": "set", "path": "/a"}]}, "needs 'data' or 'text'"),
    ({"ops": [{"op": "check", "path": "a"}]}, "invalid path"),
    ({"ops": [{"op": "create", "path": "/a", "data": "a b!"}]}, "not base64")])
def test_a_bad_multi_names_its_cause(api, body, cause):
    response = api.request("POST", "/v1/multi", body)
    assert response.error == (400, "bad_request") and cause in response.json["error"]


# ---- blocking queries ----

def test_hundreds_of_waiters_share_one_watch(console, api, server, zk, top):
    url = f"/v1/node{top}?after={api.get('/v1/node' + top).index}&wait=5m"
    waiters = [api.send("GET", url) for _ in range(300)]
    wait_for_gauge(console, "waiters", 300)
    assert server.four_letter("wchc").count(top) == 1
    zk.set(top, b"new")
    assert {api.receive(waiter).body for waiter in waiters} == {b"new"}
    assert api.get(url).body == b"new"
    eventually(lambda: top not in server.four_letter("wchc"), what="the removal of the watch")


def test_a_blocking_query_ignores_other_changes_and_times_out(api, zk, top):
    index = api.get(f"/v1/node{top}").index
    zk.create(top + "/child")
    response = api.get(f"/v1/node{top}?after={index}&wait=50ms")
    assert (response.status, response.index, response.body) == (304, index, b"")


@pytest.mark.parametrize("query", ["format=json", "children", "children&details"])
def test_a_blocking_query_sees_creation_change_and_deletion(console, api, zk, top, query):
    path = top + "/a"
    url = f"/v1/node{path}?{query}"

    def next_response(index, change):
        waiter = api.send("GET", f"{url}&after={index}")
        wait_for_gauge(console, "waiters", 1)
        change()
        return api.receive(waiter, "GET", url)

    created = next_response(api.get(url).index, lambda: zk.create(path))
    changed = next_response(created.index, lambda: zk.set(path, b"1") if "json" in query else zk.create(path + "/b"))
    assert changed.json["data"] == "MQ==" if "json" in query else names(changed) == ["b"]
    multi = zk.transaction()
    for doomed in [f"{path}/{name}" for name in zk.get_children(path)] + [path]:
        multi.delete(doomed)
    deleted = next_response(changed.index, multi.commit)
    assert (deleted.error, deleted.index) == ((404, "no_node"), "0x0")


def test_clients_that_disconnect_leave_nothing_behind(console, api, server, zk, top):
    waiters = [api.send("GET", f"/v1/node{top}/{i % 5}?after=0&wait=10m") for i in range(20)]
    waiters += [api.send("GET", f"/v1/events{top}") for _ in range(5)]
    wait_for_gauge(console, "waiters", 20)
    wait_for_gauge(console, "streams", 5)
    for waiter in waiters:
        waiter.close()
    for url in ("/v1/node/?children&details", f"/v1/events{top}/new?recursive", f"/v1/node{top}?after=0x7fffffff"):
        api.send("GET", url).close()
    api.send("PUT", f"/v1/node{top}", b"half", {"Content-Length": "8"}).close()
    api.send("PUT", f"/v1/acl{top}", {"acl": [{"scheme": "world", "id": "anyone", "perms": "cdrwa"}]}).close()
    assert api.get(f"/v1/node{top}").body == b""
    for gauge in ("waiters", "streams", "jobs"):
        wait_for_gauge(console, gauge, 0)
    eventually(lambda: top + "/0" not in server.four_letter("wchc"), what="the removal of the watches")


# ---- events ----

def test_events_of_a_znode_and_of_a_subtree(api, zk, top):
    path = top + "/a"
    with api.events(f"/v1/events{path}") as plain, api.events(f"/v1/events{path}?recursive") as recursive:
        assert plain.take() == recursive.take() == [("ready", path)]
        zk.create(path)
        zk.create(path + '/"b')
        zxid = zk.set(path, b"1").mzxid
        assert plain.take(3) == [("created", path), ("children", path), ("changed", path)]
        assert recursive.take(3) == [("created", path), ("created", path + '/"b'), ("changed", path)]
        assert plain.last_id == recursive.last_id == hex(zxid)


def test_a_reader_resumes_without_losing_part_of_a_transaction(api, zk, top):
    url, paths = f"/v1/events{top}?recursive", [top + "/a", top + "/b", top + "/c"]
    with api.events(url) as first:
        first.take()
        fill(zk, top, ["a", "b"])
        assert first.take() == [("created", paths[0])]
    zk.create(paths[2])
    with api.events(url, {"Last-Event-ID": first.last_id}) as second:
        assert second.take(4) == [("ready", top)] + [("created", path) for path in paths]
    for unknown in ("0x1", "0x7fffffffffff"):
        with api.events(f"{url}&after={unknown}") as third:
            assert third.take() == [("reset", top)]


def test_a_slow_reader_is_reset_and_does_not_delay_others(api, zk, top):
    url, path = f"/v1/events{top}?recursive", zk.create(f"{top}/{'x' * 8000}")
    connection = api.connect()
    connection.sock = socket.socket()
    connection.sock.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
    connection.sock.settimeout(WAIT_S)
    connection.sock.connect(("127.0.0.1", api.port))
    connection.request("GET", url)
    with api.events(url) as fast, type(fast)(api, connection) as slow:
        fast.take()
        for _ in range(16):  # 12 MB, which exceeds the journal and the socket's buffer
            multi = zk.transaction()
            for _ in range(100):
                multi.set_data(path, b"")
            multi.commit()
            assert {next(fast)["type"] for _ in range(100)} == {"changed"}
        assert next(event for event in slow if event["type"] not in ("ready", "changed"))["type"] == "reset"


# ---- limits ----

def test_streams_are_limited(console, api, top):
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    wait_for_gauge(console, "streams", 0)
    streams = [api.send("GET", f"/v1/events{top}/{i % 300}") for i in range(1000)]
    wait_for_gauge(console, "streams", 1000)
    assert api.get(f"/v1/events{top}").error == (503, "too_many_streams")
    for stream in streams:
        stream.close()
    wait_for_gauge(console, "streams", 0)


def test_the_longest_path_fits_beside_a_browsers_headers(api, top):
    url = "/v1/node" + urllib.parse.quote(top + "/" + "\u00e9" * ((2047 - len(top)) // 2))
    headers = {"Cookie": "other=" + "c" * 1000, "User-Agent": "u" * 1000}
    assert api.request("PUT", url, b"x" * 100_000, headers).status == 201
    assert len(api.get(url, headers).body) == 100_000
    assert api.receive(api.send("GET", "/v1/session", None, {"Padding": "x" * (1 << 20)})).status == 431


# ---- outages ----

def test_a_write_during_an_outage_is_unknown_or_refused(build_dir, server, zk, top):
    with contextlib.closing(Gate(server.port)) as gate, Console(build_dir, gate.address, "--writable") as console:
        api, url = console.api, f"/v1/node{top}"
        index = api.get(url).index
        waiter = api.send("GET", f"{url}?after={index}&wait=5m")
        wait_for_gauge(console, "waiters", 1)
        with api.events(f"/v1/events{top}") as events:
            events.take()
            gate.stop_before = b"in flight"
            write = api.send("PUT", url, b"in flight")
            assert gate.stopped.wait(WAIT_S)
            gate.drop()
            lost = api.receive(write, "PUT", url)
            assert (lost.error, lost.json["unknown"]) == ((504, "connection_loss"), True)
            assert events.take() == [("disconnected", top)]
            eventually(lambda: console.http("/readyz")[0] == 503 and not api.get("/v1/session").json["connected"])
            refused = api.request("PUT", url, b"late")
            assert refused.error == (503, "unavailable") and "unknown" not in refused.json
            queued = api.request("POST", f"/v1/config{top}/rollback", {"release": 1})  # a route with a worker
            assert queued.status == 503 and "ZooKeeper is unreachable" in queued.json["error"]
            zk.set(top, b"meanwhile")
            gate.open()
            assert api.receive(waiter).body == b"meanwhile"
            assert events.take() == [("reset", top)]
            zk.delete(top)
            assert events.take() == [("deleted", top)]


def test_waiters_and_streams_survive_an_expired_session(build_dir):
    with QuollServer(build_dir, args=["--set", "maxSessionTimeout=1000", "--set", "tickTime=100"]) as server, \
            contextlib.closing(Gate(server.port)) as gate, Console(build_dir, gate.address) as console:
        api = console.api
        waiter = api.send("GET", "/v1/node/a?after=0&wait=5m")
        with api.events("/v1/events/?recursive") as events:
            events.take()
            wait_for_gauge(console, "waiters", 1)
            gate.shut()
            gate.drop()
            eventually(lambda: server.mntr()["zk_global_sessions"] in (0, "0"), what="the expiry of the sessions")
            gate.open()
            assert events.take(2) == [("disconnected", "/"), ("reset", "/")]
            zk = connect(server.address)
            zk.create("/a", b"new")
            close(zk)
            assert api.receive(waiter).body == b"new"
            assert ("created", "/a") in (events.take()[0] for _ in range(9))


def test_shutdown_answers_waiters_and_ends_streams(build_dir, server, top):
    with Console(build_dir, server.address, "--writable") as console, console.api.events(f"/v1/events{top}") as events:
        api = console.api
        waiters = [api.send("GET", f"/v1/node{top}/a?after=0") for _ in range(50)]
        upload = api.send("PUT", f"/v1/node{top}", b"half", {"Content-Length": "8"})
        acl = [{"scheme": "world", "id": "anyone", "perms": "ra"}]
        assert api.request("PUT", f"/v1/acl{top}", {"acl": acl}).status == 200  # leaves an idle worker
        wait_for_gauge(console, "waiters", 50)
        assert console.end() == 0, console.log_tail()
        assert {api.receive(waiter).error for waiter in waiters} == {(503, "unavailable")}
        assert [event["type"] for event in events] == ["ready"]
        upload.close()


def test_an_empty_chroot_is_the_real_root(build_dir, server):
    with Console(build_dir, server.address + "/", "--writable") as console:
        refused = console.api.request("DELETE", "/v1/node/zookeeper/quota/absent?recursive")
        assert refused.status == 400 and "belongs to the server" in refused.json["error"]
        file = console.api.get("/v1/export/zookeeper/quota").body
        assert "belongs to the server" in console.api.request("POST", "/v1/import?dryRun", file).json["error"]


def test_a_chroot_is_the_root(build_dir, server, zk, top):
    with Console(build_dir, server.address + top, "--writable") as console, \
            console.api.events("/v1/events/?recursive") as events:
        events.take()
        created = console.api.request("POST", "/v1/node/zookeeper/a?parents", b"x")
        assert created.json["path"] == "/zookeeper/a0000000000"
        assert events.take() == [("created", "/zookeeper")] and zk.get_children(top) == ["zookeeper"]
        assert console.api.request("DELETE", "/v1/node/?recursive").status == 400
        assert console.api.request("DELETE", "/v1/node/zookeeper?recursive").json["deleted"] == 2


def test_the_routes_work_on_apache_zookeeper(build_dir):
    """Before 3.9, its events have no zxid, and a watch on a path replaces the session's other watch there."""
    with either_server(build_dir, "apache", forceSync="no") as server, \
            Console(build_dir, server.address, "--writable") as console:
        api = console.api
        etag = api.request("PUT", "/v1/node/a", b"1").json["etag"]
        with api.events("/v1/events/a?recursive") as recursive, api.events("/v1/events/a") as plain:
            assert plain.take() == recursive.take() == [("ready", "/a")]
            waiter = api.send("GET", f"/v1/node/a?children&details&after={api.get('/v1/node/a?children').index}")
            wait_for_gauge(console, "waiters", 1)
            assert api.request("POST", "/v1/multi", {"ops": [{"op": "create", "path": "/a/b"}]}).status == 200
            assert names(api.receive(waiter)) == ["b"]
            assert recursive.take() == [("created", "/a/b")]
            assert api.request("PUT", "/v1/node/a", b"2", {"If-Match": etag}).status == 200
            assert api.request("PUT", "/v1/node/a", b"3", {"If-Match": etag}).status == 412
            assert plain.take(2) == [("children", "/a"), ("changed", "/a")]
            resume = recursive.last_id
        acl = [{"scheme": "world", "id": "anyone", "perms": "dra"}]
        assert api.request("PUT", "/v1/acl/a", {"acl": acl}).status == 200 and api.get("/v1/acl/a").json["acl"] == acl
        assert api.request("DELETE", "/v1/node/a?recursive").json["deleted"] == 2
        with api.events(f"/v1/events/a?recursive&after={resume}") as resumed:
            assert resumed.take(4) == [("ready", "/a"), ("changed", "/a"), ("deleted", "/a/b"), ("deleted", "/a")]
