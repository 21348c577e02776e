"""No ordinary step with the chart starts an empty ensemble, deletes a certificate or loses the quorum."""

import json
import subprocess

import pytest

import guide
from release import IMAGE, SMALL, Refused, released_chart
from rendering import parent
from statefulset import DEPLOY

ONE = {**SMALL, "replicas": 1}


@pytest.mark.parametrize("named", ({"fullnameOverride": "zk-old"}, {"nameOverride": "old"}), ids=("fullname", "name"))
def test_prefix_cannot_change_while_the_claims_exist(namespace, named):
    ns = namespace()
    release = ns.install("zk", "zk-old", **ONE, **named)
    release.connect().create("/kept")
    others = [{"image": IMAGE, **ONE, **other} for other in ({}, {"nameOverride": "new"}, {"fullnameOverride": "new"})]
    for values in others:
        with pytest.raises(Refused, match="cannot rename.*set fullnameOverride=zk-old"):
            ns.helm("upgrade", "zk", DEPLOY, values=values)
    release.uninstall(keep_volumes=True)
    for values in others:
        with pytest.raises(Refused, match="beside the claims data-zk-old-0.*set fullnameOverride=zk-old"):
            ns.helm("install", "zk", DEPLOY, values=values)
    ns.helm("install", "other", DEPLOY, "--dry-run=server", values=others[0])

    release = ns.install("zk", "zk-old", **ONE, fullnameOverride="zk-old")
    assert release.connect().exists("/kept")
    release.uninstall(keep_volumes=False)
    ns.install("zk", "zk-quoll", **ONE)


def test_claims_of_the_first_chart_are_not_left_behind(namespace, tmp_path):
    ns = namespace()
    ns.install("zk", "quoll", released_chart("eedffe4a", tmp_path), replicas=1).uninstall(keep_volumes=True)
    with pytest.raises(Refused, match="set fullnameOverride=quoll"):
        ns.install("zk", **ONE)


def test_copies_of_the_chart_in_one_release_keep_their_prefixes(namespace, tmp_path):
    ns, shop = namespace(), tmp_path / "shop"

    def named(name):
        return {**SMALL, "image": IMAGE, "replicas": 0, "nameOverride": name}

    ns.helm("install", "shop", parent(shop, {"quoll": named("a")}))
    with pytest.raises(Refused, match="cannot rename.*together with the dependency"):
        ns.helm("upgrade", "shop", parent(shop, {"zookeeper": named("b")}, ["zookeeper"]))

    parent(shop, {"quoll": named("a")})
    parent(shop / "charts/solr", {"quoll": named("b")})
    for _ in range(2):
        ns.helm("upgrade", "shop", shop)
    assert set(ns.identities("statefulset")) == {("StatefulSet", "shop-a"), ("StatefulSet", "shop-b")}
    with pytest.raises(Refused, match="cannot rename the release's objects from shop-b to shop-c"):
        ns.helm("upgrade", "shop", shop, "--set=solr.quoll.nameOverride=c")


def test_changed_prefix_starts_no_server_without_lookup(namespace):
    ns = namespace()

    def apply(**values):
        manifests = ns.helm("template", "quoll", DEPLOY, "--skip-tests", values={"image": IMAGE, **ONE, **values})
        ns.kubectl("apply", "-f", "-", stdin=manifests)

    apply()
    ns.wait_ready(1)
    with pytest.raises(subprocess.CalledProcessError) as refused:
        apply(fullnameOverride="new")
    assert "quoll-quoll-prefix" in refused.value.stderr and "immutable" in refused.value.stderr
    ns.wait(lambda: "the key new" in str(ns.nodes.waiting.get("new-0")), "a pod that cannot start")
    apply()


@pytest.fixture
def cert_manager_api(control_plane):
    """Only the definitions: nothing issues certificates."""
    schema = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
    names = ["certificates.cert-manager.io", "issuers.cert-manager.io"]
    for name, kind in zip(names, ("Certificate", "Issuer")):
        spec = {
            "group": "cert-manager.io",
            "scope": "Namespaced",
            "names": {"kind": kind, "plural": name.split(".")[0]},
            "versions": [{"name": "v1", "served": True, "storage": True, "schema": schema}],
        }
        definition = {
            "apiVersion": "apiextensions.k8s.io/v1",
            "kind": "CustomResourceDefinition",
            "metadata": {"name": name},
        }
        control_plane.apply(json.dumps({**definition, "spec": spec}))
    control_plane.kubectl("wait", "--for=condition=Established", "crd", *names)
    yield
    control_plane.kubectl("delete", "crd", *names)


@pytest.mark.parametrize("commit", ("46d74126", None), ids=("second-chart", "this-chart"))
def test_certificates_survive_when_their_secrets_are_pinned(namespace, cert_manager_api, tmp_path, commit):
    ns = namespace()
    values = {"image": IMAGE, "replicas": 0, "tls": {"enabled": True, "clientAuth": True}, "console": {"enabled": True}}
    ns.helm("install", "quoll", released_chart(commit, tmp_path) if commit else DEPLOY, values=values)
    before = ns.identities("certificate,issuer")
    assert len(before) == 6
    pinned = {
        "tls": {"existingSecret": "quoll-tls", "existingClientSecret": "quoll-client-tls"},
        "console": {"enabled": False},
    }
    for _ in range(2):
        ns.helm("upgrade", "quoll", DEPLOY, "--reuse-values", values={**pinned, "sync": {"protect": False}})
    ns.helm("uninstall", "quoll")
    assert ns.identities("certificate,issuer") == before and ns.get("secret", "quoll-auth")


def test_upgrade_while_a_server_is_down_keeps_the_quorum(namespace):
    ns = namespace()
    release = ns.install(**SMALL)
    first, *others = release.pods("server")
    first.broken = True
    first.kill()
    ns.wait_ready(2)
    load, changed = release.load(), {"podAnnotations": {"more": "memory"}}
    with pytest.raises(Refused, match="without losing the quorum: not ready: quoll-0"):
        release.upgrade(**changed)
    for replicas in 1, 2:
        with pytest.raises(Refused, match="cannot scale down.*not ready: quoll-0"):
            release.upgrade(replicas=replicas)
    notes = ns.helm("upgrade", "quoll", DEPLOY, "--reuse-values", "--set=pdb.maxUnavailable=0")  # restarts nothing
    assert "delete pod quoll-0 --ignore-not-found\n" in notes

    patch, hold, delete, wait, resume = guide.documented(ns, "Upgrade while a server is down", **SMALL, **changed)
    ns.kubectl(*patch[1:])
    ns.helm(*hold[1:])
    with pytest.raises(Refused, match="without losing the quorum"):
        ns.helm(*resume[1:])
    ns.kubectl(*delete[1:])
    ns.kubectl(*wait[1:])
    assert release.pods("server")[1:] == others
    ns.helm(*resume[1:])
    assert [pod.metadata["annotations"]["more"] for pod in release.pods("server")] == ["memory"] * 3
    release.assert_has(load.finish())
    assert load.lost_sessions == 0
