#!/usr/bin/python3
"""Puts the same clients and the same trouble on a Quoll ensemble and on one of Apache ZooKeeper, and compares them.

--kinds has a letter for each server of the Quoll ensemble, in capitals for an observer: q is the Quoll of QUOLL_BUILD,
and r is the Quoll of --release. Apache's ensemble has the same shape. Each cell of the table is "Quoll / Apache".
With the letter a, Apache ZooKeeper is compared with itself, which shows the noise.

A trouble in which Quoll is worse is repeated, and fails the run if the same difference shows in every attempt.
comparison/verdict.py has the tolerances and the listed cases. Needs root, for network namespaces.

Exit status 1: Quoll is worse or did not replace a paused leader, and the logs are kept.
Exit status 77: this machine cannot run the comparison.
"""
import argparse
import contextlib
import logging
import multiprocessing
import os
import pathlib
import signal
import sys
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))
import chaos
import comparison.verdict
import netns
from comparison.side import Side, host_name
from comparison.troubles import TROUBLES
from compat import freeze
from harness import apache, javaclient, kdc, quorum_tls
from harness.paths import TOP
from harness.pki import Pki

START_S = 0.2  # for the order to begin to reach all clients
MISSED_ELECTIONS = 5  # on a busy machine, the heartbeat timeout exceeds the shortest pause for a while


def serve(pipe, arguments):
    """Calls the methods of a Side, until SIGTERM."""
    try:
        with contextlib.suppress(KeyboardInterrupt), Side(*arguments) as side:
            while True:
                method, argument = pipe.recv()
                pipe.send(getattr(side, method)(argument))
    except netns.Unable as error:
        pipe.send(error)


@contextlib.contextmanager
def side_process(*arguments):
    """The pipe to a process with a Side."""
    ours, theirs = multiprocessing.Pipe()
    process = multiprocessing.Process(target=serve, args=(theirs, arguments))
    process.start()
    theirs.close()
    try:
        yield ours
    finally:
        process.terminate()
        process.join()


def call(sides, method, argument):
    """On all of these sides at once."""
    for side in sides:
        with contextlib.suppress(BrokenPipeError):  # its last message says why
            side.send((method, argument))
    results = [side.recv() for side in sides]
    for result in results:
        if isinstance(result, netns.Unable):
            raise result
    return results


def attempt(sides, name, allowance):
    trouble, measured = TROUBLES[name], []
    for turn in [[side] for side in sides] if trouble.heavy else [sides]:
        call(turn, "prepare", name)
        measured += call(turn, "run", time.monotonic() + START_S)
    return comparison.verdict.Attempt(*measured, comparison.verdict.compare(*measured, allowance))


def examine(sides, name, args, log):
    """Returns the Attempts at one trouble, without those that lack an expected election.

    Prints the largest differences, and writes all to the log.
    """
    mixed = {"quoll.leaderTimeoutMs": "0"} if "a" in args.kinds.lower() else {}
    allowance = TROUBLES[name].allowance.under({**args.settings, **mixed}).among(args.kinds)
    attempts, missed = [], 0
    while len(attempts) < args.attempts and missed < MISSED_ELECTIONS:
        began = time.monotonic()
        result = attempt(sides, name, allowance)
        title = f"{name}, attempt {len(attempts) + 1}: {time.monotonic() - began:.0f} s, load {os.getloadavg()[0]:.1f}"
        print(title, *comparison.verdict.summary(result.differences), sep="\n  ", flush=True)
        print(title, *result.differences, sep="\n  ", file=log, flush=True)
        if comparison.verdict.lacks_election(result, allowance):
            print("  not counted: no election took place", flush=True)
            missed += 1
            continue
        attempts.append(result)
        if not comparison.verdict.persistent(attempts):
            break
    return attempts


def tls_settings(kinds, folder):
    """One certificate names all servers. Apache also checks the address of a server that connects."""
    pki = Pki(folder, "ca")
    names = [f"DNS:{host_name(myid)},IP:{netns.Network.address(myid)}" for myid in range(1, len(kinds) + 1)]
    return quorum_tls.tls_props(pki, pki.key("member", ",".join(names)), p12=True)


