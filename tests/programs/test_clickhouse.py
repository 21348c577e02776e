"""ClickHouse: two replicas of a table that find each other and agree through ZooKeeper."""
import pathlib
import subprocess
import urllib.error
import urllib.request

from harness.skipping import skip_loudly
from trouble import Writer, kill_in_turn, servers
from harness.zkserver import eventually, free_port, running

PROGRAM = pathlib.Path("/usr/sbin/clickhouse-server")

CONFIG = """<yandex>
  <logger><level>warning</level><console>1</console></logger>
  <listen_host>127.0.0.1</listen_host>
  <http_port>{http}</http_port>
  <tcp_port>{tcp}</tcp_port>
  <interserver_http_port>{interserver}</interserver_http_port>
  <interserver_http_host>127.0.0.1</interserver_http_host>
  <path>{dir}/</path>
  <tmp_path>{dir}/tmp/</tmp_path>
  <users_config>{dir}/users.xml</users_config>
  <default_profile>default</default_profile>
  <default_database>default</default_database>
  <mark_cache_size>100000000</mark_cache_size>
  <zookeeper>{nodes}<session_timeout_ms>10000</session_timeout_ms></zookeeper>
</yandex>
"""
USERS = """<yandex>
  <profiles><default><insert_quorum>2</insert_quorum><insert_quorum_timeout>20000</insert_quorum_timeout></default></profiles>
  <users><default><password></password><networks><ip>127.0.0.1</ip></networks><profile>default</profile><quota>default</quota></default></users>
  <quotas><default></default></quotas>
</yandex>
"""


class Replica:
    def __init__(self, where, name, ensemble):
        where.mkdir()
        self.name, self.http = name, free_port()
        self.log = where / "out"
        nodes = "".join(f"<node><host>127.0.0.1</host><port>{s.port}</port></node>" for s in ensemble.servers)
        (where / "config.xml").write_text(CONFIG.format(http=self.http, tcp=free_port(), interserver=free_port(), dir=where, nodes=nodes))
        (where / "users.xml").write_text(USERS)
        with open(self.log, "wb") as log:
            self.process = subprocess.Popen([PROGRAM, f"--config={where / 'config.xml'}"], cwd=where, stdout=log, stderr=log)
        running.add(self)

    def log_tail(self, lines=40):
        return "\n".join(self.log.read_text(errors="replace").splitlines()[-lines:])

    def query(self, text):
        try:
            with urllib.request.urlopen(f"http://127.0.0.1:{self.http}/", text.encode(), timeout=60) as r:
                return r.read().decode()
        except urllib.error.HTTPError as e:
            raise RuntimeError(e.read().decode()) from None

    def create(self, table):
        self.query(f"CREATE TABLE {table} (n UInt64, day Date DEFAULT '2026-01-01') "
                   f"ENGINE = ReplicatedMergeTree('/clickhouse/tables/{table}', '{self.name}', day, n, 8192)")

    def rows(self, table):
        return [int(n) for n in self.query(f"SELECT n FROM {table} ORDER BY n").split()]

    def close(self):
        self.process.kill()
        self.process.wait()


def test_replicas_lose_no_row(build_dir, tmp_path):
    if not PROGRAM.exists():
        skip_loudly(f"no {PROGRAM} (scripts/deps programs)")
    replicas = []
    with servers(build_dir) as ensemble:
        try:
            replicas += [Replica(tmp_path / name, name, ensemble) for name in ("a", "b")]
            for r in replicas:
                eventually(lambda r=r: r.query("SELECT 1"), what=lambda r=r: f"ClickHouse\n{r.log_tail()}")
            # A table takes one insert with a quorum at a time: one for each replica to write.
            for r in replicas:
                for table in "ta", "tb":
                    r.create(table)
            writers = [Writer(lambda n, r=r: r.query(f"INSERT INTO t{r.name} (n) VALUES ({n})")) for r in replicas]
            for w in writers:
                w.progress()
            kill_in_turn(ensemble, writers, rounds=3)
            for w in writers:
                w.finish()
            # The replicas may differ in an insert of unknown outcome: its replica keeps the part for minutes, committed or not.
            for w, table in zip(writers, ("ta", "tb")):
                for r in replicas:
                    w.check(r.rows(table))
        finally:
            for r in replicas:
                r.close()
