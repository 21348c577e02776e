"""A control plane on three Quoll servers keeps working through slow syncs, a full store and bursts of large lists.

In each test the term must not end, no acknowledged write may be lost, Kubernetes events must expire, and the adapter
must stay within its memory limit, while other clients never read their responses. The adapter has its default
timeouts and limits. Each trouble lasts for KUBE_SECONDS, ten minutes by default. A short run:

    KUBE_SECONDS=30 /usr/bin/python3 -m pytest -s tests/kube/test_etcd_under_stress.py
"""
import concurrent.futures
import contextlib
import itertools
import json
import os
import random
import subprocess
import time
import unittest.mock
import urllib.error

import pytest

from etcd_hosts import ZOO_CFG, Host, stored_versions, versions
from etcd_workers import MAPS, Informer, Worker, Writer
from harness import clients, deadline
from harness.etcd import IDENTITY, EtcdClient, pb, prefix_end
from harness.etcd_lists import LARGE_WINDOW, RawCalls
from harness.paths import TOP
from harness.quollens import Ensemble
from harness.zkserver import WAIT_S, eventually

SECONDS = float(os.environ.get("KUBE_SECONDS", "600"))
MIB = 1 << 20
HISTORY_BYTES = 256 * MIB  # the default
EVENT_TTL_S = 20
EXPIRY_DELAY_S = 15  # kube-apiserver adds 5% to the TTL; granting and revoking the lease are writes, which may be slow
NO_SPACE = "database space exceeded"


def memory_limit(adapter):
    """Of the adapter's resident memory in bytes (docs/etcd.md), for the current keys and connections."""
    data = adapter.metric("quoll_etcd_key_bytes") + 200 * adapter.metric("quoll_etcd_keys")
    return data + HISTORY_BYTES + 1024 * MIB + 65536 * adapter.metric('quoll_etcd_connections{state="served"}')


def everything_below(prefix):
    return {"key": prefix, "range_end": prefix_end(prefix)}


def unless_full(send, *args):
    """The API server's response, or None if the store is full."""
    try:
        return send(*args)
    except urllib.error.HTTPError as error:
        with error:
            message = error.read().decode()
        assert NO_SPACE in message, message
        return None


class EventSource(Worker):
    """Creates an Event every second. Its watch on the adapter is never resumed, so it fails if the term ends."""

    def __init__(self, host, etcd):
        self.watch, self.names = etcd.watch(b"/registry/events/reports/"), (f"e{i}" for i in itertools.count())
        self.creating = True
        self.alive, self.lifetimes = {}, []  # by name: when its creation began and was acknowledged; in seconds
        super().__init__(host)

    def step(self):
        if self.creating:
            name, began = next(self.names), time.monotonic()
            event = {"metadata": {"name": name}, "involvedObject": {"namespace": "reports"}}
            if unless_full(self.host.send, "POST", "/api/v1/namespaces/reports/events", event):
                self.alive[name] = began, time.monotonic()
        while not self.watch.responses.empty():
            response = self.watch.next()
            assert response and not response.canceled, f"the watch of the events has ended: {response}"
            for event in response.events:
                if event.type == pb.Event.DELETE:
                    began, _ = self.alive.pop(event.kv.key.decode().rpartition("/")[2])
                    self.lifetimes.append(time.monotonic() - began)
                    assert self.lifetimes[-1] > EVENT_TTL_S - 1, f"{event.kv.key} expired early"
        for name, (_, acknowledged) in self.alive.items():
            assert time.monotonic() < acknowledged + EVENT_TTL_S + EXPIRY_DELAY_S, f"the event {name} does not expire"
        self.closed.wait(1)


class NonReaders(Worker):
    """Opens a connection every two seconds, lists all keys 20 times on it, watches them, and never reads."""

    def __init__(self, host):
        self.connections = []
        self.windows = itertools.cycle((0, LARGE_WINDOW))  # stalled by flow control, or by a full socket
        super().__init__(host)

    def step(self):
        keys = everything_below(b"/")
        calls = [("Watch", pb.WatchRequest(create=pb.WatchCreate(**keys, prev_kv=True)))]
        calls += [("Range", pb.RangeRequest(**keys))] * 20
        self.connections.append(RawCalls(self.host.adapter.port, calls, next(self.windows)))
        self.closed.wait(2)

    def finish(self):
        for connection in self.connections:
            connection.close()


