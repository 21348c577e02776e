"""The outcomes of tests, the skips that CI allows, and the summary of a run."""
import collections
import dataclasses
import fnmatch
import json
import os
import pathlib
import re
import time

from . import TOP, machine

RESULTS = TOP / "build/test-results.jsonl"
SKIPS = TOP / "tests/skips.txt"
DETAIL_LINES = 200


@dataclasses.dataclass
class Result:
    name: str
    outcome: str  # passed, failed or skipped
    detail: str = ""
    stage: str = ""
    seconds: float = 0.0
    cpu_s: float = 0.0


def complete_lines(path: pathlib.Path) -> list[str]:
    """A running command may have written only a part of its last line."""
    return path.read_text(errors="replace").split("\n")[:-1]


def read_results(path: pathlib.Path) -> list[Result]:
    return [Result(**json.loads(line)) for line in complete_lines(path)]


def counts(results: list[Result]) -> str:
    outcomes = collections.Counter(result.outcome for result in results)
    return ", ".join(f"{outcomes[outcome]} {outcome}" for outcome in ("passed", "failed", "skipped"))


def refuse_unlisted_skips(results: list[Result]) -> None:
    """A machine without privileges may also skip the tests that a probe of harness/machine.py has ruled out."""
    is_excused = not machine.is_privileged() and not os.environ.get("QUOLL_ALL_TESTS")
    allowed = [line for line in SKIPS.read_text().splitlines() if line and not line.startswith("#")]
    for result in results:
        if machine.LACKS in result.detail and is_excused:
            continue
        if result.outcome == "skipped" and not any(fnmatch.fnmatchcase(result.name, name) for name in allowed):
            result.outcome = "failed"
            result.detail += "\nunexpected skip: provide what the test needs, or list it in tests/skips.txt"


def unit_results(build: str, line: str) -> list[Result]:
    """The cases of cmocka in a line of Meson's log. A program that fails or has no cases counts as one test."""
    test = json.loads(line)
    name = f"{build}/{test['name'].removeprefix('quoll:').replace('+slow', '').replace(' / ', '/')}"
    output = test.get("stdout", "") + test.get("stderr", "")
    cases = [Result(f"{name}::{case}", "passed") for case in re.findall(r"\[ +OK \] (.*)", output)]
    # A case prints its reason just before it skips.
    skips = re.findall(r"(?m)^(?:([^[\n].*)\n)?\[ +SKIPPED \] (?!.*listed below:)(.*)", output)
    reasons = {case: reason for reason, case in reversed(skips)}
    cases += [Result(f"{name}::{case}", "skipped", reason) for case, reason in reasons.items()]
    verdict = test["result"]
    if verdict == "OK" and "[  FAILED  ] GROUP TEARDOWN" in output:  # cmocka's exit status ignores it
        verdict = "group teardown failed"
    if verdict == "OK" and "[ RUN      ]" in output.rpartition("test(s) run.")[2]:
        verdict = "exited with status 0 during a test"
    if verdict != "OK":
        return [*cases, Result(name, "failed", f"{output}\n{verdict}: {' '.join(test['command'])}")]
    return cases or [Result(name, "passed")]


def skips_by_reason(results: list[Result]) -> list[str]:
    names = collections.defaultdict(list)
    for result in results:
        if result.outcome == "skipped":
            names[result.detail[max(0, result.detail.find(machine.LACKS)):]].append(result.name)
    return [f"SKIPPED {group[0] if len(group) == 1 else f'{len(group)} tests'}: {reason or 'no reason given'}"
            for reason, group in sorted(names.items(), key=lambda item: -len(item[1]))]


def summarize(results: list[Result], began: float) -> bool:
    """Returns whether no test failed."""
    failures = [result for result in results if result.outcome == "failed"]
    for failure in failures:
        lines = failure.detail.splitlines()
        if len(lines) > 2 * DETAIL_LINES:
            lines[DETAIL_LINES:-DETAIL_LINES] = [f"[... the rest is in {RESULTS.relative_to(TOP)}]"]
        print(f"\n== {failure.name}", *lines, sep="\n")
    used = os.times()
    print(f"== Took {time.monotonic() - began:.0f} s, {used.children_user + used.children_system:.0f} s of CPU. "
          f"Each test is listed in {RESULTS.relative_to(TOP)}.")
    for line in skips_by_reason(results) + [f"FAILED {failure.name}" for failure in failures]:
        print(line)
    print(counts(results))
    return not failures
