"""What a seed of neighbours/run.py stands for: the servers, their data, and the applications with their sizes.

Sizes are drawn as shares of the limit that they press against (docs/limits.md).
"""
import dataclasses
import itertools
import random

MIB = 1 << 20
ROLES = ("standalone", "leader", "follower", "observer")
VALUES = (100, 20_000, 200_000, 500_000, 1_000_000)  # every server has a znode to read and one to write of each size
HUGE_VALUE = 8_000_000  # needs a larger jute.maxbuffer
WATCH_BYTES = 72


@dataclasses.dataclass
class Draw:
    seed: int
    memory_mib: int
    threads: int
    role: str
    tls: bool
    data: float  # share of the data limit that is filled before the applications start
    znode_bytes: int  # of that data
    silent_after_s: float  # when the silent clients fall silent
    applications: dict = dataclasses.field(default_factory=dict)  # sizes by name

    @property
    def memory(self):
        return self.memory_mib * MIB

    @property
    def data_limit(self):
        return int((0.6 if self.role == "standalone" else 0.4) * (self.memory - 32 * MIB))

    @property
    def client_limit(self):
        return int(self.memory / 8 + 0.6 * (self.memory - 32 * MIB) * (1 - self.data))

    @property
    def may_fill_up(self):
        """Whether the data can reach its limit."""
        return self.data >= 0.9 or any(
            name in ("data-leak", "ephemeral-leak", "mass-update") or sizes.get("subject") == "ephemerals"
            for name, sizes in self.applications.items())

    def crowd(self, wanted, most):
        """A number of connections. The test's own TLS is slow, so it has fewer of those."""
        return max(20, min(int(wanted), most // 3 if self.tls else most))

    def __str__(self):
        applications = [f"{name}({' '.join(f'{key}={value}' for key, value in sizes.items())})"
                        for name, sizes in self.applications.items()]
        return (f"{self.memory_mib} MiB, {self.threads} threads, {self.role}, {'TLS' if self.tls else 'plaintext'}, "
                f"data {self.data:.0%}, {' + '.join(applications) or 'no application'}")


def lagging_watchers(rng, draw):
    clients = rng.choice((6, 12, 16, 40))
    lag = draw.client_limit * rng.choice((0.4, 0.6, 0.8, 0.95, 1.5)) / clients
    return {"clients": clients, "lag": int(lag), "rate": rng.choice((200_000, 1_000_000)),
            "path": rng.choice((300, 1500))}


def frozen_readers(rng, draw):
    size = rng.choice(VALUES[1:])
    return {"clients": draw.crowd(draw.client_limit * rng.choice((0.5, 1, 2, 5)) / MIB, 900), "size": size,
            "reads": 4_000_000 // size}


def stalled_senders(rng, draw):
    size = rng.choice(VALUES[2:])
    return {"clients": draw.crowd(draw.client_limit * rng.choice((0.2, 0.5, 1, 2)) / size, 900), "size": size,
            "sent": rng.choice((0.01, 0.5, 0.99))}


def watch_leak(rng, draw):
    return {"path": rng.choice((40, 100, 400)), "request": rng.choice(("setWatches", "setWatches", "exists")),
            "share": rng.choice((0.9, 3, 3)), "leakers": rng.choice((1, 1, 4))}


def ephemeral_leak(rng, draw):
    return {"size": rng.choice((0, 100, 1000)), "end": rng.choice(("close", "early-close", "expiry"))}


def data_leak(rng, draw):
    return {"size": rng.choice((100, 2000, 20_000, 500_000))}


def herd(rng, draw):
    size = rng.choice(VALUES[2:])
    return {"clients": draw.crowd(draw.memory * rng.choice((0.7, 1.5, 3)) / size, 2000), "size": size}


def flood(rng, draw):
    request = rng.choice(("read", "write", "write", "turns"))
    if request == "turns":  # one write at a time, which leaves its traces in every thread
        return {"request": request, "clients": 64, "size": HUGE_VALUE if draw.memory_mib >= 256 else VALUES[-1]}
    size = rng.choice((100, 100, *VALUES[1:]))
    return {"request": request, "clients": rng.choice((5, 20, 60)), "size": size,
            "depth": min(2000, 4_000_000 // size)}


def multis(rng, draw):
    return {"clients": rng.choice((10, 30, 30)), "steps": rng.choice((5000, 20_000, 20_000)),
            "step": rng.choice(("set", "set", "check", "create", "read"))}


def write_first(rng, draw):
    clients, size = rng.choice((1, 1, 4)), rng.choice(VALUES[2:])
    each_way = draw.client_limit * rng.choice((0.1, 0.3, 1)) / clients
    return {"clients": clients, "size": size, "requests": int(max(each_way, 4 * MIB) / size)}


def storm(rng, draw):
    clients = draw.crowd(rng.choice((200, 500, 800)), 800)  # more would overflow the kernel's accept queue
    watches = draw.client_limit * rng.choice((0.05, 0.3, 0.8)) / WATCH_BYTES / clients
    return {"clients": clients, "watches": int(watches), "sessions": rng.choice(("kept", "kept", "new"))}


def monitoring(rng, draw):
    subject = rng.choice(("watches", "ephemerals"))
    words = rng.choice((("wchc", "wchp") if subject == "watches" else ("dump",), ("dump", "wchc", "wchp", "cons")))
    return {"subject": subject, "share": rng.choice((0.4, 0.8)), "words": ",".join(words),
            "pollers": rng.choice((1, 3)), "slow": rng.choice((0, 1, 4)), "frozen": rng.choice((0, 1, 4))}


def congested_link(rng, draw):
    size, mbit = rng.choice((200_000, 200_000, 500_000)), rng.choice((500, 1000))
    seconds = rng.choice((1.5, 2.5))
    return {"clients": draw.crowd(mbit * 125_000 * seconds / size, 2000), "size": size, "mbit": mbit,
            "queue": rng.choice((200, 1000))}


APPLICATIONS = {sizes.__name__.replace("_", "-"): sizes for sizes in (
    lagging_watchers, frozen_readers, stalled_senders, watch_leak, ephemeral_leak, data_leak, herd, flood, multis,
    write_first, storm, monitoring, congested_link)}

# Consecutive seeds walk through each application alone and each pair, in an order that varies both members.
CYCLE = [*itertools.combinations(APPLICATIONS, 1), *itertools.combinations(APPLICATIONS, 2)]
random.Random(0).shuffle(CYCLE)


def draw_seed(seed, applications=None, **forced):
    """forced: fields of Draw. An application's sizes do not depend on the others, so each can be run alone."""
    rng = random.Random(seed)
    draw = Draw(seed, memory_mib=rng.choice((96, 96, 96, 128, 128, 128, 128, 192, 192, 256, 256, 256, 512)),
                threads=rng.choice((1, 1, 1, 2, 2, 3, 3, 4, 8, 32, 63)), role=rng.choice(ROLES),
                tls=rng.random() < 0.3, data=rng.choice((0, 0, 0, 0.3, 0.6, 0.8, 0.95)),
                znode_bytes=rng.choice((300, 3000, 50_000)), silent_after_s=rng.choice((0.6, 0.9, 1.2)))
    draw = dataclasses.replace(draw, **forced)
    names = list(CYCLE[seed % len(CYCLE)])
    if len(names) == 2 and rng.random() < 0.4:
        names.append(rng.choice([name for name in APPLICATIONS if name not in names]))
    for name in names if applications is None else applications:
        own = random.Random(f"{seed} {name}")
        draw.applications[name] = {**APPLICATIONS[name](own, draw), "after_s": own.choice((0, 0, 0.3, 0.6))}
    return draw


# The good crowds. `needs` is the memory for clients that no server could avoid: at most NEEDS_SHARE of the limit.
NEEDS_SHARE = 0.5
CROWD_DATA = {"standalone": 300 * MIB, "member": 90 * MIB}  # logs and snapshots triple it, in the machine's memory


def room(draw, own_data):
    """The limit for clients, once the crowd's znodes and those of every seed exist."""
    return dataclasses.replace(draw, data=min(1, max(draw.data, (own_data + 5 * MIB) / draw.data_limit))).client_limit


def write_first_clients(rng, clients, request_bytes, limit):
    """A server cannot leave their requests in the socket, because they would wait forever."""
    return min(rng.choice((0, 1, 5)), clients, limit // 10 // request_bytes)


def tree_loaders(rng, draw):
    path, size = rng.choice((40, 100, 250, 250, 400)), rng.choice((0, 300, 300, 600, 5000))
    request, response = path + 17, size + 92
    znodes = min(rng.choice((10_000, 15_000, 25_000)), 3_000_000 // request, 8_000_000 // response)
    limit = room(draw, znodes * (path + size + 200))
    paths = znodes * (path + WATCH_BYTES) * draw.threads
    clients = min((limit * rng.choice((0.2, 0.35, 0.35)) - paths) / WATCH_BYTES / znodes, 1_200_000 / znodes,
                  (200 if draw.tls else 600) * MIB / (request + response) / znodes)
    clients = max(2, int(clients))
    first = write_first_clients(rng, clients, znodes * request, limit)
    return {"clients": clients, "znodes": znodes, "path": path, "size": size, "write_first": first,
            "rate": rng.choice((200_000, 300_000, 1_000_000)), "busy_s": rng.choice((3, 5)),
            "needs": znodes * (clients * WATCH_BYTES + first * request) + paths}


def listers(rng, draw):
    path, list_bytes = rng.choice((100, 300, 800)), rng.choice((800_000, 1_000_000, 1_500_000))
    children, changes = list_bytes // path, rng.choice((1, 3, 6))
    leaving = int(children * rng.choice((0.02, 0.3, 0.5, 0.5)) / max(1, changes / 2, list_bytes / 1_000_000))
    clients = draw.crowd(rng.choice((200, 500, 800)), min(650_000_000 // list_bytes, 3_000_000 // children))
    return {"clients": clients, "children": children, "path": path, "changes": changes, "leaving": leaving,
            "joining": rng.choice((0, 1, leaving // 2)), "rate": rng.choice((200_000, 200_000, 500_000)),
            "spread_s": rng.choice((0.3, 1, 2)), "needs": 2 * list_bytes * (changes + 1)}  # one copy of each state


def pausing_watchers(rng, draw):
    clients, path = rng.choice((1, 1, 2, 4, 20)), rng.choice((60, 150, 400, 1000))
    trees, event = rng.choice((1, clients)), path + 32
    backlog = min(room(draw, trees * 100 * (path + 200)) * rng.choice((0.15, 0.3, 0.4)), 250 * MIB)
    events = int(min(backlog / event / clients, 250_000 / trees, 80 * MIB / event / trees))
    return {"clients": clients, "trees": trees, "path": path, "events": events, "pause_s": rng.choice((1, 3, 4)),
            "rate": rng.choice((1_000_000, 20_000_000)), "needs": clients * events * event}


def mass_update(rng, draw):
    path, size, growth = rng.choice((24, 60, 150)), rng.choice((10, 70, 70, 500)), rng.choice((1, 16, 16, 200))
    added = draw.data_limit / 8 * rng.choice((0.1, 0.3, 0.3))  # of the reserve, with 16 bytes each for rounding
    znodes = int(min(added / (growth + 16), draw.data_limit * 0.6 / (path + size + 200), 120_000))
    clients = rng.choice((1, 1, 4, 20))
    request_bytes = (znodes // clients + 1) * (path + size + growth + 24)
    first = write_first_clients(rng, clients, request_bytes, draw.memory // 8)
    return {"clients": clients, "znodes": znodes, "path": path, "size": size, "growth": growth, "write_first": first,
            "needs": first * request_bytes}


CROWDS = {sizes.__name__.replace("_", "-"): sizes for sizes in (tree_loaders, listers, pausing_watchers, mass_update)}


def draw_crowd(seed, **forced):
    """Consecutive seeds walk through the crowds. Only a server with little memory gets near its data limit."""
    rng, name = random.Random(f"{seed} crowd"), list(CROWDS)[seed % len(CROWDS)]
    draw = draw_seed(seed, [], **{"memory_mib": rng.choice((256, 256, 256, 512, 512, 1024, 2048, 4096)),
                                  "threads": rng.choice((1, 2, 3, 4)), "data": rng.choice((0, 0.6, 0.8, 0.8)),
                                  "znode_bytes": rng.choice((3000, 50_000))} | forced)
    most_data = CROWD_DATA["standalone" if draw.role == "standalone" else "member"]
    if name == "mass-update":
        draw.data = 0.95
        if draw.data_limit > most_data:
            draw.memory_mib = 256
    draw.data = min(draw.data, most_data / draw.data_limit)
    draw = dataclasses.replace(draw, **forced)
    draw.applications[name] = {**CROWDS[name](rng, draw), "after_s": 0}
    return draw
