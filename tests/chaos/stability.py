#!/usr/bin/python3
"""Counts elections of three servers with default timeouts under conditions that must not cause any.

usage: stability.py [--seconds S] [CASE...]

  load     full write load, while four busy processes per core compete for the CPU
  delay    50 ms of delay with 25 ms of jitter between the members, each way
  paused   one follower is stopped again and again, for 0.1 to 12 s
  cut      one follower is cut off from the leader alone, again and again, for as long

Exit status 1: there was an election. QUOLL_BUILD: the build directory.
"""
import argparse
import contextlib
import itertools
import json
import os
import signal
import subprocess
import sys
import time

import chaos
from harness.quollens import Ensemble
from harness.relayed import RelayedEnsemble

DEFAULTS = {"tickTime": 2000, "initLimit": 10, "syncLimit": 5}
OUTAGES_S = (0.6, 3, 0.1, 12, 0.39, 1.2)  # around the leader timeout, and beyond syncLimit
FULL_LOAD = ("-c", "50", "-i", "32")
LIGHT_LOAD = ("-c", "4", "--rate", "20")


@contextlib.contextmanager
def running(command, **options):
    with subprocess.Popen(command, **options) as process:
        try:
            yield process
        finally:
            process.kill()


def repeat_outage(seconds, begin, end):
    deadline = time.monotonic() + seconds
    for length in itertools.cycle(OUTAGES_S):
        left = deadline - time.monotonic()
        if left <= 0:
            return
        begin()
        time.sleep(min(length, left))
        end()
        time.sleep(1)


def load(_ensemble, seconds):
    with contextlib.ExitStack() as stack:
        for _ in range(4 * len(os.sched_getaffinity(0))):
            stack.enter_context(running(["sh", "-c", "while :; do :; done"]))
        time.sleep(seconds)


def delay(ensemble, seconds):
    ensemble.delay_s = (0.025, 0.075)
    time.sleep(seconds)


def paused(ensemble, seconds):
    follower = ensemble.followers()[0]
    repeat_outage(seconds, follower.pause, follower.resume)


def cut(ensemble, seconds):
    leader, follower = ensemble.leader(), ensemble.followers()[0]
    repeat_outage(seconds, lambda: ensemble.cut(leader, follower), ensemble.heal)


CASES = {"load": (load, Ensemble, FULL_LOAD), "delay": (delay, RelayedEnsemble, LIGHT_LOAD),
         "paused": (paused, Ensemble, FULL_LOAD), "cut": (cut, RelayedEnsemble, LIGHT_LOAD)}


def count_elections(name, seconds):
    """Each election begins an epoch."""
    disturb, kind, writes = CASES[name]
    build = chaos.build_dir()
    with kind(build, "qqq", DEFAULTS) as ensemble:
        epoch = ensemble.leader().zxid() >> 32
        hosts = ensemble.hosts if name in ("load", "delay") else ensemble.leader().address
        with running([build / "quoll", "bench", "--zk", hosts, "--mix", "set", "--warm-up", "0", "--timeout", "40000",
                      "-d", str(seconds + 60), "-o", "json", *writes], stdout=subprocess.PIPE) as bench:
            disturb(ensemble, seconds)
            timeouts = [s.mntr().get("zk_leader_timeout_ms", "-") for s in ensemble.servers]
            bench.send_signal(signal.SIGINT)
            written = json.loads(bench.communicate()[0])["ok"]
        elections = (ensemble.leader().zxid() >> 32) - epoch
        print(f"{name}: {elections} elections in {seconds} s, {written} writes; "
              f"timeouts at the end: {', '.join(timeouts)} ms", flush=True)
        if elections:
            print(ensemble.logs(30), file=sys.stderr)
    return elections


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter,
                                     usage=argparse.SUPPRESS)
    parser.add_argument("--seconds", type=int, default=600, help="duration of each case (default: 600)")
    parser.add_argument("cases", nargs="*", metavar="CASE", help="default: all")
    options = parser.parse_args()
    for name in set(options.cases) - CASES.keys():
        parser.error(f"unknown case '{name}': expected one of {', '.join(CASES)}")
    return sum(count_elections(name, options.seconds) for name in options.cases or CASES) > 0


if __name__ == "__main__":
    sys.exit(main())
