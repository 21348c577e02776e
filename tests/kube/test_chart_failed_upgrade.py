"""After a failed upgrade, the old values or a rollback leave the objects and pods that the release had before."""
import contextlib
import json
import subprocess
import time

import pytest
import yaml

import guide
from release import IMAGE, Refused
from rendering import EVERYTHING
from statefulset import DEPLOY

ON, OFF = {"enabled": True}, {"enabled": False}
BARE = {"image": IMAGE, "replicas": 0, "sync": OFF, "dns": OFF, "networkPolicy": OFF}
COMPONENTS = [name for name, values in yaml.safe_load((DEPLOY / "values.yaml").read_text()).items()
              if isinstance(values, dict) and "enabled" in values and name not in ("tls", "bitnami")]
# For each case: the values of the release, and those of the failed upgrade.
CHANGES = {
    "every-component": ({}, {name: EVERYTHING.get(name, ON) for name in COMPONENTS}),
    "dns-to-replicas": ({"dns": ON}, {"dns": {"replicas": 2}}),
    "dns-to-each-node": ({"dns": {"replicas": 2}}, {"dns": ON}),
    "role-in-another-namespace": ({}, {"sync": {"enabled": True, "namespaces": ["default"]}}),
}
KINDS = ("statefulset,deployment,daemonset,cronjob,job,pod,service,pdb,networkpolicy,configmap,secret,pvc,"
         "serviceaccount,role,rolebinding,clusterrole,clusterrolebinding,podmonitor,prometheusrule")
KEPT = {"Secret", "PersistentVolumeClaim"}  # "Uninstall" in the guide


@pytest.fixture(name="ns")
def namespace_without_kubelet(namespace):
    """No pod becomes ready by itself, so an upgrade with --wait fails."""
    ns = namespace(level="privileged")
    ns.stop_kubelet()
    return ns


@pytest.fixture(scope="module", autouse=True)
def prometheus_operator(control_plane):
    """Only its kinds."""
    group, schema = "monitoring.coreos.com", {"type": "object", "x-kubernetes-preserve-unknown-fields": True}
    names = {f"{kind.lower()}s.{group}": kind for kind in ("PodMonitor", "PrometheusRule")}
    for name, kind in names.items():
        versions = [{"name": "v1", "served": True, "storage": True, "schema": {"openAPIV3Schema": schema}}]
        spec = {"group": group, "scope": "Namespaced", "names": {"kind": kind, "plural": name.split(".")[0]}}
        control_plane.apply(yaml.dump({"apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition",
                                       "metadata": {"name": name}, "spec": {**spec, "versions": versions}}))
    control_plane.kubectl("wait", "--for=condition=Established", "crd", *names)
    yield
    control_plane.kubectl("delete", "crd", *names)


def deploy(ns, values, *flags):
    values = {**BARE, "commonLabels": {"test": ns.name}, **values}
    ns.helm("upgrade", "--install", "quoll", DEPLOY, *flags, values=values)


def fail(ns, values):
    with pytest.raises(Refused, match="context deadline|not ready"):
        deploy(ns, values, "--wait", "--timeout=1s")


def next_second():
    """Creation times have a resolution of one second."""
    time.sleep(1)


def hooks(ns, values, *flags):
    """The pre-upgrade hooks that an upgrade would run."""
    text = ns.helm("upgrade", "quoll", DEPLOY, "--dry-run=server", "-o", "json", *flags, values={**BARE, **values})
    return {(hook["kind"], hook["name"]) for hook in json.loads(text)["hooks"] if "pre-upgrade" in hook["events"]}


