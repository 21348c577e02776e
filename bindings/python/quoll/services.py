"""Follows the addresses of a Service. The package exports `follow` and `Service`."""
from __future__ import annotations

import math
import threading
import time
import typing
import weakref

import quoll


class Service:
    """An iterator over the addresses of a Service: first the current list, then the list after each change.

        with quoll.follow("my-service.default", endpoints=True) as service:
            for addresses in service:
                pool.replace(addresses)

    The list is empty only if the Service has no ready endpoint, or does not exist. While ZooKeeper is unreachable
    or the registry is incomplete, the iterator waits, and the last list stands. A slow reader gets the latest list.
    close(), from any thread, ends the iteration.

    addresses: the last list, or None before the first. exists: whether the Service existed then.
    """

    def __init__(self, name: str, client: quoll.Client | None = None, *, endpoints: bool = False,
                 outside: bool = False, registry: str | None = None) -> None:
        self.name = name
        self.addresses: list[quoll.Address] | None = None
        self.exists = False
        c_name = quoll._c_string(name)
        options, _texts = quoll._struct("quoll_resolve_options", endpoints=endpoints, outside=outside,
                                        registry=registry)
        self.client: quoll.Client = client or quoll.Client()
        handle = quoll.ffi.new("quoll_service **")
        code = quoll.lib.quoll_service_open(self.client.c, c_name, options, quoll.ffi.NULL, quoll.ffi.NULL, handle)
        self._handle = handle[0]
        self._in_use = threading.RLock()  # the library frees the handle when it is closed
        self._finalizer = weakref.finalize(self, _close, self._handle, self._in_use, None if client else self.client)
        if code:
            self.close()
            quoll._check(code, name)

    def close(self) -> None:
        """Stops following, and closes the client if none was passed."""
        self._finalizer()

    def wait(self, timeout: float | None = None) -> bool:
        """Waits for the next list, at most `timeout` seconds. Returns whether `addresses` has been replaced."""
        until = math.inf if timeout is None else time.monotonic() + timeout
        ret = quoll.ffi.new("struct quoll_result **")
        while True:
            with self._in_use:
                if not self._finalizer.alive:
                    quoll._check(quoll.lib.QUOLL_CLOSING, self.name)
                code = quoll.lib.quoll_service_wait(self._handle, quoll._slice_ms(until), ret)
                result = quoll.ffi.gc(ret[0], quoll.lib.quoll_result_free)
            if code != quoll.lib.QUOLL_OPERATION_TIMEOUT:
                break
            if time.monotonic() >= until:
                return False
        if code != quoll.lib.QUOLL_NO_NODE:
            quoll._check(code, self.name)
        self.exists = code == 0
        self.addresses = quoll._addresses(result)
        return True

    def __iter__(self) -> Service:
        return self

    def __next__(self) -> list[quoll.Address]:
        try:
            self.wait()
        except quoll.Error:
            if self._finalizer.alive:
                raise
            raise StopIteration from None
        return list(self.addresses or [])

    def __enter__(self) -> Service:
        return self

    def __exit__(self, *exc: object) -> None:
        self.close()


def follow(name: str, client: quoll.Client | None = None, *, endpoints: bool = False, outside: bool = False,
           registry: str | None = None) -> Service:
    """Follows a Service. The name and the options are those of quoll.resolve."""
    return Service(name, client, endpoints=endpoints, outside=outside, registry=registry)


def _close(handle: typing.Any, in_use: threading.RLock, own_client: quoll.Client | None) -> None:
    with in_use:
        quoll.lib.quoll_service_close(handle)
    if own_client:
        own_client.close()
