"""The measurements and the verdict of comparison/run.py, on reports that are written out here."""
from collections import Counter

import pytest

from comparison.verdict import (ENSEMBLE, Allowance, Attempt, Difference, Group, Report, combine, compare,
                                lacks_election, measure, persistent, summary, table)

PLAIN, HOLDER = Group("follower", 10, False), Group("follower", 10, True)
WRITER = PLAIN._replace(writes=True)
CUT_OFF = Allowance(unconfirmed=("follower",), stall_s=5)
FAILOVER, SLOW = Allowance(failover_s=1), Allowance(commit_s=5)

MEASUREMENTS = {  # from 10 to 30: the reports, and the metrics that are not 0
    "a move": ([(12, "disconnected"), (13.5, "connected")], {"disconnections": 1, "outage_s": 1.5}),
    "repeated notices of one loss": ([(12, "disconnected"), (13, "disconnected"), (14, "expired"), (15, "expired"),
                                      (16, "connected")], {"disconnections": 1, "expired": 1, "outage_s": 4}),
    "two expiries without notice": ([(12, "expired"), (13, "connected"), (14, "expired"), (17, "connected")],
                                    {"disconnections": 2, "expired": 2, "outage_s": 3}),
    "a request that ends with the connection": ([(11, "sent"), (19, "failed"), (19, "disconnected"), (20, "connected")],
                                                {"disconnections": 1, "failed": 1, "outage_s": 9}),
    "no return": ([(12, "disconnected"), (31, "connected")], {"disconnections": 1, "outage_s": 18}),
    "trouble before the start": ([(1, "sent"), (2, "failed"), (2, "expired"), (3, "connected")], {}),
    "a failed request": ([(11, "sent"), (12, "failed"), (13, "sent"), (14, "answered")],
                         {"failed": 1, "response_s": 1}),
    "an unanswered request": ([(11, "sent")], {"failed": 1}),
    "a request just before the end": ([(29.9, "sent")], {}),
}


@pytest.mark.parametrize("name", MEASUREMENTS)
def test_reports_become_metrics(name):
    reports, expected = MEASUREMENTS[name]
    assert +measure([Report(*report) for report in reports], {}, 10, 30) == expected


@pytest.mark.parametrize("seen, delay_s", [
    ([(5, 0), (11.5, 1), (12.25, 2)], 0.5), ([(15, 2)], 4), ([(11, 1)], 18), ([(11, 1), (12, 2), (20, 1)], 0)])
def test_event_is_late_until_it_or_a_later_one_is_seen(seen, delay_s):
    assert measure([Report(at, "seen", n) for at, n in seen], {1: 11, 2: 12}, 10, 30)["delay_s"] == delay_s


def test_counts_add_up_and_times_do_not():
    assert +combine([Counter(failed=1, delay_s=2), Counter(failed=2, delay_s=1)]) == {"failed": 3, "delay_s": 2}


def differences(quoll, apache, group=PLAIN, allowance=Allowance()):
    return compare({group: Counter(quoll)}, {group: Counter(apache)}, allowance)


@pytest.mark.parametrize("metric, apache, most", [
    ("expired", 0, 0), ("expired", 3, 3), ("disconnections", 0, 0), ("disconnections", 3, 4), ("elections", 0, 0),
    ("elections", 4, 4), ("failed", 0, 0), ("failed", 8, 10), ("delay_s", 0, 1.2), ("outage_s", 8, 11.2),
    ("memory_mib", 100, 512), ("memory_mib", 600, 600)])
def test_tolerance_ends_where_it_is_stated(metric, apache, most):
    assert not differences({metric: most}, {metric: apache})
    assert [found.metric for found in differences({metric: most + 0.01}, {metric: apache})] == [metric]


def test_request_may_fail_for_each_writer_that_apache_disconnected():
    assert [len(differences({"failed": n}, {"disconnections": 3}, WRITER)) for n in (3, 4)] == [0, 1]


def test_noise_of_a_trouble_applies_only_to_times():
    found = differences({"delay_s": 3, "expired": 1}, {}, allowance=Allowance(noise_s=2))
    assert [difference.metric for difference in found] == ["expired"]


def test_gain_of_one_group_does_not_hide_the_loss_of_another():
    found = compare({PLAIN: Counter(expired=1), HOLDER: Counter()}, {PLAIN: Counter(), HOLDER: Counter(expired=9)},
                    Allowance())
    assert found == [Difference("expired", PLAIN, 1, 0, False)]


