"""A tree of registrations names its registries. Members and quoll publish follow only those that may steer a name."""
import json
import re
import shlex

import pytest
from kazoo.security import OPEN_ACL_UNSAFE, make_acl, make_digest_acl

from compat.freeze import built
from compat.frozen import LAST_RELEASE
from harness import clients
from harness.either import either_server
from harness.kube_api import PublishedCluster, write_kubeconfig
from harness.quollproc import QuollProcess, quoll
from harness.zkserver import eventually
from test_marker_restrictions import SUPER, digest
from test_member_drains import HOST, OTHER, OWNER, ROOT, Site, closed

DEFAULT, READ = f"{ROOT}/default", make_acl("world", "anyone", read=True)


@pytest.fixture(name="site")
def site_fixture(build_dir, server, tmp_path):
    with Site(build_dir, server.address, tmp_path) as site:
        yield site


def close(site, *paths, acl=None):
    for path in paths or ("/services", "/services/web"):
        site.zk.create(path, acl=acl or closed(read=True), makepath=False)


def named(site, tree="/services"):
    data = site.zk.exists(tree) and site.zk.get(tree)[0]
    return {entry["path"]: entry.get("czxid") for entry in json.loads(data)["quollRegistries"]} if data else {}


def name_by_hand(site, base, tree="/services"):
    entry = {"path": base, "czxid": site.zk.exists(base).czxid}
    site.zk.set(tree, json.dumps({"quollRegistries": [entry], "schema": 1}).encode())


def take(site, base):
    """A stranger drains the host in a registry, and closes that with a password of their own."""
    site.drain(cluster=base)
    for path in f"{base}/.drains", base:
        site.zk.set_acls(path, [make_digest_acl("owner", "guess", all=True), READ])


def publish(site):
    """Returns a function that lists the ready addresses in Kubernetes."""
    api = PublishedCluster()
    site.callback(api.stop)
    site.enter_context(QuollProcess(site.build_dir, "publish", "--zk", site.address, "--to=default",
                                    "--kubeconfig", write_kubeconfig(site.tmp_path / "config", api.url)))
    return lambda: {e["addresses"][0] for made in list(api.objects["endpointslices"].values())
                    for e in made["endpoints"] if e["conditions"]["ready"]}


def register(site, *hosts):
    """As Curator does, which withdraws nothing."""
    for host in hosts:
        site.zk.create(f"/services/web/{host}", json.dumps({"address": host, "port": 80}).encode(), makepath=True)


def test_a_closed_name_follows_the_registry_that_its_tree_names(site):
    close(site)
    site.sync(OWNER, "--registry-root=/elsewhere")
    take(site, f"{ROOT}/stranger")
    site.member(OWNER).says("does not vouch for that registry")
    eventually(site.children)
    site.drain(cluster="/elsewhere/default")
    site.zk.set_acls("/elsewhere/default/.drains", closed(read=True))
    site.drain(cluster="/elsewhere/default", reason="with the ACL of the registry")
    eventually(lambda: not site.children())


def test_each_cluster_adds_itself(site):
    site.zk.create("/services")
    for cluster in "east", "west":
        site.sync(f"--cluster={cluster}")
    eventually(lambda: named(site) == {f"{ROOT}/east": None, f"{ROOT}/west": None})
    assert site.children("/services") == []


def test_other_data_in_the_root_stays(site):
    site.zk.create("/services", b"10.0.0.9")
    sync = site.sync("--registry-root=/elsewhere")
    eventually(lambda: "cannot name the registry in /services: that znode has other data" in sync.log_tail())
    assert site.zk.get("/services")[0] == b"10.0.0.9"


def test_a_drain_leaves_a_tree_alone_that_no_sync_reads(site):
    site.sync()
    site.drain()
    site.member(path="/discovery/billing")
    site.member("--id=a").says("drained: ")
    eventually(lambda: site.children("/discovery/billing"))
    assert not site.zk.exists("/services")


