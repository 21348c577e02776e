"""The health pages answer whatever the disk does, and a signal is heard."""
import pytest

from harness.paths import preloadable
from harness.quollproc import QuollProcess
from harness.zkserver import eventually, free_port


@pytest.mark.parametrize("command", ["server", "up"])
def test_38_while_the_data_is_read(build_dir, tmp_path, command):
    """The recovery syncs the first snapshot of a new directory, and the disk hangs."""
    args = [command, "--data", tmp_path / "data", "--client-listen", f"127.0.0.1:{free_port()}"]
    if command == "up":
        args += ["--dns-listen", f"127.0.0.1:{free_port()}"]
    (tmp_path / "stalled").touch()
    p = QuollProcess(build_dir, *args, env={"LD_PRELOAD": preloadable(build_dir / "tests" / "drivers" / "slow_disk.so"),
                                            "SLOW_DISK_WHILE": str(tmp_path / "stalled")})
    with p.start(ready=False):
        eventually(lambda: p.http("/healthz") == (200, "ok\n"), what="/healthz")
        status, text = p.http("/readyz")
        assert status == 503 and "server   not ready: loading data" in text
        assert p.metric("quoll_uptime_seconds") > 0
        assert p.end() == 0
        assert "stopped while loading data" in p.log_tail()
