"""The requests that a reverse proxy forwards, and the audit log that names their senders."""
import base64
import re
import urllib.parse

import pytest

from harness.console import Console
from harness.quollproc import quoll

LOGIN = {"Authorization": "Bearer secret"}
OPEN_ACL = [{"scheme": "world", "id": "anyone", "perms": "cdrwa"}]


@pytest.fixture(scope="module")
def password_flag(tmp_path_factory):
    path = tmp_path_factory.mktemp("console") / "password"
    path.write_text("secret\n")
    return f"--console-password-file={path}"


@pytest.fixture(scope="module")
def console(build_dir, server):
    """It trusts no proxy."""
    with Console(build_dir, server.address, "--writable", "--console-host", "ops.example.net", "--log-level=warn") as c:
        yield c


@pytest.fixture(scope="module")
def trusting(build_dir, server, password_flag):
    with Console(build_dir, server.address, "--writable", password_flag, "--console-prefix", "/ui/quoll/",
                 "--console-trusted-proxy", "127.0.0.1", "--console-trusted-proxy", "10.0.0.0/8") as c:
        yield c


def log_in(console, password, headers):
    return console.api.request("POST", "/v1/session", {"password": password}, headers).status


@pytest.mark.parametrize("view", ["/ui", "/ui/", "/ui/tree", "/ui/tree/", "/ui/tree/a%2Fb/ui/index.html?of=/a/b"])
def test_a_pages_links_stay_below_any_prefix(console, view):
    links = re.findall(r'(?:src|href)="(.*?)"', console.api.get(view).body.decode())
    assert {urllib.parse.urljoin(f"http://proxy/a/b{view}", link) for link in links} == {
        f"http://proxy/a/b/ui/{name}" for name in ("icon.svg", "console.css", "console.js")}


def test_a_configured_prefix_may_be_kept_or_removed(trusting):
    api = trusting.api
    assert {api.get(url).headers["Location"] for url in ("/", "/ui/quoll", "/ui/quoll/")} == {"/ui/quoll/ui/"}
    assert api.get("/ui/quoll/ui/tree").body == api.get("/ui/tree").body
    created = api.request("PUT", "/ui/quoll/v1/node/prefixed", b"x", LOGIN)
    assert created.headers["Location"] == "/ui/quoll/v1/node/prefixed"
    assert api.get("/v1/node/prefixed", LOGIN).body == b"x"
    assert api.get("/ui/quoll/v1/node/prefixed", {**LOGIN, "Sec-Fetch-Site": "cross-site"}).status == 403


def test_a_forged_prefix_neither_redirects_to_another_site_nor_changes_the_route(console):
    for prefix in ("//example.com", "/\\example.com", "https://example.com", "/a/..", "/" + "a" * 300):
        assert console.api.get("/", {"X-Forwarded-Prefix": prefix}).headers["Location"] == "ui/"
    assert console.api.get("/ui/v1/session", {"X-Forwarded-Prefix": "/ui"}).headers.get_content_type() == "text/html"
    assert "--console-prefix" in console.api.get("/quoll/ui/").json["error"]


@pytest.mark.parametrize("host, origin, site, remedy", [
    ("ops.example.net", "https://ops.example.net:8443", "same-origin", None),
    ("ops.example.net", "http://ops.example.net:8080", None, None),
    ("127.0.0.1:8081", "https://ops.example.net", "same-origin", None),
    ("127.0.0.1:8081", "http://ops.example.net", None, None),
    ("ops.example.net", "https://ops.example.net:8443", "same-site", "with its port"),
    ("ops.example.net", "https://ops.example.net:8443", None, "with its port"),
    ("ops.example.net:80", "http://ops.example.net:8080", None, "with its port"),
    ("ops.example.net", "http://localhost:3000", None, "with its port"),
    ("127.0.0.1:8081", "https://rebound.example.com", "same-origin", "--console-host"),
])
def test_a_proxy_may_change_host_but_other_sites_stay_out(console, host, origin, site, remedy):
    headers = {"Host": host, "Origin": origin, "Sec-Fetch-Site": site, "X-Forwarded-For": "192.0.2.1"}
    response = console.api.request("PUT", "/v1/node/origin", b"", headers)
    if remedy:
        assert response.error == (403, "foreign_origin") and remedy in response.json["error"]
    else:
        assert response.status in (200, 201)


