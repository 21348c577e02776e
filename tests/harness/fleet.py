"""Loopback addresses as hosts with programs, and callers without a retry that record each lost call."""
import collections
import contextlib
import os
import shlex
import signal
import subprocess
import sys

from kazoo.security import make_acl, make_digest_acl

from harness import clients
from harness.nginx import Nginx
from harness.paths import TOP
from harness.processes import children_of
from harness.quollproc import quoll
from harness.zkserver import WAIT_S, eventually, free_port

PEER = [sys.executable, "-B", TOP / "tests/drivers/rollout_peer.py"]
SYNC_IDENTITY, PROGRAM_IDENTITY = "digest:sync:a", "digest:program:b"
CLOSED = [*(make_digest_acl(*identity.split(":")[1:], all=True) for identity in (SYNC_IDENTITY, PROGRAM_IDENTITY)),
          make_acl("world", "anyone", read=True)]
Call = collections.namedtuple("Call", "time host port caller")


def close_services(address, names):
    """Only sync and the programs may write /services and these names."""
    client = clients.connect(address, auth_data=[tuple(PROGRAM_IDENTITY.split(":", 1))])
    for path in "/services", *(f"/services/{name}" for name in names):
        client.create(path, acl=CLOSED)
    clients.close(client)


def signal_service(process, signum):
    """As systemd does by default, it signals the command too. So no stop delay of quoll member protects a call."""
    for pid in *children_of(process.pid), process.pid:
        with contextlib.suppress(ProcessLookupError):
            os.kill(pid, signum)


class Fleet(contextlib.ExitStack):
    """All instances of a name have the same port. The logs of its processes are in `folder`."""

    def __init__(self, folder, env, names):
        super().__init__()
        self.folder, self.env = folder, env
        self.ports = {name: free_port() for name in names}
        self.programs = {}  # the processes of each host
        self.callers = []
        self.rendered = folder / "servers.conf"
        (folder / "calls").touch()

    def spawn(self, log, *command, env=None, stdout=subprocess.DEVNULL):
        with (self.folder / f"{log}.log").open("a") as errors:
            process = self.enter_context(subprocess.Popen(list(map(str, command)), env={**self.env, **(env or {})},
                                                          stdout=stdout, stderr=errors, start_new_session=True))

        def kill_group():
            with contextlib.suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGKILL)

        self.callback(kill_group)
        return process

    # ---- programs ----

    def program(self, name, host, release="good"):
        return [*PEER, "serve", self.folder / "calls", host, self.ports[name], release]

    def stop(self, host, signum=signal.SIGTERM):
        for process in self.programs[host]:
            signal_service(process, signum)
        for process in self.programs[host]:
            process.wait(WAIT_S)

    # ---- callers ----

    def start_caller(self, caller, *command, env=None):
        self.callers.append(caller)
        with (self.folder / f"{caller}.lost").open("w") as lost:
            self.spawn(caller, *command, env=env, stdout=lost)

    def call_by_dns(self, *dns_ports):
        self.start_caller("dns", *PEER, "dns", ",".join(map(str, dns_ports)),
                          *(f"{name}.zookeeper:{port}" for name, port in self.ports.items()))

    def call_through_nginx(self, source_tree, build_dir):
        """One file has that tree's example for each name. Returns the arguments of quoll that keep it current."""
        example = (source_tree / "examples/config/nginx.conf.tmpl").read_text()
        ports = {name: free_port() for name in self.ports}
        template = self.folder / "servers.tmpl"
        template.write_text("".join(
            example.replace("_http._tcp.my-service.default", f"{name}.zookeeper").replace("my-service", name)
            .replace("8088", f"127.0.0.1:{port}") for name, port in ports.items()))
        render = "config", "render", "-t", f"{template}:{self.rendered}"
        quoll(build_dir, *render, "--once", env=self.env)
        nginx = self.enter_context(Nginx(self.folder, f'proxy_next_upstream off; include "{self.rendered}";\n',
                                         min(ports.values()), reloads=True))
        self.start_caller("nginx", *PEER, "nginx", *ports.values())
        return *render, "--reload", shlex.join([*nginx.command, "-s", "reload"])

    def calls(self):
        rows = map(str.split, (self.folder / "calls").read_text().split("\n")[:-1])
        return [Call(float(at), host, int(port), caller) for at, host, port, caller in rows]

    def await_calls(self, instances, since):
        """Until each caller has reached each (host, port) after that time."""
        def missing():
            reached = {call[1:] for call in self.calls() if call.time > since}
            return {(*instance, caller) for instance in instances for caller in self.callers} - reached

        eventually(lambda: not missing(), what=lambda: f"calls to {sorted(missing())}")

    def lost(self):
        lines = {caller: (self.folder / f"{caller}.lost").read_text().splitlines() for caller in self.callers}
        return {caller: lost for caller, lost in lines.items() if lost}

    def summary(self):
        made = collections.Counter(call.caller for call in self.calls() if call.caller in self.callers)
        return f"{made.total()} calls {dict(made)}, {sum(map(len, self.lost().values()))} lost"
