"""Every YAML reader refuses the inputs for which libyaml takes quadratic time."""
import json

import pytest

from harness import manifests
from harness.quollproc import QuollUp, dig, quoll
from harness.quollsrv import QuollServer

COSTLY = {
    "many directives": ("".join(f"%TAG !{i}! x\n" for i in range(60000)) + "---\na: b\n", "%TAG directives"),
    "long directive": ("%TAG !t! " + "x" * 400000 + "\n---\na: [" + "!t!a b," * 50000 + "]\n", "%TAG directives"),
    "nested lists": ("a: " + "[" * 400000 + "]" * 400000, "nested"),
    "nested maps": ("a: " + "{b: " * 150000 + "}" * 150000, "nested"),
}


@pytest.fixture(scope="module")
def server(build_dir):
    with QuollServer(build_dir) as s:
        yield s


@pytest.mark.parametrize("kind", COSTLY)
@pytest.mark.parametrize("command", ["services --config", "sync --http-listen off --kubeconfig", "config import /app"])
def test_costly_file_is_refused(build_dir, server, tmp_path, command, kind):
    text, cause = COSTLY[kind]
    path = tmp_path / "file.yaml"
    path.write_text(text)
    result = quoll(build_dir, *command.split(), path, "--zk", server.address, check=False)
    assert result.returncode != 0 and cause in result.stderr


def test_costly_manifest_does_not_hide_the_others(build_dir, tmp_path):
    for i, (text, _) in enumerate(COSTLY.values()):
        (tmp_path / f"costly{i}.yaml").write_text(text)
    documents = "".join(f"---\n{json.dumps(obj)}\n" for obj in manifests.service("web", ["10.244.0.1"]))
    (tmp_path / "web.yaml").write_text("%TAG !t! tag:example.net,2000:\n" + documents)
    with QuollUp(build_dir, "--manifests", tmp_path) as up:
        assert dig(up.dns_port, "web.shop.svc.cluster.local") == ["10.244.0.1"]
        for i, (_, cause) in enumerate(COSTLY.values()):
            assert any(f"costly{i}.yaml:" in line and cause in line for line in up.log_tail().splitlines())
