#!/usr/bin/python3
"""Compares Quoll with Apache ZooKeeper over links between regions, which delay and lose packets and sometimes break.

Each seed draws a round trip for each pair of servers, the loss, TLS and SASL, and the breaks. A new ensemble of each
kind then gets the same breaks, and after them its leader is stopped by SIGTERM. Every server has an idle client, a
reader, a writer and a lock holder, with sessions of 10 s. The options replace what a seed would draw.

Exit status 1: Quoll disconnected more clients than Apache ZooKeeper, or lost the order of a client's writes, or its
servers kept opening election connections. The logs are kept then. Exit status 77: this machine cannot run it.
"""
import argparse
import collections
import contextlib
import dataclasses
import itertools
import math
import multiprocessing
import pathlib
import random
import select
import sys
import threading
import time
import typing

import chaos
import netns
from comparison.run import tls_settings
from harness import apache, quorum_sasl, rawzk, zkjute
from harness.faulty import FaultyEnsemble
from long_links import LongLinks

SETTINGS = {"tickTime": 2000, "initLimit": 10, "syncLimit": 5, "reconfigEnabled": "false"}
SECURITY = ("none", "tls", "sasl", "tls+sasl")
CLIENTS = ("idle", "reader", "writer", "holder")
TIMEOUT_S = 10
SETTLE_S = 5  # for TCP to recover, and for the servers to measure their distances
CALM_CONNECTIONS_MAX = 6  # that all servers open in SETTLE_S: late control connections and checks of the credentials


@dataclasses.dataclass(frozen=True)
class Plan:
    seed: int
    round_trips_s: dict[tuple[int, int], float]
    loss: float
    security: str
    breaks: list[tuple[str, float]]  # whose links, and for how many seconds
    stops: int

    def __str__(self) -> str:
        round_trips = "/".join(f"{seconds * 1000:.0f}" for seconds in self.round_trips_s.values())
        breaks = ", ".join(f"{who} {seconds:.2f} s" for who, seconds in self.breaks) or "none"
        return f"seed {self.seed}: {round_trips} ms, {self.loss:.1%} loss, security {self.security}, breaks: {breaks}"


def draw(seed: int, args: argparse.Namespace) -> Plan:
    rng = random.Random(seed)
    pairs = list(itertools.combinations(range(1, len(args.kinds) + 1), 2))
    round_trips_ms = [rng.choice((rng.uniform(2, 30), rng.uniform(30, 150), rng.uniform(150, 300))) for _ in pairs]
    loss, security = rng.choice((0, rng.uniform(0, 3))), rng.choice(SECURITY)
    breaks = [(rng.choice(("leader", "leader", "follower", "all")), rng.uniform(*args.break_seconds))
              for _ in range(args.breaks)]
    chosen = zip(pairs, itertools.cycle(args.round_trips or round_trips_ms))
    return Plan(seed, {pair: ms / 1000 for pair, ms in chosen}, (loss if args.loss is None else args.loss) / 100,
                args.security or security, breaks, args.stops)


class Client(threading.Thread):
    """Stays with one server, and opens a new session there after each disconnection."""

    def __init__(self, server: typing.Any, kind: str) -> None:
        super().__init__(daemon=True)
        self.server, self.kind = server, kind
        self.disconnections, self.disorders, self.connected, self.ending = 0, 0, False, threading.Event()
        self.start()

    def run(self) -> None:
        while not self.ending.wait(0.2):
            with contextlib.suppress(OSError):
                link = rawzk.RawClient(self.server.port, TIMEOUT_S * 2 / 3, self.server.host,
                                       timeout_ms=TIMEOUT_S * 1000)
                with contextlib.closing(link):
                    self.work(link)
            self.disconnections += self.connected and not self.ending.is_set()
            self.connected = False

    def work(self, link: rawzk.RawClient) -> None:
        path = f"/{self.kind}-{link.session:x}"
        if self.kind in ("writer", "holder"):
            link.call(rawzk.create(1, path, flags=int(self.kind == "holder")))
        self.connected = True
        for version in itertools.count():
            select.select([link.socket], [], [], TIMEOUT_S / 3 if self.kind == "idle" else 0.2)  # or until it is closed
            if self.ending.is_set():
                return
            if self.kind == "writer":  # a write that is repeated or lost makes this one or the next fail
                self.disorders += link.call(rawzk.set_data(version + 2, path, b"", version))[2] != 0
            elif self.kind == "idle":
                link.call(zkjute.request(-2, rawzk.PING))
            else:
                link.call(rawzk.with_watch(version + 2, rawzk.EXISTS, "/"))


