"""ZooKeeper, Kubernetes Services, locks and configurations, through libquoll.

    import quoll

    for address in quoll.resolve("my-service.default"):
        print(address.host, address.port)

Servers are those of the environment variable QUOLL_ZK, or one on this machine, unless others are named.
Threads may share a client. A process that was forked needs one of its own.
"""
import collections
import math
import os
import pathlib
import threading
import time
import types
import typing
import weakref

import cffi

from .services import Service, follow  # noqa: F401  pylint: disable=unused-import

ffi = cffi.FFI()
ffi.cdef(pathlib.Path(__file__).with_name("quoll.cdef").read_text(encoding="utf-8"))
_BUNDLED = pathlib.Path(__file__).absolute().with_name("libquoll.so")
lib = typing.cast(typing.Any, ffi.dlopen(str(_BUNDLED) if _BUNDLED.exists() else "libquoll.so.0"))


class Error(Exception):
    """code is one of libquoll's: quoll.lib.QUOLL_NO_AUTH, ..."""

    def __init__(self, code, what):
        super().__init__(f"{what}: {_text(lib.quoll_strerror(code))}")
        self.code = code


class NoNode(Error):
    """There is no such znode, or Service."""


class NodeExists(Error):
    """The znode is there already."""


class BadVersion(Error):
    """Somebody else has changed the znode."""


class Timeout(Error):
    """No answer in time, or not our turn to have the lock."""


class BadArguments(Error, ValueError):
    """An argument is invalid, such as a path with a NUL character. Nothing was changed."""


_ERRORS = {lib.QUOLL_NO_NODE: NoNode, lib.QUOLL_NODE_EXISTS: NodeExists, lib.QUOLL_BAD_VERSION: BadVersion,
           lib.QUOLL_OPERATION_TIMEOUT: Timeout, lib.QUOLL_BAD_ARGUMENTS: BadArguments}

ANSWER_S = 10  # the longest wait for ZooKeeper of a lock that waits for nobody else

Address = collections.namedtuple("Address", "host port name protocol")


def _text(p: typing.Any) -> str:
    return ffi.string(p).decode()


def _check(code: int, what: str) -> None:
    if code:
        raise _ERRORS.get(code, Error)(code, what)


def _c_string(text: str) -> bytes:
    """Encodes text for C, where a NUL character would cut it short."""
    if not isinstance(text, str):
        raise TypeError(f"expected str, not {type(text).__name__}")
    if "\0" in text:
        raise BadArguments(lib.QUOLL_BAD_ARGUMENTS, f"NUL character in {text!r}")
    return text.encode()


def _bytes(value: typing.Any) -> bytes:
    """All bytes of a bytes-like object; len() of an array would count its items."""
    if isinstance(value, ffi.CData):
        return bytes(ffi.buffer(value))
    try:
        return value if isinstance(value, bytes) else memoryview(value).tobytes()
    except TypeError:
        raise TypeError(f"expected a bytes-like value, not {type(value).__name__}") from None


def _ms(seconds: float) -> int:
    """Rounds up, because 0 ms means no deadline to the library."""
    return math.ceil(seconds * 1000)


def _slice_ms(until: float) -> int:
    """The length of the next wait in C. Python handles ctrl-C between two."""
    return _ms(max(min(until - time.monotonic(), 0.2), 0))


def _field(value: typing.Any) -> typing.Any:
    if isinstance(value, os.PathLike):
        value = os.fspath(value)
    return ffi.NULL if value is None else ffi.new("char[]", _c_string(value)) if isinstance(value, str) else value


def _struct(kind: str, **fields: typing.Any) -> tuple[typing.Any, list[typing.Any]]:
    """A struct of options, and the texts that it points to, which have to live as long."""
    texts = [_field(v) for v in fields.values()]
    return ffi.new(f"struct {kind} *", {"size": ffi.sizeof(f"struct {kind}"), **dict(zip(fields, texts))}), texts


def _stat(res):
    """With the fields of struct quoll_stat; None: the server did not say."""
    return types.SimpleNamespace(**{name: getattr(res.stat, name) for name, _ in ffi.typeof("struct quoll_stat").fields}) if res.stat else None


