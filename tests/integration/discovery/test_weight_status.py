"""The exit statuses of quoll weight and quoll drain --undo, and the report of sync that they rest on."""
import json
import signal
import time
from concurrent.futures import ThreadPoolExecutor

import pytest
from kazoo.security import OPEN_ACL_UNSAFE, make_acl, make_digest_acl

from compat.freeze import built
from harness.either import server_of_each_kind
from harness.quollproc import quoll
from harness.zkserver import eventually
from test_drain import CURATOR, DRAINS, ROOT, A, B, C, Site

server = server_of_each_kind()
STATUS = f"{ROOT}/default/.status"
RELEASE_0_9_0 = "635238c9"
READ_ONLY = [make_acl("world", "anyone", read=True, admin=True)]
CACHE_WAIT_S = 6


@pytest.fixture(name="site")
def site_fixture(build_dir, server, tmp_path):
    with Site(build_dir, server.address, tmp_path) as site:
        yield site


def rules(site, cluster="default"):
    path = f"{ROOT}/{cluster}/.weights/web"
    stored = json.loads(site.zk.get(path)[0])["rules"] if site.zk.exists(path) else []
    return {rule["target"]: rule["weight"] for rule in stored}


def suspend(site, process):
    site.callback(process.send_signal, signal.SIGCONT)
    process.send_signal(signal.SIGSTOP)


# ---- quoll weight ----

@pytest.mark.parametrize("target", ["10.1.0.11", f"{A}:81", "version=11"])
def test_a_rule_that_matches_nothing_is_stored_only_by_force(site, target):
    site.sync()
    assert "--force" in site.weight(target, "0", status=4).stderr and rules(site) == {}
    site.weight(target, "--reset", status=4)
    assert "applies to later ones" in site.weight(target, "0", "--force").stderr
    site.weight(target, "5")
    assert rules(site) == {target: 5}
    site.weight(target, "--reset")
    assert rules(site) == {}


def test_an_overruled_rule_fails_until_the_lower_one_is_gone(site):
    site.sync()
    site.weight(A, "5")
    done = site.weight(f"{A}:80", "50", "-o", "json", status=1)
    assert "rule overruled" in done.stderr and json.loads(done.stdout)["effect"] == "incomplete"
    site.weight(A, "--reset")
    assert site.weight(f"{A}:80", "50").stderr == ""


@pytest.mark.parametrize("state, cause", [("stopped", "no sync runs"), ("hung", "not applied yet")])
def test_without_a_working_sync_each_change_fails_and_weight_0_is_not_stored(site, state, cause):
    sync = site.sync()
    site.weight(B, "5")
    if state == "stopped":
        sync.end()
    else:
        suspend(site, sync.process)
    assert "no sync answers" in site.weight(A, "0", "--wait=0", status=1).stderr and rules(site) == {B: 5}
    assert cause in site.weight(A, "7", "--wait=0", status=1).stderr
    assert cause in site.weight(B, "--reset", "--wait=0", status=1).stderr and rules(site) == {A: 7}


def test_a_change_succeeds_if_sync_resumes_during_the_wait(site):
    sync = site.sync()
    suspend(site, sync.process)
    with ThreadPoolExecutor(1) as pool:
        change = pool.submit(site.weight, A, "7")
        eventually(lambda: rules(site))
        assert not change.done()
        sync.process.send_signal(signal.SIGCONT)
        change.result()
    assert site.endpoints()[f"{A}:80"]["registration"]["weight"] == 7


def test_a_rule_is_set_in_all_clusters_that_list_the_name_or_in_the_named_ones(site):
    for cluster in "default", "east", "west":
        site.sync(cluster=cluster)
    site.sync(cluster="plain", registrations=())
    site.weight(A, "0")
    assert site.ready() == site.ready(cluster="east") == site.ready(cluster="west") == {B}
    assert rules(site, "plain") == {}
    site.weight(A, "--reset", "--cluster=east,missing,west")
    assert site.ready() == {B} and site.ready(cluster="east") == site.ready(cluster="west") == {A, B}
    site.weight(A, "--reset")
    assert site.ready() == {A, B}
    site.weight(A, "0", "--cluster=missing", status=4)


