"""The Pods in docs/kubernetes.md are admitted under the Pod Security level `restricted`."""
import re
import subprocess

import pytest
import yaml

from conftest import HERE


def test_pods_pass_pod_security_restricted(control_plane):
    blocks = re.findall(r"```yaml\n(.*?)```", (HERE.parents[1] / "docs/kubernetes.md").read_text(), re.S)
    pods = {yaml.safe_load(text)["metadata"]["name"]: text for text in blocks if "kind: Pod\n" in text}
    assert set(pods) == {"recover", "restore"}
    control_plane.kubectl("create", "namespace", "restricted")
    control_plane.kubectl("label", "namespace", "restricted", "pod-security.kubernetes.io/enforce=restricted")

    def create(text):
        control_plane.kubectl("create", "-n", "restricted", "--dry-run=server", "-f", "-", stdin=text)

    for text in pods.values():
        create(text)
    with pytest.raises(subprocess.CalledProcessError) as refused:
        create(pods["recover"].replace("runAsNonRoot: true", "runAsNonRoot: false"))
    assert "violates PodSecurity" in refused.value.stderr
