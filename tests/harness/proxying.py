"""Backends, a registry and `quoll proxy` under test."""
import contextlib
import json
import os
import pathlib
import socket
import threading

from kazoo.client import KazooClient
from kazoo.retry import KazooRetry

from harness.quollproc import QuollProcess
from harness.zkserver import WAIT_S, eventually


def read_all(s):
    parts = []
    while part := s.recv(65536):
        parts.append(part)
    return b"".join(parts)


def say_who(s):
    s.sendall(s.getsockname()[0].encode())


class Backend:
    """A server that calls serve(connection) for each connection, in a thread of its own. By default it says its address
    and ends."""

    def __init__(self, address, port, serve=say_who):
        self.address, self.port, self.serve = address, port, serve
        self.served = 0
        self.listener = socket.create_server(
            (address, port), family=socket.AF_INET6 if ":" in address else socket.AF_INET, backlog=4096
        )
        threading.Thread(target=self.run, daemon=True).start()

    def run(self):
        while True:
            try:
                s, _ = self.listener.accept()
            except OSError:
                return  # closed
            self.served += 1
            threading.Thread(target=self.one, args=(s,), daemon=True).start()

    def one(self, s):
        s.settimeout(WAIT_S)
        with s, contextlib.suppress(OSError):  # clients that reset are what some tests are about
            self.serve(s)

    def close(self):
        """Its port refuses from now on."""
        with contextlib.suppress(OSError):
            self.listener.shutdown(socket.SHUT_RDWR)  # wakes accept, which close alone does not
        self.listener.close()


class Registry:
    """Services and their endpoints, as `quoll sync` would write them."""

    def __init__(self, address):
        retry = KazooRetry(max_tries=-1, delay=0.01, backoff=1, max_jitter=0.01)
        self.address = address
        self.zk = KazooClient(address, timeout=WAIT_S, connection_retry=retry, command_retry=retry)
        self.zk.start(timeout=WAIT_S)
        self.put("shop", {})

    def put(self, path, value):
        path = f"/quoll/registry/default/{path}"
        self.zk.ensure_path(path)
        self.zk.set(path, json.dumps({"schema": 1, **value}).encode())

    def service(self, name, port=80, **fields):
        self.put(f"shop/{name}", {"ports": [{"name": "tcp", "port": port}], **fields})

    def serve(self, name, port, *endpoints, piece="a"):
        """The Service has these endpoints from now on: addresses, or objects with more than that."""
        at = [{"address": e} if isinstance(e, str) else e for e in endpoints]
        self.put(
            f"shop/{name}/{piece}", {"addressType": "IPv4", "ports": [{"name": "tcp", "port": port}], "endpoints": at}
        )

    def remove(self, name):
        self.zk.delete(f"/quoll/registry/default/shop/{name}", recursive=True)

    def close(self):
        self.zk.stop()
        self.zk.close()


class Proxy(QuollProcess):
    """`quoll proxy` with these maps. Those of port 0 have the numbers in self.ports once it is started."""

    def __init__(self, build_dir, zk, *maps, args=(), prefix=()):
        super().__init__(build_dir, "proxy", "--zk", zk, *[a for m in maps for a in ("--map", m)], *args)
        self.args = [*prefix, *self.args]

    def maps(self):
        return json.loads(self.http("/proxy")[1])["maps"]

    @property
    def port(self):
        return self.port_of(0)

    def port_of(self, i):
        return int(self.maps()[i]["listening"][0].rsplit(":", 1)[1])

    def endpoints(self, i=0):
        """By address."""
        return {e["address"]: e for e in self.maps()[i]["endpoints"]}

    def knows(self, *addresses, i=0):
        """Once connections go to these endpoints and no others."""
        eventually(
            lambda: sorted(a for a, e in self.endpoints(i).items() if e["state"] == "used") == sorted(addresses),
            what=lambda: f"{addresses} in use; there are {self.endpoints(i)}",
        )

    def ticks(self):
        """Processor time, in seconds."""
        fields = pathlib.Path(f"/proc/{self.process.pid}/stat").read_text().rsplit(")", 1)[1].split()
        return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")

    def memory(self):
        """Bytes of its own."""
        text = pathlib.Path(f"/proc/{self.process.pid}/smaps_rollup").read_text()
        return (
            sum(int(line.split()[1]) for line in text.splitlines() if line.startswith(("Private_Dirty", "Swap:")))
            * 1024
        )


def connect(port, host="127.0.0.1"):
    return socket.create_connection((host, port), WAIT_S)


def ask(port, host="127.0.0.1"):
    with connect(port, host) as s:
        return read_all(s).decode()
