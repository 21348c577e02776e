"""Under systemd: Ansible roles for Apache's tarball install the archive, and the manual's steps install its units."""
import json
import pathlib
import shlex
import shutil

import pytest

import foreign
import machine
from harness.skipping import skip_loudly
from harness.transcript import Page
from harness.zkserver import eventually

# Apache's tarball, from Debian's copy of its script and its jars.
APACHE = """
mkdir -p /srv/apache-zookeeper-bin/{bin,conf,lib} && cd /srv/apache-zookeeper-bin
cp /usr/share/zookeeper/bin/zkServer.sh bin
touch conf/log4j.properties
echo 'ZOOCFGDIR=$ZOOBINDIR/../conf ZOOCFG=$ZOOCFGDIR/zoo.cfg JAVA=java CLASSPATH=/usr/share/java/zookeeper.jar
JVMFLAGS=-XX:TieredStopAtLevel=1' >bin/zkEnv.sh
tar -C /srv -czf /srv/apache-zookeeper-bin.tar.gz apache-zookeeper-bin
"""
METRICS = """metricsProvider.className=org.apache.zookeeper.metrics.prometheus.PrometheusMetricsProvider
metricsProvider.httpPort=7000
metricsProvider.exportJvmInfo=true"""
CLIENT = "/srv/client/bin/quoll"


@pytest.fixture(scope="module")
def archive(build_dir):
    return foreign.archive(build_dir, foreign.host_arch())


@pytest.fixture(scope="module")
def do(archive, tmp_path_factory):
    """Runs a command on the machine, and returns its output. A web server there has both archives."""
    if reason := machine.missing():
        skip_loudly(reason)
    debian = machine.Machine(tmp_path_factory.mktemp("debian") / "root", ["ansible-core", "zookeeper"])

    def run(command):
        done = debian.run("env", "-i", "PATH=/usr/local/bin:/usr/sbin:/usr/bin", "HOME=/root", "LANG=C.UTF-8",
                          "bash", "-ec", command)
        assert done.returncode == 0, f"{command}\n{done.stdout}{done.stderr}{debian.run('journalctl', '-n40').stdout}"
        return done.stdout

    try:
        shutil.copy(archive, debian.root / "srv")
        shutil.copytree(pathlib.Path(__file__).with_name("ansible"), debian.root / "srv/ansible")
        run(f"""{APACHE}
            echo "127.0.0.1 localhost $HOSTNAME" >/etc/hosts
            mkdir /srv/client && tar -xf /srv/{archive.name} --strip-components=1 -C /srv/client
            systemd-run python3 -m http.server --bind 127.0.0.1 --directory /srv 8000""")
        eventually(lambda: debian.run("bash", "-c", ": </dev/tcp/127.0.0.1/8000").returncode == 0)
        yield run
    finally:
        debian.close()


@pytest.fixture(autouse=True)
def no_server_remains(do):
    yield
    do("systemctl stop zk quoll-server || true")


@pytest.mark.parametrize("role", ("versioned", "in_place"))
def test_role_installs_it_and_apache_again_with_only_the_address_changed(do, archive, role):
    apache, stored = "apache-zookeeper-bin.tar.gz", []
    for name, program in (apache, "java"), (archive.name, "quoll"), (apache, "java"):
        # Debian's Apache ZooKeeper has no Prometheus provider on its class path.
        variables = {"address": f"http://127.0.0.1:8000/{name}", "metrics": METRICS if program == "quoll" else ""}
        do(f"ansible-playbook /srv/ansible/{role}.yml -e {shlex.quote(json.dumps(variables))} </dev/null")
        stored.append(f"step-{len(stored)}")
        eventually(lambda: do(f"{CLIENT} create -p /steps/{stored[-1]}; echo done"))
        assert do(f"{CLIENT} ls /steps").split() == stored
        assert do("ps -o comm= -u zk").split() == [program]


def test_the_manuals_steps_and_the_units(do):
    (install,) = Page("docs/install.md").section("Install the archive", "sh")
    (units,) = Page("docs/install.md").section("The archive", "sh")
    do(f"cd /srv\n{install}{units}".replace("sudo ", ""))
    assert "healthy" in do("quoll status")
    assert do("ps -o comm=,args= -u quoll").split() == ["quoll", "/opt/quoll/bin/quoll", "server", "/etc/quoll/zoo.cfg"]
    assert do("systemd-analyze verify /etc/systemd/system/quoll-*.service --man=no 2>&1") == ""
