"""Fixtures of the ensemble tests."""
import os

import pytest

from harness.paths import preloadable
from harness.quollens import QuollMember


@pytest.fixture
def stallable(build_dir, monkeypatch):
    """Gives the file whose presence stalls the syncs of a server."""
    def flag(server):
        return server.datadir / "stalled"

    def command(server, plain=QuollMember.command):
        return plain(server)[0], {**os.environ, "LD_PRELOAD": preloadable(build_dir / "tests/drivers/slow_disk.so"),
                                  "ASAN_OPTIONS": "verify_asan_link_order=0", "SLOW_DISK_WHILE": str(flag(server))}

    monkeypatch.setattr(QuollMember, "command", command)
    return flag
