"""What docs/reference/monitoring.md promises for every long-running command."""
import os
import pty
import signal
import subprocess

import pytest

from harness import manifests
from harness.kube_api import write_kubeconfig
from harness.kube_cluster import Cluster
from harness.quollproc import QuollProcess, QuollUp, quoll
from harness.reference import checked_metrics, rows, section
from harness.zkserver import WAIT_S, eventually, free_port

COMMANDS = ["server", "up", "sync", "publish", "dns", "proxy", "xds", "console", "etcd"]


@pytest.fixture(name="process", scope="module", params=COMMANDS)
def process_fixture(request, build_dir, server, tmp_path_factory):
    directory, api, listen = tmp_path_factory.mktemp("command"), Cluster(), f"127.0.0.1:{free_port()}"
    flags = {"server": ["--client-listen", listen],
             "sync": ["--manifests", manifests.write(directory / "m.json")],
             "publish": ["--kubeconfig", write_kubeconfig(directory / "kubeconfig", api.url)],
             "dns": ["--dns-listen", listen],
             "proxy": ["--map", f"{listen}=web.shop"],
             "xds": ["--xds-listen", listen],
             "console": ["--console-listen", listen],
             "etcd": ["--etcd-listen", listen, "--insecure"]}
    if request.param == "up":
        process = QuollUp(build_dir)
    else:
        process = QuollProcess(build_dir, request.param, *flags[request.param], env={"QUOLL_ZK": server.address})
    with process.start(ready=False):
        eventually(lambda: process.process.poll() is not None or process.out.read_text(), what=process.log_tail)
        assert process.process.poll() is None, process.log_tail()
        yield process
    api.stop()


def test_sighup_does_not_end_it(process):
    process.process.send_signal(signal.SIGHUP)
    said = "port mappings reloaded" if process.args[1] == "proxy" else "ignoring SIGHUP"
    eventually(lambda: said in process.log_tail(), what=process.log_tail)
    assert process.http("/healthz") == (200, "ok\n")


def test_the_list_of_pages_and_the_help_name_only_what_is_served(build_dir, process):
    command = process.args[1]
    served_by = {path: COMMANDS if commands == "all" else commands.split(", ")
                 for path, (commands, _) in rows(section("monitoring.md", "## Admin port")).items()}
    status, text = process.http("/none")
    assert (status, text.split()[5:]) == (404, [page for page in served_by if command in served_by[page]])
    assert "/commands" not in quoll(build_dir, command, "--help").stdout or command in served_by["/commands*"]


def test_the_common_metrics(process):
    text = process.http("/metrics")[1]
    for name in "quoll_uptime_seconds", "quoll_connections_refused_total", "quoll_log_lines_dropped_total":
        assert process.metric(name) >= 0
    assert '\nquoll_info{version="' in text
    assert ("\nquoll_zookeeper_connected " in text) == (process.args[1] != "server")


def test_it_exports_the_documented_metrics(process):
    command = process.args[1]
    exported = checked_metrics(process.http("/metrics")[1])
    titles = [] if command in ("server", "up") else [f"### quoll {command}"]
    titles += ["### Readers of the registry"] if command in ("dns", "proxy", "xds", "up") else []
    missing = {name for title in titles for name in rows(section("monitoring.md", title))} - exported
    needs_a_flag = ("quoll_proxy_kernel_", "quoll_dns_forward_available", "quoll_dns_upstream_up",
                    "quoll_table_unexposed_services", "quoll_xds_certificate_", "quoll_etcd_certificate_")
    assert [name for name in missing if not name.startswith(needs_a_flag)] == []


@pytest.mark.parametrize("nohup", [False, True])
def test_a_closed_terminal_stops_it_unless_sighup_was_ignored(build_dir, server, tmp_path, nohup):
    terminal, its_side = pty.openpty()
    script = ("trap '' HUP; " if nohup else "") + 'exec "$@"'
    command = [build_dir / "quoll", "dns", "--zk", server.address, "--dns-listen=127.0.0.1:0", "--http-listen=off"]
    log = tmp_path / "log"
    with open(log, "w") as out, subprocess.Popen(["setsid", "--ctty", "sh", "-c", script, "sh", *command],
                                                 stdin=its_side, stdout=out, stderr=out) as process:
        try:
            os.close(its_side)
            eventually(lambda: "is running" in log.read_text(), what=log.read_text)
            os.close(terminal)
            if nohup:
                eventually(lambda: "ignoring SIGHUP" in log.read_text(), what=log.read_text)
            else:
                assert process.wait(WAIT_S) == 0 and "stopping: the terminal was closed" in log.read_text()
        finally:
            process.kill()
