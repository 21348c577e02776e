"""One of the two ensembles of comparison/run.py, with its network and its clients. It needs a process of its own."""
import collections
import contextlib
import pathlib
import signal
import time

import faults
import netns
from comparison.crowd import Crowd, Libraries
from comparison.troubles import TROUBLES
from comparison.verdict import ENSEMBLE, MEMORY_MIB
from harness import kerberos_login, quorum_sasl
from harness.faulty import FaultyEnsemble
from harness.kdc import REALM, Kdc
from harness.ownhosts import OwnHosts
from harness.quollens import Said
from long_links import LongLinks

# The timing of Apache's sample zoo.cfg, which most installations keep.
SETTINGS = {"tickTime": 2000, "initLimit": 10, "syncLimit": 5, "reconfigEnabled": "false",
            "quoll.memoryInMb": MEMORY_MIB}
KERBEROS = {**quorum_sasl.ON, "quorum.auth.kerberos.servicePrincipal": "zk/_HOST"}
LEAD_IN_S = 2  # from the clients' first request to the trouble


def host_name(myid):
    return f"zk{myid}.test"


class Side(contextlib.ExitStack):
    """kinds, build_dir and release_dir: as for FaultyEnsemble. settings: further lines of zoo.cfg.

    Troubles use net, links, ensemble, its servers leader, follower and last, and the znode scratch.
    """

    def __init__(self, kinds, build_dir, release_dir, settings, timeouts_s, java, folder):
        super().__init__()
        self.kinds, self.build_dir, self.release_dir, self.settings = kinds, build_dir, release_dir, settings
        self.timeouts_s, self.folder = timeouts_s, folder
        folder.mkdir()
        netns.enter_own_world()
        self.net = netns.Network(len(kinds))
        self.links, self.hosts_file = LongLinks(self.net), OwnHosts(folder)
        self.names = {host_name(myid): self.net.address(myid) for myid in self.net.ids}
        self.hosts_file.tell(self.names)
        self.ensemble, self.kdc, self.trials = None, None, 0
        self.libraries = self.enter_context(contextlib.closing(Libraries(java, folder)))
        self.servers_running = self.enter_context(contextlib.ExitStack())
        self.until_measured = self.enter_context(contextlib.ExitStack())

    def start_ensemble(self, kerberos):
        self.servers_running.close()
        lines = {f"server.{myid}": f"{host_name(myid)}:2888:3888:{'observer' if kind.isupper() else 'participant'};"
                                   f"{self.net.address(myid)}:2181" for myid, kind in enumerate(self.kinds, 1)}
        self.kdc, settings = None, {**SETTINGS, **lines, **self.settings}
        if kerberos:
            (realm := self.folder / f"kdc-{self.trials}").mkdir()
            self.kdc = self.servers_running.enter_context(Kdc(realm, host=netns.CLIENTS))
            settings.update(KERBEROS)
        self.ensemble = FaultyEnsemble(self.build_dir, self.kinds, settings, self.release_dir, self.net)
        for server in self.ensemble.servers:
            server.prefix = [*server.prefix, *self.hosts_file.command([], host_name(server.myid))]
            server.heap = f"{MEMORY_MIB * 3 // 4}m"
            if kerberos:
                self.give_principal(server)
        self.servers_running.enter_context(self.ensemble)

    def give_principal(self, server):
        principal, jaas = f"zk/{host_name(server.myid)}", self.kdc.dir / f"{server.myid}.conf"
        keytab = self.kdc.keytab(principal)
        jaas.write_text("".join(kerberos_login.section(name, keytab, f"{principal}@{REALM}")
                                for name in ("QuorumServer", "QuorumLearner")))
        properties = {"java.security.auth.login.config": jaas, "java.security.krb5.conf": self.kdc.config}
        if server.kind == "a":
            server.env["JAVA_TOOL_OPTIONS"] = " ".join(f"-D{key}={value}" for key, value in properties.items())
        else:
            with open(server.config, "a", encoding="utf-8") as config:
                config.writelines(f"{key}={value}\n" for key, value in properties.items())

    @contextlib.contextmanager
    def silent_dns(self):
        """The names leave the servers' /etc/hosts, and the name server that is asked instead gets no packet."""
        for myid in self.net.ids:
            self.net.rules(myid, ["udp dport 53 drop"])
        self.hosts_file.tell({})
        yield
        self.hosts_file.tell(self.names)
        self.net.cut([])

    @contextlib.contextmanager
    def silent_kdc(self):
        self.kdc.process.send_signal(signal.SIGSTOP)
        try:
            yield
        finally:
            self.kdc.process.send_signal(signal.SIGCONT)

    def expect(self, succeeded):
        """For the requests of a trouble itself."""
        self.metrics["failed"] += not succeeded

    def prepare(self, name):
        """Connects new clients to a complete ensemble."""
        self.name, self.trials = name, self.trials + 1
        if not self.ensemble or TROUBLES[name].kerberos != bool(self.kdc):
            self.start_ensemble(TROUBLES[name].kerberos)
        self.leader = self.ensemble.leader()
        ring = [*sorted((server for server in self.ensemble.servers if server is not self.leader),
                        key=lambda server: self.kinds[server.myid - 1].isupper()), self.leader]
        self.follower, self.last = ring[0], ring[-2]

        def hosts(first):
            return ",".join(server.address for server in ring[first:] + ring[:first])

        homes = {"follower": hosts(0), "last": hosts(-2), "leader": hosts(-1)}
        if self.kinds[self.last.myid - 1].isupper():  # as at a remote site, its clients know no other server
            homes["last"] = self.last.address
        self.crowd = self.until_measured.enter_context(Crowd(self.libraries, f"/trial-{self.trials}", self.timeouts_s))
        self.scratch = f"{self.crowd.root}/scratch"
        self.crowd.connect(homes, hosts(1))
        self.crowd.announcer.zk.create(self.scratch)

    def run(self, start):
        """Lets the prepared trouble happen, and returns the metrics of each Group."""
        logs = [Said(server) for server in self.ensemble.servers]
        epoch, self.metrics = self.leader.zxid() >> 32, collections.Counter()
        for server in self.ensemble.servers:
            pathlib.Path(f"/proc/{server.process.pid}/clear_refs").write_text("5")  # resets VmHWM
        self.crowd.begin(start)
        try:
            time.sleep(max(0.0, start + LEAD_IN_S - time.monotonic()))
            TROUBLES[self.name].happen(self)
            groups = self.crowd.finish()
            running = [server for server in self.ensemble.servers if server.process]
            assert all(server.process.poll() is None for server in running), f"a server exited\n{self.ensemble.logs()}"
            self.metrics["memory_mib"] = max(server.rss_kb("VmHWM") for server in running) // 1024
            self.until_measured.close()
            for server in self.ensemble.servers:
                faults.revive(server)
            self.metrics["elections"] = (self.ensemble.wait_ready().leader().zxid() >> 32) - epoch
            return {**groups, ENSEMBLE: self.metrics}
        finally:
            self.save(logs)

    def save(self, logs):
        (folder := self.folder / f"{self.trials}-{self.name}").mkdir()
        (folder / "clients.log").write_text(self.crowd.transcript())
        roles = {self.leader: "-leader", self.follower: "-follower", self.last: "-last"}
        for log in logs:
            (folder / f"server{log.server.myid}{roles.get(log.server, '')}.log").write_text(log.text())
