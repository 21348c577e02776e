"""The recovery procedures of docs/kubernetes.md. The commands are taken from that page."""
import json
import shutil

import pytest
from kazoo.security import make_digest_acl

import guide
from guide import documented
from harness.apache import ApacheServer
from harness.clients import Load
from node import LAST_RELEASE
from release import IMAGE, ROLLOUT_S, SMALL, Refused, Release, assert_read_only, released_chart
from statefulset import DEPLOY


def run_install(ns, command, *more):
    assert command[:2] == ["helm", "install"] or command[:3] == ["helm", "upgrade", "--install"]
    ns.helm(*command[1:], "--wait", f"--timeout={ROLLOUT_S}s", *more)
    return Release(ns, "quoll", "quoll")


def test_scheduled_backup_is_restored_into_an_empty_namespace(namespace):
    old = namespace()
    backups = old.shares / "quoll"
    volume = {"csi": {"driver": "nfs.csi.k8s.io", "volumeAttributes": {"server": "nas", "share": "/quoll"}}}
    release = old.install(backup={"enabled": True, "schedule": "* * * * *", "keep": 2, "volume": volume})
    release.check_discovery("my-service")
    owner = release.connect(auth_data=[("digest", "app:secret")])
    owner.create("/private", b"only app reads this", acl=[make_digest_acl("app", "secret", all=True)])
    release.run_backup("first")
    release.run_backup("second")
    load = release.load()
    acked, earlier = set(load.acked), {job["metadata"]["name"] for job in old.get("jobs")["items"]}

    def scheduled():
        return [
            j for j in old.get("jobs")["items"] if j["metadata"]["name"] not in earlier and j["status"].get("succeeded")
        ]

    old.wait(scheduled, "the next scheduled backup")
    load.finish()
    password = release.password("sync")
    release.uninstall(keep_volumes=False)
    assert len(list(backups.glob("*.snapshot"))) == 2

    new = namespace()
    restored = run_install(new, documented(new, "Restore a backup", **guide.values("Restore a backup"))[-1])
    restored.assert_has(acked)
    assert restored.connect(auth_data=[("digest", "app:secret")]).get("/private")[0] == b"only app reads this"
    assert restored.password("sync") != password
    restored.check_discovery("new-service")
    assert_read_only(restored.connect(), restored.znode("new-service"))

    # The value stays in the release, and restores nothing again.
    restored.connect().delete("/private")
    restored.upgrade(podAnnotations={"restart": "1"})
    assert not restored.connect().exists("/private")


def test_restore_never_replaces_data(namespace):
    ns = namespace()
    release = ns.install(backup={"enabled": True}, **SMALL)
    load = release.load()
    acked = load.finish()
    release.run_backup("last")
    release.connect().create("/later")
    restore = {
        "restore": {"volume": {"persistentVolumeClaim": {"claimName": "quoll-backup"}}},
        "backup": {"enabled": True},
        **SMALL,
    }
    assert "Nothing is restored" in ns.helm("upgrade", "quoll", DEPLOY, "--reuse-values", values=restore)
    release.uninstall(keep_volumes=True)
    ns.kubectl("delete", "pvc", "data-quoll-0")
    assert ns.install(**restore).connect().exists("/later")

    release.uninstall(keep_volumes=False)
    ns.install(**restore)
    release.assert_has(acked)
    assert not release.connect().exists("/later")


def test_all_lost_volumes_are_restored_by_one_upgrade(namespace):
    ns, restore = namespace(), guide.values("Restore a backup")
    values = {"backup": {"enabled": True, **restore["restore"]}, **SMALL}
    release = ns.install(**values)
    acked = release.load().finish()
    release.run_backup("last")
    servers = release.pods("server")
    for pod in servers:
        pod.broken = True
        pod.lose_disk()
    for pod in servers:
        pod.broken = False
    ns.wait(lambda: all("joining the ensemble" in pod.readyz()[1] for pod in servers), "three empty servers")
    ns.wait(lambda: not ns.get("statefulset", "quoll")["status"].get("readyReplicas"), "no ready pod")
    run_install(ns, documented(ns, "Restore a backup", **values, **restore)[-1], "--wait-for-jobs").assert_has(acked)


@pytest.mark.parametrize("commit", ["current", LAST_RELEASE])
def test_lost_volume_is_restored_by_one_kubectl_apply(namespace, tmp_path, commit):
    ns, restore = namespace(), guide.values("Restore a backup")
    chart = DEPLOY if commit == "current" else released_chart(commit, tmp_path)
    values = {"image": IMAGE, "replicas": 1, "backup": {"enabled": True, **restore["restore"]}, **SMALL}
    secret = ns.helm("template", "quoll", chart, "-s", "templates/secret.yaml", values=values)
    ns.kubectl("create", "-f", "-", stdin=secret)
    values["auth"] = {"existingSecret": "quoll-auth"}

    def deploy(**more):
        ns.kubectl("apply", "-f", "-", stdin=ns.helm("template", "quoll", chart, "--no-hooks", values=values | more))

    deploy()
    ns.wait_ready(1)
    release = Release(ns, "quoll", "quoll")
    release.connect().create("/saved")
    release.run_backup("last")
    (pod,) = release.pods("server")
    pod.lose_disk()
    ns.wait(lambda: "joining the ensemble" in pod.readyz()[1], "an empty server")
    deploy(**restore)
    ns.kubectl("wait", "job", "--all", "--for=condition=Complete", f"--timeout={ROLLOUT_S}s")
    ns.wait_ready(1)
    assert release.connect().exists("/saved")