class Cluster:
    """Three Quoll servers and one host. environment and zoo_cfg are for the servers."""

    def __init__(self, stack, build_dir, where, environment=(), zoo_cfg=()):
        self.stack = stack
        with unittest.mock.patch.dict(os.environ, environment):
            props = ZOO_CFG | {"initLimit": 10, "syncLimit": 5} | dict(zoo_cfg)
            self.ensemble = stack.enter_context(Ensemble(build_dir, props=props))
        stack.callback(lambda: (where / "zookeeper.log").write_text(self.ensemble.logs(1000)))
        self.host = self.closed_later(Host(build_dir, self.ensemble.hosts, where,
                                           api_flags=f"--event-ttl={EVENT_TTL_S}s"))
        self.adapter = self.host.adapter
        self.etcd = stack.enter_context(EtcdClient(self.adapter.address))
        self.host.up()
        self.leaders = eventually(self.host.leaders, what="elected controller manager and scheduler")
        self.host.kubectl("create", "namespace", "reports")

    def closed_later(self, thing):
        return self.stack.enter_context(contextlib.closing(thing))

    def start_clients(self):
        self.informer = self.closed_later(Informer(self.host))
        self.writers = [self.closed_later(Writer(self.host, f"w{i}", random.Random(i))) for i in range(3)]
        self.events = self.closed_later(EventSource(self.host, self.etcd))
        self.non_readers = self.closed_later(NonReaders(self.host))
        self.replicas = itertools.cycle((1, 3, 2, 4))
        self.stack.callback(self.report)
        self.progress()
        self.end = time.monotonic() + SECONDS

    def time_is_up(self):
        return time.monotonic() > self.end

    def peak_memory(self):
        return self.adapter.rss_kb("VmHWM") * 1024

    def check(self):
        assert self.adapter.is_active() and self.adapter.metric("quoll_etcd_terms_total") == 1, self.adapter.log_tail()
        assert self.peak_memory() <= memory_limit(self.adapter)
        for worker in (*self.writers, self.informer, self.events, self.non_readers):
            worker.check()
        self.host.assert_running()

    def wait(self, condition, what, timeout=WAIT_S):
        """Unlike eventually(), fails as soon as a check fails."""
        end = time.monotonic() + timeout
        while not condition():
            self.check()
            assert time.monotonic() < end, f"{what} not reached in {timeout} s"
            time.sleep(0.5)
        self.check()

    def progress(self):
        """Every writer writes, and the controllers and the scheduler scale a Deployment."""
        goals = [writer.writes + 5 for writer in self.writers]
        self.wait(lambda: all(writer.writes >= goal for writer, goal in zip(self.writers, goals)), "more writes")
        self.host.deploy("default", next(self.replicas))

    def stored(self, directory):
        """The versions of the objects in ZooKeeper, on which all servers must agree."""
        found = []
        for server in self.ensemble.servers:
            zk = clients.connect(server.address, auth_data=[("digest", IDENTITY)])
            zk.sync("/")
            found.append(stored_versions(zk, directory))
            clients.close(zk)
        assert found[0] == found[1] == found[2]
        return found[0]

    def verify(self):
        """The znodes, a list and the informer must show the acknowledged writes, and all events must expire."""
        self.events.creating = False
        self.progress()
        with contextlib.ExitStack() as held:
            for writer in self.writers:
                held.enter_context(writer.writing)
            written = versions(o for writer in self.writers for o in writer.objects.values())
            assert self.stored("configmaps/default") == written
            assert versions(self.host.get(MAPS)["items"]) == written
            self.wait(lambda: versions(list(self.informer.objects.values())) == written, "an informer with all writes")
            self.wait(lambda: not self.events.alive, "the expiry of all events")
        assert self.events.lifetimes and not self.etcd.under(b"/registry/events/reports/")
        assert self.informer.lists == 1 and self.host.leaders() == self.leaders
        assert "failure" not in self.host.consistency_checks()

    def report(self):
        lifetimes = self.events.lifetimes or [0]
        print(f"\n{sum(w.writes for w in self.writers)} writes, {sum(w.retries for w in self.writers)} retries, "
              f"slowest {max(w.longest for w in self.writers):.2f} s; {len(self.events.lifetimes)} events expired "
              f"after {min(lifetimes):.1f} to {max(lifetimes):.1f} s; "
              f"{len(self.non_readers.connections)} connections that never read\n"
              f"adapter: {self.adapter.metric('quoll_etcd_terms_total'):.0f} terms, "
              f"{self.adapter.metric('quoll_etcd_recoveries_total'):.0f} recoveries, "
              f"{self.adapter.cpu_s():.0f} s of CPU time, peak memory {self.peak_memory() // MIB} of "
              f"{memory_limit(self.adapter) // MIB:.0f} MiB; load average {os.getloadavg()[0]:.1f}")


