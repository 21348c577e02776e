"""The commands and values of docs/kubernetes.md and its reference pages, so that tests run what the pages say."""

import json
import re
import shlex

import yaml

from harness.paths import TOP
from release import IMAGE
from statefulset import DEPLOY

PAGES = ("docs/kubernetes.md", "docs/reference/kubernetes.md", "docs/upgrading.md")
TEXT = "".join((TOP / page).read_text() for page in PAGES)


def section(heading):
    return TEXT.split(f"# {heading}\n")[1].split("\n#")[0]


def values(heading):
    """The first YAML block below a heading."""
    return yaml.safe_load(section(heading).split("```yaml\n")[1].split("```")[0])


def documented(ns, heading, **more):
    """The commands below a heading, for this namespace. Their values.yaml has the image and `more`."""
    text = section(heading).replace("\\\n", "").replace("|\n", "|")
    commands = [shlex.split(line) for line in re.findall(r"^ +\$ (.*)", text, re.M)]
    words = {"zookeeper": ns.name, "deploy/kubernetes": DEPLOY, "values.yaml": ns.nodes.dir / "values.yaml"}
    words["values.yaml"].write_text(json.dumps({"image": IMAGE, **more}))
    return [[words.get(word, word) for word in command] for command in commands]


def follow(ns, heading, **more):
    """Runs the commands below a heading."""
    for program, *args in documented(ns, heading, **more):
        {"helm": ns.helm, "kubectl": ns.kubectl}[program](*args)
