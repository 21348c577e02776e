"""A server starts on logs that it can only read, such as those of a run as root."""
import pytest

from harness import machine
from harness.clients import close, connect
from harness.quollsrv import QuollServer


class Unprivileged(QuollServer):

    def command(self):
        words, env = super().command()
        return [*machine.obeying_permissions(), *words], env


@pytest.mark.parametrize("end", ["stop", "kill9", "torn"])
def test_start_on_read_only_files(build_dir, end):
    with Unprivileged(build_dir, args=["--set", "preAllocSize=64"]) as server:
        files = server.datadir / "data/version-2"
        for name in ("a", "b"):
            zk = connect(server.address)
            zk.create(f"/{name}")
            close(zk)
            (server.kill9 if end == "kill9" else server.stop)()
            if end == "torn":
                with max(files.glob("log.*")).open("ab") as log:
                    log.write(b"\0\0\0\0\1\2\3")
            for file in files.iterdir():
                file.chmod(0o444)
            server.start()
        zk = connect(server.address)
        assert sorted(zk.get_children("/")) == ["a", "b", "zookeeper"]
        close(zk)
