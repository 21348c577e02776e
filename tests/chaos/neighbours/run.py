#!/usr/bin/python3
"""Runs misbehaving applications beside well-behaved clients, and checks that only the former pay.

A seed draws the servers, their data, and one to three applications. It repeats these, but not the scheduling. The
options that replace a part of the draw leave the rest as it is. Needs root, for network namespaces.

With --crowds, a seed draws one good crowd instead, which must be served completely.

Exit status 1: there are findings, and the servers' logs are kept.
Exit status 77: this machine cannot run the test.
"""
import argparse
import collections
import contextlib
import dataclasses
import itertools
import os
import pathlib
import shutil
import signal
import sys
import tempfile
import time
import traceback

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))
import chaos
import netns
import neighbours.good
import neighbours.site
import neighbours.verdict
from compat import freeze
from harness import apache
from neighbours.applications import APPLICATIONS, CongestedLink
from neighbours.crowds import CROWDS
from neighbours.draw import MIB, ROLES, VALUES, draw_crowd, draw_seed
from neighbours.party import Failed, Process
from neighbours.verdict import KINDS, Finding, Usage

LEAST_S, MOST_S = 2.5, 8  # for which the applications misbehave
PEAK_S = 1.3  # they stay at their worst for longer than a client may wait
FINISH_S = 45  # for them to connect, and to get their last responses
FALL_S = 8  # for the resident size to fall
MEMORY_FILES = pathlib.Path("/dev/shm")


@dataclasses.dataclass
class Result:
    findings: list = dataclasses.field(default_factory=list)
    figures: list = dataclasses.field(default_factory=list)


def misbehave(good, applications, result):
    """Returns once the applications have ended."""
    deadline = time.monotonic() + FINISH_S
    for process in applications:
        process.says("ready", deadline)
    for process in good, *applications:
        process.tell("start")
    began = time.monotonic()
    end = began + LEAST_S
    for process in applications:
        if process.says("peaked", began + MOST_S):
            end = max(end, process.said["peaked"] + PEAK_S)
        else:
            result.figures.append(f"{process.name} did not reach its size")
    good.says("peaked", began + MOST_S)
    time.sleep(max(0, end - time.monotonic()))
    for process in applications:
        process.tell("stop")
    deadline = time.monotonic() + FINISH_S
    for process in applications:
        if not process.says("done", deadline):
            result.findings.append(Finding("hangs", f"{process.name} has not finished after {FINISH_S} s"))


def await_fall(draw, servers, usages):
    deadline = time.monotonic() + FALL_S
    for server, usage in zip(servers, usages):
        while server.process.poll() is None:
            with contextlib.suppress(OSError, KeyError, TypeError):  # it is in an election, or has just exited
                usage.peak, usage.after = server.rss_kb("VmHWM") << 10, server.rss_kb() << 10
                usage.data_after = neighbours.site.data_bytes(server)[0]
            if usage.after <= neighbours.verdict.resident_allowance(draw, usage) or time.monotonic() > deadline:
                break
            time.sleep(0.05)


def parties(site, draw, server):
    """The well-behaved clients, and then the applications."""
    found = [Process("good clients", neighbours.good.GoodClients(draw, site.route(draw, server, "127.0.1.1")))]
    for number, (name, sizes) in enumerate(draw.applications.items(), 2):
        application = (APPLICATIONS | CROWDS)[name]
        congested = application is CongestedLink
        route = site.route(draw, server, neighbours.site.FAR if congested else f"127.0.{number}.1")
        found.append(Process(name, application(draw, route, name)))
        if congested:
            site.congest(sizes["mbit"], sizes["queue"])
            found[-1].party.namespace = site.far
    return found


