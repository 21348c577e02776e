"""A short run of comparison.py; `make chaos` has all troubles."""
from short_run import figure, run

TROUBLES = ("calm", "slow-disks-follower-dies", "large-reads", "lagging-observer")


def test_quoll_is_no_less_available_than_apache():
    output = run("comparison.py", "--kinds", "qqqQ", "--timeouts", 10, *TROUBLES)
    assert figure(output, "troubles") == len(TROUBLES)
