"""Limits that operators set, at our server and at Apache's: the same answers, figures and lines in the log."""
import re
import struct
import time

import pytest

from harness import zkjute as j
from harness.either import either_server
from harness.quollsrv import QuollServer
from harness.link import OPEN, Closed
from harness.goodclient import call, reply, session
from harness.zkserver import eventually

QUOTA = "/zookeeper/quota/q"
EXCEEDED = -125


KINDS = pytest.mark.parametrize("kind", ("quoll", "apache"))


def limit(link, text):
    call(link, j.CREATE, j.create("/q", b"", OPEN, 0))
    for path, data in ((QUOTA, b""), (QUOTA + "/zookeeper_limits", text), (QUOTA + "/zookeeper_stats", b"count=0,bytes=0")):
        assert call(link, j.CREATE, j.create(path, data, OPEN, 0))[2] == 0


def stats(link):
    return j.decode(j.GET_DATA, call(link, j.GET_DATA, j.path_flag(QUOTA + "/zookeeper_stats", 0))[3])[0]


@KINDS
def test_quotas(build_dir, kind):
    with either_server(build_dir, kind, enforceQuota="true") as server:
        check_quotas(server)


def check_quotas(server):
    link = session(server)
    limit(link, b"count=3,bytes=-1=;byteHardLimit=100")
    errors = [call(link, j.CREATE, j.create(f"/q/{n}", b"x" * 20, OPEN, 0))[2] for n in range(6)]
    assert errors == [0, 0, 0, 0, 0, EXCEEDED]
    assert stats(link) == b"count=6,bytes=100"
    assert call(link, j.SET_DATA, j.set_data("/q/0", b"x" * 21, -1))[2] == EXCEEDED
    assert call(link, j.SET_DATA, j.set_data("/q/0", b"", -1))[2] == 0
    assert call(link, j.CREATE, j.create("/q/5", b"x" * 20, OPEN, 0))[2] == 0
    assert stats(link) == b"count=7,bytes=100"
    eventually(lambda: "Quota exceeded: /q [current count=4, softCountLimit=3]" in server.log_path.read_text(), what=server.log_tail)
    link.socket.close()


def test_nobody_gets_beyond_by_not_waiting(build_dir):
    """Five hundred creates at once, and a multi: no more than the limit allows. Apache's looks at what is applied only."""
    with QuollServer(build_dir, args=["--http-listen", "off", "--set", "enforceQuota=true", "--set", "preAllocSize=1024"]) as server:
        link = session(server)
        limit(link, b"count=-1,bytes=-1=;countHardLimit=101")
        link.send(b"".join(j.request(n, j.CREATE, j.create(f"/q/{n}", b"", OPEN, 0)) for n in range(500)))
        assert [reply(link)[2] for _ in range(500)] == [0] * 100 + [EXCEEDED] * 400
        for n in range(50):
            assert call(link, j.DELETE, j.path_version(f"/q/{n}", -1))[2] == 0
        many = [(j.CREATE, j.create(f"/q/m{n}", b"", OPEN, 0)) for n in range(51)]
        assert struct.pack(">i", EXCEEDED) in call(link, j.MULTI, j.multi(many))[3]
        assert call(link, j.MULTI, j.multi(many[:50]))[2] == 0
        assert stats(link) == b"count=101,bytes=0"
        link.socket.close()


@KINDS
def test_clients_that_come_all_at_once(build_dir, kind):
    with either_server(build_dir, kind, connection_throttle_tokens=5, connection_throttle_fill_time=3600000) as server:
        check_crowd(server)


def check_crowd(server):
    kept = [session(server) for _ in range(5)]
    for _ in range(3):
        with pytest.raises(Closed):
            session(server)
    assert "Mode: standalone" in server.four_letter("srvr")  # whoever looks after the server is no client
    assert re.search(r"zk_connection_rejected\t3\n", server.four_letter("mntr"))
    for link in kept:
        assert call(link, j.PING)[2] == 0
        link.socket.close()


@KINDS
def test_clients_get_in_one_by_one(build_dir, kind):
    with either_server(build_dir, kind, connection_throttle_tokens=1, connection_throttle_fill_time=200) as server:
        def get_in():
            session(server).socket.close()
            return True

        started = time.monotonic()
        for _ in range(7):
            eventually(get_in, what=server.log_tail)
        # One token is there, and the next may be due at any moment: five whole periods are certain, less the clocks' rounding.
        assert time.monotonic() - started >= 0.99
