"""The Kubernetes API server of bench/fleet: a model, or the real one."""
import concurrent.futures
import contextlib
import http.client
import http.server
import json
import ssl
import subprocess
import threading
import time
import urllib.parse
from typing import Any

from fleet_lab import Lab, wait_for

Object = dict[str, Any]


def write_kubeconfig(lab: Lab, scheme: str) -> str:
    path = lab.scratch / "kubeconfig"
    cluster = {"server": f"{scheme}://127.0.0.1:6443", "insecure-skip-tls-verify": True}
    path.write_text(json.dumps({
        "apiVersion": "v1", "kind": "Config", "current-context": "c", "clusters": [{"name": "c", "cluster": cluster}],
        "users": [{"name": "u", "user": {"token": "admin"}}],
        "contexts": [{"name": "c", "context": {"cluster": "c", "user": "u"}}]}))
    return str(path)


class ModelApi(http.server.ThreadingHTTPServer):
    """Serves lists and watches."""
    request_queue_size = 128

    def __init__(self, lab: Lab) -> None:
        super().__init__(("127.0.0.1", 6443), ModelRequest)
        self.kubeconfig, self.changed = write_kubeconfig(lab, "http"), threading.Condition()
        self.objects: dict[str, dict[str, bytes]] = {}
        self.events: list[tuple[str, bytes, bytes]] = []
        self.put({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "kube-system"}})
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def put(self, *items: Object) -> None:
        with self.changed:
            for item in items:
                meta, kind = item["metadata"], item["kind"].lower() + "s"
                key, known = f"{meta.get('namespace', '')}.{meta['name']}", self.objects.setdefault(kind, {})
                meta.update(resourceVersion=str(len(self.events) + 1), uid=f"uid-{kind}-{key}")
                event = b"MODIFIED" if key in known else b"ADDED"
                known[key] = json.dumps(item, separators=(",", ":")).encode()
                self.events.append((kind, event, known[key]))
            self.changed.notify_all()


class ModelRequest(http.server.BaseHTTPRequestHandler):
    disable_nagle_algorithm = True
    server: ModelApi

    def do_GET(self) -> None:
        url = urllib.parse.urlparse(self.path)
        kind, query = url.path.split("/")[-1], dict(urllib.parse.parse_qsl(url.query))
        with contextlib.suppress(OSError):
            if "sendInitialEvents" in query:  # clients then fall back to a list
                self.send_error(422)
                return
            self.wfile.write(b"HTTP/1.0 200 OK\r\nContent-Type: application/json\r\n\r\n")
            if "watch" in query:
                self.send_events(kind, int(query["resourceVersion"]), int(query.get("timeoutSeconds", 3600)))
            else:
                self.send_list(kind, query)

    def send_list(self, kind: str, query: dict[str, str]) -> None:
        with self.server.changed:
            version, first = map(int, query.get("continue", f"{len(self.server.events)}-0").split("-"))
            items = list(self.server.objects.get(kind, {}).values())
        end = first + int(query.get("limit", len(items)))
        meta = {"resourceVersion": str(version), "continue": f"{version}-{end}" if end < len(items) else ""}
        self.wfile.write(b'{"metadata":%s,"items":[%s]}' % (json.dumps(meta).encode(), b",".join(items[first:end])))

    def send_events(self, kind: str, seen: int, seconds: int) -> None:
        events, end = self.server.events, time.monotonic() + seconds
        while time.monotonic() < end:
            with self.server.changed:
                self.server.changed.wait_for(lambda: len(events) > seen, 1)
                new, seen = events[seen:], len(events)
            self.wfile.write(b"".join(b'{"type":"%s","object":%s}\n' % e[1:] for e in new if e[0] == kind))

    def log_message(self, format: str, *args: Any) -> None:
        pass


class RealApi:
    """etcd and kube-apiserver from the PATH, without controllers."""

    def __init__(self, lab: Lab) -> None:
        self.kubeconfig, self.local = write_kubeconfig(lab, "https"), threading.local()
        self.known: set[str] = set()
        key, tokens = lab.scratch / "sa.key", lab.scratch / "tokens"
        subprocess.run(["openssl", "genrsa", "-out", key, "2048"], check=True, capture_output=True)
        tokens.write_text("admin,admin,admin,system:masters\n")
        lab.spawn("env", "ETCD_UNSAFE_NO_FSYNC=true", "etcd", f"--data-dir={lab.scratch}/etcd")
        server = lab.spawn(
            "env", "GOMEMLIMIT=1100MiB", "kube-apiserver", "--etcd-servers=http://127.0.0.1:2379",
            "--bind-address=127.0.0.1", "--advertise-address=192.0.2.1", "--endpoint-reconciler-type=none",
            f"--cert-dir={lab.scratch}/certs", f"--service-account-key-file={key}", "--service-account-issuer=test",
            f"--service-account-signing-key-file={key}", f"--token-auth-file={tokens}", "--authorization-mode=RBAC",
            "--service-cluster-ip-range=10.96.0.0/16")
        wait_for(lambda: server.poll() or self.call("GET", "/readyz")[0] == 200, "kube-apiserver")
        assert server.poll() is None, "kube-apiserver has exited; it and etcd must be on the PATH"

    def call(self, method: str, path: str, body: Object | None = None) -> tuple[int, bytes]:
        if not getattr(self.local, "link", None):
            context = ssl._create_unverified_context()
            self.local.link = http.client.HTTPSConnection("127.0.0.1", 6443, timeout=70, context=context)
        try:
            self.local.link.request(method, path, body and json.dumps(body).encode(),
                                    {"Authorization": "Bearer admin", "Content-Type": "application/json"})
            response = self.local.link.getresponse()
            return response.status, response.read()
        except (OSError, http.client.HTTPException):
            self.local.link = None
            return 0, b""

    def put_one(self, item: Object) -> None:
        meta, version = item["metadata"], item["apiVersion"]
        space = f"/namespaces/{meta['namespace']}" if "namespace" in meta else ""
        collection = f"/{'apis' if '/' in version else 'api'}/{version}{space}/{item['kind'].lower()}s"
        path = f"{collection}/{meta['name']}"
        request = ("PUT", path) if path in self.known else ("POST", collection)
        status, text = self.call(*request, item)
        if status == 0:  # an idle connection was closed
            status, text = self.call(*request, item)
        assert status in (200, 201), (status, text)
        self.known.add(path)

    def put(self, *items: Object) -> None:
        with concurrent.futures.ThreadPoolExecutor(8) as pool:
            list(pool.map(self.put_one, items) if len(items) > 20 else map(self.put_one, items))
