"""The migration page's steps under systemd itself, from a real Apache server to Quoll and back."""
import pytest

import machine
from harness.transcript import Page, steps
from harness.zkserver import eventually

PAGE = Page("docs/migration.md")
SCRIPT = "/opt/zookeeper/bin/zkServer.sh"
RUOK = "-Dzookeeper.4lw.commands.whitelist=ruok"
# Debian's copy of Apache's script, in the layout of the tarball.
TARBALL = f"""
mkdir -p /opt/zookeeper/bin /opt/zookeeper/conf && cd /opt/zookeeper
cp /usr/share/zookeeper/bin/zkServer.sh bin
ln -s /usr/share/quoll/bin/zookeeper-server-start.sh /usr/share/quoll/bin/zookeeper-server-stop.sh bin
echo 'ZOOCFGDIR=$ZOOBINDIR/../conf ZOOCFG=$ZOOCFGDIR/zoo.cfg ZOO_LOG_DIR=$ZOOBINDIR/../logs
JAVA=java CLASSPATH=/usr/share/java/zookeeper.jar; . $ZOOCFGDIR/java.env' >bin/zkEnv.sh
echo 'SERVER_JVMFLAGS="-XX:TieredStopAtLevel=1 {RUOK}"' >conf/java.env
printf '%s\\n' dataDir=/opt/zookeeper/data clientPort=2181 admin.enableServer=false >conf/zoo.cfg
chown -Rh zookeeper: .
"""
STOP = f"ExecStop={SCRIPT} stop\n"
# The kinds of unit that public Ansible roles and installation guides have.
UNITS = {
    "forking": f"Type=forking\nExecStart={SCRIPT} start\n{STOP}",
    "pid-file": "Type=forking\nRuntimeDirectory=zk\nPIDFile=/run/zk/zk.pid\nEnvironment=ZOOPIDFILE=/run/zk/zk.pid\n"
                f"ExecStart={SCRIPT} start zoo.cfg\n{STOP}ExecReload={SCRIPT} restart\n",
    "foreground": f"ExecStart={SCRIPT} start-foreground\n{STOP}SuccessExitStatus=143\n",
}
PID_FILE = "PIDFile=/opt/zookeeper/data/zookeeper_server.pid\n"
# Units that get ExecReload, and whether a reload has to kill the server.
RELOADED = {
    "on-failure": (UNITS["forking"], True),
    "on-abnormal": (UNITS["forking"] + "Restart=on-abnormal\n", True),
    "always": (UNITS["forking"] + "Restart=always\n", False),
    "pid-file": (UNITS["forking"] + "Restart=no\n" + PID_FILE, False),
    "remain-after-exit": (UNITS["forking"] + "Restart=no\nRemainAfterExit=yes\n", False),
    "exit-type": (UNITS["forking"] + "Restart=no\nExitType=cgroup\n", False),
    "foreground": (UNITS["foreground"], True),
    "foreground-pid-file": (UNITS["foreground"] + PID_FILE, False),
}


class Host:
    def __init__(self, debian):
        self.debian = debian

    def run(self, command):
        return self.debian.run("bash", "-ec", command)

    def do(self, command):
        result = self.run(command)
        assert result.returncode == 0, f"{command}\n{result.stdout}{result.stderr}{self.run('journalctl -n 40').stdout}"
        return result.stdout

    def replay(self, *blocks):
        for block in blocks:
            for command, _ in steps(block):
                self.do(command)

    def show(self, name, unit="zookeeper"):
        return self.do(f"systemctl show --value --property={name} {unit}").strip()

    def set_unit(self, settings):
        (self.debian.root / "etc/systemd/system/zookeeper.service").write_text(
            f"[Unit]\nStartLimitIntervalSec=0\n[Service]\nUser=zookeeper\nRestart=on-failure\n{settings}")
        self.do("systemctl daemon-reload")

    def expect(self, program, value):
        """The one server is this program, has the value in /value, and has received its Java options."""
        eventually(lambda: self.do("quoll get /value") == value)
        assert self.do("ps -o comm= -u zookeeper").split() == [program]
        assert self.do("exec 3<>/dev/tcp/127.0.0.1/2181; echo ruok >&3; head -c 4 <&3") == "imok"

    def store(self, value):
        eventually(lambda: self.do(f"quoll set /value {value} || quoll create /value {value}; echo done"))


@pytest.fixture(scope="module")
def host(build_dir, tmp_path_factory):
    packages = machine.built_packages(build_dir)
    root = tmp_path_factory.mktemp("debian") / "root"
    with machine.ready_for(packages, root, ["zookeeperd", "iproute2", "dbus"]) as debian:
        found = Host(debian)
        found.do(f"dpkg --install /root/{packages['quoll'].name}; systemctl stop zookeeper; {TARBALL}")
        yield found


