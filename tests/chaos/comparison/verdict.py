"""Measures one trouble of comparison/run.py from the clients' reports, and decides where Quoll is worse. Pure.

Clients are compared in groups that share their first server, their timeout, and whether they have a lock and write, so
that a gain of one group cannot hide the loss of another. `limit` has the tolerances, and `is_listed` the exceptions.
"""
import collections
import dataclasses
import itertools
import math
import typing

HOMES = ("leader", "follower", "last")  # the last server is an observer, or else a second follower
MEMORY_MIB = 512  # that each server is given
ANSWER_S = 2  # a younger request has not failed by being unanswered at the end
WRITER_PAUSE_S = 1  # before each write, while the client's read timeout already runs
LEADER_TIMEOUT_MS, PATIENT_TIMEOUT_MS = 400, 3500  # Quoll's defaults; the second for local or lenient sessions

COUNT_FACTOR = 1.25  # nothing is tolerated where Apache has none
TIME_FACTOR, TIME_SLACK_S = 1.25, 1.2  # the Java client sleeps for up to a second, at random, before it reconnects

METRICS = {"expired": "expired sessions", "disconnections": "disconnections", "elections": "elections",
           "failed": "failed requests", "outage_s": "longest outage, s", "delay_s": "latest event, s",
           "memory_mib": "peak memory, MiB"}
PEAKS = ("outage_s", "delay_s", "memory_mib", "response_s")  # the others add up
RECONNECTION = ("disconnections", "failed", "outage_s")


class Group(typing.NamedTuple):
    home: str = ""
    timeout_s: int = 0
    lock: bool = False
    writes: bool = False

    def __str__(self):
        if self == ENSEMBLE:
            return "the servers and bulk clients"
        return (f"{'writers' if self.writes else 'readers'} {'with' if self.lock else 'without'} locks "
                f"and a timeout of {self.timeout_s} s at the {self.home} server")


ENSEMBLE = Group()


class Report(typing.NamedTuple):
    """An output line of comparison/clients.py."""
    at: float
    what: str
    number: int = 0


@dataclasses.dataclass(frozen=True)
class Allowance:
    """What a trouble implies for the verdict."""
    noise_s: float = 0.0  # by which times differ by chance, beyond the usual
    unconfirmed: tuple = ()  # the HOMES that can get no renewal confirmed by a quorum
    stall_s: float = 0.0  # and for how long
    unrenewed_s: float = 0.0  # for which the follower runs, but hears nothing from its leader
    failover_s: float = 0.0  # a pause of the leader that causes one election in Quoll, and none in Apache
    commit_s: float = 0.0  # for how long a client that reconnects may wait for its own write
    full_link: bool = False  # heartbeats and renewals take their bandwidth from the writes
    reconnection_s: float = 0.0  # that the follower's clients need on another server, with the round trip to a quorum
    observer_s: float = 0.0  # until an observer has synced what it lacks after a failover, and serves
    metrics: tuple = tuple(METRICS)  # that are compared
    servers: int = 3  # a Java or kazoo client gives each of them an equal part of its timeout

    def among(self, kinds):
        """For an ensemble of this shape, which has a capital letter for each observer."""
        return dataclasses.replace(self, servers=len(kinds), observer_s=0.0 if kinds.islower() else self.observer_s,
                                   reconnection_s=self.reconnection_s if sum(map(str.islower, kinds)) > 3 else 0.0)

    def under(self, settings):
        """Without the cases that these lines of zoo.cfg turn off."""
        strict = settings.get("quoll.strictSessions") != "false"
        patient = not strict or settings.get("localSessionsEnabled") == "true"
        timeout_ms = int(settings.get("quoll.leaderTimeoutMs", PATIENT_TIMEOUT_MS if patient else LEADER_TIMEOUT_MS))
        return dataclasses.replace(self, unconfirmed=self.unconfirmed if strict else (),
                                   unrenewed_s=self.unrenewed_s if strict else 0.0,
                                   commit_s=self.commit_s if strict else 0.0,
                                   reconnection_s=self.reconnection_s if strict else 0.0,
                                   failover_s=self.failover_s if 0 < timeout_ms < self.failover_s * 1000 else 0.0)


