"""A canary of `quoll member`, on the host of the old version, through sync to the readers of weights."""
import contextlib
import http.client
import json
import subprocess
import sys
import urllib.request

import pytest

from harness.console import UpWithConsole
from harness.nginx import Nginx
from harness.paths import TOP
from harness.proxying import Backend
from harness.quollproc import dig, quoll
from harness.transcript import installed
from harness.views import ask
from harness.zkserver import WAIT_S, eventually, free_port

NAME, HOST = "web.zookeeper", "127.0.0.1"
OLD, CANARY = 900, 100  # the first weight exceeds HAProxy's highest
PORTS = {OLD: free_port(), CANARY: free_port()}
MAPPED = free_port()


def say_port(connection):
    connection.recv(4096)
    connection.sendall(b"HTTP/1.0 200 OK\r\n\r\n%d" % connection.getsockname()[1])


def call(port):
    with urllib.request.urlopen(f"http://{HOST}:{port}/", timeout=WAIT_S) as response:
        return int(response.read())


def expect_a_tenth(ports):
    assert set(ports) == set(PORTS.values()) and 0.02 < ports.count(PORTS[CANARY]) / len(ports) < 0.2


def expect_a_tenth_through(port):
    eventually(lambda: call(port) == PORTS[CANARY], what="a call to the canary")
    expect_a_tenth([call(port) for _ in range(300)])


@pytest.fixture(name="up", scope="module")
def up_fixture(build_dir, tmp_path_factory):
    nothing = tmp_path_factory.mktemp("manifests") / "nothing.yaml"
    nothing.write_text("# no Services\n")
    flags = ("--manifests", nothing, "--registrations", "curator", "--map", f"{MAPPED}={NAME}")
    with UpWithConsole(build_dir, *flags) as up, contextlib.ExitStack() as stack:
        for weight, port in PORTS.items():
            stack.callback(Backend(HOST, port, say_port).close)
            member = subprocess.Popen([build_dir / "quoll", "member", "--zk", up.zk, "/services/web",
                                       f"--address={HOST}", f"--port={port}", f"--weight={weight}"])
            stack.callback(stack.enter_context(member).kill)
        eventually(lambda: ask(up, f"/v1/services/{NAME}?output=detail")["ready"] == 2, what="both instances")
        yield up


@pytest.fixture(name="render")
def render_fixture(build_dir, up, tmp_path):
    def render(example, listener, port, name=NAME):
        text = (TOP / "examples/config" / example).read_text().replace("_http._tcp.my-service.default", name)
        (tmp_path / example).write_text(text.replace(listener, f"{HOST}:{port}"))
        return quoll(build_dir, "config", "render", "--zk", up.zk, "-t", tmp_path / example).stdout

    return render


def test_resolve_and_the_api_show_the_weights(build_dir, up):
    resolved = json.loads(quoll(build_dir, "resolve", "--zk", up.zk, NAME, "-o", "json").stdout)
    for found in resolved, ask(up, f"/v1/services/{NAME}"):
        assert {e["registration"]["weight"]: e["port"] for e in found["endpoints"]} == PORTS


def test_srv_records_give_the_canary_its_share(up):
    records = map(str.split, dig(up.dns_port, f"_main._tcp.{NAME}.svc.cluster.local", "SRV"))
    expect_a_tenth([int(port) for _, weight, port, _ in records for _ in range(int(weight))])


def test_a_port_mapping_gives_the_canary_its_share(up):
    expect_a_tenth_through(MAPPED)


def test_a_picker_gives_the_canary_its_share(build_dir, up, tmp_path):
    program = f"import quoll; p = quoll.Picker('{NAME}'); print([p.pick().port for _ in range(1000)])"
    env = {**installed(build_dir, tmp_path), "QUOLL_ZK": up.zk}
    expect_a_tenth(json.loads(subprocess.check_output([sys.executable, "-c", program], env=env, timeout=WAIT_S)))


def test_the_nginx_example_gives_the_canary_its_share(render, tmp_path):
    port = free_port()
    with Nginx(tmp_path, render("nginx.conf.tmpl", "8088", port), port):
        expect_a_tenth_through(port)


def test_the_haproxy_example_gives_the_canary_its_share(render, tmp_path):
    port = free_port()
    (tmp_path / "haproxy.cfg").write_text(render("haproxy.cfg.tmpl", ":8088", port))
    with subprocess.Popen(["haproxy", "-db", "-n", "50", "-f", tmp_path / "haproxy.cfg"]) as haproxy:
        try:
            expect_a_tenth_through(port)
        finally:
            haproxy.kill()


def status_of(port):
    with contextlib.closing(http.client.HTTPConnection(HOST, port, timeout=WAIT_S)) as connection:
        connection.request("GET", "/")
        return connection.getresponse().status


@pytest.mark.parametrize("example", ["nginx.conf.tmpl", "haproxy.cfg.tmpl"])
def test_the_examples_keep_the_file_when_all_instances_are_gone(build_dir, up, tmp_path, example):
    (tmp_path / "file").write_text("last")
    done = quoll(build_dir, "config", "render", "--zk", up.zk, "--once", "--timeout=500ms", "-t",
                 f"{TOP}/examples/config/{example}:{tmp_path}/file", check=False)
    assert "min is 1" in done.stderr and (tmp_path / "file").read_text() == "last"


@pytest.fixture(name="taken_out", params=["drain", "weight"])
def taken_out_fixture(request, build_dir, up):
    """A name whose only instance an operator has taken out."""
    name, host = f"{request.param}.zookeeper", "127.0.0.9"
    with subprocess.Popen([build_dir / "quoll", "member", "--zk", up.zk, f"/services/{request.param}",
                           f"--address={host}", f"--port={free_port()}"]) as member:
        try:
            eventually(lambda: up.api.get(f"/v1/services/{name}?output=detail").json.get("ready") == 1)
            target = [host] if request.param == "drain" else [name, host, "0"]
            quoll(build_dir, request.param, "--zk", up.zk, *target, "--force", "--cache-wait=0")
            yield name
            if request.param == "drain":
                quoll(build_dir, "drain", "--zk", up.zk, host, "--undo")
        finally:
            member.terminate()


def test_the_examples_do_not_call_the_last_instance_once_it_is_taken_out(render, tmp_path, taken_out):
    name, port = taken_out, free_port()
    with Nginx(tmp_path, render("nginx.conf.tmpl", "8088", port, f"_main._tcp.{name}"), port):
        assert "127.0.0.9" not in render("nginx.conf.tmpl", "8088", port, name)
        assert status_of(port) == 502
    (tmp_path / "haproxy.cfg").write_text(render("haproxy.cfg.tmpl", ":8088", port, f"_main._tcp.{name}"))
    with subprocess.Popen(["haproxy", "-db", "-n", "50", "-f", tmp_path / "haproxy.cfg"]) as haproxy:
        try:
            eventually(lambda: status_of(port) == 503)
        finally:
            haproxy.kill()
