"""The protection of the registry: everybody may read it, and only sync may write it."""
import contextlib
import json

import pytest
from kazoo.exceptions import NoAuthError, NotEmptyError
from kazoo.security import OPEN_ACL_UNSAFE, make_acl, make_digest_acl

from harness import client_sasl, clients, netlab
from harness.either import either_server
from harness.pki import Pki
from harness.quollproc import QuollProcess, quoll
from harness.quollsrv import QuollServer
from harness.skipping import skip_loudly
from harness.zkserver import eventually, free_port

READ = make_acl("world", "anyone", read=True)
SYNC = make_digest_acl("sync", "one", all=True)
STRANGER = make_digest_acl("stranger", "x", all=True)
MANIFEST = """
apiVersion: v1
kind: Service
metadata: {name: NAME, namespace: shop}
spec: {clusterIP: 10.96.0.9, ports: [{name: http, port: 80}]}
---
apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata: {name: NAME-a, namespace: shop, labels: {kubernetes.io/service-name: NAME}}
addressType: IPv4
ports: [{name: http, port: 8080}]
endpoints: [{addresses: [10.0.0.1]}]
"""
FOREIGN_SLICE = b'{"schema":1,"addressType":"IPv4","endpoints":[{"address":"10.6.6.6"}]}'


class Registry:
    """A cluster name of its own on a shared server. `zk` is an anonymous client."""

    def __init__(self, build_dir, server, zk, tmp_path):
        self.build_dir, self.address, self.zk, self.source = build_dir, server.address, zk, tmp_path / "manifests"
        self.cluster = tmp_path.name
        self.base = f"/quoll/registry/{self.cluster}"
        self.source.mkdir()
        self.add("web")

    def add(self, name):
        (self.source / f"{name}.yaml").write_text(MANIFEST.replace("NAME", name))

    def sync(self, *args, auth="digest:sync:one"):
        return QuollProcess(
            self.build_dir,
            "sync",
            "--zk",
            self.address,
            "--manifests",
            self.source,
            "--cluster",
            self.cluster,
            *args,
            env={"QUOLL_AUTH": auth} if auth else {},
        )

    def znodes(self, path=None):
        path = path or self.base
        return [path, *(p for child in self.zk.get_children(path) for p in self.znodes(f"{path}/{child}"))]

    def acls(self):
        """The distinct ACLs of all znodes, without the hashes of passwords."""
        return {
            tuple(sorted((a.id.scheme, a.id.id.split(":")[0], a.perms) for a in self.zk.get_acls(p)[0]))
            for p in self.znodes()
        }

    def wait_for_writers(self, *identities):
        wanted = {tuple(sorted([("world", "anyone", 1), *((scheme, name, 31) for scheme, name in identities)]))}
        eventually(lambda: self.acls() == wanted, what=lambda: f"{wanted}, not {self.acls()}")

    def wait_for(self, path):
        eventually(lambda: self.zk.exists(f"{self.base}/{path}"), what=path)


@pytest.fixture(scope="module", params=("quoll", "apache"), name="either")
def either_fixture(request, build_dir):
    with either_server(build_dir, request.param) as s:
        yield s


@pytest.fixture(name="anywhere")
def anywhere_fixture(build_dir, either, tmp_path):
    return Registry(build_dir, either, clients.connect(either.address), tmp_path)


@pytest.fixture(name="registry")
def registry_fixture(build_dir, server, zk, tmp_path):
    return Registry(build_dir, server, zk, tmp_path)


def test_an_anonymous_client_reads_and_cannot_write(anywhere):
    r, zk = anywhere, anywhere.zk
    with r.sync("--protect") as sync:
        assert json.loads(zk.get(f"{r.base}/shop/web")[0])["clusterIPs"] == ["10.96.0.9"]
        for path in r.znodes():
            with pytest.raises(NoAuthError):
                zk.set(path, b"{}")
            with pytest.raises(NoAuthError):
                zk.create(f"{path}/more")
            with pytest.raises(NoAuthError):
                zk.set_acls(path, OPEN_ACL_UNSAFE)
            with pytest.raises(NotEmptyError if path == r.base else NoAuthError):
                zk.delete(path)
        assert sync.metric("quoll_sync_registry_protected") == 1
        zk.create(f"/quoll/etcd/{r.cluster}", makepath=True)
        with r.sync("--protect", "--cluster", r.cluster + "-west", auth="digest:west:two"):
            assert zk.exists(f"{r.base}-west/shop/web")


