"""Whose registry it is: two clusters under one name, one that is taken over on purpose, and a writer that was killed. And two clusters
under two names, found by one reader."""
import contextlib
import json
import re
import shutil
import signal

import pytest
from kazoo.client import KazooClient
from kazoo.exceptions import NoAuthError
from kazoo.security import make_acl, make_digest_acl

from harness import machine
from harness.kube_api import ApiServer, fixture, status, write_kubeconfig
from harness.paths import TOP
from harness.quollproc import QuollProcess, QuollUp, dig, quoll, rcode
from harness.quollsrv import QuollServer
from harness.proxying import Backend, Proxy, ask
from harness.zkserver import eventually, free_port

BASE = "/quoll/registry/default"
# A session that nobody ends outlives every test: who waits for it fails.
LONG_SESSIONS = ["--set", "minSessionTimeout=600000", "--set", "maxSessionTimeout=600000"]


@pytest.fixture
def server(build_dir):
    with QuollServer(build_dir, args=LONG_SESSIONS) as s:
        yield s


def manifests(path, *names):
    path.mkdir(exist_ok=True)
    for name in names:
        (path / f"{name}.yaml").write_text(
            f"apiVersion: v1\nkind: Service\nmetadata: {{name: {name}}}\nspec: {{clusterIP: 10.96.0.9, ports: [{{port: 80}}]}}\n")
    return path


class Sync(QuollProcess):
    def __init__(self, build_dir, server, *args, **kw):
        super().__init__(build_dir, "sync", "--zk", server.address, *args, **kw)

    def says(self, text):
        return eventually(lambda: text in self.http("/readyz")[1], what=lambda: f"{text!r} in {self.http('/readyz')}: {self.log_tail()}")


def services(build_dir, server):
    return quoll(build_dir, "services", "-o", "plain", "--zk", server.address).stdout.split()


def owner(build_dir, server):
    return json.loads(quoll(build_dir, "get", BASE, "--zk", server.address).stdout)["clusterUID"]


def candidates(build_dir, server):
    return quoll(build_dir, "ls", BASE + "/.leader", "--zk", server.address).stdout.split()


def test_48_the_second_cluster_of_a_name_removes_nothing(build_dir, server, tmp_path):
    """It is no candidate either: the first one's end changes nothing. --adopt does, and then the first one stands back."""
    east, west = manifests(tmp_path / "east", "web", "db"), manifests(tmp_path / "west", "mail")
    with Sync(build_dir, server, "--manifests", east) as first:
        with Sync(build_dir, server, "--manifests", west).start(ready=False) as second:
            second.says("belongs to another cluster")
            assert second.http("/readyz")[0] == 503
            eventually(lambda: str(east) in second.log_tail() and "--adopt" in second.log_tail(), what=second.log_tail)
            (documented,) = re.findall(r"writes nothing, and logs `(.*?)`", (TOP / "docs/discovery.md").read_text())
            assert documented in second.log_tail()
            assert len(candidates(build_dir, server)) == 1
            assert first.end() == 0
            eventually(lambda: not candidates(build_dir, server), what="the first one's end")
            # A change that it sees is one more reason to look, and none to write.
            manifests(west, "news")
            quoll(build_dir, "create", BASE + "/noise", "{}", "--zk", server.address)
            second.says("belongs to another cluster")
            assert services(build_dir, server) == ["db.default", "web.default"]
            first.start()
            with Sync(build_dir, server, "--manifests", west, "--adopt"):
                first.says("belongs to another cluster")
                eventually(lambda: services(build_dir, server) == ["mail.default", "news.default"], what="the other cluster's")
                eventually(second.ready, what="the other one of this directory, as writer or in reserve")
                assert str(west) in owner(build_dir, server)


def endpoints(path, service, port, *addresses):
    """Puts a headless Service with these endpoints there, service-0 first."""
    at = ", ".join(f"{{addresses: [{a}], hostname: {service}-{i}}}" for i, a in enumerate(addresses))
    path.mkdir(exist_ok=True)
    (path / f"{service}.yaml").write_text(f"""
apiVersion: v1
kind: Service
metadata: {{name: {service}}}
spec: {{clusterIP: None, ports: [{{name: tcp, port: {port}}}]}}
---
apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata: {{name: {service}-a, labels: {{kubernetes.io/service-name: {service}}}}}
addressType: IPv4
ports: [{{name: tcp, port: {port}}}]
endpoints: [{at}]
""")
    return path