def test_interrupted_restore_starts_no_empty_ensemble_and_can_be_repeated(namespace):
    ns, restore = namespace(), guide.values("Restore a backup")
    values = {"backup": {"enabled": True, **restore["restore"]}, **SMALL}
    release = ns.install(**values)
    release.connect().create("/saved")
    release.run_backup("last")
    release.connect().create("/later")
    stop, *_, delete, start = documented(ns, "Restore a backup", **values, **restore)

    def stop_servers():
        ns.cp.call(*stop)
        ns.wait(lambda: not release.pods("server"), "the end of all servers")

    def await_joining(count):
        ns.wait(lambda: sum("joining the ensemble" in pod.readyz()[1] for pod in release.pods("server")) == count,
                f"{count} empty servers")

    def answers():
        annotations = ns.get("configmap", "quoll-ensemble")["metadata"]["annotations"]
        return [annotations.get(f"quoll.dev/restore-answer-{n}", "").split(" ")[0] for n in range(3)]

    stop_servers()
    ns.kubectl("delete", "pvc", "data-quoll-0", "data-quoll-1")
    ns.cp.call(*start)
    ns.wait(lambda: answers() == ["empty", "empty", "data"], "the answers to the Job")
    assert not any(pod.serves for pod in release.pods("server"))

    stop_servers()
    ns.cp.call(*delete)
    ns.helm("rollback", "quoll", "1")
    await_joining(3)

    stop_servers()
    ns.cp.call(*delete)
    client = run_install(ns, start, "--wait-for-jobs").connect()
    assert client.exists("/saved") and not client.exists("/later")


def test_unusable_backup_is_noticed_before_the_claims_are_deleted(namespace):
    ns, restore = namespace(), guide.values("Restore a backup")["restore"]
    values = {"replicas": 1, "backup": {"enabled": True, **restore}, **SMALL}
    release = ns.install(**values)
    release.connect().create("/saved")
    release.run_backup("last")
    release.connect().create("/later")
    (backup,) = (ns.shares / "quoll").glob("*.snapshot")
    backup.with_name("corrupt").write_bytes(backup.read_bytes()[:-100])
    for path in "mistyped", "corrupt":
        with pytest.raises(Refused, match="quoll-test-restore"):
            guide.follow(ns, "Restore a backup", **values, restore={**restore, "path": path})
    release.upgrade(replicas=1)
    assert release.connect().exists("/later")

    guide.follow(ns, "Restore a backup", **values, restore={**restore, "path": backup.name})
    ns.wait_ready(1)
    assert release.connect().exists("/saved") and not release.connect().exists("/later")


def test_installation_without_servers_is_restored_when_kubectl_scales_it(namespace):
    old, new, restore = namespace(), namespace(), guide.values("Restore a backup")
    release = old.install(replicas=1, backup={"enabled": True, **restore["restore"]}, **SMALL)
    release.connect().create("/saved")
    release.run_backup("last")
    restored = new.install(replicas=0, **restore, **SMALL)
    assert new.get("jobs")["items"]
    new.kubectl("scale", "statefulset", "quoll", "--replicas=1")
    new.wait_ready(1)
    assert restored.connect().exists("/saved")


def test_unchanged_values_restore_again_with_kubectl_apply_but_only_on_empty_volumes(namespace):
    ns, restore = namespace(), guide.values("Restore a backup")
    values = {"image": IMAGE, "replicas": 1, "backup": {"enabled": True, **restore["restore"]}, **SMALL}
    secret = ns.helm("template", "quoll", DEPLOY, "-s", "templates/secret.yaml", values=values)
    ns.kubectl("create", "-f", "-", stdin=secret)
    values["auth"] = {"existingSecret": "quoll-auth"}

    def deploy(**more):
        manifests = ns.helm("template", "quoll", DEPLOY, "--no-hooks", values=values | more)
        ns.kubectl("apply", "-f", "-", "--prune", "-l", "app.kubernetes.io/instance=quoll",
                   "--prune-allowlist=batch/v1/Job", stdin=manifests)

    deploy()
    ns.wait_ready(1)
    release, delete = Release(ns, "quoll", "quoll"), documented(ns, "Restore a backup")[-2]
    for name, deleted in ("first", True), ("second", True), ("third", False):
        release.connect().create(f"/{name}")
        release.run_backup(name)
        release.connect().create("/later")
        deploy(replicas=0, **restore)
        ns.wait(lambda: not release.pods("server"), "the end of the server")
        if deleted:
            ns.cp.call(*delete)
        deploy(**restore)
        ns.kubectl("wait", "job", "--all", "--for=condition=Complete", f"--timeout={ROLLOUT_S}s")
        ns.wait_ready(1)
        assert release.connect().exists(f"/{name}") and bool(release.connect().exists("/later")) != deleted


