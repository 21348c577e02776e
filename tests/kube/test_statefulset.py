"""quoll server --kubernetes under the real controllers, with the manifests of deploy/kubernetes and their rights: founding, scaling, lost disks.

"loss" means that an acknowledged write is missing in the end."""
import itertools
import json
import re
import subprocess

import pytest
from harness.clients import Load, close, connect
from statefulset import check_writer, written


def test_1_3_36_founding_waits_for_the_api(make):
    """The API server is away when three pods begin, and one of them has another server's volume."""
    e = make(3, api=False)
    nodes = e.nodes
    nodes.wait(lambda: len([p for p in nodes.pods.values() if p.readyz()[0] == 503]) == 3, "three pods that wait")
    wrong = nodes.by_name("quoll-2")
    (wrong.data / "myid").write_text("1")
    wrong.kill()
    nodes.wait(lambda: "myid says 1, but this is server 3" in wrong.log(), "the refusal of the volume")
    assert (wrong.data / "myid").read_text() == "1"
    nodes.wait(lambda: "https://kubernetes.default.svc:6443" in nodes.by_name("quoll-0").readyz()[1], "what is waited for")
    assert not [p.name for p in nodes.pods.values() if p.ready]

    (wrong.data / "myid").unlink()
    nodes.api.open()
    e.wait_members(3)
    nodes.wait(lambda: e.config_map() == {"founders": "1-3", "state": "founded"}, "the end of the founding")


def found_anew(e, replicas):
    """All pods and their data are gone, and so is the ConfigMap."""
    e.scale(0)
    e.nodes.wait(lambda: not e.nodes.pods, "the end of all pods")
    e.cp.kubectl("delete", "configmap", "quoll-ensemble", "-n", e.ns)
    e.cp.kubectl("delete", "pvc", "--all", "-n", e.ns)
    e.nodes.empty_volumes()
    e.scale(replicas)
    e.wait_members(replicas)


def test_2_4_founding(make):
    """Pods that begin in any order, and at first do not find each other's names, are always one ensemble."""
    e = make(3, dns=False)
    nodes = e.nodes
    nodes.wait(lambda: len([p for p in nodes.pods.values() if "Missing: server" in p.readyz()[1]]) == 3, "three pods that wait")
    assert not [p.name for p in nodes.pods.values() if p.ready]
    assert "initialize" not in nodes.logs(1000)
    nodes.network.dns = True
    nodes.network.write_hosts()
    e.wait_members(3)
    for replicas in (1, 3, 5) * 2:
        found_anew(e, replicas)
        client = connect(e.hosts)
        client.create("/one")
        close(client)
        for _ in nodes.pods:  # each of them is asked
            client = connect(e.hosts)
            client.sync("/")
            assert client.exists("/one")
            close(client)


def written_to(make, **options):
    """Three servers, and a client that writes all the time."""
    e = make(3, **options)
    e.wait_members(3)
    load = Load(e.hosts, writers=1)
    load.progress()
    return e, e.nodes, load


def test_5_6_7_8_10_11_22_members_follow_replicas(make):
    """An ensemble of one grows, shrinks, and survives what happens to its pods, under load."""
    e = make(1)
    nodes = e.nodes
    e.wait_members(1)
    load = Load(e.hosts, writers=1)
    for replicas in (3, 5, 3, 1, 3):
        e.scale(replicas)
        e.wait_members(replicas)
        load.progress()

    # The founder, which was the whole ensemble once.
    nodes.by_name("quoll-0").lose_disk()
    nodes.wait(lambda: "joining the ensemble" in nodes.by_name("quoll-0").log(), "the empty server")
    e.wait_members(3)
    load.progress()

    for pod in list(nodes.pods.values()):
        pod.kill()
    e.wait_members(3)
    load.progress()

    assert "membership in zoo.cfg is outdated" not in nodes.logs(10000)  # there is none

    acked = load.finish()
    e.scale(0)
    nodes.wait(lambda: not nodes.pods, "the end of all pods")
    e.cp.kubectl("delete", "statefulset", "quoll", "-n", e.ns)
    e.apply()
    e.scale(3)
    e.wait_members(3)
    assert acked <= written(e), f"loss\n{nodes.logs()}"