@pytest.mark.parametrize("metric, group, allowance, listed", [
    ("disconnections", HOLDER, CUT_OFF, True), ("delay_s", HOLDER, CUT_OFF, True), ("expired", HOLDER, CUT_OFF, False),
    ("disconnections", PLAIN, CUT_OFF, False), ("disconnections", HOLDER, Allowance(), False),
    ("disconnections", HOLDER._replace(home="leader"), CUT_OFF, False),
    ("disconnections", HOLDER._replace(timeout_s=40), CUT_OFF, False), ("elections", ENSEMBLE, CUT_OFF, False),
    ("failed", WRITER, FAILOVER, False), ("disconnections", PLAIN._replace(home="leader"), FAILOVER, False),
    ("disconnections", PLAIN, FAILOVER, False), ("expired", WRITER, FAILOVER, False),
    ("outage_s", WRITER, SLOW, True), ("outage_s", PLAIN, SLOW, False), ("expired", WRITER, SLOW, False)])
def test_only_the_cases_of_the_manual_are_listed(metric, group, allowance, listed):
    assert [found.listed for found in differences({metric: 5}, {}, group, allowance)] == [listed]


@pytest.mark.parametrize("timeout_s, abandoned, listed", [(4, 1, True), (4, 0, False), (10, 1, False)])
def test_session_may_end_only_if_curator_gives_up_on_a_slower_commit(timeout_s, abandoned, listed):
    group = WRITER._replace(timeout_s=timeout_s)
    assert differences({"expired": 1, "abandoned": abandoned}, {}, group, SLOW)[0].listed == listed


@pytest.mark.parametrize("home, timeout_s, expired, listed", [
    ("follower", 4, 1, True), ("follower", 4, 2, False), ("follower", 10, 1, False), ("leader", 4, 1, False)])
def test_session_may_end_only_if_its_client_stays_on_a_stalled_follower_for_too_long(home, timeout_s, expired, listed):
    allowance = Allowance(unconfirmed=("follower",), stall_s=5)
    found = differences({"expired": expired, "overstayed": 1}, {}, Group(home, timeout_s), allowance)
    assert found[0].listed == listed


def test_a_silent_client_that_also_expires_on_apache_excuses_no_other_expiry():
    found = differences({"expired": 2, "overstayed": 1}, {"expired": 1, "overstayed": 1}, Group("follower", 4),
                        Allowance(unconfirmed=("follower",), stall_s=5))
    assert not found[0].listed


@pytest.mark.parametrize("metric, home, timeout_s, strict, listed", [
    ("disconnections", "follower", 10, "true", True), ("disconnections", "follower", 11, "true", False),
    ("disconnections", "last", 10, "true", False), ("expired", "follower", 10, "true", False),
    ("disconnections", "follower", 10, "false", False)])
def test_a_follower_may_disconnect_only_clients_that_it_cannot_renew(metric, home, timeout_s, strict, listed):
    allowance = Allowance(unrenewed_s=7).under({"quoll.strictSessions": strict})
    assert differences({metric: 1, "clients": 1}, {}, Group(home, timeout_s), allowance)[0].listed == listed


@pytest.mark.parametrize("lock", [False, True])
@pytest.mark.parametrize("metric, bound", [("disconnections", 3), ("failed", 3), ("outage_s", 7)])
def test_a_follower_may_disconnect_each_client_only_once_and_briefly(metric, bound, lock):
    allowance = Allowance(unconfirmed=("follower",), stall_s=5, unrenewed_s=7)
    for value in bound, bound + 1:
        found = differences({metric: value, "clients": 3}, {metric: 1}, Group("follower", 10, lock), allowance)
        assert found[0].listed == (value == bound)


@pytest.mark.parametrize("kinds, metric, home, timeout_s, listed", [
    ("qqqqqQ", "outage_s", "follower", 4, True), ("qqq", "outage_s", "follower", 4, False),
    ("qqqqqQ", "expired", "follower", 4, False), ("qqqqqQ", "outage_s", "leader", 4, False),
    ("qqqqqQ", "outage_s", "follower", 10, False), ("qqqQQQ", "outage_s", "follower", 4, False)])
def test_reconnection_may_take_longer_only_if_one_attempt_is_too_short(kinds, metric, home, timeout_s, listed):
    allowance = Allowance(reconnection_s=0.6).among(kinds)
    assert differences({metric: 3, "abandoned": 3}, {}, Group(home, timeout_s), allowance)[0].listed == listed


