"""A pytest plugin that appends a line of JSON for each test to the file --results, which scripts/test reads."""
import contextlib
import fnmatch
import json
import os
import pathlib

import pytest

from harness.paths import TOP
from harness.stages import stage_of_item

active = False


def cpu_s(pid):
    """CPU time of a process and its descendants, running or reaped. Orphans are not counted."""
    total = 0.0
    with contextlib.suppress(OSError):  # it has just exited
        fields = pathlib.Path(f"/proc/{pid}/stat").read_bytes().rpartition(b")")[2].split()
        total = sum(map(int, fields[11:15])) / os.sysconf("SC_CLK_TCK")
        for child in pathlib.Path(f"/proc/{pid}/task/{pid}/children").read_text().split():
            total += cpu_s(child)
    return total


class Meter:
    """Runs in the process of the tests. pytest-xdist passes the added attributes of a report on."""

    def pytest_collection_finish(self):
        self.used = cpu_s(os.getpid())

    @pytest.hookimpl(hookwrapper=True)
    def pytest_runtest_makereport(self, item, call):
        report = (yield).get_result()
        report.stage = stage_of_item(item)
        if call.when == "teardown":
            before, self.used = self.used, cpu_s(os.getpid())
            report.cpu_s = max(0.0, self.used - before)


class Recorder:
    """Joins the reports of a test's setup, call and teardown."""

    def __init__(self, path):
        self.path, self.unfinished, self.unreported = path, {}, set()

    @pytest.hookimpl(optionalhook=True)
    def pytest_xdist_node_collection_finished(self, ids):
        self.unreported.update(ids)
        print(f"collected {len(ids)} tests", flush=True)  # scripts/test shows the progress

    def pytest_sessionfinish(self):
        """pytest-xdist stops when a worker crashes, and exits with status 0 if that worker had no test yet."""
        if self.unreported:
            files = sorted({name.partition("::")[0] for name in self.unreported})
            detail = f"tests not run: {len(self.unreported)}; a pytest worker probably crashed. Their files:"
            self.append({"name": "Incomplete run", "outcome": "failed", "detail": "\n".join([detail, *files])})

    def pytest_collectreport(self, report):
        if not report.passed:
            self.write([report])

    def pytest_runtest_logreport(self, report):
        self.unfinished.setdefault(report.nodeid, []).append(report)
        if report.when not in ("setup", "call"):  # the teardown, or the crash of a worker
            self.write(self.unfinished.pop(report.nodeid))

    def write(self, reports):
        last, outcome, detail = reports[-1], "passed", ""
        if failures := [report.longreprtext for report in reports if report.failed]:
            outcome = "failed"
            detail = "\n".join(failures + [f"-- {title}\n{text}" for title, text in last.sections])
        elif skips := [report.longrepr for report in reports if report.skipped]:
            outcome = "skipped"
            detail = skips[0][2].removeprefix("Skipped: ") if isinstance(skips[0], tuple) else "expected failure"
        result = {"name": last.nodeid, "outcome": outcome, "detail": detail, "stage": getattr(last, "stage", ""),
                  "seconds": sum(getattr(report, "duration", 0) for report in reports),
                  "cpu_s": getattr(last, "cpu_s", 0)}
        self.append(result)

    def append(self, result):
        self.unreported.discard(result["name"])
        with open(self.path, "a", encoding="utf-8") as file:
            print(json.dumps(result), file=file)


class SkipCheck:
    """Applies tests/skips.txt to a run in CI whose results scripts/test does not read."""

    def pytest_sessionfinish(self, session):
        terminal = session.config.pluginmanager.get_plugin("terminalreporter")
        allowed = (TOP / "tests/skips.txt").read_text().splitlines()
        for report in terminal.stats.get("skipped", []):
            if not any(fnmatch.fnmatchcase(report.nodeid, name) for name in allowed):
                terminal.write_line(f"unexpected skip: {report.nodeid}: {report.longrepr[2]}")
                session.exitstatus = session.exitstatus or pytest.ExitCode.TESTS_FAILED


def pytest_addoption(parser):
    parser.addoption("--results", metavar="FILE", help="append the outcome and the CPU time of each test to this file")


def pytest_configure(config):
    global active
    if path := config.getoption("results"):
        active = True
        config.pluginmanager.register(Meter())
        if not hasattr(config, "workerinput"):
            config.pluginmanager.register(Recorder(path))
    elif os.environ.get("CI") and not hasattr(config, "workerinput"):
        config.pluginmanager.register(SkipCheck())
