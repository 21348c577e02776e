"""What RFC 9110 and RFC 9112 require of the API, and what its OpenAPI document promises."""
import json
import re
import select
import signal
import socket
import time

import pytest

from harness.console import Console
from harness.paths import TOP
from harness.reference import rows
from harness.zkserver import WAIT_S, eventually


@pytest.fixture(scope="module")
def console(build_dir, server):
    with Console(build_dir, server.address, "--writable") as c:
        yield c


@pytest.fixture(scope="module")
def api(console):
    return console.api


def status_of(api, head):
    with socket.create_connection(("127.0.0.1", api.port), WAIT_S) as s:
        s.sendall(f"{head}\r\n\r\n".encode())
        return int(s.makefile("rb").readline().split()[1])


def test_the_reference_lists_the_routes_that_are_served(api):
    served = {method.upper() + " " + re.sub(r"\{(\w+)\}", lambda name: name[1].upper(), template)
              for template, item in api.document["paths"].items() for method in set(item) - {"parameters"}}
    assert {name for name in rows((TOP / "docs/reference/http-api.md").read_text()) if " /v1/" in name} == served


def test_options_and_405_list_the_methods_of_the_openapi_document(api):
    for template, item in api.document["paths"].items():
        url = re.sub(r"\{\w+\}", "zookeeper", template)
        methods = {method.upper() for method in item if method != "parameters"} | {"OPTIONS"}
        methods |= {"HEAD"} if "GET" in methods else set()
        options, refused = api.request("OPTIONS", url), api.request("PATCH", url)
        assert (options.status, refused.status) == (204, 405), url
        assert set(options.headers["Allow"].split(", ")) == set(refused.headers["Allow"].split(", ")) == methods, url
    assert api.request("BREW", "/v1/node/").error == (501, "unimplemented")
    assert api.request("OPTIONS", "/v1/none").status == 404


@pytest.mark.parametrize("url", ["/", "/ui/tree", "/ui/console.css", "/v1/node/zookeeper?children", "/v1/node/none",
                                 "/v1/export/none", "/v1/events/zookeeper"])
def test_head_has_the_headers_of_get_and_leaves_the_connection_usable(api, url):
    get = api.send("GET", url)
    wanted = get.getresponse()
    get.close()
    connection = api.send("HEAD", url)
    head = connection.getresponse()
    assert (head.status, head.read()) == (wanted.status, b"")
    for name in ("Content-Type", "Content-Length", "ETag", "Location"):
        assert head.headers[name] == wanted.headers[name]
    connection.request("GET", "/v1/session")
    assert api.receive(connection).status == 200


@pytest.mark.parametrize("head, status", [
    ("OPTIONS * HTTP/1.1\r\nHost: localhost", 204),
    ("GET /v1/session HTTP/1.1", 400),
    ("GET /v1/session HTTP/1.1\r\nHost: localhost\r\nHost: localhost", 400),
    ("GET http://localhost/v1/session HTTP/1.1\r\nHost: example.com", 200),
    ("GET http://example.com/v1/session HTTP/1.1\r\nHost: localhost", 421),
    ("PUT /v1/node/part HTTP/1.1\r\nHost: localhost\r\nX-Requested-By: x\r\nContent-Range: bytes 0-0/9", 400),
])
def test_request_lines_and_headers(api, head, status):
    assert status_of(api, head) == status


@pytest.mark.parametrize("route", ["node", "acl"])
def test_preconditions_apply_to_reads_and_writes(api, route):
    url = f"/v1/{route}/conditional-{route}"
    body = b"value" if route == "node" else {"acl": [{"scheme": "world", "id": "anyone", "perms": "cdrwa"}]}
    assert api.request("PUT", f"/v1/node/conditional-{route}", b"value", {"If-None-Match": '"0x1"'}).status == 201
    etag = api.get(url).headers["ETag"]
    for headers, read, write in [({"If-Match": '"other"'}, 412, 412), ({"If-Match": 'W/"other"'}, 412, 412),
                                 ({"If-None-Match": f'"other", W/{etag}'}, 304, 412),
                                 ({"If-None-Match": "*"}, 304, 412),
                                 ({"If-Match": etag, "If-None-Match": etag}, 304, 412)]:
        assert (api.get(url, headers).status, api.request("PUT", url, body, headers).status) == (read, write), headers
        assert route == "acl" or api.request("DELETE", url, None, headers).status == 412
    unchanged = api.get(url, {"If-None-Match": etag})
    assert unchanged.headers["ETag"] == etag and "Content-Length" not in unchanged.headers
    assert api.request("PUT", url, body, {"If-Match": f'"other", {etag}', "If-None-Match": '"other"'}).status == 200


