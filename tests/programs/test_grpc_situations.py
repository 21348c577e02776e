"""Slow or unusual situations of `quoll xds` with each gRPC library. Most come from bug reports about other servers."""
import contextlib
import socket
import time

import pytest

import grpc_libraries
from harness.grpc_peers import Service, Xds, open_registry
from harness.grpc_scenarios import A, B, C, D, Fixtures
from harness.quollproc import QuollProcess, quoll
from harness.quollsrv import QuollServer
from harness.skipping import skip_loudly
from harness.zkserver import eventually, free_port

RESOURCE_TIMEOUT_S = 15  # after which a client concludes that a resource without a response does not exist


def outlast_the_resource_timeout(check):
    end = time.monotonic() + RESOURCE_TIMEOUT_S + 2
    while time.monotonic() < end:
        check()
        time.sleep(0.1)


@pytest.fixture(scope="class", params=grpc_libraries.ALL, ids=lambda library: library.__name__)
def library(request):
    return request.param()


class TestLongWaits(Fixtures):
    """All libraries wait at the same time."""

    @pytest.fixture
    def dial_all(self):
        with contextlib.ExitStack() as stack:
            yield lambda xds, target: [stack.enter_context(library().client(xds.bootstrap())).dial(target)
                                       for library in grpc_libraries.ALL]

    def test_a_service_that_is_created_after_the_resource_timeout_is_found(self, dial_all, xds, service):
        channels = dial_all(xds, service.target)
        outlast_the_resource_timeout(lambda: [channel.fails() for channel in channels])
        service.create(A)
        for channel in channels:
            channel.reaches(A)

    def test_a_registry_that_is_synced_after_the_resource_timeout_is_served(self, build_dir, dial_all, backends):
        with QuollServer(build_dir) as server, open_registry(server.address) as registry:
            leader = registry.zk.create("/quoll/registry/default/.leader", b'{"epoch":1,"state":"incomplete"}')
            service = Service(registry, backends)
            with contextlib.closing(Xds(build_dir, server.address)) as xds:
                channels = dial_all(xds.start(ready=False), service.target)
                outlast_the_resource_timeout(lambda: [channel.call(seconds=1) for channel in channels])
                service.create(A)
                registry.zk.set(leader, b'{"epoch":1,"state":"complete"}')
                for channel in channels:
                    channel.reaches(A)

    def test_no_call_fails_while_a_restarted_server_cannot_reach_zookeeper(self, build_dir, dial_all, backends):
        """The new process sends no endpoints for longer than the timeout. See github.com/grpc/grpc/issues/29583."""
        with QuollServer(build_dir) as server, open_registry(server.address) as registry, \
                Xds(build_dir, server.address) as xds, contextlib.ExitStack() as loads:
            service = Service(registry, backends).create(A)
            channels = dial_all(xds, service.target)
            for channel in channels:
                channel.reaches(A)
                loads.enter_context(channel.no_call_fails())
            server.stop()
            xds.end()
            xds.start(ready=False)
            outlast_the_resource_timeout(lambda: None)
            server.start()
            service.serve(B)
            for channel in channels:
                channel.reaches(B)
            loads.close()


