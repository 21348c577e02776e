"""What operators do to configuration files and disks loses no acknowledged write, and nobody ever serves an empty tree in place of a full one.

Files that are written anew at each start or cannot be written, members that start with an empty disk, ensembles that grow. Each test says what of
this happens; what is right is always the same: who knows less waits."""
import contextlib
import itertools
import json
import os
import re
import shutil
import subprocess
import tempfile
import time
import urllib.error
import urllib.request

import pytest
from harness.clients import Load, assert_equal_trees, close, connect, create_at_last
from harness.quollens import Ensemble, QuollMember, Said, assert_quiet, expect_empty, identity, started
from harness.quollproc import quoll
from harness.reconfens import Changing, QuollWritten
from harness.skipping import need_apache, skip_loudly
from harness.rawquorum import FOLLOWERINFO, dial, learner_info, packet
from harness.quorum_tls import end_by_itself
from harness.zkserver import eventually, free_port
from harness.disks import lose_disk

import netns


def write(hosts, prefix, count=5):
    """The paths, all acknowledged."""
    client = connect(hosts)
    paths = {client.create(f"/{prefix}-{n}", prefix.encode()) for n in range(count)}
    close(client)
    return paths


def assert_kept(e, acked):
    """Every running server shows the same, and all that was acknowledged."""
    e.wait_ready()
    lost = acked - assert_equal_trees(e).keys()
    assert not lost, f"{len(lost)} of {len(acked)} acknowledged writes are lost: {sorted(lost)[:3]}\n{e.logs()}"


def write_everywhere(e, prefix):
    """For a test that goes on with one server alone: a majority acknowledges, and that one may be behind."""
    paths = write(e.hosts, prefix)
    assert_kept(e, paths)
    return paths


# ---- configuration files that are older than the list of members ----

def read_only(folder, command):
    """The command, for which nothing in the folder can be written, as in a ConfigMap. Permissions would not stop root."""
    if os.geteuid() != 0:
        folder.chmod(0o555)
        return command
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


# ---- disks ----

class Told(Ensemble):
    """Not started yet. Its servers have pages for operators."""

    def __init__(self, *args, **kwargs):
        super().__init__(*args, **kwargs)
        for s in self.servers:
            s.http_port = free_port()
            s.args = ["--http-listen", f"127.0.0.1:{s.http_port}"]

    def assert_says(self, pattern, *servers):
        """In the log, and as the reason why they are not ready."""
        for s in servers:
            eventually(lambda s=s: re.search(pattern, s.log_path.read_text()), what=lambda s=s: f"{pattern} in the log\n{s.log_tail()}")
            eventually(lambda s=s: re.search(pattern, self.page(s)), what=f"{pattern} on the page")  # it changes while others come and go

    def page(self, server):
        with pytest.raises(urllib.error.HTTPError) as refused:
            urllib.request.urlopen(f"http://127.0.0.1:{server.http_port}/readyz", timeout=10)
        assert refused.value.code == 503
        return refused.value.read().decode()


def test_every_disk_is_replaced_under_load(build_dir):
    """One after the other, twice: in the end no server has the disk that the first writes went to."""
    with Ensemble(build_dir) as e:
        load = Load(e.hosts)
        for n, s in enumerate(e.servers * 2):
            load.progress(20)
            s.kill9()
            lose_disk(s, keep=n >= 3)
            s.start()
        assert_kept(e, load.finish())


@pytest.mark.parametrize("lost", ["disk", "version-2", "log disk", "second log disk", "disk for a copy"])
def test_another_disk_helps_nobody_who_knows_less(build_dir, lost):
    """Two servers have the last writes. One is away, the other one loses what it had, or has a copy of the third one's instead. These two are a majority,
    and wait."""
    e = Ensemble(build_dir)
    for s in e.servers:
        s.props["dataLogDir"] = s.datadir / ("log" if "log disk" in lost else "data")
    with e:
        acked = write(e.hosts, "early")
        away, loser, behind = e.servers
        if lost == "second log disk":
            identity(e)  # nothing but its return makes it write down what its disk is worth
            loser.stop()
            shutil.rmtree(loser.datadir / "log")
            leader = e.leader()
            leader.stop()  # it comes back into another epoch
            leader.start(wait=False)
            loser.start()
            e.wait_ready()
        behind.stop()
        acked |= write(f"{away.address},{loser.address}", "late")
        away.stop()
        loser.kill9()
        if "log disk" in lost:
            shutil.rmtree(loser.datadir / "log")
        else:
            lose_disk(loser, keep=lost == "version-2")
        if lost == "disk for a copy":
            shutil.copytree(behind.datadir / "data", loser.datadir / "data", dirs_exist_ok=True)
            (loser.datadir / "data" / "myid").write_text(f"{loser.myid}\n")
        assert_quiet(*started(loser, behind))
        away.start()
        assert_kept(e, acked)