@contextlib.contextmanager
def policy(ns, expression):
    """Admits a new Deployment or Service only if the expression is true. It refuses a Service without ports."""
    def refuses():
        try:
            ns.kubectl("create", "service", "clusterip", "probe", "--clusterip=None", "--dry-run=server")
        except subprocess.CalledProcessError as e:
            return "ValidatingAdmissionPolicy" in e.stderr

    rule = {"apiGroups": ["", "apps"], "apiVersions": ["v1"], "operations": ["CREATE"],
            "resources": ["services", "deployments"]}
    match = {"resourceRules": [rule], "namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": ns.name}}}
    specs = {"ValidatingAdmissionPolicy": {"matchConstraints": match, "validations": [{"expression": expression}]},
             "ValidatingAdmissionPolicyBinding": {"policyName": ns.name, "validationActions": ["Deny"]}}
    head = {"apiVersion": "admissionregistration.k8s.io/v1", "metadata": {"name": ns.name}}
    ns.cp.apply(yaml.dump_all({**head, "kind": kind, "spec": spec} for kind, spec in specs.items()))
    ns.wait(refuses, "the policy")
    yield
    ns.kubectl("delete", ",".join(specs), ns.name)
    ns.wait(lambda: not refuses(), "the end of the policy")


def objects(ns):
    """The UIDs of the release's objects in all namespaces, and of its pods."""
    found = ns.get(KINDS, "--all-namespaces", "-l", f"test={ns.name}")["items"] + ns.get("pods")["items"]
    return {(o["kind"], o["metadata"]["name"]): o["metadata"]["uid"] for o in found}


def replaceable(ns):
    return {key: uid for key, uid in objects(ns).items() if key[0] not in KEPT}


def make_pods_ready(ns):
    def settled():
        for pod in ns.get("pods")["items"]:
            ns.cp.status(ns.name, pod["metadata"]["name"], "192.0.2.1", True)
        statuses = [o["status"] for o in ns.get("deployment,daemonset")["items"]]
        return all(s.get("availableReplicas") == 2 or 0 < s.get("numberAvailable", 0) == s["desiredNumberScheduled"]
                   for s in statuses)

    ns.wait(settled, "ready pods")


@pytest.mark.parametrize("case", CHANGES)
def test_old_values_and_rollback_undo_a_failed_upgrade(ns, case):
    old, new = CHANGES[case]
    deploy(ns, old)
    if "dns" in old:  # DNS keeps both workloads until the wanted one has a ready pod
        make_pods_ready(ns)
    before = replaceable(ns)
    for undo in lambda: ns.helm("rollback", "quoll", "1"), lambda: deploy(ns, old):
        fail(ns, {**old, **new})
        assert replaceable(ns).keys() > before.keys()
        undo()
        ns.wait(lambda: replaceable(ns) == before, "the earlier objects")

    guide.follow(ns, "Uninstall")
    ns.wait(lambda: not replaceable(ns), "an empty namespace")


def test_rollback_undoes_several_failed_upgrades(ns):
    deploy(ns, {})
    before = replaceable(ns)
    fail(ns, {"xds": ON})
    fail(ns, {"console": ON})
    ns.helm("rollback", "quoll", "1")
    ns.wait(lambda: replaceable(ns) == before, "the earlier objects")


def test_only_abandoned_objects_of_the_release_are_deleted(ns):
    deploy(ns, {})
    fail(ns, {"xds": ON, "console": ON, "publish": ON, "backup": ON})
    ns.kubectl("annotate", "--overwrite", "service/quoll-xds", "meta.helm.sh/release-name=other")
    ns.kubectl("annotate", "--overwrite", "configmap/quoll-xds", "meta.helm.sh/release-namespace=other")
    ns.kubectl("annotate", "deployment/quoll-xds", "helm.sh/resource-policy=keep")
    ns.kubectl("label", "--overwrite", "pdb/quoll-xds", "app.kubernetes.io/managed-by=other")
    before = objects(ns)
    deploy(ns, {"console": ON})
    after = objects(ns)
    for key in (("Service", "quoll-xds"), ("ConfigMap", "quoll-xds"), ("Deployment", "quoll-xds"),
                ("PodDisruptionBudget", "quoll-xds"), ("PersistentVolumeClaim", "quoll-backup"),
                ("Deployment", "quoll-console")):
        assert after[key] == before[key]
    assert ("Deployment", "quoll-publish") not in after


