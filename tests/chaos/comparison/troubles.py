"""The troubles of comparison/run.py. Each is a function of a Side (comparison/side.py) that returns when it is over.

A server that a trouble kills stays down, and a silent service stays silent, until the clients have been measured.
"""
import concurrent.futures
import contextlib
import dataclasses
import functools
import time
import typing

import bulk
import netns
from comparison.verdict import HOMES, Allowance

SLOW_SYNC_MS = 2500


@dataclasses.dataclass(frozen=True)
class Trouble:
    happen: typing.Callable
    allowance: Allowance = Allowance()
    heavy: bool = False  # it needs the CPU, so the two ensembles take turns
    needs_observer: bool = False
    kerberos: bool = False
    by_default: bool = True


def calm(_side):
    """Longer than a third of the longest session timeout."""
    time.sleep(14)


def pause(side, role, seconds):
    server = getattr(side, role)
    server.pause()
    time.sleep(seconds)
    server.resume()
    time.sleep(3)


def pause_while_one_is_down(side, seconds):
    """A rolling restart with a hiccup. As many voters stop as the quorum allows, which is one of three."""
    voters = [server for server in side.ensemble.servers if side.kinds[server.myid - 1].islower()]
    others = [server for server in voters if server not in (side.leader, side.follower)]
    for server in others[:(len(voters) - 1) // 2]:
        server.stop()
    time.sleep(4)
    pause(side, "follower", seconds)


def cut_off(side, role, seconds):
    side.net.cut(netns.both([getattr(side, role).myid], side.net.ids))
    time.sleep(seconds)
    side.net.cut([])
    time.sleep(3)


def endure(side, dies=None, pauses=None):
    """dies, pauses: the role of a server."""
    time.sleep(4)
    if dies:
        getattr(side, dies).kill9()
    if pauses:
        pause(side, pauses, 1)
    time.sleep(18 if dies == "leader" else 9)


def distance(side, round_trip_s, **events):
    with side.links.between(netns.both(side.net.ids, side.net.ids), round_trip_s):
        endure(side, **events)


def slow_disks(side, **events):
    before = side.last.control.hits
    with contextlib.ExitStack() as stack:
        for server in side.ensemble.servers:
            stack.enter_context(server.disk(("sync",), SLOW_SYNC_MS))
        endure(side, **events)
    assert side.last.control.hits > before, "no sync was delayed"


def fail_beside_slow_disk(side, role, sync_ms, fate):
    """The disk turns slow only now, or Quoll would have transferred leadership."""
    with getattr(side, role).disk(("sync",), sync_ms):
        if fate == "dies":
            side.leader.kill9()
        else:
            pause(side, "leader", 2.3)
        time.sleep(18 if fate == "dies" else 13)


def overfill(side, slow, seconds):
    """For that long, a client writes 2.5 times what the leader's links to these servers carry."""
    kbit, size, factor = 2000, 100_000, 2.5
    pause_s = size * 8 / (kbit * 1000 * factor)
    end = time.monotonic() + seconds * factor + 1
    with side.links.between(netns.both([side.leader.myid], [server.myid for server in slow]), 0.02, kbit):
        side.expect(bulk.write(side.leader, side.scratch, round(seconds / pause_s), size, pause_s))
        time.sleep(max(0.0, end - time.monotonic()))


def narrow_links(side):
    """Every commit is up to 4.5 s late."""
    overfill(side, side.ensemble.servers, 3)


def lagging_follower(side):
    """It is up to 7.5 s behind, which syncLimit allows."""
    overfill(side, [side.follower], 5)


def lagging_observer(side):
    """It is up to 12 s behind."""
    overfill(side, [side.last], 8)


def narrow_uplinks(side):
    """Each server has 8 Mbit/s for clients and servers together, and a client reads 8 MB from the leader."""
    side.expect(bulk.fill(side.leader, [f"{side.scratch}/row"], 100_000))
    side.net.slow(8000)
    side.expect(bulk.read(side.leader, [f"{side.scratch}/row"] * 80, 100_000))
    side.net.fast()


def write_bursts(side):
    side.expect(bulk.write(side.follower, side.scratch, 20_000, 100))
    side.expect(bulk.write(side.leader, side.scratch, 40, 900_000))


def table(side, name, rows, size, repeats):
    """The paths of a table to read. Repeated znodes keep the set-up short."""
    paths = [f"{side.scratch}/{name}-{row:010}" for row in range(rows)]
    side.expect(bulk.fill(side.leader, paths, size))
    return paths * repeats


def large_reads(side):
    """A table of 100 MB, and a replication queue of 100,000 entries."""
    for name, size, repeats in ("row", 4000, 50), ("queue", 200, 200):
        side.expect(bulk.read(side.leader, table(side, name, 500, size, repeats), size))


def many_large_reads(side):
    """Forty clients read 30 MB each."""
    size, readers = 30_000, 40
    paths = table(side, "row", 50, size, 20)
    with concurrent.futures.ThreadPoolExecutor(readers) as pool:
        for succeeded in pool.map(lambda _: bulk.read(side.leader, paths, size), range(readers)):
            side.expect(succeeded)


def leader_dies(side, silence=None):
    if silence:
        side.until_measured.enter_context(getattr(side, silence)())
        time.sleep(2)
    side.leader.kill9()
    time.sleep(5)


def stall(kind, role, seconds, **more):
    """Without the leader, no server gets a renewal confirmed."""
    return Trouble(functools.partial(kind, role=role, seconds=seconds),
                   Allowance(unconfirmed=HOMES if role == "leader" else (role,), stall_s=seconds, **more))


def failover(seconds):
    """The leader pauses for less than syncLimit. Its replacement may cost no connection and no request."""
    return Trouble(functools.partial(pause, role="leader", seconds=seconds), Allowance(failover_s=seconds))


def slow(**options):
    """A write waits for one sync more or less, depending on when it arrives."""
    sync_s = SLOW_SYNC_MS / 1000
    observer_s = 5 * sync_s if options.get("dies") == "leader" else 0.0  # two of the log, two epochs, and its own log
    return Trouble(functools.partial(slow_disks, **options),
                   Allowance(noise_s=sync_s, commit_s=2 * sync_s, observer_s=observer_s))


# Only expired sessions count: Quoll replaces the paused leader, and may disconnect the slow server's clients.
ONE_SLOW_DISK = {
    f"slow-{role}-{sync_ms}ms-leader-{fate}": Trouble(
        functools.partial(fail_beside_slow_disk, role=role, sync_ms=sync_ms, fate=fate),
        Allowance(metrics=("expired",)), by_default=False)
    for sync_ms in (250, 900, 2500)
    for role, fate in (("leader", "paused"), ("follower", "paused"), ("follower", "dies"))}

# Delays and large writes raise Quoll's heartbeat timeout for a while, so the short stalls come first.
TROUBLES = {
    "calm": Trouble(calm),
    **{f"leader-paused-{seconds}s": failover(seconds) for seconds in (0.5, 1, 2, 5)},
    "follower-paused-5s": stall(pause, "follower", 5),
    "follower-cut-off-5s": stall(cut_off, "follower", 5, unrenewed_s=7),  # until TCP's next retransmission
    "one-down-follower-paused-3s": Trouble(functools.partial(pause_while_one_is_down, seconds=3),
                                           Allowance(unconfirmed=HOMES, stall_s=3, commit_s=3)),
    "leader-paused-12s": stall(pause, "leader", 12),
    "narrow-uplinks": Trouble(narrow_uplinks),
    "distance-50ms": Trouble(functools.partial(distance, round_trip_s=0.05)),
    "distance-300ms": Trouble(functools.partial(distance, round_trip_s=0.3)),
    "distance-300ms-follower-dies": Trouble(functools.partial(distance, round_trip_s=0.3, dies="follower"),
                                            Allowance(reconnection_s=0.6)),
    "distance-300ms-leader-dies": Trouble(functools.partial(distance, round_trip_s=0.3, dies="leader")),
    "slow-disks": slow(),
    "slow-disks-follower-dies": slow(dies="follower"),
    "slow-disks-leader-paused-1s": slow(pauses="leader"),
    "slow-disks-leader-dies": slow(dies="leader"),
    "large-reads": Trouble(large_reads, heavy=True),
    "many-large-reads": Trouble(many_large_reads, heavy=True),
    "narrow-links": Trouble(narrow_links, Allowance(commit_s=4.5, full_link=True)),
    "lagging-follower": Trouble(lagging_follower, Allowance(full_link=True)),
    "lagging-observer": Trouble(lagging_observer, Allowance(commit_s=12, full_link=True), needs_observer=True),
    "write-bursts": Trouble(write_bursts, heavy=True),
    "silent-dns-leader-dies": Trouble(functools.partial(leader_dies, silence="silent_dns")),
    "silent-kdc-leader-dies": Trouble(functools.partial(leader_dies, silence="silent_kdc"), kerberos=True),
    **ONE_SLOW_DISK,
}
