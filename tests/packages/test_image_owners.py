"""What a container's command may do to the files of the official, Bitnami and Confluent images, whatever its user."""
import json
import os
import subprocess

import pytest

from harness import machine
from harness.paths import TOP
from harness.skipping import need

# From the Dockerfile of each original: the owner, the least permissions, and the paths.
ORIGINALS = {
    "official": [
        ("1000:1000", 0o755, "conf data datalog logs apache-zookeeper-3.9.4-bin/ apache-zookeeper-3.9.4-bin/conf"),
        ("1000:1000", 0o644, "conf/zoo_sample.cfg"),
        ("0:0", 0o755, "docker-entrypoint.sh"),
    ],
    "bitnami": [
        ("0:0", 0o775, "opt/bitnami bitnami/zookeeper/data opt/bitnami/zookeeper/conf opt/bitnami/zookeeper/logs "
         "opt/bitnami/zookeeper/conf.default"),
        ("0:0", 0o664, "opt/bitnami/zookeeper/conf/zoo_sample.cfg"),
        ("0:0", 0o755, "bitnami opt/bitnami/zookeeper/bin/ opt/bitnami/scripts/zookeeper/run.sh"),
    ],
    "confluent": [
        ("1000:0", 0o775, "etc/kafka etc/zookeeper/secrets var/lib/zookeeper/data var/lib/zookeeper/log"),
        ("1000:0", 0o750, "var/lib/zookeeper var/lib/kafka var/log/kafka var/log/confluent"),
        ("1000:1000", 0o700, "home/appuser"),
    ],
}
WRITABLE_FOR_ALL = {
    "official": "/conf /data /datalog /logs",
    "bitnami": "/bitnami/zookeeper /bitnami/zookeeper/data /opt/bitnami/zookeeper/conf /opt/bitnami/zookeeper/logs",
    "confluent": "/etc/kafka /var/lib/zookeeper /var/lib/zookeeper/data /var/lib/zookeeper/log /home/appuser",
}


@pytest.fixture(scope="module", params=ORIGINALS)
def family(request):
    return request.param


@pytest.fixture(scope="module")
def root(family, build_dir, tmp_path_factory):
    need(machine.OTHER_USERS)
    where = tmp_path_factory.mktemp(family)
    (where / "quoll").symlink_to(build_dir / "quoll")
    subprocess.run([TOP / "scripts/image", where, family], check=True)
    image = where / f"image-{family}"
    (where / "root").mkdir()
    for layer in json.loads((image / "manifest.json").read_text())[0]["Layers"]:
        subprocess.run(["tar", "-C", where / "root", "--numeric-owner", "-xpf", image / layer], check=True)
    return where / "root"


def run_as(root, user, script):
    return subprocess.run(["chroot", f"--userspec={user}", "--groups=", root, "/bin/bash", "-ec", script], text=True,
                          env={"PATH": "/usr/sbin:/usr/bin"}, stdout=subprocess.PIPE, check=True).stdout


def test_files_have_the_originals_owner_and_at_least_its_permissions(root, family):
    for owner, mode, paths in [*ORIGINALS[family], ("0:0", 0o1777, "tmp var/tmp"), ("0:0", 0o755, "usr/bin/quoll")]:
        for path in paths.split():
            found = os.lstat(f"{root}/{path}")
            assert (path, f"{found.st_uid}:{found.st_gid}", found.st_mode & mode) == (path, owner, mode)


@pytest.mark.parametrize("user", ["1000660000:0", "4242:4242"])
def test_any_user_can_write_the_directories_of_the_server(root, family, user):
    run_as(root, user, f"for d in {WRITABLE_FOR_ALL[family]}; do mkdir $d/new; rmdir $d/new; done")


def test_only_root_can_change_what_the_entry_points_run(root):
    places = "/usr /etc/confluent /opt/bitnami/scripts /docker-entrypoint.sh"
    assert run_as(root, "1000:0", f"find {places} ! -type l -writable") == ""


def test_user_1000_has_the_originals_group_and_home(root, family):
    """A runtime takes both from /etc/passwd. Bitnami's image has no such user, which means group 0."""
    name, _, _, group, _, home, _ = run_as(root, "0:0", "getent passwd 1000").split(":")
    assert (name, group, home) == {
        "official": ("zookeeper", "1000", "/"),
        "bitnami": ("zookeeper", "0", "/"),
        "confluent": ("appuser", "1000", "/home/appuser")
    }[family]
    assert "1000" in run_as(root, "0:0", f"id -G {name}").split()


def test_start_scripts_find_the_tools_of_a_base_system(root):
    script = """echo zookeeper-12 | rev | cut -d- -f1 | rev; seq 2 | tac | paste -sd,; which nproc
        cmp /bin/sh /bin/bash; install -d /tmp/a; echo x | sha256sum | cut -c1-4"""
    assert run_as(root, "1000:0", script).split() == ["12", "2,1", "/usr/bin/nproc", "73cb"]
