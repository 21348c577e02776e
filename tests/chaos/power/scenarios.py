"""What the servers and commands do while their file operations are recorded. Each scenario takes a Lab."""
import contextlib
import pathlib
import shutil
import time

import power.states
from harness import adminhttp, quollens, rawzk, zkjute
from harness.disks import lose_disk
from harness.reconfens import line_of
from harness.zkserver import free_port
from power.lab import Finding, read_image, value_of
from power.recovery import Promises, check_tree, config_version, writes_in

THREE = [1, 2, 3]
NO_SNAPSHOTS = {"snapCount": 100000}
RECONFIGURABLE = {"reconfigEnabled": "true", "skipACL": "yes", "standaloneEnabled": "false"}
SCENARIOS = {}


def scenario(function):
    SCENARIOS[function.__name__.replace("_", "-")] = function
    return function


def standalone_server(lab, phase=None, **options):
    lab.add([1], **options)
    lab.promise(servers=[1])
    if phase:
        lab.phase(phase)
    lab.start(1)
    return lab.machines[1]


def ensemble(lab, phase=None, **options):
    lab.add(THREE, THREE, **options)
    lab.promise(servers=THREE)
    if phase:
        lab.phase(phase)
    lab.start(*THREE)
    lab.write(1, 3)
    lab.settle()


def others(*myids):
    return [myid for myid in THREE if myid not in myids]


def expect_sync(lab, myid, way):
    found = quollens.last_way(quollens.LEARNED, lab.machines[myid].log_tail(1000))
    assert found == way, f"the scenario needs a sync by {way}, but server {myid} had one by {found}"


# ---- a standalone server ----

@scenario
def standalone(lab, **options):
    standalone_server(lab, "first start", **options)
    lab.write(1, 3)
    lab.phase("snapshots and restarts")
    for end in (lab.kill, lab.stop):
        lab.write(1, 45)
        end(1)
        lab.start(1)
    lab.write(1, 3)


@scenario
def standalone_two_disks(lab):
    standalone(lab, two_disks=True, settings={"snapshot.compression.method": "gz"})


@scenario
def without_force_sync(lab):
    """Snapshots of a tree that takes long to write, while it changes."""
    standalone_server(lab, two_disks=True, settings={"forceSync": "no"})
    lab.promise(force_sync=False)
    lab.write(1, 1)
    for n in range(2):
        lab.with_client(1, lambda client, n=n: client.call(rawzk.create(1, f"/large{n}", bytes(300000))))
    lab.phase("fuzzy snapshots")
    for _ in range(20):
        lab.write(1, 3)
        time.sleep(0.002)  # or all writes might be over before a snapshot has begun


@scenario
def killed_before_sync(lab):
    """A start finds a write that exists only in the page cache, and a client reads it."""
    standalone_server(lab, two_disks=True, settings=NO_SNAPSHOTS)
    lab.write(1, 3)
    for how in ("kill", "fail"):
        client = lab.connect(1)
        with lab.dying(1, "log/version-2/log.*", how):
            lab.send_writes(client, 1)
        lab.phase(f"start after a sync that {how}s")
        with lab.making_durable(1, "a start"):
            lab.start(1)
            # A new session would be a transaction, whose syncs could hide a missing one.
            tree = lab.read(1, session=client.session, passwd=client.passwd)
        lab.promise(acknowledged=sorted(writes_in(tree)))
        lab.write(1, 2)


@scenario
def killed_before_directory_sync(lab):
    """A start finds a log, and then a snapshot, whose name exists only in the page cache."""
    standalone_server(lab, two_disks=True)
    lab.write(1, 3)
    for directory in ("log", "data"):
        client = lab.connect(1)
        with lab.dying(1, f"{directory}/version-2"), contextlib.suppress(OSError):
            deadline = time.monotonic() + lab.patience_s
            while time.monotonic() < deadline:
                lab.send_writes(client, 1)
                lab.await_write(client)
        lab.phase(f"start with an unsynced name in {directory}")
        with lab.making_durable(1, "a start"):
            lab.start(1)
            lab.until(lab.machines[1].mode, "server 1")
        lab.write(1, 2)


# ---- commands ----

def prepare_and_start(lab, myids, *words, given_up=(), optional=False):
    """A command changes the data of server 1 while all servers are stopped."""
    lab.promise(servers=myids, majority=False, zxid=0, given_up=list(given_up),
                unfinished=list(map(str, words)), optional=optional)
    lab.phase(" ".join(words[:2]))
    lab.command(1, *words)
    lab.promise(unfinished=[], withdrawn=list(given_up))
    lab.phase("the next start")
    lab.start(*myids)
    lab.write(myids[-1], 3)
    lab.settle()