def test_a_second_cluster_without_sync_fails_the_rule_unless_it_is_left_out(site):
    site.sync()
    site.sync(cluster="west").end()
    assert "no sync runs: the cluster west" in site.weight(A, "0", "--wait=0", status=1).stderr
    site.weight(A, "0", "--cluster=default")


def test_the_last_instance_of_a_second_cluster_keeps_the_rule_from_both(site):
    site.sync()
    site.sync(cluster="west")
    site.weight(B, "0", "--cluster=west")
    assert "last ready instance" in site.weight(A, "0", status=1).stderr
    assert rules(site) == {} and rules(site, "west") == {B: 0}


@pytest.mark.parametrize("closed", [".drains", ".weights", ".weights/web"])
def test_a_cluster_that_denies_the_rule_keeps_it_from_all(site, closed):
    site.sync()
    site.sync(cluster="west")
    site.weight(B, "5")
    if closed == ".weights":
        site.weight(B, "--reset")
    before = rules(site)
    site.zk.set_acls(f"{ROOT}/west/{closed}", READ_ONLY)
    assert "permission denied" in site.weight(A, "0", status=1).stderr
    assert rules(site) == rules(site, "west") == before
    site.weight(A, "0", "--cluster=default")


def test_a_share_that_only_curator_ignores_has_its_own_status(site):
    site.register(C, **CURATOR)
    site.sync()
    assert "equal share" in site.weight(C, "5", status=6).stderr
    site.weight(C, "100")


# ---- members ----

def test_a_member_withdraws_only_for_a_rule_in_all_clusters(site):
    member = site.member(C)
    site.sync()
    site.sync(cluster="west")
    assert "in all clusters at once" in site.weight(C, "0", "--cluster=west", status=6).stderr
    assert site.zk.exists(member.znode) and C in site.ready() and C not in site.ready(cluster="west")
    for clusters in [], ["--cluster=west,default"]:
        site.weight(C, "0", *clusters)
        assert not site.zk.exists(member.znode)
        site.weight(C, "--reset")


@pytest.mark.parametrize("change", ["--reset", "100"])
def test_giving_a_member_calls_again_waits_for_its_return(site, change):
    member = site.member(C)
    site.sync()
    site.weight(C, "0")
    suspend(site, member)
    for _ in range(2):
        assert "not back yet" in site.weight(C, change, "--wait=0", status=1).stderr
    member.send_signal(signal.SIGCONT)
    site.weight(C, change)
    assert site.zk.exists(member.znode) and C in site.ready()


# ---- quoll drain --undo ----

def drain_and_stop_member(site):
    member = site.member(C)
    sync = site.sync()
    site.drain(C)
    member.terminate()
    eventually(lambda: f"{C}:80" not in site.states())
    return sync


def test_an_undo_waits_for_a_program_that_is_restarting(site):
    drain_and_stop_member(site)
    with ThreadPoolExecutor(1) as pool:
        undo = pool.submit(site.drain, C, "--undo")
        eventually(lambda: site.zk.get_children(DRAINS) == [])
        site.weight(A, "100")  # sync has reported the undo by now
        assert not undo.done()
        site.member(C)
        undo.result()
    assert C in site.ready()


@pytest.mark.parametrize("flags, status", [([], 1), (["--force"], 0)], ids=["plain", "force"])
def test_an_undo_fails_for_a_program_that_has_crashed(site, flags, status):
    drain_and_stop_member(site)
    assert ("not back yet" in site.drain(C, "--undo", "--wait=0", *flags, status=status).stderr) == bool(status)
    assert site.listed() == []


def test_an_undo_without_sync_fails_for_a_program_that_has_crashed(site):
    drain_and_stop_member(site).end()
    assert "no sync runs" in site.drain(C, "--undo", "--wait=0", status=1).stderr


