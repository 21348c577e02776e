"""nginx in front of several registered names: `min` holds one name, never against a drain, and no file is invalid."""
import http.client
import shlex
import subprocess

import pytest

from harness.nginx import Nginx
from harness.paths import TOP
from harness.proxying import Backend
from harness.quollproc import quoll
from harness.quollsrv import QuollServer
from harness.zkserver import WAIT_S, eventually, free_port
from test_weight_rules import REGISTRY, Site

EXAMPLE = (TOP / "examples/config/nginx.conf.tmpl").read_text()
# It relies on `min` for an upstream that is not empty.
PLAIN = ('upstream my-service { {% for e in service("_http._tcp.my-service.default", {min = 1}) do %}server {{ e }}; '
         '{% end %} }\nserver { listen 8088; location / { proxy_pass http://my-service; } }\n')
WEB1, WEB2, API1, API2 = (f"127.0.2.{n}" for n in range(1, 5))
HOSTS = {"front": (WEB1, WEB2), "api": (API1, API2)}


def say_host(connection):
    connection.recv(4096)
    connection.sendall(b"HTTP/1.0 200 OK\r\n\r\n" + connection.getsockname()[0].encode())


class Front:
    """One file with an upstream for each name."""

    def __init__(self, site, template):
        self.site, self.ports, self.backend_port = site, {name: free_port() for name in HOSTS}, free_port()
        self.file, self.log = site.tmp_path / "sites.conf", site.tmp_path / "render.log"
        for name, hosts in HOSTS.items():
            for host in hosts:
                site.callback(Backend(host, self.backend_port, say_host).close)
                self.register(name, host)
        site.sync()
        (site.tmp_path / "sites.tmpl").write_text("".join(
            template.replace("_http._tcp.my-service.default", f"{name}.zookeeper").replace("my-service", name)
            .replace("8088", f"127.0.0.1:{port}") for name, port in self.ports.items()))
        self.command = "config", "render", "--zk", site.address, "-t", f"{site.tmp_path}/sites.tmpl:{self.file}"
        quoll(site.build_dir, *self.command, "--once")
        self.nginx = site.enter_context(Nginx(site.tmp_path, f'include "{self.file}";\n', self.ports["api"], True))
        self.renderer = self.start_renderer()
        for name, hosts in HOSTS.items():
            self.expect(name, *hosts)

    def start_renderer(self):
        with self.log.open("a") as log:
            process = subprocess.Popen([self.site.build_dir / "quoll", *self.command, "--reload",
                                        shlex.join([*self.nginx.command, "-s", "reload"])], stderr=log)
        self.site.callback(self.site.enter_context(process).kill)
        return process

    def stop_renderer(self):
        self.renderer.terminate()
        self.renderer.wait(WAIT_S)

    def register(self, name, host):
        data = f'{{"address": "{host}", "port": {self.backend_port}}}'
        self.site.zk.create(f"/services/{name}/{host}", data.encode(), makepath=True)

    def lose(self, name):
        """All its instances lose ZooKeeper at once, and keep serving."""
        both = self.site.zk.transaction()
        for host in self.site.zk.get_children(f"/services/{name}"):
            both.delete(f"/services/{name}/{host}")
        both.commit()
        eventually(lambda: f"{name}.zookeeper has 0 ready" in self.log.read_text(), what=self.log.read_text)

    def drain(self, host):
        """Stores the record as the command does, without its wait for readers."""
        record = f'{{"schema": 1, "drains": [{{"target": "{host}"}}]}}'
        self.site.zk.create(f"{REGISTRY}/.drains/{host}", record.encode(), makepath=True)

    def call(self, name):
        connection = http.client.HTTPConnection("127.0.0.1", self.ports[name], timeout=WAIT_S)
        try:
            connection.request("GET", "/")
            response = connection.getresponse()
            return response.read().decode() if response.status == 200 else response.status
        finally:
            connection.close()

    def expect(self, name, *answers):
        eventually(lambda: {self.call(name) for _ in range(8)} == set(answers),
                   what=lambda: self.file.read_text() + self.log.read_text())


@pytest.fixture(name="site")
def site_fixture(build_dir, tmp_path):
    with QuollServer(build_dir) as server, Site(build_dir, server.address, tmp_path) as site:
        yield site


def test_a_held_name_keeps_its_servers_while_others_follow_and_loses_a_drained_one(site):
    front = Front(site, EXAMPLE)
    front.lose("api")
    front.drain(WEB2)
    front.expect("front", WEB1)
    front.expect("api", API1, API2)
    front.drain(API1)
    front.expect("api", API2)
    front.drain(API2)
    front.expect("api", 502)
    site.zk.delete(f"{REGISTRY}/.drains/{API1}")
    front.register("api", API1)
    front.expect("api", API1)
    assert "--reload failed" not in front.log.read_text()


def test_a_renderer_that_starts_while_a_name_is_empty_keeps_its_servers_and_follows_the_others(site):
    front = Front(site, EXAMPLE)
    front.lose("api")
    front.stop_renderer()
    front.drain(WEB2)
    front.renderer = front.start_renderer()
    front.expect("front", WEB1)
    front.expect("api", API1, API2)

    front.stop_renderer()
    (site.tmp_path / ".sites.conf.quoll-lists").unlink()
    site.zk.delete(f"{REGISTRY}/.drains/{WEB2}")
    front.start_renderer()
    front.expect("front", WEB1, WEB2)
    front.expect("api", 502)


def test_a_template_that_cannot_handle_an_empty_list_stays_valid_without_its_last_instance(site):
    front = Front(site, PLAIN)
    front.drain(API1)
    front.drain(API2)
    eventually(lambda: API1 not in (text := front.file.read_text()) and API2 not in text, what=front.log.read_text)
    subprocess.run([*front.nginx.command, "-t"], check=True)
    front.drain(WEB2)
    front.expect("front", WEB1)
    assert "--reload failed" not in front.log.read_text()
