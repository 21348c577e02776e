"""Statements of the manual that no transcript covers."""
import re
import subprocess
import tomllib

from harness.installation import Installation
from harness.paths import TOP
from harness.reference import section, stated
from harness.zkserver import free_port


def test_number_of_safety_rules():
    count = sum(len(tomllib.loads(file.read_text())) for file in (TOP / "tests/rules").glob("*.toml"))
    least = stated("over # rules", "verification.md")
    assert least < count <= least * 1.25


def test_the_memory_check_works_on_a_server_of_the_start_script(build_dir, tmp_path):
    text = section("limits.md", "## Memory").replace(":8080", f":{free_port()}")
    (variable,), (command,) = re.findall(r"`(QUOLL_\w+=.*?)`", text), re.findall(r"curl .*", text)
    with Installation(build_dir, tmp_path) as zk:
        (zk.home / "conf/zookeeper-env.sh").write_text(f"export {variable}\n")
        zk.do("start")
        output = subprocess.check_output(command, shell=True, text=True, timeout=30)
    assert re.findall(r"^\w+", output, re.M) == ["tree_memory_bytes", "tree_memory_limit_bytes"]


def test_steps_that_empty_a_server_name_the_log_directory():
    steps = re.findall(r"(?:move|delete)\s[^.]*`version-2`[^.]*", (TOP / "docs/compatibility.md").read_text())
    assert steps and all("`dataLogDir`" in step for step in steps)
