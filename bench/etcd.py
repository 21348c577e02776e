"""Three members of etcd on loopback with default timeouts, for bench/ensemble."""
import base64
import contextlib
import http.client
import json
import pathlib
import subprocess
from typing import Any, Callable, Iterator


class EtcdMember:
    def __init__(self, process: "subprocess.Popen[bytes]", port: int) -> None:
        self.process, self.port = process, port

    def call(self, path: str, request: dict[str, str], timeout_s: float) -> Any:
        """Raises OSError if the request fails."""
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", self.port, timeout=timeout_s)) as connection:
            connection.request("POST", path, json.dumps(request))
            response = connection.getresponse()
            if response.status != 200:
                raise OSError(f"etcd: {path}: status {response.status}")
            return json.load(response)

    def leads(self) -> bool:
        status = self.call("/v3/maintenance/status", {}, 5)
        return bool(status.get("leader") == status["header"]["member_id"])

    def write(self, timeout_s: float) -> None:
        self.call("/v3/kv/put", {"key": base64.b64encode(b"probe").decode()}, timeout_s)


@contextlib.contextmanager
def etcd_trio(directory: pathlib.Path, free_port: Callable[[], int]) -> Iterator[list[EtcdMember]]:
    peers = {f"etcd-{i}": f"http://127.0.0.1:{free_port()}" for i in (1, 2, 3)}
    members = []
    with contextlib.ExitStack() as stack:
        for name, peer in peers.items():
            port = free_port()
            url = f"http://127.0.0.1:{port}"
            log = stack.enter_context(open(directory / f"{name}.log", "wb"))
            process = stack.enter_context(subprocess.Popen(
                ["etcd", "--name", name, "--data-dir", str(directory / name),
                 "--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer,
                 "--listen-client-urls", url, "--advertise-client-urls", url,
                 "--initial-cluster", ",".join(f"{n}={p}" for n, p in peers.items())], stdout=log, stderr=log))
            stack.callback(process.kill)
            members.append(EtcdMember(process, port))
        yield members
