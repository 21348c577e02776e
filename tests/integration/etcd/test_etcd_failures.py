"""`quoll etcd` when adapters, connections and ZooKeeper fail."""
import contextlib
import pathlib
import shutil
import signal
import socket
import struct

import grpc
import pytest

from harness.etcd import IDENTITY, pb
from harness.etcd_store import Store, Writers, compacted_revision, etcd_server
from harness.gate import Gate
from harness.quollproc import quoll
from harness.zkserver import WAIT_S, eventually


@pytest.fixture
def gate(server):
    with contextlib.closing(Gate(server.port)) as g:
        yield g


def changes(events):
    return [(e.kv.mod_revision, e.kv.key, e.kv.value) for e in events]


@pytest.mark.parametrize("lost", ["requests", "replies"])
def test_writes_whose_connection_is_cut_happen_once(gate, store, lost):
    adapter = store.adapter(zk=gate.address)
    client = store.client(adapter)
    client.put(b"/k/updated", b"old")
    client.put(b"/k/deleted")
    watch = client.watch(b"/k/")
    (gate.forth if lost == "requests" else gate.back).clear()
    calls = [client.begin("Put", key=b"/k/updated", value=b"new"), client.begin("DeleteRange", key=b"/k/deleted"),
             client.begin("Put", key=b"/k/new/created", value=b"1")]
    eventually(lambda: adapter.metric("quoll_etcd_writes_pending") == 3)
    if lost == "replies":
        keys = f"{store.root}/keys/k"
        eventually(lambda: sorted(store.znodes().get_children(keys)) == ["new", "updated"]
                   and store.znodes().get(f"{keys}/updated")[0] == b"new")
    gate.drop()
    gate.open()
    revisions = [call.result().header.revision for call in calls]
    last = client.put(b"/k/last")
    expected = sorted(zip(revisions, (b"/k/updated", b"/k/deleted", b"/k/new/created"), (b"new", b"", b"1")))
    assert changes(watch.events(4)) == expected + [(last, b"/k/last", b"")]
    assert [kv.version for kv in client.under(b"/k/")] == [1, 1, 2]
    assert (adapter.metric("quoll_etcd_terms_total"), adapter.metric("quoll_etcd_recoveries_total")) == (1, 1)


def test_slow_link_breaks_neither_writes_nor_the_load(gate, store):
    """Each transfer takes 4 s, and the lock's confirmation waits behind it."""
    gate.bytes_per_s = 1_000_000
    adapter = store.adapter("--session-timeout", "10s", zk=gate.address)
    client = store.client(adapter)
    for call in [client.begin("Put", key=b"/k/%d" % i, value=b"x" * 100_000) for i in range(40)]:
        call.result()
    assert adapter.metric("quoll_etcd_recoveries_total") == 0
    store.znodes().set(f"{store.root}/keys/k/0", b"begins the next term")
    eventually(lambda: client.get(b"/k/0", keys_only=True).version == 2)
    assert adapter.metric("quoll_etcd_terms_total") == 2


def test_silent_server_is_left_long_before_the_read_timeout(server, store):
    with contextlib.closing(Gate(server.port)) as first, contextlib.closing(Gate(server.port)) as second:
        adapter = store.adapter("--session-timeout", "60s", zk=f"{first.address},{second.address}")
        client = store.client(adapter)
        client.put(b"/k")
        used = first if first.sockets else second
        used.back.clear()
        client.call("Put", key=b"/k", timeout=30)
        assert adapter.metric("quoll_etcd_terms_total") == 1


def test_server_restart_under_load_keeps_the_term_and_every_event(build_dir):
    with etcd_server(build_dir) as server, Store(build_dir, server.address) as store:
        adapter = store.adapter()
        client = store.client(adapter)
        watch = client.watch(b"/load/")
        with Writers(client, b"/load/") as writers:
            writers.progress()
            server.kill9()
            eventually(lambda: adapter.metric("quoll_zookeeper_connected") == 0)
            server.start()
            writers.progress()
            written = writers.finish()
        assert writers.errors == []
        assert changes(watch.events(len(written))) == written


