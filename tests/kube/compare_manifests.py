#!/usr/bin/python3
"""Are the Services that Quoll finds in manifests those that a cluster takes?

    compare_manifests.py DIRECTORY...

Every YAML and JSON file below the directories goes through `quoll up --manifests` and through `kubectl create --dry-run=server` of a
real API server (see control-plane; the first time fetches it). Prints each Service that one of them has and the other has not, and each
whose ports differ; exit code 1 if there is any.
Files are taken together as long as no two of them name the same object. Quoll is the build's (QUOLL_BUILD, default build/)."""
import json
import os
import pathlib
import re
import shutil
import subprocess
import sys
import tempfile

import yaml

from conftest import ControlPlane
from harness.quollproc import QuollUp, quoll

HERE = pathlib.Path(__file__).resolve().parent
BUILD = pathlib.Path(os.environ.get("QUOLL_BUILD", HERE.parent.parent / "build")).resolve()
NAMESPACE = re.compile(rb"""\bnamespace["']?[ \t]*:[ \t]*["']?([a-z0-9-]+)""")
# An address or node port that this cluster cannot give says nothing about the manifest.
ONLY_HERE = re.compile(r'The Service "([^"]+)" is invalid:.*(not in the valid range|already allocated)')


def services_in(file):
    """Names of Services, as far as they can be told without kubectl."""
    try:
        docs = [d for d in yaml.load_all(file.read_bytes(), yaml.CSafeLoader) if isinstance(d, dict)]
    except (yaml.YAMLError, ValueError):
        return set()
    docs += [i for d in docs for i in d.get("items") or [] if isinstance(i, dict)]
    metas = [d.get("metadata") or {} for d in docs if d.get("kind") == "Service"]
    return {(m.get("namespace"), m.get("name")) for m in metas if isinstance(m, dict)}


def groups(files):
    """Lists of files that have no Service in common: of one that is given twice only the last is looked at."""
    out = []
    for file in files:
        names = services_in(file)
        for members, taken in out:
            if not names & taken:
                break
        else:
            members, taken = [], set()
            out.append((members, taken))
        members.append(file)
        taken |= names
    return [members for members, _ in out]


def ports(service):
    """Comparable: what the API server fills in is filled in."""
    return sorted((p.get("name", ""), p.get("protocol", "TCP"), p["port"], str(p.get("targetPort") or p["port"]))
                  for p in service.get("ports") or [])


def objects(text):
    """What `kubectl -o json` prints: one value behind the other."""
    decoder, at = json.JSONDecoder(), 0
    while at < len(text):
        value, at = decoder.raw_decode(text, at)
        yield from value["items"] if value["kind"] == "List" else [value]
        while at < len(text) and text[at].isspace():
            at += 1


def cluster_takes(cluster, folder):
    done = subprocess.run(["kubectl", "--kubeconfig", cluster.kubeconfig, "create", "--dry-run=server", "--validate=false", "-o", "json", "-f", folder],
                          capture_output=True, text=True, timeout=600, check=False)
    found = {(o["metadata"].get("namespace", "default"), o["metadata"]["name"]): ports(o["spec"])
             for o in objects(done.stdout) if o["kind"] == "Service" and o["apiVersion"] == "v1"}
    return found, {m[0] for m in ONLY_HERE.findall(done.stderr)}, done.stderr


def quoll_finds(folder):
    with QuollUp(BUILD, "--manifests", folder) as up:
        listed = json.loads(quoll(BUILD, "services", "--output", "json", "--zk", up.zk).stdout)
        return {(s["namespace"], s["name"]): ports(s) for s in listed}


def make_namespaces(cluster, files):
    names = {n.decode() for f in files for n in NAMESPACE.findall(f.read_bytes())}
    items = [{"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": n}} for n in sorted(names)]
    subprocess.run(["kubectl", "--kubeconfig", cluster.kubeconfig, "apply", "-f", "-"], capture_output=True, timeout=600, check=False,
                   input=json.dumps({"apiVersion": "v1", "kind": "List", "items": items}).encode())


def compare(cluster, files):
    same = different = 0
    with tempfile.TemporaryDirectory() as tmp:
        folder = pathlib.Path(tmp)
        where = {}
        for i, file in enumerate(files):
            copy = folder / f"{i:04}{file.suffix}"
            shutil.copyfile(file, copy)
            where[copy.name] = file
        (taken, only_here, said), found = cluster_takes(cluster, folder), quoll_finds(folder)
        for key in sorted(taken.keys() | found.keys()):
            if taken.get(key) == found.get(key) or (key not in taken and key[1] in only_here):
                same += 1
                continue
            different += 1
            print(f"{'/'.join(key)}: a cluster has {taken.get(key, 'nothing')}, Quoll {found.get(key, 'nothing')}")
            for line in said.splitlines():
                if f'Service "{key[1]}"' in line:
                    print("   ", line[:300])
            word = re.compile(rb"name[\"']?\s*:\s*[\"']?" + re.escape(key[1].encode()) + rb"\b")
            print("    in", ", ".join(str(where[n]) for n in where if word.search((folder / n).read_bytes())))
    return same, different


def main():
    if len(sys.argv) < 2 or sys.argv[1].startswith("-"):
        sys.exit(__doc__)
    files = sorted(f for d in sys.argv[1:] for f in pathlib.Path(d).rglob("*") if f.suffix in (".yaml", ".yml", ".json") and f.is_file())
    same = different = 0
    with tempfile.TemporaryDirectory() as tmp:
        cluster = ControlPlane(pathlib.Path(tmp))
        try:
            cluster.run("up")
            make_namespaces(cluster, files)
            for group in groups(files):
                s, d = compare(cluster, group)
                same, different = same + s, different + d
        finally:
            cluster.run("down")
    print(f"{len(files)} files: {same} Services alike, {different} different")
    sys.exit(different > 0)


if __name__ == "__main__":
    main()
