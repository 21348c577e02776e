"""Holds sessions of kazoo and of Quoll's client: hold.py QUOLL TIMEOUT_MS PATH=CONNECT_STRING...

Each creates its ephemeral PATH, which selects the client.
"""
import logging
import signal
import subprocess
import sys

from kazoo.client import KazooClient

quoll, timeout_ms, *sessions = sys.argv[1:]
logging.basicConfig(level=logging.INFO, format="%(asctime)s %(name)s %(message)s")
for session in sessions:
    path, servers = session.split("=")
    if "kazoo" in path:
        client = KazooClient(servers, timeout=int(timeout_ms) / 1000, logger=logging.getLogger(path))
        client.start()
        client.create(path, ephemeral=True)
    else:
        group, member = path.rsplit("/", 1)
        subprocess.Popen([quoll, "member", group, "--id", member, "--zk", servers, "--timeout", timeout_ms])
signal.pause()
