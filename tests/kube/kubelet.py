"""A small kubelet for the pods of StatefulSets: each is a process in a network namespace. A new pod has a new address.

    pods 10.67.0.x --- bridge 10.67.0.1 in a namespace of its own --- this process

The controllers and the API server are real. Names come from the pods' /etc/hosts, which have what a kubelet and DNS would say together. Pods
reach the API server by a relay that a test can shut; clients of this machine reach ready pods as through a Service.
"""
import contextlib
import http.client
import json
import os
import random
import re
import shutil
import socket
import subprocess
import threading
import time

from harness.gate import Gate
from harness.netlab import Host, run
from harness.zkserver import eventually

SWITCH = "10.67.0.1"


class ApiGate(Gate):
    """From the pods to the API server."""

    def __init__(self, switch, port):
        listener = switch.socket(address=SWITCH, port=6443, timeout=None)
        listener.listen(50)
        super().__init__(port, listener)


class ServiceGate(Gate):
    """From this machine to any pod that is ready; to one that is to end only if there is no other."""

    def __init__(self, nodes):
        self.nodes, self.turn = nodes, 0
        super().__init__(None)

    def connect(self):
        ready = [p for p in list(self.nodes.pods.values()) if p.serves]  # another thread changes them
        ready = [p for p in ready if p.stopping_since is None] or ready
        if not ready:
            raise ConnectionRefusedError
        self.turn += 1
        pod = ready[self.turn % len(ready)]
        s = self.nodes.switch.socket(timeout=2)
        s.connect((pod.address, 2181))
        s.settimeout(None)
        return s


class Pod:
    """A pod's process. Its data directory belongs to its name, as a volume does."""

    def __init__(self, nodes, spec):
        self.nodes, self.name, self.uid = nodes, spec["metadata"]["name"], spec["metadata"]["uid"]
        self.namespace = spec["metadata"]["namespace"]
        self.subdomain = spec["spec"]["subdomain"]
        container = spec["spec"]["containers"][0]
        # registry.example.org/quoll:1 is the program `quoll`; an image that does not exist is one that is not there.
        self.program, self.args = re.split("[/:]", container["image"])[-2], container["args"]
        self.grace_s = spec["spec"]["terminationGracePeriodSeconds"]
        self.data, self.log_path = nodes.dir / self.name, nodes.dir / f"{self.name}.log"
        self.address, self.ready, self.process, self.stopping_since = None, None, None, None
        self.disk_lost = False
        self.broken = False  # it does not start again

    def start(self):
        self.address, self.ready = self.address or self.nodes.place(self), None
        if self.disk_lost:
            shutil.rmtree(self.data)
            self.disk_lost = False
        self.data.mkdir(exist_ok=True)
        args = " ".join(a.replace("=/data", f"={self.data}") for a in self.args)
        script = f"""hostname {self.name}; mount --bind {self.nodes.hosts_file(self.name)} /etc/hosts; mount --bind {self.nodes.dir}/resolv.conf /etc/resolv.conf
                     exec {self.nodes.build_dir}/{self.program} {args}"""
        env = {**os.environ, "KUBERNETES_SERVICE_HOST": "kubernetes.default.svc", "KUBERNETES_SERVICE_PORT": "6443",
               "QUOLL_SERVICEACCOUNT_DIR": str(self.nodes.dir / "account")}
        env.pop("KUBECONFIG", None)
        with open(self.log_path, "ab") as log:
            host = self.nodes.host_of(self.name)
            self.process = subprocess.Popen(host.command("unshare", "--mount", "--uts", "sh", "-ec", script), stdout=log, stderr=log,
                                            stdin=subprocess.DEVNULL, env=env)

    @property
    def serves(self):
        """It is ready, and that is not what an earlier process said."""
        return self.process.poll() is None and self.ready

    def readyz(self):
        """(status, text); (0, "") while nobody answers."""
        try:
            with self.nodes.switch.socket(timeout=2) as s:
                s.connect((self.address, 8080))
                c = http.client.HTTPConnection(self.address)
                c.sock = s
                c.request("GET", "/readyz")
                answer = c.getresponse()
                return answer.status, answer.read().decode()
        except (OSError, http.client.HTTPException):
            return 0, ""

    def stop(self):
        if self.stopping_since is None:
            self.stopping_since = time.monotonic()
            self.process.terminate()
        elif time.monotonic() > self.stopping_since + self.grace_s:
            self.process.kill()

    def kill(self):
        self.process.kill()
        self.process.wait()

    def lose_disk(self):
        """The next process, which follows at once, finds an empty volume."""
        self.disk_lost = True
        self.kill()

    def log(self):
        return self.log_path.read_text(errors="replace") if self.log_path.exists() else ""


