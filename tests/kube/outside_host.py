"""A host outside the cluster, which has routes only to single addresses."""
import contextlib
import os
import types
from collections.abc import Iterable, Iterator

from harness import netlab


@contextlib.contextmanager
def linked(address: str, node: str, routed: Iterable[str]) -> Iterator[netlab.Host]:
    """The host reaches the first node, and through it the addresses `routed`. Call it in the cluster's network."""
    with open("/proc/thread-self/ns/net") as home:
        host = netlab.Host(types.SimpleNamespace(home=home.fileno()), "outside")
        try:
            netlab.run("ip", "link", "add", "outside", "type", "veth", "peer", "name", "eth0", "netns", host.ns)
            for run, device, own, peer in (netlab.run, "outside", node, address), (host.run, "eth0", address, node):
                run("ip", "link", "set", device, "up")
                run("ip", "address", "add", own, "dev", device)
                run("ip", "route", "add", peer, "dev", device)
            for destination in routed:
                host.run("ip", "route", "add", destination, "via", node)
            yield host
        finally:
            os.close(host.fd)
            netlab.run("ip", "netns", "delete", host.ns)
