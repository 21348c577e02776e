"""The tutorial's path through kubectl and a real API server."""
import contextlib
import types

from harness import machine, netlab
from harness.gate import Gate
from harness.paths import TOP
from harness.skipping import need
from harness.transcript import Shell, installed, without_section


def test_the_tutorial_with_a_cluster(control_plane, build_dir, tmp_path):
    """The tutorial's ports are free in a network namespace, into which a relay brings the API server."""
    need(machine.NETWORKS)
    env = installed(build_dir, tmp_path)
    env["PATH"] = control_plane.env["PATH"].split(":")[0] + ":" + env["PATH"]
    env["KUBECONFIG"] = str(control_plane.kubeconfig)
    control_plane.kubectl("delete", "service", "my-service", "--ignore-not-found")
    port = int(control_plane.env["KUBE_PORT"])
    with contextlib.ExitStack() as stack:
        home = stack.enter_context(open("/proc/self/ns/net", "rb"))
        host = netlab.Host(types.SimpleNamespace(home=home.fileno()), "tutorial")
        stack.callback(netlab.run, "ip", "netns", "delete", host.ns)
        stack.enter_context(open(host.fd, "rb"))
        listener = host.socket(address="127.0.0.1", port=port, timeout=None)
        listener.listen()
        stack.callback(Gate(port, listener).close)
        shell = stack.enter_context(contextlib.closing(Shell(tmp_path, env, isolated=False, inside=host.command())))
        shell.follow(without_section((TOP / "docs/tutorial.md").read_text(), "Without a cluster"))
    control_plane.kubectl("delete", "service", "my-service")
