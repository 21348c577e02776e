"""A session on the wire protocol."""


from harness import zkjute as j
from harness.link import Closed, Link


class Session:
    """A raw session, which outlives its connections."""

    def __init__(self, server, timeout_ms=60000):
        self.id, self.passwd, self.xid, self.timeout_ms = 0, bytes(16), 0, timeout_ms
        self.attach(server)

    def attach(self, server):
        """On any server that has the session's data; raises Closed when the session is gone."""
        self.link = Link(server.port)
        self.link.send(j.connect(self.timeout_ms, self.id, self.passwd))
        r = j.Reader(self.link.frame())
        _, timeout, got, passwd = *r.unpack(">iiq"), r.bytes()
        if timeout <= 0:
            raise Closed()
        assert self.id in (0, got)
        self.id, self.passwd = got, passwd

    def call(self, op, body=b""):
        """(err, values)"""
        self.xid += 1
        self.link.send(j.request(self.xid, op, body))
        while True:
            frame = self.link.frame()
            r = j.Reader(frame)
            xid, _, err = r.unpack(">iqi")
            if xid != -1:
                return err, None if err else j.decode(op, frame[16:])

    def close(self):
        assert self.call(j.CLOSE)[0] == 0
        self.link.socket.close()
