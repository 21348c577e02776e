"""quoll sync --format: Services as programs look for them that know other registries. Curator and Prometheus are the judges."""
import contextlib
import json
import subprocess

import pytest
from kazoo.exceptions import NotEmptyError
from kazoo.security import make_acl, make_digest_acl

from harness.paths import TOP
from harness import javaclient
from harness.prometheus import Prometheus
from harness.quollproc import QuollProcess
from harness.skipping import need_curator
from harness.zkserver import eventually

SOURCE = TOP / "tests" / "drivers" / "java" / "ServiceWatch.java"
SERVICE = """apiVersion: v1
kind: Service
metadata: {name: web, namespace: shop}
spec: {clusterIP: 10.96.0.9, ports: [{name: http, port: 80}, {name: metrics, port: 9090}]}
---
"""


def manifest(*addresses, port=8080):
    """The Service, and an EndpointSlice with these."""
    endpoints = json.dumps([{"addresses": [a]} for a in addresses])
    return SERVICE + f"""apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata: {{name: web-a, namespace: shop, labels: {{kubernetes.io/service-name: web}}}}
addressType: IPv4
ports: [{{name: http, port: {port}}}, {{name: metrics, port: 9999}}]
endpoints: {endpoints}
"""


@pytest.fixture(name="source")
def source_fixture(tmp_path):
    path = tmp_path / "shop.yaml"
    path.write_text(manifest("10.0.0.1", "10.0.0.2"))
    return path


def sync(build_dir, server, source, *formats):
    """Each test has a cluster of its own."""
    return QuollProcess(build_dir, "sync", "--zk", server.address, "--manifests", source, "--cluster", source.parent.name,
                        *[f"--format={f}" for f in formats])


def names(zk, path):
    return set(zk.get_children(path)) if zk.exists(path) else set()


@contextlib.contextmanager
def curator_watches(server, tmp_path, base, name):
    """Yields a function that waits until Curator's reader shows this line. All its lines are in the file "seen"."""
    need_curator()
    command = javaclient.command(SOURCE, tmp_path, javaclient.CURATOR_JARS)
    with open(tmp_path / "seen", "w+", encoding="utf-8") as seen, \
            subprocess.Popen([*command, server.address, base, name], stdin=subprocess.PIPE, stdout=seen) as java:
        def sees(line):
            eventually(lambda: (tmp_path / "seen").read_text().splitlines()[-1] == line, what=lambda: f"{line!r} in {(tmp_path / 'seen').read_text()!r}")
        try:
            yield sees
        finally:
            java.stdin.close()
            java.wait(timeout=60)


def test_curator_finds_services(build_dir, server, source, zk, tmp_path):
    zk.create("/curator/web.shop/legacy", json.dumps({  # that registered itself
        "name": "web.shop", "id": "legacy", "address": "192.0.2.1", "port": 7, "uriSpec": {"parts": [{"value": "legacy", "variable": False}]}}).encode(),
              makepath=True)
    with curator_watches(server, tmp_path, "/curator", "web.shop") as sees:
        sees("legacy")
        with sync(build_dir, server, source, "curator=/curator"):
            sees("http://10.0.0.1:8080 http://10.0.0.2:8080 legacy")
            source.write_text(manifest("10.0.0.2", "10.0.0.3"))
            sees("http://10.0.0.2:8080 http://10.0.0.3:8080 legacy")
            source.write_text("{")  # what cannot be read withdraws nothing
            zk.delete("/curator/web.shop/legacy")
            sees("http://10.0.0.2:8080 http://10.0.0.3:8080")
            source.write_text("# nothing\n")
            sees(" nobody")


