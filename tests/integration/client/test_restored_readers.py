"""Readers that run through a restore end up with what a new reader sees."""
import contextlib
import os
import shutil
import subprocess

import pytest

from harness import clients, manifests
from harness.gate import Gate
from harness.quollproc import QuollProcess, dig, quoll
from harness.quollsrv import QuollServer
from harness.zkserver import eventually, free_port


class Site(contextlib.ExitStack):
    """`quoll snapshot restore` starts a new epoch. A copy of the directory keeps its sessions, and repeats zxids."""

    def __init__(self, build, folder, method):
        super().__init__()
        self.build, self.folder, self.method = build, folder, method
        self.server = self.enter_context(QuollServer(build, args=["--set", "preAllocSize=64", "--http-listen=off"]))
        self.gate = self.enter_context(contextlib.closing(Gate(self.server.port)))
        self.data, self.backup = self.server.datadir / "data", folder / "backup"

    def run(self, *words):
        return quoll(self.build, *words, "--zk", self.server.address).stdout

    def follow(self, *words):
        """Starts a reader, and returns a function that waits for a text in its output."""
        out, env = self.folder / words[0], {**os.environ, "QUOLL_ZK": self.gate.address, "QUOLL_LOG_LEVEL": "debug"}
        process = self.enter_context(subprocess.Popen([self.build / "quoll", *words], env=env,
                                                      stdout=self.enter_context(out.open("w")),
                                                      stderr=subprocess.STDOUT))
        self.callback(process.kill)
        return lambda text, times=1: eventually(lambda: out.read_text().count(text) >= times, what=out.read_text)

    def save(self):
        if self.method == "copy":
            shutil.copytree(self.data, self.backup)
        else:
            quoll(self.build, "snapshot", "restore", self.data, self.backup)

    @contextlib.contextmanager
    def restored(self):
        """The readers return after the block, when the server has passed the last zxid that they saw."""
        self.gate.shut()
        self.gate.drop()
        seen = self.server.zxid()
        self.server.kill9()
        shutil.rmtree(self.data)
        shutil.move(self.backup, self.data)
        self.server.start()
        yield
        while self.server.zxid() < seen:
            clients.close(clients.connect(self.server.address))
        self.gate.open()


@pytest.fixture(name="site", params=["snapshot", "copy"])
def site_fixture(build_dir, tmp_path, request):
    with Site(build_dir, tmp_path, request.param) as site:
        yield site


def test_watchers_report_what_a_restore_has_undone(site):
    site.run("create", "/app", "first")
    site.run("config", "put", "/config", "key=first")
    watch, config = site.follow("watch", "/app", "--data"), site.follow("config", "watch", "/config", "--", "cat")
    watch("watching")
    config("watching")
    site.save()
    site.run("set", "/app", "second")
    site.run("create", "/app/child")
    site.run("config", "put", "/config", "key=second")
    watch("children")
    config("second")
    with site.restored():
        pass
    config("first")
    watch("first")
    watch("children", 2)


def test_readers_tell_apart_two_writes_with_one_zxid(site):
    def write(name):
        site.run("set", "/app", name)
        site.run("create", f"/election/{name}-lock-0000000000", name)

    site.run("create", "/app")
    site.run("create", "/election")
    watch, observer = site.follow("watch", "/app", "--data"), site.follow("elect", "/election", "--observe")
    watch("watching")
    observer("- - -")
    site.save()
    write("undone")
    watch("undone")
    observer("undone")
    with site.restored():
        write("other")
    observer("other")
    watch("other")


def test_sync_and_dns_notice_the_services_that_a_restore_brings_back(site):
    def resolving():
        return [name for name in services if dig(port, f"{name}.shop.svc.cluster.local")]

    services = {name: manifests.service(name, ["192.0.2.1"]) for name in ("cart", "old", "back")}
    source, port = manifests.write(site.folder / "shop.yaml", *services.values()), free_port()
    sync = site.build, "sync", "--zk", site.gate.address, "--manifests", source
    with QuollProcess(*sync) as first:  # so that the others learn the Services from a list, and not from events
        eventually(lambda: first.metric("quoll_sync_in_step") == 1, what=first.log_tail)
        first.end()
    with QuollProcess(*sync) as writer, \
            QuollProcess(site.build, "dns", "--zk", site.gate.address, f"--dns-listen=127.0.0.1:{port}"):
        eventually(lambda: resolving() == list(services) and writer.metric("quoll_sync_in_step") == 1)
        site.save()
        manifests.write(source, services["cart"])
        eventually(lambda: resolving() == ["cart"])
        with site.restored():
            manifests.write(source, services["cart"], services["back"])
        eventually(lambda: "old" not in site.run("services").split(), what=writer.log_tail)
        eventually(lambda: resolving() == ["cart", "back"], what=resolving)
