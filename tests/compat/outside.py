"""A registry with addresses for clients outside the cluster: node ports, host ports, balancers and annotations."""
from compat import cmdline, data
from harness import manifests
from harness.exposed import node, pod, service
from harness.quollproc import QuollProcess, dig
from harness.zkserver import eventually, free_port

NODES = node("a", "192.0.2.1", "203.0.113.1") + node("b", "192.0.2.2") + node("c", "192.0.2.3", ready=False)
SERVICES = {
    "nodes": service("nodes", "abc", 30080),
    "balanced": service("balanced", "a", 30081, [{"ip": "198.51.100.1"}]),
    "nat": service("nat", "a", address="198.51.100.3,http=8443"),
    "host": service("host", "ab", clusterIP="None") + pod("host-0", 81) + pod("host-1", hostNetwork=True),
    "inside": service("inside", "a"),
}


def write_registry(build, folder, directory, nodes, services, flag):
    (folder / directory).mkdir()
    source = manifests.write(folder / f"{directory}.json", nodes, *services.values())
    server = data.standalone(build, folder, directory)
    server.args += data.SMALL_FILES
    with server:
        with QuollProcess(build, "sync", "--zk", server.address, "--manifests", source, flag) as sync:
            eventually(lambda: all(cmdline.run(build, "resolve", f"{name}.shop", "--zk", server.address).returncode == 0
                                   for name in services), what="all Services in the registry")
            sync.end()
        server.stop()


def observe_registry(build, folder, directory, services):
    """No sync runs, so the readers see the release's registry."""
    with data.standalone(build, folder, directory) as server:
        lines = [f"resolve {name}.shop --outside -o plain" for name in services] + ["services --unexposed -o json"]
        found = {"znodes": data.znodes(server), "output": {line: data.answer(build, server, line, folder)
                                                           for line in lines}}
        port = free_port()
        with QuollProcess(build, "dns", "--zk", server.address, "--dns-listen", f"127.0.0.1:{port}", "--outside"):
            return {**found, "dns": {name: dig(port, f"{name}.shop.svc.cluster.local") for name in services}}


def write(build, folder):
    write_registry(build, folder, "outside", NODES, SERVICES, "--pods")


def observe(build, folder):
    return observe_registry(build, folder, "outside", SERVICES)
