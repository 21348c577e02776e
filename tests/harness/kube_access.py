"""Kubeconfigs and proxy settings, and the way and credentials with which kubectl uses each of them.

tests/integration/discovery/test_kube_access.py holds Quoll to this table, tests/kube/test_kubectl.py the real kubectl.
All servers are on loopback. The proxies note who calls them and forward nothing.
"""
import base64
import contextlib
import json
import os
import socket
import ssl
import threading
import time
import urllib.parse

from harness.kube_api import ApiServer, b64, write_kubeconfig
from harness.pki import Pki

NAME = "api.lab.localhost"  # not loopback by Go's rules; libcurl resolves it without a name server
EXEC_VERSION = "client.authentication.k8s.io/v1beta1"
PROXY_VARIABLES = [case(name) for name in ("HTTP_PROXY", "HTTPS_PROXY", "ALL_PROXY", "NO_PROXY")
                   for case in (str.upper, str.lower)]


def jwt(seconds_left):
    claims = json.dumps({"exp": int(time.time()) + seconds_left, "sub": "???>>>"}).encode()
    return "e30." + base64.urlsafe_b64encode(claims).decode().rstrip("=") + ".c2ln"


def plugin(token="from-plugin", script='echo "$0"', **more):
    """A user whose plugin runs `script`, with an ExecCredential in $0."""
    issued = json.dumps({"apiVersion": EXEC_VERSION, "kind": "ExecCredential", "status": {"token": token}})
    return {"exec": {"apiVersion": EXEC_VERSION, "command": "sh", "args": ["-c", script, issued], **more}}


def oidc(**config):
    config = {"client-id": "cli", "idp-issuer-url": "<https>", "idp-certificate-authority": "<ca>", **config}
    return {"auth-provider": {"name": "oidc", "config": config}}


FRESH, EXPIRED, REFRESHED = jwt(86400), jwt(-60), jwt(90000)
EXPIRED_OIDC = oidc(**{"id-token": EXPIRED, "refresh-token": "refresh-1", "client-secret": "s&cret"})
YAML_CREDENTIAL = f"printf 'apiVersion: {EXEC_VERSION}\\nkind: ExecCredential\\nstatus:\\n  token: yaml\\n'"
CERTIFICATE = {"client-certificate": "<cert>", "client-key": "<key>"}

# name: (server, user, the Authorization header that arrives)
USERS = {
    "token": ("<https>", {"token": "t"}, "Bearer t"),
    "password": ("<https>", {"username": "u", "password": "p"}, "Basic " + b64(b"u:p")),
    "token file": ("<https>", {"tokenFile": "<token-file>"}, "Bearer from-file"),
    "token file beside token": ("<https>", {"token": "t", "tokenFile": "<token-file>"}, "Bearer from-file"),
    "token beside missing file": ("<https>", {"token": "t", "tokenFile": "missing"}, "Bearer t"),
    "key without certificate": ("<https>", {"token": "t", "client-key": "<key>"}, "Bearer t"),
    "scheme in capitals": ("HTTPS://127.0.0.1:<https-port>", {"token": "t"}, "Bearer t"),
    "plugin": ("<https>", plugin(), "Bearer from-plugin"),
    "plugin that prints YAML": ("<https>", plugin(script=YAML_CREDENTIAL), "Bearer yaml"),
    "plugin variable without value": ("<https>", plugin(env=[{"name": "A"}, {"name": "B", "value": None}]),
                                      "Bearer from-plugin"),
    "token beside plugin": ("<https>", {"token": "t", **plugin(script="exit 1")}, "Bearer t"),
    "token file beside plugin": ("<https>", {"tokenFile": "<token-file>", **plugin()}, "Bearer from-file"),
    "certificate beside plugin": ("<https>", {**CERTIFICATE, **plugin(script="exit 1")}, None),
    "oidc": ("<https>", oidc(**{"id-token": FRESH}), "Bearer " + FRESH),
    "oidc expired": ("<https>", EXPIRED_OIDC, "Bearer " + REFRESHED),
    "oidc without id-token": ("<https>", oidc(**{"refresh-token": "refresh-1", "client-secret": "s&cret"}),
                              "Bearer " + REFRESHED),
    "token beside oidc": ("<https>", {"token": "t", **oidc(**{"id-token": FRESH})}, "Bearer t"),
    "token without TLS": ("<http>", {"token": "t"}, None),
    "token without scheme": ("127.0.0.1:<http-port>", {"token": "t"}, None),
    "token file without TLS": ("<http>", {"tokenFile": "<token-file>"}, None),
    "password without TLS": ("<http>", {"username": "u", "password": "p"}, None),
    "plugin without TLS": ("<http>", plugin(), None),
    "oidc without TLS": ("<http>", oidc(**{"id-token": FRESH}), None),
}

