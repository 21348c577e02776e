"""Programs that know only ZooKeeper, and Pods that kubectl has made, reach each other. Each is a host of netlab, since the API server takes no
endpoint at a loopback address."""
import contextlib
import http.server
import pathlib
import socketserver
import subprocess
import threading

import pytest

from harness import javaclient
from harness import netlab
from harness.gate import Gate
from harness.prometheus import Prometheus
from harness.quollproc import QuollProcess
from harness.quollsrv import QuollServer
from harness.skipping import need_curator, skip_loudly
from harness.zkserver import eventually

CALLER = pathlib.Path(__file__).parent / "Caller.java"
ZK = "127.0.0.1:2181"  # for programs on the lab's client


class Hello(http.server.BaseHTTPRequestHandler):
    """A Pod says where it is, in a way that Prometheus understands, too."""

    def do_GET(self):
        self.send_response(200)
        self.send_header("Content-Type", "text/plain; version=0.0.4")
        self.end_headers()
        self.wfile.write(f'hello{{at="{self.server.server_address[0]}"}} 1\n'.encode())

    def log_message(self, *args):
        pass


@pytest.fixture(scope="module", name="server")
def server_fixture(build_dir):
    with QuollServer(build_dir) as s:
        yield s


@pytest.fixture(scope="module", name="lab")
def lab_fixture(build_dir, control_plane, server):
    """The Service web.calls, whose Pods are the first two endpoints of the lab, in all forms."""
    if reason := netlab.missing():
        skip_loudly(reason)
    with contextlib.ExitStack() as stack:
        lab = stack.enter_context(contextlib.closing(netlab.Lab()))
        listener = lab.client.socket(address="127.0.0.1", port=2181, timeout=None)
        listener.listen()
        stack.callback(Gate(server.port, listener).close)
        control_plane.kubectl("create", "namespace", "calls")
        control_plane.apply("""
apiVersion: v1
kind: Service
metadata: {name: web, namespace: calls}
spec: {selector: {app: web}, ports: [{name: http, port: 80, targetPort: 8000}]}
""")
        for i, host in enumerate(lab.endpoints[:2]):
            with host.inside():
                pod = stack.enter_context(socketserver.ThreadingTCPServer((host.ip, 8000), Hello))
            threading.Thread(target=pod.serve_forever, daemon=True).start()
            stack.callback(pod.shutdown)
            control_plane.pod("calls", "web", i, host.ip)
        stack.enter_context(QuollProcess(build_dir, "sync", "--zk", server.address, "--kubeconfig", control_plane.kubeconfig,
                                         "--format=curator", "--format=serverset", "--format=nerve"))
        yield lab


def test_curator_calls_and_is_called(build_dir, control_plane, server, lab, tmp_path):
    """From a host of the cluster to where kubectl says that the Java program is, and from that to where Curator says that the Pods are."""
    need_curator()
    command = javaclient.command(CALLER, tmp_path, javaclient.CURATOR_JARS)
    answers = set()

    def call():
        where = control_plane.kubectl("get", "endpointslices", "-n", "calls", "-l", "kubernetes.io/service-name=caller",
                                      "-o", "jsonpath={.items[0].endpoints[0].addresses[0]}:{.items[0].ports[0].port}")
        answers.add(lab.endpoints[2].run("curl", "-sSf", "--noproxy", "*", "--max-time", "30", f"http://{where}/"))
        return answers >= {f'Java was told: hello{{at="{pod.ip}"}} 1\n' for pod in lab.endpoints[:2]}

    with QuollProcess(build_dir, "publish", "--zk", server.address, "--kubeconfig", control_plane.kubeconfig, "--to", "calls"), \
            subprocess.Popen(lab.client.command(*command, ZK, lab.client.ip, "web.calls")) as java:
        try:
            eventually(call, timeout=180, what=lambda: f"an answer of each Pod among {answers}")
        finally:
            java.kill()


def test_prometheus_scrapes_pods(lab, tmp_path):
    paths = {"serverset": "/serversets/web.calls", "nerve": "/nerve/services/web.calls"}
    jobs = [{"job_name": form, "scrape_interval": "2s", f"{form}_sd_configs": [{"servers": [ZK], "paths": [path]}]} for form, path in paths.items()]
    with lab.client.inside(), Prometheus(tmp_path, *jobs) as prometheus:
        def scraped():
            found = prometheus.ask("query", query="hello and on (job, instance) up == 1")["result"]
            return {(r["metric"]["job"], r["metric"]["instance"], r["metric"]["at"]) for r in found}

        eventually(lambda: scraped() == {(form, f"{pod.ip}:8000", pod.ip) for form in paths for pod in lab.endpoints[:2]}, timeout=180, what=scraped)
