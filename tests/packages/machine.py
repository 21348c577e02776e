"""A Debian with systemd as its first process, in namespaces: a place to install packages and start their services."""
import contextlib
import os
import platform
import re
import shutil
import subprocess

from harness.skipping import skip_loudly
from harness.zkserver import eventually

DEBIAN = platform.freedesktop_os_release()["VERSION_CODENAME"]  # the host's release, which the packages are built for

# In a group of its own: systemd takes the whole tree of control groups that it sees.
BOOT = """
mount --make-rprivate /
mount -t cgroup2 none /mnt
mkdir "/mnt/$2"
echo $$ >"/mnt/$2/cgroup.procs"
umount /mnt
exec unshare --cgroup sh -ec '
mount --bind "$1" "$1"
cd "$1"
mount -t tmpfs none run
mount -t proc none proc
mount -t sysfs none sys
mount -t cgroup2 none sys/fs/cgroup
mount --rbind /dev dev
ip link set lo up
exec env -i container=other PATH=/usr/sbin:/usr/bin chroot . /lib/systemd/systemd' sh "$1"
"""
CLEAN = 'mount -t cgroup2 none /mnt; find "/mnt/$1" -depth -type d -exec rmdir {} +'
NAMESPACES = ["--pid", "--fork", "--mount", "--net", "--ipc", "--uts"]


def missing():
    """Why this machine cannot have one; None: it can."""
    if subprocess.run(["unshare", *NAMESPACES, "mount", "-t", "cgroup2", "none", "/mnt"], capture_output=True, check=False).returncode:
        return "no namespaces with control groups here"
    return None


def built_packages(build_dir):
    found = {p.name.split("_")[0]: p for p in (build_dir / "deb").glob("*.deb")}
    assert {"quoll", "libquoll0", "libquoll-dev"} <= found.keys(), "make deb comes first"
    return found


@contextlib.contextmanager
def ready_for(packages, root, others=()):
    """A machine that has the files of `packages` in /root, and has quoll's dependencies and `others` installed."""
    if reason := missing():
        skip_loudly(reason)
    needs = subprocess.run(["dpkg-deb", "--field", packages["quoll"], "Depends"], capture_output=True, text=True, check=True).stdout
    m = Machine(root, [*(re.match(r"\S+", n)[0] for n in needs.split(", ")), *others])
    try:
        for p in packages.values():
            shutil.copy(p, m.root / "root")
        yield m
    finally:
        m.close()


class Machine:
    def __init__(self, root, packages):
        self.root, self.group = root, f"quoll-test-{os.getpid()}"
        subprocess.run(["mmdebstrap", "--quiet", "--variant=minbase", f"--include={','.join(['systemd-sysv', 'procps', *packages])}", DEBIAN, root],
                       check=True)
        self.unshare = subprocess.Popen(["unshare", *NAMESPACES, "--kill-child", "sh", "-ec", BOOT, "sh", root, self.group])
        eventually(lambda: self.run("systemctl", "is-system-running").stdout in ("running\n", "degraded\n"), what="the start of systemd")

    def run(self, *command, check=False):
        first = subprocess.run(["pgrep", "-P", str(self.unshare.pid)], capture_output=True, text=True, check=True).stdout.strip()
        return subprocess.run(["nsenter", "-t", first, "--all", "--root", "--wd", *command], capture_output=True, text=True, check=check)

    def close(self):
        self.run("systemctl", "halt", "--force")
        self.unshare.wait(timeout=60)
        subprocess.run(["unshare", "--mount", "sh", "-ec", CLEAN, "sh", self.group], check=True)
