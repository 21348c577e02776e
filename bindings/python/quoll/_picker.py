"""Chooses an endpoint of a Service for each call."""
from __future__ import annotations

import os
from typing import Any

from ._addresses import Endpoint
from ._client import Client
from ._convert import c_string
from ._handle import Handle
from ._library import ffi, lib
from ._live import Live

_ENDPOINT = ffi.typeof("struct quoll_endpoint *")


class Picker(Live):
    """Follows a Service, and hands out its ready endpoints in turn.

        cart = quoll.Picker("_http._tcp.cart.shop")
        endpoint = cart.pick()
        try:
            urlopen(f"http://{endpoint}/items")
        except OSError:
            cart.failed(endpoint)

    The name and the options are those of quoll.resolve. The name needs a port if the Service has several.
    While ZooKeeper is unreachable, the last endpoints stay in use.
    """

    def __init__(self, name: str, client: Client | None = None, *, outside: bool | None = None,
                 registry: str | None = None) -> None:
        def opener(client: Client, inherited: Any, ret: Any) -> Any:
            settings = client._settings
            options = {"endpoints": not settings.switch("outside", outside), "outside": outside, "registry": registry}
            return lib.quoll_picker_open(client.c, *settings.lookup(name, options), inherited, ret)

        self.name = name
        super().__init__(Handle(name, client, opener, lib.quoll_picker_close),
                         harmless=(lib.QUOLL_NO_NODE, lib.QUOLL_NO_ENDPOINT),
                         hint="the registry may be incomplete; check that quoll sync runs for this cluster")

    def _wait_once(self, ms: int) -> int:
        with self._object.waiting:
            return int(lib.quoll_picker_wait(self._object.pointer, ms))

    def pick(self) -> Endpoint:
        """The next endpoint, from memory. Raises NoEndpoint if none is ready, and NoNode without such a Service."""
        if self._pid != os.getpid():
            self._resume()
        handle, picked = self._object, ffi.new(_ENDPOINT)
        with handle.using:
            code = lib.quoll_pick(handle.pointer, picked)
        if code:
            handle.check(code)
        return Endpoint(ffi.string(picked.host).decode(), picked.port)

    def failed(self, endpoint: tuple[str, int]) -> None:
        """Reports a failed call. The endpoint is avoided for about 10 s, and longer after each further failure."""
        self._object.reopen_after_fork()
        with self._object.using:
            lib.quoll_picker_failed(self._object.pointer, c_string(endpoint[0]), endpoint[1])
