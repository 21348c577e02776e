"""A service moves from two registered programs to a Deployment under a real kubelet, and no caller loses a call."""
import contextlib
import json
import shutil
import subprocess
import time

import pytest

from harness.paths import TOP
from harness.quollproc import QuollProcess, quoll
from harness.quollsrv import QuollServer
from harness.transcript import installed
from harness.zkserver import eventually
from three_nodes import host_pod

NEEDS_IMAGES = False
NODE, POD_PORT = "10.244.0.1", 7000
PROGRAM = ["/usr/bin/python3", TOP / "tests/kube/move_programs.py"]
NAMES = {"web": 0, "rpc": 1}  # the offsets of their ports
MAPPED, NGINX, XDS = "127.0.0.1:9000", "127.0.0.1:9001", "127.0.0.1:9002"  # on the callers' host


def wait(check, what):
    return eventually(lambda: check() or time.sleep(0.3), 300, what)


class Move(contextlib.ExitStack):
    """The old instances and all callers but the pods run on one host, which here is the node."""

    host, on_host, reader_flags = NODE, contextlib.nullcontext, ()
    instances = 2  # old ones, and as many pods
    calling_nodes = ("node",)

    def __init__(self, build_dir, cp, folder):
        """The nodes can write only below cp.dir, so the folder must be there."""
        super().__init__()
        self.build_dir, self.cp, self.dir, self.old, self.ways = build_dir, cp, folder, [], []
        folder.mkdir()
        server = QuollServer(build_dir)
        server.host = NODE
        self.zk = self.enter_context(server).address
        bootstrap = quoll(build_dir, "xds", "bootstrap", "--server", XDS).stdout
        env = {key: value for key, value in installed(build_dir, folder).items() if "_proxy" not in key.lower()}
        self.env = {**env, "QUOLL_ZK": self.zk, "GRPC_XDS_BOOTSTRAP_CONFIG": bootstrap}

    def spawn(self, *command, log="log"):
        with open(self.dir / log, "ab") as out, self.on_host():
            process = subprocess.Popen(list(map(str, command)), env=self.env, stdout=out, stderr=out)
        self.callback(self.enter_context(process).terminate)
        return process

    def call(self, way, *command):
        self.ways.append(way)
        self.spawn(*command, log=way)

    def daemon(self, command, *args):
        process = self.enter_context(QuollProcess(self.build_dir, command, *args, "--zk", self.zk))
        self.callback(shutil.copy, process.err, self.dir / f"{command}.log")

    def weight(self, *args):
        return "".join(quoll(self.build_dir, "weight", "--zk", self.zk, f"{name}.zookeeper", *args).stdout
                       for name in NAMES)

    def apply(self, version, kind, name, spec, **metadata):
        metadata |= {"name": name, "namespace": "shop"}
        self.cp.apply(json.dumps({"apiVersion": version, "kind": kind, "metadata": metadata, "spec": spec}))

    def pod(self, node, log, *args, **container):
        command = ["/usr/bin/sh", "-c", f'exec "$@" >> {self.dir / log} 2>&1', "-", *PROGRAM, *args]
        spec = host_pod(log, node, command, [PROGRAM[1], self.dir], **container)["spec"]
        spec["containers"][0]["volumeMounts"][-1]["readOnly"] = False
        return spec

    def serving_pod(self, *args, **container):
        probe = {"tcpSocket": {"port": POD_PORT}, "periodSeconds": 2, "timeoutSeconds": 9}
        spec = self.pod(None, "web", "serve", "n", POD_PORT, *args, readinessProbe=probe, **container)
        return spec | {"restartPolicy": "Always", "terminationGracePeriodSeconds": 30}

    def roll_out(self, pod):
        labels = {"app": "web"}
        self.apply("apps/v1", "Deployment", "web", {"replicas": self.instances, "selector": {"matchLabels": labels},
                                                    "template": {"metadata": {"labels": labels}, "spec": pod}})
        self.cp.kubectl("-n", "shop", "rollout", "status", "deployment/web", "--timeout=240s")

    def deploy(self):
        self.roll_out(self.serving_pod())

    def expose(self, name, ports):
        self.apply("v1", "Service", name, {"selector": {"app": "web"}, "ports": list(ports.values())},
                   annotations={"quoll.dev/port": name})

    def start_old_instance(self, port):
        """Each name has a member, which runs the next member or else the program."""
        command = [*PROGRAM, "serve", "o", port]
        for name, offset in NAMES.items():
            command = [self.build_dir / "quoll", "member", f"/services/{name}", f"--port={port + offset}",
                       f"--address={self.host}", "--label=version=1", f"--check=curl -s {self.host}:{port}",
                       "--start-first", "--", *command]
        self.old.append(self.spawn(*command))

    def start_servers(self):
        for namespace in "shop", "zookeeper":
            self.cp.kubectl("create", "namespace", namespace)
        ports = {name: {"name": name, "port": 80 + n, "targetPort": POD_PORT + n} for name, n in NAMES.items()}
        for name in NAMES:
            self.expose(name, ports)
        for number in range(self.instances):
            self.start_old_instance(8000 + 10 * number)
        self.daemon("sync", "--kubeconfig", self.cp.kubeconfig, "--registrations=curator")
        self.daemon("publish", "--kubeconfig", self.cp.kubeconfig)
        self.deploy()
        wait(lambda: self.weight().count(" ready ") == len(NAMES) * self.instances, "the old instances")

    def start_other_callers(self):
        text = (TOP / "examples/config/nginx.conf.tmpl").read_text()
        text = text.replace("_http._tcp.my-service.default", "web.zookeeper").replace("8088", NGINX)
        conf, pid = self.dir / "nginx.conf", self.dir / "nginx.pid"
        (self.dir / "template").write_text(
            f"daemon off; pid {pid}; events {{}}\nhttp {{ access_log off; proxy_next_upstream off;\n{text}}}")
        self.spawn(self.build_dir / "quoll", "config", "render", "-t", f"{self.dir}/template:{conf}",
                   "--reload", f"test ! -e {pid} || kill -HUP $(cat {pid})")
        wait(conf.exists, "the rendered file")
        self.spawn("nginx", "-c", conf, "-e", "stderr")
        wait(pid.exists, "nginx")
        self.call("nginx", *PROGRAM, "nginx", NGINX)

    def start_callers(self):
        with self.on_host():
            self.daemon("proxy", "--map", f"{MAPPED}=web.zookeeper", *self.reader_flags)
            self.daemon("xds", "--xds-listen", XDS, *self.reader_flags)
        self.start_other_callers()
        copy = self.cp.get("/api/v1/namespaces/zookeeper/services/web")["spec"]
        for node in self.calling_nodes:
            way = f"pod-on-{node}"
            self.apply("v1", "Pod", way, self.pod(node, way, "pod", f"{copy['clusterIP']}:{copy['ports'][0]['port']}"))
            self.ways.append(way)
        wait(lambda: all((self.dir / way).exists() for way in self.ways), "the calling pods")
        for way, target in {"mapped": MAPPED, "picker": "web.zookeeper", "grpc": "xds:///rpc.zookeeper"}.items():
            self.call(way, *PROGRAM, way, target)

    def join(self, weight):
        for name in NAMES:
            done = quoll(self.build_dir, "weight", "--zk", self.zk, f"{name}.zookeeper", f"{name}.shop", weight,
                         check=False)
            with open(self.dir / "weight.log", "a") as log:
                print(done.stdout + done.stderr, file=log)
            assert done.returncode in ((0, 6) if weight else (0,)), done.stderr  # Kubernetes and Curator do not weigh

    def responses(self, way):
        text = (self.dir / way).read_text()
        if text.strip("on"):
            pytest.fail(f"{way} has lost a call: {text.strip('on')}")
        return text

    def expectation(self, way, percent):
        """A number of calls, the pods' share of them, and its margin."""
        if percent in (0, 100):
            return 200, percent, 0
        return (200, 50, 15) if way.startswith("pod") else (5000, percent, 2)  # Kubernetes has no weights

    def expect(self, percent, step):
        """Until each caller's latest calls, all made after the change, give the pods this share."""
        starts, exact = {way: len(self.responses(way)) for way in self.ways}, {}
        print(f"\n{step}")
        for way, start in starts.items():
            count, share, margin = self.expectation(way, percent)

            def reached():
                for other in self.ways:  # a lost call ends the wait
                    self.responses(other)
                text = self.responses(way)
                last = text[start:][-count:]
                return len(last) == count and abs(100 * last.count("n") / count - share) <= margin and text

            text = wait(reached, f"{share:.0f}% for {way}")
            print(f"{way}: {text[-count:].count('n') / count:.1%} of {count} calls, {len(text)} in all")
            if not margin:
                exact[way] = len(text) - 1
        for way, start in exact.items():
            assert len(set(self.responses(way)[start:])) == 1, f"{way} has not stayed at its share"

    def run(self):
        self.start_servers()
        self.start_callers()
        self.expect(0, "before the join")
        for weight, percent in (0, 0), (5, 5), (100, 50):
            self.join(weight)
            self.expect(percent, f"pods at weight {weight}")
        self.weight("version=1", 0)
        self.expect(100, "old instances drained")
        self.weight("version=1", "--reset")
        self.join(0)
        self.expect(0, "back")
        self.join(100)
        self.weight("version=1", 0)
        self.expect(100, "forward")
        for process in self.old:
            process.terminate()
        for process in self.old:
            process.wait(60)
        wait(lambda: "drained" not in self.weight(), "the end of the registrations")
        self.expect(100, "old instances stopped")


@pytest.mark.parametrize("cluster", ["ipv4"], indirect=True)
def test_a_service_moves_into_kubernetes_and_back_without_a_lost_call(build_dir, cluster):
    with cluster.network(), Move(build_dir, cluster.cp, cluster.cp.dir / "move") as move:
        move.run()
