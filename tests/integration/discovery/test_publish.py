"""quoll publish and a made-up API server. tests/kube has the tests with a real one."""
import json
import time
import shutil

import pytest
from kazoo.security import make_digest_acl

from harness import clients
from harness.kube_api import KINDS, PublishedCluster, status, write_kubeconfig
from harness.quollproc import QuollProcess, quoll
from harness.quollsrv import QuollServer
from harness.reference import stated
from harness.zkserver import eventually

SERVICES = 60
PROGRAM = {"address": "10.0.0.1", "port": 80}
REGISTERED = {
    "/services/web/1": PROGRAM,
    "/serversets/web/member_0000000001": {"serviceEndpoint": {"host": "10.0.0.2", "port": 80}, "additionalEndpoints": {}, "status": "ALIVE"},
    "/nerve/services/web/i-1_0000000001": {"host": "10.0.0.3", "port": 80, "name": "i-1"},
}


@pytest.fixture(name="cluster")
def cluster_fixture():
    cluster = PublishedCluster()
    yield cluster
    cluster.stop()


@pytest.fixture(name="flags")
def flags_fixture(cluster, tmp_path):
    return "--kubeconfig", write_kubeconfig(tmp_path / "config", cluster.url), "--to", "default"


@pytest.fixture(name="publish")
def publish_fixture(build_dir, server, flags):
    """From a tree of this test alone."""
    return lambda tree, *more: QuollProcess(build_dir, "publish", "--zk", server.address, *flags, *more, "--from", f"curator={tree}")


@pytest.fixture(name="once")
def once_fixture(build_dir, server, flags):
    return lambda *more, chroot="": quoll(build_dir, "publish", "--zk", server.address + chroot, *flags, *more, check=False)


def rests(p):
    eventually(lambda: p.metric("quoll_publish_in_step") == 1, what=p.log_tail)


def register(zk, path, data):
    zk.create(path, json.dumps(data).encode(), makepath=True)


@pytest.mark.parametrize("form, address", (("curator", "10.0.0.1"), ("serverset", "10.0.0.2"), ("nerve", "10.0.0.3")))
def test_forms_of_registration(zk, once, form, address):
    for path, data in REGISTERED.items():
        register(zk, f"/{form}{path}", data)
    plan = once("--dry-run", "--from", form, chroot=f"/{form}")
    assert plan.stdout == f"+ Service default/web\n+ EndpointSlice default/web-1 +{address}\n"


@pytest.mark.parametrize("instances", (1, 2))
@pytest.mark.parametrize("extra", (0, 1))
def test_number_of_ports(build_dir, server, zk, cluster, flags, instances, extra):
    """All instances have the main port, and each has its share of the others, whose names sort before it."""
    limit, tree = stated("ports of a published Service | #"), f"/ports-{instances}-{extra}"
    for i in range(instances):
        host = f"10.0.0.{i + 1}"
        others = {f"a{n}": {"host": host, "port": 1000 + n} for n in range(i, limit - 1 + extra, instances)}
        register(zk, f"{tree}/web/member_000000000{i}",
                 {"serviceEndpoint": {"host": host, "port": 80}, "additionalEndpoints": others, "status": "ALIVE"})
    with QuollProcess(build_dir, "publish", "--zk", server.address, *flags, "--from", f"serverset={tree}") as p:
        eventually(lambda: len(cluster.objects["endpointslices"]) == instances, what=p.log_tail)
        rests(p)
        ports = [port["name"] for port in cluster.objects["services"]["web"]["spec"]["ports"]]
        assert len(ports) == limit and "main" in ports
        slices = cluster.objects["endpointslices"].values()
        assert {port["name"] for made in slices for port in made["ports"]} == set(ports)
        assert (f"the limit is {limit}" in p.log_tail()) == bool(extra), p.log_tail()


@pytest.mark.parametrize("extra", (0, 1))
def test_size_of_the_response_to_a_write(zk, cluster, publish, extra):
    size = stated("per watch event, # otherwise") + extra

    def keep_and_pad(request):
        if request.method == "POST" and request.resource == "services":
            answer = request.answer
            request.answer = lambda body, code: answer(json.dumps(body).encode().rjust(size), code)
        return cluster.keep(request)

    cluster.before = keep_and_pad
    register(zk, f"/response-{extra}/web/1", PROGRAM)
    with publish(f"/response-{extra}") as p:
        if extra:
            eventually(lambda: "8 MiB" in p.log_tail(), what=p.log_tail)
        else:
            rests(p)
            assert p.metric("quoll_publish_errors_total") == 0 and len(cluster.names()) == 2


def test_69_server_that_has_too_much_to_do(zk, cluster, publish):
    """It is asked less, and has everything in the end."""
    for i in range(SERVICES):
        register(zk, f"/69/web-{i}/1", PROGRAM)
    cluster.refusals = 2
    with publish("/69") as p:
        rests(p)
        assert (p.metric("quoll_publish_writes_total"), p.metric("quoll_publish_errors_total")) == (2 * SERVICES, 2)
    assert len(cluster.names()) == 2 * SERVICES
    times = [r.time for r in cluster.requests if r.method == "POST"]
    assert times[1] - times[0] >= 1 and times[2] - times[1] >= 2
    assert len(times[2:]) <= 50 + 20 * (times[-1] - times[2] + 2), "20 a second, and 50 that were saved up"