def test_curator_finds_a_plain_name(build_dir, server, zk, tmp_path):
    """Two Services are called web. Before, they were stored with the default names."""
    folder = tmp_path / "manifests"
    folder.mkdir()

    def put(name, text):
        (tmp_path / "new").write_text(text)
        (tmp_path / "new").rename(folder / f"{name}.yaml")

    def web(namespace, year, address):
        return manifest(address).replace("namespace: shop", f'namespace: {namespace}, creationTimestamp: "{year}-01-01T00:00:00Z"')

    put("shop", web("shop", 2020, "10.0.0.1"))
    put("beta", web("beta", 2021, "10.0.0.2"))
    zk.create("/plain/web.beta/legacy", makepath=True)
    zk.create("/plain/theirs")
    with sync(build_dir, server, folder, "curator=/plain") as writer:
        eventually(lambda: names(zk, "/plain/web.shop") and len(names(zk, "/plain/web.beta")) == 2, what="the default names")
        assert writer.end() == 0

    with curator_watches(server, tmp_path, "/plain", "web") as sees:
        with sync(build_dir, server, folder, "curator=/plain/{name}") as writer:
            sees("http://10.0.0.1:8080")
            eventually(lambda: names(zk, "/plain") == {"web", "web.beta", "theirs"} and names(zk, "/plain/web.beta") == {"legacy"},
                       what="the end of our old nodes")
            assert writer.metric("quoll_sync_name_collisions") == 1
            assert writer.log_tail(100).count("Service beta/web is omitted from /plain because shop/web has the name web") == 1
            assert writer.end() == 0

        before = zk.get("/plain/web")[1]
        put("shop", "{")  # the next writer does not know of the owner at first
        put("beta", web("beta", 2021, "10.0.0.3"))
        with sync(build_dir, server, folder, "curator=/plain/{name}") as writer:
            eventually(lambda: b"10.0.0.3" in zk.get(f"/quoll/registry/{tmp_path.name}/beta/web/web-a")[0], what="its first write")
            put("shop", web("shop", 2020, "10.0.0.1"))
            put("beta", web("beta", 2021, "10.0.0.4"))
            eventually(lambda: writer.metric("quoll_sync_name_collisions") == 1, what="both Services")
            assert zk.get("/plain/web")[1] == before, "nothing was written"
            (folder / "shop.yaml").unlink()
            sees("http://10.0.0.4:8080")
            assert writer.metric("quoll_sync_name_collisions") == 0


def test_prometheus_finds_targets(build_dir, server, source, tmp_path):
    serverset = {"job_name": "serverset", "serverset_sd_configs": [{"servers": [server.address], "paths": ["/prom"]}],
                 "relabel_configs": [{"source_labels": ["__meta_serverset_endpoint_host_metrics", "__meta_serverset_endpoint_port_metrics"],
                                      "separator": ":", "target_label": "__address__"}]}
    nerve = {"job_name": "nerve", "nerve_sd_configs": [{"servers": [server.address], "paths": ["/nerve"]}]}

    with sync(build_dir, server, source, "serverset=/prom", "nerve=/nerve"), Prometheus(tmp_path, serverset, nerve) as prometheus:
        def targets():
            return {(t["labels"]["job"], t["labels"]["instance"]) for t in prometheus.ask("targets", state="active")["activeTargets"]}

        eventually(lambda: targets() == {("serverset", "10.0.0.1:9999"), ("serverset", "10.0.0.2:9999"), ("nerve", "10.0.0.1:8080"),
                                         ("nerve", "10.0.0.2:8080")}, what=targets)
        source.write_text(manifest("10.0.0.2", port=8081))
        eventually(lambda: targets() == {("serverset", "10.0.0.2:9999"), ("nerve", "10.0.0.2:8081")}, what=targets)


