"""The chart's manifests from `helm template`, without a cluster."""

import json
import os
import shutil
import subprocess

import yaml

from conftest import CACHE
from harness.skipping import skip_loudly
from release import IMAGE
from statefulset import DEPLOY

EVERYTHING = {
    "auth": {"existingSecret": "passwords"},
    "tls": {"enabled": True, "clientAuth": True},
    "console": {"enabled": True},
    "xds": {"enabled": True},
    "publish": {"enabled": True},
    "proxy": {"enabled": True, "maps": [{"name": "dns", "port": 53, "protocol": "UDP", "target": "dns.shop"}]},
    "kernelProxy": {"enabled": True},
    "monitoring": {"enabled": True},
    "backup": {"enabled": True},
    "restore": {"volume": {"persistentVolumeClaim": {"claimName": "old"}}},
}


def helm(*args, stdin=None):
    """What it prints."""
    program = shutil.which("helm", path=f"{CACHE}/bin:{os.environ['PATH']}") or skip_loudly(
        "helm is missing; run tests/kube/control-plane install"
    )
    return subprocess.run([program, *args], input=stdin, capture_output=True, text=True, check=True).stdout


def render(values, release="quoll", namespace="values", chart=DEPLOY, flags=()):
    """Raises CalledProcessError if the chart refuses the values."""
    text = helm("template", release, chart, "-n", namespace, "--values", "-", *flags,
                stdin=json.dumps({"image": IMAGE, **values}))
    return [o for o in yaml.load_all(text, yaml.CSafeLoader) if o]


def parent(directory, values, aliases=()):
    """A chart that depends on Quoll's."""
    shutil.copytree(DEPLOY, directory / "charts/quoll", dirs_exist_ok=True)
    dependencies = [{"name": "quoll", "version": "*", "alias": alias} for alias in aliases]
    chart = {"apiVersion": "v2", "name": directory.name, "version": "1.0.0", "dependencies": dependencies}
    (directory / "Chart.yaml").write_text(yaml.dump(chart))
    (directory / "values.yaml").write_text(yaml.dump(values))
    return directory


def pod_of(o):
    spec = o.get("spec", {})
    return o if o["kind"] == "Pod" else spec.get("jobTemplate", o).get("spec", {}).get("template")


def server(objects):
    return next(o for o in objects if o["kind"] == "StatefulSet")["spec"]
