"""Root directories of other systems, in which an ordinary user runs the archive of `make tarball`."""
import pathlib
import re
import shlex
import shutil
import subprocess

from harness import machine
from harness.paths import TOP
from harness.transcript import Shell

UID = 4321
SUITES = {"debian-11": "bullseye", "debian-12": "bookworm", "debian-13": "trixie"}
# libnss-extrausers stands for a directory service: it is a module for the system's own C library.
DEBIAN_PACKAGES = "procps,libnss-extrausers,libnss-myhostname"
MOUNT = """
mount -t proc none "$1/proc"
mount --rbind /dev "$1/dev"
mount --bind "$2" "$1$2"
shift 2
exec "$@"
"""


def archive(build_dir, arch):
    version = subprocess.check_output([TOP / "scripts/version"], text=True).strip()
    path = build_dir / f"quoll-{version}-linux-{arch}.tar.gz"
    assert path.exists(), f"make tarball ARCH={arch} comes first"
    return path


def host_arch():
    return subprocess.check_output(["dpkg", "--print-architecture"], text=True).strip()


def copy_program(name, root):
    """With this machine's libraries, if it needs any."""
    path = shutil.which(name)
    libraries = re.findall(r"(/\S+) \(0x", subprocess.run(["ldd", path], capture_output=True, text=True).stdout)
    shutil.copy(path, root / "bin")
    for library in libraries:
        subprocess.run(["cp", "--parents", "--dereference", library, root], check=True)


def make_busybox_root(root):
    """Static programs only: it has no C library and no loader."""
    for directory in "bin", "dev", "etc", "proc", "tmp", "usr":
        (root / directory).mkdir(parents=True)
    (root / "tmp").chmod(0o1777)
    (root / "usr/bin").symlink_to("../bin")
    shutil.copy("/bin/bash-static", root / "bin/bash")
    shutil.copy("/bin/busybox", root / "bin")
    subprocess.run(["chroot", root, "/bin/busybox", "--install", "-s", "/bin"], check=True)


def template(build_dir, system, purpose="", packages=DEBIAN_PACKAGES):
    """Made once, and kept in the build directory."""
    root = build_dir / "roots" / (system + purpose)
    if not root.exists():
        partial = root.with_suffix(".partial")
        shutil.rmtree(partial, ignore_errors=True)
        partial.mkdir(parents=True)
        if system in SUITES:
            # In a namespace, so that an interrupted run leaves nothing mounted.
            subprocess.run(["unshare", "--mount", "mmdebstrap", "--quiet", "--variant=essential",
                            f"--include={packages}", SUITES[system], partial,
                            "http://deb.debian.org/debian"], check=True)
        else:
            make_busybox_root(partial)
        partial.rename(root)
    return root


class System:
    """A copy of a root. `home` has the same path inside and outside, and holds the unpacked archive, `quoll_home`.

    "linux-3.10" and "arm64" are the BusyBox root, with an old kernel's system calls or with an emulator.
    """

    def __init__(self, build_dir, name, folder):
        self.name, self.root, self.home = name, folder / "root", folder / "home"
        subprocess.run(["cp", "-a", template(build_dir, name if name in SUITES else "busybox"), self.root], check=True)
        self.quoll_home = self.home / "my programs/zookeeper"
        self.quoll_home.mkdir(parents=True)
        self.inside(self.home).mkdir(parents=True)
        subprocess.run(["tar", "-xf", archive(build_dir, "arm64" if name == "arm64" else host_arch()),
                        "--strip-components=1", "-C", self.quoll_home], check=True)
        self.quoll = [self.quoll_home / "bin/quoll"]
        if name == "arm64":
            copy_program("qemu-aarch64", self.root)
            self.quoll.insert(0, "/bin/qemu-aarch64")
        old_kernel = ["/usr/bin/python3", pathlib.Path(__file__).with_name("old_kernel.py")] * (name == "linux-3.10")
        self.enter = ["--mount", "sh", "-ec", MOUNT, "sh", self.root, self.home, *old_kernel,
                      "unshare", "--root", self.root, "--wd", self.home, "--setgid", UID, "--setuid", UID]
        self.write("/etc/passwd", f"root:x:0:0::/:/bin/bash\njoe:x:{UID}:{UID}::{self.home}:/bin/bash\n")
        self.write("/etc/hosts", "127.0.0.1 localhost\n")
        self.write("/etc/resolv.conf", "nameserver 127.0.0.1\n")
        self.give_home()

    def inside(self, path):
        return self.root / str(path).lstrip("/")

    def write(self, path, text):
        self.inside(path).parent.mkdir(parents=True, exist_ok=True)
        self.inside(path).unlink(missing_ok=True)
        self.inside(path).write_text(text)

    def give_home(self):
        subprocess.run(["chown", "-Rh", f"{UID}:{UID}", self.home], check=True)

    def wrapper(self, path):
        """Writes a script that stands for `quoll` outside the root."""
        path.parent.mkdir(exist_ok=True)
        path.write_text(f'#!/bin/sh\nexec unshare {shlex.join(map(str, [*self.enter, *self.quoll]))} "$@"\n')
        path.chmod(0o755)
        return path

    def shell(self):
        """The user's bash, with the archive in its PATH. Its processes end with it."""
        self.give_home()
        env = {"PATH": f"/usr/bin:/bin:{self.quoll_home}/bin", "HOME": str(self.home), "LANG": "en_US.UTF-8"}
        return Shell(self.home, env, isolated=False, inside=["unshare", "--pid", "--kill-child", *map(str, self.enter)])


def missing():
    return machine.MOUNTS.missing() or machine.PID_NAMESPACES.missing()