def test_emptied_disk_is_started_twice(build_dir):
    """The first start ends early, for another reason. The second one finds what that start made, and still does not take it for a history. (One of Apache's
    does not tell it how far it had come.)"""
    need_apache()
    with Ensemble(build_dir, "qqa") as e:
        away, loser, behind = e.servers
        acked = write(e.hosts, "early")
        behind.stop()
        acked |= write(f"{away.address},{loser.address}", "late")
        away.stop()
        loser.stop()
        lose_disk(loser, keep=True)
        loser.props["sslQuorum"] = "true"
        assert "keyStore" in end_by_itself(loser)
        del loser.props["sslQuorum"]
        behind.start(wait=False)
        loser.start(wait=False)
        eventually(lambda: "Missing: server 1." in loser.log_path.read_text(), what=lambda: f"it waits for server 1\n{loser.log_tail()}")
        assert_quiet(loser, behind)
        away.start()
        assert_kept(e, acked)


@pytest.mark.parametrize("logs", ["their key is gone", "not mounted"])
def test_logs_are_not_found(build_dir, logs):
    """All servers are started anew with a dataLogDir that is wrong. They do not begin with what their snapshots hold. Once it is right, a quorum of them
    has everything."""
    def wrong(s):
        s.stop()
        if logs == "not mounted":
            s.props["dataLogDir"] = s.datadir / "empty"
        else:
            del s.props["dataLogDir"]

    e, alone = Ensemble(build_dir), QuollMember(build_dir, 0, {})
    for s in (*e.servers, alone):
        s.props["dataLogDir"] = s.datadir / "log"
    with e, alone:
        acked, kept = write(e.hosts, "early"), write(alone.address, "early")
        for s in (*e.servers, alone):
            wrong(s)
        assert_quiet(*started(*e.servers))
        assert "newest log is missing. Is dataLogDir right" in end_by_itself(alone)
        for s in (*e.servers, alone):
            s.stop()
            s.props["dataLogDir"] = s.datadir / "log"
        for s in e.servers[:2]:
            s.start(wait=False)
        assert_kept(e, acked)
        client = connect(alone.start().address)
        assert kept <= {f"/{name}" for name in client.get_children("/")}
        close(client)


def test_log_of_a_server_alone_is_lost(build_dir):
    """An operator accepts that. The clients have seen more than is left, and go on by themselves."""
    with QuollMember(build_dir, 0, {}) as alone:
        client = connect(alone.address)
        client.create("/lost", b"")
        alone.stop()
        for log in (alone.datadir / "data" / "version-2").glob("log.*"):
            log.unlink()
        assert "'quoll ensemble recover' lets the server go on" in end_by_itself(alone)
        quoll(build_dir, "ensemble", "recover", alone.datadir / "zoo.cfg", "--accept-loss")
        alone.start()
        eventually(lambda: client.get_children("/") == ["zookeeper"], what=lambda: f"the old client\n{alone.log_tail()}")
        close(client)


def test_asking_what_is_left_changes_nothing(build_dir):
    """A sector of the log is lost. The transactions behind it can still be read when `recover` has said what the server would go on with."""
    with QuollMember(build_dir, 0, {}) as alone:
        write(alone.address, "early", 40)
        alone.stop()
        version_2 = alone.datadir / "data" / "version-2"
        with open(version_2 / "log.1", "r+b") as log:
            log.seek(1024)
            log.write(bytes(512))
        assert "damaged at offset" in end_by_itself(alone)
        before = {f.name: f.read_bytes() for f in version_2.iterdir()}
        asked = quoll(build_dir, "ensemble", "recover", alone.datadir / "zoo.cfg", check=False)
        assert "holds zxid 0x" in asked.stdout and "nothing was changed" in asked.stderr, asked
        assert {f.name: f.read_bytes() for f in version_2.iterdir()} == before


def test_logs_of_apaches_server_are_not_found(build_dir):
    """A member of Apache's ensemble is replaced, and its dataLogDir is forgotten. Ours does not vote with what the last snapshot holds."""
    need_apache()
    e = Ensemble(build_dir, "aaa")
    for s in e.servers:
        s.props["dataLogDir"] = s.datadir / "log"
    with e:
        old = e.servers[0]
        acked = write(e.hosts, "early")
        old.stop()
        ours = e.servers[0] = QuollMember(build_dir, old.myid, old.props, datadir=old.datadir, port=old.port)
        del ours.props["dataLogDir"]
        assert "dataLogDir, which has to be set here" in end_by_itself(ours)
        ours.props["dataLogDir"] = ours.datadir / "log"
        ours.start()
        assert_kept(e, acked)


