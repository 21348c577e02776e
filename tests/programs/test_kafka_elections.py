"""Elections in the middle of a Kafka controller's writes.

Kafka repeats a write whose connection has closed, and fails if the first attempt has committed. A random pause seldom
meets a write, so a watch triggers each pause, and the disks are slow.
"""
import contextlib
import random
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

import kafka_cluster
from harness.zkserver import WAIT_S, eventually
from migrate import QUOLL

SYNC_MS = 40


@pytest.fixture
def kafka(build_dir, tmp_path):
    with kafka_cluster.started(build_dir, tmp_path, QUOLL, brokers=1) as started:
        yield started


def create_during_election(kafka, topics, partitions):
    """Pauses the leader once it has the first partition. Returns whether the next leader wrote some of the others."""
    ensemble, writing = kafka.ensemble, threading.Event()
    states = [f"/brokers/topics/{topic}/partitions/{n}/state" for topic in topics for n in range(partitions)]
    for path in states:
        kafka.stat(path, watch=lambda _: writing.set())
    leader = ensemble.leader()
    with ThreadPoolExecutor() as pool, contextlib.ExitStack() as slow_disks:
        for server in ensemble.servers:
            slow_disks.enter_context(server.disk(["sync"], SYNC_MS))
        creation = pool.submit(kafka.client.call, "create", ",".join(topics), partitions)
        assert writing.wait(WAIT_S), "the controller writes no partition"
        time.sleep(random.uniform(0, SYNC_MS / 1000))  # to meet every stage of a commit
        ensemble.pause_until_replaced(leader)
    kafka.await_leaders(topics, partitions)
    creation.result()
    kafka.zk.retry(kafka.zk.sync, "/")
    return len({kafka.stat(path).czxid >> 32 for path in states}) > 1


def repeat_until_hit(kafka, hits, attempt):
    """Every attempt must succeed, but only those count whose election has interrupted the writes."""
    roles, sessions, results = kafka.roles(), list(kafka.ensemble.connections()), []
    while sum(results) < hits:
        assert len(results) < 2 * hits, f"most pauses come too late: {results}"
        kafka.ensemble.reset_leader_timeout()
        with kafka.ensemble.keeping_connections(sessions):
            results.append(attempt())
    print(f"{len(results)} elections, {hits} of them between the controller's writes")
    assert kafka.roles() == roles


def test_every_new_partition_gets_a_leader(kafka):
    def attempt():
        topic = kafka.new_name()
        hit = create_during_election(kafka, [topic], partitions=50)
        kafka.delete_topic(topic)
        return hit

    repeat_until_hit(kafka, 20, attempt)


def test_the_migration_to_kraft_continues(kafka):
    def copied_offset():
        return kafka.read("/migration")["kraft_metadata_offset"]

    def attempt():
        before = copied_offset()
        hit = create_during_election(kafka, [kafka.new_name() for _ in range(10)], partitions=1)
        eventually(lambda: copied_offset() > before, what="progress in /migration")
        return hit

    with kafka.producing():
        kafka.begin_migration()
        kafka.check_controller()
        repeat_until_hit(kafka, 10, attempt)
        kafka.move_brokers_to_kraft()
        topic = kafka.create_topic()
        eventually(lambda: kafka.stat(f"/brokers/topics/{topic}"), what="a copy of the new topic in ZooKeeper")
