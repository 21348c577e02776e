"""Curator's recipes and service discovery, from Debian's jars, against our server."""
import subprocess

from harness.paths import TOP
from harness import javaclient
import pytest
from harness.quollsrv import QuollServer
from harness.skipping import need_curator

SOURCE = TOP / "tests" / "drivers" / "java" / "CuratorSession.java"


@pytest.fixture(scope="module", name="curator")
def curator_fixture(tmp_path_factory):
    need_curator()
    return javaclient.command(SOURCE, tmp_path_factory.mktemp("classes"), javaclient.CURATOR_JARS, heap="256m")


def test_curator(build_dir, curator):
    with QuollServer(build_dir) as server:
        done = subprocess.run([*curator, server.address], capture_output=True, text=True, timeout=240, check=False)
        assert done.returncode == 0, done.stdout + done.stderr
        assert done.stdout.endswith("all ok\n")
