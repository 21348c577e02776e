"""The invariants of neighbours/run.py: turns what the clients saw and what the servers used into findings."""
import collections
import dataclasses
import re

from neighbours.draw import MIB

WAIT_S = 1.0
OWN_STALL_S = 0.5  # a client whose process stood still for so long cannot claim that it kept reading
LONG_STALL_S = 1.2  # after this, an ordinary timeout of its session or handshake may have closed it
KINDS = {
    "waits": "a well-behaved client waited for more than a second",
    "disconnected": "a well-behaved client was disconnected",
    "expired": "a client that was not silent lost its session",
    "refused": "a request of a well-behaved client failed",
    "over-limit": "a server's peak resident size exceeded its memory",
    "stays-resident": "a server's resident size did not fall afterwards",
    "server-exit": "a server exited",
    "hangs": "a misbehaving client was neither answered nor closed",
    "closed-unlogged": "a misbehaving client was closed, and the log does not name it",
    "reader-closed": "a client that kept reading and held little, or belongs to a good crowd, was closed",
    "incomplete": "responses or watch events were missing or wrong",
    "report-cut-off": "a report ended in the middle",
    "late-expiry": "a silent client kept its session for too long",
    "not-run": "the seed could not be set up, or a process of the test failed",
}

Finding = collections.namedtuple("Finding", "kind text")


@dataclasses.dataclass
class Closure:
    """The server closed a connection of a misbehaving application."""

    address: str
    modest: bool  # it kept reading, and held little
    stall_s: float  # the longest recent stall of its own process
    report: str = ""  # the four-letter word whose response was cut off


@dataclasses.dataclass
class Observations:
    """Of one process."""

    findings: list = dataclasses.field(default_factory=list)
    closures: list = dataclasses.field(default_factory=list)
    waits: dict = dataclasses.field(default_factory=dict)  # by well-behaved client: longest wait in s, and for what
    stall_s: float = 0.0

    def find(self, kind, text):
        self.findings.append(Finding(kind, text))


@dataclasses.dataclass
class Usage:
    """Of one server, in bytes."""

    name: str
    before: int  # resident before the applications
    data_before: int
    peak: int = 0
    after: int = 0
    data_after: int = 0


def resident_allowance(draw, usage):
    """What may stay resident. Members also keep recent transactions, in a sixteenth of their memory."""
    slack = 8 * MIB + draw.memory // 8 + (0 if draw.role == "standalone" else draw.memory // 16)
    return usage.before + max(0, usage.data_after - usage.data_before) + slack


def is_whole_report(word, size, tail):
    """Whether a response of that size and with that end is complete, or a refusal in one short line."""
    if size == len(tail) < 1000 and re.fullmatch(rb"(?!0x| ?/|SessionTracker)[^\t\n]*\n+", tail):
        return True
    if word == "dump":
        return tail.endswith(b"\n") and bool(re.search(rb"\nConnections|\n\tip: ", tail))
    return tail.endswith(b"\n\n")


def judge_clients(name, seen, log):
    findings = list(seen.findings)
    findings += [Finding("waits", f"{client}: {what}: {seconds:.2f} s")
                 for client, (seconds, what) in seen.waits.items() if seconds > WAIT_S]
    named = set(re.findall(r"\d+\.\d+\.\d+\.\d+:\d+", log))
    for closure in seen.closures:
        if closure.stall_s >= LONG_STALL_S:
            continue
        text = f"{name} at {closure.address}"
        if closure.address not in named or closure.modest and closure.stall_s < OWN_STALL_S:
            if closure.report:
                findings.append(Finding("report-cut-off", f"{text}: {closure.report}"))
            else:
                findings.append(Finding("reader-closed" if closure.address in named else "closed-unlogged", text))
    return findings


def judge_memory(draw, usage):
    findings = []
    if usage.peak > draw.memory:
        findings.append(Finding("over-limit", f"{usage.name}: {usage.peak // MIB} of {draw.memory_mib} MiB"))
    if usage.after > (allowed := resident_allowance(draw, usage)):
        findings.append(Finding("stays-resident", f"{usage.name}: {usage.after // MIB} MiB, {usage.before // MIB} "
                                f"before, {allowed // MIB} allowed"))
    return findings


def summary(findings):
    """The first finding of each kind, and how many there are."""
    texts = collections.defaultdict(list)
    for kind, text in findings:
        texts[kind].append(text)
    return "; ".join(f"{kind} [{found[0]}{f', and {len(found) - 1} more' if found[1:] else ''}]"
                     for kind, found in texts.items())
