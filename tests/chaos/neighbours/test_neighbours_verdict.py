"""The draw and the verdict of neighbours/run.py, without servers."""
import itertools

import pytest

from neighbours.draw import APPLICATIONS, CYCLE, MIB, ROLES, draw_seed
from neighbours.verdict import Closure, Observations, Usage, is_whole_report, judge_clients, judge_memory

LOG = "WARN client memory limit reached: closing 127.0.2.1:40001 (session 0x1), because it has stopped reading\n"
DUMP = b"SessionTracker dump:\nephemeral nodes dump:\nSessions with Ephemerals (1):\n0x1:\n\t/lock\n"


def kinds(findings):
    return [finding.kind for finding in findings]


@pytest.mark.parametrize("first", (1, 777, 999_900))
def test_consecutive_seeds_cover_every_pair_and_every_role(first):
    draws = [draw_seed(seed) for seed in range(first, first + len(CYCLE))]
    pairs = {frozenset(pair) for draw in draws for pair in itertools.combinations(draw.applications, 2)}
    assert len(draws) <= 200
    assert pairs == set(map(frozenset, itertools.combinations(APPLICATIONS, 2)))
    assert {len(draw.applications) for draw in draws} == {1, 2, 3}
    assert {(draw.role, draw.tls) for draw in draws} == set(itertools.product(ROLES, (False, True)))


def test_a_seed_repeats_its_draw():
    assert draw_seed(7) == draw_seed(7)
    assert len({str(draw_seed(seed)) for seed in range(200)}) == 200


def test_an_application_keeps_its_sizes_when_it_runs_alone():
    for draw in map(draw_seed, range(50)):
        for name, sizes in draw.applications.items():
            assert draw_seed(draw.seed, [name]).applications == {name: sizes}


def test_writes_may_be_refused_only_where_the_data_can_reach_its_limit():
    assert not draw_seed(1, ["herd", "watch-leak"], data=0.8).may_fill_up
    assert draw_seed(1, ["data-leak"], data=0).may_fill_up


@pytest.mark.parametrize("seconds, expected", ((1.0, []), (1.01, ["waits"])))
def test_a_good_client_may_wait_for_a_second(seconds, expected):
    assert kinds(judge_clients("good", Observations(waits={"reader": (seconds, "read")}), "")) == expected


@pytest.mark.parametrize("port, modest, stall_s, report, expected", (
    (40001, False, 0, "", []),
    (4000, False, 0, "", ["closed-unlogged"]),
    (40002, True, 1, "", ["closed-unlogged"]),
    (40002, True, 3, "", []),
    (40001, True, 0.4, "", ["reader-closed"]),
    (40001, True, 0.5, "", []),
    (40001, False, 0, "dump", []),
    (40002, False, 0, "dump", ["report-cut-off"]),
    (40001, True, 0, "dump", ["report-cut-off"])))
def test_closed_connections(port, modest, stall_s, report, expected):
    seen = Observations(closures=[Closure(f"127.0.2.1:{port}", modest, stall_s, report)])
    assert kinds(judge_clients("herd", seen, LOG)) == expected


@pytest.mark.parametrize("peak, after, data_after, expected", (
    (128, 54, 10, []),
    (129, 54, 10, ["over-limit"]),
    (128, 55, 10, ["stays-resident"]),
    (128, 94, 50, []),
    (128, 54, 0, [])))
def test_resident_size(peak, after, data_after, expected):
    usage = Usage("server", 30 * MIB, 10 * MIB, peak * MIB, after * MIB, data_after * MIB)
    assert kinds(judge_memory(draw_seed(1, memory_mib=128, role="standalone"), usage)) == expected


@pytest.mark.parametrize("word, text, whole", (
    ("dump", DUMP + b"Connections dump:\nConnections Sets (0)/(0):\n", True),
    ("dump", DUMP, False),
    ("dump", b"SessionTracker dump:\n", False),
    ("dump", b"dump is not executed because memory is short\n", True),
    ("wchc", b"0x1\n\t/a\n\n", True),
    ("wchc", b"\n", True),
    ("wchc", b"0x1\n\t/a\n", False),
    ("wchc", b"0x1\n", False),
    ("wchp", b"/a\n\t0x", False),
    ("cons", b" /127.0.0.1:5[1](queued=0)\n", False),
    ("cons", b"", False)))
def test_a_report_is_complete_or_a_short_refusal(word, text, whole):
    assert is_whole_report(word, len(text), text) == whole