@scenario
def cut(lab, read_only=False):
    machine = standalone_server(lab, settings={"autopurge.purgeInterval": 0})
    zxid, kept = lab.write(1, 2), lab.number
    for _ in range(3):
        lab.write(1, 12)
        lab.stop(1)
        lab.start(1)
    lab.connect(1).close()
    lab.stop(1)
    for log in machine.data.glob("version-2/log.*") if read_only else ():
        log.chmod(0o444)
    lab.mount(1)
    later = list(range(kept + 1, lab.number + 1))
    lab.promise(preserved=later)
    prepare_and_start(lab, [1], "txnlog", "cut", machine.data, "--after", hex(zxid), given_up=later, optional=True)


@scenario
def cut_read_only_log(lab):
    cut(lab, read_only=True)


@scenario
def cut_on_a_member(lab):
    """It has lost writes that only one other server has, so it must not form a majority with the third."""
    ensemble(lab)
    zxid = lab.write(1, 1)
    lab.kill(3)
    lab.write(1, 3)
    lab.stop(1, 2)
    lab.promise(late=[2])
    prepare_and_start(lab, THREE, "txnlog", "cut", lab.machines[1].data, "--after", hex(zxid), optional=True)


@scenario
def purge(lab):
    machine = standalone_server(lab, two_disks=True, settings={"autopurge.purgeInterval": 0})
    lab.write(1, 130)
    lab.stop(1)
    lab.phase("txnlog purge")
    lab.command(1, "txnlog", "purge", machine.data, machine.datadir / "log", "--keep", 3)


@scenario
def purge_on_a_member(lab):
    """The purge removes the logs of an earlier epoch."""
    ensemble(lab, settings={"autopurge.purgeInterval": 0})
    lab.kill(*THREE)
    lab.start(*THREE)
    lab.settle()
    lab.write(1, 100)
    lab.kill(*THREE)
    for myid in THREE:
        if myid == THREE[-1]:
            lab.phase("txnlog purge")
        lab.command(myid, "txnlog", "purge", lab.machines[myid].data, "--keep", 3)


def server_with_backups(lab):
    """Returns the flags with which `quoll snapshot save` reaches it."""
    port = free_port()
    adminhttp.serving(standalone_server(lab, settings={**adminhttp.OPEN, "admin.serverPort": port}), port)
    lab.write(1, 8)
    return "--http", f"127.0.0.1:{port}"


@scenario
def backup(lab):
    flags, directory = server_with_backups(lab), lab.machines[1].datadir / "backups"
    lab.kill(1)
    directory.mkdir()
    lab.mount(1)
    lab.start(1)
    lab.connect(1).close()
    adminhttp.serving(lab.machines[1], flags[1].split(":")[1])
    lab.phase("snapshot save")
    for _ in range(2):
        lab.write(1, 2)
        output = lab.quoll("snapshot", "save", directory, "--keep", 1, *flags).stdout
        lab.promise(backup=pathlib.Path(output.split(":")[0]).name)
        time.sleep(1)  # the names of backups have a resolution of one second


@scenario
def restore(lab, myids=THREE):
    lab.quoll("snapshot", "save", lab.folder / "backup.gz", *server_with_backups(lab))
    lab.kill(1)
    shutil.rmtree(lab.machines[1].data)
    lab.add(myids, myids if len(myids) > 1 else ())
    prepare_and_start(lab, myids, "snapshot", "restore", lab.folder / "backup.gz", lab.machines[1].data)


@scenario
def restore_standalone(lab):
    restore(lab, [1])


@scenario
def forced_recovery(lab):
    """Two of three disks are lost."""
    ensemble(lab)
    lab.read(1)
    lab.stop(*THREE)
    for myid in others(1):
        lose_disk(lab.machines[myid])
        lab.mount(myid)
    prepare_and_start(lab, THREE, "ensemble", "recover", lab.machines[1].config, "--accept-loss")


@scenario
def member_becomes_standalone(lab):
    ensemble(lab)
    lab.read(1)
    lab.stop(*THREE)
    lab.add([1])
    prepare_and_start(lab, [1], "ensemble", "recover", lab.machines[1].config, "--accept-loss")


# ---- ensembles ----

