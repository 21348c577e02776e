"""A program that registers itself withdraws at weight 0, because Curator's callers know no weights."""
import json
import re
import socket
import sys

import pytest

from harness.quollproc import QuollUp, quoll
from harness.transcript import installed
from harness.zkserver import eventually
from test_member_drains import HOST, MARKERS, OTHER, OWNER, ROOT, Program, Site, closed


@pytest.fixture(name="up", scope="module")
def up_fixture(build_dir):
    with QuollUp(build_dir, "--set", "4lw.commands.whitelist=cons") as up:
        yield up


@pytest.fixture(name="site")
def site_fixture(build_dir, up, tmp_path):
    with Site(build_dir, up.zk, tmp_path) as site:
        yield site


def store(site, *rules, cluster="default", name="web"):
    """Each rule is a target, a weight and optionally further members. Without any, the record is deleted."""
    path, multi = f"{ROOT}/{cluster}/.weights/{name}", site.zk.transaction()
    listed = [{"target": target, "weight": weight, "unit": 1, "withdraws": weight == 0, **dict(*more)}
              for target, weight, *more in rules]
    site.zk.ensure_path(f"{ROOT}/{cluster}/.weights")
    if site.zk.exists(path):
        multi.delete(path)
    if rules:
        record = {"schema": 1, "namespace": "zookeeper", "source": f"/services/{name}", "rules": listed}
        multi.create(path, json.dumps(record).encode())
    assert not any(isinstance(result, Exception) for result in multi.commit())


def registered(site, *ids):
    eventually(lambda: sorted(site.children()) == list(ids), what=lambda: f"{ids}, not {site.children()}")


@pytest.mark.parametrize("rule", [(HOST, 0), (f"{HOST}:80", 0), ("version=2", 0), ("team=shop", 0),
                                  ("app7", 0, {"hosts": [["app7", 0], [HOST, 0]]})], ids=lambda rule: rule[0])
def test_a_member_withdraws_while_a_rule_gives_it_weight_0(site, rule):
    member = site.member("--id=a", "--label=version=2", "--label=team=shop")
    site.member("--id=b", "--label=version=1", host=OTHER)
    registered(site, "a", "b")
    store(site, (HOST, 50), rule, (f"{OTHER}:81", 0), ("web.shop", 0, {"joins": True}))
    registered(site, "b")
    assert [marker["address"] for marker in site.markers()] == [HOST]
    member.says(f"(weight 0 for target '{rule[0]}'")
    store(site)
    registered(site, "a", "b")
    eventually(lambda: not site.children(MARKERS))
    store(site, rule)
    registered(site, "b")


def test_a_rule_for_only_some_clusters_withdraws_no_member(site):
    store(site, (HOST, 0, {"withdraws": False}))
    site.member("--id=a")
    registered(site, "a")


def test_a_rule_above_0_brings_back_a_member_that_starts_with_weight_0(site):
    member = site.member("--id=a", "--weight=0")
    member.says("its own weight is 0")
    eventually(site.markers)
    assert not site.zk.exists("/services")
    store(site, (HOST, 5))
    registered(site, "a")
    store(site, (HOST, 0), cluster="west")
    registered(site)
    store(site, cluster="west")
    registered(site, "a")
    site.drain()
    registered(site)
    site.undo()
    registered(site, "a")
    store(site)
    registered(site)


def test_python_follows_the_rules_of_its_services_name(site, build_dir, tmp_path):
    code = f"import quoll; print(quoll.register('a_b', 80, address='{HOST}', weight=0).service, flush=True); input()"
    program = Program(site, [sys.executable, "-c", code], {**installed(build_dir, tmp_path), "QUOLL_ZK": site.address})
    program.says("its own weight is 0")
    store(site, (HOST, 5), name=eventually(lambda: re.search(r"^a-b-\w+$", program.output.read_text(), re.M))[0])
    eventually(lambda: site.children("/services/a_b"))


def test_a_stranger_neither_withdraws_nor_lists_a_protected_registration(site):
    site.zk.ensure_path("/services/web")
    site.zk.set_acls("/services/web", closed(read=True))
    store(site, (HOST, 0), (OTHER, 100))
    site.member(OWNER, "--id=a").says("ignoring rule")
    site.member(OWNER, "--id=b", "--weight=0", host=OTHER).says("its own weight is 0")
    registered(site, "a")
    store(site, (HOST, 0), (OTHER, 100), cluster="trusted")
    site.member(OWNER, "--id=c", f"--drains-from={ROOT}/trusted").says("drained: ")
    site.member(OWNER, "--id=d", f"--drains-from={ROOT}/trusted", "--weight=0", host=OTHER)
    registered(site, "a", "d")


def test_a_rule_that_changes_nothing_for_a_member_costs_it_one_read(site, up):
    def last_requests():
        """Pings do not count."""
        with socket.create_connection(("127.0.0.1", up.zk_port)) as s:
            s.sendall(b"cons")
            return int(re.search(rf"sid={session:#x},.*lcxid=(\w+)", s.makefile().read())[1], 16)

    store(site, (OTHER, 0))
    site.member("--id=a").says("/services/web/a\n")
    session = site.zk.exists("/services/web/a").ephemeralOwner % 2 ** 64
    before = last_requests()
    for count, rule in enumerate([(HOST, 5), (HOST, 50), (OTHER, 0)], 1):
        store(site, rule)
        eventually(lambda: last_requests() == before + count, what=last_requests)  # noqa: B023


def test_quoll_weight_raises_a_canary_that_has_never_registered(site):
    site.sync()
    site.member("--id=old", host=OTHER)
    site.member("--id=new", "--weight=0", "--label=version=2")
    site.expect({HOST: "drained", OTHER: "ready"})
    assert not site.stored()[HOST]["registration"].get("rule")
    quoll(site.build_dir, "weight", "--zk", site.address, "web.zookeeper", "version=2", "5", "--cache-wait=0")
    site.expect({HOST: "ready", OTHER: "ready"})
    registered(site, "new", "old")
