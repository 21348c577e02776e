"""The Python package under test."""
import ctypes
import importlib
import shutil
import subprocess
import sys

import pytest

from harness.paths import TOP


@pytest.fixture(scope="session", name="quoll")
def fixture_quoll(build_dir, tmp_path_factory):
    """The package as pip installs it from its source distribution, with the library of this build."""
    tree, site = tmp_path_factory.mktemp("source"), tmp_path_factory.mktemp("site")
    for part in ("bindings/python", "include", "src/libquoll"):  # setuptools leaves files where it builds
        shutil.copytree(TOP / part, tree / part)
    subprocess.run([sys.executable, "-c", "from setuptools import build_meta; build_meta.build_sdist('dist')"],
                   cwd=tree / "bindings/python", stdout=subprocess.DEVNULL, check=True)
    subprocess.run([sys.executable, "-m", "pip", "install", "--quiet", "--no-index", "--no-build-isolation",
                    "--no-deps", "--no-cache-dir", "--target", site, *tree.glob("bindings/python/dist/*")], check=True)
    ctypes.CDLL(build_dir / "src/libquoll/libquoll.so.0")  # found by this name from now on, as if it was installed
    sys.path.insert(0, str(site))
    return importlib.import_module("quoll")