class TestEachLibrary(Fixtures):
    def test_one_process_can_dial_200_services(self, registry, backends, library, xds):
        """See github.com/grpc/grpc-go/issues/4703 and 5790, and github.com/grpc/grpc-java/pull/12885."""
        services = [Service(registry, backends).create(A) for _ in range(200)]
        backends.released.set()
        with library.client(xds.bootstrap()) as client:
            channels = [client.dial(service.target) for service in services]
            for channel in channels:
                channel.hold(1)
            assert [tally for channel in channels if (tally := channel.finish()) != {A: 1}] == []

    def test_a_channel_works_after_its_idle_timeout(self, registry, backends, library, client, service, channel):
        """Another channel keeps the stream open. See github.com/envoyproxy/go-control-plane/issues/608."""
        service.create(D)
        channel.reaches(D)
        rare = Service(registry, backends).create(A)
        with client.dial(rare.target, {"grpc.client_idle_timeout_ms": 1000}) as idling:
            idling.reaches(A)
            eventually(idling.is_idle, what="an idle channel")
            assert idling.call() == {A: 1}
            rare.serve(B)
            idling.reaches(B)

    def test_a_service_recovers_from_zero_replicas(self, service, channel):
        """See github.com/istio/istio/issues/14101 and 14336."""
        service.create(A, B)
        channel.reaches(A, B)
        service.serve()
        channel.fails()
        service.serve(C)
        channel.reaches(C)

    def test_the_only_backend_can_restart_at_its_address(self, backends, service, channel):
        """See github.com/grpc/grpc-go/issues/5594."""
        service.create(A)
        channel.reaches(A)
        backends.stop(A)
        channel.fails()
        backends.start(A)
        channel.reaches(A)

    def test_the_name_of_a_pod_follows_it_to_a_new_address(self, client, service):
        """See github.com/istio/istio/issues/49391."""
        other = {"address": D, "hostname": "db-1"}
        service.create({"address": A, "hostname": "db-0"}, other)
        with client.dial(f"db-0.default.{service.target}") as channel:
            channel.reaches(A)
            service.serve(other)
            channel.fails()
            service.serve({"address": B, "hostname": "db-0"}, other)
            channel.reaches(B)

    def test_a_port_needs_no_name(self, backends, service, channel):
        """See github.com/wongnai/xds/issues/3 and 14."""
        service.create(ports=[{"port": 80, "targetPort": backends.port}])
        service.serve(A, ports=[{"port": backends.port}])
        channel.reaches(A)

    def test_an_address_in_several_slices_and_clusters_is_accepted(self, registry, backends, service, channel):
        """Clients reject an update that repeats an address. See github.com/grpc/grpc-go/issues/5710."""
        service.create({"address": A, "pod": "old"}, B)
        service.serve({"address": A, "pod": "new"}, B, slice_name="b")
        Service(registry, backends, service.name, "west").create(A, C)
        channel.reaches(A, B)
        assert channel.call(20) == {A: 10, B: 10}
        service.serve(D, slice_name="c")
        channel.reaches(A, B, D)

    def test_an_external_name_is_resolved_by_the_server(self, backends, client, service):
        """Clients reject a host name as an address. See github.com/hashicorp/consul/pull/23543."""
        backends.start("127.0.0.1")
        service.create(type="ExternalName", externalName="localhost", ports=[])
        with client.dial(f"{service.name}.shop:{backends.port}") as channel:
            channel.reaches("127.0.0.1")

    def test_the_server_and_the_backends_can_use_ipv6(self, build_dir, library, registry, backends, service):
        """See github.com/projectcontour/contour/issues/911."""
        try:
            socket.create_server(("::1", 0), family=socket.AF_INET6).close()
        except OSError:
            skip_loudly("loopback has no IPv6 address")
        backends.start("::1")
        service.create().serve("::1", addressType="IPv6")
        listen = "--xds-listen", f"[::1]:{free_port()}"
        env = {"GRPC_XDS_BOOTSTRAP_CONFIG": quoll(build_dir, "xds", "bootstrap", *listen).stdout}
        with QuollProcess(build_dir, "xds", "--zk", registry.address, *listen), library.client(env) as client:
            client.dial(service.target).reaches("::1")

    def test_a_client_can_start_before_the_server(self, build_dir, library, registry, service):
        """See github.com/grpc/grpc-go/issues/5131."""
        service.create(A)
        with contextlib.closing(Xds(build_dir, registry.address)) as xds, library.client(xds.bootstrap()) as client:
            channel = client.dial(service.target)
            assert A not in channel.call(seconds=1)
            xds.start()
            channel.reaches(A)