def test_19_25_rolling_restart(make):
    """Every pod is replaced, and comes back with another address. A client writes all the time and keeps its session. Then pods are evicted,
    as when nodes are drained: never two."""
    e, nodes, load = written_to(make)
    before = set(nodes.pods)
    e.cp.kubectl("rollout", "restart", "statefulset", "quoll", "-n", e.ns)
    e.wait_replaced(before)
    load.progress()
    check_writer(e, load)
    assert_one_at_a_time(nodes, 3)

    nodes.wait(lambda: e.evict("quoll-0") == 201, "the first eviction")
    assert e.evict("quoll-1") == 429
    nodes.wait(lambda: e.evict("quoll-1") == 201, "the next eviction")
    assert nodes.by_name("quoll-0").serves


def absences(nodes):
    """(time, name, back): when servers that were asked to stop had done so, and when they served again."""
    found = []
    for log in nodes.dir.glob("*.log"):
        ended = None
        for line in log.read_text(errors="replace").splitlines():
            time = line.split()[0]
            if "stopped at zxid" in line:
                ended = time
            elif ended and re.search("serving as (leader|follower)", line):
                found.append((ended, log.stem, time))
                ended = None
    return sorted(found)


def assert_one_at_a_time(nodes, count):
    gone = absences(nodes)
    assert len(gone) == count
    assert not [(a, b) for a, b in itertools.pairwise(gone) if b[0] < a[2]], gone


def test_20_21_pods_stopped_together(make):
    """All pods are deleted at once, then a rollout begins while one is away. They stop one after the other, and a client writes all the time."""
    e, nodes, load = written_to(make)
    before = set(nodes.pods)
    e.cp.kubectl("delete", "pod", "--all", "--wait=false", "-n", e.ns)
    e.wait_replaced(before)
    load.progress()

    before, away, last = set(nodes.pods), nodes.by_name("quoll-0"), nodes.by_name("quoll-2")
    away.broken = True
    away.kill()
    nodes.wait(lambda: not away.ready, "a pod that is not ready")
    e.cp.kubectl("rollout", "restart", "statefulset", "quoll", "-n", e.ns)
    nodes.wait(lambda: "delaying shutdown" in last.readyz()[1], "the pod that has to wait")
    load.progress()
    assert last.process.poll() is None
    away.broken = False
    e.wait_replaced(before)
    load.progress()

    check_writer(e, load)
    assert_one_at_a_time(nodes, 6)


def test_servers_exit_when_their_namespace_is_deleted(make):
    """Kubernetes deletes the pods before the StatefulSet, and creates no replacement."""
    e = make(3)
    e.wait_members(3)
    pods = list(e.nodes.pods.values())
    e.cp.kubectl("delete", "namespace", e.ns, "--wait=false")
    e.nodes.wait(lambda: all(pod.process.poll() is not None for pod in pods), "the exit of all servers")
    assert sum("the namespace is being deleted" in pod.log() for pod in pods) >= 1


def test_server_delays_its_exit_only_if_its_role_allows_the_probe(make):
    def log_of_deleted_pod():
        pod = e.nodes.by_name("quoll-0")
        e.cp.kubectl("delete", "pod", pod.name, "-n", e.ns, "--wait=false")
        e.nodes.wait(lambda: pod.process.poll() is not None, "the exit of the server")
        log = pod.log().rpartition("received SIGTERM")[2]  # pods of one name share a log
        e.nodes.wait(lambda: pod not in list(e.nodes.pods.values()), "a new pod")
        e.wait_members(3)
        return log

    e = make(3)
    e.wait_members(3)
    log = log_of_deleted_pod()
    assert "delaying exit" in log and "exit delay disabled" not in log

    role = e.cp.get(f"/apis/rbac.authorization.k8s.io/v1/namespaces/{e.ns}/roles/quoll")
    rules = [rule for rule in role["rules"] if rule.get("resourceNames") != ["quoll-probe"]]
    e.cp.kubectl("patch", "role", "quoll", "-n", e.ns, "--type=merge", "-p", json.dumps({"rules": rules}))
    log = log_of_deleted_pod()
    assert "exit delay disabled" in log and "delaying exit" not in log