def test_apaches_directory_is_started_twice(build_dir):
    """Two of Apache's servers have the last writes. Ours are tried in their places, one at a time, and find no quorum. Their histories still count."""
    need_apache()
    with Ensemble(build_dir, "aaa") as e:
        acked = write(e.hosts, "early")
        e.servers[0].stop()
        acked |= write(",".join(s.address for s in e.servers[1:]), "late")
        for n, old in enumerate(e.servers):
            old.stop()
            e.servers[n] = QuollMember(build_dir, old.myid, old.props, datadir=old.datadir, port=old.port)
        for s in e.servers[1:]:
            started(s)
            s.stop()
        e.start()
        assert_kept(e, acked)


class OwnMounts(QuollMember):
    """Others do not see what is mounted for it, and that ends with it."""

    def command(self):
        args, env = super().command()
        return ["unshare", "--mount", "--propagation", "private", *args], env

    def mount(self, disk, directory):
        """Another disk, with this content, over the directory. The server ends."""
        script = 'mount -t tmpfs none "$0" && cp -a "$1/." "$0"'
        subprocess.run(["nsenter", "--target", str(self.process.pid), "--mount", "sh", "-c", script, directory, disk], check=True)
        eventually(lambda: self.process.poll() == 3, what=lambda: f"its end\n{self.log_tail()}")
        assert "is on another disk than at the start" in self.log_tail()
        self.process = None


@pytest.mark.parametrize("where", ["data", "data/version-2"])
def test_disk_is_mounted_late(build_dir, where):
    """The server began an empty history below it. What it writes from now on would be gone after a restart, so it ends."""
    if os.geteuid() != 0:
        skip_loudly("only root can mount")
    with OwnMounts(build_dir, 0, {"tickTime": 100, "maxSessionTimeout": 60000}) as alone:
        write(alone.address, "early", 50)
        alone.stop()
        (alone.datadir / "data").rename(alone.datadir / "disk")
        below = write(alone.start().address, "late")
        alone.mount(alone.datadir / where.replace("data", "disk"), alone.datadir / where)
        client = connect(alone.start().address)
        assert {f"/{name}" for name in client.get_children("/")} == below | {"/zookeeper"}
        close(client)


def test_log_disk_of_a_member_is_mounted_late(build_dir):
    """It got everything from the others, and had a vote. With its old logs, it knows that it has had more."""
    if os.geteuid() != 0:
        skip_loudly("only root can mount")
    e = Ensemble(build_dir)
    for s in e.servers:
        s.props["dataLogDir"] = s.datadir / "log"
    old = e.servers[0]
    old.props["snapCount"] = 10  # so that it needs only the last transactions
    with e:
        acked = write(e.hosts, "early", 40)
        old.stop()
        props = {**old.props, "tickTime": 100, "initLimit": 200, "syncLimit": 100, "snapCount": 100000}
        late = e.servers[0] = OwnMounts(build_dir, old.myid, props, old.datadir, old.port)
        log, disk = late.datadir / "log", late.datadir / "disk"
        log.rename(disk)
        late.start()
        acked |= write(late.address, "late")
        late.mount(disk, log)
        shutil.rmtree(log)
        disk.rename(log)
        said = Said(late)
        late.start()
        assert "its newest log is missing" in said.text(), late.log_path.read_text()
        assert_kept(e, acked)


def test_member_starts_once_without_its_logs(build_dir):
    """It got what it lacked from the others, and acknowledged more. Only two servers have that. After a power cut its old logs are back, and are no vote."""
    e = Ensemble(build_dir)
    for s in e.servers:
        s.props["dataLogDir"] = s.datadir / "log"
    late, other, behind = e.servers
    late.props["snapCount"] = 10  # so that the last transactions would do
    with e:
        acked = write(e.hosts, "early", 40)
        eventually(lambda: "snapshot at zxid" in late.log_path.read_text(), what=late.log_tail)
        late.stop()
        late.props["snapCount"] = 100000
        late.start()
        acked |= write_everywhere(e, "more")
        late.stop()
        log, disk = late.datadir / "log", late.datadir / "disk"
        log.rename(disk)
        late.start()
        behind.kill9()
        acked |= write(f"{late.address},{other.address}", "late")
        late.kill9()
        other.kill9()
        shutil.rmtree(log)
        disk.rename(log)
        assert_quiet(*started(late, behind))
        other.start()
        assert_kept(e, acked)