def test_70_dry_run(zk, cluster, publish, once):
    """A real run writes exactly what it says, and there is nothing to say then."""
    for name in "abc":
        register(zk, f"/70/{name}/1", PROGRAM)
    plan = once("--dry-run", "--from", "curator=/70")
    assert plan.returncode == 1 and not cluster.names()
    with publish("/70") as p:
        rests(p)
    assert {" ".join(line.split()[1:3]) for line in plan.stdout.splitlines()} == cluster.names()
    plan = once("--dry-run", "--from", "curator=/70")
    assert (plan.returncode, plan.stdout) == (0, "")


def test_namespace_that_may_not_be_seen(cluster, once):
    """Then it is not known what to change, even if all else is."""
    def refuse(request):
        for resource in KINDS:
            cluster.wait_requests(1, resource, watch=True)
        request.answer(status(403, "Forbidden"), 403)

    cluster.on("namespaces", refuse)
    plan = once("--dry-run")
    assert plan.returncode == 3 and "RBAC denies list and watch" in plan.stderr and "does not exist" not in plan.stderr


def test_registrations_that_may_not_be_read(zk, publish, once):
    """They are not gone. A dry run would remove at once what a publisher removes later."""
    tree, somebody = "/unread", make_digest_acl("somebody", "else", all=True)
    for name in "ab":
        register(zk, f"{tree}/{name}/1", PROGRAM)
    with publish(tree) as p:
        rests(p)
    for path, returncode in (f"{tree}/a/1", 0), (f"{tree}/a", 0), (tree, 3):
        zk.set_acls(path, [somebody])
        plan = once("--dry-run", "--from", f"curator={tree}")
        assert (plan.returncode, plan.stdout) == (returncode, "") and "read" in plan.stderr


def test_a_restarted_publisher_adds_endpoints_at_once_and_removes_none_before_it_settles(zk, cluster, publish):
    for host in "10.0.0.1", "10.0.0.2":
        register(zk, "/settling/web/1", {"address": host, "port": 80})
        with publish("/settling", "--settle=60m") as p:
            rests(p)
        zk.delete("/settling/web/1")
    assert [e["addresses"] for e in cluster.objects["endpointslices"]["web-1"]["endpoints"]] == [["10.0.0.1"], ["10.0.0.2"]]


def test_a_service_outlasts_its_registrations_and_endpoints_outlast_the_loss_of_most(zk, cluster, publish):
    for name in "abc":
        register(zk, f"/most/{name}/1", PROGRAM)
    with publish("/most", "--settle=2s") as p:
        rests(p)
        zk.delete("/most/a/1")
        eventually(lambda: "a-1" not in cluster.objects["endpointslices"])
        zk.delete("/most/b/1")
        eventually(lambda: "most registrations lost" in p.log_tail())
        time.sleep(3)  # longer than --settle
        assert sorted(cluster.objects["services"]) == ["a", "b", "c"] and "b-1" in cluster.objects["endpointslices"]


def test_71_purge_leaves_another_registry_alone(zk, cluster, publish, once):
    register(zk, "/71/web/1", PROGRAM)
    register(zk, "/others/app/1", PROGRAM)
    others = "Service default/app", "EndpointSlice default/app-1"
    for tree in "/71", "/others":
        with publish(tree) as p:
            rests(p)
    assert cluster.names() > set(others)
    said = "- Service default/web\n- EndpointSlice default/web-1 -10.0.0.1\n"
    plan, done = once("--purge", "--dry-run", "--from", "curator=/71"), once("--purge", "--from", "curator=/71")
    assert (plan.returncode, plan.stdout, done.returncode, done.stdout) == (1, said, 0, said)
    assert cluster.names() == set(others)


def test_zookeeper_is_set_up_anew_under_a_publisher(build_dir, cluster, flags):
    """What was published is found again after a restart, however much later."""
    def registry():
        return cluster.objects["services"]["web"]["metadata"]["labels"]["quoll.dev/registry"]

    with QuollServer(build_dir) as server, QuollProcess(build_dir, "publish", "--zk", server.address, *flags) as p:
        zk = clients.connect(server.address)
        register(zk, "/services/web/1", PROGRAM)
        eventually(lambda: len(cluster.names()) == 2, what=p.log_tail)
        before = registry()
        clients.close(zk)
        server.kill9()
        shutil.rmtree(server.datadir / "data")
        server.start()
        zk = clients.connect(server.address)
        for i in range(50):  # clients that have seen a higher zxid are not let in
            register(zk, f"/services/web/{i}", PROGRAM)
        eventually(lambda: registry() != before, what=p.log_tail)
        rests(p)
        p.end()
        p.start()
        rests(p)
        assert p.metric("quoll_publish_writes_total") == 0 and "--adopt" not in p.log_tail()
        clients.close(zk)
