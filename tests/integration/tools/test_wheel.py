"""The wheel of scripts/wheel on this host. tests/packages installs it on others."""
import pathlib
import re
import subprocess
import sys

import pytest

from harness import wheel_user
from harness.paths import TOP


@pytest.fixture(scope="module")
def installed(build_dir, tmp_path_factory):
    folder = tmp_path_factory.mktemp("wheel")
    subprocess.run([TOP / "scripts/wheel", build_dir, folder], check=True)
    subprocess.run([sys.executable, "-m", "pip", "install", "--quiet", "--no-index", "--no-deps", "--no-cache-dir",
                    "--target", folder / "my site", *folder.glob("*-py3-none-manylinux_*.whl")], check=True)
    return folder / "my site"


def test_wheel_has_the_whole_package_and_the_licences(installed):
    source = TOP / "bindings/python"
    names = [path.relative_to(source) for path in source.glob("quoll/**/*") if "__pycache__" not in path.parts]
    assert [name for name in names if not (installed / name).exists()] == []
    texts = {path.name for path in installed.glob("*.dist-info/**/*")}
    assert {"LICENSE", "LICENSE.libkrb5-3.txt", "LICENSE.libsasl2-modules.txt", "LICENSE.Apache-2.0"} <= texts


def test_tls_and_sasl_use_no_library_or_module_of_the_host(installed, build_dir, tmp_path):
    with wheel_user.site(build_dir, tmp_path) as program:
        maps = subprocess.check_output([sys.executable, "-c", program()], env={"PYTHONPATH": installed}, text=True)
    paths = re.findall(r" (/.*/(?:legacy|lib(?:quoll|uv|sasl|digest|krb5|jansson|ssl-|crypto-))[^/\n]*)$", maps, re.M)
    assert "libssl-quoll" in maps and all(installed in pathlib.Path(path).parents for path in paths), paths
