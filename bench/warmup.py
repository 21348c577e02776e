"""Warms a server up. A JVM needs up to a minute of a workload to reach its full rate."""
import json
import os
import pathlib
import statistics
import subprocess
import sys
from collections.abc import Callable

QUOLL = pathlib.Path(os.environ.get("BUILD", pathlib.Path(__file__).resolve().parent.parent / "build")) / "quoll"
MIX = "get=40,set=20,create=10,delete=10,ephemeral=10,multi=5,children=5"
WINDOW = 3
STEADY = 1.03
LEAST_ROUNDS = 10
MOST_ROUNDS = 40
ROUND_S = 3


def until_steady(rate: Callable[[], float]) -> None:
    """Repeats a round until three more rounds have not raised the best running median of the rates by 3%."""
    rates = [rate() for _ in range(LEAST_ROUNDS)]
    while True:
        medians = [statistics.median(rates[i:i + WINDOW]) for i in range(len(rates) - WINDOW + 1)]
        if max(medians[-WINDOW:]) <= STEADY * max(medians[:-WINDOW]):
            return
        if len(rates) >= MOST_ROUNDS:
            print(f"warning: the rate still rises after {len(rates)} rounds of warm-up", file=sys.stderr)
            return
        rates.append(rate())


def with_load(address: str, *flags: object) -> None:
    """flags: of `quoll bench`. Without any, a mix of all operations prepares a benchmark that has no rate itself."""
    command = [QUOLL, "bench", "--zk", address, "--warm-up", 0, "-d", ROUND_S, "--path", "/warm-up", "-o", "json",
               "--timeout", "1m", *(flags or ("--mix", MIX))]
    until_steady(lambda: float(json.loads(subprocess.check_output(list(map(str, command))))["ops_per_s"]))
