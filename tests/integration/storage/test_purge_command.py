"""quoll txnlog purge."""
from harness.clients import close, connect
from harness.quollproc import quoll
from harness.quollsrv import QuollServer


def test_purge_beside_a_running_server_loses_nothing(build_dir, tmp_path):
    settings = ["--set=snapCount=4", "--set=preAllocSize=64", f"--set=dataLogDir={tmp_path}"]
    with QuollServer(build_dir, args=settings) as server:
        data, zk, created = server.datadir / "data", connect(server.address), ["/zookeeper"]
        while len(list(data.glob("version-2/snapshot.*"))) < 6:
            created.append(zk.create("/n", sequence=True))
        oldest = [data / "version-2/snapshot.0", tmp_path / "version-2/log.1"]
        for wrong in ([], ["--keep=2"], ["--keep=3", "--after=1"]):
            assert quoll(build_dir, "txnlog", "purge", data, tmp_path, *wrong, check=False).returncode == 2
        assert all(file.exists() for file in oldest)
        quoll(build_dir, "txnlog", "purge", data, tmp_path, "--keep=3")
        assert not any(file.exists() for file in oldest) and len(list(data.glob("version-2/snapshot.*"))) >= 3
        created.append(zk.create("/after"))
        close(zk)
        server.kill9()
        server.start()
        zk = connect(server.address)
        assert {f"/{name}" for name in zk.get_children("/")} == set(created)
        close(zk)
