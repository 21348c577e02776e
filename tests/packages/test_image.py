"""The image of scripts/image under crun, a container runtime that needs no daemon."""
import json
import pathlib
import shutil
import subprocess

import pytest

from harness import crashes
from harness.skipping import skip_loudly
from harness.zkserver import eventually

TOP = pathlib.Path(__file__).resolve().parents[2]


def make_image(build_dir, where):
    where.mkdir()
    (where / "quoll").symlink_to(build_dir / "quoll")
    subprocess.run([TOP / "scripts" / "image", where], check=True)
    return where / "image"


@pytest.fixture(scope="module")
def image(build_dir, tmp_path_factory):
    return make_image(build_dir, tmp_path_factory.mktemp("image") / "build")


def blob(image, descriptor):
    return image / "blobs" / descriptor["digest"].replace(":", "/")


@pytest.fixture(scope="module")
def bundle(image, tmp_path_factory):
    """The image's files, and how it wants to be run. skopeo checks all digests and sizes on the way."""
    if not shutil.which("skopeo"):
        skip_loudly("skopeo is missing")
    where = tmp_path_factory.mktemp("bundle")
    subprocess.run(["skopeo", "copy", "--quiet", f"oci:{image}", f"oci:{where}/copy"], check=True)
    index = json.loads((where / "copy" / "index.json").read_text())
    manifest = json.loads(blob(where / "copy", index["manifests"][0]).read_text())
    (where / "rootfs").mkdir()
    for layer in manifest["layers"]:
        subprocess.run(["tar", "--zstd", "-xpf", blob(where / "copy", layer), "-C", where / "rootfs"], check=True)
    return where, json.loads(blob(where / "copy", manifest["config"]).read_text())["config"]


def test_72_image_is_reproducible(image, build_dir, tmp_path):
    assert (make_image(build_dir, tmp_path / "again") / "index.json").read_text() == (image / "index.json").read_text()


def test_image_is_under_12_mb(image):
    assert sum(blob.stat().st_size for blob in (image / "blobs" / "sha256").iterdir()) < 12_000_000


def test_docker_archive_names_the_image_with_its_version(image, tmp_path):
    version = subprocess.run([TOP / "scripts/version"], capture_output=True, text=True, check=True).stdout.strip()
    subprocess.run(["tar", "-C", image, "-cf", tmp_path / "image.tar", "."], check=True)
    subprocess.run(["skopeo", "copy", "--quiet", f"docker-archive:{tmp_path}/image.tar:quoll:{version}", f"dir:{tmp_path}/copy"], check=True)


def test_every_library_has_its_licence_and_package_record(bundle):
    root = bundle[0] / "rootfs"
    patterns = [f"*/{library.parent.name}/{library.name}" for library in root.glob("usr/lib/*/*.so*")]
    for owner in subprocess.run(["dpkg-query", "-S", *patterns], capture_output=True, text=True, check=True).stdout.splitlines():
        package = owner.split(":")[0]
        assert (root / "var/lib/dpkg/status.d" / package).exists() and (root / "usr/share/doc" / package / "copyright").exists()


class Container:
    """`quoll ARGS` as a cluster runs it: no rights, nothing to write to but /data, and the processes of the container alone."""

    def __init__(self, bundle, user, *args):
        if not shutil.which("crun"):
            skip_loudly("crun is missing")
        if subprocess.run(["unshare", "--mount", "mount", "-t", "cgroup2", "none", "/sys/fs/cgroup"], check=False).returncode:
            skip_loudly("crun cannot run here: no right to mount")
        self.dir, image = bundle
        config = {
            "ociVersion": "1.0.0", "root": {"path": "rootfs", "readonly": True},
            "process": {"args": [*image["Entrypoint"], *args], "env": image["Env"], "cwd": image["WorkingDir"], "user": user, "noNewPrivileges": True,
                        "capabilities": {kind: [] for kind in ("bounding", "effective", "inheritable", "permitted", "ambient")}},
            "mounts": [{"destination": "/proc", "type": "proc", "source": "proc"},
                       {"destination": "/data", "type": "tmpfs", "source": "tmpfs", "options": ["mode=1777"]}],
            "linux": {"namespaces": [{"type": kind} for kind in ("pid", "network", "mount", "ipc", "uts")]}}
        (self.dir / "config.json").write_text(json.dumps(config))
        # crun refuses a machine with the first version of cgroups beside the second: it is shown the second alone.
        self.process = subprocess.Popen(["unshare", "--mount", "sh", "-ec", 'mount -t cgroup2 none /sys/fs/cgroup; exec "$@"', "sh",
                                         *self.crun("run", "--bundle", self.dir, "quoll")])

    def crun(self, *args):
        return ["crun", "--cgroup-manager=disabled", "--root", self.dir / "state", *args]

    def quoll(self, *args):
        return subprocess.run(self.crun("exec", "quoll", "quoll", *args), capture_output=True, text=True, check=False)

    def stop(self):
        subprocess.run(self.crun("kill", "quoll", "TERM"), check=True)
        return self.process.wait(timeout=30)


@pytest.mark.parametrize("user", [{"uid": 65532, "gid": 65532}, {"uid": 1000660000, "gid": 0}], ids=["as-it-says", "as-openshift-chooses"])
def test_73_image_runs_as_any_user(bundle, user):
    assert bundle[1]["User"] == "65532"
    c = Container(bundle, user, "server", "--data", "/data")
    try:
        eventually(lambda: c.quoll("create", "/a", "text").returncode == 0, what="the server in the container")
        assert c.quoll("get", "/a").stdout == "text"
        refused = c.quoll("snapshot", "save", "/data/backup", "--http", "127.0.0.1:1")  # loads libcurl
        assert "cannot reach 127.0.0.1:1" in refused.stderr
        assert c.stop() == 0
    finally:
        c.process.kill()


def test_null_dereference_of_process_1_is_traced_to_its_line(bundle, build_dir, capfd):
    where, settings = bundle
    crashes.compile_driver(where / "rootfs/fault.so")
    planted = {**settings, "Env": [*settings["Env"], "LD_PRELOAD=/fault.so", "PLANTED_FAULT=null"]}
    c = Container((where, planted), {"uid": 65532, "gid": 65532}, "server", "--data", "/data")
    try:
        assert c.process.wait(timeout=30) == 139
    finally:
        c.process.kill()
    crashes.check_null_dereference(capfd.readouterr().err, build_dir / "quoll")
