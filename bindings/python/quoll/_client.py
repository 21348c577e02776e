"""A session with ZooKeeper, and its requests."""
from __future__ import annotations

import functools
import os
from types import SimpleNamespace
from typing import Any

from ._addresses import Address, addresses_of
from ._closing import Closable, Closer
from ._convert import Data, all_bytes, c_string, data_of, owned_message, result_of, struct, text
from ._errors import Error, NoNode, check
from ._library import ffi, lib
from ._log import forwarder
from ._settings import Settings
from ._threads import process_lock
from ._waiting import blocking, for_requests, slices

_ABOUT_THE_CONNECTION = (lib.QUOLL_OPERATION_TIMEOUT, lib.QUOLL_CONNECTION_LOSS, lib.QUOLL_AUTH_FAILED,
                         lib.QUOLL_CLOSING)


class _Connection:
    """A quoll_client. It is freed with the last reference to `pointer`, which calls on other threads may hold."""

    def __init__(self, settings: Settings) -> None:
        options = struct("quoll_options", servers=settings.servers, operation_timeout_ms=settings.timeout_ms,
                         **{"on_log": lib.quoll_log_put, **settings.options})
        client, why = ffi.new("quoll_client **"), ffi.new("char **")
        if lib.quoll_open(options, client, why):
            raise ValueError(owned_message(why[0]))

        def free(pointer: Any, _callbacks: Any = options, close: Any = lib.quoll_close, null: Any = ffi.NULL) -> None:
            close(pointer, null, null)  # may run after the module's globals are gone

        self.pointer = ffi.gc(client[0], free)
        self.pid = os.getpid()
        self.replacement: Client | None = None  # in a forked child
        forwarder().add_client()

    def forget_replacement(self) -> None:
        self.replacement = None

    def close(self) -> None:
        pointer, self.pointer = self.pointer, None
        if self.pid == os.getpid():
            lib.quoll_stop(pointer)
            forwarder().remove_client()
        elif self.replacement:
            self.replacement.close()


