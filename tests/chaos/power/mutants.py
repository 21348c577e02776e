#!/usr/bin/python3
"""Builds quoll without each rule of tests/rules/syncs.toml, and requires that power/run.py notices.

A rule that is not listed in this file faces all scenarios. Exit status 1: a mutant was not noticed.
"""
import argparse
import os
import pathlib
import re
import shutil
import subprocess
import sys
import tomllib

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))
import chaos
from harness.paths import TOP

STATES, PATIENCE_S = 100, 20
# The scheduling decides which states a recording offers. Each is tried once, and some show a fault only if the damaged
# server happens to start in a bare majority.
ATTEMPTS = 20
# The scenario that notices each mutant soonest.
NOTICED_BY = {
    "standalone": ("log-is-synced", "file-sync-reaches-kernel", "directory-sync-reaches-kernel",
                   "new-directory-is-synced"),
    "standalone-two-disks": ("log-name-is-synced", "log-before-reached-zxid"),
    "without-force-sync": ("unsynced-log-before-snapshot", "unsynced-log-name-before-snapshot"),
    "purge": ("purge-snapshots-before-logs",),
    "purge-on-a-member": ("outer-reached-zxid-enters-epoch-first",),
    "cut-on-a-member": ("members-file-before-cut",),
    "member-becomes-standalone": ("members-removal-is-synced",),
    "repeated-snap": ("snapshot-name-is-synced", "snapshot-sync-before-rename"),
    "killed-before-sync": ("found-logs-are-synced", "found-log-is-rewritten"),
    "killed-before-directory-sync": ("found-log-names-are-synced", "found-snapshot-names-are-synced"),
    "cut": ("removed-file-is-synced", "newest-log-is-removed-first", "reached-zxid-before-truncation",
            "moved-file-is-synced", "cut-records-are-synced", "cut-records-name-is-synced"),
    "cut-read-only-log": ("log-copy-is-synced", "log-copy-name-is-synced"),
    "bootstrap": ("epoch-file-is-synced", "epoch-name-is-synced", "members-file-is-synced", "members-name-is-synced"),
    "elections": ("overwritten-epoch-is-synced",),
    "sync-by-trunc": ("truncated-log-is-synced",),
    "sync-by-snap": ("snapshot-is-synced",),
    "snap-in-a-bare-majority": ("leaders-snapshot-before-removal",),
    "member-killed-before-sync": ("found-members-file-is-synced", "found-epochs-are-synced"),
}
# Why no scenario notices these. Only their unit tests do.
OUT_OF_REACH = {
    "replaced-snapshot-stays-removed": "in a SNAP, both snapshots are equal, and the next step syncs their directory",
    "torn-end-stays-cut": "make_durable repeats this sync, except with forceSync=no, where a start may be refused",
    "unsynced-log-is-bounded": "no scenario has 2 MiB of writes in flight",
    "failed-sync-is-final": "the server exits at the first failed sync, before it could try again",
    "own-snapshots-before-logs": "an order of steps; no scenario truncates a log behind a fuzzy snapshot",
    "members-copy-comes-first": "an order of steps; after a power failure alone, servers recover from either order",
}


def build_without(rule):
    built = subprocess.run([TOP / "scripts/mutants", "--build", rule], stdout=subprocess.PIPE, text=True, check=True,
                           env={**os.environ, "BUILD": str(chaos.build_dir())})
    return pathlib.Path(built.stdout.splitlines()[-1])


def first_finding(rule, program, seed):
    """Returns what power/run.py finds in this program, or None."""
    scenarios = [name for name, rules in NOTICED_BY.items() if rule in rules]
    done = subprocess.run([chaos.HERE / "power/run.py", f"--program={program}", f"--seed={seed}", f"--states={STATES}",
                           f"--patience={PATIENCE_S}", *scenarios], stdout=subprocess.PIPE, text=True, check=False)
    if done.returncode == 0:
        return None
    found = re.search(r"^states: (\d+)\nfindings: \d+\n  (.*)(?s:.*)^logs and histories: (.*)", done.stdout, re.M)
    if not found:
        sys.exit(f"power/run.py failed without a finding, for {rule}:\n{done.stdout}")
    shutil.rmtree(found[3])
    return f"after {found[1]} states by {found[2]}"


def main():
    rules = list(tomllib.loads((TOP / "tests/rules/syncs.toml").read_text()))
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("rules", nargs="*", default=rules, metavar="RULE", help="default: all")
    parser.add_argument("--seed", type=int, default=chaos.new_seed())
    args = parser.parse_args()
    print(f"seed {args.seed}")
    missed = 0
    for rule in args.rules:
        if rule in OUT_OF_REACH:
            print(f"{rule}: skipped: {OUT_OF_REACH[rule]}", flush=True)
            continue
        program = build_without(rule)
        finding = next(filter(None, (first_finding(rule, program, args.seed + n) for n in range(ATTEMPTS))), None)
        program.unlink()
        missed += not finding
        print(f"{rule}: noticed {finding}" if finding else f"{rule}: NOT NOTICED", flush=True)
    return int(missed > 0)


if __name__ == "__main__":
    sys.exit(main())
