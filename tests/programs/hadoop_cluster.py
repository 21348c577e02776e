"""HDFS with two NameNodes and their failover controllers (ZKFC). On it, HBase with two masters and region servers."""
import contextlib
import shutil

import conda_forge
from harness.zkserver import eventually, free_port
from jvm import Java
from operated import OperatedEnsemble, owners

HDFS, HBASE = "org.apache.hadoop.hdfs", "org.apache.hadoop.hbase"
MAIN = {"namenode": [f"{HDFS}.server.namenode.NameNode"], "zkfc": [f"{HDFS}.tools.DFSZKFailoverController"],
        "datanode": [f"{HDFS}.server.datanode.DataNode"], "master": [f"{HBASE}.master.HMaster", "start"],
        "regionserver": [f"{HBASE}.regionserver.HRegionServer", "start"]}
OPENED = ("java.lang", "java.lang.reflect", "java.io", "java.nio", "java.net", "java.util", "sun.nio.ch",
          "jdk.internal.misc", "jdk.internal.ref")
LOG4J = """log4j.rootLogger=INFO,stderr
log4j.appender.stderr=org.apache.log4j.ConsoleAppender
log4j.appender.stderr.target=System.err
log4j.appender.stderr.layout=org.apache.log4j.PatternLayout
log4j.appender.stderr.layout.ConversionPattern=%d{ABSOLUTE} %p %c{1} %m%n
"""
SESSION_MS = 20000
IDENTITY = "hdfs:secret"
LOCK = "/hadoop-ha/ha/ActiveStandbyElectorLock"
PAIR = (1, 2)


def core_site(folder, hosts):
    return {"fs.defaultFS": "hdfs://ha", "fs.hdfs.impl": f"{HDFS}.DistributedFileSystem",
            "hadoop.tmp.dir": folder / "hadoop${n}",
            "ha.zookeeper.quorum": hosts, "ha.zookeeper.session-timeout.ms": SESSION_MS,
            "ha.zookeeper.auth": f"digest:{IDENTITY}", "ha.zookeeper.acl": "auth::rwcda"}


def hdfs_site(folder):
    addresses = [*(f"dfs.namenode.{use}-address.ha.nn{n}" for use in ("rpc", "http") for n in PAIR),
                 "dfs.datanode.address", "dfs.datanode.ipc.address", "dfs.datanode.http.address"]
    return {**{key: f"127.0.0.1:{free_port()}" for key in addresses},
            "dfs.nameservices": "ha", "dfs.ha.namenodes.ha": "nn1,nn2", "dfs.ha.namenode.id": "nn${n}",
            "dfs.ha.automatic-failover.enabled": "true", "dfs.ha.zkfc.port": "${port}",
            "dfs.ha.fencing.methods": "shell(/bin/true)",
            "dfs.namenode.shared.edits.dir": (folder / "edits").as_uri(),
            "dfs.client.failover.proxy.provider.ha": f"{HDFS}.server.namenode.ha.ConfiguredFailoverProxyProvider",
            "dfs.client.failover.sleep.max.millis": 1000, "dfs.client.failover.max.attempts": 120,
            "dfs.replication": 1, "dfs.blocksize": "8m", "dfs.namenode.safemode.extension": 0}


def hbase_site(folder, hosts):
    listener = {"hostname": "localhost", "ipc.address": "127.0.0.1", "port": "${port}", "info.port": -1}
    return {**{f"hbase.{role}.{key}": value for role in ("master", "regionserver") for key, value in listener.items()},
            "hbase.rootdir": "hdfs://ha/hbase", "hbase.cluster.distributed": "true", "hbase.tmp.dir": folder / "hbase",
            "hbase.zookeeper.quorum": hosts, "zookeeper.session.timeout": SESSION_MS,
            "hbase.split.wal.zk.coordinated": "true", "hbase.wal.provider": "filesystem",
            "hbase.regionserver.handler.count": 6, "hbase.hregion.memstore.mslab.enabled": "false"}


