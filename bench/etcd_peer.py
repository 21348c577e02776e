"""Members of a real etcd on loopback with default timeouts, for bench/ensemble and bench/etcd."""
import base64
import contextlib
import http.client
import json
import pathlib
import subprocess
from typing import Any, Callable, Iterator, Sequence


class EtcdMember:
    process: "subprocess.Popen[bytes]"

    def __init__(self, command: list[str], port: int, log_path: pathlib.Path) -> None:
        self.command, self.port, self.log_path = command, port, log_path

    def start(self) -> None:
        with open(self.log_path, "ab") as log:
            self.process = subprocess.Popen(self.command, stdout=log, stderr=log)

    def kill(self) -> None:
        self.process.kill()
        self.process.wait()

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
def etcd_cluster(directory: pathlib.Path, free_port: Callable[[], int], size: int = 3,
                 flags: Sequence[str] = ()) -> Iterator[list[EtcdMember]]:
    """The members are started, and may not have a leader yet."""
    peers = {f"etcd-{i + 1}": f"http://127.0.0.1:{free_port()}" for i in range(size)}
    members = []
    with contextlib.ExitStack() as stack:
        for name, peer in peers.items():
            port = free_port()
            url = f"http://127.0.0.1:{port}"
            command = ["etcd", "--name", name, "--data-dir", str(directory / name),
                       "--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer,
                       "--listen-client-urls", url, "--advertise-client-urls", url,
                       "--initial-cluster", ",".join(f"{n}={p}" for n, p in peers.items()), *flags]
            members.append(EtcdMember(command, port, directory / f"{name}.log"))
            members[-1].start()
            stack.callback(members[-1].kill)
        yield members