def test_failover_keeps_writes_and_resumes_only_quiet_ranges(store):
    active, standby = store.adapter(), store.adapter()
    client = store.client(standby)
    for key in (b"/quiet/a", b"/put/a", b"/deleted/a", b"/deleted/b", b"/load/start"):
        seen = client.put(key)
    client.put(b"/put/a", b"undelivered")
    client.delete(b"/deleted/a")
    with Writers(client, b"/load/") as writers:
        writers.progress()
        before = list(writers.acknowledged)
        store.crash(active)
        standby.wait_active()
        writers.progress()
        written = writers.finish()
    for kv in client.under(b"/load/")[:-1]:
        own = [(revision, value) for revision, key, value in written if key == kv.key]
        assert (kv.mod_revision, kv.value) >= own[-1] and kv.version >= len(own) > 0
    assert len(written) > len(before)
    quiet = client.watch(b"/quiet/", start_revision=seen + 1)
    revision = client.put(b"/quiet/b")
    assert changes(quiet.events(1)) == [(revision, b"/quiet/b", b"")]
    for prefix in (b"/put/", b"/deleted/"):
        assert compacted_revision(client.watch(prefix, start_revision=seen + 1)) > seen


@pytest.mark.parametrize("route", ["direct", "relayed"])
def test_planned_stop_fails_no_write_and_compacts_no_watch(store, route):
    active, standby = store.adapter(), store.adapter()
    endpoints = (active, standby) if route == "direct" else (standby,)
    client = store.client(*endpoints)
    client.put(b"/quiet/a")
    client.put(b"/load/start")
    watcher = store.client(endpoints[0])
    watches = {prefix: watcher.watch(prefix) for prefix in (b"/load/", b"/quiet/")}
    with Writers(client, b"/load/") as writers:
        writers.progress()
        assert active.end() == 0
        writers.progress()
        written = writers.finish()
    assert writers.errors == []
    written.append((client.put(b"/quiet/b"), b"/quiet/b", b""))
    for prefix, watch in watches.items():
        responses = list(watch.rest())
        assert not responses[-1].events, "the last response is a progress notification"
        events = [event for response in responses for event in response.events]
        expected = [write for write in written if write[1].startswith(prefix)]
        resumed = client.watch(prefix, start_revision=responses[-1].header.revision + 1)
        assert changes(events + resumed.events(len(expected) - len(events))) == expected


def test_paused_adapter_neither_writes_nor_answers_from_its_old_state(store):
    paused = store.adapter("--session-timeout", "3s")
    old = store.client(paused)
    eventually(lambda: old.put(b"/k", b"old"))
    paused.pause()
    calls = [old.begin("Put", key=b"/k", value=b"late")]
    successor = store.adapter(ready=False)
    new = store.client(successor)  # relayed to the paused adapter, which does not answer, and then served
    new.put(b"/k", b"new")
    assert successor.is_active()
    calls.append(old.begin("Range", key=b"/k"))
    paused.resume()
    for call in calls:
        assert call.exception().code() == grpc.StatusCode.UNAVAILABLE
    assert eventually(lambda: old.get(b"/k")).value == b"new"
    eventually(lambda: "relaying" in paused.http("/readyz")[1])


def test_connections_are_held_until_an_adapter_serves(gate, store):
    gate.shut()
    adapter = store.adapter(zk=gate.address, ready=False)
    eventually(lambda: adapter.http("/readyz") == (503, "etcd     not ready: ZooKeeper is unreachable\n"))
    call = store.client(adapter).begin("Put", key=b"/k")
    eventually(lambda: adapter.metric('quoll_etcd_connections{state="held"}') == 1)
    gate.open()
    assert call.result().header.revision > 0


