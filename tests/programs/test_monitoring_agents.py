"""HAProxy, collectd and Prometheus with configurations that were written for Apache ZooKeeper."""
import contextlib
import csv
import shutil
import subprocess

import pytest

from harness.adminhttp import fetch
from harness.prometheus import Prometheus
from harness.quollens import Ensemble, QuollMember
from harness.skipping import need_apache, skip_loudly
from harness.zkserver import eventually, free_port


@contextlib.contextmanager
def running(*command):
    if not shutil.which(command[0]):
        skip_loudly(f"{command[0]} is missing (scripts/deps programs)")
    with subprocess.Popen(command) as process:
        try:
            yield
        finally:
            process.kill()


@pytest.fixture(scope="module")
def leaders(build_dir):
    """Of an Apache ensemble and of a Quoll ensemble."""
    need_apache()
    with contextlib.ExitStack() as stack:
        found = []
        for kinds in ("aa", "qq"):
            ensemble = Ensemble(build_dir, kinds, {"admin.enableServer": "true", "admin.serverAddress": "127.0.0.1"})
            for server in ensemble.servers:
                server.props["admin.serverPort"] = free_port()
            found.append(stack.enter_context(ensemble).leader())
        yield found


@pytest.mark.parametrize("check, verdict", [("/commands/ruok", "L7OK"), ("GET /commands/ruok", "L7OK"),
                                            ("HEAD /commands/stat", "L7OK"), ("/commands/leader", "L7OK"),
                                            ("GET /missing", "L7STS")])
def test_haproxy_gives_the_same_verdict(leaders, tmp_path, check, verdict):
    port, config = free_port(), tmp_path / "haproxy.cfg"
    servers = "".join(f" server zk{i} {s.address} check port {s.props['admin.serverPort']}\n"
                      for i, s in enumerate(leaders))
    config.write_text("global\n maxconn 20\ndefaults\n timeout connect 9s\n timeout client 9s\n timeout server 9s\n"
                      f"listen stats\n mode http\n bind 127.0.0.1:{port}\n stats uri /\n"
                      f"backend zookeeper\n option httpchk {check}\n{servers}")

    def verdicts():
        rows = csv.DictReader(fetch(port, "/;csv")[2].splitlines())
        return [row["check_status"] for row in rows if row["svname"].startswith("zk")]

    with running("haproxy", "-f", config):
        eventually(lambda: verdicts() == [verdict] * 2, what=verdicts)


def collected(server, directory):
    """The last value of each series, once collectd has read the server twice."""
    directory.mkdir()
    (directory / "conf").write_text(f'Hostname "zk"\nBaseDir "{directory}"\nInterval 0.2\nWriteThreads 1\n'
                                    'LoadPlugin csv\nLoadPlugin zookeeper\n'
                                    f'<Plugin zookeeper>\nHost "127.0.0.1"\nPort "{server.port}"\n</Plugin>\n')

    def series():
        return {file.name.rsplit("-", 3)[0]: file.read_text().split() for file in directory.glob("zk/zookeeper/*")}

    with running("collectd", "-f", "-C", directory / "conf"):
        eventually(lambda: any(len(lines) > 2 for lines in series().values()))
    return {name: float(lines[-1].split(",")[1]) for name, lines in series().items()}


def test_collectd_gets_the_same_series(leaders, tmp_path):
    theirs, ours = (collected(server, tmp_path / str(i)) for i, server in enumerate(leaders))
    assert ours.keys() >= theirs.keys()
    assert ours["count-synced_followers"] == theirs["count-synced_followers"] == 1


def test_prometheus_evaluates_the_usual_alerts(build_dir, tmp_path):
    """Debian's Apache ZooKeeper lacks the Prometheus provider, so there is nothing to compare with."""
    port = free_port()
    props = {"metricsProvider.className": "org.apache.zookeeper.metrics.prometheus.PrometheusMetricsProvider",
             "metricsProvider.httpPort": port}
    job = {"job_name": "zk", "scrape_interval": "1s", "static_configs": [{"targets": [f"127.0.0.1:{port}"]}]}
    with QuollMember(build_dir, 1, props), Prometheus(tmp_path, job) as prometheus:
        for healthy in ("up == 1", "znode_count < 1000000", "avg_latency < 100", "rate(fsynctime_sum[1m]) < 100",
                        "process_open_fds / process_max_fds < 0.8", "rate(process_cpu_seconds_total[1m]) < 1",
                        "changes(process_start_time_seconds[5m]) == 0", "process_resident_memory_bytes < 1e9"):
            eventually(lambda healthy=healthy: prometheus.ask("query", query=healthy)["result"], what=healthy)
