"""A registry that marks addresses to avoid: `nodeExcluded`, `nodeInternal` and `quoll.dev/address-invalid`."""
from compat import outside
from harness.exposed import node, service

NODES = node("a", "192.0.2.1", "203.0.113.1") + node("b", "192.0.2.2") + node("c", "192.0.2.3", "203.0.113.3")
NODES[-1]["metadata"]["labels"] = {"node.kubernetes.io/exclude-from-external-load-balancers": ""}
SERVICES = {
    "internal": service("internal", "ab", 30080),
    "excluded": service("excluded", "ac", 30081),
    "typo": service("typo", "a", address="nodeport"),
}


def write(build, folder):
    outside.write_registry(build, folder, "avoided", NODES, SERVICES, "--node-address=external")


def observe(build, folder):
    return outside.observe_registry(build, folder, "avoided", SERVICES)
