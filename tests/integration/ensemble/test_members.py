"""quoll server --members: ensembles whose servers all have the same list, and no files but their data."""
import contextlib
import shutil
import subprocess

import pytest

from harness import machine
from harness.clients import Load, close, connect, create_at_last
from harness.ownhosts import OwnHosts
from harness.quollproc import QuollProcess, quoll
from harness.skipping import need
from harness.zkserver import WAIT_S, eventually, free_port


class Machines(contextlib.ExitStack):
    """Machine n has the address 127.0.0.n, and a data directory."""

    def __init__(self, build_dir, folder):
        super().__init__()
        self.build_dir, self.folder = build_dir, folder
        self.ports = {n: f"{free_port()}:{free_port()}" for n in range(1, 7)}
        self.clients = {n: f"127.0.0.{n}:{free_port()}" for n in self.ports}
        self.running = {}

    def flags(self, n, members):
        return ["--members", ",".join(f"127.0.0.{m}:{self.ports[m]}" for m in members), "--data", self.folder / str(n),
                "--client-listen", self.clients[n], "--set", "preAllocSize=64"]

    def start(self, which, members):
        """Those that run are restarted."""
        self.stop(*self.running.keys() & which)
        for n in which:
            self.running[n] = self.enter_context(QuollProcess(self.build_dir, "server", *self.flags(n, members)).start(ready=False))

    def stop(self, *which):
        for n in which:
            assert self.running.pop(n).end() == 0

    def serve(self):
        for server in self.running.values():
            eventually(server.ready, what=server.log_tail)

    def write(self, n, path):
        client = connect(self.clients[n])
        create_at_last(client, path)
        close(client)

    def all_have(self, *names):
        self.serve()
        for n in self.running:
            eventually(lambda at=self.clients[n]: set(quoll(self.build_dir, "ls", "/", "--zk", at).stdout.split()) == {"zookeeper", *names},
                       what=f"{names} at machine {n}")

    def files(self, n):
        return {p: p.read_bytes() for p in (self.folder / str(n)).rglob("*") if p.is_file()}

    def refusal(self, n, members):
        before = self.files(n)
        done = quoll(self.build_dir, "server", *self.flags(n, members), "--http-listen", "off", check=False)
        assert done.returncode == 2, done.stderr
        assert self.files(n) == before
        return done.stderr


@pytest.fixture(name="machines")
def machines_fixture(build_dir, tmp_path):
    with Machines(build_dir, tmp_path) as m:
        yield m


def test_founding_and_wrong_lists(machines, tmp_path):
    three = [1, 2, 3]
    machines.start([2, 3], three)
    eventually(lambda: "server 1" in machines.running[2].http("/readyz")[1], what="the word that all are needed to begin")
    machines.start([1], three)
    machines.write(1, "/a")
    machines.all_have("a")
    assert [(tmp_path / str(n) / "myid").read_text().strip() for n in three] == ["1", "2", "3"]
    machines.stop(1, 2, 3)

    assert "is entry 2 now, but was server 1" in machines.refusal(1, [2, 1, 3])
    assert "is entry 2 now, but was server 1" in machines.refusal(3, [2, 1, 3]), "though its own position is the same"
    assert "is entry 2 now, but was server 3" in machines.refusal(1, [1, 3])
    assert "myid says 3, but the list has only 2 entries" in machines.refusal(3, [1, 2])

    machines.start([1], [1])  # what the other two have written without it would be lost
    eventually(lambda: "recover" in machines.running[1].http("/readyz")[1], what=lambda: machines.running[1].http("/readyz"))
    machines.start([1, 3], three)
    machines.all_have("a")


def test_growing_replacing_and_shrinking(machines):
    machines.start([1], [1])
    load = Load(machines.clients[1], writers=1)
    for members in ([1, 2, 3], [1, 2, 3, 4, 5], [1, 6, 3, 4, 5], [1, 6, 3]):
        load.progress(5)
        machines.stop(*machines.running.keys() - members)
        old = list(machines.running)
        machines.start(members - machines.running.keys(), members)
        for n in old:
            machines.start([n], members)
        machines.serve()
    load.progress(5)
    acked = load.finish()
    for n in machines.running:
        client = connect(machines.clients[n])
        eventually(lambda c=client: acked <= {f"/load/{name}" for name in c.get_children("/load")}, what=f"all writes at machine {n}")
        close(client)


