#!/usr/bin/python3
"""Starts real servers on what a power failure may leave of their files. kill -9 cannot show a missing sync.

Each scenario runs once, and records the file operations of all servers and commands, and every acknowledgement. For
many moments of that trace, servers then start on files that lack unsynced sectors, sizes and names. They must serve
without an operator, have every acknowledged write and no partial or withdrawn one, agree, and accept a new write.
Every fourth recovery loses power in turn. The trace also has to show that a start syncs the files that it finds, and
a command those that it changes.

The seed repeats the choices, but not the scheduling.
Exit status 1: there are findings, and the files and logs of each are kept.
"""
import argparse
import contextlib
import itertools
import pathlib
import random
import shutil
import signal
import sys
import tempfile
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))
import chaos
import power.states
from harness.zkserver import WAIT_S
from power.lab import Finding, Lab, write_image
from power.recovery import Promises, check_recovery
from power.scenarios import SCENARIOS

MEMORY = "/dev/shm" if pathlib.Path("/dev/shm").is_dir() else None
AGAIN = 0.25  # the share of recoveries that lose power in turn


def recover(lab, state, kept):
    """Raises a Finding with its story, and leaves the files that the servers started on in `kept`."""
    stories = []
    while True:
        stories.append(state.story)
        lab.power_on(state)
        lab.phase("recovery")
        try:
            check_recovery(lab, Promises.of(state.promises))
        except Finding as finding:
            write_image(kept / "disks", state.images)
            raise Finding("\n    ".join((str(finding), *stories))) from None
        lab.kill(*lab.running())
        if lab.rng.random() >= AGAIN:
            return
        state = power.states.random_state(lab.replay()[0], None, lab.rng)


def run_scenario(name, build_dir, args, kept, verdict):
    """Stops at the scenario's first finding."""
    count = 0
    kept.mkdir()
    with tempfile.TemporaryDirectory(prefix="quoll-power-", dir=MEMORY) as work, contextlib.closing(
            Lab(build_dir, args.program or build_dir / "quoll", pathlib.Path(work).resolve(),
                random.Random(f"{args.seed} {name}"), args.patience)) as lab:
        try:
            SCENARIOS[name](lab)
            lab.kill(*lab.running())
            deadline = time.monotonic() + args.seconds / len(args.scenarios)
            for state in itertools.islice(power.states.states(lab.replay()[0], lab.rng), args.states):
                count += 1
                recover(lab, state, kept)
                if not args.states and time.monotonic() > deadline:
                    break
            if not count:
                raise Finding("nothing was checked: the scenario has no phase, or nothing happens in it")
        except Finding as finding:
            verdict.findings.append(f"{name}: {finding}")
        finally:
            for log in lab.folder.glob("*.out"):
                shutil.copy(log, kept)
    print(f"{name}: {count} states", flush=True)
    verdict.figures["states"] += count


def run(build_dir, args, folder):
    verdict = chaos.Verdict()
    verdict.figures.update(seed=args.seed, scenarios=len(args.scenarios), states=0)
    for name in args.scenarios:
        run_scenario(name, build_dir, args, folder / name, verdict)
    return verdict


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("scenarios", nargs="*", default=list(SCENARIOS), metavar="SCENARIO",
                        help=f"default: all of {', '.join(SCENARIOS)}")
    parser.add_argument("--seconds", type=float, default=600,
                        help="time for the recoveries, which the scenarios share (default: %(default)s)")
    parser.add_argument("--states", type=int, help="recover from this many states of each scenario, however long")
    parser.add_argument("--patience", type=float, default=WAIT_S,
                        help="seconds within which a server must serve (default: %(default)s)")
    parser.add_argument("--program", type=lambda text: pathlib.Path(text).resolve(),
                        help="the quoll to test (default: that of QUOLL_BUILD)")
    parser.add_argument("--seed", type=int, default=chaos.new_seed())
    parser.add_argument("--keep", action="store_true", help="keep the logs of a run without findings too")
    args = parser.parse_args()
    if unknown := set(args.scenarios) - set(SCENARIOS):
        parser.error(f"unknown scenario '{unknown.pop()}': expected one of {', '.join(SCENARIOS)}")
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # so that the servers are stopped too
    chaos.run_and_tell(args, "quoll-power-", lambda build_dir, folder: run(build_dir, args, folder))


if __name__ == "__main__":
    main()