@pytest.mark.parametrize("back", ["late", "at a restart"])
def test_member_starts_once_without_version_2(build_dir, back):
    """It got everything from the others, and acknowledged more. Only two servers have that. When one of them fails, the old history is no vote."""
    if os.geteuid() != 0:
        skip_loudly("only root can mount")
    with Ensemble(build_dir) as e:
        old, other, behind = e.servers
        acked = write_everywhere(e, "early")
        old.stop()
        props = {**old.props, "tickTime": 100, "initLimit": 200, "syncLimit": 100}
        late = e.servers[0] = OwnMounts(build_dir, old.myid, props, old.datadir, old.port)
        version_2, disk = late.datadir / "data" / "version-2", late.datadir / "disk"
        version_2.rename(disk)
        late.start()
        behind.kill9()
        acked |= write(f"{late.address},{other.address}", "late")
        if back == "late":
            late.mount(disk, version_2)
        late.stop()
        other.kill9()
        shutil.rmtree(version_2)
        disk.rename(version_2)
        assert_quiet(*started(late, behind))
        assert "its newest log is missing" in late.log_path.read_text(), late.log_tail()
        other.start()
        assert_kept(e, acked)


def move_away(data):
    """Whole: what a server makes there meanwhile would be in the way of who removes files one by one."""
    (data / "version-2").rename(tempfile.mkdtemp(dir=data))


def make_room(data, what):
    """As somebody does beside a running server."""
    if what == "version-2":
        move_away(data)
    elif what == "copied":  # to a larger disk, say
        subprocess.run(["cp", "-a", data / "version-2", data / "copy"], check=True)
        while (data / "copy").exists():
            move_away(data)
            with contextlib.suppress(OSError):  # the server may have made a new one
                (data / "copy").rename(data / "version-2")
    else:
        for path in (data / "version-2").glob(what.removeprefix("> ")):
            if what.startswith(">"):
                os.truncate(path, 0)
            else:
                path.unlink()


@pytest.mark.parametrize("deleted, end", [
    *itertools.product(["log.*", "snapshot.*", "*"], ["stop", "kill9"]), ("> log.*", "stop"), ("> log.*", "kill9"), ("version-2", "kill9"),
    ("copied", "stop")])
def test_files_deleted_while_servers_run(build_dir, deleted, end):
    """To make room, on all machines. What they held is in memory, and on disk again after a restart. The servers notice it by themselves, too, before
    somebody kills them."""
    tick = {"tickTime": 100, "initLimit": 100, "syncLimit": 50, "maxSessionTimeout": 60000}  # they look at their files every ten ticks
    e, alone = Ensemble(build_dir, props=tick), QuollMember(build_dir, 0, tick)
    with e, alone:
        everybody = (*e.servers, alone)
        acked, kept = write(e.hosts, "early"), write(alone.address, "early")
        for s in everybody:
            s.stop()
        for s in everybody:
            s.start(wait=False)
        e.wait_ready()
        alone.wait_ready()
        acked |= write(e.hosts, "late")
        kept |= write(alone.address, "late")
        for s in everybody:
            make_room(s.datadir / "data", deleted)
        for s in everybody if end == "kill9" else ():
            eventually(lambda s=s: re.search("writing a new snapshot\n.* snapshot at zxid", s.log_path.read_text(), re.S),
                       what=lambda s=s: f"a new snapshot\n{s.log_tail()}")
        acked |= write(e.hosts, "last")
        for s in everybody:
            getattr(s, end)()
        e.start()
        assert_kept(e, acked)
        client = connect(alone.start().address)
        assert kept <= {f"/{name}" for name in client.get_children("/")}
        close(client)


def test_memory_deleted_while_servers_run(build_dir):
    """By `find dataDir -mtime +30 -delete`, on all machines. The servers write it again, so that any two of them are enough after a power cut."""
    with Ensemble(build_dir, props={"tickTime": 100, "initLimit": 100, "syncLimit": 50, "maxSessionTimeout": 60000}) as e:
        acked = write_everywhere(e, "early")
        identity(e)
        memories = [s.datadir / "data" / "members" for s in e.servers]
        for memory in memories:
            memory.unlink()
        for memory in memories:
            eventually(memory.exists, what=lambda: f"the file again\n{e.logs()}")
        for s in e.servers:
            s.kill9()
        for s in e.servers[1:]:
            s.start(wait=False)
        assert_kept(e, acked)