@pytest.mark.parametrize("kinds, home, timeout_s, abandoned, listed", [
    ("qqqQ", "last", 10, 1, True), ("qqq", "last", 10, 1, False), ("qqqQ", "follower", 10, 1, False),
    ("qqqQ", "last", 40, 1, False), ("qqqQ", "last", 10, 0, False)])
def test_session_may_end_only_if_curator_gives_up_on_a_late_observer(kinds, home, timeout_s, abandoned, listed):
    allowance = Allowance(observer_s=12.5).among(kinds)
    found = differences({"expired": 1, "abandoned": abandoned}, {}, Group(home, timeout_s), allowance)
    assert found[0].listed == listed


@pytest.mark.parametrize("group, outage_s, listed", [
    (Group("follower", 4), 4, True), (Group("follower", 4), 5, False),
    (Group("last", 10), 12, True), (Group("last", 10), 13, False)])
def test_a_slow_reconnection_or_a_late_observer_excuses_only_a_limited_outage(group, outage_s, listed):
    allowance = Allowance(reconnection_s=0.6, observer_s=12.5).among("qqqqqQ")
    assert differences({"outage_s": outage_s}, {}, group, allowance)[0].listed == listed


def test_losses_that_move_between_groups_with_an_equal_sum_are_chance():
    one, other = {PLAIN: Counter(failed=3), HOLDER: Counter()}, {PLAIN: Counter(), HOLDER: Counter(failed=3)}
    assert persistent([Attempt(a, b, compare(a, b, Allowance())) for a, b in ((one, other), (other, one))]) == []


@pytest.mark.parametrize("response_s, full_link, listed", [(5, True, True), (4, True, False), (5, False, False)])
def test_write_may_time_out_on_a_full_link_if_it_nearly_did_on_apache(response_s, full_link, listed):
    found = differences({"failed": 1}, {"response_s": response_s}, WRITER, Allowance(full_link=full_link))
    assert [difference.listed for difference in found] == [listed]


def test_early_failover_is_one_election():
    assert [differences({"elections": n}, {}, ENSEMBLE, FAILOVER)[0].listed for n in (1, 2)] == [True, False]


@pytest.mark.parametrize("settings, elections, lacks", [
    ({}, 0, True), ({}, 1, False), ({"quoll.leaderTimeoutMs": "2000"}, 0, False),
    ({"localSessionsEnabled": "true"}, 0, False), ({"quoll.strictSessions": "false"}, 0, False),
    ({"localSessionsEnabled": "true", "quoll.leaderTimeoutMs": "400"}, 0, True)])
def test_pause_beyond_the_timeout_must_cause_an_election(settings, elections, lacks):
    assert lacks_election(Attempt({ENSEMBLE: Counter(elections=elections)}, {}, []), FAILOVER.under(settings)) == lacks


def test_settings_for_the_behavior_of_apache_leave_no_listed_case():
    everything = Allowance(unconfirmed=("leader",), failover_s=1, commit_s=5)
    assert everything.under({}) == everything
    assert everything.under({"quoll.strictSessions": "false", "quoll.leaderTimeoutMs": "0"}) == Allowance()


def attempt(group=PLAIN, **quoll):
    return Attempt({group: Counter(quoll)}, {group: Counter()}, differences(quoll, {}, group, CUT_OFF))


def test_difference_fails_only_if_it_shows_in_every_attempt():
    assert persistent([attempt(expired=1, failed=1), attempt(expired=2, delay_s=9)]) == ["expired"]
    assert persistent([attempt(expired=1), attempt(HOLDER, expired=1)]) == ["expired"]
    assert persistent([attempt(expired=1), attempt(failed=1)]) == []
    assert persistent([attempt(HOLDER, failed=1)]) == []


def test_table_tells_failures_from_listed_cases_and_from_chance():
    rows = table({"a": [attempt()], "b": [attempt(HOLDER, failed=1)], "c": [attempt(expired=1), attempt()],
                  "d": [attempt(expired=2)]}).splitlines()[2:]
    assert [row.split(" | ")[-1] for row in rows] == ["no worse |", "worse as listed |", "worse in some attempts |",
                                                      "**worse** |"]
    assert rows[3].startswith("| d | **2 / 0** | 0 / 0 |")


def test_summary_names_the_largest_difference_of_each_metric():
    found = [Difference("expired", PLAIN, 5, 4, False), Difference("expired", HOLDER, 3, 0, False)]
    assert summary(found) == [f"worse: expired sessions: 3 against 0 for {HOLDER} (2 groups in all)"]
