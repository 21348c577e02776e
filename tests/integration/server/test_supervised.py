"""What a server tells systemd (sd_notify), and when."""
import contextlib
import socket

from harness import zkjute as j
from harness.quollens import QuollMember
from harness.quollsrv import QuollServer
from harness.goodclient import call, session
from harness.zkserver import WAIT_S, free_port


class Supervised:
    """Starts a server as systemd does a service of Type=notify."""

    def __init__(self, tmp_path, monkeypatch, server):
        self.socket = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
        self.socket.bind(str(tmp_path / "notify"))
        self.socket.settimeout(WAIT_S)
        monkeypatch.setenv("NOTIFY_SOCKET", str(tmp_path / "notify"))
        self.server = server

    def heard(self):
        return self.socket.recv(4096).decode()


def test_a_server(build_dir, tmp_path, monkeypatch):
    s = Supervised(tmp_path, monkeypatch, QuollServer(build_dir, args=["--http-listen", "off"]))
    try:
        s.server.start(wait=False)
        assert s.heard() == "EXTEND_TIMEOUT_USEC=30000000"
        assert s.heard() == "READY=1"
        link = session(s.server)  # at once: nothing is to be waited for
        assert call(link, j.PING)[2] == 0
        link.socket.close()
        s.server.stop()
        assert s.heard() == "STOPPING=1"
    finally:
        s.server.close()


def test_the_first_of_an_ensemble(build_dir, tmp_path, monkeypatch):
    props = {"initLimit": 20, "syncLimit": 10, **{f"server.{n}": f"127.0.0.1:{free_port()}:{free_port()}" for n in (1, 2, 3)}}
    s = Supervised(tmp_path, monkeypatch, QuollMember(build_dir, 1, props, args=["--http-listen", "off"]))
    try:
        s.server.start(wait=False)
        assert s.heard() == "EXTEND_TIMEOUT_USEC=30000000"
        assert s.heard() == "READY=1"
        assert s.server.mode() is None
    finally:
        s.server.close()


def test_names_are_known_later(build_dir):
    """As after a power cut. That is no mistake in the settings, after which systemd would not start the server again."""
    with contextlib.closing(QuollMember(build_dir, 0, {"clientPortAddress": "nobody.invalid"})) as s:
        s.start(wait=False)
        assert s.process.wait(WAIT_S) == 3
        assert f"cannot listen on nobody.invalid:{s.port}: " in s.log_tail()
