"""Idle connections to every port, more than there are descriptors, while writes go on and log files and snapshots are made.

One process with all ports: `quoll up` with an ensemble of one. What connects must never get the descriptors that files, other servers and
the admin pages need. QUOLL_IDLE="CONNECTIONS WRITES HARD_LIMIT" is another size, e.g. "3000 100000 4096".
"""
import contextlib
import os
import resource
import socket
import subprocess
import time

import pytest

from harness.quollproc import QuollProcess, dig
from harness.rawzk import RawClient, create, set_data
from harness.zkserver import WAIT_S, eventually, free_port, running

IDLE, WRITES, HARD = map(int, os.environ.get("QUOLL_IDLE", "300 3000 256").split())
WINDOW = 50  # writes under way
PORTS = ("client", "quorum", "election", "http", "dns")
DNS_QUERY = b"\0\x1f\0\7\0\0\0\1\0\0\0\0\0\0\7cluster\5local\0\0\6\0\1"  # with its length


class Everything(QuollProcess):
    """Started with a soft limit far below the hard one, as most shells and service managers do."""

    def __init__(self, build_dir):
        self.ports = {p: free_port() for p in PORTS}
        quorum, election, client = (self.ports[p] for p in ("quorum", "election", "client"))
        keys = ["tickTime=2000", "initLimit=10", "syncLimit=5", "maxClientCnxns=0", f"snapCount={max(100, WRITES // 30)}", "preAllocSize=256",
                "standaloneEnabled=false", f"server.1=127.0.0.1:{quorum}:{election}:participant;127.0.0.1:{client}"]
        super().__init__(build_dir, "up", "--data", "data", "--dns-listen", f"127.0.0.1:{self.ports['dns']}",
                         *sum((["--set", k] for k in keys), []))
        self.ports["http"] = self.http_port
        (self.dir / "data").mkdir()
        (self.dir / "data" / "myid").write_text("1\n")

    def start(self, ready=True):
        with open(self.out, "ab") as out, open(self.err, "ab") as err:
            self.process = subprocess.Popen(self.args, stdout=out, stderr=err, stdin=subprocess.DEVNULL, cwd=self.dir, env=self.env,
                                            preexec_fn=lambda: resource.setrlimit(resource.RLIMIT_NOFILE, (HARD // 4, HARD)))
        running.add(self)
        eventually(self.ready, what=lambda: f"readiness: {self.log_tail()}")
        return self


class Writer:
    def __init__(self, port):
        self.client, self.sent, self.done = RawClient(port, timeout_s=WAIT_S), 0, 0
        assert self.client.call(create(0, "/written"))[2] == 0

    def write(self, count):
        end = self.done + count
        while self.done < end:
            while self.sent < end and self.sent - self.done < WINDOW:
                self.sent += 1
                self.client.send(set_data(self.sent, "/written", b"%d" % self.sent))
            xid, _, err, _ = self.client.reply()
            self.done += 1
            assert (xid, err) == (self.done, 0)


@pytest.fixture(scope="module")
def everything(build_dir):
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (min(hard, IDLE + 1024), hard))
    with Everything(build_dir) as e:
        yield e
    resource.setrlimit(resource.RLIMIT_NOFILE, (soft, hard))


def connect(port):
    """Without waiting: a server may have its hands full."""
    s = socket.socket()
    s.setblocking(False)
    s.connect_ex(("127.0.0.1", port))
    return s


def test_idle_connections_to_each_port_stop_nothing(everything):
    e = everything
    writer = Writer(e.ports["client"])
    logs = set()
    for port in PORTS:
        before, started = e.metric("quoll_connections_refused_total"), time.monotonic()
        idle = [connect(e.ports[port]) for _ in range(IDLE)]
        for _ in range(10):
            writer.write(WRITES // len(PORTS) // 10)
            logs.update(p.name for p in e.dir.glob("data/version-2/log.*"))
            assert e.http("/healthz") == (200, "ok\n"), port
        assert e.process.poll() is None, e.log_tail()
        refused = e.metric("quoll_connections_refused_total") - before
        print(f"{port}: {IDLE} idle connections, {WRITES // len(PORTS)} writes in {time.monotonic() - started:.1f} s, "
              f"{refused:.0f} refused, {e.metric('open_file_descriptor_count'):.0f} descriptors of {HARD}")
        if port == "client" and IDLE > HARD:
            assert refused > 0
        assert dig(e.ports["dns"], "nothing.default.svc.cluster.local") == []  # answered, by UDP
        for s in idle:
            s.close()
    assert writer.done == WRITES and len(logs) > 10, logs
    writer.client.close()
    text, refused = e.err.read_text(), e.metric("quoll_connections_refused_total")
    assert (text.count("out of file descriptors") in (1, 2) and "ulimit -Hn" in text) == (refused > 0)  # told, but not for each
    assert "Too many open files" not in text
    assert e.end() == 0


def test_a_dns_connection_replaces_an_idle_one_when_descriptors_are_short(build_dir):
    with Everything(build_dir) as e, contextlib.ExitStack() as idle:
        for _ in range(min(IDLE, HARD)):
            s = idle.enter_context(socket.create_connection(("127.0.0.1", e.ports["dns"]), WAIT_S))
            s.sendall(DNS_QUERY)
            assert s.recv(512)[2:4] == DNS_QUERY[2:4]
        assert IDLE < HARD or e.metric("quoll_connections_refused_total") > 0


def test_a_dns_connection_waits_until_a_descriptor_is_free(build_dir):
    with Everything(build_dir) as e:
        resource.prlimit(e.process.pid, resource.RLIMIT_NOFILE, (3, HARD))
        with socket.create_connection(("127.0.0.1", e.ports["dns"]), WAIT_S) as s:
            s.sendall(DNS_QUERY)
            eventually(lambda: "out of file descriptors" in e.err.read_text())
            resource.prlimit(e.process.pid, resource.RLIMIT_NOFILE, (HARD, HARD))
            assert s.recv(512)[2:4] == DNS_QUERY[2:4]
        assert e.metric("quoll_connections_refused_total") <= 10 * WAIT_S  # one for each attempt, 100 ms apart