def test_first_snapshot_deleted(build_dir):
    """As an old file, of all servers, which do not run: the logs reach back to the beginning."""
    with Ensemble(build_dir) as e:
        acked = write(e.hosts, "early")
        for s in e.servers:
            s.kill9()
            (s.datadir / "data" / "version-2" / "snapshot.0").unlink()
        e.start()
        assert_kept(e, acked)


def test_damage_that_snapshots_make_up_for(build_dir):
    """A transaction that every newest snapshot has is damaged in the logs of all members. They start all the same."""
    def covered(s):
        newest = max(int(f.suffix[1:], 16) for f in (s.datadir / "data" / "version-2").glob("snapshot.*"))
        return newest & 0xffffffff > 10

    with Ensemble(build_dir, props={"snapCount": 10}) as e:
        acked = write(e.hosts, "early", 40)
        for s in e.servers:
            eventually(lambda s=s: covered(s), what=lambda s=s: f"a snapshot\n{s.log_tail()}")
            s.stop()
            for log in (s.datadir / "data" / "version-2").glob("log.*"):
                log.write_bytes(log.read_bytes().replace(b"/early-3\0", b"/EARLY-3\0"))
        e.start()
        assert_kept(e, acked)


def test_log_between_epochs_deleted(build_dir):
    """Of the server that would lead: it does not start, or it would lead the others on without what that log held."""
    with Ensemble(build_dir) as e:
        acked = write(e.hosts, "epoch-1")
        for epoch in (2, 3):
            for s in e.servers:
                s.kill9()
            acked |= write(e.start().hosts, f"epoch-{epoch}")
        for s in e.servers:
            s.kill9()
        loser = e.servers[2]
        (loser.datadir / "data" / "version-2" / "log.200000001").unlink()
        assert "a log file is missing" in end_by_itself(loser)
        for s in e.servers:
            if s is not loser:
                s.start(wait=False)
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


@pytest.mark.parametrize("how", ["cut", "copied", "put back"])
def test_old_history_vouches_for_nothing(build_dir, tmp_path, how):
    """Two servers have the last writes, and one of them loses these by an operator's hand: its log is cut, or it gets an older version-2, for all of its
    disk or only in the place of its own. With the third one, which was away, it is a majority, and waits."""
    with Ensemble(build_dir) as e:
        acked = write(e.hosts, "early")
        away, loser, behind = e.servers
        behind.stop()
        shutil.copytree(behind.datadir / "data" / "version-2", tmp_path / "old")
        acked |= write(f"{away.address},{loser.address}", "late")
        away.stop()
        loser.stop()
        if how == "cut":
            last = quoll(build_dir, "txnlog", "print", tmp_path / "old").stdout.splitlines()[-1].split()[0]
            quoll(build_dir, "txnlog", "cut", loser.datadir / "data", "--after", last)
        else:
            lose_disk(loser, keep=how == "put back")
            shutil.copytree(tmp_path / "old", loser.datadir / "data" / "version-2")
        assert_quiet(*started(loser, behind))
        away.start()
        assert_kept(e, acked)


def test_old_image_of_a_disk(build_dir, tmp_path):
    """Two servers have the last writes. One is away, the other one is put back to a snapshot of its volume, with all that it remembered then. The third one
    knows how far that server had come, so these two are a majority, and wait."""
    with Ensemble(build_dir) as e:
        away, old, behind = e.servers
        acked = write(e.hosts, "early")
        old.stop()
        shutil.copytree(old.datadir / "data", tmp_path / "image")
        old.start()
        acked |= write_everywhere(e, "late")
        behind.stop()
        behind.start()  # others tell it at once where they are
        behind.stop()
        acked |= write(f"{away.address},{old.address}", "last")
        away.stop()
        old.stop()
        shutil.rmtree(old.datadir / "data")
        shutil.copytree(tmp_path / "image", old.datadir / "data")
        assert_quiet(*started(old, behind))
        assert "its disk is older than that" in old.log_path.read_text(), old.log_tail()
        away.start()
        assert_kept(e, acked)


def restore(build_dir, backup, *servers):
    for s in servers:
        lose_disk(s)
        quoll(build_dir, "snapshot", "restore", backup, s.datadir / "data")


