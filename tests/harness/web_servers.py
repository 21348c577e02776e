"""Instances of examples/python/orders.py, started with the guide's commands, and a caller that has one retry.

Each step of Site returns once the site is stable again. The steps check that:
- an instance is not listed before it takes requests, or while it drains;
- the caller loses no call;
- every worker responds, with the current configuration;
- a graceful stop finishes the request in flight and leaves no process, and no process prints a traceback.
"""
import concurrent.futures
import contextlib
import http.client
import http.server
import importlib.metadata
import json
import os
import pathlib
import random
import re
import shlex
import signal
import subprocess
import sys
import threading
import time
import urllib.request

from kazoo.exceptions import NoNodeError

from harness import clients
from harness.paths import TOP
from harness.quollproc import QuollProcess, quoll
from harness.quollsrv import QuollServer
from harness.transcript import installed
from harness.zkserver import WAIT_S, eventually, free_port

SERVERS = ("gunicorn", "uvicorn", "uwsgi")
GROUP = "/services/orders"
WORKERS = 2
BEYOND_SESSION_S = 13
PORTS = threading.Lock()  # sites run side by side, and free_port() is for one thread

# Appended to the example. The import and /held last while a file exists, and /busy occupies its worker.
HOOKS = """
import time


def hold(name):
    open(f"{name}.reached", "w").close()
    while os.path.exists(name):
        time.sleep(0.02)


def wsgi(environ, start_response, wsgi=wsgi):
    if environ["PATH_INFO"] == "/held":
        hold("request")
    time.sleep(0.05 * (environ["PATH_INFO"] == "/busy"))
    return wsgi(environ, start_response)


async def asgi(scope, receive, send, asgi=asgi):
    if scope.get("path") == "/held":
        await asyncio.to_thread(hold, "request")
    time.sleep(0.05 * (scope.get("path") == "/busy"))
    await asgi(scope, receive, send)


hold("import")
"""

CALLER = f"""
import http.client, time, urllib.request, quoll

orders = quoll.Picker("orders.zookeeper")
while True:
    errors = []
    for attempt in range(2):
        try:
            endpoint = orders.pick()
            urllib.request.urlopen(f"http://{{endpoint}}/", timeout={WAIT_S}).read()
            print("served", endpoint.port, errors, flush=True)
            break
        except quoll.Error as error:
            errors.append(error)
        except (OSError, http.client.HTTPException) as error:
            errors.append((endpoint.port, error))
            orders.failed(endpoint)
    else:
        print("lost", errors, flush=True)
    time.sleep(0.1)
"""


def recipes():
    """The guide's command line for each server."""
    guide = (TOP / "docs/library.md").read_text().replace("\\\n", "")
    (member,) = re.findall(r"^ +(quoll member /services/orders .*) COMMAND$", guide, re.M)
    return {server: shlex.split(f"{member} {command}")
            for command, server in re.findall(rf"^ +(({'|'.join(SERVERS)}) .*)$", guide, re.M)}


def replaces_workers(server):
    return server != "uvicorn" or tuple(map(int, importlib.metadata.version("uvicorn").split(".")[:2])) >= (0, 30)