def test_a_drain_outlasts_a_provisional_leader_that_reads_other_trees(site):
    site.zk.create("/services", b"10.0.0.9")
    leader = site.sync()
    site.drain()
    standby = site.sync("--registrations=curator=/other", reads=())
    leader.end()
    eventually(lambda: "leading provisionally" in standby.log_tail(), what=standby.log_tail)
    site.member().says("drained: ")
    assert not site.children()


def test_a_root_that_sync_cannot_write_is_logged(build_dir, tmp_path):
    with either_server(build_dir, "quoll", enforceQuota="true") as server, \
            Site(build_dir, server.address, tmp_path) as site:
        site.zk.create("/services")
        quota = f"/zookeeper/quota/{tmp_path.name}/services"
        admin = clients.connect(server.address)
        site.callback(clients.close, admin)
        admin.create(f"{quota}/zookeeper_limits", b"count=-1,bytes=-1=;byteHardLimit=10", makepath=True)
        admin.create(f"{quota}/zookeeper_stats", b"count=0,bytes=0")
        sync = site.sync("--registry-root=/elsewhere")
        eventually(lambda: re.search("cannot name the registry in /services: .*[Qq]uota", sync.log_tail()),
                   what=sync.log_tail)


def test_a_root_that_is_full_of_retired_registries_is_logged(site):
    retired = [{"path": f"{ROOT}/ci{n}"} for n in range(64)]
    site.zk.create("/services", json.dumps({"quollRegistries": retired, "schema": 1}).encode())
    sync = site.sync()
    eventually(lambda: "already names 64 registries" in sync.log_tail(), what=sync.log_tail)
    site.zk.set("/services", b"")
    eventually(lambda: DEFAULT in named(site))


def test_a_drain_outlasts_the_root_that_named_its_registry(site):
    sync = site.sync("--registry-root=/elsewhere")
    member = site.member()
    eventually(lambda: named(site))
    site.drain(cluster="/elsewhere/default")
    eventually(lambda: not site.children())
    sync.end()
    site.zk.delete("/services", recursive=True)
    site.drain(cluster="/elsewhere/default", reason="replaced")
    site.undo(cluster="/elsewhere/default")
    eventually(site.children)
    site.drain(cluster="/elsewhere/default")
    eventually(lambda: member.said("drained: ") == 2 and not site.children())


def test_an_open_tree_cannot_steer_a_closed_name(site):
    site.zk.create("/services")
    close(site, "/services/web")
    take(site, f"{ROOT}/stranger")
    name_by_hand(site, f"{ROOT}/stranger")
    site.member(OWNER, "--id=open").says("may write the root of their tree")
    site.zk.set_acls("/services", [make_digest_acl("owner", "guess", all=True), READ])
    site.member(OWNER, "--id=namesake").says("may write the root of their tree")
    eventually(lambda: len(site.children()) == 2)


@pytest.mark.parametrize("how", ["closed", "replaced"])
def test_a_closed_tree_does_not_trust_a_registry_that_a_stranger_has_taken(site, how):
    close(site)
    sync = site.sync(OWNER, *["--protect=false"] * (how == "closed"))
    eventually(lambda: DEFAULT in named(site) and bool(named(site)[DEFAULT]) == (how == "replaced"))
    sync.end()
    if how == "replaced":
        site.zk.delete(DEFAULT, recursive=True)
    take(site, DEFAULT)
    site.member(OWNER).says("does not vouch for that registry")
    eventually(site.children)


def test_a_registry_that_is_opened_steers_no_closed_name(site):
    close(site)
    site.drain()
    site.zk.set_acls(DEFAULT, closed(read=True))
    site.zk.set_acls(f"{DEFAULT}/.drains", OPEN_ACL_UNSAFE)
    name_by_hand(site, DEFAULT)
    site.member(OWNER).says("anybody may write that registry")
    eventually(site.children)