class Trial:
    """One ensemble under one Plan."""

    def __init__(self, ensemble: FaultyEnsemble, net: netns.Network, links: LongLinks) -> None:
        self.ensemble, self.net, self.links = ensemble, net, links
        self.clients = [Client(server, kind) for server in ensemble.servers for kind in CLIENTS]
        self.counts: collections.Counter[str] = collections.Counter()

    def await_clients(self) -> None:
        self.ensemble.wait_ready()
        deadline = time.monotonic() + 60
        while not all(client.connected for client in self.clients):
            assert time.monotonic() < deadline, f"the clients are not served\n{self.ensemble.logs()}"
            time.sleep(0.1)

    @contextlib.contextmanager
    def counting(self, title: str, stopped: typing.Any = None) -> typing.Iterator[None]:
        before = {client: client.disconnections for client in self.clients if client.server is not stopped}
        epoch = self.ensemble.leader().zxid() >> 32
        yield
        time.sleep(SETTLE_S)
        self.await_clients()
        self.counts[title] += 1
        self.counts[f"{title}: elections"] += (self.ensemble.leader().zxid() >> 32) - epoch
        for client, count in before.items():
            self.counts[f"{title}: {client.kind}"] += client.disconnections - count

    def interrupt(self, who: str, seconds: float) -> None:
        servers = {"leader": [self.ensemble.leader()], "follower": self.ensemble.followers()[:1],
                   "all": self.ensemble.servers}[who]
        with self.counting("breaks"):
            self.links.interrupt([server.myid for server in servers], seconds)

    def stop_leader(self) -> None:
        leader = self.ensemble.leader()
        with self.counting("stops", leader):
            leader.stop()
            time.sleep(SETTLE_S)
            leader.start(wait=False)

    def opened_connections(self) -> int:
        rows = [[line.split() for line in self.net.at(server, "cat", "/proc/net/snmp").splitlines()
                 if line.startswith("Tcp:")] for server in self.net.ids]
        return sum(int(values[names.index("ActiveOpens")]) for names, values in rows)

    def run(self, plan: Plan) -> collections.Counter[str]:
        self.await_clients()
        time.sleep(SETTLE_S)
        for who, seconds in plan.breaks:
            self.interrupt(who, seconds)
        for _ in range(plan.stops):
            self.stop_leader()
        before = self.opened_connections()
        time.sleep(SETTLE_S)
        self.counts["redialling ensembles"] = int(self.opened_connections() - before > CALM_CONNECTIONS_MAX)
        self.counts["writes out of order"] = sum(client.disorders for client in self.clients)
        for client in self.clients:
            client.ending.set()
        return self.counts


def run_side(plan: Plan, kinds: str, build_dir: pathlib.Path, folder: pathlib.Path) -> collections.Counter[str]:
    """Needs a process of its own."""
    folder.mkdir()
    netns.enter_own_world()
    net = netns.Network(len(kinds))
    links, jaas = LongLinks(net), quorum_sasl.jaas(folder)
    settings = {**SETTINGS, **(tls_settings(kinds, folder) if "tls" in plan.security else {})}
    if "sasl" in plan.security:
        settings.update({**quorum_sasl.ON, "java.security.auth.login.config": jaas})
    ensemble = FaultyEnsemble(build_dir, kinds, settings, net=net)
    for server in ensemble.servers:
        if server.kind == "a" and "sasl" in plan.security:
            quorum_sasl.set_jaas(server, jaas)
    with links.regions(plan.round_trips_s, plan.loss), ensemble:
        try:
            return Trial(ensemble, net, links).run(plan)
        finally:
            for server in ensemble.servers:
                (folder / f"server{server.myid}.log").write_bytes(server.log_path.read_bytes())


