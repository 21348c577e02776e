"""The registry of `quoll sync --registrations`, with `apiServer` and `quoll.dev/registered`, in an API outage."""
import json

from compat.synced import Site
from harness.zkserver import eventually

FLAGS = "--registrations=curator", "--registrations-namespace=vms"


def register(site, name):
    site.zk.create(f"/services/{name}/a", json.dumps({"address": "192.0.2.1", "port": 80}).encode(), makepath=True)


def write(build, folder):
    with Site(build, folder, "outage") as site:
        site.api.put_service("vms", "of-kubernetes")
        register(site, "staying")
        register(site, "leaving")
        with site.sync(*FLAGS) as sync:
            eventually(lambda: len(site.services()) == 3, what=sync.log_tail)
            site.await_stored(sync, "of-kubernetes.vms")
        assert "apiServer" in site.leader() and "quoll.dev/registered" in site.text("vms/leaving")


def observe(build, folder):
    """A new sync cannot identify its cluster. After 5 s, `apiServer` lets it write, and the annotation tells it which
    Services belong to registrations."""
    with Site(build, folder, "outage") as site:
        before = site.services()
        site.api.answer = lambda resource, namespace: 503
        site.zk.delete("/services/leaving/a")
        register(site, "new")
        with site.sync(*FLAGS) as sync:
            eventually(lambda: "new.vms" in site.services() and "leaving.vms" not in site.services(),
                       what=sync.log_tail)
        return {"before": before, "after a new sync": site.services(), "apiServer": site.leader()["apiServer"]}
