"""Checks that apply under both systemd and Docker. They run clients.py and the package's quoll in the guest."""
import contextlib

LOCAL = "127.0.0.1:2181"
MEMORY_MIB = 128


@contextlib.contextmanager
def surviving_session(guest, hosts=LOCAL):
    """A kazoo client keeps its session and its ephemeral znode throughout the block."""
    guest.do(f"systemd-run --unit=test-session python3 /root/clients.py session {hosts}")
    guest.until(f"quoll get --zk {hosts} /session")
    yield
    guest.do("systemctl kill --signal=USR1 test-session")
    guest.until(f"quoll get --zk {hosts} /session | grep alive")


def fill_and_restart(guest, cgroup, restart):
    """A standalone server in a cgroup of MEMORY_MIB refuses writes in time, and can load all its data again."""
    data_limit = 0.6 * ((MEMORY_MIB - 32) << 20)  # docs/limits.md
    assert guest.do(f"cat {cgroup}/memory.max") == str(MEMORY_MIB << 20)
    assert 0.9 * data_limit < int(guest.do(f"python3 clients.py fill {LOCAL}").split()[-1]) < 1.01 * data_limit
    stored = guest.do("quoll ls /fill")
    assert "oom_kill 0" in guest.do(f"cat {cgroup}/memory.events").splitlines()
    guest.do(restart)
    guest.until("quoll status")
    assert guest.do("quoll ls /fill") == stored
    guest.do("quoll rm -r /fill; quoll create /after text")
