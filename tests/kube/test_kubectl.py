"""On the same kubeconfigs and proxy settings, kubectl and Quoll take the same way with the same credentials."""
import subprocess

import pytest

from conftest import CACHE, HERE
from harness.kube_access import EXPIRED_OIDC, NAME, REFRESHED, USERS, WAYS, Lab, make_pki
from harness.kube_api import Dump
from harness.ownhosts import OwnHosts
from harness.skipping import skip_loudly
from harness.zkserver import eventually


@pytest.fixture(scope="module")
def pki(tmp_path_factory):
    if reason := OwnHosts.missing():
        skip_loudly(reason)
    if subprocess.run([HERE / "control-plane", "install"], check=False).returncode != 0:
        skip_loudly("kubectl is missing, and could not be fetched")
    return make_pki(tmp_path_factory.mktemp("pki"))


def with_kubectl(lab, config, env):
    hosts = OwnHosts(lab.dir)
    hosts.tell({NAME: "127.0.0.1"})
    command = [CACHE / "bin/kubectl", "--kubeconfig", config, "get", "--raw", "/api/v1/services"]
    with subprocess.Popen(hosts.command(command), env={**env, "HOME": str(lab.dir)}, stdin=subprocess.DEVNULL,
                          stdout=subprocess.DEVNULL) as kubectl:
        try:
            return eventually(lambda: lab.arrivals, what="a request of kubectl")[0]
        finally:
            kubectl.kill()


def with_quoll(lab, config, env):
    dump = Dump("api", f"kubeconfig={config}", env=env)
    try:
        return eventually(lambda: lab.arrivals, what="a request of Quoll")[0]
    finally:
        dump.close()


def both(pki, tmp_path, server, user=None, cluster=None, variables=None):
    """What arrives from kubectl, and from Quoll. Each has servers of its own."""
    arrived = []
    for client in with_kubectl, with_quoll:
        (tmp_path / client.__name__).mkdir()
        lab = Lab(pki, tmp_path / client.__name__)
        try:
            arrived.append(client(lab, lab.kubeconfig(server, user, cluster), lab.environment(variables)))
        finally:
            lab.close()
    return arrived


@pytest.mark.parametrize("name", USERS)
def test_same_credentials(pki, tmp_path, name):
    server, user, authorization = USERS[name]
    assert both(pki, tmp_path, server, user) == [("direct", authorization)] * 2


@pytest.mark.parametrize("name", WAYS)
def test_same_way(pki, tmp_path, name):
    server, cluster, variables, way = WAYS[name]
    assert [taken for taken, _ in both(pki, tmp_path, server, cluster=cluster, variables=variables)] == [way] * 2


@pytest.mark.parametrize("first, second", [(with_quoll, with_kubectl), (with_kubectl, with_quoll)])
def test_refreshed_oidc_tokens_are_shared_through_the_kubeconfig(pki, tmp_path, first, second):
    lab = Lab(pki, tmp_path)
    try:
        config = lab.kubeconfig(user=EXPIRED_OIDC)
        first(lab, config, lab.environment())
        lab.arrivals.clear()
        assert second(lab, config, lab.environment()) == ("direct", "Bearer " + REFRESHED)
        assert len(lab.secure.seen("openid-configuration")) == 1 and "refresh-2" in config.read_text()
    finally:
        lab.close()
