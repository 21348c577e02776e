"""For tests that check that no acknowledged write is lost."""
from harness.clients import assert_equal_trees, close, connect
from harness.quollproc import quoll
from harness.quollsrv import QuollServer
from harness.zkserver import eventually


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


def has_logged(build_dir, server, zxid):
    """srvr cannot tell: a follower applies a committed transaction without waiting for its own log."""
    logs = server.datadir.glob("*/version-2/log.*")
    return bool(quoll(build_dir, "txnlog", "print", *logs, "--from", f"{zxid:x}", check=False).stdout)


def write_everywhere(e, prefix):
    """For a test that goes on with one server alone: a majority acknowledges, and that one may be behind."""
    paths = write(e.hosts, prefix)
    assert_kept(e, paths)
    running = [s for s in e.servers if s.process]
    last = max(s.zxid() for s in running)
    build_dir = next(s.program.parent for s in e.servers if isinstance(s, QuollServer))
    eventually(lambda: all(has_logged(build_dir, s, last) for s in running),
               what=lambda: f"{last:#x} in each log\n{e.logs()}")
    return paths


def recover(build_dir, server):
    """An operator decides that what this server has is all that there is: told what it is, and asked twice."""
    server.stop()
    config = server.datadir / "zoo.cfg"
    asked, by_directory = (quoll(build_dir, "ensemble", "recover", path, check=False)
                           for path in (config, server.datadir / "data"))
    assert asked.returncode == 1 and "holds zxid 0x" in asked.stdout and "--accept-loss" in asked.stderr, asked
    assert by_directory.stdout == asked.stdout, by_directory
    quoll(build_dir, "ensemble", "recover", config, "--accept-loss")
    server.start(wait=False)
