"""The verdict of soak/run.py on written samples."""
import math
import random

import pytest

from soak.verdict import NOISE, TERM_S, check_growth, check_load, check_progress


def findings(metric, curve, count=60):
    """curve: the value in units of the metric's noise, from time 0 to 1."""
    rows = [{**dict.fromkeys(NOISE, 7), metric: round(curve(n / count) * (NOISE[metric] or 1))} for n in range(count)]
    return list(check_growth({"steady": [dict.fromkeys(NOISE, 7)] * count, "dns": rows}))


@pytest.mark.parametrize("metric", NOISE)
def test_steady_growth_names_the_metric_and_the_process(metric):
    finding, = findings(metric, lambda t: 100 + 8 * t)
    assert f"{metric} of dns" in finding


@pytest.mark.parametrize("curve", [
    lambda t: 1000 * min(t, 0.1) + 8 * t,
    lambda t: 20 * (t * 12 % 1) + 12 * t,
    lambda t: 3 * (t * 10 // 1),
    lambda t: 40 * t * t,
], ids=["after a warm-up", "under a sawtooth", "at each election", "accelerating"])
def test_a_leak_is_found(curve):
    assert findings("memory_kb", curve)


@pytest.mark.parametrize("curve", [
    lambda t: 1000 * min(t, 0.55),
    lambda t: 1000 * (1 - math.exp(-4 * t)),
    lambda t: 100 * (t > 0.7),
    lambda t: 100 * (t * 8 % 1),
    lambda t: 1000 * (t > 0.95),
    lambda t: 2 * t + random.Random(t).random(),
    lambda t: 100 - 50 * t,
], ids=["a cache fills", "ever more slowly", "one step", "sawtooth", "a last burst", "noise", "shrinking"])
def test_bounded_use_is_no_leak(curve):
    assert not findings("memory_kb", curve)


@pytest.mark.parametrize("metric, amount", [("file_descriptors", 1), ("files", 1), ("mappings", 2), ("memory_kb", 64)])
def test_an_hour_finds_a_small_leak_in_each_term_as_leader(metric, amount):
    terms_as_leader = 3600 / TERM_S / 3
    assert findings(metric, lambda t: t * terms_as_leader // 1 * amount / NOISE[metric])


def test_too_few_samples_give_no_verdict():
    with pytest.raises(ValueError, match="too few samples"):
        findings("threads", lambda t: 1, count=8)


def test_a_load_must_mostly_succeed():
    finding, = check_load({"dns": 90, "xds": 3}, {"dns": 10, "xds": 40})
    assert "xds" in finding
    assert list(check_load({}, {"etcd": 1}))


@pytest.mark.parametrize("times", [range(400), [*range(1000), *range(1200, 3600)], range(200, 3600), []],
                         ids=["stops", "pauses", "begins late", "never runs"])
def test_a_load_must_succeed_throughout(times):
    """A daemon that hangs fails only once for each timeout, so its earlier successes outnumber the failures."""
    finding, = check_progress({"dns": times, "xds": range(0, 3600, 30)}, 3600)
    assert "dns" in finding
