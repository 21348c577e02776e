"""examples/python under gunicorn, uvicorn and Celery: no call fails, whatever happens to endpoints and to ZooKeeper."""
import concurrent.futures
import contextlib
import gc
import json
import pathlib
import subprocess
import sys
import threading
import time
import urllib.request

import celery

from harness.paths import TOP
from harness.quollens import Ensemble
from harness.quollproc import QuollProcess, quoll
from harness.transcript import installed
from harness.web_servers import backend, kill_session, publish
from harness.zkserver import WAIT_S, eventually, free_port

OUTAGE_S = 40
COMMANDS = {
    "preload": "gunicorn --preload --workers 2 --max-requests 40 --bind 127.0.0.1:{port} orders:wsgi",
    "gevent": "gunicorn --worker-class gevent --workers 2 --bind 127.0.0.1:{port} orders:wsgi",
    "gevent-preload": "gunicorn --preload --worker-class gevent --workers 2 --bind 127.0.0.1:{port} orders:wsgi",
    "uvicorn": "uvicorn --workers 2 --port {port} --no-access-log orders:asgi",
    "celery": "celery --app tasks --broker {redis} --result-backend {redis} worker --concurrency 2",
}
# None of these servers logs the status of each worker.
RECORD_EXITS = """
import os
def waitpid(pid, options, original=os.waitpid):
    child, status = original(pid, options)
    if child:
        with open(os.environ["EXITS"], "a") as file:
            print(child, status, file=file)
    return child, status
os.waitpid = waitpid
"""


@contextlib.contextmanager
def running(command, log, **options):
    with open(log, "w") as file, subprocess.Popen(command, stdout=file, stderr=file, start_new_session=True,
                                                  **options) as process:
        try:
            yield process
        finally:
            kill_session(process.pid)


class Application:
    def __init__(self, stack, name, folder, env, redis):
        self.name, self.port, self.exits = name, free_port(), pathlib.Path(folder, f"{name}.exits")
        self.tasks = celery.Celery(broker=redis, backend=redis) if name == "celery" else None
        self.answers, self.failures = [], []
        member = [] if self.tasks else ["quoll", "member", "/services/orders", "--port", str(self.port), "--"]
        self.process = stack.enter_context(running(
            [*member, sys.executable, "-B", "-m", *COMMANDS[name].format(port=self.port, redis=redis).split()],
            folder / f"{name}.log", cwd=TOP / "examples/python", env={**env, "EXITS": self.exits}))

    def call(self):
        """The greeting, the worker and the endpoint."""
        if self.tasks:
            text = self.tasks.send_task("order").get(WAIT_S)
        else:
            with urllib.request.urlopen(f"http://127.0.0.1:{self.port}", timeout=WAIT_S) as response:
                text = response.read().decode()
        greeting, _, worker, host = text.split()
        return greeting, worker.rstrip(":"), host

    def call_until(self, stop):
        while not stop.wait(0.1):
            try:
                self.answers.append(self.call())
            except Exception as error:
                self.failures.append(error)

    def stop(self):
        # A worker that is already exiting after --max-requests has no handler for SIGTERM any more.
        if restarts := self.exits.with_suffix(".log").read_text().count("Autorestarting worker"):
            eventually(lambda: len(self.exits.read_text().splitlines()) >= restarts, what="the recycled workers' exit")
        self.process.terminate()
        assert self.process.wait(WAIT_S) == 0, self.name
        statuses = dict(line.split() for line in self.exits.read_text().splitlines())
        workers = {worker for _, worker, _ in self.answers}
        print(f"{self.name}: {len(self.answers)} calls, {len(self.failures)} failed, {len(workers)} workers")
        assert not self.failures and {statuses[worker] for worker in workers} == {"0"}, (self.name, statuses)


def expect(applications, greeting, *hosts):
    """Waits for 20 new answers in a row that have this greeting and these endpoints."""
    wanted = {(greeting, host) for host in hosts}
    for app, start in [(app, len(app.answers)) for app in applications]:
        eventually(lambda: len(app.answers) >= start + 20 and {a[::2] for a in app.answers[-20:]} == wanted,
                   what=lambda: f"{wanted} in {app.name}: {app.answers[-20:]} {app.failures[:1]}")


def test_no_call_fails_and_every_worker_exits_normally(build_dir, tmp_path):
    def command(*words):
        return quoll(build_dir, *words, "--zk", ensemble.hosts).stdout

    def registered_ports():
        return {json.loads(command("get", f"/services/orders/{name}"))["port"]
                for name in command("ls", "/services/orders").split()}

    def change(greeting, *hosts):
        publish(tmp_path / "manifests", port, *hosts)
        eventually(lambda: command("config", "put", "/config/orders", f"greeting={greeting}", "timeout=20") or True)

    port, redis_port, stop = free_port(), free_port(), threading.Event()
    a, b, c = "127.0.0.2", "127.0.0.3", "127.0.0.4"
    with Ensemble(build_dir) as ensemble, contextlib.ExitStack() as stack:
        backends = {host: stack.enter_context(backend(host, port)) for host in (a, b, c)}
        change("first", a, b)
        stack.enter_context(QuollProcess(build_dir, "sync", "--manifests", tmp_path / "manifests",
                                         "--zk", ensemble.hosts))
        stack.enter_context(running(["redis-server", "--bind", "127.0.0.1", "--port", str(redis_port), "--save", ""],
                                    tmp_path / "redis.log", cwd=tmp_path))
        env = {**installed(build_dir, tmp_path), "QUOLL_ZK": ensemble.hosts}
        pathlib.Path(env["PYTHONPATH"], "sitecustomize.py").write_text(RECORD_EXITS)
        apps = [Application(stack, name, tmp_path, env, f"redis://127.0.0.1:{redis_port}") for name in COMMANDS]
        stack.callback(gc.collect)  # Celery's results unsubscribe from Redis when they are freed
        callers = stack.enter_context(concurrent.futures.ThreadPoolExecutor(len(apps)))
        stack.callback(stop.set)
        for app in apps:
            eventually(app.call, what=app.name)
            callers.submit(app.call_until, stop)
        expect(apps, "first", a, b)

        change("second", b, c)
        expect(apps, "second", b, c)
        backends[b].shutdown()
        backends[b].server_close()
        expect(apps, "second", c)

        ensemble.leader().kill9()
        change("third", a, b)
        expect(apps, "third", a)

        for server in ensemble.servers:
            if server.process:
                server.kill9()
        time.sleep(OUTAGE_S)
        expect(apps, "third", a)
        ensemble.start()
        change("fourth", c)
        expect(apps, "fourth", c)
        eventually(lambda: registered_ports() == {app.port for app in apps if not app.tasks}, what="the registrations")

        stop.set()
        callers.shutdown()
        for app in apps:
            app.stop()
        eventually(lambda: not quoll(build_dir, "ls", "/services/orders", "--zk", ensemble.hosts, check=False).stdout)