def test_restore_that_has_not_served_is_dropped_only_on_purpose(namespace):
    ns, values = namespace(), {"image": IMAGE, **SMALL}
    ns.helm("install", "quoll", DEPLOY, "--set=restore.volume.emptyDir.medium=Memory", values=values)
    ns.wait(lambda: "quoll-ensemble" in ns.kubectl("get", "configmaps"), "a server that has recorded the restore")
    with pytest.raises(Refused, match="cannot drop a restore") as refused:
        ns.helm("upgrade", "quoll", DEPLOY, values=values)
    ns.cp.call(*next(line for line in str(refused.value).splitlines() if " annotate " in line).split())
    ns.helm("upgrade", "quoll", DEPLOY, "--wait", f"--timeout={ROLLOUT_S}s", values=values)
    assert Release(ns, "quoll", "quoll").connect().get_children("/") == ["zookeeper"]


@pytest.mark.parametrize("remedy", ["set them again", "delete the ConfigMap quoll-ensemble"], ids=["resume", "cancel"])
def test_rollback_of_a_restore_that_has_not_served_starts_no_empty_ensemble(namespace, remedy):
    ns, restore = namespace(), guide.values("Restore a backup")["restore"]
    values = {"image": IMAGE, "backup": {"enabled": True, **restore}, **SMALL}
    release = ns.install(**values)
    release.connect().create("/saved")
    release.run_backup("last")
    ns.helm("uninstall", "quoll", "--keep-history")
    ns.wait(lambda: not release.pods("server"), "the end of all servers")
    ns.cp.call(*documented(ns, "Uninstall")[1])

    def await_message(text):
        ns.wait(lambda: any(text in pod.readyz()[1] for pod in release.pods("server")), text)

    ns.helm("install", "quoll", DEPLOY, "--replace", values={**values, "restore": {**restore, "path": "missing"}})
    await_message("waiting for the backup")
    ns.helm("rollback", "quoll", "1")
    await_message("restore values removed")
    assert remedy in release.pods("server")[0].readyz()[1]
    assert ns.get("configmap", "quoll-ensemble")["data"]["state"] == "founding"
    if remedy == "set them again":
        release.upgrade("--wait-for-jobs", restore=restore)
    else:
        ns.kubectl("delete", "configmap", "quoll-ensemble")
    ns.wait_ready(3)
    assert bool(release.connect().exists("/saved")) == (remedy == "set them again")


def test_reinstallation_without_volumes_bootstraps(namespace):
    ns = namespace()
    ns.install(**SMALL).connect().create("/old")
    for command in documented(ns, "Uninstall"):
        ns.cp.call(*command)
    assert not ns.install(**SMALL).connect().exists("/old")


def test_lost_quorum_is_recovered_by_one_command(namespace):
    ns = namespace()
    release = ns.install(**SMALL)
    acked = release.load().finish()
    servers = release.pods("server")
    ns.wait(
        lambda: all(
            pod.exec("quoll", "stat", max(acked, key=lambda p: int(p.split("-")[1]))).returncode == 0 for pod in servers
        ),
        "all writes everywhere",
    )
    for pod in servers[:2]:
        pod.broken = True
        pod.lose_disk()
    for pod in servers[:2]:
        pod.broken = False
    ns.wait(
        lambda: "Not voting for lack of data" in servers[2].readyz()[1], "the reason why the ensemble is unavailable"
    )

    for command in documented(ns, "Recover from a lost quorum"):
        _, _, _, verb, pod, _, *args = command
        assert verb == "exec"
        done = ns.nodes.by_name(pod).exec(*args)
        assert "last served by the voters 1, 2, 3" in done.stdout, done.stderr
    assert done.returncode == 0
    ns.wait(lambda: all(pod.serves for pod in servers), "three servers")
    ns.wait_ready(3)
    release.upgrade(podAnnotations={"restart": "1"})
    release.assert_has(acked)


def test_volumes_of_apache_zookeeper_are_adopted(namespace, tmp_path):
    """The official image has one volume for snapshots and one for logs."""
    ns = namespace()
    with ApacheServer(props={"dataLogDir": tmp_path / "datalog"}) as apache:
        load = Load(apache.address, writers=1)
        load.progress()
        acked = load.finish()
        apache.stop()
        (snapshots,) = apache.datadir.rglob("version-2")
        for claim, files in ("data-zk-0", snapshots), ("datalog-zk-0", tmp_path / "datalog/version-2"):
            ns.kubectl(
                "create",
                "-f",
                "-",
                stdin=json.dumps(
                    {
                        "apiVersion": "v1",
                        "kind": "PersistentVolumeClaim",
                        "metadata": {"name": claim},
                        "spec": {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}},
                    }
                ),
            )
            shutil.copytree(files, ns.nodes.volumes.claim(claim) / "version-2")
    release = run_install(ns, documented(ns, "Adopt the volumes of Apache ZooKeeper")[0])
    release.upgrade(podAnnotations={"restart": "1"})
    release.assert_has(acked)
    release.check_discovery("my-service")
