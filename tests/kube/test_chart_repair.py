"""An upgrade with corrected values repairs the servers."""

import json

import pytest

import guide
from release import IMAGE, SMALL, Refused, Release
from statefulset import DEPLOY

WRONG = "registry.example.org/mistyped:1"


def classes(ns):
    return {claim["metadata"]["name"]: claim["spec"].get("storageClassName") for claim in ns.get("pvc")["items"]}


def follow_refusal(ns, values):
    """Runs the command that Helm prints instead of deleting a claim."""
    before = ns.identities("statefulset,pvc")
    with pytest.raises(Refused, match="of a pending claim") as refused:
        ns.helm("upgrade", "--install", "quoll", DEPLOY, values=values)
    assert ns.identities("statefulset,pvc") == before
    (command,) = (line.split() for line in str(refused.value).splitlines() if line.startswith("  kubectl"))
    ns.kubectl(*command[1:])


def stuck(namespace, status):
    """A release whose only pod has this status, and whose ConfigMap is missing."""
    ns = namespace()
    ns.stop_kubelet()
    ns.helm("install", "quoll", DEPLOY, values={**SMALL, "image": WRONG, "replicas": 1})
    ns.kubectl("wait", "--for=create", "pod/quoll-0")
    unready = {"conditions": [{"type": "Ready", "status": "False"}], **status}
    ns.cp.patch(f"/api/v1/namespaces/{ns.name}/pods/quoll-0/status", {"status": unready})
    return ns


def correct(ns):
    return ns.helm("upgrade", "quoll", DEPLOY, "--reuse-values", values={"image": IMAGE})


def test_statefulset_that_owns_its_claims_is_not_deleted(namespace):
    ns = stuck(namespace, {})
    policy = {"spec": {"persistentVolumeClaimRetentionPolicy": {"whenDeleted": "Delete"}}}
    ns.kubectl("patch", "statefulset", "quoll", "-p", json.dumps(policy))
    before = ns.identities()
    assert "delete pod quoll-0" in correct(ns)
    assert ns.identities() == before


def test_correction_has_no_hook_that_a_post_renderer_would_see_twice(namespace):
    ns = stuck(namespace, {})
    before = ns.identities()
    correct(ns)
    assert ns.identities() == before and "kind: StatefulSet" not in ns.helm("get", "hooks", "quoll")


def test_wrong_image_of_a_first_installation(namespace):
    ns = namespace()
    ns.helm("install", "quoll", DEPLOY, values={**SMALL, "image": WRONG})
    ns.wait(lambda: [pod.ready for pod in list(ns.nodes.pods.values())] == [False] * 3, "three failing pods")
    claims = ns.identities("pvc,service")
    guide.follow(ns, "Correct a first installation", **SMALL)
    assert ns.identities("pvc,service") == claims

    release, before = Release(ns, "quoll", "quoll"), ns.identities()
    release.connect().create("/kept")
    release.upgrade(podAnnotations={"restart": "1"})
    assert ns.identities() == before and release.connect().exists("/kept")


def test_wrong_image_of_an_upgrade_and_then_of_all_servers(namespace):
    """Once the servers have formed an ensemble, the StatefulSet stays, and the notes name the pods to delete."""
    ns = namespace()
    release = ns.install(**SMALL)
    release.connect().create("/kept")
    ns.wait(lambda: ns.get("configmap", "quoll-ensemble")["data"]["state"] == "founded", "the end of the bootstrap")
    before = ns.identities()

    def mistype():
        ns.helm("upgrade", "quoll", DEPLOY, values={**SMALL, "image": WRONG})
        ns.wait(lambda: ns.nodes.by_name("quoll-2").program == "mistyped", "the first failing pod")
        ns.wait_ready(2)

    mistype()
    release.upgrade(image=IMAGE)
    mistype()
    ns.kubectl("delete", "pod", "--all", "--force")
    ns.wait(
        lambda: [(pod.program, pod.ready) for pod in release.pods("server")] == [("mistyped", False)] * 3,
        "failing pods",
    )
    ns.wait_ready(0)
    notes = ns.helm("upgrade", "quoll", DEPLOY, values={**SMALL, "image": IMAGE})
    (command,) = (line.split() for line in notes.splitlines() if "delete pod" in line)
    ns.kubectl(*command[1:])
    ns.wait(lambda: sum(bool(pod.serves) for pod in release.pods("server")) == 3, "three servers")
    assert ns.identities() == before and release.connect().exists("/kept")


@pytest.mark.parametrize("corrected, reinstall", (("fast", False), (None, False), (None, True)))
def test_wrong_storage_class(namespace, corrected, reinstall):
    ns = namespace()
    ns.stop_kubelet()
    values = {**SMALL, "image": IMAGE, "backup": {"enabled": True}}
    ns.helm("install", "quoll", DEPLOY, values={**values, "global": {"storageClass": "mistyped"}})
    ns.wait(lambda: list(classes(ns).values()) == ["mistyped"] * 4, "four claims")
    ns.kubectl("patch", "pvc", "data-quoll-1", "-p", json.dumps({"spec": {"volumeName": "has-data"}}))
    bound = ns.get("pvc", "data-quoll-1")["metadata"]["uid"]

    if reinstall:
        ns.helm("uninstall", "quoll")
    values["global"] = {"storageClass": corrected}
    follow_refusal(ns, values)
    ns.helm("upgrade", "--install", "quoll", DEPLOY, values=values)
    expected = {
        "data-quoll-0": corrected,
        "data-quoll-1": "mistyped",
        "data-quoll-2": corrected,
        "quoll-backup": corrected,
    }
    ns.wait(lambda: classes(ns) == expected, "new claims")
    assert ns.get("pvc", "data-quoll-1")["metadata"]["uid"] == bound


def test_wrong_storage_class_of_a_restore(namespace):
    ns = namespace()
    ns.stop_kubelet()
    restore = {"volume": {"emptyDir": {}}}
    for name in "mistyped", "fast":
        values = {**SMALL, "image": IMAGE, "restore": restore, "persistence": {"storageClass": name}}
        if name == "fast":
            follow_refusal(ns, values)
        ns.helm("upgrade", "--install", "quoll", DEPLOY, values=values)
        ns.wait(lambda name=name: list(classes(ns).values()) == [name] * 3, "three claims")