@pytest.mark.parametrize("others", ["serve", "start later"])
@pytest.mark.parametrize("initialized", [False, True])
def test_backup_on_one_member(build_dir, tmp_path, initialized, others):
    """An operator means to mend one server by it. Its zxids are above all others, and still it replaces nothing that the others have.
    initialized: zkServer-initialize.sh has made the new directory."""
    with Ensemble(build_dir) as e:
        acked = write(e.hosts, "early")
        mended, *rest = e.servers
        mended.stop()
        shutil.copytree(mended.datadir / "data", tmp_path / "backup")
        acked |= write(",".join(s.address for s in rest), "late")
        restore(build_dir, tmp_path / "backup", mended)
        if initialized:
            expect_empty(mended)
        if others == "serve":
            mended.start()
        else:
            for s in rest:
                s.stop()
            started(mended, *rest)
        assert_kept(e, acked)
        for s in e.servers:
            s.kill9()
        e.start()
        assert_kept(e, acked)


def test_backup_on_a_member_with_a_wrong_id(build_dir, tmp_path):
    """Its myid had to be written again, and was wrong at the first start. The backup is still one, and replaces nothing."""
    with Ensemble(build_dir) as e:
        acked = write(e.hosts, "early")
        mended, *rest = e.servers
        mended.stop()
        shutil.copytree(mended.datadir / "data", tmp_path / "backup")
        acked |= write(",".join(s.address for s in rest), "late")
        restore(build_dir, tmp_path / "backup", mended)
        myid, mended.myid = mended.myid, rest[0].myid
        started(mended)
        mended.kill9()
        mended.myid = myid
        mended.start()
        assert_kept(e, acked)


@pytest.mark.parametrize("tried", [False, True])
def test_backup_restored_elsewhere_for_one_member(build_dir, tried):
    """Only version-2 is brought to the server that is to be mended. Its file `members` is still there, and says nothing of this history.
    tried: a client has first looked at the backup, in a server alone."""
    with Ensemble(build_dir) as e, contextlib.closing(QuollMember(build_dir, 0, {})) as elsewhere:
        acked = write(e.hosts, "early")
        mended, *rest = e.servers
        mended.stop()
        quoll(build_dir, "snapshot", "restore", mended.datadir / "data", elsewhere.datadir / "data")
        if tried:
            close(connect(elsewhere.start().address))
            elsewhere.stop()
        acked |= write(",".join(s.address for s in rest), "late")
        lose_disk(mended, keep=True)
        shutil.copytree(elsewhere.datadir / "data" / "version-2", mended.datadir / "data" / "version-2")
        mended.start()
        assert_kept(e, acked)


def test_backup_on_two_members(build_dir, tmp_path):
    """The third one is lost: they wait for it until an operator says that they may begin."""
    with Ensemble(build_dir) as e:
        acked = write_everywhere(e, "early")
        lost, *restored = e.servers
        for s in e.servers:
            s.stop()
        shutil.copytree(lost.datadir / "data", tmp_path / "backup")
        restore(build_dir, tmp_path / "backup", *restored)
        assert_quiet(*started(*restored))
        for s in restored:
            s.stop()
        expect_empty(*restored)
        for s in restored:
            s.start(wait=False)
        assert_kept(e, acked)


def without_members(props):
    return {k: v for k, v in props.items() if not k.startswith("server.")}


def moved_aside(build_dir, server):
    """The paths that can be read where the server says that its history went."""
    place = re.search(r"WARN .* was moved to ([^\s,]+)", server.log_path.read_text())
    assert place, server.log_tail()
    return {json.loads(line)["path"] for line in quoll(build_dir, "snapshot", "export", place[1]).stdout.splitlines()}


@pytest.mark.parametrize("others", ["with old disks", "empty"])
def test_others_begin_without_a_server_that_was_alone(build_dir, others):
    """They are a majority, and know nothing of what it wrote meanwhile. It joins them, and what they lack can still be read at its place."""
    with Ensemble(build_dir) as e:
        write_everywhere(e, "early")
        alone, *rest = e.servers
        for s in e.servers:
            s.stop()
        lines = dict(alone.props)
        alone.props = without_members(lines)
        if others == "empty":  # it has been alone from the beginning
            for s in e.servers:
                lose_disk(s)
            expect_empty(*rest)
            alone.start()
        else:
            alone.command()  # which writes zoo.cfg
            recover(build_dir, alone)
            alone.wait_ready()
        acked = write(alone.address, "alone")
        alone.stop()
        alone.props = lines
        for s in rest:
            s.start(wait=False)
        e.wait_ready()
        alone.start()
        assert_kept(e, write(e.hosts, "late"))
        assert acked <= moved_aside(build_dir, alone)