@pytest.mark.parametrize("role", ["active", "standby"])
def test_long_outage_is_reported_as_no_leader_to_the_calls_that_require_one(gate, store, role):
    active = store.adapter() if role == "standby" else None
    adapter = store.adapter("--session-timeout", "1s", zk=gate.address)
    client = store.client(adapter)
    eventually(lambda: client.put(b"/k"))
    gate.shut()
    gate.drop()
    if active:
        eventually(lambda: "no leader" in adapter.log_tail())
        assert eventually(lambda: client.get(b"/k")), "it still relays"
        assert active.end() == 0

    def error():
        call = client.stub("Range").future(pb.RangeRequest(key=b"/k"), WAIT_S, [("hasleader", "true")],
                                           wait_for_ready=True)
        return call.exception() and (call.code(), call.details())
    eventually(lambda: error() == (grpc.StatusCode.UNAVAILABLE, "etcdserver: no leader"))
    waiting = client.begin("Put", key=b"/waiting")
    assert error() and not waiting.done()
    gate.open()
    assert waiting.result().header.revision == client.get(b"/waiting").create_revision


def test_restarted_adapter_does_not_relay_to_itself(store):
    first = store.adapter()
    first.end(signal.SIGKILL)
    again = store.adapter("--etcd-listen", first.address, "--etcd-advertise", f"localhost:{first.port}", ready=False)
    eventually(lambda: "relaying" in again.http("/readyz")[1])
    call = store.client(first).begin("Put", key=b"/k")
    eventually(lambda: "own address" in again.http("/readyz")[1])
    assert again.metric('quoll_etcd_connections{state="held"}') == 1
    for name in store.znodes().get_children(f"{store.root}/lock"):
        if store.znodes().get(f"{store.root}/lock/{name}")[0] == first.address.encode():
            store.znodes().delete(f"{store.root}/lock/{name}")
    assert call.result().header.revision > 0
    standby = store.adapter()  # it resolves the host name
    assert store.client(standby).get(b"/k")


def source_ports(port):
    """Of the IPv4 connections to that port."""
    rows = [line.split() for line in pathlib.Path("/proc/net/tcp").read_text().splitlines()[1:]]
    return {int(row[1][-4:], 16) for row in rows if int(row[2][-4:], 16) == port}


def test_client_with_the_source_port_of_a_relay_is_not_taken_for_the_adapter_itself(store):
    """Linux gives one source port to several connections, if their destinations differ."""
    ip_local_port_range = 51
    active, standby = store.adapter(), store.adapter()
    earlier = source_ports(active.port)
    with contextlib.ExitStack() as stack:
        first, second = (stack.enter_context(socket.socket()) for _ in range(2))
        first.connect(("127.0.0.1", standby.port))  # it sends nothing, so its relay gets no answer
        port, = eventually(lambda: source_ports(active.port) - earlier)
        with contextlib.suppress(OSError):  # the kernel is older than 6.3
            second.setsockopt(socket.IPPROTO_IP, ip_local_port_range, struct.pack("I", port << 16 | port))
        second.connect(("127.0.0.1", standby.port))  # fails if an ordinary relay reserves its port
        assert store.client(standby).put(b"/k", b"v")
        assert standby.ready()


def test_address_of_an_ended_term_gets_no_connection(build_dir, gate, store):
    """The address now belongs to another store, as after the reuse of an IP or the restore of a backup elsewhere."""
    former = store.adapter()
    assert former.end() == 0
    with Store(build_dir, store.zk) as other:
        stranger = other.adapter("--etcd-listen", former.address)
        gate.stop_before = b"-latch-"  # the creation of the lock's nodes
        adapter = store.adapter(zk=gate.address, ready=False)
        assert gate.stopped.wait(WAIT_S)
        call = store.client(adapter).begin("Put", key=b"/k")
        eventually(lambda: call.done() or adapter.metric('quoll_etcd_connections{state="held"}') == 1)
        assert "relaying connections" not in adapter.log_tail()
        gate.open()
        assert call.result().header.revision == store.znodes().exists(f"{store.root}/keys/k").czxid
        assert stranger.metric("quoll_etcd_keys") == 0


def test_adapter_whose_address_is_already_active_says_so(store):
    active = store.adapter()
    twin = store.adapter("--etcd-advertise", active.address, ready=False)
    eventually(lambda: "give each its own --etcd-advertise" in twin.log_tail())
    assert twin.http("/readyz")[0] == 503