@scenario
def bootstrap(lab):
    ensemble(lab, "bootstrap", two_disks=True)


@scenario
def bootstrap_with_initialize(lab):
    """Two of three servers are enough."""
    lab.add([1, 2], THREE)
    for myid, machine in lab.machines.items():
        quollens.expect_empty(machine)
        lab.mount(myid)
    lab.promise(servers=[1, 2])
    lab.phase("bootstrap")
    lab.start(1, 2)
    lab.write(1, 3)


@scenario
def bootstrap_from_standalone(lab):
    standalone_server(lab)
    lab.write(1, 30)
    lab.stop(1)
    ensemble(lab, "bootstrap")


@scenario
def elections(lab):
    """Past epoch 10, where the epoch files get longer."""
    ensemble(lab, two_disks=True, settings=NO_SNAPSHOTS)
    lab.phase("elections")
    for turn in range(10):
        old = lab.leader()
        (lab.stop if turn % 3 == 2 else lab.kill)(old)
        lab.write(lab.leader(), 2)
        lab.start(old)
        lab.settle()


def kill_with_leader_ahead(lab):
    """Kills all servers when only the leader has logged the last writes. Returns the leader and these writes."""
    leader = lab.leader()
    client = lab.connect(leader)
    lab.write(leader, 2)
    lab.settle()
    lab.pause(*set(lab.running()) - {leader})
    numbers = lab.send_writes(client, 1)
    lab.until(lambda: any(value_of(numbers[0]) in log.read_bytes()
                          for log in lab.machines[leader].datadir.glob("*/version-2/log.*")), "a write in the log")
    lab.kill(*THREE)
    return leader, numbers


def withdraw_writes(lab):
    """The others elect a new leader without the old one's last writes. Returns the old leader and these writes."""
    leader, numbers = kill_with_leader_ahead(lab)
    lab.start(*others(leader))
    lab.leader()
    return leader, numbers


def rely_on(lab, myid):
    """Writes that only this server and the leader have."""
    third, = others(myid, lab.leader())
    lab.kill(third)
    lab.write(myid, 3)


@scenario
def sync_by_diff(lab):
    ensemble(lab)
    absent = others(lab.leader())[0]
    lab.kill(absent)
    lab.write(lab.leader(), 12)
    lab.phase("DIFF")
    lab.start(absent)
    lab.settle()
    expect_sync(lab, absent, "DIFF")
    rely_on(lab, absent)


@scenario
def sync_by_trunc(lab):
    ensemble(lab, settings=NO_SNAPSHOTS)
    old, withdrawn = withdraw_writes(lab)
    lab.phase("TRUNC")
    lab.start(old)  # a leader chooses TRUNC only before its first transaction
    lab.until(lab.machines[old].mode, f"server {old}")
    expect_sync(lab, old, "TRUNC")
    lab.write(old, 1)
    lab.promise(withdrawn=withdrawn)
    rely_on(lab, old)


@scenario
def sync_by_snap(lab):
    ensemble(lab, two_disks=True, settings={"forceSnapshotSync": "true", **NO_SNAPSHOTS})
    old, withdrawn = withdraw_writes(lab)
    lab.write(lab.leader(), 3)
    lab.promise(withdrawn=withdrawn)
    lab.phase("SNAP")
    lab.start(old)
    lab.settle()
    expect_sync(lab, old, "SNAP")
    rely_on(lab, old)


@scenario
def snap_in_a_bare_majority(lab):
    """While it receives a snapshot, the follower is one of only two servers with some acknowledged writes."""
    ensemble(lab, settings={"forceSnapshotSync": "true", **NO_SNAPSHOTS})
    lab.kill(absent := others(lab.leader())[0])
    leader, _ = kill_with_leader_ahead(lab)
    follower, = others(leader, absent)
    lab.phase("SNAP")
    lab.start(leader, follower)
    lab.connect(follower).close()
    expect_sync(lab, follower, "SNAP")


@scenario
def repeated_snap(lab):
    """A leader's snapshot replaces a follower's only one, of the same zxid; at last in another compression."""
    options = {"two_disks": True, "settings": {"forceSnapshotSync": "true", **NO_SNAPSHOTS}}
    ensemble(lab, **options)
    follower = others(lab.leader())[0]
    for turn in range(3):
        lab.kill(follower)
        if turn == 1:
            lab.phase("SNAP of the same zxid")
        if turn == 2:
            options["settings"]["snapshot.compression.method"] = "gz"
            lab.add([follower], THREE, **options)
        lab.start(follower)
        lab.until(lab.machines[follower].mode, f"server {follower}")
        expect_sync(lab, follower, "SNAP")


