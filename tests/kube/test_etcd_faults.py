"""Two control plane hosts take writes while their adapters and ZooKeeper's leader are killed and paused.

The test runs each fault once, and continues until KUBE_SECONDS have passed. The API server's consistency checker runs
only every few minutes, so the test insists on its verdict only from KUBE_SECONDS=450 on. Ten minutes:

    KUBE_SECONDS=600 QUOLL_TEST_SECONDS=1500 /usr/bin/python3 -m pytest -s tests/kube/test_etcd_faults.py
"""
import collections
import contextlib
import http.client
import itertools
import json
import os
import random
import signal
import statistics
import threading
import time

from etcd_hosts import CHECK_PERIOD_S, ZOO_CFG, Host, stored_versions, versions
from harness import clients
from harness.etcd import IDENTITY
from harness.quollens import Ensemble
from harness.zkserver import WAIT_S, eventually

SECONDS = float(os.environ.get("KUBE_SECONDS", "0"))
MAPS = "/api/v1/namespaces/default/configmaps"
KEPT = 100  # ConfigMaps of each writer
NETWORK_ERRORS = (OSError, http.client.HTTPException)


class Worker(threading.Thread):
    """Repeats step() until it is closed. check() raises the error that ended it."""

    def __init__(self, host):
        super().__init__(daemon=True)
        self.host, self.closed, self.error = host, threading.Event(), None
        self.start()

    def run(self):
        try:
            while not self.closed.wait(0.05):  # limits the CPU time
                self.step()
        except Exception as e:
            self.error = e
        self.finish()

    def finish(self):
        pass

    def check(self):
        if self.error:
            raise self.error

    def close(self):
        self.closed.set()


class Writer(Worker):
    """Creates, updates and deletes its own ConfigMaps. Each holds the number of its updates."""

    def __init__(self, host, prefix, rng):
        self.names, self.rng = (f"{prefix}-{i}" for i in itertools.count()), rng
        self.objects = {}  # as last acknowledged
        self.retried = set()  # creations that may still arrive a second time, so these are never deleted
        self.writing = threading.Lock()
        self.writes, self.retries, self.longest = 0, 0, 0.0
        self.connection = http.client.HTTPSConnection("127.0.0.1", int(host.env["KUBE_PORT"]), timeout=WAIT_S,
                                                      context=host.tls)
        super().__init__(host)

    def send(self, method, path, body=None):
        """Repeats the request until the outcome is definite: status, object, and whether it was repeated."""
        headers = {"Authorization": "Bearer labtoken", "Content-Type": "application/json"}
        for attempt in itertools.count():
            try:
                self.connection.request(method, path, body and json.dumps(body), headers)
                response = self.connection.getresponse()
                text = response.read()
                if response.status < 500 and response.status != 429:
                    return response.status, json.loads(text), attempt > 0
            except NETWORK_ERRORS:
                self.connection.close()
            self.retries += 1
            assert not self.closed.wait(0.05), "closed"

    def store(self, method, path, wanted):
        name = wanted["metadata"]["name"]
        status, stored, repeated = self.send(method, path, wanted)
        if status == 409 and repeated:  # an earlier attempt must have succeeded
            status, stored, _ = self.send("GET", f"{MAPS}/{name}")
        assert status in (200, 201) and stored["data"] == wanted["data"], f"{method} {wanted}: {status} {stored}"
        self.objects[name] = stored
        if repeated and method == "POST":
            self.retried.add(name)

    def write(self):
        if len(self.objects) > KEPT + len(self.retried):
            name = next(name for name in self.objects if name not in self.retried)
            version = self.objects.pop(name)["metadata"]["resourceVersion"]
            status, body, repeated = self.send("DELETE", f"{MAPS}/{name}",
                                               {"preconditions": {"resourceVersion": version}})
            assert status == 200 or status == 404 and repeated, f"DELETE {name}: {status} {body}"
        elif not self.objects or self.rng.random() < 0.3:
            self.store("POST", MAPS, {"metadata": {"name": next(self.names)}, "data": {"updates": "0"}})
        else:
            name, old = self.rng.choice(list(self.objects.items()))
            self.store("PUT", f"{MAPS}/{name}", old | {"data": {"updates": str(updates(old) + 1)}})

    def step(self):
        with self.writing:
            began = time.monotonic()
            self.write()
            self.longest = max(self.longest, time.monotonic() - began)
            self.writes += 1

    def finish(self):
        self.connection.close()


