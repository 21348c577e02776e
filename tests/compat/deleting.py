"""A registry with a Service that Kubernetes has begun to delete: `quoll.dev/deleting`."""
from compat.synced import Site
from harness.zkserver import eventually

FLAGS = "--namespace=shop", "--namespace=mail"


def write(build, folder):
    with Site(build, folder, "deleting") as site:
        site.api.put_service("mail", "smtp")
        site.api.put_service("mail", "pop", deletionTimestamp="2026-01-01T00:00:00Z")
        with site.sync(*FLAGS) as sync:
            site.await_stored(sync, "pop.mail")
        assert "quoll.dev/deleting" in site.text("mail/pop")


def observe(build, folder):
    """A new sync may not read that namespace. Only the annotation tells it which Service to remove."""
    with Site(build, folder, "deleting") as site:
        before = site.services()
        site.api.answer = lambda resource, namespace: 403 if namespace == "mail" else 200
        site.api.put_service("shop", "cart")
        with site.sync(*FLAGS) as sync:
            eventually(lambda: "cart.shop" in site.services() and "pop.mail" not in site.services(), what=sync.log_tail)
        return {"before": before, "after a new sync": site.services()}
