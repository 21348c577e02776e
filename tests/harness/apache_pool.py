"""An Apache server that the test files of one pytest process use in turn, since starting a JVM takes seconds."""
import contextlib

import pytest

from harness import clients
from harness.apache import ApacheServer
from harness.reconfens import SUPER, SUPER_DIGEST
from harness.skipping import need_apache


def emptied(server):
    """Deletes the znodes of a test file. False if the file left more: a stopped server, a client or a quota."""
    if not server.process or server.mode() != "standalone" or "sid=" in server.four_letter("cons"):
        return False
    zk = clients.connect(server.address, auth_data=[("digest", SUPER)])
    try:
        root = zk.exists("/")
        if root.version or root.aversion > 0 or zk.get_children("/zookeeper/quota"):
            return False
        for name in set(zk.get_children("/")) - {"zookeeper"}:
            zk.delete(f"/{name}", recursive=True)
        return True
    finally:
        clients.close(zk)


class ApachePool:
    """Keeps one idle server with the default settings."""

    def __init__(self):
        self.idle = None

    @contextlib.contextmanager
    def server(self):
        server, self.idle = self.idle, None
        server = server or ApacheServer(system={"DigestAuthenticationProvider.superDigest": SUPER_DIGEST})
        with contextlib.ExitStack() as stack:
            yield stack.enter_context(server)
            if not self.idle and emptied(server):
                self.idle = server
                stack.pop_all()

    def close(self):
        if self.idle:
            self.idle.close()


@pytest.fixture(scope="session")
def apache_pool():
    need_apache()
    with contextlib.closing(ApachePool()) as pool:
        yield pool