def findings(ours: collections.Counter[str], theirs: collections.Counter[str]) -> list[str]:
    """The tolerance is that of comparison/verdict.py. Holders are left out, because their leases are a listed case."""
    found = [f"{name}: {ours[name]}" for name in ("writes out of order", "redialling ensembles") if ours[name]]
    for name in (f"{title}: {kind}" for title in ("breaks", "stops") for kind in CLIENTS if kind != "holder"):
        if ours[name] > math.ceil(theirs[name] * 1.25):
            found.append(f"more disconnections than on Apache ZooKeeper: {name}: {ours[name]} / {theirs[name]}")
    return found


def row(sides: list[collections.Counter[str]]) -> str:
    return ", ".join(f"{name} {' / '.join(str(side[name]) for side in sides)}"
                     for name in sides[0] if any(side[name] for side in sides))


def run(build_dir: pathlib.Path, args: argparse.Namespace, folder: pathlib.Path) -> chaos.Verdict:
    shapes = {"quoll": args.kinds}
    if not args.alone:
        shapes["apache"] = "".join("A" if kind.isupper() else "a" for kind in args.kinds)
    totals: list[collections.Counter[str]] = [collections.Counter(), collections.Counter()]
    deadline = time.monotonic() + args.seconds
    for seed in range(args.seed, args.seed + args.seeds) if args.seeds else itertools.count(args.seed):
        plan = draw(seed, args)
        with multiprocessing.Pool(len(shapes), maxtasksperchild=1) as pool:
            sides = pool.starmap(run_side, [(plan, kinds, build_dir, folder / f"{seed}-{name}")
                                            for name, kinds in shapes.items()], chunksize=1)
        print(plan, row(sides), sep="\n  ", flush=True)
        for total, side in zip(totals, sides):
            total.update(side)
        if not args.seeds and time.monotonic() >= deadline:
            break
    verdict = chaos.Verdict()
    verdict.figures.update({name: totals[0][name] if args.alone else f"{totals[0][name]} / {totals[1][name]}"
                            for name in totals[0]})
    verdict.findings += findings(*totals)
    return verdict


def numbers(text: str) -> list[float]:
    return [float(word) for word in text.split(",")]


def arguments() -> argparse.Namespace:
    parser = chaos.arguments(__doc__, servers=3, seconds=600)
    parser.add_argument("--seeds", type=int, default=0, help="run this many seeds, whatever --seconds says")
    parser.add_argument("--round-trips", type=numbers, metavar="MS,...",
                        help="for the pairs 1-2, 1-3, ... (drawn: 2 to 300)")
    parser.add_argument("--loss", type=float, metavar="PERCENT", help="of all packets (drawn: up to 3)")
    parser.add_argument("--security", choices=SECURITY, help="between the servers")
    parser.add_argument("--breaks", type=int, default=3,
                        help="in each seed; Quoll is more patient after three (default: 3)")
    parser.add_argument("--break-seconds", type=numbers, default="0.2,2", metavar="MIN,MAX",
                        help="(default: %(default)s)")
    parser.add_argument("--stops", type=int, default=1, help="of the leader in each seed (default: 1)")
    parser.add_argument("--alone", action="store_true", help="run without Apache ZooKeeper, and allow no disconnection")
    args: argparse.Namespace = chaos.with_kinds(parser)
    if len(args.break_seconds) != 2:
        parser.error("invalid --break-seconds: expected two numbers, such as 0.3,1")
    return args


def main() -> None:
    args = arguments()
    try:
        if not args.alone and (missing := apache.available()):
            raise netns.Unable(missing)
        chaos.run_and_tell(args, "quoll-regions-", lambda build, folder: run(build, args, folder))
    except netns.Unable as error:
        print(f"cannot run the comparison here: {error}", file=sys.stderr)
        sys.exit(77)


if __name__ == "__main__":
    main()
