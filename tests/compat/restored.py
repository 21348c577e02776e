"""The volume of a pod that the chart's Job has restored, with its record `restored-from`. Needs root."""
import contextlib
import json
import shutil
import subprocess

from compat import data
from harness.pods import Cluster
from harness.quollproc import quoll
from harness.zkserver import eventually

VOLUME = "restored"


@contextlib.contextmanager
def cluster_on(build, folder, job):
    """A new installation, which has no ConfigMap yet."""
    (folder / "cluster").mkdir()
    with contextlib.closing(Cluster(build, folder / "cluster")) as cluster:
        cluster.api.annotations = {"quoll.dev/restore-job": job, "quoll.dev/restore-volume": "backups"}
        (cluster.pods[0].datadir / "data").symlink_to(folder / VOLUME)
        cluster.pods[0].args += data.SMALL_FILES
        yield cluster
    shutil.rmtree(folder / "cluster")


def run_job(cluster, backup):
    args = [cluster.program, "snapshot", "restore", backup, cluster.dir, "--statefulset=zookeeper/quoll"]
    command = cluster.hosts.command(args, cluster.api.annotations["quoll.dev/restore-job"] + "-x1y2z")
    return subprocess.run(command, cwd=cluster.dir, env=cluster.env, capture_output=True, text=True, timeout=60,
                          check=False)


def served_record(cluster):
    def find():
        record = json.loads(cluster.api.maps["map"]["metadata"]["annotations"].get("quoll.dev/restored-from") or "{}")
        return record.get("served") and record

    return eventually(find, what="the record of a restore that has served")


def write(build, folder):
    (folder / VOLUME).mkdir()
    with cluster_on(build, folder, "quoll-restore-old") as cluster:
        shutil.copy(folder / "backups/copy.gz", cluster.dir / "nightly.gz")
        pod = cluster.pods[0].start(wait=False)
        done = run_job(cluster, "nightly.gz")
        assert done.returncode == 0, done.stderr
        quoll(build, "create", "/after-the-restore", "--zk", pod.address)
        served_record(cluster)
        eventually(lambda: "\nensemble=" in (folder / VOLUME / "members").read_text(), what="a stored ensemble ID")
        pod.stop()


def observe(build, folder):
    """Only the record tells a new Job whether this is the data of its backup."""
    with cluster_on(build, folder, "quoll-restore-new") as cluster:
        shutil.copy(folder / "backups/copy.gz", cluster.dir / "other.gz")
        cluster.start(1)
        same, other = run_job(cluster, "nightly.gz"), run_job(cluster, "other.gz")
        return {"record": served_record(cluster), "znodes": data.znodes(cluster.pods[0]),
                "same backup": {"status": same.returncode, "restores nothing": "Nothing to restore" in same.stdout},
                "other backup": {"status": other.returncode, "names the served one": "nightly.gz" in other.stderr}}