@scenario
def replaced_history(lab):
    """Server 1 returns after the others were rolled back, and have begun a later epoch."""
    ensemble(lab, two_disks=True)
    lab.stop(*THREE)
    images, last_common = {myid: read_image(lab.machines[myid].datadir) for myid in others(1)}, lab.number
    lab.start(*THREE)
    lab.write(1, 30)
    lost = [number for number in writes_in(lab.read(1)) if number > last_common]
    lab.stop(*THREE)
    for myid, image in images.items():
        image["data"]["version-2"]["acceptedEpoch"] = b"50"
        lab.mount(myid, image)
    lab.promise(given_up=lost, replaced=lost, majority=False)
    lab.start(*others(1))
    lab.write(2, 3)
    lab.phase("replacement")
    lab.start(1)
    lab.write(1, 3)


@scenario
def new_disk(lab):
    ensemble(lab)
    lab.kill(3)
    lab.promise(majority=False)
    lose_disk(lab.machines[3])
    lab.mount(3)
    lab.phase("new disk")
    lab.start(3)
    lab.write(3, 3)
    lab.settle()
    lab.write(3, 3)


def reconfigure(lab, myid, joining=None, leaving=None):
    def attempt(client):
        body = b"".join(map(zkjute.string, (joining, leaving, None))) + (-1).to_bytes(8, "big", signed=True)
        _, _, error, response = client.call(zkjute.request(1, zkjute.RECONFIG, body))
        return not error and zkjute.Reader(response).bytes()

    text = lab.until(lambda: lab.with_client(myid, attempt), "a reconfiguration")
    lab.promise(config_version=config_version(text))


@scenario
def reconfiguration(lab):
    lab.add([4], [*THREE, 4], settings=RECONFIGURABLE)
    ensemble(lab, settings=RECONFIGURABLE)
    lab.promise(servers=[*THREE, 4], majority=False)
    lab.phase("add a member")
    lab.start(4)
    lab.connect(4).close()
    reconfigure(lab, 1, joining=f"server.4={lab.lines[4]}")
    lab.write(4, 3)
    lab.settle()
    old = lab.leader()
    rest = [myid for myid in lab.running() if myid != old]
    lab.promise(servers=rest, majority=False)
    lab.phase("remove the leader")
    reconfigure(lab, rest[0], leaving=str(old))
    lab.kill(old)
    lab.write(rest[0], 3)
    lab.settle()
    lab.write(rest[1], 3)


@scenario
def member_killed_before_sync(lab):
    """A member finds a members file, and then an epoch, that exists only in the page cache."""
    def restart_alone():
        lab.kill(*lab.running())
        with lab.making_durable(victim, "a member's start"):
            quollens.started(lab.machines[victim])

    ensemble(lab, settings=RECONFIGURABLE)
    leader = lab.leader()
    victim = others(leader)[0]
    lab.read(victim)
    lab.phase("unsynced members file")
    with lab.dying(victim, "data"):
        reconfigure(lab, leader, joining=f"server.4={line_of(free_port(), 'observer')}")
    restart_alone()
    lab.phase("unsynced epoch")
    with lab.dying(victim, "data/version-2/acceptedEpoch"):
        lab.start(leader)
    restart_alone()
    lab.start(*others(victim))
    lab.write(victim, 3)


@scenario
def one_at_a_time(lab):
    """One member loses power under load while the others run. It must then form a majority with either of them."""
    ensemble(lab)
    lab.phase("one at a time")
    for _ in range(6):
        victim, other, survivor = lab.rng.sample(THREE, 3)
        client = lab.connect(survivor)
        numbers = lab.send_writes(client, 12)
        time.sleep(lab.rng.random() / 200)
        lab.kill(victim)
        images, loss = power.states.lose_randomly(lab.replay()[1], lab.rng)
        lab.mount(victim, images[lab.machines[victim].name])
        with contextlib.suppress(OSError):
            for _ in numbers:
                lab.await_write(client)
        lab.kill(other)
        lab.start(victim)
        try:
            check_tree(lab.read(victim), Promises.of(lab.replay()[1].promises))
        except Finding as finding:
            raise Finding(f"{finding}; only server {victim} had a power failure, and lost {loss}") from None
        lab.start(other)
        lab.settle()
