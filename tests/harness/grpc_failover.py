"""What every gRPC library must do when instances of `quoll xds` lose ZooKeeper. A subclass needs `library`."""
import contextlib
import json
import types

import pytest

from harness.gate import Gate
from harness.grpc_peers import Backends, Service, Xds, open_registry
from harness.grpc_scenarios import A, B, C
from harness.quollsrv import QuollServer
from harness.zkserver import eventually


def behind_one_name(*instances):
    """The client gets the addresses in this order, as from a DNS name."""
    (variable, text), = instances[0].bootstrap().items()
    file = json.loads(text)
    file["xds_servers"][0]["server_uri"] = "ipv4:" + ",".join(f"127.0.0.1:{xds.port}" for xds in instances)
    return {variable: json.dumps(file)}


def cut(gate):
    gate.shut()
    gate.drop()


class Failover:
    @pytest.fixture
    def scene(self, build_dir, library):
        """`first` is not started, and reaches ZooKeeper through `gate`. `second` runs."""
        with contextlib.ExitStack() as stack:
            def own(thing):
                return stack.enter_context(contextlib.closing(thing))

            def client(*instances):
                return stack.enter_context(library.client(behind_one_name(*instances)))

            server = stack.enter_context(QuollServer(build_dir))
            registry = stack.enter_context(open_registry(server.address))
            backends, gate = own(Backends()), own(Gate(server.port))
            backends.start(A, B, C)
            yield types.SimpleNamespace(
                server=server, backends=backends, gate=gate, client=client,
                service=Service(registry, backends).create(A), other=Service(registry, backends).create(C),
                first=own(Xds(build_dir, gate.address)), second=stack.enter_context(Xds(build_dir, server.address)))

    @pytest.mark.parametrize("fault", (cut, Gate.shut), ids=("closed", "silent"))
    def test_no_call_fails_through_a_restart_beside_a_stale_instance(self, scene, fault):
        channel = scene.client(scene.first, scene.second).dial(scene.service.target)
        channel.reaches(A)
        scene.first.start()
        with channel.no_call_fails():
            fault(scene.gate)
            scene.service.serve(B)
            channel.reaches(B)
            scene.backends.stop(A)
            scene.second.end()
            eventually(lambda: scene.first.metric("quoll_xds_names") == 1, what="the client at the stale instance")
            scene.second.start()
            scene.service.serve(C)
            channel.reaches(C)

    def test_a_client_leaves_an_instance_that_is_cut_off(self, scene):
        scene.second.end()
        channel = scene.client(scene.first.start(), scene.second).dial(scene.service.target)
        channel.reaches(A)
        scene.second.start()
        with channel.no_call_fails():
            cut(scene.gate)
            scene.service.serve(B)
            channel.reaches(B)

    def test_a_new_client_passes_an_instance_that_has_not_read_the_registry(self, scene):
        cut(scene.gate)
        scene.first.start(ready=False)
        eventually(lambda: scene.first.http("/readyz")[0] == 503)
        assert scene.client(scene.first, scene.second).dial(scene.service.target).call() == {A: 1}

    @pytest.mark.parametrize("count", (1, 2))
    def test_old_and_new_clients_are_served_while_every_instance_is_cut_off(self, scene, count):
        instances = [scene.first.start(), scene.second][:count]
        client = scene.client(*instances)

        def total(name):
            return sum(xds.total(f"quoll_xds_{name}") for xds in instances)

        with client.dial(scene.service.target) as channel:
            channel.reaches(A)
            with channel.no_call_fails():
                scene.server.stop()
                eventually(lambda: total("dismissals_total") > 0 and total("responses_total") >= 6, what="a return")
                assert scene.client(*instances).dial(scene.service.target).call() == {A: 1}
        assert client.dial(scene.other.target).call() == {C: 1}
