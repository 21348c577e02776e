"""An xDS client that sends exactly the requests that a test names. It does not use Quoll's .proto file."""
import queue
from typing import NamedTuple

import grpc

from harness.zkserver import WAIT_S

ADS = "/envoy.service.discovery.v3.AggregatedDiscoveryService/StreamAggregatedResources"
EDS = "/envoy.service.endpoint.v3.EndpointDiscoveryService/StreamEndpoints"
LISTENER = "type.googleapis.com/envoy.config.listener.v3.Listener"
CLUSTER = "type.googleapis.com/envoy.config.cluster.v3.Cluster"
ENDPOINTS = "type.googleapis.com/envoy.config.endpoint.v3.ClusterLoadAssignment"


def field(number, value):
    """A length-delimited field. An empty one is left out, as proto3 does."""
    value = value.encode() if isinstance(value, str) else value
    size, length = len(value), b""
    while size > 127:
        size, length = size >> 7, length + bytes([size & 127 | 128])
    return bytes([number << 3 | 2]) + length + bytes([size]) + value if value else b""


def request(kind, names=(), nonce="", error="", node="", zone="", version=""):
    return (field(2, field(1, node) + field(4, field(2, zone))) + b"".join(field(3, name) for name in names) +
            field(4, kind) + field(5, nonce) + field(6, field(2, error)) + field(1, version))


def varint(data, at):
    value = shift = 0
    while data[at] & 128:
        value, shift, at = value | (data[at] & 127) << shift, shift + 7, at + 1
    return value | data[at] << shift, at + 1


def values(data, number):
    """Every value of one field of a message that has only varints and length-delimited fields."""
    found, at = [], 0
    while at < len(data):
        tag, at = varint(data, at)
        value, at = varint(data, at)
        if tag & 7 == 2:
            value, at = data[at:at + value], at + value
        if tag >> 3 == number:
            found.append(value)
    return found


def value_at(data, *path):
    for number in path:
        data, = values(data, number)
    return data


class Response(NamedTuple):
    kind: str
    nonce: str
    resources: dict  # by name
    version: str

    @classmethod
    def decode(cls, message):
        resources = [value_at(packed, 2) for packed in values(message, 2)]
        return cls(value_at(message, 4).decode(), value_at(message, 5).decode(),
                   {value_at(resource, 1).decode(): resource for resource in resources},
                   value_at(message, 1).decode())

    def endpoints(self):
        """{name: [["10.0.0.1:80", ...] for each priority]}"""
        def addresses(locality):
            sockets = [value_at(endpoint, 1, 1, 1) for endpoint in values(locality, 2)]
            return [f"{value_at(s, 2).decode()}:{value_at(s, 3)}" for s in sockets]

        return {name: [addresses(locality) for locality in sorted(values(resource, 2), key=lambda it: values(it, 5))]
                for name, resource in self.resources.items()}


class XdsStream:
    """One stream on its own connection."""

    def __init__(self, port, method=ADS, credentials=None, zone="", version="", wait=False, authority=None):
        target, options = f"127.0.0.1:{port}", [("grpc.use_local_subchannel_pool", 1), ("grpc.enable_http_proxy", 0)]
        if authority:
            options.append(("grpc.default_authority", authority))
        self.channel = (grpc.secure_channel(target, credentials, options) if credentials else
                        grpc.insecure_channel(target, options))
        self.requests = queue.Queue()
        self.call = self.channel.stream_stream(method)(iter(self.requests.get, None), timeout=2 * WAIT_S,
                                                       wait_for_ready=wait)
        self.first = {"node": "test-node", "zone": zone, "version": version}
        self.names, self.nonces = {}, {}

    def send(self, kind, names=None, error=""):
        """Subscribes to these names, or to the same ones as before, and answers the last response of that type."""
        if names is not None:
            self.names[kind] = names
        self.requests.put(request(kind, self.names[kind], self.nonces.get(kind, ""), error, **self.first))
        self.first = {}

    def read(self):
        """The next response. Raises grpc.RpcError, or StopIteration at a regular end of the stream."""
        response = Response.decode(next(self.call))
        self.nonces[response.kind] = response.nonce
        return response

    def accept(self, kind=ENDPOINTS):
        """Reads and acknowledges the next response, which must have this type."""
        response = self.read()
        assert response.kind == kind
        self.send(kind)
        return response

    def follow(self, *names):
        """Subscribes to endpoints, and returns those of the first response."""
        self.send(ENDPOINTS, names)
        return self.accept().endpoints()

    def __enter__(self):
        return self

    def __exit__(self, *exc):
        self.requests.put(None)
        self.channel.close()