def updates(config_map):
    return int(config_map["data"]["updates"])


class Informer(Worker):
    """A copy from a list and a watch. Like client-go, it lists again only when its revision has expired."""

    def __init__(self, host):
        self.objects, self.revision, self.lists, self.events = {}, None, 0, 0
        super().__init__(host)

    def step(self):
        try:
            if self.revision is None:
                listed = self.host.get(MAPS)
                self.objects = {o["metadata"]["name"]: o for o in listed["items"]}
                self.revision = int(listed["metadata"]["resourceVersion"])
                self.lists += 1
            for event in self.host.events(f"{MAPS}?watch=1&allowWatchBookmarks=true&resourceVersion={self.revision}"):
                self.apply(event["type"], event["object"])
        except NETWORK_ERRORS:
            pass

    def apply(self, kind, new):
        """A lost, repeated or reordered event fails here, even if a later one would hide it."""
        if kind == "ERROR":
            if new["code"] == 410:
                self.revision = None
            return
        revision = int(new["metadata"]["resourceVersion"])
        if kind == "BOOKMARK":
            assert revision >= self.revision, f"a bookmark at {revision} after revision {self.revision}"
        else:
            assert revision > self.revision, f"{kind} {new} after revision {self.revision}"
            old = self.objects.pop(new["metadata"]["name"], None)
            assert (old is None) == (kind == "ADDED"), f"{kind} {new} after {old}"
            assert updates(new) == (updates(old) if old else 0) + (kind == "MODIFIED"), f"{kind} {new} after {old}"
            if kind != "DELETED":
                self.objects[new["metadata"]["name"]] = new
            self.events += 1
        self.revision = revision


class Cluster:
    """Three Quoll servers and two hosts, with the default timeouts. Each host has two writers and an informer."""

    def __init__(self, stack, build_dir, tmp_path_factory, rng):
        def closed_later(thing):
            return stack.enter_context(contextlib.closing(thing))

        self.rng = rng
        self.ensemble = stack.enter_context(Ensemble(build_dir, props=ZOO_CFG | {"initLimit": 10, "syncLimit": 5}))
        self.hosts = [closed_later(Host(build_dir, self.ensemble.hosts, tmp_path_factory.mktemp("host")))
                      for _ in range(2)]
        for host in self.hosts:
            host.up()
        self.zk = clients.connect(self.ensemble.hosts, auth_data=[("digest", IDENTITY)])
        stack.callback(clients.close, self.zk)
        self.leaders = eventually(self.hosts[0].leaders, what="elected controller manager and scheduler")
        self.informers = [closed_later(Informer(host)) for host in self.hosts]
        self.writers = [closed_later(Writer(host, f"w{i}", random.Random(rng.random())))
                        for i, host in enumerate(self.hosts * 2)]

    def adapters(self):
        """The active one, and the standby."""
        def roles():
            by_role = {host.adapter.is_active(): host.adapter for host in self.hosts}
            return len(by_role) == 2 and (by_role[True], by_role[False])

        return eventually(roles, what="one active adapter")

    def kill_active_adapter(self):
        active, _ = self.adapters()
        active.end(signal.SIGKILL)
        active.start()

    def stop_active_adapter(self):
        active, _ = self.adapters()
        assert active.end() == 0
        active.start()

    def pause_active_adapter(self):
        """Until it is deposed and its successor has accepted writes."""
        active, standby = self.adapters()
        active.pause()
        standby.wait_active()
        self.progress([writer for writer in self.writers if writer.host.adapter is standby], 1)
        active.resume()

    def kill_standby_adapter(self):
        _, standby = self.adapters()
        standby.end(signal.SIGKILL)
        standby.start()

    def kill_leader(self):
        leader = self.ensemble.leader()
        leader.kill9()
        self.progress(self.writers, 2)
        leader.start()

    def pause_leader(self):
        """Until it is replaced, or for longer than the adapters' session timeout."""
        leader = self.ensemble.leader()
        leader.pause()
        self.progress(self.writers, self.rng.choice((2, 130)))
        leader.resume()

    def kill_leader_and_adapter(self):
        active, _ = self.adapters()
        leader = self.ensemble.leader()
        active.end(signal.SIGKILL)
        leader.kill9()
        active.start()
        self.progress(self.writers, 2)
        leader.start()

    def check(self):
        for worker in self.writers + self.informers:
            worker.check()
        for host in self.hosts:
            host.assert_running()

    def progress(self, writers, count):
        goals = [writer.writes + count for writer in writers]
        eventually(lambda: all(w.error or w.writes >= goal for w, goal in zip(writers, goals)),
                   2 * WAIT_S, "more writes")
        self.check()

    def compare(self):
        """With the writers held, the znodes, the lists and the informers must show the acknowledged writes."""
        with contextlib.ExitStack() as held:
            for writer in self.writers:
                held.enter_context(writer.writing)
            written = versions(o for writer in self.writers for o in writer.objects.values())
            eventually(lambda: self.zk.sync("/"), what="a ZooKeeper session")
            assert stored_versions(self.zk, "configmaps/default") == written
            for informer in self.informers:
                assert versions(eventually(lambda: informer.host.get(MAPS), what="a list")["items"]) == written
                eventually(lambda: informer.error or versions(list(informer.objects.values())) == written,
                           what="an informer with all writes")
        self.check()
        assert self.hosts[0].leaders() == self.leaders

    def inject(self, fault, replicas):
        """Returns the longest time that a write took at each API server."""
        for writer in self.writers:
            writer.longest = 0.0
        self.progress(self.writers, self.rng.randint(5, 40))
        fault(self)
        self.progress(self.writers, 20)
        eventually(lambda: len(self.ensemble.followers()) == 2, what="a complete ensemble")
        self.hosts[0].deploy("default", replicas)
        self.compare()
        return sorted(max(w.longest for w in self.writers if w.host is host) for host in self.hosts)

    def checker_has_compared(self):
        return all(host.consistency_checks()["success"]["configmaps"] for host in self.hosts)