def test_a_proxys_own_credentials_lock_nobody_out_and_allow_no_guessing(trusting):
    client = {"X-Forwarded-For": "192.0.2.1"}
    for n in range(15):
        forwarded = {**client, "Authorization": "Basic " + base64.b64encode(b"user:%d" % n).decode()}
        assert not trusting.api.get("/v1/session", {**forwarded, "X-Requested-By": "console"}).json["logged_in"]
        assert trusting.api.get("/v1/node/", forwarded).status in (401, 429)
    assert trusting.api.get("/v1/node/", {**client, **LOGIN, "Sec-Fetch-Site": "none"}).error == (401, "login_required")
    assert log_in(trusting, "secret", forwarded) == 200


def test_tunnels_to_two_consoles_with_the_same_port_keep_separate_cookies(trusting):
    cookies = {}
    for host in "localhost:8081", "localhost:8082", "localhost":
        response = trusting.api.request("POST", "/v1/session", {"password": "secret"}, {"Host": host})
        name, token = response.headers["Set-Cookie"].split(";")[0].split("=")
        cookies[name] = token
        jar = "; ".join(map("=".join, cookies.items()))
        assert trusting.api.get("/v1/session", {"Host": host, "Cookie": jar}).json["logged_in"]
    assert len(cookies) == 3


def test_failed_logins_behind_a_trusted_proxy_lock_out_only_their_client(trusting):
    for n in range(10):
        assert log_in(trusting, "guess", {"X-Forwarded-For": f"198.51.100.{n}, 192.0.2.2"}) == 401
    assert log_in(trusting, "secret", {"X-Forwarded-For": "192.0.2.2", "X-Forwarded-User": "another"}) == 429
    assert log_in(trusting, "secret", {"X-Forwarded-For": "192.0.2.3"}) == 200


def test_no_address_is_locked_out_by_the_failures_of_another(trusting):
    def status(address, authorization):
        return trusting.api.get("/v1/node/", {"X-Forwarded-For": address, "Authorization": authorization}).status

    for n in range(25):
        assert {status(f"198.18.0.{n}", "Bearer guess") for _ in range(10)} == {401}
    assert {status(f"198.18.1.{n}", "Bearer secret") for n in range(250)} == {200}


@pytest.mark.parametrize("forwarded_for, ip", [
    ("203.0.113.9, 192.0.2.7, 10.1.2.3", "192.0.2.7"), ("192.0.2.7:4711", "192.0.2.7"), ("10.0.0.1", "10.0.0.1"),
    ("[2001:db8::1]:4711", "2001:db8::1"), ("2001:db8::1", "2001:db8::1"), ("192.0.2.7, unknown", "127.0.0.1")])
def test_only_a_trusted_proxy_names_the_client(console, trusting, forwarded_for, ip):
    headers = {**LOGIN, "X-Forwarded-For": forwarded_for, "X-Forwarded-User": "alice\tip=forged"}
    for c, client in ((trusting, {"user": "alice\\tip=forged", "ip": ip}), (console, {"ip": "127.0.0.1"})):
        path = c.api.request("POST", "/v1/node/named-", b"", headers).json["path"]
        assert c.audit(path) == [{**client, "operation": "create", "result": "success"}]


def test_every_kind_of_write_is_logged_with_its_outcome_and_without_data(build_dir, server, console):
    api = console.api
    api.request("PUT", "/v1/node/log", b"confidential")
    api.request("PUT", "/v1/node/log", b"confidential", {"If-Match": '"0x0"'})
    api.request("PUT", "/v1/acl/log", {"acl": OPEN_ACL})
    api.request("POST", "/v1/multi", {"ops": [{"op": "check", "path": "/log"},
                                              {"op": "set", "path": "/log", "text": "confidential"},
                                              {"op": "create", "path": "/log/n", "sequential": True}]})
    export = api.get("/v1/export/log").body
    api.request("DELETE", "/v1/node/log?recursive")
    api.request("POST", "/v1/import?dryRun", export)
    api.request("POST", "/v1/import", export)
    for value in ("key=1", "key=2"):
        quoll(build_dir, "config", "put", "--zk", server.address, "/settings", value)
    for dry_run in (True, False):
        api.request("POST", "/v1/config/settings/rollback", {"release": 1, "dryRun": dry_run})

    assert console.audit("/settings") == [
        {"ip": "127.0.0.1", "operation": "rollback", "result": "success", "release": "3"}]
    assert [" ".join(list(record.values())[1:]) for record in console.audit("/log")] == [
        "create success", "setData failure bad_version", "setAcl success", "setData success",
        "delete invoked", "delete success 2", "import invoked", "import success 2 0 0"]
    assert console.audit("/log/n0000000000") and "confidential" not in console.err.read_text()