def test_an_upgrade_after_a_successful_one_needs_no_hook(ns):
    deploy(ns, {"xds": ON})
    deploy(ns, {})
    assert "pre-upgrade" not in ns.helm("get", "hooks", "quoll")


def test_hooks_delete_only_what_the_failed_upgrades_created(ns):
    """Helm itself deletes the objects of a successful revision, and only once the upgrade has been applied."""
    deploy(ns, {"console": ON})
    ns.kubectl("create", "configmap", "quoll-xds")
    next_second()
    with pytest.raises(Refused, match="context deadline|not ready"):
        deploy(ns, {"console": ON, "xds": ON}, "--wait", "--timeout=1s", "--take-ownership")
    next_second()
    fail(ns, {"console": ON, "xds": ON})
    listed = ns.get("configmap", "quoll-inventory")["data"]["objects"]
    edited = f"{listed}\napps/v1 StatefulSet {ns.name} quoll\nv1 Service {ns.name} \nv1 Unknown - quoll\nnonsense"
    ns.kubectl("patch", "configmap", "quoll-inventory", "-p", json.dumps({"data": {"objects": edited}}))
    assert hooks(ns, {}) == {(kind, "quoll-xds") for kind in ("Deployment", "Service", "PodDisruptionBudget")}


def test_helm_itself_cleans_up_after_a_failed_installation(ns):
    fail(ns, {"xds": ON})
    assert not hooks(ns, {})


def test_hooks_need_helms_record_of_the_failure(ns, monkeypatch):
    """Helm can keep its records in ConfigMaps. `helm template` has none."""
    monkeypatch.setitem(ns.cp.env, "HELM_DRIVER", "configmap")
    deploy(ns, {})
    fail(ns, {"xds": ON})
    assert ("Deployment", "quoll-xds") in hooks(ns, {})
    assert "quoll-xds" not in ns.helm("template", "quoll", DEPLOY, "--dry-run=server", "--is-upgrade", values=BARE)


def test_an_object_that_is_being_deleted_does_not_block_the_upgrade(ns):
    deploy(ns, {})
    fail(ns, {"xds": ON})
    ns.kubectl("patch", "service/quoll-xds", "-p", json.dumps({"metadata": {"finalizers": ["example.org/balancer"]}}))
    ns.kubectl("delete", "service/quoll-xds", "--wait=false")
    assert hooks(ns, {}) == {(kind, "quoll-xds") for kind in ("Deployment", "ConfigMap", "PodDisruptionBudget")}


def test_placeholders_pass_common_admission_policies(ns):
    rule = "object.kind == 'Service' ? has(object.spec.ports) && has(object.spec.selector) : object.spec.replicas > 1"
    with policy(ns, rule):
        deploy(ns, {})
        before = replaceable(ns)
        fail(ns, {"xds": ON})
        deploy(ns, {})
    ns.wait(lambda: replaceable(ns) == before, "the earlier objects")


def test_the_placeholder_of_a_failed_hook_is_never_adopted(ns):
    """It would remain a suspended CronJob, and no backup would run."""
    deploy(ns, {})
    before = replaceable(ns)
    fail(ns, {"backup": ON, "xds": ON})
    rule = "object.kind != 'Service' || object.metadata.name == 'quoll-admin'"
    with policy(ns, rule), pytest.raises(Refused, match="pre-upgrade hooks failed"):
        deploy(ns, {})
    assert ns.get("cronjob", "quoll-backup")["spec"]["suspend"]
    with pytest.raises(Refused, match="exists and cannot be imported"):
        deploy(ns, {"backup": ON})
    deploy(ns, {})
    ns.wait(lambda: replaceable(ns) == before, "the earlier objects")
