"""The guide's port mapping for pods, and its node port for outside clients, under a real kubelet."""
import contextlib
import hashlib
import io
import json
import pathlib
import re
import subprocess
import tarfile
import time

import yaml

from harness.paths import TOP
from harness.rawzk import RawClient

NEEDS_RELEASES = ()


def section(page, heading):
    return (TOP / "docs" / page).read_text().split(f"## {heading}\n")[1].split("\n#")[0]


def values(text):
    return yaml.safe_load(text.split("```yaml\n")[1].split("```")[0])


def tar(files, links=()):
    """links: symbolic links to the first file."""
    archive = io.BytesIO()
    with tarfile.open(fileobj=archive, mode="w") as writer:
        for name, content in files.items():
            entry = tarfile.TarInfo(name)
            entry.size, entry.mode = len(content), 0o755
            writer.addfile(entry, io.BytesIO(content))
        for name in links:
            entry = tarfile.TarInfo(name)
            entry.type, entry.linkname = tarfile.SYMTYPE, "/" + next(iter(files))
            writer.addfile(entry)
    return archive.getvalue()


def import_busybox(cluster, name):
    """No image can be pulled, so Debian's static BusyBox gets that name."""
    programs = [f"bin/{program}" for program in ("sh", "httpd", "wget", "sleep")]
    layer = tar({"bin/busybox": pathlib.Path("/bin/busybox").read_bytes()}, programs)
    architecture = subprocess.check_output(["dpkg", "--print-architecture"], text=True).strip()
    config = {"architecture": architecture, "os": "linux", "config": {"Env": ["PATH=/bin"]},
              "rootfs": {"type": "layers", "diff_ids": [f"sha256:{hashlib.sha256(layer).hexdigest()}"]}}
    manifest = [{"Config": "config.json", "RepoTags": [name], "Layers": ["layer.tar"]}]
    image = tar({"layer.tar": layer, "config.json": json.dumps(config).encode(),
                 "manifest.json": json.dumps(manifest).encode()})
    in_node = ["nsenter", "--mount", f"--target={cluster.process.pid}"]
    subprocess.run([*in_node, "ctr", "-n", "k8s.io", "images", "import", "-"], input=image, check=True)


def test_a_pod_calls_a_mapped_port_through_a_rolling_update(release, tmp_path):
    text = section("proxy.md", "Port mapping in the cluster")
    import_busybox(release.cluster, re.search(r"--image=(\S+)", text)[1])
    release.install(dns={"replicas": 1})
    (tmp_path / "values.yaml").write_text(yaml.dump(release.values | values(text)))
    (tmp_path / "deploy").symlink_to(TOP / "deploy")

    def run(command):
        env = {**release.cp.env, "KUBECONFIG": str(release.cp.kubeconfig)}
        done = subprocess.run(["bash", "-c", command.replace("zookeeper", release.namespace)], cwd=tmp_path, env=env,
                              capture_output=True, text=True, check=False)
        assert done.returncode == 0, f"{command}: {done.stderr}"
        return done.stdout

    def pods():
        listed = release.cp.get("/api/v1/namespaces/demo/pods?labelSelector=app=web")["items"]
        return {pod["metadata"]["name"] for pod in listed}

    *steps, status, clean_up = re.findall(r"^ +\$ (.*)", text.replace("\\\n", ""), re.M)
    for command in steps:
        run(command)
        if " logs " in command:  # the reader sees every pod respond
            log = command
            release.wait(lambda: pods() <= set(run(log).split()), "a response from each pod")
    shown = run(status)
    print(shown)
    assert shown.count("terminating") == 2
    everyone = pods()
    release.wait(lambda: len(pods()) == 2, "the end of the old pods")
    calls = len(run(log).splitlines())
    release.wait(lambda: len(run(log).splitlines()) > calls + 10, "further calls")
    responses = run(log).splitlines()
    print(f"{len(responses)} calls")
    assert set(responses) == everyone and set(responses[calls:]) <= pods()
    run(clean_up)


def test_many_clients_share_the_node_port_and_the_namespace_is_deleted_within_a_minute(release):
    documented = values(section("discovery.md", "Clients outside the cluster"))
    release.install(**documented)
    node = release.pods()["quoll-0"]["status"]["hostIP"]
    with contextlib.ExitStack() as stack:
        def connect():
            client = RawClient(documented["service"]["nodePort"], host=node)
            stack.callback(client.close)
            return client.session

        release.wait(connect, "the node port")
        assert len({connect() for _ in range(240)}) == 240

    began = time.monotonic()
    release.cp.kubectl("delete", "namespace", release.namespace)
    print(f"deleted after {time.monotonic() - began:.0f} s")
    assert time.monotonic() - began < 60
