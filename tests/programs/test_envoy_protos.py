"""Every kind of response of `quoll xds` is valid by Envoy's .proto files. No Envoy takes part."""
import types

import pytest

from envoy_protos import EnvoyProtos
from harness.grpc_peers import RETRY_POLICY, ZONE, Service, Xds, open_registry, service_config
from harness.grpc_scenarios import hinted
from harness.quollsrv import QuollServer
from harness.rawxds import ADS, CLUSTER, EDS, ENDPOINTS, LISTENER, XdsStream

DISCOVERY = "envoy.service.discovery.v3"
NAMES = ["web.shop:80", "six.shop", "unknown.shop:grpc"]


@pytest.fixture(scope="module")
def protos(tmp_path_factory):
    return EnvoyProtos(tmp_path_factory.mktemp("protos"))


@pytest.fixture(scope="module")
def xds(build_dir):
    backends = types.SimpleNamespace(port=65535)
    with QuollServer(build_dir) as server, open_registry(server.address) as registry:
        Service(registry, backends, "web").create(hinted("192.0.2.1", ZONE), hinted("192.0.2.2", "there"))
        Service(registry, backends, "web", "west").create("192.0.2.3", "192.0.2.4")
        config = service_config({"name": [{"service": "a.B", "method": "C"}], "timeout": "1.5s",
                                 "retryPolicy": RETRY_POLICY})
        Service(registry, backends, "six").create(annotations=config).serve("2001:db8::1", addressType="IPv6")
        with Xds(build_dir, server.address, "--cluster", "default,west") as xds:
            yield xds


def first_response(protos, xds, type_url, names, method=ADS):
    """The request is encoded from Envoy's files too."""
    request = protos.decode(f"{DISCOVERY}.DiscoveryRequest", b"")
    request.type_url, request.node.id, request.node.locality.zone = type_url, "envoy", ZONE
    request.node.user_agent_build_version.version.major_number = 1
    request.node.metadata.fields["key"].string_value = "value"
    request.node.extensions.add(name="envoy.filters.http.router", category="envoy.filters.http")
    request.resource_names.extend(names)
    with XdsStream(xds.port, method) as stream:
        stream.requests.put(request.SerializeToString())
        return protos.decode(f"{DISCOVERY}.DiscoveryResponse", next(stream.call))


@pytest.mark.parametrize("type_url, names, method", [
    (LISTENER, NAMES, ADS), (CLUSTER, NAMES, ADS), (LISTENER, [], ADS), (CLUSTER, [], ADS),
    *((ENDPOINTS, [name], method) for name in NAMES for method in (ADS, EDS))])
def test_a_response_has_no_unknown_field_and_breaks_no_rule(protos, xds, type_url, names, method):
    response = first_response(protos, xds, type_url, names, method)
    assert list(protos.findings(response)) == []
    assert response.type_url == type_url and response.version_info and response.nonce
    assert [packed.type_url for packed in response.resources] == [type_url] * len(names)


def test_endpoints_have_the_intended_meaning(protos, xds):
    assignment = protos.unpack(first_response(protos, xds, ENDPOINTS, ["web.shop:80"]).resources[0])
    sockets = {group.priority: [it.endpoint.address.socket_address for it in group.lb_endpoints]
               for group in assignment.endpoints}
    assert assignment.cluster_name == "web.shop:80"
    assert {priority: [f"{s.address}:{s.port_value}" for s in group] for priority, group in sockets.items()} == {
        0: ["192.0.2.1:65535"], 1: ["192.0.2.2:65535"], 2: ["192.0.2.3:65535", "192.0.2.4:65535"]}


def test_the_check_finds_faults_inside_an_any(protos, xds):
    response = first_response(protos, xds, ENDPOINTS, ["web.shop:80"])
    assignment = protos.unpack(response.resources[0])
    assignment.cluster_name = ""
    assignment.endpoints[0].load_balancing_weight.value = 0
    assignment.endpoints[1].lb_endpoints[0].endpoint.address.socket_address.port_value = 65536
    assignment.endpoints[2].lb_endpoints[0].endpoint.address.socket_address.ClearField("port_value")
    response.resources[0].value = assignment.SerializeToString() + b"\x78\x01"
    assert sorted(finding.rsplit(".", 1)[1] for finding in protos.findings(response)) == [
        "ClusterLoadAssignment: unknown field 15", "cluster_name: min_len", "load_balancing_weight: gte",
        "port_specifier: required", "port_value: lte"]
