"""`quoll sim`: runs repeat bit for bit, find historical bugs, and say what they found."""
import functools
import json
import os
import pathlib
import subprocess
import xml.etree.ElementTree as ET

from harness.paths import TOP

import pytest

pytestmark = pytest.mark.no_tsan("the simulator has one thread, and exceeds the time limit with the sanitizer")


def sim(build_dir, *args, code=0):
    r = subprocess.run([build_dir / "quoll", "sim", *map(str, args)], capture_output=True, text=True, timeout=300)
    assert r.returncode == code, f"exit {r.returncode}\n{r.stdout[-4000:]}\n{r.stderr[-2000:]}"
    return r


def sim_json(build_dir, *args, code=0):
    return json.loads(sim(build_dir, *args, "-o", "json", code=code).stdout)


def relapses(build_dir, *args):
    r = subprocess.run([TOP / "scripts/mutants", *args], env={**os.environ, "BUILD": str(build_dir)}, capture_output=True, text=True, check=False)
    assert r.returncode == 0, r.stderr
    return r.stdout


@functools.cache
def with_bug(build_dir, bug):
    """The folder of a simulator with this bug."""
    return pathlib.Path(relapses(build_dir, "--build", bug).strip()).parent


@pytest.fixture(scope="module")
def broken(build_dir):
    """A simulator with a bug, and a seed that finds it."""
    folder = with_bug(build_dir, "ZOOKEEPER-4646")
    return folder, sim_json(folder, "--seeds", 6, "--servers", 5, "--stop-at-first", code=1)["findings"][0]["seed"]


def test_same_seed_same_run(build_dir):
    runs = [sim_json(build_dir, "--seeds", "1-6", "--servers", 5, *extra) for extra in ([], ["--jobs", 1], ["--log-level", "debug"])]
    figures = [{k: r[k] for k in ("trace_hash", "events", "elections", "commits", "requests")} for r in runs]
    assert figures[0] == figures[1] == figures[2]
    assert figures[0]["commits"] > 0 and figures[0]["elections"] >= 6
    assert sim_json(build_dir, "--seeds", "7-12", "--servers", 5)["trace_hash"] != figures[0]["trace_hash"]


def test_twice_compares_processes(build_dir):
    r = sim_json(build_dir, "--seeds", 4, "--twice")
    assert r["seeds"] == 4 and r["seeds_with_findings"] == 0


def test_situations_are_counted_in_text_and_json(build_dir):
    args = "--seeds", 3, "--servers", 3, "--faults", "rollback", "--duration", "1s"
    situations = sim_json(build_dir, *args)["situations"]
    assert situations["rollback-detected"] == 3 and situations["read-only"] == 0
    rows = [line.split()[:2] for line in sim(build_dir, *args).stdout.splitlines() if line.startswith("  ")]
    assert {name: int(seeds) for name, seeds in rows} == situations


def test_members_change(build_dir):
    r = sim_json(build_dir, "--seeds", 8, "--all-faults")
    assert r["seeds_with_findings"] == 0 and r["reconfigurations"] >= 16
    assert sim_json(build_dir, "--seeds", 8, "--reconfig", "--all-faults", "--jobs", 1)["trace_hash"] == r["trace_hash"]
    assert sim_json(build_dir, "--seeds", 2)["reconfigurations"] == 0


@pytest.mark.parametrize("fault, expected, excluded", [
    ("pause", "heartbeat timeout", None),
    ("one-way", "heartbeat timeout", None),
    # A timeout before the leader serves is legitimate: it gives up after initLimit while its followers' disks stall.
    ("slow-disk", "slow disk on the leader", "lost contact with the leader"),
])
def test_faults_reach_the_failure_detectors(build_dir, tmp_path, fault, expected, excluded):
    text = ""
    for seed in range(1, 41):
        if seed > 4 and expected in text:
            break
        r = sim(build_dir, "--seed", seed, "--servers", 3, "--faults", fault, "--all-faults", "--log-level", "info",
                "--timeline", tmp_path / "timeline.txt")
        text += r.stderr + (tmp_path / "timeline.txt").read_text()
    assert expected in text
    assert excluded is None or excluded not in text


# A sample. `make test-long` searches for all of tests/relapses.
@pytest.mark.parametrize("bug", ["ZOOKEEPER-2845", "ZOOKEEPER-2872", "ZOOKEEPER-4646",
                                 "event-waits-for-ping", "foreign-server-joins",
                                 "logged-timeout-shrinks", "read-one-write-late", "rolled-back-disk-votes"])
def test_finds_historical_bug(build_dir, bug):
    relapses(build_dir, bug)


def test_stops_at_the_lowest_seed_with_a_finding(build_dir):
    """... whichever ends first: with one process at a time that is the first, anyway."""
    folder = with_bug(build_dir, "ZOOKEEPER-3127")
    for first in (1, 101, 201, 301):
        args = "--seeds", f"{first}-{first + 40}", "--servers", 5, "--stop-at-first"
        alone = sim_json(folder, *args, "--jobs", 1, code=1)["broken_seeds"]
        assert len(alone) == 1 and sim_json(folder, *args, "--jobs", 6, code=1)["broken_seeds"] == alone


def test_finding_is_explained_and_repeats(broken, tmp_path):
    folder, seed = broken
    r = sim(folder, "--seed", seed, "--servers", 5, "--timeline", tmp_path / "t.svg", code=1)
    assert f"Seed {seed}: " in r.stdout and "Again:" in r.stdout and "Timeline" in r.stdout
    command = next(line.split("Again:", 1)[1] for line in r.stdout.splitlines() if "Again:" in line).split()
    again = subprocess.run(command, capture_output=True, text=True, timeout=300, check=False)
    assert again.returncode == 1
    assert [x for x in again.stdout.splitlines() if x.startswith("trace ")] == [x for x in r.stdout.splitlines() if x.startswith("trace ")]
    svg = ET.parse(tmp_path / "t.svg").getroot()
    assert svg.tag == "{http://www.w3.org/2000/svg}svg"
    assert sum(1 for _ in svg.iter("{http://www.w3.org/2000/svg}circle")) > 10


def test_minimize_leaves_a_finding_with_fewer_faults(broken):
    folder, seed = broken
    found = sim_json(folder, "--seed", seed, "--servers", 5, "--minimize", code=1)["findings"][0]
    assert found["minimized"]["left"] < found["minimized"]["faults"]
    smaller = subprocess.run(found["command"].split(), capture_output=True, text=True, timeout=300, check=False)
    assert smaller.returncode == 1 and f" {found['name']}" in smaller.stdout


def test_timeline_of_a_clean_seed(build_dir, tmp_path):
    sim(build_dir, "--seed", 1, "--timeline", tmp_path / "t.txt")
    text = (tmp_path / "t.txt").read_text()
    assert len(text.splitlines()) > 100


@pytest.mark.parametrize("args", [["--seeds", "x"], ["--seeds", "5-1"], ["--faults", "rain"],
                                  ["--duration", "soon"], ["--servers", "0"], ["--skip", "a"], ["--output", "xml"], ["extra"]])
def test_usage_errors(build_dir, args):
    r = sim(build_dir, *args, code=2)
    assert r.stdout == "" and r.stderr.startswith("quoll sim: ")


def test_unwritable_timeline(build_dir, tmp_path):
    sim(build_dir, "--seed", 1, "--timeline", tmp_path / "no" / "t.svg", code=3)


def test_help_names_faults(build_dir):
    text = sim(build_dir, "--help").stdout
    for word in ("partition:", "bit-rot:", "lost-disk:"):
        assert word in text
