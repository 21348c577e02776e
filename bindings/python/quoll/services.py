"""Follows the addresses of a Service. The package exports `follow` and `Service`."""
from __future__ import annotations

from typing import Any

from ._addresses import Address, addresses_of
from ._client import Client
from ._errors import Error, check_lookup
from ._followed import Followed
from ._handle import Handle
from ._library import ffi, lib


class Service(Followed):
    """An iterator over the addresses of a Service: first the current list, then the list after each change.

        with quoll.follow("my-service.default", endpoints=True) as service:
            for addresses in service:
                pool.replace(addresses)

    The list is empty only if the Service has no ready endpoint, or does not exist. While ZooKeeper is unreachable
    or the registry is incomplete, the iterator waits, and the last list stands. A slow reader gets the latest list.
    close(), from any thread, ends the iteration.

    addresses: the last list, or None before the first. exists: whether the Service existed then.
    """

    _lib_wait = lib.quoll_service_wait

    def __init__(self, name: str, client: Client | None = None, *, endpoints: bool | None = None,
                 outside: bool | None = None, registry: str | None = None) -> None:
        def opener(client: Client, _inherited: Any, ret: Any) -> Any:
            lookup = client._settings.lookup(name, {"endpoints": endpoints, "outside": outside, "registry": registry})
            code = lib.quoll_service_open(client.c, *lookup, ffi.NULL, ffi.NULL, ret)
            check_lookup(code, name)
            return code

        self.name = name
        self.addresses: list[Address] | None = None
        self.exists = False
        super().__init__(Handle(name, client, opener, lib.quoll_service_close))

    def _take(self, result: Any) -> bool:
        if result.err != lib.QUOLL_NO_NODE:
            self._object.check(result.err)
        before = self.exists, self.addresses
        self.exists, self.addresses = result.err == 0, addresses_of(result)
        return (self.exists, self.addresses) != before

    def __iter__(self) -> Service:
        return self

    def __next__(self) -> list[Address]:
        try:
            self.wait()
        except Error:
            if self._closer.alive:
                raise
            raise StopIteration from None
        return list(self.addresses or [])


def follow(name: str, client: Client | None = None, *, endpoints: bool | None = None, outside: bool | None = None,
           registry: str | None = None) -> Service:
    """Follows a Service. The name and the options are those of quoll.resolve."""
    return Service(name, client, endpoints=endpoints, outside=outside, registry=registry)