@pytest.mark.parametrize("flags, status", [([], 1), (["--force"], 0)], ids=["plain", "force"])
def test_an_undo_fails_for_a_program_that_fails_its_check(site, flags, status):
    drain_and_stop_member(site)
    site.member(C, "--check=false", joins=False)
    eventually(lambda: "failingSince" in site.endpoints().get(f"{C}:80", {}).get("registration", {}))
    done = site.drain(C, "--undo", "--wait=0", *flags, status=status)
    assert ("fails its health check" in done.stderr) == bool(status)


def test_an_undo_accepts_a_program_that_returns_with_weight_0(site):
    drain_and_stop_member(site)
    site.member(C, "--weight=0", joins=False)
    site.drain(C, "--undo")
    assert site.states()[f"{C}:80"] is False


@pytest.mark.parametrize("weight, ready", [("50", {A, B}), ("0", {B})], ids=["50", "0"])
def test_an_undo_succeeds_beside_a_weight_rule_with_the_same_target(site, weight, ready):
    site.sync()
    site.weight(A, weight)
    site.drain(A)
    assert ("still drained" in site.drain(A, "--undo", "--wait=5s").stderr) == (weight == "0")
    assert site.ready() == ready


def test_a_repeated_drain_still_expects_the_programs_of_the_first(site):
    drain_and_stop_member(site)
    site.drain(C, "--reason=other")
    assert "had 1 ready" in site.drain(C, "--undo", "--wait=0", status=1).stderr


# ---- caches ----

def test_a_change_waits_for_the_caches_of_readers_and_an_undo_does_not(site):
    def seconds(*args):
        start = time.monotonic()
        quoll(site.build_dir, *args, "--zk", site.address)
        return time.monotonic() - start

    site.sync()
    with ThreadPoolExecutor(2) as pool:
        changes = [pool.submit(seconds, "drain", A), pool.submit(seconds, "weight", "web.zookeeper", B, "5")]
        assert min(change.result() for change in changes) >= CACHE_WAIT_S
    seconds("drain", A, "--undo", "--cache-wait=1h")


def test_a_rule_that_is_overruled_while_the_caches_expire_fails(site):
    site.sync()
    with ThreadPoolExecutor(1) as pool:
        change = pool.submit(site.weight, A, "50", "--cache-wait=5s", status=1)
        eventually(lambda: site.endpoints()[f"{A}:80"]["registration"].get("weight") == 50)
        time.sleep(1)  # the command has seen the effect
        site.weight(f"{A}:80", "5")
        assert "rule overruled" in change.result().stderr


# ---- the previous release ----

def test_a_sync_of_0_9_0_fails_a_drain_before_anything_is_changed(site):
    site.sync(build_dir=built(RELEASE_0_9_0) / "build")
    for done in site.drain(A, "--wait=0", status=1), site.weight(A, "0", "--wait=0", status=1):
        assert "sync of this version" in done.stderr
    assert site.listed() == [] and site.ready() == {A, B}


def test_the_drain_of_0_9_0_fails_before_anything_is_changed(site):
    site.sync()
    done = quoll(built(RELEASE_0_9_0) / "build", "drain", A, "--wait=1s", "--zk", site.address, check=False)
    assert done.returncode == 1 and site.listed() == [] and site.ready() == {A, B}


# ---- the report ----

def forged(applied=2 ** 62, **more):
    return json.dumps({"schema": 1, "applied": applied, "namespace": "zookeeper", "pending": [], **more}).encode()


@pytest.mark.parametrize("data", [forged(), forged(1), forged(schema=2), b"{"],
                         ids=["future", "stale", "later-release", "malformed"])
