"""The runbooks also work without the Debian package, and their diagnoses are right."""
import re

import pytest

from harness import debian_hosts
from harness.paths import TOP
from harness.skipping import skip_loudly
from harness.transcript import Page

SERVICES = """
apiVersion: v1
kind: Service
metadata: {name: headless}
spec: {clusterIP: None, ports: [{port: 80}]}
---
apiVersion: v1
kind: Service
metadata: {name: plain}
spec: {clusterIP: 10.96.0.7, ports: [{port: 80}]}
"""


@pytest.fixture(autouse=True)
def can_have_hosts():
    if reason := debian_hosts.missing():
        skip_loudly(reason)


def start_by_script(host, settings, myid=1):
    host.do('mkdir bin conf data logs && cp "$TOP/deploy/zookeeper/zkServer.sh" bin')
    host.do(f'cp "$TOP/deploy/tarball/conf/zoo_sample.cfg" conf/zoo.cfg && echo {myid} > data/myid')
    host.do(f'echo "dataDir=$PWD/data\npreAllocSize=64\n{settings}" >> conf/zoo.cfg && bin/zkServer.sh start')


def substituted(block):
    """As "Commands for your installation" says."""
    block = re.sub(r"systemctl (\w+) quoll-server", r"bin/zkServer.sh \1 > /dev/null 2>&1", block)
    return block.replace("/var/lib/quoll", "data")


def wait_until_healthy(host):
    host.step("quoll status | grep -o ^healthy", ["healthy"])


@pytest.mark.parametrize("page", ("troubleshooting", "ensemble", "data-directory", "backup"))
def test_no_runbook_probes_the_admin_port_that_the_script_leaves_closed(page):
    assert not re.findall(r":8080/(?:readyz|healthz|metrics)", (TOP / f"docs/{page}.md").read_text())


def test_checks_backup_and_restore_under_the_script(build_dir, tmp_path):
    (checks,) = Page("docs/troubleshooting.md").section("Troubleshooting", "sh")
    (restart,) = Page("docs/ensemble.md").section("Restart a member", "sh")
    (move,) = Page("docs/data-directory.md").section("Move the data aside")
    backup = Page("docs/backup.md")
    with debian_hosts.DebianHosts(build_dir, tmp_path, 0) as hosts:
        host = hosts.admin
        start_by_script(host, "")
        wait_until_healthy(host)
        for command in *checks.splitlines(), "cat logs/*.out":
            assert host.do(command)
        assert "cannot reach" in host.run("quoll snapshot save backup")[1] and "`cannot reach`" in backup.text

        host.do(f"echo '{backup.section('Take a backup', 'properties')[0]}' >> conf/zoo.cfg")
        host.do(substituted(restart))
        host.do("quoll create /kept old")
        host.replay(*backup.section("Take a backup"))
        host.do("quoll set /kept new")
        verify, stop, *rest = backup.section("Restore a backup")
        host.replay(*map(substituted, (verify, stop, move, *rest)))
        host.step("quoll get /kept", ["old"])


def test_replacing_the_data_of_a_member_with_a_log_directory(build_dir, tmp_path):
    page = Page("docs/data-directory.md")
    (move,) = page.section("Move the data aside")
    assert page.unused == [] and "`dataLogDir`, run them twice" in page.text
    with debian_hosts.DebianHosts(build_dir, tmp_path, 3) as hosts:
        for myid, server in enumerate(hosts.servers, 1):
            start_by_script(server, "dataLogDir=$PWD/txnlog\n" + hosts.server_lines(), myid)
        broken = hosts.servers[0]
        wait_until_healthy(broken)
        broken.do("quoll create /kept intact && quoll create /later && bin/zkServer.sh stop")
        broken.do("sed -i s/intact/broken/ txnlog/version-2/log.*")
        assert "corrupt transaction log" in broken.run("bin/zkServer.sh start")[1]

        broken.replay(move.replace("/var/lib/quoll", "txnlog"), substituted(move))
        broken.do("bin/zkServer.sh start")
        wait_until_healthy(broken)
        broken.step("quoll get /kept", ["intact"])
        broken.do("grep -q broken txnlog/old-*/version-2/log.* && test -f $old/members")


@pytest.mark.parametrize("flag, service, cause", [
    ("", "headless", "headless and has no ready endpoint"),
    ("--ignore-empty", "plain", "--ignore-empty"),
    ("--outside", "plain", "--outside"),
])
def test_the_page_says_why_a_listed_service_gets_nxdomain(build_dir, tmp_path, flag, service, cause):
    assert cause in re.search(r"\*\*NXDOMAIN:\*\*(.*?)\n-", Page("docs/troubleshooting.md").text, re.S)[1]
    with debian_hosts.DebianHosts(build_dir, tmp_path, 0) as hosts:
        host = hosts.admin
        host.do(f"mkdir manifests && echo '{SERVICES}' > manifests/services.yaml")
        host.do(f"quoll up --manifests manifests {flag} > up.log 2>&1 &")
        host.step(f"quoll services | grep -q {service} && echo listed", ["listed"])
        host.step(f"dig @127.0.0.1 -p 1053 {service}.default.svc.cluster.local | grep -o NXDOMAIN", ["NXDOMAIN"])
