"""A standby with other flags deletes no live name, and the flags that have written the registry lead again."""
import pytest

from harness.one_zone import ON, fixture_site  # noqa: F401
from harness.quollproc import QuollProcess
from harness.zkserver import eventually


def await_leader(sync):
    eventually(lambda: sync.metric("quoll_sync_leading") == 1 and sync.ready(), what=sync.log_tail)


def copies(site):
    return site.zk.exists(f"{site.root}/copies/cart.shop") is not None


@pytest.mark.parametrize("flags", [(), ("--namespace", "billing"), ("--registrations", "curator=/other"),
                                   (*ON, "--selector", "a=b"), (*ON, "--format", "curator=/copies/{name}")],
                         ids=["none", "namespace", "path", "selector", "template"])
def test_a_restart_of_the_leader_deletes_nothing(site, flags):
    right = *ON, "--format", "curator=/copies"
    site.register("web")
    leader = site.sync(*right)
    site.expect("cart.shop", "web.zookeeper")
    eventually(lambda: copies(site))
    standby = site.sync(*flags)
    assert leader.end() == 0
    await_leader(standby)
    site.api.put_service("billing", "new")
    if "--selector" not in flags:
        site.expect("cart.shop", "new.billing", "web.zookeeper")
    assert {"cart.shop", "web.zookeeper"} <= set(site.services()) and copies(site)
    await_leader(site.sync(*right))
    site.register("later")
    site.expect("cart.shop", "later.zookeeper", "new.billing", "web.zookeeper")


def test_a_rolling_restart_brings_new_flags(site):
    site.register("web")
    old = [site.sync(), site.sync()]
    site.expect("cart.shop")
    for replaced in old:
        site.sync(*ON)
        assert replaced.end() == 0
    site.expect("cart.shop", "web.zookeeper")


def test_a_sync_without_a_cluster_gives_way_only_to_one_that_reads_its_registrations(site, monkeypatch, tmp_path):
    monkeypatch.setenv("HOME", str(tmp_path))
    for name in "KUBECONFIG", "KUBERNETES_SERVICE_HOST":
        monkeypatch.delenv(name, raising=False)
    site.enter_context(QuollProcess(site.build_dir, "sync", "--zk", site.address, *ON))
    site.register("web")
    site.expect("web.zookeeper")
    lacking = site.sync()
    eventually(lambda: "standing by for a sync with other flags" in lacking.log_tail(), what=lacking.log_tail)
    site.register("new")
    site.expect("new.zookeeper", "web.zookeeper")
    assert lacking.end() == 0
    site.sync(*ON)
    site.expect("cart.shop", "new.zookeeper", "web.zookeeper")