@pytest.mark.parametrize("initialized", [False, True])
def test_each_server_was_alone(build_dir, initialized):
    """Their files lacked the server lines at first, so they gave the same zxids to different writes. The shorter histories are no beginning of the longest."""
    with contextlib.closing(Ensemble(build_dir)) as e:
        acked = {}
        for s in e.servers:
            lines, s.props = s.props, without_members(s.props)
            acked[s] = write(s.start().address, f"alone-{s.myid}", 5 * s.myid)
            s.stop()
            s.props = lines
        if initialized:
            expect_empty(*e.servers)
        e.start()
        leader = e.leader()
        assert_kept(e, acked.pop(leader))
        for s, paths in acked.items():
            assert paths <= moved_aside(build_dir, s)


def recover(build_dir, server):
    """An operator decides that what this server has is all that there is: told what it is, and asked twice."""
    server.stop()
    config = server.datadir / "zoo.cfg"
    asked, by_directory = (quoll(build_dir, "ensemble", "recover", path, check=False) for path in (config, server.datadir / "data"))
    assert asked.returncode == 1 and "holds zxid 0x" in asked.stdout and "--accept-loss" in asked.stderr, asked
    assert by_directory.stdout == asked.stdout, by_directory
    quoll(build_dir, "ensemble", "recover", config, "--accept-loss")
    server.start(wait=False)


def test_two_of_three_disks_lost(build_dir):
    """The survivor is away at first, and the others do not begin anew. With it there is still no service, since the lost disks may have had more, until an
    operator accepts that. Then the same with a survivor that runs all the time."""
    with Told(build_dir) as e:
        acked = write_everywhere(e, "early")
        survivor, *emptied = e.servers
        e.servers[1].props["readonlymode.enabled"] = "true"  # an empty tree is a wrong answer to readers, too
        for s in e.servers:
            s.kill9()
        for s in emptied:
            lose_disk(s)
        assert_quiet(*started(*emptied))
        started(survivor)
        for again in (True, False):
            assert_quiet(*e.servers)
            e.assert_says(rf"with their data \({survivor.myid}\): .* after zxid 0x.*quoll ensemble recover", survivor)
            recover(build_dir, survivor)
            assert_kept(e, acked)
            if again:
                acked |= write_everywhere(e, "again")
                *emptied, survivor = e.servers
                for s in emptied:
                    s.kill9()
                    lose_disk(s)
                started(*emptied)


@pytest.mark.parametrize("goes_on", ["with the others", "alone"])
def test_clients_have_seen_what_is_lost(build_dir, goes_on):
    """The server that is left was away, and knows an older epoch than they do. They go on with it by themselves, and no zxid is given out again."""
    with Ensemble(build_dir) as e:
        write_everywhere(e, "early")
        left, *lost = e.servers
        client = connect(e.hosts)
        left.stop()
        for s in lost:  # each time a quorum goes and comes, and that is an epoch
            s.stop()
            s.start()
        create_at_last(client, "/late")
        seen = client.exists("/late").czxid
        for s in lost:
            s.kill9()
            lose_disk(s)
        if goes_on == "alone":
            left.props = without_members(left.props)
            left.command()  # which writes zoo.cfg
        else:
            started(*lost)
        recover(build_dir, left)
        eventually(lambda: client.exists("/early-0"), what=lambda: f"the old client\n{e.logs()}")
        assert client.exists("/late") is None
        create_at_last(client, "/after")
        assert client.exists("/after").czxid > seen
        close(client)


@pytest.mark.parametrize("named_by", ["zoo.cfg", "data"])
def test_accepted_for_an_ensemble_and_started_alone(build_dir, named_by):
    """The others seemed lost, and come back with their disks. The server must not have given out alone the zxids of what they wrote without it."""
    with Ensemble(build_dir) as e:
        write_everywhere(e, "early")
        alone, *rest = e.servers
        alone.stop()
        acked = write(",".join(s.address for s in rest), "without", 20)
        for s in rest:
            s.stop()
        quoll(build_dir, "ensemble", "recover", alone.datadir / named_by, "--accept-loss")
        lines, alone.props = alone.props, without_members(alone.props)
        assert "'quoll ensemble recover' with this configuration" in end_by_itself(alone)
        recover(build_dir, alone)
        alone.wait_ready()
        own = write(alone.address, "alone")
        alone.stop()
        alone.props = lines
        e.start()
        assert_kept(e, acked)
        assert own <= moved_aside(build_dir, alone)


