"""Some seeds of neighbours.py; `make chaos` runs fresh ones."""
import pytest

from neighbours_draw import draw_seed
from short_run import figure, run

SEEDS = {"lagging-watchers": 49, "stalled-senders": 121, "ephemeral-leak": 36, "watch-leak": 143, "write-first": 68,
         "multis": 91, "monitoring": 96}


@pytest.mark.parametrize("application", SEEDS)
def test_a_misbehaving_application_harms_no_other_client(build_dir, application):
    seed = SEEDS[application]
    assert list(draw_seed(seed).applications) == [application], "the draw has changed: choose the seeds again"
    assert figure(run("neighbours.py", "--build", build_dir, "--seeds", seed), "seeds") == 1
