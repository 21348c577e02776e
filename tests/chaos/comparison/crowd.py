"""All clients of one ensemble during one trouble of comparison/run.py, and the writer of the events that they watch."""
import collections
import contextlib
import itertools
import subprocess
import threading
import time
import typing

import chaos
from comparison.clients import EVENTS
from comparison.verdict import HOMES, Group, Report, combine, measure
from harness import clients
from harness.zkserver import eventually

KINDS = (*itertools.product(("curator", "kazoo", "c"), ("idle", "watcher", "writer")), ("raw", "rare"))
WATCHING = ("watcher", "rare")
SETTLE_S = 15  # for the clients to recover after a trouble


class Member(typing.NamedTuple):
    group: Group
    library: str
    style: str

    @property
    def name(self):
        return "-".join(map(str, (self.library, self.style, self.group.home, self.group.timeout_s, self.lock)))

    @property
    def lock(self):
        return "lock" if self.group.lock else "plain"


class Announcer:
    """Writes the numbers from 1 on, one a second. due: when each was first submitted."""

    def __init__(self, hosts, root):
        self.path, self.due, self.stopping = f"{root}/events", {}, threading.Event()
        self.zk = clients.connect(hosts, 40, randomize_hosts=False)
        self.zk.create(self.path, b"0", makepath=True)
        creation = self.zk.transaction()
        for number in range(1, EVENTS + 1):
            creation.create(f"{self.path}/{number}")
        creation.commit()

    def run(self, start):
        for number in range(1, EVENTS):
            if self.stopping.wait(start + number - time.monotonic()):
                return
            self.announce()

    def announce(self):
        number = len(self.due) + 1
        self.due[number] = time.monotonic()
        self.submit(number)

    def submit(self, number):
        def check(result):
            if not result.successful() and self.zk:
                threading.Timer(0.05, lambda: self.zk and self.submit(len(self.due))).start()

        both = self.zk.transaction()
        both.set_data(f"{self.path}/{number}", b"")
        both.set_data(self.path, b"%d" % number)
        both.commit_async().rawlink(check)

    def close(self):
        zk, self.zk = self.zk, None
        self.stopping.set()
        clients.close(zk)


class Libraries:
    """The two processes that hold the clients of one ensemble. java: the command of ComparedClients."""

    def __init__(self, java, folder):
        self.reports = collections.defaultdict(list)  # by the name of the client
        with open(folder / "clients.err", "wb") as errors:
            self.java, self.python = self.processes = [
                subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=errors, text=True,
                                 bufsize=1)
                for command in (java, ["/usr/bin/python3", chaos.HERE / "comparison/clients.py"])]
        for process in self.processes:
            threading.Thread(target=self.collect, args=(process,), daemon=True).start()

    def collect(self, process):
        for name, at, what, *number in map(str.split, process.stdout):
            self.reports[name].append(Report(float(at), what, *map(int, number)))

    def join(self, name, library, *words):
        print(name, library, *words, file=(self.java if library == "curator" else self.python).stdin)

    def tell_all(self, *words):
        for process in self.processes:
            assert process.poll() is None, f"clients exited with status {process.returncode}: see clients.err"
            print(*words, file=process.stdin)

    def close(self):
        for process in self.processes:
            process.kill()
            process.wait()


class Crowd(contextlib.ExitStack):
    """One client of each of KINDS for each home and timeout, with and without a lock. Their znodes are below root."""

    def __init__(self, libraries, root, timeouts_s):
        super().__init__()
        self.libraries, self.root = libraries, root
        self.members = [Member(Group(*group, writes=style == "writer"), library, style) for library, style in KINDS
                        for group in itertools.product(HOMES, timeouts_s, (False, True))]
        self.reports = {member: libraries.reports[f"{root}/{member.name}"] for member in self.members}

    def connect(self, hosts, announcer_hosts):
        """hosts: the connect string for each of HOMES."""
        self.announcer = self.enter_context(contextlib.closing(Announcer(announcer_hosts, self.root)))
        self.callback(self.libraries.tell_all, "leave")
        for index, member in enumerate(self.members):
            phase_s = index * 0.37 % 1  # spread over the second, and the same on both ensembles
            self.libraries.join(f"{self.root}/{member.name}", member.library, member.group.timeout_s, member.lock,
                                member.style, phase_s, hosts[member.group.home])
        eventually(lambda: not self.unready(), what=lambda: f"the first read of {self.unready()}")
        locks = {member.name for member in self.members if member.group.lock}
        eventually(lambda: locks <= set(self.announcer.zk.get_children(self.root)), what="the clients' locks")

    def unready(self):
        return [member.name for member, reports in self.reports.items() if all(r.what != "seen" for r in reports)]

    def begin(self, start):
        self.start = start
        self.libraries.tell_all("begin", start)
        self.announcing = threading.Thread(target=self.announcer.run, args=(start,), daemon=True)
        self.announcing.start()

    def has_recovered(self, member, since):
        reports = self.reports[member]
        states = [report.what for report in reports if report.what in ("connected", "disconnected", "expired")]
        if states[-1] != "connected":
            return False
        if member.style in WATCHING:
            return any(report.number == len(self.announcer.due) for report in reports)
        return member.style == "idle" or any(report.what == "answered" and report.at > since for report in reports)

    def finish(self):
        """Waits for the clients to recover, and returns the metrics of each Group.

        A last event follows any expiry in the order of transactions, so it shows that the servers have caught up.
        """
        self.announcer.stopping.set()
        self.announcing.join()
        self.announcer.announce()
        since = time.monotonic()
        while time.monotonic() < since + SETTLE_S and not all(self.has_recovered(m, since) for m in self.members):
            time.sleep(0.1)
        end, groups = time.monotonic(), collections.defaultdict(list)
        for member in self.members:
            events = self.announcer.due if member.style in WATCHING else {}
            found = measure(self.reports[member], events, self.start, end)
            found["clients"] = 1
            if member.library == "curator" and found["outage_s"] >= member.group.timeout_s:
                found["abandoned"] = found["expired"]
            if member.style == "rare":
                found["overstayed"] = min(found["expired"], 1)
            groups[member.group].append(found)
        return {group: combine(found) for group, found in groups.items()}

    def transcript(self):
        """All reports, with times since the start."""
        lines = [(report.at, f"{member.name} {report.what} {report.number or ''}")
                 for member, reports in self.reports.items() for report in reports]
        lines += [(at, f"announcer due {number}") for number, at in self.announcer.due.items()]
        return "".join(f"{at - self.start:.3f} {text}\n" for at, text in sorted(lines))
