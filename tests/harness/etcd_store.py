"""One etcd store under test: its adapters and clients, which are closed together, and a load of writes."""
from __future__ import annotations

import contextlib
import itertools
import pathlib
import signal
import threading
from collections.abc import Iterator
from typing import Any

import grpc
import pytest

from harness import clients
from harness.etcd import IDENTITY, Adapter, EtcdClient, pb
from harness.quollsrv import QuollServer
from harness.zkserver import eventually

numbers = itertools.count()


def etcd_server(build_dir: pathlib.Path, datadir: pathlib.Path | None = None) -> QuollServer:
    """A server that grants short and long sessions, and takes Kubernetes' largest objects; not started."""
    keys = ("tickTime=200", "maxSessionTimeout=60000", "jute.maxbuffer=2097152", "preAllocSize=1024")
    return QuollServer(build_dir, datadir, args=["--http-listen", "off", *(f"--set={key}" for key in keys)])


class Store:
    """Its root is new on the server. Sessions are long, so that a busy machine ends no term."""

    def __init__(self, build_dir: pathlib.Path, zk: str) -> None:
        self.build_dir, self.zk = build_dir, zk
        self.root = f"/quoll/etcd{next(numbers)}"
        self.adapters: list[Adapter] = []
        self.clients: list[EtcdClient] = []
        self.admin: Any = None

    def adapter(self, *args: object, zk: str | None = None, ready: bool = True, **options: Any) -> Adapter:
        adapter = Adapter(self.build_dir, zk or self.zk, "--etcd-root", self.root, "--session-timeout", "40s",
                          *args, **options)
        self.adapters.append(adapter)
        adapter.start(ready)
        return adapter

    def client(self, *adapters: Adapter, **options: Any) -> EtcdClient:
        self.clients.append(EtcdClient(*(a.address for a in adapters), **options))
        return self.clients[-1]

    def znodes(self) -> Any:
        """A ZooKeeper client with the adapters' identity."""
        self.admin = self.admin or clients.connect(self.zk, auth_data=[("digest", IDENTITY)])
        return self.admin

    def crash(self, adapter: Adapter) -> None:
        """Kills it, and deletes its lock nodes as the expiry of its session would."""
        adapter.end(signal.SIGKILL)
        for name in self.znodes().get_children(f"{self.root}/lock"):
            if self.znodes().get(f"{self.root}/lock/{name}")[0] == adapter.address.encode():
                self.znodes().delete(f"{self.root}/lock/{name}")

    def __enter__(self) -> Store:
        return self

    def __exit__(self, *exc: object) -> None:
        """Every adapter that still runs must stop cleanly; in a sanitizer build that includes its leak check."""
        for client in self.clients:
            client.close()
        with contextlib.ExitStack() as stack:
            for adapter in self.adapters:
                stack.callback(adapter.close)
                stack.callback(lambda a=adapter: print(f"---- adapter {a.address}\n{a.log_tail(60)}"))
            for adapter in self.adapters:
                if adapter.process:
                    assert adapter.process.poll() is None, "an adapter has exited"
                    adapter.resume()
                    assert adapter.end() == 0


@contextlib.contextmanager
def fails_with(code: Any, text: str) -> Iterator[None]:
    with pytest.raises(grpc.RpcError) as caught:
        yield
    assert caught.value.code() == code and text in caught.value.details(), caught.value


def compacted_revision(watch: Any) -> int:
    """The watch must be canceled as compacted, before it delivers any event."""
    response = watch.next()
    assert response.canceled and response.compact_revision > 0 and not response.events, response
    return int(response.compact_revision)


class Writers:
    """Threads that update one key each as kube-apiserver does: a Txn on mod_revision, which is never repeated."""

    def __init__(self, client: EtcdClient, prefix: bytes, count: int = 4) -> None:
        self.client = client
        self.acknowledged: list[tuple[int, bytes, bytes]] = []  # revision, key, value
        self.errors: list[Any] = []
        self.stopping = threading.Event()
        self.threads = [threading.Thread(target=self.run, args=(prefix + b"%d" % i,), daemon=True)
                        for i in range(count)]
        for thread in self.threads:
            thread.start()

    def run(self, key: bytes) -> None:
        revision = 0
        for n in itertools.count():
            if self.stopping.wait(0.002):  # limits the CPU time of a test that waits for something else
                return
            value = b"%d" % n
            unchanged = pb.Compare(key=key, target=pb.Compare.MOD, mod_revision=revision)
            try:
                done = self.client.call("Txn", compare=[unchanged],
                                        success=[pb.RequestOp(put=pb.PutRequest(key=key, value=value))],
                                        failure=[pb.RequestOp(range=pb.RangeRequest(key=key))])
            except grpc.RpcError as e:
                self.errors.append(e)
                continue
            if done.succeeded:
                revision = done.header.revision
                self.acknowledged.append((revision, key, value))
            else:  # a write without an answer had succeeded
                self.errors.append(done)
                revision = done.responses[0].range.kvs[0].mod_revision

    def progress(self, count: int = 40) -> None:
        goal = len(self.acknowledged) + count
        eventually(lambda: len(self.acknowledged) >= goal, what=lambda: f"more writes; errors: {self.errors[-3:]}")

    def finish(self) -> list[tuple[int, bytes, bytes]]:
        """The acknowledged writes, by revision."""
        self.stopping.set()
        for thread in self.threads:
            thread.join()
        return sorted(self.acknowledged)

    def __enter__(self) -> Writers:
        return self

    def __exit__(self, *exc: object) -> None:
        self.stopping.set()