@pytest.fixture
def start_cluster(request, monkeypatch, build_dir, tmp_path):
    monkeypatch.setattr(deadline, "LIMIT_S", deadline.LIMIT_S + SECONDS)
    deadline.Watch(request.node.nodeid)  # replaces the test's deadline
    with contextlib.ExitStack() as stack:
        yield lambda **options: Cluster(stack, build_dir, tmp_path, **options)


# ---- slow syncs ----

def sync_totals(ensemble):
    """Of each server: the time of all syncs of its log in ms, and their number."""
    return [(float(m["zk_sum_fsynctime"]), float(m["zk_cnt_fsynctime"])) for m in (s.mntr() for s in ensemble.servers)]


def test_syncs_of_one_second_only_slow_down_writes(start_cluster, tmp_path):
    library, slow = tmp_path / "sync_delay.so", tmp_path / "slow"
    subprocess.run(["cc", "-shared", "-fPIC", "-DDELAY_US=1000000", "-o", library, TOP / "bench/sync_delay.c"],
                   check=True)
    cluster = start_cluster(environment={"LD_PRELOAD": str(library), "SYNC_DELAY_WHILE": str(slow)})
    cluster.start_clients()
    slow.touch()
    cluster.progress()  # no fast sync is in flight after this
    before = sync_totals(cluster.ensemble)
    while not cluster.time_is_up():
        cluster.progress()
    cluster.verify()
    means = [(ms - old_ms) / (count - old_count)
             for (ms, count), (old_ms, old_count) in zip(sync_totals(cluster.ensemble), before)]
    print(f"\nmean sync times in ms: {[round(mean) for mean in means]}")
    assert min(means) >= 1000


# ---- a full store ----

BALLAST = "/api/v1/namespaces/ballast/configmaps"


def fill(host, names):
    """Creates ConfigMaps until even an empty one is refused. Returns their versions."""
    created = []
    for size in (500_000, 20_000, 500, 0):
        while stored := unless_full(host.send, "POST", BALLAST,
                                    {"metadata": {"name": next(names)}, "data": {"value": "x" * size}}):
            created.append({"metadata": stored["metadata"]})
            assert len(created) < 1000, "the store does not become full"
    return versions(created)


def test_a_full_store_refuses_writes_until_kubectl_cleans_it(start_cluster):
    cluster = start_cluster(zoo_cfg={"quoll.memoryInMb": 96})  # 25 MiB of data
    host, names, full_s = cluster.host, (f"b{i}" for i in itertools.count()), []
    cleanups = itertools.cycle((["configmaps", "--all", "-n", "ballast"], ["namespace", "ballast"]))
    cluster.start_clients()
    while len(full_s) < 2 or not cluster.time_is_up():
        host.apply(json.dumps({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "ballast"}}))
        cluster.wait(lambda: len(cluster.events.alive) >= 5, "events")
        ballast = fill(host, names)
        began, expiring = time.monotonic(), set(cluster.events.alive)

        def stays_full():
            ballast.update(fill(host, names))  # takes the space of expired events
            return time.monotonic() > began + min(SECONDS / 2, 90) and not expiring & set(cluster.events.alive)

        cluster.wait(stays_full, "the expiry of events in a full store", timeout=90 + WAIT_S)
        assert expiring and cluster.stored("configmaps/ballast") == ballast  # no refused write was applied
        assert host.leaders() == cluster.leaders
        full_s.append(time.monotonic() - began)
        host.kubectl("delete", *next(cleanups), f"--timeout={WAIT_S}s")
        assert not cluster.etcd.under(b"/registry/configmaps/ballast/", keys_only=True)
        cluster.progress()
    cluster.verify()
    refused = sum(int(server.mntr()["zk_memory_refused_count"]) for server in cluster.ensemble.servers)
    print(f"\nthe store was full {len(full_s)} times, for {sum(full_s):.0f} s; ZooKeeper refused {refused} writes")


