"""Configuration files that are older than the membership, or name the wrong servers, cost no acknowledged write."""
import itertools
import os
import re
import shutil
import time

import pytest
from harness import machine
from harness.clients import Load, close, connect
from harness.disks import lose_disk
from harness.kept_writes import assert_kept, write, write_everywhere
from harness.quollens import Ensemble, QuollMember, Said, assert_quiet, identity, started
from harness.quollproc import quoll
from harness.rawquorum import FOLLOWERINFO, dial, learner_info, packet
from harness.reconfens import Changing, QuollWritten
from harness.skipping import need, need_apache, skip_loudly
from harness.zkserver import eventually, free_port

import netns


def read_only(folder, command):
    """The command, for which nothing in the folder can be written, as in a ConfigMap."""
    if machine.MOUNTS.missing():
        folder.chmod(0o555)
        return [*machine.obeying_permissions(), *command]
    mount = 'mount --bind "$0" "$0" && mount -o remount,bind,ro "$0" && exec "$@"'
    return ["unshare", "--mount", "--propagation", "private", "sh", "-c", mount, str(folder), *command]


class Forgetful(Changing):
    """Its servers find the same configuration files at every start, whatever they wrote there."""

    def __init__(self, build_dir, kinds, files, props=None):
        self.files = files
        super().__init__(build_dir, kinds, {"standaloneEnabled": "false", "skipACL": "yes", **(props or {})})

    def make(self, myid, kind, port, lines):
        server = super().make(myid, kind, port, lines)
        text, command = server.config.read_text(), server.command
        folder = server.datadir / "conf"
        server.config = folder / "zoo.cfg"

        def anew():
            if folder.exists():
                folder.chmod(0o755)
                shutil.rmtree(folder)
            folder.mkdir()
            server.config.write_text(text)
            args, env = command()
            return read_only(folder, args) if self.files == "read-only" else args, env

        server.command = anew
        return server

    def grow(self, kinds):
        """New servers follow, and become members together. Their own files call them observers for ever."""
        new = [self.joiner(kind, "observer") for kind in kinds]
        for s in new:
            self.lines[s.myid] = self.lines[s.myid].replace(":observer;", ":participant;")
        text = self.reconfig(joining=",".join(f"server.{s.myid}={self.lines[s.myid]}" for s in new))
        assert text.count(":participant;") == len(self.servers)


