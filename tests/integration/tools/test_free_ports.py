"""The tests take no port that another program uses, such as those of `make run`."""
import socket

import pytest

from harness import zkserver


@pytest.mark.parametrize("kind", [socket.SOCK_STREAM, socket.SOCK_DGRAM], ids=["tcp", "udp"])
def test_a_port_in_use_is_skipped(monkeypatch, kind):
    taken, free = zkserver.free_port(), zkserver.free_port()
    monkeypatch.setattr(zkserver, "ports", iter([taken, free]))
    with socket.socket(type=kind) as other:
        other.bind(("127.0.0.1", taken))
        assert zkserver.free_port() == free
