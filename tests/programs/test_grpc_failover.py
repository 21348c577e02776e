"""Current gRPC libraries with stale instances of `quoll xds`."""
import pytest

import grpc_libraries
from harness.grpc_failover import Failover


@pytest.fixture(params=(grpc_libraries.current_grpcio, grpc_libraries.node), ids=lambda library: library.__name__)
def library(request):
    return request.param()


class TestEachLibrary(Failover):
    pass