@pytest.mark.parametrize("was", ["alone", "the only voter", "accepted"])
def test_only_history_is_started_without_its_logs(build_dir, was):
    """The others are empty, and its new zoo.cfg lacks dataLogDir. They must not begin with its snapshot, so it does not start. With that line they get all."""
    with contextlib.closing(Ensemble(build_dir)) as e:
        only, *empty = e.servers
        lines, logs = only.props, {"dataLogDir": only.datadir / "log"}
        only.props = {**without_members(lines), **logs}
        if was == "the only voter":
            only.props |= {"server.1": lines["server.1"], "standaloneEnabled": "false"}
        acked = write(only.start().address, "early")
        only.stop()
        only.props = {**lines, **logs}
        if was == "accepted":
            only.command()  # which writes zoo.cfg
            quoll(build_dir, "ensemble", "recover", only.datadir / "zoo.cfg", "--accept-loss")
        started(*empty)
        only.props = lines
        assert "newest log is missing. Is dataLogDir right" in end_by_itself(only)
        only.props = {**lines, **logs}
        only.start()
        assert_kept(e, acked)


def test_moved_without_members(build_dir):
    """The data directories of two servers were moved as other programs' documents say: myid and version-2. Each server says what is missing, and with it all is well."""
    with Ensemble(build_dir) as e:
        acked = write_everywhere(e, "early")
        moved = e.servers[:2]
        for s in e.servers:
            s.stop()
        for s in moved:
            (s.datadir / "data" / "members").rename(s.datadir / "members")
        assert_quiet(*started(*e.servers))
        for s in moved:
            assert f"members file missing in data directory: {s.datadir}/data" in s.log_path.read_text(), s.log_tail()
            s.stop()
            (s.datadir / "members").replace(s.datadir / "data" / "members")
            s.start(wait=False)
        assert_kept(e, acked)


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


def test_founding(build_dir):
    """Empty servers begin an ensemble when all are there, or when an operator says that they are meant to be empty. From then on a majority is enough."""
    with contextlib.closing(Told(build_dir)) as e:
        assert_quiet(*started(*e.servers[:2]))
        e.servers[2].start()
        e.wait_ready()
        for s in e.servers:
            s.kill9()
        for s in e.servers[1:]:
            s.start(wait=False)
        e.wait_ready()
        e.servers[0].start()
        assert_kept(e, write(e.hosts, "first"))
        for s in e.servers:
            s.kill9()
            lose_disk(s)
            s.props["db.autocreate"] = "false"
        assert_quiet(*started(*e.servers))
        e.assert_says("initialize", *e.servers)
        for s in e.servers[:2]:
            s.kill9()
            (s.datadir / "data" / "initialize").touch()
            s.start(wait=False)
        assert_kept(e, write(e.hosts, "second"))
        assert not [s for s in e.servers if (s.datadir / "data" / "initialize").exists()]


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
        eventually(lambda: "too few are here with their data" in e.logs(), what=lambda: f"all five look for a leader\n{e.logs()}")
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


# ---- addresses ----

@pytest.fixture
def network():
    """Three hosts: on one alone, an address that means "here" finds every server."""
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
                eventually(lambda said=said: re.search("(?s)later epoch than ours.*serving as", said.text()), what=said.tail)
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
            eventually(lambda s=s, memory=memory: f"Their addresses are those in {memory}, not in zoo.cfg" in s.log_path.read_text(), what=s.log_tail)
            s.stop()
            memory.write_text(right[s])
        for s in e.servers:
            s.start(wait=False)
        assert_kept(e, acked)


def test_copied_to_other_machines(build_dir, tmp_path):
    """The history of an ensemble names its members. Copies of it, with a zoo.cfg of their own, do not take these members' places: they say how its data
    begins another ensemble."""
    with Changing(build_dir) as e, contextlib.closing(Changing(build_dir)) as other:
        joiner = e.joiner()
        e.reconfig(joining=f"server.{joiner.myid}={e.lines[joiner.myid]}")
        acked = write_everywhere(e, "early")
        for s in e.servers:
            s.kill9()
        for s, copy in zip(e.servers, other.servers):
            shutil.copytree(s.datadir / "data/version-2", copy.datadir / "data/version-2")
        e.start()
        for copy in other.servers:
            copy.start(wait=False)
        for copy in other.servers:
            with pytest.raises(RuntimeError, match="quoll snapshot restore"):
                copy.wait_ready()
            copy.kill9()
        first, *rest = other.servers
        shutil.copytree(first.datadir / "data", tmp_path / "copy")
        for copy in rest:
            lose_disk(copy)
        restore(build_dir, tmp_path / "copy", first)
        other.start()
        assert_kept(other, acked)
        assert_kept(e, acked | write(e.hosts, "late"))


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
