"""Kafka in ZooKeeper mode: below a chroot, with SASL and zookeeper.set.acl."""
import contextlib
import json

import conda_forge
from harness.client_sasl import MODULE, PROVIDER
from harness.zkserver import eventually, free_port
from jvm import Java
from operated import OperatedEnsemble, owners

CHROOT = "/prod/kafka"
JAAS = f"""Server {{ {MODULE} required user_kafka="secret"; }};
Client {{ {MODULE} required username="kafka" password="secret"; }};
"""
SMALL = {"log.cleaner.enable": "false", "num.network.threads": 1, "num.io.threads": 2,
         "log.index.size.max.bytes": 4096, "log.segment.delete.delay.ms": 1000}
CONTROLLER_ID = 9
PARTITIONS = 4


class Kafka:
    def __init__(self, java, ensemble, zk, brokers):
        self.java, self.ensemble, self.zk = java, ensemble, zk
        self.addresses = {n: f"127.0.0.1:{free_port()}" for n in range(1, brokers + 1)}
        self.settings = {**SMALL, "zookeeper.connect": ensemble.hosts + CHROOT, "zookeeper.set.acl": "true",
                         "auto.create.topics.enable": "false", "auto.leader.rebalance.enable": "false"}
        self.brokers, self.kraft_controller, self.topics = {}, None, 0
        for n in self.addresses:  # in turn, because Apache's server confuses simultaneous logins (ZOOKEEPER-4839)
            self.start_broker(n)
        self.client = java.client("KafkaCommands", *self.addresses.values())

    def configure(self, n, own):
        path = self.java.folder / f"kafka{n}.properties"
        settings = {**self.settings, "broker.id": n, "log.dirs": path.with_suffix(""), **own}
        path.write_text("".join(f"{key}={value}\n" for key, value in settings.items()))
        return path

    def start_node(self, n, own):
        node = self.java.start(f"kafka{n}", "kafka.Kafka", self.configure(n, own))
        kraft = "process.roles" in {**self.settings, **own}
        node.await_log("Kafka Server started" if kraft else f"[KafkaServer id={n}] started")
        return node

    def start_broker(self, n):
        self.brokers[n] = self.start_node(n, {"listeners": f"PLAINTEXT://{self.addresses[n]}"})

    def restart_brokers(self):
        for n, broker in self.brokers.items():
            broker.stop()
            self.start_broker(n)

    def read(self, path):
        return json.loads(self.zk.retry(self.zk.get, CHROOT + path)[0])

    def stat(self, path, watch=None):
        return self.zk.retry(self.zk.exists, CHROOT + path, watch)

    def roles(self):
        """Changes when a broker's session expires or the controller moves."""
        return owners(self.zk, [f"{CHROOT}/controller", *(f"{CHROOT}/brokers/ids/{n}" for n in self.brokers)])

    def new_name(self):
        self.topics += 1
        return f"topic{self.topics}"

    def await_leaders(self, topics, partitions):
        def check():
            found = self.client.call("in-sync", ",".join(topics))
            assert found == len(topics) * partitions, f"only {found} partitions have a leader and are in sync"
            return True

        eventually(check, what=f"a leader for all {partitions} partitions of {topics}")

    def create_topic(self):
        topic = self.new_name()
        self.client.call("create", topic, PARTITIONS)
        self.await_leaders([topic], PARTITIONS)
        return topic

    def delete_topic(self, topic):
        self.client.call("delete", topic)
        paths = [f"{parent}/{topic}" for parent in ("/brokers/topics", "/config/topics", "/admin/delete_topics")]
        eventually(lambda: not any(map(self.stat, paths)), what=f"the deletion of {topic}")

    def check_controller(self):
        """Messages do not pass through ZooKeeper. These changes need the controller's watches and writes."""
        topic = self.create_topic()
        self.client.call("grow", topic, PARTITIONS + 1)
        self.await_leaders([topic], PARTITIONS + 1)
        self.delete_topic(topic)

    def producing(self, topic=None):
        return self.client.writing("produce", "consume", topic or self.create_topic())

    def begin_migration(self):
        """Returns once a KRaft controller has the metadata, and copies each change to ZooKeeper."""
        address = f"127.0.0.1:{free_port()}"
        self.settings |= {"zookeeper.metadata.migration.enable": "true", "inter.broker.listener.name": "PLAINTEXT",
                          "controller.quorum.voters": f"{CONTROLLER_ID}@{address}",
                          "controller.listener.names": "CONTROLLER",
                          "listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT"}
        # Without idle records, the controller has no write in flight when a test restarts the ensemble.
        own = {"process.roles": "controller", "listeners": f"CONTROLLER://{address}",
               "metadata.max.idle.interval.ms": 0}
        self.java.start("format", "kafka.tools.StorageTool", "format", "-c", self.configure(CONTROLLER_ID, own),
                        f"--cluster-id={self.read('/cluster/id')['id']}").await_success()
        self.kraft_controller = self.start_node(CONTROLLER_ID, own)
        self.restart_brokers()
        self.kraft_controller.await_log("to DUAL_WRITE")

    def move_brokers_to_kraft(self):
        self.settings = {key: value for key, value in self.settings.items() if not key.startswith("zookeeper.")}
        self.settings["process.roles"] = "broker"
        self.restart_brokers()


@contextlib.contextmanager
def started(build_dir, folder, kind, brokers):
    (folder / "jaas.conf").write_text(JAAS)
    jaas = f"-Djava.security.auth.login.config={folder}/jaas.conf"
    options = [jaas, "-Dzookeeper.fips-mode=false",  # or the client refuses DIGEST-MD5
               "-Dorg.slf4j.simpleLogger.showDateTime=true", "-Dorg.slf4j.simpleLogger.dateTimeFormat=HH:mm:ss.SSS"]
    java = Java(folder, conda_forge.kafka_jars(), "slf4j-simple", options)
    with OperatedEnsemble(build_dir, kind, PROVIDER, [jaas]) as ensemble, ensemble.client() as zk, java:
        yield Kafka(java, ensemble, zk, brokers)