def configure(folder, hosts):
    """All processes share the site files, and get ${n} and ${port} as Java properties."""
    sites = {"core": core_site(folder, hosts), "hdfs": hdfs_site(folder), "hbase": hbase_site(folder, hosts)}
    for name, settings in sites.items():
        lines = [f"<property><name>{key}</name><value>{value}</value></property>\n" for key, value in settings.items()]
        (folder / f"{name}-site.xml").write_text(f"<configuration>\n{''.join(lines)}</configuration>\n")
    (folder / "log4j.properties").write_text(LOG4J)
    for application in "hdfs", "datanode", "static":  # the servers need these, and the jar has no web pages
        (folder / "webapps" / application).mkdir(parents=True)


def encoded_port(port):
    """The port field of HBase's ServerName, in protobuf."""
    field = bytearray(b"\x10")
    while port >= 0x80:
        field.append(port & 0x7f | 0x80)
        port >>= 7
    return bytes([*field, port])


class Hadoop:
    def __init__(self, java, ensemble, zk):
        self.java, self.ensemble, self.zk = java, ensemble, zk
        self.ports = {(role, n): free_port() for role in MAIN for n in PAIR}
        self.processes, self.tables = {}, 0
        configure(java.folder, ensemble.hosts)
        self.start_hdfs()
        self.start_hbase()
        self.client = java.client("HadoopCommands")

    def start(self, role, n, *arguments):
        properties = f"-Dn={n}", f"-Dport={self.ports[role, n]}"
        self.processes[role, n] = self.java.start(f"{role}{n}", *properties, *MAIN[role], *arguments)
        return self.processes[role, n]

    def start_hdfs(self):
        for formatting in self.start("zkfc", 1, "-formatZK"), self.start("namenode", 1, "-format"):
            formatting.await_success()
        shutil.copytree(self.java.folder / "hadoop1", self.java.folder / "hadoop2")
        for n in PAIR:
            self.start("namenode", n)
            self.start("zkfc", n)
        self.start("datanode", 1).await_log("Acknowledging ACTIVE")

    def start_hbase(self):
        for n in PAIR:
            self.start("master", n)
            self.start("regionserver", n)
        self.await_standbys()
        self.processes["master", self.active("master")].await_log("Master has completed initialization")

    def children(self, path):
        return [f"{path}/{name}" for name in self.zk.retry(self.zk.get_children, path)]

    def await_standbys(self):
        for n in PAIR:
            self.processes["namenode", n].await_log("Leaving safe mode")
            self.processes["zkfc", n].await_log("Successfully transitioned")
            self.processes["regionserver", n].await_log("Serving as")
        eventually(lambda: self.children("/hbase/backup-masters"), what="a backup master")

    def active(self, role):
        """Which of the pair ZooKeeper names. Of the region servers, that is the one with the meta table."""
        path = {"master": "/hbase/master", "regionserver": "/hbase/meta-region-server"}.get(role, LOCK)
        data, _ = self.zk.retry(self.zk.get, path)
        marks = {n: b"nn%d" % n if path == LOCK else b"localhost" + encoded_port(self.ports[role, n]) for n in PAIR}
        return next(n for n in PAIR if marks[n] in data)

    def roles(self):
        """Changes when a session expires, or another NameNode or master becomes active."""
        return owners(self.zk, [LOCK, "/hbase/master", *self.children("/hbase/backup-masters"),
                                *self.children("/hbase/rs")])

    @contextlib.contextmanager
    def writing(self):
        """Writes files and rows. Yields a function that waits for more of both."""
        def progress():
            files.progress(3)
            rows.progress(3)

        self.tables += 1
        name = f"data{self.tables}"
        self.client.call("create-table", name)
        with self.client.writing("write-file", "read-files", name) as files:
            with self.client.writing("put", "scan", name) as rows:
                yield progress
        assert not files.errors and not rows.errors
        self.client.call("snapshot", name)  # the master and the region servers coordinate it through watches
        for process in self.processes.values():
            process.assert_running()


@contextlib.contextmanager
def started(build_dir, folder):
    options = ["-Xverify:none", *(f"--add-opens=java.base/{package}=ALL-UNNAMED" for package in OPENED)]
    java = Java(folder, conda_forge.hadoop_jars(), "slf4j-log4j12", options)
    with OperatedEnsemble(build_dir) as ensemble, ensemble.client(auth_data=[("digest", IDENTITY)]) as zk, java:
        yield Hadoop(java, ensemble, zk)
