"""Requests that are in flight when the leader changes are answered once, in order, on the same connection."""
import concurrent.futures
import struct
import tempfile
import threading

import pytest
from harness import rawzk
from harness.quollens import Ensemble
from harness.zkserver import eventually

PROPS = {"preAllocSize": 1024, "tickTime": 2000}
PIPELINED = 20


@pytest.fixture(autouse=True)
def data_in_memory(monkeypatch):
    """A disk that others keep busy lengthens the leader's timeout."""
    monkeypatch.setattr(tempfile, "tempdir", "/dev/shm")


class Counter:
    """Pipelines conditional writes and reads of an ephemeral znode. A lost, repeated or reordered write fails."""

    def __init__(self, server):
        self.client = rawzk.RawClient(server.port, timeout_ms=40000)
        self.path, self.version = f"/counter{server.myid}", 0
        assert self.client.call(rawzk.create(1, self.path, flags=1))[2] == 0

    def run(self, stop):
        while not stop.is_set():
            versions = range(self.version, self.version + PIPELINED)
            self.client.send(b"".join(rawzk.set_data(2 * v + 2, self.path, b"x" * 100, v)
                                      + rawzk.with_watch(2 * v + 3, rawzk.EXISTS, self.path) for v in versions))
            for xid in range(2 * versions.start + 2, 2 * versions.stop + 2):
                answered, _, error, stat = self.client.reply()
                assert (answered, error) == (xid, 0)
                assert struct.unpack(">i", stat[32:36])[0] == xid // 2
            self.version = versions.stop


def await_progress(counters, runs):
    goals = [(counter, counter.version + 15 * PIPELINED) for counter in counters]
    eventually(lambda: any(run.done() for run in runs) or all(counter.version >= goal for counter, goal in goals),
               what="further writes")


@pytest.mark.parametrize("fault", ["pause", "kill9", "stop"])
def test_pipelined_requests_see_a_change_of_leader_only_as_a_delay(build_dir, fault):
    with Ensemble(build_dir, "qqqQ", PROPS) as e, concurrent.futures.ThreadPoolExecutor(4) as pool:
        leader, stop = e.leader(), threading.Event()
        others = [Counter(s) for s in e.servers if s is not leader]
        counters = others + [Counter(leader)] if fault == "pause" else others
        runs = [pool.submit(counter.run, stop) for counter in counters]
        try:
            await_progress(counters, runs)
            getattr(leader, fault)()
            await_progress(others, runs)
            if fault == "pause":
                leader.resume()
            await_progress(counters, runs)
        finally:
            stop.set()
        assert [run.exception() for run in runs] == [None] * len(runs), e.logs()
        assert e.leader() is not leader
