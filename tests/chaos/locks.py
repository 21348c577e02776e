#!/usr/bin/python3
"""Locks of `quoll lock`, Curator and kazoo at the same paths, while the servers are killed and cut off from each other: no two may hold one.

usage: locks.py [--servers N | --kinds KINDS] [--seconds S] [--seed N] [--keep]

Each kind of foreign lock has a path of its own, with some `quoll lock` beside it, whose commands ignore TERM: what ends them in time is KILL.
Foreign holders stop when their connection breaks, as their documentation demands. At one more path Curator and kazoo are alone, who do not
know each other's locks: overlaps there show that the judge sees them. Servers and cuts are those of netns.py; --kinds aaa is an ensemble of Apache's.
Exit status 1: something is wrong; 77: this machine cannot do it.
"""
import collections
import contextlib
import logging
import random
import threading
import time

import chaos
import netns
from harness.clients import connect
from kazoo.exceptions import LockTimeout
from kazoo.protocol.states import KazooState
from kazoo.retry import KazooRetry
from harness.locking import Contest, Curator, QuollLock, curators_locks

CURATORS = ("mutex", "selector", "latch", "read", "write", "semaphore")
FLAGS = {"read": ["-s"], "write": ["-s"], "ReadLock": ["-s"], "semaphore": ["--holders", "2"]}
LONGEST_S = 8  # that somebody holds a lock: longer than any fault lasts
DEAF = ("/bin/sh", "-c", "trap '' TERM; exec \"$@\"", "sh")


def work_s():
    """Half of the turns take less than 40 ms; and yet there is mostly a long one when a fault comes."""
    return 0.005 + LONGEST_S * random.random() ** 8


def add_quoll(contest, name, build_dir, hosts, path, ends, *args):
    """ends: counts the exit status."""
    def hold(_):
        patience = ("--session-timeout", "4s", "-w", "2m")  # nobody waits for ever for servers of a run that was broken off
        lock = QuollLock(build_dir, hosts, *patience, *args, path, "--", *DEAF, *contest.judge.command("-s" in args))
        try:
            said = lock.line()
            contest.turns[name] += said != ""
            if said == "together":
                contest.overlaps.append(name)
            time.sleep(work_s())  # also when `quoll` has ended: a command that it left behind would go on
            status = lock.end()
            ends[status] += 1
            assert status in (0, 123, 124), f"{status}: {lock.process.stderr.read()}"
        finally:
            lock.close()

    contest.add(name, hold)


def add_kazoo(contest, hosts, kind, path):
    client = connect(hosts, command_retry=KazooRetry(max_tries=-1))
    suspended = threading.Event()
    client.add_listener(lambda state: suspended.clear() if state == KazooState.CONNECTED else suspended.set())
    lock = getattr(client, kind)(path)
    shared = kind == "ReadLock"

    def hold(turn):
        with contextlib.suppress(LockTimeout):
            # A ReadLock may wait for a writer that came later and waits for it.
            if lock.acquire(timeout=1 if shared else None) and not suspended.is_set():
                turn(lambda: suspended.wait(work_s()))
            lock.release()

    contest.add("kazoo", hold, shared)


def disturb(net, ensemble, rng):
    """The leader, another one or both are killed, or cut off from all others, for less and for more than a lock lives. Says what it did."""
    leader = ensemble.leader()
    other = rng.choice([s for s in ensemble.servers if s is not leader])
    victims, seconds = rng.choice(([leader], [other], [leader, other])), rng.uniform(0.5, LONGEST_S)
    cut = rng.random() < 0.6
    if cut:
        net.cut(netns.both([s.myid for s in victims], net.ids))
        time.sleep(seconds)
        net.heal()
    else:
        for s in victims:
            s.kill9()
        time.sleep(seconds)
        for s in victims:
            s.start(wait=False)
    return f"{'cut off' if cut else 'killed'} {[s.myid for s in victims]} of which {leader.myid} led, {seconds:.1f} s"


def run(build_dir, net, kinds, seconds, seed, folder):
    """One run, in a process that has entered its own world. Returns the Verdict."""
    rng, ends, verdict = random.Random(seed), collections.Counter(), chaos.Verdict()
    contests = {kind: Contest(2 if kind == "semaphore" else 1) for kind in (*CURATORS, "control", "Lock", "ReadLock")}
    java = curators_locks(folder / "classes")
    patience = ["-w", f"{seconds + 600:.0f}s"] if "a" in kinds else []  # killed servers of Apache's can be without a quorum for minutes
    with netns.NetEnsemble(build_dir, net, chaos.PROPS, kinds) as e, open(folder / "curator.err", "wb") as errors:
        for kind, contest in contests.items():
            path = f"/curator/{kind}"  # where LockHolders.java has its locks
            if kind not in CURATORS:
                add_kazoo(contest, e.hosts, "Lock" if kind == "control" else kind, path)
            if kind != "control":
                add_quoll(contest, "one", build_dir, e.hosts, path, ends, *patience, *(FLAGS[kind] if kind == "semaphore" else []))
                add_quoll(contest, "two", build_dir, e.hosts, path, ends, *patience, *FLAGS.get(kind, []))
        curator = Curator(java, e.hosts, {kind: contests[kind] for kind in (*CURATORS, "control")}, LONGEST_S * 1000, errors)
        try:
            began, faults = time.monotonic(), 0
            while time.monotonic() < began + seconds:
                print(f"{time.monotonic() - began:7.1f} {disturb(net, e, rng)}", flush=True)
                faults += 1
                time.sleep(rng.uniform(0.5, 3))
            for contest in contests.values():
                contest.until(1)
                contest.over.set()
            for contest in contests.values():
                contest.finish()
        except AssertionError as why:
            # Its owner was told that a lock's node is gone, and other servers kept it: all wait for it. Only where no server is ours.
            split = "q" not in kinds.lower() and any(chaos.keeps_truncated(s.log_path.read_text(errors="replace")) for s in e.servers)
            whose = verdict.theirs if split and "a contender hangs" in str(why) else verdict.findings
            whose.append(f"broken off: {why}")
        finally:
            curator.close()
            chaos.save(e.servers, folder, verdict)
    for kind, contest in contests.items():
        verdict.figures[kind] = f"turns {dict(contest.turns)}, overlaps {len(contest.overlaps)}"
        if bool(contest.overlaps) != (kind == "control"):
            verdict.findings.append(f"{kind}: overlaps seen by {dict(collections.Counter(contest.overlaps))}")
    verdict.figures.update({"faults": faults, "commands_by_exit_status": dict(ends)})
    return verdict


def main():
    args = chaos.with_kinds(chaos.arguments(__doc__, servers=3, seconds=600))
    logging.getLogger("kazoo").setLevel(logging.CRITICAL)
    net = netns.network_or_exit(len(args.kinds))
    chaos.run_and_tell(args, "quoll-locks-", lambda build, folder: run(build, net, args.kinds, args.seconds, args.seed, folder))


if __name__ == "__main__":
    main()