class Cart(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response_only(self.server.statuses.pop() if self.server.statuses else 200)
        self.end_headers()
        self.wfile.write(self.server.server_address[0].encode())


@contextlib.contextmanager
def backend(host, port, *statuses):
    """An endpoint of cart.shop, which responds with these statuses first."""
    with http.server.ThreadingHTTPServer((host, port), Cart) as server:
        server.statuses = list(reversed(statuses))
        threading.Thread(target=server.serve_forever, daemon=True).start()
        try:
            yield server
        finally:
            server.shutdown()


def publish(folder, port, *hosts):
    """Writes the manifests of cart.shop."""
    ports = [{"name": "http", "port": port}]
    (folder.parent / "next").write_text(json.dumps({"apiVersion": "v1", "kind": "List", "items": [
        {"apiVersion": "v1", "kind": "Service", "metadata": {"name": "cart", "namespace": "shop"},
         "spec": {"clusterIP": "None", "ports": ports}},
        {"apiVersion": "discovery.k8s.io/v1", "kind": "EndpointSlice", "addressType": "IPv4", "ports": ports,
         "metadata": {"name": "a", "namespace": "shop", "labels": {"kubernetes.io/service-name": "cart"}},
         "endpoints": [{"addresses": [host]} for host in hosts]}]}))
    folder.mkdir(exist_ok=True)
    (folder.parent / "next").rename(folder / "cart.json")


def session(leader):
    """The parent and the arguments of each living process in a session."""
    found = {}
    for pid in map(int, filter(str.isdigit, os.listdir("/proc"))):
        with contextlib.suppress(OSError):
            if os.getsid(pid) == leader and (words := pathlib.Path(f"/proc/{pid}/cmdline").read_text()):
                stat = pathlib.Path(f"/proc/{pid}/stat").read_text()
                found[pid] = int(stat.rsplit(")", 1)[1].split()[1]), words.split("\0")
    return found


def kill_session(leader):
    """The leader dies first, so it cannot react."""
    while pids := sorted(session(leader), key=lambda pid: pid != leader):
        for pid in pids:
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, signal.SIGKILL)


class Instance:
    """One server, in a session of its own. Its import lasts until release("import")."""

    def __init__(self, server, directory, env, stop_delay):
        with PORTS:
            self.server, self.port = server, free_port()
        self.directory, self.gone = directory / f"{server}-{self.port}", False
        self.directory.mkdir()
        (self.directory / "orders.py").write_text((TOP / "examples/python/orders.py").read_text() + HOOKS)
        (self.directory / "import").touch()
        command = [re.sub(r"^(0\.0\.0\.0$|(?=:8000))", "127.0.0.1", word).replace("8000", str(self.port))
                   for word in recipes()[server]]
        if stop_delay:
            command.insert(command.index("--"), f"--stop-delay={stop_delay}")
        if replaces_workers(server):
            command += ["--limit-max-requests" if server == "uvicorn" else "--max-requests", "20"]
        with open(self.directory / "log", "w") as log:
            self.process = subprocess.Popen(command, cwd=self.directory, stdin=subprocess.DEVNULL, stdout=log,
                                            stderr=log, start_new_session=True,
                                            env={**env, "UWSGI_MIN_WORKER_LIFETIME": "1"})

    def __repr__(self):
        return str(self.directory)

    def log(self):
        return (self.directory / "log").read_text(errors="replace")

    def await_hold(self, name):
        eventually((self.directory / f"{name}.reached").exists, what=lambda: f"the {name} in {self}: {self.log()}")

    def release(self, name):
        (self.directory / name).unlink()

    def processes(self):
        return session(self.process.pid)

    def master(self):
        own = {pid: parent for pid, (parent, words) in self.processes().items()
               if any(word.endswith(self.server) for word in words[:2])}
        (master,) = (pid for pid, parent in own.items() if parent not in own)
        return master

    def workers(self):
        master = self.master()
        return {pid for pid, (parent, words) in self.processes().items()
                if parent == master and "resource_tracker" not in str(words)}

    def get(self, path):
        """The greeting and the worker."""
        with urllib.request.urlopen(f"http://127.0.0.1:{self.port}{path}", timeout=WAIT_S) as response:
            greeting, _, worker, _ = response.read().decode().split()
        return greeting, int(worker.rstrip(":"))

    def expect_workers(self, greeting, gone=frozenset()):
        """Sends requests until the workers in `gone` are replaced, and every worker has responded."""
        def all_have_responded():
            responses.update(pool.map(self.get, ["/busy"] * WORKERS))
            workers = self.workers()
            return len(workers) == WORKERS and not workers & gone and all((greeting, w) in responses for w in workers)

        responses = set()
        with concurrent.futures.ThreadPoolExecutor(WORKERS) as pool:
            eventually(all_have_responded, what=lambda: f"{greeting} from {self.workers()} of {self}: {responses}")

    def kill(self):
        if not self.gone:  # afterwards, the session ID may be another's
            kill_session(self.process.pid)
            self.wait()

    def wait(self):
        status = self.process.wait(WAIT_S)
        eventually(lambda: not self.processes(), what=lambda: f"the exit of {self.processes()}")
        self.gone = True
        assert "COMMAND was killed" not in self.log(), self.log()
        return status