def test_closing_the_parent_shuts_out_neither_sync_nor_readers(anywhere):
    r, root = anywhere, ["--registry-root", "/seized"]
    with r.sync("--protect", *root) as sync:
        assert sync.end() == 0
    r.zk.set_acls("/seized", [STRANGER])
    r.add("db")
    with r.sync("--protect", *root):
        listed = quoll(r.build_dir, "services", "-o", "plain", "--zk", r.address, "--cluster", r.cluster, *root)
        assert listed.stdout.split() == ["db.shop", "web.shop"]


def test_conversion_reports_the_rules_of_a_name_but_not_the_parent_of_all_rules(anywhere):
    r, rules = anywhere, anywhere.base + "/.weights"
    with r.sync(auth=None) as old:
        assert old.end() == 0
    r.zk.create(f"{rules}/web", b'{"schema":1,"rules":[]}', makepath=True)
    with r.sync() as sync:
        eventually(lambda: f"foreign znode in the registry: {rules}/web " in sync.log_tail(100), what=sync.log_tail)
        assert f"foreign znode in the registry: {rules} " not in sync.log_tail(100)


def test_conversion_repairs_or_reports_what_was_planted(anywhere):
    r, zk, shop = anywhere, anywhere.zk, anywhere.base + "/shop"
    r.add("db")
    with r.sync(auth=None) as old:
        assert old.metric("quoll_sync_registry_protected") == 0
        assert old.end() == 0
    zk.create(f"{r.base}/.leader/a-0000000000", ephemeral=True, acl=[SYNC, READ])
    zk.create(f"{r.base}/.leader/b-0000000000/child", makepath=True)
    zk.create(f"{shop}/web/extra", FOREIGN_SLICE)
    zk.create(f"{shop}/web/lookalike", FOREIGN_SLICE, acl=[SYNC, READ])
    zk.create(f"{shop}/web/locked", FOREIGN_SLICE, acl=[STRANGER, READ])
    zk.set_acls(f"{shop}/web/web-a", [STRANGER])
    zk.set(f"{shop}/db", b'{"schema":1,"managedBy":"stranger","clusterIPs":["10.6.6.6"]}')
    zk.create(f"{shop}/fleeting", b'{"schema":1}', ephemeral=True)
    zk.create(f"{shop}/legacy", b'{"schema":1}')
    zk.create(f"{shop}/stuck/child", makepath=True)
    zk.set_acls(f"{shop}/stuck", [STRANGER, READ])

    with r.sync("--protect") as sync:
        eventually(lambda: zk.get_children(f"{shop}/web") == ["web-a"], what=sync.log_tail)
        assert b"10.0.0.1" in zk.get(f"{shop}/web/web-a")[0]
        assert json.loads(zk.get(f"{shop}/db")[0])["clusterIPs"] == ["10.96.0.9"]
        assert sorted(zk.get_children(shop)) == ["db", "legacy", "stuck", "web"]
        log = sync.log_tail(100)
        assert f"foreign znode in the registry: {shop}/legacy" in log
        assert f"cannot protect znode: {shop}/stuck" in log
        assert f"foreign znode in the election: {r.base}/.leader/b-0000000000" in log
        assert f"{shop}/web/extra was not written by sync; its data was {FOREIGN_SLICE.decode()}" in log
        assert sync.metric("quoll_sync_registry_protected") == 0
        for path in "legacy", "stuck/child":
            with pytest.raises(NoAuthError):
                zk.set(f"{shop}/{path}", b"")


def test_an_ephemeral_namespace_with_the_protected_acl_is_replaced(registry):
    r = registry
    r.zk.create(f"{r.base}/shop", ephemeral=True, makepath=True)
    r.zk.set_acls(f"{r.base}/shop", [SYNC, READ])
    with r.sync("--protect"):
        r.wait_for("shop/web/web-a")


