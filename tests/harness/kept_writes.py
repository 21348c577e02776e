"""For tests that check that no acknowledged write is lost."""
from harness.clients import assert_equal_trees, close, connect
from harness.quollproc import quoll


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
