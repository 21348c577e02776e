"""A server whose stdout and stderr are a full pipe keeps serving, and accounts for the output that it drops."""
import contextlib
import os
import re
import select
import subprocess
import time

import pytest

from harness import zkjute as j
from harness.adminhttp import fetch
from harness.goodclient import call, session
from harness.quollsrv import QuollServer
from harness.zkserver import WAIT_S, eventually, free_port, running

AUDIT = "--set", "audit.enable=true"
RECORD = re.compile(r"operation=delete\tznode=/(\d+)-x*\t|operation=auditRecordsDropped\tcount=(\d+)\t")


class PipedServer(QuollServer):
    """Its output is a pipe that is full from the start."""

    def __init__(self, build_dir, *args):
        self.http_port = free_port()
        super().__init__(build_dir, args=["--http-listen", f"127.0.0.1:{self.http_port}", *AUDIT, *args])
        self.output, self.input = os.pipe()
        filler = os.open(f"/proc/self/fd/{self.input}", os.O_WRONLY | os.O_NONBLOCK)  # the server's end stays blocking
        with contextlib.suppress(BlockingIOError):
            while True:
                os.write(filler, b"\n" * 4096)
        os.close(filler)

    def start(self, wait=True):
        args, _ = self.command()
        self.process = subprocess.Popen(args, stdout=self.input, stderr=self.input, stdin=subprocess.DEVNULL)
        running.add(self)
        if wait:
            eventually(lambda: fetch(self.http_port, "/readyz")[0] == 200, what="readiness")
        return self

    def metric(self, name):
        return int(re.search(rf"^{name} (\d+)$", fetch(self.http_port, "/metrics")[2], re.M)[1])

    def read_until(self, text):
        parts = []
        while text.encode() not in b"".join(parts[-2:]):
            assert select.select([self.output], [], [], WAIT_S)[0], f"no {text!r} in the output"
            parts.append(os.read(self.output, 1 << 16))
        return b"".join(parts).decode()

    def close(self):
        super().close()
        os.close(self.input)
        os.close(self.output)


def test_audit_records_are_kept_in_order_and_a_gap_is_stated(build_dir):
    with PipedServer(build_dir) as server:
        link = session(server)
        for i in range(200):  # 20 MB of records
            call(link, j.DELETE, j.path_version(f"/{i}-" + "x" * 100000, -1))
        dropped = server.metric("quoll_audit_records_dropped_total")
        assert 0 < dropped < 40 and server.metric("quoll_log_lines_dropped_total") == 0
        text = server.read_until("auditRecordsDropped")
        assert text.index("operation=serverStart") < text.index("is running:")
        assert RECORD.findall(text) == [(str(i), "") for i in range(200 - dropped)] + [("", str(dropped))]
        call(link, j.DELETE, j.path_version("/after", -1))
        server.read_until("znode=/after")
        assert server.metric("quoll_audit_records_dropped_total") == dropped


def test_a_signal_stops_the_server(build_dir):
    with PipedServer(build_dir) as server:
        server.process.terminate()
        assert server.process.wait(WAIT_S) == 0


@pytest.mark.parametrize("args", ((), ("--log-json",)))
def test_a_failed_start_exits(build_dir, args):
    server = PipedServer(build_dir, "--set", "tickTime=soon", *args)
    with server.start(wait=False):
        assert server.process.wait(WAIT_S) == 2


def test_an_audit_record_is_written_before_the_reply(build_dir):
    with QuollServer(build_dir, args=["--http-listen", "off", *AUDIT, "--set", "forceSync=no"]) as server:
        link, waited_s = session(server), 0
        with open(server.log_path, encoding="utf-8") as log:
            for i in range(300):
                began = time.monotonic()
                call(link, j.DELETE, j.path_version(f"/{i}-", -1))
                waited_s += max(time.monotonic() - began - 0.001, 0)
                # The server waits 1 ms for each record, and 50 ms beyond that. A busy machine can use that up.
                assert f"znode=/{i}-" in log.read() or waited_s >= 0.05
