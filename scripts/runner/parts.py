"""Runs the parts of a stage side by side, and shows their progress."""
import concurrent.futures
import os
import pathlib
import re
import subprocess
import tempfile
import threading
import time
from collections.abc import Callable

from . import TOP, machine
from .results import Result, complete_lines, counts, read_results, refuse_unlisted_skips, unit_results

PROGRESS_S = 15
PYTHON = "/usr/bin/python3"
PYTEST = [PYTHON, "-m", "pytest", "-p", "no:cacheprovider", "-q", "--disable-warnings", "--tb=short",
          "--continue-on-collection-errors"]
BACKGROUND = ["nice", "-n", "19"]  # work without deadlines takes the CPU time that the tests leave
# Recording the stack of every allocation takes a third of the time. Two frames find the same errors and leaks.
SANITIZER_OPTIONS = [f"ASAN_OPTIONS=detect_leaks=1:malloc_context_size=2:{os.environ.get('ASAN_OPTIONS', '')}",
                     "UBSAN_OPTIONS=halt_on_error=1:print_stacktrace=1"]

interrupted = threading.Event()
progress_lock = threading.Lock()  # keeps the files of a command open while its progress is read


def describe_progress(output: str, results: list[Result]) -> str:
    if steps := re.findall(r"Building: (\d+ of \d+ steps)", output):
        return str(steps[-1])
    if not results:
        return ""
    total = re.search(r"collected (\d+) tests", output)
    failed = sum(result.outcome == "failed" for result in results)
    return f"{len(results)}{f' of {total[1]}' if total else ''} done{f', {failed} failed' if failed else ''}"


class Part:
    """Commands that run one after the other, and the results of their tests."""

    def __init__(self, name: str, work: Callable[["Part"], object]) -> None:
        self.name, self.work, self.cpu_s = name, work, 0.0
        self.results: list[Result] = []
        self.progress: Callable[[], str] = str

    def command(self, *args: str, read: Callable[[], list[Result]] = list,
                stderr: int | None = subprocess.STDOUT) -> bool:
        """Adds the results that `read` returns afterwards. A failure that they do not explain is a failed test."""
        if interrupted.is_set():
            return False
        with tempfile.TemporaryFile() as output:
            def printed() -> str:
                return os.pread(output.fileno(), os.fstat(output.fileno()).st_size, 0).decode(errors="replace")

            process = subprocess.Popen(["scripts/reap", *args], cwd=TOP, stdout=output, stderr=stderr,
                                       stdin=subprocess.DEVNULL)
            self.progress = lambda: describe_progress(printed(), read())
            _, status, usage = os.wait4(process.pid, 0)
            process.returncode = os.waitstatus_to_exitcode(status)
            with progress_lock:
                self.progress = str
            text = printed()
        for line in re.findall(r"^killed a leftover process: .*", text, re.M):
            print(line, flush=True)
        self.cpu_s += usage.ru_utime + usage.ru_stime
        results = read()
        is_explained = any(result.outcome == "failed" for result in results) and process.returncode == 1
        if process.returncode != 0 and not is_explained:
            results.append(Result(self.name, "failed", f"{text}\nstatus {process.returncode}: {' '.join(args)}"))
        self.results += results
        return process.returncode == 0

    def check(self, *args: str, background: bool = True) -> None:
        """Runs a command, and counts it as one test. On a busy machine, one in the background hardly advances."""
        if self.command(*(BACKGROUND if background else []), *args):
            self.results.append(Result(self.name, "passed"))

    def can(self, missing: str | None) -> bool:
        """Counts the rest of the part as one skipped test if the machine lacks something."""
        if missing:
            self.results.append(Result(self.name, "skipped", missing))
        return not missing

    def pytest(self, *args: str) -> None:
        """Its stderr names a test that hangs, so that is shown at once."""
        with tempfile.NamedTemporaryFile(prefix="quoll-results-") as file:
            self.command(*PYTEST, f"--results={file.name}", *args, stderr=None,
                         read=lambda: read_results(pathlib.Path(file.name)))

    def meson(self, build: str, *args: str) -> None:
        log = TOP / build / "meson-logs/testlog-patient.json"
        log.write_text("")
        self.command("env", *SANITIZER_OPTIONS, "meson", "test", "-C", build, "--no-rebuild", "--setup=patient",
                     f"--num-processes={machine.cores()}", *args,
                     read=lambda: [case for line in complete_lines(log) for case in unit_results(build, line)])

    def run(self) -> list[Result]:
        began = time.monotonic()
        self.work(self)
        if os.environ.get("CI"):
            refuse_unlisted_skips(self.results)
        if not interrupted.is_set():
            print(f"{self.name}: {counts(self.results) if self.results else 'done'} "
                  f"({time.monotonic() - began:.0f} s, {self.cpu_s:.0f} s of CPU)", flush=True)
        return self.results


def run_side_by_side(parts: list[Part]) -> list[Result]:
    if parts:
        print(f"== {'; '.join(part.name for part in parts)}", flush=True)
    began = time.monotonic()
    with concurrent.futures.ThreadPoolExecutor(max(1, len(parts))) as pool:
        try:
            runs = {pool.submit(part.run): part for part in parts}
            while running := concurrent.futures.wait(runs, PROGRESS_S).not_done:
                with progress_lock:
                    states = [f"{part.name}: {part.progress() or 'running'}" for run, part in runs.items()
                              if run in running]
                print(f"{time.monotonic() - began:5.0f} s  {'; '.join(states)}", flush=True)
            return [result for run in runs for result in run.result()]
        except BaseException:  # Ctrl-C also reaches the running commands; the pool waits while those clean up
            interrupted.set()
            raise