@pytest.mark.parametrize("case", ["read-only", "other-writers"])
def test_an_operator_names_the_registry_if_sync_may_not(site, case):
    close(site)
    others = [OWNER] if case == "other-writers" else []
    sync = site.sync("--auth=digest:sync:b", *others)
    command = eventually(lambda: re.search("cannot name the registry.*: quoll (set .*)", sync.log_tail()))[1]
    member = site.member(OWNER)
    eventually(site.children)
    operator = clients.connect(site.address)
    site.callback(clients.close, operator)
    operator.add_auth("digest", "sync:b")
    operator.ensure_path(f"{DEFAULT}/.drains", acl=[make_digest_acl("sync", "b", all=True), READ])
    operator.create(f"{DEFAULT}/.drains/{HOST}", json.dumps({"schema": 1, "drains": [{"target": HOST}]}).encode())
    member.says("cannot name the registry")
    quoll(site.build_dir, *shlex.split(command), "--zk", site.address, OWNER)
    eventually(lambda: not site.children())


@pytest.mark.parametrize("is_closed", [False, True], ids=["open", "closed"])
def test_publish_follows_the_rules_and_drains_of_a_named_cluster(site, is_closed):
    if is_closed:
        close(site)
    register(site, HOST, OTHER, "10.1.0.3")
    ready = publish(site)
    eventually(lambda: len(ready()) == 3)
    site.sync(OWNER, "--cluster=east")
    eventually(lambda: named(site).get(f"{ROOT}/east") and len(site.children(f"{ROOT}/east/zookeeper/web")) == 3)
    quoll(site.build_dir, "weight", "web.zookeeper", OTHER, "0", "--cluster=east", "--zk", site.address, OWNER,
          check=False)  # Curator's callers do not follow
    eventually(lambda: ready() == {HOST, "10.1.0.3"})
    take(site, f"{ROOT}/stranger")
    quoll(site.build_dir, "drain", "10.1.0.3", "--cluster=east", "--wait=1s", "--zk", site.address, OWNER, check=False)
    eventually(lambda: ready() == ({HOST} if is_closed else set()))


def test_publish_takes_the_rules_of_one_cluster_and_the_drains_of_all(site):
    def store(cluster, target, **more):
        record = {"schema": 1, "namespace": "zookeeper", "source": "/services/web",
                  "rules": [{"target": target, "weight": 0, **more}]}
        site.zk.create(f"{ROOT}/{cluster}/.weights/web", json.dumps(record).encode(), makepath=True)

    hosts = [f"10.1.0.{n}" for n in range(1, 6)]
    register(site, *hosts)
    store("a", hosts[0])
    store("default", hosts[1])
    site.drain(hosts[2], f"{ROOT}/a")
    site.drain(hosts[3], DEFAULT)
    ready = publish(site)
    assert eventually(ready) == {hosts[0], hosts[4]}
    site.zk.delete(f"{DEFAULT}/.weights/web")
    eventually(lambda: ready() == {hosts[1], hosts[4]})


def test_a_restriction_protects_a_name_as_an_acl_does(build_dir, tmp_path):
    with either_server(build_dir, "quoll", **{"DigestAuthenticationProvider.superDigest": digest(SUPER)}) as server, \
            Site(build_dir, server.address, tmp_path) as site:
        site.zk.ensure_path("/services/web")
        quoll(build_dir, "restrict", f"/{tmp_path.name}/services", f"digest:{digest('owner:a')}:cdrwa", "--enforce",
              "--force", "--zk", server.address, "--auth", f"digest:{SUPER}")
        site.drain()
        member = site.member(OWNER)
        member.says("anybody may write that registry")
        eventually(site.children)
        site.sync(OWNER)
        member.says("drained: ")


def test_no_drained_member_returns_while_sync_is_upgraded(site, build_dir):
    last = built(LAST_RELEASE) / "build"
    site.build_dir = last
    old = site.sync(OWNER)
    site.member(host=OTHER)
    site.expect({OTHER: "ready"})
    site.drain()
    changes = site.zk.exists("/services/web").cversion
    for site.build_dir in last, build_dir:
        site.member().says("drained: ")
    site.sync(OWNER)
    old.end()
    eventually(lambda: named(site).get(DEFAULT))
    site.member().says("drained: ")
    assert site.zk.exists("/services/web").cversion == changes
    site.undo()
    eventually(lambda: len(site.children()) == 4)