def test_restart_and_takeover_withdraw_nothing(build_dir, server, source, zk):
    """A restart writes nothing, and what has gone meanwhile goes; two clusters may share the trees."""
    formats = ["curator=/both/services", "serverset=/both/sets"]
    other = source.parent / "other"
    other.mkdir()
    (other / "shop.yaml").write_text(manifest("10.9.0.1"))

    def instances():
        return {n.split("-")[0] for n in names(zk, "/both/services/web.shop")}

    with sync(build_dir, server, other / "shop.yaml", *formats):
        with sync(build_dir, server, source, *formats):
            eventually(lambda: instances() == {"10.9.0.1:8080", "10.0.0.1:8080", "10.0.0.2:8080"}, what=instances)
            eventually(lambda: len(names(zk, "/both/sets/web.shop")) == 3, what="the members")
        before = zk.get("/both/services/web.shop")[1]
        with sync(build_dir, server, source, *formats):
            source.write_text(manifest("10.0.0.1"))
            eventually(lambda: instances() == {"10.9.0.1:8080", "10.0.0.1:8080"}, what=instances)
            after = zk.get("/both/services/web.shop")[1]
            assert after.cversion == before.cversion + 1, "one node has gone, and nothing else was written"
            with contextlib.suppress(NotEmptyError):  # both writers may repair it meanwhile
                zk.delete("/both", recursive=True)  # others' hands
            eventually(lambda: instances() == {"10.9.0.1:8080", "10.0.0.1:8080"}, what=instances)


def test_a_tree_that_may_not_be_written(build_dir, server, source, zk):
    """It is given up as a whole, and holds up the registry no longer than one node would."""
    zk.ensure_path("/closed")
    zk.set_acls("/closed", [make_acl("world", "anyone", read=True)])
    services = {f"web{i}" for i in range(5)}
    source.write_text("---\n".join(manifest("10.0.0.1").replace("name: web", f"name: {s}") for s in sorted(services)))
    with sync(build_dir, server, source, "curator=/closed") as writer:
        eventually(lambda: names(zk, f"/quoll/registry/{source.parent.name}/shop") == services, what="the Services")
        assert writer.log_tail(100).count("cannot be written") == 1


def test_copies_that_may_not_be_removed(build_dir, server, source, zk):
    """The registry follows all the same. What keeps the first copy from going is hidden from the writer."""
    shop = f"/quoll/registry/{source.parent.name}/shop"
    with sync(build_dir, server, source, "curator=/kept") as writer:
        eventually(lambda: len(names(zk, "/kept/web.shop")) == 2, what="the copies")
        zk.create("/kept/web.shop/legacy", b"", acl=[make_digest_acl("acme", "secret", all=True)])
        source.write_text(manifest("10.0.0.1", "10.0.0.2").replace("web", "api"))
        eventually(lambda: names(zk, shop) == {"api"}, what="another Service instead")
        assert writer.metric("quoll_sync_write_errors_total") < 7, "it was not tried until the pauses were long"
        zk.set_acls("/kept/api.shop", [make_acl("world", "anyone", read=True)])
        source.write_text(manifest("10.0.0.1").replace("web", "api"))
        eventually(lambda: b"10.0.0.2" not in zk.get(f"{shop}/api/api-a")[0], what="an endpoint less")


def test_two_registries_share_a_tree(build_dir, server, tmp_path, zk):
    """Below two roots, with one cluster name: neither removes what is the other's."""
    def shared():
        return {n.split(":")[0] for n in names(zk, "/shared/web.shop")}

    for root, address, before in (("/quoll", "10.0.0.1", None), ("/team", "10.0.0.2", None), ("/quoll", "10.0.0.3", "10.0.0.1")):
        path = tmp_path / root[1:]
        path.mkdir(exist_ok=True)
        (path / "shop.yaml").write_text(manifest(address))
        with QuollProcess(build_dir, "sync", "--zk", server.address, "--manifests", path, "--registry-root", root + "/registry",
                          "--format=curator=/shared") as writer:
            eventually(lambda a=address, b=before: a in shared() and b not in shared(), what=shared)
            assert writer.end() == 0
    assert shared() == {"10.0.0.2", "10.0.0.3"}


def test_formats_that_cannot_be(build_dir, source):
    for formats, why in ((["consul"], "unknown format 'consul'"), (["curator=services"], "must begin with a slash"),
                         (["curator=/{namespace}/{name}"], "must be the last part")):
        p = subprocess.run([build_dir / "quoll", "sync", "--manifests", source, *[f"--format={f}" for f in formats]], capture_output=True, text=True,
                           timeout=60, check=False)
        assert p.returncode == 2 and why in p.stderr