# ---- bursts of lists ----

BULK = b"/registry/events/bulk/"  # the API server has no cache of Events, so it lists them at the adapter too
BULK_KEYS, LISTS = 200_000, 200


def store_bulk(etcd):
    """Returns the keys and values, in order."""
    def event(name):
        value = {"kind": "Event", "apiVersion": "v1", "metadata": {"name": name, "namespace": "bulk"}}
        return BULK + name.encode(), json.dumps(value, separators=",:").encode()

    pairs = [event(f"e{i:06}") for i in range(BULK_KEYS)]
    for first in range(0, BULK_KEYS, 125):
        etcd.call("Txn", success=[pb.RequestOp(put=pb.PutRequest(key=key, value=value))
                                  for key, value in pairs[first:first + 125]])
    return pairs


def test_simultaneous_large_lists_leave_time_for_other_clients(start_cluster):
    cluster = start_cluster()
    pairs = store_bulk(cluster.etcd)
    request = pb.RangeRequest(**everything_below(BULK))
    size = cluster.etcd.call("Range", request).ByteSize()
    cluster.start_clients()
    durations, shapes = [], itertools.cycle((1, 10, LISTS))
    while len(durations) < 3 or not cluster.time_is_up():
        count, began = next(shapes), time.monotonic()
        with contextlib.ExitStack() as stack:
            pool = stack.enter_context(concurrent.futures.ThreadPoolExecutor(count))
            calls = [("Range", request)] * (LISTS // count)
            connections = [stack.enter_context(contextlib.closing(RawCalls(cluster.adapter.port, calls)))
                           for _ in range(count)]
            reads = [pool.submit(c.read_lists, 5 * WAIT_S, keep_first=c is connections[-1]) for c in connections]
            page = cluster.host.get("/api/v1/namespaces/bulk/events?limit=500")
            assert page["metadata"]["remainingItemCount"] == BULK_KEYS - 500
            cluster.progress()
            cluster.wait(lambda: all(read.done() for read in reads), "the end of the lists", timeout=5 * WAIT_S)
        durations.append(time.monotonic() - began)
        sizes = [received for read in reads for received in read.result()[0]]
        assert len(sizes) == LISTS and size <= min(sizes) and max(sizes) < size + 20  # the headers' lengths differ
        assert [(kv.key, kv.value) for kv in reads[-1].result()[1].kvs] == pairs
    cluster.verify()
    print(f"\n{len(durations)} bursts of {LISTS} lists of {size / 1e6:.0f} MB took {min(durations):.1f} to "
          f"{max(durations):.1f} s each")


# ---- unread responses that refer to old values ----

def test_unread_lists_and_watches_do_not_keep_replaced_values(start_cluster):
    """Replaces 100 MiB of values, each time after a new unread list, until more than the limit has been written."""
    cluster = start_cluster()
    cluster.start_clients()
    request, written = pb.RangeRequest(**everything_below(b"/large/")), 0
    while written < 1.25 * memory_limit(cluster.adapter):
        for i in range(100):
            cluster.etcd.put(b"/large/%d" % i, bytes(MIB))
            written += MIB
        cluster.closed_later(RawCalls(cluster.adapter.port, [("Range", request)], window=0))
        cluster.check()
    assert len(cluster.etcd.under(b"/large/")) == 100
    cluster.verify()
