"""A StatefulSet on emptyDir volumes whose headless Service publishes a pod's name only once the pod is ready."""
import os
import pathlib
import signal

import pytest

from harness import machine
from harness.apache import ApacheServer
from harness.clients import assert_equal_trees, close, connect
from harness.ownhosts import OwnHosts
from harness.pki import Pki
from harness.quollens import Ensemble, QuollMember
from harness.quollproc import quoll
from harness.quorum_tls import logs_say, tls_props
from harness.skipping import need
from harness.zkserver import eventually, free_port

OLD_ADDRESS = "127.0.9.1"  # nothing listens there


def name_of(myid):
    return f"zk-{myid}.pods.example"


class Pod:
    """Mixed into a server: it has its own /etc/hosts."""

    def command(self):
        args, env = super().command()
        return self.own_hosts.command(args), env


class QuollPod(Pod, QuollMember):
    pass


class FirstProcess(QuollPod):
    """Process 1 of a container in Kubernetes."""

    def command(self):
        args, env = super().command()
        return ["env", "KUBERNETES_SERVICE_HOST=127.0.0.1", "unshare", "--pid", "--fork", "--kill-child", *args], env

    def terminate(self):
        pid = self.process.pid
        os.kill(int(pathlib.Path(f"/proc/{pid}/task/{pid}/children").read_text()), signal.SIGTERM)

    def stop(self):
        if self.process and self.process.poll() is None:
            self.terminate()
            self.process.wait(60)
        self.kill9()


class ApachePod(Pod, ApacheServer):
    pass


class Pods(Ensemble):
    """All pods have one address, and different ports. dns: what the other pods resolve, by server ID."""

    def __init__(self, build_dir, folder, kinds, address="127.0.0.1", props=None):
        roles = ["observer" if kind.isupper() else "participant" for kind in kinds]
        lines = {f"server.{n}": f"{name_of(n)}:{free_port()}:{free_port()}:{role}" for n, role in enumerate(roles, 1)}
        super().__init__(build_dir, kinds, {**lines, **(props or {})})
        self.build_dir, self.address = build_dir, address
        self.dns = {s.myid: address for s in self.servers}
        for s in self.servers:
            (folder / str(s.myid)).mkdir()
            s.__class__ = QuollPod if isinstance(s, QuollMember) else ApachePod
            s.own_hosts = OwnHosts(folder / str(s.myid))
        self.publish()

    def publish(self):
        for s in self.servers:
            known = {**self.dns, s.myid: self.address}
            s.own_hosts.tell({name_of(n): address for n, address in known.items() if address})

    def replace(self, myid, seen_at=None, props=None):
        """By an empty Quoll server, whose name the others resolve to seen_at."""
        old = self.servers[myid - 1]
        old.stop()
        own = {key: value for key, value in old.props.items() if key not in ("dataDir", "clientPort")}
        new = self.servers[myid - 1] = QuollPod(self.build_dir, myid, {**own, **(props or {})})
        new.own_hosts, self.dns[myid] = old.own_hosts, seen_at
        old.close()
        self.publish()
        new.start(wait=False)
        return new

    def roll_out(self, seen_at=None):
        """Each pod must serve before its name is published."""
        for myid in range(len(self.servers), 0, -1):
            self.replace(myid, seen_at)
            self.wait_ready()
            write(self, f"/after-{myid}")
            self.dns[myid] = self.address
            self.publish()


def write(e, path):
    client = connect(e.hosts)
    client.retry(client.ensure_path, path)
    close(client)


@pytest.fixture(name="pods")
def pods_fixture(build_dir, tmp_path):
    need(machine.MOUNTS, machine.PID_NAMESPACES)
    return lambda *args, **kwargs: Pods(build_dir, tmp_path, *args, **kwargs)


def assert_rollout_keeps_data(e, seen_at=None):
    write(e, "/before")
    e.roll_out(seen_at)
    assert {"/before", *(f"/after-{s.myid}" for s in e.servers)} <= set(assert_equal_trees(e))


@pytest.mark.parametrize("kinds, address, seen_at", [
    ("qqq", "127.0.0.1", None), ("qqq", "127.0.0.1", OLD_ADDRESS), ("qqq", "::1", None), ("Qqqq", "127.0.0.1", None),
    ("aaa", "127.0.0.1", None)])
def test_each_new_pod_syncs_before_it_has_a_name(pods, kinds, address, seen_at):
    if address == "::1":
        need(machine.IPV6)
    with pods(kinds, address) as e:
        assert_rollout_keeps_data(e, seen_at)


def test_certificates_are_verified_without_a_name(pods, tmp_path):
    """The source address replaces the name only for connecting."""
    pki = Pki(tmp_path, "authority")
    with pods("qqq", props=tls_props(pki, pki.key("pods", "DNS:*.pods.example"))) as e:
        assert_rollout_keeps_data(e)
        e.dns[1] = None
        e.publish()
        guest = e.replace(1, props=tls_props(pki, pki.key("guest", "DNS:*.guests.example")))
        logs_say(e.servers[1:], "does not name")
        assert guest.mode() is None


@pytest.mark.parametrize("end", ("synced", "never synced"))
def test_terminated_pod_waits_for_an_empty_voter(pods, end):
    """The new server 2 cannot resolve the leader yet, but it answers `ruok`."""
    e = pods("qqq")
    for s in e.servers[::2]:
        s.__class__ = FirstProcess
    with e:
        write(e, "/before")
        e.servers[1].stop()
        write(e, "/without")
        leader = e.leader()
        follower = e.servers[3 - leader.myid]
        e.dns[leader.myid] = None
        empty = e.replace(2, e.address)
        eventually(lambda: f"cannot resolve {name_of(leader.myid)}" in empty.log_tail(), what=empty.log_tail)
        follower.terminate()
        eventually(lambda: "delaying shutdown" in follower.log_tail(), what=follower.log_tail)
        if end == "synced":
            e.dns[leader.myid] = e.address
            e.publish()
        assert follower.process.wait(60) == 0
        if end == "synced":
            e.replace(follower.myid)
            assert {"/before", "/without"} <= set(assert_equal_trees(e.wait_ready()))


def test_recovery_needs_no_names(pods, build_dir):
    """Server 1 is a quorum alone, and returns empty. The pods stop being ready, so DNS withdraws all their names."""
    weights = {"group.1": "1:2:3", "weight.1": 10, "weight.2": 1, "weight.3": 1}
    with pods("qqq", props=weights) as e:
        write(e, "/before")
        assert_equal_trees(e)
        e.replace(1)
        survivor = eventually(lambda: next((s for s in e.servers if "possible data loss" in s.log_tail()), None),
                              what=e.logs)
        e.dns = {}
        e.publish()
        quoll(build_dir, "ensemble", "recover", survivor.datadir / "zoo.cfg", "--accept-loss")
        assert "/before" in assert_equal_trees(e.wait_ready())