def test_the_only_disk_that_is_left(machines, build_dir, tmp_path):
    three = [1, 2, 3]
    machines.start(three, three)
    machines.write(2, "/a")
    machines.all_have("a")
    machines.stop(1, 2, 3)
    shutil.rmtree(tmp_path / "1")
    shutil.rmtree(tmp_path / "3")
    quoll(build_dir, "ensemble", "recover", tmp_path / "2", "--accept-loss")
    machines.start(three, three)
    machines.all_have("a")


def test_a_server_finds_itself(build_dir, tmp_path):
    """192.0.2.0/24 is for documents. Each server has a network of its own, so that it may listen as it does by default."""
    need(machine.MOUNTS, machine.NETWORKS)
    hosts = OwnHosts(tmp_path)
    network = ["unshare", "--net", "sh", "-ec", 'ip link set lo up; ip address add 192.0.2.77/32 dev lo; exec "$@"', "sh"]

    def first_words(hostname, data, members="zk1.test,zk2.test,zk3.test"):
        command = hosts.command([*network, build_dir / "quoll", "server", "--members", members, "--data", tmp_path / data], hostname)
        out = tmp_path / "out"
        with open(out, "wb") as f, subprocess.Popen(command, stdout=f, stderr=f) as server:
            try:
                eventually(lambda: server.poll() == 2 or "Ctrl-C" in out.read_text(), what=out.read_text)
            finally:
                server.kill()
                server.wait(WAIT_S)
        return out.read_text()

    hosts.tell({"zk1.test": "192.0.2.1", "zk2.test": "192.0.2.77", "zk3.test": "192.0.2.3"})
    words = first_words("vm", "by-address")
    assert "this is server 2 of 3" in words and "ZooKeeper clients   :2181" in words
    hosts.tell({})  # the name server is late
    assert "this is server 2 of 3" in first_words("vm", "by-address")
    assert "this is server 3 of 3" in first_words("zk3", "by-name")
    assert "no entry matches its host name zk " in first_words("zk", "nobody")
    assert not (tmp_path / "nobody").exists()
    assert "myid says 2, which is zk2.test, but this machine is entry 3" in first_words("zk3", "by-address")
    assert "ZooKeeper clients   127.0.0.1:2181" in first_words("vm", "loopback", "127.0.0.1")


def test_own_entry_changes(machines, build_dir, tmp_path):
    machines.start([1], [1])
    machines.write(1, "/a")
    machines.stop(1)
    done = quoll(build_dir, "server", "--members", "192.0.2.1", "--data", tmp_path / "1", "--http-listen", "off", check=False)
    assert done.returncode == 2 and "has the data of 127.0.0.1, but entry 1 is now 192.0.2.1" in done.stderr
    machines.start([1], [2])  # another address of the same machine
    machines.all_have("a")


@pytest.mark.parametrize("flags, why", [
    (["127.0.0.1,127.0.0.2"], "entries 1 (127.0.0.1) and 2 (127.0.0.2) are both this machine"),
    (["zk1:2181,zk2:2181"], "invalid entry 'zk1:2181': expected HOST or HOST:QUORUM_PORT:ELECTION_PORT"),
    (["2001::1"], "or [fd00::1]"),
    (["zk1:2888:port"], "server.1"),
    (["zk1,,zk3"], "has an empty entry"),
    (["zk1,zk2,zk1"], "zk1 is listed twice"),
    (["0.0.0.0,zk2"], "'0.0.0.0': other servers cannot connect"),
    (["zk1", "--kubernetes"], "use either --members or --kubernetes"),
    (["zk1", "--set", "server.2=zk2:2888:3888"], "server.2 also defines the members"),
    (["zk1", "--set", "reconfigEnabled=true"], "use server.N lines"),
])
def test_refused(build_dir, tmp_path, flags, why):
    done = quoll(build_dir, "server", "--data", tmp_path / "data", "--members", *flags, check=False)
    assert done.returncode == 2 and why in done.stderr, done.stderr
    assert not (tmp_path / "data").exists()
