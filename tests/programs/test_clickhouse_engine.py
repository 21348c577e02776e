"""The current ClickHouse engine uses Keeper's extensions on Quoll, and gets the same results as on Apache ZooKeeper."""
import contextlib

import pytest

from clickhouse_engine import ALL_FEATURES, Engine, QueryError
from harness import rawkeeper
from harness.clients import close, connect
from harness.either import either_server
from harness.quollens import dump
from harness.zkserver import eventually
from kazoo.exceptions import NoAuthError
from kazoo.security import READ_ACL_UNSAFE, make_digest_acl
from request_relay import MULTI_READ, RequestRelay
from s3_mock import Bucket

MAX_BUFFER = 0xfffff  # the default of jute.maxbuffer
MOST_REQUESTS = {
    "insert": 2, "scan": 3, "update": 3, "delete": 3, "drop map": 915,
    "unordered: take": 44, "unordered: poll": 1, "unordered: drop": 3, "ordered: take": 88,
    "create replica 1": 28, "create replica 2": 27, "drop replica 2": 34,
}


@contextlib.contextmanager
def kazoo(server):
    client = connect(server.address)
    try:
        yield client
    finally:
        close(client)


@pytest.fixture(name="server")
def quoll(build_dir):
    with either_server(build_dir, "quoll") as server:
        yield server


def replica(name, path="/tables/t"):
    return f"CREATE TABLE {name} (k UInt64) ENGINE = ReplicatedMergeTree('{path}', '{name}') ORDER BY k"


def queue(bucket, mode, settings=""):
    return (f"CREATE TABLE queue (n UInt64) ENGINE = S3Queue('{bucket.url}/*.csv', 'key', 'secret', 'CSV') SETTINGS "
            f"mode = '{mode}', keeper_path = '/queues/{mode}', commit_on_select = 1, processing_threads_num = 1"
            f"{settings}")


TAKE = "SELECT count(), sum(n) FROM queue SETTINGS stream_like_engine_allow_direct_select = 1"


def files(count):
    return {f"{n:06}.csv": b"%d\n" % n for n in range(count)}


def statements(bucket):
    """(name, statement) for KeeperMap, replicas and S3Queue."""
    yield "create map", "CREATE TABLE map (k UInt64, v String) ENGINE = KeeperMap('/map') PRIMARY KEY k"
    yield "insert", "INSERT INTO map SELECT number, toString(number) FROM numbers(1000)"
    yield "scan", "SELECT * FROM map ORDER BY k"
    yield "update", "ALTER TABLE map UPDATE v = 'even' WHERE k % 2 = 0"
    yield "delete", "ALTER TABLE map DELETE WHERE k % 10 = 0"
    yield "look up", "SELECT * FROM map WHERE k IN (1, 2, 10, 5000) ORDER BY k"
    yield "scan again", "SELECT * FROM map ORDER BY k"
    yield "drop map", "DROP TABLE map SYNC"
    yield "create replica 1", replica("r1")
    yield "create replica 2", replica("r2")
    yield "replicas", "SELECT table, total_replicas, log_max_index FROM system.replicas ORDER BY table"
    yield "drop replica 1", "DROP TABLE r1 SYNC"
    yield "drop replica 2", "DROP TABLE r2 SYNC"
    for mode in "unordered", "ordered":
        yield f"{mode}: create", queue(bucket, mode)
        yield f"{mode}: take", TAKE
        yield f"{mode}: poll", TAKE
        yield f"{mode}: drop", "DROP TABLE queue SYNC"


def run_statements(engine, after_each=lambda name: None):
    """The rows of each statement, by its name."""
    results = {}
    with Bucket() as bucket:
        bucket.objects.update(files(40))
        for name, statement in statements(bucket):
            results[name] = engine.rows(statement)
            after_each(name)
    return results


def is_background_request(request):
    """Whichever statement runs, an S3Queue table lists its servers once a second, and a replica its failed parts."""
    return request.op == 12 and request.steps[0].path.endswith(("/registry", "/quorum/failed_parts"))


