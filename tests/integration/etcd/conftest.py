"""Fixtures of the tests of `quoll etcd`."""
import pytest

from harness.etcd_store import Store, etcd_server


@pytest.fixture(scope="module")
def server(build_dir):
    with etcd_server(build_dir) as s:
        yield s


@pytest.fixture
def store(build_dir, server):
    with Store(build_dir, server.address) as s:
        yield s
