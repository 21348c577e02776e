"""The archive of scripts/tarball on this host. tests/packages runs it on others."""
import os
import subprocess

from harness.installation import Installation
from harness.paths import TOP


def test_server_starts_and_survives_a_copy_over_its_libraries(build_dir, tmp_path):
    subprocess.run([TOP / "scripts/tarball", build_dir / "quoll", TOP / "docs/man/quoll.1.in", tmp_path], check=True)
    with Installation(build_dir, tmp_path / "home") as zk:
        zk.script.unlink()
        subprocess.run(["tar", "-xf", *tmp_path.glob("*.tar.gz"), "--strip-components=1", "-C", zk.home], check=True)
        zk.do("start")
        assert os.path.samefile(f"/proc/{zk.pid()}/exe", zk.home / "bin/quoll")
        for path in filter(os.path.isfile, zk.home.glob("lib/**/*")):
            path.write_bytes(path.read_bytes())
        subprocess.run([zk.home / "bin/zkCli.sh", "-server", f"127.0.0.1:{zk.port}", "create", "/after"], check=True)
        zk.do("stop")
