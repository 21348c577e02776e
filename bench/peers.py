"""Load on a ZooKeeper and on redis, with the same figures from both."""
import json
import pathlib
import re
import socket
import subprocess

from harness.zkserver import ZkServer

ROOT = pathlib.Path(__file__).resolve().parent.parent


class Redis(ZkServer):
    """Unless args say otherwise, its log is synced as often as ours: after each turn of its loop, before the answers."""

    def __init__(self, datadir, args=("--appendonly", "yes", "--appendfsync", "always")):
        super().__init__(datadir)
        self.args = args

    def command(self):
        return ["redis-server", "--port", str(self.port), "--dir", str(self.datadir), "--save", "", *self.args], None

    def ask(self, *words):
        return subprocess.run(["redis-cli", "-p", str(self.port), *map(str, words)], capture_output=True, text=True, check=False).stdout.strip()

    def mode(self):
        return "standalone" if self.ask("ping") == "PONG" else None

    def load(self, op, conns, flight, seconds):
        def run(count):
            done = subprocess.run(["redis-benchmark", "-p", str(self.port), "-t", op, "-c", str(conns), "-P", str(flight), "-d", "100", "-r", str(conns),
                                   "-n", str(count)], capture_output=True, text=True, check=True).stdout.replace("\r", "\n")
            at = {float(share): float(ms) * 1000 for share, ms in re.findall(r"^([\d.]+)% <= ([\d.]+) milliseconds \(cum", done, re.M)}
            rate = float(re.search(r"throughput summary: ([\d.]+)", done)[1])
            return rate, at[min(s for s in at if s >= 50)], at[min(s for s in at if s >= 99.9)]
        return run(int(run(2000 * flight)[0] * seconds))  # it counts requests, not seconds


class Floor(ZkServer):
    """bench/floor.c: one thread that reads a request, appends it to a file, syncs and answers."""

    def command(self):
        return [ROOT / "build" / "bench" / "floor", "log", str(self.port), self.datadir / "log"], None

    def mode(self):
        with socket.socket() as s:
            return "standalone" if s.connect_ex((self.host, self.port)) == 0 else None


def zk_load(address, op, conns, flight, seconds, *more, warm_up=0):
    """Operations per second, and p50 and p99.9 in us."""
    args = ["bench", "--zk", address, "--mix", op, "-c", conns, "-i", flight, "-d", seconds, "--keys", conns, "--warm-up", warm_up, "-o", "json", *more]
    r = json.loads(subprocess.run([ROOT / "build" / "quoll", *map(str, args)], stdout=subprocess.PIPE, check=True).stdout)
    return r["ops_per_s"], r["latency_us"]["p50"], r["latency_us"]["p99.9"]