class Nodes:
    """Runs the pods of one namespace until close(). api, dns: can the pods reach the API server, and find each other's names, at first?"""

    def __init__(self, cp, build_dir, directory, namespace, account, api=True, dns=True):
        self.cp, self.build_dir, self.dir, self.namespace = cp, build_dir, directory, namespace
        self.home = os.open("/proc/self/ns/net", os.O_RDONLY | os.O_CLOEXEC)
        self.switch = Host(self, "switch")
        self.switch.run("ip", "link", "add", "br0", "type", "bridge")
        self.switch.run("ip", "address", "add", f"{SWITCH}/24", "dev", "br0")
        self.switch.run("ip", "link", "set", "br0", "up")
        self.hosts, self.pods, self.addresses = {}, {}, {}
        self.starts = 0
        self.closing = threading.Event()
        (self.dir / "resolv.conf").write_text("nameserver 127.0.0.1\n")  # nobody is there: a name that is not in hosts fails at once
        self.dns = dns
        self.mount_account(account)
        self.api = ApiGate(self.switch, int(cp.env["KUBE_PORT"]))
        if not api:
            self.api.shut()
        self.service = ServiceGate(self)
        self.trouble = None
        self.thread = threading.Thread(target=self.work, daemon=True)
        self.thread.start()

    def mount_account(self, name):
        """What a pod with this service account finds in itself."""
        folder = self.dir / "account"
        folder.mkdir(exist_ok=True)
        (folder / "token").write_text(self.cp.kubectl("create", "token", name, "-n", self.namespace, "--duration=48h"))
        (folder / "namespace").write_text(self.namespace)
        shutil.copy(self.cp.dir / "certs" / "apiserver.crt", folder / "ca.crt")

    # ---- network ----

    def host_of(self, name):
        if name not in self.hosts:
            host = self.hosts[name] = Host(self, name)
            self.switch.run("ip", "link", "add", f"to-{name}", "type", "veth", "peer", "name", "eth0", "netns", host.ns)
            self.switch.run("ip", "link", "set", f"to-{name}", "master", "br0", "up")
        return self.hosts[name]

    def place(self, pod):
        """A new address; the old one is gone."""
        self.starts += 1
        address = f"10.67.0.{10 + self.starts % 240}"
        host = self.host_of(pod.name)
        host.run("ip", "address", "add", f"{address}/24", "dev", "eth0")
        host.run("ip", "link", "set", "eth0", "up")
        self.addresses[pod.name] = f"{address}\t{pod.name}.{pod.subdomain}.{self.namespace}.svc.cluster.local\t{pod.name}"
        self.write_hosts()
        return address

    def hosts_file(self, name):
        return self.dir / f"{name}.hosts"

    def write_hosts(self):
        for name, own in list(self.addresses.items()):
            known = self.addresses.values() if self.dns else [own]
            self.write_in_place(self.hosts_file(name), "\n".join(["127.0.0.1\tlocalhost", f"{SWITCH}\tkubernetes.default.svc", *known, ""]))

    @staticmethod
    def write_in_place(path, text):
        """Since it is mounted into a pod, and by one call, since that reads it all the time."""
        with open(path, "ab+") as f:
            size = f.tell()
        fd = os.open(path, os.O_WRONLY)
        os.pwrite(fd, text.ljust(size, "\n").encode(), 0)
        os.close(fd)

    # ---- pods ----

    def work(self):
        try:
            while not self.closing.wait(0.1):
                self.turn()
        except Exception as e:  # told by whoever waits for something
            self.trouble = e

    def turn(self):
        wanted = {p["metadata"]["uid"]: p for p in self.cp.get(f"/api/v1/namespaces/{self.namespace}/pods")["items"]}
        for uid, spec in random.sample(list(wanted.items()), len(wanted)):
            if "deletionTimestamp" in spec["metadata"]:
                self.end(uid, spec)
            elif uid not in self.pods:
                self.begin(spec)
        for uid, pod in list(self.pods.items()):
            if uid not in wanted:  # deleted by force
                pod.kill()
                self.forget(pod)
            elif pod.process.poll() is not None and pod.stopping_since is None and not pod.broken:
                pod.start()
            else:
                self.tell(pod, pod.readyz()[0] == 200)

    def begin(self, spec):
        pod = Pod(self, spec)
        binding = {"apiVersion": "v1", "kind": "Binding", "metadata": {"name": pod.name}, "target": {"apiVersion": "v1", "kind": "Node", "name": "node"}}
        self.cp.send("POST", f"/api/v1/namespaces/{self.namespace}/pods/{pod.name}/binding", binding)
        pod.start()
        self.pods[pod.uid] = pod

    def end(self, uid, spec):
        pod = self.pods.get(uid)
        if pod:
            pod.stop()
        if not pod or pod.process.poll() is not None:
            if pod:
                self.forget(pod)
            self.cp.send("DELETE", f"/api/v1/namespaces/{self.namespace}/pods/{spec['metadata']['name']}", {"gracePeriodSeconds": 0})

    def forget(self, pod):
        """At its address nobody answers any more, nor refuses. The name leads there until the next pod has it, as with a DNS that remembers."""
        del self.pods[pod.uid]
        self.host_of(pod.name).run("ip", "address", "flush", "dev", "eth0")

    def tell(self, pod, ready):
        if pod.ready != ready:
            pod.ready = ready
            with contextlib.suppress(OSError):  # it was deleted in between
                self.cp.status(self.namespace, pod.name, pod.address, ready)

    def by_name(self, name):
        return next((p for p in self.pods.values() if p.name == name), None)

    def wait(self, check, what):
        def look():
            if self.trouble:
                raise self.trouble
            return check()

        return eventually(look, what=lambda: f"{what}\n{self.logs()}")

    def empty_volumes(self):
        for name in self.hosts:
            shutil.rmtree(self.dir / name, ignore_errors=True)

    def logs(self, lines=25):
        return "\n".join(f"---- {p.name}\n" + "\n".join(p.read_text(errors="replace").splitlines()[-lines:]) for p in sorted(self.dir.glob("*.log")))

    def close(self):
        self.closing.set()
        self.thread.join()
        for pod in self.pods.values():
            pod.kill()
        self.empty_volumes()  # logs of 64 MiB each
        self.api.close()
        self.service.close()
        for host in [*self.hosts.values(), self.switch]:
            os.close(host.fd)
            run("ip", "netns", "delete", host.ns)
        os.close(self.home)
