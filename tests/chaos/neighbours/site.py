"""The network, the servers and the initial data of neighbours/run.py."""
import contextlib
import itertools
import os
import pathlib
import resource
import shutil
import ssl

import netns
from harness.apache import ApacheServer
from harness.pki import Pki
from harness.quollens import Ensemble, QuollMember
from harness.rawzk import RawClient
from harness.zkserver import eventually, free_port
from neighbours import wire
from neighbours.draw import HUGE_VALUE, MIB, NEEDS_SHARE
from neighbours.good import TICK_MS

NEAR, FAR = "10.78.0.1", "10.78.0.2"  # the ends of the congested link
SETTINGS = {"tickTime": TICK_MS, "initLimit": 100, "syncLimit": 50, "maxSessionTimeout": wire.LONG_SESSION_MS,
            "forceSync": "no", "preAllocSize": 1024, "clientPortAddress": "0.0.0.0", "clientPortListenBacklog": 1024,
            "znode.container.checkIntervalMs": 500}


class Site:
    """What all seeds share: a network namespace, a second one behind a link, and certificates."""

    def __init__(self, folder):
        if not shutil.which("tc"):
            raise netns.Unable("no tc (apt-get install iproute2)")
        netns.enter_own_world()
        resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
        netns.sh("ip", "link", "set", "lo", "mtu", 1500)
        # With larger buffers the kernel would hold what the server is meant to, and exhaust the host's TCP memory.
        pathlib.Path("/proc/sys/net/ipv4/tcp_wmem").write_text("4096 16384 262144")
        pathlib.Path("/proc/sys/net/ipv4/tcp_rmem").write_text("4096 131072 524288")
        pathlib.Path("/proc/sys/net/ipv4/tcp_no_metrics_save").write_text("1")
        self.far = netns.another_world()
        netns.sh("ip", "link", "add", "name", "near", "type", "veth", "peer", "name", "far", "netns", self.far)
        for prefix, device, address in ((), "near", NEAR), (("nsenter", f"--net={self.far}"), "far", FAR):
            netns.sh(*prefix, "ip", "address", "add", f"{address}/24", "dev", device)
            netns.sh(*prefix, "ip", "link", "set", device, "up")
        pki = Pki(folder, "ca")
        self.tls_settings = {"ssl.keyStore.location": pki.key("server")[0], "ssl.trustStore.location": pki.ca,
                             "ssl.clientAuth": "none"}
        self.tls = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        self.tls.check_hostname, self.tls.verify_mode = False, ssl.CERT_NONE  # saves the test's CPU time
        self.tls.set_ecdh_curve("prime256v1")  # the host's openssl.cnf may prefer a curve that is four times as slow

    @staticmethod
    def congest(mbit, queue):
        netns.sh("tc", "qdisc", "replace", "dev", "near", "root", "handle", "1:", "tbf", "rate", f"{mbit}mbit",
                 "burst", "256k", "limit", "1m")
        netns.sh("tc", "qdisc", "replace", "dev", "near", "parent", "1:1", "pfifo", "limit", queue)

    def route(self, draw, server, source):
        port = server.props["secureClientPort"] if draw.tls else server.port
        return wire.Route(NEAR if source == FAR else "127.0.0.1", port, self.tls if draw.tls else None, source)

    @contextlib.contextmanager
    def servers(self, draw, build_dir):
        """Not yet started. Without a build directory they are Apache ZooKeeper's."""
        settings = {**SETTINGS, **(self.tls_settings if draw.tls else {})}
        huge = any(sizes.get("size") == HUGE_VALUE for sizes in draw.applications.values())
        largest_request = (10 if huge else 1) * MIB - 1
        if build_dir:
            settings |= {"quoll.memoryInMb": draw.memory_mib, "quoll.netThreads": draw.threads,
                         "jute.maxbuffer": largest_request}
        elif draw.tls:
            settings["serverCnxnFactory"] = "org.apache.zookeeper.server.NettyServerCnxnFactory"
        # As many arenas as glibc allows on a host whose cores give that many threads. MALLOC_ARENA_MAX would also
        # keep the server from setting its own limit, which such a host does not.
        os.environ["MALLOC_ARENA_TEST"] = str(8 * (draw.threads + 1))
        if draw.role == "standalone":
            servers = [QuollMember(build_dir, 1, settings) if build_dir else ApacheServer(props=settings)]
        else:
            kinds = "qqQ" if draw.role == "observer" else "qqq"
            servers = Ensemble(build_dir, kinds if build_dir else kinds.replace("q", "a").replace("Q", "A"),
                               settings).servers
        with contextlib.ExitStack() as stack:
            for server in servers:
                stack.callback(server.close)
                if draw.tls:
                    server.props["secureClientPort"] = free_port()
                if not build_dir:
                    server.heap, server.env["JAVA_TOOL_OPTIONS"] = "2g", f"-Djute.maxbuffer={largest_request}"
            yield servers


def start(servers, role):
    """Returns the server that has the role."""
    for server in servers:
        server.start(wait=False)
    for server in servers:
        server.wait_ready()
    return eventually(lambda: next(server for server in servers if server.mode() == role), what=f"a {role}")


def metrics(server):
    return {key.removeprefix("zk_").removeprefix("quoll_"): value for key, value in server.mntr().items()}


def check_room(server, draw):
    """A crowd's invariant holds only if the crowd fits. Apache ZooKeeper reports no limit."""
    needs = sum(sizes.get("needs", 0) for sizes in draw.applications.values())
    if needs and (limit := int(metrics(server).get("client_memory_limit_bytes", 0))):
        assert needs <= NEEDS_SHARE * limit, f"the crowd needs {needs} bytes, and the limit for clients is {limit}"


def data_bytes(server):
    """The size of its data, and the limit. Apache ZooKeeper has only an estimate, and no limit."""
    figures = metrics(server)
    return (int(figures.get("tree_memory_bytes") or figures["approximate_data_size"]),
            int(figures.get("tree_memory_limit_bytes", 0)))


def fill(servers, draw, znodes):
    """Creates these znodes, and then others until the data has the drawn size."""
    server = servers[0]
    with contextlib.closing(RawClient(server.port, timeout_ms=wire.LONG_SESSION_MS)) as client:
        steps = []
        for path, size in {**znodes, "/data": 0}.items():
            steps.append(wire.create(path, size))
            if size > 5000 or len(steps) == 50 or path == "/data":  # a crowd has very many small ones
                assert not wire.multi_failed(*client.call(wire.multi(steps))[2:]), f"cannot create {path}"
                steps = []
        count = 250_000 // (draw.znode_bytes + 200)
        template = wire.multi([wire.create(f"/data/########-{n}", draw.znode_bytes) for n in range(count)])
        numbers = itertools.count()
        while True:
            used, limit = data_bytes(server)
            if (batches := int(draw.data * (limit or draw.data_limit) - used) // 300_000) <= 0:
                break
            for _ in range(batches):
                assert not wire.multi_failed(*client.call(wire.numbered(template, next(numbers)))[2:]), "cannot fill"
        zxid = client.call(wire.CLOSE)[1]
    eventually(lambda: all(other.zxid() >= zxid for other in servers), what="the data on all servers")