def run(build_dir, args, folder):
    settings = {**(tls_settings(args.kinds, folder) if args.tls else {}), **args.settings}
    release_dir = freeze.built(args.release) / "build" if "r" in args.kinds.lower() else None
    java = javaclient.command(TOP / "tests/drivers/java/ComparedClients.java", folder, javaclient.CURATOR_JARS)
    shapes = {"quoll": args.kinds, "apache": "".join("A" if kind.isupper() else "a" for kind in args.kinds)}
    with contextlib.ExitStack() as stack:
        sides = [stack.enter_context(side_process(kinds, build_dir, release_dir, settings, args.timeouts, java,
                                                  folder / name)) for name, kinds in shapes.items()]
        log = stack.enter_context(open(folder / "differences", "w", encoding="utf-8"))
        results = {name: examine(sides, name, args, log) for name in args.troubles}
    verdict = chaos.Verdict()
    verdict.findings += [f"no election took place: {name}" for name, attempts in results.items() if not attempts]
    results = {name: attempts for name, attempts in results.items() if attempts}
    print(f"\n{comparison.verdict.table(results)}\n")
    verdict.figures.update(servers=args.kinds, troubles=len(results))
    for name, attempts in results.items():
        if worse := comparison.verdict.persistent(attempts):
            titles = "; ".join(comparison.verdict.METRICS[metric] for metric in worse)
            verdict.findings.append(f"worse than Apache ZooKeeper: {name}: {titles}")
    return verdict


def arguments():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("troubles", nargs="*", metavar="TROUBLE",
                        help=f"of {', '.join(TROUBLES)}. Default: all but those with one slow server")
    parser.add_argument("--kinds", default="qqq", help="the Quoll ensemble (default: %(default)s)")
    parser.add_argument("--release", default=chaos.RELEASE, help="commit of the kind r (default: %(default)s)")
    parser.add_argument("--attempts", type=int, default=2, help="most attempts at one trouble (default: %(default)s)")
    parser.add_argument("--timeouts", type=lambda text: [int(word) for word in text.split(",")], default="4,10,40",
                        metavar="SECONDS,...", help="session timeouts, from 4 to 40 (default: %(default)s)")
    parser.add_argument("--set", action="append", default=[], metavar="KEY=VALUE",
                        help="add a line to the zoo.cfg of both ensembles (repeatable)")
    parser.add_argument("--tls", action="store_true", help="use TLS between the servers of both ensembles")
    parser.add_argument("--keep", action="store_true", help="keep the logs of a good run too")
    args = parser.parse_args()
    if set(args.kinds.lower()) - set("qra") or sum(map(str.islower, args.kinds)) < 3:
        parser.error(f"invalid --kinds '{args.kinds}': expected the letters q, a and r, with at least three voters")
    if args.attempts < 1 or not all(4 <= seconds <= 40 for seconds in args.timeouts):
        parser.error("value out of range: expected --attempts of at least 1, and --timeouts from 4 to 40")
    if not all("=" in line for line in args.set):
        parser.error("invalid --set: expected KEY=VALUE")
    possible = [name for name, trouble in TROUBLES.items() if not (trouble.needs_observer and args.kinds.islower())]
    if unknown := set(args.troubles) - set(possible):
        parser.error(f"unknown trouble '{unknown.pop()}' for {args.kinds}: expected one of {', '.join(possible)}")
    args.troubles = args.troubles or [name for name in possible if TROUBLES[name].by_default]
    args.settings = dict(line.split("=", 1) for line in args.set)
    return args


def main():
    args = arguments()
    logging.getLogger("kazoo").setLevel(logging.CRITICAL)
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # so that the servers are stopped too
    try:
        if missing := (apache.available() or javaclient.missing(javaclient.CURATOR_JARS[:6], "libcurator-recipes-java")
                       or any(TROUBLES[name].kerberos for name in args.troubles) and kdc.missing()):
            raise netns.Unable(missing)
        chaos.run_and_tell(args, "quoll-comparison-", lambda build, folder: run(build, args, folder))
    except netns.Unable as error:
        print(f"cannot run the comparison here: {error}", file=sys.stderr)
        sys.exit(77)


if __name__ == "__main__":
    main()