class Difference(typing.NamedTuple):
    metric: str
    group: Group
    quoll: float
    apache: float
    listed: bool  # in the manual
    case: str = ""  # see named_case

    def __str__(self):
        return (f"{'listed' if self.listed else 'worse'}: {METRICS[self.metric]}: "
                f"{number(self.quoll)} against {number(self.apache)} for {self.group}"
                + (f" ({self.case})" if self.case else ""))


class Attempt(typing.NamedTuple):
    """One trouble on both ensembles: their metrics by Group, and the result of `compare`."""
    quoll: dict
    apache: dict
    differences: list


def number(value):
    return f"{value:.1f}" if isinstance(value, float) else str(value)


def measure(reports, events, start, end):
    """One client's metrics from start to end. events: when each number that it watches was due to be written.

    An outage is a disconnection, with the time for which the client had waited in vain for a response before it.
    An event's delay includes its write. Whatever is still outstanding counts as lasting until the end, or as failed.
    """
    found = collections.Counter(outage_s=0.0, delay_s=0.0)
    lost_at, has_session, sent_at, unseen = None, True, math.inf, dict(events)
    unserved_at = math.inf
    for at, what, seen in [*(report for report in reports if report.at <= end), Report(end, "end", math.inf)]:
        counts = at >= start
        if what in ("disconnected", "expired") and lost_at is None:
            lost_at = max(min(at, unserved_at), start)
            found["disconnections"] += counts
        if what == "expired":
            found["expired"] += counts and has_session
            has_session = False
        if what in ("connected", "end") and lost_at is not None:
            found["outage_s"] = max(found["outage_s"], at - lost_at)
            lost_at, has_session = None, True
        if what == "answered" and counts:
            found["response_s"] = max(found["response_s"], at - sent_at)
        if what in ("sent", "answered", "failed", "end"):
            found["failed"] += counts and (what == "failed" or what == "end" and sent_at < end - ANSWER_S)
            sent_at = at if what == "sent" else math.inf
        if what in ("sent", "answered", "connected"):
            unserved_at = at if what == "sent" else math.inf
        if what in ("seen", "end"):
            for event in [event for event in unseen if event <= seen]:
                found["delay_s"] = max(found["delay_s"], at - unseen.pop(event))
    return found


def combine(measurements):
    total = collections.Counter(outage_s=0.0, delay_s=0.0)
    for found in measurements:
        for metric, value in found.items():
            total[metric] = max(total[metric], value) if metric in PEAKS else total[metric] + value
    return total


def limit(metric, group, apache, allowance):
    """The most that is no worse than Apache's metrics of the same group."""
    if metric == "elections":
        return apache[metric]
    if metric == "memory_mib":
        return max(apache[metric], MEMORY_MIB)
    if metric in PEAKS:
        return apache[metric] * TIME_FACTOR + TIME_SLACK_S + allowance.noise_s
    if metric == "failed" and group.writes:  # a disconnected writer has a request in flight only by chance
        return max(math.ceil(apache[metric] * COUNT_FACTOR), apache["disconnections"])
    return (math.floor if metric == "expired" else math.ceil)(apache[metric] * COUNT_FACTOR)


def named_case(metric, group, quoll, apache, allowance):
    """The cost of a guarantee in larger ensembles that explains this difference within its bound, or ""."""
    excess, is_time = quoll[metric] - apache[metric], metric in ("outage_s", "delay_s")
    if group.home == "follower" and allowance.reconnection_s * TIME_FACTOR > group.timeout_s / allowance.servers:
        return "round trip to a quorum" if is_time and excess <= group.timeout_s else ""  # one round of attempts
    if group.home == "last" and allowance.observer_s > group.timeout_s:
        given_up = metric == "expired" and excess <= quoll["abandoned"]
        return "sync of the observer" if given_up or is_time and excess <= allowance.observer_s else ""
    return ""


