"""Debian's grpcio with stale instances of `quoll xds`. tests/programs runs the same with other libraries."""
import sys

import pytest

from harness.grpc_failover import Failover
from harness.grpc_peers import DRIVERS, Library


@pytest.fixture(scope="module")
def library():
    return Library("Debian's grpcio", [sys.executable, DRIVERS / "grpc_client.py"])


class TestDebianGrpcio(Failover):
    pass
