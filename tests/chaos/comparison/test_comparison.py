"""A short run of comparison/run.py; `make chaos` has all troubles."""
import pytest

from comparison.troubles import ONE_SLOW_DISK
from short_run import figure, run

TROUBLES = ("calm", "slow-disks-follower-dies", "large-reads", "lagging-observer")


def test_quoll_is_no_less_available_than_apache():
    output = run("comparison/run.py", "--kinds", "qqqQ", "--timeouts", 10, *TROUBLES)
    assert figure(output, "troubles") == len(TROUBLES)


@pytest.mark.parametrize("sync_ms", [250, 900, 2500])
def test_a_failing_leader_beside_one_slow_disk_expires_no_more_sessions_than_on_apache(sync_ms):
    troubles = [name for name in ONE_SLOW_DISK if f"-{sync_ms}ms-" in name]
    assert figure(run("comparison/run.py", *troubles), "troubles") == len(troubles)
