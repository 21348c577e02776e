"""The tutorial's path through kubectl and a real API server. It needs the tutorial's ports on loopback to be free."""
import contextlib

from harness.paths import TOP
from harness.transcript import Shell, installed, without_section


def test_the_tutorial_with_a_cluster(control_plane, build_dir, tmp_path):
    env = installed(build_dir, tmp_path)
    env["PATH"] = control_plane.env["PATH"].split(":")[0] + ":" + env["PATH"]
    env["KUBECONFIG"] = str(control_plane.kubeconfig)
    control_plane.kubectl("delete", "service", "my-service", "--ignore-not-found")
    with contextlib.closing(Shell(tmp_path, env, isolated=False)) as shell:
        shell.follow(without_section((TOP / "docs/tutorial.md").read_text(), "Without a cluster"))
    control_plane.kubectl("delete", "service", "my-service")