def test_a_wrong_status_confirms_nothing_and_is_replaced(site, data):
    sync = site.sync()
    site.weight(A, "5")
    suspend(site, sync.process)
    site.zk.set(STATUS, data)
    assert "no sync answers" in site.drain(A, "--wait=0", status=1).stderr
    assert "not applied yet" in site.weight(A, "7", "--wait=0", status=1).stderr
    sync.process.send_signal(signal.SIGCONT)
    site.weight(A, "7")
    correct = site.zk.get(STATUS)[0]
    site.zk.set(STATUS, data)
    eventually(lambda: site.zk.get(STATUS)[0] == correct)


def test_a_status_that_is_forged_after_the_edit_does_not_hide_a_ready_instance(site):
    sync = site.sync()
    site.weight(B, "5")
    suspend(site, sync.process)
    with ThreadPoolExecutor(1) as pool:
        drain = pool.submit(site.drain, A, "--force", "--wait=0", status=1)
        eventually(lambda: site.zk.exists(f"{DRAINS}/{A}"))
        site.zk.set(STATUS, forged())
        assert "not applied yet" in drain.result().stderr


def test_a_hidden_status_fails_the_change(site):
    site.sync()
    site.weight(B, "5")
    site.zk.set_acls(STATUS, [make_digest_acl("owner", "a", all=True)])
    for done in site.drain(A, "--wait=0", status=1), site.weight(A, "7", "--wait=0", status=1):
        assert ".status" in done.stderr


def test_sync_restores_findings_that_were_changed_or_deleted(site):
    site.register(C, **CURATOR)
    site.sync()
    site.drain(C, status=6)
    path = f"{STATUS}/web"
    correct = site.zk.get(path)[0]
    site.zk.set(path, b'{"schema":1,"findings":[]}')
    eventually(lambda: site.zk.get(path)[0] == correct)
    site.zk.delete(path)
    site.drain(C, status=6)
    assert site.zk.get(path)[0] == correct


def test_findings_that_sync_cannot_write_fail_the_change(site):
    site.sync()
    site.weight(A, "5")
    site.zk.set_acls(STATUS, [make_acl("world", "anyone", read=True, write=True)])
    assert "not applied yet" in site.weight(f"{A}:80", "50", "--wait=0", status=1).stderr


def test_a_name_that_sync_cannot_write_fails_its_change_and_delays_no_other(site):
    site.register(B, 81, "api")
    site.sync()
    site.expect({f"{B}:81"}, "api")
    service = f"{ROOT}/default/zookeeper/api"
    closed = [service, *(f"{service}/{child}" for child in site.zk.get_children(service))]
    for path in closed:
        site.zk.set_acls(path, READ_ONLY)
    assert "not applied yet" in site.weight(B, "5", "--wait=0", name="api", status=1).stderr
    site.weight(A, "5")
    site.drain(A)
    for path in closed:
        site.zk.set_acls(path, OPEN_ACL_UNSAFE)
    site.weight(B, "6", name="api")


def test_findings_are_deleted_with_their_cause_also_by_a_new_leader(site):
    site.register(C, **CURATOR)
    sync = site.sync()
    site.drain(C, status=6)
    site.zk.create(f"{STATUS}/stray", b"{")
    site.zk.delete(f"/services/web/{C}-80")
    eventually(lambda: site.zk.get_children(STATUS) == [])
    site.register(C, **CURATOR)
    eventually(lambda: site.zk.get_children(STATUS) == ["web"])
    sync.end()
    site.zk.delete(f"/services/web/{C}-80")
    site.zk.create(f"{STATUS}/stray", b"{")
    site.sync()
    eventually(lambda: site.zk.get_children(STATUS) == [])


def test_sync_writes_no_status_before_the_first_change_or_while_it_is_idle(site):
    site.register(C, **CURATOR)
    site.sync()
    site.expect({A, B, C})
    assert not site.zk.exists(STATUS)
    site.drain(C, status=6)
    before = site.zk.exists(STATUS), site.zk.exists(f"{STATUS}/web")
    site.register(A, 81, "api")
    site.expect({f"{A}:81"}, "api")
    time.sleep(1.5)  # longer than the writer's slowest timer
    assert (site.zk.exists(STATUS), site.zk.exists(f"{STATUS}/web")) == before
