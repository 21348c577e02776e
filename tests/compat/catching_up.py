"""A registry whose leader has stopped before it compared the registry with its source: `catchingUp`."""
from compat import data
from compat.synced import Site
from harness.quollproc import QuollProcess, dig
from harness.zkserver import eventually, free_port


def write(build, folder):
    with Site(build, folder, "catching_up") as site:
        site.api.put_service("shop", "old")
        with site.sync() as sync:
            site.await_stored(sync, "old.shop")
        for _ in range(100):  # the reader of observe() must not have seen a zxid as high as that of .leader
            site.zk.set("/quoll", b"")
        site.api.answer = lambda resource, namespace: 0 if resource == "endpointslices" else 200
        with site.sync() as sync:
            eventually(lambda: site.leader()["epoch"] == 2, what=sync.log_tail)
        assert site.leader()["catchingUp"] and site.leader()["state"] == "complete"


def replace_data(site, sync, directory):
    site.server.kill9()
    sync.process.kill()
    (site.server.datadir / "data").unlink()
    (site.server.datadir / "data").symlink_to(directory)
    site.server.start()


def observe(build, folder):
    """The release's data replaces that of a running reader, as in a restore. Without `catchingUp`, the reader would
    take the later .leader for a confirmation, and drop the Service that the data lacks."""
    port = free_port()

    def young():
        return dig(port, "young.shop.svc.cluster.local")

    with Site(build, folder, "before_the_restore") as site:
        dns = QuollProcess(build, "dns", "--zk", site.server.address, f"--dns-listen=127.0.0.1:{port}")
        site.enter_context(dns.start(ready=False))
        site.api.put_service("shop", "young")
        with site.sync() as sync:
            eventually(young, what=dns.log_tail)
            eventually(dns.ready, what=dns.log_tail)
            replace_data(site, sync, folder / "catching_up")
        eventually(lambda: "has lost znodes" in dns.log_tail() or not young(), what=dns.log_tail)
        found = {"znodes": data.znodes(site.server), "after the restore": young()}
        site.api.delete("services", "shop", "young")
        site.api.put_service("shop", "old")  # its removal would confirm the registry, too
        with site.sync():
            eventually(lambda: not young(), what=dns.log_tail)
        return {**found, "is still catching up after a new sync": "catchingUp" in eventually(site.leader)}
