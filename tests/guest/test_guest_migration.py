"""The steps of docs/migration.md under systemd, followed by a reboot or a reload."""
import pytest

from checks import surviving_session
from harness.transcript import Page

PAGE = Page("docs/migration.md")
SCRIPT = "/opt/zookeeper/bin/zkServer.sh"
PID_FILE = "PIDFile=/opt/zookeeper/data/zookeeper_server.pid"


@pytest.fixture
def zookeeperd(guest):
    guest.do("cp /etc/zookeeper/conf/zoo.cfg zoo.cfg.debian")
    yield guest
    guest.do("cp zoo.cfg.debian /etc/zookeeper/conf/zoo.cfg; update-rc.d zookeeper disable")


def set_data_dir(guest, path):
    guest.do(f"sed -i 's|^dataDir=.*|dataDir={path}|' /etc/zookeeper/conf/zoo.cfg")


def servers(guest):
    return guest.run("ps -o comm= -u zookeeper")[1].split()


def test_debians_zookeeper_is_replaced_with_its_data_also_after_a_reboot(zookeeperd):
    guest = zookeeperd
    *there, back = PAGE.section("Debian's package")
    set_data_dir(guest, "/var/lib/zookeeper")
    guest.do("echo 1 >/etc/zookeeper/conf/myid")  # Apache rejects the placeholder of Debian
    guest.do("update-rc.d zookeeper enable; systemctl start zookeeper")
    guest.until("quoll ls /")
    guest.do("quoll create /value apache")
    with surviving_session(guest):
        guest.replay(*there)
    guest.reboot()
    assert (servers(guest), guest.do("quoll get /value")) == (["quoll"], "apache")

    guest.do("quoll set /value quoll")
    guest.replay(back)
    guest.until("quoll ls /")
    assert (servers(guest), guest.do("quoll get /value")) == (["java"], "quoll")


def test_the_server_starts_after_a_reboot_has_deleted_its_data_directory_in_tmp(zookeeperd):
    guest = zookeeperd
    set_data_dir(guest, "/tmp/zookeeper")
    guest.do("install -d -o zookeeper /tmp/zookeeper")
    guest.replay(*PAGE.section("Debian's package")[:-1])
    guest.do("quoll create /lost")
    guest.reboot()
    assert (servers(guest), guest.do("quoll ls /")) == (["quoll"], "zookeeper")


def swap_under_unit(guest, settings):
    guest.do(f"""rm -rf /opt/zookeeper
                 install -D /usr/share/zookeeper/bin/zkServer.sh {SCRIPT}
                 chown zookeeper /opt/zookeeper""")
    guest.write("/opt/zookeeper/conf/zoo.cfg", "dataDir=/opt/zookeeper/data\nclientPort=2181\n")
    guest.write("/etc/systemd/system/zookeeper.service",
                f"[Service]\nType=forking\nUser=zookeeper\nExecStart={SCRIPT} start\n"
                f"ExecStop={SCRIPT} stop\nExecReload={SCRIPT} restart\n{settings}\n")
    guest.do("systemctl daemon-reload")
    guest.replay(PAGE.section("Apache's tarball")[0])


@pytest.mark.parametrize("pid_file", ("", PID_FILE), ids=("without-pid-file", "with-pid-file"))
def test_a_new_server_runs_after_a_reload(guest, pid_file):
    """tests/packages/test_service_migration.py reloads more kinds of unit, without the cost of emulation."""
    swap_under_unit(guest, f"Restart=on-failure\n{pid_file}")
    before = guest.show("zookeeper", "MainPID")
    with surviving_session(guest):
        guest.run("systemctl reload zookeeper")
        guest.until("systemctl is-active zookeeper")
    assert guest.do("pgrep -x quoll") == guest.show("zookeeper", "MainPID") != before
    assert ("killing the server" in guest.journal()) == (not pid_file)
    guest.do("systemctl stop zookeeper")
    assert (servers(guest), guest.show("zookeeper", "Result")) == ([], "success")


def test_a_reload_fails_and_changes_nothing_if_the_unit_would_stay_stopped(guest):
    swap_under_unit(guest, "Restart=no")
    before = guest.show("zookeeper", "MainPID")
    assert guest.run("systemctl reload zookeeper")[0] == 1
    assert "add PIDFile=" in guest.journal()
    assert guest.show("zookeeper", "MainPID") == before
    guest.do("quoll status")