def test_one_reader_of_two_clusters(build_dir, server, tmp_path):
    """Names in cluster.local are the first one's. The other one is found in clusterset.local, also if it comes later."""
    port = free_port()
    east, west = endpoints(tmp_path / "east", "db", port, "127.0.0.2"), endpoints(tmp_path / "west", "db", port, "127.0.0.3")
    endpoints(west, "web", port, "127.0.0.4")
    both = ["--zk", server.address, "--cluster", "east,west"]
    local, everywhere = "db.default.svc.cluster.local", "db.default.svc.clusterset.local"
    with Sync(build_dir, server, "--manifests", east, "--cluster", "east"), \
            QuollProcess(build_dir, "dns", *both, "--dns-listen", f"127.0.0.1:{(dns := free_port())}"), \
            Proxy(build_dir, server.address, "127.0.0.1:0=db.default", args=both[2:]) as proxy:
        eventually(lambda: dig(dns, everywhere) == ["127.0.0.2"], what="what there is")
        with Sync(build_dir, server, "--manifests", west, "--cluster", "west") as second:
            eventually(lambda: dig(dns, everywhere) == ["127.0.0.2", "127.0.0.3"], what="both")
            assert dig(dns, local) == ["127.0.0.2"]
            assert dig(dns, f"db-0.west.{everywhere}") == ["127.0.0.3"]
            assert dig(dns, f"web.{everywhere[3:]}") == ["127.0.0.4"] and rcode(dns, f"web.{local[3:]}") == "NXDOMAIN"
            assert quoll(build_dir, "services", "-o", "plain", *both).stdout.split() == ["db.default", "web.default"]
            assert quoll(build_dir, "resolve", "db.default", "-o", "plain", *both).stdout.split() == [f"127.0.0.{i}:{port}" for i in (2, 3)]

            # Connections leave the nearest cluster only when nobody is there.
            proxy.knows("127.0.0.2", "127.0.0.3")
            far, near = Backend("127.0.0.3", port), Backend("127.0.0.2", port)
            assert {ask(proxy.port) for _ in range(20)} == {"127.0.0.2"}
            near.close()
            assert {ask(proxy.port) for _ in range(20)} == {"127.0.0.3"}
            far.close()

            # A Service that the nearest no longer has is the other one's.
            (east / "db.yaml").write_text("# nothing\n")
            eventually(lambda: dig(dns, everywhere) == ["127.0.0.3"], what="the other one's alone")
            assert second.end() == 0
        assert dig(dns, everywhere) == ["127.0.0.3"], "a writer that ends withdraws nothing"


def test_a_registry_that_others_may_only_read(build_dir, server, tmp_path):
    """What is written below the cluster's znode has its ACL: a stranger cannot add endpoints to a Service."""
    shop, login = endpoints(tmp_path / "shop", "db", 80, "127.0.0.2"), ("--auth", "digest:sync:secret")
    owner_alone = [make_digest_acl("sync", "secret", all=True), make_acl("world", "anyone", read=True)]
    with contextlib.closing(KazooClient(server.address)) as zk:
        zk.start()
        zk.ensure_path("/quoll/registry")
        zk.create(BASE, acl=owner_alone)
        with Sync(build_dir, server, "--manifests", shop, *login):
            eventually(lambda: services(build_dir, server) == ["db.default"], what="the Service")
            for path in (f"{BASE}/default/db", f"{BASE}/default", f"{BASE}/.leader"):
                with pytest.raises(NoAuthError):
                    zk.create(path + "/mine", b"{}")
        zk.stop()


@pytest.mark.parametrize("write", (True, False))
def test_a_login_without_all_rights(build_dir, server, tmp_path, write):
    """It is not shown the whole ACL, or could not write what has it. Services are kept in step all the same, and it says that they are open."""
    shop, login = endpoints(tmp_path / "shop", "db", 80, "127.0.0.2"), ("--auth", "digest:sync:secret")
    with contextlib.closing(KazooClient(server.address)) as zk:
        zk.start()
        zk.ensure_path("/quoll/registry")
        zk.create(BASE, acl=[make_digest_acl("sync", "secret", create=True, delete=True, read=True, write=write), make_acl("world", "anyone", read=True)])
        with Sync(build_dir, server, "--manifests", shop, *login) as sync:
            eventually(lambda: services(build_dir, server) == ["db.default"], what="the Service")
            assert "registry is unprotected" in sync.log_tail(100)
        zk.stop()


def test_a_cluster_that_may_not_be_read(build_dir, server, tmp_path):
    """It takes nothing from the others."""
    port = free_port()
    with Sync(build_dir, server, "--manifests", endpoints(tmp_path / "east", "db", 80, "127.0.0.2"), "--cluster", "east"), \
            contextlib.closing(KazooClient(server.address)) as zk:
        zk.start()
        zk.create("/quoll/registry/west/default", b"{}", makepath=True)
        zk.set_acls("/quoll/registry/west", [make_digest_acl("somebody", "else", all=True)])
        with QuollProcess(build_dir, "dns", "--zk", server.address, "--cluster", "east,west", "--dns-listen", f"127.0.0.1:{port}") as reader:
            assert dig(port, "db.default.svc.clusterset.local") == ["127.0.0.2"]
            assert "cannot read znode for the tree cache: /quoll/registry/west" in reader.log_tail()
        zk.stop()