def is_listed(metric, group, quoll, apache, allowance):
    """Whether docs/availability.md lists this cost. quoll, apache: the metrics of that group."""
    excess = quoll[metric] - apache[metric]
    if named_case(metric, group, quoll, apache, allowance):
        return True
    if metric == "expired" and allowance.unconfirmed == (group.home,) and allowance.stall_s > group.timeout_s:
        return excess <= quoll["overstayed"] - apache["overstayed"]  # clients that were silent for over their timeout
    if metric == "expired":  # only a session that Curator gave up
        return group.writes and allowance.commit_s > group.timeout_s and excess <= quoll["abandoned"]
    barely_answered = WRITER_PAUSE_S + apache["response_s"] * TIME_FACTOR >= group.timeout_s * 2 / 3
    lease_runs_out = group.lock and group.home in allowance.unconfirmed and allowance.stall_s > group.timeout_s / 3
    sent_away = group.home == "follower" and allowance.unrenewed_s > group.timeout_s * 2 / 3
    if sent_away and metric in RECONNECTION:  # each client once, until the follower hears its leader again
        return quoll[metric] <= (allowance.unrenewed_s if metric in PEAKS else quoll["clients"])
    return bool(lease_runs_out and metric in (*RECONNECTION, "delay_s")
                or allowance.full_link and barely_answered and metric in RECONNECTION
                or allowance.failover_s and metric == "elections" and excess == 1
                or allowance.commit_s and group.writes and metric == "outage_s")


def compare(quoll, apache, allowance):
    """The Differences in which Quoll is worse. quoll, apache: the metrics of each Group."""
    found = []
    for metric, group in itertools.product(allowance.metrics, quoll):
        ours, theirs = quoll[group][metric], apache[group][metric]
        if ours > limit(metric, group, apache[group], allowance):
            facts = metric, group, quoll[group], apache[group], allowance
            found.append(Difference(metric, group, ours, theirs, is_listed(*facts), named_case(*facts)))
    return found


def lacks_election(attempt, allowance):
    """Such an Attempt says nothing about the cost of a failover."""
    return bool(allowance.failover_s) and not attempt.quoll[ENSEMBLE]["elections"]


def losses(attempt):
    """Pairs of a metric and a Group in which Quoll is worse, outside the listed cases. None stands for their sum."""
    worse = {(found.metric, found.group) for found in attempt.differences if not found.listed}
    for metric in dict(worse).keys() - PEAKS:
        listed = {found.group for found in attempt.differences if found.listed and found.metric == metric}
        quoll, apache = (combine(side[group] for group in side.keys() - listed) for side in attempt[:2])
        if quoll[metric] > limit(metric, ENSEMBLE, apache, Allowance()):
            worse.add((metric, None))
    return worse


def persistent(attempts):
    """The metrics with the same loss in all of these Attempts."""
    always = set.intersection(*map(losses, attempts))
    return [metric for metric in METRICS if metric in dict(always)]


def summary(differences):
    """A line for each metric, with its largest Difference."""
    alike = collections.defaultdict(list)
    for found in differences:
        alike[found.metric, found.listed].append(found)
    return [str(max(some, key=lambda found: found.quoll - found.apache))
            + (f" ({len(some)} groups in all)" if len(some) > 1 else "") for some in alike.values()]


def table(results):
    """Markdown, with "Quoll / Apache" in each cell. results: the Attempts at each trouble; the last one is shown."""
    rows = [["trouble", *METRICS.values(), "Quoll is"], ["---"] * (len(METRICS) + 2)]
    for trouble, attempts in results.items():
        last, worse = attempts[-1], persistent(attempts)
        quoll, apache = combine(last.quoll.values()), combine(last.apache.values())
        cells = {metric: f"{number(quoll[metric])} / {number(apache[metric])}" for metric in METRICS}
        verdict = ("**worse**" if worse else "worse in some attempts" if len(attempts) > 1
                   else "worse as listed" if last.differences else "no worse")
        rows.append([trouble, *(f"**{cell}**" if metric in worse else cell for metric, cell in cells.items()), verdict])
    return "\n".join(f"| {' | '.join(row)} |" for row in rows)
