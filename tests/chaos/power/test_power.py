"""A short run of power/run.py; `make chaos` has the long one. QUOLL_CHAOS_SEED repeats its choices."""
import argparse
import os

import chaos
import power.run
from power.scenarios import SCENARIOS
from short_run import figure, run

STATES = 8


def test_promises_survive_power_failures():
    output = run("power/run.py", "--states", STATES, "--seed", os.environ.get("QUOLL_CHAOS_SEED", chaos.new_seed()))
    assert figure(output, "states") > len(SCENARIOS) * STATES // 2, output


def test_a_scenario_without_a_power_failure_is_a_finding(build_dir, tmp_path, monkeypatch):
    monkeypatch.setitem(SCENARIOS, "no-phase", lambda lab: lab.add([1]))
    args = argparse.Namespace(scenarios=["no-phase"], states=STATES, seconds=1, seed=1, patience=1, program=None)
    finding, = power.run.run(build_dir, args, tmp_path).findings
    assert "nothing was checked" in finding