def test_a_registry_that_may_no_longer_be_read(build_dir, server, tmp_path):
    """It is not empty: who has read it answers from memory, and who starts now does not deny any name."""
    port, name = free_port(), "web.default.svc.cluster.local"
    command = ["dns", "--zk", server.address, "--dns-listen", f"127.0.0.1:{port}"]
    with Sync(build_dir, server, "--manifests", manifests(tmp_path / "shop", "web")):
        pass
    with QuollProcess(build_dir, *command) as reader:
        assert dig(port, name) == ["10.96.0.9"]
        with contextlib.closing(KazooClient(server.address)) as zk:
            zk.start()
            zk.set_acls(BASE, [make_digest_acl("somebody", "else", all=True)])
            zk.stop()
        server.kill9()
        server.start()
        eventually(lambda: f"cannot read znode for the tree cache: {BASE}" in reader.log_tail(), what="the refusal")
        assert dig(port, name) == ["10.96.0.9"]
        status_code, text = reader.http("/readyz")
        assert status_code == 200 and "from memory, registry not up to date for" in text
    with QuollProcess(build_dir, *command).start(ready=False) as reader:
        eventually(lambda: f"cannot read znode for the tree cache: {BASE}" in reader.log_tail(), what="the refusal")
        assert rcode(port, name) == "SERVFAIL" and reader.http("/readyz")[0] == 503

    def refused():
        done = quoll(build_dir, "services", "--timeout", "1000", "--zk", server.address, check=False)
        return f"cannot read znode for the tree cache: {BASE}" in done.stderr and done

    assert eventually(refused, what="the reason").returncode == 5


@pytest.mark.parametrize("command", (("sync", "--manifests", "."), ("up",), ("proxy", "--node-ports"), ("dns", "--loopback-addresses")))
def test_what_one_cluster_alone_can_have(build_dir, command):
    done = quoll(build_dir, *command, "--cluster", "east,west", check=False)
    assert done.returncode == 2 and "--cluster 'east,west'" in done.stderr


def test_clusters_are_told_apart_by_their_kube_system(build_dir, server, tmp_path):
    """The first one to write puts its name there, also where an older sync has written without one."""
    quoll(build_dir, "create", "-p", BASE, "--zk", server.address)
    apis = [ApiServer(), ApiServer()]
    other = fixture("namespaces.list.json").replace(b"9aeb5c5f", b"00000000")
    other = json.loads(other)
    system = next(n for n in other["items"] if n["metadata"]["name"] == "kube-system")
    mine, system["metadata"]["uid"] = system["metadata"]["uid"], "11111111-2222-3333-4444-555555555555"
    apis[1].on("namespaces", lambda r: r.answer(other))
    try:
        config = [write_kubeconfig(tmp_path / f"{i}", a.url) for i, a in enumerate(apis)]
        with Sync(build_dir, server, "--kubeconfig", config[0]) as first:
            assert owner(build_dir, server) == mine
            before = services(build_dir, server)
            with Sync(build_dir, server, "--kubeconfig", config[1]).start(ready=False) as second:
                second.says("belongs to another cluster")
                assert mine in second.log_tail()
                assert first.end() == 0
                eventually(lambda: not candidates(build_dir, server), what="the first one's end")
                assert services(build_dir, server) == before
                # A second replica of the first cluster is welcome.
                with Sync(build_dir, server, "--kubeconfig", config[0]):
                    second.says("belongs to another cluster")
    finally:
        for a in apis:
            a.stop()


def test_nothing_is_written_for_a_cluster_that_is_not_known(build_dir, server, tmp_path):
    """A role that may not list Namespaces: what is missing is said. Where nobody else writes it does no harm."""
    api = ApiServer()
    api.on("namespaces", lambda r: r.answer(status(403, "Forbidden", "namespaces is forbidden"), 403))
    try:
        config = write_kubeconfig(tmp_path / "config", api.url)
        with QuollUp(build_dir, "--kubeconfig", config, data=tmp_path / "data").start(ready=False) as up:
            eventually(lambda: dig(up.dns_port, "my-service.default.svc.cluster.local"), what="the Services of the only writer")
        with Sync(build_dir, server, "--kubeconfig", config).start(ready=False) as sync:
            sync.says("not writing: access to Namespaces is forbidden: grant the verbs list and watch")
            assert "list namespaces: 403 Forbidden: namespaces is forbidden" in sync.log_tail()
            assert quoll(build_dir, "ls", "/", "--zk", server.address).stdout.split() == ["zookeeper"]
            api.on("namespaces", lambda r: r.answer(fixture("namespaces.list.json")))
            sync.says("ready: writing")
            assert owner(build_dir, server).encode() in fixture("namespaces.list.json")
    finally:
        api.stop()


