"""Some seeds of neighbours/run.py; `make chaos` runs fresh ones."""
import pytest

from neighbours.draw import draw_crowd, draw_seed
from short_run import figure, run

SEEDS = {"lagging-watchers": 49, "stalled-senders": 121, "ephemeral-leak": 36, "watch-leak": 143, "write-first": 68,
         "multis": 91, "monitoring": 96}
CROWD_SEEDS = {"tree-loaders": 4, "listers": 269, "pausing-watchers": 94, "mass-update": 175}  # each fails on 0.6.0


@pytest.mark.parametrize("application", SEEDS)
def test_a_misbehaving_application_harms_no_other_client(build_dir, application):
    seed = SEEDS[application]
    assert list(draw_seed(seed).applications) == [application], "the draw has changed: choose the seeds again"
    assert figure(run("neighbours/run.py", "--build", build_dir, "--seeds", seed), "seeds") == 1


@pytest.mark.parametrize("crowd", CROWD_SEEDS)
def test_a_good_crowd_is_served_completely(build_dir, crowd):
    seed = CROWD_SEEDS[crowd]
    assert list(draw_crowd(seed).applications) == [crowd], "the draw has changed: choose the seeds again"
    assert figure(run("neighbours/run.py", "--build", build_dir, "--crowds", "--seeds", seed), "seeds") == 1
