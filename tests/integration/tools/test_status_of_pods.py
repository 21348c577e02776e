"""quoll status tries one port of a member that lists none, because a NetworkPolicy lets any other one time out."""
import contextlib
import json
import select
import socket
import subprocess

import pytest

from harness import machine, netlab
from harness.ownhosts import OwnHosts
from harness.quollproc import QuollProcess
from harness.skipping import need
from harness.zkserver import WAIT_S, eventually

GIVEN, USUAL = 12181, 2181


@pytest.mark.parametrize("domain, quorum_port, reconfig, client_port", [
    ("quoll-peers.zookeeper.svc.cluster.local", 2888, "true", USUAL),
    ("quoll-peers.zookeeper.svc.cluster.local", 2889, "true", GIVEN),
    ("quoll-peers.zookeeper.svc.cluster.local", 2888, "false", GIVEN),
    ("zk-headless.zookeeper.svc.cluster.local", 2888, "true", GIVEN),
    ("zk-peers.example", 2888, "true", GIVEN),
])
def test_the_charts_pods_have_the_usual_port_and_others_the_given_one(build_dir, tmp_path, domain, quorum_port,
                                                                      reconfig, client_port):
    need(machine.MOUNTS, machine.NETWORKS, machine.IPV6_NETWORKS)
    hosts, addresses = OwnHosts(tmp_path), {f"zk-{n}.{domain}": f"127.0.0.{n + 1}" for n in (1, 2)}
    hosts.tell(addresses)
    members = "".join(f"server.{n}={name}:{quorum_port}:3888\n" for n, name in enumerate(addresses, 1))
    settings = f"initLimit=10\nsyncLimit=5\nreconfigEnabled={reconfig}\n"
    given = f"127.0.0.2:{GIVEN}"

    with contextlib.closing(netlab.Lab()) as lab, lab.client.inside(), contextlib.ExitStack() as stack:
        wrong_port = stack.enter_context(socket.create_server(("127.0.0.3", GIVEN if client_port == USUAL else USUAL)))
        servers = []
        for n, address in enumerate((given, f"127.0.0.3:{client_port}"), 1):
            data = tmp_path / str(n)
            data.mkdir()
            (data / "myid").write_text(f"{n}\n")
            (data / "zoo.cfg").write_text(f"dataDir={data}\n{settings}{members}")
            server = QuollProcess(build_dir, "server", data / "zoo.cfg", "--client-listen", address)
            server.args = hosts.command(server.args)
            servers.append(stack.enter_context(server.start(ready=False)))
        for server in servers:
            eventually(server.ready, what=server.log_tail)
        status = hosts.command([build_dir / "quoll", "status", "--zk", given, "-o", "json"])
        done = subprocess.run(status, stdout=subprocess.PIPE, check=True, timeout=WAIT_S)
        assert not select.select([wrong_port], [], [], 0)[0], "a connection to the wrong port"

    assert json.loads(done.stdout)["servers"][1]["address"] == f"zk-2.{domain}:{client_port}"