class Recording:
    """What the statements do on a new server: by name, their rows, their requests, and the paths after them."""

    def __init__(self, build_dir, kind, directory):
        self.requests, self.paths = {}, {}
        with either_server(build_dir, kind) as server, RequestRelay(server.port) as relay, kazoo(server) as client, \
                Engine(directory, [relay.port]) as engine:
            def record(name):
                self.requests[name] = [request for request in relay.take() if not is_background_request(request)]
                # The parents of these paths are compared. Their own names contain a random UUID.
                self.paths[name] = sorted(path.partition("/metadata/tables/")[0] for path in dump(client)
                                          if not path.startswith("/zookeeper"))

            self.features = engine.features()
            relay.take()
            self.rows = run_statements(engine, record)


@pytest.fixture(scope="module", name="on_apache")
def recording_on_apache(build_dir, tmp_path_factory):
    return Recording(build_dir, "apache", tmp_path_factory.mktemp("apache"))


@pytest.fixture(scope="module", name="on_quoll")
def recording_on_quoll(build_dir, tmp_path_factory):
    return Recording(build_dir, "quoll", tmp_path_factory.mktemp("quoll"))


def test_the_engine_reports_the_flags_by_name(on_quoll, on_apache):
    assert on_quoll.features == ALL_FEATURES
    assert on_apache.features == set()


def test_without_extended_types_only_create_ttl_is_missing(build_dir, tmp_path):
    """This shows that Quoll and ClickHouse agree on the order of the last two bits."""
    with either_server(build_dir, "quoll", extendedTypesEnabled="false") as server, \
            Engine(tmp_path, [server.port]) as engine:
        assert engine.features() == ALL_FEATURES - {"CREATE_TTL"}


def test_rows_and_znodes_are_the_same_as_on_apache(on_quoll, on_apache):
    assert on_quoll.rows == on_apache.rows
    assert on_quoll.paths == on_apache.paths
    assert len(on_quoll.rows["scan again"]) == 900
    assert on_quoll.rows["look up"] == [[1, "1"], [2, "even"]]
    for mode in "unordered", "ordered":
        assert on_quoll.rows[f"{mode}: take"] == [[40, 780]]
        assert on_quoll.rows[f"{mode}: poll"] == [[0, 0]]


def test_statements_need_few_requests(on_quoll, on_apache):
    for name in MOST_REQUESTS:
        print(f"{name}: {len(on_quoll.requests[name])} requests, on Apache {len(on_apache.requests[name])}")
    counts = {name: len(on_quoll.requests[name]) for name in MOST_REQUESTS}
    assert {name: count for name, count in counts.items() if count > MOST_REQUESTS[name]} == {}
    sent = {step.op for requests in on_quoll.requests.values() for request in requests for step in request.steps}
    assert sent >= {501, 502, 503}


@pytest.mark.parametrize("options", [
    {"use_xid_64": "true"},
    {"use_compression": "true"},
    {"identity": "clickhouse:secret", "root": "/cluster"},
    {"identity": "clickhouse:secret", "root": "/cluster", "use_xid_64": "true"},
], ids="+".join)
def test_connection_options_change_no_result(server, tmp_path, on_apache, options):
    with kazoo(server) as stranger, Engine(tmp_path, [server.port], **options) as engine:
        stranger.create("/cluster")
        assert engine.features() == ALL_FEATURES
        assert run_statements(engine) == on_apache.rows
        assert len(engine.sessions()) == 1
        if "root" in options:
            assert sorted(stranger.get_children("/")) == ["cluster", "zookeeper"]
            with pytest.raises(NoAuthError):
                stranger.get("/cluster/maps")  # created by createIfNotExists


def test_with_64_bit_xids_the_engine_reconnects_without_compression(server, tmp_path):
    with Engine(tmp_path, [server.port], use_xid_64="true", use_compression="true") as engine:
        assert engine.features() == ALL_FEATURES
    eventually(lambda: "unsupported ClickHouse option: remove use_compression" in server.log_tail())


def test_the_log_says_that_tracing_is_unsupported(server, tmp_path):
    with Engine(tmp_path, [server.port], use_xid_64="true", pass_opentelemetry_tracing_context="true") as engine, \
            pytest.raises(QueryError):
        engine.connect()
    eventually(lambda: "unsupported ClickHouse option: remove pass_opentelemetry_tracing_context" in server.log_tail())


