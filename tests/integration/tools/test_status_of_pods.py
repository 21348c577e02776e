"""quoll status tries port 2181 for a member without a listed client port, but only if that member looks like a pod."""
import contextlib
import json
import subprocess

import pytest

from harness import machine, netlab
from harness.ownhosts import OwnHosts
from harness.quollproc import QuollProcess
from harness.skipping import need
from harness.zkserver import WAIT_S, eventually

PODS = "peers.zookeeper.svc.cluster.local"


@pytest.mark.parametrize("domain, quorum_port, found", [(PODS, 2888, True), (PODS, 2889, False),
                                                        ("zookeeper-svc.example", 2888, False)])
def test_the_usual_client_port_is_tried_only_for_pods(build_dir, tmp_path, domain, quorum_port, found):
    need(machine.MOUNTS)
    need(machine.NETWORKS)
    need(machine.IPV6_NETWORKS)
    hosts, addresses = OwnHosts(tmp_path), {f"zk-{n}.{domain}": f"127.0.0.{n + 1}" for n in (1, 2)}
    hosts.tell(addresses)
    members = ",".join(f"{name}:{quorum_port}:3888" for name in addresses)
    given, other = "127.0.0.2:12181", "127.0.0.3:2181"

    with contextlib.closing(netlab.Lab()) as lab, lab.client.inside(), contextlib.ExitStack() as stack:
        servers = []
        for n, address in enumerate((given, other), 1):
            (tmp_path / str(n)).mkdir()
            (tmp_path / str(n) / "myid").write_text(f"{n}\n")
            server = QuollProcess(build_dir, "server", "--members", members, "--data", tmp_path / str(n),
                                  "--client-listen", address)
            server.args = hosts.command(server.args)
            servers.append(stack.enter_context(server.start(ready=False)))
        for server in servers:
            eventually(server.ready, what=server.log_tail)
        status = hosts.command([build_dir / "quoll", "status", "--zk", given, "-o", "json"])
        done = subprocess.run(status, stdout=subprocess.PIPE, check=False, timeout=WAIT_S)

    second = json.loads(done.stdout)["servers"][1]
    assert second["address"] == f"zk-2.{domain}:{2181 if found else 12181}"
    assert (second["problem"] is None) == found