FAULTS = (Cluster.kill_active_adapter, Cluster.stop_active_adapter, Cluster.pause_active_adapter,
          Cluster.kill_standby_adapter, Cluster.kill_leader, Cluster.pause_leader, Cluster.kill_leader_and_adapter)


def report(cluster, outages, loads):
    print(f"{'slowest write, s':24} {'faults':>6} {'median':>7} {'worst':>7}")
    for name, times in sorted(outages.items()):
        print(f"{name:24} {len(times):6} {statistics.median(times):7.2f} {max(times):7.2f}")
    print(f"{sum(w.writes for w in cluster.writers)} writes, {sum(w.retries for w in cluster.writers)} retries; "
          f"informers: {[(i.events, i.lists) for i in cluster.informers]} (events, lists); "
          f"load average: median {statistics.median(loads):.1f}, highest {max(loads):.1f}")


def test_no_write_event_or_lease_is_lost_under_faults(build_dir, tmp_path_factory):
    seed = random.SystemRandom().randrange(1000000)
    print(f"seed {seed}")
    rng, outages, loads = random.Random(seed), collections.defaultdict(list), [os.getloadavg()[0]]
    with contextlib.ExitStack() as stack:
        cluster = Cluster(stack, build_dir, tmp_path_factory, rng)
        stack.callback(report, cluster, outages, loads)
        end, replicas = time.monotonic() + SECONDS, itertools.cycle((1, 3, 2, 4))
        # A check that coincides with a failover ends as "error" without comparing; the next one is awaited then.
        while not outages or time.monotonic() < end or SECONDS >= CHECK_PERIOD_S and not cluster.checker_has_compared():
            assert time.monotonic() < end + CHECK_PERIOD_S + WAIT_S, "the consistency checker has compared nothing"
            for fault in rng.sample(FAULTS, len(FAULTS)):
                print(f"{time.strftime('%T')} {fault.__name__}: ", end="", flush=True)
                times = cluster.inject(fault, next(replicas))
                outages[fault.__name__].append(max(times))
                loads.append(os.getloadavg()[0])
                print(f"slowest write {times[0]:.2f} s at one API server, {times[1]:.2f} s at the other")
        for host in cluster.hosts:
            checks = host.consistency_checks()
            print("consistency checks, in all and of ConfigMaps:",
                  {status: (counts.total(), counts["configmaps"]) for status, counts in checks.items()})
            assert "failure" not in checks
