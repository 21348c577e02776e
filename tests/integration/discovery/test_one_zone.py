"""quoll sync --registrations: registered programs and Kubernetes Services in one registry."""
import contextlib
import socket

import pytest

from harness.console import UpWithConsole
from harness.locking import QuollLock
from harness.one_zone import ON, fixture_site  # noqa: F401
from harness.paths import TOP
from harness.quollproc import dig, quoll
from harness.zkserver import WAIT_S, eventually, free_port


def test_the_readers_of_quoll_up_find_a_member(build_dir):
    mapped, name = free_port(), "orders.zookeeper.svc.cluster.local"
    flags = "--manifests", TOP / "examples/shop", *ON, "--node-ports", "off", "--map", f"{mapped}=orders.zookeeper"
    with socket.create_server(("127.0.0.1", 0)) as service, UpWithConsole(build_dir, *flags) as up:
        service.settimeout(WAIT_S)
        port = str(service.getsockname()[1])
        with contextlib.closing(QuollLock(build_dir, up.zk, "/services/orders", "--port", port, verb="member")):
            eventually(lambda: dig(up.dns_port, name) == ["127.0.0.1"], what="the record")
            assert dig(up.dns_port, "cart.shop.svc.cluster.local") == ["10.96.100.2"]
            assert port in quoll(build_dir, "resolve", "--zk", up.zk, "_main._tcp.orders.zookeeper").stdout
            eventually(lambda: "orders" in str(up.api.get("/v1/services").json), what="the console's list")
            with socket.create_connection(("127.0.0.1", mapped)):
                service.accept()[0].close()
        assert up.metric("quoll_sync_registration_conflicts") == 0


def test_registrations_come_and_go_while_the_api_server_is_down(site):
    first, second = site.sync(*ON), site.sync(*ON)
    early = site.register("early")
    site.expect("cart.shop", "early.zookeeper")
    site.to_api.shut()
    site.to_api.drop()
    late = site.sync(*ON, ready=False)  # it has never seen its cluster
    for process in first, second, late:
        eventually(lambda p=process: p.metric("quoll_sync_source_lost") == 1, what=process.log_tail)
    during = site.register("during")
    site.zk.delete(early)
    site.expect("cart.shop", "during.zookeeper")
    assert first.end() == second.end() == 0
    site.register("late")
    site.zk.delete(during)
    site.expect("cart.shop", "late.zookeeper")
    assert "registrations are still written" in late.http("/readyz")[1]
    site.api.put_service("zookeeper", "late")
    site.api.delete("services", "shop", "cart")
    site.to_api.open()
    eventually(lambda: late.metric("quoll_sync_registration_conflicts") == 1, timeout=60, what=late.log_tail)
    site.expect("late.zookeeper")
    assert "name conflict: the registrations of late.zookeeper" in late.log_tail()


def test_a_protected_registry_takes_another_namespace_and_the_end_of_the_setting(site):
    protect = "--protect", "--auth", "digest:sync:secret", "--format", "curator"
    site.register("web")
    for flags, names in (ON, ["web.zookeeper"]), ((*ON, "--registrations-namespace", "vms"), ["web.vms"]), ((), []):
        sync = site.sync(*protect, *flags)
        site.expect("cart.shop", *names)
        eventually(lambda: sorted(site.zk.get_children(f"{site.root}/services")) == ["cart.shop", "web"])
        assert sync.end() == 0


def test_the_default_namespace_must_be_one_that_sync_lists(site):
    done = quoll(site.build_dir, "sync", "--zk", site.address, "--kubeconfig", site.kubeconfig, "--http-listen", "off",
                 *ON, "--namespace", "shop", check=False)
    assert done.returncode == 2 and "add --namespace zookeeper" in done.stderr
    site.register("web")
    for flag, namespace in ("--namespace", "zookeeper"), ("--registrations-namespace", "vms"):
        sync = site.sync(*ON, "--namespace", "shop", flag, namespace)
        site.expect("cart.shop", f"web.{namespace}")
        assert sync.end() == 0


@pytest.mark.parametrize("flags", (
    "curator --from curator", "consul", "curator=/a//b --manifests .", "curator --registrations-namespace A.b"))
def test_invalid_flags_are_refused(build_dir, server, flags):
    done = quoll(build_dir, "sync", "--zk", server.address, "--cluster", "refused", "--http-listen", "off",
                 "--registrations", *(TOP / "examples/shop" if word == "." else word for word in flags.split()),
                 check=False)
    assert done.returncode == 2 and "--registrations" in done.stderr
