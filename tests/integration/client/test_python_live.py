"""Picking endpoints, live configuration and registration."""
import gc
import json
import socket
import subprocess

import pytest

from harness.zkserver import WAIT_S, eventually


@pytest.fixture(autouse=True)
def servers_variable(server, monkeypatch):
    monkeypatch.setenv("QUOLL_ZK", server.address)


def picked(picker):
    return {int(picker.pick().host.rpartition(".")[2]) for _ in range(12)}


def put_slice(registry, hosts, family="IPv4", **ports):
    ports = [{"name": name, "port": port} for name, port in ports.items()]
    registry.put("shop/web", {"schema": 1, "clusterIPs": ["10.96.0.1"], "ports": ports})
    registry.put("shop/web/a", {"schema": 1, "addressType": family, "ports": ports,
                                "endpoints": [{"address": host} for host in hosts]})


def test_picks_follow_the_service_and_need_no_server(quoll, server, registry):
    registry.state("complete")
    with quoll.Picker("web.shop") as picker:
        with pytest.raises(quoll.NoNode, match="web.shop"):
            picker.pick()
        registry.fill(1, 2)
        eventually(lambda: picked(picker) == {1, 2})
        server.pause()
        try:
            assert picked(picker) == {1, 2}
        finally:
            server.resume()
        registry.slice("a")
        eventually(lambda: quoll.lib.quoll_picker_wait(picker._handle, 0))
        with pytest.raises(quoll.NoEndpoint):
            picker.pick()
        picker.client.close()
        with pytest.raises(quoll.Error, match="closing"):
            picker.pick()
    with pytest.raises(quoll.Error, match="closing"):
        picker.pick()


def test_one_report_avoids_an_endpoint_while_another_is_left(quoll, registry):
    registry.fill(1, 2, 3)
    with quoll.Picker("web.shop") as picker:
        picker.failed(("10.0.0.1", 8081))
        assert picked(picker) == {1, 2, 3}
        for host, left in (1, {2, 3}), (2, {3}), (3, {1, 2}):
            picker.failed((f"10.0.0.{host}", 8080))
            assert picked(picker) == left
        registry.slice("a", 3)
        eventually(lambda: picked(picker) == {3})


def test_a_picker_never_mixes_ports(quoll, registry):
    registry.fill()
    put_slice(registry, ["10.0.0.1"], http=80)
    with quoll.Picker("web.shop") as picker:
        put_slice(registry, ["10.0.0.2"], admin=9, http=80)
        eventually(lambda: picked(picker) == {2})
        assert {str(picker.pick()) for _ in range(4)} == {"10.0.0.2:80"}
    with pytest.raises(quoll.BadArguments, match="several ports"):
        quoll.Picker("web.shop")
    assert quoll.Picker("_admin._tcp.web.shop").pick() == ("10.0.0.2", 9)


def test_an_endpoint_fits_into_a_url(quoll, registry):
    registry.fill()
    put_slice(registry, ["fd00::1"], "IPv6", http=80)
    registry.put("shop/erp", {"schema": 1, "type": "ExternalName", "externalName": "erp.example.net"})
    assert [f"{quoll.Picker(name).pick()}" for name in ("web.shop", "erp.shop")] == ["[fd00::1]:80", "erp.example.net"]


def test_the_c_example_finds_the_living_endpoint(build_dir, server, registry):
    registry.fill()
    with socket.create_server(("127.0.0.2", 0)) as listener:
        port = listener.getsockname()[1]
        put_slice(registry, ["127.0.0.2", "127.0.0.3"], http=port)
        output = subprocess.check_output([build_dir / "examples/c/example_pick", server.address, "web.shop"],
                                         text=True, timeout=WAIT_S)
    assert output.endswith(f"127.0.0.2 {port}: connected\n")


def test_live_config_changes_by_itself_and_config_only_in_wait(quoll, zk):
    zk.create("/live/old", b"1", makepath=True)
    values = {"a/b": "1", "a-b": "2", "a0": "", "☃": "4"}
    with quoll.LiveConfig("/live") as live, quoll.Config("/live") as config:
        config.put({**values, "old": None})
        eventually(lambda: live.snapshot() == values)
        assert dict(live) == values and live.get("old", "none") == "none" and "a" not in live and 5 not in live
        assert dict(config) == {"old": "1"} and "old" in config and len(config) == 1
        zk.delete("/live", recursive=True)
        with pytest.raises(quoll.NoNode):
            while quoll.lib.quoll_config_wait(live._handle, int(WAIT_S * 1000), quoll.ffi.NULL) == 0:
                pass
            live.get("old", "a default would hide the loss")
        zk.create("/live")
        eventually(lambda: live == {})
        live.client.close()
        with pytest.raises(quoll.Error, match="closing"):
            live.snapshot()


def test_a_registration_lasts_without_a_reference_until_it_is_closed(quoll, zk):
    with quoll.Client() as client:
        quoll.register("kept", 8000, client, address="192.0.2.1")
        gc.collect()
        with quoll.register("closed", 8001, client):
            eventually(lambda: zk.get_children("/services/closed"))
        assert not zk.get_children("/services/closed")
        name, = eventually(lambda: zk.get_children("/services/kept"))
        instance = json.loads(zk.get(f"/services/kept/{name}")[0])
        assert (instance["name"], instance["address"], instance["port"]) == ("kept", "192.0.2.1", 8000)
        with pytest.raises(quoll.BadArguments, match="kept:0"):
            quoll.register("kept", 0, client)