def test_leases_outlive_terms(store):
    active, standby = store.adapter(), store.adapter()
    client = store.client(active)
    long, interrupted = (client.call("LeaseGrant", ttl=600).id for _ in range(2))
    client.put(b"/k/long", lease=long)
    client.put(b"/k/interrupted", lease=interrupted)
    short = client.call("LeaseGrant", ttl=3).id
    client.put(b"/k/expires", lease=short)
    client.put(b"/k/detached", lease=short)
    client.put(b"/k/detached")
    active.pause()
    store.znodes().set(f"{store.root}/leases/{interrupted:016x}", b"0")  # the first step of a revocation
    store.crash(active)
    client = store.client(standby)
    eventually(lambda: [lease.id for lease in client.call("LeaseLeases").leases] == [long])
    assert [(kv.key, kv.lease) for kv in client.under(b"/k/")] == [(b"/k/detached", 0), (b"/k/long", long)]
    eventually(lambda: store.znodes().get_children(f"{store.root}/leases") == [f"{long:016x}"])


def test_watcher_that_missed_a_foreign_change_is_told_compacted(build_dir, store):
    adapter = store.adapter()
    client = store.client(adapter)
    client.put(b"/changed/a", b"old")
    seen = client.put(b"/quiet/a")
    watch = client.watch(b"/changed/")
    quoll(build_dir, "set", f"{store.root}/keys/changed/a", "foreign", "--zk", store.zk, "--auth", f"digest:{IDENTITY}")
    assert list(watch.rest()) == []
    assert eventually(lambda: client.get(b"/changed/a")).value == b"foreign"
    assert compacted_revision(client.watch(b"/changed/", start_revision=seen + 1)) > seen
    quiet = client.watch(b"/quiet/", start_revision=seen + 1)
    assert client.put(b"/quiet/b") == quiet.events(1)[0].kv.mod_revision
    assert "foreign change" in adapter.log_tail()


def test_change_during_a_reconnection_makes_clients_list_again_also_on_another_adapter(gate, store):
    active, standby = store.adapter(zk=gate.address), store.adapter()
    client = store.client(active)
    seen = client.put(b"/changed/a", b"old")
    watch = client.watch(b"/changed/")
    gate.shut()
    gate.drop()
    store.znodes().set(f"{store.root}/keys/changed/a", b"missed")
    gate.open()
    assert list(watch.rest()) == []
    assert eventually(lambda: client.get(b"/changed/a")).value == b"missed"
    assert active.end() == 0
    watch = store.client(standby).watch(b"/changed/", start_revision=seen + 1)
    store.client(standby).put(b"/changed/b")
    assert compacted_revision(watch) > seen


def test_deleted_store_is_created_again_with_its_format_and_acl(store):
    adapter = store.adapter("--session-timeout", "5s")
    client = store.client(adapter)
    eventually(lambda: client.put(b"/k"))
    adapter.pause()
    store.znodes().delete(store.root, recursive=True)
    adapter.resume()
    eventually(lambda: client.under(b"") == [])
    assert store.znodes().get(store.root)[0] == b'{"format":1}'
    assert [acl.id.scheme for acl in store.znodes().get_acls(store.root)[0]] == ["digest"]


def test_watcher_that_saw_a_write_lost_by_a_restore_is_told_compacted(build_dir, tmp_path):
    with etcd_server(build_dir, tmp_path) as server, Store(build_dir, server.address) as store:
        adapter = store.adapter()
        client = store.client(adapter)
        kept = client.put(b"/k/kept")
        shutil.copytree(tmp_path / "data", tmp_path / "backup")
        lost = client.put(b"/k/lost")
        server.kill9()
        shutil.rmtree(tmp_path / "data")
        quoll(build_dir, "snapshot", "restore", tmp_path / "backup", tmp_path / "data", "--at", f"{kept:#x}")
        server.start()
        eventually(lambda: [kv.key for kv in client.under(b"/k/")] == [b"/k/kept"])
        assert client.revision() > lost
        assert compacted_revision(client.watch(b"/k/", start_revision=lost + 1)) > lost
