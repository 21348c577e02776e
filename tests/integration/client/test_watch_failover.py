"""`quoll watch` reports no change merely because it has moved to another server."""
import contextlib
import subprocess

from harness.gate import Gate
from harness.quollens import Ensemble
from harness.quollproc import quoll
from harness.zkserver import eventually


def test_an_unchanged_membership_is_not_reported_after_a_failover(build_dir, tmp_path):
    """Each server sets the mtime of /zookeeper/config by its own clock."""
    out = tmp_path / "out"
    with Ensemble(build_dir) as ensemble, contextlib.ExitStack() as stack:
        gate = stack.enter_context(contextlib.closing(Gate(ensemble.servers[0].port)))
        watch = stack.enter_context(subprocess.Popen(
            [build_dir / "quoll", "watch", "--recursive", "/zookeeper", "--zk", gate.address, "--log-level=debug"],
            stdout=stack.enter_context(out.open("w")), stderr=subprocess.STDOUT))
        stack.callback(watch.kill)
        eventually(lambda: "watching" in out.read_text(), what=out.read_text)
        for server in ensemble.servers[1:]:
            gate.target, marker = server.port, f"/zookeeper/marker{server.myid}"
            gate.drop()
            quoll(build_dir, "create", marker, "--zk", server.address)
            eventually(lambda: marker in out.read_text(), what=out.read_text)
        assert "/zookeeper/config" not in out.read_text()
