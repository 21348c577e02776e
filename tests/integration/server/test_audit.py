"""The audit log: lines as Apache's server writes them, whole, and without secrets. And the log as JSON."""
import json
import re

from harness import zkjute as j
from harness.either import either_server
from harness.quollens import Ensemble
from harness.quollsrv import QuollServer
from harness.link import OPEN
from harness.goodclient import call, session
from harness.zkserver import eventually

LINE = re.compile(r"((?:session|user)=\S.*\tresult=\w+)$", re.M)


def entries(text):
    """Each line's fields, in their order; sessions are numbered as they come."""
    sessions, out = {}, []
    for line in LINE.findall(text):
        fields = dict(f.split("=", 1) for f in line.split("\t"))
        if "session" in fields:
            fields["session"] = sessions.setdefault(fields["session"], len(sessions))
        fields["user"] = sorted(fields["user"].split(","))
        out.append(list(fields.items()))
    return out


def talk(server):
    """Changes of every kind, refused ones among them."""
    link = session(server)
    for op, body in ((j.CREATE, j.create("/a", b"x", OPEN, 0)), (j.CREATE, j.create("/a", b"x", OPEN, 0)), (j.CREATE2, j.create("/a/s-", b"", OPEN, 2)),
                     (j.CREATE, j.create("/a/e", b"", OPEN, 1)), (j.CREATE, j.create("/a/es", b"", OPEN, 3)), (j.CREATE, j.create("a", b"", OPEN, 0)),
                     (j.CREATE_CONTAINER, j.create("/a/c", b"", OPEN, 4)), (j.DELETE, j.path_version("/none", -1)), (j.DELETE, j.path_version("/a/c", -1)),
                     (j.SET_DATA, j.set_data("/a", b"y", -1)), (j.SET_DATA, j.set_data("/a", b"y", 99)), (j.GET_DATA, j.path_flag("/a", 0)),
                     (j.SET_ACL, j.set_acl("/a", [(31, "world", "anyone")], -1)), (j.SET_ACL, j.set_acl("/a", [(5, "ip", "127.0.0.1")], 99)),
                     (j.AUTH, j.auth("digest", b"bob:secret")), (j.SET_ACL, j.set_acl("/a/e", [(31, "auth", "")], -1)),
                     (j.MULTI, j.multi([(j.CREATE, j.create("/m", b"", OPEN, 0)), (j.SET_DATA, j.set_data("/m", b"1", -1)), (j.CHECK, j.path_version("/m", -1)),
                                        (j.CREATE, j.create("/m/n", b"", OPEN, 0)), (j.DELETE, j.path_version("/m/n", -1))])),
                     (j.MULTI, j.multi([(j.CREATE, j.create("/n", b"", OPEN, 0)), (j.SET_DATA, j.set_data("/none", b"", -1))])),
                     (j.MULTI, j.multi([])), (j.RECONFIG, j.string("") * 3 + b"\xff" * 8)):
        call(link, op, body)
    call(link, j.CLOSE)
    link.socket.close()


def test_lines(build_dir):
    said = []
    for kind in ("quoll", "apache"):
        with either_server(build_dir, kind, **{"audit.enable": "true"}) as server:
            # Apache's server opens its port first.
            eventually(lambda s=server: "operation=serverStart" in s.log_path.read_text(), what="the first line")
            talk(server)
            server.stop()
            got = entries(server.log_path.read_text())
        # Ephemeral nodes of a session go in no order.
        got.sort(key=lambda e: dict(e)["znode"] if dict(e)["operation"].startswith("ephemeral") else "")
        said.append(got)
    operations = [dict(e)["operation"] for e in said[0]]
    assert len(operations) > 20 and {"serverStart", "serverStop", "reconfig", "multiOperation"} < set(operations)
    assert said[0] == said[1]


def test_more_than_apache_says(build_dir):
    """Types of all nodes, ACLs that can be told apart, and no hash of a password."""
    with QuollServer(build_dir, args=["--http-listen", "off", "--set", "audit.enable=true", "--log-level", "error"]) as server:
        link = session(server)
        call(link, j.MULTI, j.multi([(j.CREATE_TTL, j.create_ttl("/t", b"", OPEN, 6, 100000)), (j.CREATE2, j.create("/s", b"", OPEN, 2))]))
        call(link, j.SET_ACL, j.set_acl("/s0000000001", [(31, "digest", "bob:HASH"), (1, "world", "anyone")], -1))
        call(link, j.CREATE, j.create("/forged\nsession=0x1\tuser=root", b"", OPEN, 0))
        # Whoever does not wait for the answer is not forgotten.
        link.send(b"".join(j.request(n, j.CREATE, j.create(f"/left{n}", b"", OPEN, 0)) for n in range(100)))
        link.socket.close()
        text = eventually(lambda: (t := server.log_path.read_text()).count("znode=/left") == 100 and t, what=server.log_tail)
        assert "znode=/t0000000000\tznode_type=persistent_sequential_with_ttl\tresult=success\n" in text
        assert "acl=digest:bob:cdrwa,world:anyone:r\tresult=" in text and "HASH" not in text
        assert "znode=/forged?session=0x1?user=root\tznode_type=persistent\tresult=failure" in text


def test_each_server_has_its_clients(build_dir):
    with Ensemble(build_dir, "qqq", {"audit.enable": "true"}) as e:
        for s in e.servers:
            link = session(s)
            assert call(link, j.CREATE, j.create(f"/by{s.myid}", b"", OPEN, 1))[2] == 0
            call(link, j.CLOSE)
            link.socket.close()
        for s in e.servers:
            text = eventually(lambda s=s: (t := s.log_path.read_text()).count("OnSessionCloseOrExpire") == 3 and t, what=s.log_tail)
            assert re.findall(r"operation=create\tznode=(\S+)", text) == [f"/by{s.myid}"]


def test_json(build_dir):
    with QuollServer(build_dir, args=["--http-listen", "off", "--set", "audit.enable=true", "--log-json"]) as server:
        link = session(server)
        call(link, j.CREATE, j.create('/"quoted"', b"", OPEN, 0))
        link.socket.close()
        server.stop()
        lines = [json.loads(line) for line in server.log_path.read_text().splitlines() if line.startswith("{")]
    assert {"time", "level", "component", "message"} == set(lines[-1])
    audit = [line for line in lines if line["component"] == "audit"]
    assert [line["operation"] for line in audit] == ["serverStart", "create", "serverStop"]
    assert audit[1]["znode"] == '/"quoted"' and audit[1]["result"] == "success" and "message" not in audit[1]