NAMED = f"https://{NAME}:<https-port>"
# name: (server, further fields of the cluster, environment, the way that is taken)
WAYS = {
    "no proxy": (NAMED, {}, {}, "direct"),
    "HTTPS_PROXY": (NAMED, {}, {"HTTPS_PROXY": "<web>"}, "web"),
    "https_proxy without scheme": (NAMED, {}, {"https_proxy": "127.0.0.1:<web-port>"}, "web"),
    "capitals first": (NAMED, {}, {"HTTPS_PROXY": "<socks>", "https_proxy": "<web>"}, "socks by name"),
    "HTTP_PROXY for http": (f"http://{NAME}:<http-port>", {}, {"HTTP_PROXY": "<web>"}, "web"),
    "HTTP_PROXY not for https": (NAMED, {}, {"HTTP_PROXY": "<web>"}, "direct"),
    "ALL_PROXY": (NAMED, {}, {"ALL_PROXY": "<web>", "all_proxy": "<web>"}, "direct"),
    "loopback": ("<https>", {}, {"HTTPS_PROXY": "<web>"}, "direct"),
    "localhost": ("https://localhost:<https-port>", {}, {"HTTPS_PROXY": "<web>"}, "direct"),
    "proxy-url socks": (NAMED, {"proxy-url": "<socks>"}, {}, "socks by name"),
    "proxy-url beside NO_PROXY": ("<https>", {"proxy-url": "<web>"}, {"NO_PROXY": "*", "no_proxy": "*"}, "web"),
    "proxy-url with TLS": (NAMED, {"proxy-url": "<tls-web>"}, {}, "web with TLS"),
    "NO_PROXY star in a list": (NAMED, {}, {"HTTPS_PROXY": "<web>", "NO_PROXY": "a.localhost, *"}, "direct"),
    "NO_PROXY wildcard": (NAMED, {}, {"HTTPS_PROXY": "<web>", "NO_PROXY": "*.lab.localhost"}, "direct"),
    "NO_PROXY dot is not the name": (NAMED, {}, {"HTTPS_PROXY": "<web>", "NO_PROXY": "." + NAME}, "web"),
    "NO_PROXY port": (NAMED, {}, {"HTTPS_PROXY": "<web>", "NO_PROXY": NAME + ":<https-port>"}, "direct"),
    "NO_PROXY other port": (NAMED, {}, {"HTTPS_PROXY": "<web>", "NO_PROXY": NAME + ":1"}, "web"),
    "NO_PROXY and tls-server-name": (NAMED, {"tls-server-name": "other.localhost"},
                                     {"HTTPS_PROXY": "<web>", "NO_PROXY": NAME}, "direct"),
}


def server_context(pki):
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(pki.dir / "server-both.pem")
    return context


def make_pki(directory):
    pki = Pki(directory, "ca")
    pki.key("server", f"IP:127.0.0.1,DNS:localhost,DNS:{NAME},DNS:other.localhost")
    pki.key("client")
    return pki


class Lab:
    """An API server with TLS, which is also an OIDC issuer, one without, and three proxies."""

    def __init__(self, pki, directory):
        self.dir, self.arrivals, self.listeners = directory, [], []
        self.secure, self.plain = ApiServer(tls=server_context(pki)), ApiServer()
        self.secure.before = self.plain.before = self.note_request
        self.secure.on("openid-configuration", lambda r: r.answer({"token_endpoint": self.secure.url + "/token"}))
        self.secure.on("POST token", self.issue_token)
        (directory / "token").write_text(" from-file \n")
        web = self.listen(lambda c: self.arrivals.append(("web", None)))
        tls_web = self.listen(lambda c: self.note_tls_proxy(server_context(pki).wrap_socket(c, server_side=True)))
        self.words = {
            "<https>": self.secure.url, "<https-port>": self.secure.port, "<http>": self.plain.url,
            "<http-port>": self.plain.port, "<web>": f"http://127.0.0.1:{web}", "<web-port>": web,
            "<tls-web>": f"https://127.0.0.1:{tls_web}", "<ca>": pki.ca, "<token-file>": directory / "token",
            "<socks>": f"socks5://127.0.0.1:{self.listen(self.note_socks)}",
            "<cert>": pki.dir / "client.crt", "<key>": pki.dir / "client.key",
        }

    def note_request(self, request):
        if request.resource == "services":
            self.arrivals.append(("direct", request.headers.get("authorization")))

    def note_tls_proxy(self, connection):
        with connection:
            if connection.recv(7) == b"CONNECT":
                self.arrivals.append(("web with TLS", None))

    def note_socks(self, connection):
        connection.recv(connection.recv(2)[1])
        connection.sendall(b"\5\0")
        self.arrivals.append(("socks by name" if connection.recv(4)[3] == 3 else "socks by address", None))

    @staticmethod
    def issue_token(request):
        """Takes the client's secret in the form only, and rotates the refresh token."""
        form = dict(urllib.parse.parse_qsl(request.body.decode()))
        if form == {"grant_type": "refresh_token", "refresh_token": "refresh-1", "client_id": "cli",
                    "client_secret": "s&cret"}:
            request.answer({"access_token": "a", "id_token": REFRESHED, "refresh_token": "refresh-2"})
        else:
            request.answer({"error": "invalid_grant"}, 400)

    def listen(self, serve):
        listener = socket.create_server(("127.0.0.1", 0))

        def accept():
            with contextlib.suppress(OSError):
                while True:
                    connection = listener.accept()[0]
                    with connection, contextlib.suppress(OSError, IndexError):
                        serve(connection)

        self.listeners.append(listener)
        threading.Thread(target=accept, daemon=True).start()
        return listener.getsockname()[1]

    def fill(self, value):
        """Replaces the words in angle brackets."""
        text = json.dumps(value)
        for word, meaning in self.words.items():
            text = text.replace(word, str(meaning))
        return json.loads(text)

    def kubeconfig(self, server="<https>", user=None, cluster=None):
        cluster = {"certificate-authority": "<ca>", **(cluster or {})}
        return write_kubeconfig(self.dir / "config", *self.fill([server, cluster, user or {"token": "t"}]))

    def environment(self, variables=None):
        """With no other proxy variables than these."""
        return {**os.environ, **dict.fromkeys(PROXY_VARIABLES, ""), **self.fill(variables or {})}

    def close(self):
        self.secure.stop()
        self.plain.stop()
        for listener in self.listeners:
            listener.shutdown(socket.SHUT_RDWR)
            listener.close()