class Site(contextlib.ExitStack):
    """ZooKeeper, cart.shop, the instances and their caller. Steps name an instance by its index in `instances`."""

    def __init__(self, build_dir, directory, stop_delay="0"):
        """stop_delay None: the default. A caller with a retry needs none."""
        super().__init__()
        self.build_dir, self.directory, self.stop_delay = build_dir, directory, stop_delay
        self.instances, self.started, self.changes = [], [], 0
        self.client = None  # during an outage

    def open(self, *servers):
        with PORTS:
            self.zookeeper = self.enter_context(QuollServer(self.build_dir))
            cart, zk = free_port(), ("--zk", self.zookeeper.address)
            sync = QuollProcess(self.build_dir, "sync", *zk, "--manifests", self.directory / "manifests",
                                "--registrations", "curator")
        self.enter_context(backend("127.0.0.1", cart))
        publish(self.directory / "manifests", cart, "127.0.0.1")
        self.enter_context(sync)
        self.env = {**installed(self.build_dir, self.directory), "QUOLL_ZK": self.zookeeper.address}
        self.client = clients.connect(self.zookeeper.address)
        self.callback(lambda: self.client and clients.close(self.client))
        self.change_greeting()
        for instance in [self.launch(server) for server in servers]:
            self.admit(instance)
        eventually(lambda: quoll(self.build_dir, "resolve", *zk, "orders.zookeeper"))
        with open(self.directory / "calls", "w") as calls:
            caller = self.enter_context(subprocess.Popen([sys.executable, "-c", CALLER], stdout=calls, stderr=calls,
                                                         env=self.env))
        self.callback(caller.kill)
        self.settle()

    def calls(self):
        return re.findall(r"^(?:served|lost) .*\n", (self.directory / "calls").read_text(), re.M)

    def listed(self):
        ports = []
        for name in self.client.get_children(GROUP) if self.client.exists(GROUP) else ():
            with contextlib.suppress(NoNodeError):
                ports.append(json.loads(self.client.get(f"{GROUP}/{name}")[0])["port"])
        return sorted(ports)

    def change_greeting(self):
        self.changes += 1
        quoll(self.build_dir, "config", "put", "--zk", self.zookeeper.address, "/config/orders",
              f"greeting={self.changes}", f"timeout={WAIT_S}")

    def settle(self):
        """One retry covers one failed instance, so the next step waits until the caller uses all that remain."""
        ports = sorted(instance.port for instance in self.instances)
        if self.client:
            eventually(lambda: self.listed() == ports, what=lambda: f"the list {ports} instead of {self.listed()}")
        seen = len(self.calls())
        eventually(lambda: {f"served {port} []\n" for port in ports} <= set(self.calls()[seen:]),
                   what=lambda: f"calls to {ports}: {self.calls()[-5:]}")
        assert not [call for call in self.calls() if call.startswith("lost")]
        for instance in self.started:
            assert "Traceback" not in instance.log(), f"{instance}: {instance.log()}"

    def launch(self, server):
        instance = Instance(server, self.directory, self.env, self.stop_delay)
        self.callback(instance.kill)
        self.started.append(instance)
        return instance

    def admit(self, instance):
        instance.await_hold("import")
        time.sleep(0.3)  # a registration that is too early needs a moment
        assert instance.port not in self.listed(), f"{instance} is listed before it takes requests"
        instance.release("import")
        eventually(lambda: instance.port in self.listed(), what=lambda: f"the registration: {instance.log()}")
        self.instances.append(instance)

    # ---- steps ----

    def start(self, server):
        self.admit(self.launch(server))
        self.settle()

    def stop(self, index):
        self.drain(self.instances.pop(index))
        self.settle()

    def drain(self, instance):
        (instance.directory / "request").touch()
        with concurrent.futures.ThreadPoolExecutor(1) as pool:
            response = pool.submit(instance.get, "/held")
            try:
                instance.await_hold("request")
                instance.process.terminate()
                if self.client:
                    eventually(lambda: instance.port not in self.listed(), what=f"the removal of draining {instance}")
                time.sleep(0.3 if self.client else 1.3)  # lets the signal arrive during the request
            finally:
                instance.release("request")
            response.result()
        assert instance.wait() == 0, instance.log()

    def kill_host(self, index):
        self.instances.pop(index).kill()
        self.settle()

    def kill_master(self, index):
        instance = self.instances.pop(index)
        os.kill(instance.master(), signal.SIGKILL)
        assert instance.wait() == 128 + signal.SIGKILL
        self.settle()

    def kill_worker(self, index):
        worker = eventually(lambda: min(self.instances[index].workers()))
        with contextlib.suppress(ProcessLookupError):
            os.kill(worker, signal.SIGKILL)
        self.expect_workers(index, {worker})

    def reload(self, index):
        workers = self.instances[index].workers()
        self.instances[index].process.send_signal(signal.SIGHUP)
        self.expect_workers(index, workers)

    def recycle(self, index):
        self.expect_workers(index, self.instances[index].workers())

    def expect_workers(self, index, gone):
        self.instances[index].expect_workers(str(self.changes), gone)
        self.settle()

    def outage(self, kind, seconds, step=None, start=None):
        """ZooKeeper is "down" or "frozen" for `seconds` or longer. Meanwhile a step runs, and then a server starts."""
        clients.close(self.client)
        self.client, end = None, time.monotonic() + seconds
        begin, finish = {"down": (self.zookeeper.kill9, self.zookeeper.start),
                         "frozen": (self.zookeeper.pause, self.zookeeper.resume)}[kind]
        begin()
        if step:
            self.run(step)
        time.sleep(max(0, end - time.monotonic()))
        late = start and self.launch(start)
        finish()
        self.client = clients.connect(self.zookeeper.address)
        if late:
            self.admit(late)
        self.change_greeting()
        for instance in self.instances:
            instance.expect_workers(str(self.changes))
        self.settle()

    def run(self, step):
        getattr(self, step[0])(*step[1:])


