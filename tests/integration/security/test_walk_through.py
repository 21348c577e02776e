"""The commands of "Turning on TLS" in docs/security.md work as printed."""
import os
import re
import subprocess

from harness.paths import TOP
from harness.zkserver import WAIT_S, free_port


def test_tls_walk_through(build_dir, tmp_path):
    certificates, server, client = re.findall(r"(?s)```sh\n(.*?)```", (TOP / "docs" / "security.md").read_text())[:3]
    ready = "trap 'kill $!; wait' EXIT\n" \
            "until curl -sf --cacert ca.crt --cert admin.crt --key admin.key https://localhost:8443/readyz; do\n" \
            "  kill -0 $!; sleep 0.05\ndone\n"
    script = certificates + server + ready + client
    for port in ("2281", "8443"):
        script = re.sub(rf"\b{port}\b", str(free_port()), script)
    done = subprocess.run(["bash", "-ec", script], cwd=tmp_path, capture_output=True, text=True, timeout=WAIT_S,
                          env={**os.environ, "PATH": f"{build_dir}:{os.environ['PATH']}"}, check=False)
    assert done.returncode == 0 and "zookeeper" in done.stdout and (tmp_path / "backup").exists(), done