def test_a_hidden_format_holds_up_neither_the_registry_nor_other_formats(registry):
    r, flags = registry, ["--protect", "--format", "curator=/hidden", "--format", "nerve=/visible"]
    with r.sync(*flags) as sync:
        assert sync.end() == 0
    r.zk.set_acls("/hidden", [make_acl("world", "anyone", admin=True)])
    r.add("db")
    with r.sync(*flags).start(ready=False) as sync:
        r.wait_for("shop/db/db-a")
        eventually(lambda: r.zk.exists("/visible/db.shop"), what="the other format")
        assert sync.log_tail().count("format not written: the ACL of /hidden denies reading") == 1
        assert sync.http("/readyz")[0] == 503
        r.zk.set_acls("/hidden", OPEN_ACL_UNSAFE)
        assert r.zk.get_children("/hidden") == ["web.shop"]
        r.zk.set("/hidden", b"")  # an event, so that sync does not wait a minute to read it again
        eventually(sync.ready, what=sync.log_tail)
        r.zk.create("/hidden/db.shop/self", ephemeral=True)


def test_an_unprotected_leader_is_replaced_and_nothing_disappears(registry):
    r = registry
    with r.sync(auth=None) as old:
        created = r.zk.exists(f"{r.base}/shop/web/web-a").czxid
        with r.sync("--protect") as new:
            assert new.metric("quoll_sync_leading") == 1
            eventually(lambda: old.metric("quoll_sync_leading") == 0, what="the end of the old leadership")
            r.add("db")
            r.wait_for("shop/db/db-a")
            r.wait_for_writers(("digest", "sync"))
            assert r.zk.exists(f"{r.base}/shop/web/web-a").czxid == created
            eventually(lambda: "set --auth or QUOLL_AUTH" in old.log_tail(), what=old.log_tail)
            assert "world-writable" not in old.log_tail()
            epoch = new.metric("quoll_sync_epoch")
            with r.sync("--protect") as standby:
                assert "standing by" in standby.http("/readyz")[1]
                assert (new.metric("quoll_sync_leading"), new.metric("quoll_sync_epoch")) == (1, epoch)


def test_an_interrupted_conversion_is_finished_by_the_next_start(registry):
    r = registry
    with r.sync(auth=None) as old:
        assert old.end() == 0
    r.zk.create(f"{r.base}/.leader/a-0000000000", ephemeral=True, acl=[SYNC, READ])
    r.zk.set_acls(f"{r.base}/.leader", [SYNC, READ, make_acl("ip", "127.0.0.1", read=True)])
    r.zk.set_acls(r.base, [SYNC, READ])
    with r.sync("--protect") as sync:
        assert sync.metric("quoll_sync_leading") == 1
        r.wait_for_writers(("digest", "sync"))


def test_the_password_is_rotated_and_the_protection_undone(registry):
    r, running = registry, None
    with contextlib.ExitStack() as stack:
        for auth, users in (
            ("digest:sync:one", ["sync"]),
            ("digest:sync:one,digest:next:two", ["sync", "next"]),
            ("digest:next:two", ["next"]),
        ):
            started = stack.enter_context(r.sync("--protect", auth=auth))
            if running:
                assert running.end() == 0
            running = started
            r.wait_for_writers(*(("digest", user) for user in users))
        with r.sync("--protect").start(ready=False) as outdated:
            eventually(lambda: "cannot be protected" in outdated.http("/readyz")[1], what=outdated.log_tail)
            assert f"cannot protect the registry: the ACL of {r.base} " in outdated.log_tail()
        assert running.end() == 0
    quoll(r.build_dir, "acl", "set", "-R", r.base, "world:anyone:cdrwa", "--zk", r.address, "--auth", "digest:next:two")
    r.add("db")
    with r.sync(auth=None):
        r.wait_for("shop/db")


def test_the_registry_of_another_cluster_is_left_open(registry, tmp_path):
    r = registry
    with r.sync(auth=None):
        r.source = tmp_path / "other"
        r.source.mkdir()
        r.add("mail")
        with r.sync("--protect").start(ready=False) as other:
            eventually(lambda: "belongs to another cluster" in other.http("/readyz")[1], what=other.log_tail)
            assert r.acls() == {(("world", "anyone", 31),)}