def test_9_orphaned_pods(make):
    """The StatefulSet is deleted without its pods, as when its volumes are to be enlarged, and made again. The members stay."""
    e = make(3)
    nodes = e.nodes
    e.wait_members(3)
    load, before = Load(e.hosts, writers=1), set(nodes.pods)
    e.cp.kubectl("delete", "statefulset", "quoll", "--cascade=orphan", "-n", e.ns)
    nodes.wait(lambda: '"quoll" not found' in nodes.logs(), "a leader that has seen it")
    nodes.by_name("quoll-1").kill()
    e.wait_members(3)
    load.progress()
    e.apply()
    e.scale(5)
    e.wait_members(5)
    assert before < set(nodes.pods)
    check_writer(e, load)


@pytest.mark.parametrize("case, field, wrong", (
    (23, "image", "registry.example.org/missing:1"), (24, "args", ["server", "--kubernetes", "--data=/data", "--set=tickTime=soon"])))
def test_23_24_wrong_template(make, case, field, wrong):
    """An image that does not exist, and an error in the configuration: the first pod fails, the others serve until the template is right again."""
    e = make(3)
    nodes = e.nodes
    e.wait_members(3)
    load, others = Load(e.hosts, writers=1), {p.uid for p in nodes.pods.values() if p.name != "quoll-2"}

    def change(value):
        patch = [{"op": "replace", "path": f"/spec/template/spec/containers/0/{field}", "value": value}]
        e.cp.kubectl("patch", "statefulset", "quoll", "-n", e.ns, "--type=json", "-p", json.dumps(patch))

    container = e.cp.get(f"/apis/apps/v1/namespaces/{e.ns}/statefulsets/quoll")["spec"]["template"]["spec"]["containers"][0]
    change(wrong)
    nodes.wait(lambda: nodes.by_name("quoll-2").process.poll() == {23: 127, 24: 2}[case], "the pod that fails")
    load.progress()
    assert others < set(nodes.pods)
    change(container[field])
    e.wait_members(3)
    assert others < set(nodes.pods)
    check_writer(e, load)


def test_26_28_the_leader_goes(make):
    """Twenty times it is deleted, then it is killed while another pod is asked to end."""
    e, nodes, load = written_to(make)
    for _ in range(20):
        old = e.leader()
        e.cp.kubectl("delete", "pod", old.name, "--wait=false", "-n", e.ns)
        e.nodes.wait(lambda: old.uid not in nodes.pods, "a new pod")
        e.wait_members(3)
        load.progress()
        assert "transferring leadership" in old.log()
    print(f"longest wait of the writer when the leader is stopped: {load.longest:.2f} s")

    old = e.leader()
    other = next(p for p in nodes.pods.values() if p is not old)
    old.kill()
    e.cp.kubectl("delete", "pod", other.name, "--wait=false", "-n", e.ns)
    e.nodes.wait(lambda: other.uid not in nodes.pods, "a new pod")
    e.wait_members(3)
    assert "shutting down without the leader's consent" not in nodes.logs(1000)
    check_writer(e, load)


def test_27_stop_without_permission(make):
    """A server that has to wait is told to stop once more. Then its successor is to stop while there is no leader."""
    e = make(3)
    nodes = e.nodes
    e.wait_members(3)

    def take_away(name):
        nodes.by_name(name).broken = True
        nodes.by_name(name).kill()

    def delete_last():
        pod = nodes.by_name("quoll-2")
        e.cp.kubectl("delete", "pod", "quoll-2", "--wait=false", "-n", e.ns)
        return pod

    take_away("quoll-0")
    old = delete_last()
    nodes.wait(lambda: "delaying shutdown" in old.readyz()[1], "the pod that has to wait")
    # A signal within 500 ms of the first one is dropped as a duplicate.
    nodes.wait(lambda: old.process.terminate() or "shutting down immediately" in old.log(), "the second signal")
    nodes.wait(lambda: nodes.by_name("quoll-2") not in (None, old), "the next pod")
    assert "shutting down immediately" in old.log()

    nodes.wait(lambda: nodes.by_name("quoll-2").ready, "the next pod's service")
    take_away("quoll-1")
    old = delete_last()
    nodes.wait(lambda: nodes.by_name("quoll-2") not in (None, old), "the end of the pod")
    assert "shutting down without the leader's consent" in old.log()


