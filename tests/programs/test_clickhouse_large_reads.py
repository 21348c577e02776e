"""Reads that ClickHouse sends singly to Apache ZooKeeper succeed as one batch, on servers with little memory."""
import concurrent.futures
import contextlib
import threading
import time

from clickhouse_engine import Engine
from harness import rawkeeper as k
from harness.quollens import Ensemble
from harness.quollsrv import QuollServer
from request_relay import RequestRelay
from s3_mock import Bucket

ROWS, ROW_BYTES = 25_000, 4000
QUEUE = "/clickhouse/tables/00000000-1111-2222-3333-444444444444/01/replicas/clickhouse-cluster-0-1/queue"
ENTRIES = 300_000


def test_select_and_backup_of_100_mb_finish_in_one_session(build_dir, tmp_path):
    backups = f"<backups><allowed_path>{tmp_path}/backups</allowed_path></backups>"
    with QuollServer(build_dir, args=["--http-listen", "off", "--set", "quoll.memoryInMb=512"]) as server, \
            Engine(tmp_path, [server.port], backups) as engine:
        engine.rows("CREATE TABLE map (k UInt64, v String) ENGINE = KeeperMap('/map') PRIMARY KEY k")
        for first in range(0, ROWS, 200):
            engine.rows(f"INSERT INTO map SELECT number, randomString({ROW_BYTES}) FROM numbers({first}, 200)")
        assert engine.rows("SELECT uniqExact(k), sum(length(v)) FROM map") == [[ROWS, ROWS * ROW_BYTES]]
        (_, status), = engine.rows(f"BACKUP TABLE map TO File('{tmp_path}/backups/map')")
        assert status == "BACKUP_CREATED"
        assert engine.value("SELECT uncompressed_size FROM system.backups") > ROWS * ROW_BYTES
        assert ["MULTI_READ" in features for features in engine.sessions()] == [True]
        print(f"peak memory: {server.rss_kb('VmHWM') >> 10} MiB")
        assert server.rss_kb("VmHWM") < 512 << 10


@contextlib.contextmanager
def writers(servers, path):
    """One for each server. Yields a list that afterwards has the longest wait of each, in seconds."""
    done, waits = threading.Event(), []

    def write(client):
        longest = 0.0
        while not done.wait(0.02):
            began = time.monotonic()
            client.must(k.set_data(path, bytes(200)))
            longest = max(longest, time.monotonic() - began)
        return longest

    with contextlib.ExitStack() as stack, concurrent.futures.ThreadPoolExecutor() as pool:
        futures = [pool.submit(write, stack.enter_context(k.KeeperClient(server.port))) for server in servers]
        try:
            yield waits
        finally:
            done.set()
        waits += [future.result() for future in futures]


def test_a_batch_of_300000_reads_causes_no_election(build_dir):
    paths = [f"{QUEUE}/queue-{n:010}" for n in range(ENTRIES)]
    batch = k.multi_read(*map(k.get, paths))
    with Ensemble(build_dir, props={"quoll.memoryInMb": 1024}) as ensemble:
        with k.KeeperClient(ensemble.leader().port) as client:
            for depth in range(2, QUEUE.count("/") + 2):
                client.must(k.create("/".join(QUEUE.split("/")[:depth])))
            for first in range(0, ENTRIES, 2000):
                client.must(k.multi(*(k.create(path, bytes(200)) for path in paths[first:first + 2000])))
            epoch = client.must(k.set_data(QUEUE, b"")).mzxid >> 32
        time.sleep(2)  # large writes raise the heartbeat timeout for a second
        for server in ensemble.servers:
            with k.KeeperClient(server.port) as reader:
                with writers(ensemble.servers, paths[-1]) as waits:
                    began = time.monotonic()
                    reader.post(batch)
                    response = k.Body(reader.frame())
                    took = time.monotonic() - began
                assert response.unpack(">iqi")[2] == 0
                assert reader.must(k.set_data(QUEUE, b"")).mzxid >> 32 == epoch
            # Decoding can outlast the session timeout on a busy machine, and this client does not ping.
            assert [err for _, err, _ in response.steps()] == [0] * ENTRIES
            print(f"{took:.1f} s; longest write {max(waits):.3f} s; peak memory {server.rss_kb('VmHWM') >> 10} MiB")
            assert server.rss_kb("VmHWM") < 1024 << 10


def is_queue_drop(request):
    return [step.op for step in request.steps] == [13, 503]


def without_removal_limit(request, frame):
    """Turns the engine's request into that of ClickHouse 25.8. The limit precedes the 9 bytes that end a multi."""
    return frame[:-13] + k.int32(-1) + frame[-9:] if is_queue_drop(request) else frame


def test_an_unlimited_drop_of_300000_files_causes_no_election(build_dir, tmp_path):
    top = "/clickhouse/s3queue" + "/00000000-1111-2222-3333-444444444444" * 2
    with Ensemble(build_dir, props={"quoll.memoryInMb": 512}) as ensemble, Bucket() as bucket:
        follower = next(server for server in ensemble.servers if server is not ensemble.leader())
        with RequestRelay(follower.port, without_removal_limit) as relay, Engine(tmp_path, [relay.port]) as engine:
            engine.rows(f"CREATE TABLE queue (n UInt64) ENGINE = S3Queue('{bucket.url}/*.csv', 'key', 'secret', 'CSV') "
                        f"SETTINGS mode = 'unordered', keeper_path = '{top}', tracked_files_limit = 0")
            with k.KeeperClient(follower.port) as client:
                for first in range(0, ENTRIES, 2000):
                    client.must(k.multi(*(k.create(f"{top}/processed/{n:020}") for n in range(first, first + 2000))))
                epoch = client.must(k.set_data(top, b"")).mzxid >> 32
                time.sleep(2)  # large writes raise the heartbeat timeout for a second
                relay.take()
                with writers(ensemble.servers, "/clickhouse") as waits:
                    began = time.monotonic()
                    engine.rows("DROP TABLE queue SYNC")
                    took = time.monotonic() - began
                assert client.ask(k.exists(top))[0] == -101, engine.log_tail()
                assert client.must(k.set_data("/clickhouse", b"")).mzxid >> 32 == epoch
            requests = relay.take()
            assert not any(step.path.startswith(f"{top}/processed/") for request in requests for step in request.steps)
            assert len(engine.sessions()) == 1
        peak = ensemble.leader().rss_kb("VmHWM") >> 10
        print(f"{sum(map(is_queue_drop, requests))} requests, {took:.1f} s; longest write {max(waits):.3f} s; "
              f"peak memory {peak} MiB")
        assert peak < 512