@pytest.mark.parametrize("route", ["node", "acl"])
def test_an_etag_that_a_compressing_proxy_has_weakened_still_guards_a_write(api, route):
    url = f"/v1/{route}/weak-{route}"
    body = b"value" if route == "node" else {"acl": [{"scheme": "world", "id": "anyone", "perms": "cdrwa"}]}
    api.request("PUT", f"/v1/node/weak-{route}", b"")
    weak = {"If-Match": "W/" + api.get(url).headers["ETag"]}
    assert [api.request("PUT", url, body, weak).status for _ in range(2)] == [200, 412]


def test_routes_without_an_etag_ignore_if_match(api):
    given = {"If-Match": api.request("PUT", "/v1/node/untagged", b"").json["etag"]}
    assert api.get("/v1/node/untagged?children", given).status == 200
    assert api.request("POST", "/v1/node/untagged/n-", b"", given).error == (400, "bad_request")
    assert api.request("POST", "/v1/multi", {"ops": [{"op": "delete", "path": "/untagged"}]}, given).status == 200


def undescribed(node, where):
    """The fields, parameters and headers without a description."""
    if isinstance(node, dict):
        parts = {**node.get("properties", {}), **node.get("headers", {})}
        if "in" in node and "name" in node:
            parts[node["name"]] = node
        yield from (f"{where}: {name}" for name, part in parts.items() if not part.get("description"))
        if node.get("type") == "object" and not {"properties", "additionalProperties"} & set(node):
            yield f"{where}: an object without fields"
    for key, child in node.items() if isinstance(node, dict) else enumerate(node) if isinstance(node, list) else ():
        yield from undescribed(child, f"{where}/{key}")


def test_openapi_describes_every_field(api):
    paths = {path: item for path, item in api.document["paths"].items() if path != "/v1/openapi.json"}
    assert not list(undescribed({**api.document, "paths": paths}, "#"))


def test_openapi_has_exactly_the_query_parameters_that_the_routes_accept(api):
    described, accepted = {}, {}
    for template, item in api.document["paths"].items():
        for method in set(item) - {"parameters"} if template not in ("/v1/session", "/v1/openapi.json") else ():
            error = api.request(method.upper(), re.sub(r"\{\w+\}", "x", template) + "?unknown").json["error"]
            route = (method, template.split("/")[2])
            accepted.setdefault(route, set()).update(set(error.split("accepts ")[1].split()) - {"none"})
            parameters = [api.document["components"]["parameters"][p["$ref"].split("/")[-1]] if "$ref" in p else p
                          for p in item[method].get("parameters", [])]
            described.setdefault(route, set()).update(p["name"] for p in parameters if p["in"] == "query")
    assert described == accepted


def test_time_in_which_the_console_did_not_run_is_not_blamed_on_zookeeper(console):
    znodes = [{"path": "/paused" + (f"/{n:05}" if n else ""), "data": "x" * 200, "acl": ["world:anyone:cdrwa"]}
              for n in range(30000)]
    lines = [{"format": "quoll-export", "version": 1, "root": "/paused", "acls": True}, *znodes, {"end": True}]
    request = console.api.send("POST", "/v1/import?dryRun", "".join(json.dumps(line) + "\n" for line in lines))
    eventually(lambda: console.metric("quoll_console_jobs") or select.select([request.sock], [], [], 0)[0])
    console.process.send_signal(signal.SIGSTOP)
    time.sleep(10.5)  # longer than the response time that ZooKeeper is allowed
    console.process.send_signal(signal.SIGCONT)
    assert console.api.receive(request).json["created"] == len(znodes)