@pytest.mark.parametrize("kind", ["apache", "quoll"])
def test_a_read_only_root_does_not_lock_the_engine_out(build_dir, tmp_path, kind):
    """On Quoll the engine sends createIfNotExists for every ancestor, including those that it may not create."""
    with either_server(build_dir, kind) as server, kazoo(server) as admin:
        admin.create("/clickhouse", acl=[make_digest_acl("clickhouse", "secret", all=True)])
        admin.set_acls("/", READ_ACL_UNSAFE)
        with Engine(tmp_path, [server.port], identity="clickhouse:secret") as engine:
            engine.rows(replica("r1", "/clickhouse/tables/shard1/t"))
            assert engine.column("SELECT total_replicas FROM system.replicas") == [1]


@pytest.mark.parametrize("options", [{}, {"identity": "clickhouse:secret", "use_xid_64": "true"}], ids="+".join)
def test_flags_in_a_tree_copied_from_keeper_are_ignored(server, tmp_path, on_apache, options):
    with kazoo(server) as client:
        client.create(rawkeeper.FLAGS_PATH, b"\xff\xff", makepath=True)
        client.create(rawkeeper.VERSION_PATH, b"6")
    with Engine(tmp_path, [server.port], **options) as engine:
        assert engine.features() == ALL_FEATURES
        assert run_statements(engine) == on_apache.rows


@pytest.mark.parametrize("kind", ["apache", "quoll"])
def test_a_scan_may_exceed_the_packet_limit(build_dir, tmp_path, kind):
    """On Apache these are single reads. On Quoll they are multiReads, whose request and response exceed the limit."""
    with either_server(build_dir, kind) as server, RequestRelay(server.port) as relay, \
            Engine(tmp_path, [relay.port]) as engine:
        engine.rows("CREATE TABLE map (k String, v String) ENGINE = KeeperMap('/map') PRIMARY KEY k")
        for first in range(0, 4000, 200):
            engine.rows(f"INSERT INTO map SELECT leftPad(toString(number), 500), repeat('v', 3000) "
                        f"FROM numbers({first}, 200)")
        assert engine.rows("SELECT uniqExact(k), sum(length(v)) FROM map") == [[4000, 12_000_000]]
        assert len(engine.sessions()) == 1
        if kind == "quoll":
            assert max(request.size for request in relay.take() if request.op == MULTI_READ) > MAX_BUFFER


def fill(server, parent, count):
    with rawkeeper.KeeperClient(server.port) as client:
        for first in range(0, count, 1000):
            client.must(rawkeeper.multi(*(rawkeeper.create(f"{parent}/{n}") for n in range(first, first + 1000))))


@pytest.mark.parametrize("table", ["replica", "queue"])
def test_a_drop_of_more_znodes_than_one_request_may_remove(server, tmp_path, table):
    with Bucket() as bucket, kazoo(server) as client, Engine(tmp_path, [server.port]) as engine:
        create, top, parent = {"replica": (replica("replica"), "/tables/t", "blocks"),
                               "queue": (queue(bucket, "unordered"), "/queues/unordered", "processed")}[table]
        engine.rows(create)
        fill(server, f"{top}/{parent}", 12000)
        engine.rows(f"DROP TABLE {table} SYNC")
        assert not client.exists(top), engine.log_tail()
        assert len(engine.sessions()) == 1


def test_transactions_commit_and_roll_back(server, tmp_path):
    extra = "<allow_experimental_transactions>1</allow_experimental_transactions>"
    with Engine(tmp_path, [server.port], extra) as engine:
        engine.rows("CREATE TABLE t (n UInt64) ENGINE = MergeTree ORDER BY n")
        for n, end in enumerate(["COMMIT", "ROLLBACK", "COMMIT"]):
            for statement in "BEGIN TRANSACTION", f"INSERT INTO t SETTINGS async_insert = 0 VALUES ({n})", end:
                engine.rows(statement)
        assert engine.column("SELECT n FROM t ORDER BY n") == [0, 2]