def test_programs_register_themselves_unless_the_tree_is_closed(registry):
    r, zk = registry, registry.zk
    formats = ["--format", "curator=/open", "--format", "nerve=/closed"]
    with r.sync(*formats, auth=None) as old:
        assert old.end() == 0
    zk.set_acls("/closed", [SYNC, READ])
    r.add("db")
    with r.sync("--protect", *formats):
        for name in "web.shop", "db.shop":
            (instance,) = zk.get_children(f"/open/{name}")
            zk.delete(zk.create(f"/open/{name}/self", ephemeral=True))
            with pytest.raises(NoAuthError):
                zk.set(f"/open/{name}/{instance}", b"{}")
            with pytest.raises(NoAuthError):
                zk.create(f"/closed/{name}/self")
        zk.create("/open/application/self", makepath=True)


def test_dubbo_providers_are_protected_and_consumers_still_register(registry):
    r, zk, flags = registry, registry.zk, ["--format", "dubbo=/rpc"]
    (r.source / "web.yaml").write_text(
        MANIFEST.replace("{name: NAME,", "{annotations: {quoll.dev/dubbo: org.Web}, name: NAME,").replace("NAME", "web")
    )
    with r.sync(*flags, auth=None) as old:
        assert old.end() == 0
    leaves = [path for path in r.znodes("/rpc") if not zk.get_children(path) and "/mapping/" not in path]
    assert len(leaves) == 3  # a URL, an instance and its metadata
    with r.sync("--protect", *flags):
        for path in leaves:
            with pytest.raises(NoAuthError):
                zk.set(path, b"")
        zk.create("/rpc/org.Web/consumers/self", ephemeral=True, makepath=True)
        zk.create("/rpc/org.Web/providers/self", ephemeral=True)
        zk.set("/rpc/mapping/org.Web", zk.get("/rpc/mapping/org.Web")[0] + b",self")


DRAIN = b'{"schema":1,"drains":[{"target":"app7","by":"me@x","reason":"","time":1}]}'
OPS = make_digest_acl("ops", "two", create=True, delete=True, read=True, write=True)
OPS_WRITES = f"--drain-writer=digest:{OPS.id.id}"


def test_a_drain_writer_writes_only_drains_until_the_flag_is_removed(anywhere):
    r, ops, drains = anywhere, anywhere.zk, anywhere.base + "/.drains"
    ops.add_auth("digest", "ops:two")
    with r.sync("--protect") as sync:
        assert not ops.exists(drains) and sync.end() == 0
    with r.sync("--protect", OPS_WRITES) as sync:
        for path in set(r.znodes()) - {drains}:
            with pytest.raises(NoAuthError):
                ops.create(f"{path}/more")
        with pytest.raises(NoAuthError):
            ops.set_acls(drains, OPEN_ACL_UNSAFE)
        ops.set(drains, b"")
        ops.create(f"{drains}/app7", DRAIN, acl=[READ])
        assert sync.end() == 0
    with r.sync("--protect") as sync:
        assert ops.get_children(drains) == ["app7"] and ops.get(f"{drains}/app7")[0] == DRAIN
        for write in lambda: ops.create(f"{drains}/app9"), lambda: ops.set(f"{drains}/app7", b""):
            with pytest.raises(NoAuthError):
                write()
        assert drains not in sync.log_tail(100) and sync.metric("quoll_sync_registry_protected") == 1


def test_a_drain_writer_neither_holds_up_sync_nor_adds_an_endpoint(anywhere):
    r, ops, drains = anywhere, anywhere.zk, anywhere.base + "/.drains"
    ops.add_auth("digest", "ops:two")
    with r.sync("--protect", OPS_WRITES) as sync:
        for name, acl in ("web", [OPS, READ]), ("hidden", [OPS]):
            ops.create(f"{drains}/{name}", b'{"schema":1}', acl=acl)
            ops.create(f"{drains}/{name}/a", FOREIGN_SLICE, acl=acl)
        assert sync.end() == 0
    r.add("db")
    with r.sync("--protect", OPS_WRITES) as sync:
        listed = quoll(r.build_dir, "services", "-o", "plain", "--zk", r.address, "--cluster", r.cluster)
        assert listed.stdout.split() == ["db.shop", "web.shop"]
        assert f"cannot protect drain: {drains}/web stays" in sync.log_tail(100)