def test_13_14_most_data_is_lost(make, build_dir):
    """Two of three servers without data serve nobody. Nor does the third, which has data, before an operator has accepted the loss."""
    e = make(3)
    nodes = e.nodes
    e.wait_members(3)
    nodes.wait(lambda: e.config_map()["state"] == "founded", "the end of the founding")
    load = Load(e.hosts, writers=1)
    load.progress()
    acked = load.finish()
    last = nodes.by_name("quoll-2")
    last.broken = True
    last.kill()
    for name in ("quoll-0", "quoll-1"):
        nodes.by_name(name).lose_disk()
        nodes.wait(lambda n=name: "joining the ensemble" in nodes.by_name(n).readyz()[1], "the empty server")
    nodes.wait(lambda: not [p for p in nodes.pods.values() if p.ready], "the end of the service")
    last.broken = False
    nodes.wait(lambda: "Not voting for lack of data: server 1, server 2" in nodes.by_name("quoll-2").readyz()[1], "the reason why nobody serves")
    assert not [p.name for p in nodes.pods.values() if p.ready]

    e.scale(0)
    nodes.wait(lambda: not nodes.pods, "the end of all pods")
    done = subprocess.run([build_dir / "quoll", "ensemble", "recover", nodes.dir / "quoll-2", "--accept-loss"], capture_output=True, text=True, check=True)
    assert "last served by the voters 1, 2, 3" in done.stdout
    e.scale(3)
    e.wait_members(3)
    assert acked <= written(e), f"loss\n{nodes.logs()}"


def test_15_all_data_is_lost(make):
    """The ConfigMap knows that there was an ensemble, so no empty one takes its place."""
    e = make(3)
    nodes = e.nodes
    e.wait_members(3)
    nodes.wait(lambda: e.config_map()["state"] == "founded", "the end of the founding")
    for pod in list(nodes.pods.values()):
        pod.lose_disk()
    nodes.wait(lambda: all("delete the ConfigMap quoll-ensemble" in p.readyz()[1] for p in nodes.pods.values()), "the way out")
    assert not [p.name for p in nodes.pods.values() if p.ready]

    e.cp.kubectl("delete", "configmap", "quoll-ensemble", "-n", e.ns)
    for pod in list(nodes.pods.values()):
        pod.kill()
    e.wait_members(3)


def test_46_begins_with_a_backup(make, build_dir, tmp_path):
    """Taken from a pod while a client writes. After all data was lost it is put into the first volume, and the client goes on by itself."""
    e, nodes, load = written_to(make, args=["--set=admin.enableServer=true"])
    backup = tmp_path / "backup"
    acked = set(load.acked)
    nodes.host_of("quoll-1").run(build_dir / "quoll", "snapshot", "save", backup, "--http", "127.0.0.1:8080")
    load.progress()

    e.scale(0)
    nodes.wait(lambda: not nodes.pods, "the end of all pods")
    nodes.empty_volumes()
    e.cp.kubectl("delete", "configmap", "quoll-ensemble", "-n", e.ns)
    subprocess.run([build_dir / "quoll", "snapshot", "restore", backup, nodes.dir / "quoll-0"], check=True)
    e.scale(3)
    e.wait_members(3)
    assert acked <= written(e), f"loss\n{nodes.logs()}"
    load.progress()
    load.finish()


def test_one_replica_does_not_bootstrap_beside_old_claims(make):
    e = make(3)
    nodes = e.nodes
    e.wait_members(3)
    load = Load(e.hosts, writers=1)
    load.progress()
    acked = load.finish()
    e.cp.kubectl("delete", "statefulset", "quoll", "--cascade=foreground", "-n", e.ns)
    e.cp.kubectl("delete", "pvc", "data-quoll-0", "-n", e.ns)
    kustomization = json.loads((e.dir / "kustomization.yaml").read_text())
    (e.dir / "kustomization.yaml").write_text(json.dumps({**kustomization, "replicas": [{"name": "quoll", "count": 1}]}))
    e.apply()
    nodes.wait(lambda: "not bootstrapping: the claim data-quoll-2" in nodes.logs(), "the refusal")
    assert nodes.by_name("quoll-0").readyz()[0] == 503
    e.scale(3)
    e.wait_members(3)
    assert acked <= written(e), f"loss\n{nodes.logs()}"
