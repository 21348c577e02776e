"""The chart runs DNS on each node, or as a few replicas."""
import subprocess

import pytest

import guide
from rendering import render


def dns_objects(**dns):
    return {o["kind"]: o for o in render({"dns": dns}) if o["metadata"]["name"] == "quoll-dns"}


def test_the_guide_selects_spread_replicas_behind_the_same_service():
    default, few = dns_objects(), dns_objects(**guide.values("Install")["dns"])
    assert set(default) == {"Service", "DaemonSet"}
    assert set(few) == {"Service", "Deployment", "PodDisruptionBudget"} and few["Service"] == default["Service"]
    pod = few["Deployment"]["spec"]["template"]["spec"]
    assert pod["containers"] == default["DaemonSet"]["spec"]["template"]["spec"]["containers"]
    assert pod["topologySpreadConstraints"][0]["topologyKey"] == "kubernetes.io/hostname"
    assert all("key" in toleration for toleration in pod["tolerations"])  # or a drained node would get it back


@pytest.mark.parametrize("dns", ({"replicas": 0}, {"replicas": 2, "service": {"internalTrafficPolicy": "Local"}}))
def test_values_that_leave_nodes_without_dns_are_refused(dns):
    with pytest.raises(subprocess.CalledProcessError) as refusal:
        dns_objects(**dns)
    assert "replicas" in refusal.value.stderr