def restart_who_knows_less_first(e, size):
    """Of the first `size` members a majority misses the last writes. They start first, then the newcomers, which have these writes and are observers by
    their files."""
    old, new = e.servers[:size // 2 + 1], e.servers[size:]
    for s in old:
        s.stop()
    acked = write(",".join(s.address for s in e.servers if s.process), "late")
    for s in e.servers:
        s.stop()
    assert_quiet(*started(*old))
    for s in new:
        s.start(wait=False)
    return acked


@pytest.mark.parametrize("files", ["read-only", "anew"])
@pytest.mark.parametrize("kinds", ["q", "qqq"])
def test_16_17_members_changed_and_files_did_not(build_dir, kinds, files):
    """Two servers more by reconfiguration, then a restart of all with the files of before."""
    with Forgetful(build_dir, kinds, files) as e:
        acked = write(e.hosts, "early")
        e.grow("qq")
        acked |= restart_who_knows_less_first(e, len(kinds))
        assert_kept(e, acked)


@pytest.mark.parametrize("kinds", ["aqq", "qaq", "qqa"])
def test_18_with_a_server_of_apaches(build_dir, kinds):
    """The same with one of Apache's, which goes by its files: as the first server it leads on by itself, without what the others have. Ours are two of
    three, and do not give in."""
    need_apache()
    with Forgetful(build_dir, kinds[0], "anew") as e:
        acked = write(e.hosts, "early")
        e.grow(kinds[1:])
        first, *others = e.servers
        first.stop()
        acked |= write(",".join(s.address for s in others), "late")
        for s in others:
            s.stop()
        first.start(wait=kinds[0] == "a")
        for s in others:
            s.start(wait=False)
        e.wait_ready()
        if kinds[0] == "a":
            first.stop()
        assert_kept(e, acked)


def test_same_id_twice(build_dir, tmp_path):
    """A machine was copied, and its zoo.cfg has its own address in the line of the server that it was. It would make a second quorum."""
    with Ensemble(build_dir) as e:
        original = e.servers[0]
        close(connect(e.hosts))
        original.stop()
        shutil.copytree(original.datadir / "data", tmp_path / "data")
        original.start()
        own = {"server.1": f"127.0.0.1:{free_port()}:{free_port()}:participant"}
        copy = QuollMember(build_dir, 1, {**original.props, **own, "dataDir": tmp_path / "data", "clientPort": free_port()}, tmp_path)
        copy.port = copy.props["clientPort"]
        load = Load(e.hosts)
        try:
            copy.start(wait=False)
            for s in e.servers[:0:-1]:
                load.progress(20)
                s.kill9()
                s.start()
                assert copy.mode() is None, copy.log_tail()
            assert_kept(e, load.finish())
        finally:
            copy.kill9()


@pytest.mark.parametrize("alone", ["true", "false"])
def test_one_grows_to_three_by_new_files(build_dir, alone):
    """A server with data and two empty ones get a list of three. Whoever starts first, all have the data in the end, and nobody serves without it.
    alone: the first server was no ensemble of one."""
    with Ensemble(build_dir, "q", {"standaloneEnabled": alone}) as one:
        acked = write(one.hosts, "early")
        one.servers[0].stop()
        ensembles = {order: Ensemble(build_dir) for order in itertools.permutations(range(3))}
        for e in ensembles.values():
            shutil.copytree(one.servers[0].datadir / "data", e.servers[0].datadir / "data")
    try:
        for n in range(3):
            started(*(e.servers[order[n]] for order, e in ensembles.items()))
            assert_quiet(*(e.servers[i] for order, e in ensembles.items() for i in order[:n + 1] if 0 not in order[:n + 1]))
        for e in ensembles.values():
            assert_kept(e, acked)
    finally:
        for e in ensembles.values():
            e.close()


def test_first_server_of_a_grown_ensemble_loses_its_disk(build_dir):
    """Its zoo.cfg still names no other server: it joins them, and does not begin anew beside them."""
    with Forgetful(build_dir, "q", "anew") as e:
        acked = write(e.hosts, "early")
        e.grow("qq")
        first = e.servers[0]
        first.kill9()
        lose_disk(first)
        said = Said(first)
        first.start()
        assert first.mode() == "follower" and "serving as leader" not in said.text(), first.log_tail()
        assert_kept(e, acked)


def test_first_servers_of_a_grown_ensemble_lose_their_disks(build_dir):
    """Their zoo.cfg files name them alone, and all of them are there and empty. They do not begin anew, since two others have everything. These two
    call them once a second: who has looked for a leader for long is not in a hurry."""
    with Forgetful(build_dir, "qqq", "anew", {"fastleader.minNotificationInterval": 1000}) as e:
        write(e.hosts, "early")
        e.grow("qq")
        for s in e.servers[:3]:
            s.kill9()
            lose_disk(s)
        assert_quiet(*started(*e.servers[:3]))
        eventually(lambda: "too few of the last voters" in e.logs(), what=lambda: f"all five look for a leader\n{e.logs()}")
        assert_quiet(*e.servers)


def test_one_is_left_of_a_grown_ensemble(build_dir):
    """Its zoo.cfg names itself alone, and does not switch changes on: the list that the history shows does not hold it back once an operator has accepted that."""
    with Forgetful(build_dir, "q", "anew") as e:
        acked = write(e.hosts, "early")
        e.grow("qq")
        left, *lost = e.servers
        for s in lost:
            s.kill9()
        left.stop()
        config = left.datadir / "alone.cfg"
        kept = [line for line in left.config.read_text().splitlines() if not line.startswith(("dynamicConfigFile", "reconfigEnabled", "server."))]
        config.write_text("\n".join([*kept, f"server.{left.myid}={e.lines[left.myid]}", ""]))
        quoll(build_dir, "ensemble", "recover", config, "--accept-loss")
        left.start()
        client = connect(left.address)
        assert acked <= {f"/{name}" for name in client.get_children("/")}
        close(client)


@pytest.fixture
def network():
    """Three hosts: on one alone, an address that means "here" finds every server."""
    need(machine.NETWORKS)
    ours = os.open("/proc/thread-self/ns/net", os.O_RDONLY)
    try:
        netns.enter_own_world()
        yield netns.Network(3)
    except netns.Unable as why:
        skip_loudly(str(why))
    finally:
        netns.libc_call("setns", ours, netns.CLONE_NEWNET)
        os.close(ours)


def test_two_ensembles_meet(build_dir):
    """A server of one is started with the zoo.cfg of the other, in the place of a server that is away. Its history has the later epoch, and replaces nothing."""
    with Ensemble(build_dir) as ours, Ensemble(build_dir) as theirs:
        stranger, lines = theirs.servers[2], dict(theirs.servers[2].props)
        assert identity(ours) != (known := identity(theirs))
        for s in theirs.servers:
            s.stop()
            memory = s.datadir / "data" / "members"
            memory.write_text(memory.read_text().replace(known, ""))  # as of an earlier version
            s.start()
            eventually(lambda: known in memory.read_text(), what="the identity, from the others")  # pylint: disable=cell-var-from-loop
        assert identity(theirs) == known
        acked, others = write(ours.hosts, "ours"), write(theirs.hosts, "theirs")
        for s in (*ours.servers, stranger):
            s.stop()
        stranger.props.update({k: v for k, v in ours.servers[0].props.items() if k.startswith("server.")})
        started(stranger, *ours.servers[:2])
        eventually(lambda: "belongs to another ensemble" in stranger.log_path.read_text(), what=stranger.log_tail)
        assert_kept(ours, acked)
        assert stranger.mode() is None
        stranger.stop()
        stranger.props.update(lines)
        stranger.start()
        assert_kept(theirs, others)


def restart_with_version(e, version):
    """Starts a follower anew, with the same members in a file that has this version in its name."""
    server = eventually(e.followers, what="a follower")[0]
    server.stop()
    dynamic = server.datadir / f"zoo.cfg.dynamic.{version:x}"
    dynamic.write_text("".join(f"{k}={server.props.pop(k)}\n" for k in list(server.props) if k.startswith("server.")))
    server.props["dynamicConfigFile"] = dynamic
    started(server)
    return server


def test_first_version_of_the_list_at_a_follower_alone(build_dir):
    """reconfigEnabled was set once, and only this server still has the file from then. No member was ever changed."""
    with Ensemble(build_dir) as e:
        acked = write(e.hosts, "before")
        server = restart_with_version(e, 1 << 32)
        eventually(lambda: server.mode() == "follower", what=server.log_tail)
        assert_kept(e, acked)


def test_a_refused_follower_pauses(build_dir):
    """A thousand attempts a second would fill its disk and the leader's with their logs."""
    with Ensemble(build_dir) as e:
        leader, began = Said(e.leader()), time.monotonic()
        restart_with_version(e, 5 << 32 | 1)
        eventually(lambda: leader.text().count("has a newer configuration") >= 20, what=leader.tail)
        assert time.monotonic() - began > 2


def test_the_next_epoch_is_above_that_of_a_late_follower(build_dir):
    """A follower with a high epoch, as a backup has, ends the leader's. It may be late for the next one, too, and would end them all."""
    with Ensemble(build_dir) as e:
        e.servers[0].stop()
        for _ in range(2):  # the first election may have another winner, who has not heard of it
            leader = e.leader()
            said = Said(leader)
            with dial(e.quorum_ports(leader)[0]) as late:
                late.sendall(packet(FOLLOWERINFO, 1000 << 32, learner_info(1)))
                eventually(lambda said=said: re.search("(?s)accepted a later epoch.*serving as", said.text()), what=said.tail)
            if e.leader() is leader:
                break
        assert e.leader().zxid() >> 32 > 1000


def test_new_addresses_in_files_only(build_dir):
    """The members were changed while the ensemble ran, so the list in dataDir counts, with addresses that have gone. Each server says where that list is,
    and serves once it is right."""
    with Forgetful(build_dir, "qq", "anew") as e:
        e.grow("q")
        acked = write_everywhere(e, "early")
        memories = {s: s.datadir / "data" / "members" for s in e.servers}
        for s in e.servers:
            s.stop()
        right = {s: memory.read_text() for s, memory in memories.items()}
        for s, memory in memories.items():
            memory.write_text(re.sub(rf"^(server\.(?!{s.myid}=).*?:\d+):\d+", lambda m: f"{m[1]}:{free_port()}", right[s], flags=re.M))
        assert_quiet(*started(*e.servers))
        for s, memory in memories.items():
            eventually(lambda s=s, memory=memory: f"The addresses come from {memory}, not from zoo.cfg" in s.log_path.read_text(), what=s.log_tail)
            s.stop()
            memory.write_text(right[s])
        for s in e.servers:
            s.start(wait=False)
        assert_kept(e, acked)


@pytest.mark.parametrize("unnamed", [[3], [1, 2, 3]])
def test_own_address_is_a_wildcard(build_dir, network, unnamed):
    """Files for containers often say 0.0.0.0 for the server that reads them. That is no address for the others, now or after a restart of all."""
    with Changing(build_dir, "") as e:
        for myid in network.ids:
            hosts = {n: "0.0.0.0" if n == myid and n in unnamed else f"{netns.NET}.{n}" for n in network.ids}
            s = QuollWritten(build_dir, myid, {f"server.{n}": f"{host}:2888:3888;2181" for n, host in hosts.items()}, 2181)
            s.host, command = f"{netns.NET}.{myid}", s.command
            s.command = lambda command=command, myid=myid: ([*network.enter(myid), *command()[0]], None)
            e.servers.insert(0, s)  # the last starts first, and leads: it is the leader's list that becomes everybody's
        e.start()
        acked = write(e.hosts, "early")
        for s in e.servers:
            s.kill9()
        e.start()
        acked |= write(e.hosts, "late")
        e.by_id(1).kill9()
        acked |= write(",".join(s.address for s in e.servers if s.process), "without-one")
        e.by_id(1).start()
        assert_kept(e, acked)