def play(build_dir, directory, servers, steps):
    """Starts the servers, runs the steps, and stops what remains. Returns the number of calls."""
    with Site(build_dir, directory) as site:
        site.open(*servers)
        for step in steps:
            site.run(step)
        while len(site.instances) > 1:
            site.stop(0)
        calls = len(site.calls())
        site.drain(site.instances[0])
        assert "Traceback" not in site.instances[0].log(), site.instances[0].log()
        return calls


def draw(seed):
    """The first servers and the steps. Another instance is always there to take a retry."""
    def draw_step(in_outage):
        index = rng.randrange(len(running))
        choices = ["stop", "stop", "kill_host", "kill_master"]
        if replaces_workers(running[index]):
            choices += ["kill_worker", "recycle", "recycle"]
            if not in_outage or running[index] == "gunicorn":  # the others import the program again
                choices += ["reload", "reload"]
        name = rng.choice(choices)
        if name in ("stop", "kill_host", "kill_master"):
            del running[index]
        return name, index

    rng = random.Random(seed)
    first = [rng.choice(SERVERS) for _ in range(2)]
    running, steps = list(first), []
    while len(steps) < 5:
        if len(running) < 2 or len(running) == 2 and rng.random() < 0.1:
            running.append(rng.choice(SERVERS))
            steps.append(("start", running[-1]))
        elif rng.random() < 0.35:
            step = draw_step(True) if rng.random() < 0.7 else None
            start = rng.choice(SERVERS) if len(running) < 2 and rng.random() < 0.5 else None
            running += [start] if start else []
            steps.append(("outage", rng.choice(("down", "frozen")), rng.choice((1, 3, BEYOND_SESSION_S)), step, start))
        else:
            steps.append(draw_step(False))
    return first, steps
