"""With the chart's clusterName and a closed /services, a rule of 0 and a drain reach pods through quoll publish."""
import contextlib
import http.server
import json
import threading

import pytest

from harness.quollproc import quoll
from three_nodes import host_pod

NEEDS_RELEASES = ()
NODE, CALLS = "10.244.0.1", 40


class Instance(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(200)
        self.end_headers()
        self.wfile.write(b"%d\n" % self.server.server_port)

    def log_message(self, *args):
        pass


def serve(stack):
    server = stack.enter_context(http.server.ThreadingHTTPServer((NODE, 0), Instance))
    threading.Thread(target=server.serve_forever, daemon=True).start()
    stack.callback(server.shutdown)
    return str(server.server_port)


@pytest.mark.parametrize("cluster", ["ipv4"], indirect=True)
def test_a_rule_of_0_and_a_drain_reach_pods(build_dir, cluster, release):
    def run(*args, **options):
        return quoll(build_dir, *args, "--zk", release.address(), f"--auth=sasl:sync:{release.password('sync')}",
                     **options)

    def steer(*args):
        """The registrations do not withdraw, so only publish can stop the pod's calls."""
        run(*args, "--cluster=east")

    def expect_calls_to(*wanted):
        def called():
            service = release.get("services/web")["spec"]
            url = f"http://{service['clusterIP']}:{service['ports'][0]['port']}/[1-{CALLS}]"
            return set(cluster.cp.kubectl("exec", "caller", "--", "/usr/bin/sh", "-c",
                                          f"/usr/bin/curl -s -m 2 '{url}' || echo failed").split())

        release.wait(lambda: "service/web" in release.kubectl("get", "services", "-o", "name").split() and
                     called() == set(wanted), f"calls to the ports {wanted}")

    cluster.cp.apply(json.dumps(host_pod("caller", None, ["/usr/bin/sleep", "infinity"], [])))
    release.install(replicas=1, clusterName="east", dns={"enabled": False},
                    sync={"replicas": 1, "registrations": "curator"}, publish={"enabled": True, "replicas": 1})
    cluster.cp.kubectl("wait", "--for=condition=Ready", "pod/caller", "--timeout=240s")
    for path in "/services", "/services/web":
        run("create", path, "--acl", "auth::cdrwa,world:anyone:r")
    with contextlib.ExitStack() as stack:
        ports = first, second, third = [serve(stack) for _ in range(3)]
        for port in ports:
            run("create", f"/services/web/{port}", json.dumps({"address": NODE, "port": int(port)}))
        expect_calls_to(*ports)
        steer("weight", "web.zookeeper", f"{NODE}:{first}", "0")
        expect_calls_to(second, third)
        steer("drain", f"{NODE}:{second}")
        expect_calls_to(third)
        steer("drain", f"{NODE}:{second}", "--undo")
        expect_calls_to(second, third)