def _addresses(res: typing.Any) -> list[Address]:
    found = (res.addresses[i] for i in range(res.address_count))
    return [Address(_text(a.host), a.port, _text(a.port_name), _text(a.protocol)) for a in found]


def _close_client(client: typing.Any, _fields: list[typing.Any]) -> None:
    lib.quoll_close(client, ffi.NULL, ffi.NULL)


class Client:
    """A session with ZooKeeper. It comes back by itself after an outage; close() or `with` ends it.

    timeout is in seconds, for connecting and for each call. auth: "digest:user:password", "sasl:user:password" or
    "kerberos[:PRINCIPAL,keytab=FILE]". What else struct quoll_options of the C library has can be given by name:
    session_timeout_ms=30000, tls_ca="/etc/zk/ca.pem".
    """

    def __init__(self, servers: typing.Optional[str] = None, auth: typing.Optional[str] = None, timeout: float = 10,
                 **options: typing.Any) -> None:
        servers = servers or os.environ.get("QUOLL_ZK") or "127.0.0.1:2181"
        scheme, _, identity = (auth or "").partition(":")
        problems: collections.deque[bytes] = collections.deque(maxlen=1)
        if scheme == "kerberos" and "on_log" not in options:
            options["on_log"] = ffi.callback("void(quoll_client *, const char *, void *)",
                                             lambda _c, text, _data: problems.append(ffi.string(text)))
        # The library calls on_state and on_log until it is closed, so `fields` has to live that long.
        opt, fields = _struct("quoll_options", servers=servers, operation_timeout_ms=_ms(timeout), **options)
        client, why = ffi.new("quoll_client **"), ffi.new("char **")
        if lib.quoll_open(opt, client, why):
            raise ValueError(_text(ffi.gc(why[0], lib.quoll_free)))
        self._c = client[0]
        self.close = weakref.finalize(self, _close_client, self._c, fields)  # at the latest when the program ends
        try:
            if auth:
                cert = identity.encode()
                _check(lib.quoll_add_auth(self.c, _c_string(scheme), cert, len(cert), ffi.NULL, ffi.NULL), "auth")
            code = lib.quoll_wait_connected(self.c, _ms(timeout))
            if scheme == "kerberos" and not code:
                code = lib.quoll_exists_sync(self.c, b"/", ffi.NULL)  # a request waits for the login
            if code not in (lib.QUOLL_NO_NODE, lib.QUOLL_NO_AUTH):
                _check(code, problems[-1].decode(errors="replace") if problems else servers)
        except BaseException:
            self.close()
            raise

    def __enter__(self):
        return self

    def __exit__(self, *exc):
        self.close()

    @property
    def c(self):
        """What functions of quoll.lib take."""
        if not self.close.alive:
            raise Error(lib.QUOLL_CLOSING, "client")
        return self._c

    def _call(self, function, first, *args):
        ret = ffi.new("struct quoll_result **")
        code = function(self.c, first, *args, ret)
        res = ffi.gc(ret[0], lib.quoll_result_free)
        _check(code, first.decode() if isinstance(first, bytes) else "multi")
        return res

    def get(self, path):
        """The data and the stat: data, stat = client.get("/a"); stat.version"""
        res = self._call(lib.quoll_get_sync, _c_string(path))
        return ffi.buffer(res.data, res.data_len)[:] if res.data else b"", _stat(res)

    def set(self, path, value, version=-1):
        """The new stat."""
        value = _bytes(value)
        return _stat(self._call(lib.quoll_set_sync, _c_string(path), value, len(value), version))

    def create(self, path, value=b"", ephemeral=False, sequence=False):
        """The path, which ends in a number if it is one of a sequence."""
        value = _bytes(value)
        mode = (lib.QUOLL_EPHEMERAL if ephemeral else 0) + (lib.QUOLL_PERSISTENT_SEQUENTIAL if sequence else 0)
        res = self._call(lib.quoll_create_sync, _c_string(path), value, len(value), mode)
        return _text(res.path)  # which is freed with res

    def delete(self, path, version=-1):
        self._call(lib.quoll_delete_sync, _c_string(path), version)

    def exists(self, path):
        """The stat, or None."""
        try:
            return _stat(self._call(lib.quoll_exists_sync, _c_string(path)))
        except NoNode:
            return None

    def children(self, path):
        """Their names, sorted."""
        res = self._call(lib.quoll_get_children_sync, _c_string(path))
        return sorted(_text(res.children[i]) for i in range(res.child_count))

    def multi(self, *ops):
        """All or nothing: client.multi(quoll.op("check", lock.node), quoll.op("set", "/a", b"1"))"""
        self._call(lib.quoll_multi_sync, ffi.new("struct quoll_op[]", ops), len(ops))

    def resolve(self, name, **options):
        """As quoll.resolve."""
        opt, _texts = _struct("quoll_resolve_options", **options)
        return _addresses(self._call(lib.quoll_resolve_sync, _c_string(name), opt))


