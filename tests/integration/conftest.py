"""Fixtures of every integration test.

Servers are started by the tests, on free ports of loopback, with their data in temporary directories.
"""
import pytest

from harness import clients
from harness.quollsrv import QuollServer


@pytest.fixture(scope="session")
def client_driver(build_dir):
    """The program that speaks to libquoll for the tests (client_driver.c)."""
    path = build_dir / "tests" / "drivers" / "client_driver"
    if not path.exists():
        pytest.fail(f"{path} is not built")
    return path


@pytest.fixture(scope="module")
def server(build_dir):
    """Ours. A test file that needs another one has its own fixture of this name; for one of each kind, see either.py."""
    with QuollServer(build_dir) as s:
        yield s


@pytest.fixture
def zk(server):
    """A client of `server`."""
    client = clients.connect(server.address)
    yield client
    clients.close(client)


@pytest.fixture(autouse=True)
def no_client_left():
    """What a failed test leaves behind would knock at dead ports for as long as the others run."""
    yield
    clients.close_left()
