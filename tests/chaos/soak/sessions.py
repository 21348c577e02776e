"""The ZooKeeper clients of soak/run.py. They leave nothing behind, and never use a path, ACL or address twice."""
import contextlib
import itertools
import random
import socket
import struct

from harness import rawzk, zkjute
from harness.link import OPEN, Link
from harness.zkjute import path_flag, path_version, string

TIMEOUT_S, SESSION_MS = 10, 4000
EPHEMERAL, EPHEMERAL_SEQUENTIAL, CONTAINER, WITH_TTL = 1, 3, 4, 5
PERSISTENT_WATCH, RECURSIVE_WATCH, ANY_WATCH = 0, 1, 3
SPECIAL_XIDS = {zkjute.AUTH: -4, zkjute.SET_WATCHES2: -8}

serial = itertools.count(1)


def new_address():
    n = next(serial)
    return f"127.{1 + (n >> 14) % 250}.{(n >> 7) % 128}.{1 + n % 128}"


def dial(port, tls=None):
    """A connection from a new address."""
    plain = socket.create_connection(("127.0.0.1", port), TIMEOUT_S, (new_address(), 0))
    return tls.wrap_socket(plain, server_hostname="localhost") if tls else plain


class Connection(Link):
    """A session at a (port, TLS context or None), or the continuation of an earlier one."""

    def __init__(self, endpoint, earlier=None):
        self.socket, self.buffer, self.xid, self.zxid = dial(*endpoint), b"", 0, earlier.zxid if earlier else 0
        self.send(zkjute.connect(SESSION_MS, *((earlier.id, earlier.passwd, earlier.zxid) if earlier else ())))
        _, _, self.id, _, self.passwd = struct.unpack_from(">iiqi16s", self.frame())

    def run(self, *requests):
        """Sends all (opcode, body) at once, and returns their error codes."""
        first, self.xid = self.xid + 1, self.xid + len(requests)
        self.send(b"".join(zkjute.request(SPECIAL_XIDS.get(op, xid), op, body)
                           for xid, (op, body) in enumerate(requests, first)))
        errors = []
        while len(errors) < len(requests):
            xid, zxid, error, _ = rawzk.RawClient.parse(self.frame())
            if xid != -1:
                errors.append(error)
                self.zxid = max(self.zxid, zxid)
        return errors


def create(path, data=b"", acl=OPEN, flags=0):
    return zkjute.CREATE_CONTAINER if flags == CONTAINER else zkjute.CREATE, zkjute.create(path, data, acl, flags)


def delete(path):
    return zkjute.DELETE, path_version(path, -1)


def multi(*steps):
    return zkjute.MULTI, zkjute.multi(steps)


def watch(op, path):
    return op, path_flag(path, True)


def requests_of_a_visitor(n):
    """Two lists: requests that succeed, and requests that fail."""
    top, never = f"/soak/v{n}", f"/never/{n}/{'x' * 40}"
    own = [*OPEN, (31, "digest", f"u{n}:x"), (1, "ip", f"10.{n % 250}.{n // 250 % 250}.1")]
    reads = [(zkjute.GET_DATA, path_flag(f"{top}/e", False)), (zkjute.GET_CHILDREN, path_flag(never, False))]
    return [(zkjute.AUTH, zkjute.auth("digest", f"user{n}:secret")),
            create(top, flags=CONTAINER), create(f"{top}/lock-", acl=own, flags=EPHEMERAL_SEQUENTIAL),
            (zkjute.CREATE_TTL, zkjute.create_ttl(f"/soak/t{n}", b"ttl", own, WITH_TTL, 2000)),
            create(f"{top}/e", bytes(random.randrange(2000)), [(31, "auth", "")], EPHEMERAL),
            (zkjute.SET_ACL, zkjute.set_acl(f"{top}/e", [*OPEN, (3, "digest", f"v{n}:y")], -1)),
            (zkjute.SET_DATA, zkjute.set_data(f"{top}/e", bytes(random.randrange(300)), -1)),
            multi(create(f"{top}/m", acl=own), delete(f"{top}/m")),
            watch(zkjute.GET_DATA, "/quiet"), watch(zkjute.GET_CHILDREN, "/quiet"),
            (zkjute.ADD_WATCH, path_version(f"{never}p", PERSISTENT_WATCH)),
            (zkjute.ADD_WATCH, path_version(f"{never}r", RECURSIVE_WATCH)),
            (zkjute.MULTI_READ, zkjute.multi(reads)), (zkjute.GET_EPHEMERALS, string("/soak")),
            (zkjute.GET_ALL_CHILDREN_NUMBER, string(top)), (zkjute.SYNC, string(top))], [
        multi(create(f"{top}/refused", acl=[(31, "digest", f"w{n}:z")]), delete(never)),
        create(never, acl=[(31, "digest", f"r{n}:z")]), watch(zkjute.EXISTS, never)]


def visit(endpoints):
    """A short session, which ends in one of four ways."""
    n, ending = next(serial), random.choice(("expires", "moves", "half a request", "closes"))
    succeeding, failing = requests_of_a_visitor(n)
    with contextlib.closing(Connection(random.choice(endpoints))) as first:
        errors = first.run(*succeeding, *failing)
        assert not any(errors[:len(succeeding)]), errors
        if ending == "half a request":
            first.send(zkjute.request(1, zkjute.SYNC, bytes(100))[:20])
        elif ending == "closes":
            first.run((zkjute.CLOSE, b""))
    if ending == "moves":
        with contextlib.closing(Connection(random.choice(endpoints), first)) as second:
            watches = [["/quiet"], [f"/never/{n}/a"], ["/quiet"], [f"/never/{n}/b"], [f"/never/{n}/c"]]
            second.run((zkjute.SET_WATCHES2, zkjute.set_watches(second.zxid, *watches)), (zkjute.CLOSE, b""))


class Resident:
    """A session that lasts as long as it can, and removes its own znodes, watches and quotas."""

    def __init__(self, endpoints):
        self.endpoints, self.connection, self.earlier = endpoints, None, None

    def run(self, *requests):
        connection, self.connection = self.connection, None
        connection = connection or Connection(random.choice(self.endpoints), self.earlier)
        self.earlier = connection if connection.id else None
        try:
            errors = connection.run(*requests)
        except OSError:
            connection.close()
            raise
        self.connection = connection
        return errors

    def work(self):
        n = next(serial)
        path, never, quota = f"/soak/r{n}", f"/never/r{n}", f"/zookeeper/quota/q{n}"
        limits, stats = f"{quota}/zookeeper_limits", f"{quota}/zookeeper_stats"
        unwatch = zkjute.REMOVE_WATCHES, path_version(never, ANY_WATCH)
        errors = self.run(
            create(path, flags=EPHEMERAL), watch(zkjute.GET_DATA, path), watch(zkjute.GET_CHILDREN, path), delete(path),
            watch(zkjute.EXISTS, never), unwatch, (zkjute.ADD_WATCH, path_version(never, RECURSIVE_WATCH)), unwatch,
            multi(create(f"/q{n}"), create(quota), create(limits, "count=1,bytes=5"), create(stats, "count=0,bytes=0")),
            create(f"/q{n}/a", b"over the quota", flags=EPHEMERAL), delete(f"/q{n}/a"),
            multi(delete(limits), delete(stats), delete(quota), delete(f"/q{n}")))
        assert [error for error in errors if error] == [rawzk.NONODE], errors
