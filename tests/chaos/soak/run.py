#!/usr/bin/python3
"""Runs every daemon under a light, changing load, to find what grows without bound.

Three servers that purge run beside sync, dns, proxy, xds, console, etcd and publish. The servers use TLS among
themselves, and with half of their clients. The amount of live data stays the same, but no path, ACL, identity, client
address or name is used twice. Leaders change without a restart.

soak/verdict.py judges each process's memory, file descriptors, threads, metric series and files. A few minutes find a
coarse leak, and an hour a slow one. Only a run with --no-elections finds what grows until a server's role ends.
Needs root, for a network namespace.

Exit status 1: there are findings, and samples.tsv and the logs are kept. 77: this machine cannot run the test.
"""
import argparse
import collections
import contextlib
import os
import pathlib
import shutil
import signal
import sys
import threading
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))
import chaos
import netns
import soak.verdict
from harness import adminhttp
from harness.zkserver import ZkServer
from soak.site import Site

SAMPLES = 60


def disk_use(folder):
    """The size of each file, in kB."""
    for path in (pathlib.Path(directory, name) for directory, _, names in os.walk(folder) for name in names):
        with contextlib.suppress(FileNotFoundError):
            yield path.stat().st_blocks // 2


def sample(daemon):
    proc = pathlib.Path(f"/proc/{daemon.process.pid}")
    sizes = list(disk_use(daemon.datadir / "data")) if isinstance(daemon, ZkServer) else []
    status, _, metrics = adminhttp.fetch(daemon.http_port, "/metrics")
    assert status == 200, f"no metrics to count: status {status}: {metrics}"
    return {"memory_kb": daemon.rss_kb("RssAnon") + daemon.rss_kb("VmSwap"),
            "mappings": len((proc / "maps").read_text().splitlines()),
            "file_descriptors": len(os.listdir(proc / "fd")), "threads": len(os.listdir(proc / "task")),
            "metric_series": sum(not line.startswith("#") for line in metrics.splitlines()),
            "files": len(sizes), "disk_kb": sum(sizes)}


class Load:
    """Repeats each step in a thread of its own. Steps may fail, as they do during an election."""

    def __init__(self, intervals, log):
        self.successes, self.failed = {step.__name__: [] for step in intervals}, collections.Counter()
        self.began = time.monotonic()
        self.stopping, self.log = threading.Event(), log
        self.threads = [threading.Thread(target=self.repeat, args=item, daemon=True) for item in intervals.items()]

    def repeat(self, step, interval_s):
        while not self.stopping.wait(interval_s):
            try:
                step()
                self.successes[step.__name__].append(time.monotonic() - self.began)
            except Exception as error:
                self.failed[step.__name__] += 1
                print(f"{time.monotonic():.3f} {step.__name__}: {error!r}", file=self.log, flush=True)

    def __enter__(self):
        for thread in self.threads:
            thread.start()
        return self

    def __exit__(self, *exc):
        self.stopping.set()
        for thread in self.threads:
            thread.join()


def observe(site, seconds, table, verdict):
    """Returns the samples by process, or None if one has exited."""
    samples, began = collections.defaultdict(list), time.monotonic()
    print("seconds", "process", *soak.verdict.NOISE, sep="\t", file=table)
    for turn in range(1, SAMPLES + 1):
        time.sleep(max(0, began + seconds * turn / SAMPLES - time.monotonic()))
        for name, daemon in site.processes.items():
            if (status := daemon.process.poll()) is not None:
                verdict.findings.append(f"a daemon exits: {name}, with status {status}: {daemon.log_tail(1)}")
                return None
            samples[name].append(row := sample(daemon))
            print(round(time.monotonic() - began), name, *(row[metric] for metric in soak.verdict.NOISE),
                  sep="\t", file=table, flush=True)
    return samples


def run(build_dir, args, folder):
    verdict = chaos.Verdict()
    with contextlib.ExitStack() as stack:
        site = Site(build_dir, folder, stack)
        log, table = (stack.enter_context(open(folder / name, "w", encoding="utf-8"))
                      for name in ("failed-steps.log", "samples.tsv"))
        elections = {} if args.no_elections else {site.force_election: soak.verdict.TERM_S}
        with Load(site.loads() | elections, log) as load:
            samples = observe(site, args.seconds, table, verdict)
            seconds = time.monotonic() - load.began
        for name, daemon in site.processes.items():
            shutil.copy(daemon.log_path if isinstance(daemon, ZkServer) else daemon.err, folder / f"{name}.log")
    succeeded = {kind: len(times) for kind, times in load.successes.items()}
    verdict.figures.update(steps=succeeded, failed_steps=dict(load.failed))
    if samples:
        verdict.findings += [*soak.verdict.check_growth(samples), *soak.verdict.check_load(succeeded, load.failed),
                             *soak.verdict.check_progress(load.successes, seconds)]
        for name, rows in samples.items():
            verdict.figures[f"memory of {name}"] = f"{soak.verdict.levels([row['memory_kb'] for row in rows])} kB"
    return verdict


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--seconds", type=float, default=3600, help="default: %(default)s")
    parser.add_argument("--no-elections", action="store_true",
                        help=f"keep one leader (default: an election every {soak.verdict.TERM_S} s)")
    parser.add_argument("--keep", action="store_true", help="keep the samples and logs of a run without findings too")
    args = parser.parse_args()
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # so that the daemons are stopped too
    netns.network_or_exit(0)
    chaos.run_and_tell(args, "quoll-soak-", lambda build_dir, folder: run(build_dir, args, folder))


if __name__ == "__main__":
    main()
