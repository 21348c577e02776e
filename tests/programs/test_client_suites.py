"""The test suites of kazoo and go-zookeeper, as Debian ships them, pass on Quoll.

Both start their servers by running `java`, so a script of that name starts Quoll. They choose their own ports, and
therefore run in namespaces of their own. To compare a failure with Apache ZooKeeper, set QUOLL_SUITES_ON_APACHE=1.
"""
import importlib.util
import os
import pathlib
import re
import shlex
import shutil
import subprocess
import sys

import kazoo
import pytest

from harness import apache, netlab
from harness.skipping import skip_loudly

KAZOO_TESTS = pathlib.Path(kazoo.__file__).parent / "tests"
KAZOO_FILES = sorted(p.name for p in KAZOO_TESTS.glob("test_*.py") if p.name != "test_build.py")  # for kazoo's CI
GO_SOURCES = pathlib.Path("/usr/share/gocode/src/github.com/samuel/go-zookeeper/zk")
GO_LEFT_OUT = {
    "TestAuth": "reads an ACL without permission, which Apache ZooKeeper refuses too",
    "TestDNSHostProviderReconnect": "sometimes sends its request to the server that it has just killed",
    "TestEncodeShortBuffer": "needs no server, and expects the text of a panic of an old Go",
    "TestDecodeShortBuffer": "needs no server, and expects the text of a panic of an old Go",
}
ISOLATED = ["unshare", "--net", "--pid", "--fork", "--kill-child", "--mount-proc",
            "sh", "-ec", 'ip link set lo up; "$@"', "sh"]

JAVA = """#!/bin/sh
set -f
options="-Dzookeeper.4lw.commands.whitelist=* -Dzookeeper.preAllocSize=1024 -Dzookeeper.admin.enableServer=false"
for last; do
    case $last in -D*) options="$options $last" ;; esac
done
export QUOLL_JAVA_OPTIONS="$options"
exec {server} "$last" >> {log} 2>&1
"""

# go-zookeeper's harness waits for its servers with a parser that cannot read the srvr of ZooKeeper 3.6 or later.
GO_WAIT = """package zk

import ("bytes"; "time")

func allServe(servers []string, timeout time.Duration) (int, bool) {
    for _, server := range servers {
        if text, _ := fourLetterWord(server, "srvr", timeout); !bytes.Contains(text, []byte("Mode: ")) {
            return 0, false
        }
    }
    return 0, true
}
"""


def server_command(build_dir):
    """Shell text that the name of a zoo.cfg completes."""
    if not os.environ.get("QUOLL_SUITES_ON_APACHE"):
        return shlex.join([str(build_dir / "quoll"), "server"])
    _, *args, _ = apache.java_command("zoo.cfg", {})
    return f"{shlex.quote(shutil.which('java'))} $options {shlex.join(args)}"


@pytest.fixture(name="run_suite")
def fixture_run_suite(build_dir, tmp_path):
    """Runs a command, which must succeed, and returns its output."""
    if missing := netlab.missing():
        skip_loudly(missing)
    java, log = tmp_path / "java", tmp_path / "servers.log"
    java.write_text(JAVA.format(server=server_command(build_dir), log=shlex.quote(str(log))))
    java.chmod(0o755)

    def run(*command, **env):
        env = {"PATH": f"{tmp_path}:{os.environ['PATH']}:/usr/sbin", "TMPDIR": str(tmp_path), "LANG": "C.UTF-8", **env}
        done = subprocess.run([*ISOLATED, *command], cwd=tmp_path, env=env, stdin=subprocess.DEVNULL,
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT, errors="replace", check=False)
        assert done.returncode == 0, f"{done.stdout}\nThe servers logged to {log}"
        return done.stdout
    return run


@pytest.mark.parametrize("file", KAZOO_FILES)
def test_kazoo_suite(run_suite, file):
    if not all(map(importlib.util.find_spec, ("mock", "objgraph"))):
        skip_loudly("needs python3-mock and python3-objgraph")
    output = run_suite(sys.executable, "-B", "-m", "pytest", "-p", "no:cacheprovider", "-q", "--tb=short",
                       KAZOO_TESTS / file, ZOOKEEPER_CLASSPATH="unused", ZOOKEEPER_VERSION="3.8.0")
    print(re.search(r"^\d+ passed.*", output, re.M)[0])


@pytest.fixture(scope="module", name="go_suite")
def fixture_go_suite(tmp_path_factory):
    """The program with all of go-zookeeper's tests."""
    if not shutil.which("go") or not GO_SOURCES.exists():
        skip_loudly("needs golang-go and golang-github-samuel-go-zookeeper-dev")
    folder = tmp_path_factory.mktemp("go")
    sources = shutil.copytree(GO_SOURCES, folder / "zk")
    harness = sources / "server_help.go"
    harness.write_text(harness.read_text().replace("FLWSrvr(", "allServe("))
    (sources / "all_serve.go").write_text(GO_WAIT)
    subprocess.run(["go", "test", "-c", "-vet=off", "-o", folder / "suite"], cwd=sources, check=True,
                   env={**os.environ, "GO111MODULE": "off", "CGO_ENABLED": "0", "GOCACHE": str(folder / "cache")})
    return folder / "suite"


def go_tests():
    text = "".join(file.read_text() for file in GO_SOURCES.glob("*_test.go"))
    names = set(re.findall(r"^func (Test\w+)", text, re.M))
    return sorted(names - GO_LEFT_OUT.keys()) or ["TestCreate"]  # without the package, the fixture says so


@pytest.mark.parametrize("name", go_tests())
def test_go_zookeeper_suite(go_suite, run_suite, name):
    assert f"=== RUN   {name}" in run_suite(go_suite, "-test.v", "-test.run", f"^{name}$")
