"""Each target of the Makefile can be the first command on a minimal Debian, which has no Python and no compiler."""
import os
import re
import subprocess

import pytest

from harness.paths import TOP

TARGETS = sorted(set(re.search(r"^\.PHONY:(.*)", (TOP / "Makefile").read_text(), re.M)[1].split()) - {"clean"})
# A package, and the commands that need it.
NEEDED_BY = {"python3": r"scripts/", "meson": r"meson |scripts/build ", "python3-pytest": r"-m pytest",
             "python3-kazoo": r"\b(tests|bench)/", "clang-format": r"clang-format", "libclang-rt-dev": r"scripts/fuzz",
             "dpkg-dev": r"scripts/install", "clang-tidy": r"scripts/lint"}


def output(*command):
    return subprocess.check_output(command, cwd=TOP, env={"PATH": os.environ["PATH"]}, text=True)


@pytest.mark.parametrize("target", TARGETS)
def test_target_installs_packages_before_it_uses_them(target):
    installed = set()
    for command in re.split(r"\n|&&", output("make", "--dry-run", target).strip()):
        if jobs := command.partition("scripts/deps ")[2].split():
            installed.update(output("scripts/deps", "--list", *jobs).split())
        else:
            needed = {package for package, pattern in NEEDED_BY.items() if re.search(pattern, command)}
            assert installed and needed <= installed, command


def test_make_test_installs_no_tool_of_a_later_stage():
    later = {"clang-format", "clang-tidy", "cppcheck", "eslint", "flake8", "mypy", "shellcheck", "spin"}
    assert later <= set(output("scripts/deps", "--list", "lint", "models").split())
    assert not later & set(output("scripts/deps", "--list", "test").split())


def test_make_without_a_target_only_builds_and_names_the_demo():
    *commands, last = output("make", "--dry-run").splitlines()
    assert commands == output("make", "--dry-run", "build").splitlines()
    assert last.startswith("echo ") and "make run" in last