def test_conversion_keeps_and_reports_drains(registry):
    r, drains = registry, registry.base + "/.drains"
    r.zk.create(f"{drains}/app7", DRAIN, makepath=True)
    r.zk.create(f"{drains}/app8", DRAIN, acl=[STRANGER, READ])
    with r.sync("--protect") as sync:
        eventually(lambda: "registry partly protected" in sync.log_tail(100))
        assert r.zk.get_acls(f"{drains}/app7")[0] == r.zk.get_acls(r.base)[0]
        for host, said in ("app7", "foreign znode in the registry"), ("app8", "cannot protect drain"):
            assert r.zk.get(f"{drains}/{host}")[0] == DRAIN and f"{said}: {drains}/{host}" in sync.log_tail(100)


@pytest.mark.parametrize("flags, said", [([OPS_WRITES, "--protect=false"], "needs a protected registry"),
                                         (["--protect", "--drain-writer=digest:ops:secret"], "openssl sha1")])
def test_a_drain_writer_needs_protection_and_a_hash(registry, flags, said):
    done = quoll(registry.build_dir, "sync", "--zk", registry.address, "--manifests", registry.source,
                 "--auth=digest:sync:one", *flags, check=False)
    assert done.returncode == 2 and said in done.stderr and "secret" not in done.stderr


def test_protection_needs_an_identity(registry):
    r = registry
    done = quoll(
        r.build_dir,
        "sync",
        "--protect",
        "--zk",
        r.address,
        "--manifests",
        r.source,
        "--http-listen",
        "off",
        check=False,
    )
    assert done.returncode == 2 and "--protect needs an identity" in done.stderr
    with r.sync("--protect", auth="ip:127.0.0.1").start(ready=False) as sync:
        eventually(lambda: "the server knows no identity of this client" in sync.log_tail(), what=sync.log_tail)
        assert sync.http("/readyz")[0] == 503 and not r.zk.exists(f"{r.base}/shop")


def test_protection_names_a_missing_sasl_provider(build_dir, tmp_path):
    jaas = tmp_path / "jaas.conf"
    jaas.write_text(f'Server {{ {client_sasl.MODULE} required user_sync="secret"; }};')
    with either_server(build_dir, "quoll", **{"java.security.auth.login.config": jaas}) as server:
        r = Registry(build_dir, server, clients.connect(server.address), tmp_path)
        with r.sync("--protect", auth="sasl:sync:secret").start(ready=False) as sync:
            eventually(lambda: "set authProvider.sasl=" in sync.log_tail(), what=sync.log_tail)
            assert "use --auth" not in sync.log_tail()


def test_a_password_takes_precedence_over_a_certificate(build_dir, tmp_path):
    pki, port = Pki(tmp_path, "ca"), free_port()
    jaas = tmp_path / "jaas.conf"
    jaas.write_text(f'Server {{ {client_sasl.MODULE} required user_sync="secret"; }};')
    props = {
        **client_sasl.PROVIDER,
        "java.security.auth.login.config": jaas,
        "secureClientPort": port,
        "secureClientPortAddress": "127.0.0.1",
        "ssl.keyStore.location": pki.key("server")[0],
        "ssl.trustStore.location": pki.ca,
    }
    pki.key("client")
    tls = ["--protect", "--tls-ca", pki.ca, "--tls-cert", tmp_path / "client.crt"]
    with either_server(build_dir, "quoll", **props) as server:
        r = Registry(build_dir, server, clients.connect(server.address), tmp_path)
        r.address = f"127.0.0.1:{port}"
        certificate, password = ("x509", "CN=client"), ("sasl", "sync")
        for auth, writers in (
            (None, [certificate]),
            ("sasl:sync:secret,x509:", [certificate, password]),
            ("sasl:sync:secret", [password]),
        ):
            with r.sync(*tls, auth=auth) as sync:
                r.wait_for_writers(*writers)
                assert sync.end() == 0
        with r.sync(*tls, auth="sasl:sync:wrong").start(ready=False) as refused:
            eventually(lambda: refused.http("/healthz")[0] == 503, what="a liveness probe that asks for a restart")


def whole_log(sync):
    """Another thread writes the log, so a line may follow readiness. An orderly exit waits for that thread."""
    with sync:
        sync.end()
        return sync.log_tail()


