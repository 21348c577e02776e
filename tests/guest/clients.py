"""Clients that run in the guest. Usage: clients.py session|fill HOSTS"""
import itertools
import signal
import sys

from kazoo.client import KazooClient
from kazoo.exceptions import SystemZookeeperError


def session(zk):
    """Owns /session. On SIGUSR1 it writes "alive" there, which fails if the session has expired."""
    signal.signal(signal.SIGUSR1, lambda *_: zk.retry(zk.set, "/session", b"alive"))
    zk.create("/session", ephemeral=True)
    while True:
        signal.pause()


def fill(zk):
    """Writes until the server refuses, and prints the bytes that it has accepted."""
    value = b"x" * 100_000
    for count in itertools.count():
        try:
            zk.create(f"/fill/{count}", value, makepath=True)
        except SystemZookeeperError:
            print(count * len(value))
            return


if __name__ == "__main__":
    retry = {"max_tries": -1, "max_delay": 1}
    client = KazooClient(sys.argv[2], timeout=30, connection_retry=retry, command_retry=retry)
    client.start()
    {"session": session, "fill": fill}[sys.argv[1]](client)
    client.stop()