def op(kind, path, value=b"", version=-1):
    """A step of Client.multi: "create", "set", "delete" or "check"."""
    value = _bytes(value)
    return {"type": getattr(lib, f"QUOLL_OP_{kind.upper()}"), "path": ffi.new("char[]", _c_string(path)),
            "value": ffi.new("char[]", value), "len": len(value), "version": version}


def resolve(name, servers=None, **options):
    """The addresses and ports of a Service: those of its cluster IP, or of the endpoints that are ready if it has none.

    endpoints=True: the endpoints in any case. outside=True: what can be reached from outside of the cluster. registry: where `quoll sync` has
    published it. Who asks often keeps a Client, and asks that.
    """
    with Client(servers) as client:
        return client.resolve(name, **options)


class Lock:
    """Excludes all others with a lock at this path, also Curator's and kazoo's.

        with quoll.Lock("/locks/report") as lock:
            while lock.valid_ms > 0 and work():
                ...

    valid_ms: for how long it is certainly ours. Look at it before each step that must not be done by two.
    fence: grows from holder to holder. node: a znode that is there for as long as we have the lock.
    wait: seconds; None: for ever; 0: not at all. shared: together with others who say so, too.
    holders=3: a semaphore, which three may have at a time. Then wait cannot be 0.
    Threads that use the same object take turns, as with threading.Lock.
    """

    def __init__(self, path, client=None, wait=None, shared=False, holders=1):
        self.path, self.wait, self.shared, self.holders = path, wait, shared, holders
        self.client = client or Client()
        self._lock = ffi.NULL
        self._turn = threading.Lock()
        self._use = threading.RLock()  # of _lock, which others may ask about while it ends

    def __enter__(self):
        until = math.inf if self.wait is None else time.monotonic() + (self.wait or ANSWER_S)
        if not self._turn.acquire(timeout=-1 if self.wait is None else self.wait):  # pylint: disable=consider-using-with
            raise Timeout(lib.QUOLL_OPERATION_TIMEOUT, self.path)
        try:
            self._open()
            self._wait(until)
        except BaseException:
            self.__exit__()
            raise
        return self

    def _open(self):
        opt, _texts = _struct("quoll_lock_options", path=self.path, shared=self.shared, tries=self.wait == 0, holders=self.holders)
        ret = ffi.new("quoll_lock **")
        _check(lib.quoll_lock_open(self.client.c, opt, ret), self.path)
        self._lock = ret[0]

    def _wait(self, until):
        code = lib.QUOLL_OPERATION_TIMEOUT
        while code == lib.QUOLL_OPERATION_TIMEOUT and time.monotonic() < until:
            code = lib.quoll_lock_wait(self._lock, _slice_ms(until))
        _check(lib.QUOLL_OPERATION_TIMEOUT if code == lib.QUOLL_NODE_EXISTS else code, self.path)

    def __exit__(self, *exc):
        with self._use:
            lock, self._lock = self._lock, ffi.NULL
        try:
            lib.quoll_lock_close(lock)  # waits until the lock is free
        finally:
            self._turn.release()

    def _ask(self, question):
        with self._use:
            return question(self._lock) if self._lock else None

    @property
    def valid_ms(self):
        return self._ask(lib.quoll_lock_valid_ms) or 0

    @property
    def fence(self):
        return self._ask(lib.quoll_lock_fence)

    @property
    def node(self):
        return self._ask(lambda lock: _text(lib.quoll_lock_node(lock)))