def test_an_open_registry_is_reported_unless_it_is_on_loopback(build_dir, tmp_path):
    if reason := netlab.missing():
        skip_loudly(reason)
    with contextlib.closing(netlab.Lab()) as lab, lab.node.inside(), QuollServer(
        build_dir, args=["--client-listen", "10.66.1.1:2181"]
    ) as server:
        r = Registry(build_dir, server, None, tmp_path)
        assert "world-writable" not in whole_log(r.sync(auth=None))
        r.address = "10.66.1.1:2181"
        warning = f"registry is world-writable: any ZooKeeper client can change {r.base} "
        assert whole_log(r.sync(auth=None)).count(warning) == 1
        assert "world-writable" not in whole_log(r.sync())


def test_an_identity_protects_the_registry_and_deletes_nothing(anywhere):
    r, zk = anywhere, anywhere.zk
    with r.sync("--protect=false"):
        r.wait_for("shop/web/web-a")
    assert r.acls() == {(("world", "anyone", 31),)}
    added = [zk.create(f"{r.base}/shop/web/{name}", FOREIGN_SLICE, ephemeral=name == "b") for name in "ab"]
    for name in "api", "db":  # the second run finds the registry protected
        r.add(name)
        with r.sync() as sync:
            r.wait_for(f"shop/{name}/{name}-a")
            r.wait_for_writers(("digest", "sync"))
            eventually(lambda: "registry protected" in sync.log_tail(100))  # noqa: B023
    assert all(zk.exists(path) for path in added)


@pytest.mark.parametrize("acl", [[SYNC], [SYNC, STRANGER, READ], [SYNC, make_acl("world", "anyone", create=True)]],
                         ids=["private", "two-writers", "write-only"])
def test_a_registry_keeps_an_acl_of_its_own(registry, acl):
    r = registry
    r.zk.ensure_path("/quoll/registry")
    r.zk.create(r.base, acl=acl)
    r.zk = clients.connect(r.address)
    r.zk.add_auth("digest", "sync:one")
    with r.sync():
        r.wait_for("shop/web/web-a")
    with r.sync(OPS_WRITES).start(ready=False) as sync:
        eventually(lambda: "has an ACL of its own" in sync.log_tail())
    assert all(r.zk.get_acls(path)[0] == acl for path in r.znodes())


def test_the_default_protection_opens_and_removes_no_znode(registry):
    r = registry
    r.zk.ensure_path(r.base)
    r.zk.create(f"{r.base}/private", acl=[SYNC])
    r.zk.create(f"{r.base}/theirs", acl=[STRANGER, READ])
    with r.sync() as sync:
        eventually(lambda: "registry partly protected" in sync.log_tail())
        assert f"{r.base}/theirs has an ACL of its own" in sync.log_tail() and "/private" not in sync.log_tail()
    with pytest.raises(NoAuthError):
        r.zk.get(f"{r.base}/private")
    assert r.zk.exists(f"{r.base}/theirs").aversion == 0


def test_an_identity_that_the_server_does_not_know_leaves_the_registry_open(registry):
    with registry.sync(auth="ip:127.0.0.1") as sync:
        registry.wait_for("shop/web/web-a")
        eventually(lambda: "the server knows no identity of this client" in sync.log_tail())


def test_drain_writers_need_no_other_flag(registry):
    r = registry
    for flags, count in ([OPS_WRITES], 3), ([], 2):
        with r.sync(*flags) as sync:
            eventually(lambda: "registry protected" in sync.log_tail())  # noqa: B023
            assert len(r.zk.get_acls(f"{r.base}/.drains")[0]) == count


def test_a_sync_without_a_cluster_does_not_close_the_registry_of_one(registry):
    r = registry
    with r.sync(auth=None) as owner:
        r.wait_for("shop/web/web-a")
        owner.end()
    r.zk.create("/guests/api/a", b'{"address":"10.0.0.7","port":80}', makepath=True)
    with QuollProcess(r.build_dir, "sync", "--zk", r.address, "--cluster", r.cluster, "--auth=digest:sync:one",
                      "--registrations=curator=/guests"):
        r.wait_for("zookeeper/api")
    assert r.acls() == {(("world", "anyone", 31),)}
