"""Every daemon of Quoll, with the peers that they need, and one step of each kind of load on them."""
import collections
import contextlib
import itertools
import json
import random
import socket
import ssl
import struct

import grpc

import soak.sessions
from harness import console, dnsfixture, etcd, kube_api, manifests, proxying, rawdns, rawxds
from harness.pki import Pki
from harness.quollens import Ensemble
from harness.quollproc import QuollProcess, dig
from harness.quorum_tls import tls_props
from harness.zkserver import eventually, free_port
from soak.sessions import TIMEOUT_S, create, delete, dial, new_address, serial

SETTINGS = {"snapCount": 500, "preAllocSize": 64, "autopurge.purgeInterval": "3s", "syncLimit": 4,
            "znode.container.checkIntervalMs": 1000, "znode.container.maxNeverUsedIntervalMs": 5000}
WORDS = "ruok isro srvr stat mntr conf envi wchs cons dump wchc wchp dirs".split()
DNS_CACHE_ENTRIES = 10_000
LIVE = 10  # Services, and registered instances, that exist at a time


class Site:
    """`processes` has the daemons by name. All but `dns` reach the ensemble over TLS."""

    def __init__(self, build_dir, folder, stack):
        self.build_dir, self.folder, self.stack = build_dir, folder, stack
        self.pki = Pki(folder, "ca")
        self.keys = self.pki.key("soak")
        self.tls = ssl.create_default_context(cafile=self.pki.ca)
        self.tls.load_cert_chain(self.keys[0])
        self.ports = collections.defaultdict(free_port)
        self.services, self.instances, self.processes = collections.deque(), collections.deque(), {}
        self.applications = itertools.cycle(("cart", "search", "billing"))
        self.start_ensemble()
        self.start_daemons()
        self.await_first_removal()
        self.fill_dns_cache()

    def start_ensemble(self):
        self.ensemble = Ensemble(self.build_dir, props={
            **SETTINGS, **tls_props(self.pki, self.keys), "ssl.keyStore.location": self.keys[0],
            "ssl.trustStore.location": self.pki.ca, "ssl.clientAuth": "want"})
        self.endpoints = []
        for server in self.ensemble.servers:
            server.props["secureClientPort"], server.http_port = free_port(), free_port()
            server.args += ["--http-listen", f"127.0.0.1:{server.http_port}"]
            self.endpoints += [(server.port, None), (server.props["secureClientPort"], self.tls)]
            self.processes[f"server-{server.myid}"] = server
        self.stack.enter_context(self.ensemble)
        self.resident, self.registrar = (soak.sessions.Resident(self.endpoints) for _ in range(2))
        self.registrar.run(create("/soak"), create("/quiet"), create("/registered"))

    def start_daemons(self):
        zk = ",".join(f"127.0.0.1:{port}" for port, tls in self.endpoints if tls)
        pem, tls = self.keys[0], ("--tls-ca", self.pki.ca, "--tls-cert", self.keys[0])
        self.upstream = self.stack.enter_context(contextlib.closing(dnsfixture.Upstream()))
        self.stack.enter_context(contextlib.closing(proxying.Backend("0.0.0.0", self.ports["backend"])))
        self.cluster = kube_api.PublishedCluster()
        self.stack.callback(self.cluster.stop)
        self.deploy()

        def daemon(command, *args):
            return QuollProcess(self.build_dir, command, "--zk", zk, *tls, *args)

        self.processes.update(
            sync=daemon("sync", "--manifests", self.folder / "manifests", "--format=curator", "--format=serverset"),
            dns=QuollProcess(self.build_dir, "dns", "--zk", self.ensemble.hosts, "--dns-listen",
                             f"127.0.0.1:{self.ports['dns']}", "--forward", f"127.0.0.1:{self.upstream.port}"),
            proxy=daemon("proxy", "--node-ports", "on", "--map", f"{self.ports['proxy']}=fixed.shop:80"),
            xds=daemon("xds", "--xds-listen", f"127.0.0.1:{self.ports['xds']}", "--xds-cert", pem),
            console=console.Console(self.build_dir, zk, *tls[:2], "--writable", "--console-cert", pem, tls=self.tls),
            etcd=etcd.Adapter(self.build_dir, zk, *tls, "--etcd-cert", pem, "--etcd-client-ca", self.pki.ca),
            publish=daemon("publish", "--from", "curator=/registered", "--to", "default", "--settle", "1s",
                           "--kubeconfig", kube_api.write_kubeconfig(self.folder / "kubeconfig", self.cluster.url)))
        for process in self.processes.values():
            if isinstance(process, QuollProcess):
                self.stack.callback(process.close)
                process.start()

    def await_first_removal(self):
        """sync removes nothing until its manifests have once been quiet, which they are not under the load."""
        name = f"{self.services[0]}.shop.svc.cluster.local"
        eventually(lambda: dig(self.ports["dns"], name), what="a Service in DNS")
        (self.folder / f"manifests/{self.services.pop()}.json").unlink()
        eventually(lambda: not dig(self.ports["dns"], name), what="the removal of a Service")
        self.deploy()

    def fill_dns_cache(self):
        """The load alone takes over an hour to fill it, which looks like a leak."""
        with socket.socket(type=socket.SOCK_DGRAM) as s:
            s.settimeout(TIMEOUT_S)
            s.connect(("127.0.0.1", self.ports["dns"]))
            for _ in range(DNS_CACHE_ENTRIES):
                s.send(rawdns.query(f"x{next(serial)}.example.net", 1))
                s.recv(4096)

    def loads(self):
        """{step: seconds between two of them}"""
        return {self.visit: 0.2, self.resident.work: 0.4, self.monitor: 0.5, self.deploy: 1, self.resolve: 0.5,
                self.relay: 0.5, self.subscribe: 1, self.browse: 1, self.store: 1, self.register: 1}

    def visit(self):
        soak.sessions.visit(self.endpoints)

    def monitor(self):
        """Also a TLS handshake that is given up."""
        with dial(*random.choice(self.endpoints)) as connection:
            connection.sendall(random.choice(WORDS).encode())
            connection.recv(1 << 16)
        with dial(random.choice([port for port, tls in self.endpoints if tls] + [self.ports["xds"]])) as connection:
            connection.sendall(b"\x16\x03\x01\x02\x00\x01")
        api = console.Api(random.choice(list(self.processes.values())).http_port)
        api.get(random.choice(("/metrics", "/readyz", "/healthz", f"/none{next(serial)}")))

    def deploy(self):
        """A new Service replaces the oldest, and the Service `fixed` gets new endpoints."""
        def write(name, spec):
            objects = manifests.service(name, [new_address() for _ in range(3)], {"tcp": (80, self.ports["backend"])})
            objects[0]["spec"].update(spec)
            manifests.write(self.folder / f"manifests/{name}.json", objects)

        n = next(serial)
        virtual = {"clusterIP": f"10.96.{n // 250 % 250}.{1 + n % 250}", "sessionAffinity": "ClientIP"}
        node_port = {"type": "NodePort", "ports": [{"name": "tcp", "port": 80, "nodePort": 32000 + n % 700}]}
        write("fixed", {})
        write(f"svc{n}", random.choice(({}, virtual, virtual | node_port)))
        self.services.append(f"svc{n}")
        if len(self.services) > LIVE:
            (self.folder / f"manifests/{self.services.popleft()}.json").unlink()

    def resolve(self):
        zone = "shop.svc.cluster.local"
        for name, kind in ((f"_tcp._tcp.{random.choice(self.services)}.{zone}", 33), (f"no{next(serial)}.{zone}", 1),
                           (f"x{next(serial)}.example.net", 1), (f"fixed.{zone}", 1)):
            query, tcp = rawdns.query(name, kind), random.random() < 0.2
            with socket.socket(type=socket.SOCK_STREAM if tcp else socket.SOCK_DGRAM) as s:
                s.settimeout(TIMEOUT_S)
                s.bind((new_address(), 0))
                s.connect(("127.0.0.1", self.ports["dns"]))
                s.send(struct.pack(">H", len(query)) * tcp + query)
                answers, = struct.unpack_from(">H", s.recv(4096), 6 + 2 * tcp)
        self.upstream.asked.clear()
        assert answers, "no address of the Service fixed"

    def relay(self):
        with dial(self.ports["proxy"]) as connection:
            assert proxying.read_all(connection).startswith(b"127.")

    def subscribe(self):
        n = next(serial)
        credentials = grpc.ssl_channel_credentials(self.pki.ca.read_bytes())
        with rawxds.XdsStream(self.ports["xds"], credentials=credentials, zone=f"zone{n}") as stream:
            for kind in (rawxds.LISTENER, rawxds.CLUSTER, rawxds.ENDPOINTS):
                stream.send(kind, [f"{name}.shop:80" for name in ("fixed", random.choice(self.services), f"no{n}")])
            assert stream.read().resources

    def browse(self):
        n, api = next(serial), self.processes["console"].api
        url = random.choice(("/v1/status", "/v1/top", "/v1/services", "/v1/prometheus/targets", "/v1/sessions",
                             f"/v1/services/{random.choice(self.services)}.shop", f"/v1/services/no{n}.shop",
                             f"/v1/node/never/h{n}?after=0x0&wait=100ms", "/v1/node/soak?children", "/v1/sizes/soak",
                             f"/v1/search/quoll?q={n}", "/v1/locks/soak", "/v1/export/quiet"))
        api.receive(api.send("GET", url))
        assert api.receive(api.send("POST", f"/v1/node/soak/h{n}?ttl=2s", b"x")).status == 201
        with api.events(f"/v1/events/never/e{n}{'?recursive' * (n % 2)}"):
            pass

    def store(self):
        """A watched key of the etcd API goes with its lease. The history is compacted, as kube-apiserver does."""
        prefix, pem = b"/soak/%d/" % next(serial), self.keys[0]
        with etcd.EtcdClient(self.processes["etcd"].address, tls=(self.pki.ca, pem, pem)) as client:
            watch, lease = client.watch(prefix), client.call("LeaseGrant", ttl=5).id
            revision = client.put(prefix + b"key", bytes(random.randrange(2000)), lease=lease)
            client.call("LeaseRevoke", id=lease)
            watch.events(2)
            client.call("Compact", revision=revision)

    def register(self):
        """A new instance of Curator replaces the oldest. Its service stays: publish keeps an empty one for 10 min."""
        name, n = next(self.applications), next(serial)
        instance = {"name": name, "id": str(n), "address": f"10.1.{n // 250 % 250}.{1 + n % 250}", "port": 80}
        self.instances.append(path := f"/registered/{name}/{n}")
        assert self.registrar.run(create(f"/registered/{name}"), create(path, json.dumps(instance)))[1] == 0
        while len(self.instances) > LIVE:
            self.registrar.run(delete(self.instances[0]))
            self.instances.popleft()
        self.cluster.requests.clear()
        assert len(self.instances) < LIVE or self.cluster.names(), "nothing is published"

    def force_election(self):
        """Pauses the leader until it has a successor, so that no process restarts."""
        leader = self.ensemble.leader()
        others = [server for server in self.ensemble.servers if server is not leader]
        leader.pause()
        try:
            eventually(lambda: any(server.mode() == "leader" for server in others), what="another leader")
        finally:
            leader.resume()