@pytest.fixture(autouse=True)
def no_unit_remains(host):
    yield
    host.run("systemctl stop zookeeper quoll-server")
    host.do("rm -f /etc/systemd/system/zookeeper.service; systemctl daemon-reload")


def test_debians_package(host):
    *there, back = PAGE.section("Debian's package")
    host.do(f"echo 'JAVA_OPTS=\"$JAVA_OPTS {RUOK}\"' >>/etc/default/zookeeper; systemctl start zookeeper")
    host.store("apache")
    host.replay(*there)
    host.expect("quoll", "apache")
    assert [line.split()[3] for line in host.do("ss -Hltn").splitlines()] == ["*:2181"]
    host.do("systemctl is-enabled quoll-server && ! systemctl is-enabled zookeeper")
    host.store("quoll")
    host.replay(back)
    host.expect("java", "quoll")


@pytest.mark.parametrize("kind", UNITS)
def test_a_unit_of_the_tarball_stays_as_it_is(host, kind):
    there, back = PAGE.section("Apache's tarball")
    host.set_unit(UNITS[kind])
    host.do("systemctl start zookeeper")
    host.store("apache")
    host.replay(there)
    host.expect("quoll", "apache")
    assert host.do(f"{SCRIPT} status").endswith("Mode: standalone\n")
    for action in "systemctl reload-or-restart zookeeper", "systemctl kill --signal=KILL zookeeper":
        before = host.show("MainPID")
        assert before == host.do("pgrep -x quoll").strip()
        host.do(action)
        eventually(lambda: host.show("MainPID") not in ("0", before) and host.show("ActiveState") == "active")
        host.expect("quoll", "apache")

    denied = host.run(f"setpriv --reuid nobody --regid nogroup --clear-groups {SCRIPT} stop")
    assert (denied.returncode, denied.stdout) == (1, "Stopping zookeeper ... FAILED TO STOP\n")
    host.store("quoll")
    host.do("systemctl stop zookeeper")
    assert (host.show("ActiveState"), host.show("Result")) == ("inactive", "success")
    host.replay(back)
    host.expect("java", "quoll")


@pytest.mark.parametrize("kind", RELOADED)
def test_a_new_server_runs_after_each_reload(host, kind):
    settings, killed = RELOADED[kind]
    script = "/usr/share/quoll/bin/zkServer.sh --config /opt/zookeeper/conf"
    host.set_unit(f"{settings}ExecReload={SCRIPT} restart\nSyslogIdentifier={kind}\n".replace(SCRIPT, script))
    host.do("systemctl start zookeeper")
    host.store(kind)
    for _ in range(2):  # the first may leave systemd without a main process
        before = host.do("pgrep -x quoll")
        assert host.run("systemctl reload zookeeper").returncode == 0 or killed
        eventually(lambda: host.do("systemctl is-active zookeeper"))
        host.expect("quoll", kind)
        assert host.do("pgrep -x quoll") != before
    assert ("killing the server" in host.do(f"journalctl --sync; journalctl -t {kind}")) == killed
    host.do("systemctl stop zookeeper; ! pgrep -x quoll")
    assert host.show("Result") == "success"


def test_apaches_reload_without_a_pid_file_also_reports_a_failure(host):
    host.set_unit(f"{UNITS['forking']}ExecReload={SCRIPT} restart\n")
    host.do("systemctl start zookeeper")
    host.store("apache")
    assert host.run("systemctl reload zookeeper").returncode == 1
    eventually(lambda: host.do("systemctl is-active zookeeper"))
    host.expect("java", "apache")


def test_a_failed_start_fails_the_unit(host):
    host.do("(echo clientPort=none; echo dataDir=/opt/zookeeper/data) >/opt/zookeeper/conf/bad.cfg")
    host.set_unit("Type=forking\nRestart=no\n"
                  "ExecStart=/usr/share/quoll/bin/zkServer.sh --config /opt/zookeeper/conf start bad.cfg\n")
    assert host.run("systemctl start zookeeper").returncode == 1
    eventually(lambda: "clientPort" in host.do("journalctl -n 20"))


def test_a_unit_of_kafka(host):
    host.set_unit(f"Environment=KAFKA_OPTS={RUOK}\nExecStop=/opt/zookeeper/bin/zookeeper-server-stop.sh\n"
                  "ExecStart=/opt/zookeeper/bin/zookeeper-server-start.sh /opt/zookeeper/conf/zoo.cfg\n")
    host.do("systemctl start zookeeper")
    host.store("kafka")
    host.expect("quoll", "kafka")
    host.do("systemctl stop zookeeper")
    assert (host.show("ActiveState"), host.show("Result")) == ("inactive", "success")
