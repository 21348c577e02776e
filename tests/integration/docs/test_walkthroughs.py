"""The commands of the README and of the tutorial work, and print what these pages show."""
import contextlib
import re

import pytest

from harness import netlab
from harness.paths import TOP
from harness.skipping import skip_loudly
from harness.transcript import Shell, installed, without_section


@pytest.fixture
def shell(build_dir, tmp_path):
    if reason := netlab.missing():
        skip_loudly(reason)
    with contextlib.closing(Shell(tmp_path, installed(build_dir, tmp_path))) as s:
        yield s


def test_the_tutorial_without_a_cluster(shell):
    shell.follow(without_section((TOP / "docs/tutorial.md").read_text(), "With a cluster"))


def test_the_readme_after_make_run(shell, build_dir, tmp_path):
    (tmp_path / "build").symlink_to(build_dir)
    # Other tests use this build, so the command that `make run` ends with is started without building again.
    _, commands = shell.run(f"make -C {TOP} --dry-run --no-print-directory run BUILD={build_dir} DATA={tmp_path}/data")
    up = commands[commands.rindex("exec "):].strip()
    shell.step(f"(cd {TOP} && {up}) > {tmp_path}/run.log 2>&1 &", [])
    shell.follow((TOP / "README.md").read_text())


@pytest.mark.parametrize("page", ("README", "docs/tutorial"))
def test_a_translation_has_the_same_commands(page):
    def blocks(name):
        return re.findall(r"^```console\n.*?^```", (TOP / name).read_text(), re.M | re.S)

    assert blocks(f"{page}.zh-CN.md") == blocks(f"{page}.md")
