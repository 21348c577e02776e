"""All tests share one guest, so each removes what it has started. `make test-guest` builds what they install."""
import contextlib
import platform
import shutil
import subprocess

import pytest

from harness import machine
from harness.paths import TOP
from harness.skipping import need, skip_loudly
from qemu import Guest


@pytest.fixture(scope="session")
def booted(build_dir, tmp_path_factory):
    need(machine.MOUNTS)
    if platform.machine() != "x86_64" or not shutil.which("qemu-system-x86_64"):
        skip_loudly("the guest needs an amd64 host with the packages of 'scripts/deps guest'")
    packages = list(build_dir.glob("deb/quoll_*.deb"))
    assert packages, "make deb comes first"
    subprocess.run([TOP / "tests/guest/build-disk", TOP / "build/guest"], check=True)
    with contextlib.closing(Guest(TOP / "build/guest", tmp_path_factory.mktemp("guest"))) as guest:
        guest.await_boot()
        guest.put({f"build/deb/{packages[0].name}": packages[0], "examples": TOP / "examples",
                   "clients.py": TOP / "tests/guest/clients.py"})
        guest.do("dpkg --install build/deb/quoll_*.deb; cp -a /etc/quoll defaults")
        yield guest


@pytest.fixture
def guest(booted):
    """It has the package, but no running service or data."""
    booted.mark_journal()
    yield booted
    print(*booted.journal().splitlines()[-100:], sep="\n")  # pytest shows it after a failure
    booted.do("""systemctl stop 'quoll-*' 'test-*' 'nginx*' 'zookeeper*'
                 find /etc/systemd/system* -regextype egrep -regex '.*/(quoll|nginx|zookeeper).*' -print -delete |
                     grep . && systemctl daemon-reload
                 systemctl reset-failed
                 rm -rf /var/lib/quoll
                 cp defaults/* /etc/quoll""")