def examine(site, draw, servers, measures_memory):
    result, server = Result(), neighbours.site.start(servers, draw.role)
    good, *applications = parties(site, draw, server)
    znodes = {f"/{use}-{size}": size for use in ("read", "write") for size in VALUES} | neighbours.good.ZNODES
    for process in applications:
        znodes |= process.party.znodes()
    neighbours.site.fill(servers, draw, znodes)
    neighbours.site.check_room(server, draw)
    usages = [Usage(f"server {s.myid} ({s.mode()}{', under test' if s is server else ''})", s.rss_kb() << 10,
                    neighbours.site.data_bytes(s)[0]) for s in servers if measures_memory]
    with contextlib.ExitStack() as stack:
        for process in good, *applications:
            stack.enter_context(process)
        misbehave(good, applications, result)
        await_fall(draw, servers, usages)
        good.tell("stop")
        if not good.says("done", time.monotonic() + FINISH_S):
            result.findings.append(Finding("waits", f"the good clients have not finished after {FINISH_S} s"))
    result.findings += [Finding("server-exit", f"server {s.myid}: status {s.process.returncode}")
                        for s in servers if s.process.poll() is not None]
    log = server.log_tail(sys.maxsize)
    for process in good, *applications:
        if seen := process.said.get("done"):
            result.findings += neighbours.verdict.judge_clients(process.name, seen, log)
            result.figures += [f"{client} {seen.waits[client][0] * 1000:.0f} ms" for client in sorted(seen.waits)]
            if seen.closures:
                result.figures.append(f"{process.name} closed {len(seen.closures)} times")
            if seen.stall_s >= neighbours.verdict.OWN_STALL_S:
                result.figures.append(f"{process.name} stood still for {seen.stall_s:.1f} s")
    for usage in usages:
        result.findings += neighbours.verdict.judge_memory(draw, usage)
    if usages:
        result.figures.append(f"peak {max(usage.peak for usage in usages) // MIB}/{draw.memory_mib} MiB")
    if (elections := chaos.log_figures(servers)["elections"]) > 1:
        result.figures.append(f"{elections - 1} elections")
    return result


def foreign_cpu_s():
    """CPU time so far of everything but this process and its finished children."""
    user, nice, system, _, _, irq, softirq, steal = map(int, pathlib.Path("/proc/stat").read_text().split()[1:9])
    return (user + nice + system + irq + softirq + steal) / os.sysconf("SC_CLK_TCK") - sum(os.times()[:4])


def run_seed(site, draw, build_dir, folder, keep):
    """Prints the seed's line, and returns the kinds of its findings."""
    began, foreign_s, logs = time.monotonic(), foreign_cpu_s(), folder / f"seed-{draw.seed}"
    with site.servers(draw, build_dir) as servers:
        try:
            result = examine(site, draw, servers, measures_memory=bool(build_dir))
        except (Failed, AssertionError, RuntimeError, OSError) as error:
            traceback.print_exc()
            result = Result([Finding("not-run", repr(error)[:200])])
        if keep or result.findings:
            logs.mkdir(exist_ok=True)
            for server in servers:
                with contextlib.suppress(FileNotFoundError):
                    shutil.copy(server.log_path, logs / f"server{server.myid or 1}.log")
    outcome, seconds = "ok", time.monotonic() - began
    if (foreign_cores := (foreign_cpu_s() - foreign_s) / seconds) > 0.3:
        result.figures.append(f"other programs used {foreign_cores:.1f} cores")
    if result.findings:
        (logs / "findings").write_text("".join(f"{kind}: {text}\n" for kind, text in result.findings))
        outcome = f"FAILED: {neighbours.verdict.summary(result.findings)} | logs: {logs}"
    print(f"seed {draw.seed}: {draw} | {', '.join(result.figures)} | {seconds:.1f} s | {outcome}", flush=True)
    return {finding.kind for finding in result.findings}


def seed_list(text):
    ranges = [[int(end) for end in part.split("-", 1)] for part in text.split(",")]
    return [seed for ends in ranges for seed in range(ends[0], ends[-1] + 1)]


