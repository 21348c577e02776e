"""--manifests says when its files still need kustomize or Helm."""
import pytest

from harness.quollproc import QuollProcess
from harness.zkserver import eventually


@pytest.mark.parametrize("marker, named, command", [
    ("kustomization.yaml", "", "kubectl kustomize {}"),
    ("kustomization.yml", "kustomization.yml", "kubectl kustomize {}"),
    ("kustomization.yaml", "web.yaml", None),
    ("Chart.yaml", "", "helm template RELEASE {}"),
    ("Chart.yaml", "templates", "helm template RELEASE {}/templates/.."),
    ("Chart.yaml", "rendered", None)])
def test_the_log_names_the_command_that_renders_them(build_dir, server, tmp_path, marker, named, command):
    for name in marker, "web.yaml", "templates/web.yaml", "rendered/web.yaml":
        (tmp_path / name).parent.mkdir(exist_ok=True)
        (tmp_path / name).write_text("[")  # its error shows that the first scan is over
    sync = QuollProcess(build_dir, "sync", "--zk", server.address, "--manifests", tmp_path / named)
    with sync.start(ready=False):
        eventually(lambda: "no Service is removed" in sync.log_tail())
        assert sync.log_tail().count("manifests are not rendered") == bool(command)
        assert not command or f"{command.format(tmp_path)} > rendered.yaml" in sync.log_tail().replace("'", "")