class _Followed:
    """Values that are read again when they have changed."""

    def __init__(self, path, client, lib_open, lib_wait, lib_close):
        self.client = client or Client()
        self._path, self._wait = path, lib_wait
        ret = ffi.new(f"{ffi.typeof(lib_close).args[0].cname}*")
        _check(lib_open(self.client.c, ret), path)
        self._handle = ret[0]
        self.close = weakref.finalize(self, lib_close, self._handle)
        try:
            if not self.wait(ANSWER_S):
                raise Timeout(lib.QUOLL_OPERATION_TIMEOUT, path)
        except BaseException:
            self.close()
            raise

    def __enter__(self):
        return self

    def __exit__(self, *exc):
        self.close()

    def _take(self, values):
        raise NotImplementedError

    def wait(self, timeout=None):
        """Until something has changed, or for so many seconds. Whether it has."""
        until = math.inf if timeout is None else time.monotonic() + timeout
        ret = ffi.new("struct quoll_result **")
        while self.close.alive:
            code = self._wait(self._handle, _slice_ms(until), ret)
            res = ffi.gc(ret[0], lib.quoll_result_free)
            if code != lib.QUOLL_OPERATION_TIMEOUT:
                _check(code, self._path)
                found = (res.results[i] for i in range(res.result_count))
                self._take({_text(v.path): ffi.buffer(v.data, v.data_len)[:] for v in found})
                return True
            if time.monotonic() >= until:
                return False
        raise Error(lib.QUOLL_CLOSING, self._path)


def _config_change(key: str, value: typing.Union[str, bytes, None]) -> typing.Any:
    if value is None:
        return op("delete", key)
    if not isinstance(value, (str, bytes)):
        raise TypeError(f"value of {key!r}: expected str, bytes or None, not {type(value).__name__}")
    return op("set", key, value if isinstance(value, bytes) else value.encode("utf-8", "surrogateescape"))


class Config(_Followed):
    """The values of a program, as `quoll config` keeps them. They change together, and only in wait().

        config = quoll.Config("/config/orders")
        while True:
            serve(config["db/url"], int(config["db/pool"]))     # until something has changed
            config.wait()

    values: all of them, a dict. Bytes that are no text come as b.decode("utf-8", "surrogateescape") has them.
    """

    def __init__(self, root, client=None):
        self.root, self.values = root, {}
        super().__init__(root, client, lambda c, ret: lib.quoll_config_open(c, _c_string(root), ret), lib.quoll_config_wait, lib.quoll_config_close)

    def __getitem__(self, key):
        return self.values[key]

    def _take(self, values):
        self.values = {key: value.decode("utf-8", "surrogateescape") for key, value in values.items()}

    def put(self, changes, message=None):
        """Makes a release of them: config.put({"db/pool": "20", "db/old": None}, "more connections").

        Values are str or bytes, and None deletes the key. Other types raise TypeError: format numbers yourself.
        """
        ops = [_config_change(key, value) for key, value in changes.items()]
        _check(lib.quoll_config_put(self.client.c, _c_string(self.root), ffi.new("struct quoll_op[]", ops), len(ops),
                                    ffi.NULL if message is None else ffi.new("char[]", _c_string(message))), self.root)


class Group(_Followed):
    """Who is there, as `quoll member` and Curator's GroupMember have it. With an id, we are a member, too, until close().
    An id that somebody else has is waited for.

        with quoll.Group("/groups/workers", "worker-1", b"10.0.0.7:8080") as group:
            while True:
                share_work_among(sorted(group.members))     # until somebody comes or goes
                group.wait()

    members: a dict of what they say about themselves, by id. It changes only in wait(). At first, we may not be among them yet.
    """

    def __init__(self, path, id=None, value=b"", client=None):  # pylint: disable=redefined-builtin
        self.members, value = {}, _bytes(value)
        opt, _texts = _struct("quoll_group_options", path=path, id=id, value=ffi.from_buffer(value), len=len(value))
        super().__init__(path, client, lambda c, ret: lib.quoll_group_open(c, opt, ret), lib.quoll_group_wait, lib.quoll_group_close)

    def _take(self, values):
        self.members = values

    def set(self, value):
        """Changes what others read about us."""
        if not self.close.alive:
            raise Error(lib.QUOLL_CLOSING, self._path)
        value = _bytes(value)
        _check(lib.quoll_group_set(self._handle, value, len(value)), self._path)