def arguments():
    kinds = "".join(f"\n  {kind:17}{meaning}" for kind, meaning in KINDS.items())
    parser = argparse.ArgumentParser(description=__doc__, epilog=f"kinds of findings:{kinds}",
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    which = parser.add_mutually_exclusive_group()
    which.add_argument("--seeds", type=seed_list, metavar="A-B,C", help="run these seeds")
    which.add_argument("--seconds", type=float, default=60, help="run fresh seeds for this long (default: %(default)s)")
    program = parser.add_mutually_exclusive_group()
    program.add_argument("--build", type=pathlib.Path, metavar="DIR",
                         help="test DIR/quoll (default: $QUOLL_BUILD or build)")
    program.add_argument("--release", metavar="COMMIT", help="build and test this commit")
    program.add_argument("--apache", action="store_true", help="test Apache ZooKeeper, without checks of its memory")
    load = parser.add_mutually_exclusive_group()
    load.add_argument("--applications", type=lambda text: [] if text == "none" else text.split(","),
                      metavar="NAME,...", help=f"replace the drawn ones: none, or some of {', '.join(APPLICATIONS)}")
    load.add_argument("--crowds", action="store_true",
                      help=f"draw good crowds instead; consecutive seeds have {', '.join(CROWDS)}")
    parser.add_argument("--memory", type=int, dest="memory_mib", metavar="MIB", help="replace the drawn memory")
    parser.add_argument("--threads", type=int, metavar="N", help="replace the drawn number of network threads")
    parser.add_argument("--role", choices=ROLES, help="replace the drawn role of the server under test")
    parser.add_argument("--tls", action=argparse.BooleanOptionalAction, help="replace the drawn use of TLS")
    parser.add_argument("--data", type=float, metavar="SHARE", help="replace the drawn share of the data limit, 0-0.95")
    parser.add_argument("--keep", action="store_true", help="keep the logs of passing seeds too")
    args = parser.parse_args()
    if unknown := set(args.applications or ()) - set(APPLICATIONS):
        parser.error(f"unknown application '{unknown.pop()}': expected one of {', '.join(APPLICATIONS)}")
    return args


def build_dir_of(args):
    """None stands for Apache ZooKeeper."""
    if args.apache:
        if missing := apache.available():
            raise netns.Unable(missing)
        return None
    if args.release:
        return freeze.built(args.release) / "build"
    return args.build.resolve() if args.build else chaos.build_dir()


def run(args, folder):
    """Returns the failed seeds by kind."""
    build_dir, failed, began = build_dir_of(args), collections.defaultdict(list), time.monotonic()
    fresh = itertools.takewhile(lambda _: time.monotonic() < began + args.seconds, itertools.count(chaos.new_seed()))
    forced = {key: value for key in ("applications", "memory_mib", "threads", "role", "tls", "data")
              if (value := getattr(args, key)) is not None}
    # A disk's stalls are not under test. Three servers write up to 3 GiB of transaction logs.
    in_memory = MEMORY_FILES.is_dir() and shutil.disk_usage(MEMORY_FILES).free > 6 << 30
    with tempfile.TemporaryDirectory(prefix="quoll-neighbours-", dir=MEMORY_FILES if in_memory else None) as scratch:
        tempfile.tempdir = scratch
        site, count, draw = neighbours.site.Site(scratch), 0, draw_crowd if args.crowds else draw_seed
        for count, seed in enumerate(args.seeds or fresh, 1):
            for kind in run_seed(site, draw(seed, **forced), build_dir, folder, args.keep):
                failed[kind].append(seed)
    print(f"seeds: {count}\nfailed: {len(set().union(*failed.values()))}\n"
          f"seconds per seed: {(time.monotonic() - began) / max(count, 1):.1f}")
    for kind in filter(failed.get, KINDS):
        print(f"{kind}: {len(failed[kind])} (seeds {','.join(map(str, failed[kind]))})")
    return failed


def main():
    args, folder = arguments(), chaos.workplace("quoll-neighbours-")
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # so that the servers are stopped too
    try:
        sys.exit(1 if run(args, folder) else 0)
    except netns.Unable as error:
        print(f"cannot run the test here: {error}", file=sys.stderr)
        sys.exit(77)
    finally:
        if os.listdir(folder):
            print(f"logs: {folder}")
        else:
            folder.rmdir()


if __name__ == "__main__":
    main()