class Client(Closable):
    """A session with ZooKeeper. It reconnects after an outage; close() or `with` ends it.

    timeout is in seconds, for connecting and for each call. auth: "digest:user:password", "sasl:user:password" or
    "kerberos[:PRINCIPAL,keytab=FILE]". The other fields of struct quoll_options can be given by name:
    session_timeout_ms=30000, tls_ca="/etc/zk/ca.pem". Without `servers`, the commands' variables give the defaults.
    A forked child needs a client of its own for requests and new objects.
    """

    def __init__(self, servers: str | None = None, auth: str | None = None, timeout: float = 10,
                 **options: Any) -> None:
        self._start(Settings(servers, auth, timeout, options))
        try:
            blocking(self._wait_connected)
        except BaseException:
            self.close()
            raise

    def _start(self, settings: Settings) -> None:
        self._settings, self._what = settings, settings.servers
        self._connection = _Connection(settings)
        self._closer = Closer(self, self._connection.close, self._connection.forget_replacement)
        self._expose_closer()
        try:
            for identity in settings.identities:
                scheme, _, credentials = identity.partition(":")
                cert = credentials.encode(errors="surrogateescape")
                check(lib.quoll_add_auth(self.c, c_string(scheme), cert, len(cert), ffi.NULL, ffi.NULL), "auth")
        except BaseException:
            self.close()
            raise

    def _wait_connected(self) -> None:
        for ms in slices(self._settings.timeout_ms / 1000):
            if (code := lib.quoll_wait_connected(self.c, ms)) != lib.QUOLL_OPERATION_TIMEOUT:
                break
        if not code and any(identity.startswith("kerberos") for identity in self._settings.identities):
            code = lib.quoll_exists_sync(self.c, b"/", ffi.NULL)  # a request waits for the login
        if code not in (lib.QUOLL_NO_NODE, lib.QUOLL_NO_AUTH):
            self._check(code, self._what)

    def _in_this_process(self) -> Client:
        """Itself, or in a forked child one replacement with the same settings, which may not be connected yet."""
        connection = self._connection
        if connection.pid == os.getpid() or not self._closer.alive:
            return self
        with process_lock():
            if not connection.replacement:
                replacement = Client.__new__(Client)
                replacement._start(self._settings)
                connection.replacement = replacement
            return connection.replacement._in_this_process()

    def _check(self, code: int, what: str, hint: str | None = None) -> None:
        if code in _ABOUT_THE_CONNECTION and (pointer := self._connection.pointer):
            check(code, what, owned_message(lib.quoll_last_problem(pointer)) or hint)
        check(code, what)

    def _call(self, function: Any, first: Any, *args: Any) -> Any:
        result = blocking(functools.partial(result_of, function, self.c, first, *args), for_requests)
        self._check(result.err, first.decode() if isinstance(first, bytes) else "multi")
        return result

    @property
    def c(self) -> Any:
        """What functions of quoll.lib take."""
        pointer = self._connection.pointer
        if pointer is None:
            raise Error(lib.QUOLL_CLOSING, "client")
        return pointer

    def get(self, path: str) -> tuple[bytes, SimpleNamespace]:
        """The data and the stat: data, stat = client.get("/a"); stat.version"""
        result = self._call(lib.quoll_get_sync, c_string(path))
        return data_of(result), _stat(result)

    def set(self, path: str, value: Data, version: int = -1) -> SimpleNamespace:
        """Returns the new stat."""
        value = all_bytes(value)
        return _stat(self._call(lib.quoll_set_sync, c_string(path), value, len(value), version))

    def create(self, path: str, value: Data = b"", ephemeral: bool = False, sequence: bool = False) -> str:
        """Returns the path, which ends in a number if it is one of a sequence."""
        value = all_bytes(value)
        mode = (lib.QUOLL_EPHEMERAL if ephemeral else 0) + (lib.QUOLL_PERSISTENT_SEQUENTIAL if sequence else 0)
        result = self._call(lib.quoll_create_sync, c_string(path), value, len(value), mode)
        return text(result.path)  # which is freed with the result

    def delete(self, path: str, version: int = -1) -> None:
        self._call(lib.quoll_delete_sync, c_string(path), version)

    def exists(self, path: str) -> SimpleNamespace | None:
        """The stat, or None."""
        try:
            return _stat(self._call(lib.quoll_exists_sync, c_string(path)))
        except NoNode:
            return None

    def children(self, path: str) -> list[str]:
        """Their names, sorted."""
        result = self._call(lib.quoll_get_children_sync, c_string(path))
        return sorted(text(result.children[i]) for i in range(result.child_count))

    def multi(self, *ops: dict[str, Any]) -> None:
        """All or nothing: client.multi(quoll.op("check", lock.node), quoll.op("set", "/a", b"1"))"""
        self._call(lib.quoll_multi_sync, op_array(ops), len(ops))

    def resolve(self, name: str, **options: Any) -> list[Address]:
        """As quoll.resolve."""
        return addresses_of(self._call(lib.quoll_resolve_sync, *self._settings.lookup(name, options)))


def _stat(result: Any) -> SimpleNamespace:
    return SimpleNamespace(**{name: getattr(result.stat, name) for name, _ in ffi.typeof("struct quoll_stat").fields})


def op(kind: str, path: str, value: Data = b"", version: int = -1) -> dict[str, Any]:
    """A step of Client.multi: "create", "set", "delete" or "check"."""
    value = all_bytes(value)
    return {"type": getattr(lib, f"QUOLL_OP_{kind.upper()}"), "path": ffi.new("char[]", c_string(path)),
            "value": ffi.new("char[]", value), "len": len(value), "version": version}


def op_array(ops: tuple[dict[str, Any], ...]) -> Any:
    """It keeps the steps alive, because a call may outlast a cancelled caller."""
    return ffi.gc(ffi.new("struct quoll_op[]", ops), lambda _: ops)


def resolve(name: str, servers: str | None = None, **options: Any) -> list[Address]:
    """The addresses and ports of a Service: those of its cluster IP, or of its ready endpoints if it has none.

    endpoints=True: the endpoints in any case. outside=True: addresses that work outside the cluster. registry: where
    `quoll sync` has published it. Each call opens a session, so use a Picker for frequent lookups.
    """
    with Client(servers) as client:
        return client.resolve(name, **options)
