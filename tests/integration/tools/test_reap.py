"""scripts/reap leaves no process of its command behind, and touches no other."""
import signal
import subprocess

import pytest

from harness.paths import TOP
from harness.processes import lives, state_of
from harness.zkserver import WAIT_S, eventually

REAP = TOP / "scripts/reap"
DAEMON = "setsid sh -c 'sleep 1000 & echo $!; wait' &"


def test_a_leftover_daemon_is_killed_and_named_but_a_bystander_is_not():
    with subprocess.Popen(["cat"], stdin=subprocess.PIPE) as bystander:
        done = subprocess.run([REAP, "sh", "-c", f"{DAEMON} exit 7"], capture_output=True, text=True, timeout=WAIT_S)
        assert bystander.poll() is None
    assert done.returncode == 7 and state_of(int(done.stdout)) == "X"
    assert "killed a leftover process: 'sleep 1000'" in done.stderr


def test_an_orphan_does_not_stay_a_zombie_while_the_command_runs():
    script = "orphan=$(sh -c 'true & echo $!'); while [ -e /proc/$orphan ]; do sleep 0.01; done"
    done = subprocess.run([REAP, "sh", "-c", script], capture_output=True, text=True, timeout=WAIT_S)
    assert (done.returncode, done.stderr) == (0, "")


@pytest.mark.parametrize("parent, number", [((), signal.SIGTERM), (("sh", "-c", '"$@"; exit', "sh"), signal.SIGKILL)])
def test_a_run_that_is_killed_takes_its_processes_along(parent, number):
    with subprocess.Popen([*parent, REAP, "sh", "-c", f"{DAEMON} wait"], stdout=subprocess.PIPE) as run:
        daemon = int(run.stdout.readline())
        run.send_signal(number)
    eventually(lambda: not lives(daemon), what="the end of the daemon")
