"""/v1/search, /v1/sizes, /v1/export and /v1/import."""
import json
import signal
import socket
import urllib.parse

import pytest

from harness.console import Console
from harness.subtrees import READ_ONLY, contents, fill, fixture_cli, fixture_top  # noqa: F401
from harness.views import ask
from harness.zkserver import WAIT_S, eventually


@pytest.fixture(name="console", scope="module")
def fixture_console(build_dir, server):
    with Console(build_dir, server.address, "--writable") as console:
        yield console


def search(console, path, **query):
    response = console.api.get(f"/v1/search{path}?{urllib.parse.urlencode(query)}")
    assert response.status == 200
    *lines, end = map(json.loads, response.body.splitlines())
    return [line for line in lines if line["type"] == "match"], end


def test_search_by_name_and_data(console, zk, top):
    zk.create(f"{top}/Needle", b"hay")
    zk.create(f"{top}/hay", ("é" * 30 + "xNEEDLE!" + "é" * 30).encode())
    zk.create(f"{top}/hay/binary", b"\0\xffneedle")

    def names(**query):
        return [match["path"][len(top):] for match in search(console, top, **query)[0]]

    assert names(q="needle") == ["/Needle"]
    assert names(q="needle", **{"in": "data"}) == ["/hay", "/hay/binary"]
    assert names(q="needle", case="true", **{"in": "both"}) == ["/hay/binary"]
    (_, text, binary), end = search(console, top, q="needle", **{"in": "both"})
    assert text["excerpt"] == {"before": "é" * 19 + "x", "match": "NEEDLE", "after": "!" + "é" * 19}
    assert binary["excerpt"]["before"] == "\0\ufffd"
    assert end == {"type": "end", "scanned": 4, "matches": 3, "denied": 0, "stopped": None}
    assert [search(console, top, q="hay", limit=1, **{"in": where})[1]["stopped"] for where in ("name", "both")] == \
        [None, "matches"]
    for rest, status in (top, 400), (f"{top}?q=", 400), (f"{top}?q=a&in=acl", 400), (f"{top}x?q=a", 404):
        ask(console, f"/v1/search{rest}", status=status)


def start_search(console, path):
    """A search of the paused server, which cannot end by itself within the test."""
    client = socket.create_connection(("127.0.0.1", console.api.port), WAIT_S)
    client.sendall(f"GET /v1/search{path}?q=a HTTP/1.1\r\nHost: localhost:{console.api.port}\r\n\r\n".encode())
    eventually(lambda: console.metric("quoll_console_jobs") == 1)
    return client


def test_a_search_ends_with_its_client_and_with_the_console(build_dir, server, top):
    with Console(build_dir, server.address) as console:
        server.pause()
        try:
            start_search(console, top).close()
            eventually(lambda: console.metric("quoll_console_jobs") == 0)
            with start_search(console, top):
                assert console.end(signal.SIGTERM) == 0
        finally:
            server.resume()


def test_sizes_list_the_largest_children_and_sum_the_others(console, zk, top):
    fill(zk, top, [f"n{n:03}" for n in range(600)], b"123")
    fill(zk, f"{top}/wide", list("abcde"))
    zk.create(f"{top}/n599/deep", bytes(1000))
    sizes = ask(console, f"/v1/sizes{top}")
    assert (sizes["znodes"], sizes["bytes"], sizes["stopped"]) == (608, 2800, None)
    assert sizes["children"][0] == {"name": "n599", "znodes": 2, "bytes": 1003}
    assert sizes["children"][-1] == {"name": "wide", "znodes": 6, "bytes": 0}
    assert sizes["others"] == {"children": 100, "znodes": 100, "bytes": 300}
    ask(console, f"/v1/sizes{top}x", status=404)


@pytest.fixture(name="source")
def fixture_source(zk, top):
    zk.create(f'{top}/"é"/text', b"one\ntwo", makepath=True)
    zk.create(f'{top}/"é"/binary', b"\0\xff", acl=READ_ONLY)
    return f'{top}/"é"'


def send(console, file, status=200, **query):
    return ask(console, f"/v1/import?{urllib.parse.urlencode(query)}", method="POST", body=file, status=status)


def test_an_export_is_that_of_the_command_and_imports_again(console, cli, zk, top, source):
    export = console.api.get(f"/v1/export{urllib.parse.quote(source)}")
    assert export.body.decode() == cli("export", source).stdout
    assert export.headers["Content-Disposition"] == 'attachment; filename="____.jsonl"'

    planned = send(console, export.body, path=f"{top}/copy", dryRun="true")
    assert (planned["created"], planned["applied"], zk.exists(f"{top}/copy")) == (3, False, None)
    assert send(console, export.body, path=f"{top}/copy")["changes"] == planned["changes"]
    assert contents(zk, f"{top}/copy") == contents(zk, source)
    assert send(console, export.body)["unchanged"] == 3


def test_a_conflict_stops_the_whole_import_unless_forced(console, cli, zk, source):
    file = cli("export", source).stdout.encode()
    zk.set(f"{source}/text", b"edited")
    zk.delete(f"{source}/binary")
    assert send(console, file, dryRun="true")["obstacles"] == [{"path": f"{source}/text", "reason": "conflict"}]
    assert "nothing was changed" in send(console, file, 409)["error"] and not zk.exists(f"{source}/binary")
    done = send(console, file, force="true")
    assert (done["created"], done["updated"], zk.get(f"{source}/text")[0]) == (1, 1, b"one\ntwo")


def test_bad_imports_write_nothing(console, cli, zk, top, source):
    file, bare = (cli("export", source, *flags).stdout.encode() for flags in ((), ("--no-acl",)))
    target = f"{top}/copy"
    assert "export file" in send(console, file[:-15], 400, path=target)["error"]
    assert "empty body" in send(console, b"", 400, path=target)["error"]
    assert send(console, bare, 400, path=target)["code"] == "acl_required"
    send(console, bare, 400, path=target, acl="world")
    send(console, bare, 400, path=target, acl="auth::cdrwa")
    send(console, file, 400, path="/zookeeper/copy")
    assert send(console, file, 404, path=f"{target}/below")["path"] == target
    assert not zk.exists(target)
    saved_on_windows = b"\xef\xbb\xbf" + bare.replace(b"\n", b"\r\n")
    assert send(console, saved_on_windows, path=target, acl="world:anyone:cdrwa")["created"] == 3


def test_an_export_has_a_size_limit(console, zk, top):
    for n in range(34):
        zk.create(f"{top}/{n}", b"x" * 1000000)
    assert "use 'quoll export'" in ask(console, f"/v1/export{top}", status=422)["error"]
