"""The Debian package and the manual's units under systemd."""
import os
import re
import subprocess

import pytest

from checks import MEMORY_MIB, fill_and_restart, surviving_session
from compat import freeze
from harness import machine
from harness.paths import TOP
from harness.skipping import need
from harness.transcript import Page

INSTALL = Page("docs/install.md")
APT_INSTALL = INSTALL.section("Install the program", "sh")[0].removeprefix("make deb\n")
ENABLE = INSTALL.section("systemd services", "sh")[0]
SERVICES = [f"quoll-{part}" for part in ("server", "sync", "dns", "proxy", "xds")]
MAPPED = "127.0.0.1:18080"


@pytest.fixture
def last_release(guest):
    """The guest with the package of the last release."""
    need(machine.HISTORY)
    tree = freeze.built((TOP / "tests/compat/last-release").read_text().strip())
    if not any(tree.glob("build/deb/quoll_*.deb")):
        subprocess.run(["scripts/deb", "build/deb"], cwd=tree, check=True,
                       env={**os.environ, "DEB_BUILD_OPTIONS": "noautodbgsym"})
    guest.put({"last.deb": next(tree.glob("build/deb/quoll_*.deb"))})
    guest.do("dpkg --purge quoll; rm -rf /var/lib/quoll; dpkg --install last.deb")
    version = guest.do("quoll --version")
    yield guest
    if guest.do("quoll --version") == version:
        guest.do("dpkg --install build/deb/quoll_*.deb")


def start_all_services(guest):
    """MAPPED forwards to nginx, which stands in for the endpoints of an example Service."""
    guest.write("/etc/nginx/conf.d/cart.conf", "server { listen 127.0.0.2:8080; listen 127.0.0.3:8080; "
                                               "client_header_timeout 1h; return 200 cart; }")
    guest.do(f"""install -D -t /srv/manifests examples/shop/cart.yaml
                 echo 'manifests: /srv/manifests' >>/etc/quoll/sync.yaml
                 echo 'map: ["{MAPPED}=cart.shop:http"]' >>/etc/quoll/proxy.yaml
                 systemctl enable --now nginx {' '.join(SERVICES)}""")
    guest.until(f"curl -fsS {MAPPED}")


def runs_installed_program(guest, unit):
    return guest.run(f"test /proc/{guest.show(unit, 'MainPID')}/exe -ef /usr/bin/quoll")[0] == 0


def test_the_server_runs_once_it_is_enabled(guest):
    assert guest.run("pgrep quoll") == (1, "")
    assert "healthy" in guest.do(ENABLE).splitlines()[-1]


def test_an_upgrade_keeps_sessions_and_proxied_connections_and_all_services_return_after_a_reboot(last_release):
    guest = last_release
    start_all_services(guest)
    guest.do("quoll create /kept text")
    with surviving_session(guest):
        output = guest.do(f"""exec 3<>/dev/tcp/{MAPPED.replace(':', '/')}
                              printf 'GET / HTTP/1.0\\r\\n' >&3
                              {APT_INSTALL.strip()} --reinstall --yes
                              printf '\\r\\n' >&3; cat <&3""")
    assert output.endswith("\r\n\r\ncart") and "old version" not in output
    guest.until("test $(pgrep -cf '^/usr/bin/quoll proxy') = 1")  # the old one has drained
    assert [unit for unit in SERVICES if runs_installed_program(guest, unit)] == SERVICES
    assert guest.do(f"systemctl reload quoll-proxy; curl -fsS {MAPPED}") == "cart"
    assert guest.show("quoll-proxy", "NRestarts") == "0"

    guest.reboot()
    guest.until(f"curl -fsS {MAPPED}")
    assert [unit for unit in SERVICES if runs_installed_program(guest, unit)] == SERVICES
    assert guest.do("quoll get /kept") == "text"


def test_the_old_proxy_keeps_running_if_the_new_one_cannot_start(guest):
    guest.do("sed -i 's/^#map:/map:/' /etc/quoll/proxy.yaml; systemctl start quoll-server quoll-proxy")
    before = guest.show("quoll-proxy", "MainPID")
    guest.do("echo 'no-such-flag: 1' >>/etc/quoll/proxy.yaml")
    assert "quoll-proxy still runs the old version" in guest.do("dpkg --install build/deb/quoll_*.deb")
    assert guest.show("quoll-proxy", "MainPID") == before
    assert "no-such-flag" in guest.journal("-u quoll-proxy")


def test_the_journal_has_the_priority_of_each_line(guest):
    guest.do("echo noSuchKey=1 >>/etc/quoll/zoo.cfg; systemctl start quoll-server")
    guest.until("journalctl -I -u quoll-server | grep 'is running'")
    warnings = guest.journal("-u quoll-server -p warning..warning")
    assert "noSuchKey" in warnings and "is running" not in warnings
    assert not re.search(r"<\d>", guest.journal("-u quoll-server"))


@pytest.mark.parametrize("setting, cause", (("clientPort=none", "clientPort"), ("dataDir=/usr/data", "/usr/data")))
def test_the_cause_of_a_failed_start_is_an_error_in_the_journal(guest, setting, cause):
    guest.do(f"echo {setting} >>/etc/quoll/zoo.cfg")
    assert guest.run("systemctl start quoll-server")[0] == 1
    assert cause in guest.journal("-p err")


def test_the_journal_names_the_signal_that_stops_the_server(guest):
    guest.do("systemctl start quoll-server")
    guest.until("journalctl -I -u quoll-server | grep 'stops it'")
    assert "SIGTERM" in guest.journal("-u quoll-server")


def test_a_full_server_stays_within_memory_max(guest):
    guest.do(f"systemctl set-property quoll-server MemoryMax={MEMORY_MIB}M; systemctl start quoll-server")
    fill_and_restart(guest, "/sys/fs/cgroup/system.slice/quoll-server.service", "systemctl restart quoll-server")
    assert guest.show("quoll-server", "NRestarts") == "0"


def test_the_example_unit_registers_nginx_while_it_runs(guest):
    registered = "quoll ls /services/web | grep ."
    guest.do("""echo 127.0.0.1 zk1 zk2 zk3 >>/etc/hosts
                cp examples/systemd/nginx-member.service /etc/systemd/system
                systemctl --no-reload add-wants multi-user.target nginx
                systemctl enable --now nginx-member""")
    guest.do("systemctl start quoll-server")  # after the member, as it may happen at boot
    guest.until(registered)
    assert guest.show("nginx-member", "NRestarts") == "0"

    guest.do("systemctl stop nginx")
    assert guest.do("quoll ls /services/web || true") == ""
    assert guest.show("nginx-member", "Result") == "success"
    member_exit_us = int(guest.show("nginx-member", "ExecMainExitTimestampMonotonic"))
    assert int(guest.show("nginx", "ActiveExitTimestampMonotonic")) - member_exit_us >= 6_000_000

    for action in "start", "restart":
        guest.do(f"systemctl {action} nginx")
        guest.until(registered)
    guest.do("systemctl kill --signal=KILL nginx")
    guest.until(f"! {registered}")
