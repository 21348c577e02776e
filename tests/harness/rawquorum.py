"""Packets of the quorum protocol as bytes."""
import socket
import struct


from harness.goodclient import WAIT_S

FOLLOWERINFO, OBSERVERINFO, ACKEPOCH, ACK, PROPOSAL, PING, REQUEST, NEWLEADER = 11, 16, 18, 3, 2, 5, 1, 10


def dial(port):
    return socket.create_connection(("127.0.0.1", port), timeout=WAIT_S)


def packet(kind, zxid=0, data=None):
    body = struct.pack(">i", -1) if data is None else struct.pack(">i", len(data)) + data
    return struct.pack(">iq", kind, zxid) + body + struct.pack(">i", -1)


def learner_info(sid, config_version=0):
    return struct.pack(">qiq", sid, 0x10000, config_version)
