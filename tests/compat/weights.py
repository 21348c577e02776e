"""Registrations with weights, and what sync stores about them: `registration`, holds, default ports and aliases."""
import contextlib
import json
import pathlib
from typing import Any

from compat import data, registrations
from harness import clients
from harness.locking import QuollLock
from harness.proxying import Proxy
from harness.quollproc import QuollProcess, dig
from harness.quollsrv import QuollServer
from harness.zkserver import eventually, free_port

SERVICES = f"{registrations.CLUSTER}/zookeeper"
WEIGHTS = {"192.0.2.1": 300, "192.0.2.2": 10, "192.0.2.3": 0}
NAMES = "web", "held", "secure", "orderservice"
READS = ["services -o json", *(f"resolve {name}.zookeeper -o json" for name in NAMES)]


def write(build: pathlib.Path, folder: pathlib.Path) -> None:
    """The server is killed, so the registrations remain."""
    def register(path: str, **instance: object) -> None:
        zk.create(f"/services/{path}", json.dumps(instance).encode(), makepath=True, ephemeral=True)

    def await_annotation(name: str, key: str) -> None:
        eventually(lambda: key.encode() in zk.get(f"{SERVICES}/{name}")[0], what=key)

    (folder / "weights").mkdir()
    server = data.standalone(build, folder, "weights")
    server.args += data.SMALL_FILES + data.LONG_SESSIONS
    with server, contextlib.ExitStack() as stack:
        zk = clients.connect(server.address)
        stack.callback(clients.close, zk)
        for address, weight in WEIGHTS.items():
            member = QuollLock(build, server.address, "/services/web", "--id", f"weight-{weight}", "--address", address,
                               "--port", "8080", "--weight", str(weight), verb="member")
            assert stack.enter_context(contextlib.closing(member)).line()
        register("held/a", address="192.0.2.4", port=80, metadata={"weight": "7"})
        register("secure/a", address="127.0.0.2", sslPort=8443)
        register("OrderService/a", address="192.0.2.5", port=80, metadata={"zone": "east", "version": "1.2"})
        with registrations.sync(build, server) as sync:
            eventually(lambda: all(zk.exists(f"{SERVICES}/{name}") for name in NAMES), what=sync.log_tail)
            zk.set("/services/held/a", b"{")
            register("secure/b", address="127.0.0.3", port=8080, sslPort=8443)
            await_annotation("held", "quoll.dev/registered-held")
            await_annotation("secure", "quoll.dev/registered-port")
            await_annotation("orderservice", "quoll.dev/registered-alias")
            eventually(lambda: sync.metric("quoll_sync_in_step") == 1, what=sync.log_tail)
            sync.end()
        server.kill9()


def observe_readers(build: pathlib.Path, server: QuollServer, folder: pathlib.Path) -> dict[str, Any]:
    """A mapping without a port stays with `https`, the first port of its Service. Only one instance has `main`."""
    port, cluster = free_port(), "--cluster=zookeeper"
    with QuollProcess(build, "dns", cluster, "--zk", server.address, f"--dns-listen=127.0.0.1:{port}"), \
            Proxy(build, server.address, "0=secure.zookeeper", args=[cluster]) as proxy:
        proxy.knows("127.0.0.2", "127.0.0.3")
        return {"output": {line: data.answer(build, server, f"{line} {cluster}", folder) for line in READS},
                "dns": {kind: dig(port, "web.zookeeper.svc.cluster.local", kind) for kind in ("A", "SRV")}}


def observe_sync(build: pathlib.Path, server: QuollServer, folder: pathlib.Path, stored: dict[str, Any]) -> list[str]:
    """The znodes that a new sync rewrites. It finds the same weights, and takes over the hold and the default port."""
    with registrations.register(build, server, "pay", "192.0.2.6", 9000), registrations.sync(build, server) as sync:
        eventually(lambda: registrations.endpoints(build, server, folder, "pay"), what=sync.log_tail)
        eventually(lambda: sync.metric("quoll_sync_in_step") == 1, what=sync.log_tail)
        now = data.znodes(server)
    return sorted(path for path in stored if path.startswith(f"{SERVICES}/") and now.get(path) != stored[path])


def observe(build: pathlib.Path, folder: pathlib.Path) -> dict[str, Any]:
    with data.standalone(build, folder, "weights") as server:
        stored = data.znodes(server)
        return {"znodes": stored, **observe_readers(build, server, folder),
                "rewritten": observe_sync(build, server, folder, stored)}