def test_a_right_that_is_taken_away_is_told(build_dir, server, tmp_path):
    """As when another installation's ClusterRoleBinding has the same name. What is known is old from then on."""
    def refuse(request):
        request.answer(status(403, "Forbidden"), 403)

    api = ApiServer()
    try:
        with Sync(build_dir, server, "--kubeconfig", write_kubeconfig(tmp_path / "config", api.url)) as sync:
            api.on("services?watch", refuse)
            api.on("services", refuse)
            api.wait_requests(1, "services", watch=True)[0].cut()
            sync.says("not ready: access to Services is forbidden: grant the verbs list and watch")
            assert sync.http("/healthz")[0] == 200
            api.on("services", lambda r: r.answer(fixture("services.list.json")))
            sync.says(" ready: writing")
    finally:
        api.stop()


def test_manifests_that_were_moved_are_the_same(build_dir, server, tmp_path):
    """So are those of a replica on another machine, which has a copy. What differs is told from them until it does not."""
    files = manifests(tmp_path / "m", "web", "db")
    copy = shutil.copytree(files, tmp_path / "copy")
    (copy / "db.yaml").rename(tmp_path / "db.yaml")
    with Sync(build_dir, server, "--manifests", files) as first:
        with Sync(build_dir, server, "--manifests", copy).start(ready=False) as second:
            second.says("belongs to another cluster")
            (tmp_path / "db.yaml").rename(copy / "db.yaml")
            second.says("standing by")
            assert first.end() == 0
            second.says("writing")
            manifests(copy, "news")
            eventually(lambda: len(services(build_dir, server)) == 3, what="the new service")
            # The first one comes back before it has the new file, and the registry bears the other one's name.
            assert str(copy) in owner(build_dir, server)
            first.start()
            first.says("standing by")


def test_the_successor_of_a_killed_writer_writes_at_once(build_dir, server, tmp_path):
    files = manifests(tmp_path / "m", "web")
    with Sync(build_dir, server, "--manifests", files) as sync:
        sync.end(signal.SIGKILL)
        manifests(files, "news")
        sync.start()  # it is ready as soon as it stands by
        eventually(lambda: services(build_dir, server) == ["news.default", "web.default"], what="the new service")


def test_a_killed_up_goes_on_at_once(build_dir, tmp_path):
    """Also as another container with the same volume, where process numbers say nothing; from a directory that was moved; and with
    other manifests, since nobody else decides what its registry holds."""
    files, data = manifests(tmp_path / "m", "web"), tmp_path / "data"
    name = "news.default.svc.cluster.local"
    with QuollUp(build_dir, "--manifests", files, *LONG_SESSIONS, data=data) as up:
        up.end(signal.SIGKILL)
        manifests(files, "news")
        up.start()
        eventually(lambda: dig(up.dns_port, name) == ["10.96.0.9"], what="the new service")
        up.end(signal.SIGKILL)
        moved = tmp_path / "moved"
        shutil.move(data, moved)
        up.args[up.args.index(str(data))] = str(moved)
        up.args[up.args.index(str(files))] = str(manifests(tmp_path / "n", "mail"))
        if not machine.PID_NAMESPACES.missing():
            up.args = ["unshare", "--pid", "--fork", "--kill-child", "--mount-proc", *up.args]
        up.start()
        eventually(lambda: dig(up.dns_port, name) == [] and dig(up.dns_port, name.replace("news", "mail")) == ["10.96.0.9"],
                   what="the other manifests")


def test_49_writers_are_killed(build_dir, server, zk, tmp_path):
    """Again and again: the others go on, and no znode is ever removed."""
    def made():
        return {f"{BASE}/default/{name}": zk.exists(f"{BASE}/default/{name}").czxid for name in zk.get_children(BASE + "/default")}

    files = manifests(tmp_path / "m", "web", "db")
    with Sync(build_dir, server, "--manifests", files) as one, Sync(build_dir, server, "--manifests", files) as other:
        before = made()
        for i in range(6):
            writer = eventually(lambda: next((s for s in (one, other) if s.metric("quoll_sync_leading")), None), what="a writer")
            writer.end(signal.SIGKILL)
            manifests(files, f"new-{i}")
            writer.start()
            eventually(lambda i=i: zk.exists(f"{BASE}/default/new-{i}"), what="what the next writer does")
        assert before.items() <= made().items()
